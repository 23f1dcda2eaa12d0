/**
 * Chooses the logs to compact next. Like the planner of other rewrites, it
 * depends only on the manifest, the replicated state and the time.
 */
import type { Cursors } from "../../cluster/cursors/cursors.ts";
import {
  type Compaction,
  getCompaction,
  isCompacted,
} from "../../cluster/logs/compaction_settings.ts";
import type { Logs, LogState } from "../../cluster/logs/logs.ts";
import {
  keepsUnread,
  PAUSE_LABEL,
} from "../../cluster/logs/retention_pause.ts";
import type { Erasure } from "../../cluster/storage/storage_state.ts";
import type { Topics } from "../../cluster/topics/topics.ts";
import type { LogId } from "../../ids.ts";
import type {
  CompactionTask,
  CompactionTimes,
} from "../../pack/compaction/compactor.ts";
import { isFutureTime } from "../../pack/compaction/future_times.ts";
import type { PackLimits } from "../../pack/limits.ts";
import {
  type Extent,
  type ExtentGroup,
  getLiveRange,
  type Manifest,
} from "../../pack/manifest.ts";
import { type Pause, pausePeriodically } from "../../pack/run.ts";
import { estimateLiveBytes } from "../../pack/usage.ts";
import {
  type CompactionProgress,
  findExpiredRanges,
  NO_PROGRESS,
} from "../../pack/compaction/progress.ts";
import { getDueAgeMs } from "./compaction_deadline.ts";

/**
 * The minimum size of the new records in packs that justifies a job, as a
 * fraction of `PackLimits.dedicatedBytes`. It applies to the sum over all logs.
 */
const NEW_BYTES_MIN_FRACTION = 1 / 4;

/** The state in which compacted logs are examined. */
export interface CompactionState {
  readonly manifest: Manifest;
  readonly logs: Pick<Logs, "scanNonEmptyLogs" | "get" | "startOffset">;
  readonly cursors: Pick<Cursors, "values">;
  readonly topics: Pick<Topics, "findByLog">;
  /** The last erasure request, if all records that precede it are in packs. */
  readonly erasure: Pick<Erasure, "index" | "timeMs"> | undefined;
  /** The wall time, which shows the records that are stamped in the future. */
  readonly nowMs: number;
  readonly pause: Pause;
}

/** The input of `planCompaction`. */
export interface CompactionInput extends CompactionState {
  /** The names of the packs that cannot be read. */
  readonly damaged: ReadonlySet<string>;
  readonly limits: PackLimits;
  readonly clock: CompactionTimes;
}

/** The result of `planCompaction`. */
export interface CompactionPlan {
  /** The logs that are due, in ascending order of their IDs. */
  readonly tasks: readonly CompactionTask[];
  /** The highest level of their packs. */
  readonly level: number;
  /** The index of the erasure request that the job serves, or 0. */
  readonly erasureIndex: number;
  /** The last entry that should be packed so that it can be compacted, or 0. */
  readonly wantedIndex: number;
  /** The wall time at which the plan was made. */
  readonly nowMs: number;
}

/** A compacted log and its part of the manifest. */
interface CompactedLog extends Compaction {
  readonly state: LogState;
  /** The extents that have live records, some of them in groups. */
  readonly spans: readonly (Extent | ExtentGroup)[];
  /**
   * The time of the first live record that is not compacted: 0 if only a job can
   * determine it, and Infinity if the record is not packed.
   */
  readonly newTimeMs: number;
  readonly progress: CompactionProgress;
  /** The offset of the first live record that is not compacted. */
  readonly newOffset: number;
  /** The offset after the last packed record. */
  readonly endOffset: number;
  /** The lowest offset of its cursors, or Infinity if it has no cursors or no tombstones. */
  readonly cursorOffset: number;
}

/** A log that may be selected for compaction. */
interface Candidate {
  readonly task: Omit<CompactionTask, "scope">;
  /** The highest level of its packs. */
  readonly level: number;
  readonly hasExpired: boolean;
  /** Whether its new records must be compacted, however few they are. */
  readonly isDue: boolean;
  readonly isHalfNew: boolean;
}

