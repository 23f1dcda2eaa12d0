/**
 * Writes the primitive values of a Kafka message. Large byte strings, such as
 * record batches, are referenced instead of copied.
 */
import {
  allocateWindow,
  varintLength,
  writeVarint,
} from "../../../core/bytes/bytes.ts";
import type { Elements } from "./elements.ts";
import type { MessageVersion } from "./message_reader.ts";

const INITIAL_BYTES = 256;
/** The size of a slab. An unsent response can keep that much memory alive. */
const SLAB_BYTES = 16 * INITIAL_BYTES;
/** Minimum size of a byte string that becomes a chunk of its own. */
const REFERENCED_BYTES_MIN = 16 * 1024;
/** Maximum size of a string. Only an error message can exceed it, and is cut. */
const STRING_BYTES_MAX = 0x7fff;
/** Maximum length of a string that is faster to copy than to pass to the encoder. */
const COPIED_LENGTH_MAX = 128;
const INT64_MAX = 2n ** 63n - 1n;

/** The encoding of an element of an array. */
export interface ElementType<T> {
  write(writer: MessageWriter, value: T): void;
}

const UTF8 = new TextEncoder();

/**
 * The buffer from which writers take their initial space, because an allocation costs
 * more than a small response. No range is handed out twice.
 */
const slab = { window: allocateWindow(SLAB_BYTES), usedBytes: 0 };

/** Builds one message as a list of chunks. */
export class MessageWriter implements MessageVersion {
  readonly version: number;
  readonly isFlexible: boolean;
  readonly #chunks: Uint8Array[] = [];
  #buffer: Uint8Array;
  #view: DataView;
  /** The range of `#buffer` that is written but not yet in `#chunks`. */
  #start: number;
  #end: number;
  /** The end and the size of this writer's space in `#buffer`. */
  #limit: number;
  #capacity = INITIAL_BYTES;

  constructor({ version, isFlexible }: MessageVersion) {
    this.version = version;
    this.isFlexible = isFlexible;
    if (slab.usedBytes === SLAB_BYTES) {
      slab.window = allocateWindow(SLAB_BYTES);
      slab.usedBytes = 0;
    }
    this.#buffer = slab.window.bytes;
    this.#view = slab.window.view;
    this.#start = this.#end = slab.usedBytes;
    this.#limit = slab.usedBytes += INITIAL_BYTES;
  }

  int8(value: number): void {
    const at = this.#reserve(1);
    this.#view.setInt8(at, value);
  }

  int16(value: number): void {
    const at = this.#reserve(2);
    this.#view.setInt16(at, value);
  }

  int32(value: number): void {
    const at = this.#reserve(4);
    this.#view.setInt32(at, value);
  }

  /** Writes a 64-bit integer. A larger value is written as the maximum. */
  int64(value: number): void {
    if (value >= 2 ** 63) return this.bigInt64(INT64_MAX);
    const at = this.#reserve(8);
    this.#view.setInt32(at, Math.floor(value / 2 ** 32));
    this.#view.setUint32(at + 4, value >>> 0);
  }

  bigInt64(value: bigint): void {
    const at = this.#reserve(8);
    this.#view.setBigInt64(at, value);
  }

  /** Writes an unsigned varint. */
  varint(value: number): void {
    const at = this.#reserve(varintLength(value));
    writeVarint(this.#buffer, at, value);
  }

  /** Writes bytes without a length. They must not change until they are sent. */
  raw(bytes: Uint8Array): void {
    if (bytes.length >= REFERENCED_BYTES_MIN) {
      this.#endChunk();
      this.#chunks.push(bytes);
      return;
    }
    const at = this.#reserve(bytes.length);
    this.#buffer.set(bytes, at);
  }

  /** Writes a string, or null. */
  string(value: string | null): void {
    if (value === null) return this.#stringLength(-1);
    if (isShortAscii(value)) {
      this.#stringLength(value.length);
      const at = this.#reserve(value.length);
      for (let n = 0; n < value.length; n++) {
        this.#buffer[at + n] = value.charCodeAt(n);
      }
      return;
    }
    const bytes = UTF8.encode(value).subarray(0, STRING_BYTES_MAX);
    this.#stringLength(bytes.length);
    this.raw(bytes);
  }

  #stringLength(length: number): void {
    if (this.isFlexible) this.varint(length + 1);
    else this.int16(length);
  }

  /** Writes the length of an array or a byte string, or -1 for null. */
  length(length: number): void {
    if (this.isFlexible) this.varint(length + 1);
    else this.int32(length);
  }

  /** Writes the elements of an array, without its length. */
  elements<T>(type: ElementType<T>, values: Elements<T>): void {
    for (let index = 0; index < values.length; index++) {
      type.write(this, values.at(index)!);
    }
  }

  /** Ends a structure. A flexible version gets an empty list of tagged fields. */
  endStruct(): void {
    if (this.isFlexible) this.int8(0);
  }

  /** Returns the chunks of the message. */
  finish(): readonly Uint8Array[] {
    this.#endChunk();
    return this.#chunks;
  }

  /** Returns the chunks that were written since the last call, and removes them. */
  protected takeChunks(): Uint8Array[] {
    this.#endChunk();
    return this.#chunks.splice(0);
  }

  /** Returns the position of `count` new bytes in `#buffer`, which it may replace. */
  #reserve(count: number): number {
    if (this.#end + count > this.#limit) {
      this.#endChunk();
      this.#limit = this.#capacity = Math.max(2 * this.#capacity, count);
      this.#buffer = new Uint8Array(this.#capacity);
      this.#view = new DataView(this.#buffer.buffer);
      this.#start = this.#end = 0;
    }
    this.#end += count;
    return this.#end - count;
  }

  #endChunk(): void {
    if (this.#end === this.#start) return;
    this.#chunks.push(this.#buffer.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }
}

function isShortAscii(text: string): boolean {
  if (text.length > COPIED_LENGTH_MAX) return false;
  for (let n = 0; n < text.length; n++) {
    if (text.charCodeAt(n) > 0x7f) return false;
  }
  return true;
}
