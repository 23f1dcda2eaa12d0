/**
 * A `Disk` whose synchronous reads can abort instead of waiting for the device.
 * Inside `withoutBlocking`, a read that misses the page cache starts a
 * background fetch and throws to unwind the stack. The caller receives a
 * `Cold`, which holds a promise for the fetch, and retries the read once that
 * resolves. Elsewhere, reads go directly to the file and may block.
 *
 * Code that reads these files must therefore change shared state only after its
 * last read, and must rethrow errors that it does not recognize.
 */
import { assert } from "../assert.ts";
import type { Cold } from "../cold_read.ts";
import type { DirectoryEntry, Disk, DiskFile } from "../env.ts";
import { isProglogError } from "../errors.ts";
import {
  BLOCK_BYTES_PER_READ_MAX,
  BLOCKS_PER_READ_MAX,
  READ_AHEAD_BYTES_MAX,
} from "../limits.ts";
import {
  type Block,
  BlockCache,
  type BlockSource,
  type FileRange,
} from "./block_cache.ts";

/** The unit in which devices are read. Fetches are aligned to it. */
export const PAGE_BYTES = 4096;

/** The size from which a read is assumed to be part of a sequential scan. */
const BULK_READ_BYTES = 64 * 1024;

const WHOLE_FILE: FileRange = { start: 0, end: Infinity };

/**
 * A `DiskFile` with optional support for non-blocking reads. Any `DiskFile`
 * satisfies this interface.
 */
export interface LogFile extends DiskFile {
  /**
   * Reads like `DiskFile.readAt`. Inside `withoutBlocking`, it may stop after
   * `bytesMin` bytes if the rest would have to wait for the device.
   */
  readAt(into: Uint8Array, position: number, bytesMin?: number): number;
  /**
   * Starts fetching a range that will be read soon, unless too many fetches are
   * running. If a read is unwinding, its `Cold` also waits for this range.
   */
  prefetch?(range: FileRange): void;
  /**
   * Fetches a range even if it is in the page cache, so that a long scan yields
   * to the event loop between ranges. It never rejects.
   */
  load?(range: FileRange): Promise<void>;
}

/**
 * The work that an aborted read waits for, and the blocks that stay cached
 * until it is retried.
 */
type PendingWork =
  & Pick<Block, "settled">
  & Partial<Pick<Block, "pinnedBlocks">>;

/** The state of one call of `withoutBlocking`. */
interface Attempt {
  /** The blocks that have supplied bytes. */
  usedBlocks: Set<Block> | undefined;
  usedBytes: number;
  /** The block or other work that the attempt must wait for. */
  awaited: PendingWork | undefined;
  /** The block whose fetch the attempt has requested. */
  requestedBlock: Block | undefined;
  /**
   * The prefetches that the attempt also waits for, so that the retry finds
   * more data in memory.
   */
  prefetched: Promise<void>[] | undefined;
}

/** The state that the files of one disk share. */
interface SharedState {
  readonly cache: BlockCache;
  /**
   * The error that is thrown to unwind a read. It is created once, because
   * capturing a stack trace is expensive.
   */
  readonly wouldBlockError: Error;
  /** A buffer for testing whether one byte is in the page cache. */
  readonly probeBuffer: Uint8Array;
  attempt: Attempt | undefined;
}

/**
 * Wraps the disk of one log. All changes to the log's files must go through it,
 * because they invalidate fetched bytes.
 */
