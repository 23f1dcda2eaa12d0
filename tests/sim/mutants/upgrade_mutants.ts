/** Mutants of the rolling upgrade. */
import { type Mutant, mutant } from "./mutant.ts";

const RULE = "core/replica/upgrade/upgrade_rule.ts";
const UPGRADE = "core/replica/upgrade/level_upgrade.ts";
const TESTS = "tests/core/replica/upgrade";
const RULE_TEST = `${TESTS}/upgrade_rule_test.ts`;
const SIMULATION = "tests/sim/node/rolling_upgrade_test.ts";

export const UPGRADE_MUTANTS: readonly Mutant[] = [
  mutant("raise_the_level_without_a_majority", RULE_TEST, {
    file: RULE,
    find: "if (!hasMajority) {",
    replace: "if (false) {",
  }),
  mutant("count_absent_voters_for_the_raise", RULE_TEST, {
    file: RULE,
    find: 'release === "current" && contact === "responds"',
    replace: 'release === "current"',
  }),
  mutant("raise_the_level_while_an_older_voter_responds", SIMULATION, {
    file: RULE,
    find: "  if (successors.length > 0) {",
    replace:
      '  if (hasMajority) return { kind: "raise" };\n  if (successors.length > 0) {',
  }),
  mutant("raise_the_level_before_a_member_is_heard", RULE_TEST, {
    file: RULE,
    find: "if (others.length > 0) {",
    replace: "if (false) {",
  }),
  mutant("raise_the_level_above_a_pin", `${TESTS}/level_pin_test.ts`, {
    file: RULE,
    find: "if (isPinned) return",
    replace: "if (false) return",
  }),
  mutant("write_below_the_current_level", SIMULATION, {
    file: UPGRADE,
    find: "if (features.isCurrent) return undefined;",
    replace: "return undefined;",
  }),
  mutant(
    "run_background_work_below_the_current_level",
    `${TESTS}/pending_work_test.ts`,
    {
      file: "core/replica/loop/replica_loop.ts",
      find: " && this.#parts.sections.features.isCurrent",
      replace: "",
    },
  ),
];
