/**
 * How long-running operations wait for the end of an outage, as `isOutage` defines
 * it. Requests use `retryDuringOutage`. Streams use its `OutagePolicy` directly:
 *
 * 1. The first response must arrive within the client's timeout, so that a wrong
 *    address fails. See `waitsAtStartup` for the exception.
 * 2. After that, each outage may last `reconnectTimeoutMs`, which can be
 *    Infinity.
 * 3. Any other error ends the operation immediately. If the agents now
 *    belong to another cluster, it ends within the client's timeout.
 */
import type { Clock } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { isOutage } from "../../core/outcomes.ts";
import { createClock, createScheduler } from "../os/clock.ts";
import { createRandom } from "../os/random.ts";
import {
  type RetryEnvironment,
  RetryState,
  type WaitListener,
} from "./retry.ts";

/** The duration from which an outage of a stream is reported. It exceeds an election. */
const WARNING_THRESHOLD_MS = 3_000;
/** The minimum time between two warnings with the same cause. */
const WARNING_INTERVAL_MS = 60_000;
/** The time without a failure after which an idle reader has recovered. */
const RECOVERY_MS = 2_000;

/** A callback that receives the warnings of a long-running operation. */
export type WarningListener = (warning: ProglogError) => void;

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
  /** Selects the outages to wait for. By default, all are. */
  readonly shouldRetry?: (error: ProglogError) => boolean;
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
      if (options.shouldRetry?.(error) === false) throw error;
      policy ??= createRequestPolicy(options);
      await policy.backOff(error);
      if (!policy.isCancelled) continue;
      const message = `Stopped during an outage: ${error.message}`;
      throw new ProglogError("cancelled", message, {
        details: { kind: "outage" },
        cause: error,
      });
    }
  }
}

/** Reports whether `error` means that the signal has ended {@link retryDuringOutage}. */
export function isStoppedDuringOutage(error: unknown): boolean {
  return error instanceof ProglogError && error.code === "cancelled" &&
    error.details["kind"] === "outage";
}

/**
 * Reports whether a periodic request may ignore an error, because the streams of the
 * same operation also meet it, and wait or fail according to their policy.
 */
export function isHandledByStreams(error: unknown): boolean {
  return isOutage(error) || isProglogError(error, "wrong_cluster");
}

/** Returns the warning that an operation is waiting for the end of an outage. */
export function outageWarning(cause: ProglogError): ProglogError {
  return new ProglogError(
    cause.code,
    `Waiting for the cluster: ${cause.message}`,
    {
      details: { kind: "outage" },
      cause,
    },
  );
}

/** Returns a listener that passes on one warning of each kind and code per minute. */
export function throttleWarnings(
  clock: Clock,
  listener: WarningListener | undefined,
): WarningListener {
  const mutedUntilMs = new Map<string, number>();
  return (warning) => {
    const { kind } = warning.details;
    // Each loss is an event of its own.
    if (kind === "deleted_records") return listener?.(warning);
    const key = `${kind} ${warning.code}`;
    const nowMs = clock.monotonicMs();
    if (nowMs < (mutedUntilMs.get(key) ?? -Infinity)) return;
    mutedUntilMs.set(key, nowMs + WARNING_INTERVAL_MS);
    listener?.(warning);
  };
}

/** The state that determines whether an operation waits for its first response. */
interface StartupOptions {
  readonly pool?: { readonly hasReachedCluster: boolean };
  /** Whether the caller has set no time limit for outages. */
  readonly mayWaitAtStartup?: boolean;
}

/**
 * Reports whether an operation waits for an outage that precedes its first response.
 * It does if it has no time limit, and the addresses are known to be valid.
 */
export function waitsAtStartup(
  failure: ProglogError,
  { pool, mayWaitAtStartup = false }: StartupOptions,
): boolean {
  return mayWaitAtStartup && isOutage(failure) &&
    (pool?.hasReachedCluster === true || failure.code === "overloaded");
}

/**
 * Returns the `shouldRetry` for the requests that start an operation now. With a time limit,
 * they wait that long if agents that have responded before now refuse connections.
 */
