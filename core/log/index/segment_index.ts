/**
 * The sparse index of a segment, in memory. It stores the positions of selected
 * entries, called samples, so that a search can start near its target. This
 * module builds the index and converts it to and from the body of an index file
 * (index_format.ts). The searches are in index_search.ts.
 */
import {
  allocateWindow,
  type ByteWindow,
  readU64,
  writeU64,
} from "../../bytes/bytes.ts";
import { type LogId, type LogIndex, NO_LOG } from "../../ids.ts";
import { INDEX_INTERVAL_BYTES } from "../../limits.ts";
import { type EntryHeader, getEntrySourceBytes } from "../entry.ts";
import {
  FILE_HEADER_BYTES,
  INDEX_MAGIC,
  type IndexBody,
  LOG_ROW_BYTES,
  RUN_ROW_BYTES,
  RUNS_HEADER_BYTES,
  SAMPLE_BYTES,
  sealBody,
  type SegmentIdentity,
} from "./index_format.ts";
import {
  countUpTo,
  INDEX_COLUMN,
  IndexSearch,
  type IndexTables,
  NO_RUNS,
  POSITION_COLUMN,
  RUN_BYTES_BEFORE_COLUMN,
  RUN_INDEX_COLUMN,
  RUN_OFFSET_COLUMN,
  RUN_POSITION_COLUMN,
  type RunTable,
  type RunTables,
  type Table,
  TIME_COLUMN,
} from "./index_search.ts";

const COLUMN_COUNT = 3;

/** Samples one entry per `INDEX_INTERVAL_BYTES` of a segment. */
export class SegmentIndex implements IndexTables {
  /** Searches this index. */
  readonly search: IndexSearch = new IndexSearch((lookup) => lookup(this));
  #columns = new Float64Array(COLUMN_COUNT * 16);
  #count = 0;
  #samplePositionMin = 0;
  #runs: LogRuns = new LogRuns();

  /** The locations of each log's records. */
  get runs(): LogRuns {
    return this.#runs;
  }

  /** The entry samples. The table is valid until the index changes. */
  get samples(): Table {
    return {
      count: this.#count,
      get: (row, column) => this.#columns[row * COLUMN_COUNT + column]!,
    };
  }

  /** The total number of entry samples and run samples. */
  get sampleCount(): number {
    return this.#count + this.#runs.count;
  }

  /** Indexes the next entry of the segment. */
  addEntry(
    header: EntryHeader,
    position: number,
    timeMaxBeforeMs: number,
  ): void {
    const isSampleDue = position >= this.#samplePositionMin;
    if (isSampleDue) this.#runs.endRun();
    this.#runs.addEntry(header, position);
    if (!isSampleDue) return;
    this.#addSample(header.index, timeMaxBeforeMs, position);
    this.#samplePositionMin = position + INDEX_INTERVAL_BYTES;
  }

