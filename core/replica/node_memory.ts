/**
 * Memory for waiting work that all replicas of a node share, so that a node with many
 * groups has the bounds of a node with one.
 */
import { Batch } from "./proposals/waiting_entries.ts";

/** The largest buffer of a small batch. */
const SMALL_BATCH_BYTES = 4 * 1024;
const SMALL_BATCHES_MAX = 1_024;
/** For the buffers of spare large batches: one stream may have this much under way. */
const LARGE_BYTES_MAX = 8 * 1024 * 1024;

export class NodeMemory {
  /** Proposals until they are answered; up to PENDING_BYTES_MAX. */
  readonly proposals = { usedBytes: 0 };
  /** Messages of other replicas until their turn; up to MESSAGE_BYTES_MAX. */
  readonly messages = { usedBytes: 0 };
  /** Many logs have a small batch each, a busy one has large ones. */
  readonly #small: Batch[] = [];
  readonly #large: Batch[] = [];
  #largeBytes = 0;

  /** An empty batch. */
  takeBatch(): Batch {
    const large = this.#large.pop();
    this.#largeBytes -= large?.bytes.length ?? 0;
    return large ?? this.#small.pop() ?? new Batch();
  }

  /** Keeps the batch for the next entry, unless there are enough. */
  giveBack(batch: Batch): void {
    batch.clear();
    const capacityBytes = batch.bytes.length;
    if (capacityBytes <= SMALL_BATCH_BYTES) {
      if (this.#small.length < SMALL_BATCHES_MAX) this.#small.push(batch);
    } else if (this.#largeBytes + capacityBytes <= LARGE_BYTES_MAX) {
      this.#large.push(batch);
      this.#largeBytes += capacityBytes;
    }
  }
}
