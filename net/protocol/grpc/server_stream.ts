/**
 * One gRPC call on the server. It decodes the request messages, runs the handler and
 * sends the response. A call ends exactly once: with a status, by cancellation or at
 * its deadline.
 */
import type { BufferPool } from "../../../core/buffer_pool.ts";
import { type Outcome, ProglogError } from "../../../core/errors.ts";
import { type HeaderList, NO_ERROR, type ServerMachine } from "../http2/mod.ts";
import type { CallCounts, CountedMethod } from "./call_times.ts";
import {
  Compressed,
  type Compression,
  ownMemory,
  type Received,
} from "./compression.ts";
import {
  type Arrival,
  cameInLate,
  type ConnectionHost,
  type ConnectionStream,
  isLate,
  LOOK_MS,
} from "./connection_host.ts";
import {
  END_STREAM,
  MessageDecoder,
  MessageQueue,
  StreamSink,
  UNREAD_HIGH_BYTES,
} from "./framing.ts";
import { Metadata } from "./metadata.ts";
import { listBytes, type RequestHead } from "./request_head.ts";
import { STATUS, StatusError, statusFields } from "./status.ts";
import { StreamLifecycle } from "./stream_lifecycle.ts";
import type { InterceptedCall, Peer, ResponseReservation } from "./types.ts";

/** What an open call costs beside its header fields. */
const CALL_OVERHEAD_BYTES = 1_024;
/** Measured: decoded header fields take about three times their bytes. */
const HEAD_WEIGHT = 3;

/**
 * With one request message the handler runs when the client has sent all; with many it
 * runs from the start and reads at its own pace.
 */
export class ServerStream implements InterceptedCall, ConnectionStream {
  readonly streamId: number;
  readonly path: string;
  readonly deadlineMs: number | undefined;
  readonly startedMs: number;
  readonly compression: Compression;
  readonly machine: ServerMachine;
  /** That of the connection, until a token says more. */
  peer: Peer;
  readonly #host: ConnectionHost;
  readonly #lifecycle: StreamLifecycle;
  readonly #method: CountedMethod | undefined;
  readonly #counts: CallCounts;
  readonly #headers: HeaderList;
  readonly #inbound: MessageDecoder;
  /** How the client compresses messages that it flags. */
  readonly #inboundCompression: Compression;
  /** Of the request, or of the message that is coming in. */
  readonly #arrival: Arrival;
  /** Credit for unread messages of a stream: the client does not have it back yet. */
  #heldCreditBytes = 0;
  /** The message of a call that takes one; its handler has it until the end. */
  #request: Received | undefined;
  /** Those of a call that takes many. */
  #requests: MessageQueue | undefined;
  #sink: StreamSink | undefined;
  #isRequestDone = false;
  #metadata: Metadata | undefined;
  #trailers: Metadata | undefined;
  readonly #headBytes: number;
  /** Decompressed for the handler. */
  #openedBytes = 0;

