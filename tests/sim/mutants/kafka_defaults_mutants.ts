/** Mutants of the options --kafka-defaults and --kafka-addr. */
import { type Edit, type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/net/gateway/kafka/uncommitted_test.ts";
const FETCH = "net/gateway/kafka/fetch.ts";
const CONDITION = "isUncommitted && context.servesUncommitted";

/** Returns a mutant that the simulator's Kafka reader must detect. */
function killedBySeeds(name: string, edit: Edit): Mutant {
  const workload = "ledger_kafka_reader";
  return {
    name,
    edits: [edit],
    killers: [{ kind: "seeds", simulator: "node", seedsMax: 400, workload }],
  };
}

export const KAFKA_DEFAULTS_MUTANTS: readonly Mutant[] = [
  killedBySeeds("open_records_reach_read_committed", {
    file: FETCH,
    find: CONDITION,
    replace: "context.servesUncommitted",
  }),
  killedBySeeds("open_records_are_served_by_default", {
    file: "net/agent/kafka_part.ts",
    find: "servesUncommitted: options.kafkaDefaults ?? false",
    replace: "servesUncommitted: true",
  }),
  killedBySeeds("brokers_are_named_by_the_primary_listener", {
    file: "core/membership/kafka_tags.ts",
    find: "const { name, protocol, isPrimary } = listener;",
    replace: 'const [name, protocol, isPrimary] = ["ssl", "ssl", true];',
  }),
  mutant("open_records_are_never_served", TEST, {
    file: FETCH,
    find: CONDITION,
    replace: "false",
  }),
  mutant("open_records_include_aborted_ones", TEST, {
    file: "core/replica/reads/reader.ts",
    find: "if (!mayHaveHidden) return",
    replace: "if (!mayHaveHidden || request.includesOpen) return",
  }),
];
