/** Stores the offsets that consumer groups have in another cluster, on the leader. */
import type { CommittedOffset } from "../../../core/cluster/groups/consumer_group_types.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { COMMIT_METADATA_LENGTH_MAX } from "../../../core/limits.ts";
import { describeKafkaPartition } from "../../../core/text/vocabulary.ts";
import type * as api from "../../rpc/gen/proglog/v1/groups_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { parseName } from "../access/guard.ts";
import { authorizeResource } from "../access/ownership.ts";
import * as commits from "../kafka/consumer_groups/commit_offsets.ts";
import * as access from "../kafka/consumer_groups/group_access.ts";
import * as store from "../kafka/consumer_groups/group_store.ts";
import { wrongLogIdError } from "../logs/log_lookup.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call } from "../types.ts";

interface Partition {
  readonly topic: string;
  readonly partition: number;
}

/** Maximum number of groups in a request. */
const GROUPS_MAX = 100;

/** Stores the offsets that differ, unless they have moved. */
export async function importOffsets(
  raftGroup: RaftGroup,
  call: Call,
  { groups, dryRun }: Plain<api.ImportOffsetsRequest>,
): Promise<Fields<api.ImportOffsetsResponse>> {
  if (groups.length > GROUPS_MAX) {
    const message = `Cannot import more than ${GROUPS_MAX} groups at once`;
    throw new ProglogError("too_large", message);
  }
  await access.groupBarrier(raftGroup, call);
  for (const { name, owner, offsets } of groups) {
    authorizeImport(raftGroup, call, { name, owner });
    // The group does not count toward the caller's quotas, so "consume" is not enough.
    for (const topic of new Set(offsets.map(({ topic }) => topic))) {
      raftGroup.guard.authorize(call.peer, topic, "admin");
    }
  }
  const results = groups.map((group) =>
    importGroup(raftGroup, call, { ...group, dryRun })
  );
  return { results: await Promise.all(results) };
}

/** Throws unless the caller may use a group. One without an owner counts as new. */
function authorizeImport(
  raftGroup: RaftGroup,
  { peer }: Call,
  { name, owner }: { readonly name: string; readonly owner: string },
): void {
  if (owner !== "") parseName(owner, { kind: "user" });
  if (store.findOwner(raftGroup, name) !== "") {
    return store.authorizeGroup(raftGroup, peer, name);
  }
  raftGroup.guard.authorizeSubject?.(peer);
  const resource = { kind: "group", name, createdBy: undefined } as const;
  authorizeResource(raftGroup.guard, peer, { resource, access: "use" });
}

async function importGroup(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<api.ImportOffsetsRequest_Group> & { dryRun: boolean },
): Promise<Fields<api.ImportOffsetsResponse_Result>> {
  const { replica, leaderTerm, offsetWriter } = raftGroup;
  const { consumerGroups: groups } = replica;
  const { name: groupId, dryRun } = request;
  const resolver = new access.PartitionResolver(raftGroup, call.peer, "admin");
  const owner = { ...call.peer, subject: request.owner };
  const identify = () => store.identifyGroup(raftGroup, owner, groupId);
  let failure: commits.CommitFailure;
  const checked = request.offsets.map((offset) => {
    const next = commits.checkOffset(raftGroup, resolver, offset);
    if (!("failure" in next)) {
      const { topic, expectLogId } = offset;
      if (!expectLogId || expectLogId === next.logId) return next;
      failure = wrongLogIdError(topic, expectLogId);
      return undefined;
    }
    if (next.failure !== resolver.notFound) failure = next.failure;
    // A dry run precedes the creation of the topics.
    else if (!dryRun) failure = missingPartitionError(offset);
    if (offset.metadata.length > COMMIT_METADATA_LENGTH_MAX) {
      failure = metadataError(offset);
    }
    return undefined;
  });
  const isUsed = (logId: LogId): boolean =>
    groups.isOffsetUsed(identify(), logId);
  const usedTopics = new Set(
    new Set(request.offsets.map(({ topic }) => topic)).values()
      .filter((topic) => replica.topics.find(topic)?.logIds.some(isUsed)),
  );
  // A consumer that has moved with a topic may have yet to commit in some of its partitions.
  const wouldSkip = (
    { logId, offset }: CommittedOffset,
    n: number,
  ): boolean => {
    const old = groups.getOffset(groupId, logId)?.offset ?? offset;
    return usedTopics.has(request.offsets[n]!.topic) && old < offset &&
      old >= replica.logById(logId).lowestOffset;
  };
  const held = new Set(checked.filter((next, n) => next && wouldSkip(next, n)));
  const hasMoved = (next: CommittedOffset): boolean =>
    isUsed(next.logId) || held.has(next);
  const valid = checked.filter((offset) => offset !== undefined);
  const wasBehind = valid.some(({ logId, offset }) =>
    (groups.getOffset(groupId, logId)?.offset ?? offset) < offset
  );
  const offsets = valid.filter((next) => {
    const old = groups.getOffset(groupId, next.logId);
    const isSame = old?.offset === next.offset &&
      old.metadata === next.metadata;
    return !isSame && !hasMoved(next);
  });
  if (offsets.length > 0 && !dryRun) {
    const term = leaderTerm.confirmed ?? await leaderTerm.confirm();
    const commit = { group: identify(), offsets };
    const results = await offsetWriter.write(commit, term, "import");
    // The command checks each offset again, because a consumer may come first.
    const result = results.find((result, index) =>
      result !== "done" && !hasMoved(offsets[index]!)
    );
    failure ??= commits.toFailure(result ?? "done", { groupId, resolver });
  }
  let isMovedBehind = false;
  for (const { logId, offset } of valid.filter(hasMoved)) {
    const old = groups.getResumeOffset(identify(), logId);
    isMovedBehind ||= old !== undefined && old.offset < offset;
  }
  const isPassed = ({ logId, offset }: CommittedOffset): boolean =>
    groups.isSelfStarted(identify(), logId) &&
    (groups.getOffset(groupId, logId)?.offset ?? offset) > offset;
  return {
    isUsed: groups.isUsed(groupId),
    wasBehind,
    isMovedBehind,
    error: isProglogError(failure) ? failure.message : failure ?? "",
    isMoved: checked.map((offset) => offset !== undefined && hasMoved(offset)),
    isPassed: checked.map((offset) => offset !== undefined && isPassed(offset)),
  };
}

function missingPartitionError(partition: Partition): ProglogError {
  return new ProglogError(
    "not_found",
    `Cannot store its offset in ${
      describeKafkaPartition(partition)
    }: the partition does not exist`,
  );
}

function metadataError(partition: Partition): ProglogError {
  return new ProglogError(
    "too_large",
    `Cannot store its offset in ${
      describeKafkaPartition(partition)
    }: the metadata exceeds ${COMMIT_METADATA_LENGTH_MAX} characters. Reset the group to that offset on the source, which removes the metadata`,
  );
}
