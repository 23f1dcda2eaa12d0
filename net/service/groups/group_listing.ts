/** Lists and describes consumer groups on the leader, with their members and lag. */
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  getGroupType,
  type GroupDescription,
} from "../../../core/kafka/types.ts";
import type * as api from "../../rpc/gen/proglog/v1/groups_pb.ts";
import { toCursorName } from "../../group_cursor_names.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { readWhenWarm } from "../cold_reads.ts";
import {
  computeLag,
  computeListedLag,
  type LagStats,
} from "../cursors/cursor_lag.ts";
import { leaderContext } from "../leader_reads.ts";
import { isPermitted } from "../logs/log_access.ts";
import { findFirstOpenOffset } from "../queues/store/stored_offsets.ts";
import type { RaftGroup } from "../raft_group.ts";
import { listOverrides } from "../share_groups/share_queue.ts";
import type { Call } from "../types.ts";
import type { Assignment } from "../../../core/kafka/consumer_protocol.ts";
import { toPauseState } from "../../../core/text/vocabulary.ts";
import { maxAge } from "../../../core/timing/age.ts";
import {
  groupBarrier,
  listGroupLogs,
  noSuchGroupError,
  pauseScan,
} from "../kafka/consumer_groups/group_access.ts";
import {
  ALL_GROUPS,
  listAssignments,
  selectGroups,
} from "../kafka/consumer_groups/group_filter.ts";
import { readGroupConfigs } from "../kafka/consumer_groups/group_settings.ts";
import {
  authorizeGroup,
  findOwner,
} from "../kafka/consumer_groups/group_store.ts";
import { findUncommittedInput } from "./uncommitted_lag.ts";
import { findLiveTopic } from "../logs/live_topics.ts";

const PAGE_SIZE_MAX = 1_000;
/** The number of partitions after which a page ends, which bounds the work of a request. */
const PAGE_PARTITIONS_MAX = 10_000;
/** The length of the names after which a page ends, so that it fits into one message. */
const PAGE_CHARS_MAX = 512 * 1024;

/** The lag of a group, and the further records that an open transaction withholds from it. */
type GroupLag = LagStats & { readonly withheldRecords?: number };

const NO_LAG: GroupLag = {
  records: 0,
  bytes: 0,
  ageMs: 0,
  timeToLossMs: undefined,
  lostRecords: 0,
};

/** The committed offset of a group in a partition, and the lag that follows from it. */
interface Position {
  readonly committedOffset: number;
  /** The stable offset from which the lag was counted, under its published name. */
  readonly nextOffset: number;
  readonly lag: GroupLag;
}

/** The progress of a group in a topic. */
interface TopicProgress {
  readonly topic: Topic;
  /** The positions by partition. A partition without a committed offset has none. */
  readonly positions: Map<number, Position>;
  /** The worst-case lag of each partition that has records but no position, if it is readable. */
  readonly uncommittedLags: Map<number, GroupLag | undefined>;
  /** The ID of the member to which each partition is assigned. */
  readonly memberIds: Map<number, string>;
}

/** A group, as of the start of its description. */
interface GroupSnapshot extends GroupDescription {
  readonly name: string;
  readonly owner: string;
  readonly activeMs: number;
  /** The assignments of each member. */
  readonly assignments: readonly Assignment[][];
  /** The logs in which the group has a position. */
  readonly logIds: readonly LogId[];
}

/** Returns one page of the groups that the caller may use, ordered by name. */
export async function listGroupPage(
  raftGroup: RaftGroup,
  call: Call,
  { filter = ALL_GROUPS, page, limit }: Plain<api.ListGroupsRequest>,
): Promise<Fields<api.ListGroupsResponse>> {
  await groupBarrier(raftGroup, call);
  const countMax = Math.min(limit || PAGE_SIZE_MAX, PAGE_SIZE_MAX);
  const groups: Fields<api.GroupInfo>[] = [];
  const size = { partitions: 0, chars: 0 };
  for await (
    const name of selectGroups(raftGroup, call, { filter, from: page })
  ) {
    const isFull = groups.length === countMax ||
      size.partitions >= PAGE_PARTITIONS_MAX || size.chars >= PAGE_CHARS_MAX;
    if (isFull) return { groups, nextPage: name };
    const snapshot = takeSnapshot(raftGroup, name);
    if (snapshot === undefined) continue;
    const progress = await readProgress(raftGroup, call, snapshot);
    groups.push(summarize(raftGroup, snapshot, progress));
    size.partitions += Math.max(
      snapshot.logIds.length,
      progress.reduce((sum, { topic }) => sum + topic.logIds.length, 0),
    );
    size.chars += name.length + snapshot.protocolType.length +
      snapshot.protocolName.length;
    for (const { topic } of progress) size.chars += topic.name.length;
  }
  return { groups, nextPage: "" };
}

