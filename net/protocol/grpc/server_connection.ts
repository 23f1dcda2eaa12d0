/**
 * The server side of one client connection. It turns the events of an HTTP
 * session into gRPC calls and plain HTTP requests, and enforces their timeouts
 * and memory limits. It does no I/O: `net/transport` passes it input and writes
 * its output.
 */
import type { ReadAdmission } from "../../../core/cold_read.ts";
import { unreachable } from "../../../core/assert.ts";
import type { BufferPool } from "../../../core/bytes/buffer_pool.ts";
import type { ProglogError } from "../../../core/errors.ts";
import {
  type HeaderList,
  type Http2Event,
  IdTable,
  NO_ERROR,
  type ServerSession,
} from "../http2/mod.ts";
import type {
  MemoryBudget,
  MemoryShare,
} from "../../transport/memory_budget.ts";
import type { AdmissionQueue } from "../../transport/admission_queue.ts";
import type { WireProtocol } from "../../transport/types.ts";
import type { Deadline } from "./call_times.ts";
import {
  ACCEPT_ENCODING,
  Inflater,
  type InflateSemaphore,
} from "./compression.ts";
import { ResponseBudget } from "./response_budget.ts";
import {
  CHECK_INTERVAL_MS,
  type ConnectionHost,
  type ConnectionStream,
  type ServerSettings,
} from "./connection_host.ts";
import { END_STREAM } from "./framing.ts";
import {
  type HeadRejection,
  type HeadResult,
  parseRequestHead,
} from "./request_head.ts";
import { ServerStream } from "./server_stream.ts";
import {
  encodeStatus,
  resetErrorToCode,
  STATUS,
  StatusError,
} from "./status.ts";
import type { Peer } from "./types.ts";

/** Maximum memory held by the unfinished requests of one connection. */
const CONNECTION_INBOUND_MAX_BYTES = 64 * 1024 * 1024;
/** Maximum time for one frame, or the connection preface, to arrive. */
const FRAME_TIMEOUT_MS = 60_000;
/**
 * Delay before resetting a stream whose response was sent before the request
 * ended.
 */
const RESET_DELAY_MS = 100;
/**
 * Maximum size of cached request headers, so that idle connections stay small.
 */
const CACHED_HEAD_BYTES_MAX = 1_024;
/**
 * Estimated memory of a stream whose call has ended but whose response is
 * unread.
 */
const DRAINING_STREAM_BYTES = 4 * 1024;

/**
 * Dispatches the requests of one connection. Create it with
 * `GrpcServer.accept`.
 */
export class ServerConnection implements WireProtocol, ConnectionHost {
  readonly borrowsInput = true;
  readonly session: ServerSession;
  readonly settings: ServerSettings;
  readonly peer: Peer;
  readonly wake: () => void;
  readonly inboundMemory: MemoryShare;
  readonly inflater: Inflater;
  readonly responseBudget: ResponseBudget;
  readonly readAdmission: ReadAdmission | undefined;
  readonly buffers: BufferPool | undefined;
  readonly #onClosed: (connection: ServerConnection) => void;
  readonly #streams = new IdTable<ConnectionStream>();
  /**
   * The most recently parsed request headers. Clients repeat them, and the
   * HPACK decoder then returns the same list object.
   */
  #lastHead: { headers: HeaderList; result: HeadResult } | undefined;
  #pingCount = 0;
  #nowMs: number;
  /** The earliest time at which a stream or frame can time out. */
  #earliestTimeoutMs = Infinity;
  /**
   * When the scheduled timeout check runs. One timer serves all streams of the
   * connection.
   */
  #scheduledCheckMs = Infinity;
  #checkTimer: Deadline | undefined;
  /**
   * The session's frame count at the last check, or -1 if no frame was
   * incomplete.
   */
  #lastFrameCount = -1;
  /** When a check first saw the current incomplete frame. */
  #midFrameSinceMs = 0;
  #isClosed = false;

