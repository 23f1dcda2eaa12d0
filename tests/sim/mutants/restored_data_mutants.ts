/** Mutants of the guards that keep backups whole, and restored records in place. */
import type { Mutant } from "./mutant.ts";

const PACKS = "tests/core/archive/restored_packs_test.ts";
const RETENTION = "tests/core/archive/restored_retention_test.ts";
const RECOVER = "tests/core/node/force_new_cluster_test.ts";
const COMMANDS = "tests/cli/commands/backup/retention_test.ts";
const DELAY = "tests/core/replica/packs/compaction_delay_test.ts";

function mutant(
  name: string,
  file: string,
  ...edits: Mutant["edits"]
): Mutant {
  return { name, edits, killers: [{ kind: "test", file }] };
}

export const RESTORED_DATA_MUTANTS: readonly Mutant[] = [
  mutant("full_labels_disable_restore_guards", RETENTION, {
    file: "core/node/restore_from_archive.ts",
    find: "createRaiseLevelCommand(this.#replica.supported ?? CURRENT_LEVEL),",
    replace: "",
  }),
  mutant("full_labels_disable_recover_fence", RECOVER, {
    file: "core/node/force_new_cluster.ts",
    find: "if (!isCurrent) {",
    replace: "if (false) {",
  }),
  mutant("restore_holds_no_packs", PACKS, {
    file: "core/node/restored_packs.ts",
    find: "await holdPacks(store, packs.values(), hold);",
    replace: "",
  }),
  mutant("recover_holds_no_packs", PACKS, {
    file: "core/node/restored_packs.ts",
    find: "holdPacks(store, objects,",
    replace: "holdPacks(store, [],",
  }),
  mutant("restore_trusts_hold_after_sweep", PACKS, {
    file: "core/node/restored_packs.ts",
    find: "!points.some(({ key }) => key === point.key)",
    replace: "false",
  }),
  mutant("restore_omits_whole_damaged_pack", PACKS, {
    file: "core/archive/copy_packs.ts",
    find: 'error.code === "not_found" ? missing : damaged',
    replace: "missing",
  }),
  mutant("archive_restore_pauses_no_retention", RETENTION, {
    file: "core/node/restore_from_archive.ts",
    find: 'createPauseCommand("all", UNCHECKED),\n    ];',
    replace: "];",
  }),
  mutant("retention_ignores_pause", RETENTION, {
    file: "core/replica/retention/retention.ts",
    find: "if (isRetentionPaused(sections.logs, id)) return false;",
    replace: "",
  }),
  mutant("file_restore_pauses_no_retention", COMMANDS, {
    file: "cli/commands/backup/restore_backup.ts",
    find: "new Map([[PAUSE_ALL_LABEL, UNCHECKED]])",
    replace: "new Map()",
  }),
  mutant("restored_stream_expires_at_once", COMMANDS, {
    file: "net/service/logs/live_logs.ts",
    find: "!isRetentionPaused(logs, id) &&",
    replace: "",
  }),
  mutant("restore_writes_unchecked_selection", COMMANDS, {
    file: "cli/commands/backup/restore.ts",
    find: "findObstacles(context, requested)",
    replace: "[]",
  }),
  mutant("compaction_ignores_backup_on_follower", DELAY, {
    file: "core/replica/health/storage_reports.ts",
    find: "packs?.isServingBackup",
    replace: "false",
  }),
  mutant("backup_delays_compaction_without_bound", DELAY, {
    file: "core/replica/packs/packer.ts",
    find: "delayMs >= this.#getDelayMaxMs(task)",
    replace: "false",
  }),
  mutant(
    "older_client_reads_a_later_state",
    "tests/cli/commands/backup/agent_checks_test.ts",
    {
      file: "net/service/admin/backup_operations.ts",
      find: "clientLevel < required.level",
      replace: "false",
    },
  ),
];
