/**
 * Briefly defers the produce requests for a log on the leader. A stream append
 * is proposed at the committed end of its log, so it needs a moment in which no
 * other records are in flight (streams/stream_appender.ts).
 */
import type { Scheduler } from "../../../core/env.ts";

/** Maximum duration of a pause. */
export const PRODUCE_PAUSE_MAX_MS = 1_000;

/** The state of one paused log. */
interface Pause {
  /**
   * The functions that start the deferred requests, in arrival order. The
   * requests still count against the limits of their calls and connections.
   */
  readonly deferred: (() => void)[];
  readonly cancelTimer: () => void;
}

/** The paused logs of one group, by name. */
export class ProducePauses {
  readonly #scheduler: Scheduler;
  readonly #pauses = new Map<string, Pause>();

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /**
   * Pauses a log until `resume` is called, or for `PRODUCE_PAUSE_MAX_MS`. It
   * does not extend a pause that is in effect.
   */
  pause(log: string): void {
    if (this.#pauses.has(log)) return;
    const cancelTimer = this.#scheduler.after(
      PRODUCE_PAUSE_MAX_MS,
      () => this.resume(log),
    );
    this.#pauses.set(log, { deferred: [], cancelTimer });
  }

  /**
   * Ends the pause of a log, if any. The deferred requests start synchronously,
   * so that no later request can overtake them.
   */
  resume(log: string): void {
    const pause = this.#pauses.get(log);
    if (pause === undefined) return;
    this.#pauses.delete(log);
    pause.cancelTimer();
    for (const start of pause.deferred) start();
  }

  /** Ends all pauses. */
  resumeAll(): void {
    for (const log of [...this.#pauses.keys()]) this.resume(log);
  }

  /** Runs an asynchronous request now, or when the pause of its log ends. */
  run<T>(log: string, request: () => Promise<T>): Promise<T> {
    const pause = this.#pauses.get(log);
    if (pause === undefined) return request();
    return new Promise((resolve) => {
      pause.deferred.push(() => resolve(request()));
    });
  }
}
