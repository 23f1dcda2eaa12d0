/** Mutants of the rules for transactions in packs, retention and backups. */
import { type Mutant, mutant } from "./mutant.ts";

const PACK_TEST = "tests/core/replica/packs/transactions_test.ts";
const BACKUP_TEST = "tests/cli/commands/backup/transactions_test.ts";

export const TRANSACTION_STORAGE_MUTANTS: readonly Mutant[] = [
  {
    name: "pack_an_open_record",
    edits: [{
      file: "core/replica/packs/packer.ts",
      find: "sections.transactions.firstOpenIndex - 1,",
      replace: "",
    }, {
      file: "core/replica/packs/manifest_installer.ts",
      find: "next.index >= transactions.firstOpenIndex",
      replace: "false",
    }],
    killers: [{ kind: "test", file: PACK_TEST }],
  },
  mutant("pack_an_aborted_record", PACK_TEST, {
    file: "core/replica/packs/entry_chunk.ts",
    find: "chunk.aborted.get(n)",
    replace: "undefined",
  }),
  mutant("forget_before_installation", PACK_TEST, {
    file: "core/replica/packs/aborted_range_collector.ts",
    find: "reports.haveAllInstalled(name)",
    replace: "true",
  }),
  mutant("pack_a_forgotten_range", PACK_TEST, {
    file: "core/replica/packs/entry_scan.ts",
    find: "transactions.getForgottenOffset(logId)",
    replace: "0",
  }),
  mutant("retention_passes_the_stable_offset", PACK_TEST, {
    file: "core/replica/retention/retention.ts",
    find: "Math.min(limitOffset, stableOffset)",
    replace: "limitOffset",
  }),
  mutant("open_transaction_throttles_appends", PACK_TEST, {
    file: "core/replica/packs/segment_policy.ts",
    find: " + this.#retainedBytes",
    replace: "",
  }),
  mutant("archive_restore_forgets_ranges", PACK_TEST, {
    file: "core/node/restore_from_archive.ts",
    find: "entries.map(cancelForget)",
    replace: "entries",
  }),
  mutant("erasure_ends_before_the_checkpoint", PACK_TEST, {
    file: "core/replica/packs/pack_manager.ts",
    find: "!await this.#parts.checkpoints.erase()",
    replace: "false",
  }),
  mutant("backup_stops_at_the_stable_offset", BACKUP_TEST, {
    file: "net/service/admin/backup_operations.ts",
    find: "    end = updateEnd();\n    if (from >= end)",
    replace:
      "    end = updateEnd();\n    if (from >= Math.min(end, log.stableOffset))",
  }),
  mutant("backup_ignores_compaction_of_open_records", BACKUP_TEST, {
    file: "net/service/admin/backup_operations.ts",
    find: "saved?.stableOffset ?? endOffset",
    replace: "endOffset",
  }),
];
