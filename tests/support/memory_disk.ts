/**
 * An in-memory disk with fault injection. It can lose unsynced data, tear
 * writes, fill up, fail its Nth operation and delay syncs.
 *
 * It provides only the guarantees of POSIX: a directory entry is durable only
 * after its parent directory is synced, and losing a directory loses its
 * contents. All randomness comes from the `Random` passed to `crash`.
 */

import { ProglogError } from "../../core/errors.ts";
import type {
  AllocatingDisk,
  DirectoryEntry,
  DiskFile,
  FileAttributes,
  Random,
} from "../../core/env.ts";
import { parentDirectory } from "../../core/disk/directories.ts";
import { MemoryInode } from "./memory_inode.ts";
import type { MemoryPageCache } from "./memory_page_cache.ts";

/** The categories of disk operations, for `MemoryDisk.countedKinds`. */
export type OperationKind = "read" | "write" | "sync";

/**
 * Directory entries that change atomically: two for a rename, otherwise one.
 */
type NameChange = readonly {
  readonly path: string;
  /** The new target of the path, or null if the entry is removed. */
  readonly target: MemoryInode | "directory" | null;
}[];

const ROOTS = ["/", "."];

/**
 * A disk whose state is split into what programs see and what survives a power
 * loss.
 */
export class MemoryDisk implements AllocatingDisk {
  /** Maximum total size of all files. */
  capacityBytes = Infinity;
  /**
   * Whether overwrites and truncations need free space, as on btrfs and ZFS.
   */
  copiesOnWrite = false;
  /** Whether the disk reports in-place overwrites, so that logs are padded. */
  allowsPadding = false;
  /** The creation time of all files. A change makes them look like copies. */
  filesCreatedMs = 1;
  /** Whether the file system reports creation times, which ramfs does not. */
  hasCreationTimes = true;
  /** The offsets of all inode numbers and change times, and the mount point. */
  attributes = { inode: 0, changedMs: 0, mountPoint: "" };
  /** The attribute that each power loss changes, as a remount or a chown does. */
  unstableAttribute: "inode" | "changedMs" | undefined;
  /** The operation that brings `operationCount` to this value fails. */
  failOperation = Infinity;
  /** Total number of bytes read from files. */
  bytesRead = 0;
  writeCount = 0;
  /** The kinds of operations that increment `operationCount`. */
  countedKinds: readonly OperationKind[] = ["read", "write", "sync"];
  operationCount = 0;
  openFiles = 0;
  /** A hook that each sync awaits before it takes effect. */
  beforeSync: () => Promise<void> = () => Promise.resolve();
  /**
   * The page cache of the files that are opened from now on. Without one, reads
   * never wait, and files have no background reads.
   */
  pageCache: MemoryPageCache | undefined;
  readonly #directories = new Set<string>(ROOTS);
  readonly #durableDirectories = new Set<string>(ROOTS);
  readonly #live = new Map<string, MemoryInode>();
  readonly #durable = new Map<string, MemoryInode>();
  /** Unsynced directory changes, by parent directory. */
  readonly #pendingNames = new Map<string, NameChange[]>();
  readonly #locks = new Set<string>();
  /**
   * Incremented by `crash` and `kill`, which invalidates open files and locks.
   */
  #epoch = 0;
  /** A number that changes with each crash, and in a clone. */
  #cacheNumber = 0;

  open(
    path: string,
    mode: "create" | "existing" | "create_or_existing",
  ): DiskFile {
    this.#count(mode === "existing" ? "read" : "write", "open", path);
    const found = this.#live.get(path);
    if (found === undefined && mode === "existing") throw notFound(path);
    if (found !== undefined && mode === "create") {
      throw new ProglogError("already_exists", `Cannot create ${path}`);
    }
    if (found === undefined) this.#checkParent(path);
    const inode = found ?? new MemoryInode();
    if (found === undefined) this.#setName(path, inode);
    return this.#handle(path, inode);
  }

  allocate(path: string, size: number): void {
    const file = this.open(path, "create_or_existing");
    try {
      const position = file.size();
      if (size > position) {
        file.writeAt(new Uint8Array(size - position), position);
      }
    } finally {
      file.close();
    }
  }

