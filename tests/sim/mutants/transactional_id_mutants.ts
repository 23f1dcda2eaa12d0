/** Mutants of the rules for expired epochs and compacted transactional IDs. */
import { type Mutant, mutant } from "./mutant.ts";

const API_TEST = "tests/net/gateway/kafka/transactional_ids_test.ts";
const STATE_TEST = "tests/core/cluster/transactions/compact_ids_test.ts";

export const TRANSACTIONAL_ID_MUTANTS: readonly Mutant[] = [
  mutant("any_request_restores_expired_epoch", STATE_TEST, {
    file: "core/cluster/transactions/transactions.ts",
    find: "isAbort && isExpiredEpoch",
    replace: "isExpiredEpoch",
  }),
  mutant("restore_superseded_epoch", API_TEST, {
    file: "core/cluster/transactions/id_table.ts",
    find: "transaction.isExpired = false;",
    replace: "",
  }),
  mutant("compact_id_with_new_epoch", STATE_TEST, {
    file: "core/cluster/transactions/id_table.ts",
    find: "transaction?.epoch !== epoch",
    replace: "!transaction",
  }),
  mutant("compact_id_with_batch_in_flight", API_TEST, {
    file: "net/service/kafka/transactions/coordinator.ts",
    find: "!hasBatches(id)",
    replace: "true",
  }),
  mutant("evict_id_with_batch_in_flight", API_TEST, {
    file: "net/service/kafka/transactions/coordinator.ts",
    find: " || hasBatches(id)",
    replace: "",
  }),
  mutant("pruned_session_admits_old_connection", API_TEST, {
    file: "net/service/kafka/transactions/coordinator.ts",
    find: "this.#prunedArrival = this.nextArrival();",
    replace: "",
  }),
  mutant("recovery_spares_compacted_ids", API_TEST, {
    file: "core/cluster/transactions/transactions.ts",
    find: "this.#ids.compacted.fence();",
    replace: "",
  }),
  mutant("restore_expires_compacted_ids", STATE_TEST, {
    file: "core/cluster/transactions/transactions.ts",
    find: "this.#ids.compacted.restartIdleTimes();",
    replace: "",
  }),
  mutant("finished_producers_evict_others", STATE_TEST, {
    file: "core/cluster/transactions/transactions.ts",
    find: "this.#parts.rules.finishesProducers",
    replace: "false",
  }),
  mutant(
    "loss_ignores_compacted_ids",
    "tests/core/replica/repair/lost_effects_test.ts",
    {
      file: "core/replica/stored/loss_corrector.ts",
      find: "corrector.#evidence.addCompacted(stored);",
      replace: "",
    },
  ),
];
