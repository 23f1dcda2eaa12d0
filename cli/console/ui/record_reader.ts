/**
 * Reads and filters the records of a log or a topic in the browser. It either
 * follows the newest records, or reads forward from a position one page at a time.
 */
import { useEffect, useState } from "preact/hooks";
import {
  type ReadRange,
  readRows,
  type RecordSource,
} from "./record_source.ts";
import { type Filter, FilterRun } from "./row_filter.ts";
import type { Row } from "./rows.ts";
import { errorMessage } from "./format.ts";

/** Maximum number of rows shown while following a log. */
const LIVE_ROWS_MAX = 200;
const PAGE_ROWS = 200;
/**
 * The number of recent records that are searched when following with a filter.
 */
const FILTERED_TAIL_RECORDS = 5_000;
/** Minimum interval between renders. */
const RENDER_INTERVAL_MS = 250;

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
  /** Whether keys and values are decoded before the filter runs. */
  readonly decodes: boolean;
}

/** A summary of the schemas of the records that a read has scanned. */
interface SchemaSummary {
  /** Whether a value seems to name a schema. */
  readonly hasFramedValues: boolean;
  readonly undecodableCount: number;
}

/** The results and the progress of a read. */
export interface ReadProgress {
  readonly rows: readonly Row[];
  /** The number of records read, including those that the filter excluded. */
  readonly scannedCount: number;
  /** The number of records that have matched, of which `rows` may have only some. */
  readonly matchCount: number;
  readonly schemas: SchemaSummary;
  /** The number of offsets that were deleted before the read reached them. */
  readonly deletedCount?: number;
  /** A description of the exceptions that the filter has thrown, if any. */
  readonly filterFailure?: string | undefined;
  readonly state:
    | { readonly kind: "reading" | "live" | "end" | "reconnecting" }
    /** The read has ended at an open transaction. */
    | { readonly kind: "withheld" }
    /** The page is full. Calling `loadMore` continues the read. */
    | { readonly kind: "full"; readonly loadMore: () => void }
    | { readonly kind: "failed"; readonly message: string };
}

const INITIAL_PROGRESS: ReadProgress = {
  rows: [],
  scannedCount: 0,
  matchCount: 0,
  schemas: { hasFramedValues: false, undecodableCount: 0 },
  state: { kind: "reading" },
};

/** Reads a log or a topic, and restarts whenever the source or the query changes. */
export function useRecords(source: RecordSource, query: Query): ReadProgress {
  const [progress, setProgress] = useState(INITIAL_PROGRESS);
  useEffect(() => {
    // The rows of the previous query must not pass for the results of this one.
    setProgress(INITIAL_PROGRESS);
    const controller = new AbortController();
    const { signal } = controller;
    const onProgress = (next: ReadProgress) =>
      signal.aborted || setProgress(next);
    const read = query.start.kind === "newest" ? readNewest : readForward;
    read({ source, query, signal, onProgress }).catch((error) => {
      const state = { kind: "failed", message: errorMessage(error) } as const;
      if (!signal.aborted) setProgress((previous) => ({ ...previous, state }));
    });
    return () => controller.abort();
  }, [source.kind, source.name, query]);
  return progress;
}

interface ReadContext {
  readonly source: RecordSource;
  readonly query: Query;
  readonly signal: AbortSignal;
  readonly onProgress: (next: ReadProgress) => void;
}

