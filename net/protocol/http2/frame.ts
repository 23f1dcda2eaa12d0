/**
 * HTTP/2 frame constants, encoders for the control frames, and the buffers that
 * frames are written to. Frame header layout (RFC 9113 section 4.1):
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
import { POOLED_BYTES_MIN } from "../../../core/bytes/buffer_pool.ts";
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import type { ErrorCode } from "./types.ts";

export const FRAME_HEADER_BYTES = 9;
/** The initial and lowest value of SETTINGS_MAX_FRAME_SIZE. */
export const FRAME_MAX_BYTES_DEFAULT = 2 ** 14;
/** The highest value of SETTINGS_MAX_FRAME_SIZE. */
export const FRAME_MAX_BYTES_LIMIT = 2 ** 24 - 1;
/** The size of the priority fields in PRIORITY and HEADERS frames. */
export const PRIORITY_BYTES = 5;
export const STREAM_ID_MAX = 2 ** 31 - 1;

// Frame types (RFC 9113 section 6).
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

/**
 * Frame flags. END_STREAM and ACK share a bit, as they apply to different frame
 * types.
 */
export const END_STREAM = 0x1;
export const ACK = 0x1;
export const END_HEADERS = 0x4;
export const PADDED = 0x8;
export const PRIORITY_FLAG = 0x20;

/** The client connection preface (RFC 9113 section 3.4). */
export const PREFACE: Uint8Array = new TextEncoder().encode(
  "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
);

/** The fixed 9-byte header of a frame. `length` is the size of the payload. */
export interface FrameHeader {
  length: number;
  type: number;
  flags: number;
  streamId: number;
}

/**
 * Parses the frame header at `position` into an existing object, to avoid an
 * allocation.
 */
export function readFrameHeader(
  bytes: Uint8Array,
  position: number,
  target: FrameHeader,
): void {
  target.length = bytes[position]! << 16 | bytes[position + 1]! << 8 |
    bytes[position + 2]!;
  target.type = bytes[position + 3]!;
  target.flags = bytes[position + 4]!;
  target.streamId = (bytes[position + 5]! & 0x7f) << 24 |
    bytes[position + 6]! << 16 | bytes[position + 7]! << 8 |
    bytes[position + 8]!;
}

/** Reads a big-endian unsigned 32-bit integer. */
export function readU32(bytes: Uint8Array, position: number): number {
  return (bytes[position]! << 24 | bytes[position + 1]! << 16 |
    bytes[position + 2]! << 8 | bytes[position + 3]!) >>> 0;
}

/** Writes a big-endian unsigned 32-bit integer. */
export function writeU32(
  target: Uint8Array,
  position: number,
  value: number,
): void {
  target[position] = value >>> 24;
  target[position + 1] = value >>> 16;
  target[position + 2] = value >>> 8;
  target[position + 3] = value;
}

/**
 * The size of the first output chunk. Chunks start small, because most
 * connections send little.
 */
const INITIAL_CHUNK_BYTES = 1024;
const CHUNK_MAX_BYTES = 64 * 1024;
/**
 * Minimum free space for reusing a chunk after `take`, so that small batches
 * fit in one buffer.
 */
const CHUNK_REUSE_MIN_BYTES = 16 * 1024;
/** Maximum length at which a loop copies faster than `Uint8Array.set`. */
const LOOP_COPY_MAX_BYTES = 32;
const NO_BUFFERS: readonly Uint8Array[] = [];

/**
 * The output buffer of a connection. Small frames are copied into a shared
 * chunk, and large payloads are inserted by reference between slices of it.
 * Bytes that `take` has returned are never overwritten, so a socket may hold
 * them indefinitely.
 */
export class Output {
  #bytes = 0;
  #chunk: Uint8Array = EMPTY_BYTES;
  /** The write position in `#chunk`. */
  #position = 0;
  /** The size of the next chunk to allocate. */
  #nextChunkBytes = INITIAL_CHUNK_BYTES;
  /** The start of the part of `#chunk` that is not in `#buffers` yet. */
  #start = 0;
  #buffers: Uint8Array[] = [];