  constructor(options: {
    session: ServerSession;
    settings: ServerSettings;
    peer: Peer;
    wake: () => void;
    onClosed: (connection: ServerConnection) => void;
    nowMs: number;
    inboundBudget: MemoryBudget;
    inflateSemaphore: InflateSemaphore;
    outputBudget: MemoryBudget | undefined;
    admissionQueue?: AdmissionQueue | undefined;
    buffers: BufferPool | undefined;
  }) {
    this.session = options.session;
    this.settings = options.settings;
    this.peer = options.peer;
    this.wake = options.wake;
    this.buffers = options.buffers;
    this.#onClosed = options.onClosed;
    this.inboundMemory = options.inboundBudget.join(
      () => this.#evict(),
      CONNECTION_INBOUND_MAX_BYTES,
    );
    this.inflater = new Inflater(
      options.inflateSemaphore,
      options.settings.onInflate,
    );
    this.responseBudget = new ResponseBudget(
      options.session,
      options.outputBudget,
    );
    this.readAdmission = options.admissionQueue?.join(() => this.#isClosed);
    this.#nowMs = options.nowMs;
    this.#midFrameSinceMs = options.nowMs;
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  get supportsPings(): boolean {
    return this.session.supportsPings ?? true;
  }

  /** The memory held by unread responses, including their streams. */
  get heldBytes(): number {
    const { queuedBytes } = this.session;
    if (queuedBytes === 0) return 0;
    const drainingCount = this.session.openStreamCount - this.#streams.size;
    return queuedBytes + Math.max(0, drainingCount) * DRAINING_STREAM_BYTES;
  }

  /** The number of calls in flight. */
  get callCount(): number {
    return this.#streams.size;
  }

  /** Processes bytes from the client. */
  receive(chunk: Uint8Array, nowMs: number): void {
    this.#nowMs = nowMs;
    for (const event of this.session.receive(chunk, nowMs)) this.#handle(event);
    if (this.session.isMidFrame) {
      this.#earliestTimeoutMs = Math.min(
        this.#earliestTimeoutMs,
        nowMs + CHECK_INTERVAL_MS,
      );
    }
    if (this.#earliestTimeoutMs < this.#scheduledCheckMs) this.#scheduleCheck();
  }

  #scheduleCheck(): void {
    if (this.#isClosed) return;
    const { deadlines } = this.settings;
    if (this.#checkTimer !== undefined) deadlines.remove(this.#checkTimer);
    this.#scheduledCheckMs = this.#earliestTimeoutMs;
    this.#checkTimer = deadlines.add(
      this.#scheduledCheckMs,
      () => this.#checkTimeouts(),
    );
  }

  /**
   * Checks the incomplete frame, if any, and all streams for timeouts, and
   * schedules the next check if needed.
   */
  #checkTimeouts(): void {
    const nowMs = Math.max(this.#nowMs, this.#scheduledCheckMs);
    this.#nowMs = nowMs;
    this.#scheduledCheckMs = Infinity;
    this.#checkFrameTimeout();
    this.#earliestTimeoutMs = this.session.isMidFrame
      ? nowMs + CHECK_INTERVAL_MS
      : Infinity;
    for (const stream of this.#streams.values()) {
      this.#earliestTimeoutMs = Math.min(
        this.#earliestTimeoutMs,
        stream.expire(nowMs),
      );
    }
    if (this.#earliestTimeoutMs < Infinity) this.#scheduleCheck();
  }

  /** Aborts the connection if one frame has been incomplete for too long. */
  #checkFrameTimeout(): void {
    const { isMidFrame, frameCount } = this.session;
    if (!isMidFrame) this.#lastFrameCount = -1;
    else if (frameCount !== this.#lastFrameCount) {
      this.#lastFrameCount = frameCount;
      this.#midFrameSinceMs = this.#nowMs;
    } else if (this.#nowMs - this.#midFrameSinceMs >= FRAME_TIMEOUT_MS) {
      this.session.abort("Timed out reading a frame");
      this.wake();
    }
  }

  /**
   * Ends the call with the most reclaimable memory. Calls whose handler already
   * has the request are exempt. Under overload this runs several times for each
   * request, so it must not copy the stream table.
   */
  #evict(): void {
    this.#streams.findLargest(getReclaimableBytes)?.evict();
  }

  /** Removes and returns the buffers to write to the socket. */
  takeOutput(): readonly Uint8Array[] {
    const output = this.session.takeOutput();
    for (const event of this.session.takeEvents()) this.#handle(event);
    this.responseBudget.grantPending();
    return output;
  }

