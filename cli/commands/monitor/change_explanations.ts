/**
 * Finds the requests in the nodes' log events that delete or rename something, set retention
 * or a schedule, move a reader, pause a queue or withdraw access.
 */
import { DEFAULT_LOG } from "../../../core/names.ts";
import {
  describePartition,
  parseCursorName,
  parsePartition,
  QUEUE_NAME_DEFAULT,
} from "../../../core/text/vocabulary.ts";
import { SECOND_MS } from "../../../core/timing/time.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import { formatNames } from "../../text/names.ts";
import { readPositions } from "../copy/copy_target.ts";
import type { Explanation } from "./explanation.ts";
import type { TimelineEvent } from "./timeline.ts";

/** The patterns of the changes in an audit line that withdraw access. */
const WITHDRAWALS: readonly RegExp[] = [
  /^removed (?!deny |quota |setting )/,
  /^created (deny |setting grants-only$)/,
  /^(created|updated) user .* disabled$/,
];

/** Maximum time between the audit lines that one command causes. */
const COMMAND_SPAN_MS = 10 * SECOND_MS;

const TOPIC_DELETIONS: readonly string[] = ["Logs.Delete", "Topics.Delete"];

type Fields = TimelineEvent["fields"];

/** Describes a request, or returns undefined if it has changed nothing. */
type Describer = (fields: Fields) => string | undefined;

/** The describers of deletions, by method. */
const DELETIONS: Readonly<Record<string, Describer>> = {
  "Logs.Delete": ({ name }) => `topic ${name} was deleted`,
  "Topics.Delete": ({ name }) => `topic ${name} was deleted`,
  "RemoveNode": ({ node, nodeName }) => `node ${nodeName ?? node} was removed`,
  "Groups.Delete": describeGroupDeletion,
  "ConsumerGroups.Delete": ({ groupId }) => `group ${groupId} was deleted`,
};

/** The describers of the changes to the offsets of groups, by method. */
const GROUP_CHANGES: Readonly<Record<string, Describer>> = {
  "Groups.Reset": describeGroupReset,
  "Groups.Shift": describeGroupReset,
  // These succeed even if they fail for every partition.
  "ConsumerGroups.DeleteOffsets": ({ groupId }) =>
    `a deletion of offsets ran on group ${groupId}`,
  "ShareGroups.DeleteOffsets": ({ groupId }) =>
    `a deletion of offsets ran on share group ${groupId}`,
  "ShareGroups.AlterOffsets": ({ groupId }) =>
    `a reset ran on share group ${groupId}`,
};

/** The describers of renames, changes of retention, aborts and pauses, by method. */
const SETTING_CHANGES: Readonly<Record<string, Describer>> = {
  "Logs.Rename": ({ name, newName }) =>
    `topic ${name} was renamed to ${newName}`,
  "Logs.Alter": (fields) => describeRetention(fields, readLogLimits(fields)),
  "Topics.Configure": (fields) =>
    describeRetention(fields, readTopicLimits(fields)),
  "Transactions.AbortTransaction": ({ id }) =>
    `an abort ran on transaction ${id}`,
  "Queues.PauseQueue": (fields) => describePause(fields, "paused"),
  "Queues.ResumeQueue": (fields) => describePause(fields, "resumed"),
};

/** The values that a request gives the retention limits. It keeps an undefined one. */
interface RetentionChange {
  readonly ms: string | undefined;
  readonly bytes: string | undefined;
}

/** The effect of each method that changes a cursor or a queue in one partition. */
const CURSOR_CHANGES: Readonly<Record<string, string>> = {
  "Consumers.DeleteCursor": "deleted",
  "Consumers.Reset": "reset",
  "Consumers.Shift": "reset",
};

/** Returns an explanation for each deleted topic or reader and removed node, which names the user. */
export function explainDeletions(
  events: readonly TimelineEvent[],
): Explanation[] {
  return [
    ...explainCalls(events, DELETIONS),
    ...explainCursorChanges(events, "deleted"),
  ].sort((a, b) => a.timeMs - b.timeMs);
}

/** Returns an explanation for each change to the position of a group, a cursor or a queue. */
export function explainReaderChanges(
  events: readonly TimelineEvent[],
): Explanation[] {
  return [
    ...explainCalls(events, GROUP_CHANGES),
    ...explainCursorChanges(events, "reset"),
  ];
}