  list(directory: string): DirectoryEntry[] {
    this.#count("read", "list", directory);
    if (!this.#directories.has(directory)) throw notFound(directory);
    const named = (kind: "file" | "directory") => (path: string) => ({
      name: path.slice(path.lastIndexOf("/") + 1),
      kind,
    });
    const isIn = (path: string) =>
      parentDirectory(path) === directory && !ROOTS.includes(path);
    return [
      ...[...this.#live.keys()].filter(isIn).map(named("file")),
      ...[...this.#directories].filter(isIn).map(named("directory")),
    ].sort((a, b) => a.name < b.name ? -1 : 1);
  }

  makeDirectory(path: string): void {
    this.#count("write", "make directory", path);
    if (this.#directories.has(path)) return;
    if (!this.#directories.has(parentDirectory(path))) {
      this.makeDirectory(parentDirectory(path));
    }
    this.#directories.add(path);
    this.#addChange([{ path, target: "directory" }]);
  }

  exists(path: string): boolean {
    return this.#live.has(path) || this.#directories.has(path);
  }

  remove(path: string): void {
    this.#count("write", "remove", path);
    if (!this.#live.has(path)) throw notFound(path);
    this.#setName(path, null);
  }

  rename(from: string, to: string): void {
    this.#count("write", "rename", from);
    const inode = this.#live.get(from);
    if (inode === undefined) throw notFound(from);
    this.#live.set(to, inode);
    this.#live.delete(from);
    // A rename is atomic, so a crash never loses both names.
    this.#addChange([
      { path: to, target: inode },
      { path: from, target: null },
    ]);
  }

  async syncDirectory(path: string): Promise<void> {
    this.#count("sync", "sync directory", path);
    if (!this.#directories.has(path)) throw notFound(path);
    const epoch = this.#epoch;
    const changes = this.#pendingNames.get(path) ?? [];
    const count = changes.length;
    await this.beforeSync();
    this.#checkEpoch(epoch);
    for (const change of changes.splice(0, count)) {
      this.#makeNameDurable(change);
    }
  }

  lock(path: string): { release(): void } {
    this.#count("write", "lock", path);
    if (this.#locks.has(path)) {
      throw new ProglogError("locked", `Cannot lock ${path}`);
    }
    if (!this.#live.has(path)) {
      this.#checkParent(path);
      this.#setName(path, new MemoryInode());
    }
    this.#locks.add(path);
    const epoch = this.#epoch;
    return {
      release: () => {
        if (epoch === this.#epoch) this.#locks.delete(path);
      },
    };
  }

  freeBytes(_path: string): number {
    return this.capacityBytes - this.#usedBytes();
  }

  createdMs(_path: string): number | undefined {
    return this.hasCreationTimes ? this.filesCreatedMs : undefined;
  }

  stat(path: string): FileAttributes {
    if (!this.exists(path)) throw notFound(path);
    const { inode, changedMs, mountPoint } = this.attributes;
    return {
      inode: this.filesCreatedMs * 1_000_000 + inode,
      realPath: mountPoint + path,
      modifiedMs: 1,
      changedMs: this.filesCreatedMs + changedMs,
    };
  }

  overwritesInPlace(_path: string): boolean {
    return this.allowsPadding && !this.copiesOnWrite;
  }

  /** Sets the capacity so that `bytes` are free. */
  setFreeBytes(bytes: number): void {
    this.capacityBytes = this.#usedBytes() + bytes;
  }

  /**
   * Simulates a power loss. A random subset of the unsynced writes and
   * directory changes survives. None does if `random` always returns 0.
   */
  crash(random: Random): void {
    this.#cacheNumber += 1;
    if (this.unstableAttribute) this.attributes[this.unstableAttribute] += 1;
    this.#end();
    for (const changes of this.#pendingNames.values()) {
      for (const change of changes) {
        if (random.nextU32() % 2 === 1) this.#makeNameDurable(change);
      }
    }
    this.#pendingNames.clear();
    const inodes = new Set([...this.#live.values(), ...this.#durable.values()]);
    for (const inode of inodes) inode.crash(random);
    this.#adoptDurable();
  }

  /**
   * Simulates `kill -9`. Open files and locks are released, and all writes
   * survive.
   */
  kill(): void {
    this.#end();
    for (const changes of this.#pendingNames.values()) {
      for (const change of changes) this.#makeNameDurable(change);
    }
    this.#pendingNames.clear();
    for (const inode of this.#live.values()) inode.keepAll();
  }

  cacheId(): string | undefined {
    return `cache ${this.#cacheNumber}`;
  }

  /** Returns the paths of all files, sorted. */
  paths(): string[] {
    return [...this.#live.keys()].sort();
  }

  /** Returns a copy of a file's content. Throws if the file does not exist. */
  contentOf(path: string): Uint8Array<ArrayBuffer> {
    const inode = this.#live.get(path);
    if (inode === undefined) throw notFound(path);
    return inode.content;
  }

  /** Durably creates or replaces a file, creating its directories as needed. */
  put(path: string, content: Uint8Array): void {
    for (
      let at = parentDirectory(path);
      !ROOTS.includes(at);
      at = parentDirectory(at)
    ) {
      this.#directories.add(at);
      this.#durableDirectories.add(at);
    }
    const inode = this.#live.get(path) ?? new MemoryInode();
    inode.replace(content);
    this.#live.set(path, inode);
    this.#durable.set(path, inode);
  }

  /** Makes all later reads of the sector at `position` fail. */
  breakSector(path: string, position: number): void {
    const inode = this.#live.get(path);
    if (inode === undefined) throw notFound(path);
    inode.breakSector(position);
  }

  /**
   * Returns a new disk on which the current content of all files is durable.
   */
  clone(): MemoryDisk {
    const copy = new MemoryDisk();
    copy.#cacheNumber = this.#cacheNumber + 1;
    copy.allowsPadding = this.allowsPadding;
    copy.filesCreatedMs = this.filesCreatedMs;
    copy.hasCreationTimes = this.hasCreationTimes;
    copy.attributes = { ...this.attributes };
    copy.unstableAttribute = this.unstableAttribute;
    for (const directory of this.#directories) {
      copy.#directories.add(directory);
      copy.#durableDirectories.add(directory);
    }
    for (const [path, inode] of this.#live) copy.put(path, inode.content);
    return copy;
  }

  #end(): void {
    this.#epoch += 1;
    this.#locks.clear();
    this.openFiles = 0;
    this.operationCount = 0;
    this.failOperation = Infinity;
  }

  #setName(path: string, inode: MemoryInode | null): void {
    if (inode === null) this.#live.delete(path);
    else this.#live.set(path, inode);
    this.#addChange([{ path, target: inode }]);
  }

  /**
   * Resets the visible state to the durable entries whose parent directories
   * are durable too.
   */
  #adoptDurable(): void {
    const survives = (path: string): boolean =>
      ROOTS.includes(path) ||
      (this.#durableDirectories.has(path) && survives(parentDirectory(path)));
    for (const directory of [...this.#durableDirectories]) {
      if (!survives(directory)) this.#durableDirectories.delete(directory);
    }
    for (const path of [...this.#durable.keys()]) {
      if (!survives(parentDirectory(path))) this.#durable.delete(path);
    }
    this.#directories.clear();
    for (const path of this.#durableDirectories) this.#directories.add(path);
    this.#live.clear();
    for (const [path, inode] of this.#durable) this.#live.set(path, inode);
  }

  #checkParent(path: string): void {
    if (!this.#directories.has(parentDirectory(path))) {
      throw notFound(parentDirectory(path));
    }
  }

  #addChange(change: NameChange): void {
    const path = change[0]?.path ?? "";
    const directory = parentDirectory(path);
    const changes = this.#pendingNames.get(directory) ?? [];
    changes.push(change);
    this.#pendingNames.set(directory, changes);
  }

  #makeNameDurable(change: NameChange): void {
    for (const { path, target } of change) {
      if (target === null) this.#durable.delete(path);
      else if (target === "directory") this.#durableDirectories.add(path);
      else this.#durable.set(path, target);
    }
  }

  #handle(path: string, inode: MemoryInode): DiskFile {
    const epoch = this.#epoch;
    let isOpen = true;
    this.openFiles += 1;
    const use = (kind: OperationKind, action: string) => {
      this.#checkEpoch(epoch);
      if (!isOpen) throw diskFailedError(action, path, "the file was closed");
      this.#count(kind, action, path);
    };
    const read = (into: Uint8Array, position: number) => {
      use("read", "read");
      if (inode.isBrokenIn(position, position + into.length)) {
        throw diskFailedError("read", path, "unreadable sector");
      }
      const length = inode.read(into, position);
      this.bytesRead += length;
      return length;
    };
    const { pageCache } = this;
    let backgroundReadCount = 0;
    const readAtAsync = async (into: Uint8Array, position: number) => {
      backgroundReadCount += 1;
      try {
        // Reading first makes the result stale if the file changes meanwhile.
        return read(into, position);
      } catch (error) {
        pageCache?.failedFiles.add(inode);
        throw error;
      } finally {
        await pageCache?.options.waitForDevice();
        pageCache?.load({ inode, position, length: into.length });
        backgroundReadCount -= 1;
      }
    };
    const readCachedAt = (into: Uint8Array, position: number) => {
      const range = { inode, position, length: into.length };
      const length = pageCache?.countReadable(range) ?? 0;
      const isReadable = length > 0 &&
        !inode.isBrokenIn(position, position + length);
      return isReadable ? read(into.subarray(0, length), position) : 0;
    };
    return {
      ...pageCache && { readAtAsync, readCachedAt },
      size: () => {
        use("read", "read size of");
        return inode.size;
      },
      readAt: (into, position) => {
        const length = read(into, position);
        pageCache?.recordBlockingRead(path, { inode, position, length });
        return length;
      },
      writeAt: (bytes, position) => {
        this.#checkEpoch(epoch);
        if (!isOpen) {
          throw diskFailedError("write", path, "the file was closed");
        }
        this.#write(path, inode, { bytes, position });
        pageCache?.load({ inode, position, length: bytes.length });
      },
      truncate: (size) => {
        use("write", "truncate");
        if (this.copiesOnWrite && this.freeBytes(path) <= 0) {
          throw diskFullError(path);
        }
        inode.truncate(size);
      },
      sync: async () => {
        this.#checkEpoch(epoch);
        if (!isOpen) throw diskFailedError("sync", path, "the file was closed");
        const count = inode.countPending();
        try {
          this.#count("sync", "sync", path);
        } catch (error) {
          inode.discardPending(count);
          throw error;
        }
        await this.beforeSync();
        this.#checkEpoch(epoch);
        inode.makeDurable(count);
      },
      close: () => {
        if (epoch !== this.#epoch) return;
        if (!isOpen) {
          throw diskFailedError("close", path, "the file is already closed");
        }
        if (backgroundReadCount > 0) {
          throw new Error(`${path} was closed during a background read`);
        }
        isOpen = false;
        this.openFiles -= 1;
      },
    };
  }

  #write(
    path: string,
    inode: MemoryInode,
    { bytes, position }: {
      readonly bytes: Uint8Array;
      readonly position: number;
    },
  ): void {
    this.writeCount += 1;
    try {
      this.#count("write", "write", path);
    } catch (error) {
      inode.write(bytes.subarray(0, bytes.length >> 1), position);
      throw error;
    }
    const growth = this.copiesOnWrite
      ? bytes.length
      : Math.max(0, position + bytes.length - inode.size);
    const free = this.capacityBytes === Infinity
      ? Infinity
      : this.capacityBytes - this.#usedBytes();
    if (growth > free) {
      const kept = Math.max(0, bytes.length - (growth - Math.max(0, free)));
      inode.write(bytes.subarray(0, kept), position);
      throw diskFullError(path);
    }
    inode.write(bytes, position);
  }

  /** Counts an operation, and throws if it is the one that should fail. */
  #count(kind: OperationKind, action: string, path: string): void {
    if (!this.countedKinds.includes(kind)) return;
    this.operationCount += 1;
    if (this.operationCount === this.failOperation) {
      throw diskFailedError(action, path, "injected fault");
    }
  }

  #checkEpoch(epoch: number): void {
    if (epoch !== this.#epoch) {
      throw new ProglogError("disk_failed", "The process has ended");
    }
  }

  #usedBytes(): number {
    let used = 0;
    for (const inode of new Set(this.#live.values())) used += inode.size;
    return used;
  }
}

function notFound(path: string): ProglogError {
  return new ProglogError("not_found", `Cannot find ${path}`);
}

function diskFullError(path: string): ProglogError {
  return new ProglogError("disk_full", `Cannot write ${path}: disk full`);
}

function diskFailedError(
  action: string,
  path: string,
  reason: string,
): ProglogError {
  return new ProglogError(
    "disk_failed",
    `Cannot ${action} ${path}: ${reason}`,
  );
}
