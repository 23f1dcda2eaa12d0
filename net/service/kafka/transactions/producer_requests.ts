/**
 * Serves the requests with which a producer starts, extends and ends transactions.
 * Each request is admitted and proposed without a wait in between, so commands are
 * applied in the order of their admission.
 */
import { utf8Bytes } from "../../../../core/bytes/bytes.ts";
import type { GroupCommit } from "../../../../core/cluster/groups/consumer_group_codec.ts";
import type { TransactionResult } from "../../../../core/cluster/transactions/commands.ts";
import type { ProducerEpoch } from "../../../../core/cluster/transactions/types.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import { TRANSACTIONAL_ID_BYTES_MAX } from "../../../../core/limits.ts";
import {
  checkOffset,
  type CommitFailure,
  type CommitOffsetsRequest,
} from "../consumer_groups/commit_offsets.ts";
import { PartitionResolver } from "../consumer_groups/group_access.ts";
import { checkStateComplete, type GroupReplica } from "../../replica.ts";
import {
  authorizeGroup,
  identifyGroup,
  PAYLOAD_BYTES_MAX,
} from "../consumer_groups/group_store.ts";
import { splitOffsets } from "../consumer_groups/offset_writer.ts";
import { isDenial } from "../../access/guard.ts";
import { type Claim, findGroupClaims } from "../../limits/table_claims.ts";
import { createTransactionPredicate } from "../../access/ownership.ts";
import {
  findPartitions,
  type Outcome,
  type PartitionName,
} from "../partition_lookup.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call } from "../../types.ts";
import type { AdmittedProducer, ProducerClaim } from "./coordinator.ts";
import {
  getRejection,
  type Rejection,
  staleEpochError,
  transactionError,
} from "./errors.ts";
import { checkNewId } from "./id_limits.ts";
import type { Channel } from "./producer_session.ts";

/** Maximum size of the logs or offsets of a command, which also names the producer. */
const LIST_BYTES_MAX = PAYLOAD_BYTES_MAX - TRANSACTIONAL_ID_BYTES_MAX - 16;
/** Maximum number of logs in one command. The ID of a log takes at most 8 bytes. */
const COMMAND_LOGS_MAX = Math.floor(LIST_BYTES_MAX / 8);

/** A request for a new epoch of a transactional ID. */
export interface InitRequest {
  readonly id: string;
  readonly timeoutMs: number;
  /** The epoch that the producer has, unless it has just started. */
  readonly current: ProducerEpoch | undefined;
}

/** A request of a producer that has an epoch. */
export interface TransactionRequest {
  readonly producer: Required<ProducerClaim>;
}

/** A request to add partitions to a transaction. */
export interface AddPartitionsRequest extends TransactionRequest {
  readonly partitions: readonly PartitionName[];
}

/** A request to add a consumer group to a transaction. */
export interface AddOffsetsRequest extends TransactionRequest {
  readonly groupId: string;
}

/** A request to commit or abort a transaction. */
export interface EndRequest extends TransactionRequest {
  readonly outcome: "committed" | "aborted";
}

/** Starts a new epoch of a transactional ID, and aborts its open transaction. */
export async function initProducer(
  raftGroup: RaftGroup,
  call: Call,
  { id, timeoutMs, current }: InitRequest,
): Promise<ProducerEpoch> {
  const { replica, transactionTimeoutMaxMs: timeoutMaxMs } = raftGroup;
  authorizeProducer(raftGroup, call, id);
  const term = await raftGroup.leaderTerm.confirm();
  if (id === "" || utf8Bytes(id) > TRANSACTIONAL_ID_BYTES_MAX) {
    throw raftGroup.transactions.logRejection(
      call,
      transactionError("invalid_id", { id }),
    );
  }
  if (timeoutMs <= 0 || timeoutMs > timeoutMaxMs) {
    const explanation =
      `the transaction timeout is ${timeoutMs} ms, and --transaction-timeout-max allows 1 to ${timeoutMaxMs} ms`;
    throw raftGroup.transactions.logRejection(
      call,
      transactionError("invalid_timeout", { id, explanation }),
    );
  }
  checkStateComplete(raftGroup);
  const { recoveryFence } = raftGroup.transactions;
  while (recoveryFence.isDue) await recoveryFence.run();
  if (current !== undefined && recoveryFence.covers(current.producerId)) {
    await raftGroup.transactions.confirmRejection(
      transactionError("history_lost", { id }),
    );
  }
  const owner = replica.transactions.get(id)?.owner;
  if (!createTransactionPredicate(raftGroup.guard, call.peer)({ id, owner })) {
    throw transactionError("not_owner", { id });
  }
  const { subject = "" } = call.peer;
  const limitError = owner === undefined &&
    checkNewId(replica.transactions, { id, subject });
  if (limitError) throw raftGroup.transactions.logRejection(call, limitError);
  const newProducerId = recoveryFence.issueProducerId();
  const result = await raftGroup.transactions.execute({
    kind: "init",
    id,
    owner: owner ?? subject,
    timeoutMs,
    newProducerId,
    current,
  });
  if (result.status === "not_owner" && owner === undefined) {
    // Another subject has just created the ID, and the caller may have a grant.
    return await initProducer(raftGroup, call, { id, timeoutMs, current });
  }
  if (result.status !== "done") throw transactionError(result.status, { id });
  const producer = result.producer!;
  // A request with an epoch may be a retry, whose result an earlier leader issued.
  if (current === undefined && !term.aborted) {
    raftGroup.transactions.startSession(id, producer);
  }
  return producer;
}

