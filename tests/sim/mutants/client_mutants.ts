/**
 * Mutants of the request path between clients and the log: responses, retries
 * and reads.
 */
import type { Mutant, TestKiller } from "./mutant.ts";

function test(file: string): TestKiller {
  return { kind: "test", file };
}

const CALL_QUEUE = "net/client/call_queue.ts";
const COMBINED_CALLS = test("tests/net/client/combined_calls_test.ts");
const WRITE_FENCES = "net/service/requests/write_fences.ts";
const KAFKAJS = "net/gateway/kafka/workarounds/kafkajs.ts";
const KAFKA_TRANSFER = test("tests/sim/node/kafka_transfer_test.ts");
const FORWARD = test("tests/net/service/requests/forward_test.ts");
const LARGE_ENTRY = test("tests/core/log/read/large_entry_test.ts");

export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: "client_closes_before_results_are_stored",
    edits: [{
      file: "net/client/client.ts",
      find:
        "if (workers.length + readers.length === 0) return this.#pool.close();",
      replace: "this.#pool.close();",
    }],
    killers: [test("tests/net/client/job_queue_test.ts")],
  },
  {
    name: "delayed_write_passes_a_later_one",
    edits: [{
      file: WRITE_FENCES,
      find: "!isCurrent || epoch < highestEpoch",
      replace: "!isCurrent",
    }],
    killers: [test("tests/net/client/write_fence_test.ts")],
  },
  {
    name: "forget_epochs_without_a_new_generation",
    edits: [{
      file: WRITE_FENCES,
      find: "this.#generation + 1",
      replace: "this.#generation",
    }],
    killers: [test("tests/net/service/requests/write_fences_test.ts")],
  },
  {
    name: "invalid_job_fails_its_batch",
    edits: [{
      file: CALL_QUEUE,
      find: "calls.length > 1 && this.#canSplitAfter(error)",
      replace: "false",
    }],
    killers: [test("tests/net/client/job_queue_test.ts")],
  },
  {
    name: "resent_call_passes_a_later_one",
    edits: [{
      file: CALL_QUEUE,
      find: "this.#callsMax = Math.ceil(calls.length / 2);",
      replace:
        "this.#callsMax = 1;\nthis.#calls.push(...this.#calls.splice(0, calls.length));",
    }],
    killers: [COMBINED_CALLS],
  },
  {
    name: "append_passes_the_request_in_flight",
    edits: [{
      file: "net/client/append_combiner.ts",
      find: "    this.#queues.set(key, queue);\n",
      replace: "",
    }],
    killers: [COMBINED_CALLS],
  },
  {
    name: "invalid_batch_fails_earlier_batches",
    edits: [{
      file: "net/client/topic_producer.ts",
      find: "batches.length > 1 && isInvalidRequest(error)",
      replace: "false",
    }],
    killers: [COMBINED_CALLS],
  },
  {
    name: "large_request_fails_earlier_ones",
    edits: [{
      file: "net/client/producer.ts",
      find: "if (this.#isolateIfTooLarge(failure)) continue;",
      replace: "",
    }],
    killers: [COMBINED_CALLS],
  },
  {
    name: "kafkajs_rejoins_in_one_term_only",
    edits: [{
      file: KAFKAJS,
      find: "    this.#rejoined = new WeakSet();\n",
      replace: "",
    }],
    killers: [KAFKA_TRANSFER],
  },
  {
    name: "kafkajs_rejoins_at_its_first_fetch_only",
    edits: [{
      file: KAFKAJS,
      find: "if (this.#rejoined.has(connection)) return false;",
      replace:
        "if (this.#rejoined.has(connection)) return false;\nthis.#rejoined.add(connection);",
    }],
    killers: [KAFKA_TRANSFER],
  },
  {
    name: "timeout_omits_the_time_in_the_queue",
    edits: [{
      file: "net/client/unary_caller.ts",
      find: "retry.startAt(policy.startedMs);",
      replace: ";",
    }],
    killers: [COMBINED_CALLS],
  },
  {
    name: "share_batch_without_access_check",
    edits: [{
      file: "net/service/records/follow.ts",
      find: "    this.#checkReadable();\n    const cached",
      replace: "    const cached",
    }],
    killers: [test("tests/net/gateway/streams/live_readers_test.ts")],
  },
  {
    name: "reuse_buffer_before_write_completes",
    edits: [{
      file: "net/transport/socket_pump.ts",
      find: `    return this.#options.socket.write(bytes, (error) => {
      if (error) return this.#releaseFailedWrite(bytes);
      buffers?.markWritten(bytes);
      this.#protocol.markWritten?.(bytes);
    });`,
      replace: `    buffers?.markWritten(bytes);
    return this.#options.socket.write(bytes);`,
    }],
    killers: [test("tests/net/transport/writes_test.ts")],
  },
  {
    name: "omit_consumer_start_offset",
    edits: [{
      file: "net/service/records/fetch_stream.ts",
      find:
        "      if (needsPosition) sink.send(toResponse(log, emptyBatch(from)));\n",
      replace: "",
    }],
    killers: [test("tests/net/client/routing_test.ts")],
  },
  {
    name: "report_later_rejection_for_first_request",
    edits: [
      {
        file: "net/service/records/produce_pipeline.ts",
        find: "    this.#localRejection = { cause };\n",
        replace:
          "    this.#localRejection = { cause };\n    this.#queue.length = 0;\n",
      },
      {
        file: "net/service/records/produce_pipeline.ts",
        find:
          `oldest && Number(error.details["request"]) === responseCount + 1`,
        replace: "oldest",
      },
    ],
    killers: [
      FORWARD,
      test("tests/net/service/records/produce_pipeline_test.ts"),
    ],
  },
  {
    name: "postpone_leader_loss_on_every_election",
    edits: [{
      file: "net/service/requests/forward.ts",
      find: "    if (pending !== undefined && pending.atMs <= atMs) return;\n",
      replace: "",
    }],
    killers: [FORWARD],
  },
  {
    name: "report_unknown_outcome_as_retryable",
    edits: [{
      file: "core/outcomes.ts",
      find: `  return new ProglogError("outcome_unknown", message, options);`,
      replace: `  return new ProglogError("unavailable", message, options);`,
    }],
    killers: [FORWARD, test("tests/net/rpc/error_status_test.ts")],
  },
  {
    name: "retain_large_entry_for_partial_read",
    edits: [{
      file: "core/log/read/large_entry_cache.ts",
      find:
        "  if (2 * neededBytes >= records.buffer.byteLength) return result;",
      replace: "  if (neededBytes >= 0) return result;",
    }],
    killers: [LARGE_ENTRY],
  },
  {
    name: "skip_chunk_checksums",
    edits: [{
      file: "core/log/read/large_entry.ts",
      find:
        "length !== chunkBytes.length || !this.#verifyChunks(chunkBytes, chunk)",
      replace: "length !== chunkBytes.length",
    }],
    killers: [LARGE_ENTRY],
  },
  {
    name: "ignore_offset_gap_in_consumer",
    edits: [{
      file: "net/client/consumer.ts",
      find: "        checkOrder(batch, progress);\n",
      replace: "",
    }],
    killers: [test("tests/net/client/routing_test.ts")],
  },
];
