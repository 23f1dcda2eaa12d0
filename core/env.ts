/**
 * The interfaces through which the core modules access time, randomness and
 * files. The agent passes the implementations in `net/os`; the simulators pass
 * those in `tests/sim`.
 */

/** A wall clock and a monotonic clock. */
export interface Clock {
  /**
   * Returns milliseconds since the Unix epoch. The value may jump in either
   * direction.
   */
  wallMs(): number;
  /**
   * Returns milliseconds since an arbitrary fixed point. The value never
   * decreases.
   */
  monotonicMs(): number;
}

/**
 * Schedules one-shot timers. A callback never runs synchronously inside
 * `after`.
 */
export interface Scheduler {
  /** Runs `callback` after `delayMs`; the returned function cancels it. */
  after(delayMs: number, callback: () => void): () => void;
  /**
   * Runs `callback` after the event loop has processed its pending I/O. Unlike a
   * timer of the runtime, it has no minimum delay. The returned function cancels it.
   * A busy loop may not look for new I/O first, so long work yields through `TimeSlicer`.
   */
  afterPoll?(callback: () => void): () => void;
  /**
   * Hints that the process is awake, so that timers that are due but were
   * delayed for coalescing can run now and save a wake-up.
   */
  catchUp?(): void;
}

/** A source of random numbers, which a simulator can seed. */
export interface Random {
  /** Returns an integer from 0 to 2^32 - 1. */
  nextU32(): number;
}

/**
 * A file system with these durability guarantees:
 *
 * 1. Data written by `writeAt` is immediately visible to `readAt`, but survives
 *    a crash only if a later `sync()` of the same file resolved.
 * 2. Creating, renaming or removing a file or directory survives a crash only
 *    if a later `syncDirectory()` of its parent resolved. If a directory is
 *    lost, so is its content.
 * 3. After a crash, an unsynced write may be complete, partial or missing.
 * 4. A failed `sync()` guarantees nothing about any unsynced write: the file
 *    must be read again before its content is trusted.
 *
 * Reads and writes are synchronous, which was measured to be 20 to 50 times
 * cheaper than asynchronous calls; only `sync` waits for the device. A read
 * that misses the page cache blocks the process for one disk access, unless
 * it uses the optional `readCachedAt` and `readAtAsync` of `DiskFile`.
 */
export interface Disk {
  /**
   * Opens a file for reading and writing. Mode "create" throws `already_exists`
   * if the file exists, and mode "existing" throws `not_found` if it does not.
   */
  open(
    path: string,
    mode: "create" | "existing" | "create_or_existing",
  ): DiskFile;
  /**
   * Returns the entries of a directory, sorted by name. Throws `not_found` if
   * it does not exist.
   */
  list(directory: string): DirectoryEntry[];
  /**
   * Creates a directory and any missing parents. The new entries are not
   * synced; use `makeDirectoryDurably` for that.
   */
  makeDirectory(path: string): void;
  /** Reports whether a file or directory exists. */
  exists(path: string): boolean;
  /** Removes a file. */
  remove(path: string): void;
  /**
   * Removes a file without blocking the event loop, which matters for a large
   * file. If this method is absent, `remove` is used.
   */
  removeAsync?(path: string): Promise<void>;
  /** Atomically renames a file, replacing `to` if it exists. */
  rename(from: string, to: string): void;
  /** Makes the entries of a directory durable. */
  syncDirectory(path: string): Promise<void>;
  /**
   * Acquires an exclusive file lock. Throws `locked` if another process holds
   * it.
   */
  lock(path: string): { release(): void };
  /**
   * Returns the bytes available to this user on the file system of `path`, or
   * Infinity if the file system reports no size.
   */
  freeBytes(path: string): number;
  /**
   * Reports whether the file system of `path` is known to overwrite data in
   * place, so that syncing an overwrite is cheaper than syncing an append. If
   * this method is absent, the result is assumed to be false.
   */
  overwritesInPlace?(path: string): boolean;
  /**
   * Returns an ID of the cache that holds the unsynced writes of a file. It
   * survives the end of a process, and changes with a crash of the system, or if
   * the file is copied. Returns undefined if the system provides none.
   */
  cacheId?(path: string): string | undefined;
  /**
   * Returns the time at which the file system created a file or directory, or
   * undefined if it does not record one. A copy has its own time, unless it is a
   * copy of the entire device.
   */
  createdMs?(path: string): number | undefined;
  /** Returns the attributes of a file or directory. Throws if it does not exist. */
  stat?(path: string): FileAttributes;
}

/** The attributes that a file system keeps for a file or directory. */
export interface FileAttributes {
  readonly inode: number;
  /** The absolute path, without symbolic links. */
  readonly realPath: string;
  /** The time of the last write (mtime), which a copy may preserve. */
  readonly modifiedMs: number;
  /** The time of the last change of the inode (ctime), which no program can set. */
  readonly changedMs: number;
}

/** A disk on which space can be reserved. */
export interface AllocatingDisk extends Disk {
  /**
   * Creates or extends a file to `size` bytes of unspecified content and
   * allocates all its blocks. After `disk_full` the file may be partly
   * extended.
   */
  allocate(path: string, size: number, options?: {
    /** The size of the prefix that is known to have its blocks already. */
    readonly allocatedBytes: number;
  }): void;
}

/** An entry returned by `Disk.list`. */
export interface DirectoryEntry {
  readonly name: string;
  readonly kind: "file" | "directory" | "other";
}

/** An open file. */
export interface DiskFile {
  /** Returns the current size of the file in bytes. */
  size(): number;
  /**
   * Reads up to `into.length` bytes and returns the number read, which is
   * smaller only at the end of the file.
   */
  readAt(into: Uint8Array, position: number): number;
  /**
   * Reads as many leading bytes as are available without waiting for the
   * device, and returns their number, which may be 0 anywhere in the file.
   */
  readCachedAt?(into: Uint8Array, position: number): number;
  /**
   * Reads like `readAt`, but in the background. The file must stay open until
   * the promise settles. Without this method, all reads of the file block.
   */
  readAtAsync?(into: Uint8Array, position: number): Promise<number>;
  /**
   * Writes all of `bytes`, or throws `disk_full` or `disk_failed`. After an
   * error, any prefix of `bytes` may have been written.
   */
  writeAt(bytes: Uint8Array, position: number): void;
  /** Sets the size of the file. */
  truncate(size: number): void;
  /** Flushes the file with fdatasync. See guarantees 1 and 4 of `Disk`. */
  sync(): Promise<void>;
  /** Closes the file without syncing it. */
  close(): void;
}
