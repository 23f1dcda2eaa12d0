/**
 * How long-running operations wait for the end of an outage, as `isOutage` defines
 * it. Requests use `retryDuringOutage`. Streams use its `OutagePolicy` directly:
 *
 * 1. The first response must arrive within the client's timeout, so that a
 *    wrong address fails.
 * 2. After that, each outage may last `reconnectTimeoutMs`, which can be
 *    Infinity.
 * 3. Any other error ends the operation immediately. If the agents now
 *    belong to another cluster, it ends within the client's timeout.
 */
import { deferred } from "../../core/timing/deferred.ts";
import { ProglogError } from "../../core/errors.ts";
import { isOutage } from "../../core/outcomes.ts";
import { createClock, createScheduler } from "../os/clock.ts";
import { createRandom } from "../os/random.ts";
import {
  type RetryEnvironment,
  RetryState,
  type WaitListener,
} from "./retry.ts";

/**
 * The options of {@link retryDuringOutage}. The clock, the scheduler and the source
 * of randomness default to those of the system.
 */
export interface OutageOptions extends Partial<RetryEnvironment> {
  /** Stops the retries when aborted. An attempt in flight is still awaited. */
  readonly signal: AbortSignal;
  /** Called before each delay. */
  readonly onWait: WaitListener;
  /** The time limit for retries, from the first failure. Defaults to Infinity. */
  readonly reconnectTimeoutMs?: number | undefined;
}

/**
 * Calls `operation`, and retries it with backoff while it fails with an outage. The
 * operation must be safe to repeat after an unknown outcome.
 *
 * @throws {ProglogError} `cancelled` if the signal is aborted during an outage, with
 *   the last failure as its cause. The last failure itself if it is not an outage, or
 *   if the time limit has passed.
 */
export async function retryDuringOutage<T>(
  operation: () => Promise<T>,
  options: OutageOptions,
): Promise<T> {
  let policy: OutagePolicy | undefined;
  for (;;) {
    try {
      return await operation();
    } catch (error) {
      if (!(error instanceof ProglogError) || !isOutage(error)) throw error;
      policy ??= createRequestPolicy(options);
      await policy.backOff(error);
      if (!policy.isCancelled) continue;
      const message = `Stopped during an outage: ${error.message}`;
      throw new ProglogError("cancelled", message, { cause: error });
    }
  }
}

/** Returns the policy for requests that enforce their own deadlines. */
function createRequestPolicy(options: OutageOptions): OutagePolicy {
  const policy = new OutagePolicy({
    clock: options.clock ?? createClock(),
    scheduler: options.scheduler ?? createScheduler(),
    random: options.random ?? createRandom(),
    timeoutMs: Infinity,
    reconnectTimeoutMs: options.reconnectTimeoutMs ?? Infinity,
    signal: options.signal,
    onWait: options.onWait,
  });
  policy.recordSuccess();
  return policy;
}

/** The timeouts, the abort signal and the callbacks of an {@link OutagePolicy}. */
export interface OutagePolicyOptions extends RetryEnvironment {
  /** The time limit for the first response. */
  readonly timeoutMs: number;
  /** The time limit for each later outage. */
  readonly reconnectTimeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Called before each delay after the first response. */
  readonly onWait?: WaitListener | undefined;
}

/**
 * Applies backoff between the attempts of one operation, and decides
 * when to give up.
 */
export class OutagePolicy {
  readonly #options: OutagePolicyOptions;
  #retry: RetryState;
  #hasResponse = false;
  #isCancelled = false;
  #interrupt: (() => void) | undefined;

  constructor(options: OutagePolicyOptions) {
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
    const { timeoutMs, reconnectTimeoutMs, onWait } = this.#options;
    // Each attempt times out even without an overall limit, so that an
    // unresponsive agent is replaced.
    const outageTimeoutMs = this.#retriesIndefinitely
      ? timeoutMs
      : reconnectTimeoutMs;
    this.#retry = new RetryState(this.#options, outageTimeoutMs, onWait);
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
    if (this.isCancelled) return;
    const timeoutScope = this.#retriesIndefinitely ? "attempt" : "outage";
    try {
      await this.#raceWithCancellation(
        this.#hasResponse
          ? this.#retry.backOffDuringOutage(failure, timeoutScope)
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
