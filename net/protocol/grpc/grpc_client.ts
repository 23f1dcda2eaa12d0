/**
 * Makes unary, server-streaming and bidirectional gRPC calls over one shared
 * connection. It does not retry. Every failure is a `StatusError`, whose
 * `outcome` indicates whether the server may have processed the call.
 */
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import type { Clock } from "../../../core/env.ts";
import type { ProglogError } from "../../../core/errors.ts";
import { serverFields, type Trace } from "../../../core/trace.ts";
import type { HeaderField, HeaderList } from "../http2/mod.ts";
import {
  type CallObserver,
  type ClientConnection,
  ClientStream,
  type ConnectionState,
  type ResponseReader,
} from "./client_connection.ts";
import {
  ACCEPT_ENCODING,
  type Compression,
  decompress,
} from "./compression.ts";
import type { Metadata } from "./metadata.ts";
import {
  END_STREAM,
  MessageQueue,
  sendMessage,
  StreamSink,
} from "./framing.ts";
import { formatTimeout } from "./request_head.ts";
import { STATUS, StatusError } from "./status.ts";
import type { MessageSink } from "./types.ts";

/**
 * Maximum number of cached request header lists. Each method needs one per
 * distinct timeout.
 */
const CACHED_HEADER_LISTS_MAX = 1_000;

/** Options for a single call. */
export interface CallOptions extends CallObserver {
  readonly metadata?: Metadata;
  /** A valid header that many calls share. Unlike `metadata`, it keeps the headers cached. */
  readonly sharedHeader?: HeaderField | undefined;
  /** Maximum duration of the call. */
  readonly timeoutMs?: number;
  /**
   * The deadline in monotonic milliseconds. If `timeoutMs` is set too, the
   * earlier one applies.
   */
  readonly deadlineMs?: number;
  readonly signal?: AbortSignal;
  /** The compression for request messages. Defaults to "identity". */
  readonly compression?: Compression;
}

/** A bidirectional call, whose two directions are independent. */
export interface BidiCall {
  readonly requests: RequestSink;
  readonly responses: AsyncIterableIterator<Uint8Array>;
}

/** A gRPC client for one connection. Create it with `dialGrpc`. */
export class GrpcClient {
  readonly #connection: ClientConnection;
  readonly #clock: Clock;
  readonly #authority: string;
  readonly #scheme: "http" | "https";
  readonly #trace: Trace | undefined;
  readonly #headerCache = new Map<string, HeaderList>();
  readonly #getToken: (() => string | undefined) | undefined;
  readonly #identityFields: HeaderList;
  #token: string | undefined;
  /** The metadata that is sent with every request. */
  #commonFields: HeaderList = [];

  constructor(options: {
    connection: ClientConnection;
    clock: Clock;
    authority: string;
    scheme: "http" | "https";
    /** The parent span of all calls. */
    trace?: Trace | undefined;
    /** Returns the bearer token for a new request. */
    getToken?: (() => string | undefined) | undefined;
    /** The headers that identify the caller of every request. */
    identityFields?: HeaderList | undefined;
  }) {
    this.#getToken = options.getToken;
    this.#identityFields = options.identityFields ?? [];
    this.#connection = options.connection;
    this.#clock = options.clock;
    this.#authority = options.authority;
    this.#scheme = options.scheme;
    this.#trace = options.trace;
  }

  /** Sets metadata to send with every later request. */
  setCommonMetadata(metadata: Metadata): void {
    this.#commonFields = metadata.fields();
    this.#headerCache.clear();
  }

  /** The bearer token of the latest request. */
  get token(): string | undefined {
    return this.#token;
  }

