/** The cursors of all logs, the most urgent first, asked again and again. */
import { ask } from "./api.ts";
import type { Cursor } from "./messages.ts";
import { type Polled, usePolled } from "./polling.ts";
import { count, duration } from "./words.ts";

const EVERY_MS = 3_000;
const HOUR_MS = 3_600_000;

/** Asks at once when `change` is another than before. */
export function useCursors(change?: unknown): Polled<readonly Cursor[]> {
  const look = async () => (await askAll()).sort(byUrgency);
  return usePolled(look, EVERY_MS, [change]);
}

async function askAll(): Promise<Cursor[]> {
  const all: Cursor[] = [];
  for (let page = "";;) {
    const { cursors, nextPage } = await ask<
      { cursors: Cursor[]; nextPage: string }
    >("proglog.v1.Consumers/ListCursors", { page });
    for (const cursor of cursors) all.push(cursor);
    page = nextPage;
    if (page === "") return all;
  }
}

/** Readers that lost records first, then those that will, then the largest lag. */
function byUrgency(a: Cursor, b: Cursor): number {
  const loss = ({ timeToLossMs }: Cursor) => Number(timeToLossMs ?? Infinity);
  return Number(b.lostRecords) - Number(a.lostRecords) ||
    (loss(a) === loss(b) ? 0 : loss(a) - loss(b)) ||
    Number(b.lagRecords) - Number(a.lagRecords) || (a.name < b.name ? -1 : 1);
}

/** What a reader loses because it is behind, with the class of its colour. */
export function lossOf(
  { lostRecords, timeToLossMs }: Cursor,
): [string, string] {
  const lost = Number(lostRecords);
  if (lost > 0) return ["bad", `${count(lost)} are lost`];
  if (timeToLossMs === undefined) return ["quiet", "never"];
  const ms = Number(timeToLossMs);
  return [ms < HOUR_MS ? "bad" : "warn", `in ${duration(ms)}`];
}
