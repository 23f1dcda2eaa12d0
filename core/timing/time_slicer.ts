/**
 * Divides the time of a node's event loop, so that bulk work does not delay
 * heartbeats and appends. A node has one `TimeSlicer`, which paces two classes:
 *
 * - Work that should finish as fast as possible, such as reads that catch up, shares
 *   the budget of one turn of the event loop. What exceeds it waits for a later turn.
 * - Scans of tables run only in the first half of each 10 ms period. The clock also
 *   counts the time of all other work against that half.
 *
 * Invariants:
 * 1. The kinds of work that wait for a turn split its budget equally, and each
 *    resumes its oldest waiter in every turn. No kind starves another.
 * 2. A kind within its share never waits, however long the other queues are.
 * 3. A timer ends the turn whenever work waits. Light work needs no timer: its
 *    cost accumulates over turns until it reaches its share.
 * 4. With `forcePoll`, work that waits for a turn resumes only after a recent poll of the
 *    sockets. A scan that waits for its slice forces none.
 */
import type { Cold } from "../cold_read.ts";
import type { Clock, Scheduler } from "../env.ts";
import type { Steps } from "./steps.ts";

/** The budget of one turn, and the part of each period during which scans may run. */
export const SLICE_MS = 5;
const PERIOD_MS = 10;
/** The time for which a new computation may run outside a slice. */
const GRACE_MS = 2;
/** The grace time after another computation has used up its own, which bounds a burst. */
const CONTENDED_GRACE_MS = 0.1;

/** The amount of work of one kind that fills the budget of a turn. */
interface Quota {
  /** The total cost, in the unit of the kind. */
  readonly cost: number;
  /** Whether work may go on for `SLICE_MS` after it has reached `cost`. */
  readonly isTimed?: boolean;
  /** Maximum number of waiters that are resumed. */
  readonly resumedMax?: number;
}

const QUOTAS = {
  /** Decoded bytes of compressed batches. Each resumed read repeats a file read. */
  decode: { cost: 2 * 1024 * 1024, resumedMax: 16 },
  /** Decompressed bytes of the blocks that are loaded from packs. */
  decompress: { cost: 1024 * 1024 },
  /** Reads of a backlog in any protocol. Cached records never make them wait for I/O. */
  catch_up: { cost: 0, isTimed: true, resumedMax: 64 },
  /** Bytes that are converted to or from Kafka's format, except those of a backlog. */
  transcode: { cost: 256 * 1024, isTimed: true, resumedMax: 64 },
  /** Small cached batches that are sent to live readers. */
  delivery: { cost: 256 },
  /** Live readers that start. Each sends a request to the leader. */
  reader_start: { cost: 32 },
  /** Grants, credentials and quotas that are converted for a listing. */
  access_entry: { cost: 1_000 },
  /** Bytes that are searched for the state of a Durable Stream. */
  stream_search: { cost: 256 * 1024, resumedMax: 16 },
  /**
   * Reads for the lookup of a key or a job. Each may verify an entry, or search a block of
   * a pack, with thousands of records.
   */
  key_search: { cost: 4, isTimed: true, resumedMax: 16 },
  /** Jobs that move into or out of the store of their queue. */
  job_move: { cost: 0, isTimed: true, resumedMax: 64 },
  /** Large messages that are encoded as JSON. */
  json: { cost: 1 },
  /** Batches of a replay, a repair or a deletion of files. */
  maintenance: { cost: 1 },
} as const satisfies Record<string, Quota>;

/** A kind of work that shares the budget of a turn. */
export type WorkKind = keyof typeof QUOTAS;

/** The quota of one kind of work, its use in the current turn, and its waiters. */
interface Account extends Required<Quota> {
  spent: number;
  /** The time at which a timed kind reached its cost. */
  startMs: number | undefined;
  /** The waiting work, oldest first. A request has at most a few entries. */
  readonly waiters: Set<{ readonly cost: number; readonly resume: () => void }>;
}