/** Describes a group with its members and partitions. Throws `not_found`. */
export async function inspectGroup(
  raftGroup: RaftGroup,
  call: Call,
  { name }: Plain<api.DescribeGroupRequest>,
): Promise<Fields<api.GroupInfo>> {
  await groupBarrier(raftGroup, call, [name]);
  authorizeGroup(raftGroup, call.peer, name, "describe");
  const snapshot = takeSnapshot(raftGroup, name);
  if (snapshot === undefined) throw noSuchGroupError(name);
  const progress = await readProgress(raftGroup, call, snapshot);
  for (const item of progress) {
    await includeStoredJobs(raftGroup, call, name, item);
  }
  return {
    ...summarize(raftGroup, snapshot, progress),
    configs: Object.fromEntries(readGroupConfigs(raftGroup.replica, name)),
    topics: progress.map((item) => ({
      ...summarizeTopic(item),
      partitions: describePartitions(raftGroup, item),
      overrides: listOverrides(raftGroup, {
        groupId: name,
        logId: item.topic.logIds[0]!,
      }),
    })),
    members: snapshot.members.map((member, index) => ({
      id: member.id,
      instanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      assignments: snapshot.assignments[index],
      targetAssignments: snapshot.consumer?.members[index]?.target,
    })),
  };
}

function takeSnapshot(
  raftGroup: RaftGroup,
  name: string,
): GroupSnapshot | undefined {
  const description = raftGroup.coordinator.describe(name);
  if (description === undefined) return undefined;
  const { consumerGroups, cursors, queues } = raftGroup.replica;
  const logIds = listGroupLogs(raftGroup, name);
  let activeMs = consumerGroups.get(name)?.activeMs ?? 0;
  // A share group makes its progress in its queues.
  const cursorName = toCursorName(name);
  for (const logId of logIds) {
    const queue = queues.get({ logId, name: cursorName });
    activeMs = Math.max(
      activeMs,
      (queue && cursors.get(queue)?.committedMs) ?? 0,
    );
  }
  return {
    ...description,
    name,
    owner: findOwner(raftGroup, name) ?? "",
    activeMs,
    assignments: listAssignments(description),
    logIds,
  };
}

/**
 * Returns the progress in each topic in which a group has an offset or an assignment,
 * ordered by name. It omits topics that the caller may neither consume nor administer.
 */
async function readProgress(
  raftGroup: RaftGroup,
  call: Call,
  { name, members, assignments, logIds }: GroupSnapshot,
): Promise<TopicProgress[]> {
  const byName = new Map<string, TopicProgress | undefined>();
  const open = (topic: string): TopicProgress | undefined => {
    if (!byName.has(topic)) {
      byName.set(topic, openTopic(raftGroup, call, topic));
    }
    return byName.get(topic);
  };
  const context = leaderContext(raftGroup, call);
  for (const logId of logIds) {
    await pauseScan(raftGroup, call);
    const found = raftGroup.replica.topics.findByLog(logId);
    const progress = found && open(found.topic.name);
    if (found === undefined || progress === undefined) continue;
    const read = () => readPosition(raftGroup, name, logId);
    const position = await readWhenWarm(context, read);
    if (position) progress.positions.set(found.partition, position);
  }
  for (const [index, { id }] of members.entries()) {
    for (const { topic, partitions } of assignments[index] ?? []) {
      await pauseScan(raftGroup, call);
      const memberIds = open(topic)?.memberIds;
      // The partitions of a share group have no single member.
      if (raftGroup.coordinator.isShareGroup(name)) continue;
      for (const partition of partitions) memberIds?.set(partition, id);
    }
  }
  const topics = [...byName.values()].filter((item) => item !== undefined);
  for (const progress of topics) {
    await readUncommitted(raftGroup, call, progress);
  }
  return topics.sort((a, b) => a.topic.name < b.topic.name ? -1 : 1);
}

/** Fills in the worst-case lags of the partitions that have no position. */
async function readUncommitted(
  raftGroup: RaftGroup,
  call: Call,
  { topic, positions, uncommittedLags }: TopicProgress,
): Promise<void> {
  const { replica, clock } = raftGroup;
  const context = leaderContext(raftGroup, call);
  for (const [partition, logId] of topic.logIds.entries()) {
    if (positions.has(partition) || !replica.logs.get(logId)?.nextOffset) {
      continue;
    }
    await pauseScan(raftGroup, call);
    const lag = await readWhenWarm<GroupLag | undefined>(context, () => {
      const input = findUncommittedInput(replica, logId, clock.wallMs());
      try {
        return input ? computeLag(input) : NO_LAG;
      } catch (error) {
        // Damaged records that the group may never read must not fail the listing.
        if (isProglogError(error)) return undefined;
        throw error;
      }
    });
    if (lag?.records !== 0) uncommittedLags.set(partition, lag);
  }
}

function openTopic(
  raftGroup: RaftGroup,
  { peer }: Call,
  name: string,
): TopicProgress | undefined {
  const topic = findLiveTopic(raftGroup, name);
  const access = { log: name, actions: ["describe-offsets", "admin"] } as const;
  if (!topic || !isPermitted(raftGroup.guard, peer, access)) return undefined;
  return {
    topic,
    positions: new Map(),
    uncommittedLags: new Map(),
    memberIds: new Map(),
  };
}

