/**
 * Header blocks to header lists and back (RFC 7541 section 6). Both directions keep
 * recent results, because calls repeat their headers.
 */
import { judgeSection, type SectionFindings } from "../message_rules.ts";
import type { HeaderField, HeaderList } from "../types.ts";
import {
  DynamicTable,
  fieldSizeBytes,
  STATIC_COUNT,
  STATIC_FIELDS,
  STATIC_NAMES,
} from "./tables.ts";
import {
  type Cursor,
  huffmanLength,
  type IntegerForm,
  readHuffman,
  readInteger,
  StringReader,
  writeHuffman,
  writeInteger,
  writeLatin1,
} from "./primitives.ts";

export interface DecoderLimits {
  /** Size of the dynamic table that our SETTINGS grant. */
  readonly tableBytes: number;
  readonly listMaxBytes: number;
  readonly fieldsMax: number;
}

export type DecodeResult =
  | {
    readonly kind: "list";
    readonly headers: HeaderList;
    /** Undefined for a malformed section. */
    readonly findings: SectionFindings | undefined;
  }
  | { readonly kind: "too_large" }
  | { readonly kind: "broken"; readonly message: string };

const REMEMBERED_SLOTS = 64; // a power of two
const REMEMBERED_LENGTH_MAX = 128;
const DEFAULT_TABLE_BYTES = 4_096;

interface RememberedBlock {
  hash: number;
  generation: number;
  bytes: Uint8Array | undefined;
  result: DecodeResult | undefined;
}

/**
 * Blocks to lists. Every length is checked. A list over its limits is still read to its
 * end, because the table must follow the peer's; a block that breaks the format ends
 * the connection.
 *
 * A block whose reading changed nothing is remembered by its bytes and the table's
 * generation: the same bytes at the same generation are the same list, which is
 * judged once.
 */
