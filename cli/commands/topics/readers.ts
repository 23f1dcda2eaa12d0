/**
 * Finds the readers of `proglog groups`: consumer groups, cursors and work queues. The
 * agents report the last two by log; this file gives them the form of a group.
 */
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import type {
  CursorInfo,
  GroupInfo,
  GroupLag,
  ProglogClient,
  QueueInfo,
} from "../../../net/client/mod.ts";
import {
  qualifyIfFiltered,
  toReaderPermissions,
} from "../../shared/filtered_listing.ts";
import { listQueues } from "../../shared/queue_table.ts";
import {
  listLogsIfPossible,
  lookUpPartitions,
} from "../../shared/partitions.ts";
import {
  QUEUE_NAME_DEFAULT,
  toPauseState,
} from "../../../core/text/vocabulary.ts";
import { maxAge } from "../../../core/timing/age.ts";
import { getLagAge } from "../../shared/cursor_lag.ts";
import { toCursorName } from "../../../net/group_cursor_names.ts";

/** A consumer group, or the cursors or queues of one name in one topic. */
export interface Reader extends GroupInfo {
  /** The kind of reader. It is absent for a group. */
  readonly kind?: "cursor" | "queue";
  /** Set if a worker of a queue has not reconnected since an election, so `memberCount` omits it. */
  readonly hasAbsentWorkers?: true;
}

/** The conditions that select readers. */
export interface ReaderFilter {
  readonly kind?: "group" | Reader["kind"];
  /** The names of topics, or of the logs of single partitions. */
  readonly topic?: string | readonly string[] | undefined;
}

/** The conditions that select the reader of a name. */
interface NameFilter extends ReaderFilter {
  /** Whether the name of a queue may also be its topic or the ID of its share group. */
  readonly acceptsTitle?: boolean;
}

/** A cursor with its place, and with the queue that it belongs to. */
interface PlacedCursor extends CursorInfo {
  readonly topic: string;
  readonly partition: number;
  readonly queue: QueueInfo | undefined;
  /** The number of records in its partition that an open transaction withholds. */
  readonly withheldRecords: number;
  /** The offset after the last readable record of its partition. */
  readonly endOffset: number;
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
  const infos = (await Array.fromAsync(client.cursors.list()))
    .filter(({ cursor }) => cursor === (name ?? cursor));
  const logs = infos.map(({ log }) => log);
  const findPartition = await lookUpPartitions(client, logs);
  const ends = await readEnds(client, logs);
  const cursors: PlacedCursor[] = [];
  for (const info of infos) {
    const { log, cursor } = info;
    const { topic, partition } = findPartition(log);
    const queue = queues.get(log)?.find(({ queue }) => queue === cursor);
    if (topics && !selected.has(topic) && !selected.has(log)) continue;
    // The lag omits finished jobs and offsets without a record, so it gives only an estimate.
    const end = ends.get(log) ?? {
      endOffset: info.nextOffset + info.lostRecords + info.lagRecords,
      withheldRecords: 0,
    };
    cursors.push({ ...info, ...end, topic, partition, queue });
  }
  cursors.sort((a, b) => a.partition - b.partition);
  const toKey = (it: PlacedCursor) => `${it.cursor} ${it.topic} ${!it.queue}`;
  const readers = [...Map.groupBy(cursors, toKey).values()].map(toReader);
  return readers.filter((reader) => reader.kind === (kind ?? reader.kind));
}

/** Returns the cursors and queues that match, except those that hold the positions of `groups`. */
export async function listReadersBesides(
  client: ProglogClient,
  groups: readonly GroupInfo[],
  filter: ReaderFilter,
): Promise<Reader[]> {
  const ofGroups = new Set(groups.map(({ name }) => toCursorName(name)));
  const readers = await listCursorReaders(client, filter);
  return readers.filter(({ name }) => !ofGroups.has(name));
}

/** Returns the ends of the visible logs. It asks only if there are `logs`. */
async function readEnds(
  client: ProglogClient,
  logs: readonly string[],
): Promise<
  ReadonlyMap<string, Pick<PlacedCursor, "endOffset" | "withheldRecords">>
> {
  const infos = logs.length === 0 ? [] : await listLogsIfPossible(client);
  return new Map(
    infos.map((
      { name, nextOffset, stableOffset = nextOffset },
    ) => [name, {
      endOffset: stableOffset,
      withheldRecords: nextOffset - stableOffset,
    }]),
  );
}

/**
 * Returns the readers that `proglog groups` lists under a name other than the stored
 * one: the default queue of the topic `title`, and the positions of the group `title`.
 */
export async function listReadersByTitle(
  client: ProglogClient,
  filter: ReaderFilter,
  title: string,
): Promise<Reader[]> {
  const readers = await listCursorReaders(client, filter);
  return readers.filter(({ name, kind, topics }) =>
    kind === "queue" && name === QUEUE_NAME_DEFAULT
      ? topics[0]!.topic === title
      : name === toCursorName(title)
  );
}

