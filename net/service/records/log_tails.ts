/**
 * Lets the readers of a log share one wait for appends and one read of each
 * batch. A tail represents the end of a log: it waits for appends, wakes its
 * readers a few at a time, and caches the batches that they read. It belongs to
 * no caller, so each reader checks its own access and tracks its own position.
 */
import type { Scheduler } from "../../../core/env.ts";
import { type Offset, offset } from "../../../core/ids.ts";
import { LinkedMap } from "../../../core/collections/linked_map.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { CHECK_INTERVAL_MS } from "../access/access_watcher.ts";
import type { Node } from "../node.ts";
import type { RecordBatch } from "../types.ts";
import type { ReadableLog } from "./fetch.ts";
import { leaderlessError } from "./fetch_stream.ts";

/** The number of bytes that add one unit to the cost of a delivery. */
const DELIVERY_BYTES = 8 * 1024;
/** The cost of a delivery whose batch is not cached and must be read. */
const READ_COST = 8;
/** Bounds on the cached batches of all tails. The newest batch is always kept. */
const CACHE_BYTES_MAX = 4 * 1024 * 1024;
const CACHE_BATCHES_MAX = 1_024;

/** A reader that waits at a tail. */
export interface TailWaiter {
  /** The offset of the next record that the reader needs. */
  readonly from: Offset;
  /** Ends the wait. `failure` is the error that the reader must end with, if any. */
  wake(failure?: unknown): void;
}

/** The tails of a node. A tail exists while it has readers. */
export class LogTails {
  readonly #node: Node;
  readonly #scheduler: Scheduler;
  readonly #shared: SharedResources;
  /**
   * The tails by log ID and name. The name is part of the key because a rename
   * must end the readers that use the former name.
   */
  readonly #tails = new Map<string, LogTail>();
  #guardGeneration = 0;
  #cancelCheck: (() => void) | undefined;

  constructor(node: Node, scheduler: Scheduler) {
    this.#node = node;
    this.#scheduler = scheduler;
    this.#shared = {
      slicer: node.raftGroup.timeSlicer,
      cache: new BatchCache(),
    };
  }

  /** Adds a reader to the tail of a log. The reader must call `leave` when it ends. */
  join(opened: ReadableLog): LogTail {
    const key = `${opened.log.id}:${opened.name}`;
    const tail = this.#tails.get(key) ?? new LogTail(key, opened, this.#shared);
    this.#tails.set(key, tail);
    tail.readerCount += 1;
    if (this.#cancelCheck === undefined) {
      this.#guardGeneration = this.#node.guard.generation;
      this.#scheduleCheck();
    }
    return tail;
  }

  /** Removes a reader, and closes the tail if it was the last one. */
  leave(tail: LogTail): void {
    tail.readerCount -= 1;
    if (tail.readerCount > 0) return;
    tail.close();
    this.#tails.delete(tail.key);
    if (this.#tails.size > 0) return;
    this.#cancelCheck?.();
    this.#cancelCheck = undefined;
  }

  #scheduleCheck(): void {
    this.#cancelCheck = this.#scheduler.after(CHECK_INTERVAL_MS, () => {
      const { guard: { generation }, fencedError } = this.#node;
      if (generation !== this.#guardGeneration || fencedError !== undefined) {
        for (const tail of this.#tails.values()) tail.interrupt();
      }
      this.#guardGeneration = generation;
      this.#scheduleCheck();
    });
  }
}

/** The time slicer and the cache that all tails of a node share. */
interface SharedResources {
  readonly slicer: TimeSlicer;
  readonly cache: BatchCache;
}

/**
 * The end of one log, as its readers see it. It advances in rounds: a round publishes
 * the new end and wakes every waiting reader. Records that arrive during a round form
 * one batch in the next, so the work per reader does not grow with the rate of appends.
 */
export class LogTail {
  readonly key: string;
  /** The number of readers, waiting or not. `LogTails` maintains it. */
  readerCount = 0;
  readonly #opened: ReadableLog;
  readonly #shared: SharedResources;
  /**
   * The ID under which the log's name is registered. Unlike `ServedLog.id`, it
   * is also set for the default log.
   */
  readonly #logId: number | undefined;
  /** The cached batches by the offset at which they were read. */
  readonly #batches = new Map<number, RecordBatch>();
  readonly #unsubscribe: () => void;
  #waiters = new Set<TailWaiter>();
  #end: Offset;
  #interruption = new AbortController();
  #isLeaderless = false;
  #isRunning = false;

