/**
 * Calls over one connection: unary, server-streaming and bidi. Many calls share the connection;
 * `dial.ts` makes one, `net/client` keeps several and retries.
 * Every failure is a StatusError; its `outcome` tells whether the server may
 * have done the call.
 */
import { EMPTY_BYTES } from "../../../core/bytes.ts";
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
import { deferred } from "../../../core/deferred.ts";
import type { MessageSink } from "./types.ts";

/** Header lists that are kept: a few for each method, with usual timeouts. */
const CACHED_HEADS_MAX = 1_000;

export interface CallOptions extends CallObserver {
  readonly metadata?: Metadata;
  /** How long the call may take. */
  readonly timeoutMs?: number;
  /** The same as a moment of the monotonic clock; the earlier one counts. */
  readonly deadlineMs?: number;
  readonly signal?: AbortSignal;
  /** How request messages are sent; default "identity". */
  readonly compression?: Compression;
}

/** Requests and responses flow on their own. */
export interface BidiCall {
  readonly requests: RequestSink;
  readonly responses: AsyncIterableIterator<Uint8Array>;
}

export class GrpcClient {
  readonly #connection: ClientConnection;
  readonly #clock: Clock;
  readonly #authority: string;
  readonly #scheme: "http" | "https";
  readonly #trace: Trace | undefined;
  readonly #heads = new Map<string, HeaderList>();
  readonly #credentials: HeaderList;
  #common: HeaderList = [];

  constructor(options: {
    connection: ClientConnection;
    clock: Clock;
    authority: string;
    scheme: "http" | "https";
    /** Of which all calls are steps. */
    trace?: Trace | undefined;
    /** A bearer token to send with every request. */
    token?: string | undefined;
  }) {
    this.#credentials = options.token === undefined
      ? []
      : [["authorization", `Bearer ${options.token}`]];
    this.#connection = options.connection;
    this.#clock = options.clock;
    this.#authority = options.authority;
    this.#scheme = options.scheme;
    this.#trace = options.trace;
  }

  /** From now on this is in the head of every request. */
  announce(metadata: Metadata): void {
    this.#common = metadata.fields();
    this.#heads.clear();
  }

  get state(): ConnectionState {
    return this.#connection.state;
  }

  /** Why the connection closed, in words; undefined while it is open. */
  get closedReason(): ProglogError | undefined {
    return this.#connection.closedReason;
  }

  /** Calls that have not ended. */
  get callCount(): number {
    return this.#connection.callCount;
  }

  /** When the server last sent anything, on the monotonic clock. */
  get lastReceivedMs(): number {
    return this.#connection.lastReceivedMs;
  }

  /** One message each way. */
  unary(
    path: string,
    request: Uint8Array,
    options: CallOptions = {},
  ): Promise<Uint8Array> {
    const reader = new SingleResponse();
    const stream = this.#stream(path, reader, options);
    sendOnlyMessage(stream, request);
    this.#connection.open(stream);
    return reader.promise;
  }

  /** Leaving the loop over the responses cancels the call. */
  serverStream(
    path: string,
    request: Uint8Array,
    options: CallOptions = {},
  ): AsyncIterableIterator<Uint8Array> {
    const reader = new ResponseStream();
    const stream = this.#stream(path, reader, options);
    bindReader(reader, stream);
    sendOnlyMessage(stream, request);
    this.#connection.open(stream);
    return reader.messages;
  }

  /** Leaving the loop over the responses cancels the call. */
  bidi(path: string, options: CallOptions = {}): BidiCall {
    const reader = new ResponseStream();
    const stream = this.#stream(path, reader, options);
    bindReader(reader, stream);
    const requests = new RequestSink(stream, this.#connection.wake);
    this.#connection.open(stream);
    return { requests, responses: reader.messages };
  }

  #stream(
    path: string,
    reader: SingleResponse | ResponseStream,
    options: CallOptions,
  ): ClientStream {
    const deadlineMs = this.#deadlineMs(options);
    const trace = this.#trace?.begin(path.slice(1), {
      kind: "client",
      fields: {
        "rpc.system.name": "grpc",
        "rpc.method": path.slice(1),
        ...serverFields(this.#authority),
      },
    });
    return new ClientStream(this.#connection, reader, {
      headers: this.#headers(path, { ...options, trace }, deadlineMs),
      trace,
      deadlineMs,
      signal: options.signal,
      compression: options.compression ?? "identity",
      onHead: options.onHead,
      onTrailers: options.onTrailers,
    });
  }

  #deadlineMs(options: CallOptions): number | undefined {
    const { timeoutMs, deadlineMs } = options;
    if (timeoutMs === undefined) return deadlineMs;
    const fromNow = this.#clock.monotonicMs() + timeoutMs;
    return deadlineMs === undefined ? fromNow : Math.min(fromNow, deadlineMs);
  }

  /** Lists without metadata are kept: the encoder knows them again. */
  #headers(
    path: string,
    options: CallOptions & { readonly trace: Trace | undefined },
    deadlineMs: number | undefined,
  ): HeaderList {
    const timeout = this.#timeout(options, deadlineMs);
    const { compression, metadata, trace } = options;
    const own = optionalFields(timeout, compression);
    if (trace?.traceparent) {
      const fields = metadata?.fields() ?? [];
      const { traceparent, tracestate } = trace;
      const context: HeaderField[] = [["traceparent", traceparent]];
      if (tracestate) context.push(["tracestate", tracestate]);
      return [...this.#head(path), ...own, ...fields, ...context];
    }
    if (metadata !== undefined) {
      return [...this.#head(path), ...own, ...metadata.fields()];
    }
    if (own.length === 0) return this.#head(path);
    const key = `${path} ${timeout} ${compression}`;
    const cached = this.#heads.get(key);
    if (cached !== undefined) return cached;
    return this.#keep(key, [...this.#head(path), ...own]);
  }

  #timeout(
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

  #head(path: string): HeaderList {
    const cached = this.#heads.get(path);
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
      ...this.#credentials,
      ...this.#common,
    ];
    return this.#keep(path, head);
  }

  #keep(key: string, head: HeaderList): HeaderList {
    if (this.#heads.size >= CACHED_HEADS_MAX) this.#heads.clear();
    this.#heads.set(key, head);
    return head;
  }
}

