/** Names queues in messages and in suggested commands. */
import {
  describeQueue,
  parseCursorName,
  parsePartition,
  type Partition,
  QUEUE_NAME_DEFAULT,
} from "../../core/text/vocabulary.ts";
import type { ProglogClient, QueueInfo } from "../../net/client/mod.ts";
import { toCursorName } from "../../net/group_cursor_names.ts";
import { formatCommand } from "../text/command_line.ts";
import { isOneOfSeveral, lookUpPartitions } from "./partitions.ts";

/** The queue of one partition, with the names by which users know it. */
export interface NamedQueue extends QueueInfo {
  /** The partition of `log`. Defaults to the one that its name suggests. */
  readonly place?: Partition;
  /** The names of the other queues of the partition. */
  readonly siblings?: readonly string[];
}

/** The fields that identify the queue of one partition. */
export type QueueName = Pick<
  NamedQueue,
  "log" | "queue" | "place" | "siblings"
>;

/**
 * Adds the partition and the siblings to each queue of a listing. `selectedTopic` is the
 * topic or the log that the command names, if any.
 */
export async function nameQueues(
  client: Pick<ProglogClient, "topics">,
  queues: readonly QueueInfo[],
  selectedTopic?: string,
): Promise<NamedQueue[]> {
  const byLog = Map.groupBy(queues, ({ log }) => log);
  const findPartition = await lookUpPartitions(
    client,
    [...byLog.keys()],
    selectedTopic,
  );
  return queues.map((info) => ({
    ...info,
    place: findPartition(info.log),
    siblings: byLog.get(info.log)!.map(({ queue }) => queue)
      .filter((queue) => queue !== info.queue),
  }));
}

/** Returns the partition of a queue. */
export function getPlace({ log, place }: QueueName): Partition {
  return place ?? parsePartition(log);
}

/** Describes the queue of one partition, such as "queue mail (partition 1)". */
export function describeNamedQueue(name: QueueName): string {
  const place = getPlace(name);
  const text = describeQueue(place, name.queue);
  return place.partition === 0 && isOneOfSeveral(place)
    ? `${text} (partition 0)`
    : text;
}

/** Describes a queue in all partitions of a topic, such as "queue mail". */
export function describeTopicQueue(topic: string, queue: string): string {
  return describeQueue({ topic, partition: 0 }, queue);
}

/**
 * Returns the value of --queue for a queue. For that of a share group it is the group's
 * ID, unless the ID is also one of `names`.
 */
export function toQueueArgument(
  queue: string,
  names: readonly string[],
): string {
  const group = parseCursorName(queue);
  const isUsable = group !== undefined && toCursorName(group) === queue &&
    !names.includes(group);
  return isUsable ? group : queue;
}

/** Returns a `proglog queues` command line that selects the queue of one partition. */
export function formatQueueCommand(
  subcommand: string,
  name: QueueName,
  operands: readonly string[] = [],
): string {
  const { queue, siblings = [] } = name;
  const place = getPlace(name);
  const command = `queues ${subcommand}`;
  const isImplied = queue === QUEUE_NAME_DEFAULT && siblings.length === 0;
  const options = isImplied ? {} : { queue: toQueueArgument(queue, siblings) };
  if (!isOneOfSeveral(place)) {
    return formatCommand(command, [place.topic, ...operands], options);
  }
  return formatCommand(command, operands, {
    topic: place.topic,
    partition: `${place.partition}`,
    ...options,
  });
}

/**
 * Names a reader by its cursor, for a table that does not know the reader's kind:
 * "group billing", "queue mail" for the default queue, or else the cursor's own name.
 */
export function formatReaderName(cursor: string, topic: string): string {
  if (cursor === QUEUE_NAME_DEFAULT) return describeTopicQueue(topic, cursor);
  const group = parseCursorName(cursor);
  return group === undefined ? cursor : `group ${group}`;
}
