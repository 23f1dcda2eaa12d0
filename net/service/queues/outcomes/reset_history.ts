/**
 * The ledger entry that tells which jobs had ended before a reset moved a queue past them.
 * A reset replaces the queue's state, and a job that succeeds without a result has no entry
 * of its own, so it would seem skipped. The key and the layout are permanent:
 *
 *   ePARTITION QUEUE   the ranges of ended jobs below the queue's start, with their epochs
 *
 * A range with the epoch 0, which no queue has, holds dead jobs that were retried and that
 * a reset then dropped. Their earlier deaths and letters no longer describe them.
 */
import {
  decode,
  encode,
  list,
  struct,
  type ValueOf,
  varint,
} from "../../../../core/bytes/layout.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import { countStoredJobs } from "../../../../core/cluster/queues/store_state.ts";
import { binarySearch } from "../../../../core/collections/binary_search.ts";
import { QUEUE_RESULT_TTL_MAX_MS } from "../../../../core/limits.ts";
import {
  ENTRY_KINDS,
  type LedgerEntry,
  type LedgerKey,
} from "../../ledger/types.ts";
import {
  type AgedDeath,
  decodeDeath,
  type JobLedger,
  locateLog,
  parseEntryKey,
  readDeath,
  readEntry,
} from "./job_entries.ts";

/** The layout of the value of the entry. */
export const HISTORY = struct({
  /** The offset below which the ranges say nothing. */
  unknownEnd: varint,
  ranges: list(struct({ start: varint, end: varint, epoch: varint })),
});

/** The epoch of a range of retried jobs that a reset has dropped. It is permanent. */
export const DROPPED_EPOCH = 0;
/** Maximum number of ranges. The entry keeps the last ones. */
const RANGES_MAX = 10_000;
/** Maximum number of ledger entries that the resets of all partitions of a topic read. */
const SCANNED_ENTRIES_MAX = 500_000;
const KEY = /^e(\d+) (.*)$/;

/** The jobs that had ended before the resets of a queue. */
export type History = ValueOf<typeof HISTORY>;

/**
 * The epoch in which a job had ended before a reset. A job that had not is "dropped" if
 * it was open after the retry of its death, and otherwise "skipped".
 */
export type EndingEpoch = number | "dropped" | "skipped" | "unknown";

/** A reset of a queue that is about to be committed. */
interface PendingReset {
  readonly queue: QueueState;
  readonly toOffset: number;
  /** Returns the offsets of the open jobs in the store below `toOffset`, unless they are too many. */
  readonly listStoredJobs: () => Promise<Iterable<number> | undefined>;
}

/**
 * Stores the history that holds after a reset. Readers use only its part below the start
 * of the queue, and prefer the entries of the current epoch, so it does no harm if the reset
 * then fails.
 */
export async function recordReset(
  source: JobLedger,
  { queue, toOffset, listStoredJobs }: PendingReset,
  signal: AbortSignal,
): Promise<void> {
  const { epoch, finished, store: { startOffset } } = queue;
  const runs = [{ start: startOffset, end: finished.floor }, ...finished.runs]
    .map(({ start, end }) => ({ start, end: Math.min(end, toOffset), epoch }))
    .filter(({ start, end }) => start < end);
  const retried = await listRetriedJobs(source, { queue, toOffset }, signal);
  if (runs.length === 0 && retried.size === 0) return;
  // A job that is parked from now on is not in `runs`.
  const stored = await listStoredJobs();
  const earlier = await readHistory(source, queue, signal);
  // A retried job that has ended again has done so in this epoch. If the store is too
  // large to read, that is certain only of the dead ones.
  const open = new Set(stored);
  const ended = [...retried]
    .filter(([offset]) => offset < startOffset)
    .filter(([offset, { isDead }]) => stored ? !open.has(offset) : isDead)
    .map(([offset]) => offset);
  const dropped = [...retried.keys()].filter((offset) => open.has(offset));
  const earlierRanges = earlier.ranges
    .map((range) => ({ ...range, end: Math.min(range.end, startOffset) }))
    .filter(({ start, end }) => start < end);
  const all = [
    ...omitOffsets(earlierRanges, [...ended, ...dropped]),
    ...toRanges(dropped, DROPPED_EPOCH),
    ...toRanges(ended, epoch),
    ...omitOffsets(runs, open),
  ].sort((a, b) => a.start - b.start);
  const unknownEnd = stored === undefined && runs.length > 0
    ? runs.at(-1)!.end
    : Math.max(
      all.at(-RANGES_MAX - 1)?.end ?? 0,
      Math.min(earlier.unknownEnd, startOffset),
    );
  const ranges = all.filter(({ end }) => end > unknownEnd);
  const { ledgers } = source;
  const value = encode(HISTORY, { unknownEnd, ranges });
  const entry = {
    ...toKey(source, queue),
    value,
    ttlMs: QUEUE_RESULT_TTL_MAX_MS,
  };
  await ledgers.create(entry.ownerId);
  await ledgers.withLocks([entry], () => ledgers.write({}, [entry]));
}

/**
 * Returns the jobs below `toOffset` that have been retried since the last reset of a queue,
 * by offset. Below its start, only such jobs have a death entry in the current epoch. From
 * its start on, the result covers only those that may still be open.
 */