  /** Updates and returns the bearer token for new requests. */
  refreshToken(): string | undefined {
    const token = this.#getToken?.();
    if (token !== this.#token) this.#headerCache.clear();
    return this.#token = token;
  }

  /** The state of the connection. */
  get state(): ConnectionState {
    return this.#connection.state;
  }

  /** Why the connection closed or is closing, if known. */
  get closedReason(): ProglogError | undefined {
    return this.#connection.closedReason;
  }

  /** The number of calls in flight. */
  get callCount(): number {
    return this.#connection.callCount;
  }

  /** When the server last sent anything, on the monotonic clock. */
  get lastReceivedMs(): number {
    return this.#connection.lastReceivedMs;
  }

  /** Sends one request message and returns the response message. */
  unary(
    path: string,
    request: Uint8Array,
    options: CallOptions = {},
  ): Promise<Uint8Array> {
    const reader = new UnaryResponseReader();
    const stream = this.#createStream(path, reader, options);
    sendSingleRequest(stream, request);
    this.#connection.open(stream);
    return reader.promise;
  }

  /**
   * Sends one request message and returns the response stream. Ending the
   * iteration early cancels the call.
   */
  serverStream(
    path: string,
    request: Uint8Array,
    options: CallOptions = {},
  ): AsyncIterableIterator<Uint8Array> {
    const reader = new StreamingResponseReader();
    const stream = this.#createStream(path, reader, options);
    bindReader(reader, stream);
    sendSingleRequest(stream, request);
    this.#connection.open(stream);
    return reader.messages;
  }

  /**
   * Starts a bidirectional call. Ending the iteration over the responses early
   * cancels it.
   */
  bidi(path: string, options: CallOptions = {}): BidiCall {
    const reader = new StreamingResponseReader();
    const stream = this.#createStream(path, reader, options);
    bindReader(reader, stream);
    const requests = new RequestSink(stream, this.#connection.wake);
    this.#connection.open(stream);
    return { requests, responses: reader.messages };
  }

  #createStream(
    path: string,
    reader: UnaryResponseReader | StreamingResponseReader,
    options: CallOptions,
  ): ClientStream {
    this.refreshToken();
    const deadlineMs = this.#resolveDeadline(options);
    const trace = this.#trace?.begin(path.slice(1), {
      kind: "client",
      fields: {
        "rpc.system.name": "grpc",
        "rpc.method": path.slice(1),
        ...serverFields(this.#authority),
      },
    });
    return new ClientStream(this.#connection, reader, {
      headers: this.#buildHeaders(path, { ...options, trace }, deadlineMs),
      trace,
      deadlineMs,
      signal: options.signal,
      compression: options.compression ?? "identity",
      onHead: options.onHead,
      onTrailers: options.onTrailers,
    });
  }

  /**
   * Returns the earlier of the call's timeout and deadline, as a monotonic
   * time.
   */
  #resolveDeadline(options: CallOptions): number | undefined {
    const { timeoutMs, deadlineMs } = options;
    if (timeoutMs === undefined) return deadlineMs;
    const timeoutDeadlineMs = this.#clock.monotonicMs() + timeoutMs;
    return deadlineMs === undefined
      ? timeoutDeadlineMs
      : Math.min(timeoutDeadlineMs, deadlineMs);
  }

  /**
   * Builds the request headers. Lists without per-call metadata are cached, so
   * that the HPACK encoder can reuse their encoding.
   */
  #buildHeaders(
    path: string,
    options: CallOptions & { readonly trace: Trace | undefined },
    deadlineMs: number | undefined,
  ): HeaderList {
    const timeout = this.#formatCallTimeout(options, deadlineMs);
    const { compression, metadata, sharedHeader, trace } = options;
    const optional = buildOptionalFields(timeout, compression);
    if (sharedHeader !== undefined) optional.push(sharedHeader);
    if (trace?.traceparent) {
      const fields = metadata?.fields() ?? [];
      const { traceparent, tracestate } = trace;
      const traceFields: HeaderField[] = [["traceparent", traceparent]];
      if (tracestate) traceFields.push(["tracestate", tracestate]);
      return [
        ...this.#getBaseHeaders(path),
        ...optional,
        ...fields,
        ...traceFields,
      ];
    }
    if (metadata !== undefined) {
      return [...this.#getBaseHeaders(path), ...optional, ...metadata.fields()];
    }
    if (optional.length === 0) return this.#getBaseHeaders(path);
    const key = `${path} ${timeout} ${compression} ${sharedHeader}`;
    const cached = this.#headerCache.get(key);
    if (cached !== undefined) return cached;
    return this.#cacheHeaders(key, [
      ...this.#getBaseHeaders(path),
      ...optional,
    ]);
  }

  /**
   * Returns the value of `grpc-timeout`, or undefined if the call has no
   * deadline.
   */
  #formatCallTimeout(
    options: CallOptions,
    deadlineMs: number | undefined,
  ): string | undefined {
    if (deadlineMs === undefined) return undefined;
    const { timeoutMs } = options;
    return formatTimeout(
      options.deadlineMs === undefined && timeoutMs !== undefined
        ? timeoutMs
        : deadlineMs - this.#clock.monotonicMs(),
    );
  }

  #getBaseHeaders(path: string): HeaderList {
    const cached = this.#headerCache.get(path);
    if (cached !== undefined) return cached;
    const head: HeaderList = [
      [":method", "POST"],
      [":scheme", this.#scheme],
      [":path", path],
      [":authority", this.#authority],
      ["content-type", "application/grpc"],
      ["te", "trailers"],
      ["grpc-accept-encoding", ACCEPT_ENCODING],
      ["user-agent", "proglog"],
      ...(this.#token === undefined
        ? []
        : [["authorization", `Bearer ${this.#token}`] as const]),
      ...this.#identityFields,
      ...this.#commonFields,
    ];
    return this.#cacheHeaders(path, head);
  }

  #cacheHeaders(key: string, head: HeaderList): HeaderList {
    if (this.#headerCache.size >= CACHED_HEADER_LISTS_MAX) {
      this.#headerCache.clear();
    }
    this.#headerCache.set(key, head);
    return head;
  }
}

function buildOptionalFields(
  timeout: string | undefined,
  compression: Compression | undefined,
): HeaderField[] {
  const fields: HeaderField[] = [];
  if (timeout !== undefined) fields.push(["grpc-timeout", timeout]);
  if (compression === "gzip") fields.push(["grpc-encoding", "gzip"]);
  return fields;
}

