/** Runs asynchronous tasks with a limit on how many are in flight. */

/**
 * Calls `run` for each item, with at most `countMax` calls in flight. After a
 * failure it starts no further call, waits for those in flight, and rejects with
 * the first error.
 */
export async function forEachConcurrently<T>(
  items: Iterable<T>,
  countMax: number,
  run: (item: T) => Promise<void>,
): Promise<void> {
  const pending = [...items].reverse();
  const errors: unknown[] = [];
  const work = async (): Promise<void> => {
    try {
      while (errors.length === 0 && pending.length > 0) {
        await run(pending.pop()!);
      }
    } catch (error) {
      errors.push(error);
    }
  };
  const length = Math.min(countMax, pending.length);
  await Promise.all(Array.from({ length }, work));
  if (errors.length > 0) throw errors[0];
}
