/**
 * One client's connection on the server, and its calls. The connection turns the events
 * of the HTTP/2 machine into calls. A call reads the request messages, runs the handler,
 * is what the handler sees (`ServerCall`), and ends exactly once, by status, cancel or
 * deadline. Knows no socket: `net/transport` feeds it and takes its output.
 */
import { unreachable } from "../../../core/assert.ts";
import type { BufferPool } from "../../../core/buffer_pool.ts";
import { type Outcome, ProglogError } from "../../../core/errors.ts";
import {
  type HeaderList,
  type Http2Event,
  IdTable,
  NO_ERROR,
  type ServerMachine,
} from "../http2/mod.ts";
import type {
  MemoryBudget,
  MemoryShare,
} from "../../transport/memory_budget.ts";
import type { Wire } from "../../transport/types.ts";
import type { CallCounts, CountedMethod, Deadline } from "./call_times.ts";
import {
  ACCEPT_ENCODING,
  Compressed,
  type Compression,
  Inflater,
  type InflateSlots,
  ownMemory,
  type Received,
} from "./compression.ts";
import { AnswerRoom } from "./answer_room.ts";
import {
  type Arrival,
  cameInLate,
  type ConnectionHost,
  type ConnectionStream,
  isLate,
  LOOK_MS,
  type ServerSettings,
} from "./connection_host.ts";
import {
  END_STREAM,
  MessageDecoder,
  MessageQueue,
  MORE_FOLLOWS,
  sendMessage,
  StreamSink,
  UNREAD_HIGH_BYTES,
} from "./framing.ts";
import { Metadata } from "./metadata.ts";
import {
  type HeadRefusal,
  type HeadResult,
  listBytes,
  readRequestHead,
  type RequestHead,
} from "./request_head.ts";
import { codeOfReset, STATUS, StatusError, statusFields } from "./status.ts";
import type { InterceptedCall, Peer, ResponseReservation } from "./types.ts";

/** Of requests that are not done, on one connection. */
const INBOUND_MAX_BYTES = 64 * 1024 * 1024;
/** How long one frame may take, the preface included. */
const FRAME_MS = 60_000;
/** How long the rest of a request may come whose answer is out. */
const REFUSED_REST_MS = 100;
/** A larger head is read again each time: idle connections must not keep it. */
const KEPT_HEAD_BYTES_MAX = 1_024;
/** What a stream takes whose call is over, and whose answer the client lets wait. */
const ANSWERED_STREAM_BYTES = 4 * 1024;

export class ServerConnection implements Wire {
  readonly machine: ServerMachine;
  readonly settings: ServerSettings;
  readonly peer: Peer;
  readonly wake: () => void;
  readonly inbound: MemoryShare;
  readonly inflater: Inflater;
  readonly answers: AnswerRoom;
  readonly buffers: BufferPool | undefined;
  readonly #onClosed: (connection: ServerConnection) => void;
  readonly #streams = new IdTable<ConnectionStream>();
  /** The head that came last: calls repeat it, and the decoder gives the same list. */
  #lastHead: { headers: HeaderList; result: HeadResult } | undefined;
  #pingCount = 0;
  nowMs = 0;
  /** When the first call, or frame, may have taken too long. */
  #dueMs = Infinity;
  /** When the connection looks for it: a call that ends in time needs no timer. */
  #lookMs = Infinity;
  #look: Deadline | undefined;
  #framesSeen = -1;
  #midFrameSinceMs = 0;
  #isClosed = false;

