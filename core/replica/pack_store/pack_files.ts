/**
 * Stores packs as files in the directory "packs" of a replica. A file has its
 * final name only once it is complete and durable. Listing a large directory blocks
 * the event loop, so a replica lists it only once.
 */
import { allocateReleasable } from "../../bytes/releasable_bytes.ts";
import { makeDirectoryDurably } from "../../disk/directories.ts";
import type { Disk } from "../../env.ts";
import { isProglogError } from "../../errors.ts";
import type { ByteRange } from "../../object_store.ts";
import { isPackName } from "../../pack/names.ts";
import { damagedPackError } from "../../pack/pack_format.ts";

/** The name of the directory, relative to that of the replica. */
export const PACK_DIRECTORY_NAME = "packs";
const PACK_SUFFIX = ".pack";
const PARTIAL_SUFFIX = ".partial";

/**
 * Runs one write to a file, and may retry it with reserved space if the disk is
 * full.
 */
export type SpaceGuard = (bytes: number, write: () => void) => void;

/** The packs on a node's own disk. */
export class PackFiles {
  readonly #disk: Disk;
  readonly #directory: string;
  /** The packs that were written or found since `takeNewNames` was last called. */
  #newNames: string[] = [];
  #isListed = false;
  /** The paths of the partial files that are being written. */
  readonly #writing = new Set<string>();
  #writeCount = 0;
  /** The number of files that were deleted, and of those that durably were. */
  #removedCount = 0;
  #syncedRemovedCount = 0;

  constructor(options: { readonly disk: Disk; readonly directory: string }) {
    this.#disk = options.disk;
    this.#directory = `${options.directory}/${PACK_DIRECTORY_NAME}`;
  }

  /** The directory for the temporary files of compaction and its check. */
  get scratchDirectory(): string {
    return this.#directory;
  }

  /** Returns the names of the packs on disk. */
  list(): Set<string> {
    return new Set(this.#listFiles(PACK_SUFFIX).filter(isPackName));
  }

  /**
   * Returns the packs that have appeared since the last call. The first call
   * returns all packs, and removes the partial files of an earlier process.
   */
  takeNewNames(): string[] {
    if (!this.#isListed) {
      this.#removePartialFiles();
      this.#newNames = [...this.list()];
      this.#isListed = true;
    }
    return this.#newNames.splice(0);
  }

  /** Reports whether a pack is on disk. */
  has(name: string): boolean {
    return this.#disk.exists(this.#path(name));
  }

  /** Reads a range of a pack. Rejects with `corrupt` if it cannot be read. */
  async read(name: string, { position, length }: ByteRange) {
    try {
      const file = this.#disk.open(this.#path(name), "existing");
      try {
        const bytes = allocateReleasable(length);
        const count = await file.readAtAsync?.(bytes, position) ??
          file.readAt(bytes, position);
        if (count === length) return bytes;
      } finally {
        file.close();
      }
    } catch (error) {
      if (!isProglogError(error)) throw error;
      const problem = error.code === "not_found"
        ? "this node does not have it"
        : error.message;
      throw damagedPackError({ name }, problem, error);
    }
    throw damagedPackError({ name }, "its file is too short");
  }

  /**
   * Creates or replaces a pack, and resolves when it is durable. If `chunks` or
   * a write fails, nothing is left behind.
   */
  async write(
    name: string,
    chunks: AsyncIterable<Uint8Array>,
    guard: SpaceGuard,
  ): Promise<void> {
    const disk = this.#disk;
    if (this.#writeCount === 0 || !disk.exists(this.#directory)) {
      await makeDirectoryDurably(disk, this.#directory);
    }
    // A repair and an installation may copy the same pack concurrently.
    const path = `${this.#directory}/${name}.${this
      .#writeCount++}${PARTIAL_SUFFIX}`;
    this.#writing.add(path);
    try {
      await this.#writeFile(path, chunks, guard);
      disk.rename(path, this.#path(name));
      this.#newNames.push(name);
    } catch (error) {
      if (disk.exists(path)) disk.remove(path);
      throw error;
    } finally {
      this.#writing.delete(path);
    }
    await disk.syncDirectory(this.#directory);
  }

  async #writeFile(
    path: string,
    chunks: AsyncIterable<Uint8Array>,
    guard: SpaceGuard,
  ): Promise<void> {
    const open = () => this.#disk.open(path, "create_or_existing");
    guard(0, () => open().close());
    const file = open();
    try {
      file.truncate(0);
      let position = 0;
      for await (const chunk of chunks) {
        guard(chunk.length, () => file.writeAt(chunk, position));
        position += chunk.length;
      }
      await file.sync();
    } finally {
      file.close();
    }
  }

  /**
   * Makes the existing packs durable. A process that was killed may have left
   * one whose name is not.
   */
  async sync(): Promise<void> {
    if (!this.#disk.exists(this.#directory)) return;
    await this.#disk.syncDirectory(this.#directory);
  }

  /**
   * Durably removes packs, if they exist. `pause` runs after each file, because
   * freeing one takes time, and `names` is read only as needed.
   */
  async remove(
    names: Iterable<string> | AsyncIterable<string>,
    pause: () => Promise<void>,
  ): Promise<void> {
    const disk = this.#disk;
    for await (const name of names) {
      if (!this.has(name)) continue;
      disk.remove(this.#path(name));
      this.#removedCount += 1;
      await pause();
    }
    // A concurrent call may have deleted the files without syncing yet.
    const count = this.#removedCount;
    if (count <= this.#syncedRemovedCount) return;
    await disk.syncDirectory(this.#directory);
    this.#syncedRemovedCount = Math.max(this.#syncedRemovedCount, count);
  }

  #removePartialFiles(): void {
    for (const stem of this.#listFiles(PARTIAL_SUFFIX)) {
      const path = `${this.#directory}/${stem}${PARTIAL_SUFFIX}`;
      if (this.#writing.has(path)) continue;
      this.#disk.remove(path);
      this.#removedCount += 1;
    }
  }

  /** Returns the names, without the suffix, of the files that have it. */
  #listFiles(suffix: string): string[] {
    if (!this.#disk.exists(this.#directory)) return [];
    return this.#disk.list(this.#directory)
      .filter(({ name }) => name.endsWith(suffix))
      .map(({ name }) => name.slice(0, -suffix.length));
  }

  #path(name: string): string {
    return `${this.#directory}/${name}${PACK_SUFFIX}`;
  }
}
