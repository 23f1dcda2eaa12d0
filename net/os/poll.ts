/**
 * The system's implementation of `Scheduler.afterPoll`. It is separate from
 * clock.ts, which must also load in browsers.
 */
import { clearImmediate, setImmediate } from "node:timers";

/** Runs `callback` after the pending I/O. The returned function cancels it. */
export function afterPoll(callback: () => void): () => void {
  const immediate = setImmediate(callback);
  return () => clearImmediate(immediate);
}
