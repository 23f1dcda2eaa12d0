/**
 * Extends group commit to the start of a burst. A Kafka producer sends its next requests
 * when it gets the responses of a sync. If the first of them started another sync at
 * once, each round trip would need two or three.
 */
import type { Scheduler } from "../../env.ts";
import { afterPoll } from "../../timing/time.ts";

/** The time after which a burst is submitted even though it continues. */
export const BURST_MAX_MS = 1;

/** The number of consecutive bursts of one request after which such a request does not wait. */
export const SINGLE_BURSTS_MIN = 4;

/**
 * The number of such bursts after which one waits again. Without a poll, the requests of
 * a burst are submitted as they are read, so they would look single forever.
 */
const PROBE_INTERVAL = 16;

/**
 * Holds back proposals until a poll of the sockets has found no more. It never waits
 * for input, and rarely polls while requests keep arriving one at a time.
 */
export class BurstGate {
  readonly #scheduler: Scheduler;
  readonly #onPolled: () => void;
  #lastCount = 0;
  /** The count at the end of the last burst. */
  #releasedCount = 0;
  /** The number of consecutive bursts that had only one request. */
  #singleBursts = 0;
  /** The end of the current burst, or undefined if there is none. */
  #deadlineMs: number | undefined;
  #cancelPoll: (() => void) | undefined;

  constructor(scheduler: Scheduler, onPolled: () => void) {
    this.#scheduler = scheduler;
    this.#onPolled = onPolled;
  }

  /**
   * Reports whether the queued proposals must wait for `onPolled`, given the total
   * number of pipelined proposals.
   */
  shouldWait(
    { count, nowMs }: { readonly count: number; readonly nowMs: number },
  ): boolean {
    if (this.#cancelPoll !== undefined) return true;
    const hasGrown = count !== this.#lastCount;
    this.#lastCount = count;
    const size = count - this.#releasedCount;
    if (size > 1) this.#singleBursts = 0;
    const isSingle = this.#singleBursts >= SINGLE_BURSTS_MIN &&
      this.#singleBursts % PROBE_INTERVAL !== 0;
    if (!hasGrown || isSingle || nowMs >= (this.#deadlineMs ?? Infinity)) {
      if (size === 1) this.#singleBursts += 1;
      this.#releasedCount = count;
      this.#deadlineMs = undefined;
      return false;
    }
    this.#deadlineMs ??= nowMs + BURST_MAX_MS;
    this.#cancelPoll = afterPoll(this.#scheduler, () => {
      this.#cancelPoll = undefined;
      this.#onPolled();
    });
    return true;
  }

  /** Cancels the pending poll. */
  stop(): void {
    this.#cancelPoll?.();
  }
}
