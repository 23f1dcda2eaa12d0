/**
 * Encodes and decodes a block, the unit of compression in a pack. A block holds
 * runs that are sorted by log and offset. The layout before compression is
 * permanent:
 *
 *   run count u32 | table size u32 | table | records of all runs
 *
 *   table row   log | offset | count | append time | search delay |
 *               overhead | size of the records
 *
 * The fields of a row are varints. The log is relative to that of the previous
 * row. The offset is relative to the end of the previous row if that has the
 * same log. The append time is the difference to the previous row: 2n for n,
 * and 2n - 1 for -n. The search delay is added to the append time.
 *
 * The records of a run may be a Kafka batch, which its magic number identifies. The
 * top bit of the run count is then set.
 */
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import { allocateWindow } from "../bytes/bytes.ts";
import { isWholeReleasable, releaseBytes } from "../bytes/releasable_bytes.ts";
import type { LogId } from "../ids.ts";
import { isStoredBatch } from "../log/compressed_batch.ts";
import type { AppendTimeChange } from "../log/read/record_run.ts";
import { MARKER_OVERHEAD_BYTES } from "./abort_marker.ts";
import { isBatch, type Run } from "./run.ts";

const HEADER_BYTES = 8;
/** The bit of the run count that marks a block with Kafka batches. */
const BATCHES_FLAG = 0x8000_0000;
/** The number of fields in a row of the table, and its minimum size. */
const ROW_FIELDS = 7;

/** Collects the runs of one block. */
export class BlockBuilder {
  readonly #table = new ByteWriter();
  readonly #records: Uint8Array[] = [];
  #recordBytes = 0;
  #flags = 0;
  #previous: Run | undefined;

  /** The uncompressed size of the block. */
  get sizeBytes(): number {
    return HEADER_BYTES + this.#table.length + this.#recordBytes;
  }

  /**
   * Adds a run, which must sort after the previous one. Its records must stay
   * unchanged until `finish` is called.
   */
  add(run: Run): void {
    const table = this.#table;
    const previous = this.#previous;
    const previousEnd = previous?.logId === run.logId
      ? previous.baseOffset + previous.count
      : 0;
    const deltaMs = run.appendTimeMs - (previous?.appendTimeMs ?? 0);
    table.varint(run.logId - (previous?.logId ?? 0));
    table.varint(run.baseOffset - previousEnd);
    table.varint(run.count);
    table.varint(deltaMs < 0 ? -2 * deltaMs - 1 : 2 * deltaMs);
    table.varint(run.searchTimeMs - run.appendTimeMs);
    table.varint(run.overheadBytes);
    table.varint(run.records.length);
    this.#records.push(run.records);
    this.#recordBytes += run.records.length;
    if (isBatch(run)) this.#flags = BATCHES_FLAG;
    this.#previous = run;
  }

