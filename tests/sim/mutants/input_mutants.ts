/** Mutants of the ownership of the memory into which sockets read. */
import type { Mutant } from "./mutant.ts";

const KAFKA_TEST = {
  kind: "test",
  file: "tests/net/gateway/kafka/compression_test.ts",
} as const;
const SEEDS = { kind: "seeds", simulator: "node", seedsMax: 20 } as const;

export const INPUT_MUTANTS: readonly Mutant[] = [{
  name: "keep_a_borrowed_kafka_chunk",
  edits: [{
    file: "net/protocol/kafka/connection.ts",
    find: "this.#frames.retain();",
    replace: "",
  }],
  killers: [KAFKA_TEST],
}, {
  name: "keep_a_borrowed_message",
  edits: [{
    file: "net/transport/socket_reader.ts",
    find: "lentChunk.slice(at, end)",
    replace: "lentChunk.subarray(at, end)",
  }],
  killers: [SEEDS],
}, {
  name: "release_a_request_before_its_commit",
  edits: [{
    file: "core/log/compressed_batch.ts",
    find: "if (isInPlace) shareBytes(bytes);",
    replace: "if (isInPlace);",
  }],
  killers: [SEEDS],
}, {
  name: "overwrite_the_previous_batch",
  edits: [{
    file: "net/gateway/kafka/produce.ts",
    find: "encoded.byteOffset - previousEnd",
    replace: "encoded.byteOffset",
  }],
  killers: [KAFKA_TEST],
}];
