/**
 * Fetches ranges of files in the background for reads that missed the page
 * cache, and keeps the bytes until those reads are retried. The numbers of
 * running fetches, queued fetches and cached bytes are bounded.
 */
import { allocateReleasable, releaseBytes } from "../bytes/releasable_bytes.ts";
import {
  BLOCK_BYTES_CACHED_MAX,
  BLOCKS_CACHED_MAX,
  FETCH_BYTES_RUNNING_MAX,
  FETCHES_QUEUED_MAX,
  FETCHES_RUNNING_MAX,
} from "../limits.ts";
import { LinkedSet } from "../collections/linked_map.ts";

/** An open file from which ranges can be fetched. */
export interface BlockSource {
  /** The blocks of the file, shared by all its open handles. */
  readonly blocks: Set<Block>;
  /** Reads like `DiskFile.readAtAsync`. */
  fetchInto(into: Uint8Array, position: number): Promise<number>;
  /** Keeps the file open until the matching call of `release`. */
  retain(): void;
  release(): void;
}

/** A range of file positions. `end` is exclusive. */
export interface FileRange {
  readonly start: number;
  readonly end: number;
}

/** A range of a file that is being fetched or has been fetched. */
export class Block {
  readonly source: BlockSource;
  readonly start: number;
  /** The end of the valid range. It moves back when the file changes. */
  end: number;
  state: "pending" | "done" | "failed" = "pending";
  bytes: Uint8Array = new Uint8Array(0);
  /** Whether the file ends at `end`. */
  isAtFileEnd = false;
  /** Whether a read that used the block has completed. */
  hasServedRead = false;
  /** Whether using the block starts a fetch of the range after it. */
  triggersReadAhead = false;
  /** Whether the file has been written or truncated since the fetch began. */
  hasFileChanged = false;
  /**
   * The blocks that the reads waiting for this one have already used. They stay
   * cached, because the retries will need them again.
   */
  readonly pinnedBlocks: Set<Block> = new Set();
  /** Resolves when the state is no longer "pending". */
  readonly settled: Promise<void>;
  readonly resolve: () => void;

  constructor(source: BlockSource, { start, end }: FileRange) {
    this.source = source;
    this.start = start;
    this.end = end;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.settled = promise;
    this.resolve = resolve;
  }

  /** Reports whether the block determines the result of a read at `position`. */
  covers(position: number): boolean {
    return position >= this.start && (position < this.end || this.isAtFileEnd);
  }
}

/** Runs the fetches of one log and caches the blocks. */
export class BlockCache {
  readonly #queue: Block[] = [];
  /**
   * The block that was last in the queue when the queue became full. `request`
   * accepts no fetch until this block settles.
   */
  #barrier: Block | undefined;
  readonly #running = new Set<Block>();
  #runningBytes = 0;
  /** The settled blocks, least recently used first. */
  readonly #cached = new LinkedSet<Block>();
  #cachedBytes = 0;

