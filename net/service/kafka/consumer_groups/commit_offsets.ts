/** Commits the offsets of a consumer group on the leader. */
import type {
  CommittedOffset,
  GroupIdentity,
} from "../../../../core/cluster/groups/consumer_group_types.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import type { GroupError, MemberClaim } from "../../../../core/kafka/types.ts";
import { COMMIT_METADATA_LENGTH_MAX } from "../../../../core/limits.ts";
import { quoteName } from "../../../../core/names.ts";
import { HOUR_MS } from "../../../../core/timing/time.ts";
import { leaderBarrier } from "../../barriers.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { checkStateComplete } from "../../replica.ts";
import {
  getTopicEpoch,
  isOtherEpoch,
  replacedTopicError,
} from "../../topics/topic_epochs.ts";
import type { Call } from "../../types.ts";
import { type PartitionRef, PartitionResolver } from "./group_access.ts";
import { authorizeGroup, identifyGroup } from "./group_store.ts";
import {
  TABLE_LIMIT_KIND,
  TABLE_REMEDIES,
} from "../../../../core/cluster/tables.ts";
import type { WriteResult } from "./offset_writer.ts";

/**
 * The idle time after which a commit is written even if it changes nothing, so
 * that the group does not expire.
 */
const REFRESH_INTERVAL_MS = HOUR_MS;

/** The claim of a client that commits without being a member. */
export const NO_MEMBER: MemberClaim = {
  generationId: -1,
  memberId: "",
  instanceId: undefined,
};

/** The position of a group in a partition. */
export interface PartitionOffset extends PartitionRef {
  readonly offset: number;
  readonly metadata: string;
  /** The epoch of the topic from which the client has read up to `offset`. */
  readonly epoch?: number;
}

/** A request to commit offsets. */
export interface CommitOffsetsRequest {
  readonly groupId: string;
  readonly claim: MemberClaim;
  /** See `CommitScope`. */
  readonly hasMemberEpoch?: boolean;
  readonly offsets: readonly PartitionOffset[];
}

/** The reason why an offset was not stored, or undefined if it was. */
export type CommitFailure =
  | ProglogError
  | GroupError
  | "metadata_too_large"
  | "unknown_topic_id"
  | undefined;

/** Commits offsets, and returns the outcome of each in the order of the request. */
export async function commitOffsets(
  raftGroup: RaftGroup,
  call: Call,
  { groupId, claim, offsets, hasMemberEpoch }: CommitOffsetsRequest,
): Promise<readonly CommitFailure[]> {
  const leaderTerm = raftGroup.leaderTerm.confirmed ??
    await raftGroup.leaderTerm.confirm();
  leaderTerm.throwIfAborted();
  checkStateComplete(raftGroup);
  authorizeGroup(raftGroup, call.peer, groupId);
  const resolver = new PartitionResolver(raftGroup, call.peer);
  const checked = offsets.map((offset) =>
    checkOffset(raftGroup, resolver, offset)
  );
  const rejection = raftGroup.coordinator.checkCommit(groupId, claim, {
    hasMemberEpoch,
    offsets: offsets.filter((_, index) => "logId" in checked[index]!)
      .map((ref) => ({
        topic: resolver.findName(ref)!,
        partition: ref.partition,
      })),
  });
  if (rejection !== undefined) {
    return checked.map((item) => "failure" in item ? item.failure : rejection);
  }
  const identity = identifyGroup(raftGroup, call.peer, groupId);
  const valid = checked.flatMap((item) => "failure" in item ? [] : item);
  const results = await store(raftGroup, call, {
    identity,
    claim,
    valid,
    leaderTerm,
  });
  const failures = new Map<WriteResult, CommitFailure>();
  for (const result of new Set(results.values())) {
    failures.set(result, toFailure(result, { groupId, resolver }));
  }
  return checked.map((item) =>
    "failure" in item
      ? item.failure
      : failures.get(results.get(item.logId) ?? "done")
  );
}

