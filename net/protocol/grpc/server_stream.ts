/**
 * One gRPC call on the server. It decodes the request messages, runs the handler and
 * sends the response. A call ends exactly once: with a status, by cancellation or at
 * its deadline.
 */
import type { ReadAdmission } from "../../../core/cold_read.ts";
import type { BufferPool } from "../../../core/bytes/buffer_pool.ts";
import { type Outcome, ProglogError } from "../../../core/errors.ts";
import { type HeaderList, NO_ERROR, type ServerSession } from "../http2/mod.ts";
import type { CallCounts, CountedMethod } from "./call_times.ts";
import {
  CompressedMessage,
  type Compression,
  detachMessage,
  type InflatedMessage,
  type ReceivedMessage,
} from "./compression.ts";
import {
  CHECK_INTERVAL_MS,
  type ConnectionHost,
  type ConnectionStream,
  isTooSlow,
  type ReceiveProgress,
  requestTimeoutError,
} from "./connection_host.ts";
import {
  END_STREAM,
  MessageDecoder,
  MessageQueue,
  StreamSink,
  UNREAD_HIGH_BYTES,
} from "./framing.ts";
import { Metadata } from "./metadata.ts";
import { getHeaderListSize, type RequestHead } from "./request_head.ts";
import { encodeStatus, STATUS, StatusError } from "./status.ts";
import { StreamLifecycle } from "./stream_lifecycle.ts";
import type { InterceptedCall, Peer, ResponseReservation } from "./types.ts";

/** The remedy for a request that exceeds the server's limit. */
const REQUEST_SIZE_REMEDY =
  "send less at once, or raise --message-bytes-max on the agents";

/** Estimated memory of an open call, excluding its header fields. */
const CALL_OVERHEAD_BYTES = 1_024;
/**
 * The measured ratio of the memory that decoded header fields occupy to their
 * header list size.
 */
const HEADER_MEMORY_FACTOR = 3;

/**
 * A gRPC call, which also serves as the `ServerCall` of its handler. Unary and
 * server-streaming handlers start when the request is complete. Bidirectional
 * handlers start immediately and read at their own pace.
 */
