/**
 * The server side of one Kafka connection, without I/O. It decides when each
 * request starts, sends the responses in request order, and bounds the memory
 * of both. The meaning of the requests is left to a `RequestHandler`.
 *
 * A request that exceeds a quota or lacks memory is delayed, never rejected: the
 * connection stops reading until the request can be admitted.
 *
 * Only consecutive Produce requests run concurrently. They share a sync, and every other
 * request sees the effects of earlier ones.
 */
import { releaseBytes } from "../../../core/bytes/releasable_bytes.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { MINUTE_MS } from "../../../core/timing/time.ts";
import type { OutputState, WireProtocol } from "../../transport/types.ts";
import { encodeFrame, FrameReader, type PartialMessage } from "./frame.ts";
import { OutputQueue } from "./output_queue.ts";
import type { RequestMemory, Reservation } from "./request_memory.ts";

/** The size of running requests and unsent responses at which no request starts. */
export const IN_FLIGHT_BYTES_MAX = 16 * 1024 * 1024;
/**
 * The size of unsent responses at which no exclusive request starts. Its response
 * may be large, and would only wait for a client that does not read.
 */
const UNSENT_BYTES_MAX = 8 * 1024;
/** The time without requests after which a connection is closed. */
export const IDLE_TIMEOUT_MS = 10 * MINUTE_MS;
/** Estimated memory of a request or response in addition to its bytes. */
const MESSAGE_OVERHEAD_BYTES = 4 * 1024;
/**
 * The input that is read while no request can start. Reading ahead detects a
 * client that disconnects while its request waits. A larger request counts as
 * large, and needs a reservation before the rest of it is read.
 */
export const READ_AHEAD_BYTES = 64 * 1024;
/** The interval at which a connection with a large request must make progress. */
export const PROGRESS_INTERVAL_MS = 5_000;
/** The time within which a large request must arrive while others wait for memory. */
const RECEIVE_TIMEOUT_MS = MINUTE_MS;
/** The interval at which a long throttle delay is checked, since a quota may change. */
const THROTTLE_CHECK_INTERVAL_MS = 1_000;
/** The throttle delay above which the requests of a closed socket are dropped. */
const DISCONNECTED_DELAY_MAX_MS = 10 * MINUTE_MS;
/** How long a client has to read the last responses of a closing connection. */
const LINGER_MS = 1_000;
/** The time after a pause during which input is assumed to have waited in the socket. */
const RESUME_DELAY_MAX_MS = 50;

/** The chunks of a response, or undefined if the request has none. */
export type Response = readonly Uint8Array[] | undefined;

/** The delay that a quota imposes on a request. It may grow or end early. */
export interface Throttle {
  getRemainingMs(): number;
}

/** Serves the requests of one connection. */
export interface RequestHandler {
  /** The subject of the client. Subjects that wait for memory take turns. */
  readonly subject: string;
  /** Maximum size of the next request. */
  readonly requestBytesMax: number;
  /**
   * Reports whether a request is pipelined: it may start while earlier pipelined
   * requests run, and it completes even if the client disconnects. `message` may
   * be only the start of the request.
   */
  isPipelined(message: Uint8Array): boolean;
  /**
   * Resolves when the running requests have been charged in full, which requires
   * their decompression. Returns undefined if the next request need not wait.
   */
  waitForCharges(): Promise<void> | undefined;
  /** Charges a request to the client's quota, and returns its delay, if any. */
  throttle(message: PartialMessage): Throttle | undefined;
  /**
   * Serves a request. If it throws, the connection closes after the earlier
   * responses. If it rejects, the connection closes immediately. The memory of a
   * pipelined request is released when the result resolves.
   */
  handle(
    message: Uint8Array,
    signal: AbortSignal,
  ): Response | Promise<Response>;
  /** Reports the error because of which the connection closes. */
  onError(error: unknown): void;
}

