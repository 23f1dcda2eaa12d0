/**
 * The HPACK encoder and decoder (RFC 7541 section 6). Both cache recent
 * results, because gRPC calls repeat their headers.
 */
import { type SectionInfo, validateSection } from "../message_rules.ts";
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

/** The limits of an `HpackDecoder`. */
export interface DecoderLimits {
  /** The dynamic table size that is announced in SETTINGS_HEADER_TABLE_SIZE. */
  readonly tableBytes: number;
  /** Maximum size of a decoded header list. */
  readonly listMaxBytes: number;
  /** Maximum number of fields in a header list. */
  readonly fieldsMax: number;
}

/**
 * A decoded header list, or the reason that decoding failed. "too_large" is a
 * stream error, and "malformed" is a connection error.
 */
export type DecodeResult =
  | {
    readonly kind: "list";
    readonly headers: HeaderList;
    /**
     * The result of validating the list; undefined if it violates the HTTP/2
     * field rules.
     */
    readonly info: SectionInfo | undefined;
  }
  | { readonly kind: "too_large" }
  | { readonly kind: "malformed"; readonly message: string };

const CACHE_SLOTS = 64; // a power of two
const CACHED_INPUT_MAX_BYTES = 128;
const DEFAULT_TABLE_BYTES = 4_096;

/**
 * A slot of the decoder's cache. `bytes` and `result` are set once the block
 * has been seen twice.
 */
interface CachedBlock {
  hash: number;
  generation: number;
  bytes: Uint8Array | undefined;
  result: DecodeResult | undefined;
}

