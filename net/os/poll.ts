/**
 * The system's ways to let the event loop process I/O. They are separate from
 * clock.ts, which must also load in browsers.
 *
 * `DENO_TOKIO_EVENT_INTERVAL` would make Deno poll more often, but a compiled executable
 * cannot set it.
 */
import { clearImmediate, setImmediate } from "node:timers";

/** The number of turns after which Deno asks the system for I/O, even if it is never idle. */
const TURNS_PER_POLL = 61;
/** The time after a forced poll in which no other one is needed. */
const POLL_INTERVAL_MS = 10;

/** The time of the last forced poll. */
let polledAtMs = -Infinity;

/** Runs `callback` after the pending I/O. The returned function cancels it. */
export function afterPoll(callback: () => void): () => void {
  const immediate = setImmediate(callback);
  return () => clearImmediate(immediate);
}

/**
 * Runs `callback` once the system has been asked for new I/O, or in the next turn if it just was.
 * A loop that is never idle asks so rarely that turns of 5 ms delay each message by 300 ms,
 * so this runs enough empty turns, which take about 0.2 ms. The returned function cancels it.
 */
export function forcePoll(callback: () => void): () => void {
  const isRecent = performance.now() - polledAtMs < POLL_INTERVAL_MS;
  let leftCount = isRecent ? 1 : TURNS_PER_POLL;
  const step = (): void => {
    if (--leftCount > 0) return void (immediate = setImmediate(step));
    if (!isRecent) polledAtMs = performance.now();
    callback();
  };
  let immediate = setImmediate(step);
  return () => clearImmediate(immediate);
}