/** Describes the reset of a group. */
function describeGroupReset({ name, moved }: Fields): string {
  return moved === false
    ? `a reset did not move group ${name}`
    : `group ${name} was reset`;
}

function describeGroupDeletion(
  { deleted, deletedCount }: Fields,
): string | undefined {
  const count = Number(deletedCount);
  if (count === 0 || !Array.isArray(deleted)) return undefined;
  return count === 1
    ? `group ${deleted[0]} was deleted`
    : `groups ${formatNames(deleted.map(String), count)} were deleted`;
}

/**
 * Explains the changes of cursors and queues with one effect. A command sends a request
 * per partition, so these are merged into one explanation with the time of the first.
 */
function explainCursorChanges(
  events: readonly TimelineEvent[],
  effect: "deleted" | "reset",
): Explanation[] {
  const methods = Object.keys(CURSOR_CHANGES).filter((method) =>
    CURSOR_CHANGES[method] === effect
  );
  const commands: { readonly key: string; readonly calls: TimelineEvent[] }[] =
    [];
  for (const call of findCalls(events, methods)) {
    const { log, subject } = call.fields;
    const key = `${describeCursor(call.fields)} by ${subject}`;
    const calls = commands.findLast((command) => command.key === key)?.calls;
    const isSameCommand = calls !== undefined &&
      call.timeMs - calls.at(-1)!.timeMs <= COMMAND_SPAN_MS &&
      calls.every(({ fields }) => fields["log"] !== log);
    if (isSameCommand) calls.push(call);
    else commands.push({ key, calls: [call] });
  }
  return commands.map(({ calls }) => {
    const first = calls[0]!;
    const reader = describeCursor(first.fields);
    // Such a reset is still listed, because it ends the leases of its reader.
    const incident = calls.every(({ fields }) => fields["moved"] === false)
      ? `a reset did not move ${reader}`
      : `${reader} was ${effect}`;
    if (calls.length > 1) {
      return attribute(first, `${incident} (${calls.length} partitions)`);
    }
    const { partition } = parsePartition(getLogName(first.fields));
    const suffix = partition === 0 ? "" : ` (partition ${partition})`;
    return attribute(first, incident + suffix);
  });
}

/** Describes the cursor or the queue of a request. The audit line does not say which it is. */
function describeCursor(fields: Fields): string {
  const name = String(fields["name"]);
  const { topic } = parsePartition(getLogName(fields));
  if (name === QUEUE_NAME_DEFAULT) return `queue ${topic}`;
  const group = parseCursorName(name);
  return group === undefined
    ? `cursor or queue ${name} of topic ${topic}`
    : `the position of group ${group} in topic ${topic}`;
}

function getLogName({ log }: Fields): string {
  return String(log || DEFAULT_LOG);
}

/**
 * Returns an explanation for each user's last trim of a topic or a partition. Earlier
 * ones are only counted, because applications such as Kafka Streams trim continually.
 * It omits the trims before `fromMs`, and those of a restore.
 */
export function explainTrims(
  events: readonly TimelineEvent[],
  fromMs: number,
): Explanation[] {
  const topicChanges = findCalls(events, ["Logs.Create", ...TOPIC_DELETIONS]);
  const trims = findCalls(events, ["Trim", "TopicRecords.Trim"])
    .filter((trim) =>
      trim.timeMs >= fromMs && !isRestoreTrim(trim, topicChanges)
    )
    // The trim of a topic without a position only erases the results of jobs.
    .filter(({ fields }) =>
      fields["act"] === "Trim" || fields["beforeLatest"] ||
      fields["beforeTimeMs"]
    );
  const repetitions = Map.groupBy(
    trims,
    (event) => `${describeTrimmed(event)} by ${event.fields["subject"]}`,
  );
  // The audit line does not say whether the trim removed any record.
  return Array.from(
    repetitions.values(),
    (calls) =>
      attributeLast(
        omitConfirmations(calls),
        `a trim ran on ${describeTrimmed(calls[0]!)}`,
      ),
  );
}

