/**
 * Reads and writes the primitives of Avro's binary encoding. Both directions track the
 * path of the current field, and enforce the limits of a value.
 */
import { fieldError } from "../exact_json.ts";
import type { FloatBits } from "../exact_numbers.ts";
import {
  PAYLOAD_BYTES_MAX,
  VALUE_DEPTH_MAX,
  VALUE_ITEMS_MAX,
} from "../limits.ts";

/** The longest varint that a `number` holds exactly, at 7 bits for each byte. */
const NUMBER_VARINT_BYTES = 7;
const VARINT_BYTES_MAX = 10;
/** The length up to which a loop reads ASCII faster than `TextDecoder` does. */
const SHORT_TEXT_BYTES = 16;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;

const utf8Decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
/** A buffer for the bytes of one floating-point number. */
const floatView = new DataView(new ArrayBuffer(8));
const floatBytes = new Uint8Array(floatView.buffer);

/** A position in the tree of a value. */
export class FieldCursor {
  readonly #path: (string | number)[] = [];
  #itemCount = 0;

  /** Descends into a field or an item. */
  enter(step: string | number): void {
    this.expectItems(1);
    this.#itemCount += 1;
    if (this.#path.push(step) > VALUE_DEPTH_MAX) {
      this.fail(`the value is nested more than ${VALUE_DEPTH_MAX} levels deep`);
    }
  }

  /** Fails if the value cannot have `count` more items. */
  expectItems(count: number): void {
    if (this.#itemCount + count > VALUE_ITEMS_MAX) {
      this.fail(`the value has more than ${VALUE_ITEMS_MAX} items`);
    }
  }

  /** Returns from the last `enter`. */
  leave(): void {
    this.#path.pop();
  }

  /** Throws `invalid_argument` with the path of the current field. */
  fail(reason: string): never {
    throw fieldError(this.#path, reason);
  }
}

/** Reads one payload. */
export class AvroReader {
  readonly #bytes: Uint8Array;
  readonly #cursor: FieldCursor;
  #at = 0;

  constructor(bytes: Uint8Array, cursor: FieldCursor) {
    this.#bytes = bytes;
    this.#cursor = cursor;
  }

  /** The number of unread bytes. */
  get remainingBytes(): number {
    return this.#bytes.length - this.#at;
  }

  readByte(): number {
    return this.#bytes[this.#at++] ?? this.#cursor.fail("the data ends early");
  }

  /** Reads a zigzag varint. The result is a bigint only if it is no safe integer. */
  readLong(): number | bigint {
    let zigzag = 0;
    let weight = 1;
    for (let count = 0; count < NUMBER_VARINT_BYTES; count++) {
      const byte = this.readByte();
      zigzag += (byte & 0x7f) * weight;
      if (byte < 0x80) return zigzag & 1 ? -(zigzag + 1) / 2 : zigzag / 2;
      weight *= 0x80;
    }
    return this.#finishLong(BigInt(zigzag));
  }

  readFloat(bits: FloatBits): number {
    for (let at = 0; at < bits / 8; at++) floatBytes[at] = this.readByte();
    return bits === 32
      ? floatView.getFloat32(0, true)
      : floatView.getFloat64(0, true);
  }

  /** Reads `sizeBytes` bytes, or else a length and that many bytes, without a copy. */
  readBytes(sizeBytes?: number): Uint8Array {
    const start = this.#skip(sizeBytes ?? Number(this.readLong()));
    return this.#bytes.subarray(start, this.#at);
  }

  /** Reads a string, and returns it as JSON. */
  readQuotedString(): string {
    const start = this.#skip(Number(this.readLong()));
    const end = this.#at;
    if (end - start <= SHORT_TEXT_BYTES) {
      let text = '"';
      let at = start;
      for (; at < end; at++) {
        const byte = this.#bytes[at] ?? 0;
        if (byte < 0x20 || byte >= 0x80) break;
        if (byte === QUOTE || byte === BACKSLASH) break;
        text += String.fromCharCode(byte);
      }
      if (at === end) return `${text}"`;
    }
    const bytes = this.#bytes.subarray(start, end);
    try {
      return JSON.stringify(utf8Decoder.decode(bytes));
    } catch {
      this.#cursor.fail("the string is not valid UTF-8");
    }
  }

  #finishLong(start: bigint): number | bigint {
    let zigzag = start;
    for (let count = NUMBER_VARINT_BYTES; count < VARINT_BYTES_MAX; count++) {
      const byte = this.readByte();
      zigzag |= BigInt(byte & 0x7f) << BigInt(7 * count);
      if (byte >= 0x80) continue;
      if (zigzag >> 64n !== 0n) break;
      const value = (zigzag >> 1n) ^ -(zigzag & 1n);
      return Number.isSafeInteger(Number(value)) ? Number(value) : value;
    }
    this.#cursor.fail("the integer has more than 64 bits");
  }

  /** Skips bytes, and returns the position of the first. */
  #skip(length: number): number {
    if (length < 0 || length > this.remainingBytes) {
      this.#cursor.fail(
        `the length is ${length}, but ${this.remainingBytes} bytes remain`,
      );
    }
    this.#at += length;
    return this.#at - length;
  }
}

/** Writes one payload. */
export class AvroWriter {
  readonly #cursor: FieldCursor;
  #bytes = new Uint8Array(64);
  /** The number of bytes written. Lowering it discards the last of them. */
  length = 0;

  constructor(cursor: FieldCursor) {
    this.#cursor = cursor;
  }

  writeByte(byte: number): void {
    this.#reserve(1);
    this.#bytes[this.length++] = byte;
  }

  /** Writes a signed 64-bit integer as a zigzag varint. */
  writeLong(value: number | bigint): void {
    let zigzag = (BigInt(value) << 1n) ^ (BigInt(value) >> 63n);
    for (; zigzag >= 0x80n; zigzag >>= 7n) {
      this.writeByte(Number(zigzag & 0x7fn) | 0x80);
    }
    this.writeByte(Number(zigzag));
  }

  writeFloat(value: number, bits: FloatBits): void {
    if (bits === 32) floatView.setFloat32(0, value, true);
    else floatView.setFloat64(0, value, true);
    this.writeFixed(floatBytes.subarray(0, bits / 8));
  }

  /** Writes bytes without their length. */
  writeFixed(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.length);
    this.length += bytes.length;
  }

  /** Writes bytes after their length. */
  writeBytes(bytes: Uint8Array): void {
    this.writeLong(bytes.length);
    this.writeFixed(bytes);
  }

  /** Returns the payload. */
  finish(): Uint8Array {
    return this.#bytes.slice(0, this.length);
  }

  #reserve(count: number): void {
    const length = this.length + count;
    if (length > PAYLOAD_BYTES_MAX) {
      this.#cursor.fail(`the value has more than ${PAYLOAD_BYTES_MAX} bytes`);
    }
    if (length <= this.#bytes.length) return;
    const grown = new Uint8Array(length * 2);
    grown.set(this.#bytes);
    this.#bytes = grown;
  }
}