function toReader(cursors: readonly PlacedCursor[]): Reader {
  const { cursor: name, topic, queue } = cursors[0]!;
  const partitions = cursors.map((info) => ({
    partition: info.partition,
    committedOffset: info.nextOffset,
    nextOffset: info.endOffset,
    lag: sumLag([info]),
    memberId: queue ? undefined : info.holder,
  }));
  const holders = new Set(cursors.flatMap(({ holder }) => holder ?? []));
  const memberCount = queue?.workers ?? holders.size;
  const lag = sumLag(cursors);
  const owners = new Set(cursors.flatMap(({ createdBy }) => createdBy ?? []));
  return {
    name,
    kind: queue ? "queue" : "cursor",
    state: describeState(cursors, memberCount),
    owner: [...owners].join(",") || undefined,
    protocolType: "",
    protocol: "",
    memberCount,
    ...cursors.some((it) => it.queue?.hasAbsentWorkers) &&
      { hasAbsentWorkers: true },
    activeMs: Math.max(...cursors.map((it) => it.committedMs ?? 0)) ||
      undefined,
    lag,
    topics: [{ topic, lag, uncommittedCount: 0, partitions }],
    members: [],
  };
}

function describeState(
  cursors: readonly PlacedCursor[],
  memberCount: number,
): string {
  const arePaused = cursors.map(({ queue }) => queue?.isPaused ?? false);
  return toPauseState(arePaused) ?? (memberCount > 0 ? "Stable" : "Empty");
}

/** Returns the total lag of cursors. That of a queue counts its open jobs. */
function sumLag(cursors: readonly PlacedCursor[]): GroupLag {
  const lossMs = Math.min(...cursors.map((it) => it.timeToLossMs ?? Infinity));
  const lag = { records: 0, bytes: 0, ageMs: 0, lostRecords: 0 };
  for (const { queue, lagRecords, lagBytes, lostRecords } of cursors) {
    lag.records += queue?.open ?? lagRecords;
    lag.bytes += lagBytes;
    lag.lostRecords += lostRecords;
  }
  const withheldRecords = cursors.reduce(
    (sum, it) => sum + it.withheldRecords,
    0,
  );
  return {
    ...lag,
    ...cursors.map(getLagAge).reduce(maxAge, { ageMs: 0 }),
    timeToLossMs: lossMs === Infinity ? undefined : lossMs,
    ...withheldRecords > 0 && { withheldRecords },
  };
}

/**
 * Returns the cursor or queue that a name means, or undefined if it means a group. Throws
 * `invalid_argument` if the name is ambiguous.
 */
export async function findCursorReader(
  client: ProglogClient,
  name: string,
  filter: NameFilter,
): Promise<Reader | undefined> {
  const { kind } = filter;
  let readers = await listCursorReaders(client, filter, name);
  if (readers.length === 0 && kind === "queue" && filter.acceptsTitle) {
    readers = await listReadersByTitle(client, filter, name);
  }
  if (readers.length === 0 && (kind ?? "group") === "group") return undefined;
  if (readers.length === 0) {
    const topics = filter.topic?.length ? [filter.topic].flat() : [undefined];
    const permissions = topics.flatMap((topic) =>
      toReaderPermissions([kind === "queue" ? "queue" : "cursor"], topic)
    );
    const qualifier = await qualifyIfFiltered(client, permissions);
    const message = `There is no ${kind} ${quoteName(name)}${qualifier}`;
    throw new ProglogError("not_found", message);
  }
  const isGroup = !kind && await hasGroup(client, name);
  if (readers.length === 1 && !isGroup) return readers[0];
  throw ambiguityError(name, readers, isGroup ? ["--kind group"] : []);
}

/** Like `findCursorReader`, for a command that changes the reader. */
export async function findChangedReader(
  client: ProglogClient,
  name: string,
  filter: NameFilter,
): Promise<Reader | undefined> {
  const reader = await findCursorReader(client, name, {
    ...filter,
    acceptsTitle: true,
  });
  if (reader === undefined) await refuseNamesakes(client, name, filter);
  return reader;
}

/**
 * Throws `invalid_argument` if no group has a name, but a reader of another topic has it,
 * or the list shows a queue under it. The command would otherwise create a group beside it.
 */
async function refuseNamesakes(
  client: ProglogClient,
  name: string,
  filter: ReaderFilter,
): Promise<void> {
  if (filter.kind !== undefined || await hasGroup(client, name)) return;
  const readers = [
    ...await listCursorReaders(client, {}, name),
    ...await listReadersByTitle(client, { ...filter, kind: "queue" }, name),
  ];
  if (readers.length === 0) return;
  const choices = formatChoices(readers, ["--kind group"]);
  throw new ProglogError(
    "invalid_argument",
    `There is no group ${
      quoteName(name)
    }, but \`proglog groups\` lists another reader under that name: choose with ${choices}`,
  );
}

/** Returns the error for a name that may mean any of `readers`, or one of the other choices. */
export function ambiguityError(
  name: string,
  readers: readonly Reader[],
  otherChoices: readonly string[],
): ProglogError {
  const choices = formatChoices(readers, otherChoices);
  const message = `The name ${
    quoteName(name)
  } is ambiguous: choose with ${choices}`;
  return new ProglogError("invalid_argument", message);
}

function formatChoices(
  readers: readonly Reader[],
  otherChoices: readonly string[],
): string {
  const choices = readers.slice(0, 5).map((it) =>
    `--kind ${it.kind} --topic ${it.topics[0]!.topic}`
  );
  return [...otherChoices, ...choices].join(" or ");
}

/** Reports whether a consumer group exists and is visible. */
export async function hasGroup(
  { groups }: ProglogClient,
  name: string,
): Promise<boolean> {
  return (await Array.fromAsync(groups.list({ names: [name] }))).length > 0;
}
