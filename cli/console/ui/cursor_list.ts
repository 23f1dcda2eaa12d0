/** Polls the cursors of all logs and sorts them by urgency. */
import { HOUR_MS } from "../../../core/time.ts";
import { call } from "./api.ts";
import type { Cursor } from "./messages.ts";
import { type Polled, usePolled } from "./polling.ts";
import { formatCount, formatDuration } from "./format.ts";

const POLL_INTERVAL_MS = 3_000;

/**
 * Returns all cursors, the most urgent first. It polls immediately when
 * `change` changes.
 */
export function useCursors(change?: unknown): Polled<readonly Cursor[]> {
  const load = async () => (await listCursors()).sort(byUrgency);
  return usePolled(load, POLL_INTERVAL_MS, [change]);
}

async function listCursors(): Promise<Cursor[]> {
  const all: Cursor[] = [];
  for (let page = "";;) {
    const { cursors, nextPage } = await call<
      { cursors: Cursor[]; nextPage: string }
    >("proglog.v1.Consumers/ListCursors", { page });
    for (const cursor of cursors) all.push(cursor);
    page = nextPage;
    if (page === "") return all;
  }
}

/** Orders cursors by lost records, then by time until loss, then by lag. */
function byUrgency(a: Cursor, b: Cursor): number {
  const loss = ({ timeToLossMs }: Cursor) => Number(timeToLossMs ?? Infinity);
  return Number(b.lostRecords) - Number(a.lostRecords) ||
    (loss(a) === loss(b) ? 0 : loss(a) - loss(b)) ||
    Number(b.lagRecords) - Number(a.lagRecords) || (a.name < b.name ? -1 : 1);
}

/**
 * Returns the CSS class and the text that describe a cursor's actual or
 * upcoming data loss.
 */
export function describeLoss(
  { lostRecords, timeToLossMs }: Cursor,
): [string, string] {
  const lost = Number(lostRecords);
  if (lost > 0) return ["bad", `${formatCount(lost)} lost`];
  if (timeToLossMs === undefined) return ["quiet", "never"];
  const ms = Number(timeToLossMs);
  return [ms < HOUR_MS ? "bad" : "warn", `in ${formatDuration(ms)}`];
}