/**
 * Decodes header blocks, checking every length. A list that exceeds the limits
 * is still decoded to its end, to keep the dynamic table in sync with the peer.
 *
 * A block that does not modify the table is cached by its bytes and the table's
 * generation. A repeated block then yields the same list object and is
 * validated only once.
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
  readonly #cache: (CachedBlock | undefined)[] = new Array(
    CACHE_SLOTS,
  ).fill(undefined);
  #scratch = new Uint8Array(256);
  /**
   * The largest table size that the peer may use. The default size is allowed
   * until the peer acknowledges this endpoint's SETTINGS.
   */
  #tableMaxBytes: number;
  #errorMessage = "";

  constructor(limits: DecoderLimits) {
    this.#limits = limits;
    this.#tableMaxBytes = Math.max(limits.tableBytes, DEFAULT_TABLE_BYTES);
  }

  /** The current size of the dynamic table. */
  get tableSizeBytes(): number {
    return this.#table.sizeBytes;
  }

  /**
   * Starts enforcing the announced table size. If that is below the current
   * capacity, the peer's next block must start with a size update.
   */
  onSettingsAcknowledged(): void {
    this.#tableMaxBytes = this.#limits.tableBytes;
  }

  /**
   * Decodes the block from `start` to `end`. It must be called for every block,
   * in order.
   */
  decode(bytes: Uint8Array, start: number, end: number): DecodeResult {
    if (end - start > CACHED_INPUT_MAX_BYTES) {
      return this.#decodeBlock(bytes, start, end);
    }
    let hash = end - start;
    for (let i = start; i < end; i++) {
      hash = Math.imul(hash, 31) + bytes[i]! | 0;
    }
    const slot = (hash ^ (hash >>> 16)) & (CACHE_SLOTS - 1);
    const cached = this.#cache[slot];
    const generation = this.#table.generation;
    const isSeen = cached !== undefined && cached.hash === hash;
    if (
      isSeen && cached.generation === generation &&
      cached.result !== undefined &&
      equalsRange(cached.bytes!, bytes, start, end)
    ) return cached.result;
    const result = this.#decodeBlock(bytes, start, end);
    // Cache a block only when it repeats, to avoid copying blocks that differ
    // in every call.
    const shouldCache = isSeen && generation === this.#table.generation;
    this.#cache[slot] = {
      hash,
      generation,
      bytes: shouldCache ? bytes.slice(start, end) : undefined,
      result: shouldCache ? result : undefined,
    };
    return result;
  }

  #decodeBlock(
    bytes: Uint8Array,
    start: number,
    end: number,
  ): DecodeResult {
    const cursor = this.#cursor;
    cursor.bytes = bytes;
    cursor.position = start;
    cursor.end = end;
    this.#errorMessage = "";
    const result = this.#readSizeUpdates() ? this.#readFields() : undefined;
    cursor.bytes = this.#scratch; // Do not retain the caller's chunk.
    return result ?? { kind: "malformed", message: this.#errorMessage };
  }

  #readFields(): DecodeResult | undefined {
    const cursor = this.#cursor;
    const headers: HeaderField[] = [];
    let headerListBytes = 0;
    let fieldCount = 0;
    while (cursor.position < cursor.end) {
      const field = this.#readField(cursor.bytes[cursor.position]!);
      if (field === undefined) return undefined;
      headerListBytes += fieldSizeBytes(field[0], field[1]);
      fieldCount += 1;
      if (
        headerListBytes <= this.#limits.listMaxBytes &&
        fieldCount <= this.#limits.fieldsMax
      ) headers.push(field);
    }
    if (headers.length < fieldCount) return { kind: "too_large" };
    return { kind: "list", headers, info: validateSection(headers) };
  }

  /**
   * Reads up to two dynamic table size updates, which must precede the first
   * field (section 4.2).
   */
  #readSizeUpdates(): boolean {
    const cursor = this.#cursor;
    for (let count = 0; count < 2; count++) {
      if (
        cursor.position >= cursor.end ||
        (cursor.bytes[cursor.position]! & 0xe0) !== 0x20
      ) break;
      const capacityBytes = readInteger(cursor, 5);
      if (capacityBytes < 0 || capacityBytes > this.#tableMaxBytes) {
        return this.#fail("Table size update exceeds the limit");
      }
      this.#table.resize(capacityBytes);
    }
    if (this.#table.capacityBytes > this.#tableMaxBytes) {
      return this.#fail("Table size update is missing");
    }
    return true;
  }

  #readField(firstByte: number): HeaderField | undefined {
    if (firstByte >= 0x80) {
      return this.#lookUpField(readInteger(this.#cursor, 7));
    }
    if (firstByte >= 0x40) {
      const field = this.#readLiteral(6);
      if (field !== undefined) this.#table.add(field);
      return field;
    }
    if (firstByte >= 0x20) {
      this.#fail("Table size update is not at the start of the block");
      return undefined;
    }
    return this.#readLiteral(4);
  }

  /**
   * Returns the field at an index of the static or dynamic table. The index -1,
   * which marks a malformed integer, fails like any invalid index.
   */
  #lookUpField(index: number): HeaderField | undefined {
    const field = index >= 1 && index <= STATIC_COUNT
      ? STATIC_FIELDS[index - 1]
      : this.#table.at(index);
    if (field === undefined) this.#fail(`Invalid table index ${index}`);
    return field;
  }

  #readLiteral(prefixBits: number): HeaderField | undefined {
    const index = readInteger(this.#cursor, prefixBits);
    if (index < 0) {
      this.#fail("Name index is truncated or too large");
      return undefined;
    }
    const name = index === 0
      ? this.#readString()
      : this.#lookUpField(index)?.[0];
    if (name === undefined) return undefined;
    const value = this.#readString();
    return value === undefined ? undefined : [name, value];
  }

  #readString(): string | undefined {
    const cursor = this.#cursor;
    const isHuffman = cursor.position < cursor.end &&
      cursor.bytes[cursor.position]! >= 0x80;
    const length = readInteger(cursor, 7);
    if (length < 0 || length > cursor.end - cursor.position) {
      this.#fail("String literal is truncated or too long");
      return undefined;
    }
    const start = cursor.position;
    cursor.position += length;
    if (!isHuffman) {
      return this.#strings.read(cursor.bytes, start, start + length);
    }
    return this.#readHuffmanString(start, length);
  }

  #readHuffmanString(start: number, length: number): string | undefined {
    // The shortest code has five bits.
    const maxDecodedBytes = Math.ceil(length * 8 / 5);
    if (this.#scratch.length < maxDecodedBytes) {
      this.#scratch = new Uint8Array(maxDecodedBytes * 2);
    }
    const range = { start, end: start + length };
    const count = readHuffman(this.#cursor.bytes, range, this.#scratch);
    if (count < 0) {
      this.#fail("Invalid Huffman code");
      return undefined;
    }
    return this.#strings.read(this.#scratch, 0, count);
  }

  #fail(message: string): false {
    this.#errorMessage = message;
    return false;
  }
}

