/**
 * Bounds the time that streams spend catching up in one turn of the event loop.
 * A stream with cached data and a fast socket never waits for I/O, so without a
 * bound it would delay heartbeats and appends until it reached the end of its log.
 *
 * Unlike `TimeSlicer`, the pacer does not leave the processor idle, and it
 * resumes streams in the order in which they were paused.
 */
import type { Cold } from "../../../core/cold_read.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";

/** The time after which no further read starts in the same turn. */
export const CATCH_UP_TURN_MS = 5;
/** Maximum number of streams that are resumed in one turn. */
const RESUMED_PER_TURN_MAX = 64;

/** The dependencies of a `CatchUpPacer`. */
export interface CatchUpPacerOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
}

/** The time budget that all streams of a group share. */
export class CatchUpPacer {
  readonly #options: CatchUpPacerOptions;
  /** The paused streams, oldest first. Each open stream has at most one entry. */
  readonly #paused: (() => void)[] = [];
  /** The end of the current turn's budget, or undefined if no turn has begun. */
  #deadlineMs: number | undefined;
  #cancelTimer: () => void = () => undefined;
  #isClosed = false;

  constructor(options: CatchUpPacerOptions) {
    this.#options = options;
  }

  /**
   * Returns undefined if a read may start now. Otherwise the read is deferred
   * to a later turn, and the caller treats it like any other cold read.
   */
  deferIfDue(): Cold | undefined {
    if (this.#isClosed) return undefined;
    const deadlineMs = this.#deadlineMs ?? this.#beginTurn();
    if (this.#options.clock.monotonicMs() < deadlineMs) return undefined;
    return { cold: new Promise((resolve) => this.#paused.push(resolve)) };
  }

  /** Cancels the timer and resumes all streams. */
  close(): void {
    this.#isClosed = true;
    this.#cancelTimer();
    for (const resume of this.#paused.splice(0)) resume();
  }

  #beginTurn(): number {
    const { clock, scheduler } = this.#options;
    this.#cancelTimer = scheduler.after(0, () => this.#endTurn());
    return this.#deadlineMs = clock.monotonicMs() + CATCH_UP_TURN_MS;
  }

  #endTurn(): void {
    this.#deadlineMs = undefined;
    if (this.#paused.length === 0) return;
    this.#beginTurn();
    for (const resume of this.#paused.splice(0, RESUMED_PER_TURN_MAX)) resume();
  }
}