  /** The number of bytes that `take` would return. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Starts a new chunk with at least `bytes` of contiguous space. */
  #grow(bytes: number): void {
    this.#flushChunk();
    this.#chunk = new Uint8Array(Math.max(this.#nextChunkBytes, bytes));
    this.#nextChunkBytes = Math.min(CHUNK_MAX_BYTES, 8 * this.#nextChunkBytes);
    this.#start = 0;
    this.#position = 0;
  }

  /** Writes a frame header. The caller then passes the payload to `add`. */
  writeFrameHeader(header: Readonly<FrameHeader>): void {
    if (this.#chunk.length - this.#position < FRAME_HEADER_BYTES) {
      this.#grow(FRAME_HEADER_BYTES);
    }
    const chunk = this.#chunk;
    const position = this.#position;
    chunk[position] = header.length >>> 16;
    chunk[position + 1] = header.length >>> 8;
    chunk[position + 2] = header.length;
    chunk[position + 3] = header.type;
    chunk[position + 4] = header.flags;
    chunk[position + 5] = header.streamId >>> 24;
    chunk[position + 6] = header.streamId >>> 16;
    chunk[position + 7] = header.streamId >>> 8;
    chunk[position + 8] = header.streamId;
    this.#position = position + FRAME_HEADER_BYTES;
    this.#bytes += FRAME_HEADER_BYTES;
  }

  /**
   * Appends bytes. A buffer of up to `copiedMaxBytes` is copied, which is
   * cheaper than a separate write. A larger one is kept by reference and must
   * not change until it is written.
   */
  add(bytes: Uint8Array, copiedMaxBytes = Infinity): void {
    const { length } = bytes;
    this.#bytes += length;
    if (length > copiedMaxBytes) {
      this.#flushChunk();
      this.#buffers.push(bytes);
      return;
    }
    if (this.#chunk.length - this.#position < length) this.#grow(length);
    const chunk = this.#chunk;
    const position = this.#position;
    if (length > LOOP_COPY_MAX_BYTES) chunk.set(bytes, position);
    else for (let i = 0; i < length; i++) chunk[position + i] = bytes[i]!;
    this.#position = position + length;
  }

  /** Removes and returns all pending output, in order. */
  take(): readonly Uint8Array[] {
    this.#flushChunk();
    if (this.#buffers.length === 0) return NO_BUFFERS;
    const buffers = this.#buffers;
    this.#buffers = [];
    this.#bytes = 0;
    if (this.#chunk.length - this.#position < CHUNK_REUSE_MIN_BYTES) {
      this.#chunk = EMPTY_BYTES;
      this.#start = 0;
      this.#position = 0;
    }
    return buffers;
  }

  #flushChunk(): void {
    if (this.#position === this.#start) return;
    this.#buffers.push(this.#chunk.subarray(this.#start, this.#position));
    this.#start = this.#position;
  }
}

/**
 * Maximum size of a buffer that is coalesced with its neighbours. Queuing a
 * buffer separately costs a few hundred bytes of overhead.
 */
const COALESCE_THRESHOLD_BYTES = 512;
const COALESCE_BUFFER_BYTES_MIN = 64;
const COALESCE_BUFFER_BYTES_MAX = 16 * 1024;

/**
 * The data that a stream has queued for the peer. Large buffers are kept by
 * reference. Small ones are coalesced, so that the memory of many small
 * messages stays close to their total size.
 */
export class SendQueue {
  #buffers: Uint8Array[] = [];
  /**
   * The storage for coalescing. The last entry of `#buffers` is a view of its
   * used part.
   */
  #coalesced = new Uint8Array(0);
  #coalescedBytes = 0;
  /**
   * The index of the first buffer with unsent data; `#offset` is the position
   * within it.
   */
  #readIndex = 0;
  #offset = 0;

  /** Appends data, which must not change until it is written. */
  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    if (bytes.length <= COALESCE_THRESHOLD_BYTES) return this.#coalesce(bytes);
    this.#stopCoalescing();
    this.#buffers.push(bytes);
  }

  #coalesce(bytes: Uint8Array): void {
    const start = this.#coalescedBytes;
    const end = start + bytes.length;
    if (end <= this.#coalesced.length) {
      this.#coalesced.set(bytes, start);
      this.#coalescedBytes = end;
      this.#buffers[this.#buffers.length - 1] = this.#coalesced.subarray(
        0,
        end,
      );
      return;
    }
    const size = Math.min(
      COALESCE_BUFFER_BYTES_MAX,
      2 * this.#coalesced.length,
    );
    this.#coalesced = new Uint8Array(
      Math.max(size, COALESCE_BUFFER_BYTES_MIN, bytes.length),
    );
    this.#coalesced.set(bytes);
    this.#coalescedBytes = bytes.length;
    this.#buffers.push(this.#coalesced.subarray(0, bytes.length));
  }

  /** Stops appending to the last buffer. */
  #stopCoalescing(): void {
    this.#coalesced = new Uint8Array(0);
    this.#coalescedBytes = 0;
  }

  /** Moves exactly `bytes` from the front of the queue to the output. */
  moveTo(
    output: Output,
    options: { bytes: number; copiedMaxBytes: number },
  ): void {
    let remaining = options.bytes;
    while (remaining > 0) {
      const buffer = this.#buffers[this.#readIndex]!;
      const end = Math.min(buffer.length, this.#offset + remaining);
      remaining -= end - this.#offset;
      const payload = sliceView(buffer, this.#offset, end);
      // A buffer returns to its pool only if the socket is given its last bytes.
      const mayEndPooled = end === buffer.length && end >= POOLED_BYTES_MIN;
      output.add(payload, mayEndPooled ? 0 : options.copiedMaxBytes);
      this.#offset = end;
      if (end === buffer.length) this.#advance();
    }
  }

  #advance(): void {
    this.#buffers[this.#readIndex] = EMPTY_BYTES;
    this.#readIndex += 1;
    this.#offset = 0;
    if (this.#readIndex === this.#buffers.length) {
      this.#buffers.length = 0;
      this.#stopCoalescing();
      this.#readIndex = 0;
    } else if (this.#readIndex >= 64) {
      this.#buffers.splice(0, this.#readIndex);
      this.#readIndex = 0;
    }
  }
}

