/**
 * The interface of the HTTP/2 connection machine (RFC 9113): what goes in and
 * what comes out. No sockets, no timers; `nowMs` is an argument.
 */

/** Header fields in order: lower-case name, value. Values are latin-1 text. */
export type HeaderField = readonly [name: string, value: string];
export type HeaderList = readonly HeaderField[];

/** Of RST_STREAM and GOAWAY (RFC 9113 section 7). Permanent. */
export type ErrorCode = number;
export const NO_ERROR: ErrorCode = 0x0;
export const PROTOCOL_ERROR: ErrorCode = 0x1;
export const INTERNAL_ERROR: ErrorCode = 0x2;
export const FLOW_CONTROL_ERROR: ErrorCode = 0x3;
export const SETTINGS_TIMEOUT: ErrorCode = 0x4;
export const STREAM_CLOSED: ErrorCode = 0x5;
export const FRAME_SIZE_ERROR: ErrorCode = 0x6;
export const REFUSED_STREAM: ErrorCode = 0x7;
export const CANCEL: ErrorCode = 0x8;
export const COMPRESSION_ERROR: ErrorCode = 0x9;
export const CONNECT_ERROR: ErrorCode = 0xa;
export const ENHANCE_YOUR_CALM: ErrorCode = 0xb;
export const INADEQUATE_SECURITY: ErrorCode = 0xc;
export const HTTP_1_1_REQUIRED: ErrorCode = 0xd;

/** A connection error (RFC 9113 section 5.4.1): what the peer did, as code and text. */
export interface Fault {
  readonly code: ErrorCode;
  readonly message: string;
}

export function fault(code: ErrorCode, message: string): Fault {
  return { code, message };
}

/** What `receive` tells the layer above, in the order of the wire. */
export type Http2Event =
  /** Request or response head, or trailers (then `endStream` is true). */
  | {
    readonly kind: "headers";
    readonly streamId: number;
    readonly headers: HeaderList;
    readonly endStream: boolean;
  }
  /**
   * A view into the received chunk: use it or copy it before the next `receive`.
   * The receive window shrinks by `creditBytes` until `releaseCredit` gives it back.
   */
  | {
    readonly kind: "data";
    readonly streamId: number;
    readonly bytes: Uint8Array;
    readonly creditBytes: number;
    readonly endStream: boolean;
  }
  /** The stream is over before its end: RST_STREAM, or refused by a GOAWAY. */
  | {
    readonly kind: "reset";
    readonly streamId: number;
    readonly errorCode: ErrorCode;
  }
  /** A stream whose queue was over its high mark may send again. */
  | { readonly kind: "writable"; readonly streamId: number }
  /** The peer's first SETTINGS arrived, or later ones changed the limits. */
  | { readonly kind: "settings"; readonly concurrentStreamsMax: number }
  | { readonly kind: "ping_acknowledged"; readonly payload: number }
  /** The peer takes no new streams; those above `lastStreamId` were not processed. */
  | {
    readonly kind: "goaway";
    readonly lastStreamId: number;
    readonly errorCode: ErrorCode;
    readonly debug: string;
  }
  /**
   * The connection is broken by the peer. A GOAWAY is in the output already:
   * write it, then close. No further event follows.
   */
  | {
    readonly kind: "connection_error";
    readonly errorCode: ErrorCode;
    readonly message: string;
  };

/**
 * A server's half of a connection, whatever version of HTTP it speaks
 * (net/protocol/http1 is the other one).
 */
export interface ServerMachine
  extends Omit<Http2Connection, "request" | "sendableNow"> {
  /** As in `Http2Connection`; absent if the protocol has no flow control. */
  sendableNow?(streamId: number): number;
  /** False: the protocol has no pings, and silence says nothing. */
  readonly answersPings?: boolean;
}

/**
 * Both roles. After a `connection_error` every call is a no-op. A host follows
 * these rules:
 * 1. One turn: read the socket, `receive`, handle the events, `takeOutput`,
 *    write, handle what is in `events`.
 * 2. Write the buffers of `takeOutput` in order; they never change afterwards.
 * 3. Do not call `takeOutput` while the socket is full: data stays in the queues,
 *    and `sendData` says when to stop.
 * 4. Bytes given to `sendData` do not change until they are written.
 * 5. A header list never changes once it was sent, and is encoded fastest when the
 *    same object is sent again. Its text is latin-1 without line ends.
 * 6. A server that has answered before the request ended calls
 *    `reset(id, NO_ERROR)`; otherwise the stream stays open (section 8.1).
 */
export interface Http2Connection {
  /** Takes bytes from the peer, in chunks of any size. Never throws on input. */
  receive(chunk: Uint8Array, nowMs: number): readonly Http2Event[];

  /** Client only: opens a stream; undefined when the peer's limit is reached or it is going away. */
  request(
    headers: HeaderList,
    options: { endStream: boolean },
  ): number | undefined;
  /** Response head or trailers. Trailers wait behind queued data. Ignored on a closed stream. */
  sendHeaders(
    streamId: number,
    headers: HeaderList,
    options: { endStream: boolean },
  ): void;
  /** Server only: the client may send its body (RFC 9110 section 15.2.1). */
  sendContinue(streamId: number): void;
  /**
   * Queues data; the machine cuts it into frames as windows allow and keeps a
   * reference to `bytes` (no copy) until it is in the output.
   * Returns false when the stream's queue is over its high mark: stop until "writable".
   */
  sendData(
    streamId: number,
    bytes: Uint8Array,
    options: { endStream: boolean },
  ): boolean;
  /** False when the stream should queue nothing more; "writable" follows. */
  hasCapacity(streamId: number): boolean;
  /** The bytes that a stream can send at once; 0 while other output is ready to go. */
  sendableNow(streamId: number): number;
  /** Gives flow-control credit back once the receiver has used the bytes. */
  releaseCredit(streamId: number, bytes: number): void;
  reset(streamId: number, errorCode: ErrorCode): void;
  ping(payload: number): void;
  /** Stops taking new streams; open ones go on (RFC 9113 section 6.8). */
  goAway(errorCode: ErrorCode, debug?: string): void;

  /** Takes what must be written now, in order; empty when there is nothing. */
  takeOutput(): readonly Uint8Array[];
  /**
   * Events that arose outside `receive`, to be taken out: "writable" when `takeOutput`
   * emptied a queue. `receive` returns what waits here as well.
   */
  takeEvents(): readonly Http2Event[];

  /** Sum of names, values and 32 a field: the peer refuses a longer list. */
  readonly headerListMaxBytes: number;
  /** Ends the connection by ENHANCE_YOUR_CALM, as for a flood. */
  abort(message: string): void;

  /** A frame, the preface or a header block has begun and not ended. */
  readonly isMidFrame: boolean;
  /** Frames that have begun so far. */
  readonly frameCount: number;
  /** Streams that are not closed. */
  readonly openStreamCount: number;
  /** Bytes queued for the peer: waiting for windows or for `takeOutput`. */
  readonly queuedBytes: number;
  /** True after `goAway` when the last open stream is done, or after an error. */
  readonly isDone: boolean;
}
