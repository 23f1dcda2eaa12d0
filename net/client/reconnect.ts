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
import { deferred } from "../../core/deferred.ts";
import { ProglogError } from "../../core/errors.ts";
import { Retry, type RetryEnvironment } from "./retry.ts";

/** The timeouts and the abort signal of a reader. */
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
export class Reconnect {
  readonly #options: ReconnectOptions;
  #retry: Retry;
  #hasResponse = false;
  #isCancelled = false;
  #interrupt: (() => void) | undefined;

  constructor(options: ReconnectOptions) {
    this.#options = options;
    this.#retry = new Retry(options, options.timeoutMs);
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
  succeeded(): void {
    if (this.#hasResponse) return this.#retry.succeeded();
    this.#hasResponse = true;
    const { timeoutMs, reconnectTimeoutMs } = this.#options;
    // Each attempt times out even without an overall limit, so that an
    // unresponsive agent is replaced.
    const periodMs = this.#isUnlimited ? timeoutMs : reconnectTimeoutMs;
    this.#retry = new Retry(this.#options, periodMs);
  }

  /**
   * Waits for `work`. Throws if the deadline passes, or `cancelled` if the
   * reader is cancelled.
   */
  within<T>(work: Promise<T>): Promise<T> {
    return this.#retry.within(this.#unlessCancelled(work));
  }

  /**
   * Waits before the next attempt, or until the reader is cancelled. Throws
   * `failure` if there will be no further attempt.
   */
  async pause(failure: ProglogError): Promise<void> {
    if (failure.details["kind"] === "client_closed") throw failure;
    try {
      await this.#unlessCancelled(
        this.#isUnlimited
          ? this.#retry.pauseWithoutDeadline(failure)
          : this.#retry.pause(failure),
      );
    } catch (error) {
      this.#retry.interrupt();
      if (!this.isCancelled) throw error;
    }
  }

  get #isUnlimited(): boolean {
    return this.#hasResponse && this.#options.reconnectTimeoutMs === Infinity;
  }

  async #unlessCancelled<T>(work: Promise<T>): Promise<T> {
    const { signal } = this.#options;
    const cancelled = deferred<never>();
    const interrupt = (): void =>
      cancelled.reject(new ProglogError("cancelled", "The reader was stopped"));
    this.#interrupt = interrupt;
    signal?.addEventListener("abort", interrupt);
    if (this.isCancelled) interrupt();
    try {
      return await Promise.race([cancelled.promise, work]);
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
export function explainLoss(error: ProglogError, log: string): ProglogError {
  const { code, details } = error;
  const count = Number(details["lowest_offset"]) - Number(details["offset"]);
  if (code !== "offset_out_of_range" || !(count > 0)) return error;
  const records = count === 1 ? "record" : "records";
  return new ProglogError(
    code,
    `Cannot continue reading log "${
      log || "default"
    }": trim or retention deleted ${count} unread ${records}; ${error.message}`,
    { details, cause: error },
  );
}
