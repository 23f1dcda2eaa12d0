/** Reads the primitive values of a Kafka message, and checks every length. */
import { ProglogError } from "../../../core/errors.ts";

/**
 * Maximum number of array elements in one message. An element can take one byte
 * on the wire and much more memory, so the size of a request is no bound.
 */
export const ELEMENTS_MAX = 250_000;

const UTF8 = new TextDecoder("utf-8", { ignoreBOM: true });
/** The length in bytes below which a string is kept in `recentStrings`. */
const SHORT_STRING_BYTES = 128;
/**
 * The last short string of each length that had one character per byte. Requests repeat
 * their client ID and topics, and a comparison costs less than a call of the decoder.
 */
const recentStrings = new Array<string | undefined>(SHORT_STRING_BYTES)
  .fill(undefined);

/** The version of a message, which selects its fields and their encoding. */
export interface MessageVersion {
  readonly version: number;
  /** Whether lengths are varints and structures end with tagged fields. */
  readonly isFlexible: boolean;
}

/** A cursor over one message. Its methods throw `corrupt` for malformed input. */
export class MessageReader implements MessageVersion {
  readonly version: number;
  readonly isFlexible: boolean;
  readonly #bytes: Uint8Array;
  readonly #elementsMax: number;
  #position = 0;
  #elementCount = 0;

  constructor(
    bytes: Uint8Array,
    { version, isFlexible }: MessageVersion,
    elementsMax: number = ELEMENTS_MAX,
  ) {
    this.#elementsMax = elementsMax;
    this.version = version;
    this.isFlexible = isFlexible;
    this.#bytes = bytes;
  }

  /** The number of bytes that have been read. */
  get position(): number {
    return this.#position;
  }

  int8(): number {
    return this.#bytes[this.#advance(1)]! << 24 >> 24;
  }

  int16(): number {
    const at = this.#advance(2);
    return (this.#bytes[at]! << 24 >> 16) | this.#bytes[at + 1]!;
  }

  int32(): number {
    // Creating a `DataView` costs more than reading all fields of a small request.
    const bytes = this.#bytes;
    const at = this.#advance(4);
    return bytes[at]! << 24 | bytes[at + 1]! << 16 | bytes[at + 2]! << 8 |
      bytes[at + 3]!;
  }

  /** Reads a 64-bit integer. A magnitude above 2^53 is rounded. */
  int64(): number {
    return this.int32() * 2 ** 32 + (this.int32() >>> 0);
  }

  bigInt64(): bigint {
    return BigInt(this.int32()) << 32n | BigInt(this.int32() >>> 0);
  }

  /** Reads an unsigned varint of up to five bytes. */
  varint(): number {
    let value = 0;
    for (let scale = 1; scale <= 2 ** 28; scale *= 128) {
      const byte = this.#bytes[this.#advance(1)]!;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
    return this.fail("a varint has more than five bytes");
  }

  /** Returns a view of the next `count` bytes. */
  raw(count: number): Uint8Array {
    const start = this.#advance(count);
    return this.#bytes.subarray(start, start + count);
  }

  /** Skips `count` bytes. */
  skip(count: number): void {
    this.#advance(count);
  }

  /** Reads a string, or null. */
  string(): string | null {
    const length = this.isFlexible ? this.varint() - 1 : this.int16();
    if (length > 0x7fff) this.fail(`a string has ${length} bytes`);
    if (length < 0) return null;
    return decodeString(this.#bytes, this.#advance(length), length);
  }

  /** Reads the length of an array or a byte string. It is negative for null. */
  length(): number {
    return this.isFlexible ? this.varint() - 1 : this.int32();
  }

  /** Counts array elements against their limit. */
  countElements(count: number): void {
    this.#elementCount += count;
    if (this.#elementCount > this.#elementsMax) {
      this.fail(`it has more than ${this.#elementsMax} array elements`);
    }
  }

  /** Skips the tagged fields that end a structure of a flexible version. */
  skipTaggedFields(): void {
    if (!this.isFlexible) return;
    const count = this.varint();
    this.countElements(count);
    for (let n = 0; n < count; n++) {
      this.varint();
      this.#advance(this.varint());
    }
  }

  /** Throws `corrupt` with a reason and the current position. */
  fail(reason: string): never {
    throw new ProglogError(
      "corrupt",
      `Cannot read the Kafka message at byte ${this.#position}: ${reason}`,
    );
  }

  /** Moves past `count` bytes, and returns the position of the first. */
  #advance(count: number): number {
    const start = this.#position;
    if (count > this.#bytes.length - start) this.fail("it is truncated");
    this.#position = start + count;
    return start;
  }
}

function decodeString(
  bytes: Uint8Array,
  start: number,
  length: number,
): string {
  const isShort = length < SHORT_STRING_BYTES;
  const recent = isShort ? recentStrings[length] : undefined;
  if (recent !== undefined) {
    let n = 0;
    while (n < length && recent.charCodeAt(n) === bytes[start + n]) n++;
    if (n === length) return recent;
  }
  const text = UTF8.decode(bytes.subarray(start, start + length));
  if (isShort && text.length === length) recentStrings[length] = text;
  return text;
}
