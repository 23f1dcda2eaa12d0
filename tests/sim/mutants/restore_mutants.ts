/** Mutants of backup restore and of recovery from a lost majority. */
import type { Mutant, TestKiller } from "./mutant.ts";

const RESTORE: TestKiller = {
  kind: "test",
  file: "tests/core/replica/restore_test.ts",
};
const SURVIVOR: TestKiller = {
  kind: "test",
  file: "tests/core/node/force_new_cluster_test.ts",
};

export const RESTORE_MUTANTS: readonly Mutant[] = [
  {
    name: "restored_timestamps_expire_producers",
    edits: [{
      file: "core/cluster/sections.ts",
      find: "      if (isRestoring && state === this.producers) continue;\n",
      replace: "",
    }],
    killers: [RESTORE],
  },
  {
    name: "reset_epochs_after_restore",
    edits: [{
      file: "core/cluster/restore_state.ts",
      find:
        "    this.#restoredEpochMax = Math.max(this.#restoredEpochMax, restoredEpochMax);\n",
      replace: "",
    }],
    killers: [RESTORE],
  },
  {
    name: "accept_writes_during_restore",
    edits: [{
      file: "core/replica/proposals/proposals.ts",
      find: "if (isRestoring !== (appendTimeMs !== undefined)) {",
      replace: "if (!isRestoring && appendTimeMs !== undefined) {",
    }],
    killers: [RESTORE],
  },
  {
    name: "choose_survivor_by_length_only",
    edits: [{
      file: "core/node/inspect.ts",
      find: "    survivor.lastEntry.term > best.lastEntry.term ||\n",
      replace: "",
    }],
    killers: [SURVIVOR],
  },
];
