/**
 * Encodes and decodes the fields of messages and replicated state: big-endian
 * integers, varints and short strings. The reader treats its input as untrusted
 * and throws `corrupt` for a truncated or invalid field.
 */
import { readU64, writeU64 } from "./bytes.ts";
import { ProglogError } from "../errors.ts";

const TEXT_BYTES_MAX = 255;
/** Maximum size of one UTF-16 code unit in UTF-8. */
const UTF8_BYTES_PER_UNIT_MAX = 3;
const VARINT_BYTES_MAX = 8;

const utf8Decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const utf8Encoder = new TextEncoder();

/** Appends fields to a growing buffer. */
export class ByteWriter {
  #bytes = new Uint8Array(256);
  #view = new DataView(this.#bytes.buffer);
  #length = 0;

  /** Writes an unsigned 8-bit integer. */
  u8(value: number): void {
    this.#ensureCapacity(1);
    this.#view.setUint8(this.#length++, value);
  }

  /** Writes an unsigned 16-bit integer. */
  u16(value: number): void {
    this.#ensureCapacity(2);
    this.#view.setUint16(this.#length, value);
    this.#length += 2;
  }

  /** Writes an unsigned 32-bit integer. */
  u32(value: number): void {
    this.#ensureCapacity(4);
    this.#view.setUint32(this.#length, value);
    this.#length += 4;
  }

  /** Writes a non-negative integer below 2^53 as 8 bytes. */
  u64(value: number): void {
    this.#ensureCapacity(8);
    writeU64(this.#view, this.#length, value);
    this.#length += 8;
  }

  /** Writes an opaque 64-bit ID. */
  id64(value: bigint): void {
    this.#ensureCapacity(8);
    this.#view.setBigUint64(this.#length, value);
    this.#length += 8;
  }

  /**
   * Writes a non-negative integer below 2^53 as a varint: 7 bits per byte,
   * least significant first.
   */
  varint(value: number): void {
    this.#ensureCapacity(VARINT_BYTES_MAX);
    let remaining = value;
    while (remaining >= 0x80) {
      this.#bytes[this.#length++] = (remaining % 128) | 0x80;
      remaining = Math.floor(remaining / 128);
    }
    this.#bytes[this.#length++] = remaining;
  }

  /**
   * Writes a string as a length byte followed by UTF-8. Throws `too_large` if
   * it exceeds 255 bytes.
   */
  text(value: string): void {
    const sizeMax = UTF8_BYTES_PER_UNIT_MAX * value.length;
    this.#ensureCapacity(1 + Math.min(sizeMax, TEXT_BYTES_MAX));
    const start = this.#length + 1;
    if (this.#tryWriteAscii(value, start)) return;
    const target = this.#bytes.subarray(start, start + TEXT_BYTES_MAX);
    const { read, written } = utf8Encoder.encodeInto(value, target);
    if (read < value.length) {
      throw new ProglogError(
        "too_large",
        `Cannot encode "${
          value.slice(0, 32)
        }...": it is longer than ${TEXT_BYTES_MAX} bytes`,
      );
    }
    this.#bytes[this.#length] = written;
    this.#length = start + written;
  }

  /** Writes bytes without a length prefix. */
  raw(bytes: Uint8Array): void {
    this.#ensureCapacity(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  /** The number of bytes written so far. */
  get length(): number {
    return this.#length;
  }

  /**
   * Writes `value` if it is short ASCII, and reports whether it did. Most
   * strings are names, for which a loop is faster than a call to TextEncoder.
   */
  #tryWriteAscii(value: string, start: number): boolean {
    const { length } = value;
    if (length > TEXT_BYTES_MAX) return false;
    const bytes = this.#bytes;
    for (let at = 0; at < length; at++) {
      const code = value.charCodeAt(at);
      if (code >= 0x80) return false;
      bytes[start + at] = code;
    }
    bytes[start - 1] = length;
    this.#length = start + length;
    return true;
  }

  /** Returns a view of the bytes written so far. */
  finish(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  /** Returns a copy of the bytes written so far, and empties the writer. */
  drain(): Uint8Array {
    const bytes = this.#bytes.slice(0, this.#length);
    this.#length = 0;
    return bytes;
  }

  #ensureCapacity(additionalBytes: number): void {
    const needed = this.#length + additionalBytes;
    if (needed <= this.#bytes.length) return;
    const larger = new Uint8Array(Math.max(needed, 2 * this.#bytes.length));
    larger.set(this.#bytes);
    this.#bytes = larger;
    this.#view = new DataView(larger.buffer);
  }
}

/**
 * Reads the fields that `ByteWriter` writes. Every method throws `corrupt` on
 * invalid input.
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #description: string;
  #position = 0;

  /** Creates a reader. `description` names the data in error messages. */
  constructor(bytes: Uint8Array, description: string) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#description = description;
  }

  /** Reads an unsigned 8-bit integer. */
  u8(): number {
    return this.#view.getUint8(this.#advance(1));
  }

  /** Reads an unsigned 16-bit integer. */
  u16(): number {
    return this.#view.getUint16(this.#advance(2));
  }

  /** Reads an unsigned 32-bit integer. */
  u32(): number {
    return this.#view.getUint32(this.#advance(4));
  }

  /** Reads an 8-byte integer, which must be below 2^53. */
  u64(): number {
    const value = readU64(this.#view, this.#advance(8));
    if (!Number.isSafeInteger(value)) this.fail("an integer exceeds 2^53 - 1");
    return value;
  }

  /** Reads an opaque 64-bit ID. */
  id64(): bigint {
    return this.#view.getBigUint64(this.#advance(8));
  }

  /** Reads a varint of at most 8 bytes. */
  varint(): number {
    let value = 0;
    let scale = 1;
    for (let n = 0; n < VARINT_BYTES_MAX; n++) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
      scale *= 128;
    }
    return this.fail(`a varint is longer than ${VARINT_BYTES_MAX} bytes`);
  }

  /** Reads a length-prefixed UTF-8 string. */
  text(): string {
    const length = this.u8();
    if (length === 0) return "";
    const from = this.#advance(length);
    try {
      return utf8Decoder.decode(this.#bytes.subarray(from, from + length));
    } catch (cause) {
      return this.fail("a string is not valid UTF-8", cause);
    }
  }

  /** Returns a view of the next `count` bytes. */
  raw(count: number): Uint8Array {
    const from = this.#advance(count);
    return this.#bytes.subarray(from, from + count);
  }

  /** Returns a view of all remaining bytes. */
  rest(): Uint8Array {
    return this.#bytes.subarray(this.#advance(this.#remaining));
  }

  /** The number of bytes read so far. */
  get position(): number {
    return this.#position;
  }

  /** Whether all input has been consumed. */
  get isAtEnd(): boolean {
    return this.#remaining === 0;
  }

  /** Throws `corrupt` unless all input has been consumed. */
  end(): void {
    if (this.#remaining > 0) {
      this.fail(`${this.#remaining} unexpected trailing bytes`);
    }
  }

  /** Throws `corrupt` with `reason` and the current position. */
  fail(reason: string, cause?: unknown): never {
    throw new ProglogError(
      "corrupt",
      `Cannot decode ${this.#description}: ${reason} at byte ${this.#position}`,
      { cause },
    );
  }

  get #remaining(): number {
    return this.#bytes.length - this.#position;
  }

  #advance(count: number): number {
    const from = this.#position;
    const end = from + count;
    if (end > this.#bytes.length) {
      this.fail(`unexpected end of input reading ${count} bytes`);
    }
    this.#position = end;
    return from;
  }
}
