/**
 * A minimal HTTP/2 client over mutual TLS that sends arbitrary frames,
 * including malformed ones, and helpers that encode them. It parses only enough
 * of the response to detect the end of a stream or of the connection.
 */
import type { Buffer } from "node:buffer";
import tls from "node:tls";
import { gzipSync } from "node:zlib";
import { PREFACE } from "../../../net/protocol/http2/frame.ts";
import type { TlsMaterial } from "../../../net/transport/types.ts";
import { PROTOCOL_GRPC } from "../../../net/transport/types.ts";

/** How the server ended the connection, or "open" if it has not. */
export type ConnectionEnd =
  | {
    readonly kind: "goaway";
    readonly code: number;
    readonly debug: string;
  }
  | { readonly kind: "closed" }
  | { readonly kind: "open" };

const HEADERS = 1;
const RST_STREAM = 3;
const GOAWAY = 7;
const SETTINGS = 4;
const PING = 6;
const ACK = 1;
const END_STREAM = 1;

/** Encodes an HTTP/2 frame (RFC 9113, section 4.1). */
export function frame(
  type: number,
  flags: number,
  streamId: number,
  payload: Uint8Array | readonly number[] = [],
): Uint8Array {
  const bytes = new Uint8Array(9 + payload.length);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, payload.length << 8 | type);
  bytes[4] = flags;
  view.setUint32(5, streamId);
  bytes.set(payload, 9);
  return bytes;
}

/** Encodes an HPACK literal header field without indexing or Huffman coding. */
export function field(name: string, value: string): Uint8Array {
  const text = new TextEncoder();
  const [nameBytes, valueBytes] = [text.encode(name), text.encode(value)];
  return concat([
    [0],
    hpackInteger(nameBytes.length),
    nameBytes,
    hpackInteger(valueBytes.length),
    valueBytes,
  ]);
}

/**
 * Encodes the header block of a gRPC request, followed by any `extra` fields.
 */
export function grpcHeaders(
  path: string,
  extra: readonly [string, string][] = [],
): Uint8Array {
  const fields: [string, string][] = [
    [":method", "POST"],
    [":scheme", "https"],
    [":path", path],
    [":authority", "x"],
    ["content-type", "application/grpc"],
    ["te", "trailers"],
    ...extra,
  ];
  return concat(fields.map(([name, value]) => field(name, value)));
}

/** Adds the five-byte gRPC prefix to a message. */
export function message(bytes: Uint8Array, isCompressed = false): Uint8Array {
  const framed = new Uint8Array(5 + bytes.length);
  framed[0] = isCompressed ? 1 : 0;
  new DataView(framed.buffer).setUint32(1, bytes.length);
  framed.set(bytes, 5);
  return framed;
}

/** Encodes a length-delimited protobuf field. */
export function bytesField(number: number, value: Uint8Array): Uint8Array {
  return concat([varint(number * 8 + 2), varint(value.length), value]);
}

/** Encodes a varint protobuf field. */
export function numberField(number: number, value: number): Uint8Array {
  return concat([varint(number * 8), varint(value)]);
}

/** Compresses bytes with gzip at the highest level. */
export function gzipped(bytes: Uint8Array): Uint8Array {
  return gzipSync(bytes, { level: 9 });
}

/** Concatenates byte arrays. */
export function concat(
  parts: readonly (Uint8Array | readonly number[])[],
): Uint8Array {
  const size = parts.reduce((sum, part) => sum + part.length, 0);
  const all = new Uint8Array(size);
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}

function varint(value: number): number[] {
  const bytes: number[] = [];
  for (let rest = value;; rest = Math.floor(rest / 128)) {
    if (rest < 128) return [...bytes, rest];
    bytes.push(rest % 128 | 128);
  }
}

/** Encodes an HPACK integer with a 7-bit prefix. */
function hpackInteger(value: number): number[] {
  return value < 127 ? [value] : [127, ...varint(value - 127)];
}

/**
 * A raw HTTP/2 connection that automatically acknowledges SETTINGS and PING
 * frames.
 */
export class RawH2 {
  readonly #socket: tls.TLSSocket;
  #end: ConnectionEnd = { kind: "open" };
  /**
   * The connection preface and initial SETTINGS, prepended to the first write.
   */
  #preface: Uint8Array;
  #received = new Uint8Array(0);
  #ended = Promise.withResolvers<void>();
  /** Called when the server ends or resets a stream. */
  #onStreamEnd: (streamId: number) => void = () => undefined;

