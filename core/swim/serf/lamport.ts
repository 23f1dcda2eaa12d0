/**
 * Implements the Lamport clock that Serf uses to order membership changes, user
 * events and queries.
 */

/** A logical clock that is always ahead of every time it has witnessed. */
export class LamportClock {
  #time = 1;

  /** The current time, which starts at 1. */
  get time(): number {
    return this.#time;
  }

  /** Advances the clock and returns the new time. */
  increment(): number {
    return ++this.#time;
  }

  /** Advances the clock past a time received from another node. */
  witness(time: number): void {
    if (time >= this.#time) this.#time = time + 1;
  }
}