/** Returns the first call of each command, which sends the same trim to every node. */
function omitConfirmations(calls: readonly TimelineEvent[]): TimelineEvent[] {
  const commands: TimelineEvent[][] = [];
  for (const call of calls) {
    const command = commands.at(-1);
    const isConfirmation = command?.every((earlier) =>
      earlier.node !== call.node &&
      toRequestKey(earlier) === toRequestKey(call) &&
      call.timeMs - earlier.timeMs <= COMMAND_SPAN_MS
    );
    if (isConfirmation) command!.push(call);
    else commands.push([call]);
  }
  return commands.map(([first]) => first!);
}

/**
 * Reports whether a trim only moves a new log to its first offset, as a restore does. The
 * restore creates the log with that offset in a label, so such a trim deletes no record.
 * `topicChanges` has the creations of logs and the deletions of topics.
 */
function isRestoreTrim(
  { timeMs, fields }: TimelineEvent,
  topicChanges: readonly TimelineEvent[],
): boolean {
  if (fields["act"] !== "Trim" || fields["beforeTimeMs"]) return false;
  const log = getLogName(fields);
  const { topic } = parsePartition(log);
  const latest = topicChanges.findLast((change) => {
    const { act, name } = change.fields;
    const isAffected = name === log ||
      (name === topic && act !== "Logs.Create");
    return isAffected && change.timeMs <= timeMs;
  });
  const { labels = {} } = (latest?.fields["settings"] ?? {}) as {
    readonly labels?: Record<string, string>;
  };
  return readPositions({ labels }).some(({ endOffset }) =>
    endOffset === Number(fields["beforeOffset"])
  );
}

/** Returns the topic or the partition that a trim names. */
function describeTrimmed({ fields }: TimelineEvent): string {
  const { topic } = fields;
  return topic === undefined
    ? describePartition(parsePartition(getLogName(fields)))
    : `topic ${topic}`;
}

/** Returns an explanation for each rename, change of retention, abort, pause and resumption. */
export function explainSettingChanges(
  events: readonly TimelineEvent[],
): Explanation[] {
  return explainCalls(events, SETTING_CHANGES);
}

/** Describes a pause or a resumption, unless it changed no queue. */
function describePause(
  fields: Fields,
  effect: "paused" | "resumed",
): string | undefined {
  if (fields["changed"] === 0) return undefined;
  return `${describeQueue(fields)} was ${effect}`;
}

/** Describes a change of retention with the keys of topic settings, if a limit was set. */
function describeRetention(
  { name }: Fields,
  change: RetentionChange,
): string | undefined {
  const limits = Object.entries(change)
    .filter(([, value]) => value !== undefined)
    .map(([unit, value]) => `retention.${unit}=${value}`);
  if (limits.length === 0) return undefined;
  const target = describePartition(parsePartition(String(name || DEFAULT_LOG)));
  return `the retention of ${target} was set (${limits.join(", ")})`;
}

/** Returns the limits in the audit line of `Logs.Alter`. */
function readLogLimits(
  { settings = {}, defaultMs, defaultBytes }: Fields,
): RetentionChange {
  const { retentionMs, retentionBytes } = settings as Readonly<
    Record<string, string | undefined>
  >;
  // No limit is 0 in this request, and -1 in the settings of a topic.
  const convert = (limit: string | undefined): string | undefined =>
    limit === "0" ? "-1" : limit;
  return {
    ms: defaultMs ? "default" : convert(retentionMs),
    bytes: defaultBytes ? "default" : convert(retentionBytes),
  };
}

/** Returns the limits in the audit line of `Topics.Configure`. */
function readTopicLimits({ changes = [], replace }: Fields): RetentionChange {
  const read = (key: string): string | undefined => {
    const change = (changes as readonly Fields[]).findLast((it) =>
      it["key"] === key
    );
    if (change === undefined) return replace ? "default" : undefined;
    return change["operation"] === "CONFIG_OPERATION_DELETE"
      ? "default"
      : String(change["value"]);
  };
  return { ms: read("retention.ms"), bytes: read("retention.bytes") };
}

/**
 * Returns an explanation for each user's last discard in a queue. Earlier ones are only
 * counted, because an application sends the same request whenever it cancels a job. It
 * omits the discards before `fromMs`.
 */
