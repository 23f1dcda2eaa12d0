/**
 * Memory budgets and buffer pools shared by all replicas of a node, so that its
 * memory limits do not grow with the number of groups.
 */
import { Batch } from "./proposals/local_entry.ts";

/** Maximum buffer size of a batch in the small pool. */
const SMALL_BATCH_BYTES = 4 * 1024;
/** Maximum number of batches in the small pool. */
const SMALL_BATCHES_MAX = 1_024;
/**
 * Maximum total buffer size of the large pool. One stream can have this much in
 * flight.
 */
const LARGE_BYTES_MAX = 8 * 1024 * 1024;

/** The memory accounting and batch pools of a node. */
export class NodeMemory {
  /** The memory used by pending proposals, limited to `PENDING_BYTES_MAX`. */
  readonly proposals = { usedBytes: 0 };
  /**
   * The memory used by queued Raft messages, limited to `MESSAGE_BYTES_MAX`.
   */
  readonly messages = { usedBytes: 0 };
  /**
   * Pools of unused batches. Many quiet logs need one small batch each, while a
   * busy log needs large ones.
   */
  readonly #small: Batch[] = [];
  readonly #large: Batch[] = [];
  #largeBytes = 0;

  /** Returns an empty batch, from a pool if possible. */
  acquireBatch(): Batch {
    const large = this.#large.pop();
    this.#largeBytes -= large?.capacityBytes ?? 0;
    return large ?? this.#small.pop() ?? new Batch();
  }

  /** Clears a batch and returns it to its pool, unless the pool is full. */
  releaseBatch(batch: Batch): void {
    batch.clear();
    const { capacityBytes } = batch;
    if (capacityBytes <= SMALL_BATCH_BYTES) {
      if (this.#small.length < SMALL_BATCHES_MAX) this.#small.push(batch);
    } else if (this.#largeBytes + capacityBytes <= LARGE_BYTES_MAX) {
      this.#large.push(batch);
      this.#largeBytes += capacityBytes;
    }
  }
}