  /** Returns the uncompressed block. */
  finish(): Uint8Array {
    const { bytes, view } = allocateWindow(this.sizeBytes);
    view.setUint32(0, this.#flags + this.#records.length);
    view.setUint32(4, this.#table.length);
    bytes.set(this.#table.finish(), HEADER_BYTES);
    let position = HEADER_BYTES + this.#table.length;
    for (const records of this.#records) {
      bytes.set(records, position);
      position += records.length;
    }
    return bytes;
  }
}

// The columns of a decoded row.
const LOG_ID = 0;
const BASE_OFFSET = 1;
const COUNT = 2;
const APPEND_TIME = 3;
const SEARCH_TIME = 4;
const OVERHEAD = 5;
const END_POSITION = 6;

/**
 * Adjacent runs of records as one, which a read copies at once. The fields that only
 * describe a single run are those of the first.
 */
export interface JoinedRun extends Run {
  /** The start and the append time of each run after the first. */
  readonly laterRuns?: readonly AppendTimeChange[];
}

/** The room that remains in a read. Runs are joined only if they fit entirely. */
export interface ReadRoom {
  readonly endOffset: number;
  readonly freeBytes: number;
  readonly freeRunCount: number;
}

/** Runs in memory, sorted by log and offset. */
export interface RunTable {
  /** The memory that the runs occupy. */
  readonly sizeBytes: number;
  /**
   * Returns the runs of a log that end after `fromOffset`, in order. With `room`,
   * which it consults before each run, it may join those that start from there on.
   */
  runs(logId: LogId, fromOffset: number, room?: ReadRoom): Iterable<JoinedRun>;
  /** Frees the records without a garbage collection. No run may be used afterwards. */
  release(): void;
}

/** A decoded block. */
export class Block implements RunTable {
  readonly sizeBytes: number;
  readonly runCount: number;
  readonly #records: Uint8Array;
  readonly #rows: Float64Array;

  /** Decodes an uncompressed block. Throws `corrupt` if it is malformed. */
  constructor(bytes: Uint8Array) {
    const reader = new ByteReader(bytes, "a block of a pack");
    this.runCount = reader.u32() & ~BATCHES_FLAG;
    const table = reader.raw(reader.u32());
    if (this.runCount * ROW_FIELDS > table.length) {
      reader.fail("its table is too short");
    }
    this.#records = reader.rest();
    this.#rows = decodeTable(table, this.runCount);
    if ((this.#rows.at(-1) ?? 0) !== this.#records.length) {
      reader.fail("its table does not match its records");
    }
    this.sizeBytes = this.#rows.byteLength +
      (isWholeReleasable(bytes)
        ? bytes.buffer.byteLength
        : this.#records.length);
  }

  release(): void {
    releaseBytes(this.#records);
  }

  *runs(
    logId: LogId,
    fromOffset: number,
    room?: ReadRoom,
  ): Generator<JoinedRun> {
    let n = this.#findRun(logId, fromOffset);
    while (this.#rows[n * ROW_FIELDS + LOG_ID] === logId) {
      const first = this.getRun(n);
      const run: JoinedRun = room && first.baseOffset >= fromOffset
        ? this.#join(first, n, room)
        : first;
      n += 1 + (run.laterRuns?.length ?? 0);
      yield run;
    }
  }

  /** Extends the run with number `n` by those that continue it without a gap. */
  #join(first: Run, n: number, room: ReadRoom): JoinedRun {
    const rows = this.#rows;
    const { logId, baseOffset } = first;
    const { endOffset, freeBytes, freeRunCount } = room;
    let end = rows[n * ROW_FIELDS + END_POSITION]!;
    const start = end - first.records.length;
    if (!this.#holdsRecords(n, start)) return first;
    const laterRuns: AppendTimeChange[] = [];
    let { count } = first;
    for (let next = n + 1; next < n + freeRunCount; next++) {
      const at = next * ROW_FIELDS;
      const continues = rows[at + LOG_ID] === logId &&
        rows[at + BASE_OFFSET] === baseOffset + count;
      if (!continues || !this.#holdsRecords(next, end)) break;
      const fits = baseOffset + count + rows[at + COUNT]! <= endOffset &&
        rows[at + END_POSITION]! - start <= freeBytes;
      if (!fits) break;
      laterRuns.push({ first: count, appendTimeMs: rows[at + APPEND_TIME]! });
      count += rows[at + COUNT]!;
      end = rows[at + END_POSITION]!;
    }
    if (laterRuns.length === 0) return first;
    const records = this.#records.subarray(start, end);
    return { ...first, count, records, laterRuns };
  }

  /** Reports whether the run with number `n` is neither a batch nor an abort marker. */
  #holdsRecords(n: number, position: number): boolean {
    return this.#rows[n * ROW_FIELDS + OVERHEAD] !== MARKER_OVERHEAD_BYTES &&
      !isStoredBatch(this.#records, position);
  }

  /** Returns the run with a number below `runCount`. */
  getRun(n: number): Run {
    const rows = this.#rows;
    const at = n * ROW_FIELDS;
    const start = at === 0 ? 0 : rows[at - ROW_FIELDS + END_POSITION]!;
    const baseOffset = rows[at + BASE_OFFSET]!;
    return {
      logId: rows[at + LOG_ID] as LogId,
      fromOffset: baseOffset,
      baseOffset,
      count: rows[at + COUNT]!,
      appendTimeMs: rows[at + APPEND_TIME]!,
      searchTimeMs: rows[at + SEARCH_TIME]!,
      overheadBytes: rows[at + OVERHEAD]!,
      records: this.#records.subarray(start, rows[at + END_POSITION]),
    };
  }

  /** Returns the number of runs that sort entirely before a record. */
  #findRun(logId: LogId, offset: number): number {
    const rows = this.#rows;
    let [low, high] = [0, this.runCount];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const at = middle * ROW_FIELDS;
      const isBefore = rows[at + LOG_ID] === logId
        ? rows[at + BASE_OFFSET]! + rows[at + COUNT]! <= offset
        : rows[at + LOG_ID]! < logId;
      if (isBefore) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function decodeTable(table: Uint8Array, runCount: number): Float64Array {
  const reader = new ByteReader(table, "the table of a block");
  const rows = new Float64Array(runCount * ROW_FIELDS);
  let [logId, endOffset, timeMs, position] = [0, 0, 0, 0];
  for (let at = 0; at < rows.length; at += ROW_FIELDS) {
    const logDelta = reader.varint();
    const baseOffset = reader.varint() + (logDelta === 0 ? endOffset : 0);
    const count = reader.varint();
    const timeCode = reader.varint();
    logId += logDelta;
    endOffset = baseOffset + count;
    timeMs += timeCode % 2 === 0 ? timeCode / 2 : -(timeCode + 1) / 2;
    rows[at + LOG_ID] = logId;
    rows[at + BASE_OFFSET] = baseOffset;
    rows[at + COUNT] = count;
    rows[at + APPEND_TIME] = timeMs;
    rows[at + SEARCH_TIME] = timeMs + reader.varint();
    rows[at + OVERHEAD] = reader.varint();
    rows[at + END_POSITION] = position += reader.varint();
  }
  reader.end();
  return rows;
}
