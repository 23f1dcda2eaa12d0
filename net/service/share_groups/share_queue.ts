/**
 * Creates and updates the queues of a share group, on the leader. The group's settings
 * are copied into a queue's own settings and limits, which then decide. A queue that a
 * native client has created is adopted: it takes those that are set, and keeps the rest.
 */
import type { CursorRef } from "../../../core/cluster/cursors/cursor_commands.ts";
import { isShareGroup } from "../../../core/cluster/groups/generation_changes.ts";
import { encodeSettingsChange } from "../../../core/cluster/named_settings.ts";
import {
  encodeQueueCommand,
  type QueueSettings,
} from "../../../core/cluster/queues/queue_commands.ts";
import {
  findQueueLimits,
  isShareQueue,
  toLimitsRow,
} from "../../../core/cluster/queues/queue_limits.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import type { Command } from "../../../core/cluster/replicated_state.ts";
import { QUEUES } from "../../../core/cluster/section_tags.ts";
import { isCompacted } from "../../../core/cluster/logs/compaction_settings.ts";
import { formatGapsConflict } from "../../../core/cluster/topics/compaction_rules.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { SETTINGS_ROWS_MAX } from "../../../core/limits.ts";
import {
  describeLog,
  describeLogQueue,
} from "../../../core/cluster/logs/log_descriptions.ts";
import { capitalize } from "../../../core/text/vocabulary.ts";
import { createAccessPredicate } from "../access/ownership.ts";
import { resolveResources } from "../cursors/cursor_access.ts";
import type { LeaderQueue } from "../queues/leader_queue.ts";
import {
  changedSettings,
  checkCursorNotLeased,
} from "../queues/setup/open_queue.ts";
import { isPrivateAfterOpen } from "../queues/setup/private_queues.ts";
import { releaseDelayedJobs } from "../queues/store/delay_release.ts";
import type { RaftGroup } from "../raft_group.ts";
import { findByRecordTime } from "../records/record_time_search.ts";
import { executeCommand } from "../replica.ts";
import type { Call } from "../types.ts";
import { toCursorName } from "../../group_cursor_names.ts";
import {
  GROUP_KEYS,
  type GroupKey,
  type GroupSettings,
  readGroupConfigs,
  readGroupSettings,
} from "../kafka/consumer_groups/group_settings.ts";
import { identifyGroup } from "../kafka/consumer_groups/group_store.ts";

const LOCKS_KEY: GroupKey = "share.partition.max.record.locks";
const DELAYS_KEY: GroupKey = "proglog.delays.enable";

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
 * compacted topic, and `conflict` if a reader holds a cursor of the queue's name.
 */
export async function openShareQueue(
  raftGroup: RaftGroup,
  call: Call,
  { groupId, logId, startOffset }: SharePartition,
): Promise<LeaderQueue> {
  const { replica, consumers } = raftGroup;
  const ref = { logId, name: toCursorName(groupId) };
  if (replica.queues.get(ref) === undefined) {
    const offset = startOffset ??
      await findStart(raftGroup, call, groupId, ref);
    const { owner } = identifyGroup(raftGroup, call.peer, groupId);
    const settings = readGroupSettings(replica, groupId);
    const isPrivate = isPrivateAfterOpen(raftGroup, call.peer, ref);
    await createQueue(
      raftGroup,
      { ...ref, offset, createdBy: owner, isPrivate },
      settings,
    );
  }
  await bindIfPermitted(raftGroup, call, ref);
  if (replica.queues.get(ref) !== undefined && !isShareQueue(replica, ref)) {
    const logIds = replica.topics.findByLog(logId)?.topic.logIds ?? [logId];
    await writeOnce(raftGroup, "adoption", toLimitsRow(replica, ref), () => {
      const partitions = logIds
        .flatMap((logId) => replica.queues.get({ ...ref, logId }) ?? []);
      return copySettings(raftGroup, call, { groupId, partitions });
    });
  }
  const state = replica.queues.get(ref);
  if (state !== undefined) return consumers.queues.open(state);
  const message = `${
    capitalize(describeLogQueue(replica, ref))
  } was reset during the request`;
  throw new ProglogError("unavailable", message);
}

/** Makes a private queue bind its topic, if the caller may do more than read that. */
async function bindIfPermitted(
  raftGroup: RaftGroup,
  { peer }: Call,
  ref: CursorRef,
): Promise<void> {
  const { replica } = raftGroup;
  const cursor = replica.cursors.get(ref);
  if (!cursor || !replica.queues.get(ref)?.isPrivate) return;
  if (isPrivateAfterOpen(raftGroup, peer, ref)) return;
  const bytes = encodeQueueCommand({ kind: "open", ...cursor });
  await executeCommand(replica, { section: QUEUES, bytes });
}

