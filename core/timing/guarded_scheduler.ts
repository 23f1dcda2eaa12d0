/** Reports the exceptions of timer callbacks to their owner. */
import type { Scheduler } from "../env.ts";
import { afterPoll } from "./time.ts";

/** Wraps `scheduler` so that an exception in a callback is passed to `onFailure`. */
export function guardScheduler(
  scheduler: Scheduler,
  onFailure: (cause: unknown) => void,
): Scheduler {
  const guard = (callback: () => void) => (): void => {
    try {
      callback();
    } catch (error) {
      onFailure(error);
    }
  };
  return {
    after: (delayMs, callback) => scheduler.after(delayMs, guard(callback)),
    afterPoll: (callback) => afterPoll(scheduler, guard(callback)),
  };
}
