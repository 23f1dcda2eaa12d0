/**
 * Computes the append rate of each log from successive polls, and sorts logs.
 */
import type { LogInfo } from "./messages.ts";

const RATES_MAX = 30;
/**
 * The number of recent rates that are averaged for sorting, so that rows do not
 * jump around.
 */
const AVERAGED_RATES = 5;

/** A sort order of the log table. */
export type Order = "name" | "rate" | "size" | "appended";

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
export function nextSnapshot(
  before: LogsSnapshot | undefined,
  { logs, atMs }: Pick<LogsSnapshot, "logs" | "atMs">,
): LogsSnapshot {
  const known = new Map(before?.logs.map((log) => [log.name, log]));
  const rates = new Map<string, readonly number[]>();
  for (const { name, nextOffset } of logs) {
    const old = known.get(name);
    if (before === undefined || old === undefined) continue;
    const grown = Number(nextOffset) - Number(old.nextOffset);
    const rate = Math.max(0, grown / ((atMs - before.atMs) / 1_000));
    const earlier = before.rates.get(name) ?? [];
    rates.set(name, [...earlier, rate].slice(-RATES_MAX));
  }
  return { atMs, logs, rates };
}

/** Returns the logs sorted by name, or in descending order of another key. */
export function sortLogs(
  { logs, rates }: LogsSnapshot,
  order: Order,
): LogInfo[] {
  const sortKey = ({ name, sizeBytes, appendedMs }: LogInfo): number => {
    switch (order) {
      case "name":
        return 0;
      case "rate":
        return recentMean(rates.get(name) ?? []);
      case "size":
        return Number(sizeBytes);
      case "appended":
        return Number(appendedMs);
    }
  };
  const rows = logs.map((log) => ({ log, value: sortKey(log) }));
  rows.sort((a, b) => b.value - a.value || (a.log.name < b.log.name ? -1 : 1));
  return rows.map(({ log }) => log);
}

function recentMean(rates: readonly number[]): number {
  const compared = rates.slice(-AVERAGED_RATES);
  const sum = compared.reduce((total, rate) => total + rate, 0);
  return sum / Math.max(1, compared.length);
}
