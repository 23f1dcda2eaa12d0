/**
 * Protects the jobs that workers received from an earlier leader. Assignments are not
 * replicated, but a bound on their offsets is, so only the jobs below it need to wait.
 *
 * Rules:
 * 1. A job is _inherited_ if an earlier leader may have assigned it: it had returned from
 *    the store, or it was in the log and below that leader's bound.
 * 2. An inherited job starts only when every registered worker has reconnected, or its
 *    lease has expired. Other jobs start at once.
 * 3. A job of the main line starts only below a committed bound.
 *    The leader raises it ahead of need, by about a second of work.
 */
import type { JobStatus } from "../../../../core/cluster/queues/job_dispatcher.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import type { Clock } from "../../../../core/env.ts";

/** The limits on the number of offsets by which the bound leads the assignments. */
const WINDOW_MIN = 8;
const WINDOW_MAX = 65_536;
/** The time between reservations for which the window is adjusted. */
const RESERVATION_INTERVAL_MS = 1_000;

/** The start of the name under which a leader registers the members of a share group. */
export const PROXY_PREFIX = ":members/";

/** The moment from which no earlier leader can have assigned a job or renewed a lease. */
export interface TakeoverPoint {
  /** The time on the monotonic clock. */
  readonly timeMs: number;
  /** The end of the queue's log at that time. */
  readonly endOffset: number;
}

/** The dependencies of a `Takeover`. */
export interface TakeoverOptions {
  readonly state: QueueState;
  readonly clock: Clock;
  readonly point: TakeoverPoint;
  /** Reports whether a worker is registered with this leader. */
  readonly hasWorker: (name: string) => boolean;
  /** Returns the number of jobs that the workers can run at a time. */
  readonly getCapacity: () => number;
  /** Starts to commit a higher bound. */
  readonly commitBound: (endOffset: number) => void;
  /** Called for each worker whose lease has expired before it reconnected. */
  readonly onExpired: (name: string) => void;
}

/** The part of a queue's history that precedes this leader. */
export class Takeover {
  /** The offset below which the jobs of the main line are inherited. */
  readonly inheritedEnd: number;
  /** The offset below which an earlier leader may have started jobs, even if their workers are gone. */
  readonly #startedEnd: number;
  /** The jobs that had returned from the store, until this leader assigns them. */
  readonly #returned: Set<number>;
  readonly #options: TakeoverOptions;
  /** The workers of earlier leaders that have not reconnected, with their leases. */
  readonly #absent: Map<string, number>;
  /** The offset after that of every job that may have been assigned. */
  #assignedEnd: number;
  /** The highest bound that is committed or in flight, if there is one. */
  #requestedEnd: number | undefined;
  /** The first bound that this leader has requested. */
  #firstBound = 0;
  #window = WINDOW_MIN;
  #requestedAtMs = -Infinity;

  constructor(options: TakeoverOptions) {
    const { state: { workers, store }, point } = options;
    this.#options = options;
    this.#absent = new Map(workers);
    this.inheritedEnd = workers.size === 0
      ? 0
      : Math.min(findAssignedEnd(options.state), point.endOffset);
    this.#startedEnd = Math.max(
      this.inheritedEnd,
      Math.min(store.assignedEnd ?? 0, point.endOffset),
    );
    this.#returned = new Set(store.returned.keys());
    this.#assignedEnd = this.inheritedEnd;
    this.#requestedEnd = store.assignedEnd;
  }

  /** Whether no worker was absent at the last call of `poll`. */
  get isOver(): boolean {
    return this.#absent.size === 0;
  }

  /** Whether a worker has neither reconnected nor been expired by `poll`. */
  get hasAbsentWorkers(): boolean {
    return this.#absent.keys().some((name) => !this.#options.hasWorker(name));
  }

  /** The name of a worker that may be running the inherited jobs, if any. */
  get absentWorker(): string | undefined {
    const name = this.#absent.keys().next().value;
    return name?.startsWith(PROXY_PREFIX) ? "an unknown member" : name;
  }

  /**
   * Reports whether an absent worker may be running a job. That includes one that waits for
   * its key, because this leader may order the key differently than the earlier one did.
   */
  mayBeRunning({ state, isInherited }: JobStatus): boolean {
    const waitsForKey = state === "blocked" || state === "arriving";
    return state === "held" || (waitsForKey && isInherited && !this.isOver);
  }

  /** Reports whether an earlier leader may have started a job that this one now assigns. */
  takeStarted(
    { offset, origin }: Pick<JobStatus, "offset" | "origin">,
  ): boolean {
    return origin === "log"
      ? offset < this.#startedEnd
      : this.#returned.delete(offset);
  }

  /** Returns how much longer inherited jobs must wait, or 0, and expires absent workers. */
  poll(): number {
    if (this.isOver) return 0;
    const { clock, point, hasWorker, onExpired } = this.#options;
    const elapsedMs = clock.monotonicMs() - point.timeMs;
    let waitMs = 0;
    for (const [name, leaseMs] of this.#absent) {
      if (hasWorker(name)) this.#absent.delete(name);
      else waitMs = Math.max(waitMs, leaseMs - elapsedMs);
    }
    if (waitMs > 0) return waitMs;
    const expired = [...this.#absent.keys()];
    this.#absent.clear();
    for (const name of expired) onExpired(name);
    return 0;
  }

  /**
   * Returns the number of consecutive offsets from one on that may be assigned now
   * (rule 3), and raises the bound if it is near. The caller wants up to `count`.
   */
  reserve(offset: number, count = 1): number {
    const { store } = this.#options.state;
    if (store.returned.has(offset)) return Infinity;
    this.#assignedEnd = Math.max(this.#assignedEnd, offset + count);
    const lead = (this.#requestedEnd ?? 0) - this.#assignedEnd;
    if (lead < this.#window / 2) this.#raiseBound();
    // Until the first bound is committed, the next leader inherits the whole log.
    return Math.max(0, (store.assignedEnd ?? this.#firstBound) - offset);
  }

  /** Reports whether a job cannot start until a bound that is in flight is committed. */
  isAwaitingBound(offset: number): boolean {
    const { store } = this.#options.state;
    const committedEnd = store.assignedEnd ?? this.#firstBound;
    return !store.returned.has(offset) && offset >= committedEnd &&
      offset < (this.#requestedEnd ?? 0);
  }

  #raiseBound(): void {
    const { clock, getCapacity, commitBound } = this.#options;
    const nowMs = clock.monotonicMs();
    const isBusy = nowMs - this.#requestedAtMs < RESERVATION_INTERVAL_MS;
    const window = isBusy ? 2 * this.#window : Math.floor(this.#window / 2);
    this.#window = Math.min(
      WINDOW_MAX,
      Math.max(window, WINDOW_MIN, 2 * getCapacity()),
    );
    this.#requestedAtMs = nowMs;
    const endOffset = this.#assignedEnd + this.#window;
    if (endOffset <= (this.#requestedEnd ?? 0)) return;
    this.#requestedEnd = endOffset;
    this.#firstBound ||= endOffset;
    commitBound(endOffset);
  }
}

/**
 * Returns the offset from which no job of the main line is inherited. With order by key,
 * a job that precedes a returned one may have the key of a job that is running.
 */
function findAssignedEnd({ isByKey, store }: QueueState): number {
  const { assignedEnd = Infinity, returned } = store;
  if (!isByKey) return assignedEnd;
  return returned.keys().reduce((a, b) => Math.max(a, b), assignedEnd);
}