export function createStartupFilter(
  options: StartupOptions & {
    readonly clock: Clock;
    readonly timeoutMs: number;
  },
): (failure: ProglogError) => boolean {
  const { clock, timeoutMs } = options;
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  return (failure) => {
    const mayWaitAtStartup = options.mayWaitAtStartup ||
      (failure.code === "unavailable" && clock.monotonicMs() < deadlineMs);
    return waitsAtStartup(failure, { ...options, mayWaitAtStartup });
  };
}

/** Settles like `operation`, or resolves to undefined when the signal is aborted. */
export function abandonOnAbort<T>(
  operation: Promise<T>,
  signal: AbortSignal,
): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => resolve(undefined);
    if (signal.aborted) onAbort();
    signal.addEventListener("abort", onAbort, { once: true });
    operation.then(resolve, reject)
      .finally(() => signal.removeEventListener("abort", onAbort));
  });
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
export interface OutagePolicyOptions extends RetryEnvironment, StartupOptions {
  /** The time limit for the first response. */
  readonly timeoutMs: number;
  /** The time limit for each later outage. */
  readonly reconnectTimeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Called before each delay after the first response. */
  readonly onWait?: WaitListener | undefined;
  /** Called when an outage has lasted for three seconds, and then once a minute. */
  readonly onWarning?: WarningListener | undefined;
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
  #isClosing = false;
  /** The current outage, if there is one. */
  #outage:
    | { readonly startMs: number; readonly warn: WarningListener }
    | undefined;
  /** The time of the first empty response since the last failure. */
  #reconnectedMs: number | undefined;
  #interrupt: (() => void) | undefined;

  constructor(options: OutagePolicyOptions) {
    const mayWaitAtStartup = options.reconnectTimeoutMs === Infinity;
    this.#options = { mayWaitAtStartup, ...options };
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

  /** Interrupts the current wait, and limits further retries to the client's timeout. */
  beginShutdown(): void {
    this.#isClosing = true;
    this.#retry.interrupt();
  }

  /** Returns the error to report for `failure`. See `RetryState.errorToReport`. */
  errorToReport(failure: ProglogError): ProglogError {
    return this.#retry.errorToReport(failure);
  }

  /**
   * Records a response without records, which ends the outage only if no failure follows
   * soon. An agent without a leader accepts a reader, and rejects it once it waits.
   */
  recordEmptyResponse(): void {
    if (this.#outage === undefined) this.recordSuccess();
    else this.#reconnectedMs ??= this.#options.clock.monotonicMs();
  }

  /** Records a response, which ends the current outage. */
  recordSuccess(): void {
    this.#outage = undefined;
    if (this.#hasResponse) return this.#retry.recordSuccess();
    this.#hasResponse = true;
    const { timeoutMs, reconnectTimeoutMs } = this.#options;
    // Each attempt times out even without an overall limit, so that an
    // unresponsive agent is replaced.
    const outageTimeoutMs = this.#retriesIndefinitely
      ? timeoutMs
      : reconnectTimeoutMs;
    this.#retry = new RetryState(
      this.#options,
      outageTimeoutMs,
      (error, delayMs) => this.#reportWait(error, delayMs),
    );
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
    const recoveredMs = (this.#reconnectedMs ?? Infinity) + RECOVERY_MS;
    if (this.#options.clock.monotonicMs() >= recoveredMs) this.recordSuccess();
    this.#reconnectedMs = undefined;
    if (!this.#hasResponse && waitsAtStartup(failure, this.#options)) {
      this.recordSuccess();
    }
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

  #reportWait(failure: ProglogError, delayMs: number): void {
    const { clock, onWait, onWarning } = this.#options;
    onWait?.(failure, delayMs);
    const nowMs = clock.monotonicMs();
    const { startMs, warn } = this.#outage ??= {
      startMs: nowMs,
      warn: throttleWarnings(clock, onWarning),
    };
    if (nowMs + delayMs - startMs >= WARNING_THRESHOLD_MS) {
      warn(outageWarning(failure));
    }
  }

  get #retriesIndefinitely(): boolean {
    return this.#hasResponse && !this.#isClosing &&
      this.#options.reconnectTimeoutMs === Infinity;
  }

  async #raceWithCancellation<T>(operation: Promise<T>): Promise<T> {
    const { signal } = this.#options;
    const cancelled = Promise.withResolvers<never>();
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