async function listRetriedJobs(
  { replica, ledgers }: JobLedger,
  { queue, toOffset }: Pick<PendingReset, "queue" | "toOffset">,
  signal: AbortSignal,
): Promise<Map<number, { readonly isDead: boolean }>> {
  const jobs = new Map<number, { readonly isDead: boolean }>();
  const { startOffset } = queue.store;
  // A retried job is in the store for as long as it is open.
  const end = countStoredJobs(queue.store) > 0
    ? toOffset
    : Math.min(startOffset, toOffset);
  // A retry writes to the store.
  if (end === 0 || queue.store.summary.version === 0) return jobs;
  const { ownerId, partition } = locateLog(replica, queue.logId);
  const partitionCount = replica.topics.findByLog(ownerId)!.topic.logIds.length;
  const countMax = Math.ceil(SCANNED_ENTRIES_MAX / partitionCount);
  for await (const entry of ledgers.scanRecent(ownerId, countMax, signal)) {
    const key = parseEntryKey(entry.key);
    if (key?.kind !== "death" || key.partition !== partition) continue;
    if (key.name !== queue.name || key.epoch !== queue.epoch) continue;
    if (key.offset >= end || jobs.has(key.offset)) continue;
    const isDead = !decodeDeath(entry).isRetried;
    if (isDead && key.offset >= startOffset) continue;
    jobs.set(key.offset, { isDead });
  }
  return jobs;
}

/** Returns the epoch in which a job below the start of its queue has ended, if it has. */
export async function findEndingEpoch(
  source: JobLedger,
  { queue, offset }: { readonly queue: QueueState; readonly offset: number },
  signal: AbortSignal,
): Promise<EndingEpoch> {
  return getEndingEpoch(await readHistory(source, queue, signal), offset);
}

/** Like `findEndingEpoch`, for a history that has been read. */
export function getEndingEpoch(
  { unknownEnd, ranges }: History,
  offset: number,
): EndingEpoch {
  if (offset < unknownEnd) return "unknown";
  const range = ranges[binarySearch(ranges, ({ end }) => end > offset)];
  if (range === undefined || range.start > offset) return "skipped";
  return range.epoch === DROPPED_EPOCH ? "dropped" : range.epoch;
}

/** Reports whether a job below the start of its queue was retried after its last death. */
export async function wasRetriedBeforeReset(
  source: JobLedger,
  { queue, offset }: { readonly queue: QueueState; readonly offset: number },
  signal: AbortSignal,
): Promise<boolean> {
  const epoch = await findEndingEpoch(source, { queue, offset }, signal);
  if (typeof epoch !== "number") return epoch === "dropped";
  const ended = { queue: { ...queue, epoch }, offset };
  return (await readDeath(source, ended, signal))?.isRetried === true;
}

/** Returns the entries of a job whose dead letter is from before a reset, if they are kept. */
export async function readEarlierDeath(
  source: JobLedger,
  { queue, offset, letter }: {
    readonly queue: QueueState;
    readonly offset: number;
    readonly letter: number;
  },
  signal: AbortSignal,
): Promise<
  { death: AgedDeath; failure: LedgerEntry | undefined } | undefined
> {
  if (offset >= queue.store.startOffset) return undefined;
  const epoch = await findEndingEpoch(source, { queue, offset }, signal);
  if (typeof epoch !== "number") return undefined;
  const job = { queue: { ...queue, epoch }, offset };
  const death = await readDeath(source, job, signal);
  if (death?.letter !== letter) return undefined;
  const failure = await readEntry(source, { ...job, kind: "failure" }, signal);
  return { death, failure };
}

/** Decodes the value of a history. Throws `corrupt`. */
export function decodeHistory(value: Uint8Array): History {
  return decode(HISTORY, value, "the resets of a queue");
}

/** Returns the key of the history of a queue. */
export function formatHistoryKey(
  { partition, name }: { readonly partition: number; readonly name: string },
): string {
  return `${ENTRY_KINDS.resetHistory}${partition} ${name}`;
}

/** Parses the key of a history. Returns undefined for any other key. */
export function parseHistoryKey(
  key: string,
): { readonly partition: number; readonly name: string } | undefined {
  const [, partition, name] = KEY.exec(key) ?? [];
  return name === undefined
    ? undefined
    : { partition: Number(partition), name };
}

async function readHistory(
  source: JobLedger,
  queue: QueueState,
  signal: AbortSignal,
): Promise<History> {
  const key = toKey(source, queue);
  const entry = source.ledgers.has(key.ownerId) &&
    await source.ledgers.get(key, signal);
  return entry ? decodeHistory(entry.value) : { unknownEnd: 0, ranges: [] };
}

function toKey({ replica }: JobLedger, { logId, name }: QueueState): LedgerKey {
  const { ownerId, partition } = locateLog(replica, logId);
  return { ownerId, key: formatHistoryKey({ partition, name }) };
}

/** Returns the ascending ranges that consist of some offsets. */
function toRanges(offsets: Iterable<number>, epoch: number): History["ranges"] {
  const ranges: { start: number; end: number; epoch: number }[] = [];
  for (const offset of Float64Array.from(offsets).sort()) {
    const last = ranges.at(-1);
    if (last?.end === offset) last.end += 1;
    else ranges.push({ start: offset, end: offset + 1, epoch });
  }
  return ranges;
}

/** Splits ascending ranges so that they exclude some offsets. */
function omitOffsets(
  ranges: History["ranges"],
  offsets: Iterable<number>,
): History["ranges"] {
  const omitted = Float64Array.from(offsets).sort();
  const parts: History["ranges"][number][] = [];
  let index = 0;
  for (const range of ranges) {
    let { start } = range;
    for (; index < omitted.length && omitted[index]! < range.end; index++) {
      const offset = omitted[index]!;
      if (offset > start) parts.push({ ...range, start, end: offset });
      start = Math.max(start, offset + 1);
    }
    if (start < range.end) parts.push({ ...range, start });
  }
  return parts;
}