  /** Removes the samples at or after `index`. */
  truncateFrom(index: LogIndex): void {
    this.#runs.truncateFrom(index);
    this.#count = countUpTo(this.samples, {
      column: INDEX_COLUMN,
      value: index - 1,
    });
    const last = this.search.floorByIndex(index);
    this.#samplePositionMin = last === undefined
      ? 0
      : last.position + INDEX_INTERVAL_BYTES;
  }

  /** Returns the body of the index file. */
  encode(identity: SegmentIdentity): IndexBody {
    const runsAt = FILE_HEADER_BYTES + this.#count * SAMPLE_BYTES;
    const window = allocateWindow(runsAt + this.#runs.sizeBytes);
    const { view } = window;
    view.setUint32(0, INDEX_MAGIC);
    view.setUint32(8, identity.salt);
    view.setUint32(12, this.#count);
    writeU64(view, 16, identity.segmentSizeBytes);
    for (let i = 0; i < this.#count; i++) {
      const at = FILE_HEADER_BYTES + i * SAMPLE_BYTES;
      writeU64(view, at, this.#columns[i * COLUMN_COUNT + INDEX_COLUMN]!);
      writeU64(view, at + 8, this.#columns[i * COLUMN_COUNT + TIME_COLUMN]!);
      view.setUint32(
        at + 16,
        this.#columns[i * COLUMN_COUNT + POSITION_COLUMN]!,
      );
    }
    this.#runs.encode(window, runsAt);
    return sealBody(window);
  }

  /** Decodes the body of an index file. */
  static decode(body: IndexBody): SegmentIndex {
    const { view } = body;
    const index = new SegmentIndex();
    const runsAt = FILE_HEADER_BYTES + view.getUint32(12) * SAMPLE_BYTES;
    for (let at = FILE_HEADER_BYTES; at < runsAt; at += SAMPLE_BYTES) {
      index.#addSample(
        readU64(view, at),
        readU64(view, at + 8),
        view.getUint32(at + 16),
      );
    }
    if (body.hasSizes) index.#runs = LogRuns.decode(body, runsAt);
    else {
      index.#runs = LogRuns.decode(body, runsAt, "without_sizes");
      index.#runs.estimateSizes(readU64(view, 16));
    }
    return index;
  }

  #addSample(index: number, timeMs: number, position: number): void {
    const at = this.#count * COLUMN_COUNT;
    if (at === this.#columns.length) {
      const grown = new Float64Array(at * 2);
      grown.set(this.#columns);
      this.#columns = grown;
    }
    this.#columns[at + INDEX_COLUMN] = index;
    this.#columns[at + TIME_COLUMN] = timeMs;
    this.#columns[at + POSITION_COLUMN] = position;
    this.#count += 1;
  }
}

/**
 * The layout of the array that `LogRuns` keeps for each log: its end offset,
 * its size in this segment, and then `RUN_COLUMN_COUNT` numbers per sample.
 */
const END_OFFSET_SLOT = 0;
const SIZE_SLOT = 1;
const FIRST_SAMPLE_SLOT = 2;
const RUN_COLUMN_COUNT = 4;

/** Whether encoded runs include sizes. Index files before version 5 do not. */
export type RunsVersion = "with_sizes" | "without_sizes";

/** The run samples of each log in one segment. See `RunSearch`. */
export class LogRuns implements RunTables {
  /**
   * The end offset, size and samples of each log, as one flat array per log.
   */
  readonly #logs = new Map<LogId, number[]>();
  #count = 0;
  #lastLogId = NO_LOG;
  /** The offset after the last record of the last entry. */
  #lastEndOffset = 0;
  #areEndOffsetsKnown = true;

  /** The number of samples across all logs. */
  get count(): number {
    return this.#count;
  }

  /**
   * Makes the next entry start a new run. `SegmentIndex` calls this whenever it
   * takes a sample, and truncates only at samples. A truncation therefore never
   * splits a run, which keeps log sizes exact after a truncation.
   */
  endRun(): void {
    this.#lastLogId = NO_LOG;
  }

  /** Indexes the next entry of the segment. */
  addEntry(header: EntryHeader, position: number): void {
    const { logId, baseOffset, index } = header;
    if (logId === NO_LOG) return;
    const sourceBytes = getEntrySourceBytes(header);
    const end = baseOffset + header.recordCount;
    const continuesRun = logId === this.#lastLogId &&
      baseOffset === this.#lastEndOffset;
    this.#lastLogId = logId;
    this.#lastEndOffset = end;
    const samples = this.#logs.get(logId);
    const bytesBefore = samples?.[SIZE_SLOT] ?? 0;
    if (samples !== undefined) {
      samples[END_OFFSET_SLOT] = Math.max(samples[END_OFFSET_SLOT]!, end);
      samples[SIZE_SLOT] = bytesBefore + sourceBytes;
    }
    if (continuesRun) return;
    // An array literal has no spare capacity. That saves memory when there are
    // many logs, most of which have a single sample.
    if (samples === undefined) {
      const sample = [baseOffset, index, position, 0];
      this.#logs.set(logId, [end, sourceBytes, ...sample]);
    } else samples.push(baseOffset, index, position, bytesBefore);
    this.#count += 1;
  }

  get endOffsets(): ReadonlyMap<LogId, number> | undefined {
    if (!this.#areEndOffsetsKnown) return undefined;
    return new Map(
      [...this.#logs].map((
        [logId, samples],
      ) => [logId, samples[END_OFFSET_SLOT]!]),
    );
  }

  /**
   * Copies the end offsets from an older index of the same segment. Call it if
   * damage has made this index incomplete. Without an older index, they become
   * unknown.
   */
  inheritEndOffsets(endOffsets: ReadonlyMap<LogId, number> | undefined): void {
    this.#areEndOffsetsKnown = endOffsets !== undefined;
    for (const [logId, end] of endOffsets ?? []) {
      const samples = this.#logs.get(logId);
      if (samples === undefined) this.#logs.set(logId, [end, 0]);
      else samples[END_OFFSET_SLOT] = end;
    }
  }

  get sourceBytes(): number {
    return this.#logs.values().reduce(
      (sum, samples) => sum + samples[SIZE_SLOT]!,
      0,
    );
  }

  get logCount(): number {
    return this.#logs.size;
  }

  getTable(logId: LogId): RunTable {
    const samples = this.#logs.get(logId);
    if (samples === undefined) return NO_RUNS;
    return {
      count: countSamples(samples),
      endOffset: samples[END_OFFSET_SLOT]!,
      sizeBytes: samples[SIZE_SLOT]!,
      get: (row, column) =>
        samples[FIRST_SAMPLE_SLOT + row * RUN_COLUMN_COUNT + column]!,
    };
  }

  /** Removes the samples at or after `index`. */
  truncateFrom(index: LogIndex): void {
    for (const [logId, samples] of this.#logs) {
      const table = this.getTable(logId);
      const keptCount = countUpTo(table, {
        column: RUN_INDEX_COLUMN,
        value: index - 1,
      });
      if (keptCount < table.count) {
        samples[SIZE_SLOT] = table.get(keptCount, RUN_BYTES_BEFORE_COLUMN);
      }
      this.#count -= countSamples(samples) - keptCount;
      samples.length = FIRST_SAMPLE_SLOT + keptCount * RUN_COLUMN_COUNT;
      if (keptCount === 0) this.#logs.delete(logId);
    }
    // A remaining log's last entry may lie between samples, so its end offset
    // is no longer known.
    this.#areEndOffsetsKnown &&= this.#logs.size === 0;
    this.#lastLogId = NO_LOG;
  }

  /** The encoded size. */
  get sizeBytes(): number {
    return RUNS_HEADER_BYTES + this.#logs.size * LOG_ROW_BYTES +
      this.#count * RUN_ROW_BYTES;
  }

  /** Encodes the runs into the `sizeBytes` bytes at `at`. */
  encode({ view }: ByteWindow, at: number): void {
    const logs = [...this.#logs].sort(([a], [b]) => a - b);
    view.setUint32(at, logs.length);
    view.setUint32(at + 4, this.#areEndOffsetsKnown ? 1 : 0);
    let writeAt = at + RUNS_HEADER_BYTES;
    for (const [logId, samples] of logs) {
      view.setUint32(writeAt, logId);
      view.setUint32(writeAt + 4, countSamples(samples));
      writeU64(view, writeAt + 8, samples[END_OFFSET_SLOT]!);
      view.setUint32(writeAt + 16, samples[SIZE_SLOT]!);
      writeAt += LOG_ROW_BYTES;
    }
    for (const [, samples] of logs) {
      for (
        let i = FIRST_SAMPLE_SLOT;
        i < samples.length;
        i += RUN_COLUMN_COUNT
      ) {
        writeU64(view, writeAt, samples[i + RUN_OFFSET_COLUMN]!);
        writeU64(view, writeAt + 8, samples[i + RUN_INDEX_COLUMN]!);
        view.setUint32(writeAt + 16, samples[i + RUN_POSITION_COLUMN]!);
        view.setUint32(writeAt + 20, samples[i + RUN_BYTES_BEFORE_COLUMN]!);
        writeAt += RUN_ROW_BYTES;
      }
    }
  }

  /** Decodes the runs at `at`. The caller must have verified the checksum. */
  static decode(
    { view }: ByteWindow,
    at: number,
    version: RunsVersion = "with_sizes",
  ): LogRuns {
    const runs = new LogRuns();
    const hasSizes = version === "with_sizes";
    const logBytes = hasSizes ? LOG_ROW_BYTES : LOG_ROW_BYTES - 4;
    const logCount = view.getUint32(at);
    runs.#areEndOffsetsKnown = view.getUint32(at + 4) === 1;
    let logAt = at + RUNS_HEADER_BYTES;
    let runAt = logAt + logCount * logBytes;
    for (let i = 0; i < logCount; i++, logAt += logBytes) {
      const size = hasSizes ? view.getUint32(logAt + 16) : 0;
      const samples: number[] = [readU64(view, logAt + 8), size];
      for (
        let remaining = view.getUint32(logAt + 4);
        remaining > 0;
        remaining--
      ) {
        const offset = readU64(view, runAt);
        const index = readU64(view, runAt + 8);
        const bytesBefore = hasSizes ? view.getUint32(runAt + 20) : 0;
        samples.push(offset, index, view.getUint32(runAt + 16), bytesBefore);
        runAt += hasSizes ? RUN_ROW_BYTES : RUN_ROW_BYTES - 4;
      }
      runs.#logs.set(view.getUint32(logAt) as LogId, samples);
      runs.#count += countSamples(samples);
    }
    return runs;
  }

  /**
   * Estimates log sizes for an index file that lacks them. All bytes from one
   * sample to the next, including entries without records, are attributed to
   * the first sample's log.
   */
  estimateSizes(segmentSizeBytes: number): void {
    const positions = new Uint32Array(this.#count);
    let count = 0;
    for (const samples of this.#logs.values()) {
      for (
        let at = FIRST_SAMPLE_SLOT;
        at < samples.length;
        at += RUN_COLUMN_COUNT
      ) {
        positions[count++] = samples[at + RUN_POSITION_COLUMN]!;
      }
    }
    positions.sort();
    const table: Table = { count, get: (row) => positions[row]! };
    for (const samples of this.#logs.values()) {
      for (
        let at = FIRST_SAMPLE_SLOT;
        at < samples.length;
        at += RUN_COLUMN_COUNT
      ) {
        const position = samples[at + RUN_POSITION_COLUMN]!;
        const next = countUpTo(table, { column: 0, value: position });
        samples[at + RUN_BYTES_BEFORE_COLUMN] = samples[SIZE_SLOT]!;
        samples[SIZE_SLOT]! += (positions[next] ?? segmentSizeBytes) - position;
      }
    }
  }
}

function countSamples(samples: readonly number[]): number {
  return (samples.length - FIRST_SAMPLE_SLOT) / RUN_COLUMN_COUNT;
}