async function readNewest(
  { source, query, signal, onProgress }: ReadContext,
): Promise<void> {
  const { filter, decodes } = query;
  const run = new FilterRun(filter);
  let rows: readonly Row[] = [];
  let { scannedCount, matchCount, schemas } = INITIAL_PROGRESS;
  let timer = 0;
  let isCaughtUp = false;
  const publish = (kind: "reading" | "live" | "reconnecting") => {
    clearTimeout(timer);
    timer = 0;
    onProgress({
      rows,
      scannedCount,
      matchCount,
      schemas,
      filterFailure: run.failure,
      state: { kind },
    });
  };
  // The server sends no batch for an empty log, so use a timer to move from
  // "reading" to "live". An empty topic yields an empty batch.
  if (source.kind === "log") {
    timer = setTimeout(
      () => publish(isCaughtUp || scannedCount === 0 ? "live" : "reading"),
      RENDER_INTERVAL_MS,
    );
  }
  const tailCount = filter === undefined
    ? LIVE_ROWS_MAX
    : FILTERED_TAIL_RECORDS;
  const batches = readRows(
    source,
    { start: "START_TAIL", offset: tailCount },
    {
      signal,
      decodes,
      onReconnect: () => publish("reconnecting"),
      onCaughtUp: () => isCaughtUp = true,
      // The log is not empty if its first batch waits for the registry.
      onDecode: () => {
        if (scannedCount > 0) return;
        clearTimeout(timer);
        timer = 0;
      },
    },
  );
  try {
    for await (const batchRows of batches) {
      scannedCount += batchRows.length;
      schemas = addToSummary(schemas, batchRows);
      const matchingRows = batchRows.filter((row) => run.matches(row));
      matchCount += matchingRows.length;
      rows = [...matchingRows.slice(-LIVE_ROWS_MAX).reverse(), ...rows]
        .slice(0, LIVE_ROWS_MAX);
      timer ||= setTimeout(
        () => publish(isCaughtUp ? "live" : "reading"),
        RENDER_INTERVAL_MS,
      );
    }
  } finally {
    // A pending update would replace the error of a failed read.
    clearTimeout(timer);
  }
}

async function readForward(
  { source, query, signal, onProgress }: ReadContext,
): Promise<void> {
  const { filter, start, decodes } = query;
  const run = new FilterRun(filter);
  const rows: Row[] = [];
  let { scannedCount, schemas } = INITIAL_PROGRESS;
  let rowLimit = PAGE_ROWS;
  let lastPublishMs = 0;
  let isWithheld = false;
  let deletedCount = 0;
  const publish = (state: ReadProgress["state"]) => {
    lastPublishMs = performance.now();
    onProgress({
      rows: rows.slice(0, rowLimit),
      scannedCount,
      matchCount: rows.length,
      deletedCount,
      schemas,
      filterFailure: run.failure,
      state,
    });
  };
  const waitForMore = () =>
    new Promise<void>((loadMore) => publish({ kind: "full", loadMore }));
  const batches = readRows(
    source,
    { ...toStartFields(start), atEnd: "AT_END_STOP" },
    {
      signal,
      decodes,
      onReconnect: () => publish({ kind: "reconnecting" }),
      onOmit: (reason, count) => {
        if (reason === "withheld") isWithheld = true;
        else deletedCount += count;
      },
    },
  );
  for await (const batchRows of batches) {
    scannedCount += batchRows.length;
    schemas = addToSummary(schemas, batchRows);
    for (const row of batchRows) {
      if (run.matches(row)) rows.push(row);
    }
    while (rows.length > rowLimit) {
      await waitForMore();
      rowLimit += PAGE_ROWS;
    }
    if (performance.now() - lastPublishMs > RENDER_INTERVAL_MS) {
      publish({ kind: "reading" });
    }
  }
  publish({ kind: isWithheld ? "withheld" : "end" });
}

function addToSummary(
  summary: SchemaSummary,
  rows: readonly Row[],
): SchemaSummary {
  return {
    hasFramedValues: summary.hasFramedValues ||
      rows.some((row) => row.isFramed("value")),
    undecodableCount: summary.undecodableCount +
      rows.filter((row) => row.isUndecodable).length,
  };
}

/** Returns the request fields for the start of a forward read. */
export function toStartFields(start: StartPosition): ReadRange {
  switch (start.kind) {
    case "offset":
      return { start: "START_OFFSET", offset: start.offset };
    case "time":
      return { start: "START_TIME", offset: start.timeMs };
    default:
      return { start: "START_EARLIEST" };
  }
}