/** The options for `TimeSlicer`. */
export interface TimeSlicerOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
  /** Runs a callback once the sockets have been polled, and returns a function that cancels it. */
  readonly forcePoll?: (callback: () => void) => () => void;
  /** Limits the steps in a slice, for simulators, where steps take no time. */
  readonly stepsPerSliceMax?: number;
}

/** Decides when the work of a node must yield to the event loop. */
export class TimeSlicer {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Scheduler;
  readonly #forcePoll: TimeSlicerOptions["forcePoll"];
  readonly #stepsMax: number;
  readonly #accounts = new Map<string, Account>();
  /** The kinds that wait, or that have waited for the current turn. */
  readonly #contenders = new Set<Account>();
  #cancelTurnEnd: (() => void) | undefined;
  /** The number of computations that wait for a slice. */
  #waitingCount = 0;
  /** The time until which new computations get only the contended grace time. */
  #contendedUntilMs = -Infinity;
  /** The functions that end the waits for a slice. */
  readonly #sliceWaiters = new Set<() => void>();

  constructor(options: TimeSlicerOptions) {
    this.#clock = options.clock;
    this.#scheduler = options.scheduler;
    this.#forcePoll = options.forcePoll;
    this.#stepsMax = options.stepsPerSliceMax ?? Infinity;
    const defaults = { isTimed: false, resumedMax: Infinity };
    for (const [kind, quota] of Object.entries(QUOTAS)) {
      const usage = { spent: 0, startMs: undefined, waiters: new Set<never>() };
      this.#accounts.set(kind, { ...defaults, ...quota, ...usage });
    }
  }

  /** Adds the cost of work to the current turn. */
  charge(kind: WorkKind, cost: number): void {
    const account = this.#accounts.get(kind)!;
    account.spent += cost;
    if (account.spent >= account.cost * this.#getShare(account)) {
      this.#scheduleTurnEnd();
    }
  }

  /** Reports whether a kind has used up its share of the current turn. */
  isSpent(kind: WorkKind): boolean {
    const account = this.#accounts.get(kind)!;
    const share = this.#getShare(account);
    if (account.spent < account.cost * share) return false;
    if (!account.isTimed) return true;
    // Each kind starts its own clock, so that earlier work cannot take its whole share.
    const nowMs = this.#clock.monotonicMs();
    account.startMs ??= nowMs;
    this.#scheduleTurnEnd();
    return nowMs - account.startMs >= SLICE_MS * share;
  }

  /**
   * Returns undefined if work may start now. Otherwise the caller treats it like any
   * cold read: it waits, and asks again.
   */
  deferIfDue(kind: WorkKind): Cold | undefined {
    if (!this.isSpent(kind)) return undefined;
    return { cold: this.nextTurn(kind, 0) };
  }

  /**
   * Charges work whose cost is known in advance. Returns undefined if it may start
   * now, or else a promise for its turn. Callers start in the order of their calls.
   */
  take(kind: WorkKind, cost: number): Promise<void> | undefined {
    if (this.isSpent(kind)) return this.nextTurn(kind, cost);
    this.charge(kind, cost);
    return undefined;
  }

  /** Resolves in a later turn, to which it charges `cost`. */
  nextTurn(kind: WorkKind, cost = 1): Promise<void> {
    const account = this.#accounts.get(kind)!;
    this.#contenders.add(account);
    this.#scheduleTurnEnd();
    return new Promise((resume) => account.waiters.add({ cost, resume }));
  }

