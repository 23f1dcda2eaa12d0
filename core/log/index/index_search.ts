/**
 * Searches a segment's sparse index, which lists the positions of selected
 * entries, called samples. Entry samples are taken at regular intervals, and
 * run samples wherever a run of consecutive entries of one log starts. The
 * searches are binary searches over tables, which are either in memory
 * (segment_index.ts) or read in place from an index file (index_file.ts).
 */
import type { LogId, LogIndex, Offset } from "../../ids.ts";

/** The columns of an entry sample, in the order used in memory and on disk. */
export const INDEX_COLUMN = 0;
export const TIME_COLUMN = 1;
export const POSITION_COLUMN = 2;

/** The columns of a run sample, in the order used in memory and on disk. */
export const RUN_OFFSET_COLUMN = 0;
export const RUN_INDEX_COLUMN = 1;
export const RUN_POSITION_COLUMN = 2;
/** The column with the size of the log's earlier entries in this segment. */
export const RUN_BYTES_BEFORE_COLUMN = 3;

/** A table of numbers with one row per sample, in entry order. */
export interface Table {
  readonly count: number;
  get(row: number, column: number): number;
}

/** The run samples of one log in one segment. */
export interface RunTable extends Table {
  /** The offset after the log's last record. */
  readonly endOffset: number;
  /** The size of the log's intact entries. */
  readonly sizeBytes: number;
}

/** The run samples of a log that has no records in a segment. */
export const NO_RUNS: RunTable = {
  count: 0,
  endOffset: 0,
  sizeBytes: 0,
  get: () => 0,
};

/** The run samples of all logs in one segment. */
export interface RunTables {
  /** The number of logs with records in the segment. */
  readonly logCount: number;
  /** The number of samples across all logs. */
  readonly count: number;
  /** The size of the entries of all logs, with their records decoded. */
  readonly sourceBytes: number;
  /**
   * The end offset of each log with records in the segment, including damaged
   * records, or undefined if the end offsets are unknown.
   */
  readonly endOffsets: ReadonlyMap<LogId, number> | undefined;
  /** Returns the samples of one log. */
  getTable(logId: LogId): RunTable;
}

/** The content of a segment's index. */
export interface IndexTables {
  readonly samples: Table;
  readonly runs: RunTables;
}

/**
 * A function that runs `lookup` on an index and returns its result. If the
 * index turns out to be damaged, it runs `lookup` again on a rebuilt one.
 */
export type IndexAccess = <T>(lookup: (tables: IndexTables) => T) => T;

/** The location of one sampled entry. */
export interface IndexSample {
  readonly index: LogIndex;
  /** The latest append time of the segment's earlier entries. */
  readonly timeMaxBeforeMs: number;
  readonly position: number;
}

/** The first entry of a run, with the offset of its first record. */
export interface RunSample {
  readonly offset: Offset;
  readonly index: LogIndex;
  readonly position: number;
  /** The size of the log's earlier entries in the segment. */
  readonly bytesBefore: number;
}

/** The location of a run, or of its part from one sample to the next. */
export interface RunExtent {
  readonly position: number;
  /** The size of its entries, with their records decoded. */
  readonly sizeBytes: number;
}

/**
 * A range of Raft indexes, from `fromIndex` up to but excluding `limitIndex`.
 */
export interface IndexRange {
  readonly fromIndex?: number | undefined;
  readonly limitIndex?: number | undefined;
}

/** A range of positions in a list, from `low` up to but excluding `high`. */
export interface RowRange {
  readonly low: number;
  readonly high: number;
}

/** Finds the entry samples of one segment by Raft index or append time. */
export class IndexSearch {
  /** Finds the records of each log. */
  readonly runs: RunSearch;
  readonly #access: IndexAccess;

  constructor(access: IndexAccess) {
    this.#access = access;
    this.runs = new RunSearch(access);
  }

  /** Returns the last sample at or before `index`, if any. */
  floorByIndex(index: LogIndex): IndexSample | undefined {
    return this.#floor(INDEX_COLUMN, index);
  }

  /**
   * Returns the last sample whose earlier entries were all appended before
   * `timeMs`.
   */
  floorByTime(timeMs: number): IndexSample | undefined {
    return this.#floor(TIME_COLUMN, timeMs - 1);
  }

  #floor(column: number, value: number): IndexSample | undefined {
    return this.#access(({ samples }) => {
      const row = countUpTo(samples, { column, value }) - 1;
      return row < 0 ? undefined : {
        index: samples.get(row, INDEX_COLUMN) as LogIndex,
        timeMaxBeforeMs: samples.get(row, TIME_COLUMN),
        position: samples.get(row, POSITION_COLUMN),
      };
    });
  }
}

/**
 * Finds each log's records in one segment. A run is a sequence of consecutive
 * entries of one log. Each run has a sample, and a long run has one per index
 * interval, so a reader can skip other logs' entries without reading them.
 */
export class RunSearch {
  readonly #access: IndexAccess;

  constructor(access: IndexAccess) {
    this.#access = access;
  }

  /** The number of logs with records in the segment. */
  get logCount(): number {
    return this.#access(({ runs }) => runs.logCount);
  }

