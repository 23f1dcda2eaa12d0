/** Lists and describes transactional IDs and the transactional producers of partitions. */
import { TABLE_LIMIT_KIND } from "../../../../core/cluster/tables.ts";
import type {
  IdleId,
  ProducerEpoch,
  Transaction,
  TransactionState,
} from "../../../../core/cluster/transactions/types.ts";
import { ProglogError } from "../../../../core/errors.ts";
import {
  ITEMS_PER_STEP,
  mapInSteps,
  type Steps,
} from "../../../../core/timing/steps.ts";
import { groupBarrier, runScan } from "../consumer_groups/group_access.ts";
import type { TopicPattern } from "../consumer_groups/topic_pattern.ts";
import { isPermitted } from "../../logs/log_access.ts";
import { createTransactionPredicate } from "../../access/ownership.ts";
import {
  type Outcome,
  PartitionLookup,
  type PartitionName,
} from "../partition_lookup.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call } from "../../types.ts";
import { transactionError } from "./errors.ts";
import { authorizeProducer } from "./producer_requests.ts";

/** Maximum number of IDs in a listing, which Kafka's protocol cannot divide into pages. */
const LISTED_IDS_MAX = 200_000;

type ListedId = IdleId & Partial<Pick<Transaction, "openedMs">>;

/** The conditions of a listing. An undefined condition matches every ID. */
export interface TransactionFilter {
  readonly states: ReadonlySet<TransactionState> | undefined;
  readonly producerIds: ReadonlySet<bigint> | undefined;
  /** The minimum time for which the transaction has been open. */
  readonly ageMinMs: number | undefined;
  /** The pattern that the whole ID must match. */
  readonly idPattern?: TopicPattern | undefined;
}

/** A transactional ID in a listing. */
export type TransactionSummary = Pick<
  Transaction,
  "id" | "producerId" | "state"
>;

/** A transactional ID and its latest transaction. */
export interface TransactionDescription extends Omit<Transaction, "ranges"> {
  /** The partitions of the open transaction that the caller may access. */
  readonly partitions: readonly PartitionName[];
}

/** A producer whose open transaction includes a partition. */
export interface ActiveProducer extends ProducerEpoch {
  readonly openedMs: number;
  /** The offset of the transaction's first record in the partition, if it has one. */
  readonly firstOffset: number | undefined;
}

/** Lists the matching IDs that the caller may use. A follower lists none. */
export async function listTransactions(
  raftGroup: RaftGroup,
  call: Call,
  filter: TransactionFilter,
): Promise<TransactionSummary[]> {
  authorizeProducer(raftGroup, call);
  // Clients query every broker, and merge the lists.
  if (!raftGroup.replica.isLeader) return [];
  await groupBarrier(raftGroup, call);
  return await runScan(raftGroup, call, scanIds(raftGroup, call, filter));
}

function* scanIds(
  raftGroup: RaftGroup,
  call: Call,
  filter: TransactionFilter,
): Steps<TransactionSummary[]> {
  const nowMs = raftGroup.clock.wallMs();
  const { transactions } = raftGroup.replica;
  const { states, ageMinMs, idPattern } = filter;
  const isOpenOnly = ageMinMs !== undefined ||
    states?.values().every((state) => state === "open");
  const sources: Iterable<ListedId>[] = isOpenOnly
    ? [[...transactions.open]]
    : [[...transactions.recent], transactions.compacted.values()];
  const summaries: TransactionSummary[] = [];
  const mayUse = createTransactionPredicate(
    raftGroup.guard,
    call.peer,
    "describe",
  );
  let scanned = 0;
  for (const transaction of sources.values().flatMap((source) => source)) {
    // A single match can take milliseconds.
    if (++scanned % ITEMS_PER_STEP === 0 || idPattern !== undefined) yield;
    if (!matches(transaction, filter, nowMs) || !mayUse(transaction)) continue;
    if (idPattern?.matches(transaction.id) === false) continue;
    if (summaries.length === LISTED_IDS_MAX) {
      throw raftGroup.transactions.logRejection(call, tooManyIdsError());
    }
    const { id, producerId, state } = transaction;
    summaries.push({ id, producerId, state });
  }
  return summaries;
}

function tooManyIdsError(): ProglogError {
  return new ProglogError(
    "too_large",
    `Cannot list more than ${LISTED_IDS_MAX} transactional IDs: narrow the listing with a filter`,
    { details: { kind: TABLE_LIMIT_KIND } },
  );
}

function matches(
  { state, producerId, openedMs = 0 }: ListedId,
  { states, producerIds, ageMinMs }: TransactionFilter,
  nowMs: number,
): boolean {
  if (states && !states.has(state)) return false;
  if (producerIds && !producerIds.has(producerId)) return false;
  return ageMinMs === undefined ||
    (state === "open" && nowMs - openedMs >= ageMinMs);
}

/** Describes transactional IDs, in the order of the request. */
export async function describeTransactions(
  raftGroup: RaftGroup,
  call: Call,
  ids: readonly string[],
): Promise<Outcome<TransactionDescription>[]> {
  authorizeProducer(raftGroup, call);
  await groupBarrier(raftGroup, call);
  const unknownError = transactionError("unknown_id", { id: undefined });
  const steps = mapInSteps(ids, (id) => {
    const transaction = raftGroup.replica.transactions.get(id);
    return transaction ? describe(raftGroup, call, transaction) : unknownError;
  });
  return await runScan(raftGroup, call, steps);
}

function describe(
  { guard, replica }: RaftGroup,
  { peer }: Call,
  { ranges, ...fields }: Transaction,
): Outcome<TransactionDescription> {
  if (!createTransactionPredicate(guard, peer, "describe")(fields)) {
    return transactionError("not_owner", fields);
  }
  const actions = ["describe"] as const;
  const partitions = [...ranges.keys()].flatMap((logId) => {
    const found = replica.topics.findByLog(logId);
    return found && isPermitted(guard, peer, { log: found.topic.name, actions })
      ? { topic: found.topic.name, partition: found.partition }
      : [];
  });
  return { ...fields, partitions };
}

/** Returns the producers that have an open transaction in each partition. */
export async function describeProducers(
  raftGroup: RaftGroup,
  call: Call,
  names: readonly PartitionName[],
): Promise<Outcome<ActiveProducer[]>[]> {
  await groupBarrier(raftGroup, call);
  const steps = mapInSteps(names, (name) => {
    const partition = new PartitionLookup(raftGroup, call, "consume").find(
      name,
    );
    if (partition instanceof ProglogError) return partition;
    const { logId } = partition;
    const members = raftGroup.replica.transactions.logs.get(logId)?.members ??
      [];
    return Array.from(members, ({ producerId, epoch, openedMs, ranges }) => (
      { producerId, epoch, openedMs, firstOffset: ranges.get(logId)?.[0]?.from }
    ));
  });
  return await runScan(raftGroup, call, steps);
}