export class ServerStream implements InterceptedCall, ConnectionStream {
  readonly streamId: number;
  readonly path: string;
  readonly deadlineMs: number | undefined;
  readonly startedMs: number;
  readonly compression: Compression;
  readonly session: ServerSession;
  /**
   * The caller's identity: the peer of the connection, unless the interceptor
   * returns a different one.
   */
  peer: Peer;
  readonly #host: ConnectionHost;
  readonly #lifecycle: StreamLifecycle;
  readonly #method: CountedMethod | undefined;
  readonly #counts: CallCounts;
  readonly #headers: HeaderList;
  readonly #decoder: MessageDecoder;
  /** The algorithm for request messages that have the compressed flag. */
  readonly #inboundCompression: Compression;
  /**
   * The progress of the request or, in a bidirectional call, of the current
   * message.
   */
  readonly #progress: ReceiveProgress;
  /**
   * Flow-control credit that is withheld until the handler reads more messages.
   */
  #heldCreditBytes = 0;
  /** The request message of a unary or server-streaming call. */
  #request: ReceivedMessage | undefined;
  /** The request messages of a bidirectional call. */
  #requests: MessageQueue | undefined;
  #sink: StreamSink | undefined;
  #isRequestDone = false;
  /** Resolves when an asynchronous interceptor has admitted or failed the call. */
  #admission: Promise<void> | undefined;
  #metadata: Metadata | undefined;
  #trailers: Metadata | undefined;
  /** Estimated memory of the call itself and its request headers. */
  readonly #overheadBytes: number;
  /** The size of the decompressed message that the handler is processing. */
  #decompressedBytes = 0;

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
    this.session = host.session;
    this.#method = method;
    this.#counts = method?.counts ?? settings.unknownMethodCounts;
    this.#counts.started += 1;
    this.streamId = streamId;
    this.path = head.path;
    this.peer = host.peer;
    this.startedMs = nowMs;
    this.#progress = { startedMs: nowMs, bytes: 0 };
    this.#overheadBytes = CALL_OVERHEAD_BYTES +
      HEADER_MEMORY_FACTOR * head.headerListBytes;
    this.deadlineMs = head.timeoutMs === undefined
      ? undefined
      : nowMs + head.timeoutMs;
    this.#headers = headers;
    this.compression = head.acceptsGzip
      ? settings.responseCompression
      : "identity";
    this.#inboundCompression = head.compression;
    const bytesMax = method?.requestBytesMax ?? settings.messageSizeMaxBytes;
    // A method's own, lower limit has no option.
    const isServerLimit = bytesMax === settings.messageSizeMaxBytes;
    this.#decoder = new MessageDecoder(
      bytesMax,
      isServerLimit ? REQUEST_SIZE_REMEDY : undefined,
    );
  }

  // The handler's view of the call.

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

  get readAdmission(): ReadAdmission | undefined {
    return this.#host.readAdmission;
  }

  reserveResponse(bytes: number): Promise<ResponseReservation> {
    return this.#host.responseBudget.reserve(this, bytes);
  }

  // Receiving the request.

  /** Runs the interceptor, and starts the handler of a bidirectional call. */
  begin(): void {
    const { settings } = this.#host;
    const method = this.#method;
    if (method === undefined) return this.fail(unknownMethodError(this.path));
    try {
      const peer = settings.intercept?.(this);
      if (peer instanceof Promise) {
        this.#admission = peer.then((admitted) => {
          this.peer = admitted ?? this.peer;
          this.#admission = undefined;
        }, (error) => this.failWith(error));
      } else this.peer = peer ?? this.peer;
    } catch (error) {
      return this.failWith(error);
    }
    if (method.kind === "bidi") {
      const requests = new MessageQueue({
        decompress: async (message) => {
          const bytes = (await this.#decompress(message)).take();
          if (this.failure !== undefined) throw this.failure;
          return bytes;
        },
        onTaken: () => this.#onMessageRead(),
        onAbandoned: () => undefined,
      });
      this.#requests = requests;
      this.#runStreaming((sink) => method.handle(requests, sink, this));
    }
    this.#updateHeldBytes();
  }

  /** Decodes request messages from a DATA payload. */
  onData(
    chunk: Uint8Array,
    creditBytes: number,
    { endStream }: { readonly endStream: boolean },
  ): void {
    const decoder = this.#decoder;
    const progress = this.#progress;
    if (this.#requests !== undefined && decoder.partialBytes === 0) {
      progress.startedMs = this.#host.nowMs;
      progress.bytes = 0;
    }
    progress.bytes += chunk.length;
    try {
      let bytes = decoder.next(chunk);
      while (bytes !== undefined && !this.isClosed) {
        const compression = this.#inboundCompression;
        const { encoding, sizeMaxBytes, sizeRemedy } = decoder;
        const message = encoding === "plain"
          ? bytes
          : new CompressedMessage(bytes, {
            compression,
            sizeMaxBytes,
            sizeRemedy,
          });
        this.#counts.messagesReceived += 1;
        if (this.#requests !== undefined) this.#requests.push(message);
        else if (this.#request === undefined) {
          this.#request = endStream ? message : detachMessage(message);
        } else this.fail(messageCountError("more than one message"));
        bytes = decoder.next();
      }
    } catch (error) {
      this.fail(this.#host.settings.mapError(error, this));
    }
    if (this.#requests === undefined) {
      this.session.releaseCredit(this.streamId, creditBytes);
    } else {
      this.#heldCreditBytes += creditBytes;
      this.#releaseCredit();
    }
    this.#updateHeldBytes();
  }

  /**
   * Handles the end of the request, which starts a unary or server-streaming
   * handler.
   */
  onRequestEnd(): void {
    this.#isRequestDone = true;
    if (this.isClosed) return;
    if (this.#decoder.partialBytes > 0) {
      return this.fail(truncatedMessageError());
    }
    if (this.#host.inboundMemory.isExhausted) return this.evict();
    if (this.#requests !== undefined) return this.#requests.end();
    const request = this.#request;
    if (request === undefined) {
      return this.fail(messageCountError("no message"));
    }
    if (this.#admission !== undefined) {
      // The message may be a view of a larger buffer, which it would keep alive.
      this.#request = detachMessage(request);
      return void this.#admission.then(() => this.onRequestEnd());
    }
    if (request instanceof Uint8Array) return void this.#runHandler(request);
    this.#decompress(request).then(
      (inflated) => this.#runHandler(inflated.take()),
      (error) => this.failWith(error),
    );
  }

  /**
   * Runs a unary or server-streaming handler. Never rejects: errors fail the
   * call.
   */
  async #runHandler(request: Uint8Array): Promise<void> {
    if (this.isClosed) return;
    const method = this.#method;
    try {
      this.#lifecycle.markRunning();
      if (method?.kind === "server_stream") {
        this.#runStreaming((sink) => method.handle(request, sink, this));
      } else if (method?.kind === "unary") {
        const response = await method.handle(request, this);
        if (this.isClosed) return;
        // Do not wake the connection yet: the trailers belong in the same write.
        this.#openSink(doNothing).send(response);
        this.#succeed();
      }
    } catch (error) {
      this.failWith(error);
    }
  }

  /** Runs a streaming handler and ends the call when it returns. */
  #runStreaming(handle: (sink: StreamSink) => Promise<void>): void {
    const run = async () => {
      if (this.#admission !== undefined) {
        await this.#admission;
        if (this.isClosed) return;
      }
      await handle(this.#openSink(this.#host.wake));
      this.#succeed();
    };
    run().catch((error) => this.failWith(error));
  }

  #openSink(wake: () => void): StreamSink {
    const { settings } = this.#host;
    return this.#sink = new StreamSink(this, {
      head: settings.responseHeaders[this.compression],
      wake,
      counts: this.#counts,
    });
  }

  /** Ends the call with the status OK, unless it has ended already. */
  #succeed(): void {
    if (this.isClosed) return;
    this.#sink?.sendHead();
    this.#close(this.#host.settings.okTrailers);
  }

  /** Releases credit and memory after the handler has read a message. */
  #onMessageRead(): void {
    this.#decompressedBytes = 0;
    this.#releaseCredit();
    this.#updateHeldBytes();
    this.#host.wake();
  }

  /**
   * Charges the decompressed size of a message to the connection, then
   * decompresses it.
   */
  #decompress(message: CompressedMessage): Promise<InflatedMessage> {
    this.#decompressedBytes = message.uncompressedBytes;
    this.#updateHeldBytes();
    return this.#host.inflater.inflate(message, () => !this.isClosed);
  }

  /**
   * Returns flow-control credit to the client, unless the unread messages
   * exceed `UNREAD_HIGH_BYTES`.
   */
  #releaseCredit(): void {
    const unreadBytes = this.isClosed ? 0 : this.#requests?.queuedBytes ?? 0;
    if (this.#heldCreditBytes === 0 || unreadBytes > UNREAD_HIGH_BYTES) return;
    this.session.releaseCredit(this.streamId, this.#heldCreditBytes);
    this.#heldCreditBytes = 0;
  }

  /**
   * Updates the memory charged for this call, which may evict it or another
   * call.
   */
  #updateHeldBytes(): void {
    this.#lifecycle.setHeldBytes(
      this.#overheadBytes + this.#decompressedBytes +
        this.#decoder.partialBytes +
        (this.#requests?.queuedBytes ?? this.#request?.length ?? 0),
    );
  }

  get reclaimableBytes(): number {
    return this.#lifecycle.reclaimableBytes;
  }

  /** Fails the call to free memory. */
  evict(): void {
    const isRunning = this.#lifecycle.isRunning || this.#requests !== undefined;
    this.failWith(lowMemoryError(isRunning ? "unknown" : "not_done"));
  }

  /**
   * Fails the call if its deadline has passed or its request arrives too
   * slowly. Returns the time of the next check.
   */
  expire(nowMs: number): number {
    const { deadlineMs = Infinity } = this;
    const isArriving = !this.#isRequestDone &&
      (this.#requests === undefined || this.#decoder.partialBytes > 0);
    if (nowMs >= deadlineMs) this.fail(deadlineError());
    else if (isArriving && isTooSlow(this.#progress, nowMs)) {
      this.fail(requestTimeoutError());
    }
    if (this.isClosed) return Infinity;
    return isArriving
      ? Math.min(deadlineMs, nowMs + CHECK_INTERVAL_MS)
      : deadlineMs;
  }

  // Sending the response.

  onWritable(): void {
    this.#sink?.markWritable();
  }

  /** Ends the call with an error status, unless it has ended already. */
  fail(error: StatusError): void {
    if (this.isClosed) return;
    const fields = [...encodeStatus(error), ...error.trailers.fields()];
    if (this.#sink?.isHeadSent === true) return this.#close(fields, error);
    const { responseHeaders } = this.#host.settings;
    this.#close([...responseHeaders[this.compression], ...fields], error);
    // No response data is queued, so ask the client to stop sending (RFC 9113
    // section 8.1).
    if (!this.#isRequestDone) this.session.reset(this.streamId, NO_ERROR);
  }

  /** Converts a thrown value to a status and ends the call with it. */
  failWith(cause: unknown): void {
    if (this.isClosed) return;
    this.fail(this.#host.settings.mapError(cause, this));
  }

  /**
   * Ends the call without a response, after a reset or the loss of the
   * connection.
   */
  abort(error: StatusError): void {
    if (this.isClosed) return;
    this.#isRequestDone = true;
    this.#close(undefined, error);
  }

  /**
   * Ends the call. `trailers` is undefined if the client can no longer receive
   * them.
   */
  #close(trailers: HeaderList | undefined, failure?: StatusError): void {
    const { settings } = this.#host;
    if (trailers !== undefined) {
      const isPlainOk = trailers === settings.okTrailers && !this.#trailers;
      const fields = isPlainOk ? trailers : this.#withHandlerTrailers(trailers);
      this.session.sendHeaders(this.streamId, fields, END_STREAM);
    }
    this.#lifecycle.close(failure);
    if (failure !== undefined) {
      this.#sink?.fail(failure);
      this.#requests?.drop(failure);
    }
    this.#request = undefined;
    this.#decoder.drop();
    this.#releaseCredit();
    const code = failure?.code ?? STATUS.OK;
    this.#counts.recordEnd(code, this.startedMs);
    settings.onCallEnd?.(this, code);
    this.#host.wake();
  }

  #withHandlerTrailers(fields: HeaderList): HeaderList {
    const custom = this.#trailers?.fields() ?? [];
    return fitTrailers([...fields, ...custom], this.session.headerListMaxBytes);
  }
}

function doNothing(): void {}

function lowMemoryError(outcome: Outcome): ProglogError {
  return new ProglogError(
    outcome === "unknown" ? "unavailable" : "overloaded",
    "Cannot accept the request: the node is low on memory",
    { outcome },
  );
}

function deadlineError(): StatusError {
  return new StatusError(STATUS.DEADLINE_EXCEEDED, "Deadline exceeded");
}

/** Fields that `fitTrailers` never drops. */
const REQUIRED_FIELDS = new Set([":status", "content-type", "grpc-status"]);

/**
 * Drops fields, longest first, until the list fits the receiver's size limit.
 * An oversized list would fail the call, or even the connection that other
 * calls share.
 */
export function fitTrailers(
  headers: HeaderList,
  bytesMax: number,
): HeaderList {
  if (bytesMax === Infinity) return headers;
  let bytes = getHeaderListSize(headers);
  if (bytes <= bytesMax) return headers;
  const dropped = new Set<HeaderList[number]>();
  const optional = headers.filter(([name]) => !REQUIRED_FIELDS.has(name))
    .toSorted((a, b) => b[1].length - a[1].length);
  for (const field of optional) {
    if (bytes <= bytesMax) break;
    dropped.add(field);
    bytes -= getHeaderListSize([field]);
  }
  return headers.filter((field) => !dropped.has(field));
}

function unknownMethodError(path: string): StatusError {
  return new StatusError(STATUS.UNIMPLEMENTED, `Unknown method ${path}`);
}

function truncatedMessageError(): StatusError {
  return new StatusError(
    STATUS.INTERNAL,
    "The request ended in the middle of a message",
  );
}

function messageCountError(received: string): StatusError {
  return new StatusError(
    STATUS.UNIMPLEMENTED,
    `The method takes exactly one request message, but received ${received}`,
  );
}
