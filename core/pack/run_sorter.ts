/**
 * Buffers runs in the order of their entries, and writes them sorted by log and
 * offset. It copies the records into one buffer and keeps no object per run,
 * because an entry may hold a single small record.
 */
import type { LogId } from "../ids.ts";
import { BufferPool } from "./buffer_pool.ts";
import type { PackWriter } from "./pack_writer.ts";
import { getSourceBytes, type Run } from "./run.ts";

// The columns of a buffered run.
const FROM_OFFSET = 0;
const BASE_OFFSET = 1;
const COUNT = 2;
const APPEND_TIME = 3;
const SEARCH_TIME = 4;
const OVERHEAD = 5;
const START = 6;
const END = 7;
const COLUMN_COUNT = 8;
/** The memory that one buffered run uses in addition to its records. */
const ROW_BYTES = (COLUMN_COUNT + 1) * Float64Array.BYTES_PER_ELEMENT;

/** The buffered runs of one log. */
interface LogRuns {
  /** The positions of the runs in the table of rows. */
  readonly rows: number[];
  sourceBytes: number;
}

/** Sorts runs in a bounded amount of memory, and passes them to a writer. */
export class RunSorter {
  readonly #writer: PackWriter;
  readonly #bytesMax: number;
  readonly #logs = new Map<LogId, LogRuns>();
  readonly #buffers: BufferPool;
  /** Holds the records from its start, and the rows from its end. */
  readonly #buffer: Uint8Array;
  readonly #rows: Float64Array;
  #records: Uint8Array;
  #rowCount = 0;
  #recordBytes = 0;

  /** Creates a sorter that buffers about `bytesMax` bytes. */
  constructor(
    writer: PackWriter,
    bytesMax: number,
    buffers = new BufferPool(),
  ) {
    this.#writer = writer;
    this.#bytesMax = bytesMax;
    this.#buffers = buffers;
    // The row of the last run may exceed `bytesMax`.
    const rowCount = Math.ceil(bytesMax / ROW_BYTES) + 1;
    this.#buffer = buffers.acquire(rowCount * ROW_BYTES);
    this.#records = this.#buffer.subarray(0, bytesMax);
    this.#rows = new Float64Array(this.#buffer.buffer);
  }

  /** Adds runs, and writes the buffer whenever it is full. */
  async add(runs: readonly Run[]): Promise<void> {
    for (const run of runs) {
      const usedBytes = this.#recordBytes + this.#rowCount * ROW_BYTES;
      if (usedBytes + run.records.length > this.#bytesMax) await this.flush();
      this.#append(run);
    }
  }

  #append(run: Run): void {
    const { records } = run;
    // Only a run that exceeds the entire buffer does not fit.
    if (records.length > this.#records.length) {
      this.#records = new Uint8Array(records.length);
    }
    const rows = this.#rows;
    const at = rows.length - ++this.#rowCount * COLUMN_COUNT;
    rows[at + FROM_OFFSET] = run.fromOffset;
    rows[at + BASE_OFFSET] = run.baseOffset;
    rows[at + COUNT] = run.count;
    rows[at + APPEND_TIME] = run.appendTimeMs;
    rows[at + SEARCH_TIME] = run.searchTimeMs;
    rows[at + OVERHEAD] = run.overheadBytes;
    rows[at + START] = this.#recordBytes;
    this.#records.set(records, this.#recordBytes);
    rows[at + END] = this.#recordBytes += records.length;
    let log = this.#logs.get(run.logId);
    if (log === undefined) {
      this.#logs.set(run.logId, log = { rows: [], sourceBytes: 0 });
    }
    log.rows.push(at);
    log.sourceBytes += getSourceBytes(run);
  }

  /** Writes all buffered runs. */
  async flush(): Promise<void> {
    const writer = this.#writer;
    const logIds = Uint32Array.from(this.#logs.keys()).sort();
    const { dedicatedBytes } = writer.limits;
    // Write the small logs first, so that large ones do not divide their pack.
    for (const isLarge of [false, true]) {
      for (const logId of logIds as Iterable<number> as Iterable<LogId>) {
        const log = this.#logs.get(logId)!;
        if (log.sourceBytes >= dedicatedBytes !== isLarge) continue;
        await writer.beginLog(logId, log.sourceBytes);
        await writer.write(this.#listRuns(logId, log));
      }
    }
    await writer.flush();
    this.#logs.clear();
    this.#rowCount = this.#recordBytes = 0;
  }

  /** Writes all buffered runs, and returns the buffer to its pool. */
  async finish(): Promise<void> {
    await this.flush();
    this.#buffers.release(this.#buffer);
  }

  *#listRuns(logId: LogId, log: LogRuns): Generator<Run> {
    const rows = this.#rows;
    // Only carried entries are out of order.
    log.rows.sort((a, b) => rows[a + BASE_OFFSET]! - rows[b + BASE_OFFSET]!);
    for (const at of log.rows) {
      yield {
        logId,
        fromOffset: rows[at + FROM_OFFSET]!,
        baseOffset: rows[at + BASE_OFFSET]!,
        count: rows[at + COUNT]!,
        appendTimeMs: rows[at + APPEND_TIME]!,
        searchTimeMs: rows[at + SEARCH_TIME]!,
        overheadBytes: rows[at + OVERHEAD]!,
        records: this.#records.subarray(rows[at + START], rows[at + END]),
      };
    }
  }
}