export class NonBlockingDisk implements Disk {
  readonly #disk: Disk;
  readonly #shared: SharedState = {
    cache: new BlockCache(),
    wouldBlockError: new Error("The read would block"),
    probeBuffer: new Uint8Array(1),
    attempt: undefined,
  };
  /**
   * The blocks of each file, by path. They outlive the handle that fetched
   * them.
   */
  readonly #blocks = new Map<string, Set<Block>>();

  /** Removes a file in the background. It is set if the wrapped disk has it. */
  readonly removeAsync?: (path: string) => Promise<void>;

  constructor(disk: Disk) {
    this.#disk = disk;
    const removeAsync = disk.removeAsync?.bind(disk);
    if (removeAsync === undefined) return;
    this.removeAsync = (path) => {
      this.#removeBlocks(path);
      return removeAsync(path);
    };
  }

  /** Whether the caller runs inside `withoutBlocking`. */
  get isNonBlocking(): boolean {
    return this.#shared.attempt !== undefined;
  }

  /**
   * Returns the result of `read`, or `Cold` if it would wait for the device.
   * Calls may be nested.
   */
  withoutBlocking<T>(read: () => T): T | Cold {
    const shared = this.#shared;
    const outer = shared.attempt;
    const attempt: Attempt = {
      usedBlocks: outer?.usedBlocks,
      usedBytes: outer?.usedBytes ?? 0,
      awaited: undefined,
      requestedBlock: undefined,
      prefetched: undefined,
    };
    shared.attempt = attempt;
    try {
      const result = read();
      if (attempt.awaited === undefined) return result;
    } catch (error) {
      if (attempt.awaited === undefined) throw error;
    } finally {
      shared.attempt = outer;
      this.#endAttempt(attempt, outer);
    }
    const { awaited: { settled }, prefetched } = attempt;
    if (prefetched === undefined) return { cold: settled };
    return { cold: Promise.all([settled, ...prefetched]).then(() => {}) };
  }

  /**
   * Aborts the current call of `withoutBlocking`, which returns a `Cold` that
   * waits for `settled`. The promise must not reject.
   */
  unwindUntil(settled: Promise<void>): never {
    const { attempt, wouldBlockError } = this.#shared;
    assert(attempt !== undefined, "Cannot unwind a read that may block");
    attempt.awaited ??= { settled };
    throw wouldBlockError;
  }

  /** Whether the exception being thrown comes from a read that would block. */
  get isUnwinding(): boolean {
    return this.#shared.attempt?.awaited !== undefined;
  }

  /**
   * Lets `withoutBlocking` return a result even though a read has unwound. That
   * read's fetch is cancelled unless it has started, so that it does not delay
   * other reads.
   */
  stopUnwinding(): void {
    const { attempt, cache } = this.#shared;
    if (attempt === undefined) return;
    if (attempt.requestedBlock !== undefined) {
      cache.cancel(attempt.requestedBlock);
    }
    attempt.requestedBlock = undefined;
    attempt.awaited = undefined;
    attempt.prefetched = undefined;
  }

  #endAttempt(
    { usedBlocks, usedBytes, awaited }: Attempt,
    outer?: Attempt,
  ): void {
    if (usedBlocks === undefined) return;
    if (outer !== undefined) Object.assign(outer, { usedBlocks, usedBytes });
    for (const block of usedBlocks) {
      if (awaited !== undefined) awaited.pinnedBlocks?.add(block);
      else if (outer !== undefined) return;
      else if (block.state === "failed") this.#shared.cache.discard(block);
      else block.hasServedRead = true;
    }
  }

  /** Discards the fetched bytes of a file, so that it is read again. */
  discardFetched(path: string): void {
    const blocks = this.#blocks.get(path);
    if (blocks) this.#shared.cache.invalidate(blocks, WHOLE_FILE);
  }

  /** Cancels or completes all fetches, so that closed files are released. */
  stopFetches(): Promise<void> {
    return this.#shared.cache.clear();
  }

  open(path: string, mode: Parameters<Disk["open"]>[1]): LogFile {
    const file = this.#disk.open(path, mode);
    if (file.readAtAsync === undefined) return file;
    const blocks = this.#blocks.get(path) ?? new Set();
    this.#blocks.set(path, blocks);
    return new NonBlockingFile(file, blocks, this.#shared);
  }

  remove(path: string): void {
    this.#removeBlocks(path);
    this.#disk.remove(path);
  }

  rename(from: string, to: string): void {
    this.#disk.rename(from, to);
    const blocks = this.#blocks.get(from);
    this.#blocks.delete(from);
    this.#removeBlocks(to);
    if (blocks !== undefined) this.#blocks.set(to, blocks);
  }

  #removeBlocks(path: string): void {
    this.discardFetched(path);
    this.#blocks.delete(path);
  }

  list(directory: string): DirectoryEntry[] {
    return this.#disk.list(directory);
  }
  makeDirectory(path: string): void {
    this.#disk.makeDirectory(path);
  }
  exists(path: string): boolean {
    return this.#disk.exists(path);
  }
  syncDirectory(path: string): Promise<void> {
    return this.#disk.syncDirectory(path);
  }
  lock(path: string): { release(): void } {
    return this.#disk.lock(path);
  }
  freeBytes(path: string): number {
    return this.#disk.freeBytes(path);
  }
  overwritesInPlace(path: string): boolean {
    return this.#disk.overwritesInPlace?.(path) ?? false;
  }
}

