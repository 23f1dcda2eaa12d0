/**
 * Memory budgets and buffer pools shared by all replicas of a node, so that its
 * memory limits do not grow with the number of groups.
 */
import { Batch } from "./proposals/local_entry.ts";
import { NodeBudget } from "../node_budget.ts";

/** Maximum buffer size of a batch in the small pool. */
const SMALL_BATCH_BYTES_MAX = 4 * 1024;
/** Maximum number of batches in the small pool. */
const SMALL_POOL_SIZE_MAX = 1_024;
/**
 * Maximum total buffer size of the large pool. It equals the amount that one
 * client stream can have in flight.
 */
const LARGE_POOL_BYTES_MAX = 8 * 1024 * 1024;

/** The size and the limit of a queue that all replicas share. */
export interface MemoryAccount {
  usedBytes: number;
  readonly bytesMax: number;
}

/** The memory accounting and batch pools of a node. */
export class NodeMemory {
  readonly budget: NodeBudget;
  /** The memory of pending proposals. At its limit, requests fail with `overloaded`. */
  readonly proposals: MemoryAccount;
  /** The memory of queued Raft messages. At its limit, messages are dropped. */
  readonly messages: MemoryAccount;
  /**
   * Pools of unused batches. Mostly idle logs need one small batch each, while
   * a busy log needs large ones.
   */
  readonly #smallPool: Batch[] = [];
  readonly #largePool: Batch[] = [];
  #largePoolBytes = 0;

  constructor(budget: NodeBudget = new NodeBudget()) {
    this.budget = budget;
    this.proposals = { usedBytes: 0, bytesMax: budget.limits.proposals };
    this.messages = { usedBytes: 0, bytesMax: budget.limits.raft_messages };
    budget.track("proposals", () => this.proposals.usedBytes);
    budget.track("raft_messages", () => this.messages.usedBytes);
  }

  /** Returns an empty batch, from a pool if possible. */
  acquireBatch(): Batch {
    const largeBatch = this.#largePool.pop();
    this.#largePoolBytes -= largeBatch?.capacityBytes ?? 0;
    return largeBatch ?? this.#smallPool.pop() ?? new Batch();
  }

  /** Clears a batch and returns it to its pool, unless the pool is full. */
  releaseBatch(batch: Batch): void {
    batch.clear();
    const { capacityBytes } = batch;
    if (capacityBytes <= SMALL_BATCH_BYTES_MAX) {
      if (this.#smallPool.length < SMALL_POOL_SIZE_MAX) {
        this.#smallPool.push(batch);
      }
    } else if (this.#largePoolBytes + capacityBytes <= LARGE_POOL_BYTES_MAX) {
      this.#largePool.push(batch);
      this.#largePoolBytes += capacityBytes;
    }
  }
}
