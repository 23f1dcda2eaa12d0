/**
 * Creates the queues of a share group, on the leader. The group's settings are copied
 * into a queue's own settings and limits, which then decide. A queue that a native
 * client has created keeps its own.
 */
import type { CursorRef } from "../../../core/cluster/cursors/cursor_commands.ts";
import { encodeSettingsChange } from "../../../core/cluster/named_settings.ts";
import {
  encodeQueueCommand,
  type QueueSettings,
} from "../../../core/cluster/queues/queue_commands.ts";
import { toLimitsRow } from "../../../core/cluster/queues/queue_limits.ts";
import type { Command } from "../../../core/cluster/replicated_state.ts";
import { QUEUES } from "../../../core/cluster/section_tags.ts";
import {
  excludesQueuesAndStreams,
  formatGapsConflict,
} from "../../../core/cluster/topics/compaction_rules.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import type { LeaderQueue } from "../queues/leader_queue.ts";
import type { RaftGroup } from "../raft_group.ts";
import { findByRecordTime } from "../records/record_time_search.ts";
import { executeCommand } from "../replica.ts";
import type { Call } from "../types.ts";
import { toCursorName } from "../kafka/consumer_groups/cursor_names.ts";
import {
  type GroupSettings,
  readGroupSettings,
} from "../kafka/consumer_groups/group_settings.ts";
import { identifyGroup } from "../kafka/consumer_groups/group_store.ts";

/** A share group in one partition. */
export interface SharePartition {
  readonly groupId: string;
  readonly logId: LogId;
  /** The offset at which a new queue starts. By default, the group's settings select it. */
  readonly startOffset?: number | undefined;
}

/**
 * Returns the queue of a share group in a partition, and creates it if necessary. The
 * caller must have authorized the group and the topic. Throws `invalid_argument` for a
 * compacted topic, and `conflict` if another reader has a cursor of the queue's name.
 */
export async function openShareQueue(
  raftGroup: RaftGroup,
  call: Call,
  partition: SharePartition,
): Promise<LeaderQueue> {
  const { replica, consumers } = raftGroup;
  const ref = { logId: partition.logId, name: toCursorName(partition.groupId) };
  if (replica.queues.get(ref) === undefined) {
    await createQueue(raftGroup, call, { ...partition, ...ref });
  }
  const state = replica.queues.get(ref);
  if (state !== undefined) return consumers.queues.open(state);
  const message = `Queue "${ref.name}" was reset during the request`;
  throw new ProglogError("unavailable", message);
}

async function createQueue(
  raftGroup: RaftGroup,
  call: Call,
  { groupId, startOffset, ...ref }: SharePartition & CursorRef,
): Promise<void> {
  const { replica } = raftGroup;
  const log = replica.logs.get(ref.logId);
  if (log === undefined) throw new ProglogError("not_found", "No such log");
  if (excludesQueuesAndStreams(replica, log)) {
    const message = formatGapsConflict("a share group", log.name);
    throw new ProglogError("invalid_argument", message);
  }
  const settings = readGroupSettings(replica, groupId);
  const row = toLimitsRow(replica, ref);
  // A partition that was added after the group began to read the topic is read in full.
  const isAdded = log.createdMs >
    (replica.cursors.get(row)?.createdMs ?? Infinity);
  const offset = startOffset ?? await findStartOffset(raftGroup, call, {
    logId: ref.logId,
    reset: isAdded ? "earliest" : settings.offsetReset,
  });
  if (replica.queues.get(ref) !== undefined) return;
  const { owner } = identifyGroup(raftGroup, call.peer, groupId);
  const cursor = replica.cursors.get(ref);
  if (cursor && (cursor.holder !== "" || cursor.createdBy !== owner)) {
    throw new ProglogError(
      "conflict",
      `Cannot create queue "${ref.name}": a cursor of that name in log "${log.name}" belongs to another reader`,
    );
  }
  // A new partition takes the settings of partition 0, as in a native queue.
  const model = replica.queues.get(row);
  const { attemptsMax, retryMs, isByKey } = model ?? toQueueSettings(settings);
  const bytes = encodeQueueCommand({
    ...{ kind: "open", ...ref, offset, createdBy: owner },
    ...{ attemptsMax, retryMs, isByKey },
  });
  const needsLimits = !model && !replica.namedSettings.get(row);
  // The limits need a cursor, so they follow it in the same step.
  await Promise.all([
    executeOnce(raftGroup, ref, { section: QUEUES, bytes }),
    needsLimits && executeOnce(
      raftGroup,
      row,
      encodeSettingsChange({ ...row, settings: toLimits(settings) }),
    ),
  ]);
}

async function findStartOffset(
  raftGroup: RaftGroup,
  call: Call,
  { logId, reset }: {
    readonly logId: LogId;
    readonly reset: GroupSettings["offsetReset"];
  },
): Promise<number> {
  const log = raftGroup.replica.logById(logId);
  const { lowestOffset, stableOffset } = log;
  if (reset === "earliest") return lowestOffset;
  if (reset === "latest") return stableOffset;
  const timeMs = Math.max(0, raftGroup.clock.wallMs() - reset.ageMs);
  const found = await findByRecordTime(raftGroup, log, call, { timeMs }, {});
  return found?.offset ?? stableOffset;
}

/** Executes a command, or waits for the one in flight for the same section and target. */
function executeOnce(
  { replica, shareQueueWrites: writes }: RaftGroup,
  { logId, name }: CursorRef,
  command: Command,
): Promise<unknown> {
  const key = `${command.section} ${logId} ${name}`;
  const write = writes.get(key) ??
    executeCommand(replica, command).finally(() => writes.delete(key));
  writes.set(key, write);
  return write;
}

function toQueueSettings(
  { deliveryMax, retryMs, isByKey }: GroupSettings,
): QueueSettings {
  return { attemptsMax: deliveryMax, retryMs, isByKey };
}

/** Returns the limits of a queue in their stored form, in which "" is no limit. */
function toLimits(settings: GroupSettings): Map<string, string> {
  return new Map([
    ["partitionRunningMax", `${settings.recordLocksMax}`],
    ["ignoresDelays", settings.allowsDelays ? "" : "1"],
    ["rateMax", settings.rateMax === 0 ? "" : `${settings.rateMax}`],
  ]);
}
