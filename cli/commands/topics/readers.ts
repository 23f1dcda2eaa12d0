/**
 * Finds the readers of `proglog groups`: consumer groups, cursors and work queues. The
 * agents report the last two by log; this file gives them the form of a group.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import type {
  CursorInfo,
  GroupInfo,
  GroupLag,
  ProglogClient,
  QueueInfo,
} from "../../../net/client/mod.ts";
import { TERMINAL_PROMPTER } from "../../shared/prompt.ts";
import { listQueues } from "../../shared/queue_table.ts";
import { printNotice } from "../../terminal/output.ts";

/** A consumer group, or the cursors or queues of one name in one topic. */
export interface Reader extends GroupInfo {
  /** The kind of reader. It is absent for a group. */
  readonly kind?: "cursor" | "queue";
}

/** The conditions that select readers. */
export interface ReaderFilter {
  readonly kind?: "group" | Reader["kind"];
  /** The names of topics, or of the logs of single partitions. */
  readonly topic?: string | readonly string[] | undefined;
}

/** The conditions that select the reader of a name. */
interface NameFilter extends ReaderFilter {
  /** Whether the command would create a missing group, or only copies from the reader. */
  readonly use?: "creation" | "source" | undefined;
}

/** A cursor with its place, and with the queue that it belongs to. */
interface PlacedCursor extends CursorInfo {
  readonly topic: string;
  readonly partition: number;
  readonly queue: QueueInfo | undefined;
}

/** Returns the cursors and queues that match and are visible, of one name or of all. */
export async function listCursorReaders(
  client: ProglogClient,
  { kind, topic: topics }: ReaderFilter,
  name?: string,
): Promise<Reader[]> {
  if (kind === "group") return [];
  const queues = Map.groupBy(await listQueues(client), ({ log }) => log);
  const selected = new Set([topics].flat());
  const counts = new Map<string, number>();
  const cursors: PlacedCursor[] = [];
  for await (const info of client.cursors.list()) {
    const { log, cursor } = info;
    if (cursor !== (name ?? cursor)) continue;
    // A log such as devices/7 is either a partition or a topic of its own.
    const [, parent = "", number] = /^(.+)\/([1-9]\d*)$/.exec(log) ?? [];
    if (parent && !counts.has(parent)) {
      counts.set(parent, await countPartitions(client, parent));
    }
    const [topic, partition] = Number(number) < (counts.get(parent) ?? 0)
      ? [parent, Number(number)]
      : [log, 0];
    const queue = queues.get(log)?.find(({ queue }) => queue === cursor);
    if (topics && !selected.has(topic) && !selected.has(log)) continue;
    cursors.push({ ...info, topic, partition, queue });
  }
  cursors.sort((a, b) => a.partition - b.partition);
  const toKey = (it: PlacedCursor) => `${it.cursor} ${it.topic} ${!it.queue}`;
  const readers = [...Map.groupBy(cursors, toKey).values()].map(toReader);
  return readers.filter((reader) => reader.kind === (kind ?? reader.kind));
}

/** Returns the partition count of a topic, or 0 if it is missing or not visible. */
function countPartitions(
  { topics }: ProglogClient,
  name: string,
): Promise<number> {
  return topics.describe(name).then((it) => it.partitionCount, (error) => {
    if (isProglogError(error, "not_found")) return 0;
    if (isProglogError(error, "permission_denied")) return 0;
    throw error;
  });
}

function toReader(cursors: readonly PlacedCursor[]): Reader {
  const { cursor: name, topic, queue } = cursors[0]!;
  const partitions = cursors.map((info) => ({
    partition: info.partition,
    committedOffset: info.nextOffset,
    nextOffset: info.nextOffset + info.lostRecords + info.lagRecords,
    lag: sumLag([info]),
    memberId: queue ? undefined : info.holder,
  }));
  const holders = new Set(cursors.flatMap(({ holder }) => holder ?? []));
  const memberCount = queue?.workers ?? holders.size;
  const lag = sumLag(cursors);
  return {
    name,
    kind: queue ? "queue" : "cursor",
    state: queue?.isPaused ? "Paused" : memberCount > 0 ? "Stable" : "Empty",
    owner: undefined,
    protocolType: "",
    protocol: "",
    memberCount,
    activeMs: Math.max(...cursors.map((it) => it.committedMs ?? 0)) ||
      undefined,
    lag,
    topics: [{ topic, lag, uncommittedCount: 0, partitions }],
    members: [],
  };
}

/** Returns the total lag of cursors. That of a queue counts its open jobs. */
function sumLag(cursors: readonly PlacedCursor[]): GroupLag {
  const lossMs = Math.min(...cursors.map((it) => it.timeToLossMs ?? Infinity));
  const lag = { records: 0, bytes: 0, ageMs: 0, lostRecords: 0 };
  for (const { queue, lagRecords, lagBytes, lagMs, lostRecords } of cursors) {
    lag.records += queue?.open ?? lagRecords;
    lag.bytes += lagBytes;
    lag.ageMs = Math.max(lag.ageMs, lagMs);
    lag.lostRecords += lostRecords;
  }
  return { ...lag, timeToLossMs: lossMs === Infinity ? undefined : lossMs };
}

/**
 * Returns the cursor or queue that a name means, or undefined if it means a group. Throws
 * `invalid_argument` if the name is ambiguous. In a script, a name without a kind means
 * a group, even a missing one, so that a cursor cannot change what the script does.
 */
export async function findCursorReader(
  client: ProglogClient,
  name: string,
  filter: NameFilter,
): Promise<Reader | undefined> {
  const { kind, use } = filter;
  const readers = await listCursorReaders(client, filter, name);
  if (readers.length === 0 && (kind ?? "group") === "group") return undefined;
  if (readers.length === 0) {
    const message = `There is no such ${kind}: ${quoteName(name)}`;
    throw new ProglogError("not_found", message);
  }
  const isMissingGroupMeant = use === "creation" ||
    use !== "source" && !TERMINAL_PROMPTER.isInteractive;
  const isGroup = !kind &&
    (isMissingGroupMeant || await hasGroup(client, name));
  if (readers.length === 1 && !isGroup) return readers[0];
  const choices = readers.slice(0, 5).map((it) =>
    `--kind ${it.kind} --topic ${it.topics[0]!.topic}`
  );
  if (isGroup) choices.unshift("--kind group");
  const message = `The name ${quoteName(name)} is ambiguous: choose with ${
    choices.join(" or ")
  }`;
  if (!isGroup || TERMINAL_PROMPTER.isInteractive) {
    throw new ProglogError("invalid_argument", message);
  }
  printNotice(`${message}. This command uses the group`);
  return undefined;
}

/** Reports whether a consumer group exists and is visible. */
export async function hasGroup(
  { groups }: ProglogClient,
  name: string,
): Promise<boolean> {
  return (await Array.fromAsync(groups.list({ names: [name] }))).length > 0;
}