  constructor(options: {
    machine: ServerMachine;
    settings: ServerSettings;
    peer: Peer;
    wake: () => void;
    onClosed: (connection: ServerConnection) => void;
    nowMs: number;
    inboundBudget: MemoryBudget;
    inflateSlots: InflateSlots;
    outputBudget: MemoryBudget | undefined;
    buffers: BufferPool | undefined;
  }) {
    this.machine = options.machine;
    this.settings = options.settings;
    this.peer = options.peer;
    this.wake = options.wake;
    this.buffers = options.buffers;
    this.#onClosed = options.onClosed;
    this.inbound = options.inboundBudget.join(
      () => this.#evict(),
      INBOUND_MAX_BYTES,
    );
    this.inflater = new Inflater(options.inflateSlots);
    this.answers = new AnswerRoom(options.machine, options.outputBudget);
    this.nowMs = options.nowMs;
    this.#midFrameSinceMs = options.nowMs;
  }

  get answersPings(): boolean {
    return this.machine.answersPings ?? true;
  }

  get heldBytes(): number {
    const { queuedBytes } = this.machine;
    if (queuedBytes === 0) return 0;
    const answered = this.machine.openStreamCount - this.#streams.size;
    return queuedBytes + Math.max(0, answered) * ANSWERED_STREAM_BYTES;
  }

  /** Calls that have not ended. */
  get callCount(): number {
    return this.#streams.size;
  }

  receive(chunk: Uint8Array, nowMs: number): void {
    this.nowMs = nowMs;
    for (const event of this.machine.receive(chunk, nowMs)) this.#handle(event);
    if (this.machine.isMidFrame) {
      this.#dueMs = Math.min(this.#dueMs, nowMs + LOOK_MS);
    }
    if (this.#dueMs < this.#lookMs) this.#planLook();
  }

  #planLook(): void {
    if (this.#isClosed) return;
    const { deadlines } = this.settings;
    if (this.#look !== undefined) deadlines.remove(this.#look);
    this.#lookMs = this.#dueMs;
    this.#look = deadlines.add(this.#lookMs, () => this.#expire());
  }

  /** Ends what takes too long, and plans the next look while there is a need. */
  #expire(): void {
    const nowMs = Math.max(this.nowMs, this.#lookMs);
    this.nowMs = nowMs;
    this.#lookMs = Infinity;
    this.#expireFrame();
    this.#dueMs = this.machine.isMidFrame ? nowMs + LOOK_MS : Infinity;
    for (const stream of this.#streams.values()) {
      this.#dueMs = Math.min(this.#dueMs, stream.expire(nowMs));
    }
    if (this.#dueMs < Infinity) this.#planLook();
  }

  #expireFrame(): void {
    const { isMidFrame, frameCount } = this.machine;
    if (!isMidFrame) this.#framesSeen = -1;
    else if (frameCount !== this.#framesSeen) {
      this.#framesSeen = frameCount;
      this.#midFrameSinceMs = this.nowMs;
    } else if (this.nowMs - this.#midFrameSinceMs >= FRAME_MS) {
      this.machine.abort("Frame did not come in whole in time");
      this.wake();
    }
  }

  /** Ends the call that holds most memory, but none whose handler has its request. */
  #evict(): void {
    let largest: ConnectionStream | undefined;
    for (const stream of this.#streams.values()) {
      if (stream.reclaimableBytes > (largest?.reclaimableBytes ?? 0)) {
        largest = stream;
      }
    }
    largest?.evict();
  }

  takeOutput(): readonly Uint8Array[] {
    const output = this.machine.takeOutput();
    for (const event of this.machine.takeEvents()) this.#handle(event);
    if (this.answers.waiting.length > 0) this.answers.check();
    return output;
  }

  ping(): void {
    this.machine.ping(++this.#pingCount);
  }

  drain(): void {
    this.machine.goAway(NO_ERROR, "the server stops");
    this.wake();
  }

  /** The socket is gone: every call ends. */
  close(reason: ProglogError): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#abortAll(
      new StatusError(STATUS.CANCELLED, reason.message, { cause: reason }),
    );
    if (this.#look !== undefined) this.settings.deadlines.remove(this.#look);
    this.inbound.leave();
    this.#onClosed(this);
  }

  forget(stream: ConnectionStream): void {
    this.#streams.delete(stream.streamId);
    if (this.answers.waiting.length > 0) this.answers.forget(stream);
  }

  /**
   * Not at once (RFC 9113 section 8.1): a curl of version 7 that finds the reset
   * together with the answer, while it still sends, tells of the reset alone.
   */
  refuseRest(streamId: number): void {
    this.settings.deadlines.add(this.nowMs + REFUSED_REST_MS, () => {
      this.machine.reset(streamId, NO_ERROR);
      this.wake();
    });
  }

  /** Parts of requests: the head opens its stream, the last part ends it. */
  #handle(event: Http2Event): void {
    if (event.kind !== "headers" && event.kind !== "data") {
      return this.#handleOther(event);
    }
    const { streamId } = event;
    let stream = this.#streams.get(streamId);
    if (event.kind === "headers") {
      stream ??= this.#open(event);
    } else if (stream !== undefined) {
      stream.data(event.bytes, event.creditBytes, event);
    } else return this.machine.releaseCredit(streamId, event.creditBytes);
    if (stream === undefined || stream.isClosed) return;
    if (event.endStream) stream.requestEnded();
    else this.#dueMs = Math.min(this.#dueMs, this.nowMs + LOOK_MS);
  }

