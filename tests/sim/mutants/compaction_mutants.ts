/** Mutants of compaction, of its verification, and of the indexes of keys. */
import type { Edit, Mutant } from "./mutant.ts";

const PACK_TEST = "tests/core/pack/compaction_test.ts";
const SPILL_TEST = "tests/core/pack/compaction_spill_test.ts";
const REPLICA_TEST = "tests/core/replica/compaction_test.ts";
const LOOKUP_TEST = "tests/core/replica/latest_by_key_test.ts";

function mutant(name: string, killer: string, ...edits: Edit[]): Mutant {
  return { name, edits, killers: [{ kind: "test", file: killer }] };
}

export const COMPACTION_MUTANTS: readonly Mutant[] = [
  // The job treats the records in segments as if they were packed.
  mutant("supersede_beyond_the_packed_index", REPLICA_TEST, {
    file: "core/replica/packs/packer.ts",
    find: "listInput: (manifest) =>\n          listCompactionInput(",
    replace: `async prepare() {
      const { EntryScan } = await import("./entry_scan.ts");
      const { decodeRuns } = await import("./entry_chunk.ts");
      const { log, sections, manifests, pendingEntries } = this.parts;
      const chunks = await Array.fromAsync(new EntryScan({
        log, logs: sections.logs, onDamage: "fail", nowMs: 0, pause() {},
        manifest: manifests.current, fromIndex: manifests.current.index + 1,
        toIndex: pendingEntries.applied.index, transactions: sections.transactions,
      }));
      this.spec.unpacked = chunks.flatMap((it) => [...decodeRuns(it)].flat());
    }, parts: this.#parts, listInput: (manifest) => listCompactionInput(`,
  }, {
    file: "core/replica/packs/pack_job_runner.ts",
    find: "const { rewrite } = job;",
    replace: "const { rewrite } = job; await rewrite?.prepare?.();",
  }, {
    file: "core/pack/compaction/compactor.ts",
    find: "await findSuperseded(search);",
    replace: `await findSuperseded(search);
      const { OffsetMap } = await import("./offset_map.ts");
      const later = new OffsetMap(search.logId, { keyCount: 1e4, keyBytes: 1e5 });
      for (const run of this.#job.unpacked) {
        const cursor = new RecordCursor(run.records);
        while (cursor.next()) later.set(cursor, Infinity);
      }
      const { createTest } = superseded;
      superseded.createTest = (extent) => {
        const test = createTest(extent);
        return (record, at) => test(record, at) || later.get(record) > at;
      };`,
  }),
  mutant("take_a_hash_for_its_key", PACK_TEST, {
    file: "core/pack/compaction/offset_map.ts",
    find: " && this.#hasKey(entry, key)",
    replace: "",
  }),
  mutant("drop_tombstones_in_a_partial_rewrite", PACK_TEST, {
    file: "core/pack/compaction/compactor.ts",
    find: "const expired = pass === undefined",
    replace: "const expired = true",
  }),
  mutant("drop_tombstones_before_their_age", PACK_TEST, {
    file: "core/pack/compaction/compactor.ts",
    find: "job.clock.getCutoffMs(task.tombstoneAgeMs)",
    replace: "job.clock.getCutoffMs(0)",
  }),
  mutant("drop_tombstones_before_a_cursor", REPLICA_TEST, {
    file: "core/pack/compaction/progress.ts",
    find: "endOffset <= cursorOffset",
    replace: "true",
  }),
  mutant("compact_records_within_the_lag", PACK_TEST, {
    file: "core/pack/compaction/superseded.ts",
    find: "run.searchTimeMs <= timeMaxMs && ",
    replace: "",
  }),
  mutant("keep_removed_records_in_shared_packs", PACK_TEST, {
    file: "core/pack/compaction/compactor.ts",
    find: "rewritePacks(packs, context, removed)",
    replace: "rewritePacks(new Set(), context)",
  }),
  mutant("accept_a_lost_key", PACK_TEST, {
    file: "core/pack/compaction/verification.ts",
    find: "if (offset >= startOffset) throw",
    replace: "if (false) throw",
  }),
  mutant("accept_a_revived_key", PACK_TEST, {
    file: "core/pack/compaction/verification.ts",
    find: "else keys.set(key, getLostOffset(lost));",
    replace: "",
  }),
  mutant("accept_an_altered_survivor", PACK_TEST, {
    file: "core/pack/compaction/verification.ts",
    find: "!own.hasSameRecord(other)",
    replace: "false",
  }),
  mutant("never_spill_new_keys", SPILL_TEST, {
    file: "core/pack/compaction/superseded.ts",
    find: "const joined = isFull &&",
    replace: "const joined = false &&",
  }),
  mutant("rewrite_extents_that_were_not_joined", SPILL_TEST, {
    file: "core/pack/compaction/compactor.ts",
    find: " || extent.endOffset >= superseded.limitOffset",
    replace: "",
  }),
  mutant("accept_a_lost_key_in_a_spill_file", SPILL_TEST, {
    file: "core/pack/compaction/verification.ts",
    find: 'if (stage === "others") this.#rejectUnjustified(lost);',
    replace: "",
  }),
  mutant("trust_a_damaged_spill_file", SPILL_TEST, {
    file: "core/pack/compaction/spill_file.ts",
    find: " || crc32(bytes) !== checksum",
    replace: "",
  }),
  mutant("complete_an_erasure_before_compaction", REPLICA_TEST, {
    file: "core/replica/packs/pack_manager.ts",
    find: "if (await awaitsCompaction(state)) return;",
    replace: "",
  }),
  mutant("return_the_record_of_a_colliding_key", LOOKUP_TEST, {
    file: "core/replica/reads/keys/latest_by_key.ts",
    find: "if (at < fromOffset) return undefined;",
    replace: "return at < fromOffset ? undefined : at;",
  }),
  mutant("use_the_key_index_of_replaced_entries", LOOKUP_TEST, {
    file: "core/replica/reads/keys/unpacked_keys.ts",
    find: "if (await state.findTerm(index) !== term) return;",
    replace: "",
  }),
  mutant("keep_the_hashes_of_erased_keys", LOOKUP_TEST, {
    file: "core/replica/reads/keys/unpacked_keys.ts",
    find: "return isErased ||",
    replace: "return false ||",
  }),
  mutant("trust_a_damaged_page_of_the_key_index", LOOKUP_TEST, {
    file: "core/replica/reads/keys/file_table.ts",
    find: "crc32(bytes) !== this.#checksums[page]",
    replace: "false",
  }),
  mutant("index_keys_only_during_lookups", REPLICA_TEST, {
    file: "core/replica/reads/keys/key_indexer.ts",
    find: "await this.#extend(id, pause);",
    replace: ";",
  }),
  mutant("ignore_compaction_during_a_lookup", LOOKUP_TEST, {
    file: "core/replica/reads/keys/latest_by_key.ts",
    find: "if (getProgress() !== progress) continue;",
    replace: "",
  }),
];
