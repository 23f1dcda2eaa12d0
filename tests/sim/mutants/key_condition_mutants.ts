/** Mutants of the key conditions and idempotency keys of transactions. */
import { type Edit, type Mutant, mutant } from "./mutant.ts";

const WRITER = "core/replica/proposals/atomic_writer.ts";
const CONDITIONS = "net/service/atomic_writes/key_conditions.ts";
const CONDITION_TEST = "tests/net/service/atomic_writes/key_conditions_test.ts";
const IDEMPOTENCY_TEST = "tests/net/service/atomic_writes/idempotency_test.ts";
const AGENT_TEST = "tests/cli/commands/transactions/key_conditions_test.ts";

/** Returns a mutant that the node simulator must kill. */
function killedBySeeds(name: string, edit: Edit): Mutant {
  return {
    name,
    edits: [edit],
    killers: [{
      kind: "seeds",
      simulator: "node",
      seedsMax: 600,
      workload: "key_conditions",
    }],
  };
}

export const KEY_CONDITION_MUTANTS: readonly Mutant[] = [
  killedBySeeds("key_condition_ignores_writes_in_flight", {
    file: CONDITIONS,
    find: "await atomicWriter.flush(logIds);",
    replace: ";",
  }),
  killedBySeeds("key_condition_ignores_withheld_records", {
    file: CONDITIONS,
    find: "withheldKey !== undefined",
    replace: "false",
  }),
  mutant("key_condition_ignores_unpublished_records", CONDITION_TEST, {
    file: CONDITIONS,
    find: "await waitForPublication(this.#raftGroup, logIds, this.#call);",
    replace: ";",
  }),
  mutant("key_condition_ignores_later_appends", CONDITION_TEST, {
    file: "core/replica/proposals/proposals.ts",
    find: "producer?.id !== PUBLISHER_ID",
    replace: "false",
  }),
  mutant("key_condition_ignores_later_transactions", CONDITION_TEST, {
    file: WRITER,
    find: "this.keyWatches.invalidate(part.logId, part);",
    replace: ";",
  }),
  mutant("key_condition_holds_one_partition", CONDITION_TEST, {
    file: WRITER,
    find: "this.#topicHolds.size > 0",
    replace: "false",
  }),
  mutant("key_condition_moves_its_key", CONDITION_TEST, {
    file: "net/service/atomic_writes/resolve.ts",
    find: "evaluation?.placements",
    replace: "undefined",
  }),
  mutant("key_condition_ignores_withheld_tombstones", AGENT_TEST, {
    file: CONDITIONS,
    find: "includesTombstones: true",
    replace: "includesTombstones: false",
  }),
  mutant("idempotency_key_is_ignored", IDEMPOTENCY_TEST, {
    file: "net/service/atomic_writes/transact.ts",
    find: "use !== undefined",
    replace: "false",
  }),
  mutant("idempotency_key_hides_other_targets", IDEMPOTENCY_TEST, {
    file: "core/cluster/atomic_writes/idempotency_keys.ts",
    find: "use.targets === key.targets",
    replace: "true",
  }),
];
