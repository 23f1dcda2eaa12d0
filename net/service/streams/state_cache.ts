/** A bounded cache for the state of recently used streams. */
import { LinkedMap } from "../../../core/collections/linked_map.ts";

const ENTRIES_MAX = 1_000;

/** An LRU cache with one entry per stream. */
export class StateCache<Entry> {
  /** The entries by stream name, least recently updated first. */
  readonly #entries = new LinkedMap<string, Entry & { readonly id: number }>();

  /**
   * Returns the entry of a stream if it belongs to the log with this ID. Another log
   * may have taken the name since the entry was stored.
   */
  get(name: string, id: number): Entry | undefined {
    const entry = this.#entries.get(name);
    return entry?.id === id ? entry : undefined;
  }

  /** Stores the entry of a stream, and evicts the oldest one if the cache is full. */
  set(name: string, entry: Entry & { readonly id: number }): void {
    this.#entries.setLast(name, entry);
    this.#entries.trim(ENTRIES_MAX);
  }
}
