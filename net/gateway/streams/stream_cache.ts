/**
 * Caches the append state of recently used streams, and serializes the appends
 * to each stream, since every append depends on the previous one.
 */
import type { AppendState } from "./append_state.ts";

/** The cached state of one stream. */
interface CacheEntry {
  /** The ID of the log. Another log may take its name later. */
  readonly id: number;
  /** The next offset of the log when the state was read. */
  readonly endOffset: number;
  readonly state: AppendState;
}

const ENTRIES_MAX = 1_000;

/** An LRU cache of append states, with a lock per stream. */
export class StreamCache {
  /** The entries by stream name, least recently updated first. */
  readonly #entries = new Map<string, CacheEntry>();
  readonly #locks = new Map<string, Promise<unknown>>();

  /**
   * Returns the cached state of a stream if it belongs to the log with this ID.
   */
  get(name: string, id: number): CacheEntry | undefined {
    const entry = this.#entries.get(name);
    return entry?.id === id ? entry : undefined;
  }

  /**
   * Stores the state of a stream, and evicts the oldest entry if the cache is
   * full.
   */
  set(name: string, entry: CacheEntry): void {
    this.#entries.delete(name);
    this.#entries.set(name, entry);
    if (this.#entries.size <= ENTRIES_MAX) return;
    for (const oldest of this.#entries.keys()) {
      this.#entries.delete(oldest);
      break;
    }
  }

  /** Runs `task` after all earlier tasks on the same stream have settled. */
  async runExclusive<T>(name: string, task: () => Promise<T>): Promise<T> {
    const previous = this.#locks.get(name);
    const current = (async () => {
      await previous?.catch(() => undefined);
      return await task();
    })();
    this.#locks.set(name, current);
    try {
      return await current;
    } finally {
      if (this.#locks.get(name) === current) this.#locks.delete(name);
    }
  }
}