/** Returns the offset at which a new queue starts. */
async function findStart(
  raftGroup: RaftGroup,
  call: Call,
  groupId: string,
  ref: CursorRef,
): Promise<number> {
  const { replica, clock } = raftGroup;
  const log = replica.logById(ref.logId);
  const { lowestOffset, stableOffset } = log;
  const { offsetReset: reset } = readGroupSettings(replica, groupId);
  // As in Kafka, a partition that was added to a topic of the group is read in full.
  const sinceMs = replica.cursors.get(toLimitsRow(replica, ref))?.createdMs;
  const isAdded = sinceMs !== undefined &&
    (replica.logs.get(ref.logId)?.createdMs ?? 0) >= sinceMs;
  if (isAdded || reset === "earliest") return lowestOffset;
  if (reset === "latest") return stableOffset;
  const timeMs = Math.max(0, clock.wallMs() - reset.ageMs);
  const found = await findByRecordTime(raftGroup, log, call, { timeMs }, {});
  return found?.offset ?? stableOffset;
}

/** Creates a queue, unless a concurrent request has created it. */
async function createQueue(
  raftGroup: RaftGroup,
  queue: CursorRef & {
    readonly offset: number;
    readonly createdBy: string;
    readonly isPrivate: boolean;
  },
  group: GroupSettings,
): Promise<void> {
  const { replica } = raftGroup;
  if (replica.queues.get(queue) !== undefined) return;
  const log = replica.logs.get(queue.logId);
  if (log === undefined) throw new ProglogError("not_found", "No such topic");
  if (isCompacted(log)) {
    const message = formatGapsConflict(
      "a share group",
      describeLog(replica, log.name),
    );
    throw new ProglogError("invalid_argument", message);
  }
  checkCursorNotLeased(raftGroup, queue);
  const row = toLimitsRow(replica, queue);
  // A new partition takes the settings of partition 0, as in a native queue.
  const model = replica.queues.get(row);
  const needsLimits = !model && !replica.namedSettings.get(row);
  if (needsLimits && replica.namedSettings.size >= SETTINGS_ROWS_MAX) {
    const message = `Cannot create ${
      describeLogQueue(replica, queue)
    }: ${SETTINGS_ROWS_MAX} queues and groups already have settings`;
    throw new ProglogError("too_large", message);
  }
  const { options, settings } = toQueueSettings(group, GROUP_KEYS);
  const bytes = encodeQueueCommand({
    kind: "open",
    ...model ?? options,
    ...queue,
  });
  const write = (target: CursorRef, command: Command) =>
    writeOnce(
      raftGroup,
      command.section,
      target,
      () => executeCommand(replica, command),
    );
  // The limits need a cursor, so they follow it in the same step.
  await Promise.all([
    write(queue, { section: QUEUES, bytes }),
    needsLimits && write(row, encodeSettingsChange({ ...row, settings })),
  ]);
}

/** Starts a write, or waits for the one in flight of the same kind and target. */
function writeOnce(
  { shareQueueWrites: writes }: RaftGroup,
  kind: Command["section"] | "adoption",
  { logId, name }: CursorRef,
  start: () => Promise<unknown>,
): Promise<unknown> {
  const key = `${kind} ${logId} ${name}`;
  const write = writes.get(key) ?? start().finally(() => writes.delete(key));
  writes.set(key, write);
  return write;
}

/**
 * Copies the settings with the given keys into the existing queues of a group. Until the
 * share group exists, it changes only the queues of its name that the caller may manage.
 */
export async function updateShareQueues(
  raftGroup: RaftGroup,
  call: Call,
  groupId: string,
  changedKeys: ReadonlySet<string>,
): Promise<void> {
  const { replica, guard, shareQueueWrites } = raftGroup;
  // A queue that is being created may have the previous settings.
  await Promise.allSettled(shareQueueWrites.values());
  const name = toCursorName(groupId);
  const exists = isShareGroup(replica.consumerGroups.get(groupId));
  const mayAccess = createAccessPredicate(guard, call.peer);
  const mayManage = (queue: CursorRef) =>
    resolveResources(raftGroup, queue).every((it) => mayAccess(it, "manage"));
  const queues = [...replica.queues.values()]
    .filter((queue) => queue.name === name && (exists || mayManage(queue)));
  const topics = Map.groupBy(queues, (ref) => toLimitsRow(replica, ref).logId);
  for (const partitions of topics.values()) {
    await copySettings(raftGroup, call, { groupId, partitions, changedKeys });
  }
}

