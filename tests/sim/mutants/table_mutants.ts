/** Mutants of the rules for the tables that subjects share. */
import type { Edit, Mutant } from "./mutant.ts";

const GATE = "net/service/limits/table_gate.ts";
const AGENT_TEST = "tests/net/agent/shared_tables_test.ts";
const SIM_TEST = "tests/sim/node/tables_test.ts";

export const TABLE_MUTANTS: readonly Mutant[] = [
  killedBy([SIM_TEST, "the headroom"], "give_the_headroom_to_every_subject", {
    file: "core/cluster/tables.ts",
    find: "held <= getHeadroomShare(limit) && ",
    replace: "",
  }),
  killedBy([SIM_TEST, "of groups"], "ignore_the_quota_of_a_table", {
    file: GATE,
    find: "after.held > quota + reserve",
    replace: "false",
  }),
  killedBy([AGENT_TEST, "a quota holds"], "ignore_table_entries_in_flight", {
    file: GATE,
    find: " + reserved.get(subject)",
    replace: "",
  }),
  killedBy(
    ["tests/net/service/queues/partial_change_test.ts", "fails after a write"],
    "append_a_retried_job_first",
    {
      file: "net/service/queues/jobs/job_changes.ts",
      find: "await deadLetterLog.prepareResolve();",
      replace: "",
    },
  ),
  killedBy(
    ["tests/core/migration/rules_test.ts", "hasTableHeadroom"],
    "apply_the_headroom_at_every_level",
    {
      file: "core/cluster/sections.ts",
      find: "this.rules.hasTableHeadroom",
      replace: "true",
    },
  ),
];

function killedBy(
  [file, filter]: readonly [file: string, filter: string],
  name: string,
  edit: Edit,
): Mutant {
  return { name, edits: [edit], killers: [{ kind: "test", file, filter }] };
}
