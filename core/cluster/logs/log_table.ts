/**
 * Stores the metadata of the named logs of a Raft group, and tracks which Raft
 * entries contain each log's records. A record is live until it is trimmed. The
 * table is columnar and uses typed arrays, so a log costs about 150 bytes of
 * memory regardless of its length.
 *
 * Invariants:
 * 1. Rows are sorted by log ID, and IDs are never reused.
 * 2. A row without a name is the tombstone of a deleted log. Tombstones are
 *    compacted away once they outnumber the other rows.
 * 3. A hidden log has a row, but is in no listing of names and counts toward no quota.
 */
import { binarySearch } from "../../collections/binary_search.ts";
import type { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";
import { compareText, SortedList } from "../../pack/sorted_list.ts";
import { collectInSteps, sortInSteps, type Steps } from "../../timing/steps.ts";
import { findLedgerOwner, isLedgerName, ledgerName } from "./ledger_names.ts";
import {
  countLabelChars,
  DEFAULT_LOG_SETTINGS,
  type LogSettings,
} from "./log_settings.ts";
import { type Holdings, SubjectCounts } from "../subject_counts.ts";

/** The names of the numeric columns. */
const COLUMNS = [
  "startOffset",
  "nextOffset",
  "firstIndex",
  "lastIndex",
  "sizeBytes",
  "appendedMs",
  "createdMs",
] as const;

const INITIAL_ROW_COUNT = 4;
const GROWTH_FACTOR = 1.5;

/**
 * The metadata of all logs of a group, one row per log. Removing a log may
 * renumber the rows.
 */
export class LogTable {
  /**
   * The numeric columns, indexed by row: the range of live offsets, the range
   * of entry indexes that contain them, their approximate size, and the times
   * of the last append and of the log's creation.
   */
  startOffset = new Float64Array(INITIAL_ROW_COUNT);
  nextOffset = new Float64Array(INITIAL_ROW_COUNT);
  firstIndex = new Float64Array(INITIAL_ROW_COUNT);
  lastIndex = new Float64Array(INITIAL_ROW_COUNT);
  sizeBytes = new Float64Array(INITIAL_ROW_COUNT);
  appendedMs = new Float64Array(INITIAL_ROW_COUNT);
  createdMs = new Float64Array(INITIAL_ROW_COUNT);
  #ids = new Uint32Array(INITIAL_ROW_COUNT);
  #names: (string | undefined)[] = [];
  #settings: LogSettings[] = [];
  readonly #idsByName = new Map<string, LogId>();
  /** The names of the logs up to `#lastIndexedId`. Listings extend it. */
  #nameIndex = new SortedList(compareText).edit();
  #lastIndexedId = 0;
  readonly #holdings = new SubjectCounts();
  readonly #ledgers = new Map<LogId, LogId>();
  /** The ledger and the stores of each log that has any. */
  readonly #hiddenByOwner = new Map<LogId, Set<LogId>>();
  #hiddenCount = 0;
  #labelChars = 0;

  /** The IDs of the ledgers, by the ID of their owner. */
  get ledgers(): ReadonlyMap<LogId, LogId> {
    return this.#ledgers;
  }

  /** The number of ledgers and stores. */
  get hiddenCount(): number {
    return this.#hiddenCount;
  }

  /** Returns the ledger and the stores of a log. */
  listHidden(ownerId: LogId): LogId[] {
    return [...this.#hiddenByOwner.get(ownerId) ?? []];
  }

  /** The number of logs by creator, without the default log and the hidden ones. */
  get holdings(): Holdings {
    return this.#holdings;
  }

  /** The number of logs, including ledgers. */
  get size(): number {
    return this.#idsByName.size;
  }

  /** The total length of the labels of all logs. */
  get labelChars(): number {
    return this.#labelChars;
  }

  /** Yields the row of each log in ID order. */
  *rows(): Generator<number> {
    for (let row = 0; row < this.#names.length; row++) {
      if (this.#names[row] !== undefined) yield row;
    }
  }

  /** Reports whether the log in a row has no live records. */
  isEmpty(row: number): boolean {
    return this.startOffset[row] === this.nextOffset[row];
  }

  /** Calls `visit` with each row of `rows`. It is several times faster. */
  forEachRow(visit: (row: number) => void): void {
    for (let row = 0; row < this.#names.length; row++) {
      if (this.#names[row] !== undefined) visit(row);
    }
  }

  /** Returns the names of all logs except ledgers, in no particular order. */
  names(): Iterable<string> {
    return this.#idsByName.keys().filter((name) => !isLedgerName(name));
  }

  /** Adds one more log to the sorted index. Returns false if the index is complete. */
  extendNameIndex(): boolean {
    const row = this.findRowAfter(this.#lastIndexedId);
    if (row === undefined) return false;
    if (!isLedgerName(this.name(row))) this.#nameIndex.set(this.name(row));
    this.#lastIndexedId = this.id(row);
    return true;
  }

  /** Returns the first indexed name that does not sort before `name`. */
  findIndexedName(name: string): string | undefined {
    return this.#nameIndex.ceiling(name);
  }

  /** Returns the row of the first log whose ID exceeds `id`. It tries `likelyRow` first. */
  findRowAfter(id: number, likelyRow: number = id): number | undefined {
    const { length } = this.#names;
    let row = likelyRow <= length && this.#ids[likelyRow - 1] === id
      ? likelyRow
      : binarySearch(this.#ids.subarray(0, length), (other) => other > id);
    while (row < length && this.#names[row] === undefined) row++;
    return row < length ? row : undefined;
  }

  /**
   * Returns the ID of the log with this name, or undefined if there is none.
   */
  findId(name: string): LogId | undefined {
    return this.#idsByName.get(name);
  }

  /** Returns the row of a log, or undefined if the log does not exist. */
  findRow(id: number): number | undefined {
    // Binary search. The row is at most id - 1, and equals id - 1 until the
    // first compaction, so probe that row first.
    let high = Math.min(id, this.#names.length) - 1;
    let low = 0;
    for (let row = high; low <= high; row = (low + high) >>> 1) {
      const rowId = this.#ids[row] ?? 0;
      if (rowId === id) return this.#names[row] === undefined ? undefined : row;
      if (rowId < id) low = row + 1;
      else high = row - 1;
    }
    return undefined;
  }

  /**
   * Adds a log and returns its row, with all numeric columns set to 0. `id`
   * must be greater than all existing IDs.
   */
  add(id: LogId, name: string, settings: LogSettings): number {
    const row = this.#names.length;
    if (row === this.#ids.length) this.#grow();
    this.#ids[row] = id;
    for (const column of COLUMNS) this[column][row] = 0;
    this.#names.push(name);
    this.#settings.push(this.#intern(settings, row - 1));
    this.#labelChars += countLabelChars(settings);
    const ownerId = findLedgerOwner(name);
    if (ownerId !== undefined) {
      if (name === ledgerName(ownerId)) this.#ledgers.set(ownerId, id);
      const hidden = this.#hiddenByOwner.get(ownerId) ?? new Set();
      this.#hiddenByOwner.set(ownerId, hidden.add(id));
      this.#hiddenCount += 1;
    } else if (id !== DEFAULT_LOG_ID) this.#holdings.add(settings.createdBy, 1);
    this.#idsByName.set(name, id);
    return row;
  }

  /** Removes the log in a row. */
  remove(row: number): void {
    const ownerId = findLedgerOwner(this.name(row));
    if (ownerId !== undefined) {
      if (this.name(row) === ledgerName(ownerId)) this.#ledgers.delete(ownerId);
      const hidden = this.#hiddenByOwner.get(ownerId)!;
      hidden.delete(this.id(row));
      if (hidden.size === 0) this.#hiddenByOwner.delete(ownerId);
      this.#hiddenCount -= 1;
    } else this.#holdings.add(this.settings(row).createdBy, -1);
    this.#idsByName.delete(this.name(row));
    this.#nameIndex.delete(this.name(row));
    this.#names[row] = undefined;
    this.setSettings(row, DEFAULT_LOG_SETTINGS);
    if (this.#names.length > 2 * this.size + INITIAL_ROW_COUNT) this.#compact();
  }

  /** Renames the log in a row. */
  rename(row: number, name: string): void {
    this.#idsByName.delete(this.name(row));
    this.#nameIndex.delete(this.name(row));
    this.#names[row] = name;
    this.#idsByName.set(name, this.id(row));
    if (this.id(row) <= this.#lastIndexedId) this.#nameIndex.set(name);
  }

  /** Removes all logs. */
  clear(): void {
    this.#resize(INITIAL_ROW_COUNT);
    this.#names = [];
    this.#settings = [];
    this.#labelChars = 0;
    this.#holdings.clear();
    this.#ledgers.clear();
    this.#hiddenByOwner.clear();
    this.#hiddenCount = 0;
    this.#idsByName.clear();
    this.#nameIndex = new SortedList(compareText).edit();
    this.#lastIndexedId = 0;
  }

  /** Returns the ID of the log in a row. */
  id(row: number): LogId {
    return (this.#ids[row] ?? 0) as LogId;
  }

  /** Returns the name of the log in a row. */
  name(row: number): string {
    return this.#names[row] ?? "";
  }

  /** Returns the settings of the log in a row. */
  settings(row: number): LogSettings {
    return this.#settings[row] ?? DEFAULT_LOG_SETTINGS;
  }

  /** Replaces the settings of the log in a row. */
  setSettings(row: number, settings: LogSettings): void {
    this.#labelChars += countLabelChars(settings) -
      countLabelChars(this.settings(row));
    this.#settings[row] = this.#intern(settings, row - 1);
  }

  /**
   * Returns the settings object of `otherRow` if it is equal to `settings`, and
   * `settings` otherwise. Sharing saves memory, because logs created in
   * sequence usually have the same settings.
   */
  #intern(settings: LogSettings, otherRow: number): LogSettings {
    const other = this.#settings[otherRow] ?? DEFAULT_LOG_SETTINGS;
    const isSame = settings.labels.size === 0 && other.labels.size === 0 &&
      settings.createdBy === other.createdBy &&
      settings.retentionBytes === other.retentionBytes &&
      settings.retentionMs === other.retentionMs;
    return isSame ? other : settings;
  }

  #grow(): void {
    this.#resize(Math.ceil(this.#ids.length * GROWTH_FACTOR));
  }

  #resize(rowCount: number): void {
    const ids = this.#ids;
    this.#ids = new Uint32Array(rowCount);
    this.#ids.set(ids.subarray(0, rowCount));
    for (const column of COLUMNS) {
      const oldValues = this[column];
      this[column] = new Float64Array(rowCount);
      this[column].set(oldValues.subarray(0, rowCount));
    }
  }

  #compact(): void {
    const rows = [...this.rows()];
    for (const [to, from] of rows.entries()) {
      this.#ids[to] = this.#ids[from] ?? 0;
      for (const column of COLUMNS) this[column][to] = this[column][from]!;
    }
    this.#names = rows.map((row) => this.#names[row]);
    this.#settings = rows.map((row) => this.settings(row));
    this.#resize(Math.max(INITIAL_ROW_COUNT, rows.length));
  }
}

/**
 * A range of a log's records, from `offset` up to the offset of the next
 * extent.
 */
interface Extent {
  readonly offset: number;
  /**
   * Lower bound on the indexes of the entries with live records of the extent.
   */
  readonly firstIndex: number;
  readonly lastIndex: number;
}

/** The range of entries to search for a range of records. */
export interface RecordLocation {
  /** The first offset of the range. */
  readonly offset: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The offset after the last record of the range. */
  readonly endOffset: number;
}

/**
 * The offsets `[offset, endOffset)` of the records in a log's newest entry, and
 * that entry's index.
 */
export interface EntryRecords {
  readonly index: number;
  readonly offset: number;
  readonly endOffset: number;
}

/**
 * Tracks which entries contain the records of each log. In most logs the
 * entries are in offset order, and the first and last index in the table
 * suffice. If only some of a log's records were carried forward (copied to
 * newer entries), the log is split into extents, each of which is in order.
 *
 * Invariants:
 * 1. The extents of a log are sorted by offset and cover all its live records.
 * 2. Between the first and last entry of an extent, the log's entries are in
 *    offset order.
 * 3. If several entries contain a record, the last one is the live copy.
 */
export class RecordLocations {
  readonly #table: LogTable;
  readonly #extents = new Map<LogId, Extent[]>();

  constructor(table: LogTable) {
    this.#table = table;
  }

  /** Returns the location of the record at `offset` of the log in a row. */
  locate(row: number, offset: number): RecordLocation {
    const extents = this.#getExtents(row);
    const position = findExtent(extents, offset);
    const endOffset = this.#extentEnd(row, extents, position);
    return { ...extents[position] ?? { ...NO_ENTRIES, offset }, endOffset };
  }

  /**
   * Registers an entry that contains records of the log in a row. Call it
   * before updating the log's next offset in the table.
   */
  addEntry(row: number, entry: EntryRecords): void {
    const { index, offset, endOffset } = entry;
    const table = this.#table;
    const nextOffset = table.nextOffset[row]!;
    const isInOrder = this.#extents.size === 0 ||
      !this.#extents.has(table.id(row));
    if (offset >= nextOffset && isInOrder) {
      const wasEmpty = nextOffset === table.startOffset[row]!;
      if (wasEmpty) table.firstIndex[row] = index;
      table.lastIndex[row] = index;
      return;
    }
    const extents = this.#getExtents(row);
    const previousLastIndex = table.lastIndex[row]!;
    table.lastIndex[row] = index;
    const firstLiveOffset = Math.max(offset, table.startOffset[row]!);
    // All the records were trimmed while the entry was in flight.
    if (firstLiveOffset >= endOffset) return this.#setExtents(row, extents);
    // The entry supersedes records of the extents in [from, to).
    const from = firstLiveOffset === extents[0]?.offset
      ? 0
      : findExtent(extents, firstLiveOffset - 1) + 1;
    const to = findExtent(extents, endOffset - 1) + 1;
    const previous = extents[from - 1];
    const extendsPrevious = previous?.lastIndex === previousLastIndex &&
      this.#extentEnd(row, extents, from - 1) === offset;
    const overlapped = extents[to - 1];
    const remainder = overlapped !== undefined &&
        this.#extentEnd(row, extents, to - 1) > endOffset
      ? [{ ...overlapped, offset: endOffset }]
      : [];
    const added = {
      offset: firstLiveOffset,
      firstIndex: index,
      lastIndex: index,
    };
    if (extendsPrevious) extents[from - 1] = { ...previous, lastIndex: index };
    extents.splice(
      from,
      to - from,
      ...(extendsPrevious ? remainder : [added, ...remainder]),
    );
    // An append replaces no extent, so the log's first index is unchanged.
    const isAppend = offset >= nextOffset && extents.length > 1;
    if (isAppend) this.#extents.set(table.id(row), extents);
    else this.#setExtents(row, extents);
  }

  /**
   * Updates a log's extents after its start offset has advanced. `firstIndex`
   * is a lower bound on the index of the entry that contains the new start.
   */
  trim(row: number, firstIndex: number): void {
    const table = this.#table;
    const start = table.startOffset[row]!;
    const extents = this.#getExtents(row).filter((_, position, allExtents) =>
      this.#extentEnd(row, allExtents, position) > start
    );
    const [first, ...others] = extents;
    if (first === undefined) return this.#setExtents(row, []);
    const trimmed = { ...first, offset: Math.max(first.offset, start) };
    this.#setExtents(row, [
      withRaisedFirstIndex(trimmed, firstIndex),
      ...others,
    ]);
  }

  /**
   * Raises the first index of every log to `index`, because no earlier entry
   * contains live records.
   */
  raiseFirstIndex(index: number): void {
    const table = this.#table;
    for (const row of table.rows()) {
      if (table.firstIndex[row]! >= index) continue;
      const extents = this.#getExtents(row);
      this.#setExtents(
        row,
        extents.map((extent) => withRaisedFirstIndex(extent, index)),
      );
    }
  }

  /** Discards the extents of a log. */
  remove(id: LogId): void {
    this.#extents.delete(id);
  }

  /**
   * Returns the extents of a log. A log whose entries are in order has at most
   * one.
   */
  #getExtents(row: number): Extent[] {
    const table = this.#table;
    const extents = this.#extents.get(table.id(row));
    if (extents !== undefined) return extents;
    if (isEmpty(table, row)) return [];
    return [{
      offset: table.startOffset[row]!,
      firstIndex: table.firstIndex[row]!,
      lastIndex: table.lastIndex[row]!,
    }];
  }

  /** Returns the offset after the last record of an extent. */
  #extentEnd(
    row: number,
    extents: readonly Extent[],
    position: number,
  ): number {
    return extents[position + 1]?.offset ?? this.#table.nextOffset[row]!;
  }

  /**
   * Stores a log's extents. If its entries are in offset order again, the
   * extents are discarded, because the table's first and last index suffice.
   */
  #setExtents(row: number, extents: Extent[]): void {
    const table = this.#table;
    const id = table.id(row);
    const [first] = extents;
    const isInOrder = extents.length <= 1 &&
      (first === undefined || first.lastIndex === table.lastIndex[row]!);
    if (isInOrder) this.#extents.delete(id);
    else this.#extents.set(id, extents);
    const firstIndex = extents.reduce(
      (lowest, extent) => Math.min(lowest, extent.firstIndex),
      table.lastIndex[row]!,
    );
    table.firstIndex[row] = firstIndex;
  }

  /**
   * Writes the extents, or nothing if all logs are in order:
   * ```
   * count x { log | count x { offset | first index | last index } }
   * ```
   * Numbers are varints. The layout is permanent.
   */
  *write(writer: ByteWriter): Steps {
    if (this.#extents.size === 0) return;
    writer.varint(this.#extents.size);
    const unsorted = yield* collectInSteps(this.#extents, (entry) => entry);
    const sorted = yield* sortInSteps(unsorted, ([a], [b]) => a - b);
    for (const [id, extents] of sorted) {
      writer.varint(id);
      writer.varint(extents.length);
      for (const { offset, firstIndex, lastIndex } of extents) {
        writer.varint(offset);
        writer.varint(firstIndex);
        writer.varint(lastIndex);
        yield;
      }
    }
  }

  /** Reads extents written by `write`. */
  *read(reader: ByteReader): Steps {
    if (reader.isAtEnd) return;
    for (let logsLeft = reader.varint(); logsLeft > 0; logsLeft--) {
      const id = reader.varint() as LogId;
      const extents: Extent[] = [];
      for (let remaining = reader.varint(); remaining > 0; remaining--) {
        const offset = reader.varint();
        const firstIndex = reader.varint();
        extents.push({ offset, firstIndex, lastIndex: reader.varint() });
        yield;
      }
      this.#extents.set(id, extents);
    }
  }
}

const NO_ENTRIES = { firstIndex: 0, lastIndex: 0 };

/**
 * Returns the position of the last extent that starts at or before `offset`, or
 * 0 if there is none.
 */
function findExtent(extents: readonly Extent[], offset: number): number {
  const next = binarySearch(extents, (extent) => extent.offset > offset);
  return Math.max(0, next - 1);
}

function isEmpty(table: LogTable, row: number): boolean {
  return table.startOffset[row]! === table.nextOffset[row]!;
}

/**
 * Returns the extent with its first index raised to `index`, but not past its
 * last index.
 */
function withRaisedFirstIndex(extent: Extent, index: number): Extent {
  const firstIndex = Math.min(index, extent.lastIndex);
  return { ...extent, firstIndex: Math.max(extent.firstIndex, firstIndex) };
}
