/**
 * Decides where `proglog consume --until` ends. Append times ascend, except where a clock
 * was wrong, and a restored topic has its original times only in its timestamps.
 */
import { ORIGIN_LABEL } from "../../../core/cluster/logs/restore_origin.ts";
import { isProglogError } from "../../../core/errors.ts";
import { offsetAfter } from "../../../core/log/record/batch_offsets.ts";
import { formatIsoTime } from "../../../core/text/iso_time.ts";
import { HOUR_MS } from "../../../core/timing/time.ts";
import type {
  LogInfo,
  ProglogClient,
  TopicClient,
  TopicRange,
} from "../../../net/client/mod.ts";
import type { TopicBatch } from "../../../net/client/topic_reader.ts";
import type { ClientOptions } from "../../options/options.ts";
import { measureClusterSkewMs } from "../../shared/cluster_time.ts";
import { describeLogName } from "../../shared/partitions.ts";
import { printNotice } from "../../terminal/output.ts";

/** The times to print, in Unix milliseconds. At most one of the upper limits is finite. */
export interface TimeLimit {
  /** The time at which the read starts, if it starts at one. */
  readonly sinceMs?: number | undefined;
  /** The limit on append times. A later record ends its partition. */
  readonly untilMs: number;
  /** The limit on timestamps. They have no order, so a later record ends nothing. */
  readonly timestampMaxMs: number;
  /** How far the cluster's clock is ahead of the local clock. */
  readonly skewMs: number;
}

/** The limit of a read without `--until`. */
export const NO_TIME_LIMIT: TimeLimit = {
  untilMs: Infinity,
  timestampMaxMs: Infinity,
  skewMs: 0,
};

/** How far an append time may be ahead of the cluster's clock. A later one is wrong. */
const FUTURE_MAX_MS = HOUR_MS;

/**
 * Reports whether an append time is after a limit. A time in the future is not, because
 * the record was appended before the next one that has a correct time.
 */
export function isBeyond(
  appendTimeMs: number,
  { untilMs, skewMs }: Pick<TimeLimit, "untilMs" | "skewMs">,
): boolean {
  return appendTimeMs > untilMs &&
    appendTimeMs <= Date.now() + skewMs + FUTURE_MAX_MS;
}

/** Resolves to the limit of a read. It prints a notice if a time precedes the topic's restore. */
export async function findTimeLimit(
  client: ProglogClient,
  log: string,
  { sinceMs = Infinity, untilMs = Infinity, connection, skewMs: knownSkewMs }: {
    /** The skew of the cluster's clock, if it was already measured. */
    readonly skewMs?: number;
    readonly connection: ClientOptions;
    readonly sinceMs: number | undefined;
    readonly untilMs: number | undefined;
  },
): Promise<TimeLimit> {
  const earliestMs = Math.min(sinceMs, untilMs);
  if (earliestMs === Infinity) return NO_TIME_LIMIT;
  const restoredMs = await findRestoreTime(client, log, earliestMs);
  if (restoredMs !== undefined) {
    printNotice(
      `${describeLogName(log)} was restored at ${
        formatIsoTime(restoredMs)
      }, so earlier times are compared with the timestamps of its records, not with their append times`,
    );
  }
  const skewMs = untilMs < Infinity
    ? knownSkewMs ?? await measureClusterSkewMs(connection)
    : 0;
  const base = {
    ...NO_TIME_LIMIT,
    ...sinceMs < Infinity && { sinceMs },
    skewMs,
  };
  return untilMs < (restoredMs ?? -Infinity)
    ? { ...base, timestampMaxMs: untilMs }
    : { ...base, untilMs };
}

/** Resolves to the time at which a log was restored, if that is after `timeMs`. */
async function findRestoreTime(
  { logs }: ProglogClient,
  log: string,
  timeMs: number,
): Promise<number | undefined> {
  const isRestored = ({ labels }: LogInfo): boolean => ORIGIN_LABEL in labels;
  try {
    const first = await logs.describe(log);
    if (timeMs >= (first.createdMs ?? 0)) return undefined;
    if (isRestored(first)) return first.createdMs;
    // A partition that was restored without records has no label.
    for await (const other of logs.list({ prefix: `${log}/` })) {
      if (isRestored(other)) return first.createdMs;
    }
  } catch (error) {
    // The read reports its own failures.
    if (!isProglogError(error)) throw error;
  }
  return undefined;
}

/**
 * Yields the batches of a read up to an append time. The first later batch does not end
 * the read, because the merge holds back a partition whose next time is in the future.
 */
export async function* takeUntil(
  pages: AsyncIterable<TopicBatch[]>,
  { topic, range, limit }: {
    readonly topic: TopicClient;
    readonly range: TopicRange;
    readonly limit: TimeLimit;
  },
): AsyncGenerator<TopicBatch[], void> {
  const positions = new Map<number, number>();
  const ended = new Set<number>();
  let pending: PendingPartition[] | undefined;
  for await (const page of pages) {
    yield page.filter((batch) => {
      positions.set(batch.partition, offsetAfter(batch));
      if (isBeyond(batch.appendTimeMs, limit)) ended.add(batch.partition);
      return !ended.has(batch.partition);
    });
    if (ended.size === 0) continue;
    pending ??= await findPending(topic, range, limit.untilMs);
    pending = pending.filter(({ partition, startOffset, endOffset }) =>
      !ended.has(partition) &&
      (positions.get(partition) ?? startOffset) < endOffset
    );
    if (pending.length === 0) return;
  }
}

/** The offsets of a partition that a read up to a time covers. */
interface PendingPartition {
  readonly partition: number;
  readonly startOffset: number;
  readonly endOffset: number;
}

async function findPending(
  topic: TopicClient,
  range: TopicRange,
  untilMs: number,
): Promise<PendingPartition[]> {
  const [starts, ends] = await Promise.all([
    topic.findStartOffsets(range),
    topic.findStartOffsets({ ...range, start: "time", offset: untilMs + 1 }),
  ]);
  const startOffsets = new Map(starts.map((it) => [it.partition, it.offset]));
  return ends.map(({ partition, offset: endOffset }) => (
    { partition, startOffset: startOffsets.get(partition) ?? 0, endOffset }
  ));
}
