/**
 * Frames as bytes: their constants, their head, and the output that they are written
 * to. The frame head (RFC 9113 section 4.1) is permanent:
 *
 *   +-----------------------------------------------+
 *   | length of payload (24)                        |
 *   +---------------+---------------+---------------+
 *   | type (8)      | flags (8)     |
 *   +-+-------------+---------------+-------------------------------+
 *   |R| stream id (31)                                              |
 *   +=+=============================================================+
 *   | payload (length bytes) ...                                    |
 *   +---------------------------------------------------------------+
 */
import { EMPTY_BYTES } from "../../../core/bytes.ts";
import type { ErrorCode } from "./types.ts";

export const FRAME_HEAD_BYTES = 9;
export const FRAME_MAX_BYTES_DEFAULT = 2 ** 14;
export const FRAME_MAX_BYTES_LIMIT = 2 ** 24 - 1;
export const PRIORITY_BYTES = 5;
export const STREAM_ID_MAX = 2 ** 31 - 1;

export const DATA = 0x0;
export const HEADERS = 0x1;
export const PRIORITY = 0x2;
export const RST_STREAM = 0x3;
export const SETTINGS = 0x4;
export const PUSH_PROMISE = 0x5;
export const PING = 0x6;
export const GOAWAY = 0x7;
export const WINDOW_UPDATE = 0x8;
export const CONTINUATION = 0x9;

/** Flags: END_STREAM and ACK share a bit and belong to different frames. */
export const END_STREAM = 0x1;
export const ACK = 0x1;
export const END_HEADERS = 0x4;
export const PADDED = 0x8;
export const PRIORITY_FLAG = 0x20;

/** What a client sends first (RFC 9113 section 3.4). */
export const PREFACE: Uint8Array = new TextEncoder().encode(
  "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
);

export interface FrameHead {
  length: number;
  type: number;
  flags: number;
  streamId: number;
}

export function readFrameHead(
  bytes: Uint8Array,
  position: number,
  into: FrameHead,
): void {
  into.length = bytes[position]! << 16 | bytes[position + 1]! << 8 |
    bytes[position + 2]!;
  into.type = bytes[position + 3]!;
  into.flags = bytes[position + 4]!;
  into.streamId = (bytes[position + 5]! & 0x7f) << 24 |
    bytes[position + 6]! << 16 | bytes[position + 7]! << 8 |
    bytes[position + 8]!;
}

export function readU32(bytes: Uint8Array, position: number): number {
  return (bytes[position]! << 24 | bytes[position + 1]! << 16 |
    bytes[position + 2]! << 8 | bytes[position + 3]!) >>> 0;
}

export function writeU32(
  into: Uint8Array,
  position: number,
  value: number,
): void {
  into[position] = value >>> 24;
  into[position + 1] = value >>> 16;
  into[position + 2] = value >>> 8;
  into[position + 3] = value;
}

/** Chunks grow with what a connection says: most of ten thousand say little. */
const CHUNK_FIRST_BYTES = 1024;
const CHUNK_BYTES = 64 * 1024;
/** A turn starts in a fresh chunk when less is left, so that small turns are one buffer. */
const TURN_ROOM_BYTES = 16 * 1024;
/** Up to this length a loop copies faster than `set`. */
const LOOPED_BYTES_MAX = 32;
const NOTHING: readonly Uint8Array[] = [];

/**
 * Bytes for the peer, in order. Small frames are written next to each other into a
 * chunk; large payloads go by reference between two pieces of it. A chunk is never
 * written twice: what `take` handed out stays as it is, for as long as a socket
 * holds it, and the rest of the chunk serves the next turn.
 */
export class Output {
  #bytes = 0;
  #chunk: Uint8Array = EMPTY_BYTES;
  /** What is before it in the chunk is output. */
  #position = 0;
  #chunkBytes = CHUNK_FIRST_BYTES;
  /** The chunk's bytes from here to `#position` are not in `#buffers` yet. */
  #start = 0;
  #buffers: Uint8Array[] = [];

  /** The number of bytes that `take` would return. */
  get bytes(): number {
    return this.#bytes;
  }