/** Returns the logs that are due for compaction. */
export async function planCompaction(
  input: CompactionInput,
): Promise<CompactionPlan> {
  const { limits, manifest } = input;
  const damagedLogIds = await listDamagedLogs(input);
  const candidates: Candidate[] = [];
  let [newBytes, unpackedBytes, wantedIndex] = [0, 0, 0];
  for await (const log of listCompactedLogs(input)) {
    const { state: { id: logId, startOffset }, endOffset } = log;
    const range = { fromOffset: startOffset, endOffset };
    const isReadable = !damagedLogIds.has(logId) &&
      (startOffset >= endOffset || manifest.covers(logId, range));
    if (!isReadable || log.lagMs === Infinity) continue;
    const sizes = measureLog(log, input);
    const cleanBytes = sizes.packedBytes - sizes.newBytes;
    if (
      sizes.unpackedBytes > 0 &&
      sizes.readyBytes + sizes.unpackedBytes >= cleanBytes
    ) {
      unpackedBytes += sizes.unpackedBytes;
      wantedIndex = Math.max(wantedIndex, log.state.lastIndex);
    }
    const isHalfNew = sizes.readyBytes > 0 && sizes.readyBytes >= cleanBytes;
    if (isHalfNew) newBytes += sizes.readyBytes;
    const isDue = log.spans.length > 0 &&
      (log.progress.pass !== undefined || isDueForErasure(log, input) ||
        isDueForLagMax(log, input));
    const hasExpired = hasExpiredTombstones(log, input);
    if (!isDue && !isHalfNew && !hasExpired) continue;
    const { lagMs, tombstoneAgeMs, cursorOffset } = log;
    const { packedBytes, level } = sizes;
    const task = { logId, packedBytes, lagMs, tombstoneAgeMs, cursorOffset };
    candidates.push({ task, level, hasExpired, isDue, isHalfNew });
  }
  const isWorthwhile =
    newBytes >= NEW_BYTES_MIN_FRACTION * limits.dedicatedBytes;
  const tasks: CompactionTask[] = [];
  let level = 0;
  for (const { task, hasExpired, isDue, isHalfNew, ...log } of candidates) {
    await input.pause();
    const scope = isDue || (isHalfNew && isWorthwhile)
      ? "records"
      : "tombstones";
    if (scope === "tombstones" && !hasExpired) continue;
    tasks.push({ ...task, scope });
    level = Math.max(level, log.level);
  }
  if (unpackedBytes < limits.dedicatedBytes) wantedIndex = 0;
  const erasureIndex = input.erasure?.index ?? 0;
  return { tasks, level, wantedIndex, erasureIndex, nowMs: input.nowMs };
}

/**
 * Reports whether a pack may hold a record that was superseded before the
 * erasure request, and that the lag of its log did not protect at that time.
 */
export async function awaitsCompaction(
  state: CompactionState,
): Promise<boolean> {
  const { erasure } = state;
  if (erasure === undefined) return false;
  for await (const log of listCompactedLogs(state)) {
    const wasReady = isReady(log, erasure.timeMs - log.lagMs);
    if (wasReady && hasUnerasedRecords(log, erasure)) return true;
  }
  return false;
}

/**
 * Counts the logs in which records that precede the erasure request are not
 * compacted. Once the erasure is complete, only their lag protects them.
 */
export async function countLaggedLogs(state: CompactionState): Promise<number> {
  const { erasure } = state;
  if (erasure === undefined) return 0;
  let count = 0;
  for await (const log of listCompactedLogs(state)) {
    if (log.lagMs > 0 && hasUnerasedRecords(log, erasure)) count += 1;
  }
  return count;
}

/**
 * Yields the compacted logs that have new records or tombstones. One that must keep its
 * packed records for a cursor has an infinite lag.
 */
