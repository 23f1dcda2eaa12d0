/** Tracks the subscriptions and transforms that a client must stop before it closes. */

/** A function that stops a reader as an abort does, and resolves after its last commit. */
type StopReader = () => Promise<unknown>;

/**
 * The readers of one client that may hold a lease.
 * @internal
 */
export class RunningReaders {
  readonly #stops = new Set<StopReader>();

  /** Adds a reader, and returns a function that removes it. */
  add(stop: StopReader): () => void {
    this.#stops.add(stop);
    return () => void this.#stops.delete(stop);
  }

  /** Stops all readers, and returns a promise for the end of each. */
  stopAll(): Promise<unknown>[] {
    return [...this.#stops].map((stop) => stop());
  }
}
