/**
 * Encodes and decodes the frames on a peer connection. The format is permanent, and
 * integers are big-endian.
 *
 *   +----------+---------+---------------------+
 *   | size u32 | kind u8 | payload (size bytes)|
 *   +----------+---------+---------------------+
 *
 *   1 hello    first frame of the dialling node, see hello.ts
 *   2 welcome  first frame of the accepting node
 *   3 refused  rejects the connection, with the reason in UTF-8
 *   4 part     a fragment of a message; more follow
 *   5 end      the last fragment of a message
 *   6 ping     requests a pong; a payload byte of 1 announces a shutdown
 *   7 pong     a UTF-8 payload reports another process with the receiver's node ID
 *   8 doubled  like refused, because another process has the receiver's node ID
 *
 * There is no checksum, because TLS protects the integrity of the bytes.
 */
import { concatBytes, EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import {
  allocateReleasable,
  releaseBytes,
} from "../../../core/bytes/releasable_bytes.ts";
import { ProglogError } from "../../../core/errors.ts";
import { retainInput } from "../socket_reader.ts";
import { FRAME_PAYLOAD_MAX_BYTES } from "./link_limits.ts";

const FRAME_HEADER_BYTES = 5;
/** The size from which the rest of a payload is worth a read of its own. */
const DIRECT_READ_BYTES_MIN = 32 * 1024;
/** The ping payload that announces a shutdown. */
export const SHUTDOWN_PAYLOAD = 1;

/** The frame kinds, indexed by their code on the wire. */
const FRAME_KINDS = [
  undefined,
  "hello",
  "welcome",
  "refused",
  "part",
  "end",
  "ping",
  "pong",
  "doubled",
] as const;

/** The type of a frame. Its index in `FRAME_KINDS` is its code on the wire. */
export type FrameKind = Exclude<typeof FRAME_KINDS[number], undefined>;

/** A received frame. */
export interface Frame {
  readonly kind: FrameKind;
  /**
   * The payload, which stays valid. It may share a buffer with other frames of its
   * chunk. If it has its own, `releaseBytes` frees it.
   */
  readonly payload: Uint8Array;
}

function encodeFrameHeader(kind: FrameKind, sizeBytes: number): Uint8Array {
  const header = new Uint8Array(FRAME_HEADER_BYTES);
  const view = new DataView(header.buffer);
  view.setUint32(0, sizeBytes);
  view.setUint8(4, FRAME_KINDS.indexOf(kind));
  return header;
}

/** Returns a new buffer with the header and payload of a frame. */
export function encodeFrame(kind: FrameKind, payload: Uint8Array): Uint8Array {
  const frame = new Uint8Array(FRAME_HEADER_BYTES + payload.length);
  frame.set(encodeFrameHeader(kind, payload.length));
  frame.set(payload, FRAME_HEADER_BYTES);
  return frame;
}

/** Splits a byte stream into frames. */
export class FrameReader {
  #payloadMaxBytes: number;
  readonly #header = new Uint8Array(FRAME_HEADER_BYTES);
  #headerLength = 0;
  #partial:
    | { kind: FrameKind; payload: Uint8Array; length: number }
    | undefined;

  constructor(options: { payloadMaxBytes: number }) {
    this.#payloadMaxBytes = options.payloadMaxBytes;
  }

  /** Changes the maximum payload size, which is low until the handshake is done. */
  setPayloadLimit(bytes: number): void {
    this.#payloadMaxBytes = bytes;
  }

  /** Returns the memory for the rest of the current payload, if much is missing. */
  getReadBuffer(): Uint8Array | undefined {
    if (this.#partial === undefined) return undefined;
    const { payload, length } = this.#partial;
    const isLarge = payload.length - length >= DIRECT_READ_BYTES_MIN;
    return isLarge ? payload.subarray(length) : undefined;
  }

  /**
   * Calls `onFrame` for each frame that `chunk` completes. Throws `corrupt` for
   * an invalid header.
   */
  push(chunk: Uint8Array, onFrame: (frame: Frame) => void): void {
    for (let position = 0; position < chunk.length;) {
      position = this.#partial === undefined
        ? this.#readHeader(chunk, position, onFrame)
        : this.#readPayload(chunk, position, onFrame);
    }
  }

  #readHeader(
    chunk: Uint8Array,
    start: number,
    onFrame: (frame: Frame) => void,
  ): number {
    const missingBytes = FRAME_HEADER_BYTES - this.#headerLength;
    const part = chunk.subarray(start, start + missingBytes);
    this.#header.set(part, this.#headerLength);
    this.#headerLength += part.length;
    const position = start + part.length;
    if (this.#headerLength < FRAME_HEADER_BYTES) return position;
    this.#headerLength = 0;
    const { kind, sizeBytes } = this.#parseHeader();
    if (chunk.length - position >= sizeBytes) {
      const payload = chunk.subarray(position, position + sizeBytes);
      onFrame({ kind, payload: retainInput(payload) });
      return position + sizeBytes;
    }
    this.#partial = { kind, payload: allocateReleasable(sizeBytes), length: 0 };
    return position;
  }

  #readPayload(
    chunk: Uint8Array,
    start: number,
    onFrame: (frame: Frame) => void,
  ): number {
    const partial = this.#partial;
    if (partial === undefined) return start;
    const missingBytes = partial.payload.length - partial.length;
    const part = chunk.subarray(start, start + missingBytes);
    const isInPlace = part.buffer === partial.payload.buffer;
    if (!isInPlace) partial.payload.set(part, partial.length);
    partial.length += part.length;
    if (partial.length === partial.payload.length) {
      this.#partial = undefined;
      onFrame(partial);
    }
    return start + part.length;
  }

  #parseHeader(): { kind: FrameKind; sizeBytes: number } {
    const view = new DataView(this.#header.buffer);
    const sizeBytes = view.getUint32(0);
    const kind = FRAME_KINDS[view.getUint8(4)];
    if (kind === undefined) {
      throw corruptError(`unknown frame kind ${view.getUint8(4)}`);
    }
    if (sizeBytes > this.#payloadMaxBytes) {
      throw corruptError(
        `a frame has ${sizeBytes} bytes and the limit is ${this.#payloadMaxBytes}`,
      );
    }
    return { kind, sizeBytes };
  }
}

/**
 * Reassembles messages from "part" and "end" frames. Throws `corrupt` if a
 * message is too large.
 */
export class MessageAssembler {
  readonly #sizeMaxBytes: number;
  #parts: Uint8Array[] = [];
  #sizeBytes = 0;

  constructor(options: { sizeMaxBytes: number }) {
    this.#sizeMaxBytes = options.sizeMaxBytes;
  }

  /** Adds the payload of a "part" frame. */
  addPart(payload: Uint8Array): void {
    this.#add(payload);
  }

  /**
   * Adds the payload of an "end" frame and returns the message. A single-frame
   * message is not copied. Otherwise the payloads are released.
   */
  finish(payload: Uint8Array): Uint8Array {
    if (this.#parts.length === 0) return payload;
    this.#add(payload);
    const message = concatBytes(this.#parts);
    this.#parts.forEach(releaseBytes);
    this.#parts = [];
    this.#sizeBytes = 0;
    return message;
  }

  #add(payload: Uint8Array): void {
    this.#sizeBytes += payload.length;
    if (this.#sizeBytes > this.#sizeMaxBytes) {
      throw corruptError(
        `a message is longer than ${this.#sizeMaxBytes} bytes`,
      );
    }
    this.#parts.push(payload);
  }
}

/**
 * Splits a message, given as consecutive buffers, into frames without copying.
 * Each frame is an array of its header and views of the buffers.
 */
export function* splitIntoFrames(
  pieces: readonly Uint8Array[],
): Generator<Uint8Array[]> {
  let remainingBytes = pieces.reduce((sum, { length }) => sum + length, 0);
  let [pieceIndex, pieceOffset] = [0, 0];
  do {
    const sizeBytes = Math.min(remainingBytes, FRAME_PAYLOAD_MAX_BYTES);
    remainingBytes -= sizeBytes;
    const frame = [
      encodeFrameHeader(remainingBytes > 0 ? "part" : "end", sizeBytes),
    ];
    for (let missingBytes = sizeBytes; missingBytes > 0;) {
      const piece =
        pieces[pieceIndex]?.subarray(pieceOffset, pieceOffset + missingBytes) ??
          EMPTY_BYTES;
      if (piece.length > 0) frame.push(piece);
      missingBytes -= piece.length;
      pieceOffset += piece.length;
      if (pieceOffset === pieces[pieceIndex]?.length) {
        [pieceIndex, pieceOffset] = [pieceIndex + 1, 0];
      }
    }
    yield frame;
  } while (remainingBytes > 0);
}

function corruptError(reason: string): ProglogError {
  return new ProglogError("corrupt", `Cannot read from the peer: ${reason}`);
}
