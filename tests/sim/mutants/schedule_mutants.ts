/** Mutants of schedules. */
import { type Mutant, mutant } from "./mutant.ts";

const OCCURRENCES = "tests/net/service/schedules/occurrences_test.ts";

export const SCHEDULE_MUTANTS: readonly Mutant[] = [
  {
    name: "restart_a_schedule_that_is_declared_again",
    edits: [{
      file: "net/service/schedules/schedule_operations.ts",
      find: "if (hasSameTimes) return progress;",
      replace: "",
    }],
    killers: [{
      kind: "seeds",
      simulator: "node",
      seedsMax: 1_100,
      workload: "schedules",
    }],
  },
  mutant("wait_for_a_clock_that_was_years_ahead", OCCURRENCES, {
    file: "net/service/schedules/occurrences.ts",
    find: "return nowMs < handledMs - CLOCK_STEP_MAX_MS;",
    replace: "return false;",
  }),
];
