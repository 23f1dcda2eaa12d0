/**
 * Chooses the logs to compact next. Like the planner of other rewrites, it
 * depends only on the manifest, the replicated state and the time.
 */
import {
  type Compaction,
  getCompaction,
  isCompacted,
} from "../../cluster/compaction_settings.ts";
import type { Logs, LogState } from "../../cluster/logs.ts";
import type { Erasure } from "../../cluster/storage_state.ts";
import type { CompactionTask } from "../../pack/compaction/compactor.ts";
import type { PackLimits } from "../../pack/limits.ts";
import type { Extent, Manifest } from "../../pack/manifest.ts";
import type { Pause } from "../../pack/run.ts";
import { estimateLiveBytes } from "../../pack/usage.ts";
import {
  type CompactionProgress,
  findExpiredRanges,
  NO_PROGRESS,
} from "../../pack/compaction/progress.ts";

/**
 * The minimum size of the new records in packs that justifies a job, as a
 * fraction of `PackLimits.dedicatedBytes`. It applies to the sum over all logs.
 */
const NEW_BYTES_MIN_FRACTION = 1 / 4;

/** The state in which compacted logs are examined. */
export interface CompactionState {
  readonly manifest: Manifest;
  readonly logs: Pick<Logs, "scanNonEmptyLogs" | "get" | "startOffset">;
  /** The last erasure request, if all records that precede it are in packs. */
  readonly erasure: Pick<Erasure, "index" | "timeMs"> | undefined;
  readonly pause: Pause;
}

/** The input of `planCompaction`. */
export interface CompactionInput extends CompactionState {
  /** The names of the packs that cannot be read. */
  readonly damaged: ReadonlySet<string>;
  readonly limits: PackLimits;
  readonly nowMs: number;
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
}

/** A compacted log and its part of the manifest. */
interface CompactedLog extends Compaction {
  readonly state: LogState;
  /** The extents that have live records. */
  readonly extents: readonly Extent[];
  readonly progress: CompactionProgress;
  /** The offset of the first live record that is not compacted. */
  readonly newOffset: number;
  /** The offset after the last packed record. */
  readonly endOffset: number;
}

/** A log that may become a task. */
interface Candidate {
  readonly log: CompactedLog;
  readonly packedBytes: number;
  /** Whether its new records must be compacted, however few they are. */
  readonly isDue: boolean;
  readonly isHalfNew: boolean;
}

/** Returns the logs that are due for compaction. */
export async function planCompaction(
  input: CompactionInput,
): Promise<CompactionPlan> {
  const { limits, nowMs } = input;
  const candidates: Candidate[] = [];
  let [newBytes, unpackedBytes, wantedIndex] = [0, 0, 0];
  for await (const log of listCompactedLogs(input)) {
    if (!isReadable(log, input)) continue;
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
    const isDue = log.extents.length > 0 &&
      (log.progress.pass !== undefined || isDueForErasure(log, input));
    if (isDue || isHalfNew || hasExpiredTombstones(log, nowMs)) {
      candidates.push({
        log,
        packedBytes: sizes.packedBytes,
        isDue,
        isHalfNew,
      });
    }
  }
  const isWorthwhile =
    newBytes >= NEW_BYTES_MIN_FRACTION * limits.dedicatedBytes;
  const tasks: CompactionTask[] = [];
  let level = 0;
  for (const { log, packedBytes, isDue, isHalfNew } of candidates) {
    await input.pause();
    const scope = isDue || (isHalfNew && isWorthwhile)
      ? "records"
      : "tombstones";
    if (scope === "tombstones" && !hasExpiredTombstones(log, nowMs)) continue;
    const { state: { id: logId }, lagMs, tombstoneAgeMs } = log;
    tasks.push({ logId, scope, packedBytes, lagMs, tombstoneAgeMs });
    for (const { pack } of log.extents) level = Math.max(level, pack.level);
  }
  if (unpackedBytes < limits.dedicatedBytes) wantedIndex = 0;
  return { tasks, level, wantedIndex, erasureIndex: input.erasure?.index ?? 0 };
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
    if (hasUnerasedRecords(log, erasure) && isReady(log, erasure.timeMs)) {
      return true;
    }
  }
  return false;
}

