/**
 * Keeps the values of metrics that are computed from records. A scrape never
 * waits for the device: if a read is cold, the scrape reports the last known
 * value, and the read completes in the background for the next scrape.
 */
import { type Cold, isCold, whenWarm } from "../../../core/cold_read.ts";
import { isProglogError } from "../../../core/errors.ts";

interface Entry<T> {
  value: T | undefined;
  isRefreshing: boolean;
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
   * undefined if none is known or the records are unreadable, which `proglog
   * status` reports. `read` may be called again later.
   */
  get(key: string, read: () => T | undefined | Cold): T | undefined {
    const entry = this.#previous.get(key) ??
      { value: undefined, isRefreshing: false };
    this.#current.set(key, entry);
    const result = tryRead(read);
    if (!isCold(result)) entry.value = result;
    else if (!entry.isRefreshing) {
      entry.isRefreshing = true;
      result.cold.then(async () => {
        entry.value = await whenWarm(() => tryRead(read));
        entry.isRefreshing = false;
      });
    }
    return entry.value;
  }
}

function tryRead<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}
