/**
 * A page cache for `MemoryDisk`. It tracks which pages are resident, so that
 * reads of the others must wait for the device: in the background, or by
 * blocking, which it reports.
 */
import type { Random } from "../../core/env.ts";
import type { MemoryInode } from "./memory_inode.ts";

/** The behavior of a `MemoryPageCache`. */
export interface PageCacheOptions {
  readonly pageBytes: number;
  /** Whether `readCachedAt` never succeeds, as on systems other than Linux. */
  readonly isOpaque: boolean;
  /** Resolves when the device has completed a background read. */
  readonly waitForDevice: () => Promise<void>;
  /** Called when a synchronous read needs a page that is not resident. */
  readonly onBlockingRead: (path: string) => void;
}

/** A range of a file. */
export interface PageRange {
  readonly inode: MemoryInode;
  readonly position: number;
  readonly length: number;
}

/** The set of resident pages of a disk, which is initially empty. */
export class MemoryPageCache {
  readonly options: PageCacheOptions;
  /** Whether every page counts as resident, as it must for a checker's reads. */
  isBypassed = false;
  /**
   * The files in which a background read has failed. Their blocking reads are
   * not reported, because that is how a reader learns of the error.
   */
  readonly failedFiles = new Set<MemoryInode>();
  readonly #resident = new Map<MemoryInode, Set<number>>();

  constructor(options: PageCacheOptions) {
    this.options = options;
  }

  /** Returns the number of leading bytes that `readCachedAt` may return. */
  countReadable(range: PageRange): number {
    const isHidden = this.options.isOpaque && !this.isBypassed;
    return isHidden ? 0 : this.#countResident(range);
  }

  #countResident({ inode, position, length }: PageRange): number {
    const end = Math.min(inode.size, position + length);
    if (this.isBypassed) return Math.max(0, end - position);
    const { pageBytes } = this.options;
    const pages = this.#resident.get(inode);
    let page = Math.floor(position / pageBytes);
    while (page * pageBytes < end && pages?.has(page)) page += 1;
    return Math.max(0, Math.min(end, page * pageBytes) - position);
  }

  /** Makes a range resident. */
  load({ inode, position, length }: PageRange): void {
    const { pageBytes } = this.options;
    const pages = this.#resident.get(inode) ?? new Set();
    this.#resident.set(inode, pages);
    const end = Math.min(inode.size, position + length);
    const firstPage = Math.floor(position / pageBytes);
    for (let page = firstPage; page * pageBytes < end; page++) pages.add(page);
  }

  /** Records a synchronous read, and reports it if it waits for the device. */
  recordBlockingRead(path: string, range: PageRange): void {
    const { inode, position, length } = range;
    const existingBytes = Math.min(length, inode.size - position);
    if (this.#countResident(range) >= existingBytes) return;
    if (!this.failedFiles.has(inode)) this.options.onBlockingRead(path);
    this.load(range);
  }

  /** Evicts all pages, or about half of them if `random` is given. */
  evict(random?: Random): void {
    if (random === undefined) return this.#resident.clear();
    for (const pages of this.#resident.values()) {
      for (const page of pages) {
        if (random.nextU32() % 2 === 0) pages.delete(page);
      }
    }
  }
}
