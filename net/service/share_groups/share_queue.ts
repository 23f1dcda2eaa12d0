/**
 * Creates and updates the queues of a share group, on the leader. The group's settings are copied
 * into a queue's own settings and limits, which then decide. A queue that a native
 * client has created keeps its own, until a setting of the group is changed.
 */
import type { CursorRef } from "../../../core/cluster/cursors/cursor_commands.ts";
import { encodeSettingsChange } from "../../../core/cluster/named_settings.ts";
import {
  encodeQueueCommand,
} from "../../../core/cluster/queues/queue_commands.ts";
import {
  findQueueLimits,
  toLimitsRow,
} from "../../../core/cluster/queues/queue_limits.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import type { Command } from "../../../core/cluster/replicated_state.ts";
import { QUEUES } from "../../../core/cluster/section_tags.ts";
import {
  excludesQueuesAndStreams,
  formatGapsConflict,
} from "../../../core/cluster/topics/compaction_rules.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { SETTINGS_ROWS_MAX } from "../../../core/limits.ts";
import { createAccessPredicate } from "../access/ownership.ts";
import { resolveResources } from "../cursors/cursor_access.ts";
import type { LeaderQueue } from "../queues/leader_queue.ts";
import type { RaftGroup } from "../raft_group.ts";
import { findByRecordTime } from "../records/record_time_search.ts";
import { executeCommand } from "../replica.ts";
import type { Call } from "../types.ts";
import { toCursorName } from "../kafka/consumer_groups/cursor_names.ts";
import {
  GROUP_KEYS,
  type GroupKey,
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
  const row = toLimitsRow(replica, ref);
  // A partition that was added after the group began to read the topic is read in full.
  const isAdded = log.createdMs >
    (replica.cursors.get(row)?.createdMs ?? Infinity);
  const offset = startOffset ?? await findStartOffset(raftGroup, call, {
    logId: ref.logId,
    reset: isAdded
      ? "earliest"
      : readGroupSettings(replica, groupId).offsetReset,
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
  const settings = readGroupSettings(replica, groupId);
  const { attemptsMax, retryMs, isByKey } = model ??
    { ...settings, attemptsMax: settings.deliveryMax };
  const bytes = encodeQueueCommand({
    ...{ kind: "open", ...ref, offset, createdBy: owner },
    ...{ attemptsMax, retryMs, isByKey },
  });
  const needsLimits = !model && !replica.namedSettings.get(row);
  if (needsLimits && replica.namedSettings.size >= SETTINGS_ROWS_MAX) {
    const message =
      `Cannot create queue "${ref.name}": ${SETTINGS_ROWS_MAX} queues and groups already have settings`;
    throw new ProglogError("too_large", message);
  }
  // The limits need a cursor, so they follow it in the same step.
  await Promise.all([
    executeOnce(raftGroup, ref, { section: QUEUES, bytes }),
    needsLimits && executeOnce(
      raftGroup,
      row,
      encodeSettingsChange({
        ...row,
        settings: toLimits(settings, GROUP_KEYS),
      }),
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

/**
 * Copies the settings with the given keys into the existing queues of a group. It skips
 * a queue of another creator than the group's owner, unless the caller may manage it.
 */
export async function updateShareQueues(
  raftGroup: RaftGroup,
  call: Call,
  groupId: string,
  keys: ReadonlySet<string>,
): Promise<void> {
  const { replica, guard, shareQueueWrites, timeSlicer } = raftGroup;
  // A queue that is being created may have the previous settings.
  await Promise.allSettled(shareQueueWrites.values());
  const { owner, cursorName } = identifyGroup(raftGroup, call.peer, groupId);
  const mayAccess = createAccessPredicate(guard, call.peer);
  const queues = [...replica.queues.values()].filter((queue) =>
    queue.name === cursorName &&
    resolveResources(raftGroup, queue).every((resource) =>
      resource.createdBy === owner || mayAccess(resource, "manage")
    )
  );
  const topics = Map.groupBy(queues, (ref) => toLimitsRow(replica, ref).logId);
  for (const partitions of topics.values()) {
    await timeSlicer.yieldIfDue();
    const settings = readGroupSettings(replica, groupId);
    await updateTopic(raftGroup, partitions, { settings, keys });
  }
}

async function updateTopic(
  { replica, consumers }: RaftGroup,
  partitions: readonly QueueState[],
  { settings, keys }: {
    readonly settings: GroupSettings;
    readonly keys: ReadonlySet<string>;
  },
): Promise<void> {
  const pick = <T>(key: GroupKey, value: T, current: T) =>
    keys.has(key) && value !== current ? value : undefined;
  await Promise.all(partitions.map(async (queue) => {
    const changes = {
      attemptsMax: pick(
        "share.delivery.count.limit",
        settings.deliveryMax,
        queue.attemptsMax,
      ),
      retryMs: pick(
        "proglog.retry.backoff.ms",
        settings.retryMs,
        queue.retryMs,
      ),
      isByKey: pick("proglog.order.by.key", settings.isByKey, queue.isByKey),
    };
    const cursor = replica.cursors.get(queue);
    if (!cursor || Object.values(changes).every((it) => it === undefined)) {
      return;
    }
    const bytes = encodeQueueCommand({ kind: "open", ...cursor, ...changes });
    await executeCommand(replica, { section: QUEUES, bytes });
    if (changes.isByKey !== undefined) consumers.queues.restart(queue);
  }));
  const row = toLimitsRow(replica, partitions[0]!);
  const limits = toLimits(settings, keys);
  if (limits.size === 0) return;
  const previous = findQueueLimits(replica, row) ?? {};
  await executeCommand(
    replica,
    encodeSettingsChange({ ...row, settings: limits }),
  );
  consumers.queues.limitsChanged(row, previous);
  // The jobs that were already scanned would keep their due times.
  if (findQueueLimits(replica, row)?.ignoresDelays !== previous.ignoresDelays) {
    for (const queue of partitions) consumers.queues.restart(queue);
  }
}

/** Returns the limits that follow from the settings with the given keys. "" is no limit. */
function toLimits(
  { recordLocksMax, allowsDelays, rateMax }: GroupSettings,
  keys: { has(key: GroupKey): boolean },
): Map<string, string> {
  const limits = [
    ["share.partition.max.record.locks", "partitionRunningMax", recordLocksMax],
    ["proglog.delays.enable", "ignoresDelays", allowsDelays ? 0 : 1],
    ["proglog.rate.max", "rateMax", rateMax],
  ] as const;
  return new Map(
    limits.filter(([key]) => keys.has(key))
      .map(([, name, value]) => [name, value === 0 ? "" : `${value}`]),
  );
}
