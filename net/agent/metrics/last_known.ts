/**
 * Keeps the values of metrics that are computed from records. A scrape never
 * waits for the device: if a read is cold, the scrape reports the last known
 * value, and the read completes in the background for the next scrape.
 */
import { type Cold, isCold, whenWarm } from "../../../core/cold_read.ts";
import { tryCall } from "../../../core/errors.ts";

/** The number of scrapes that report the last known value while one read is in flight. */
const STALE_SCRAPES_MAX = 10;

interface Entry<T> {
  value: T | undefined;
  isRefreshing: boolean;
  /** The number of scrapes that have found the current read still in flight. */
  staleCount: number;
}

/** The last known values of a set of series, by key. */
export class LastKnown<T> {
  #current = new Map<string, Entry<T>>();
  #previous = new Map<string, Entry<T>>();

  /** Starts a scrape, and forgets the keys that the previous one did not use. */
  beginScrape(): void {
    this.#previous = this.#current;
    this.#current = new Map();
  }

  /** Returns the last known value without reading it, and keeps it for the next scrape. */
  peek(key: string): T | undefined {
    const entry = this.#previous.get(key);
    if (entry !== undefined) this.#current.set(key, entry);
    return entry?.value;
  }

  /**
   * Returns the result of `read`, or the last known one if it is cold. Returns
   * undefined if none is known, the read hangs, or the records are unreadable.
   * `read` may be called again later.
   */
  get(key: string, read: () => T | undefined | Cold): T | undefined {
    const entry = this.#previous.get(key) ??
      { value: undefined, isRefreshing: false, staleCount: 0 };
    this.#current.set(key, entry);
    const result = tryCall(read);
    if (!isCold(result)) entry.value = result;
    else if (!entry.isRefreshing) {
      entry.isRefreshing = true;
      entry.staleCount = 0;
      result.cold.then(async () => {
        entry.value = await whenWarm(() => tryCall(read));
        entry.isRefreshing = false;
      });
    } else if (++entry.staleCount >= STALE_SCRAPES_MAX) entry.value = undefined;
    return entry.value;
  }
}
