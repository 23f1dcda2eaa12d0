/**
 * The client side of one gRPC connection and its calls. It opens streams,
 * routes events to them, and queues calls while the server's stream limit is
 * reached. It does no I/O: `net/transport` passes it input and writes its
 * output.
 */
import { unreachable } from "../../../core/assert.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  CANCEL,
  type HeaderList,
  type Http2Connection,
  type Http2Event,
  IdTable,
  NO_ERROR,
} from "../http2/mod.ts";
import type { WireProtocol } from "../../transport/types.ts";
import type { Deadline, DeadlineQueue } from "./call_times.ts";
import {
  httpStatusToCode,
  readStatus,
  resetErrorToCode,
  STATUS,
  type StatusCode,
  StatusError,
  statusName,
} from "./status.ts";
import { type Compression, decompress, isCompression } from "./compression.ts";
import type { Trace } from "../../../core/trace.ts";
import { MessageDecoder, UNREAD_HIGH_BYTES } from "./framing.ts";
import { Metadata } from "./metadata.ts";

/**
 * Maximum number of calls that wait for a free stream. Further calls are
 * rejected.
 */
const WAITING_CALLS_MAX = 10_000;

/**
 * The state of a client connection. While "draining", calls in flight continue
 * and new ones are rejected.
 */
export type ConnectionState = "connecting" | "ready" | "draining" | "closed";

/** Multiplexes calls onto one HTTP/2 connection. */
export class ClientConnection implements WireProtocol, CallHost {
  readonly session: Http2Connection;
  readonly deadlines: DeadlineQueue;
  readonly messageSizeMaxBytes: number;
  /** Notifies the transport that the session has output to write. */
  readonly wake: () => void;
  /** Called when the state changes. `reason` is set for "closed". */
  onStateChange: (state: ConnectionState, reason?: ProglogError) => void = () =>
    undefined;
  #lastReceivedMs = -Infinity;
  readonly #streams = new IdTable<ClientStream>();
  readonly #waiting = new Set<ClientStream>();
  #pingCount = 0;
  #state: ConnectionState = "connecting";
  #closedReason: ProglogError | undefined;

  constructor(options: {
    session: Http2Connection;
    deadlines: DeadlineQueue;
    messageSizeMaxBytes: number;
    wake: () => void;
  }) {
    this.session = options.session;
    this.deadlines = options.deadlines;
    this.messageSizeMaxBytes = options.messageSizeMaxBytes;
    this.wake = options.wake;
  }

  /** When the server last sent any bytes, in monotonic milliseconds. */
  get lastReceivedMs(): number {
    return this.#lastReceivedMs;
  }

  get state(): ConnectionState {
    return this.#state;
  }

  /** Why the connection closed or is closing, if known. */
  get closedReason(): ProglogError | undefined {
    return this.#closedReason;
  }

  /** The number of calls in flight, including those that wait for a stream. */
  get callCount(): number {
    return this.#streams.size + this.#waiting.size;
  }

  /** Opens the stream of a call now or as soon as the server's limit allows. */
  open(stream: ClientStream): void {
    if (stream.isClosed) return;
    if (this.#state === "draining" || this.#state === "closed") {
      return stream.abort(this.#unavailableError("not_done"));
    }
    if (this.#waiting.size > 0 || !this.#tryOpen(stream)) this.#enqueue(stream);
  }

  #tryOpen(stream: ClientStream): boolean {
    const streamId = this.session.request(stream.headers, { endStream: false });
    if (streamId === undefined) return false;
    this.#streams.set(streamId, stream);
    stream.markOpened(streamId);
    this.wake();
    return true;
  }

  #enqueue(stream: ClientStream): void {
    if (this.#waiting.size < WAITING_CALLS_MAX) {
      this.#waiting.add(stream);
      return;
    }
    stream.abort(
      new StatusError(
        STATUS.RESOURCE_EXHAUSTED,
        `Cannot start a call: ${WAITING_CALLS_MAX} calls are already waiting for a stream`,
        { outcome: "not_done" },
      ),
    );
  }