  /** A new chunk with room for `bytes` in one piece. */
  #grow(bytes: number): void {
    this.#cut();
    this.#chunk = new Uint8Array(Math.max(this.#chunkBytes, bytes));
    this.#chunkBytes = Math.min(CHUNK_BYTES, 8 * this.#chunkBytes);
    this.#start = 0;
    this.#position = 0;
  }

  /** The payload follows by `add`. */
  writeFrameHead(head: Readonly<FrameHead>): void {
    if (this.#chunk.length - this.#position < FRAME_HEAD_BYTES) {
      this.#grow(FRAME_HEAD_BYTES);
    }
    const chunk = this.#chunk;
    const position = this.#position;
    chunk[position] = head.length >>> 16;
    chunk[position + 1] = head.length >>> 8;
    chunk[position + 2] = head.length;
    chunk[position + 3] = head.type;
    chunk[position + 4] = head.flags;
    chunk[position + 5] = head.streamId >>> 24;
    chunk[position + 6] = head.streamId >>> 16;
    chunk[position + 7] = head.streamId >>> 8;
    chunk[position + 8] = head.streamId;
    this.#position = position + FRAME_HEAD_BYTES;
    this.#bytes += FRAME_HEAD_BYTES;
  }

  /**
   * Adds a copy of up to `copiedMaxBytes`, which is cheaper than a write of its own.
   * Longer bytes go out as they are, and must not change until they are written.
   */
  add(bytes: Uint8Array, copiedMaxBytes = Infinity): void {
    const { length } = bytes;
    this.#bytes += length;
    if (length > copiedMaxBytes) {
      this.#cut();
      this.#buffers.push(bytes);
      return;
    }
    if (this.#chunk.length - this.#position < length) this.#grow(length);
    const chunk = this.#chunk;
    const position = this.#position;
    if (length > LOOPED_BYTES_MAX) chunk.set(bytes, position);
    else for (let i = 0; i < length; i++) chunk[position + i] = bytes[i]!;
    this.#position = position + length;
  }

  /** Hands out all bytes in order. */
  take(): readonly Uint8Array[] {
    this.#cut();
    if (this.#buffers.length === 0) return NOTHING;
    const buffers = this.#buffers;
    this.#buffers = [];
    this.#bytes = 0;
    if (this.#chunk.length - this.#position < TURN_ROOM_BYTES) {
      this.#chunk = EMPTY_BYTES;
      this.#start = 0;
      this.#position = 0;
    }
    return buffers;
  }

  #cut(): void {
    if (this.#position === this.#start) return;
    this.#buffers.push(this.#chunk.subarray(this.#start, this.#position));
    this.#start = this.#position;
  }
}

/** A buffer of its own costs some hundred bytes. */
const SMALL_BYTES_MAX = 512;
const GATHERED_BYTES_MIN = 64;
const GATHERED_BYTES_MAX = 16 * 1024;

/**
 * Data that a stream has queued for the peer, by reference. Bytes leave in pieces
 * of any size, straight into the output. What is small is gathered, so that a
 * queue of many small messages holds about as many bytes as it counts.
 */
export class SendQueue {
  #buffers: Uint8Array[] = [];
  /** The last of them may grow in this one, of which it is the beginning. */
  #gathered = new Uint8Array(0);
  #gatheredBytes = 0;
  /** First buffer that is not sent, and how much of it is. */
  #next = 0;
  #offset = 0;

  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    if (bytes.length <= SMALL_BYTES_MAX) return this.#gather(bytes);
    this.#endGathering();
    this.#buffers.push(bytes);
  }

  #gather(bytes: Uint8Array): void {
    const start = this.#gatheredBytes;
    const end = start + bytes.length;
    if (end <= this.#gathered.length) {
      this.#gathered.set(bytes, start);
      this.#gatheredBytes = end;
      this.#buffers[this.#buffers.length - 1] = this.#gathered.subarray(0, end);
      return;
    }
    const size = Math.min(GATHERED_BYTES_MAX, 2 * this.#gathered.length);
    this.#gathered = new Uint8Array(
      Math.max(size, GATHERED_BYTES_MIN, bytes.length),
    );
    this.#gathered.set(bytes);
    this.#gatheredBytes = bytes.length;
    this.#buffers.push(this.#gathered.subarray(0, bytes.length));
  }

  /** The last buffer grows no more. */
  #endGathering(): void {
    this.#gathered = new Uint8Array(0);
    this.#gatheredBytes = 0;
  }

  /** Moves exactly `bytes` of what is queued to the output. */
  moveTo(
    output: Output,
    options: { bytes: number; copiedMaxBytes: number },
  ): void {
    let left = options.bytes;
    while (left > 0) {
      const buffer = this.#buffers[this.#next]!;
      const end = Math.min(buffer.length, this.#offset + left);
      left -= end - this.#offset;
      const payload = viewOf(buffer, this.#offset, end);
      output.add(payload, options.copiedMaxBytes);
      this.#offset = end;
      if (end === buffer.length) this.#advance();
    }
  }

  #advance(): void {
    this.#next += 1;
    this.#offset = 0;
    if (this.#next === this.#buffers.length) {
      this.#buffers.length = 0;
      this.#endGathering();
      this.#next = 0;
    } else if (this.#next >= 64) {
      this.#buffers.splice(0, this.#next);
      this.#next = 0;
    }
  }
}

function viewOf(bytes: Uint8Array, from: number, end: number): Uint8Array {
  if (from === 0 && end === bytes.length) return bytes;
  return bytes.subarray(from, end);
}

/** The small frames of fixed layout (RFC 9113 section 6). */
export function writeSettings(output: Output, payload: Uint8Array): void {
  const { length } = payload;
  output.writeFrameHead({ length, type: SETTINGS, flags: 0, streamId: 0 });
  output.add(payload);
}

export function writeSettingsAck(output: Output): void {
  output.writeFrameHead({ length: 0, type: SETTINGS, flags: ACK, streamId: 0 });
}

export function writeResetStream(
  output: Output,
  streamId: number,
  errorCode: ErrorCode,
): void {
  output.writeFrameHead({ length: 4, type: RST_STREAM, flags: 0, streamId });
  output.add(u32Bytes(errorCode));
}

export function writeWindowUpdate(
  output: Output,
  streamId: number,
  increment: number,
): void {
  output.writeFrameHead({ length: 4, type: WINDOW_UPDATE, flags: 0, streamId });
  output.add(u32Bytes(increment));
}

/** `payload` is eight bytes. */
export function writePing(
  output: Output,
  payload: Uint8Array,
  kind: "request" | "ack",
): void {
  const flags = kind === "ack" ? ACK : 0;
  output.writeFrameHead({ length: 8, type: PING, flags, streamId: 0 });
  output.add(payload);
}

export function writeGoAway(
  output: Output,
  end: { lastStreamId: number; errorCode: ErrorCode; debug: string },
): void {
  const debug = new TextEncoder().encode(end.debug);
  const length = 8 + debug.length;
  output.writeFrameHead({ length, type: GOAWAY, flags: 0, streamId: 0 });
  output.add(u32Bytes(end.lastStreamId, end.errorCode));
  output.add(debug);
}

export function u32Bytes(...values: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(4 * values.length);
  values.forEach((value, place) => writeU32(bytes, 4 * place, value));
  return bytes;
}