/** The controls of the socket under a connection. */
export interface SocketControl {
  /** Signals that there is output. */
  wake(): void;
  pause(): void;
  resume(): void;
  /** Closes the socket immediately, and calls `close` of the connection. */
  destroy(reason: ProglogError): void;
}

/** The dependencies of a `ServerConnection`. */
export interface ConnectionOptions {
  readonly handler: RequestHandler;
  readonly socket: SocketControl;
  /** The size above which a chunk of a response is split. The default suits TLS. */
  readonly writeBytesMax?: number | undefined;
  /** The memory for the requests of all connections, by the size of a request. */
  readonly memory: Readonly<Record<"large" | "small", RequestMemory>>;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
}

/** Whether a request may overlap with others of its connection. */
type Mode = "pipelined" | "exclusive";

/** A request that has started, and whose response has not been queued. */
interface Exchange {
  readonly heldBytes: number;
  readonly reservation: Reservation;
  readonly isPipelined: boolean;
  isComplete: boolean;
  response: Response;
}

/** The state machine of one connection. */
export class ServerConnection implements WireProtocol, OutputState {
  readonly supportsPings = false;
  readonly borrowsInput = true;
  readonly #options: ConnectionOptions;
  readonly #frames = new FrameReader();
  readonly #exchanges: Exchange[] = [];
  /** Aborts the requests that are not pipelined, when the socket closes. */
  readonly #disconnected = new AbortController();
  /** Aborts the pipelined requests, when this side gives up the connection. */
  readonly #abandoned = new AbortController();
  readonly #output: OutputQueue;
  #outputOverheadBytes = 0;
  #exchangeBytes = 0;
  #lastActiveMs: number;
  #inputSinceMs = -Infinity;
  #resumedAtMs = -Infinity;
  #acceptsRequests = true;
  #isPaused = false;
  #isAdvancing = false;
  #cancelLinger: (() => void) | undefined;
  /** Whether the next request has been charged, or waits for earlier charges. */
  #chargeState: "uncharged" | "waiting" | "charged" = "uncharged";
  /** The delay of the next request, if it has been charged and has one. */
  #throttle: Throttle | undefined;
  /** Cancels the throttle delay. Undefined unless a request is throttled. */
  #cancelThrottle: (() => void) | undefined;
  /** The memory of the next request, once it has been requested. */
  #reservation: Reservation | undefined;
  /** The memory of the input that remains after the socket has closed. */
  #leftover: Reservation | undefined;
  /** The bytes that must arrive before the next check of the progress. */
  #dueBytes = 0;
  #cancelProgressCheck: (() => void) | undefined;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.#output = new OutputQueue(options.writeBytesMax);
    this.#lastActiveMs = options.clock.monotonicMs();
  }

  get session(): OutputState {
    return this;
  }

  get queuedBytes(): number {
    return this.#output.sizeBytes;
  }

  get isDone(): boolean {
    return !this.#acceptsRequests && this.#exchanges.length === 0;
  }

  /** Whether the socket has closed. */
  get isDisconnected(): boolean {
    return this.#disconnected.signal.aborted;
  }

  /** Whether bytes have arrived of a request that has not started. */
  get hasBufferedInput(): boolean {
    return this.#frames.bufferedBytes > 0;
  }

  /** The time at which input last arrived while no earlier input was waiting. */
  get inputSinceMs(): number {
    return this.#inputSinceMs;
  }

  receive(chunk: Uint8Array, nowMs: number): void {
    if (!this.#acceptsRequests) return;
    this.#lastActiveMs = nowMs;
    const hasBacklog = this.hasBufferedInput ||
      nowMs < this.#resumedAtMs + RESUME_DELAY_MAX_MS;
    if (!hasBacklog) this.#inputSinceMs = nowMs;
    this.#frames.push(chunk);
    this.#dueBytes -= chunk.length;
    this.#advance();
    this.#frames.retain();
  }

  getReadBuffer(): Uint8Array | undefined {
    return this.#frames.getReadBuffer();
  }

  takeOutput(): readonly Uint8Array[] {
    if (this.#output.sizeBytes === 0) return [];
    const output = this.#output.take();
    if (this.#output.sizeBytes === 0) this.#outputOverheadBytes = 0;
    this.#lastActiveMs = this.#options.clock.monotonicMs();
    // The caller must write this output before any later one.
    if (this.#frames.bufferedBytes > 0) queueMicrotask(() => this.#advance());
    return output;
  }

  markWritten(bytes: Uint8Array): void {
    this.#output.markWritten(bytes);
  }

  /** Closes the connection if it has been idle too long. Kafka has no pings. */
  ping(): void {
    const idleMs = this.#options.clock.monotonicMs() - this.#lastActiveMs;
    const isWaiting = this.#exchanges.length > 0 ||
      this.#cancelThrottle !== undefined ||
      this.#reservation?.isGranted === false;
    if (isWaiting || idleMs < IDLE_TIMEOUT_MS) return;
    this.#abandon("The connection was idle");
  }

  /**
   * Closes the connection once the pipelined requests have responded. Any other
   * request may wait for minutes, so it is aborted, and the client retries it.
   */
  drain(): void {
    if (this.#exchanges[0]?.isPipelined) this.finish();
    else this.#abandon("The server is shutting down");
  }

  /** Starts no more requests, and closes the connection after their responses. */
  finish(): void {
    this.#discardInput();
    this.#advance();
  }

  /** Reports an error, and closes the connection immediately. */
  fail(error: unknown): void {
    // Expected errors no longer matter once the client has left, but bugs do.
    if (!this.isDisconnected || !isProglogError(error)) {
      this.#options.handler.onError(error);
    }
    this.#abandon("The connection has failed");
  }

  /**
   * Handles the end of the socket. Pipelined requests that have arrived still
   * run, because a producer that wants no responses may disconnect at once. No
   * limit counts closed sockets, so their requests are dropped if memory is
   * exhausted.
   */
  close(reason: ProglogError): void {
    this.#cancelLinger?.();
    this.#cancelProgressCheck?.();
    this.#cancelAdmission();
    const { small } = this.#options.memory;
    const { bufferedBytes } = this.#frames;
    if (small.isExhausted && bufferedBytes > 0) {
      this.#options.handler.onError(droppedError("memory is exhausted"));
      this.#discardInput();
    } else this.#leftover = small.take(bufferedBytes);
    this.#output.clear();
    this.#outputOverheadBytes = 0;
    this.#disconnected.abort(
      new ProglogError("cancelled", reason.message, { cause: reason }),
    );
    this.#advance();
  }

  #abandon(message: string): void {
    const reason = new ProglogError("cancelled", message);
    this.#discardInput();
    this.#abandoned.abort(reason);
    this.#options.socket.destroy(reason);
  }

  /** Drops the requests that have not started, and all later input. */
  #discardInput(): void {
    this.#acceptsRequests = false;
    this.#frames.clear();
    this.#cancelAdmission();
    this.#leftover?.release();
  }

  /** Ends the throttle delay of the next request, and releases its memory. */
  #cancelAdmission(): void {
    this.#cancelThrottle?.();
    this.#reservation?.release();
    this.#cancelThrottle = this.#reservation = undefined;
  }

  /** Starts the requests that may start, and queues the responses that are next. */
  #advance(): void {
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    let isBlocked = false;
    try {
      isBlocked = this.#startRequests();
    } catch (error) {
      this.#options.handler.onError(error);
      this.finish();
    }
    this.#queueResponses();
    this.#isAdvancing = false;
    if (this.isDisconnected) {
      if (!isBlocked) this.#discardInput();
      return;
    }
    this.#setPaused(
      isBlocked && this.#frames.bufferedBytes >= READ_AHEAD_BYTES,
    );
    if (this.isDone) this.#linger();
    if (this.isDone || this.#output.sizeBytes > 0) this.#options.socket.wake();
  }

  /** Starts requests in order. Returns true if it stops for any reason but input. */
  #startRequests(): boolean {
    const { handler } = this.#options;
    while (this.#acceptsRequests) {
      this.#queueResponses();
      const message = this.#frames.peekPartial(handler.requestBytesMax);
      if (message === undefined) return false;
      const { received, sizeBytes } = message;
      const isComplete = received.length === sizeBytes;
      const needsInput = received.length < READ_AHEAD_BYTES ||
        this.isDisconnected;
      if (!isComplete && needsInput) return false;
      const mode = handler.isPipelined(received) ? "pipelined" : "exclusive";
      const reservation = this.#reservation ??= this.#admit(message, mode);
      if (!reservation?.isGranted) return true;
      if (!isComplete) {
        this.#frames.preallocate(message);
        return false;
      }
      const request = this.#frames.take(received);
      if (mode === "pipelined" || !this.isDisconnected) {
        this.#start(request, mode, reservation);
      } else reservation.release();
      // If the handler throws, `finish` releases the reservation.
      this.#reservation = this.#throttle = undefined;
      this.#chargeState = "uncharged";
    }
    return false;
  }

  /**
   * Requests the memory of the next request. Returns undefined if the request must
   * first wait for earlier ones, or for its quota.
   */
  #admit(message: PartialMessage, mode: Mode): Reservation | undefined {
    const { sizeBytes } = message;
    const { large, small } = this.#options.memory;
    const memory = sizeBytes > READ_AHEAD_BYTES ? large : small;
    if (!this.#hasCapacity(mode, memory)) return undefined;
    const willRun = mode === "pipelined" || !this.isDisconnected;
    if (willRun && (!this.#charge(message) || this.#waitForQuota())) {
      return undefined;
    }
    // A connection has only one exclusive request, which may run for minutes.
    if (mode === "exclusive" && memory === small) return small.take(0);
    const heldBytes = sizeBytes + MESSAGE_OVERHEAD_BYTES;
    if (this.isDisconnected) return memory.take(heldBytes);
    this.#dueBytes = 0;
    if (memory === large) this.#scheduleProgressCheck();
    return memory.reserve(heldBytes, {
      subject: this.#options.handler.subject,
      onGranted: () => {
        this.#dueBytes = 0;
        this.#advance();
      },
    });
  }

  /** Reports whether the earlier requests and responses allow another request. */
  #hasCapacity(mode: Mode, memory: RequestMemory): boolean {
    if (mode === "exclusive" && this.#output.sizeBytes >= UNSENT_BYTES_MAX) {
      return false;
    }
    const [oldest] = this.#exchanges;
    if (oldest !== undefined) {
      const arePipelined = oldest.isPipelined && mode === "pipelined";
      if (!arePipelined || memory.isUnderPressure) return false;
    }
    return this.#exchangeBytes + this.#output.sizeBytes +
        this.#outputOverheadBytes <
      Math.min(IN_FLIGHT_BYTES_MAX, this.#options.handler.requestBytesMax);
  }

  /** Charges the next request once. Returns false while earlier charges are pending. */
  #charge(message: PartialMessage): boolean {
    if (this.#chargeState !== "uncharged") {
      return this.#chargeState === "charged";
    }
    const { handler } = this.#options;
    const pending = handler.waitForCharges();
    if (pending === undefined) {
      this.#throttle = handler.throttle(message);
      this.#chargeState = "charged";
      return true;
    }
    this.#chargeState = "waiting";
    pending.then(() => {
      this.#chargeState = "uncharged";
      this.#advance();
    }, (error) => this.fail(error));
    return false;
  }

  /** Reports whether the next request is throttled, and if so schedules its next check. */
  #waitForQuota(): boolean {
    if (this.#cancelThrottle !== undefined) return true;
    const remainingMs = this.#throttle?.getRemainingMs() ?? 0;
    if (remainingMs === 0) return false;
    if (this.isDisconnected) {
      // Waiting would only hold memory. The charge delays the client's next requests.
      if (remainingMs <= DISCONNECTED_DELAY_MAX_MS) return false;
      throw droppedError("it is far above its quota");
    }
    const { clock, scheduler } = this.#options;
    const delayMs = Math.min(remainingMs, THROTTLE_CHECK_INTERVAL_MS);
    this.#cancelThrottle = scheduler.after(delayMs, () => {
      this.#cancelThrottle = undefined;
      this.#lastActiveMs = clock.monotonicMs();
      this.#advance();
    });
    return true;
  }

  #scheduleProgressCheck(): void {
    this.#cancelProgressCheck ??= this.#options.scheduler.after(
      PROGRESS_INTERVAL_MS,
      () => this.#checkProgress(),
    );
  }

  /**
   * Closes the connection if it keeps others waiting for memory: its request
   * arrives too slowly, or is exclusive and still runs. Pipelined requests that
   * run wait only for the disk.
   */
  #checkProgress(): void {
    this.#cancelProgressCheck = undefined;
    const [oldest] = this.#exchanges;
    const reservation = this.#reservation ?? oldest?.reservation;
    if (reservation === undefined || reservation.bytes === 0) return;
    const isStalled = reservation.isGranted && !oldest?.isPipelined &&
      this.#dueBytes > 0;
    if (isStalled && this.#options.memory.large.hasWaiters) {
      return this.fail(stalledError());
    }
    this.#scheduleProgressCheck();
    this.#dueBytes = reservation.bytes * PROGRESS_INTERVAL_MS /
      RECEIVE_TIMEOUT_MS;
  }

  #start(message: Uint8Array, mode: Mode, reservation: Reservation): void {
    const isPipelined = mode === "pipelined";
    const { signal } = isPipelined ? this.#abandoned : this.#disconnected;
    const result = this.#options.handler.handle(message, signal);
    const isComplete = !(result instanceof Promise);
    const exchange: Exchange = {
      heldBytes: message.length + MESSAGE_OVERHEAD_BYTES,
      reservation,
      isPipelined,
      isComplete,
      response: isComplete ? result : undefined,
    };
    this.#exchanges.push(exchange);
    this.#exchangeBytes += exchange.heldBytes;
    if (isComplete) return;
    result.then(
      (response) => {
        if (isPipelined) releaseBytes(message);
        this.#complete(exchange, response);
      },
      (error) => {
        const isCancelled = signal.aborted && isProglogError(error);
        if (!isCancelled) this.fail(error);
        this.#complete(exchange, undefined);
      },
    );
  }

  #complete(exchange: Exchange, response: Response): void {
    exchange.isComplete = true;
    exchange.response = response;
    if (exchange === this.#exchanges[0]) this.#advance();
  }

  #queueResponses(): void {
    while (this.#exchanges[0]?.isComplete) {
      const { heldBytes, reservation, response } = this.#exchanges.shift()!;
      this.#exchangeBytes -= heldBytes;
      reservation.release();
      if (response === undefined || this.isDisconnected) continue;
      this.#outputOverheadBytes += MESSAGE_OVERHEAD_BYTES;
      for (const chunk of encodeFrame(response)) this.#output.push(chunk);
    }
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) return this.#options.socket.pause();
    this.#resumedAtMs = this.#options.clock.monotonicMs();
    this.#options.socket.resume();
  }

  #linger(): void {
    this.#cancelLinger ??= this.#options.scheduler.after(
      LINGER_MS,
      () => this.#abandon("The connection has ended"),
    );
  }
}

function droppedError(reason: string): ProglogError {
  return new ProglogError(
    "overloaded",
    `Cannot serve the last requests of a disconnected client: ${reason}`,
  );
}

function stalledError(): ProglogError {
  return new ProglogError(
    "overloaded",
    "Cannot wait for a large request any longer: other requests need its memory",
  );
}