export class HpackDecoder {
  readonly #table = new DynamicTable(DEFAULT_TABLE_BYTES);
  readonly #limits: DecoderLimits;
  readonly #strings = new StringReader();
  readonly #cursor: Cursor = {
    bytes: new Uint8Array(0),
    position: 0,
    end: 0,
  };
  readonly #remembered: (RememberedBlock | undefined)[] = new Array(
    REMEMBERED_SLOTS,
  ).fill(undefined);
  #scratch = new Uint8Array(256);
  /** Largest table the peer may use now: the default counts until it acknowledged ours. */
  #tableMaxBytes: number;
  #problem = "";

  constructor(limits: DecoderLimits) {
    this.#limits = limits;
    this.#tableMaxBytes = Math.max(limits.tableBytes, DEFAULT_TABLE_BYTES);
  }

  get tableSizeBytes(): number {
    return this.#table.sizeBytes;
  }

  /** Our SETTINGS were acknowledged: a smaller table must now be confirmed by an update. */
  settingsAcknowledged(): void {
    this.#tableMaxBytes = this.#limits.tableBytes;
  }

  /** Reads the block `from` to `end`. Must be called for every block, in order. */
  decode(bytes: Uint8Array, from: number, end: number): DecodeResult {
    if (end - from > REMEMBERED_LENGTH_MAX) {
      return this.#decodeBlock(bytes, from, end);
    }
    let hash = end - from;
    for (let i = from; i < end; i++) hash = Math.imul(hash, 31) + bytes[i]! | 0;
    const slot = (hash ^ (hash >>> 16)) & (REMEMBERED_SLOTS - 1);
    const known = this.#remembered[slot];
    const generation = this.#table.generation;
    const isSeen = known !== undefined && known.hash === hash;
    if (
      isSeen && known.generation === generation &&
      known.result !== undefined && isSame(known.bytes!, bytes, from, end)
    ) return known.result;
    const result = this.#decodeBlock(bytes, from, end);
    // Kept on second sight: a block with text that changes per call is not worth a copy.
    const isKept = isSeen && generation === this.#table.generation;
    this.#remembered[slot] = {
      hash,
      generation,
      bytes: isKept ? bytes.slice(from, end) : undefined,
      result: isKept ? result : undefined,
    };
    return result;
  }

  #decodeBlock(
    bytes: Uint8Array,
    from: number,
    end: number,
  ): DecodeResult {
    const cursor = this.#cursor;
    cursor.bytes = bytes;
    cursor.position = from;
    cursor.end = end;
    this.#problem = "";
    const result = this.#readUpdates() ? this.#readFields() : undefined;
    cursor.bytes = this.#scratch; // keeps no reference to the caller's chunk
    return result ?? { kind: "broken", message: this.#problem };
  }

  #readFields(): DecodeResult | undefined {
    const cursor = this.#cursor;
    const headers: HeaderField[] = [];
    let listBytes = 0;
    let fieldCount = 0;
    while (cursor.position < cursor.end) {
      const field = this.#readField(cursor.bytes[cursor.position]!);
      if (field === undefined) return undefined;
      listBytes += fieldSizeBytes(field[0], field[1]);
      fieldCount += 1;
      if (
        listBytes <= this.#limits.listMaxBytes &&
        fieldCount <= this.#limits.fieldsMax
      ) headers.push(field);
    }
    if (headers.length < fieldCount) return { kind: "too_large" };
    return { kind: "list", headers, findings: judgeSection(headers) };
  }

  /** Size updates come before the first field only (section 4.2), at most two. */
  #readUpdates(): boolean {
    const cursor = this.#cursor;
    for (let count = 0; count < 2; count++) {
      if (
        cursor.position >= cursor.end ||
        (cursor.bytes[cursor.position]! & 0xe0) !== 0x20
      ) break;
      const capacityBytes = readInteger(cursor, 5);
      if (capacityBytes < 0 || capacityBytes > this.#tableMaxBytes) {
        return this.#fail("Table size update is over the limit");
      }
      this.#table.resize(capacityBytes);
    }
    if (this.#table.capacityBytes > this.#tableMaxBytes) {
      return this.#fail("Table size update is missing");
    }
    return true;
  }

  #readField(first: number): HeaderField | undefined {
    if (first >= 0x80) {
      return this.#fieldAt(readInteger(this.#cursor, 7));
    }
    if (first >= 0x40) {
      const field = this.#readLiteral(6);
      if (field !== undefined) this.#table.add(field);
      return field;
    }
    if (first >= 0x20) {
      this.#fail("Table size update is not at the start of the block");
      return undefined;
    }
    return this.#readLiteral(4);
  }

  /** `index` is -1 where the integer was broken: that is in no table either. */
  #fieldAt(index: number): HeaderField | undefined {
    const field = index >= 1 && index <= STATIC_COUNT
      ? STATIC_FIELDS[index - 1]
      : this.#table.at(index);
    if (field === undefined) this.#fail(`Index ${index} is in no table`);
    return field;
  }

  #readLiteral(prefixBits: number): HeaderField | undefined {
    const index = readInteger(this.#cursor, prefixBits);
    if (index < 0) {
      this.#fail("Name index is cut off or too large");
      return undefined;
    }
    const name = index === 0 ? this.#readText() : this.#fieldAt(index)?.[0];
    if (name === undefined) return undefined;
    const value = this.#readText();
    return value === undefined ? undefined : [name, value];
  }

  #readText(): string | undefined {
    const cursor = this.#cursor;
    const isHuffman = cursor.position < cursor.end &&
      cursor.bytes[cursor.position]! >= 0x80;
    const length = readInteger(cursor, 7);
    if (length < 0 || length > cursor.end - cursor.position) {
      this.#fail("String is cut off or too long");
      return undefined;
    }
    const from = cursor.position;
    cursor.position += length;
    if (!isHuffman) {
      return this.#strings.read(cursor.bytes, from, from + length);
    }
    return this.#readHuffmanText(from, length);
  }

  #readHuffmanText(from: number, length: number): string | undefined {
    // The shortest code has five bits.
    const boundBytes = Math.ceil(length * 8 / 5);
    if (this.#scratch.length < boundBytes) {
      this.#scratch = new Uint8Array(boundBytes * 2);
    }
    const range = { from, end: from + length };
    const count = readHuffman(this.#cursor.bytes, range, this.#scratch);
    if (count < 0) {
      this.#fail("Huffman code is broken");
      return undefined;
    }
    return this.#strings.read(this.#scratch, 0, count);
  }

  #fail(message: string): false {
    this.#problem = message;
    return false;
  }
}

