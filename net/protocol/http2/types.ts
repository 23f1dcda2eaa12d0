/**
 * The interface of an HTTP/2 connection (RFC 9113) as a state machine without
 * I/O: bytes and calls go in, events and bytes come out. It has no sockets or
 * timers, and takes the time as an argument.
 */

/** A header field with a lowercase name and a Latin-1 value. */
export type HeaderField = readonly [name: string, value: string];
/** Header fields in wire order. */
export type HeaderList = readonly HeaderField[];

/** An error code of RST_STREAM and GOAWAY, as defined in RFC 9113 section 7. */
export type ErrorCode = number;
export const NO_ERROR: ErrorCode = 0x0;
export const PROTOCOL_ERROR: ErrorCode = 0x1;
export const INTERNAL_ERROR: ErrorCode = 0x2;
export const FLOW_CONTROL_ERROR: ErrorCode = 0x3;
export const STREAM_CLOSED: ErrorCode = 0x5;
export const FRAME_SIZE_ERROR: ErrorCode = 0x6;
export const REFUSED_STREAM: ErrorCode = 0x7;
export const CANCEL: ErrorCode = 0x8;
export const COMPRESSION_ERROR: ErrorCode = 0x9;
export const ENHANCE_YOUR_CALM: ErrorCode = 0xb;

/** A connection error caused by the peer (RFC 9113 section 5.4.1). */
export interface ConnectionError {
  readonly code: ErrorCode;
  readonly message: string;
}

/** Creates a connection error. It is returned as a value, not thrown. */
export function connectionError(
  code: ErrorCode,
  message: string,
): ConnectionError {
  return { code, message };
}

/** An event that a connection reports to the application, in wire order. */
export type Http2Event =
  /**
   * Request headers, response headers or trailers arrived. Trailers always set
   * `endStream`.
   */
  | {
    readonly kind: "headers";
    readonly streamId: number;
    readonly headers: HeaderList;
    readonly endStream: boolean;
  }
  /**
   * Data arrived. `bytes` is a view into the received chunk: use or copy it
   * before the next `receive`. The receive window stays reduced by
   * `creditBytes` until `releaseCredit` is called.
   */
  | {
    readonly kind: "data";
    readonly streamId: number;
    readonly bytes: Uint8Array;
    readonly creditBytes: number;
    readonly endStream: boolean;
  }
  /** The stream was reset, or refused by a GOAWAY. */
  | {
    readonly kind: "reset";
    readonly streamId: number;
    readonly errorCode: ErrorCode;
  }
  /** A stream that was under back-pressure may send again. */
  | { readonly kind: "writable"; readonly streamId: number }
  /**
   * The peer's first SETTINGS arrived, or a later one changed the stream limit.
   */
  | { readonly kind: "settings"; readonly concurrentStreamsMax: number }
  | { readonly kind: "ping_acknowledged"; readonly payload: number }
  /**
   * The peer accepts no new streams. Those above `lastStreamId` were not
   * processed.
   */
  | {
    readonly kind: "goaway";
    readonly lastStreamId: number;
    readonly errorCode: ErrorCode;
    readonly debug: string;
  }
  /**
   * The peer caused a connection error. A GOAWAY is already in the output:
   * write it, then close the socket. No further events follow.
   */
  | {
    readonly kind: "connection_error";
    readonly errorCode: ErrorCode;
    readonly message: string;
  };

/**
 * The server side of an HTTP connection of any version. HTTP/2 and
 * `net/protocol/http1` both implement it.
 */
export interface ServerSession
  extends Omit<Http2Connection, "request" | "getSendableBytes"> {
  /**
   * See `Http2Connection.getSendableBytes`. Absent if the protocol has no flow
   * control.
   */
  getSendableBytes?(streamId: number): number;
  /**
   * False if the protocol has no pings, so that silence does not indicate a
   * dead peer.
   */
  readonly supportsPings?: boolean;
}

