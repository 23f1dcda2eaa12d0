/**
 * The rule by which a log begins later: of each log at least the newest bytes are
 * kept, and all that is younger than an age; what is over one of its limits goes.
 * A cursor may hold that back.
 */
import { isProglogError } from "../errors.ts";
import type { LogId } from "../ids.ts";
import { decodeCursorCommand } from "./cursor_commands.ts";
import { CURSORS, type CursorState } from "./cursors.ts";
import { isInternal } from "./dead_log.ts";
import type { LogSettings } from "./log_settings.ts";
import { logCommandIn, type LogState } from "./logs.ts";
import { QUEUE_EXPIRED_BYTES_MAX } from "../limits.ts";
import { logOfOpenedQueue } from "./queue_commands.ts";
import { QUEUES, type QueueState } from "./queues.ts";
import type { Command } from "./replicated_state.ts";

/** Infinity for no limit. */
export interface RetentionLimits {
  readonly bytesMax: number;
  readonly ageMaxMs: number;
}

/** Finds records of one log by what their entries say. */
export interface RecordSearch {
  /** Offset of the first record appended at or after a time. */
  offsetAtTime(timeMs: number): number;
  /**
   * Start of the newest entries of the log that have at least this many bytes; of the
   * whole log, if it has less.
   */
  newest(bytes: number): Promise<{ readonly offset: number }>;
}

/** What a log does not say itself is as the agents are configured. */
export function limitsOf(
  { retentionBytes, retentionMs }: Pick<
    LogSettings,
    "retentionBytes" | "retentionMs"
  >,
  agents: RetentionLimits,
): RetentionLimits {
  return {
    bytesMax: retentionBytes ?? agents.bytesMax,
    ageMaxMs: retentionMs ?? agents.ageMaxMs,
  };
}

/** On disk, with what its entries have around it. */
export function recordBytes(log: LogState): number {
  const count = log.nextOffset - log.startOffset;
  return count === 0 ? 0 : log.sizeBytes / count;
}

/**
 * Returns where a log is to start now. The age limit spares open jobs. The size limit
 * protects the disk, so it yields only to the hold of a cursor.
 */
export async function keptFrom(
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
  const byAge = ageMaxMs === Infinity
    ? log.startOffset
    : spareOpenJobs(log, records.offsetAtTime(nowMs - ageMaxMs), queues);
  // The size in the state is an estimate: it only says whether to look.
  const bySize = log.sizeBytes <= bytesMax
    ? log.startOffset
    : (await records.newest(bytesMax)).offset;
  let start = Math.max(log.startOffset, byAge, bySize);
  for (const { offset, holdBytesMax } of cursors) {
    if (holdBytesMax === 0 || offset >= start) continue;
    const held = (await records.newest(holdBytesMax)).offset;
    start = Math.min(start, Math.max(offset, held));
  }
  return start;
}

/**
 * Moves the start that the age limit asks for back to the first open job. The distance
 * is bounded, because any reader can create a queue and abandon it.
 */
function spareOpenJobs(
  log: LogState,
  byAge: number,
  queues: readonly QueueState[],
): number {
  const firstOpen = queues.filter((queue) => !isInternal(queue)).map((
    { finished },
  ) => finished.firstOpenFrom(log.startOffset));
  const sparedMax = Math.floor(QUEUE_EXPIRED_BYTES_MAX / recordBytes(log));
  return Math.max(Math.min(byAge, ...firstOpen), byAge - sparedMax);
}

/**
 * Returns the log that a command may make keep more records: by a change of its
 * settings, by a cursor that is put or reset, or by a new queue.
 */
export function logWithChangedLimits(encoded: Command): LogId | undefined {
  const logCommand = logCommandIn(encoded);
  if (logCommand?.kind === "alter") return logCommand.id;
  try {
    if (encoded.section === QUEUES) return logOfOpenedQueue(encoded.bytes);
    if (encoded.section !== CURSORS) return undefined;
    const command = decodeCursorCommand(encoded.bytes);
    const mayHold = command.kind === "reset" ||
      (command.kind === "put" && (command.holdBytesMax ?? 0) > 0);
    return mayHold ? command.logId : undefined;
  } catch (error) {
    // The section rejects a malformed command.
    if (isProglogError(error, "corrupt")) return undefined;
    throw error;
  }
}
