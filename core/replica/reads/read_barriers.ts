/**
 * Read barriers for consistent reads. A barrier waits until this node has
 * applied every write acknowledged before it was created. All barriers created
 * during one turn (iteration) of the replica's event loop share a Raft
 * ReadIndex request. The request is retried with a new context (request ID) if
 * it times out or the leader changes.
 */
import type { Clock, Random, Scheduler } from "../../env.ts";
import { ProglogError } from "../../errors.ts";
import type { Raft } from "../../raft/raft.ts";
import type { ReadState } from "../../raft/ready.ts";
import { notLeaderError } from "../errors.ts";
import type { ReadConsistency } from "../types.ts";

/** Maximum time that a barrier waits for confirmation from a leader. */
const READ_BARRIER_TIMEOUT_MS = 5_000;

/**
 * The multiplier that shifts a random 32-bit prefix into the high bits of a
 * context.
 */
const CONTEXT_PREFIX_MULTIPLIER = 2 ** 21;

/** A consistent read that is waiting for confirmation. */
interface Barrier {
  readonly freshness: ReadConsistency;
  readonly deadlineMs: number;
  readonly resolve: () => void;
  readonly reject: (reason: ProglogError) => void;
  isSettled: boolean;
}

/** A ReadIndex request in flight, and the barriers that share it. */
interface ReadIndexRequest {
  readonly barriers: readonly Barrier[];
  readonly sentAtMs: number;
}

/** The dependencies of `ReadBarriers`. */
export interface ReadBarriersOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** How long to wait for a response before retrying. */
  readonly retryMs: number;
  /**
   * The event loop. Waking it starts a turn, which submits the queued barriers.
   */
  readonly loop: { wake(): void };
}

/** The pending read barriers of a replica. */
export class ReadBarriers {
  #failedCount = 0;
  readonly #options: ReadBarriersOptions;
  /** The barriers that have not been submitted to Raft yet. */
  #queuedBarriers: Barrier[] = [];
  #requests = new Map<number, ReadIndexRequest>();
  /**
   * The next request context. Its high bits are random so that contexts do not
   * repeat after a restart.
   */
  #nextContext: number;
  #cancelTimer: (() => void) | undefined;
  #stopError: ProglogError | undefined;

  constructor(options: ReadBarriersOptions) {
    this.#options = options;
    this.#nextContext = options.random.nextU32() * CONTEXT_PREFIX_MULTIPLIER;
  }

  /** The number of barriers that have failed. */
  get failedCount(): number {
    return this.#failedCount;
  }