  /** The end offset of each log. See `RunTables.endOffsets`. */
  get endOffsets(): ReadonlyMap<LogId, number> | undefined {
    return this.#access(({ runs }) => runs.endOffsets);
  }

  /**
   * Returns the offset after a log's last record in the segment, or 0 if it has
   * none.
   */
  getEndOffset(logId: LogId): number {
    return this.#search(logId, (table) => table.endOffset);
  }

  /** Returns the size of a log's intact entries in the segment. */
  getLogBytes(logId: LogId): number {
    return this.#search(logId, (table) => table.sizeBytes);
  }

  /**
   * Returns a log's first sample in `range`. That is the last sample at or
   * before `range.fromIndex`, if any, because its run may extend into the
   * range.
   */
  first(logId: LogId, range: IndexRange = {}): RunSample | undefined {
    return this.#search(logId, (table) => {
      const { low, high } = findRows(table, range);
      return low < high ? getRunSample(table, low) : undefined;
    });
  }

  /** Returns a log's last sample at or before `offset`. */
  floor(
    logId: LogId,
    offset: Offset,
    range: IndexRange = {},
  ): RunSample | undefined {
    const bound = { column: RUN_OFFSET_COLUMN, value: offset };
    return this.#search(logId, (table) => findFloor(table, bound, range));
  }

  /**
   * Returns a log's last sample that has at most `bytesBefore` bytes before it.
   */
  floorBySize(
    logId: LogId,
    bytesBefore: number,
    range: IndexRange = {},
  ): RunSample | undefined {
    const bound = { column: RUN_BYTES_BEFORE_COLUMN, value: bytesBefore };
    return this.#search(logId, (table) => findFloor(table, bound, range));
  }

  /** Returns a log's first sample after a file position. */
  firstAfter(logId: LogId, position: number): RunSample | undefined {
    const bound = { column: RUN_POSITION_COLUMN, value: position };
    return this.#search(
      logId,
      (table) => getRunSample(table, countUpTo(table, bound)),
    );
  }

  /**
   * Returns a log's runs that start at or after a file position, up to the first one that
   * `accepts` rejects.
   */
  listFrom(
    logId: LogId,
    position: number,
    accepts: (next: RunExtent, listed: readonly RunExtent[]) => boolean,
  ): RunExtent[] {
    const bound = { column: RUN_POSITION_COLUMN, value: position - 1 };
    return this.#search(logId, (table) => {
      const getBytesBefore = (row: number): number =>
        row < table.count
          ? table.get(row, RUN_BYTES_BEFORE_COLUMN)
          : table.sizeBytes;
      const listed: RunExtent[] = [];
      for (let row = countUpTo(table, bound); row < table.count; row++) {
        const next = {
          position: table.get(row, RUN_POSITION_COLUMN),
          sizeBytes: getBytesBefore(row + 1) - getBytesBefore(row),
        };
        if (!accepts(next, listed)) break;
        listed.push(next);
      }
      return listed;
    });
  }

  /**
   * Returns the position of a log's last sample at or before `position`, or 0
   * if there is none.
   */
  floorPosition(logId: LogId, position: number): number {
    const bound = { column: RUN_POSITION_COLUMN, value: position };
    return this.#search(
      logId,
      (table) => findFloor(table, bound, {})?.position ?? 0,
    );
  }

  #search<T>(logId: LogId, lookup: (table: RunTable) => T): T {
    return this.#access(({ runs }) => lookup(runs.getTable(logId)));
  }
}

/** An inclusive upper bound on one column. */
interface Bound {
  readonly column: number;
  readonly value: number;
}

/**
 * Returns the number of the first row in `rows` that exceeds a bound, or
 * `rows.high` if there is none. The column must be sorted within `rows`.
 */
export function countUpTo(
  table: Table,
  { column, value }: Bound,
  rows: RowRange = { low: 0, high: table.count },
): number {
  let { low, high } = rows;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (table.get(middle, column) <= value) low = middle + 1;
    else high = middle;
  }
  return low;
}

function findFloor(
  table: RunTable,
  bound: Bound,
  range: IndexRange,
): RunSample | undefined {
  const rows = findRows(table, range);
  const count = countUpTo(table, bound, rows);
  return count > rows.low ? getRunSample(table, count - 1) : undefined;
}

/**
 * Returns the samples of a log that cover an index range. Their offsets ascend,
 * except possibly for the first.
 */
function findRows(
  table: RunTable,
  { fromIndex = 0, limitIndex = Infinity }: IndexRange,
): RowRange {
  const column = RUN_INDEX_COLUMN;
  const countUpToStart = fromIndex === 0
    ? 0
    : countUpTo(table, { column, value: fromIndex });
  const high = limitIndex === Infinity
    ? table.count
    : countUpTo(table, { column, value: limitIndex - 1 });
  return { low: Math.max(0, countUpToStart - 1), high };
}

function getRunSample(table: RunTable, row: number): RunSample | undefined {
  if (row >= table.count) return undefined;
  return {
    offset: table.get(row, RUN_OFFSET_COLUMN) as Offset,
    index: table.get(row, RUN_INDEX_COLUMN) as LogIndex,
    position: table.get(row, RUN_POSITION_COLUMN),
    bytesBefore: table.get(row, RUN_BYTES_BEFORE_COLUMN),
  };
}