/**
 * Copies some settings of a group into its queues in one topic. Queues that are not
 * adopted yet also take all that are set, and the limit on locks.
 */
async function copySettings(
  raftGroup: RaftGroup,
  { signal }: Call,
  { groupId, partitions, changedKeys = [] }: {
    readonly groupId: string;
    readonly partitions: readonly QueueState[];
    readonly changedKeys?: Iterable<string>;
  },
): Promise<void> {
  const { replica, consumers } = raftGroup;
  const row = toLimitsRow(replica, partitions[0]!);
  const adoptedKeys = isShareQueue(replica, row)
    ? []
    : [LOCKS_KEY, ...readGroupConfigs(replica, groupId).keys()];
  const keys = new Set([...changedKeys, ...adoptedKeys]);
  const group = readGroupSettings(replica, groupId);
  const { options, settings } = toQueueSettings(group, keys);
  await Promise.all(partitions.map(async (queue) => {
    const changes = changedSettings(queue, options);
    const cursor = replica.cursors.get(queue);
    if (cursor === undefined || changes.length === 0) return;
    const bytes = encodeQueueCommand({
      kind: "open",
      ...cursor,
      ...options,
      isPrivate: queue.isPrivate,
    });
    await executeCommand(replica, { section: QUEUES, bytes });
    if (changes.includes("isByKey")) consumers.queues.restart(queue);
  }));
  if (settings.size === 0) return;
  const previous = findQueueLimits(replica, row) ?? {};
  await executeCommand(replica, encodeSettingsChange({ ...row, settings }));
  consumers.queues.limitsChanged(row, previous);
  // The jobs that were already scanned would keep their due times.
  const { ignoresDelays } = findQueueLimits(replica, row) ?? {};
  if (ignoresDelays !== previous.ignoresDelays) {
    for (const queue of partitions) consumers.queues.restart(queue);
  }
  if (!ignoresDelays || !keys.has(DELAYS_KEY)) return;
  for (const queue of partitions) {
    if (replica.queues.get(queue) !== queue) continue;
    await releaseDelayedJobs(raftGroup, consumers.queues.open(queue), signal);
  }
}

/** Returns the options and the stored limits of a queue that follow from some keys. */
function toQueueSettings(
  { deliveryMax, retryMs, isByKey, ...group }: GroupSettings,
  keys: { has(key: GroupKey): boolean },
): { options: Partial<QueueSettings>; settings: Map<string, string> } {
  const settings = new Map<string, string>();
  const copy = (key: GroupKey, limit: string, value: number) => {
    if (keys.has(key)) settings.set(limit, value === 0 ? "" : `${value}`);
  };
  copy(LOCKS_KEY, "partitionRunningMax", group.recordLocksMax);
  copy(DELAYS_KEY, "ignoresDelays", group.allowsDelays ? 0 : 1);
  copy("proglog.rate.max", "rateMax", group.rateMax);
  // The rate of a group refers to the default window, which is one second.
  copy("proglog.rate.max", "rateWindowMs", 0);
  const options = {
    ...keys.has("share.delivery.count.limit") && { attemptsMax: deliveryMax },
    ...keys.has("proglog.retry.backoff.ms") && { retryMs },
    ...keys.has("proglog.order.by.key") && { isByKey },
  };
  return { options, settings };
}

/**
 * Returns the values in effect in a topic that differ from the settings of a share group,
 * by the group's keys. They come from an adopted queue, or from a change of the queue.
 */
export function listOverrides(
  { replica }: RaftGroup,
  { groupId, logId }: SharePartition,
): Record<string, string> {
  const queue = replica.queues.get({ logId, name: toCursorName(groupId) });
  if (queue === undefined || !isShareQueue(replica, queue)) return {};
  const group = readGroupSettings(replica, groupId);
  const { rateMax = 0, rateWindowMs = 1_000, ignoresDelays } = findQueueLimits(
    replica,
    queue,
  )!;
  const rows: [key: GroupKey, inEffect: unknown, set: unknown][] = [
    [DELAYS_KEY, ignoresDelays !== 1, group.allowsDelays],
    ["proglog.order.by.key", queue.isByKey, group.isByKey],
    ["proglog.rate.max", rateMax * 1_000 / rateWindowMs, group.rateMax],
    ["proglog.retry.backoff.ms", queue.retryMs, group.retryMs],
    ["share.delivery.count.limit", queue.attemptsMax, group.deliveryMax],
  ];
  return Object.fromEntries(
    rows.filter(([, inEffect, set]) => inEffect !== set)
      .map(([key, inEffect]) => [key, `${inEffect}`]),
  );
}
