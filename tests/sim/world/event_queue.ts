// The virtual clock of all simulators and tests. Events scheduled for the same
// time run in insertion order, so a seed always produces the same history.

/** A scheduled callback. */
interface Event {
  readonly atMs: number;
  /** Insertion order, which breaks ties between events with the same time. */
  readonly ordinal: number;
  readonly run: () => void;
  isCancelled: boolean;
}

/** A priority queue of timed events. Time advances only in `step`. */
export class EventQueue {
  #heap: Event[] = [];
  #nowMs = 0;
  #count = 0;
  #waitingCount = 0;

  /** The current virtual time. */
  get nowMs(): number {
    return this.#nowMs;
  }

  /**
   * The number of events scheduled so far. Traces use it to distinguish moments
   * with the same time.
   */
  get ordinal(): number {
    return this.#count;
  }

  /** The number of events that have neither run nor been cancelled. */
  get waitingCount(): number {
    return this.#waitingCount;
  }

  /** Schedules `run` after `delayMs` and returns a function that cancels it. */
  after(delayMs: number, run: () => void): () => void {
    const atMs = this.#nowMs + delayMs;
    const event = { atMs, ordinal: this.#count++, run, isCancelled: false };
    this.#heap.push(event);
    this.#siftUp(this.#heap.length - 1);
    this.#waitingCount++;
    return () => {
      if (!event.isCancelled) this.#waitingCount--;
      event.isCancelled = true;
    };
  }

  /**
   * Runs the next event and returns true. If no event is due by `endMs`,
   * advances the clock to `endMs` and returns false.
   */
  step(endMs: number): boolean {
    const next = this.#peek();
    if (next === undefined || next.atMs > endMs) {
      this.#nowMs = Math.max(this.#nowMs, endMs);
      return false;
    }
    this.#pop();
    this.#waitingCount--;
    next.isCancelled = true;
    this.#nowMs = next.atMs;
    next.run();
    return true;
  }

  /** Returns the earliest event that is not cancelled. */
  #peek(): Event | undefined {
    while (this.#heap[0]?.isCancelled) this.#pop();
    return this.#heap[0];
  }

  /** Removes the root of the heap. */
  #pop(): void {
    const last = this.#heap.pop();
    if (last === undefined || this.#heap.length === 0) return;
    this.#heap[0] = last;
    this.#siftDown(0);
  }

  #siftUp(position: number): void {
    let at = position;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!this.#swapIfLater(parent, at)) return;
      at = parent;
    }
  }

  #siftDown(position: number): void {
    let at = position;
    for (;;) {
      const left = 2 * at + 1;
      if (left >= this.#heap.length) return;
      const right = left + 1;
      const child = right < this.#heap.length && this.#isLater(left, right)
        ? right
        : left;
      if (!this.#swapIfLater(at, child)) return;
      at = child;
    }
  }

  #swapIfLater(parent: number, child: number): boolean {
    if (!this.#isLater(parent, child)) return false;
    const upper = this.#heap[parent];
    const lower = this.#heap[child];
    if (upper === undefined || lower === undefined) return false;
    this.#heap[parent] = lower;
    this.#heap[child] = upper;
    return true;
  }

  #isLater(first: number, second: number): boolean {
    const left = this.#heap[first];
    const right = this.#heap[second];
    if (left === undefined || right === undefined) return false;
    return left.atMs > right.atMs ||
      (left.atMs === right.atMs && left.ordinal > right.ordinal);
  }
}