/** An open file of a `NonBlockingDisk`. */
class NonBlockingFile implements LogFile, BlockSource {
  readonly blocks: Set<Block>;
  readonly #file: DiskFile;
  readonly #shared: SharedState;
  /** The number of pending fetches that need the descriptor. */
  #retainCount = 0;
  #isCloseDeferred = false;

  constructor(file: DiskFile, blocks: Set<Block>, shared: SharedState) {
    this.#file = file;
    this.blocks = blocks;
    this.#shared = shared;
  }

  readAt(into: Uint8Array, position: number, bytesMin = into.length): number {
    const { attempt } = this.#shared;
    if (attempt === undefined) return this.#file.readAt(into, position);
    let count = 0;
    while (count < into.length) {
      const at = position + count;
      const rest = count === 0 ? into : into.subarray(count);
      const block = this.#find(at);
      if (block?.state === "done") {
        this.#use(block, attempt);
        if (at >= block.end) break;
        const length = Math.min(rest.length, block.end - at);
        const from = at - block.start;
        rest.set(block.bytes.subarray(from, from + length));
        count += length;
        continue;
      }
      const cachedCount = this.#file.readCachedAt?.(rest, at) ?? 0;
      count += cachedCount;
      if (cachedCount > 0) continue;
      if (count >= bytesMin) {
        const isBulk = rest.length >= BULK_READ_BYTES;
        if (isBulk) this.#prefetch({ start: at, end: at + rest.length });
        break;
      }
      if (block?.state === "failed") this.#use(block, attempt);
      // After a failed fetch, read the file directly so that the error is
      // thrown.
      if (block?.state === "failed" || isOverBudget(attempt)) {
        return count + this.#file.readAt(rest, at);
      }
      attempt.awaited ??= block ?? this.#request(at, rest.length, attempt);
      throw this.#shared.wouldBlockError;
    }
    return count;
  }

