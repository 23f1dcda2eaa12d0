/**
 * Renders the names of topics, partitions, groups and queues in text for people.
 *
 * The cluster stores a partition as a log named "orders/1", and a group's position as a
 * cursor named "kafka/billing". JSON, metrics and input use those stored names. Messages,
 * tables and the console use the functions here. This file must run in a browser.
 */

/** The start of the stored name of every cursor and queue of a Kafka group. */
export const GROUP_CURSOR_PREFIX = "kafka/";

/** The name of a topic's queue unless its workers choose another. */
export const QUEUE_NAME_DEFAULT = "workers";

/** The stored holder of a cursor that belongs to a queue, whatever the queue's name. */
export const QUEUE_HOLDER = "workers";

/** The start of the name of every hidden log. No valid name starts with it. */
const HIDDEN_LOG_PREFIX = ":";

/** Matches the end of a cursor's name that has only the start of a long group ID. */
const HASH_SUFFIX_PATTERN = /-[0-9a-f]{64}$/;
/** The number of characters at the end of that start that the cut may have damaged. */
const CUT_CHARS_MAX = 3;

/** A partition of a topic. */
export interface Partition {
  readonly topic: string;
  readonly partition: number;
  /** The number of partitions of the topic, if it is known. */
  readonly partitionCount?: number;
}

/** Formats a name within a sentence, for example by quoting it. */
export type NameFormat = (name: string) => string;

const unquoted: NameFormat = (name) => name;

/**
 * Returns the partition that the name of a log suggests. A topic may itself have a name
 * such as "sessions/42", so a caller that knows the topics passes `isTopic`. The
 * numbers in the name of a hidden log, such as ":ledger/9", are IDs, so it is not split.
 */
export function parsePartition(
  log: string,
  isTopic: (name: string) => boolean = () => false,
): Partition {
  const match = /^(.+)\/([1-9]\d{0,3})$/.exec(log);
  if (match === null || log.startsWith(HIDDEN_LOG_PREFIX) || isTopic(log)) {
    return { topic: log, partition: 0 };
  }
  return { topic: match[1]!, partition: Number(match[2]) };
}

/**
 * Describes a partition: "partition 1 of topic orders". Partition 0 is "topic orders",
 * unless the topic is known to have several partitions. A hidden log is "the job data of
 * a topic", because its name does not tell which.
 */
export function describePartition(
  { topic, partition, partitionCount = 1 }: Partition,
  format: NameFormat = unquoted,
): string {
  if (topic.startsWith(HIDDEN_LOG_PREFIX)) return "the job data of a topic";
  return partition === 0 && partitionCount === 1
    ? `topic ${format(topic)}`
    : `partition ${partition} of topic ${format(topic)}`;
}

/**
 * Describes a partition of a Kafka topic whose partition count is unknown. It gives the
 * number even for partition 0, so that a message does not seem to cover the whole topic.
 */
export function describeKafkaPartition(
  { topic, partition }: Partition,
): string {
  return describePartition({ topic, partition, partitionCount: Infinity });
}

/**
 * Returns the ID of the group whose cursors would have a name, or undefined if the name
 * has none of the forms in net/group_cursor_names.ts. For a hashed name it returns the
 * start of the ID.
 */
export function parseCursorName(name: string): string | undefined {
  if (!name.startsWith(GROUP_CURSOR_PREFIX)) return undefined;
  const rest = name.slice(GROUP_CURSOR_PREFIX.length);
  if (!rest.includes("/")) return rest;
  const match = /^(?:escaped\/_(.*)|hashed\/_(.*)-[0-9a-f]{64})$/.exec(rest);
  const escaped = match?.[1] ?? match?.[2];
  if (escaped === undefined) return undefined;
  const bytes = Uint8Array.from(
    escaped.match(/_[0-9a-f]{2}|./g) ?? [],
    (unit) =>
      unit.length > 1 ? parseInt(unit.slice(1), 16) : unit.charCodeAt(0),
  );
  return new TextDecoder().decode(bytes);
}

/** Returns the one of `groupIds` that owns the cursors or queues with a name, if any. */
export function findOwningGroup(
  name: string,
  groupIds: ReadonlySet<string>,
): string | undefined {
  const id = parseCursorName(name);
  if (id === undefined || groupIds.has(id)) return id;
  if (!HASH_SUFFIX_PATTERN.test(name)) return undefined;
  const start = id.slice(0, -CUT_CHARS_MAX);
  return [...groupIds].find((groupId) => groupId.startsWith(start));
}

/** Describes a cursor by its stored name: "group billing" or "cursor mailer". */
export function describeCursor(
  name: string,
  format: NameFormat = unquoted,
): string {
  const group = parseCursorName(name);
  return group === undefined
    ? `cursor ${format(name)}`
    : `group ${format(group)}`;
}

/**
 * Returns the title of a queue: its topic, followed by its own name unless that is the
 * default. The queue of a share group is titled "mail (share group packers)".
 */
export function formatQueueTitle(topic: string, queue: string): string {
  if (queue === QUEUE_NAME_DEFAULT) return topic;
  const group = parseCursorName(queue);
  return `${topic} (${group === undefined ? queue : `share group ${group}`})`;
}

/**
 * Describes a queue: "queue mail", "queue audit of topic mail", or "share group packers
 * of topic mail". A partition other than 0 follows in parentheses.
 */
export function describeQueue(
  { topic, partition }: Partition,
  queue: string,
  format: NameFormat = unquoted,
): string {
  const suffix = partition === 0 ? "" : ` (partition ${partition})`;
  if (queue === QUEUE_NAME_DEFAULT) return `queue ${format(topic)}${suffix}`;
  const reader = describeQueueAlone(queue, format);
  return `${reader} of topic ${format(topic)}${suffix}`;
}

/**
 * Describes a queue in a message that names its topic elsewhere, or cannot name it:
 * "the queue", "queue audit" or "share group packers".
 */
export function describeQueueAlone(
  queue: string,
  format: NameFormat = unquoted,
): string {
  if (queue === QUEUE_NAME_DEFAULT) return "the queue";
  const group = parseCursorName(queue);
  return group === undefined
    ? `queue ${format(queue)}`
    : `share group ${format(group)}`;
}

/** Returns a description with a capital first letter, for the start of a sentence. */
export function capitalize(description: string): string {
  return description.charAt(0).toUpperCase() + description.slice(1);
}

/**
 * Returns the state that listings show for a reader with paused queues, given whether each
 * of its queues is paused. Returns undefined if none is.
 */
export function toPauseState(
  arePaused: readonly boolean[],
): "Paused" | "PartlyPaused" | undefined {
  if (!arePaused.includes(true)) return undefined;
  return arePaused.includes(false) ? "PartlyPaused" : "Paused";
}
