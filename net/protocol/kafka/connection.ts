/**
 * The server side of one Kafka connection, without I/O. It decides when each
 * request starts, sends the responses in request order, and bounds the memory
 * of both. The meaning of the requests is left to a `RequestHandler`.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { MINUTE_MS } from "../../../core/time.ts";
import type {
  MemoryBudget,
  MemoryShare,
} from "../../transport/memory_budget.ts";
import type { OutputState, WireProtocol } from "../../transport/types.ts";
import { encodeFrame, FrameReader } from "./frame.ts";

/** The size of running requests and unsent responses at which no request starts. */
export const IN_FLIGHT_BYTES_MAX = 16 * 1024 * 1024;
/** The time without requests after which a connection is closed. */
export const IDLE_TIMEOUT_MS = 10 * MINUTE_MS;
/** Estimated memory of a request or response in addition to its bytes. */
const MESSAGE_OVERHEAD_BYTES = 4 * 1024;
/**
 * The input that is read while no request can start. Reading ahead detects a
 * client that disconnects while its request waits.
 */
const READ_AHEAD_BYTES = 64 * 1024;
/**
 * The size at which `takeOutput` stops adding chunks. The runtime copies and
 * encrypts what a socket is given, which multiplies the memory of a response
 * that the client does not read.
 */
export const WRITE_BYTES_TARGET = 256 * 1024;
/** How long a client has to read the last responses of a closing connection. */
const LINGER_MS = 1_000;

/** The chunks of a response, or undefined if the request has none. */
export type Response = readonly Uint8Array[] | undefined;

/** Serves the requests of one connection. */
export interface RequestHandler {
  /** Maximum size of the next request. */
  readonly requestBytesMax: number;
  /**
   * Reports whether a request is pipelined: it may start while earlier pipelined
   * requests run, and it completes even if the client disconnects.
   */
  isPipelined(message: Uint8Array): boolean;
  /**
   * Serves a request. If it throws, the connection closes after the earlier
   * responses. If it rejects, the connection closes immediately.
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
  /** The limit on the requests that all connections hold. */
  readonly budget: MemoryBudget;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
}

/** A request that has started, and whose response has not been queued. */
interface Exchange {
  readonly heldBytes: number;
  readonly isPipelined: boolean;
  isComplete: boolean;
  response: Response;
}

