/**
 * Mutants of the request path between clients and the log: responses, retries
 * and reads.
 */
import type { Mutant, TestHunter } from "./mutant.ts";

function test(file: string): TestHunter {
  return { kind: "test", file };
}

const FORWARD = test("tests/net/service/forward_test.ts");
const LARGE_ENTRY = test("tests/core/log/large_entry_test.ts");

export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: "reuse_a_buffer_before_it_has_left",
    edits: [{
      file: "net/transport/socket_pump.ts",
      find: `    return this.#options.socket.write(bytes, (error) => {
      if (!error) buffers?.markWritten(bytes);
    });`,
      replace: `    buffers?.markWritten(bytes);
    return this.#options.socket.write(bytes);`,
    }],
    hunters: [test("tests/net/transport/writes_test.ts")],
  },
  {
    name: "keep_where_a_consumer_begins",
    edits: [{
      file: "net/service/records/fetch_stream.ts",
      find:
        "      if (needsPosition) sink.send(toResponse(log, emptyBatch(from)));\n",
      replace: "",
    }],
    hunters: [test("tests/net/client/routing_test.ts")],
  },
  {
    name: "take_a_later_refusal_for_the_first",
    edits: [
      {
        file: "net/service/records/produce_pipeline.ts",
        find: "    this.#rejection = { cause };\n",
        replace:
          "    this.#rejection = { cause };\n    this.#queue.length = 0;\n",
      },
      {
        file: "net/service/records/produce_pipeline.ts",
        find: `first && Number(error.details["request"]) === responseCount + 1`,
        replace: "first",
      },
    ],
    hunters: [FORWARD, test("tests/net/service/leader_stream_test.ts")],
  },
  {
    name: "put_off_a_lost_leader_at_each_vote",
    edits: [{
      file: "net/service/forward.ts",
      find: "    if (pending !== undefined && pending.atMs <= atMs) return;\n",
      replace: "",
    }],
    hunters: [FORWARD],
  },
  {
    name: "let_retry_policies_double",
    edits: [{
      file: "core/outcomes.ts",
      find: `  return new ProglogError("outcome_unknown", message, options);`,
      replace: `  return new ProglogError("unavailable", message, options);`,
    }],
    hunters: [FORWARD, test("tests/net/rpc/error_status_test.ts")],
  },
  {
    name: "keep_all_of_an_entry_for_a_part",
    edits: [{
      file: "core/log/large_entry_cache.ts",
      find:
        "  if (2 * neededBytes >= records.buffer.byteLength) return result;",
      replace: "  if (neededBytes >= 0) return result;",
    }],
    hunters: [LARGE_ENTRY],
  },
  {
    name: "believe_parts_of_an_entry",
    edits: [{
      file: "core/log/large_entry.ts",
      find:
        "length !== chunkBytes.length || !this.#verifyChunks(chunkBytes, chunk)",
      replace: "length !== chunkBytes.length",
    }],
    hunters: [LARGE_ENTRY],
  },
  {
    name: "read_over_a_gap",
    edits: [{
      file: "net/client/consumer.ts",
      find: "        checkOrder(batch, progress);\n",
      replace: "",
    }],
    hunters: [test("tests/net/client/routing_test.ts")],
  },
];
