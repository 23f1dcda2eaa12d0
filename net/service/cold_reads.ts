/**
 * Waits for cold reads on behalf of a request. A read is cold if its data must
 * first be loaded from disk. During the wait, a log may be trimmed, renamed or
 * deleted, the leader may change, and the caller may lose its permission, so
 * every attempt must check its preconditions again.
 */
import { type Cold, isCold, waitForRead } from "../../core/cold_read.ts";

export { waitForRead };

/**
 * The cancellation signal of a series of reads, and the check to run after each
 * wait.
 */
export interface ReadContext {
  readonly signal: AbortSignal;
  /** The deadline of the request, which bounds a wait for the archive. */
  readonly deadlineMs?: number | undefined;
  /** Throws if the reads must not continue. */
  readonly recheck?: () => void;
}

/** Repeats `read` until it is not cold, and rechecks `context` after each wait. */
export async function readWhenWarm<T>(
  context: ReadContext,
  read: () => T | Cold,
): Promise<T> {
  for (;;) {
    const result = read();
    if (!isCold(result)) return result;
    await waitForRead(result, context.signal, context.deadlineMs);
    context.recheck?.();
  }
}