function equalsRange(
  expected: Uint8Array,
  bytes: Uint8Array,
  start: number,
  end: number,
): boolean {
  if (expected.length !== end - start) return false;
  for (let i = 0; i < expected.length; i++) {
    if (expected[i] !== bytes[start + i]) return false;
  }
  return true;
}

/** Upper bound on the encoded size of a field, excluding its name and value. */
const FIELD_OVERHEAD_MAX_BYTES = 16;
const CACHED_LISTS_MAX = 64;
const CACHED_OUTPUT_MAX_BYTES = 256;
const RECENT_LISTS_MAX = 8;

/**
 * The bit patterns of the representations, as defined in RFC 7541 sections 5.2
 * and 6.1 to 6.3.
 */
const INDEXED: IntegerForm = { prefixBits: 7, pattern: 0x80 };
const LITERALS: Readonly<Record<Indexing, IntegerForm>> = {
  indexed: { prefixBits: 6, pattern: 0x40 },
  not_indexed: { prefixBits: 4, pattern: 0x00 },
  never_indexed: { prefixBits: 4, pattern: 0x10 },
};
const SIZE_UPDATE: IntegerForm = { prefixBits: 5, pattern: 0x20 };
const HUFFMAN_TEXT: IntegerForm = { prefixBits: 7, pattern: 0x80 };
const PLAIN_TEXT: IntegerForm = { prefixBits: 7, pattern: 0x00 };

/** An encoded header list, and the table generation for which it is valid. */
interface CachedList {
  readonly generation: number;
  readonly block: Uint8Array;
}

/** The serial numbers of the dynamic table entries that share a name. */
interface DynamicNameEntries {
  newestSerial: number;
  readonly valueSerials: Map<string, number>;
}

/**
 * Encodes header lists. Fields that repeat across calls are added to the
 * dynamic table and then take one byte. Values that change with every call are
 * not indexed, and sensitive ones are marked as never indexed.
 *
 * An encoded block is cached by the identity of its list, and is reused if:
 * 1. Encoding it added nothing to the table, so it depends only on the list and
 *    the table.
 * 2. The table's generation is unchanged, so no size update is due either.
 */