  /** Returns the block that covers `position`, preferring a completed one. */
  #find(position: number): Block | undefined {
    if (this.blocks.size === 0) return undefined;
    let found: Block | undefined;
    for (const block of this.blocks) {
      if (!block.covers(position)) continue;
      if (block.state === "done") return block;
      if (found?.state !== "failed") found = block;
    }
    return found;
  }

  #use(block: Block, attempt: Attempt): void {
    attempt.usedBlocks ??= new Set();
    if (attempt.usedBlocks.has(block)) return;
    attempt.usedBlocks.add(block);
    // One large entry must not exhaust the budget.
    attempt.usedBytes += Math.min(
      block.bytes.length,
      BLOCK_BYTES_PER_READ_MAX / 4,
    );
    this.#shared.cache.touch(block);
    if (block.triggersReadAhead) this.#readAhead(block);
  }

  /**
   * Fetches a missing range. If it continues another block, the reader is
   * sequential, so the size doubles and eventually read-ahead begins.
   */
  #request(start: number, length: number, attempt: Attempt): PendingWork {
    const { cache } = this.#shared;
    const previousBytes = this.#find(start - 1)?.bytes.length ?? 0;
    const end = start + Math.max(length, nextBlockBytes(previousBytes));
    const range = alignToPages({ start, end });
    const isRepeated = attempt.usedBlocks?.values().some((used) =>
      !used.hasServedRead
    );
    const block = isRepeated
      ? cache.requestFirst(this, range)
      : cache.request(this, range);
    if (block === undefined) return { settled: cache.drained };
    block.triggersReadAhead = previousBytes >= BULK_READ_BYTES;
    attempt.requestedBlock = block;
    return block;
  }

  #readAhead({ start, end, bytes }: Block): void {
    const isFull = end === start + bytes.length;
    if (!isFull) return;
    const range = { start: end, end: end + nextBlockBytes(bytes.length) };
    const next = this.#prefetch(range);
    if (next !== undefined) next.triggersReadAhead = true;
  }

  prefetch(range: FileRange): void {
    const block = this.#prefetch(range);
    if (block?.state !== "pending") return;
    const { attempt } = this.#shared;
    if (attempt?.awaited === undefined) return;
    (attempt.prefetched ??= []).push(block.settled);
  }

  /**
   * Returns the block at the start of `range`, and starts fetching the range if
   * there is none. Returns undefined if the page cache has the end of the range
   * or too many fetches are running.
   */
  #prefetch(range: FileRange): Block | undefined {
    const existing = this.#find(range.start);
    if (existing !== undefined) return existing;
    const { cache, probeBuffer } = this.#shared;
    if (this.#file.readCachedAt?.(probeBuffer, range.end - 1) === 1) {
      return undefined;
    }
    return cache.prefetch(this, alignToPages(range));
  }

  load(range: FileRange): Promise<void> {
    const { cache } = this.#shared;
    return cache.request(this, alignToPages(range))?.settled ?? cache.drained;
  }

  async fetchInto(into: Uint8Array, position: number): Promise<number> {
    return await this.#file.readAtAsync!(into, position);
  }

  retain(): void {
    this.#retainCount += 1;
  }

  release(): void {
    this.#retainCount -= 1;
    if (this.#retainCount > 0 || !this.#isCloseDeferred) return;
    this.#isCloseDeferred = false;
    try {
      this.#file.close();
    } catch (error) {
      // Durability depends only on `sync`, so a failed close loses no data.
      if (!isProglogError(error)) throw error;
    }
  }

  writeAt(bytes: Uint8Array, position: number): void {
    if (this.blocks.size > 0) {
      const range = { start: position, end: position + bytes.length };
      this.#shared.cache.invalidate(this.blocks, range);
    }
    this.#file.writeAt(bytes, position);
  }

  truncate(size: number): void {
    this.#shared.cache.invalidate(this.blocks, { start: size, end: Infinity });
    this.#file.truncate(size);
  }

  size(): number {
    return this.#file.size();
  }

  sync(): Promise<void> {
    return this.#file.sync();
  }

  /** Closes the file as soon as no fetch needs its descriptor. */
  close(): void {
    if (this.#retainCount > 0) this.#isCloseDeferred = true;
    else this.#file.close();
  }
}

/**
 * Reports whether an attempt has used more fetched data than may be pinned for
 * it. Such a read must block, because its retries would never complete.
 */
function isOverBudget({ usedBlocks, usedBytes }: Attempt): boolean {
  return usedBytes > BLOCK_BYTES_PER_READ_MAX ||
    (usedBlocks?.size ?? 0) >= BLOCKS_PER_READ_MAX;
}

function nextBlockBytes(previousBytes: number): number {
  return Math.min(2 * previousBytes, READ_AHEAD_BYTES_MAX);
}

function alignToPages({ start, end }: FileRange): FileRange {
  return {
    start: start - start % PAGE_BYTES,
    end: Math.ceil(end / PAGE_BYTES) * PAGE_BYTES,
  };
}
