/** Summaries of all logs. Each is one pass over numeric columns, without yielding. */
import type { LogId } from "../../ids.ts";
import { mayHaveGaps } from "./compaction_settings.ts";
import { DEFAULT_LOG_SETTINGS } from "./log_settings.ts";
import type { LogTable } from "./log_table.ts";

/** Selects logs by their ID and their range of offsets. */
export type RangeFilter = (
  id: LogId,
  startOffset: number,
  nextOffset: number,
) => boolean;

/** Returns the lowest first index of the non-empty logs, or Infinity if there are none. */
export function findFirstLiveIndex(
  table: LogTable,
  isIncluded?: RangeFilter,
): number {
  const { firstIndex, startOffset, nextOffset } = table;
  let lowestIndex = Infinity;
  table.forEachRow((row) => {
    if (table.isEmpty(row) || firstIndex[row]! >= lowestIndex) return;
    if (
      isIncluded?.(table.id(row), startOffset[row]!, nextOffset[row]!) ?? true
    ) {
      lowestIndex = firstIndex[row]!;
    }
  });
  return lowestIndex;
}

/** Returns the sum of all start offsets and of the next offsets of compacted logs. */
export function sumDeletionOffsets(table: LogTable): number {
  let offsetSum = 0;
  let [settings, isCompacted] = [DEFAULT_LOG_SETTINGS, false];
  table.forEachRow((row) => {
    // Neighbors usually share their settings.
    if (settings !== table.settings(row)) {
      settings = table.settings(row);
      isCompacted = mayHaveGaps(settings);
    }
    offsetSum += table.startOffset[row]! +
      (isCompacted ? table.nextOffset[row]! : 0);
  });
  return offsetSum % 2 ** 52;
}

/** Estimates the size of the live records from the offset that `getOffset` returns for each log. */
export function estimateBytesFrom(
  table: LogTable,
  getOffset: (id: LogId) => number,
): number {
  let bytes = 0;
  table.forEachRow((row) => {
    if (table.isEmpty(row)) return;
    const start = table.startOffset[row]!;
    const next = table.nextOffset[row]!;
    const count = next - Math.max(start, getOffset(table.id(row)));
    bytes += table.sizeBytes[row]! * Math.max(0, count) / (next - start);
  });
  return bytes;
}