export class HpackEncoder {
  readonly #table: DynamicTable;
  readonly #capacityMaxBytes: number;
  readonly #indexingRule: IndexingRule;
  readonly #useHuffman: boolean;
  readonly #names = new Map<string, DynamicNameEntries>();
  readonly #cache = new Map<HeaderList, CachedList>();
  /** A ring of recently encoded lists, used to detect lists that repeat. */
  readonly #recentLists: (HeaderList | undefined)[] = new Array(
    RECENT_LISTS_MAX,
  ).fill(
    undefined,
  );
  #nextRecentIndex = 0;
  /** The buffer for the block that is being encoded. */
  #scratch = new Uint8Array(0);
  /**
   * The pending size updates: the smallest size since the previous block, then
   * the final size (section 4.2).
   */
  #smallestPendingSize: number | undefined;
  #finalPendingSize: number | undefined;

  constructor(
    options: {
      capacityMaxBytes: number;
      rule?: IndexingRule;
      text?: "huffman" | "plain";
    },
  ) {
    this.#capacityMaxBytes = options.capacityMaxBytes;
    // The size is 4,096 until the peer's SETTINGS change it (RFC 9113 section
    // 6.5.2).
    const capacityBytes = Math.min(4_096, options.capacityMaxBytes);
    this.#table = new DynamicTable(
      capacityBytes,
      (field, serial) => this.#onEvict(field[0], field[1], serial),
    );
    if (capacityBytes !== 4_096) this.#queueSizeUpdate(capacityBytes);
    this.#indexingRule = options.rule ?? chooseGrpcIndexing;
    this.#useHuffman = options.text !== "plain";
  }

  /** The current size of the dynamic table. */
  get tableSizeBytes(): number {
    return this.#table.sizeBytes;
  }

  /**
   * Applies the peer's SETTINGS_HEADER_TABLE_SIZE. The next block announces the
   * resulting size.
   */
  setPeerCapacity(bytes: number): void {
    const capacityBytes = Math.min(bytes, this.#capacityMaxBytes);
    if (capacityBytes === this.#table.capacityBytes) return;
    this.#table.resize(capacityBytes);
    this.#queueSizeUpdate(capacityBytes);
  }

  /**
   * Encodes a header list. The result is valid until the next call and must not
   * be modified.
   */
  encode(headers: HeaderList): Uint8Array {
    const cached = this.#cache.get(headers);
    if (cached?.generation === this.#table.generation) return cached.block;

    const bound = maxBlockBytes(headers);
    if (this.#scratch.length < bound) this.#scratch = new Uint8Array(bound);
    const target = this.#scratch;
    const start = this.#writeSizeUpdates(target, 0);
    const { generation } = this.#table;
    let end = start;
    try {
      for (const [name, value] of headers) {
        end = this.#writeField(name, value, target, end);
      }
    } catch (error) {
      this.#resetTable();
      throw error;
    }
    const block = target.subarray(0, end);
    if (start === 0 && generation === this.#table.generation) {
      this.#addToCache(headers, block);
    }
    return block;
  }

  /**
   * Empties the table after encoding has failed, because the peer never
   * receives the entries that the failed block added. The next block empties
   * the peer's table too.
   */
  #resetTable(): void {
    const { capacityBytes } = this.#table;
    this.#table.resize(0);
    this.#table.resize(capacityBytes);
    this.#queueSizeUpdate(0);
    this.#queueSizeUpdate(capacityBytes);
  }

  #queueSizeUpdate(capacityBytes: number): void {
    this.#smallestPendingSize = Math.min(
      this.#smallestPendingSize ?? capacityBytes,
      capacityBytes,
    );
    this.#finalPendingSize = capacityBytes;
  }

  #writeSizeUpdates(target: Uint8Array, position: number): number {
    const last = this.#finalPendingSize;
    const smallest = this.#smallestPendingSize;
    if (last === undefined || smallest === undefined) return position;
    this.#finalPendingSize = undefined;
    this.#smallestPendingSize = undefined;
    if (smallest < last) {
      position = writeInteger(target, position, SIZE_UPDATE, smallest);
    }
    return writeInteger(target, position, SIZE_UPDATE, last);
  }

  #writeField(
    name: string,
    value: string,
    target: Uint8Array,
    position: number,
  ): number {
    const staticName = STATIC_NAMES.get(name);
    const dynamicName = this.#names.get(name);
    const staticIndex = staticName?.valueIndexes.get(value);
    if (staticIndex !== undefined) {
      target[position] = 0x80 | staticIndex;
      return position + 1;
    }
    const serial = dynamicName?.valueSerials.get(value);
    if (serial !== undefined) {
      const index = this.#table.indexOfSerial(serial);
      return writeInteger(target, position, INDEXED, index);
    }
    const indexing = this.#indexingRule(name, {
      tableShare: fieldSizeBytes(name, value) / this.#table.capacityBytes,
      isNameKnown: staticName !== undefined || dynamicName !== undefined,
      valueCount: dynamicName?.valueSerials.size ?? 0,
    });
    const nameIndex = staticName !== undefined
      ? staticName.index
      : dynamicName !== undefined
      ? this.#table.indexOfSerial(dynamicName.newestSerial)
      : 0;
    position = writeInteger(target, position, LITERALS[indexing], nameIndex);
    if (nameIndex === 0) position = this.#writeString(name, target, position);
    position = this.#writeString(value, target, position);
    if (indexing === "indexed") this.#addToTable(name, value);
    return position;
  }

  #writeString(text: string, target: Uint8Array, position: number): number {
    const huffmanBytes = this.#useHuffman ? huffmanLength(text) : 0;
    if (huffmanBytes <= text.length && this.#useHuffman) {
      position = writeInteger(target, position, HUFFMAN_TEXT, huffmanBytes);
      return writeHuffman(target, position, text);
    }
    position = writeInteger(target, position, PLAIN_TEXT, text.length);
    return writeLatin1(target, position, text);
  }

  #addToTable(name: string, value: string): void {
    const serial = this.#table.add([name, value]);
    if (serial === -1) return;
    const entries = this.#names.get(name);
    if (entries === undefined) {
      this.#names.set(name, {
        newestSerial: serial,
        valueSerials: new Map([[value, serial]]),
      });
    } else {
      entries.newestSerial = serial;
      entries.valueSerials.set(value, serial);
    }
  }

  #onEvict(name: string, value: string, serial: number): void {
    const entries = this.#names.get(name);
    if (entries === undefined) return;
    if (entries.valueSerials.get(value) === serial) {
      entries.valueSerials.delete(value);
    }
    if (entries.valueSerials.size === 0) this.#names.delete(name);
  }

  /**
   * Caches a block once its list is seen a second time. Lists built for a
   * single call are not cached.
   */
  #addToCache(headers: HeaderList, block: Uint8Array): void {
    if (block.length > CACHED_OUTPUT_MAX_BYTES) return;
    if (!this.#recentLists.includes(headers)) {
      this.#recentLists[this.#nextRecentIndex] = headers;
      this.#nextRecentIndex = (this.#nextRecentIndex + 1) % RECENT_LISTS_MAX;
      return;
    }
    if (this.#cache.size >= CACHED_LISTS_MAX) this.#cache.clear();
    this.#cache.set(headers, {
      generation: this.#table.generation,
      block: block.slice(),
    });
  }
}

