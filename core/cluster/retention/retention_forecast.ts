/** Estimates what retention would delete at once from logs that are being restored. */
import { isExpired } from "../logs/log_lifetime.ts";
import type { LogState } from "../logs/logs.ts";
import {
  averageRecordBytes,
  computeStartOffset,
  effectiveLimits,
  type RetentionLimits,
} from "./retention.ts";
import type { Sections } from "../sections.ts";

/** The records of one log that retention would delete. */
export interface RetentionRisk {
  readonly log: string;
  /** The approximate number of records. */
  readonly records: number;
  /** The setting that deletes the most. An expiry deletes the whole log. */
  readonly cause: "age" | "size" | "expiry";
}

/** The input of `forecastRetention`. */
export interface ForecastInput {
  readonly sections: Pick<Sections, "cursors" | "queues">;
  /** The limits of the agents. */
  readonly defaults: RetentionLimits;
  readonly nowMs: number;
  /** Returns the offset of a log's first record that was appended at or after a time. */
  readonly offsetAtTime: (
    log: LogState,
    timeMs: number,
  ) => number | Promise<number>;
}

/** Returns the logs that would lose records, starting with those that lose the most. */
export async function forecastRetention(
  logs: Iterable<LogState>,
  { sections, defaults, nowMs, offsetAtTime }: ForecastInput,
): Promise<RetentionRisk[]> {
  const cursors = Map.groupBy(sections.cursors.values(), ({ logId }) => logId);
  const risks: RetentionRisk[] = [];
  for (const log of logs) {
    const { id, name, startOffset, nextOffset } = log;
    if (isExpired(log, nowMs)) {
      risks.push({
        log: name,
        records: nextOffset - startOffset,
        cause: "expiry",
      });
      continue;
    }
    if (startOffset === nextOffset) continue;
    const limits = effectiveLimits(log, defaults);
    const findNewest = (bytes: number): number =>
      Math.max(
        startOffset,
        nextOffset - Math.ceil(bytes / averageRecordBytes(log)),
      );
    const start = await computeStartOffset(log, {
      limits,
      nowMs,
      cursors: cursors.get(id) ?? [],
      queues: sections.queues.listByLog(id),
      records: {
        offsetAtTime: (timeMs) =>
          log.appendedMs < timeMs ? nextOffset : offsetAtTime(log, timeMs),
        newest: (bytes) => Promise.resolve({ offset: findNewest(bytes) }),
      },
    });
    if (start <= startOffset) continue;
    const cause = start <= findNewest(limits.bytesMax) ? "size" : "age";
    risks.push({ log: name, records: start - startOffset, cause });
  }
  return risks.sort((a, b) => b.records - a.records);
}
