/**
 * The logs of a group as a table: numbers in typed arrays, so that a hundred
 * thousand logs cost some 150 bytes each, whatever their length; and in which entries
 * their records lie.
 *
 * 1. Rows are in the order of their ids, which are never given twice.
 * 2. A row without a name is of a deleted log; they go when they are the most.
 */
import type { ByteReader, ByteWriter } from "../byte_codec.ts";
import type { LogId } from "../ids.ts";
import { labelCharsOf, type LogSettings, NO_SETTINGS } from "./log_settings.ts";

/** The columns with numbers. */
const COLUMNS = [
  "startOffset",
  "nextOffset",
  "firstIndex",
  "lastIndex",
  "sizeBytes",
  "appendedMs",
  "createdMs",
] as const;

const ROWS_FIRST = 4;
const GROWTH = 1.5;

export class LogTable {
  /** By row, as all columns are. */
  startOffset = new Float64Array(ROWS_FIRST);
  nextOffset = new Float64Array(ROWS_FIRST);
  firstIndex = new Float64Array(ROWS_FIRST);
  lastIndex = new Float64Array(ROWS_FIRST);
  sizeBytes = new Float64Array(ROWS_FIRST);
  appendedMs = new Float64Array(ROWS_FIRST);
  createdMs = new Float64Array(ROWS_FIRST);
  #ids = new Uint32Array(ROWS_FIRST);
  #names: (string | undefined)[] = [];
  #settings: LogSettings[] = [];
  readonly #idsByName = new Map<string, LogId>();
  readonly #order = new NameOrder(this.#idsByName);
  #labelChars = 0;

  get size(): number {
    return this.#idsByName.size;
  }

  /** Characters of the labels of all logs. */
  get labelChars(): number {
    return this.#labelChars;
  }

