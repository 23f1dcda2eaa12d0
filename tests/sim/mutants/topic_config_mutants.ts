/** Mutants of how the configuration of a topic applies to its logs. */
import type { Mutant } from "./mutant.ts";

export const TOPIC_CONFIG_MUTANTS: readonly Mutant[] = [{
  name: "inherit_retention_with_an_empty_policy",
  edits: [{
    file: "net/service/topics/config_mapping.ts",
    find: 'return compacts ? "default" : Infinity;',
    replace: 'return "default";',
  }],
  killers: [{
    kind: "test",
    file: "tests/net/gateway/kafka/topic_settings_test.ts",
  }],
}];
