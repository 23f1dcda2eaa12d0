/**
 * Reads a log for the page: the newest records as they come, newest first; or from
 * a place on, oldest first, a page at a time. Filters run here.
 */
import { useEffect, useState } from "preact/hooks";
import { followOn } from "./api.ts";
import { type Filter, type Row, rowsOf } from "./rows.ts";
import { messageOf } from "./words.ts";

/** Of the newest; what came before is gone from the page, not from the log. */
const LIVE_ROWS_MAX = 200;
const PAGE_ROWS = 200;
/** Looked through for the newest that a filter takes. */
const FILTERED_TAIL = 5_000;
const READ_BYTES = 256 * 1024;
/** Rows are drawn so often at most, however many come. */
const DRAW_MS = 250;

export type Place =
  | { readonly kind: "newest" }
  | { readonly kind: "beginning" }
  | { readonly kind: "offset"; readonly offset: number }
  | { readonly kind: "time"; readonly timeMs: number };

export interface Query {
  readonly place: Place;
  /** Undefined takes all. */
  readonly filter: Filter | undefined;
}

export interface Reading {
  readonly rows: readonly Row[];
  /** Records that the page has read. */
  readonly seen: number;
  readonly state:
    | { readonly kind: "reading" | "live" | "end" | "again" }
    /** There is more than is shown. */
    | { readonly kind: "full"; readonly more: () => void }
    | { readonly kind: "failed"; readonly message: string };
}

const START: Reading = { rows: [], seen: 0, state: { kind: "reading" } };

export function useReading(log: string, query: Query): Reading {
  const [reading, setReading] = useState(START);
  useEffect(() => {
    const leaving = new AbortController();
    const { signal } = leaving;
    const show = (next: Reading) => signal.aborted || setReading(next);
    const read = query.place.kind === "newest" ? readNewest : readOn;
    read({ log, query, signal, show }).catch((error) => {
      const state = { kind: "failed", message: messageOf(error) } as const;
      if (!signal.aborted) setReading((before) => ({ ...before, state }));
    });
    return () => leaving.abort();
  }, [log, query]);
  return reading;
}

interface Work {
  readonly log: string;
  readonly query: Query;
  readonly signal: AbortSignal;
  readonly show: (next: Reading) => void;
}

async function readNewest({ log, query, signal, show }: Work): Promise<void> {
  const { filter } = query;
  let rows: readonly Row[] = [];
  let seen = 0;
  let timer = 0;
  const draw = (kind: "live" | "again") => {
    clearTimeout(timer);
    timer = 0;
    show({ rows, seen, state: { kind } });
  };
  // A log without records has nothing to say for a while.
  timer = setTimeout(() => draw("live"), DRAW_MS);
  const tail = filter === undefined ? LIVE_ROWS_MAX : FILTERED_TAIL;
  const batches = followOn(
    { log, start: "START_TAIL", offset: tail, batchBytesMax: READ_BYTES },
    { signal, again: () => draw("again") },
  );
  for await (const batch of batches) {
    seen += batch.records.length;
    const all = rowsOf(batch);
    const found = filter === undefined ? all : all.filter(filter);
    rows = [...found.slice(-LIVE_ROWS_MAX).reverse(), ...rows]
      .slice(0, LIVE_ROWS_MAX);
    timer ||= setTimeout(() => draw("live"), DRAW_MS);
  }
}

async function readOn({ log, query, signal, show }: Work): Promise<void> {
  const { filter, place } = query;
  const rows: Row[] = [];
  let seen = 0;
  let shownMax = PAGE_ROWS;
  let drawnMs = 0;
  const draw = (state: Reading["state"]) => {
    drawnMs = performance.now();
    show({ rows: rows.slice(0, shownMax), seen, state });
  };
  const askForMore = () =>
    new Promise<void>((more) => draw({ kind: "full", more }));
  const batches = followOn({
    log,
    ...startOf(place),
    batchBytesMax: READ_BYTES,
    atEnd: "AT_END_STOP",
  }, { signal, again: () => draw({ kind: "again" }) });
  for await (const batch of batches) {
    seen += batch.records.length;
    const all = rowsOf(batch);
    for (const row of filter === undefined ? all : all.filter(filter)) {
      rows.push(row);
    }
    while (rows.length > shownMax) {
      await askForMore();
      shownMax += PAGE_ROWS;
    }
    if (performance.now() - drawnMs > DRAW_MS) draw({ kind: "reading" });
  }
  draw({ kind: "end" });
}

function startOf(place: Place): object {
  switch (place.kind) {
    case "offset":
      return { start: "START_OFFSET", offset: place.offset };
    case "time":
      return { start: "START_TIME", offset: place.timeMs };
    default:
      return { start: "START_EARLIEST" };
  }
}
