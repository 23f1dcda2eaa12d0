/** Reads, resets and deletes the start offsets of share groups, on the leader. */
import { countOpenJobs } from "../../../core/cluster/queues/queues.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { isDenial } from "../access/guard.ts";
import { changeCursor, checkCommitOffset } from "../cursors/cursor_changes.ts";
import { planDroppedJobs } from "../dropped_jobs.ts";
import { describeRevivedJobs } from "../revived_jobs.ts";
import { toCursorName } from "../../group_cursor_names.ts";
import { deleteCursors } from "../kafka/consumer_groups/deletions.ts";
import * as access from "../kafka/consumer_groups/group_access.ts";
import { authorizeGroup } from "../kafka/consumer_groups/group_store.ts";
import * as groups from "../kafka/consumer_groups/share_group.ts";
import { toFailure } from "../kafka/partition_lookup.ts";
import { findFirstOpenOffset } from "../queues/store/stored_offsets.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Dispatcher, UnaryOperation } from "../requests/dispatcher.ts";
import type { Call } from "../types.ts";
import { openShareQueue } from "./share_queue.ts";

/** The progress of a share group in a partition. */
interface ShareOffset {
  readonly partition: number;
  /** The offset below which all records are finished. Absent before the first fetch. */
  readonly startOffset?: number;
  /** The number of unfinished records. */
  readonly lag?: number;
  readonly error?: ProglogError;
}

/** The partitions of one topic in a request or a response. */
interface ShareTopic {
  readonly name: string;
  readonly partitions?: readonly ShareOffset[];
  /** The ID of the topic's first log, if the caller may see the topic. */
  readonly topicId?: LogId;
  readonly error?: ProglogError;
}

/** A request about some topics of a share group. */
export interface ShareOffsetsRequest {
  readonly groupId: string;
  /** The topics. Null selects those in which the group has a queue. */
  readonly topics: readonly ShareTopic[] | null;
}

/** The operations on the offsets of share groups. They run only on the leader. */
export type ShareOffsetOperations = Record<
  "describe" | "alter" | "delete",
  UnaryOperation<ShareOffsetsRequest, ShareTopic[]>
>;

/** Returns the operations on the offsets of share groups. */
export function shareOffsetOperations(
  dispatcher: Dispatcher,
): ShareOffsetOperations {
  const alter = dispatcher.onRaftGroup(alterOffsets);
  const remove = dispatcher.onRaftGroup(deleteOffsets);
  return {
    describe: dispatcher.onRaftGroup(describeOffsets),
    alter: dispatcher.audited("ShareGroups.AlterOffsets", alter),
    delete: dispatcher.audited("ShareGroups.DeleteOffsets", remove),
  };
}

/** Returns start offsets and lags. An unknown group or partition has none. */
async function describeOffsets(
  raftGroup: RaftGroup,
  call: Call,
  { groupId, topics }: ShareOffsetsRequest,
): Promise<ShareTopic[]> {
  await access.groupBarrier(raftGroup, call);
  authorizeGroup(raftGroup, call.peer, groupId, "describe");
  const { replica, coordinator } = raftGroup;
  const name = toCursorName(groupId);
  const read = async (logId: LogId) => {
    const queue = replica.queues.get({ logId, name });
    if (!queue || !coordinator.isShareGroup(groupId)) return {};
    const { floor } = queue.finished;
    const log = replica.logById(logId);
    const records = log.countRecords(Math.max(floor, log.lowestOffset));
    const lag = countOpenJobs(queue, records);
    return {
      startOffset: await findFirstOpenOffset(raftGroup, call, queue),
      lag,
    };
  };
  const selected = topics ?? listTopics(raftGroup, groupId);
  const all = await visit(raftGroup, call, selected, "describe-offsets", read);
  return topics ? all : all.filter(({ topicId }) => topicId);
}

/**
 * Moves start offsets, which discards the state of their records, and creates the group
 * if necessary. A negative offset deletes the queue. A partition fails like
 * `planDroppedJobs`. Throws like `ensureShareGroup`, and
 * `conflict` if the group has members.
 */
