/** Reads the committed offsets of consumer groups on the leader. */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { GroupError, MemberClaim } from "../../../core/kafka/types.ts";
import { isDenial } from "../guard.ts";
import type { RaftGroup } from "../raft_group.ts";
import { getTopicEpoch } from "../topics/topic_epochs.ts";
import type { Call, Caller } from "../types.ts";
import {
  groupBarrier,
  type PartitionRef,
  PartitionResolver,
} from "./group_access.ts";
import { authorizeGroup, identifyGroup } from "./group_store.ts";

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
  await groupBarrier(raftGroup, call, queries.map(({ groupId }) => groupId));
  const resolver = new PartitionResolver(
    raftGroup,
    call.peer,
    "describe-offsets",
  );
  return queries.map((query) =>
    readOffsets(raftGroup, query, { caller: call.peer, resolver })
  );
}

function readOffsets(
  raftGroup: RaftGroup,
  { groupId, partitions, claim, requiresStable }: OffsetsQuery,
  { caller, resolver }: {
    readonly caller: Caller;
    readonly resolver: PartitionResolver;
  },
): FetchedOffsets {
  try {
    authorizeGroup(raftGroup, caller, groupId, "describe");
  } catch (error) {
    if (isProglogError(error)) return error;
    throw error;
  }
  const rejection = claim && raftGroup.coordinator.checkFetch(groupId, claim);
  if (rejection !== undefined) return rejection;
  const identity = identifyGroup(raftGroup, caller, groupId);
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
  return partitions?.map(read) ??
    listPartitions(raftGroup, groupId).map(read).filter((
      { committed, isUnstable },
    ) => committed !== undefined || isUnstable);
}

/** Returns the partitions in which a group has an offset. */
function listPartitions(
  { replica }: RaftGroup,
  groupId: string,
): PartitionRef[] {
  const logIds = replica.consumerGroups.get(groupId)?.offsets.keys() ?? [];
  return [...logIds].flatMap((logId) => {
    const found = replica.topics.findByLog(logId);
    if (found === undefined) return [];
    const { topic, partition } = found;
    return { topic: topic.name, topicId: topic.logIds[0]!, partition };
  });
}