/** Authorizes and validates an offset, and returns its stored form or its failure. */
export function checkOffset(
  { replica }: RaftGroup,
  resolver: PartitionResolver,
  request: PartitionOffset,
): CommittedOffset | { readonly failure: CommitFailure } {
  const { offset, metadata } = request;
  if (resolver.findName(request) === undefined) {
    return { failure: "unknown_topic_id" };
  }
  const logId = resolver.resolve(request);
  if (logId instanceof ProglogError) return { failure: logId };
  // The next consumer would skip the first records of the new topic.
  if (isOtherEpoch({ epoch: getTopicEpoch(replica, logId) }, request.epoch)) {
    return { failure: replacedTopicError("not_found") };
  }
  if (metadata.length > COMMIT_METADATA_LENGTH_MAX) {
    return { failure: "metadata_too_large" };
  }
  if (Number.isSafeInteger(offset)) return { logId, offset, metadata };
  const message = "Cannot commit an offset that exceeds 2^53 - 1";
  return { failure: new ProglogError("offset_out_of_range", message) };
}

/** Writes the offsets that change the state, and returns their results. */
async function store(
  raftGroup: RaftGroup,
  call: Call,
  { identity, claim, valid, leaderTerm }: {
    readonly identity: GroupIdentity;
    readonly claim: MemberClaim;
    readonly valid: readonly CommittedOffset[];
    readonly leaderTerm: AbortSignal;
  },
): Promise<ReadonlyMap<LogId, WriteResult>> {
  // If a request names a partition twice, the last offset applies.
  const latest = new Map(valid.map((offset) => [offset.logId, offset]));
  const offsets = omitUnchanged(raftGroup, identity, {
    offsets: [...latest.values()],
    isByMember: claim.memberId !== "",
  });
  if (offsets.length === 0) {
    // A deposed leader may have compared the offsets with stale ones.
    await leaderBarrier(raftGroup, call);
    return new Map();
  }
  const commit = { group: identity, offsets };
  const results = await raftGroup.offsetWriter.write(commit, leaderTerm);
  const byLog = new Map<LogId, WriteResult>();
  for (const [index, { logId }] of offsets.entries()) {
    byLog.set(logId, results[index] ?? "done");
    // The commit has fenced the native reader of the cursor, if there was one.
    raftGroup.consumers.leases.cursorChanged({
      logId,
      name: identity.cursorName,
    });
  }
  return byLog;
}

function omitUnchanged(
  { replica: { consumerGroups, cursors }, offsetWriter, clock }: RaftGroup,
  { id, cursorName: name }: GroupIdentity,
  { offsets, isByMember }: {
    readonly offsets: readonly CommittedOffset[];
    readonly isByMember: boolean;
  },
): readonly CommittedOffset[] {
  const group = consumerGroups.get(id);
  if (group === undefined) return offsets;
  const isDue = clock.wallMs() - group.activeMs >= REFRESH_INTERVAL_MS;
  if (isDue || offsetWriter.pending(id) !== undefined) return offsets;
  return offsets.filter(({ logId, offset, metadata }) => {
    const stored = consumerGroups.getOffset(id, logId);
    const cursor = cursors.get({ logId, name });
    // The first commit after an import must be recorded, because it ends the imports. So
    // must a reset that confirms a start which a member has chosen.
    return stored?.offset !== offset || stored.metadata !== metadata ||
      cursor?.holder !== "" || cursor.committedMs === 0 ||
      (!isByMember && consumerGroups.isSelfStarted(group, logId));
  });
}

/** Returns the failure that the result of a write stands for, if any. */
export function toFailure(
  result: WriteResult,
  { groupId, resolver }: {
    readonly groupId: string;
    readonly resolver: PartitionResolver;
  },
): CommitFailure {
  if (result instanceof ProglogError) return result;
  switch (result) {
    case "done":
      return undefined;
    case "log_deleted":
      return resolver.notFound;
    case "cursor_taken":
    case "group_taken":
      return new ProglogError(
        "conflict",
        `Cannot commit for consumer group ${
          quoteName(groupId)
        }: its position belongs to another reader or to a queue`,
      );
    case "limit_reached":
      return new ProglogError(
        "too_large",
        `Cannot commit for consumer group ${
          quoteName(groupId)
        }: the limit on the size of all groups or on the cursors of a partition has been reached. ${TABLE_REMEDIES.groups}`,
        { details: { kind: TABLE_LIMIT_KIND, table: "groups" } },
      );
  }
}