/** Returns an upper bound on the encoded size of a list. */
function maxBlockBytes(headers: HeaderList): number {
  let bytes = FIELD_OVERHEAD_MAX_BYTES; // for two size updates
  for (const [name, value] of headers) {
    bytes += FIELD_OVERHEAD_MAX_BYTES + name.length + value.length;
  }
  return bytes;
}

/**
 * The literal representation of a field that is not in a table (RFC 7541
 * section 6.2).
 */
export type Indexing = "indexed" | "not_indexed" | "never_indexed";

interface IndexingCandidate {
  /** The size of the field's entry as a fraction of the table's capacity. */
  readonly tableShare: number;
  /** Whether the name is in a table, so that only the value needs a literal. */
  readonly isNameKnown: boolean;
  /** The number of values with this name in the dynamic table. */
  readonly valueCount: number;
}

/** Selects the representation of a field that is not in a table. */
type IndexingRule = (
  name: string,
  candidate: IndexingCandidate,
) => Indexing;

/**
 * Fields whose value changes with every call. Each is indexed once, so that
 * later blocks can refer to its name.
 */
const VOLATILE_NAMES: ReadonlySet<string> = new Set([
  "content-length",
  "date",
  "grpc-message",
  "grpc-status-details-bin",
  "grpc-timeout",
  "traceparent",
  "tracestate",
]);

/**
 * Sensitive fields, which intermediaries must not index either (RFC 7541
 * section 7.1.3).
 */
const SENSITIVE_NAMES: ReadonlySet<string> = new Set([
  "authorization",
  "cookie",
  "proxy-authorization",
  "set-cookie",
]);

/**
 * Maximum size of an entry as a fraction of the table. A larger one would evict
 * too many others.
 */
const TABLE_SHARE_MAX = 1 / 4;
/**
 * Maximum number of indexed values per name, so that one name cannot flush the
 * table.
 */
const VALUES_PER_NAME_MAX = 16;

/**
 * The default indexing rule. It indexes fields that repeat across calls, and
 * marks sensitive fields as never indexed.
 */
function chooseGrpcIndexing(
  name: string,
  candidate: IndexingCandidate,
): Indexing {
  if (SENSITIVE_NAMES.has(name)) return "never_indexed";
  if (candidate.tableShare > TABLE_SHARE_MAX) return "not_indexed";
  if (VOLATILE_NAMES.has(name)) {
    return candidate.isNameKnown ? "not_indexed" : "indexed";
  }
  return candidate.valueCount >= VALUES_PER_NAME_MAX
    ? "not_indexed"
    : "indexed";
}