  /**
   * Connects to a loopback port. `settings` is the payload of the initial
   * SETTINGS frame.
   */
  static async connect(
    port: number,
    material: TlsMaterial,
    settings: Uint8Array = new Uint8Array(0),
  ): Promise<RawH2> {
    const socket = tls.connect({
      host: "127.0.0.1",
      port,
      servername: "localhost",
      ...material,
      ALPNProtocols: [PROTOCOL_GRPC],
    });
    const raw = new RawH2(socket, settings);
    await new Promise<void>((resolve, reject) => {
      socket.once("secureConnect", resolve);
      socket.once("error", reject);
    });
    return raw;
  }

  private constructor(socket: tls.TLSSocket, settings: Uint8Array) {
    this.#socket = socket;
    // Prepare the preface now. The server's SETTINGS may arrive before the
    // first `send()`, and the acknowledgement must not precede the preface.
    this.#preface = concat([PREFACE, frame(SETTINGS, 0, 0, settings)]);
    socket.on("data", (chunk: Buffer) => this.#receive(chunk));
    socket.on("error", () => this.#markEnded({ kind: "closed" }));
    socket.on("close", () => this.#markEnded({ kind: "closed" }));
  }

  /** Whether the server has neither sent GOAWAY nor closed the connection. */
  get isOpen(): boolean {
    return this.#end.kind === "open";
  }

  /** Writes raw bytes, or does nothing if the connection has ended. */
  send(bytes: Uint8Array): void {
    if (!this.isOpen || this.#socket.destroyed) return;
    this.#socket.write(concat([this.#preface, bytes]));
    this.#preface = new Uint8Array(0);
  }

  /**
   * Sends a request as one HEADERS frame followed by DATA frames of up to 16
   * KiB.
   */
  call(options: {
    readonly streamId: number;
    readonly head: Uint8Array;
    readonly body: Uint8Array;
    readonly end: "ended" | "left_open";
  }): void {
    const { streamId, body } = options;
    const frames = [frame(1, 4, streamId, options.head)];
    for (let at = 0; at < body.length; at += 16_384) {
      const isLast = at + 16_384 >= body.length && options.end === "ended";
      const part = body.subarray(at, at + 16_384);
      frames.push(frame(0, isLast ? 1 : 0, streamId, part));
    }
    this.send(concat(frames));
  }

  /**
   * Waits up to `ms` for the server to end the connection, and returns the
   * resulting state.
   */
  async waitForEnd(ms: number): Promise<ConnectionEnd> {
    const timer = Promise.withResolvers<void>();
    const id = setTimeout(timer.resolve, ms);
    await Promise.race([this.#ended.promise, timer.promise]);
    clearTimeout(id);
    return this.#end;
  }

  /** Waits until the server ends the given stream or the connection. */
  async untilStreamEnds(streamId: number): Promise<void> {
    const streamEnd = Promise.withResolvers<void>();
    this.#onStreamEnd = (id) => id === streamId && streamEnd.resolve();
    await Promise.race([this.#ended.promise, streamEnd.promise]);
  }

  /** Destroys the socket. */
  close(): void {
    this.#socket.destroy();
  }

  #receive(chunk: Uint8Array): void {
    this.#received = concat([this.#received, chunk]) as Uint8Array<ArrayBuffer>;
    for (;;) {
      const bytes = this.#received;
      if (bytes.length < 9) return;
      const view = new DataView(bytes.buffer, bytes.byteOffset);
      const size = 9 + (view.getUint32(0) >>> 8);
      if (bytes.length < size) return;
      this.#received = bytes.slice(size);
      const [type, flags] = [bytes[3], bytes[4] ?? 0];
      const needsAck = (flags & ACK) === 0;
      if (
        type === RST_STREAM || type === HEADERS && (flags & END_STREAM) !== 0
      ) {
        this.#onStreamEnd(view.getUint32(5));
      }
      if (type === GOAWAY) {
        const debug = new TextDecoder().decode(bytes.subarray(17, size));
        this.#markEnded({ kind: "goaway", code: view.getUint32(13), debug });
      } else if (type === SETTINGS && needsAck) {
        this.send(frame(SETTINGS, ACK, 0));
      } else if (type === PING && needsAck) {
        this.send(frame(PING, ACK, 0, bytes.subarray(9, size)));
      }
    }
  }

  #markEnded(end: ConnectionEnd): void {
    if (this.isOpen) this.#end = end;
    this.#ended.resolve();
  }
}