function isSame(
  known: Uint8Array,
  bytes: Uint8Array,
  from: number,
  end: number,
): boolean {
  if (known.length !== end - from) return false;
  for (let i = 0; i < known.length; i++) {
    if (known[i] !== bytes[from + i]) return false;
  }
  return true;
}

/** First byte of a field, its prefix, and two integers of at most five bytes more. */
const FIELD_OVERHEAD_MAX_BYTES = 16;
const REMEMBERED_LISTS_MAX = 64;
const REMEMBERED_BLOCK_MAX_BYTES = 256;
const RECENT_LISTS = 8;

/** First bytes of RFC 7541 sections 6.1 to 6.3, and of strings (5.2). Permanent. */
const INDEXED: IntegerForm = { prefixBits: 7, first: 0x80 };
const LITERALS: Readonly<Record<Indexing, IntegerForm>> = {
  indexed: { prefixBits: 6, first: 0x40 },
  not_indexed: { prefixBits: 4, first: 0x00 },
  never_indexed: { prefixBits: 4, first: 0x10 },
};
const SIZE_UPDATE: IntegerForm = { prefixBits: 5, first: 0x20 };
const HUFFMAN_TEXT: IntegerForm = { prefixBits: 7, first: 0x80 };
const PLAIN_TEXT: IntegerForm = { prefixBits: 7, first: 0x00 };

interface RememberedList {
  readonly generation: number;
  readonly block: Uint8Array;
}

/** Serials of the entries with this name in the dynamic table. */
interface DynamicName {
  newestSerial: number;
  readonly valueSerials: Map<string, number>;
}

/**
 * Lists to blocks. What repeats from call to call enters the dynamic table and costs
 * one byte afterwards; what changes each time stays out of it; secrets are marked never
 * to be indexed by anyone.
 *
 * A block is remembered by its list, which never changes, while it may be written
 * again byte for byte:
 * 1. Encoding it added nothing to the table (it is a function of list and table).
 * 2. The table's generation is unchanged since; so no size update is due either.
 */
