/** Mutants of the rules by which the leader admits and orders transactional requests. */
import { type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/net/gateway/kafka/transactions_test.ts";
const RELAY_TEST = "tests/sim/node/kafka_transfer_test.ts";
const COORDINATOR = "net/service/kafka/transactions/coordinator.ts";
const SESSION = "net/service/kafka/transactions/producer_session.ts";

/** Returns a mutant of the rules by which a former leader's request is relayed. */
function relayMutant(
  name: string,
  edit: { find: string; replace: string },
): Mutant {
  const filter = "a relayed commit";
  return {
    name,
    edits: [{ file: COORDINATOR, ...edit }],
    killers: [{ kind: "test", file: RELAY_TEST, filter }],
  };
}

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
  relayMutant("relay_from_superseded_connection", {
    find: "? session.tryUseConnection(channel, arrival)",
    replace: "? true",
  }),
  relayMutant("relay_from_connection_of_earlier_term", {
    find: "arrival > former.arrival",
    replace: "true",
  }),
  relayMutant("accept_relay_after_retry", {
    find: "this.#sessions.has(id) ? undefined : { arrival }",
    replace: "{ arrival }",
  }),
  mutant("accept_relay_of_any_term", TEST, {
    file: COORDINATOR,
    find: "term === this.#term - 1",
    replace: "true",
  }),
  mutant("deposed_leader_rejects_transaction", TEST, {
    file: COORDINATOR,
    find: "await this.#raftGroup.leaderTerm.reconfirm();",
    replace: "",
  }),
  mutant("offset_fetch_ignores_pending_offsets", TEST, {
    file: "net/service/kafka/consumer_groups/fetch_offsets.ts",
    find: "transactions.hasPendingOffset(groupId, logId)",
    replace: "false",
  }),
  mutant("offset_fetch_overtakes_transactional_offsets", TEST, {
    file: COORDINATOR,
    find: "return this.#offsetWrites.get(groupId);",
    replace: "return undefined;",
  }),
];
