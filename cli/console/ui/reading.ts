/**
 * Reads and filters the records of a log in the browser. It either follows the
 * newest records, or reads forward from a position one page at a time.
 */
import { useEffect, useState } from "preact/hooks";
import { streamWithResume } from "./api.ts";
import { type Filter, type Row, toRows } from "./rows.ts";
import { errorMessage } from "./format.ts";

/** Maximum number of rows shown while following a log. */
const LIVE_ROWS_MAX = 200;
const PAGE_ROWS = 200;
/**
 * The number of recent records that are searched when following with a filter.
 */
const FILTERED_TAIL = 5_000;
const READ_BYTES = 256 * 1024;
/** Minimum interval between renders. */
const DRAW_MS = 250;

/** The position from which to read. */
export type StartPosition =
  | { readonly kind: "newest" }
  | { readonly kind: "beginning" }
  | { readonly kind: "offset"; readonly offset: number }
  | { readonly kind: "time"; readonly timeMs: number };

/** The start position and the filter of a read. */
export interface Query {
  readonly start: StartPosition;
  /** The filter, or undefined to show all records. */
  readonly filter: Filter | undefined;
}

/** The results and the progress of a read. */
export interface Reading {
  readonly rows: readonly Row[];
  /** The number of records read, including those that the filter excluded. */
  readonly scannedCount: number;
  readonly state:
    | { readonly kind: "reading" | "live" | "end" | "reconnecting" }
    /** The page is full. Calling `more` continues the read. */
    | { readonly kind: "full"; readonly more: () => void }
    | { readonly kind: "failed"; readonly message: string };
}

const START: Reading = {
  rows: [],
  scannedCount: 0,
  state: { kind: "reading" },
};

/** Reads a log, and restarts whenever the log or the query changes. */
export function useReading(log: string, query: Query): Reading {
  const [reading, setReading] = useState(START);
  useEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    const show = (next: Reading) => signal.aborted || setReading(next);
    const read = query.start.kind === "newest" ? readNewest : readForward;
    read({ log, query, signal, show }).catch((error) => {
      const state = { kind: "failed", message: errorMessage(error) } as const;
      if (!signal.aborted) setReading((before) => ({ ...before, state }));
    });
    return () => controller.abort();
  }, [log, query]);
  return reading;
}

interface ReadContext {
  readonly log: string;
  readonly query: Query;
  readonly signal: AbortSignal;
  readonly show: (next: Reading) => void;
}

async function readNewest(
  { log, query, signal, show }: ReadContext,
): Promise<void> {
  const { filter } = query;
  let rows: readonly Row[] = [];
  let scannedCount = 0;
  let timer = 0;
  const draw = (kind: "live" | "reconnecting") => {
    clearTimeout(timer);
    timer = 0;
    show({ rows, scannedCount, state: { kind } });
  };
  // An empty log sends no batch, so leave the loading state on a timer.
  timer = setTimeout(() => draw("live"), DRAW_MS);
  const tail = filter === undefined ? LIVE_ROWS_MAX : FILTERED_TAIL;
  const batches = streamWithResume(
    { log, start: "START_TAIL", offset: tail, batchBytesMax: READ_BYTES },
    { signal, onReconnect: () => draw("reconnecting") },
  );
  for await (const batch of batches) {
    scannedCount += batch.records.length;
    const all = toRows(batch);
    const found = filter === undefined ? all : all.filter(filter);
    rows = [...found.slice(-LIVE_ROWS_MAX).reverse(), ...rows]
      .slice(0, LIVE_ROWS_MAX);
    timer ||= setTimeout(() => draw("live"), DRAW_MS);
  }
}

async function readForward(
  { log, query, signal, show }: ReadContext,
): Promise<void> {
  const { filter, start } = query;
  const rows: Row[] = [];
  let scannedCount = 0;
  let shownMax = PAGE_ROWS;
  let drawnMs = 0;
  const draw = (state: Reading["state"]) => {
    drawnMs = performance.now();
    show({ rows: rows.slice(0, shownMax), scannedCount, state });
  };
  const waitForMore = () =>
    new Promise<void>((more) => draw({ kind: "full", more }));
  const batches = streamWithResume({
    log,
    ...toStartFields(start),
    batchBytesMax: READ_BYTES,
    atEnd: "AT_END_STOP",
  }, { signal, onReconnect: () => draw({ kind: "reconnecting" }) });
  for await (const batch of batches) {
    scannedCount += batch.records.length;
    const all = toRows(batch);
    for (const row of filter === undefined ? all : all.filter(filter)) {
      rows.push(row);
    }
    while (rows.length > shownMax) {
      await waitForMore();
      shownMax += PAGE_ROWS;
    }
    if (performance.now() - drawnMs > DRAW_MS) draw({ kind: "reading" });
  }
  draw({ kind: "end" });
}

function toStartFields(start: StartPosition): object {
  switch (start.kind) {
    case "offset":
      return { start: "START_OFFSET", offset: start.offset };
    case "time":
      return { start: "START_TIME", offset: start.timeMs };
    default:
      return { start: "START_EARLIEST" };
  }
}
