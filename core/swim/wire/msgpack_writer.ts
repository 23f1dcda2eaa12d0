/**
 * Writes msgpack in the old format that HashiCorp's tools use. Strings and byte
 * slices are both `raw` (fixraw, raw16, raw32), never `str8` or `bin`, and
 * non-negative integers use their shortest unsigned encoding. Existing npm
 * packages are unsuitable because they write `bin`, which old versions of
 * go-msgpack reject.
 */
import { assert } from "../../assert.ts";

const textEncoder = new TextEncoder();

/** Writes msgpack values to a growing buffer. Calls can be chained. */
export class MsgpackWriter {
  #bytes: Uint8Array;
  #view: DataView;
  #length = 0;

  constructor(capacity = 256) {
    this.#bytes = new Uint8Array(capacity);
    this.#view = new DataView(this.#bytes.buffer);
  }

  /** Returns a copy of the bytes written so far. */
  finish(): Uint8Array {
    return this.#bytes.slice(0, this.#length);
  }

  /** Writes one byte without msgpack encoding, such as a message type. */
  byte(value: number): this {
    this.#reserve(1);
    this.#bytes[this.#length++] = value;
    return this;
  }

  /** Writes bytes without msgpack encoding. */
  bytes(value: Uint8Array): this {
    this.#reserve(value.length);
    this.#bytes.set(value, this.#length);
    this.#length += value.length;
    return this;
  }

  /** Writes nil. */
  nil(): this {
    return this.byte(0xc0);
  }

  /** Writes a boolean. */
  boolean(value: boolean): this {
    return this.byte(value ? 0xc3 : 0xc2);
  }

  /** Writes a safe integer. */
  integer(value: number): this {
    assert(Number.isSafeInteger(value), `Cannot encode ${value} as an integer`);
    if (value < 0) return this.#writeNegative(value);
    this.#reserve(9);
    if (value < 0x80) this.#bytes[this.#length++] = value;
    else if (value <= 0xff) this.#writeTagged(0xcc, 1, value);
    else if (value <= 0xffff) this.#writeTagged(0xcd, 2, value);
    else if (value <= 0xffffffff) this.#writeTagged(0xce, 4, value);
    else {
      this.#bytes[this.#length++] = 0xcf;
      this.#view.setBigUint64(this.#length, BigInt(value));
      this.#length += 8;
    }
    return this;
  }

  /** Writes a 64-bit floating-point number. */
  float(value: number): this {
    this.#reserve(9);
    this.#bytes[this.#length++] = 0xcb;
    this.#view.setFloat64(this.#length, value);
    this.#length += 8;
    return this;
  }

  /** Writes the header of a map with `size` pairs. */
  map(size: number): this {
    return this.#writeContainerHeader(size, 0x80, 0xde);
  }

  /** Writes the header of an array with `size` elements. */
  array(size: number): this {
    return this.#writeContainerHeader(size, 0x90, 0xdc);
  }

  /** Writes bytes as a `raw` value. */
  raw(value: Uint8Array): this {
    this.#writeRawHeader(value.length);
    return this.bytes(value);
  }

  /** Writes a string as a `raw` value in UTF-8. */
  text(value: string): this {
    // Fast path for names and keys, which are nearly always short ASCII
    // strings.
    if (value.length < 32 && this.#tryWriteShortAscii(value)) return this;
    return this.raw(textEncoder.encode(value));
  }

  /** Writes a short string if it is pure ASCII, and reports whether it did. */
  #tryWriteShortAscii(value: string): boolean {
    this.#reserve(1 + value.length);
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i);
      if (code >= 0x80) return false;
      this.#bytes[this.#length + 1 + i] = code;
    }
    this.#bytes[this.#length] = 0xa0 | value.length;
    this.#length += 1 + value.length;
    return true;
  }

  #writeRawHeader(size: number): void {
    this.#reserve(5);
    if (size < 32) this.#bytes[this.#length++] = 0xa0 | size;
    else if (size <= 0xffff) this.#writeTagged(0xda, 2, size);
    else this.#writeTagged(0xdb, 4, size);
  }

  /**
   * Writes a map or array header, given the tags of its fixed-size and 16-bit
   * forms.
   */
  #writeContainerHeader(size: number, fixTag: number, tag16: number): this {
    this.#reserve(5);
    if (size < 16) this.#bytes[this.#length++] = fixTag | size;
    else if (size <= 0xffff) this.#writeTagged(tag16, 2, size);
    else this.#writeTagged(tag16 + 1, 4, size);
    return this;
  }

  #writeNegative(value: number): this {
    this.#reserve(9);
    if (value >= -32) {
      this.#bytes[this.#length++] = value & 0xff;
      return this;
    }
    this.#bytes[this.#length++] = 0xd3;
    this.#view.setBigInt64(this.#length, BigInt(value));
    this.#length += 8;
    return this;
  }

  #writeTagged(tag: number, width: 1 | 2 | 4, value: number): void {
    this.#bytes[this.#length++] = tag;
    if (width === 1) this.#view.setUint8(this.#length, value);
    else if (width === 2) this.#view.setUint16(this.#length, value);
    else this.#view.setUint32(this.#length, value);
    this.#length += width;
  }

  #reserve(byteCount: number): void {
    const needed = this.#length + byteCount;
    if (needed <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(needed, 2 * this.#bytes.length));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
    this.#view = new DataView(grown.buffer);
  }
}
