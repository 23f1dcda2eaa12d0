/**
 * Parses the bytes that a peer sends into HTTP/2 frames (RFC 9113 sections 3.4, 4 and
 * 6). It checks the preface and the size and order of frames, strips padding and
 * reassembles header blocks. Rules that depend on stream state are left to the handler.
 */
import { concatBytes, EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import {
  ACK,
  CONTINUATION,
  DATA,
  END_HEADERS,
  END_STREAM,
  FRAME_HEADER_BYTES,
  type FrameHeader,
  GOAWAY,
  HEADERS,
  PADDED,
  PING,
  PREFACE,
  PRIORITY,
  PRIORITY_BYTES,
  PRIORITY_FLAG,
  PUSH_PROMISE,
  readFrameHeader,
  readU32,
  RST_STREAM,
  SETTINGS,
  STREAM_ID_MAX,
  WINDOW_UPDATE,
} from "./frame.ts";
import type { FloodGuard, Http2Limits } from "./limits.ts";
import { type Role, SETTING_BYTES } from "./settings.ts";
import {
  type ConnectionError,
  connectionError,
  ENHANCE_YOUR_CALM,
  type ErrorCode,
  FRAME_SIZE_ERROR,
  PROTOCOL_ERROR,
} from "./types.ts";

/** A complete HPACK-encoded header block: the range `start` to `end` of `bytes`. */
export interface HeaderBlock {
  readonly streamId: number;
  readonly endStream: boolean;
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** The payload of a GOAWAY frame. */
export interface GoAway {
  readonly lastStreamId: number;
  readonly errorCode: ErrorCode;
  readonly debug: string;
}

/**
 * Receives the frames that a `FrameReader` parses. A method returns a connection error
 * to stop the reader. Byte arguments are views into the input chunk.
 */
export interface FrameHandler {
  /** Called at the start of a DATA frame, before its payload. */
  onDataStart(header: Readonly<FrameHeader>): ConnectionError | undefined;
  /** Called with the padding size of the current DATA frame, including the length byte. */
  onDataPadding(bytes: number): void;
  /** Called with each piece of the current DATA frame as it arrives. */
  onData(
    piece: { bytes: Uint8Array; endStream: boolean },
  ): ConnectionError | undefined;
  onHeaderBlock(block: HeaderBlock): ConnectionError | undefined;
  /** Called for a PRIORITY frame of the wrong size. Valid ones are ignored. */
  onInvalidPriority(header: Readonly<FrameHeader>): ConnectionError | undefined;
  onResetStream(
    streamId: number,
    errorCode: ErrorCode,
  ): ConnectionError | undefined;
  onSettings(payload: Uint8Array): ConnectionError | undefined;
  onSettingsAck(): undefined;
  onPing(payload: Uint8Array): ConnectionError | undefined;
  onPingAck(payload: Uint8Array): ConnectionError | undefined;
  onGoAway(goAway: GoAway): ConnectionError | undefined;
  onWindowUpdate(
    streamId: number,
    increment: number,
  ): ConnectionError | undefined;
}

/** A header block that still waits for END_HEADERS. */
interface PartialBlock {
  readonly streamId: number;
  readonly endStream: boolean;
  readonly fragments: Uint8Array[];
  bytes: number;
  continuationCount: number;
}

const PING_BYTES = 8;
const RST_STREAM_BYTES = 4;
const WINDOW_UPDATE_BYTES = 4;
const GOAWAY_MIN_BYTES = 8;

/** An incremental frame parser that accepts chunks of any size. */
export class FrameReader {
  readonly #handler: FrameHandler;
  readonly #limits: Http2Limits;
  readonly #floodGuard: FloodGuard;
  #remainingPrefaceBytes: number;
  #frameCount = 0;

  /** The header of the current frame. The object is reused. */
  readonly #header: FrameHeader = { length: 0, type: 0, flags: 0, streamId: 0 };
  /** Payload bytes of the current frame that have not arrived yet. */
  #remainingBytes = 0;
  /**
   * The number of payload bytes of the current frame to parse. The rest is
   * skipped.
   */
  #payloadBytesToParse = 0;

  // Buffers for a frame that spans chunks. DATA payloads are never buffered.
  readonly #headerBuffer = new Uint8Array(FRAME_HEADER_BYTES);
  #bufferedHeaderBytes = 0;
  #payloadBuffer = EMPTY_BYTES;
  #bufferedPayloadBytes = 0;

  // The state of the current DATA frame.
  #remainingDataBytes = 0;
  #expectsPadLength = false;
  #isEndStreamPending = false;

  /**
   * The incomplete header block. While it is set, the next frame must be a
   * CONTINUATION.
   */
  #partialBlock: PartialBlock | undefined;

  constructor(
    handler: FrameHandler,
    options: { role: Role; limits: Http2Limits; floodGuard: FloodGuard },
  ) {
    this.#handler = handler;
    this.#limits = options.limits;
    this.#floodGuard = options.floodGuard;
    this.#remainingPrefaceBytes = options.role === "server"
      ? PREFACE.length
      : 0;
  }

  /** The number of frame headers read so far. */
  get frameCount(): number {
    return this.#frameCount;
  }

  /** Whether the preface, a frame or a header block is incomplete. */
  get hasPartialFrame(): boolean {
    return this.#remainingPrefaceBytes > 0 || this.#bufferedHeaderBytes > 0 ||
      this.#remainingBytes > 0 || this.#partialBlock !== undefined;
  }

  /** Parses a chunk. After it returns an error, the reader must not be used again. */
  read(chunk: Uint8Array): ConnectionError | undefined {
    // Each step returns the position after the bytes that it consumed, or an error.
    let next = this.#remainingPrefaceBytes > 0 ? this.#readPreface(chunk) : 0;
    while (typeof next === "number" && next < chunk.length) {
      next = this.#remainingBytes > 0
        ? this.#readPayload(chunk, next)
        : this.#readHeader(chunk, next);
    }
    return typeof next === "number" ? undefined : next;
  }

  #readPreface(chunk: Uint8Array): number | ConnectionError {
    let position = 0;
    while (this.#remainingPrefaceBytes > 0 && position < chunk.length) {
      const expected = PREFACE[PREFACE.length - this.#remainingPrefaceBytes];
      if (chunk[position] !== expected) {
        return connectionError(PROTOCOL_ERROR, "Invalid connection preface");
      }
      position += 1;
      this.#remainingPrefaceBytes -= 1;
    }
    return position;
  }

  #readHeader(chunk: Uint8Array, position: number): number | ConnectionError {
    const header = this.#header;
    if (
      this.#bufferedHeaderBytes === 0 &&
      chunk.length - position >= FRAME_HEADER_BYTES
    ) {
      readFrameHeader(chunk, position, header);
      position += FRAME_HEADER_BYTES;
    } else {
      while (
        this.#bufferedHeaderBytes < FRAME_HEADER_BYTES &&
        position < chunk.length
      ) this.#headerBuffer[this.#bufferedHeaderBytes++] = chunk[position++]!;
      if (this.#bufferedHeaderBytes < FRAME_HEADER_BYTES) return position;
      this.#bufferedHeaderBytes = 0;
      readFrameHeader(this.#headerBuffer, 0, header);
    }
    this.#frameCount += 1;
    this.#remainingBytes = header.length;
    this.#payloadBytesToParse = header.length;
    const error = this.#beginFrame(header);
    if (error !== undefined) return error;
    return header.length > 0 ? position : this.#readPayload(chunk, position);
  }

  /** Validates a frame by its header, before any of its payload is buffered. */
  #beginFrame(header: Readonly<FrameHeader>): ConnectionError | undefined {
    if (header.length > this.#limits.frameMaxBytes) return sizeError(header);
    const block = this.#partialBlock;
    if (
      block !== undefined &&
      (header.type !== CONTINUATION || header.streamId !== block.streamId)
    ) return connectionError(PROTOCOL_ERROR, "Expected a CONTINUATION frame");
    if (
      this.#frameCount === 1 &&
      (header.type !== SETTINGS || (header.flags & ACK) !== 0)
    ) {
      return connectionError(
        PROTOCOL_ERROR,
        "The first frame must be SETTINGS",
      );
    }
    switch (header.type) {
      case DATA:
        return requireStreamId(header) ?? this.#beginData(header);
      case HEADERS:
        return requireStreamId(header) ?? this.#checkBlockSize(header.length);
      case CONTINUATION:
        return this.#beginContinuation(header);
      case SETTINGS:
        return requireStreamIdZero(header) ?? this.#beginSettings(header);
      case PING:
        return requireStreamIdZero(header) ?? requireSize(header, PING_BYTES);
      case GOAWAY:
        return this.#beginGoAway(header);
      case RST_STREAM:
        return requireStreamId(header) ?? requireSize(header, RST_STREAM_BYTES);
      case WINDOW_UPDATE:
        return requireSize(header, WINDOW_UPDATE_BYTES);
      case PRIORITY:
        return requireStreamId(header) ?? this.#beginPriority(header);
      case PUSH_PROMISE:
        return connectionError(PROTOCOL_ERROR, "PUSH_PROMISE is not allowed");
      default:
        return this.#skipFrame();
    }
  }

  #skipFrame(): ConnectionError | undefined {
    this.#payloadBytesToParse = 0;
    return this.#floodGuard.count("ignoredFrames");
  }

  #beginSettings(header: Readonly<FrameHeader>): ConnectionError | undefined {
    const isAck = (header.flags & ACK) !== 0;
    if (header.length % SETTING_BYTES !== 0 || (isAck && header.length > 0)) {
      return sizeError(header);
    }
    const entryCount = header.length / SETTING_BYTES;
    if (entryCount <= this.#limits.settingsPerFrameMax) return undefined;
    return connectionError(
      ENHANCE_YOUR_CALM,
      `Too many SETTINGS entries: ${entryCount}`,
    );
  }

  #beginGoAway(header: Readonly<FrameHeader>): ConnectionError | undefined {
    if (header.length < GOAWAY_MIN_BYTES) return sizeError(header);
    this.#payloadBytesToParse = Math.min(
      header.length,
      GOAWAY_MIN_BYTES + this.#limits.goAwayDebugMaxBytes,
    );
    return requireStreamIdZero(header);
  }

  /** Skips PRIORITY in any stream state, because it is deprecated (section 5.3.2). */
  #beginPriority(header: Readonly<FrameHeader>): ConnectionError | undefined {
    const floodError = this.#skipFrame();
    if (floodError !== undefined || header.length === PRIORITY_BYTES) {
      return floodError;
    }
    return this.#handler.onInvalidPriority(header);
  }

  #beginContinuation(
    header: Readonly<FrameHeader>,
  ): ConnectionError | undefined {
    const block = this.#partialBlock;
    if (block === undefined) {
      return connectionError(PROTOCOL_ERROR, "Unexpected CONTINUATION frame");
    }
    block.continuationCount += 1;
    if (block.continuationCount > this.#limits.continuationFramesMax) {
      return connectionError(
        ENHANCE_YOUR_CALM,
        "Header block has too many frames",
      );
    }
    return this.#checkBlockSize(block.bytes + header.length);
  }

  #checkBlockSize(bytes: number): ConnectionError | undefined {
    if (bytes <= this.#limits.headerBlockMaxBytes) return undefined;
    return connectionError(ENHANCE_YOUR_CALM, "Header block is too large");
  }

  #readPayload(chunk: Uint8Array, position: number): number | ConnectionError {
    const header = this.#header;
    const end = Math.min(chunk.length, position + this.#remainingBytes);
    this.#remainingBytes -= end - position;
    if (header.type === DATA) {
      return this.#readData(chunk, position, end) ?? end;
    }
    if (end - position === header.length) {
      return this.#dispatch(chunk, position) ?? end;
    }
    const payload = this.#bufferPayload(chunk.subarray(position, end));
    return payload === undefined ? end : this.#dispatch(payload, 0) ?? end;
  }

  /** Buffers a piece of a payload, and returns the payload once it is complete. */
  #bufferPayload(piece: Uint8Array): Uint8Array | undefined {
    if (this.#bufferedPayloadBytes === 0) {
      this.#payloadBuffer = new Uint8Array(this.#payloadBytesToParse);
    }
    const kept = piece.subarray(
      0,
      this.#payloadBytesToParse - this.#bufferedPayloadBytes,
    );
    this.#payloadBuffer.set(kept, this.#bufferedPayloadBytes);
    this.#bufferedPayloadBytes += kept.length;
    if (this.#remainingBytes > 0) return undefined;
    const payload = this.#payloadBuffer;
    this.#payloadBuffer = EMPTY_BYTES;
    this.#bufferedPayloadBytes = 0;
    return payload;
  }

  /**
   * Parses the complete payload that starts at `start` and calls the handler.
   *
   *   RST_STREAM     error code (32)
   *   WINDOW_UPDATE  R (1), increment (31)
   *   PING           opaque data (64)
   *   GOAWAY         R (1), last stream ID (31), error code (32), debug data ...
   */
  #dispatch(bytes: Uint8Array, start: number): ConnectionError | undefined {
    const { type, flags, streamId } = this.#header;
    const handler = this.#handler;
    const end = start + this.#payloadBytesToParse;
    switch (type) {
      case HEADERS:
        return this.#readHeadersFrame(bytes, start, end);
      case CONTINUATION:
        return this.#readContinuation(bytes.slice(start, end));
      case SETTINGS:
        return (flags & ACK) !== 0
          ? handler.onSettingsAck()
          : handler.onSettings(bytes.subarray(start, end));
      case PING:
        return (flags & ACK) !== 0
          ? handler.onPingAck(bytes.subarray(start, end))
          : handler.onPing(bytes.subarray(start, end));
      case WINDOW_UPDATE:
        return handler.onWindowUpdate(streamId, readU31(bytes, start));
      case RST_STREAM:
        return handler.onResetStream(streamId, readU32(bytes, start));
      case GOAWAY:
        return handler.onGoAway({
          lastStreamId: readU31(bytes, start),
          errorCode: readU32(bytes, start + 4),
          debug: new TextDecoder().decode(bytes.subarray(start + 8, end)),
        });
      default:
        return undefined; // PRIORITY and unknown types
    }
  }

  /**
   * Starts a DATA frame (section 6.1).
   *
   *   +---------------+
   *   | pad length (8)|  only with PADDED
   *   +---------------+-----------------------------------------------+
   *   | data ...                                                      |
   *   +---------------------------------------------------------------+
   *   | padding ...      only with PADDED                             |
   *   +---------------------------------------------------------------+
   */
  #beginData(header: Readonly<FrameHeader>): ConnectionError | undefined {
    this.#expectsPadLength = (header.flags & PADDED) !== 0;
    if (this.#expectsPadLength && header.length === 0) {
      return connectionError(
        FRAME_SIZE_ERROR,
        "Padded DATA frame has no pad length",
      );
    }
    this.#remainingDataBytes = header.length;
    this.#isEndStreamPending = (header.flags & END_STREAM) !== 0;
    return this.#handler.onDataStart(header);
  }

  /** Reads the next piece of a DATA payload. An empty frame has one empty piece. */
  #readData(
    chunk: Uint8Array,
    start: number,
    end: number,
  ): ConnectionError | undefined {
    if (this.#expectsPadLength) {
      this.#expectsPadLength = false;
      const error = this.#readPadLength(chunk[start]!);
      if (error !== undefined) return error;
      start += 1;
    }
    const count = Math.min(this.#remainingDataBytes, end - start);
    this.#remainingDataBytes -= count;
    const endStream = this.#isEndStreamPending &&
      this.#remainingDataBytes === 0;
    if (count === 0 && !endStream) return undefined;
    // Report END_STREAM only once, even if padding follows in another chunk.
    if (endStream) this.#isEndStreamPending = false;
    const bytes = chunk.subarray(start, start + count);
    return this.#handler.onData({ bytes, endStream });
  }

  #readPadLength(padBytes: number): ConnectionError | undefined {
    this.#remainingDataBytes -= 1 + padBytes;
    if (this.#remainingDataBytes < 0) {
      return connectionError(
        PROTOCOL_ERROR,
        "Padding is longer than its DATA frame",
      );
    }
    this.#handler.onDataPadding(1 + padBytes);
    if (this.#remainingDataBytes > 0 || this.#isEndStreamPending) {
      return undefined;
    }
    return this.#floodGuard.count("emptyData");
  }

  /**
   * Reads the payload of a HEADERS frame (sections 6.2 and 6.10).
   *
   *   +---------------+
   *   | pad length (8)|  only with PADDED
   *   +-+-------------+-----------------------------------------------+
   *   |E| stream dependency (31), weight (8)   only with PRIORITY     |
   *   +-+-------------------------------------------------------------+
   *   | header block fragment ...                                     |
   *   +---------------------------------------------------------------+
   *   | padding ...      only with PADDED                             |
   *   +---------------------------------------------------------------+
   */
  #readHeadersFrame(
    bytes: Uint8Array,
    start: number,
    end: number,
  ): ConnectionError | undefined {
    const { flags, streamId } = this.#header;
    if ((flags & PADDED) !== 0) {
      if (start === end) {
        return connectionError(
          FRAME_SIZE_ERROR,
          "Padded HEADERS frame has no pad length",
        );
      }
      end -= bytes[start]!;
      start += 1;
    }
    if ((flags & PRIORITY_FLAG) !== 0) start += PRIORITY_BYTES;
    if (start > end) {
      return connectionError(
        PROTOCOL_ERROR,
        "Padding is longer than its HEADERS frame",
      );
    }
    const endStream = (flags & END_STREAM) !== 0;
    if ((flags & END_HEADERS) !== 0) {
      const block = { streamId, endStream, bytes, start, end };
      return this.#handler.onHeaderBlock(block);
    }
    this.#partialBlock = {
      streamId,
      endStream,
      fragments: [bytes.slice(start, end)],
      bytes: end - start,
      continuationCount: 0,
    };
    return undefined;
  }

  #readContinuation(fragment: Uint8Array): ConnectionError | undefined {
    const partial = this.#partialBlock!;
    partial.fragments.push(fragment);
    partial.bytes += fragment.length;
    if ((this.#header.flags & END_HEADERS) === 0) return undefined;
    this.#partialBlock = undefined;
    const { streamId, endStream } = partial;
    const bytes = concatBytes(partial.fragments);
    const block = { streamId, endStream, bytes, start: 0, end: bytes.length };
    return this.#handler.onHeaderBlock(block);
  }
}

/** Reads a 31-bit integer, ignoring the reserved bit before it. */
function readU31(bytes: Uint8Array, position: number): number {
  return readU32(bytes, position) & STREAM_ID_MAX;
}

function requireStreamIdZero(
  header: Readonly<FrameHeader>,
): ConnectionError | undefined {
  if (header.streamId === 0) return undefined;
  return connectionError(
    PROTOCOL_ERROR,
    `Frame type ${header.type} requires stream ID 0`,
  );
}

function requireStreamId(
  header: Readonly<FrameHeader>,
): ConnectionError | undefined {
  if (header.streamId !== 0) return undefined;
  return connectionError(
    PROTOCOL_ERROR,
    `Frame type ${header.type} requires a stream ID`,
  );
}

function requireSize(
  header: Readonly<FrameHeader>,
  bytes: number,
): ConnectionError | undefined {
  return header.length === bytes ? undefined : sizeError(header);
}

function sizeError({ type, length }: Readonly<FrameHeader>): ConnectionError {
  return connectionError(
    FRAME_SIZE_ERROR,
    `Invalid length ${length} for frame type ${type}`,
  );
}
