/**
 * Creates or changes a queue in all partitions of a topic, on the leader. Every step is
 * idempotent, so a repeated request completes one that was interrupted.
 */
import {
  encodeSettingsChange,
  type SettingsRow,
} from "../../../../core/cluster/named_settings.ts";
import {
  findQueueLimits,
  QUEUE_LIMIT_NAMES,
  type QueueLimits,
} from "../../../../core/cluster/queues/queue_limits.ts";
import { partitionLogName } from "../../../../core/cluster/topics/topic_rules.ts";
import type { Topic } from "../../../../core/cluster/topics/topics.ts";
import { type Cold, isCold } from "../../../../core/cold_read.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { QUEUE_RESULT_TTL_MAX_MS } from "../../../../core/limits.ts";
import { describeQueueName } from "../../../../core/cluster/logs/log_descriptions.ts";
import { quoteName } from "../../../../core/names.ts";
import {
  describeQueue,
  parseCursorName,
} from "../../../../core/text/vocabulary.ts";
import type { PutQueueRequest } from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { Plain } from "../../../rpc/types.ts";
import { parseLogName } from "../../access/guard.ts";
import {
  authorizeNewQueue,
  authorizeOpenQueue,
} from "../../cursors/cursor_access.ts";
import { checkCursorName, openLog } from "../../cursors/open_cursor.ts";
import { findLiveTopic, requireTopic } from "../../logs/live_topics.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { executeCommand } from "../../replica.ts";
import { createTopic } from "../../topics/topic_changes.ts";
import type { Call } from "../../types.ts";
import { releaseDelayedJobs } from "../store/delay_release.ts";
import { openQueue, parseSettings, requireOptions } from "./open_queue.ts";

type Request = Plain<PutQueueRequest>;

/** Executes a PutQueue request that names a topic. It writes only what differs. */
export async function putTopicQueue(
  raftGroup: RaftGroup,
  call: Call,
  request: Request,
): Promise<{ readonly partitions: number } | Cold> {
  const { replica } = raftGroup;
  const options = requireOptions(request);
  checkRequest(request);
  const [name, queue] = [parseLogName(options.log), options.queue];
  const found = findLiveTopic(raftGroup, name);
  // These checks precede all changes, so that a rejected request makes none.
  if (found === undefined) raftGroup.guard.authorize(call.peer, name, "create");
  else planLimits(raftGroup, call, { topic: found, request });
  checkRoom(raftGroup, call, { topic: found, queue });
  const topic = found ?? await ensureTopic(raftGroup, call, name);
  const open = async (partition: number) => {
    const log = openLog(raftGroup, partitionLogName(name, partition), call);
    // A new partition takes the settings of partition 0.
    const model = replica.queues.get({ logId: log.state.id, name: queue })
      ? undefined
      : replica.queues.get({ logId: topic.logIds[0]!, name: queue });
    const {
      attemptsMax = model?.attemptsMax,
      retryMs = model?.retryMs,
      byKey = model?.isByKey,
    } = options;
    return await openQueue(raftGroup, log, {
      options: { ...options, attemptsMax, retryMs, byKey },
      call,
      purpose: "find",
    });
  };
  const opened = await Promise.all(topic.logIds.map((_, index) => open(index)));
  const cold = opened.find(isCold);
  if (cold !== undefined) return cold;
  const change = planLimits(raftGroup, call, { topic, request });
  if (change.settings.size > 0) {
    await executeCommand(replica, encodeSettingsChange(change));
    raftGroup.consumers.queues.limitsChanged(change, change.previous);
  }
  if (requestsIgnoredDelays(request)) {
    await endDelays(raftGroup, call, { topic, queue });
  }
  return { partitions: topic.logIds.length };
}

/** Reports whether a request makes the queue of a share group ignore delays. */
function requestsIgnoredDelays(request: Request): boolean {
  const { queue } = requireOptions(request);
  return request.ignoresDelays === true && parseCursorName(queue) !== undefined;
}