function optionalFields(
  timeout: string | undefined,
  compression: Compression | undefined,
): HeaderField[] {
  const fields: HeaderField[] = [];
  if (timeout !== undefined) fields.push(["grpc-timeout", timeout]);
  if (compression === "gzip") fields.push(["grpc-encoding", "gzip"]);
  return fields;
}

function sendOnlyMessage(stream: ClientStream, request: Uint8Array): void {
  stream.onOpened = () => {
    sendMessage(stream, request, END_STREAM);
    stream.requestDone();
  };
}

function bindReader(reader: ResponseStream, stream: ClientStream): void {
  reader.onTaken = () => stream.releaseCredit();
  reader.onAbandoned = () => stream.abandon();
}

/**
 * The two response halves of a call on the client: exactly one message (unary,
 * client-streaming) or many (server-streaming, bidi).
 */
class SingleResponse implements ResponseReader {
  readonly promise: Promise<Uint8Array>;
  readonly unreadBytes = 0;
  #resolve: (message: Uint8Array) => void = () => undefined;
  #reject: (error: StatusError) => void = () => undefined;
  #message: Uint8Array | undefined;
  #count = 0;

  constructor() {
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  message(message: Uint8Array): void {
    this.#message = message;
    this.#count++;
  }

  end(): void {
    if (this.#message !== undefined && this.#count === 1) {
      return this.#resolve(this.#message);
    }
    this.#reject(
      new StatusError(
        STATUS.INTERNAL,
        `Cannot return a response of ${this.#count} messages: the method answers one`,
        { outcome: "unknown" },
      ),
    );
  }

  fail(error: StatusError): void {
    this.#reject(error);
  }
}

class ResponseStream implements ResponseReader {
  readonly messages: MessageQueue;
  /** The reader took a message: credit may go back. */
  onTaken: () => void = () => undefined;
  /** The reader left its loop: nobody wants the rest. */
  onAbandoned: () => void = () => undefined;

  constructor() {
    this.messages = new MessageQueue({
      // The client decompresses before it queues.
      open: (message) => Promise.resolve(decompress(message.bytes, message)),
      onTaken: () => this.onTaken(),
      onAbandoned: () => this.onAbandoned(),
    });
  }

  get unreadBytes(): number {
    return this.messages.queuedBytes;
  }

  message(message: Uint8Array): void {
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
 * The sending half of client-streaming and bidi calls. Messages that are sent
 * while the call still waits for a stream are kept until it opens.
 */
class RequestSink implements MessageSink {
  readonly #stream: ClientStream;
  readonly #wake: () => void;
  #inner: StreamSink | undefined;
  #early: Uint8Array[] = [];
  #isEnded = false;
  #failure: StatusError | undefined;
  readonly #opened = deferred<void>();

  constructor(stream: ClientStream, wake: () => void) {
    this.#stream = stream;
    this.#wake = wake;
    this.#opened.promise.catch(() => undefined);
    stream.onOpened = () => this.#open();
    stream.onWritable = () => this.#inner?.writable();
    stream.onOver = (error) => this.#over(error);
  }

  send(message: Uint8Array): boolean {
    this.#check();
    if (this.#inner !== undefined) return this.#inner.send(message);
    this.#early.push(message);
    return false;
  }

  sendWithHeadroom(buffer: Uint8Array, start: number): boolean {
    this.#check();
    if (this.#inner !== undefined) {
      return this.#inner.sendWithHeadroom(buffer, start);
    }
    return this.send(buffer.subarray(start));
  }

  async drained(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    await this.#opened.promise;
    await this.#inner?.drained();
  }

  /** No further message follows. */
  end(): void {
    if (this.#isEnded || this.#failure !== undefined) return;
    this.#isEnded = true;
    if (this.#inner !== undefined) this.#sendEnd();
  }

  #check(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (!this.#isEnded) return;
    throw new StatusError(
      STATUS.FAILED_PRECONDITION,
      "Cannot send a message: the request has ended",
      { outcome: "unknown" },
    );
  }

  #open(): void {
    const inner = new StreamSink(this.#stream, {
      head: undefined,
      wake: this.#wake,
    });
    this.#inner = inner;
    for (const message of this.#early) inner.send(message);
    this.#early = [];
    if (this.#isEnded) this.#sendEnd();
    this.#opened.resolve();
  }

  #sendEnd(): void {
    this.#stream.machine.sendData(
      this.#stream.streamId,
      EMPTY_BYTES,
      END_STREAM,
    );
    this.#stream.requestDone();
    this.#wake();
  }

  #over(error: StatusError | undefined): void {
    this.#failure = error ?? new StatusError(
      STATUS.CANCELLED,
      "Cannot send a message: the server has ended the call",
    );
    this.#early = [];
    this.#opened.reject(this.#failure);
    this.#inner?.fail(this.#failure);
  }
}
