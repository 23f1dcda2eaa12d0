/**
 * Authorizes waiting calls again after the policy or a token has changed. A call
 * checks its access before it sends data, but an idle one would never notice.
 */
import type { Scheduler } from "../../core/env.ts";
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import type { Guard } from "./guard.ts";
import type { Caller } from "./types.ts";

const CHECK_INTERVAL_MS = 1_000;
/** Maximum number of checks in one turn of the event loop. */
const CHECKS_PER_TURN_MAX = 128;

/** The callbacks of a watched call. */
export interface AccessWatch {
  /** Throws a `ProglogError` if the caller has lost its access. */
  readonly authorize: () => void;
  /** Ends the call. It is called at most once. */
  readonly onDenied: (error: ProglogError) => void;
}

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

  #schedule(delayMs: number): void {
    this.#cancelTimer?.();
    this.#cancelTimer = this.#scheduler.after(delayMs, () => this.#checkAll());
  }

  #checkAll(): void {
    const { generation } = this.#guard;
    let checkCount = 0;
    for (const [watch, checkedGeneration] of this.#watches) {
      if (checkedGeneration === generation) continue;
      if (checkCount++ === CHECKS_PER_TURN_MAX) return this.#schedule(1);
      this.#watches.set(watch, generation);
      try {
        watch.authorize();
      } catch (error) {
        if (!isProglogError(error)) throw error;
        this.#watches.delete(watch);
        watch.onDenied(error);
      }
    }
    if (this.#watches.size > 0) this.#schedule(CHECK_INTERVAL_MS);
  }
}
