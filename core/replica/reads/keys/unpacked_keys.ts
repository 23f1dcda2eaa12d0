/**
 * Indexes the keys of the committed records that are not in packs yet. All logs share
 * a list of tables. The newest is in memory, and full ones move to the directory
 * "keys". The index holds hashes: the caller must compare the whole key.
 *
 * Invariants:
 * 1. At most two tables, of up to 14 MiB each, are in memory. While neither can be
 *    written, the index does not grow.
 * 2. A file of an earlier process is used only if this node has applied the entry
 *    that it names. By Raft's log matching, it then describes the same records.
 * 3. A failure of a file loses only its table, which is built again.
 * 4. The index holds only committed records, so a truncation never affects it.
 */
import { type Cold, isCold, waitForRead } from "../../../cold_read.ts";
import type { Disk, Random } from "../../../env.ts";
import { isProglogError, ProglogError } from "../../../errors.ts";
import { type LogId, offset } from "../../../ids.ts";
import type { CommittedReadRequest } from "../../../log/read/record_run.ts";
import { RecordCursor } from "../../../log/record/record_walk.ts";
import type { KeySlice } from "../../../pack/key_table.ts";
import type { OffsetRange, Pause } from "../../../pack/run.ts";
import { stoppingError } from "../../errors.ts";
import { type AppliedEntry, FileTable, writeTable } from "./file_table.ts";
import {
  type IndexTable,
  MemoryTable,
  type TableLimits,
} from "./memory_table.ts";

/** The name of the directory, relative to that of the replica. */
const DIRECTORY_NAME = "keys";
const FILE_NAME_PATTERN = /^\d{12}\.table$/;
const MEMORY_TABLES_MAX = 2;
/** The free space that writing a table requires, which is ten times its size. */
const FREE_BYTES_PER_ROW = 128;
/** The size of the records that are indexed or scanned between two pauses. */
export const BATCH_BYTES = 256 * 1024;

/** Consecutive records, encoded in `buffer` from `recordsStart` to its end. */
export interface ScannedBatch {
  readonly baseOffset: number;
  readonly count: number;
  /** The append time of the first record. */
  readonly appendTimeMs: number;
  readonly buffer: Uint8Array<ArrayBuffer>;
  readonly recordsStart: number;
}

/** A log whose records can be indexed. */
export interface IndexedLog {
  readonly id: LogId;
  readonly stableOffset: number;
  read(request: CommittedReadRequest): ScannedBatch | undefined | Cold;
}

/** The state of the replica that the index describes. Its values are always current. */
export interface IndexedState {
  readonly applied: AppliedEntry;
  /** The first entry of the Raft log. */
  readonly firstIndex: number;
  /** The last entry that restored a backup, which reuses log IDs and offsets. */
  readonly resetIndex: number;
  /** The last entry that requested an erasure, or 0. */
  readonly erasureIndex: number;
  /** Resolves to the term of an entry, or undefined if the Raft log lacks it. */
  findTerm(index: number): Promise<number | undefined>;
  /** Returns the first live offset after a log's packs, or Infinity if it is deleted. */
  getUnpackedOffset(logId: LogId): number;
}

/** The dependencies of `UnpackedKeys`. */
export interface UnpackedKeysParts {
  readonly disk: Disk;
  /** The directory of the replica. */
  readonly directory: string;
  readonly random: Random;
  readonly limits: TableLimits;
  readonly state: IndexedState;
  /** Paces the work on files, for which lookups may be waiting. */
  readonly pause: Pause;
  /** Reports a failure of a file. It is not called again until a table is written. */
  readonly warn: (error: ProglogError) => void;
}

/** The offsets of a log that one table covers. */
export interface IndexedRange {
  readonly logId: LogId;
  readonly table: IndexTable;
  readonly range: OffsetRange;
}

/** The key index of a replica. It does no I/O until it is first used. */
export class UnpackedKeys {
  readonly #parts: UnpackedKeysParts;
  readonly #directory: string;
  /** The tables, oldest first. */
  #tables: IndexTable[] = [];
  /** The tables whose files are yet to be removed. */
  readonly #discarded = new Set<FileTable>();
  /** The `resetIndex` that the tables reflect. */
  #resetIndex: number;
  #nextFileNumber = 0;
  #loading: Promise<void> | undefined;
  #writing: Promise<boolean> | undefined;
  #hasUnsyncedRemovals = false;
  #hasWarned = false;
  #isClosed = false;

  constructor(parts: UnpackedKeysParts) {
    this.#parts = parts;
    this.#directory = `${parts.directory}/${DIRECTORY_NAME}`;
    this.#resetIndex = parts.state.resetIndex;
  }