  constructor(
    host: ConnectionHost,
    { streamId, head, headers, method }: {
      streamId: number;
      head: RequestHead;
      headers: HeaderList;
      method: CountedMethod | undefined;
    },
  ) {
    const { settings, nowMs } = host;
    this.#host = host;
    this.#lifecycle = new StreamLifecycle(host, this);
    this.machine = host.machine;
    this.#method = method;
    this.#counts = method?.counts ?? settings.otherCounts;
    this.#counts.started += 1;
    this.streamId = streamId;
    this.path = head.path;
    this.peer = host.peer;
    this.startedMs = nowMs;
    this.#arrival = { sinceMs: nowMs, bytes: 0 };
    this.#headBytes = CALL_OVERHEAD_BYTES + HEAD_WEIGHT * head.listBytes;
    this.deadlineMs = head.timeoutMs === undefined
      ? undefined
      : nowMs + head.timeoutMs;
    this.#headers = headers;
    this.compression = head.acceptsGzip
      ? settings.responseCompression
      : "identity";
    this.#inboundCompression = head.compression;
    this.#inbound = new MessageDecoder(
      method?.requestBytesMax ?? settings.messageSizeMaxBytes,
    );
  }

  // What the handler sees.

  get metadata(): Metadata {
    return this.#metadata ??= Metadata.fromHeaders(this.#headers);
  }

  header(name: string): string | undefined {
    for (const field of this.#headers) if (field[0] === name) return field[1];
    return undefined;
  }

  get trailers(): Metadata {
    return this.#trailers ??= new Metadata();
  }

  get isClosed(): boolean {
    return this.#lifecycle.isClosed;
  }

  get failure(): StatusError | undefined {
    return this.#lifecycle.failure;
  }

  get signal(): AbortSignal {
    return this.#lifecycle.signal;
  }

  get buffers(): BufferPool | undefined {
    return this.#host.buffers;
  }

  reserveResponse(bytes: number): Promise<ResponseReservation> {
    return this.#host.answers.reserve(this, bytes);
  }

  // The request comes in.

  /** Checks the call, and runs a handler that takes many messages. */
  begin(): void {
    const { settings } = this.#host;
    const method = this.#method;
    if (method === undefined) return this.fail(unknownMethod(this.path));
    try {
      this.peer = settings.intercept?.(this) ?? this.peer;
    } catch (error) {
      return this.failWith(error);
    }
    if (method.kind === "bidi") {
      const requests = new MessageQueue({
        open: (message) => this.#open(message),
        onTaken: () => this.#taken(),
        onAbandoned: () => undefined,
      });
      this.#requests = requests;
      this.#stream((sink) => method.handle(requests, sink, this));
    }
    this.#account();
  }

  /** DATA of the client. */
  data(
    chunk: Uint8Array,
    creditBytes: number,
    { endStream }: { readonly endStream: boolean },
  ): void {
    const inbound = this.#inbound;
    const arrival = this.#arrival;
    if (this.#requests !== undefined && inbound.partialBytes === 0) {
      arrival.sinceMs = this.#host.nowMs;
      arrival.bytes = 0;
    }
    arrival.bytes += chunk.length;
    try {
      let bytes = inbound.next(chunk);
      while (bytes !== undefined && !this.isClosed) {
        const compression = this.#inboundCompression;
        const { encoding, sizeMaxBytes } = inbound;
        const message = encoding === "plain"
          ? bytes
          : new Compressed(bytes, { compression, sizeMaxBytes });
        this.#counts.messagesReceived += 1;
        if (this.#requests !== undefined) this.#requests.push(message);
        else if (this.#request === undefined) {
          this.#request = endStream ? message : ownMemory(message);
        } else this.fail(wrongCount("more than one message"));
        bytes = inbound.next();
      }
    } catch (error) {
      this.fail(this.#host.settings.statusOf(error, this));
    }
    if (this.#requests === undefined) {
      this.machine.releaseCredit(this.streamId, creditBytes);
    } else {
      this.#heldCreditBytes += creditBytes;
      this.#releaseCredit();
    }
    this.#account();
  }

  /** The client has sent all. Never rejects: the call fails instead. */
  async requestEnded(): Promise<void> {
    this.#isRequestDone = true;
    if (this.isClosed) return;
    if (this.#inbound.partialBytes > 0) return this.fail(endedWithinMessage());
    if (this.#host.inbound.isExhausted) return this.evict();
    if (this.#requests !== undefined) return this.#requests.end();
    const request = this.#request;
    if (request === undefined) return this.fail(wrongCount("no message"));
    const method = this.#method;
    try {
      const plain = request instanceof Uint8Array
        ? request
        : await this.#open(request);
      if (this.isClosed) return;
      this.#lifecycle.markRunning();
      if (method?.kind === "server_stream") {
        this.#stream((sink) => method.handle(plain, sink, this));
      } else if (method?.kind === "unary") {
        const response = await method.handle(plain, this);
        if (this.isClosed) return;
        // Do not wake the connection yet: the trailers belong in the same write.
        this.#openSink(doNothing).send(response);
        this.#succeed();
      }
    } catch (error) {
      this.failWith(error);
    }
  }

  /** Runs a handler that sends any number of messages; the call ends with it. */
  #stream(handle: (sink: StreamSink) => Promise<void>): void {
    const run = async () => {
      await handle(this.#openSink(this.#host.wake));
      this.#succeed();
    };
    run().catch((error) => this.failWith(error));
  }

  #openSink(wake: () => void): StreamSink {
    const { settings } = this.#host;
    return this.#sink = new StreamSink(this, {
      head: settings.heads[this.compression],
      wake,
      counts: this.#counts,
    });
  }

  /** Ends the call with the status OK, unless it has ended already. */
  #succeed(): void {
    if (this.isClosed) return;
    this.#sink?.sendHead();
    this.#close(this.#host.settings.trailersOk);
  }

  /** The handler took a message. */
  #taken(): void {
    this.#openedBytes = 0;
    this.#releaseCredit();
    this.#account();
    this.#host.wake();
  }

  /** Decompresses a message that the handler takes, where there is room for it. */
  async #open(message: Compressed): Promise<Uint8Array> {
    this.#openedBytes = message.plainBytes;
    this.#account();
    const plain = await this.#host.inflater.inflate(
      message,
      () => !this.isClosed,
    );
    if (this.failure !== undefined) throw this.failure;
    return plain;
  }

  /** Lets the client send more, unless the handler is behind. */
  #releaseCredit(): void {
    const unread = this.isClosed ? 0 : this.#requests?.queuedBytes ?? 0;
    if (this.#heldCreditBytes === 0 || unread > UNREAD_HIGH_BYTES) return;
    this.machine.releaseCredit(this.streamId, this.#heldCreditBytes);
    this.#heldCreditBytes = 0;
  }

  /** Counts what the call holds; the connection may then end a call, or this one. */
  #account(): void {
    this.#lifecycle.setHeldBytes(
      this.#headBytes + this.#openedBytes + this.#inbound.partialBytes +
        (this.#requests?.queuedBytes ?? this.#request?.length ?? 0),
    );
  }

  /** Memory that the end of this call would free now. */
  get reclaimableBytes(): number {
    return this.#lifecycle.reclaimableBytes;
  }

  /** Ends the call to free memory. */
  evict(): void {
    const isRunning = this.#lifecycle.isRunning || this.#requests !== undefined;
    this.failWith(noMemory(isRunning ? "unknown" : "not_done"));
  }

  expire(nowMs: number): number {
    const { deadlineMs = Infinity } = this;
    const isArriving = !this.#isRequestDone &&
      (this.#requests === undefined || this.#inbound.partialBytes > 0);
    if (nowMs >= deadlineMs) this.fail(deadlinePassed());
    else if (isArriving && isLate(this.#arrival, nowMs)) {
      this.fail(cameInLate());
    }
    if (this.isClosed) return Infinity;
    return isArriving ? Math.min(deadlineMs, nowMs + LOOK_MS) : deadlineMs;
  }

  // The answer goes out.

  writable(): void {
    this.#sink?.writable();
  }

  /** Ends the call with an error; a no-op when it is over. */
  fail(error: StatusError): void {
    if (this.isClosed) return;
    const fields = [...statusFields(error), ...error.trailers.fields()];
    if (this.#sink?.isHeadSent === true) return this.#close(fields, error);
    const { heads } = this.#host.settings;
    this.#close([...heads[this.compression], ...fields], error);
    // Nothing of ours is queued, and the rest need not come (RFC 9113 section 8.1).
    if (!this.#isRequestDone) this.machine.reset(this.streamId, NO_ERROR);
  }

  /** What a handler threw becomes the status. */
  failWith(cause: unknown): void {
    if (this.isClosed) return;
    this.fail(this.#host.settings.statusOf(cause, this));
  }

  /** The client reset the stream or the connection is gone: nothing can be sent. */
  abort(error: StatusError): void {
    if (this.isClosed) return;
    this.#isRequestDone = true;
    this.#close(undefined, error);
  }

  /** Ends the call, with `trailers` where the client still listens. */
  #close(trailers: HeaderList | undefined, failure?: StatusError): void {
    const { settings } = this.#host;
    if (trailers !== undefined) {
      const isUsual = trailers === settings.trailersOk && !this.#trailers;
      const fields = isUsual ? trailers : this.#withOwnTrailers(trailers);
      this.machine.sendHeaders(this.streamId, fields, END_STREAM);
    }
    this.#lifecycle.close(failure);
    if (failure !== undefined) {
      this.#sink?.fail(failure);
      this.#requests?.drop(failure);
    }
    this.#request = undefined;
    this.#inbound.drop();
    this.#releaseCredit();
    const code = failure?.code ?? STATUS.OK;
    this.#counts.end(code, this.startedMs);
    settings.onCallEnd?.(this, code);
    this.#host.wake();
  }

  #withOwnTrailers(fields: HeaderList): HeaderList {
    const own = this.#trailers?.fields() ?? [];
    return fitTrailers([...fields, ...own], this.machine.headerListMaxBytes);
  }
}

function doNothing(): void {}

function noMemory(outcome: Outcome): ProglogError {
  return new ProglogError(
    outcome === "unknown" ? "unavailable" : "overloaded",
    "Cannot take the request: the node has no memory to spare for it",
    { outcome },
  );
}

function deadlinePassed(): StatusError {
  return new StatusError(STATUS.DEADLINE_EXCEEDED, "The deadline passed");
}

/** What an answer cannot do without. */
const ESSENTIAL = new Set([":status", "content-type", "grpc-status"]);

/**
 * Drops fields, the longest first, until the list fits the limit of the receiver. A
 * longer one would end the call, or the connection that other calls share.
 */
export function fitTrailers(
  headers: HeaderList,
  bytesMax: number,
): HeaderList {
  if (bytesMax === Infinity) return headers;
  let bytes = listBytes(headers);
  if (bytes <= bytesMax) return headers;
  const dropped = new Set<HeaderList[number]>();
  const loose = headers.filter(([name]) => !ESSENTIAL.has(name))
    .toSorted((a, b) => b[1].length - a[1].length);
  for (const field of loose) {
    if (bytes <= bytesMax) break;
    dropped.add(field);
    bytes -= listBytes([field]);
  }
  return headers.filter((field) => !dropped.has(field));
}

function unknownMethod(path: string): StatusError {
  return new StatusError(STATUS.UNIMPLEMENTED, `Unknown method ${path}`);
}

function endedWithinMessage(): StatusError {
  return new StatusError(
    STATUS.INTERNAL,
    "The request ended within a message",
  );
}

function wrongCount(what: string): StatusError {
  return new StatusError(
    STATUS.UNIMPLEMENTED,
    `Cannot handle a request of ${what}: the method takes exactly one`,
  );
}
