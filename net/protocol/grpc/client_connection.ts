/**
 * The client's side of one connection: opens streams, hands events to their
 * calls, lets calls wait while the server's stream limit is reached. Knows no
 * socket: `net/transport` feeds it and takes its output.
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
import type { Wire } from "../../transport/types.ts";
import type { Deadline, DeadlineQueue } from "./call_times.ts";
import {
  codeOfHttpStatus,
  codeOfReset,
  readStatus,
  STATUS,
  type StatusCode,
  StatusError,
  statusName,
} from "./status.ts";
import { type Compression, decompress, isCompression } from "./compression.ts";
import type { Trace } from "../../../core/trace.ts";
import { MessageDecoder, UNREAD_HIGH_BYTES } from "./framing.ts";
import { Metadata } from "./metadata.ts";

/** Calls that wait for a free stream; more are refused. */
const WAITING_CALLS_MAX = 10_000;

/** "draining": open calls go on, new ones are refused. */
export type ConnectionState = "connecting" | "ready" | "draining" | "closed";

export class ClientConnection implements Wire, CallHost {
  readonly machine: Http2Connection;
  readonly deadlines: DeadlineQueue;
  readonly messageSizeMaxBytes: number;
  readonly wake: () => void;
  /** Called when the state changes; `reason` with "closed". */
  onState: (state: ConnectionState, reason?: ProglogError) => void = () =>
    undefined;
  #lastReceivedMs = -Infinity;
  readonly #streams = new IdTable<ClientStream>();
  readonly #waiting = new Set<ClientStream>();
  #pingCount = 0;
  #state: ConnectionState = "connecting";
  #closedReason: ProglogError | undefined;

