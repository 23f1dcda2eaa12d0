/** Mutants of the rules by which the leader admits and orders transactional requests. */
import { type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/net/gateway/kafka/transactions_test.ts";
const COORDINATOR = "net/service/transactions/coordinator.ts";
const SESSION = "net/service/transactions/producer_session.ts";

export const TRANSACTION_COORDINATOR_MUTANTS: readonly Mutant[] = [
  mutant("end_overtakes_batch", TEST, {
    file: SESSION,
    find: "if (drained !== undefined)",
    replace: "if (false)",
  }),
  mutant("deferred_batch_joins_next_transaction", TEST, {
    file: SESSION,
    find: " && arrival > this.#lastEndArrival",
    replace: "",
  }),
  mutant("accept_superseded_connection", TEST, {
    file: SESSION,
    find: "this.#connections[channel] = arrival;",
    replace: "",
  }),
  mutant("accept_connection_of_earlier_term", TEST, {
    file: COORDINATOR,
    find: "claim, arrivalMin)",
    replace: "claim, 0)",
  }),
  mutant("deposed_leader_rejects_transaction", TEST, {
    file: COORDINATOR,
    find: "await this.#raftGroup.leaderTerm.reconfirm();",
    replace: "",
  }),
  mutant("offset_fetch_ignores_pending_offsets", TEST, {
    file: "net/service/consumer_groups/fetch_offsets.ts",
    find: "transactions.hasPendingOffset(groupId, logId)",
    replace: "false",
  }),
  mutant("offset_fetch_overtakes_transactional_offsets", TEST, {
    file: COORDINATOR,
    find: "return this.#offsetWrites.get(groupId);",
    replace: "return undefined;",
  }),
];
