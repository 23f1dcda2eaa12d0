/**
 * Applies back-pressure to the writes to partitions. Kafka clients expect a busy
 * broker to be slow, so a batch waits here instead of overflowing the proposal
 * queue. It waits before it is decoded, because decompression multiplies its size.
 */
import { assert } from "../../../../core/assert.ts";
import { FairQueue } from "../../../../core/collections/fair_queue.ts";
import { REQUEST_OVERHEAD_BYTES } from "../../../../core/limits.ts";
import type { PoolLimits } from "../../../../core/node_budget.ts";

/**
 * A lock that is granted only while the window has space. Subjects are served
 * round-robin, and so are the connections of a subject, which queue for each batch.
 */
export class WriteWindow {
  /** The batches that wait for the lock. Each connection has at most one. */
  readonly #waiting = new FairQueue<() => void>();
  #isLocked = false;
  #inFlightBytes = 0;
  #reopenCount = 0;
  /** The size of the uncommitted batches at which the next one waits. */
  readonly #bytesMax: number;

  constructor(limits: PoolLimits) {
    // Leave most of the proposal queue to commands and to the other protocols.
    this.#bytesMax = limits.proposals / 4;
  }

  /**
   * The number of times that the window was full and has opened again. A change
   * tells a request that it has waited for commits.
   */
  get reopenCount(): number {
    return this.#reopenCount;
  }

  get #isFull(): boolean {
    return this.#inFlightBytes >= this.#bytesMax;
  }

  /** Takes the lock. Returns a promise to await if it cannot be granted now. */
  lock(subject: string): Promise<void> | undefined {
    if (this.#isLocked || this.#isFull) {
      return new Promise((resolve) => this.#waiting.push(subject, resolve));
    }
    this.#isLocked = true;
    return undefined;
  }

  /** Releases the lock. */
  unlock(): void {
    this.#isLocked = false;
    this.#grantNext();
  }

  /** Adds a batch to the window. The caller must hold the lock. */
  add(sizeBytes: number): void {
    assert(this.#isLocked, "A batch entered the window without its lock");
    this.#inFlightBytes += this.#getWeightBytes(sizeBytes);
  }

  /** Removes a batch that was committed or has failed. */
  remove(sizeBytes: number): void {
    const wasFull = this.#isFull;
    this.#inFlightBytes -= this.#getWeightBytes(sizeBytes);
    assert(this.#inFlightBytes >= 0, "A batch left the window twice");
    if (wasFull && !this.#isFull) this.#reopenCount += 1;
    this.#grantNext();
  }

  #grantNext(): void {
    if (this.#isLocked || this.#isFull || this.#waiting.isEmpty) return;
    this.#isLocked = true;
    this.#waiting.shift()!();
  }

  /**
   * Returns the part of the window that a batch takes. One of more than half the
   * window fills it, because a second one would nearly double the memory in use.
   */
  #getWeightBytes(sizeBytes: number): number {
    return sizeBytes > this.#bytesMax / 2
      ? this.#bytesMax
      : sizeBytes + REQUEST_OVERHEAD_BYTES;
  }
}
