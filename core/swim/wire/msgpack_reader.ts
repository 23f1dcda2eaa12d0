/**
 * Reads untrusted msgpack in both the old (raw) and the current (str and bin)
 * format. The reader never throws: the first error is stored in `failure`, and
 * all later reads return zero values. Byte strings are returned as views, and
 * skipped values are not materialized.
 */
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import { MSGPACK_NESTING_MAX } from "../swim_limits.ts";

/**
 * A reader's error state. An "incomplete" read may succeed with more input,
 * whereas "corrupt" is final.
 */
export type MsgpackFailure = "none" | "incomplete" | "corrupt";

const textDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Reads msgpack values in sequence from a byte array. */
export class MsgpackReader {
  #failure: MsgpackFailure = "none";
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #position: number;

  constructor(bytes: Uint8Array, position = 0) {
    this.#bytes = bytes;
    this.#view = new DataView(
      bytes.buffer,
      bytes.byteOffset,
      bytes.byteLength,
    );
    this.#position = position;
  }

  /** The first failure, or "none". */
  get failure(): MsgpackFailure {
    return this.#failure;
  }

  /** Whether all reads so far have succeeded. */
  get ok(): boolean {
    return this.#failure === "none";
  }

  /** The position of the next unread byte. */
  get position(): number {
    return this.#position;
  }

  /**
   * Reads a map header and returns the number of pairs. Nil counts as an empty
   * map.
   */
  map(countMax = Number.MAX_SAFE_INTEGER): number {
    return this.#readCount(0x80, 0xde, countMax);
  }

  /**
   * Reads an array header and returns the number of elements. Nil counts as an
   * empty array.
   */
  array(countMax = Number.MAX_SAFE_INTEGER): number {
    return this.#readCount(0x90, 0xdc, countMax);
  }

  /** Consumes the next value if it is nil, and reports whether it was. */
  takeNil(): boolean {
    if (!this.ok || this.#bytes[this.#position] !== 0xc0) return false;
    this.#position++;
    return true;
  }

  /** Reads a boolean. */
  boolean(): boolean {
    const tag = this.#readTag();
    if (tag !== 0xc2 && tag !== 0xc3) this.#markCorrupt();
    return tag === 0xc3;
  }

  /**
   * Reads an integer from 0 to `max` in any encoding. `max` must be a safe
   * integer.
   */
  unsigned(max: number): number {
    const value = this.#readInteger(this.#readTag());
    if (this.ok && value >= 0 && value <= max) return value;
    this.#markCorrupt();
    return 0;
  }

  /** Reads a floating-point number or an integer. */
  float(): number {
    const tag = this.#readTag();
    if (tag === 0xcb) {
      return this.#readNumber(8, (offset) => this.#view.getFloat64(offset));
    }
    if (tag === 0xca) {
      return this.#readNumber(4, (offset) => this.#view.getFloat32(offset));
    }
    return this.#readInteger(tag);
  }

  /** Reads a raw, str or bin value as a view. Nil counts as empty. */
  raw(lengthMax = Number.MAX_SAFE_INTEGER): Uint8Array {
    const length = this.#readRawLength(this.#readTag());
    if (!this.ok) return EMPTY_BYTES;
    if (length > lengthMax) return this.#markCorrupt();
    if (!this.#ensureAvailable(length)) return EMPTY_BYTES;
    const start = this.#position;
    this.#position += length;
    return this.#bytes.subarray(start, this.#position);
  }

  /** Reads a raw, str or bin value as a string. Invalid UTF-8 is corrupt. */
  text(lengthMax = Number.MAX_SAFE_INTEGER): string {
    const raw = this.raw(lengthMax);
    if (raw.length > 64) return this.#decodeUtf8(raw);
    let text = "";
    for (let i = 0; i < raw.length; i++) {
      const code = raw[i]!;
      if (code >= 0x80) return this.#decodeUtf8(raw);
      text += String.fromCharCode(code);
    }
    return text;
  }

  /** Skips one value of any type, including nested values. */
  skip(): void {
    // `pending` holds the number of values left to skip at each nesting level.
    const pending = [1];
    while (this.ok && pending.length > 0) {
      const top = pending.length - 1;
      if (pending[top] === 0) {
        pending.pop();
        continue;
      }
      pending[top]!--;
      const nestedCount = this.#skipOne();
      if (nestedCount > 0) pending.push(nestedCount);
      if (pending.length > MSGPACK_NESTING_MAX) this.#markCorrupt();
    }
  }

  /**
   * Skips a scalar or a container's header, and returns the number of nested
   * values.
   */
  #skipOne(): number {
    const tag = this.#peekTag();
    if ((tag & 0xf0) === 0x80 || tag === 0xde || tag === 0xdf) {
      return 2 * this.map();
    }
    if ((tag & 0xf0) === 0x90 || tag === 0xdc || tag === 0xdd) {
      return this.array();
    }
    if (isRaw(tag)) this.raw();
    else if (tag === 0xc0 || tag === 0xc2 || tag === 0xc3) this.#position++;
    else this.float();
    return 0;
  }

  #decodeUtf8(raw: Uint8Array): string {
    try {
      return textDecoder.decode(raw);
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
      this.#markCorrupt();
      return "";
    }
  }

  /**
   * Reads the element count of a map or array, given the tags of its fixed-size
   * and 16-bit forms.
   */
  #readCount(fixTag: number, tag16: number, countMax: number): number {
    const tag = this.#readTag();
    let count = 0;
    if ((tag & 0xf0) === fixTag) count = tag & 0x0f;
    else if (tag === tag16) count = this.#readUint(2);
    else if (tag === tag16 + 1) count = this.#readUint(4);
    else if (tag !== 0xc0) this.#markCorrupt();
    if (count <= countMax) return count;
    this.#markCorrupt();
    return 0;
  }

  #readRawLength(tag: number): number {
    if ((tag & 0xe0) === 0xa0) return tag & 0x1f;
    if (tag === 0xc0) return 0;
    if (tag === 0xda || tag === 0xc5) return this.#readUint(2);
    if (tag === 0xdb || tag === 0xc6) return this.#readUint(4);
    if (tag === 0xd9 || tag === 0xc4) return this.#readUint(1);
    this.#markCorrupt();
    return 0;
  }

  #readInteger(tag: number): number {
    if (tag < 0x80) return tag;
    if (tag >= 0xe0) return tag - 0x100;
    switch (tag) {
      case 0xcc:
        return this.#readUint(1);
      case 0xcd:
        return this.#readUint(2);
      case 0xce:
        return this.#readUint(4);
      case 0xcf:
        return this.#readNumber(
          8,
          (offset) => this.#toSafeInteger(this.#view.getBigUint64(offset)),
        );
      case 0xd0:
        return this.#readNumber(1, (offset) => this.#view.getInt8(offset));
      case 0xd1:
        return this.#readNumber(2, (offset) => this.#view.getInt16(offset));
      case 0xd2:
        return this.#readNumber(4, (offset) => this.#view.getInt32(offset));
      case 0xd3:
        return this.#readNumber(
          8,
          (offset) => this.#toSafeInteger(this.#view.getBigInt64(offset)),
        );
      default:
        this.#markCorrupt();
        return 0;
    }
  }

  #toSafeInteger(value: bigint): number {
    const number = Number(value);
    if (!Number.isSafeInteger(number)) this.#markCorrupt();
    return number;
  }

  #readUint(width: 1 | 2 | 4): number {
    if (!this.#ensureAvailable(width)) return 0;
    const offset = this.#position;
    this.#position += width;
    if (width === 1) return this.#bytes[offset]!;
    return width === 2
      ? this.#view.getUint16(offset)
      : this.#view.getUint32(offset);
  }

  #readNumber(width: number, read: (offset: number) => number): number {
    if (!this.#ensureAvailable(width)) return 0;
    const offset = this.#position;
    this.#position += width;
    return read(offset);
  }

  #peekTag(): number {
    return this.#ensureAvailable(1) ? this.#bytes[this.#position]! : 0xc0;
  }

  #readTag(): number {
    return this.#ensureAvailable(1) ? this.#bytes[this.#position++]! : 0xc0;
  }

  /**
   * Reports whether `count` more bytes are available, and records an
   * "incomplete" failure if not.
   */
  #ensureAvailable(count: number): boolean {
    if (!this.ok) return false;
    if (this.#position + count <= this.#bytes.length) return true;
    this.#failure = "incomplete";
    return false;
  }

  /**
   * Marks the input as corrupt, unless an earlier failure is already recorded.
   */
  #markCorrupt(): Uint8Array {
    if (this.ok) this.#failure = "corrupt";
    return EMPTY_BYTES;
  }
}

/**
 * Decodes a memberlist or Serf message, which is a type byte followed by
 * msgpack. Returns undefined if the body is malformed or `readBody` does not
 * know the type.
 */
export function decodeTypedMessage<T>(
  bytes: Uint8Array,
  readBody: (bytes: Uint8Array, reader: MsgpackReader) => T | undefined,
): T | undefined {
  const reader = new MsgpackReader(bytes, 1);
  const message = readBody(bytes, reader);
  return reader.ok ? message : undefined;
}

function isRaw(tag: number): boolean {
  return (tag & 0xe0) === 0xa0 || (tag >= 0xd9 && tag <= 0xdb) ||
    (tag >= 0xc4 && tag <= 0xc6);
}