  constructor(options: {
    machine: Http2Connection;
    deadlines: DeadlineQueue;
    messageSizeMaxBytes: number;
    wake: () => void;
  }) {
    this.machine = options.machine;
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

  /** Why the connection closed, in words. */
  get closedReason(): ProglogError | undefined {
    return this.#closedReason;
  }

  /** Calls that have not ended. */
  get callCount(): number {
    return this.#streams.size + this.#waiting.size;
  }

  /** Opens the stream of a call now or as soon as the server's limit allows. */
  open(stream: ClientStream): void {
    if (stream.isOver) return;
    if (this.#state === "draining" || this.#state === "closed") {
      return stream.abort(this.#unavailable("not_done"));
    }
    if (this.#waiting.size > 0 || !this.#tryOpen(stream)) this.#wait(stream);
  }

  #tryOpen(stream: ClientStream): boolean {
    const streamId = this.machine.request(stream.headers, { endStream: false });
    if (streamId === undefined) return false;
    this.#streams.set(streamId, stream);
    stream.opened(streamId);
    this.wake();
    return true;
  }

  #wait(stream: ClientStream): void {
    if (this.#waiting.size < WAITING_CALLS_MAX) {
      this.#waiting.add(stream);
      return;
    }
    stream.abort(
      new StatusError(
        STATUS.RESOURCE_EXHAUSTED,
        `Cannot start a call: ${WAITING_CALLS_MAX} calls wait for a stream`,
        { outcome: "not_done" },
      ),
    );
  }

  forget(stream: ClientStream): void {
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

  receive(chunk: Uint8Array, nowMs: number): void {
    this.#lastReceivedMs = nowMs;
    for (const event of this.machine.receive(chunk, nowMs)) this.#handle(event);
  }

  takeOutput(): readonly Uint8Array[] {
    const output = this.machine.takeOutput();
    for (const event of this.machine.takeEvents()) this.#handle(event);
    return output;
  }

  ping(): void {
    this.machine.ping(++this.#pingCount);
  }

  drain(): void {
    if (this.#state === "closed") return;
    this.machine.goAway(NO_ERROR);
    this.#setState("draining");
    this.wake();
  }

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
        return this.#data(event);
      case "reset":
        return this.#streams.get(event.streamId)?.receiveReset(event.errorCode);
      case "writable":
        return this.#streams.get(event.streamId)?.onWritable();
      case "settings":
        return this.#ready();
      case "goaway":
        return this.#goAway(event);
      case "connection_error":
        return this.close(
          new ProglogError(
            "unavailable",
            `The connection broke: ${event.message}`,
          ),
        );
      case "ping_acknowledged":
        return;
      default:
        unreachable(event);
    }
  }

  #data(event: Http2Event & { kind: "data" }): void {
    const stream = this.#streams.get(event.streamId);
    if (stream === undefined) {
      return this.machine.releaseCredit(event.streamId, event.creditBytes);
    }
    stream.receiveData(event.bytes, event.creditBytes);
    if (event.endStream) stream.endedWithoutStatus();
  }

  #ready(): void {
    if (this.#state === "connecting") this.#setState("ready");
    this.#openWaiting();
  }

  #goAway(event: Http2Event & { kind: "goaway" }): void {
    const why = event.debug === "" ? "" : `: ${event.debug}`;
    this.#closedReason ??= new ProglogError(
      "unavailable",
      `The server takes no new calls on this connection (GOAWAY ${event.errorCode}${why})`,
    );
    this.#setState("draining");
    for (const stream of [...this.#waiting]) {
      stream.abort(this.#unavailable("not_done"));
    }
    this.machine.goAway(NO_ERROR);
  }

  #setState(state: ConnectionState, reason?: ProglogError): void {
    if (this.#state === state || this.#state === "closed") return;
    this.#state = state;
    this.onState(state, reason);
  }

  #abortAll(): void {
    for (const stream of [...this.#waiting]) {
      stream.abort(this.#unavailable("not_done"));
    }
    for (const stream of this.#streams.values()) {
      stream.abort(this.#unavailable("unknown"));
    }
  }

  #unavailable(outcome: "not_done" | "unknown"): StatusError {
    const reason = this.#closedReason;
    const message = reason?.message ?? "The connection is closing";
    return new StatusError(STATUS.UNAVAILABLE, message, {
      outcome,
      cause: reason,
    });
  }
}

/** What a call kind does with the server's half of the stream. */
export interface ResponseReader {
  message(message: Uint8Array): void;
  /** The call ended with OK. */
  end(): void;
  fail(error: StatusError): void;
  /** Received and not yet used by the caller. */
  readonly unreadBytes: number;
}

/** The connection that a call belongs to. */
export interface CallHost {
  readonly machine: Http2Connection;
  readonly deadlines: DeadlineQueue;
  readonly messageSizeMaxBytes: number;
  readonly wake: () => void;
  /** The call has ended. */
  forget(stream: ClientStream): void;
}

export interface CallObserver {
  /** The response head arrived. */
  readonly onHead?: ((metadata: Metadata) => void) | undefined;
  /** The call ended with OK; errors carry their trailers themselves. */
  readonly onTrailers?: ((metadata: Metadata) => void) | undefined;
}

export interface ClientStreamOptions extends CallObserver {
  readonly headers: HeaderList;
  /** Monotonic. */
  readonly deadlineMs: number | undefined;
  readonly signal: AbortSignal | undefined;
  readonly compression: Compression;
  /** Ends with the call. */
  readonly trace?: Trace | undefined;
}

/**
 * One call on the client: sends the request messages, reads head, messages and
 * trailers of the response, and ends exactly once. What a call kind does with
 * the messages is its `ResponseReader`.
 */
export class ClientStream {
  readonly headers: HeaderList;
  readonly compression: Compression;
  #streamId = 0;
  /** Called when the stream is open and may send. */
  onOpened: () => void = () => undefined;
  /** Called when a full queue has drained. */
  onWritable: () => void = () => undefined;
  /** Called when the call is over, in whatever way. */
  onOver: (error: StatusError | undefined) => void = () => undefined;
  readonly #host: CallHost;
  readonly #options: ClientStreamOptions;
  readonly #reader: ResponseReader;
  readonly #inbound: MessageDecoder;
  /** How the server compresses messages that it flags. */
  #inboundCompression: Compression = "identity";
  /** Flow-control credit that the server does not have back yet. */
  #heldCreditBytes = 0;
  #deadline: Deadline | undefined;
  #onAbort: (() => void) | undefined;
  #state: "waiting_for_head" | "reading" | "over" = "waiting_for_head";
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
    this.#inbound = new MessageDecoder(host.messageSizeMaxBytes);
    this.#watch();
  }

  /** The HTTP/2 stream ID, or 0 until the stream is opened. */
  get streamId(): number {
    return this.#streamId;
  }

  get machine(): Http2Connection {
    return this.#host.machine;
  }

  get isOver(): boolean {
    return this.#state === "over";
  }

  #watch(): void {
    const { deadlineMs, signal } = this.#options;
    if (deadlineMs !== undefined) {
      this.#deadline = this.#host.deadlines.add(
        deadlineMs,
        () => this.cancel(STATUS.DEADLINE_EXCEEDED, "The deadline passed"),
      );
    }
    if (signal === undefined) return;
    this.#onAbort = () =>
      this.cancel(STATUS.CANCELLED, "The caller cancelled the call");
    signal.addEventListener("abort", this.#onAbort, { once: true });
  }