  ping(): void {
    this.session.ping(++this.#pingCount);
  }

  /** Stops accepting new calls and lets the calls in flight finish. */
  drain(): void {
    this.session.goAway(NO_ERROR, "the server is shutting down");
    this.wake();
  }

  /** Aborts all calls after the socket has closed. */
  close(reason: ProglogError): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#abortAll(
      new StatusError(STATUS.CANCELLED, reason.message, { cause: reason }),
    );
    if (this.#checkTimer !== undefined) {
      this.settings.deadlines.remove(this.#checkTimer);
    }
    this.inboundMemory.leave();
    this.#onClosed(this);
  }

  removeStream(stream: ConnectionStream): void {
    this.#streams.delete(stream.streamId);
    this.responseBudget.cancel(stream);
  }

  /**
   * Resets the stream with NO_ERROR (RFC 9113 section 8.1) after a short delay.
   * If curl 7 receives the reset together with the response while it is still
   * sending, it reports only the reset.
   */
  discardRequest(streamId: number): void {
    this.settings.deadlines.add(this.#nowMs + RESET_DELAY_MS, () => {
      this.session.reset(streamId, NO_ERROR);
      this.wake();
    });
  }

  /**
   * Routes an event to its stream. The first headers of a request create the
   * stream.
   */
  #handle(event: Http2Event): void {
    if (event.kind !== "headers" && event.kind !== "data") {
      return this.#handleControlEvent(event);
    }
    const { streamId } = event;
    let stream = this.#streams.get(streamId);
    if (event.kind === "headers") {
      stream ??= this.#open(event);
    } else if (stream !== undefined) {
      stream.onData(event.bytes, event.creditBytes, event);
    } else return this.session.releaseCredit(streamId, event.creditBytes);
    if (stream === undefined || stream.isClosed) return;
    if (event.endStream) stream.onRequestEnd();
    else {
      this.#earliestTimeoutMs = Math.min(
        this.#earliestTimeoutMs,
        this.#nowMs + CHECK_INTERVAL_MS,
      );
    }
  }

  #handleControlEvent(
    event: Exclude<Http2Event, { kind: "headers" | "data" }>,
  ): void {
    switch (event.kind) {
      case "reset":
        return this.#streams.get(event.streamId)?.abort(
          clientResetError(event.errorCode),
        );
      case "writable":
        return this.#streams.get(event.streamId)?.onWritable();
      case "connection_error":
        return this.#abortAll(
          new StatusError(
            STATUS.CANCELLED,
            `Connection lost: ${event.message}`,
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

  /**
   * Creates the stream for a request. Returns undefined if its headers are
   * rejected.
   */
  #open(event: Http2Event & { kind: "headers" }): ConnectionStream | undefined {
    const { streamId, headers } = event;
    const cached = this.#lastHead;
    const result = cached?.headers === headers
      ? cached.result
      : parseRequestHead(headers);
    if (!result.ok) return this.#openHttp(event, result.rejection);
    const { head } = result;
    if (
      cached?.result !== result && head.headerListBytes <= CACHED_HEAD_BYTES_MAX
    ) {
      this.#lastHead = { headers, result };
    }
    const method = this.settings.methods.get(head.path);
    const stream = new ServerStream(this, { streamId, head, headers, method });
    this.#streams.set(streamId, stream);
    stream.begin();
    this.#earliestTimeoutMs = Math.min(
      this.#earliestTimeoutMs,
      stream.deadlineMs ?? Infinity,
    );
    return stream;
  }

  /**
   * Passes a non-gRPC request to the plain HTTP handler, if there is one.
   * Otherwise sends the rejection.
   */
  #openHttp(
    event: Http2Event & { kind: "headers" },
    rejection: HeadRejection,
  ): ConnectionStream | undefined {
    const { streamId, headers } = event;
    const { openHttp } = this.settings;
    if (rejection.kind !== "http" || openHttp === undefined) {
      this.session.sendHeaders(
        streamId,
        rejectionHeaders(rejection),
        END_STREAM,
      );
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

function getReclaimableBytes(stream: ConnectionStream): number {
  return stream.reclaimableBytes;
}

function clientResetError(errorCode: number): StatusError {
  return new StatusError(
    resetErrorToCode(errorCode),
    `The client reset the call (HTTP/2 error code ${errorCode})`,
  );
}

function rejectionHeaders(rejection: HeadRejection): HeaderList {
  if (rejection.kind === "http") return [[":status", rejection.httpStatus]];
  return [
    [":status", "200"],
    ["content-type", "application/grpc"],
    ["grpc-accept-encoding", ACCEPT_ENCODING],
    ...encodeStatus(rejection.error),
  ];
}
