/** Mutants of the feature level. */
import type { Mutant, TestKiller } from "./mutant.ts";

const GATE = "core/replica/feature_gate.ts";
const GATE_TEST: TestKiller = {
  kind: "test",
  file: "tests/core/replica/feature_gate_test.ts",
};
const INITIAL_LEVEL_TEST: TestKiller = {
  kind: "test",
  file: "tests/core/replica/initial_level_test.ts",
};
const BACKUP_STATE_TEST: TestKiller = {
  kind: "test",
  file: "tests/core/migration/backup_attachment_test.ts",
};

export const FEATURE_LEVEL_MUTANTS: readonly Mutant[] = [
  {
    name: "raise_the_level_while_a_pin_is_in_flight",
    edits: [{
      file: GATE,
      find: "    this.#lastOperation = result.catch(() => undefined);\n",
      replace: "",
    }],
    killers: [GATE_TEST],
  },
  {
    name: "check_the_pin_before_the_log_is_applied",
    edits: [{
      file: GATE,
      find: "    if (index <= pendingEntries.applied.index) return;",
      replace: "    if (index < Infinity) return;",
    }],
    killers: [GATE_TEST],
  },
  {
    name: "restore_without_the_feature_gate",
    edits: [{
      file: GATE,
      find: "    if (command.section === RESTORE) {",
      replace: "    if (command.section === -RESTORE) {",
    }],
    killers: [GATE_TEST],
  },
  {
    name: "ignore_the_pin_flag_of_the_leader",
    edits: [{
      file: GATE,
      find: "      pinnedLevel: options.featureGate?.pinnedLevel,\n",
      replace: "      pinnedLevel: undefined,\n",
    }],
    killers: [GATE_TEST],
  },
  {
    name: "keep_the_initial_level_when_an_older_node_joins",
    edits: [{
      file: GATE,
      find: "      await this.#limitInitialLevel(allowedLevel);\n",
      replace: "",
    }],
    killers: [INITIAL_LEVEL_TEST],
  },
  {
    name: "ignore_the_attachment_of_a_backup",
    edits: [{
      file: "core/cluster/backup/backup_state.ts",
      find:
        "    addAttachedSections(sections, decodeAttachment(attachment));\n",
      replace: "",
    }],
    killers: [BACKUP_STATE_TEST],
  },
];