  /** The connection has given the stream its number. */
  opened(streamId: number): void {
    this.#streamId = streamId;
    this.onOpened();
  }

  /** The caller has sent all. */
  requestDone(): void {
    this.#isRequestDone = true;
  }

  /** Response head or trailers. */
  receiveHeaders(headers: HeaderList, end: { endStream: boolean }): void {
    if (this.#state === "over") return;
    if (this.#state === "reading" || end.endStream) return this.#end(headers);
    const result = readResponseHead(headers);
    if (result.kind === "informational") return;
    if (result.kind === "refused") return this.#fail(result.error);
    this.#state = "reading";
    if (isCompression(result.encoding)) {
      this.#inboundCompression = result.encoding;
    }
    this.#options.onHead?.(Metadata.fromHeaders(headers));
  }

  receiveData(bytes: Uint8Array, creditBytes: number): void {
    this.#heldCreditBytes += creditBytes;
    const inbound = this.#inbound;
    const compression = this.#inboundCompression;
    const { sizeMaxBytes } = inbound;
    try {
      let message = inbound.next(bytes);
      while (message !== undefined && !this.isOver) {
        const isPlain = inbound.encoding === "plain";
        this.#reader.message(
          isPlain
            ? message
            : decompress(message, { compression, sizeMaxBytes }),
        );
        message = inbound.next();
      }
    } catch (error) {
      this.#fail(asStatus(error));
    }
    this.releaseCredit();
  }

  /** Lets the server send more, unless the caller is behind. */
  releaseCredit(): void {
    const unread = this.isOver ? 0 : this.#reader.unreadBytes;
    if (this.#heldCreditBytes === 0 || unread > UNREAD_HIGH_BYTES) return;
    this.machine.releaseCredit(this.#streamId, this.#heldCreditBytes);
    this.#heldCreditBytes = 0;
    this.#host.wake();
  }

  /** The stream ended without trailers. */
  endedWithoutStatus(): void {
    this.#fail(
      new StatusError(STATUS.INTERNAL, "The response ended without a status", {
        outcome: "unknown",
      }),
    );
  }

  receiveReset(errorCode: number): void {
    const code = codeOfReset(errorCode);
    this.#over(
      new StatusError(
        code,
        `The server reset the call (HTTP/2 error code ${errorCode})`,
        { outcome: code === STATUS.UNAVAILABLE ? "not_done" : "unknown" },
      ),
    );
  }

  /** The connection is gone, or never took the call. */
  abort(error: StatusError): void {
    this.#over(error);
  }

  /** The caller does not want the rest. */
  abandon(): void {
    this.cancel(STATUS.CANCELLED, "The caller left the response");
  }

  /** Ends the call from our side. */
  cancel(code: StatusCode, message: string): void {
    const outcome = this.#streamId === 0 ? "not_done" : "unknown";
    this.#fail(new StatusError(code, message, { outcome }));
  }

  #end(headers: HeaderList): void {
    const error = readTrailers(headers);
    if (error !== undefined) return this.#over(error);
    this.#options.onTrailers?.(Metadata.fromHeaders(headers));
    this.#over(undefined);
  }