  /** Returns the ranges that cover a log from the end of its packs without a gap. */
  listRanges(logId: LogId): IndexedRange[] {
    this.#discardIfReset();
    const ranges: IndexedRange[] = [];
    let endOffset = this.#parts.state.getUnpackedOffset(logId);
    for (const table of this.#tables) {
      const range = table.ranges.get(logId);
      if (range === undefined || !contains(range, endOffset)) continue;
      ranges.push({ logId, table, range });
      endOffset = range.endOffset;
    }
    return ranges;
  }

  /** Returns the offset of a log's first record that is neither packed nor indexed. */
  getEndOffset(logId: LogId): number {
    return this.listRanges(logId).at(-1)?.range.endOffset ??
      this.#parts.state.getUnpackedOffset(logId);
  }

  /**
   * Resolves to the last offset of a range that may have a key, or -1 if none has.
   * If the table cannot tell, that is the last offset of the range.
   */
  async findCandidate(
    { logId, table, range }: IndexedRange,
    key: KeySlice,
  ): Promise<number> {
    if (table.ranges.get(logId) !== range) return range.endOffset - 1;
    try {
      const candidate = await table.find(logId, key);
      return contains(range, candidate) ? candidate : -1;
    } catch (error) {
      this.#report(error);
      this.#discard((other) => other === table);
      return range.endOffset - 1;
    }
  }

  /**
   * Indexes the records that a log has now, or as many as there is room for.
   * Concurrent calls share the work. Rejects like a read of the log.
   */
  async extend(
    log: IndexedLog,
    { signal, pause }: { signal: AbortSignal; pause: Pause },
  ): Promise<void> {
    const { id, stableOffset } = log;
    await this.#load();
    for (;;) {
      signal.throwIfAborted();
      const fromOffset = this.getEndOffset(id);
      if (fromOffset >= stableOffset || this.#isClosed) return;
      const table = this.#getOrAddOpenTable();
      if (table === undefined) {
        if (await this.#writeFullTable()) continue;
        return;
      }
      const batch = log.read({
        offset: offset(fromOffset),
        endOffset: offset(stableOffset),
        bytesMax: BATCH_BYTES,
        headroomBytes: 0,
      });
      if (batch === undefined) return;
      if (isCold(batch)) {
        await waitForRead(batch, signal);
        continue;
      }
      const { baseOffset, count } = batch;
      table.add(id, createCursor(batch), { fromOffset, baseOffset });
      if (baseOffset + count < stableOffset) await pause();
    }
  }

  /** Removes the obsolete tables, and writes the full ones. Calls must not overlap. */
  async maintain(): Promise<void> {
    await this.#load();
    this.#discardIfReset();
    this.#discard((table) => this.#isObsolete(table));
    await this.#removeDiscarded().catch((error) => this.#report(error));
    while (await this.#writeFullTable());
  }

  /** Closes all files. No call of `maintain` may be in progress. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#loading;
    await this.#writing;
    for (const table of [...this.#tables.splice(0), ...this.#discarded]) {
      if (table instanceof FileTable) await table.close();
    }
  }

  /** Opens the files of earlier processes, once. */
  #load(): Promise<void> {
    return this.#loading ??= this.#loadFiles().catch((error) =>
      this.#report(error)
    );
  }

  async #loadFiles(): Promise<void> {
    const { disk, limits } = this.#parts;
    if (this.#isClosed || !disk.exists(this.#directory)) return;
    const names = disk.list(this.#directory).map(({ name }) => name)
      .filter((name) => FILE_NAME_PATTERN.test(name));
    this.#nextFileNumber = Number.parseInt(names.at(-1) ?? "0") + 1;
    for (const name of names) {
      const path = `${this.#directory}/${name}`;
      try {
        await this.#adoptIfCurrent(
          await FileTable.open({ disk, path }, limits),
        );
      } catch (error) {
        // An incomplete file is expected after a crash.
        if (!isProglogError(error, "corrupt")) this.#report(error);
        this.#removeFile(path);
      }
      await this.#pause();
    }
  }

  /** Adds a table of an earlier process to the index, or else discards it. */
  async #adoptIfCurrent(table: FileTable): Promise<void> {
    const { state } = this.#parts;
    const { index, term } = table.applied;
    this.#discarded.add(table);
    if (index > state.applied.index) return;
    if (await state.findTerm(index) !== term) return;
    this.#discardIfReset();
    if (index < state.resetIndex) return;
    this.#discarded.delete(table);
    this.#tables.push(table);
  }

