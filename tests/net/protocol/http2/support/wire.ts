/**
 * Builds raw HTTP/2 frames, including invalid ones, and parses the frames that
 * a connection writes.
 */
import { HpackEncoder } from "../../../../../net/protocol/http2/hpack/codec.ts";
import {
  ACK,
  CONTINUATION,
  DATA,
  encodeU32s as u32,
  END_HEADERS,
  FRAME_HEADER_BYTES,
  type FrameHeader,
  GOAWAY,
  HEADERS,
  Output,
  PING,
  PREFACE,
  readFrameHeader,
  readU32,
  RST_STREAM,
  SETTINGS,
  WINDOW_UPDATE,
} from "../../../../../net/protocol/http2/frame.ts";
import type {
  HeaderList,
  Http2Connection,
} from "../../../../../net/protocol/http2/mod.ts";

export { u32 };

/** A parsed frame. */
export interface WireFrame extends Readonly<FrameHeader> {
  readonly payload: Uint8Array;
}

/**
 * Encodes a frame. `length` overrides the length field, to build invalid
 * frames.
 */
export function frame(
  parts: {
    type: number;
    flags?: number;
    streamId?: number;
    payload?: Uint8Array;
    length?: number;
  },
): Uint8Array {
  const payload = parts.payload ?? new Uint8Array(0);
  const output = new Output();
  output.writeFrameHeader({
    length: parts.length ?? payload.length,
    type: parts.type,
    flags: parts.flags ?? 0,
    streamId: parts.streamId ?? 0,
  });
  output.add(payload);
  return concat(...output.take());
}

export function concat(...parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(
    parts.reduce((sum, part) => sum + part.length, 0),
  );
  let position = 0;
  for (const part of parts) {
    bytes.set(part, position);
    position += part.length;
  }
  return bytes;
}

/** Encodes a header block without using the dynamic table. */
export function block(headers: HeaderList): Uint8Array {
  const encoder = new HpackEncoder({
    capacityMaxBytes: 4_096,
    rule: () => "not_indexed",
  });
  return encoder.encode(headers);
}

export function headersFrame(
  streamId: number,
  headers: HeaderList,
  flags = END_HEADERS,
): Uint8Array {
  return frame({ type: HEADERS, flags, streamId, payload: block(headers) });
}

export function continuationFrame(
  streamId: number,
  payload: Uint8Array,
  flags = 0,
): Uint8Array {
  return frame({ type: CONTINUATION, flags, streamId, payload });
}

export function dataFrame(
  streamId: number,
  payload: Uint8Array,
  flags = 0,
): Uint8Array {
  return frame({ type: DATA, flags, streamId, payload });
}

export function settingsFrame(
  entries: readonly (readonly [identifier: number, value: number])[] = [],
): Uint8Array {
  const payload = concat(
    ...entries.map(([identifier, value]) =>
      concat(Uint8Array.of(identifier >>> 8, identifier & 0xff), u32(value))
    ),
  );
  return frame({ type: SETTINGS, payload });
}

export const SETTINGS_ACK = frame({ type: SETTINGS, flags: ACK });

export function pingFrame(flags = 0): Uint8Array {
  return frame({ type: PING, flags, payload: u32(0, 1) });
}

export function resetFrame(streamId: number, code: number): Uint8Array {
  return frame({ type: RST_STREAM, streamId, payload: u32(code) });
}

export function windowUpdateFrame(
  streamId: number,
  increment: number,
): Uint8Array {
  return frame({ type: WINDOW_UPDATE, streamId, payload: u32(increment) });
}

export function goAwayFrame(lastStreamId: number, code: number): Uint8Array {
  return frame({ type: GOAWAY, payload: u32(lastStreamId, code) });
}

export const CLIENT_START = concat(PREFACE, settingsFrame());

/** Removes the output of a connection and parses it into frames. */
export function takeFrames(connection: Http2Connection): WireFrame[] {
  return parseFrames(concat(...connection.takeOutput()));
}

/** Parses bytes into frames, skipping a leading connection preface. */
export function parseFrames(bytes: Uint8Array): WireFrame[] {
  const frames: WireFrame[] = [];
  const startsWithPreface = bytes[0] === PREFACE[0] && bytes[1] === PREFACE[1];
  let at = startsWithPreface ? PREFACE.length : 0;
  while (at < bytes.length) {
    const head = { length: 0, type: 0, flags: 0, streamId: 0 };
    readFrameHeader(bytes, at, head);
    at += FRAME_HEADER_BYTES;
    frames.push({ ...head, payload: bytes.slice(at, at + head.length) });
    at += head.length;
  }
  return frames;
}

/**
 * How a connection reacted to its input: with no error, a stream error or a
 * connection error.
 */
export type Verdict =
  | { readonly kind: "ok" }
  | {
    readonly kind: "stream_error";
    readonly id: number;
    readonly code: number;
  }
  | { readonly kind: "connection_error"; readonly code: number };

/**
 * Derives the verdict from output frames. A GOAWAY takes precedence over a
 * RST_STREAM.
 */
export function findVerdict(frames: readonly WireFrame[]): Verdict {
  const goAway = frames.find((sent) => sent.type === GOAWAY);
  if (goAway !== undefined) {
    return { kind: "connection_error", code: readU32(goAway.payload, 4) };
  }
  const reset = frames.find((sent) => sent.type === RST_STREAM);
  if (reset === undefined) return { kind: "ok" };
  const code = readU32(reset.payload, 0);
  return { kind: "stream_error", id: reset.streamId, code };
}