  /** Removes a call that has ended, and opens streams for waiting calls. */
  removeStream(stream: ClientStream): void {
    if (stream.streamId === 0) this.#waiting.delete(stream);
    else this.#streams.delete(stream.streamId);
    this.#openWaiting();
  }

  #openWaiting(): void {
    for (const stream of this.#waiting) {
      if (!this.#tryOpen(stream)) return;
      this.#waiting.delete(stream);
    }
  }

  /** Processes bytes from the server. */
  receive(chunk: Uint8Array, nowMs: number): void {
    this.#lastReceivedMs = nowMs;
    for (const event of this.session.receive(chunk, nowMs)) this.#handle(event);
  }

  /** Removes and returns the buffers to write to the socket. */
  takeOutput(): readonly Uint8Array[] {
    const output = this.session.takeOutput();
    for (const event of this.session.takeEvents()) this.#handle(event);
    return output;
  }

  /** Sends a keepalive ping. */
  ping(): void {
    this.session.ping(++this.#pingCount);
  }

  /** Rejects new calls and lets the calls in flight finish. */
  drain(): void {
    if (this.#state === "closed") return;
    this.session.goAway(NO_ERROR);
    this.#setState("draining");
    this.wake();
  }

  /** Fails all calls after the connection has been lost or closed. */
  close(reason: ProglogError): void {
    if (this.#state === "closed") return;
    this.#closedReason ??= reason;
    this.#setState("closed", this.#closedReason);
    this.#abortAll();
  }

  #handle(event: Http2Event): void {
    switch (event.kind) {
      case "headers":
        return this.#streams.get(event.streamId)?.receiveHeaders(
          event.headers,
          event,
        );
      case "data":
        return this.#handleData(event);
      case "reset":
        return this.#streams.get(event.streamId)?.receiveReset(event.errorCode);
      case "writable":
        return this.#streams.get(event.streamId)?.onWritable();
      case "settings":
        return this.#handleSettings();
      case "goaway":
        return this.#handleGoAway(event);
      case "connection_error":
        return this.close(
          new ProglogError(
            "unavailable",
            `Connection lost: ${event.message}`,
          ),
        );
      case "ping_acknowledged":
        return;
      default:
        unreachable(event);
    }
  }

  #handleData(event: Http2Event & { kind: "data" }): void {
    const stream = this.#streams.get(event.streamId);
    if (stream === undefined) {
      return this.session.releaseCredit(event.streamId, event.creditBytes);
    }
    stream.receiveData(event.bytes, event.creditBytes);
    if (event.endStream) stream.failWithoutStatus();
  }

  #handleSettings(): void {
    if (this.#state === "connecting") this.#setState("ready");
    this.#openWaiting();
  }