/** Makes the jobs due that a queue had delayed before it began to ignore delays. */
async function endDelays(
  raftGroup: RaftGroup,
  { signal }: Call,
  { topic, queue: name }: { readonly topic: Topic; readonly queue: string },
): Promise<void> {
  const { replica, consumers } = raftGroup;
  for (const logId of topic.logIds) {
    const state = replica.queues.get({ logId, name });
    if (state === undefined) continue;
    consumers.queues.restart(state);
    await releaseDelayedJobs(raftGroup, consumers.queues.open(state), signal);
  }
}

/** Throws `invalid_argument` for an invalid request, so that it creates no topic. */
function checkRequest(request: Request): void {
  const options = requireOptions(request);
  checkCursorName(options.queue);
  parseSettings(options);
  const { finished, failed, stored = [] } = request;
  if (finished.length + failed.length + stored.length > 0) {
    const message =
      "Cannot import jobs with is_topic: name their partition instead";
    throw new ProglogError("invalid_argument", message);
  }
  const resultTtlMs = request.limits?.resultTtlMs ?? 0;
  if (resultTtlMs > QUEUE_RESULT_TTL_MAX_MS) {
    throw new ProglogError(
      "invalid_argument",
      `Invalid result_ttl_ms ${resultTtlMs}: it must be at most ${QUEUE_RESULT_TTL_MAX_MS} (30 days)`,
    );
  }
}

/** Throws `too_large` unless the queue fits into all partitions that do not have it. */
function checkRoom(
  { replica }: RaftGroup,
  { peer: { subject = "" } }: Call,
  { topic, queue: name }: {
    readonly topic: Topic | undefined;
    readonly queue: string;
  },
): void {
  const missing = topic?.logIds.filter((logId) =>
    replica.queues.get({ logId, name }) === undefined
  );
  const count = missing?.length ?? 1;
  if (count === 0) return;
  const action =
    `create ${
      topic === undefined
        ? describeQueueName(name)
        : describeQueue({ topic: topic.name, partition: 0 }, name, quoteName)
    }` + (count > 1 ? ` in ${count} partitions` : "");
  // With the key of the first queue, a concurrent request for it counts only once.
  const key = `${missing?.[0]} ${name}`;
  replica.tables.check([{ table: "queues", subject, count, key, action }]);
}

/** Creates a topic with one partition, unless a concurrent request has created it. */
async function ensureTopic(
  raftGroup: RaftGroup,
  call: Call,
  name: string,
): Promise<Topic> {
  try {
    const request = { name, partitionCount: 1, configs: {}, dryRun: false };
    await createTopic(raftGroup, call, request);
  } catch (error) {
    if (!isProglogError(error) || !findLiveTopic(raftGroup, name)) throw error;
  }
  return requireTopic(raftGroup, name);
}

/**
 * Returns the change of settings that a request's limits amount to, and the current limits.
 * Throws `permission_denied` unless the caller may use the queue, or make that change.
 */
function planLimits(
  raftGroup: RaftGroup,
  { peer }: Call,
  { topic, request }: { readonly topic: Topic; readonly request: Request },
): SettingsRow & { readonly previous: QueueLimits } {
  const { replica } = raftGroup;
  const name = requireOptions(request).queue;
  const row = { logId: topic.logIds[0]!, name };
  const previous = findQueueLimits(replica, row) ?? {};
  const settings = new Map<string, string>();
  for (const key of QUEUE_LIMIT_NAMES) {
    const value = request.limits?.[key];
    if (value === undefined || value === (previous[key] ?? 0)) continue;
    settings.set(key, value === 0 ? "" : String(value));
  }
  if (requestsIgnoredDelays(request)) settings.set("ignoresDelays", "1");
  const purpose = settings.size === 0 ? "find" : "manage";
  for (const cursor of topic.logIds.map((logId) => ({ logId, name }))) {
    if (!replica.queues.get(cursor)) authorizeNewQueue(raftGroup, peer, cursor);
    else authorizeOpenQueue(raftGroup, peer, { cursor, purpose });
  }
  return { ...row, settings, previous };
}
