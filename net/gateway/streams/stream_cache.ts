/** Caches the state of the streams that this node has served recently. */
import { StateCache } from "../../service/streams/state_cache.ts";
import type { KnownState } from "../../service/streams/state_search.ts";

/** The cached states of streams, and a lock per stream. */
export class StreamCache {
  /**
   * The states used by reads. Only their `closedAt` and `outcome` are reliable.
   */
  readonly readStates = new StateCache<KnownState>();
  /**
   * The complete states, which stream_writer.ts uses while the leader runs an
   * older version.
   */
  readonly appendStates = new StateCache<KnownState>();
  readonly #locks = new Map<string, Promise<unknown>>();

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