  constructor(key: string, opened: ReadableLog, shared: SharedResources) {
    const { raftGroup, name, log } = opened;
    this.key = key;
    this.#opened = opened;
    this.#shared = shared;
    this.#logId = raftGroup.replica.logs.findId(name);
    this.#end = log.stableOffset;
    // A node without a leader may be partitioned, and its readers would stall.
    this.#unsubscribe = raftGroup.forwarder.onLeaderless(() => {
      if (this.#waiters.size === 0) return;
      this.#isLeaderless = true;
      this.interrupt();
    });
  }

  /** The offset up to which readers read, so that they all need the same batches. */
  get end(): Offset {
    return this.#end;
  }

  /** Returns the cached batch that was read at an offset, if there is one. */
  findBatch(from: Offset): RecordBatch | undefined {
    return this.#batches.get(from);
  }

  /** Offers a batch to the other readers. It must not be modified afterwards. */
  shareBatch(from: Offset, batch: RecordBatch): void {
    if (this.readerCount === 1 || this.#batches.has(from)) return;
    this.#shared.cache.add(batch, { batches: this.#batches, from });
  }

  /**
   * Charges one delivery to the shared budget. If that is exhausted, returns a
   * promise that resolves when the delivery may start.
   */
  chargeDelivery(from: Offset): Promise<void> | undefined {
    const bytes = this.findBatch(from)?.buffer.length;
    const cost = bytes === undefined ? READ_COST : 1 + bytes / DELIVERY_BYTES;
    return this.#shared.slicer.take("delivery", cost);
  }

  /**
   * Registers a reader to be woken in the next round. The round charges the
   * reader's next delivery to the budget.
   */
  addWaiter(waiter: TailWaiter): void {
    this.#waiters.add(waiter);
    // `#run` passes its errors to the waiters.
    if (!this.#isRunning) void this.#run();
  }

  /** Cancels a wait. Returns false if the current round is about to end it. */
  removeWaiter(waiter: TailWaiter): boolean {
    return this.#waiters.delete(waiter);
  }

  /** Starts a round without new records, so that the readers check their access. */
  interrupt(): void {
    this.#interruption.abort("interrupted");
  }

  /** Ends the wait for appends, and drops the cached batches. */
  close(): void {
    this.#unsubscribe();
    this.interrupt();
    for (const batch of this.#batches.values()) {
      this.#shared.cache.delete(batch);
    }
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiters.size > 0) {
      const failure = await this.#waitForChange();
      const waiters = this.#waiters;
      this.#waiters = new Set();
      for (const waiter of waiters) {
        const delay = this.chargeDelivery(waiter.from);
        if (delay !== undefined) await delay;
        waiter.wake(failure);
      }
    }
    this.#isRunning = false;
  }

  /** Waits for a change and advances the end. Returns the error for the waiters, if any. */
  async #waitForChange(): Promise<unknown> {
    const { raftGroup, name, log } = this.#opened;
    try {
      // The replica signals a rename or deletion only to waits that are in
      // progress, so check for one first.
      if (raftGroup.replica.logs.findId(name) === this.#logId) {
        await log.whenReadable(this.#end, this.#interruption.signal);
      }
      this.#end = offset(Math.max(this.#end, log.stableOffset));
      return this.#isLeaderless
        ? leaderlessError(raftGroup.replica, name)
        : undefined;
    } catch (error) {
      return error;
    } finally {
      this.#isLeaderless = false;
      if (this.#interruption.signal.aborted) {
        this.#interruption = new AbortController();
      }
    }
  }
}

/** The map in which a tail looks up a cached batch, and the key of the batch. */
interface CacheSlot {
  readonly batches: Map<number, RecordBatch>;
  readonly from: Offset;
}

/** Bounds the batches that all tails cache, by evicting the oldest. */
class BatchCache {
  /** The batches, oldest first. */
  readonly #slots = new LinkedMap<RecordBatch, CacheSlot>();
  #bytes = 0;

  add(batch: RecordBatch, slot: CacheSlot): void {
    this.#bytes += retainedBytes(batch);
    for (const oldest of this.#slots.keys()) {
      const hasSpace = this.#bytes <= CACHE_BYTES_MAX &&
        this.#slots.size < CACHE_BATCHES_MAX;
      if (hasSpace) break;
      this.delete(oldest);
    }
    slot.batches.set(slot.from, batch);
    this.#slots.set(batch, slot);
  }

  delete(batch: RecordBatch): void {
    const slot = this.#slots.get(batch);
    slot?.batches.delete(slot.from);
    this.#slots.delete(batch);
    this.#bytes -= retainedBytes(batch);
  }
}

/** Returns the memory that a batch keeps alive, which may exceed its records. */
function retainedBytes({ buffer }: RecordBatch): number {
  return buffer.buffer.byteLength;
}