async function* listCompactedLogs(
  input: CompactionState,
): AsyncGenerator<CompactedLog> {
  const { manifest, logs, nowMs, pause } = input;
  const ids = logs.scanNonEmptyLogs(({ settings }) => isCompacted(settings));
  const step = pausePeriodically(pause);
  let positions: CursorPositions | undefined;
  const getPositions = async (): Promise<CursorPositions> =>
    positions ??= await findCursorPositions(input);
  for (const id of ids) {
    await (id === undefined ? pause() : step());
    const state = id === undefined ? undefined : logs.get(id);
    const settings = state && getCompaction(state);
    if (state === undefined || settings === undefined) continue;
    const { startOffset: fromOffset } = state;
    const packed = manifest.logs.get(state.id);
    const { endOffset = 0, compaction: progress = NO_PROGRESS } = packed ?? {};
    const newOffset = Math.max(progress.cleanOffset, fromOffset);
    const isIdle = newOffset >= state.nextOffset &&
      progress.pass === undefined && progress.tombstones.length === 0;
    if (isIdle) continue;
    const firstNew = packed?.extents.ceiling({ endOffset: newOffset + 1 });
    const timesMs = firstNew === undefined
      ? [Infinity]
      : [firstNew.timeMinMs, progress.nextTimeMs].filter((timeMs) =>
        !isFutureTime(timeMs, nowMs)
      );
    const isPaused = state.labels.has(PAUSE_LABEL);
    const isHeld = keepsUnread(state.labels) &&
      (await getPositions()).getNeededOffset(state.id) < endOffset;
    const cursorOffset = progress.tombstones.length === 0
      ? Infinity
      : (await getPositions()).getLowestOffset(state.id);
    yield {
      lagMs: isHeld ? Infinity : settings.lagMs,
      tombstoneAgeMs: isPaused ? Infinity : settings.tombstoneAgeMs,
      state,
      spans: [...manifest.spansIn(state.id, { fromOffset, endOffset })],
      newTimeMs: Math.max(0, ...timesMs),
      progress,
      newOffset,
      endOffset,
      cursorOffset,
    };
  }
}

/** The stored positions in all logs. Those of queues and groups are cursors too. */
export interface CursorPositions {
  /** Returns the lowest offset of the cursors of a log, or Infinity if it has none. */
  getLowestOffset(id: LogId): number;
  /** Like `getLowestOffset`, but 0 if a cursor exists only in other partitions of the topic. */
  getNeededOffset(id: LogId): number;
}

/** Returns the current positions of the cursors. */
export async function findCursorPositions(
  { cursors, topics, pause }: Pick<
    CompactionState,
    "cursors" | "topics" | "pause"
  >,
): Promise<CursorPositions> {
  const step = pausePeriodically(pause);
  const getTopicId = (id: LogId): LogId =>
    topics.findByLog(id)?.topic.logIds[0] ?? id;
  const byLog = new Map<LogId, { offset: number; count: number }>();
  const namesByTopic = new Map<LogId, Set<string>>();
  for (const { logId, name, offset } of cursors.values()) {
    const seen = byLog.get(logId) ?? { offset, count: 0 };
    byLog.set(logId, {
      offset: Math.min(offset, seen.offset),
      count: seen.count + 1,
    });
    const topicId = getTopicId(logId);
    namesByTopic.set(
      topicId,
      (namesByTopic.get(topicId) ?? new Set<string>()).add(name),
    );
    await step();
  }
  return {
    getLowestOffset: (id) => byLog.get(id)?.offset ?? Infinity,
    getNeededOffset(id) {
      const { offset = Infinity, count = 0 } = byLog.get(id) ?? {};
      return count < (namesByTopic.get(getTopicId(id))?.size ?? 0) ? 0 : offset;
    },
  };
}

/** Returns the logs that have live records in a pack that cannot be read. */
async function listDamagedLogs(
  { manifest, logs, damaged, pause }: CompactionInput,
): Promise<Set<LogId>> {
  const step = pausePeriodically(pause);
  const ids = new Set<LogId>();
  for (const name of damaged) {
    for (const extent of manifest.extentsOf({ name })) {
      await step();
      if (getLiveRange(extent, logs) !== undefined) ids.add(extent.logId);
    }
  }
  return ids;
}

/** The estimated source sizes of the parts of a log. */
interface LogSizes {
  readonly packedBytes: number;
  /** The packed records that are not compacted. */
  readonly newBytes: number;
  /** The new records that are older than the lag. */
  readonly readyBytes: number;
  readonly unpackedBytes: number;
  /** The highest level of its packs. */
  readonly level: number;
}