  /** We end the call while the server may go on: it must be told. */
  #fail(error: StatusError): void {
    if (this.isOver) return;
    if (this.#streamId !== 0) this.machine.reset(this.#streamId, CANCEL);
    this.#isRequestDone = true;
    this.#over(error);
  }

  #over(error: StatusError | undefined): void {
    if (this.isOver) return;
    this.#state = "over";
    if (this.#deadline !== undefined) {
      this.#host.deadlines.remove(this.#deadline);
    }
    if (this.#onAbort !== undefined) {
      this.#options.signal?.removeEventListener("abort", this.#onAbort);
    }
    if (!this.#isRequestDone && this.#streamId !== 0) {
      this.machine.reset(this.#streamId, CANCEL);
    }
    this.releaseCredit();
    endCallSpan(this.#options.trace, error);
    this.onOver(error);
    if (error === undefined) this.#reader.end();
    else this.#reader.fail(error);
    this.#host.forget(this);
    this.#host.wake();
  }
}

/** For a client every code but OK is an error; `error` is undefined for OK. */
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

function asStatus(error: unknown): StatusError {
  if (error instanceof StatusError) return error;
  return new StatusError(STATUS.INTERNAL, "Cannot read the response", {
    cause: error,
    outcome: "unknown",
  });
}

type ResponseHead =
  | { readonly kind: "accepted"; readonly encoding: string }
  /** 1xx: the real head follows. */
  | { readonly kind: "informational" }
  | { readonly kind: "refused"; readonly error: StatusError };

/**
 * Head and trailers of a response, checked
 * (gRPC over HTTP/2 protocol, "Responses").
 */
function readResponseHead(headers: HeaderList): ResponseHead {
  const httpStatus = valueOf(headers, ":status");
  if (httpStatus?.startsWith("1") === true) return { kind: "informational" };
  const contentType = valueOf(headers, "content-type");
  if (httpStatus !== "200" || !isGrpc(contentType)) {
    return { kind: "refused", error: notGrpc(httpStatus, contentType) };
  }
  const encoding = valueOf(headers, "grpc-encoding") ?? "identity";
  if (isCompression(encoding)) return { kind: "accepted", encoding };
  return {
    kind: "refused",
    error: new StatusError(
      STATUS.INTERNAL,
      `Cannot read messages in grpc-encoding "${encoding}"`,
      { outcome: "unknown" },
    ),
  };
}

/** Trailers, or a head that is all there is; undefined for OK. */
function readTrailers(headers: HeaderList): StatusError | undefined {
  const status = readStatus(headers);
  if (status !== "missing") return status;
  const httpStatus = valueOf(headers, ":status");
  if (httpStatus !== undefined) {
    return notGrpc(httpStatus, valueOf(headers, "content-type"));
  }
  return new StatusError(STATUS.UNKNOWN, "The trailers have no grpc-status", {
    outcome: "unknown",
  });
}

function valueOf(headers: HeaderList, name: string): string | undefined {
  for (const field of headers) if (field[0] === name) return field[1];
  return undefined;
}

function isGrpc(contentType: string | undefined): boolean {
  return contentType?.startsWith("application/grpc") ?? false;
}

function notGrpc(
  httpStatus: string | undefined,
  contentType: string | undefined,
): StatusError {
  return new StatusError(
    codeOfHttpStatus(httpStatus),
    `The server answered HTTP ${
      httpStatus ?? "without status"
    } with content-type "${contentType ?? ""}", not gRPC`,
    { outcome: "unknown" },
  );
}
