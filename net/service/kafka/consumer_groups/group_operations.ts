/**
 * The operations on the offsets of consumer groups, and their administration.
 * They run only on the leader, and a follower rejects them with `not_leader`.
 */
import { isProglogError, type ProglogError } from "../../../../core/errors.ts";
import {
  getGroupType,
  type GroupDescription,
  type GroupType,
} from "../../../../core/kafka/types.ts";
import {
  collectInSteps,
  mapInSteps,
  type Steps,
} from "../../../../core/timing/steps.ts";
import type { Dispatcher, UnaryOperation } from "../../requests/dispatcher.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call } from "../../types.ts";
import {
  type CommitFailure,
  commitOffsets,
  type CommitOffsetsRequest,
} from "./commit_offsets.ts";
import {
  deleteGroup,
  deleteOffsets,
  type DeleteOffsetsRequest,
  type DeletionFailure,
} from "./deletions.ts";
import {
  type FetchedOffsets,
  fetchOffsets,
  type OffsetsQuery,
} from "./fetch_offsets.ts";
import { groupBarrier, runScan } from "./group_access.ts";
import { listUsableGroups } from "./group_filter.ts";
import { authorizeGroup } from "./group_store.ts";

/** A group, undefined if it does not exist, or why the caller cannot see it. */
export type DescribedGroup = GroupDescription | ProglogError | undefined;

/** A group in a list. */
export interface GroupSummary
  extends Pick<GroupDescription, "state" | "protocolType"> {
  readonly groupId: string;
  readonly type: GroupType;
}

/** The operations on consumer groups, except for those of their members. */
export interface ConsumerGroupOperations {
  readonly commitOffsets: UnaryOperation<
    CommitOffsetsRequest,
    readonly CommitFailure[]
  >;
  readonly fetchOffsets: UnaryOperation<
    readonly OffsetsQuery[],
    readonly FetchedOffsets[]
  >;
  readonly deleteOffsets: UnaryOperation<
    DeleteOffsetsRequest,
    readonly DeletionFailure[]
  >;
  /** Describes the groups with the given IDs. */
  readonly describe: UnaryOperation<
    readonly string[],
    readonly DescribedGroup[]
  >;
  /** Lists the groups that the caller may use. A follower lists none. */
  readonly list: UnaryOperation<undefined, readonly GroupSummary[]>;
  readonly delete: UnaryOperation<{ readonly groupId: string }, void>;
}

/** Returns the operations on consumer groups. */
export function consumerGroupOperations(
  dispatcher: Dispatcher,
): ConsumerGroupOperations {
  // A fenced node does not count as the leader, so it needs no further check.
  return {
    commitOffsets: dispatcher.onRaftGroup(commitOffsets),
    fetchOffsets: dispatcher.onRaftGroup(fetchOffsets),
    deleteOffsets: dispatcher.audited(
      "ConsumerGroups.DeleteOffsets",
      dispatcher.onRaftGroup(deleteOffsets),
    ),
    describe: dispatcher.onRaftGroup(describeGroups),
    list: dispatcher.onRaftGroup(listGroups),
    delete: dispatcher.audited(
      "ConsumerGroups.Delete",
      dispatcher.onRaftGroup(deleteGroup),
    ),
  };
}

async function describeGroups(
  raftGroup: RaftGroup,
  call: Call,
  groupIds: readonly string[],
): Promise<readonly DescribedGroup[]> {
  await groupBarrier(raftGroup, call);
  const describe = (groupId: string): DescribedGroup => {
    try {
      authorizeGroup(raftGroup, call.peer, groupId, "describe");
    } catch (error) {
      if (isProglogError(error)) return error;
      throw error;
    }
    return raftGroup.coordinator.describe(groupId);
  };
  return await runScan(raftGroup, call, mapInSteps(groupIds, describe));
}

async function listGroups(
  raftGroup: RaftGroup,
  call: Call,
): Promise<readonly GroupSummary[]> {
  const { guard, replica } = raftGroup;
  guard.authorizeSubject?.(call.peer);
  // Clients ask every broker, and merge the lists.
  if (!replica.isLeader) return [];
  await groupBarrier(raftGroup, call);
  return await runScan(raftGroup, call, summarizeGroups(raftGroup, call));
}

function* summarizeGroups(
  raftGroup: RaftGroup,
  call: Call,
): Steps<GroupSummary[]> {
  const groupIds = yield* listUsableGroups(raftGroup, call.peer);
  return yield* collectInSteps(
    groupIds,
    (groupId): GroupSummary | undefined => {
      const found = raftGroup.coordinator.describe(groupId);
      if (found === undefined) return undefined;
      return {
        groupId,
        type: getGroupType(found),
        state: found.state,
        protocolType: found.protocolType,
      };
    },
  );
}
