/**
 * Call deadlines, kept in a timing wheel, and the per-method counters and
 * latency histograms that metrics export.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import { Histogram } from "../../../core/collections/histogram.ts";
import { STATUS, type StatusCode } from "./status.ts";
import type { MethodHandler } from "./types.ts";

/** The resolution of the wheel. Each slot covers one tick. */
const TICK_MS = 10;
/**
 * The number of slots in the wheel. A deadline more than one rotation away
 * stays in its slot until its tick is reached.
 */
const SLOT_COUNT = 512;

/** A handle for a scheduled deadline. Its fields belong to `DeadlineQueue`. */
export interface Deadline {
  tick: number;
  onExpired: () => void;
  previous: Deadline | undefined;
  next: Deadline | undefined;
  slot: number;
}

/**
 * A timing wheel that runs the deadlines of many calls on one timer. Each slot
 * is a linked list, so adding and removing take constant time. Deadlines fire
 * up to one tick late, and never early.
 */
export class DeadlineQueue {
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #slots: (Deadline | undefined)[] = new Array(SLOT_COUNT);
  #count = 0;
  /**
   * The tick for which the timer is set: Infinity if it is not set, and
   * -Infinity after `close`.
   */
  #armedTick = Infinity;
  #disarm: () => void = () => undefined;

  constructor(clock: Clock, scheduler: Scheduler) {
    this.#clock = clock;
    this.#scheduler = scheduler;
  }

  /** The number of pending deadlines. */
  get count(): number {
    return this.#count;
  }

  /** Schedules `onExpired` for the monotonic time `deadlineMs`. */
  add(deadlineMs: number, onExpired: () => void): Deadline {
    const tick = Math.ceil(deadlineMs / TICK_MS);
    const slot = ((tick % SLOT_COUNT) + SLOT_COUNT) % SLOT_COUNT;
    const next = this.#slots[slot];
    const deadline = {
      tick,
      onExpired,
      previous: undefined,
      next,
      slot,
    };
    if (next !== undefined) next.previous = deadline;
    this.#slots[slot] = deadline;
    this.#count++;
    if (tick < this.#armedTick) this.#arm(tick);
    return deadline;
  }

  /**
   * Cancels a deadline. Has no effect if it has fired or was removed already.
   */
  remove(deadline: Deadline): void {
    if (deadline.slot < 0) return;
    const { previous, next } = deadline;
    if (previous === undefined) this.#slots[deadline.slot] = next;
    else previous.next = next;
    if (next !== undefined) next.previous = previous;
    deadline.slot = -1;
    // The handle may outlive the call, so drop its references.
    deadline.previous = undefined;
    deadline.next = undefined;
    deadline.onExpired = doNothing;
    this.#count--;
  }

  /** Stops the timer. No deadline fires afterwards. */
  close(): void {
    this.#disarm();
    this.#armedTick = -Infinity;
  }

  #arm(tick: number): void {
    this.#disarm();
    this.#armedTick = tick;
    const delayMs = Math.max(0, tick * TICK_MS - this.#clock.monotonicMs());
    this.#disarm = this.#scheduler.after(delayMs, () => this.#fireExpired());
  }

  #fireExpired(): void {
    const nowTick = Math.floor(this.#clock.monotonicMs() / TICK_MS);
    const expired = this.#takeExpired(nowTick);
    this.#armedTick = Infinity;
    if (this.#count > 0) this.#arm(this.#findNextTick(nowTick));
    for (const onExpired of expired) onExpired();
  }

  #takeExpired(nowTick: number): (() => void)[] {
    const expired: (() => void)[] = [];
    const firstTick = Math.max(this.#armedTick, nowTick - SLOT_COUNT + 1);
    for (let tick = firstTick; tick <= nowTick; tick++) {
      let deadline = this.#slots[tick % SLOT_COUNT];
      while (deadline !== undefined) {
        const nextDeadline: Deadline | undefined = deadline.next;
        if (deadline.tick <= nowTick) {
          expired.push(deadline.onExpired);
          this.remove(deadline);
        }
        deadline = nextDeadline;
      }
    }
    return expired;
  }

  /** Returns the first tick after `nowTick` whose slot is not empty. */
  #findNextTick(nowTick: number): number {
    let tick = nowTick + 1;
    while (this.#slots[tick % SLOT_COUNT] === undefined) tick++;
    return tick;
  }
}

function doNothing(): void {}

/**
 * The statistics of one method. They are plain counters that calls increment
 * and metrics read.
 */
export class CallCounts {
  /** The number of calls that have started. */
  started = 0;
  messagesReceived = 0;
  messagesSent = 0;
  /** The number of completed calls, indexed by status code. */
  readonly endedByCode = new Array<number>(Object.keys(STATUS).length).fill(0);
  /** The durations of completed calls. */
  readonly durationSeconds = Histogram.ofSeconds();
  readonly #clock: Pick<Clock, "monotonicMs">;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Records the status and duration of a completed call. */
  recordEnd(code: StatusCode, startedMs: number): void {
    this.endedByCode[code] = (this.endedByCode[code] ?? 0) + 1;
    const durationMs = this.#clock.monotonicMs() - startedMs;
    this.durationSeconds.observe(Math.max(0, durationMs) / 1_000);
  }
}

/** A method handler together with its statistics. */
export type CountedMethod = MethodHandler & { readonly counts: CallCounts };