  /**
   * Resolves when local reads are up to date. Rejects with `unavailable` on
   * timeout and with `cancelled` if `signal` aborts. With "leader" freshness,
   * it rejects with `not_leader` if this node loses leadership.
   */
  wait(
    signal?: AbortSignal,
    freshness: ReadConsistency = "linearizable",
  ): Promise<void> {
    const { clock, loop } = this.#options;
    const deadlineMs = clock.monotonicMs() + READ_BARRIER_TIMEOUT_MS;
    if (this.#stopError !== undefined) return Promise.reject(this.#stopError);
    return new Promise((resolve, reject) => {
      const onAbort = () => {
        barrier.isSettled = true;
        reject(new ProglogError("cancelled", "The read was cancelled"));
      };
      const markSettled = () => {
        barrier.isSettled = true;
        signal?.removeEventListener("abort", onAbort);
      };
      const barrier: Barrier = {
        freshness,
        deadlineMs,
        isSettled: false,
        resolve: () => {
          markSettled();
          resolve();
        },
        reject: (reason) => {
          this.#failedCount += 1;
          markSettled();
          reject(reason);
        },
      };
      if (signal?.aborted) return onAbort();
      signal?.addEventListener("abort", onAbort, { once: true });
      this.#queuedBarriers.push(barrier);
      // The deadline must not depend on a turn, which may wait for disk space.
      this.#scheduleRetry();
      loop.wake();
    });
  }

  /** Whether a ReadIndex request is in flight. */
  get hasRequestInFlight(): boolean {
    return this.#requests.size > 0;
  }

  /**
   * Submits the queued barriers to Raft as one ReadIndex request. Must be
   * called from the event loop.
   */
  submit(raft: Pick<Raft, "readIndex">, nowMs: number): void {
    if (this.#queuedBarriers.length === 0) return;
    const barriers = this.#queuedBarriers.filter((barrier) =>
      !barrier.isSettled
    );
    this.#queuedBarriers = [];
    if (barriers.length === 0) return;
    const context = this.#nextContext++;
    const result = raft.readIndex(context, nowMs);
    if (result.ok) this.#requests.set(context, { barriers, sentAtMs: nowMs });
    else if (result.reason === "no_leader") this.#handleLeaderLoss(barriers);
    else this.#queuedBarriers.push(...barriers);
  }

  /**
   * Submits the linearizable barriers in flight again, because a former leader does not
   * respond. Must be called when a new leader is known.
   */
  resubmit(): void {
    const barriers = [...this.#requests.values()]
      .flatMap((request) => request.barriers)
      .filter(({ freshness }) => freshness === "linearizable");
    this.#queuedBarriers = [...new Set([...this.#queuedBarriers, ...barriers])];
    if (this.#queuedBarriers.length > 0) this.#options.loop.wake();
  }

  /** Completes the barriers of a ReadIndex request with its result. */
  complete(state: ReadState): void {
    const request = this.#requests.get(state.context);
    if (request === undefined) return;
    this.#requests.delete(state.context);
    if (state.ok) { for (const barrier of request.barriers) barrier.resolve(); }
    else this.#handleLeaderLoss(request.barriers);
  }

  /**
   * Requeues linearizable barriers for the next leader, and rejects those that
   * require this node to be the leader.
   */
  #handleLeaderLoss(barriers: readonly Barrier[]): void {
    for (const barrier of barriers) {
      if (barrier.isSettled) continue;
      if (barrier.freshness === "linearizable") {
        this.#queuedBarriers.push(barrier);
      } else barrier.reject(notLeaderError(undefined, "read"));
    }
  }

  /** Rejects all current and future barriers with `reason`. */
  stop(reason: ProglogError): void {
    this.#stopError ??= reason;
    this.#cancelTimer?.();
    this.rejectAll(reason);
  }

  /** Rejects all current barriers with `reason`. */
  rejectAll(reason: ProglogError): void {
    const submitted = [...this.#requests.values()].flatMap((request) =>
      request.barriers
    );
    for (const barrier of [...submitted, ...this.#queuedBarriers]) {
      if (!barrier.isSettled) barrier.reject(reason);
    }
    this.#requests.clear();
    this.#queuedBarriers = [];
  }

  /** Schedules a check for requests to retry and barriers that have expired. */
  #scheduleRetry(): void {
    const { scheduler, retryMs } = this.#options;
    this.#cancelTimer ??= scheduler.after(retryMs, () => {
      this.#cancelTimer = undefined;
      this.#retry();
    });
  }

  #retry(): void {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [context, { sentAtMs, barriers }] of this.#requests) {
      if (nowMs - sentAtMs < this.#options.retryMs) continue;
      this.#requests.delete(context);
      this.#queuedBarriers.push(...barriers);
    }
    for (const barrier of this.#queuedBarriers) {
      if (!barrier.isSettled && nowMs >= barrier.deadlineMs) {
        barrier.reject(timeoutError());
      }
    }
    this.#queuedBarriers = this.#queuedBarriers.filter((barrier) =>
      !barrier.isSettled
    );
    const hasQueued = this.#queuedBarriers.length > 0;
    if (hasQueued || this.#requests.size > 0) this.#scheduleRetry();
    if (hasQueued) this.#options.loop.wake();
  }
}

function timeoutError(): ProglogError {
  return new ProglogError(
    "unavailable",
    "Cannot confirm that the read is up to date: no leader responded",
  );
}