/** Sends `request` and ends the request stream as soon as the stream opens. */
function sendSingleRequest(stream: ClientStream, request: Uint8Array): void {
  stream.onOpened = () => {
    sendMessage(stream, request, END_STREAM);
    stream.markRequestDone();
  };
}

function bindReader(
  reader: StreamingResponseReader,
  stream: ClientStream,
): void {
  reader.onTaken = () => stream.releaseCredit();
  reader.onAbandoned = () => stream.abandon();
}

/** Reads a response that must consist of exactly one message. */
class UnaryResponseReader implements ResponseReader {
  readonly promise: Promise<Uint8Array>;
  readonly unreadBytes = 0;
  #resolve: (message: Uint8Array) => void = () => undefined;
  #reject: (error: StatusError) => void = () => undefined;
  #message: Uint8Array | undefined;
  #messageCount = 0;

  constructor() {
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  push(message: Uint8Array): void {
    this.#message = message;
    this.#messageCount++;
  }

  end(): void {
    if (this.#message !== undefined && this.#messageCount === 1) {
      return this.#resolve(this.#message);
    }
    this.#reject(
      new StatusError(
        STATUS.INTERNAL,
        `Expected one response message, but received ${this.#messageCount}`,
        { outcome: "unknown" },
      ),
    );
  }

  fail(error: StatusError): void {
    this.#reject(error);
  }
}

/** Reads a response with any number of messages into a queue. */
class StreamingResponseReader implements ResponseReader {
  readonly messages: MessageQueue;
  /**
   * Called after the caller has read a message, so that credit can be returned.
   */
  onTaken: () => void = () => undefined;
  /** Called when the caller stops reading before the end. */
  onAbandoned: () => void = () => undefined;

  constructor() {
    this.messages = new MessageQueue({
      // Not reached in practice, because the client decompresses messages
      // before queuing them.
      decompress: (message) =>
        Promise.resolve(decompress(message.bytes, message)),
      onTaken: () => this.onTaken(),
      onAbandoned: () => this.onAbandoned(),
    });
  }

  get unreadBytes(): number {
    return this.messages.queuedBytes;
  }

  push(message: Uint8Array): void {
    this.messages.push(message);
  }

  end(): void {
    this.messages.end();
  }

  fail(error: StatusError): void {
    this.messages.fail(error);
  }
}

/**
 * Sends the request messages of a bidirectional call. Messages sent while the
 * call waits for a stream are buffered until it opens.
 */
class RequestSink implements MessageSink {
  readonly #stream: ClientStream;
  readonly #wake: () => void;
  /**
   * The sink of the open stream; undefined while the call waits for a stream.
   */
  #sink: StreamSink | undefined;
  #buffered: Uint8Array[] = [];
  #isEnded = false;
  #failure: StatusError | undefined;
  readonly #opened = Promise.withResolvers<void>();

  constructor(stream: ClientStream, wake: () => void) {
    this.#stream = stream;
    this.#wake = wake;
    this.#opened.promise.catch(() => undefined);
    stream.onOpened = () => this.#open();
    stream.onWritable = () => this.#sink?.markWritable();
    stream.onClosed = (error) => this.#onClosed(error);
  }

  send(message: Uint8Array): boolean {
    this.#assertOpen();
    if (this.#sink !== undefined) return this.#sink.send(message);
    this.#buffered.push(message);
    return false;
  }

  sendWithHeadroom(buffer: Uint8Array, start: number): boolean {
    this.#assertOpen();
    if (this.#sink !== undefined) {
      return this.#sink.sendWithHeadroom(buffer, start);
    }
    return this.send(buffer.subarray(start));
  }

  async drained(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    await this.#opened.promise;
    await this.#sink?.drained();
  }

  /** Ends the request stream (half-close). */
  end(): void {
    if (this.#isEnded || this.#failure !== undefined) return;
    this.#isEnded = true;
    if (this.#sink !== undefined) this.#sendEnd();
  }

  #assertOpen(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (!this.#isEnded) return;
    throw new StatusError(
      STATUS.FAILED_PRECONDITION,
      "Cannot send a message: the request has ended",
      { outcome: "unknown" },
    );
  }

  #open(): void {
    const sink = new StreamSink(this.#stream, {
      head: undefined,
      wake: this.#wake,
    });
    this.#sink = sink;
    for (const message of this.#buffered) sink.send(message);
    this.#buffered = [];
    if (this.#isEnded) this.#sendEnd();
    this.#opened.resolve();
  }

  #sendEnd(): void {
    this.#stream.session.sendData(
      this.#stream.streamId,
      EMPTY_BYTES,
      END_STREAM,
    );
    this.#stream.markRequestDone();
    this.#wake();
  }

  #onClosed(error: StatusError | undefined): void {
    this.#failure = error ?? new StatusError(
      STATUS.CANCELLED,
      "Cannot send a message: the server has ended the call",
    );
    this.#buffered = [];
    this.#opened.reject(this.#failure);
    this.#sink?.fail(this.#failure);
  }
}