  /** Returns the table that takes new rows, or undefined if memory is exhausted. */
  #getOrAddOpenTable(): MemoryTable | undefined {
    const { limits, random, state: { firstIndex } } = this.#parts;
    const last = this.#tables.at(-1);
    if (last instanceof MemoryTable && !last.isFull) return last;
    if (this.#listFullTables().length >= MEMORY_TABLES_MAX) return undefined;
    const table = new MemoryTable(limits, {
      seed: random.nextU32(),
      firstIndex,
    });
    this.#tables.push(table);
    return table;
  }

  #listFullTables(): MemoryTable[] {
    return this.#tables.filter((table) => table instanceof MemoryTable)
      .filter(({ isFull }) => isFull);
  }

  /** Moves the oldest full table to a file, and resolves to whether it did. */
  #writeFullTable(): Promise<boolean> {
    this.#discardIfReset();
    const [table] = this.#listFullTables();
    if (table === undefined || this.#isClosed) return Promise.resolve(false);
    return this.#writing ??= this.#write(table).then(() => true, (error) => {
      this.#report(error);
      return false;
    }).finally(() => this.#writing = undefined);
  }

  async #write(table: MemoryTable): Promise<void> {
    const { disk, directory, limits, state: { applied } } = this.#parts;
    if (disk.freeBytes(directory) < FREE_BYTES_PER_ROW * table.rowCount) {
      throw new ProglogError(
        "disk_full",
        `Cannot write to ${this.#directory}: the disk has too little free space`,
      );
    }
    const number = String(this.#nextFileNumber++).padStart(12, "0");
    const path = `${this.#directory}/${number}.table`;
    try {
      disk.makeDirectory(this.#directory);
      await writeTable({ disk, path }, { table, applied, pause: this.#pause });
      const stored = await FileTable.open({ disk, path }, limits);
      const position = this.#tables.indexOf(table);
      if (position === -1) this.#discarded.add(stored);
      else this.#tables[position] = stored;
      this.#hasWarned = false;
    } catch (error) {
      this.#removeFile(path);
      throw error;
    }
  }

  /** Reports whether a table is useless, or may hold the hash of an erased key. */
  #isObsolete(table: IndexTable): boolean {
    const { state } = this.#parts;
    const isErased = table.firstIndex <= state.erasureIndex &&
      state.erasureIndex < state.firstIndex;
    return isErased ||
      table.ranges.entries().every(([logId, { endOffset }]) =>
        endOffset <= state.getUnpackedOffset(logId)
      );
  }

  #discardIfReset(): void {
    const { resetIndex } = this.#parts.state;
    if (resetIndex !== this.#resetIndex) this.#discard(() => true);
    this.#resetIndex = resetIndex;
  }

  #discard(predicate: (table: IndexTable) => boolean): void {
    const kept: IndexTable[] = [];
    for (const table of this.#tables) {
      if (!predicate(table)) kept.push(table);
      else if (table instanceof FileTable) this.#discarded.add(table);
    }
    this.#tables = kept;
  }

  async #removeDiscarded(): Promise<void> {
    for (const table of this.#discarded) {
      await table.close();
      this.#removeFile(table.path);
      this.#discarded.delete(table);
      await this.#pause();
    }
    if (!this.#hasUnsyncedRemovals) return;
    this.#hasUnsyncedRemovals = false;
    await this.#parts.disk.syncDirectory(this.#directory);
  }

  #removeFile(path: string): void {
    const { disk } = this.#parts;
    if (!disk.exists(path)) return;
    disk.remove(path);
    this.#hasUnsyncedRemovals = true;
  }

  readonly #pause: Pause = () => {
    if (this.#isClosed) throw stoppingError();
    return this.#parts.pause();
  };

  /** Logs the failure of a file, unless it was closed. Rethrows any other error. */
  #report(error: unknown): void {
    if (!isProglogError(error)) throw error;
    if (error.code === "unavailable" || this.#hasWarned) return;
    this.#hasWarned = true;
    this.#parts.warn(error);
  }
}

function contains({ fromOffset, endOffset }: OffsetRange, at: number): boolean {
  return fromOffset <= at && at < endOffset;
}

/** Returns a cursor over the records of a batch. */
export function createCursor(
  { buffer, recordsStart }: ScannedBatch,
): RecordCursor {
  return new RecordCursor(buffer, { from: recordsStart, end: buffer.length });
}

/** Rethrows an error unless it says that records cannot be read. */
export function ignoreReadError(error: unknown): void {
  if (
    isProglogError(error, "corrupt") || isProglogError(error, "unavailable")
  ) return;
  throw error;
}