  #handleOther(event: Exclude<Http2Event, { kind: "headers" | "data" }>): void {
    switch (event.kind) {
      case "reset":
        return this.#streams.get(event.streamId)?.abort(
          resetByClient(event.errorCode),
        );
      case "writable":
        return this.#streams.get(event.streamId)?.writable();
      case "connection_error":
        return this.#abortAll(
          new StatusError(
            STATUS.CANCELLED,
            `The connection broke: ${event.message}`,
          ),
        );
      case "goaway":
      case "ping_acknowledged":
      case "settings":
        return;
      default:
        unreachable(event);
    }
  }

  /** Undefined where the request is refused by its head. */
  #open(event: Http2Event & { kind: "headers" }): ConnectionStream | undefined {
    const { streamId, headers } = event;
    const last = this.#lastHead;
    const result = last?.headers === headers
      ? last.result
      : readRequestHead(headers);
    if (!result.ok) return this.#openHttp(event, result.refusal);
    const { head } = result;
    if (last?.result !== result && head.listBytes <= KEPT_HEAD_BYTES_MAX) {
      this.#lastHead = { headers, result };
    }
    const method = this.settings.methods.get(head.path);
    const stream = new ServerStream(this, { streamId, head, headers, method });
    this.#streams.set(streamId, stream);
    stream.begin();
    this.#dueMs = Math.min(this.#dueMs, stream.deadlineMs ?? Infinity);
    return stream;
  }

  /** No call of gRPC: plain HTTP, where somebody answers that. */
  #openHttp(
    event: Http2Event & { kind: "headers" },
    refusal: HeadRefusal,
  ): ConnectionStream | undefined {
    const { streamId, headers } = event;
    const { openHttp } = this.settings;
    if (refusal.kind !== "http" || openHttp === undefined) {
      this.machine.sendHeaders(streamId, refusalFields(refusal), END_STREAM);
      return undefined;
    }
    const stream = openHttp(this, { streamId, headers });
    this.#streams.set(streamId, stream);
    stream.begin(event);
    return stream;
  }

  #abortAll(error: StatusError): void {
    for (const stream of this.#streams.values()) stream.abort(error);
  }
}

function resetByClient(errorCode: number): StatusError {
  return new StatusError(
    codeOfReset(errorCode),
    `The client reset the call (HTTP/2 error code ${errorCode})`,
  );
}

function refusalFields(refusal: HeadRefusal): HeaderList {
  if (refusal.kind === "http") return [[":status", refusal.httpStatus]];
  return [
    [":status", "200"],
    ["content-type", "application/grpc"],
    ["grpc-accept-encoding", ACCEPT_ENCODING],
    ...statusFields(refusal.error),
  ];
}

/** What an open call costs beside its header fields. */
const CALL_OVERHEAD_BYTES = 1_024;
/** Measured: decoded header fields take about three times their bytes. */
const HEAD_WEIGHT = 3;

