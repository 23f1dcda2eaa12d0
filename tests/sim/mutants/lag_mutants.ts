/** Mutants that report an unknown or dangerous lag as safe. */
import { type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/net/agent/lag_metrics_test.ts";

export const LAG_MUTANTS: readonly Mutant[] = [
  mutant("uncommitted_partition_has_no_lag", TEST, {
    file: "net/service/groups/uncommitted_lag.ts",
    find: "offset: log.lowestOffset",
    replace: "offset: log.stableOffset",
  }),
];