export class HpackEncoder {
  readonly #table: DynamicTable;
  readonly #capacityMaxBytes: number;
  readonly #rule: IndexingRule;
  readonly #useHuffman: boolean;
  readonly #names = new Map<string, DynamicName>();
  readonly #remembered = new Map<HeaderList, RememberedList>();
  readonly #recent: (HeaderList | undefined)[] = new Array(RECENT_LISTS).fill(
    undefined,
  );
  #recentNext = 0;
  /** The block that is being written. */
  #scratch = new Uint8Array(0);
  /** Size updates to write first: the lowest since the last block, then the last. */
  #smallestUpdate: number | undefined;
  #lastUpdate: number | undefined;

  constructor(
    options: {
      capacityMaxBytes: number;
      rule?: IndexingRule;
      text?: "huffman" | "plain";
    },
  ) {
    this.#capacityMaxBytes = options.capacityMaxBytes;
    // 4,096 until the peer's SETTINGS say otherwise (RFC 9113 section 6.5.2).
    const capacityBytes = Math.min(4_096, options.capacityMaxBytes);
    this.#table = new DynamicTable(
      capacityBytes,
      (field, serial) => this.#forget(field[0], field[1], serial),
    );
    if (capacityBytes !== 4_096) this.#noteUpdate(capacityBytes);
    this.#rule = options.rule ?? grpcIndexing;
    this.#useHuffman = options.text !== "plain";
  }

  get tableSizeBytes(): number {
    return this.#table.sizeBytes;
  }

  /** SETTINGS_HEADER_TABLE_SIZE of the peer; the next block says what we use of it. */
  setPeerCapacity(bytes: number): void {
    const capacityBytes = Math.min(bytes, this.#capacityMaxBytes);
    if (capacityBytes === this.#table.capacityBytes) return;
    this.#table.resize(capacityBytes);
    this.#noteUpdate(capacityBytes);
  }

  /** The block: valid until the next call, and not to be changed. */
  encode(headers: HeaderList): Uint8Array {
    const known = this.#remembered.get(headers);
    if (known?.generation === this.#table.generation) return known.block;

    const bound = boundBytes(headers);
    if (this.#scratch.length < bound) this.#scratch = new Uint8Array(bound);
    const into = this.#scratch;
    const start = this.#writeUpdates(into, 0);
    const { generation } = this.#table;
    let end = start;
    try {
      for (const [name, value] of headers) {
        end = this.#writeField(name, value, into, end);
      }
    } catch (error) {
      this.#startAnew();
      throw error;
    }
    const block = into.subarray(0, end);
    if (start === 0 && generation === this.#table.generation) {
      this.#remember(headers, block);
    }
    return block;
  }

  /**
   * A block that breaks off is never sent: what it added is in our table alone. The
   * next block empties both.
   */
  #startAnew(): void {
    const { capacityBytes } = this.#table;
    this.#table.resize(0);
    this.#table.resize(capacityBytes);
    this.#noteUpdate(0);
    this.#noteUpdate(capacityBytes);
  }

  #noteUpdate(capacityBytes: number): void {
    this.#smallestUpdate = Math.min(
      this.#smallestUpdate ?? capacityBytes,
      capacityBytes,
    );
    this.#lastUpdate = capacityBytes;
  }

  #writeUpdates(into: Uint8Array, position: number): number {
    const last = this.#lastUpdate;
    const smallest = this.#smallestUpdate;
    if (last === undefined || smallest === undefined) return position;
    this.#lastUpdate = undefined;
    this.#smallestUpdate = undefined;
    if (smallest < last) {
      position = writeInteger(into, position, SIZE_UPDATE, smallest);
    }
    return writeInteger(into, position, SIZE_UPDATE, last);
  }

  #writeField(
    name: string,
    value: string,
    into: Uint8Array,
    position: number,
  ): number {
    const fixed = STATIC_NAMES.get(name);
    const dynamic = this.#names.get(name);
    const fixedIndex = fixed?.valueIndexes.get(value);
    if (fixedIndex !== undefined) {
      into[position] = 0x80 | fixedIndex;
      return position + 1;
    }
    const serial = dynamic?.valueSerials.get(value);
    if (serial !== undefined) {
      const index = this.#table.indexOfSerial(serial);
      return writeInteger(into, position, INDEXED, index);
    }
    const indexing = this.#rule(name, {
      tableShare: fieldSizeBytes(name, value) / this.#table.capacityBytes,
      isNameKnown: fixed !== undefined || dynamic !== undefined,
      valueCount: dynamic?.valueSerials.size ?? 0,
    });
    const nameIndex = fixed !== undefined
      ? fixed.index
      : dynamic !== undefined
      ? this.#table.indexOfSerial(dynamic.newestSerial)
      : 0;
    position = writeInteger(into, position, LITERALS[indexing], nameIndex);
    if (nameIndex === 0) position = this.#writeText(name, into, position);
    position = this.#writeText(value, into, position);
    if (indexing === "indexed") this.#add(name, value);
    return position;
  }

  #writeText(text: string, into: Uint8Array, position: number): number {
    const codedLength = this.#useHuffman ? huffmanLength(text) : 0;
    if (codedLength <= text.length && this.#useHuffman) {
      position = writeInteger(into, position, HUFFMAN_TEXT, codedLength);
      return writeHuffman(into, position, text);
    }
    position = writeInteger(into, position, PLAIN_TEXT, text.length);
    return writeLatin1(into, position, text);
  }

  #add(name: string, value: string): void {
    const serial = this.#table.add([name, value]);
    if (serial === -1) return;
    const known = this.#names.get(name);
    if (known === undefined) {
      this.#names.set(name, {
        newestSerial: serial,
        valueSerials: new Map([[value, serial]]),
      });
    } else {
      known.newestSerial = serial;
      known.valueSerials.set(value, serial);
    }
  }

  #forget(name: string, value: string, serial: number): void {
    const known = this.#names.get(name);
    if (known === undefined) return;
    if (known.valueSerials.get(value) === serial) {
      known.valueSerials.delete(value);
    }
    if (known.valueSerials.size === 0) this.#names.delete(name);
  }

  /** Keeps a block on the second sight of its list: a list made per call is not worth it. */
  #remember(headers: HeaderList, block: Uint8Array): void {
    if (block.length > REMEMBERED_BLOCK_MAX_BYTES) return;
    if (!this.#recent.includes(headers)) {
      this.#recent[this.#recentNext] = headers;
      this.#recentNext = (this.#recentNext + 1) % RECENT_LISTS;
      return;
    }
    if (this.#remembered.size >= REMEMBERED_LISTS_MAX) this.#remembered.clear();
    this.#remembered.set(headers, {
      generation: this.#table.generation,
      block: block.slice(),
    });
  }
}

