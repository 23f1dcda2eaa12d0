/** Reads the committed offsets of consumer groups on the leader. */
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import type { GroupError, MemberClaim } from "../../../../core/kafka/types.ts";
import { ITEMS_PER_STEP, type Steps } from "../../../../core/timing/steps.ts";
import { isDenial } from "../../access/guard.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { getTopicEpoch } from "../../topics/topic_epochs.ts";
import type { Call, Caller } from "../../types.ts";
import {
  groupBarrier,
  listGroupLogs,
  type PartitionRef,
  PartitionResolver,
  runScan,
} from "./group_access.ts";
import { authorizeGroup, identifyGroup } from "./group_store.ts";
import { checkNotRestoring } from "../../logs/restore_gate.ts";

/** A request for the offsets of one group. */
export interface OffsetsQuery {
  readonly groupId: string;
  /** The partitions to read. Undefined selects all that have an offset. */
  readonly partitions: readonly PartitionRef[] | undefined;
  /** The member that asks. Only a group of the consumer protocol checks it. */
  readonly claim?: MemberClaim | undefined;
  /** Whether to withhold an offset that an open transaction may replace. */
  readonly requiresStable?: boolean;
}

/** The result for one partition. */
export interface FetchedOffset extends PartitionRef {
  /** The offset and its metadata. Absent if the group has not committed one. */
  readonly committed?:
    | { readonly offset: number; readonly metadata: string }
    | undefined;
  /** The epoch of the topic. Absent if there is no offset, or it is beyond the end. */
  readonly epoch?: number;
  /** Set if the caller may not consume the topic. */
  readonly denial?: ProglogError;
  /** Set if the offset is withheld because of `requiresStable`. */
  readonly isUnstable?: true;
  /** Set if no topic has the requested ID. */
  readonly hasUnknownId?: true;
}

/** The offsets of a group, or the reason why the caller cannot read them. */
export type FetchedOffsets =
  | readonly FetchedOffset[]
  | ProglogError
  | GroupError;

/**
 * Returns the result of each query, as of a read barrier. A group or partition that
 * does not exist has no offsets.
 */
export async function fetchOffsets(
  raftGroup: RaftGroup,
  call: Call,
  queries: readonly OffsetsQuery[],
): Promise<readonly FetchedOffsets[]> {
  await groupBarrier(
    raftGroup,
    call,
    queries.values().map(({ groupId }) => groupId),
  );
  return await runScan(raftGroup, call, readAll(raftGroup, call.peer, queries));
}

function* readAll(
  raftGroup: RaftGroup,
  caller: Caller,
  queries: readonly OffsetsQuery[],
): Steps<FetchedOffsets[]> {
  const results: FetchedOffsets[] = [];
  for (const query of queries) {
    if (results.length > 0) yield;
    results.push(yield* readOffsets(raftGroup, query, caller));
  }
  return results;
}

function* readOffsets(
  raftGroup: RaftGroup,
  { groupId, partitions, claim, requiresStable }: OffsetsQuery,
  caller: Caller,
): Steps<FetchedOffsets> {
  try {
    authorizeGroup(raftGroup, caller, groupId, "describe");
  } catch (error) {
    if (isProglogError(error)) return error;
    throw error;
  }
  const rejection = claim && raftGroup.coordinator.checkFetch(groupId, claim);
  if (rejection !== undefined) return rejection;
  const identity = identifyGroup(raftGroup, caller, groupId);
  const createResolver = () =>
    new PartitionResolver(raftGroup, caller, "describe-offsets");
  let resolver = createResolver();
  const read = (ref: PartitionRef): FetchedOffset => {
    if (resolver.findName(ref) === undefined) {
      return { ...ref, hasUnknownId: true };
    }
    const logId = resolver.resolve(ref);
    if (logId instanceof ProglogError) {
      return isDenial(logId) ? { ...ref, denial: logId } : ref;
    }
    const { transactions } = raftGroup.replica;
    if (requiresStable && transactions.hasPendingOffset(groupId, logId)) {
      return { ...ref, isUnstable: true };
    }
    // The restore has yet to store the group's offset. Consumers retry an unstable one.
    if (checkNotRestoring(raftGroup.replica, logId) !== undefined) {
      return { ...ref, isUnstable: true };
    }
    const committed = raftGroup.replica.consumerGroups.getResumeOffset(
      identity,
      logId,
    );
    if (committed === undefined) return ref;
    // With an epoch, the consumer would move to the end and ignore `auto.offset.reset`.
    if (committed.offset > raftGroup.replica.logById(logId).endOffset) {
      return { ...ref, committed };
    }
    return {
      ...ref,
      committed,
      epoch: getTopicEpoch(raftGroup.replica, logId),
    };
  };
  const offsets: FetchedOffset[] = [];
  let count = 0;
  for (const ref of partitions ?? listPartitions(raftGroup, groupId)) {
    const offset = read(ref);
    if (partitions || offset.committed || offset.isUnstable) {
      offsets.push(offset);
    }
    if (++count % ITEMS_PER_STEP !== 0) continue;
    yield;
    // The resolver caches topics, which may have been replaced.
    resolver = createResolver();
  }
  return offsets;
}

/** Yields the partitions in which a group has a position. */
function* listPartitions(
  raftGroup: RaftGroup,
  groupId: string,
): Generator<PartitionRef> {
  if (raftGroup.coordinator.isShareGroup(groupId)) return;
  for (const logId of listGroupLogs(raftGroup, groupId)) {
    const found = raftGroup.replica.topics.findByLog(logId);
    if (found === undefined) continue;
    const { topic, partition } = found;
    yield { topic: topic.name, topicId: topic.logIds[0]!, partition };
  }
}