function sliceView(bytes: Uint8Array, start: number, end: number): Uint8Array {
  if (start === 0 && end === bytes.length) return bytes;
  return bytes.subarray(start, end);
}

/** Writes a SETTINGS frame (RFC 9113 section 6.5). */
export function writeSettings(output: Output, payload: Uint8Array): void {
  const { length } = payload;
  output.writeFrameHeader({ length, type: SETTINGS, flags: 0, streamId: 0 });
  output.add(payload);
}

/** Writes a SETTINGS acknowledgement. */
export function writeSettingsAck(output: Output): void {
  output.writeFrameHeader({
    length: 0,
    type: SETTINGS,
    flags: ACK,
    streamId: 0,
  });
}

/** Writes a RST_STREAM frame (section 6.4). */
export function writeResetStream(
  output: Output,
  streamId: number,
  errorCode: ErrorCode,
): void {
  output.writeFrameHeader({ length: 4, type: RST_STREAM, flags: 0, streamId });
  output.add(encodeU32s(errorCode));
}

/** Writes a WINDOW_UPDATE frame (section 6.9). Stream 0 is the connection. */
export function writeWindowUpdate(
  output: Output,
  streamId: number,
  increment: number,
): void {
  output.writeFrameHeader({
    length: 4,
    type: WINDOW_UPDATE,
    flags: 0,
    streamId,
  });
  output.add(encodeU32s(increment));
}

/** Writes a PING frame (section 6.7). `payload` must be eight bytes. */
export function writePing(
  output: Output,
  payload: Uint8Array,
  kind: "request" | "ack",
): void {
  const flags = kind === "ack" ? ACK : 0;
  output.writeFrameHeader({ length: 8, type: PING, flags, streamId: 0 });
  output.add(payload);
}

/** Writes a GOAWAY frame (section 6.8). */
export function writeGoAway(
  output: Output,
  goAway: { lastStreamId: number; errorCode: ErrorCode; debug: string },
): void {
  const debug = new TextEncoder().encode(goAway.debug);
  const length = 8 + debug.length;
  output.writeFrameHeader({ length, type: GOAWAY, flags: 0, streamId: 0 });
  output.add(encodeU32s(goAway.lastStreamId, goAway.errorCode));
  output.add(debug);
}

/** Encodes the values as consecutive big-endian 32-bit integers. */
export function encodeU32s(...values: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(4 * values.length);
  values.forEach((value, index) => writeU32(bytes, 4 * index, value));
  return bytes;
}