/**
 * With one request message the handler runs when the client has sent all; with many it
 * runs from the start and reads at its own pace.
 */
class ServerStream implements InterceptedCall, ConnectionStream {
  readonly streamId: number;
  readonly path: string;
  readonly deadlineMs: number | undefined;
  readonly startedMs: number;
  readonly compression: Compression;
  readonly machine: ServerMachine;
  /** That of the connection, until a token says more. */
  peer: Peer;
  readonly #host: ConnectionHost;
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
  /** The handler has its one message: nobody knows what it has done with it. */
  #isRunning = false;
  #sink: StreamSink | undefined;
  #isRequestDone = false;
  isClosed = false;
  /** Why the call is over before its end. */
  failure: StatusError | undefined;
  #metadata: Metadata | undefined;
  #trailers: Metadata | undefined;
  #abort: AbortController | undefined;
  readonly #headBytes: number;
  /** Decompressed for the handler. */
  #openedBytes = 0;
  /** As the connection counts it. */
  #heldBytes = 0;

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

  /** Made on first use: most unary handlers never look. */
  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      if (this.failure !== undefined) this.#abort.abort(this.failure);
    }
    return this.#abort.signal;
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
      this.#isRunning = true;
      if (method?.kind === "server_stream") {
        this.#stream((sink) => method.handle(plain, sink, this));
      } else if (method?.kind === "unary") {
        const answer = await method.handle(plain, this);
        if (this.isClosed) return;
        const { heads, trailersOk } = this.#host.settings;
        const head = heads[this.compression];
        this.machine.sendHeaders(this.streamId, head, MORE_FOLLOWS);
        sendMessage(this, answer, MORE_FOLLOWS);
        this.#counts.messagesSent += 1;
        this.#close(trailersOk);
      }
    } catch (error) {
      this.failWith(error);
    }
  }

  /** Runs a handler that sends any number of messages; the call ends with it. */
  #stream(handle: (sink: StreamSink) => Promise<void>): void {
    const { settings, wake } = this.#host;
    const sink = new StreamSink(this, {
      head: settings.heads[this.compression],
      wake,
      counts: this.#counts,
    });
    this.#sink = sink;
    const run = async () => {
      await handle(sink);
      if (this.isClosed) return;
      sink.sendHead();
      this.#close(settings.trailersOk);
    };
    run().catch((error) => this.failWith(error));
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
    const held = this.isClosed
      ? 0
      : this.#headBytes + this.#openedBytes + this.#inbound.partialBytes +
        (this.#requests?.queuedBytes ?? this.#request?.length ?? 0);
    const grownBytes = held - this.#heldBytes;
    if (grownBytes === 0) return;
    this.#heldBytes = held;
    this.#host.inbound.add(grownBytes);
  }

  /** Memory that the end of this call would free now. */
  get reclaimableBytes(): number {
    return this.#isRunning ? 0 : this.#heldBytes;
  }

  /** Ends the call to free memory. */
  evict(): void {
    const isRunning = this.#isRunning || this.#requests !== undefined;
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
    this.isClosed = true;
    this.failure = failure;
    if (failure !== undefined) {
      this.#abort?.abort(failure);
      this.#sink?.fail(failure);
      this.#requests?.drop(failure);
    }
    this.#request = undefined;
    if (this.#inbound.partialBytes > 0) this.#inbound.drop();
    if (this.#requests !== undefined) this.#releaseCredit();
    this.#account();
    const code = failure?.code ?? STATUS.OK;
    this.#counts.end(code, this.startedMs);
    settings.onCallEnd?.(this, code);
    this.#host.forget(this);
    this.#host.wake();
  }

  #withOwnTrailers(fields: HeaderList): HeaderList {
    const own = this.#trailers?.fields() ?? [];
    return fitTrailers([...fields, ...own], this.machine.headerListMaxBytes);
  }
}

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
