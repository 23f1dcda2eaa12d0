/** Mutants of the log engine. */
import type { Mutant, TestKiller } from "./mutant.ts";

const TRUNCATE_CRASH: TestKiller = {
  kind: "test",
  file: "tests/core/log/truncate_crash_test.ts",
};

const PADDING: TestKiller = {
  kind: "test",
  file: "tests/core/log/segment/padding_test.ts",
};

const INDEX_FILE: TestKiller = {
  kind: "test",
  file: "tests/core/log/index/index_file_test.ts",
};

const SUMMARIES: TestKiller = {
  kind: "test",
  file: "tests/core/log/index/entry_summaries_test.ts",
};

const COLD_READ: TestKiller = {
  kind: "test",
  file: "tests/core/log/read/cold_read_test.ts",
};

const DURABLE_REPAIRS: TestKiller = {
  kind: "test",
  file: "tests/core/log/recovery/durable_repairs_test.ts",
};

export const LOG_MUTANTS: readonly Mutant[] = [
  {
    name: "trust_damaged_index_block",
    edits: [{
      file: "core/log/index/index_file.ts",
      find: `checksum !== view.getUint32(length)`,
      replace: `checksum < 0`,
    }],
    killers: [INDEX_FILE],
  },
  {
    name: "trust_index_block_of_earlier_file",
    edits: [{
      file: "core/log/index/index_format.ts",
      find: `(digest ^ blockNumber) >>> 0`,
      replace: `blockNumber`,
    }],
    killers: [INDEX_FILE],
  },
  {
    name: "trust_damaged_summaries",
    edits: [{
      file: "core/log/index/index_file.ts",
      find: `checksum === view.getUint32(8)`,
      replace: `checksum >= 0`,
    }],
    killers: [SUMMARIES],
  },
  {
    name: "trust_summaries_of_earlier_seal",
    edits: [{
      file: "core/log/index/entry_summaries.ts",
      find: `view.setUint32(12, next.salt);`,
      replace: ``,
    }],
    killers: [SUMMARIES],
  },
  {
    name: "keep_summaries_after_truncation",
    edits: [{
      file: "core/log/segment/segment.ts",
      find: `this.summaries.truncateFrom(`,
      replace: `void (`,
    }],
    killers: [SUMMARIES],
  },
  {
    name: "start_without_verifying_uncommitted_records",
    edits: [{
      file: "core/replica/stored/recover.ts",
      find: `verifyFrom: logIndex(commitHint + 1)`,
      replace: ``,
    }],
    killers: [{
      kind: "test",
      file: "tests/core/replica/retention/bytes_read_test.ts",
    }],
  },
  {
    name: "keep_log_gaps_after_truncation",
    edits: [{
      file: "core/log/segment/segment_set.ts",
      find: `this.#release(segment);\n    this.#gaps.clear();`,
      replace: `this.#release(segment);`,
    }],
    killers: [INDEX_FILE],
  },
  {
    name: "sealed_segment_keeps_padding",
    edits: [{
      file: "core/log/log_writer.ts",
      find: "    this.removePadding();\n",
      replace: "",
    }],
    killers: [PADDING],
  },
  {
    name: "padding_written_during_truncation",
    edits: [{
      file: "core/log/log_writer.ts",
      find: "this.#unsyncedBytes > 0 && ",
      replace: "",
    }],
    killers: [PADDING],
  },
  {
    name: "any_excess_counts_as_padding",
    edits: [{
      file: "core/log/segment/padding.ts",
      find: "byte === PADDING_VALUE || byte === 0",
      replace: "byte >= 0",
    }],
    killers: [PADDING],
  },
  {
    name: "write_keeps_fetched_bytes",
    edits: [{
      file: "core/log/non_blocking_disk.ts",
      find: "      this.#shared.cache.invalidate(this.blocks, range);\n",
      replace: "",
    }],
    killers: [COLD_READ],
  },
  {
    name: "close_during_fetch",
    edits: [{
      file: "core/log/non_blocking_disk.ts",
      find: "if (this.#retainCount > 0) this.#isCloseDeferred = true;",
      replace: "if (this.#retainCount < 0) this.#isCloseDeferred = true;",
    }],
    killers: [COLD_READ],
  },
  {
    name: "catch_up_blocks",
    edits: [{
      file: "core/replica/stored/log_view.ts",
      find: "this.#log.withoutBlocking(read);",
      replace: "read();",
    }],
    killers: [{ kind: "seeds", simulator: "replica", seedsMax: 50 }],
  },
  {
    name: "directory_names_not_synced",
    edits: [{
      file: "core/disk/directories.ts",
      find: "    await disk.syncDirectory(parentDirectory(directory));\n",
      replace: "",
    }],
    killers: [
      { kind: "test", file: "tests/core/replica/crash_test.ts" },
      { kind: "seeds", simulator: "replica", seedsMax: 50 },
    ],
  },
  {
    name: "trust_torn_tail",
    edits: [
      {
        file: "core/log/recovery/recovery_scan.ts",
        find: `import { EntryScanner } from "../segment/entry_scanner.ts";`,
        replace: `import { EntryScanner } from "../segment/entry_scanner.ts";
import { believeTornEntry } from "../../../tests/sim/mutants/believe_torn_entry.ts";`,
      },
      {
        file: "core/log/recovery/recovery_scan.ts",
        find: "    const scanner = scanTail(active);",
        replace: "    let scanner = scanTail(active);",
      },
      {
        file: "core/log/recovery/recovery_scan.ts",
        find: `      if (step.kind === "damaged") {\n`,
        replace: `      if (step.kind === "damaged") {
        if (segmentNumber === this.#segments.length - 1 && believeTornEntry(active, step)) {
          scanner = scanTail(active);
          continue;
        }\n`,
      },
    ],
    killers: [{ kind: "test", file: "tests/core/log/crash_history_test.ts" }],
  },
  {
    name: "truncation_not_synced",
    edits: [{
      file: "core/log/log.ts",
      find:
        "    newActive.file.truncate(newActive.endPosition);\n    await newActive.file.sync();",
      replace: "    newActive.file.truncate(newActive.endPosition);",
    }],
    killers: [TRUNCATE_CRASH],
  },
  {
    name: "search_durability_proof_in_one_segment",
    edits: [{
      file: "core/log/recovery/recovery.ts",
      find: "segments.slice(damage.segmentNumber).map(",
      replace:
        "segments.slice(damage.segmentNumber, damage.segmentNumber + 1).map(",
    }],
    killers: [TRUNCATE_CRASH],
  },
  {
    name: "search_without_overlap",
    edits: [{
      file: "core/log/segment/intact_entries.ts",
      find: "    Math.min(CHUNK_BYTES + ENTRY_HEADER_BYTES, remaining),",
      replace: "    Math.min(CHUNK_BYTES, remaining),",
    }],
    killers: [TRUNCATE_CRASH],
  },
  {
    name: "truncate_the_excess_of_a_segment_without_a_sync",
    edits: [{
      file: "core/log/recovery/recovery.ts",
      find: "await scan.active!.file.sync();",
      replace: "",
    }],
    killers: [DURABLE_REPAIRS],
  },
  {
    name: "remove_leftover_padding_without_a_sync",
    edits: [{
      file: "core/log/segment/segment_files.ts",
      find: "file.truncate(sizeBytes);\n      await file.sync();",
      replace: "file.truncate(sizeBytes);",
    }],
    killers: [DURABLE_REPAIRS],
  },
  {
    name: "repair_a_header_without_a_sync",
    edits: [{
      file: "core/log/segment/segment_files.ts",
      find: "encodeSegmentHeader(header), 0);\n      await file.sync();",
      replace: "encodeSegmentHeader(header), 0);",
    }],
    killers: [DURABLE_REPAIRS],
  },
];