  #handleGoAway(event: Http2Event & { kind: "goaway" }): void {
    const detail = event.debug === "" ? "" : `: ${event.debug}`;
    this.#closedReason ??= new ProglogError(
      "unavailable",
      `The server accepts no new calls on this connection (GOAWAY ${event.errorCode}${detail})`,
    );
    this.#setState("draining");
    for (const stream of [...this.#waiting]) {
      stream.abort(this.#unavailableError("not_done"));
    }
    this.session.goAway(NO_ERROR);
  }

  #setState(state: ConnectionState, reason?: ProglogError): void {
    if (this.#state === state || this.#state === "closed") return;
    this.#state = state;
    this.onStateChange(state, reason);
  }

  #abortAll(): void {
    for (const stream of [...this.#waiting]) {
      stream.abort(this.#unavailableError("not_done"));
    }
    for (const stream of this.#streams.values()) {
      stream.abort(this.#unavailableError("unknown"));
    }
  }

  #unavailableError(outcome: "not_done" | "unknown"): StatusError {
    const reason = this.#closedReason;
    const message = reason?.message ?? "The connection is closing";
    return new StatusError(STATUS.UNAVAILABLE, message, {
      outcome,
      cause: reason,
    });
  }
}

/** Receives the response messages and the final status of a call. */
export interface ResponseReader {
  /** Called with each response message. */
  push(message: Uint8Array): void;
  /** Called when the call ends with OK. */
  end(): void;
  /** Called when the call ends with an error. */
  fail(error: StatusError): void;
  /** The number of received bytes that the caller has not read yet. */
  readonly unreadBytes: number;
}

/** The connection that a call belongs to. */
export interface CallHost {
  readonly session: Http2Connection;
  readonly deadlines: DeadlineQueue;
  readonly messageSizeMaxBytes: number;
  /** Notifies the transport that the session has output to write. */
  readonly wake: () => void;
  /** Removes a call that has ended. */
  removeStream(stream: ClientStream): void;
}

/** Callbacks for the response metadata of a call. */
export interface CallObserver {
  /** Called when the response headers arrive. */
  readonly onHead?: ((metadata: Metadata) => void) | undefined;
  /**
   * Called when the call ends with OK. After a failure, the trailers are in the
   * `StatusError`.
   */
  readonly onTrailers?: ((metadata: Metadata) => void) | undefined;
}

/** Options for a `ClientStream`. */
export interface ClientStreamOptions extends CallObserver {
  readonly headers: HeaderList;
  /** The deadline in monotonic milliseconds, if any. */
  readonly deadlineMs: number | undefined;
  readonly signal: AbortSignal | undefined;
  readonly compression: Compression;
  /** The trace span of the call. It ends when the call ends. */
  readonly trace?: Trace | undefined;
}

/**
 * One call on the client. It reads the response headers, messages and trailers,
 * passes the messages to a `ResponseReader`, and ends exactly once.
 */
export class ClientStream {
  readonly headers: HeaderList;
  readonly compression: Compression;
  #streamId = 0;
  /** Called when the stream has been opened and may send. */
  onOpened: () => void = () => undefined;
  /** Called when back-pressure on the request ends. */
  onWritable: () => void = () => undefined;
  /** Called when the call ends; `error` is undefined for OK. */
  onClosed: (error: StatusError | undefined) => void = () => undefined;
  readonly #host: CallHost;
  readonly #options: ClientStreamOptions;
  readonly #reader: ResponseReader;
  readonly #decoder: MessageDecoder;
  /** The algorithm for response messages that have the compressed flag. */
  #inboundCompression: Compression = "identity";
  /** Flow-control credit that has not been returned to the server yet. */
  #heldCreditBytes = 0;
  #deadline: Deadline | undefined;
  #onAbort: (() => void) | undefined;
  #state: "waiting_for_head" | "reading" | "closed" = "waiting_for_head";
  #isRequestDone = false;

  constructor(
    host: CallHost,
    reader: ResponseReader,
    options: ClientStreamOptions,
  ) {
    this.#host = host;
    this.#reader = reader;
    this.#options = options;
    this.headers = options.headers;
    this.compression = options.compression;
    this.#decoder = new MessageDecoder(host.messageSizeMaxBytes);
    this.#watchForCancellation();
  }

  /** The HTTP/2 stream ID, or 0 until the stream is opened. */
  get streamId(): number {
    return this.#streamId;
  }

  get session(): Http2Connection {
    return this.#host.session;
  }

  get isClosed(): boolean {
    return this.#state === "closed";
  }

  /** Cancels the call when its deadline passes or its signal aborts. */
  #watchForCancellation(): void {
    const { deadlineMs, signal } = this.#options;
    if (deadlineMs !== undefined) {
      this.#deadline = this.#host.deadlines.add(
        deadlineMs,
        () => this.cancel(STATUS.DEADLINE_EXCEEDED, "Deadline exceeded"),
      );
    }
    if (signal === undefined) return;
    this.#onAbort = () =>
      this.cancel(STATUS.CANCELLED, "The caller cancelled the call");
    signal.addEventListener("abort", this.#onAbort, { once: true });
  }

  /** Records the stream ID that the connection has assigned. */
  markOpened(streamId: number): void {
    this.#streamId = streamId;
    this.onOpened();
  }

  /** Records that the complete request has been sent. */
  markRequestDone(): void {
    this.#isRequestDone = true;
  }

  /** Handles response headers or trailers. */
  receiveHeaders(headers: HeaderList, frame: { endStream: boolean }): void {
    if (this.#state === "closed") return;
    if (this.#state === "reading" || frame.endStream) {
      return this.#handleTrailers(headers);
    }
    const result = readResponseHead(headers);
    if (result.kind === "informational") return;
    if (result.kind === "rejected") return this.#fail(result.error);
    this.#state = "reading";
    if (isCompression(result.encoding)) {
      this.#inboundCompression = result.encoding;
    }
    this.#options.onHead?.(Metadata.fromHeaders(headers));
  }

  /** Decodes response messages from a DATA payload. */
  receiveData(bytes: Uint8Array, creditBytes: number): void {
    this.#heldCreditBytes += creditBytes;
    const decoder = this.#decoder;
    const compression = this.#inboundCompression;
    const { sizeMaxBytes } = decoder;
    try {
      let message = decoder.next(bytes);
      while (message !== undefined && !this.isClosed) {
        const isPlain = decoder.encoding === "plain";
        this.#reader.push(
          isPlain
            ? message
            : decompress(message, { compression, sizeMaxBytes }),
        );
        message = decoder.next();
      }
    } catch (error) {
      this.#fail(toStatusError(error));
    }
    this.releaseCredit();
  }

  /**
   * Returns flow-control credit to the server, unless the unread messages
   * exceed `UNREAD_HIGH_BYTES`.
   */
  releaseCredit(): void {
    const unreadBytes = this.isClosed ? 0 : this.#reader.unreadBytes;
    if (this.#heldCreditBytes === 0 || unreadBytes > UNREAD_HIGH_BYTES) return;
    this.session.releaseCredit(this.#streamId, this.#heldCreditBytes);
    this.#heldCreditBytes = 0;
    this.#host.wake();
  }

  /** Fails the call because its stream ended without trailers. */
  failWithoutStatus(): void {
    this.#fail(
      new StatusError(STATUS.INTERNAL, "The response ended without a status", {
        outcome: "unknown",
      }),
    );
  }

  /** Fails the call because its stream was reset. */
  receiveReset(errorCode: number): void {
    const code = resetErrorToCode(errorCode);
    this.#close(
      new StatusError(
        code,
        `The server reset the call (HTTP/2 error code ${errorCode})`,
        { outcome: code === STATUS.UNAVAILABLE ? "not_done" : "unknown" },
      ),
    );
  }

  /** Fails the call because the connection was lost or did not accept it. */
  abort(error: StatusError): void {
    this.#close(error);
  }

  /** Cancels the call because the caller stopped reading the response. */
  abandon(): void {
    this.cancel(STATUS.CANCELLED, "The caller stopped reading the response");
  }

  /** Cancels the call with the given status. */
  cancel(code: StatusCode, message: string): void {
    const outcome = this.#streamId === 0 ? "not_done" : "unknown";
    this.#fail(new StatusError(code, message, { outcome }));
  }

  #handleTrailers(headers: HeaderList): void {
    const error = readTrailers(headers);
    if (error !== undefined) return this.#close(error);
    this.#options.onTrailers?.(Metadata.fromHeaders(headers));
    this.#close(undefined);
  }

  /**
   * Fails the call and resets its stream, since the server may still be
   * processing it.
   */
  #fail(error: StatusError): void {
    if (this.isClosed) return;
    if (this.#streamId !== 0) this.session.reset(this.#streamId, CANCEL);
    this.#isRequestDone = true;
    this.#close(error);
  }

  #close(error: StatusError | undefined): void {
    if (this.isClosed) return;
    this.#state = "closed";
    if (this.#deadline !== undefined) {
      this.#host.deadlines.remove(this.#deadline);
    }
    if (this.#onAbort !== undefined) {
      this.#options.signal?.removeEventListener("abort", this.#onAbort);
    }
    if (!this.#isRequestDone && this.#streamId !== 0) {
      this.session.reset(this.#streamId, CANCEL);
    }
    this.releaseCredit();
    endCallSpan(this.#options.trace, error);
    this.onClosed(error);
    if (error === undefined) this.#reader.end();
    else this.#reader.fail(error);
    this.#host.removeStream(this);
    this.#host.wake();
  }
}