  /** Resumes all work that waits, and cancels the timers. Call it at shutdown. */
  resumeAll(): void {
    for (const resume of this.#sliceWaiters) resume();
    for (const { waiters } of this.#contenders) {
      for (const { resume } of waiters) resume();
      waiters.clear();
    }
    this.#cancelTurnEnd?.();
    this.#endTurn();
  }

  /** Returns the fraction of a turn's budget that a kind may use. */
  #getShare(account: Account): number {
    const { size } = this.#contenders;
    if (size === 0) return 1;
    return 1 / (this.#contenders.has(account) ? size : size + 1);
  }

  /** Sets the timer that ends the turn. Its minimum delay passes during the turn's work. */
  #scheduleTurnEnd(): void {
    this.#cancelTurnEnd ??= this.#scheduler.after(0, () => {
      if (!this.#forcePoll || this.#contenders.size === 0) this.#endTurn();
      else this.#cancelTurnEnd = this.#forcePoll(this.#endTurn);
    });
  }

  readonly #endTurn = (): void => {
    this.#cancelTurnEnd = undefined;
    for (const account of this.#accounts.values()) {
      account.spent = 0;
      account.startMs = undefined;
      if (account.waiters.size === 0) this.#contenders.delete(account);
    }
    for (const account of this.#contenders) {
      this.#scheduleTurnEnd();
      const share = this.#getShare(account);
      let count = 0;
      for (const waiter of account.waiters) {
        account.waiters.delete(waiter);
        account.spent += waiter.cost;
        waiter.resume();
        if (++count >= account.resumedMax * share) break;
        if (waiter.cost > 0 && account.spent >= account.cost * share) break;
      }
    }
  };

  /**
   * Returns a promise for the next time slice, or undefined if a scan may continue.
   * After waiting, the caller must recheck any state that may have changed.
   */
  yieldIfDue(): Promise<void> | undefined {
    const elapsedInPeriodMs = this.#clock.monotonicMs() % PERIOD_MS;
    if (elapsedInPeriodMs < SLICE_MS) return undefined;
    return this.#waitForSlice(PERIOD_MS - elapsedInPeriodMs);
  }

  #waitForSlice(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const resume = (): void => {
        cancelTimer();
        this.#sliceWaiters.delete(resume);
        resolve();
      };
      const cancelTimer = this.#scheduler.after(delayMs, resume);
      this.#sliceWaiters.add(resume);
    });
  }

  /**
   * Runs a computation in time slices, and resolves to its result. It starts at once,
   * and does not wait within a short grace time, which `graceMs` replaces. If `signal`
   * has aborted after a wait, it closes the computation and rejects.
   */
  async run<T>(
    steps: Steps<T>,
    signal?: Pick<AbortSignal, "throwIfAborted">,
    graceMs?: number,
  ): Promise<T> {
    const startMs = this.#clock.monotonicMs();
    graceMs ??= startMs < this.#contendedUntilMs
      ? CONTENDED_GRACE_MS
      : GRACE_MS;
    let endMs = Math.max(startMs + graceMs, getSliceEndMs(startMs));
    let hasWaited = false;
    try {
      for (let count = 1;; count++) {
        const step = steps.next();
        if (step.done) return step.value;
        const nowMs = this.#clock.monotonicMs();
        if (nowMs < endMs && count < this.#stepsMax) continue;
        count = 0;
        const delayMs = PERIOD_MS - nowMs % PERIOD_MS;
        // Only the first wait counts, so that one long scan does not delay short ones.
        if (!hasWaited) this.#contendedUntilMs = nowMs + delayMs + PERIOD_MS;
        hasWaited = true;
        this.#waitingCount += 1;
        await this.#waitForSlice(delayMs);
        this.#waitingCount -= 1;
        signal?.throwIfAborted();
        // A timer that always fires outside the slice must not starve the computation.
        const resumedMs = this.#clock.monotonicMs();
        const shareMs = GRACE_MS / (this.#waitingCount + 1);
        endMs = Math.max(resumedMs + shareMs, getSliceEndMs(resumedMs));
      }
    } finally {
      steps.return(undefined as T);
    }
  }
}

/** Returns the end of the slice of the current period, which may have passed. */
function getSliceEndMs(nowMs: number): number {
  return nowMs - nowMs % PERIOD_MS + SLICE_MS;
}