/** Adds partitions to a transaction. If one of them is rejected, all get an error. */
export async function addPartitions(
  raftGroup: RaftGroup,
  call: Call,
  { producer, partitions: names }: AddPartitionsRequest,
): Promise<Outcome<undefined>[]> {
  const partitions = await findPartitions(raftGroup, call, {
    action: "produce",
    names,
  });
  const logIds = partitions.flatMap((partition) =>
    partition instanceof ProglogError ? [] : partition.logId
  );
  return await runAdmitted(
    raftGroup,
    call,
    { producer, channel: "control" },
    async () => {
      const result = logIds.length === names.length
        ? await addLogs(raftGroup, producer, [...new Set(logIds)])
        : { status: "not_attempted", logId: undefined } as const;
      if (result.status === "done") return names.map(() => undefined);
      const error = toError(raftGroup.replica, result.status, producer);
      if (getRejection(error) === "expired") throw error;
      const skipped = result.logId === undefined
        ? error
        : transactionError("not_attempted", producer);
      return partitions.map((partition) => {
        if (partition instanceof ProglogError) return partition;
        return partition.logId === result.logId ? error : skipped;
      });
    },
  ).catch((error) => {
    if (
      logIds.length < names.length ||
      !isAbortedByServer(raftGroup, producer, error)
    ) throw error;
    // This error would be fatal to a Java producer. Nothing is added, so its batch
    // gets the error instead, after which it can abort and continue.
    return names.map(() => undefined);
  });
}

/** Adds logs in as many commands as they need, and returns the first failure, if any. */
async function addLogs(
  { transactions }: RaftGroup,
  producer: Required<ProducerClaim>,
  allLogIds: readonly LogId[],
): Promise<TransactionResult> {
  const commands: Promise<TransactionResult>[] = [];
  for (let start = 0; start < allLogIds.length; start += COMMAND_LOGS_MAX) {
    const logIds = allLogIds.slice(start, start + COMMAND_LOGS_MAX);
    commands.push(transactions.execute({ kind: "add", ...producer, logIds }));
  }
  const results = await Promise.all(commands);
  return results.find(({ status }) => status !== "done") ?? { status: "done" };
}

/** Authorizes a consumer group, and opens a transaction if none is open. */
export function addOffsets(
  raftGroup: RaftGroup,
  call: Call,
  { producer, groupId }: AddOffsetsRequest,
): Promise<void> {
  return runAdmitted(
    raftGroup,
    call,
    { producer, channel: "control" },
    async ({ transaction, session }) => {
      authorizeGroup(raftGroup, call.peer, groupId);
      if (transaction.state === "open" && !session.isEnding) {
        return await raftGroup.leaderTerm.reconfirm();
      }
      const result = await raftGroup.transactions.execute({
        kind: "add",
        ...producer,
        logIds: [],
      });
      checkResult(raftGroup.replica, result, producer);
    },
  );
}

/** Adds offsets to the open transaction, and returns the outcome of each in order. */
export function commitOffsets(
  raftGroup: RaftGroup,
  call: Call,
  request: TransactionRequest & CommitOffsetsRequest,
): Promise<readonly CommitFailure[]> {
  const { producer, groupId, offsets } = request;
  return runAdmitted(
    raftGroup,
    call,
    { producer, channel: "offsets" },
    async ({ session }) => {
      authorizeGroup(raftGroup, call.peer, groupId);
      if (session.isEnding) {
        return await raftGroup.transactions.confirmRejection(
          transactionError("invalid_state", producer),
        );
      }
      const resolver = new PartitionResolver(raftGroup, call.peer);
      const checked = offsets.map((offset) =>
        checkOffset(raftGroup, resolver, offset)
      );
      const rejection = checkMember(raftGroup, request);
      if (rejection === undefined) {
        const valid = checked.flatMap((item) => "failure" in item ? [] : item);
        await storeOffsets(raftGroup, producer, {
          group: identifyGroup(raftGroup, call.peer, groupId),
          offsets: valid,
        });
      } else await raftGroup.leaderTerm.reconfirm();
      return checked.map((item) =>
        "failure" in item ? item.failure : rejection
      );
    },
  );
}

/** Returns the reason why a member may not add offsets to a transaction, if any. */
function checkMember(
  { coordinator }: RaftGroup,
  { groupId, claim, offsets }: CommitOffsetsRequest,
): CommitFailure {
  if (coordinator.isShareGroup(groupId)) return "group_not_found";
  // Producers from before KIP-447 name no member.
  if (claim.generationId < 0 && claim.memberId === "") return undefined;
  const rejection = coordinator.checkCommit(groupId, claim, { offsets });
  // Producers know only the error of the classic protocol.
  if (rejection === "stale_member_epoch") return "illegal_generation";
  // The member has the current generation, and Java treats this error as fatal.
  return rejection === "rebalance_in_progress" ? undefined : rejection;
}