/** Room that a block needs at most. */
function boundBytes(headers: HeaderList): number {
  let bytes = FIELD_OVERHEAD_MAX_BYTES; // two size updates
  for (const [name, value] of headers) {
    bytes += FIELD_OVERHEAD_MAX_BYTES + name.length + value.length;
  }
  return bytes;
}

/** How a field that is in no table is written (RFC 7541 section 6.2). */
export type Indexing = "indexed" | "not_indexed" | "never_indexed";

interface IndexingCandidate {
  /** Size of its entry as a part of the whole table. */
  readonly tableShare: number;
  /** Whether a table has its name, so that a literal is only its value. */
  readonly isNameKnown: boolean;
  /** Values of this name in the dynamic table. */
  readonly valueCount: number;
}

type IndexingRule = (
  name: string,
  candidate: IndexingCandidate,
) => Indexing;

/** Their value changes with every call, so that only their name is worth a place. */
const CHANGING_NAMES: ReadonlySet<string> = new Set([
  "content-length",
  "date",
  "grpc-message",
  "grpc-status-details-bin",
  "grpc-timeout",
  "traceparent",
  "tracestate",
]);

/** Nobody on the way may index them (RFC 7541 section 7.1.3). */
const SECRET_NAMES: ReadonlySet<string> = new Set([
  "authorization",
  "cookie",
  "proxy-authorization",
  "set-cookie",
]);

/** A larger entry would push out too many others. */
const TABLE_SHARE_MAX = 1 / 4;
/** More values of one name stay out, so that no name can flush the table. */
const VALUES_PER_NAME_MAX = 16;

/** What repeats from call to call enters the dynamic table, secrets never do. */
function grpcIndexing(
  name: string,
  candidate: IndexingCandidate,
): Indexing {
  if (SECRET_NAMES.has(name)) return "never_indexed";
  if (candidate.tableShare > TABLE_SHARE_MAX) return "not_indexed";
  if (CHANGING_NAMES.has(name)) {
    return candidate.isNameKnown ? "not_indexed" : "indexed";
  }
  return candidate.valueCount >= VALUES_PER_NAME_MAX
    ? "not_indexed"
    : "indexed";
}
