/**
 * The retry rule for readers that run until they are stopped.
 *
 * 1. A reader must get its first response within the client's timeout, so that a wrong
 *    address fails.
 * 2. After that it reconnects for `reconnectTimeoutMs`, which may be Infinity.
 * 3. An error that waiting cannot resolve ends it: at once, or within the client's
 *    timeout if the agents now belong to another cluster.
 */
import { deferred } from "../../core/deferred.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { isRetriable } from "../rpc/outcomes.ts";
import { Retry, type RetryEnvironment } from "./retry.ts";
import type { ConnectionPool } from "./routing.ts";

/** The timeouts of a reader, and what cancels it. */
export interface ReconnectOptions extends RetryEnvironment {
  readonly pool: Pick<ConnectionPool, "isClosed">;
  /** The time limit for the first response. */
  readonly timeoutMs: number;
  /** The time limit for each later outage. */
  readonly reconnectTimeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** Paces the connection attempts of one reader, and decides when it gives up. */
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

  /** Whether the signal has aborted or `cancel` was called. */
  get isCancelled(): boolean {
    return this.#isCancelled || this.#options.signal?.aborted === true;
  }

  /** Ends the current wait and all later ones. */
  cancel(): void {
    this.#isCancelled = true;
    this.#interrupt?.();
  }

  /** Records a response, which ends the current outage. */
  succeeded(): void {
    if (this.#hasResponse) return this.#retry.succeeded();
    this.#hasResponse = true;
    const { timeoutMs, reconnectTimeoutMs } = this.#options;
    // Without a limit, attempts still time out, so that a silent agent is replaced.
    const periodMs = this.#isUnlimited ? timeoutMs : reconnectTimeoutMs;
    this.#retry = new Retry(this.#options, periodMs);
  }

  /** Waits for one step of an attempt. Throws on a timeout, and `cancelled`. */
  within<T>(work: Promise<T>): Promise<T> {
    return this.#retry.within(this.#unlessCancelled(work));
  }

  /** Waits before the next attempt, or until cancellation. Throws `failure` to give up. */
  async pause(failure: ProglogError): Promise<void> {
    if (this.#options.pool.isClosed) throw failure;
    try {
      await this.#unlessCancelled(this.#retry.pause(failure));
    } catch (error) {
      this.#retry.interrupt();
      if (this.isCancelled) return;
      if (this.#hasResponse && failure.code === "wrong_cluster") {
        throw clusterReplaced(failure);
      }
      if (!this.#isUnlimited || !isOutage(failure)) throw error;
      this.#retry.succeeded();
      await this.#sleep(Number(failure.details.retry_after_ms ?? 0));
    }
  }

  get #isUnlimited(): boolean {
    return this.#hasResponse && this.#options.reconnectTimeoutMs === Infinity;
  }

  async #sleep(delayMs: number): Promise<void> {
    const elapsed = deferred<void>();
    const cancel = this.#options.scheduler.after(delayMs, elapsed.resolve);
    try {
      await this.#unlessCancelled(elapsed.promise);
    } catch (error) {
      if (!isProglogError(error, "cancelled")) throw error;
    } finally {
      cancel();
    }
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

function clusterReplaced(cause: ProglogError): ProglogError {
  return new ProglogError(
    cause.code,
    `Cannot continue reading: the agent now belongs to another cluster, as after a restore. ${cause.message}`,
    { details: { ...cause.details, kind: "cluster_replaced" }, cause },
  );
}

/** Reports whether an error can end without any action on the client's side. */
function isOutage(error: ProglogError): boolean {
  return error.code === "deadline_exceeded" || isRetriable(error, "client");
}

/** Names the cause if `error` means that a reader's next records were deleted. */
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
