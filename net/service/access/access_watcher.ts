/**
 * Authorizes waiting calls again after the rules or a credential has changed. A call
 * checks its access before it sends data, but an idle one would never notice.
 */
import type { Scheduler } from "../../../core/env.ts";
import { isProglogError, type ProglogError } from "../../../core/errors.ts";
import type { Guard } from "./guard.ts";
import type { Caller } from "../types.ts";

/** The interval of the checks. It leaves most of a second for ending many calls. */
export const CHECK_INTERVAL_MS = 250;
/** Maximum number of checks in one turn of the event loop. */
const CHECKS_PER_TURN_MAX = 128;

/** The callbacks of a watched call. */
export interface AccessWatch {
  /** Throws a `ProglogError` if the caller has lost its access. */
  readonly authorize: () => void;
  /** Ends the call. It is called at most once. */
  readonly onDenied: (error: ProglogError) => void;
}

/** The watches that a round of checks has not visited yet. */
type Round = MapIterator<[AccessWatch, number | undefined]>;

/** The watched calls of a node. They share one timer, which runs while there are any. */
export class AccessWatcher {
  readonly #guard: Pick<Guard, "generation">;
  readonly #scheduler: Scheduler;
  /** The watches, each with the guard's generation at its last check. */
  readonly #watches = new Map<AccessWatch, number | undefined>();
  #cancelTimer: (() => void) | undefined;

  constructor(guard: Pick<Guard, "generation">, scheduler: Scheduler) {
    this.#guard = guard;
    this.#scheduler = scheduler;
  }

  /** Starts to watch a call, and returns a function that stops the watch. */
  watch(caller: Caller, watch: AccessWatch): () => void {
    // Only an agent without access control admits a caller without a subject.
    if (caller.subject === undefined) return () => undefined;
    return this.add(watch);
  }

  /** Settles like `work`, or rejects as soon as `authorize` throws. The call must then end. */
  race<T>(caller: Caller, authorize: () => void, work: Promise<T>): Promise<T> {
    const { promise, reject } = Promise.withResolvers<never>();
    const stop = this.watch(caller, { authorize, onDenied: reject });
    return Promise.race([work, promise]).finally(stop);
  }

  /** Like `watch`, for a connection whose caller may change. */
  add(watch: AccessWatch): () => void {
    this.#watches.set(watch, undefined);
    if (this.#watches.size === 1) this.#schedule(CHECK_INTERVAL_MS);
    return () => {
      this.#watches.delete(watch);
      if (this.#watches.size === 0) this.#cancelTimer?.();
    };
  }

  /** Stops all watches. */
  close(): void {
    this.#watches.clear();
    this.#cancelTimer?.();
  }

  #schedule(delayMs: number, remaining?: Round): void {
    this.#cancelTimer?.();
    this.#cancelTimer = this.#scheduler.after(
      delayMs,
      () => this.#checkAll(remaining),
    );
  }

  /** A round resumes where it paused, so that frequent changes starve no watch. */
  #checkAll(round: Round = this.#watches.entries()): void {
    const { generation } = this.#guard;
    let checkCount = 0;
    for (const [watch, checkedGeneration] of round) {
      if (checkedGeneration === generation) continue;
      this.#watches.set(watch, generation);
      try {
        watch.authorize();
      } catch (error) {
        if (!isProglogError(error)) throw error;
        this.#watches.delete(watch);
        watch.onDenied(error);
      }
      if (++checkCount === CHECKS_PER_TURN_MAX && this.#watches.size > 0) {
        return this.#schedule(1, round);
      }
    }
    if (this.#watches.size > 0) this.#schedule(CHECK_INTERVAL_MS);
  }
}