function measureLog(
  log: CompactedLog,
  { logs, clock, nowMs }: CompactionInput,
): LogSizes {
  const { state, newOffset, lagMs } = log;
  const cutoffMs = clock.getCutoffMs(lagMs);
  let [packedBytes, newBytes, readyBytes, level] = [0, 0, 0, 0];
  let isBlocked = !isReady(log, cutoffMs);
  for (const span of log.spans) {
    packedBytes += estimateLiveBytes(span, logs);
    level = Math.max(level, "pack" in span ? span.pack.level : span.levelMax);
    // Assume that the new records have no gaps, and arrived at a constant rate.
    const count = Math.min(span.count, span.endOffset - newOffset);
    if (count <= 0) continue;
    const bytes = span.sourceBytes * count / span.count;
    newBytes += bytes;
    if (isBlocked || (lagMs > 0 && isFutureTime(span.timeMaxMs, nowMs))) {
      continue;
    }
    isBlocked = lagMs > 0 && span.timeMaxMs > cutoffMs;
    const fromMs = Math.max(span.timeMinMs, log.newTimeMs);
    const spanMs = Math.max(1, span.timeMaxMs - fromMs);
    readyBytes += isBlocked
      ? bytes * Math.max(0, cutoffMs - fromMs) / spanMs
      : bytes;
  }
  const unpackedBytes = state.nextOffset > log.endOffset
    ? Math.max(0, state.sizeBytes - packedBytes)
    : 0;
  return { packedBytes, newBytes, readyBytes, unpackedBytes, level };
}

/**
 * Reports whether a log has packed records that are not compacted, and the
 * first of them may be older than the compaction lag, that is, not after
 * `cutoffMs`.
 */
function isReady(
  { newTimeMs, lagMs }: CompactedLog,
  cutoffMs: number,
): boolean {
  return lagMs === 0 ? newTimeMs < Infinity : newTimeMs <= cutoffMs;
}

/**
 * Reports whether an erasure request requires compacting a log. It does so
 * immediately for the records that were older than the compaction lag, and
 * again for the others when the lag has passed.
 */
function isDueForErasure(
  log: CompactedLog,
  { erasure, clock }: CompactionInput,
): boolean {
  if (erasure === undefined || !hasUnerasedRecords(log, erasure)) return false;
  const cutoffMs = clock.getCutoffMs(log.lagMs);
  return isReady(log, cutoffMs) &&
    (isReady(log, erasure.timeMs - log.lagMs) || cutoffMs >= erasure.timeMs);
}

/** Reports whether the maximum compaction lag of its topic requires compacting a log. */
function isDueForLagMax(
  log: CompactedLog,
  { topics, clock }: CompactionInput,
): boolean {
  const { state, newTimeMs, lagMs } = log;
  const lagMaxMs =
    topics.findByLog(state.id)?.topic.settings.compactionLagMaxMs ?? Infinity;
  if (lagMaxMs === Infinity) return false;
  const ageMs = clock.getStampMs() - newTimeMs;
  return ageMs >= getDueAgeMs({ lagMs, lagMaxMs }) &&
    isReady(log, clock.getCutoffMs(lagMs));
}

/** Reports whether a log may have new records that precede an erasure request. */
function hasUnerasedRecords(
  { progress, newOffset, endOffset }: CompactedLog,
  { index }: Pick<Erasure, "index">,
): boolean {
  const isKnown = progress.erasureIndex >= index;
  return newOffset < (isKnown ? progress.erasureOffset : endOffset);
}

/** Reports whether a job must remove tombstones, or correct a time of theirs. */
function hasExpiredTombstones(
  log: CompactedLog,
  { clock }: CompactionInput,
): boolean {
  const { state, progress, tombstoneAgeMs } = log;
  if (progress.tombstones.length === 0) return false;
  const last = progress.tombstones.at(-1)!;
  const isMisdated = last.endOffset > state.startOffset &&
    isFutureTime(last.compactedAtMs, clock.getStampMs());
  if (isMisdated) return true;
  const cutoffMs = clock.getCutoffMs(tombstoneAgeMs);
  // The last packed record stays, even if it is an expired tombstone.
  return findExpiredRanges(progress.tombstones, cutoffMs, log.cursorOffset)
    .some(
      ({ fromOffset, endOffset }) =>
        Math.max(fromOffset, state.startOffset) <
        Math.min(endOffset, log.endOffset - 1),
    );
}