/**
 * Ends the span of a client call. `error` is undefined for OK; every other
 * status marks the span as failed.
 */
export function endCallSpan(trace: Trace | undefined, error: unknown): void {
  if (trace === undefined) return;
  if (error === undefined) {
    trace.annotate({ fields: { "rpc.response.status_code": "OK" } });
    return trace.end();
  }
  const { code = STATUS.UNKNOWN, message } = error instanceof StatusError
    ? error
    : { message: String(error) };
  const status = statusName(code);
  const fields = { "rpc.response.status_code": status, "error.type": status };
  trace.annotate({ fields });
  trace.end(message);
}

function toStatusError(error: unknown): StatusError {
  if (error instanceof StatusError) return error;
  return new StatusError(STATUS.INTERNAL, "Cannot read the response", {
    cause: error,
    outcome: "unknown",
  });
}

type ResponseHead =
  | { readonly kind: "accepted"; readonly encoding: string }
  /** An interim (1xx) response. The final headers follow. */
  | { readonly kind: "informational" }
  | { readonly kind: "rejected"; readonly error: StatusError };

/** Validates response headers (gRPC over HTTP/2 protocol, "Responses"). */
function readResponseHead(headers: HeaderList): ResponseHead {
  const httpStatus = findHeader(headers, ":status");
  if (httpStatus?.startsWith("1") === true) return { kind: "informational" };
  const contentType = findHeader(headers, "content-type");
  if (httpStatus !== "200" || !isGrpc(contentType)) {
    return { kind: "rejected", error: notGrpcError(httpStatus, contentType) };
  }
  const encoding = findHeader(headers, "grpc-encoding") ?? "identity";
  if (isCompression(encoding)) return { kind: "accepted", encoding };
  return {
    kind: "rejected",
    error: new StatusError(
      STATUS.INTERNAL,
      `Unsupported grpc-encoding "${encoding}" in the response`,
      { outcome: "unknown" },
    ),
  };
}

/**
 * Returns the error in trailers or in a Trailers-Only response, or undefined
 * for OK.
 */
function readTrailers(headers: HeaderList): StatusError | undefined {
  const status = readStatus(headers);
  if (status !== "missing") return status;
  const httpStatus = findHeader(headers, ":status");
  if (httpStatus !== undefined) {
    return notGrpcError(httpStatus, findHeader(headers, "content-type"));
  }
  return new StatusError(STATUS.UNKNOWN, "The trailers have no grpc-status", {
    outcome: "unknown",
  });
}

function findHeader(headers: HeaderList, name: string): string | undefined {
  for (const field of headers) if (field[0] === name) return field[1];
  return undefined;
}

function isGrpc(contentType: string | undefined): boolean {
  return contentType?.startsWith("application/grpc") ?? false;
}

function notGrpcError(
  httpStatus: string | undefined,
  contentType: string | undefined,
): StatusError {
  return new StatusError(
    httpStatusToCode(httpStatus),
    `Expected a gRPC response, but got HTTP ${
      httpStatus ?? "without status"
    } with content-type "${contentType ?? ""}"`,
    { outcome: "unknown" },
  );
}
