/**
 * Defines the result of a cold read, which is a read that would have to wait
 * for the disk. Reads are synchronous, so such a read starts the I/O in the
 * background and returns `Cold`. The caller waits and then repeats the read.
 */

/** A read that could not be served from memory or from the page cache. */
export interface Cold {
  /**
   * Resolves when the read should be repeated. The repeated read makes
   * progress, but may return another `Cold`. The promise never rejects: the
   * repeated read reports any error.
   */
  readonly cold: Promise<void>;
  /**
   * Like `cold`, but rejects with `unavailable` shortly before a deadline in
   * monotonic milliseconds, or after a few seconds if the deadline is Infinity.
   * Only a read from the archive has it.
   */
  readonly waitUntil?: (deadlineMs: number) => Promise<void>;
  /** Whether the read waits for a later turn or for memory, and not for storage. */
  readonly isDeferred?: true;
}

/** The limit that the memory for responses puts on the reads of one connection. */
export interface ReadAdmission {
  /** Returns the size to which a read of several records must shrink now. */
  getBytesMax(): number;
  /** Returns `Cold` unless there is memory for a result of this size. */
  check(sizeBytes: number): Cold | undefined;
  /** Accounts for a result that has passed `check`, and that is sent in this turn. */
  charge(sizeBytes: number): void;
  /** Returns the result of the last `check` if the connection is still waiting. */
  getWait(): Cold | undefined;
}

/** Reports whether the result of a read is `Cold`. */
export function isCold(result: unknown): result is Cold {
  return typeof result === "object" && result !== null && "cold" in result;
}

/**
 * Repeats `read` until it is not cold. Any state can change between two
 * attempts, so `read` must check its preconditions each time.
 */
export async function whenWarm<T>(read: () => T | Cold): Promise<T> {
  for (;;) {
    const result = read();
    if (!isCold(result)) return result;
    await result.cold;
  }
}

/**
 * Resolves when a cold read can be repeated. Rejects as soon as `signal`
 * aborts, so that a slow device does not keep cancelled requests alive. If the
 * read waits for the archive, it also rejects shortly before `deadlineMs`.
 */
export function waitForRead(
  { cold, waitUntil }: Cold,
  signal: AbortSignal,
  deadlineMs?: number,
): Promise<void> {
  if (signal.aborted) return Promise.reject(signal.reason);
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason);
    signal.addEventListener("abort", onAbort, { once: true });
    const done = deadlineMs === undefined ? cold : waitUntil?.(deadlineMs);
    (done ?? cold).then(resolve, reject)
      .finally(() => signal.removeEventListener("abort", onAbort));
  });
}
