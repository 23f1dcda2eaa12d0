/** Mutants of backup restore and of recovery from a lost majority. */
import type { Mutant, TestHunter } from "./mutant.ts";

const RESTORE: TestHunter = {
  kind: "test",
  file: "tests/core/replica/restore_test.ts",
};
const SURVIVOR: TestHunter = {
  kind: "test",
  file: "tests/core/node/force_new_cluster_test.ts",
};

export const RESTORE_MUTANTS: readonly Mutant[] = [
  {
    name: "old_records_make_producers_old",
    edits: [{
      file: "core/cluster/sections.ts",
      find: "      if (isRestoring && state === this.producers) continue;\n",
      replace: "",
    }],
    hunters: [RESTORE],
  },
  {
    name: "epochs_begin_anew_after_a_restore",
    edits: [{
      file: "core/cluster/restore_state.ts",
      find:
        "    this.#restoredEpochMax = Math.max(this.#restoredEpochMax, restoredEpochMax);\n",
      replace: "",
    }],
    hunters: [RESTORE],
  },
  {
    name: "anybody_writes_while_a_backup_is_restored",
    edits: [{
      file: "core/replica/proposals/proposals.ts",
      find: "if (isRestoring !== (appendTimeMs !== undefined)) {",
      replace: "if (!isRestoring && appendTimeMs !== undefined) {",
    }],
    hunters: [RESTORE],
  },
  {
    name: "the_longest_log_is_the_furthest",
    edits: [{
      file: "core/node/inspect.ts",
      find: "    survivor.last.term > best.last.term ||\n",
      replace: "",
    }],
    hunters: [SURVIVOR],
  },
];