async function storeOffsets(
  { replica, transactions }: RaftGroup,
  producer: Required<ProducerClaim>,
  { group, offsets }: GroupCommit,
): Promise<void> {
  if (offsets.length === 0) return;
  // If a request names a partition twice, the last offset applies.
  const latest = new Map(offsets.map((offset) => [offset.logId, offset]));
  replica.tables.check(findGroupClaims(replica, group, [...latest.keys()]));
  const commands = splitOffsets(group, [...latest.values()], LIST_BYTES_MAX)
    .map((commit) =>
      transactions.execute({ kind: "offsets", ...producer, commit })
    );
  for (const result of await Promise.all(commands)) {
    checkResult(replica, result, producer);
  }
}

/** Commits or aborts the open transaction with one command, after its batches in flight. */
export function endTransaction(
  raftGroup: RaftGroup,
  call: Call,
  request: EndRequest,
): Promise<void> {
  const source = { ...request, channel: "control" } as const;
  // The request is admitted again, because a retry may supersede it while it waits.
  const propose = (): Promise<void> =>
    runAdmitted(
      raftGroup,
      call,
      source,
      (admitted) => proposeEnd(raftGroup, request, admitted),
    );
  return runAdmitted(
    raftGroup,
    call,
    source,
    ({ session }) => session.end(raftGroup.transactions.nextArrival(), propose),
  ).catch((error) => {
    // If the server has aborted without keeping the epoch, as after a restore, the abort
    // succeeds without a command, and the producer must request a new epoch.
    const { producer, outcome } = request;
    if (
      outcome !== "aborted" || !isAbortedByServer(raftGroup, producer, error)
    ) throw error;
  });
}

/** Reports whether a request failed only because the server had aborted its transaction. */
function isAbortedByServer(
  { replica }: RaftGroup,
  { id }: Required<ProducerClaim>,
  error: unknown,
): boolean {
  return getRejection(error) === "expired" &&
    replica.transactions.get(id)?.state === "aborted";
}

/** Proposes `end`, while the groups and cursors that it will create are reserved. */
async function proposeEnd(
  { replica, transactions, consumers }: RaftGroup,
  { producer, outcome }: EndRequest,
  { transaction }: AdmittedProducer,
): Promise<void> {
  const commits = outcome === "committed"
    ? replica.transactions.listPendingOffsets(transaction)
    : [];
  const reserved: Claim[] = [];
  try {
    for (const { group, offsets } of commits) {
      const claims = findGroupClaims(
        replica,
        group,
        offsets.map(({ logId }) => logId),
      );
      replica.tables.reserve(claims);
      reserved.push(...claims);
    }
    const result = await transactions.execute({
      kind: "end",
      ...producer,
      outcome,
    });
    checkResult(replica, result, producer);
  } finally {
    replica.tables.release(reserved);
  }
  for (const { group: { cursorName: name }, offsets } of commits) {
    // The commit has fenced the native readers of the cursors, if there were any.
    for (const { logId } of offsets) {
      consumers.leases.cursorChanged({ logId, name });
    }
  }
}

/** Admits a request on the leader, and calls `run` without a further wait. */
async function runAdmitted<T>(
  raftGroup: RaftGroup,
  call: Call,
  { producer, channel, outcome }: TransactionRequest & Partial<EndRequest> & {
    readonly channel: Channel;
  },
  run: (admitted: AdmittedProducer) => Promise<T>,
): Promise<T> {
  const { leaderTerm, transactions } = raftGroup;
  if (leaderTerm.confirmed === undefined) await leaderTerm.confirm();
  authorizeProducer(raftGroup, call, producer.id);
  if (producer.id === "") {
    throw transactionError("invalid_id", producer);
  }
  checkStateComplete(raftGroup);
  const admitted = transactions.admit(call, producer, channel, outcome);
  return admitted instanceof ProglogError
    ? await transactions.confirmRejection(admitted)
    : await run(admitted);
}

/** Throws unless the caller has some permission, which even the owner of an ID needs. */
export function authorizeProducer(
  { guard }: RaftGroup,
  { peer }: Call,
  id?: string,
): void {
  try {
    guard.authorizeSubject?.(peer);
  } catch (error) {
    if (!isDenial(error)) throw error;
    throw transactionError("not_owner", { id, explanation: error.message });
  }
}

function checkResult(
  replica: GroupReplica,
  { status }: TransactionResult,
  producer: Required<ProducerClaim>,
): void {
  if (status !== "done") throw toError(replica, status, producer);
}

/** Returns the error for a rejected command of a producer. */
function toError(
  { transactions }: GroupReplica,
  rejection: Rejection,
  producer: Required<ProducerClaim>,
): ProglogError {
  return rejection === "fenced"
    ? staleEpochError(transactions.get(producer.id) ?? producer, producer)
    : transactionError(rejection, producer);
}
