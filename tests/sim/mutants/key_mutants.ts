/** Mutants of the rules of compacted logs and of lookups by key. */
import { type Mutant, mutant } from "./mutant.ts";

const SERVICE_TEST = "tests/net/service/compacted_logs_test.ts";

export const KEY_MUTANTS: readonly Mutant[] = [
  mutant("apply_default_retention_to_a_compacted_log", SERVICE_TEST, {
    file: "core/cluster/retention/retention.ts",
    find: "isCompacted(settings) ? NO_LIMITS : defaults",
    replace: "defaults",
  }),
  mutant(
    "check_compaction_rules_only_on_the_leader",
    "tests/core/cluster/topics/compaction_rules_test.ts",
    {
      file: "core/cluster/sections.ts",
      find: "? checkCompactionRules(this, command)",
      replace: "? undefined",
    },
  ),
  mutant(
    "get_from_a_log_that_was_deleted",
    "tests/net/service/records/get_test.ts",
    {
      file: "net/service/records/get.ts",
      find: "(log, key, call)\n      .finally(() => access.check());",
      replace: "(log, key, call);",
    },
  ),
];