/**
 * An HTTP/2 connection of either role. After a `connection_error`, every call
 * is a no-op. The caller must follow these rules:
 *
 * 1. In each turn: read the socket, call `receive` and handle its events, then
 *    write `takeOutput` and handle `takeEvents`.
 * 2. Write the buffers from `takeOutput` in order. They are never modified
 *    afterwards.
 * 3. Do not call `takeOutput` while the socket is full. Data then stays queued,
 *    and `sendData` signals back-pressure.
 * 4. Do not modify bytes passed to `sendData` until they are written.
 * 5. Do not modify a header list after sending it. Sending the same object
 *    again is fastest. Its text must be Latin-1 without line breaks.
 * 6. A server that responds before the request has ended calls `reset(id,
 *    NO_ERROR)`, or the stream stays open (section 8.1).
 */
export interface Http2Connection {
  /**
   * Processes a chunk of any size from the peer and returns the pending events.
   * Never throws on invalid input.
   */
  receive(chunk: Uint8Array, nowMs: number): readonly Http2Event[];

  /**
   * Opens a stream and returns its ID (client only). Returns undefined if the
   * stream limit is reached or the connection is shutting down.
   */
  request(
    headers: HeaderList,
    options: { endStream: boolean },
  ): number | undefined;
  /**
   * Sends response headers or trailers. Trailers follow any queued data.
   * Ignored on a closed stream.
   */
  sendHeaders(
    streamId: number,
    headers: HeaderList,
    options: { endStream: boolean },
  ): void;
  /**
   * Sends 100 (Continue), which invites the request body (server only; RFC 9110
   * section 15.2.1).
   */
  sendContinue(streamId: number): void;
  /**
   * Queues data, which is framed as the flow-control windows allow. `bytes` is
   * not copied. Returns false if the queue is above its high watermark: stop
   * sending until the "writable" event.
   */
  sendData(
    streamId: number,
    bytes: Uint8Array,
    options: { endStream: boolean },
  ): boolean;
  /**
   * Reports whether a stream may queue more data. If not, a "writable" event
   * follows.
   */
  hasCapacity(streamId: number): boolean;
  /**
   * Returns how many bytes a stream can send immediately; 0 while other output
   * is pending.
   */
  getSendableBytes(streamId: number): number;
  /**
   * Returns flow-control credit for received bytes that the application has
   * consumed.
   */
  releaseCredit(streamId: number, bytes: number): void;
  /** Sends RST_STREAM and closes the stream. Ignored on a closed stream. */
  reset(streamId: number, errorCode: ErrorCode): void;
  /** Sends a PING. The "ping_acknowledged" event carries the same payload. */
  ping(payload: number): void;
  /**
   * Stops accepting new streams and lets the open ones finish (RFC 9113 section
   * 6.8).
   */
  goAway(errorCode: ErrorCode, debug?: string): void;

  /**
   * Removes and returns the buffers to write, in order. The result may be
   * empty.
   */
  takeOutput(): readonly Uint8Array[];
  /**
   * Removes and returns the events that arose outside `receive`, such as
   * "writable" after `takeOutput` has drained a queue.
   */
  takeEvents(): readonly Http2Event[];

  /**
   * The peer's limit on a header list, counting names, values and 32 bytes per
   * field.
   */
  readonly headerListMaxBytes: number;
  /** Ends the connection with the error ENHANCE_YOUR_CALM. */
  abort(message: string): void;

  /**
   * Whether the preface, a frame or a header block has arrived only in part.
   */
  readonly isMidFrame: boolean;
  /** The number of frames that have started to arrive. */
  readonly frameCount: number;
  /** The number of open and half-closed streams. */
  readonly openStreamCount: number;
  /**
   * The number of bytes that wait for a flow-control window or for
   * `takeOutput`.
   */
  readonly queuedBytes: number;
  /**
   * Whether the connection has failed, or its last stream has closed after
   * `goAway`.
   */
  readonly isDone: boolean;
}