  /**
   * Starts or queues a fetch, in order of arrival. Returns undefined if the
   * queue is full; the read must then wait for `drained`.
   */
  request(source: BlockSource, range: FileRange): Block | undefined {
    this.#barrier ??= this.#queue[FETCHES_QUEUED_MAX - 1];
    if (this.#barrier !== undefined) return undefined;
    const block = createBlock(source, range);
    this.#queue.push(block);
    this.#startQueued();
    return block;
  }

  /**
   * Queues a fetch ahead of all others. It is used for a read that already pins
   * blocks, so that few reads pin memory at a time.
   */
  requestFirst(source: BlockSource, range: FileRange): Block {
    const block = createBlock(source, range);
    this.#queue.unshift(block);
    this.#startQueued();
    return block;
  }

  /**
   * Resolves when a full queue accepts requests again. Requests are rejected
   * until then, so that the reads that have waited longest are retried first.
   */
  get drained(): Promise<void> {
    return this.#barrier?.settled ?? Promise.resolve();
  }

  /** Cancels a fetch unless it has started. */
  cancel(block: Block): void {
    const at = this.#queue.indexOf(block);
    if (at < 0) return;
    this.#queue.splice(at, 1);
    this.discard(block);
    this.#settle(block, "failed");
  }

  /**
   * Starts a fetch for which no read waits yet. Returns undefined, and does
   * nothing, if that could delay other fetches.
   */
  prefetch(source: BlockSource, range: FileRange): Block | undefined {
    const hasRoom = this.#queue.length === 0 &&
      this.#running.size < FETCHES_RUNNING_MAX * 3 / 4 &&
      this.#runningBytes < FETCH_BYTES_RUNNING_MAX / 2;
    return hasRoom ? this.request(source, range) : undefined;
  }

  /** Marks a settled block as the most recently used. */
  touch(block: Block): void {
    if (this.#cached.has(block)) this.#cached.addLast(block);
  }

  /**
   * Discards the cached bytes that a change to a range of a file makes stale.
   */
  invalidate(blocks: Set<Block>, { start, end }: FileRange): void {
    for (const block of blocks) {
      block.hasFileChanged = true;
      block.isAtFileEnd = false;
      // Keep the bytes before the change, so that appends cannot starve a read.
      if (end > block.start) block.end = Math.min(block.end, start);
      if (block.end <= block.start) this.discard(block);
    }
  }

  /** Makes a block unusable. Reads that wait for it are still woken. */
  discard(block: Block): void {
    block.end = block.start;
    block.isAtFileEnd = false;
    block.hasFileChanged = true;
    this.#evict(block);
  }

  /** Cancels the queued fetches, waits for the others and empties the cache. */
  async clear(): Promise<void> {
    for (const block of [...this.#queue, ...this.#running, ...this.#cached]) {
      this.discard(block);
    }
    for (const block of this.#queue.splice(0)) this.#settle(block, "failed");
    for (const block of [...this.#running]) await block.settled;
  }

  #startQueued(): void {
    while (
      this.#running.size < FETCHES_RUNNING_MAX &&
      this.#runningBytes < FETCH_BYTES_RUNNING_MAX
    ) {
      const block = this.#queue.shift();
      if (block === undefined) return;
      this.#start(block);
    }
  }

  #start(block: Block): void {
    const bytes = allocateReleasable(Math.max(0, block.end - block.start));
    block.bytes = bytes;
    this.#running.add(block);
    this.#runningBytes += bytes.length;
    const finish = (state: "done" | "failed") => {
      this.#running.delete(block);
      this.#runningBytes -= bytes.length;
      this.#settle(block, state);
      this.#startQueued();
    };
    block.source.fetchInto(bytes, block.start).then(
      (count) => {
        block.end = Math.min(block.end, block.start + count);
        block.isAtFileEnd = count < bytes.length && !block.hasFileChanged;
        finish("done");
      },
      // The retried read accesses the file directly, and gets the error there.
      () => finish("failed"),
    );
  }

  #settle(block: Block, state: "done" | "failed"): void {
    block.state = state;
    if (block === this.#barrier) this.#barrier = undefined;
    const needed = new Set([...block.pinnedBlocks, block]);
    block.pinnedBlocks.clear();
    for (const other of needed) this.#insert(other);
    for (const oldest of this.#cached) {
      const isFull = this.#cachedBytes > BLOCK_BYTES_CACHED_MAX ||
        this.#cached.size > BLOCKS_CACHED_MAX;
      if (!isFull || needed.has(oldest)) break;
      if (!this.#isPinned(oldest)) this.#evict(oldest);
    }
    block.source.release();
    block.resolve();
  }

  #isPinned(block: Block): boolean {
    const pins = (other: Block) => other.pinnedBlocks.has(block);
    return this.#queue.some(pins) || this.#running.values().some(pins);
  }

  #insert(block: Block): void {
    if (!block.source.blocks.has(block)) return;
    if (!this.#cached.has(block)) this.#cachedBytes += block.bytes.length;
    this.#cached.addLast(block);
  }

  #evict(block: Block): void {
    block.source.blocks.delete(block);
    if (!this.#cached.delete(block)) return;
    this.#cachedBytes -= block.bytes.length;
    releaseBytes(block.bytes);
  }
}

function createBlock(source: BlockSource, range: FileRange): Block {
  const block = new Block(source, range);
  source.blocks.add(block);
  source.retain();
  return block;
}
