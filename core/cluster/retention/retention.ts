/**
 * Computes the start offset of a log under its retention limits. A record is
 * deleted once it exceeds either the size limit or the age limit, unless a
 * cursor or an unfinished job still needs it.
 */
import { isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { isCompacted } from "../logs/compaction_settings.ts";
import { decodeCursorCommand } from "../cursors/cursor_commands.ts";
import type { CursorState } from "../cursors/cursors.ts";
import type { LogSettings } from "../logs/log_settings.ts";
import { tryDecodeLogCommand } from "../logs/log_commands.ts";
import type { LogState } from "../logs/logs.ts";
import { tryDecodeTopicCommand } from "../topics/topic_commands.ts";
import { QUEUE_EXPIRED_BYTES_MAX, QUEUE_IDLE_MAX_MS } from "../../limits.ts";
import { findOpenedQueueLogId } from "../queues/queue_commands.ts";
import { bindsTopic, type QueueState } from "../queues/queues.ts";
import type { Command } from "../replicated_state.ts";
import { CURSORS, QUEUES } from "../section_tags.ts";

/** The retention limits of a log. Infinity means unlimited. */
export interface RetentionLimits {
  readonly bytesMax: number;
  readonly ageMaxMs: number;
}

/** Searches the records of one log by time and by size. */
export interface RecordSearch {
  /** Returns the offset of the first record appended at or after `timeMs`. */
  offsetAtTime(timeMs: number): number | Promise<number>;
  /**
   * Returns the offset at which the newest `bytes` bytes of the log start,
   * rounded down to an entry boundary. Returns the log's start offset if the
   * log is smaller than that.
   */
  newest(bytes: number): Promise<{ readonly offset: number }>;
}

/**
 * Returns the effective limits of a log: its own settings, or else the agent's
 * defaults. A compacted log does not inherit the defaults, which would delete
 * the only record of a key that rarely changes.
 */
export function effectiveLimits(
  settings: Pick<LogSettings, "retentionBytes" | "retentionMs" | "labels">,
  defaults: RetentionLimits,
): RetentionLimits {
  const inherited = isCompacted(settings) ? NO_LIMITS : defaults;
  return {
    bytesMax: settings.retentionBytes ?? inherited.bytesMax,
    ageMaxMs: settings.retentionMs ?? inherited.ageMaxMs,
  };
}

const NO_LIMITS: RetentionLimits = { bytesMax: Infinity, ageMaxMs: Infinity };

/**
 * Returns the average size of a log's records on disk, including entry
 * overhead.
 */
export function averageRecordBytes(log: LogState): number {
  const count = log.nextOffset - log.startOffset;
  return count === 0 ? 0 : log.sizeBytes / count;
}

/**
 * Returns the offset at which a log should now start. Unfinished jobs are
 * exempt from the age limit. The size limit protects the disk, so only a
 * cursor's hold (the amount of unread data that it protects) overrides it.
 */
export async function computeStartOffset(
  log: LogState,
  { limits: { bytesMax, ageMaxMs }, nowMs, cursors, queues, records }: {
    readonly limits: RetentionLimits;
    readonly nowMs: number;
    /** The cursors and queues of this log. */
    readonly cursors: readonly CursorState[];
    readonly queues: readonly QueueState[];
    readonly records: RecordSearch;
  },
): Promise<number> {
  const ageLimitOffset = ageMaxMs === Infinity
    ? log.startOffset
    : retainUnfinishedJobs(
      log,
      await records.offsetAtTime(nowMs - ageMaxMs),
      { queues, cursors, nowMs },
    );
  // `log.sizeBytes` is an estimate, so use it only to decide whether to search.
  const sizeLimitOffset = log.sizeBytes <= bytesMax
    ? log.startOffset
    : (await records.newest(bytesMax)).offset;
  let start = Math.max(log.startOffset, ageLimitOffset, sizeLimitOffset);
  for (const { offset, holdBytesMax } of cursors) {
    if (holdBytesMax === 0 || offset >= start) continue;
    const holdOffset = (await records.newest(holdBytesMax)).offset;
    start = Math.min(start, Math.max(offset, holdOffset));
  }
  return start;
}

/**
 * Lowers the start offset given by the age limit to the first unfinished job of the main
 * line. A queue that is not in use retains at most `QUEUE_EXPIRED_BYTES_MAX` of expired
 * records, because it may be abandoned. A private queue retains none.
 */
function retainUnfinishedJobs(
  log: LogState,
  ageLimitOffset: number,
  { queues, cursors, nowMs }: {
    readonly queues: readonly QueueState[];
    readonly cursors: readonly CursorState[];
    readonly nowMs: number;
  },
): number {
  const abandonedLimit = ageLimitOffset -
    Math.floor(QUEUE_EXPIRED_BYTES_MAX / averageRecordBytes(log));
  let start = ageLimitOffset;
  for (const queue of queues.filter(bindsTopic)) {
    const committedMs = cursors.find(({ name }) => name === queue.name)
      ?.committedMs;
    const isInUse = queue.workers.size > 0 ||
      (!!committedMs && nowMs - committedMs < QUEUE_IDLE_MAX_MS);
    const firstOpen = queue.finished.nextOpenOffset(log.startOffset);
    start = Math.min(
      start,
      isInUse ? firstOpen : Math.max(firstOpen, abandonedLimit),
    );
  }
  return start;
}

/**
 * Returns the ID of the log that may retain more records after a command, if
 * any. Such a command changes the log's settings, sets a hold, resets a cursor
 * or opens a queue.
 */
export function findLogWithChangedLimits(encoded: Command): LogId | undefined {
  const logCommand = tryDecodeLogCommand(encoded);
  if (logCommand?.kind === "alter") return logCommand.id;
  const topicCommand = tryDecodeTopicCommand(encoded);
  if (topicCommand?.kind === "configure") return topicCommand.id;
  try {
    if (encoded.section === QUEUES) return findOpenedQueueLogId(encoded.bytes);
    if (encoded.section !== CURSORS) return undefined;
    const command = decodeCursorCommand(encoded.bytes);
    const mayRetainMore = command.kind === "reset" ||
      (command.kind === "put" && (command.holdBytesMax ?? 0) > 0);
    return mayRetainMore ? command.logId : undefined;
  } catch (error) {
    // A malformed command is rejected when it is applied, so it changes
    // nothing.
    if (isProglogError(error, "corrupt")) return undefined;
    throw error;
  }
}