export function explainDiscards(
  events: readonly TimelineEvent[],
  fromMs: number,
): Explanation[] {
  const repetitions = Map.groupBy(
    findCalls(events, ["Queues.DiscardJobs"]).filter(({ timeMs }) =>
      timeMs >= fromMs
    ),
    ({ fields }) => `${describeQueue(fields)} by ${fields["subject"]}`,
  );
  // The audit line does not say whether the request changed any job.
  return Array.from(
    repetitions.values(),
    (calls) =>
      attributeLast(
        calls,
        `a discard of jobs ran on ${describeQueue(calls[0]!.fields)}`,
      ),
  );
}

/** Returns the queue that a request names, with its partition unless that is 0. */
function describeQueue(fields: Fields): string {
  const name = fields["queue"] || QUEUE_NAME_DEFAULT;
  const { topic, partition } = parsePartition(
    String(fields["topic"] || getLogName(fields)),
  );
  const queue = name === QUEUE_NAME_DEFAULT
    ? `queue ${topic}`
    : `queue ${name} of topic ${topic}`;
  return partition === 0 ? queue : `${queue} (partition ${partition})`;
}

/** Returns an explanation for each new, changed or deleted schedule, which names the user. */
export function explainSchedules(
  events: readonly TimelineEvent[],
): Explanation[] {
  return findCalls(events, ["Queues.PutSchedule"])
    .map((event) => {
      const { id, topic } = event.fields;
      const effect = event.fields["delete"] ? "deleted" : "set";
      return attribute(event, `schedule ${id} of topic ${topic} was ${effect}`);
    });
}

/** Returns an explanation for each request that has withdrawn a permission or a credential, or disabled a user. */
export function explainWithdrawals(
  events: readonly TimelineEvent[],
): Explanation[] {
  return findCalls(events, ["Access.Change"]).flatMap((event) => {
    const changes = [event.fields["changes"]].flat().map(String).filter((
      change,
    ) => WITHDRAWALS.some((pattern) => pattern.test(change)));
    if (changes.length === 0) return [];
    return attribute(
      event,
      `access was withdrawn (${formatNames(changes, changes.length)})`,
    );
  });
}

/** Returns an explanation for each call that the describer of its method describes. */
function explainCalls(
  events: readonly TimelineEvent[],
  describers: Readonly<Record<string, Describer>>,
): Explanation[] {
  return findCalls(events, Object.keys(describers)).flatMap((event) => {
    const incident = describers[String(event.fields["act"])]!(event.fields);
    return incident === undefined ? [] : attribute(event, incident);
  });
}

/**
 * Returns the successful calls of some methods, as the audit log names them. Two nodes log
 * a forwarded call. The line of the forwarding node is preferred, because only it has the
 * caller's address.
 */
export function findCalls(
  events: readonly TimelineEvent[],
  methods: readonly unknown[],
): TimelineEvent[] {
  const calls = events.filter(({ message, fields }) =>
    message === LOG_MESSAGES.adminCall && methods.includes(fields["act"]) &&
    fields["outcome"] === "done"
  );
  const direct = Map.groupBy(
    calls.filter(({ fields }) => !fields["forwarded"]),
    toRequestKey,
  );
  return calls.filter((call) => {
    if (!call.fields["forwarded"]) return true;
    const candidates = direct.get(toRequestKey(call)) ?? [];
    const index = candidates.findIndex(({ node, timeMs }) =>
      node !== call.node && Math.abs(timeMs - call.timeMs) <= COMMAND_SPAN_MS
    );
    if (index >= 0) candidates.splice(index, 1);
    return index < 0;
  });
}

/** Returns a key that is equal for the lines that two nodes log for one request. */
function toRequestKey({ fields }: TimelineEvent): string {
  return JSON.stringify({
    ...fields,
    address: undefined,
    forwarded: undefined,
  });
}

/** Attributes an incident to the user and the address of a request. */
export function attribute(event: TimelineEvent, incident: string): Explanation {
  const { subject, address, forwarded } = event.fields;
  const origin = forwarded ? "through another node" : `from ${address}`;
  const cause = `${subject} requested it ${origin}`;
  return { timeMs: event.timeMs, incident, cause, evidence: [event] };
}

/** Attributes an incident to the last of several requests, and counts them. */
function attributeLast(
  requests: readonly TimelineEvent[],
  incident: string,
): Explanation {
  const explanation = attribute(requests.at(-1)!, incident);
  if (requests.length === 1) return explanation;
  const cause =
    `${explanation.cause}, the last of ${requests.length} such requests`;
  return { ...explanation, cause };
}