  /** All that are not deleted, in the order of their ids. */
  *rows(): Generator<number> {
    for (let row = 0; row < this.#names.length; row++) {
      if (this.#names[row] !== undefined) yield row;
    }
  }

  /** In no order. */
  names(): Iterable<string> {
    return this.#idsByName.keys();
  }

  /** Those behind `after` that begin with `prefix`, sorted. */
  sortedNames(
    range: { readonly prefix: string; readonly after: string },
  ): Iterable<string> {
    return this.#order.range(range);
  }

  idOf(name: string): LogId | undefined {
    return this.#idsByName.get(name);
  }

  /** Undefined for a log that is not there, or no more. */
  rowOf(id: number): number | undefined {
    // No row is behind the place that it had if none before it had gone.
    let high = Math.min(id, this.#names.length) - 1;
    let low = 0;
    for (let row = high; low <= high; row = (low + high) >>> 1) {
      const found = this.#ids[row] ?? 0;
      if (found === id) return this.#names[row] === undefined ? undefined : row;
      if (found < id) low = row + 1;
      else high = row - 1;
    }
    return undefined;
  }

  /** `id` is above all others; the numbers of the new row are 0. */
  add(id: LogId, name: string, settings: LogSettings): number {
    const row = this.#names.length;
    if (row === this.#ids.length) this.#grow();
    this.#ids[row] = id;
    for (const column of COLUMNS) this[column][row] = 0;
    this.#names.push(name);
    this.#settings.push(this.#shared(settings, row - 1));
    this.#labelChars += labelCharsOf(settings);
    this.#idsByName.set(name, id);
    this.#order.added(name);
    return row;
  }

  remove(row: number): void {
    this.#idsByName.delete(this.name(row));
    this.#order.removed(this.name(row));
    this.#names[row] = undefined;
    this.setSettings(row, NO_SETTINGS);
    if (this.#names.length > 2 * this.size + ROWS_FIRST) this.#compact();
  }

  rename(row: number, name: string): void {
    this.#idsByName.delete(this.name(row));
    this.#order.removed(this.name(row));
    this.#names[row] = name;
    this.#idsByName.set(name, this.id(row));
    this.#order.added(name);
  }

  clear(): void {
    this.#resize(ROWS_FIRST);
    this.#names = [];
    this.#settings = [];
    this.#labelChars = 0;
    this.#idsByName.clear();
    this.#order.clear();
  }

  id(row: number): LogId {
    return (this.#ids[row] ?? 0) as LogId;
  }

  name(row: number): string {
    return this.#names[row] ?? "";
  }

  settings(row: number): LogSettings {
    return this.#settings[row] ?? NO_SETTINGS;
  }

  setSettings(row: number, settings: LogSettings): void {
    this.#labelChars += labelCharsOf(settings) -
      labelCharsOf(this.settings(row));
    this.#settings[row] = this.#shared(settings, row - 1);
  }

  /** Logs that are made one after another are mostly alike. */
  #shared(settings: LogSettings, otherRow: number): LogSettings {
    const other = this.#settings[otherRow] ?? NO_SETTINGS;
    const isSame = settings.labels.size === 0 && other.labels.size === 0 &&
      settings.createdBy === other.createdBy &&
      settings.retentionBytes === other.retentionBytes &&
      settings.retentionMs === other.retentionMs;
    return isSame ? other : settings;
  }

  #grow(): void {
    this.#resize(Math.ceil(this.#ids.length * GROWTH));
  }

  #resize(rowCount: number): void {
    const ids = this.#ids;
    this.#ids = new Uint32Array(rowCount);
    this.#ids.set(ids.subarray(0, rowCount));
    for (const column of COLUMNS) {
      const numbers = this[column];
      this[column] = new Float64Array(rowCount);
      this[column].set(numbers.subarray(0, rowCount));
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
    this.#resize(Math.max(ROWS_FIRST, rows.length));
  }
}

/**
 * Names in their order, from when somebody first asks for it: then each change
 * moves a part of one array, and no list sorts them all.
 */
class NameOrder {
  readonly #names: { keys(): Iterable<string> };
  #sorted: string[] | undefined;

  /** `names` has them all whenever they are asked for. */
  constructor(names: { keys(): Iterable<string> }) {
    this.#names = names;
  }

  /** Those behind `after` that begin with `prefix`. */
  *range(
    { prefix, after }: { readonly prefix: string; readonly after: string },
  ): Generator<string> {
    const sorted = this.#sorted ??= [...this.#names.keys()].sort();
    const first = this.#placeOf(sorted, after > prefix ? after : prefix);
    for (let at = first; at < sorted.length; at++) {
      const name = sorted[at] ?? "";
      if (!name.startsWith(prefix)) return;
      if (name !== after) yield name;
    }
  }

  added(name: string): void {
    const sorted = this.#sorted;
    sorted?.splice(this.#placeOf(sorted, name), 0, name);
  }

  removed(name: string): void {
    const sorted = this.#sorted;
    sorted?.splice(this.#placeOf(sorted, name), 1);
  }

  clear(): void {
    this.#sorted = undefined;
  }

  /** Of the first that is not before `name`. */
  #placeOf(sorted: readonly string[], name: string): number {
    let low = 0;
    let high = sorted.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((sorted[middle] ?? "") < name) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Records from `offset` to that of the next piece. */
interface Piece {
  readonly offset: number;
  /** No entry before it holds live records of the piece. */
  readonly firstIndex: number;
  readonly lastIndex: number;
}

/** Where to look for a record, and for those behind it. */
export interface RecordPlace {
  /** Records before it are in another place. */
  readonly offset: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** Records from here on are in another place. */
  readonly endOffset: number;
}

/** Records of a log in an entry, which is the last one of the log now. */
export interface PlacedRecords {
  readonly index: number;
  readonly offset: number;
  readonly end: number;
}

/**
 * In which entries the records of a log lie. Those of most logs are in the order of
 * their offsets, and the table has the first and the last one. A log whose records
 * were carried forward, some and not all, has pieces here, each in order by itself.
 *
 * 1. The pieces of a log, in the order of their offsets, hold all its live records.
 * 2. Between the first and the last entry of a piece there is no entry of the log
 *    that is out of the order of their offsets.
 * 3. A record is in the last entry that holds it.
 */
export class LogPlaces {
  readonly #table: LogTable;
  readonly #pieces = new Map<LogId, Piece[]>();

  constructor(table: LogTable) {
    this.#table = table;
  }

  of(row: number, offset: number): RecordPlace {
    const pieces = this.#piecesOf(row);
    const at = positionOf(pieces, offset);
    const endOffset = this.#endOf(row, pieces, at);
    return { ...pieces[at] ?? { ...NOWHERE, offset }, endOffset };
  }

  /** Before the table knows of new records in the entry. */
  note(row: number, entry: PlacedRecords): void {
    const { index, offset, end } = entry;
    const table = this.#table;
    const next = table.nextOffset[row]!;
    const isInOrder = this.#pieces.size === 0 ||
      !this.#pieces.has(table.id(row));
    if (offset >= next && isInOrder) {
      const isFirst = next === table.startOffset[row]!;
      if (isFirst) table.firstIndex[row] = index;
      table.lastIndex[row] = index;
      return;
    }
    const pieces = this.#piecesOf(row);
    const last = table.lastIndex[row]!;
    table.lastIndex[row] = index;
    const first = Math.max(offset, table.startOffset[row]!);
    // All of them were trimmed while they were in flight.
    if (first >= end) return this.#set(row, pieces);
    // The pieces from `from` to before `to` lose records to this entry.
    const from = first === pieces[0]?.offset
      ? 0
      : positionOf(pieces, first - 1) + 1;
    const to = positionOf(pieces, end - 1) + 1;
    const previous = pieces[from - 1];
    const isNext = previous?.lastIndex === last &&
      this.#endOf(row, pieces, from - 1) === offset;
    const overlapped = pieces[to - 1];
    const rest =
      overlapped !== undefined && this.#endOf(row, pieces, to - 1) > end
        ? [{ ...overlapped, offset: end }]
        : [];
    const own = { offset: first, firstIndex: index, lastIndex: index };
    if (isNext) pieces[from - 1] = { ...previous, lastIndex: index };
    pieces.splice(from, to - from, ...(isNext ? rest : [own, ...rest]));
    // An append replaces no piece, so the log's first entry stays the same.
    const isAppend = offset >= next && pieces.length > 1;
    if (isAppend) this.#pieces.set(table.id(row), pieces);
    else this.#set(row, pieces);
  }

  /** The log begins at its start now, in no entry before `firstIndex`. */
  trimmed(row: number, firstIndex: number): void {
    const table = this.#table;
    const start = table.startOffset[row]!;
    const pieces = this.#piecesOf(row).filter((_, at, all) =>
      this.#endOf(row, all, at) > start
    );
    const [first, ...others] = pieces;
    if (first === undefined) return this.#set(row, []);
    const begun = { ...first, offset: Math.max(first.offset, start) };
    this.#set(row, [startingFrom(begun, firstIndex), ...others]);
  }

  /** No entry before `index` holds live records of any log. */
  passed(index: number): void {
    const table = this.#table;
    for (const row of table.rows()) {
      if (table.firstIndex[row]! >= index) continue;
      const pieces = this.#piecesOf(row);
      this.#set(row, pieces.map((piece) => startingFrom(piece, index)));
    }
  }

  forget(id: LogId): void {
    this.#pieces.delete(id);
  }

  clear(): void {
    this.#pieces.clear();
  }

  #piecesOf(row: number): Piece[] {
    const table = this.#table;
    const pieces = this.#pieces.get(table.id(row));
    if (pieces !== undefined) return pieces;
    if (isEmpty(table, row)) return [];
    return [{
      offset: table.startOffset[row]!,
      firstIndex: table.firstIndex[row]!,
      lastIndex: table.lastIndex[row]!,
    }];
  }

  #endOf(row: number, pieces: readonly Piece[], at: number): number {
    return pieces[at + 1]?.offset ?? this.#table.nextOffset[row]!;
  }

  /** Those of a log that is in order again are in the table alone. */
  #set(row: number, pieces: Piece[]): void {
    const table = this.#table;
    const id = table.id(row);
    const [first] = pieces;
    const isInOrder = pieces.length <= 1 &&
      (first === undefined || first.lastIndex === table.lastIndex[row]!);
    if (isInOrder) this.#pieces.delete(id);
    else this.#pieces.set(id, pieces);
    const firstIndex = pieces.reduce(
      (least, piece) => Math.min(least, piece.firstIndex),
      table.lastIndex[row]!,
    );
    table.firstIndex[row] = firstIndex;
  }

  /**
   * ```
   * nothing, or count x { log | count x { offset | first index | last index } }
   * ```
   * Numbers are varints. Permanent.
   */
  write(writer: ByteWriter): void {
    if (this.#pieces.size === 0) return;
    writer.varint(this.#pieces.size);
    for (const [id, pieces] of [...this.#pieces].sort(([a], [b]) => a - b)) {
      writer.varint(id);
      writer.varint(pieces.length);
      for (const { offset, firstIndex, lastIndex } of pieces) {
        writer.varint(offset);
        writer.varint(firstIndex);
        writer.varint(lastIndex);
      }
    }
  }

  read(reader: ByteReader): void {
    if (reader.isAtEnd) return;
    for (let logs = reader.varint(); logs > 0; logs--) {
      const id = reader.varint() as LogId;
      const pieces: Piece[] = [];
      for (let left = reader.varint(); left > 0; left--) {
        const offset = reader.varint();
        const firstIndex = reader.varint();
        pieces.push({ offset, firstIndex, lastIndex: reader.varint() });
      }
      this.#pieces.set(id, pieces);
    }
  }
}

const NOWHERE = { firstIndex: 0, lastIndex: 0 };

/** Returns the position of the last piece that starts at or before an offset; else 0. */
function positionOf(pieces: readonly Piece[], offset: number): number {
  let [low, high] = [0, pieces.length - 1];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if ((pieces[middle]?.offset ?? 0) <= offset) low = middle;
    else high = middle - 1;
  }
  return low;
}

function isEmpty(table: LogTable, row: number): boolean {
  return table.startOffset[row]! === table.nextOffset[row]!;
}

function startingFrom(piece: Piece, index: number): Piece {
  const firstIndex = Math.min(index, piece.lastIndex);
  return { ...piece, firstIndex: Math.max(piece.firstIndex, firstIndex) };
}
