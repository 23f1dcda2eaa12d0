/** How busy logs are, from one look at them to the next, and their order. Pure. */
import type { LogInfo } from "./messages.ts";

const LOOKS_MAX = 30;
/** The mean of these orders the logs, so that rows do not jump. */
const COMPARED_LOOKS = 5;

export type Order = "name" | "rate" | "size" | "appended";

export interface SeenLogs {
  readonly atMs: number;
  readonly logs: readonly LogInfo[];
  /** Records a second between the last looks, by name. */
  readonly rates: ReadonlyMap<string, readonly number[]>;
}

export function nextLook(
  before: SeenLogs | undefined,
  { logs, atMs }: Pick<SeenLogs, "logs" | "atMs">,
): SeenLogs {
  const known = new Map(before?.logs.map((log) => [log.name, log]));
  const rates = new Map<string, readonly number[]>();
  for (const { name, nextOffset } of logs) {
    const old = known.get(name);
    if (before === undefined || old === undefined) continue;
    const grown = Number(nextOffset) - Number(old.nextOffset);
    const rate = Math.max(0, grown / ((atMs - before.atMs) / 1_000));
    const earlier = before.rates.get(name) ?? [];
    rates.set(name, [...earlier, rate].slice(-LOOKS_MAX));
  }
  return { atMs, logs, rates };
}

export function inOrder({ logs, rates }: SeenLogs, order: Order): LogInfo[] {
  const valueOf = ({ name, sizeBytes, appendedMs }: LogInfo): number => {
    switch (order) {
      case "name":
        return 0;
      case "rate":
        return meanOf(rates.get(name) ?? []);
      case "size":
        return Number(sizeBytes);
      case "appended":
        return Number(appendedMs);
    }
  };
  const rows = logs.map((log) => ({ log, value: valueOf(log) }));
  rows.sort((a, b) => b.value - a.value || (a.log.name < b.log.name ? -1 : 1));
  return rows.map(({ log }) => log);
}

function meanOf(rates: readonly number[]): number {
  const compared = rates.slice(-COMPARED_LOOKS);
  const sum = compared.reduce((total, rate) => total + rate, 0);
  return sum / Math.max(1, compared.length);
}
