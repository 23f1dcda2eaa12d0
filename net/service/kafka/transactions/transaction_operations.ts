/**
 * The operations of Kafka transactions. They run only on the leader, and a follower
 * rejects them with `not_leader`, unless it relays them (relay.ts).
 * Records are appended with `partitions.write`.
 */
import type { Dispatcher, UnaryOperation } from "../../requests/dispatcher.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call } from "../../types.ts";
import {
  describeProducers,
  describeTransactions,
  listTransactions,
} from "./listing.ts";
import {
  type addOffsets,
  addPartitions,
  type commitOffsets,
  type endTransaction,
  initProducer,
} from "./producer_requests.ts";
import {
  relayingRequests,
  type RelayOperation,
  relayOperation,
} from "./relay.ts";

/** The implementation of an operation on a Raft group. */
type Implementation<Request, Response> = (
  raftGroup: RaftGroup,
  call: Call,
  request: Request,
) => Promise<Response>;

/** The operation that runs an implementation. */
type OperationOf<T> = T extends Implementation<infer Request, infer Response>
  ? UnaryOperation<Request, Response>
  : never;

/** The operations of Kafka transactions. */
export interface TransactionOperations {
  /** Returns the agent's time limits for transactions, their IDs and group offsets. */
  readonly getTimeLimits: () => Pick<
    RaftGroup,
    "transactionTimeoutMaxMs" | "transactionalIdExpiryMs" | "groupExpiryMs"
  >;
  readonly init: OperationOf<typeof initProducer>;
  readonly addPartitions: OperationOf<typeof addPartitions>;
  readonly addOffsets: OperationOf<typeof addOffsets>;
  readonly commitOffsets: OperationOf<typeof commitOffsets>;
  readonly end: OperationOf<typeof endTransaction>;
  readonly list: OperationOf<typeof listTransactions>;
  readonly describe: OperationOf<typeof describeTransactions>;
  readonly describeProducers: OperationOf<typeof describeProducers>;
  readonly relay: RelayOperation;
  /** Calls `listener` whenever this node is elected. Returns a function to unsubscribe. */
  onElection(listener: () => void): () => void;
  /** Reports whether the producer of an open transaction has yet to contact this leader. */
  hasSilentProducer(): boolean;
  /** Returns the arrival number of a connection that has just been accepted. */
  nextArrival(): number;
}

/** Returns the operations of Kafka transactions. */
export function transactionOperations(
  dispatcher: Dispatcher,
): TransactionOperations {
  const getGroup = (): RaftGroup => dispatcher.node.raftGroup;
  // A fenced node does not count as the leader, so it needs no further check.
  const bind = dispatcher.onRaftGroup.bind(dispatcher);
  const relay = relayOperation(dispatcher);
  const relaying = relayingRequests(relay);
  return {
    init: bind(initProducer),
    addPartitions: bind(addPartitions),
    addOffsets: bind(relaying.addOffsets),
    commitOffsets: bind(relaying.commitOffsets),
    end: bind(relaying.end),
    list: bind(listTransactions),
    describe: bind(describeTransactions),
    describeProducers: bind(describeProducers),
    relay,
    onElection: (listener) => getGroup().transactions.onElection(listener),
    hasSilentProducer: () => getGroup().transactions.hasSilentProducer(),
    getTimeLimits: getGroup,
    nextArrival: () => getGroup().transactions.nextArrival(),
  };
}
