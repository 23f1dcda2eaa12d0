/** Shares one computation among the metrics of a scrape. */

/**
 * Returns a function that calls `compute` once for each scrape. A scrape reads all
 * metrics synchronously, so the result is kept until the next microtask.
 */
export function oncePerScrape<T extends object>(compute: () => T): () => T {
  let cached: T | undefined;
  return () => {
    if (cached === undefined) queueMicrotask(() => cached = undefined);
    return cached ??= compute();
  };
}
