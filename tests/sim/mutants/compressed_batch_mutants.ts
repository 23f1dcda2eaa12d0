/** Mutants of the storage and delivery of compressed Kafka batches. */
import type { Edit, Mutant } from "./mutant.ts";

const KAFKA_TEST = {
  kind: "test",
  file: "tests/net/gateway/kafka/compression_test.ts",
} as const;
const LOG_TEST = {
  kind: "test",
  file: "tests/core/log/compressed_batch_test.ts",
} as const;
const PACK_TEST = {
  kind: "test",
  file: "tests/core/pack/batches_test.ts",
} as const;
const SEEDS = { kind: "seeds", simulator: "node", seedsMax: 40 } as const;

export const COMPRESSED_BATCH_MUTANTS: readonly Mutant[] = [
  killedBy(KAFKA_TEST, "send_trimmed_records_in_a_batch", {
    file: "core/log/read/record_run.ts",
    find: "baseOffset >= limits.offset &&",
    replace: "true &&",
  }),
  killedBy(KAFKA_TEST, "compress_records_without_a_required_key", {
    file: "net/service/kafka/partitions/write_partitions.ts",
    find: "hasKeylessRecords && needsKeys",
    replace: "false",
  }),
  killedBy(KAFKA_TEST, "keep_an_unportable_batch", {
    file: "net/protocol/kafka/records/decode_batch.ts",
    find: ": isPortable;",
    replace: ": true;",
  }),
  killedBy(KAFKA_TEST, "send_zstd_to_an_old_consumer", {
    file: "net/protocol/kafka/records/encode_compressed.ts",
    find: "VERSION_MIN = 10",
    replace: "VERSION_MIN = 0",
  }),
  killedBy(KAFKA_TEST, "send_any_codec_to_an_unknown_client", {
    file: "net/protocol/kafka/records/encode_compressed.ts",
    find: "if (!SOFTWARE_WITH_ALL_CODECS.test(softwareName)) return false;",
    replace: "",
  }),
  killedBy(KAFKA_TEST, "send_a_batch_without_its_append_time", {
    file: "net/protocol/kafka/records/encode_compressed.ts",
    find: "if (hasLogAppendTime(bytes))",
    replace: "if (false)",
  }),
  killedBy(KAFKA_TEST, "count_a_batch_with_its_compressed_size", {
    file: "core/cluster/logs/logs.ts",
    find: " + (entry.expansionBytes ?? 0)",
    replace: "",
  }),
  killedBy(KAFKA_TEST, "decode_batches_without_a_budget", {
    file: "core/replica/reads/read_gate.ts",
    find: 'this.#slicer.charge("decode", sizeBytes);',
    replace: "",
  }),
  killedBy(LOG_TEST, "index_a_batch_with_its_compressed_size", {
    file: "core/log/index/segment_index.ts",
    find: "getEntrySourceBytes(header)",
    replace: "header.lengthBytes",
  }),
  killedBy(LOG_TEST, "serve_a_truncated_batch_from_the_cache", {
    file: "core/log/read/record_reader.ts",
    find: "this.#batches.clear();",
    replace: "",
  }),
  killedBy(LOG_TEST, "hide_batches_from_older_versions", {
    file: "core/log/log_writer.ts",
    find: "this.#declareCompressedBatches();",
    replace: "",
  }),
  killedBy(
    { kind: "test", file: "tests/core/replica/packing_test.ts" },
    "hide_dead_bytes_behind_decoded_sizes",
    {
      file: "core/replica/packs/segment_policy.ts",
      find: "log.estimateSourceBytes()",
      replace: "log.sizeBytes",
    },
  ),
  killedBy(PACK_TEST, "pack_trimmed_records_in_a_batch", {
    file: "core/pack/run.ts",
    find: "(count === run.count) return { ...run",
    replace: "(isBatch(run)) return { ...run",
  }),
  killedBy(PACK_TEST, "read_trimmed_records_in_a_packed_batch", {
    file: "core/pack/batch_builder.ts",
    find: "offset <= run.baseOffset",
    replace: "true",
  }),
  killedBy(PACK_TEST, "accept_a_packed_batch_that_differs", {
    file: "core/pack/coverage.ts",
    find: "return await checkCoverage({ ...input, keepsBatch: undefined });",
    replace: "return;",
  }),
  killedBy(PACK_TEST, "accept_a_packed_batch_at_another_offset", {
    file: "core/pack/coverage.ts",
    find: "Math.imul(digest.metadata, 31) + digest.count",
    replace: "digest.metadata",
  }),
  killedBy(PACK_TEST, "free_a_block_that_a_job_retains", {
    file: "core/pack/block_cache.ts",
    find: " && !isRetained",
    replace: "",
  }),
  killedBy(SEEDS, "send_a_batch_without_its_offset", {
    file: "net/protocol/kafka/records/encode_compressed.ts",
    find: "BASE_OFFSET_AT, baseOffset)",
    replace: "BASE_OFFSET_AT, 0)",
  }),
];

function killedBy(
  killer: Mutant["killers"][number],
  name: string,
  edit: Edit,
): Mutant {
  return { name, edits: [edit], killers: [killer] };
}