/** The state machine of one connection. */
export class ServerConnection implements WireProtocol, OutputState {
  readonly supportsPings = false;
  readonly #options: ConnectionOptions;
  readonly #share: MemoryShare;
  readonly #frames = new FrameReader();
  readonly #exchanges: Exchange[] = [];
  /** Aborts the requests that are not pipelined, when the socket closes. */
  readonly #disconnected = new AbortController();
  /** Aborts the pipelined requests, when this side gives up the connection. */
  readonly #abandoned = new AbortController();
  #output: Uint8Array[] = [];
  #outputBytes = 0;
  #outputOverheadBytes = 0;
  #exchangeBytes = 0;
  #lastActiveMs: number;
  #acceptsRequests = true;
  #isPaused = false;
  #isAdvancing = false;
  #cancelLinger: (() => void) | undefined;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.#share = options.budget.join(() => this.fail(memoryError()));
    this.#lastActiveMs = options.clock.monotonicMs();
  }

  get session(): OutputState {
    return this;
  }

  get queuedBytes(): number {
    return this.#outputBytes;
  }

  get isDone(): boolean {
    return !this.#acceptsRequests && this.#exchanges.length === 0;
  }

  receive(chunk: Uint8Array, nowMs: number): void {
    if (!this.#acceptsRequests) return;
    this.#lastActiveMs = nowMs;
    this.#frames.push(chunk);
    this.#advance();
    const isIncomplete = this.#exchanges.length === 0 &&
      this.#frames.bufferedBytes > 0;
    // Eviction frees nothing if the largest share consists of running requests.
    if (isIncomplete && this.#share.isExhausted) this.fail(memoryError());
  }

  takeOutput(): readonly Uint8Array[] {
    if (this.#output.length === 0) return [];
    let count = 0;
    let bytes = 0;
    while (count < this.#output.length && bytes < WRITE_BYTES_TARGET) {
      bytes += this.#output[count++]!.length;
    }
    const output = this.#output.splice(0, count);
    this.#outputBytes -= bytes;
    if (this.#output.length === 0) this.#outputOverheadBytes = 0;
    this.#lastActiveMs = this.#options.clock.monotonicMs();
    // The caller must write this output before any later one.
    if (this.#frames.bufferedBytes > 0) queueMicrotask(() => this.#advance());
    return output;
  }

  /** Closes the connection if it has been idle too long. Kafka has no pings. */
  ping(): void {
    const idleMs = this.#options.clock.monotonicMs() - this.#lastActiveMs;
    if (this.#exchanges.length > 0 || idleMs < IDLE_TIMEOUT_MS) return;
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
    this.#acceptsRequests = false;
    this.#frames.clear();
    this.#advance();
  }

  /** Reports an error, and closes the connection immediately. */
  fail(error: unknown): void {
    // Expected errors no longer matter once the client has left, but bugs do.
    if (!this.#disconnected.signal.aborted || !isProglogError(error)) {
      this.#options.handler.onError(error);
    }
    this.#abandon("The connection has failed");
  }

  /**
   * Handles the end of the socket. Pipelined requests that have arrived still
   * run, because a producer that wants no responses may disconnect at once.
   */
  close(reason: ProglogError): void {
    this.#cancelLinger?.();
    this.#output = [];
    this.#outputBytes = this.#outputOverheadBytes = 0;
    this.#disconnected.abort(
      new ProglogError("cancelled", reason.message, { cause: reason }),
    );
    this.#advance();
  }

  #abandon(message: string): void {
    const reason = new ProglogError("cancelled", message);
    this.#acceptsRequests = false;
    this.#frames.clear();
    this.#abandoned.abort(reason);
    this.#options.socket.destroy(reason);
    this.#updateShare();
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
    this.#updateShare();
    if (this.#disconnected.signal.aborted) return;
    this.#setPaused(
      isBlocked && this.#frames.bufferedBytes >= READ_AHEAD_BYTES,
    );
    if (this.isDone) this.#linger();
    if (this.isDone || this.#outputBytes > 0) this.#options.socket.wake();
  }

  /** Starts requests in order. Returns true if it stops for any reason but input. */
  #startRequests(): boolean {
    const { handler } = this.#options;
    while (this.#acceptsRequests) {
      this.#queueResponses();
      if (!this.#hasCapacity()) return true;
      const message = this.#frames.peek(handler.requestBytesMax);
      if (message === undefined) return false;
      const isPipelined = handler.isPipelined(message);
      if (!isPipelined && this.#exchanges.length > 0) return true;
      this.#frames.take(message);
      if (isPipelined || !this.#disconnected.signal.aborted) {
        this.#start(message, isPipelined ? "pipelined" : "exclusive");
      }
    }
    return false;
  }

  /** Reports whether a pipelined request could start now. */
  #hasCapacity(): boolean {
    const { handler, budget } = this.#options;
    const [oldest] = this.#exchanges;
    if (oldest !== undefined) {
      if (!oldest.isPipelined || budget.isUnderPressure) return false;
    }
    return this.#exchangeBytes + this.#outputBytes + this.#outputOverheadBytes <
      Math.min(IN_FLIGHT_BYTES_MAX, handler.requestBytesMax);
  }

  #start(message: Uint8Array, mode: "pipelined" | "exclusive"): void {
    const isPipelined = mode === "pipelined";
    const { signal } = isPipelined ? this.#abandoned : this.#disconnected;
    const result = this.#options.handler.handle(message, signal);
    const isComplete = !(result instanceof Promise);
    const exchange: Exchange = {
      heldBytes: message.length + MESSAGE_OVERHEAD_BYTES,
      isPipelined,
      isComplete,
      response: isComplete ? result : undefined,
    };
    this.#exchanges.push(exchange);
    this.#exchangeBytes += exchange.heldBytes;
    if (isComplete) return;
    result.then(
      (response) => this.#complete(exchange, response),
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
      const { heldBytes, response } = this.#exchanges.shift()!;
      this.#exchangeBytes -= heldBytes;
      if (response === undefined || this.#disconnected.signal.aborted) continue;
      this.#outputOverheadBytes += MESSAGE_OVERHEAD_BYTES;
      for (const chunk of encodeFrame(response)) {
        this.#output.push(chunk);
        this.#outputBytes += chunk.length;
      }
    }
  }

  /** Charges the requests to the budget, which may evict any connection. */
  #updateShare(): void {
    const share = this.#share;
    if (this.#disconnected.signal.aborted && this.#exchanges.length === 0) {
      share.leave();
      return;
    }
    const heldBytes = this.#frames.bufferedBytes + this.#exchangeBytes;
    share.add(heldBytes - share.heldBytes);
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#options.socket.pause();
    else this.#options.socket.resume();
  }

  #linger(): void {
    this.#cancelLinger ??= this.#options.scheduler.after(
      LINGER_MS,
      () => this.#abandon("The connection has ended"),
    );
  }
}

function memoryError(): ProglogError {
  return new ProglogError(
    "overloaded",
    "Cannot buffer the request: the memory for Kafka requests is exhausted",
  );
}
