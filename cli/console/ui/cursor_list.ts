/**
 * Polls the cursors (stored consumer positions) of all logs, and sorts them by
 * how soon they will lose records to retention.
 */
import { HOUR_MS } from "../../../core/timing/time.ts";
import { call } from "./api.ts";
import type { Cursor } from "./messages.ts";
import { type PollState, usePolling } from "./polling.ts";
import { formatCount, formatDuration } from "./format.ts";

const POLL_INTERVAL_MS = 3_000;

/**
 * A hook that polls all cursors, the most urgent first. A new value of
 * `reloadKey` triggers an immediate poll.
 */
export function useCursors(reloadKey?: unknown): PollState<readonly Cursor[]> {
  const load = async () => (await listCursors()).sort(compareByUrgency);
  return usePolling(load, POLL_INTERVAL_MS, [reloadKey]);
}

async function listCursors(): Promise<Cursor[]> {
  const allCursors: Cursor[] = [];
  for (let page = "";;) {
    const { cursors, nextPage } = await call<
      { cursors: Cursor[]; nextPage: string }
    >("proglog.v1.Consumers/ListCursors", { page });
    for (const cursor of cursors) allCursors.push(cursor);
    page = nextPage;
    if (page === "") return allCursors;
  }
}

/** Orders cursors by lost records, then by time until loss, then by lag. */
function compareByUrgency(a: Cursor, b: Cursor): number {
  const getTimeToLossMs = ({ timeToLossMs }: Cursor) =>
    Number(timeToLossMs ?? Infinity);
  return Number(b.lostRecords) - Number(a.lostRecords) ||
    (getTimeToLossMs(a) === getTimeToLossMs(b)
      ? 0
      : getTimeToLossMs(a) - getTimeToLossMs(b)) ||
    Number(b.lagRecords) - Number(a.lagRecords) || (a.name < b.name ? -1 : 1);
}

/**
 * Returns the CSS class and the text that describe a cursor's actual or
 * upcoming data loss.
 */
export function describeLoss(
  { lostRecords, timeToLossMs }: Cursor,
): [string, string] {
  const lostCount = Number(lostRecords);
  if (lostCount > 0) return ["bad", `${formatCount(lostCount)} lost`];
  if (timeToLossMs === undefined) return ["quiet", "never"];
  const remainingMs = Number(timeToLossMs);
  return [
    remainingMs < HOUR_MS ? "bad" : "warn",
    `in ${formatDuration(remainingMs)}`,
  ];
}