/** Returns a group's position in a log, or undefined if it has none. */
function readPosition(
  raftGroup: RaftGroup,
  groupId: string,
  logId: LogId,
): Position | undefined | Cold {
  const { consumerGroups, cursors, logs } = raftGroup.replica;
  const group = consumerGroups.get(groupId);
  if (group === undefined) return undefined;
  const name = group.cursorName;
  const queue = raftGroup.coordinator.isShareGroup(groupId)
    ? raftGroup.replica.queues.get({ logId, name })
    : undefined;
  const committedOffset = queue?.finished.floor ??
    consumerGroups.getResumeOffset(group, logId)?.offset;
  // A negative offset counts as none, as it does for clients.
  if (committedOffset === undefined || committedOffset < 0) return undefined;
  const cursor = cursors.get({ logId, name })!;
  const state = logs.get(logId);
  const log = state && raftGroup.log(state.name);
  if (state === undefined || log === undefined) return undefined;
  const nowMs = raftGroup.clock.wallMs();
  const lag = computeListedLag(raftGroup, {
    cursor,
    queue,
    state,
    log,
    replica: raftGroup.replica,
    nowMs,
  });
  if (isCold(lag)) return lag;
  const { stableOffset: nextOffset, endOffset } = log;
  const withheldRecords = Math.max(
    0,
    endOffset - Math.max(nextOffset, committedOffset),
  );
  return { committedOffset, nextOffset, lag: { ...lag, withheldRecords } };
}

function summarize(
  raftGroup: RaftGroup,
  snapshot: GroupSnapshot,
  progress: readonly TopicProgress[],
): Fields<api.GroupInfo> {
  const { name, state, owner, protocolType, activeMs } = snapshot;
  const topics = progress.map(summarizeTopic);
  return {
    name,
    state,
    owner,
    protocolType,
    activeMs,
    type: getGroupType(snapshot),
    protocol: snapshot.protocolName,
    memberCount: snapshot.members.length,
    lag: topics.map(({ lag }) => lag).reduce(addLag, NO_LAG),
    topics,
    pauseState: findPauseState(raftGroup, name, progress),
  };
}

/** Returns the pause state of a share group's queues in the listed topics, if any is paused. */
function findPauseState(
  { coordinator, replica: { queues } }: RaftGroup,
  groupId: string,
  progress: readonly TopicProgress[],
): string | undefined {
  if (!coordinator.isShareGroup(groupId)) return undefined;
  const name = toCursorName(groupId);
  const states = progress.flatMap(({ topic }) => topic.logIds)
    .flatMap((logId) => queues.get({ logId, name }) ?? []);
  return toPauseState(states.map((state) => queues.pauses.has(state)));
}

function summarizeTopic(
  { topic, positions, uncommittedLags }: TopicProgress,
): Fields<api.GroupTopic> & { readonly lag: GroupLag } {
  const worst = [...uncommittedLags.values()];
  const lags = positions.values().map(({ lag }) => lag);
  return {
    topic: topic.name,
    lag: lags.reduce(addLag, NO_LAG),
    uncommittedCount: uncommittedLags.size,
    uncommittedLag: worst.length > 0 && worst.every((lag) => lag !== undefined)
      ? worst.reduce(addLag)
      : undefined,
  };
}

/** Lowers the positions of a share group to the records that wait in the stores of its queues. */
async function includeStoredJobs(
  raftGroup: RaftGroup,
  call: Call,
  groupId: string,
  { topic, positions }: TopicProgress,
): Promise<void> {
  const name = toCursorName(groupId);
  for (const [partition, position] of positions) {
    const queue = raftGroup.replica.queues.get({
      logId: topic.logIds[partition]!,
      name,
    });
    if (queue === undefined) continue;
    const offset = await findFirstOpenOffset(raftGroup, call, queue);
    if (offset >= position.committedOffset) continue;
    positions.set(partition, { ...position, committedOffset: offset });
  }
}

function describePartitions(
  { replica }: RaftGroup,
  { topic, positions, uncommittedLags, memberIds }: TopicProgress,
): Fields<api.GroupPartition>[] {
  return topic.logIds.map((logId, partition) => ({
    partition,
    nextOffset: replica.logById(logId).stableOffset,
    memberId: memberIds.get(partition),
    uncommittedLag: uncommittedLags.get(partition),
    ...positions.get(partition),
  }));
}

/** Combines two lags: the counts add up, and the worse of the times applies. */
function addLag(a: GroupLag, b: GroupLag): GroupLag {
  const timeToLossMs = Math.min(
    a.timeToLossMs ?? Infinity,
    b.timeToLossMs ?? Infinity,
  );
  return {
    records: a.records + b.records,
    bytes: a.bytes + b.bytes,
    lostRecords: a.lostRecords + b.lostRecords,
    withheldRecords: (a.withheldRecords ?? 0) + (b.withheldRecords ?? 0),
    ...maxAge(a, b),
    timeToLossMs: timeToLossMs === Infinity ? undefined : timeToLossMs,
  };
}
