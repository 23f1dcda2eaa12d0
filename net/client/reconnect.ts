/**
 * The reconnect policy of consumers and subscriptions.
 *
 * 1. The first response must arrive within the client's timeout, so that a
 *    wrong address fails.
 * 2. After that, each outage may last `reconnectTimeoutMs`, which can be
 *    Infinity.
 * 3. A non-retryable error ends the reader immediately. If the agents now
 *    belong to another cluster, it ends within the client's timeout.
 */
import { deferred } from "../../core/timing/deferred.ts";
import { ProglogError } from "../../core/errors.ts";
import { type RetryEnvironment, RetryState } from "./retry.ts";

/**
 * The timeouts and the abort signal of a reader (a consumer or a subscription).
 */
export interface ReconnectOptions extends RetryEnvironment {
  /** The time limit for the first response. */
  readonly timeoutMs: number;
  /** The time limit for each later outage. */
  readonly reconnectTimeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Applies backoff between the connection attempts of one reader, and decides
 * when to give up.
 */
export class ReconnectPolicy {
  readonly #options: ReconnectOptions;
  #retry: RetryState;
  #hasResponse = false;
  #isCancelled = false;
  #interrupt: (() => void) | undefined;

  constructor(options: ReconnectOptions) {
    this.#options = options;
    this.#retry = new RetryState(options, options.timeoutMs);
  }

  /** Whether the signal was aborted or `cancel` was called. */
  get isCancelled(): boolean {
    return this.#isCancelled || this.#options.signal?.aborted === true;
  }

  /**
   * Interrupts the current wait, and makes all later waits return immediately.
   */
  cancel(): void {
    this.#isCancelled = true;
    this.#interrupt?.();
  }

  /** Records a response, which ends the current outage. */
  recordSuccess(): void {
    if (this.#hasResponse) return this.#retry.recordSuccess();
    this.#hasResponse = true;
    const { timeoutMs, reconnectTimeoutMs } = this.#options;
    // Each attempt times out even without an overall limit, so that an
    // unresponsive agent is replaced.
    const outageTimeoutMs = this.#retriesIndefinitely
      ? timeoutMs
      : reconnectTimeoutMs;
    this.#retry = new RetryState(this.#options, outageTimeoutMs);
  }

  /**
   * Waits for `operation`. Throws if the deadline passes, and throws
   * `cancelled` if the reader is cancelled.
   */
  withDeadline<T>(operation: Promise<T>): Promise<T> {
    return this.#retry.withDeadline(this.#raceWithCancellation(operation));
  }

  /**
   * Waits before the next attempt, or until the reader is cancelled. Throws
   * `failure` if there will be no further attempt.
   */
  async backOff(failure: ProglogError): Promise<void> {
    if (failure.details["kind"] === "client_closed") throw failure;
    try {
      await this.#raceWithCancellation(
        this.#retriesIndefinitely
          ? this.#retry.backOffWithoutDeadline(failure)
          : this.#retry.backOff(failure),
      );
    } catch (error) {
      this.#retry.interrupt();
      if (!this.isCancelled) throw error;
    }
  }

  get #retriesIndefinitely(): boolean {
    return this.#hasResponse && this.#options.reconnectTimeoutMs === Infinity;
  }

  async #raceWithCancellation<T>(operation: Promise<T>): Promise<T> {
    const { signal } = this.#options;
    const cancelled = deferred<never>();
    const interrupt = (): void =>
      cancelled.reject(new ProglogError("cancelled", "The reader was stopped"));
    this.#interrupt = interrupt;
    signal?.addEventListener("abort", interrupt);
    if (this.isCancelled) interrupt();
    try {
      return await Promise.race([cancelled.promise, operation]);
    } finally {
      this.#interrupt = undefined;
      signal?.removeEventListener("abort", interrupt);
    }
  }
}

/**
 * Returns a more descriptive error if `error` means that unread records were
 * deleted. Otherwise it returns `error` unchanged.
 */
export function explainDeletedRecords(
  error: ProglogError,
  log: string,
): ProglogError {
  const { code, details } = error;
  const deletedCount = Number(details["lowest_offset"]) -
    Number(details["offset"]);
  if (code !== "offset_out_of_range" || !(deletedCount > 0)) return error;
  const noun = deletedCount === 1 ? "record" : "records";
  return new ProglogError(
    code,
    `Cannot continue reading log "${
      log || "default"
    }": trim or retention deleted ${deletedCount} unread ${noun}; ${error.message}`,
    { details, cause: error },
  );
}