export async function alterOffsets(
  raftGroup: RaftGroup,
  call: Call,
  { groupId, topics }: ShareOffsetsRequest,
): Promise<ShareTopic[]> {
  await access.groupBarrier(raftGroup, call, [groupId]);
  await groups.ensureShareGroup(raftGroup, call, groupId);
  const { replica } = raftGroup;
  const reset = async (logId: LogId, { startOffset = -1 }: ShareOffset) => {
    const ref = { logId, name: toCursorName(groupId) };
    if (startOffset < 0) return await deleteCursors(raftGroup, [ref]);
    const log = replica.logById(logId);
    checkCommitOffset(
      replica,
      { log, name: replica.logs.name(logId)! },
      startOffset,
    );
    const offset = Math.max(startOffset, log.lowestOffset);
    const queue = replica.queues.get(ref);
    if (queue !== undefined) {
      // Kafka's tools send "earliest" as an offset.
      const isReplay = offset === log.lowestOffset && offset < log.stableOffset;
      const move = { queue, toOffset: offset, isReplay };
      const { count } = await planDroppedJobs(raftGroup, call, move);
      if (count > 0) {
        raftGroup.warn?.("the reset of a share group drops waiting records", {
          group: groupId,
          log: replica.logs.name(logId) ?? "",
          count,
        });
      }
      // Kafka's response has no field for a remark.
      for (const effect of await describeRevivedJobs(raftGroup, call, move)) {
        raftGroup.warn?.("the reset of a share group revives canceled jobs", {
          group: groupId,
          effect,
        });
      }
    }
    if (replica.cursors.get(ref) !== undefined) {
      await changeCursor(raftGroup, { kind: "reset", ...ref, offset });
    }
    const partition = { groupId, logId, startOffset: offset };
    await openShareQueue(raftGroup, call, partition);
  };
  const change = () => visit(raftGroup, call, topics ?? [], "consume", reset);
  groups.requireShareGroup(raftGroup, call, groupId);
  return await raftGroup.coordinator.shareMembers.lock(groupId, change);
}

/** Deletes the queues of a group in whole topics. Throws `conflict` if it has members. */
async function deleteOffsets(
  raftGroup: RaftGroup,
  call: Call,
  { groupId, topics }: ShareOffsetsRequest,
): Promise<ShareTopic[]> {
  await access.groupBarrier(raftGroup, call);
  const { replica, coordinator } = raftGroup;
  const name = toCursorName(groupId);
  const remove = (firstLogId: LogId) => {
    const refs = replica.topics.findByLog(firstLogId)!.topic.logIds
      .flatMap((logId) => replica.cursors.get({ logId, name }) ?? []);
    if (refs.length > 0) return deleteCursors(raftGroup, refs);
    throw new ProglogError("not_found", "The group has no offsets to delete");
  };
  // Partition 0 stands for its topic.
  const partitions = [{ partition: 0 }];
  const selected = (topics ?? []).map(({ name }) => ({ name, partitions }));
  const change = () => visit(raftGroup, call, selected, "consume", remove);
  groups.requireShareGroup(raftGroup, call, groupId, "delete");
  return (await coordinator.shareMembers.lock(groupId, change)).map((topic) => {
    const { error } = topic.partitions![0]!;
    return error ? { name: topic.name, error } : topic;
  });
}

/** Applies a function to each permitted partition. A read ignores unknown ones. */
async function visit(
  raftGroup: RaftGroup,
  call: Call,
  topics: readonly ShareTopic[],
  action: "consume" | "describe-offsets",
  apply: (logId: LogId, item: ShareOffset) => object | Promise<void>,
): Promise<ShareTopic[]> {
  const results: ShareTopic[] = [];
  for (const { name: topic, partitions: requested = [] } of topics) {
    // A resolver caches topics, which may be replaced during a wait.
    const resolve = (partition: number) =>
      new access.PartitionResolver(raftGroup, call.peer, action)
        .resolve({ topic, partition });
    await access.pauseScan(raftGroup, call);
    const topicId = resolve(0);
    const partitions: ShareOffset[] = [];
    for (const item of requested) {
      await access.pauseScan(raftGroup, call);
      const { partition } = item;
      try {
        const logId = resolve(partition);
        if (typeof logId === "number") {
          partitions.push({ partition, ...await apply(logId, item) as object });
        } else if (action === "consume" || isDenial(logId)) throw logId;
        else partitions.push({ partition });
      } catch (error) {
        // Clients find a new coordinator only after an error of the whole request.
        if (raftGroup.leaderTerm.confirmed === undefined) throw error;
        partitions.push({ partition, error: toFailure(error) });
      }
    }
    const isVisible = typeof topicId === "number";
    results.push({ name: topic, partitions, ...isVisible && { topicId } });
  }
  return results;
}

/** Returns the topics in which a share group has a queue, with all their partitions. */
function listTopics(raftGroup: RaftGroup, groupId: string): ShareTopic[] {
  if (!raftGroup.coordinator.isShareGroup(groupId)) return [];
  const topics = access.listGroupLogs(raftGroup, groupId)
    .flatMap((logId) => raftGroup.replica.topics.findByLog(logId)?.topic ?? []);
  return [...new Set(topics)].map(({ name, logIds }) => ({
    name,
    partitions: logIds.map((_, partition) => ({ partition })),
  }));
}
