/** Mutants of the work that spans several turns of the event loop. */
import { type Mutant, mutant } from "./mutant.ts";

/** The mutants of scans and of the coordinator's loading. */
export const STEP_MUTANTS: readonly Mutant[] = [
  mutant(
    "scan_continues_at_a_renumbered_row",
    "tests/core/cluster/logs/log_scans_test.ts",
    {
      file: "core/cluster/logs/log_table.ts",
      find: " && this.#ids[likelyRow - 1] === id",
      replace: "",
    },
  ),
  mutant(
    "unloaded_group_appears_empty",
    "tests/net/service/kafka/consumer_groups/coordinator_test.ts",
    {
      file: "net/service/kafka/consumer_groups/coordinator.ts",
      find: "      this.#findActive(id);\n",
      replace:
        "      this.#isActivating = true;\n      this.#findActive(id);\n      this.#isActivating = false;\n",
    },
  ),
];