async function* listCompactedLogs(
  { manifest, logs, pause }: CompactionState,
): AsyncGenerator<CompactedLog> {
  const ids = logs.scanNonEmptyLogs(({ settings }) => isCompacted(settings));
  for (const id of ids) {
    await pause();
    const state = id === undefined ? undefined : logs.get(id);
    const settings = state && getCompaction(state);
    if (state === undefined || settings === undefined) continue;
    const { startOffset: fromOffset } = state;
    const endOffset = manifest.getEndOffset(state.id);
    const progress = manifest.logs.get(state.id)?.compaction ?? NO_PROGRESS;
    yield {
      lagMs: settings.lagMs,
      tombstoneAgeMs: settings.tombstoneAgeMs,
      state,
      extents: [...manifest.extentsIn(state.id, { fromOffset, endOffset })],
      progress,
      newOffset: Math.max(progress.cleanOffset, fromOffset),
      endOffset,
    };
  }
}

/** Reports whether a job can read all packed records of a log. */
function isReadable(
  { state, extents, endOffset }: CompactedLog,
  { manifest, damaged }: CompactionInput,
): boolean {
  const range = { fromOffset: state.startOffset, endOffset };
  return manifest.findUncovered(state.id, range).length === 0 &&
    !extents.some(({ pack }) => damaged.has(pack.name));
}

/** The estimated source sizes of the parts of a log. */
interface LogSizes {
  readonly packedBytes: number;
  /** The packed records that are not compacted. */
  readonly newBytes: number;
  /** The new records that are older than the lag. */
  readonly readyBytes: number;
  readonly unpackedBytes: number;
}

function measureLog(
  log: CompactedLog,
  { logs, nowMs }: CompactionInput,
): LogSizes {
  const { state, newOffset, lagMs } = log;
  let [packedBytes, newBytes, readyBytes] = [0, 0, 0];
  let isBlocked = !isReady(log, nowMs);
  for (const extent of log.extents) {
    packedBytes += estimateLiveBytes(extent, logs);
    // Assume that the new records have no gaps, and arrived at a constant rate.
    const count = Math.min(extent.count, extent.endOffset - newOffset);
    if (count <= 0) continue;
    const bytes = extent.sourceBytes * count / extent.count;
    newBytes += bytes;
    if (isBlocked) continue;
    isBlocked = lagMs > 0 && extent.timeMaxMs > nowMs - lagMs;
    const fromMs = Math.max(extent.timeMinMs, log.progress.nextTimeMs);
    const spanMs = Math.max(1, extent.timeMaxMs - fromMs);
    readyBytes += isBlocked
      ? bytes * Math.max(0, nowMs - lagMs - fromMs) / spanMs
      : bytes;
  }
  const unpackedBytes = state.nextOffset > log.endOffset
    ? Math.max(0, state.sizeBytes - packedBytes)
    : 0;
  return { packedBytes, newBytes, readyBytes, unpackedBytes };
}

/** Reports whether a log has a first new record, and it may be older than the lag. */
function isReady(log: CompactedLog, nowMs: number): boolean {
  const { extents, newOffset, lagMs, progress } = log;
  const extent = extents.find(({ endOffset }) => endOffset > newOffset);
  if (extent === undefined) return false;
  const timeMs = Math.max(extent.timeMinMs, progress.nextTimeMs);
  return lagMs === 0 || timeMs <= nowMs - lagMs;
}

/**
 * Reports whether an erasure calls for a job: at once for the records that were
 * older than the lag, and once more when the lag has passed for the others.
 */
function isDueForErasure(
  log: CompactedLog,
  { erasure, nowMs }: CompactionInput,
): boolean {
  return erasure !== undefined && hasUnerasedRecords(log, erasure) &&
    isReady(log, nowMs) &&
    (isReady(log, erasure.timeMs) || nowMs >= erasure.timeMs + log.lagMs);
}

/** Reports whether a log may have new records that precede an erasure request. */
function hasUnerasedRecords(
  { progress, newOffset, endOffset }: CompactedLog,
  { index }: Pick<Erasure, "index">,
): boolean {
  const isKnown = progress.erasureIndex >= index;
  return newOffset < (isKnown ? progress.erasureOffset : endOffset);
}

function hasExpiredTombstones(log: CompactedLog, nowMs: number): boolean {
  const { state, progress, tombstoneAgeMs } = log;
  // The last packed record stays, even if it is an expired tombstone.
  return findExpiredRanges(progress.tombstones, nowMs - tombstoneAgeMs).some(
    ({ fromOffset, endOffset }) =>
      Math.max(fromOffset, state.startOffset) <
        Math.min(endOffset, log.endOffset - 1),
  );
}
