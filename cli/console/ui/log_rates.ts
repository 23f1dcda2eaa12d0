/**
 * Computes the append rate of each log from successive polls, and sorts logs.
 */
import { compareNames } from "./format.ts";
import type { LogInfo } from "./messages.ts";

/** Maximum number of rates kept for each log. */
const RATES_MAX = 30;
/**
 * The number of recent rates that are averaged for sorting, which keeps the row
 * order stable between polls.
 */
const AVERAGE_WINDOW_SIZE = 5;

/**
 * The sort order of the log table. "appended" sorts by the time of the last
 * append.
 */
export type LogOrder = "name" | "rate" | "size" | "appended";

/** The result of one poll of the logs, with their recent rates. */
export interface LogsSnapshot {
  readonly atMs: number;
  readonly logs: readonly LogInfo[];
  /**
   * The recent rates in records per second, oldest first, keyed by log name.
   */
  readonly rates: ReadonlyMap<string, readonly number[]>;
}

/**
 * Returns a snapshot of the logs, with rates computed against the previous
 * snapshot.
 */
export function createSnapshot(
  previous: LogsSnapshot | undefined,
  { logs, atMs }: Pick<LogsSnapshot, "logs" | "atMs">,
): LogsSnapshot {
  const previousLogs = new Map(previous?.logs.map((log) => [log.name, log]));
  const rates = new Map<string, readonly number[]>();
  for (const { id, name, nextOffset } of logs) {
    const previousLog = previousLogs.get(name);
    if (previous === undefined || previousLog === undefined) continue;
    // The topic was deleted, and created again or restored.
    if (previousLog.id !== id) continue;
    const appendedCount = Number(nextOffset) - Number(previousLog.nextOffset);
    const rate = Math.max(0, appendedCount / ((atMs - previous.atMs) / 1_000));
    const previousRates = previous.rates.get(name) ?? [];
    rates.set(name, [...previousRates, rate].slice(-RATES_MAX));
  }
  return { atMs, logs, rates };
}

/** Returns the logs sorted by name, or in descending order of another key. */
export function sortLogs(
  { logs, rates }: LogsSnapshot,
  order: LogOrder,
): LogInfo[] {
  const getSortKey = ({ name, sizeBytes, appendedMs }: LogInfo): number => {
    switch (order) {
      case "name":
        return 0;
      case "rate":
        return averageRecentRates(rates.get(name) ?? []);
      case "size":
        return Number(sizeBytes);
      case "appended":
        return Number(appendedMs);
    }
  };
  const rows = logs.map((log) => ({ log, sortKey: getSortKey(log) }));
  rows.sort((a, b) =>
    b.sortKey - a.sortKey || compareNames(a.log.name, b.log.name)
  );
  return rows.map(({ log }) => log);
}

function averageRecentRates(rates: readonly number[]): number {
  const recentRates = rates.slice(-AVERAGE_WINDOW_SIZE);
  const sum = recentRates.reduce((total, rate) => total + rate, 0);
  return sum / Math.max(1, recentRates.length);
}
