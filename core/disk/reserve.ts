/**
 * A ballast file that reserves disk space for the writes that must succeed on a
 * full disk: Raft votes, and the writes needed to delete data. Its content is
 * never read. The caller decides which writes may use the space.
 */
import type { AllocatingDisk } from "../env.ts";
import { isProglogError } from "../errors.ts";
import { withFile } from "./directories.ts";

/** Maximum growth in one call, which bounds how long the call blocks. */
const GROWTH_STEP_BYTES = 8 * 1024 * 1024;

/** The location and maximum size of a `Reserve`. */
export interface ReserveOptions {
  readonly disk: AllocatingDisk;
  readonly path: string;
  /** Maximum size of the file. */
  readonly bytesMax: number;
}

/** Grows and shrinks the reserve file. */
export class Reserve {
  /** Maximum size of the file. */
  readonly bytesMax: number;
  readonly #disk: AllocatingDisk;
  readonly #path: string;
  #sizeBytes: number | undefined;
  #releasedBytes = 0;
  /**
   * Whether all blocks of the file are known to be allocated. A copied file may
   * be sparse.
   */
  #isAllocated = false;

  constructor({ disk, path, bytesMax }: ReserveOptions) {
    this.#disk = disk;
    this.#path = path;
    this.bytesMax = bytesMax;
  }

  /** The current size of the file, or 0 if it does not exist. */
  get sizeBytes(): number {
    return this.#sizeBytes ??= this.#disk.exists(this.#path)
      ? withFile(this.#disk, this.#path, (file) => file.size())
      : 0;
  }

  /** The space that was released and has not been reclaimed yet. */
  get releasedBytes(): number {
    return this.#releasedBytes;
  }

  /**
   * Shrinks the file by up to `bytes`, but not below `keptBytes`. Returns false
   * if there is nothing to release.
   */
  release(
    bytes: number,
    { keptBytes = 0 }: { readonly keptBytes?: number } = {},
  ): boolean {
    const previousBytes = this.sizeBytes;
    if (previousBytes <= keptBytes) return false;
    this.#shrinkTo(Math.max(keptBytes, previousBytes - bytes));
    this.#releasedBytes += previousBytes - this.sizeBytes;
    return true;
  }

  /**
   * Resizes the file towards `targetBytes`, growing it by at most
   * `GROWTH_STEP_BYTES`, and reports whether it grew. Released space is
   * reclaimed even if that fills the disk. Beyond that, the file grows only
   * while it is smaller than the free space.
   */
  resize(targetBytes: number, freeBytes: number): boolean {
    // An operator may have removed the file.
    if (!this.#disk.exists(this.#path)) this.#sizeBytes = 0;
    const cappedTargetBytes = Math.min(targetBytes, this.bytesMax);
    if (this.sizeBytes > cappedTargetBytes) this.#shrinkTo(cappedTargetBytes);
    const missingBytes = cappedTargetBytes - this.sizeBytes;
    this.#releasedBytes = Math.min(this.#releasedBytes, missingBytes);
    const allowedBytes = this.#releasedBytes > 0
      ? Math.min(this.#releasedBytes, freeBytes)
      : Math.min(missingBytes, Math.floor((freeBytes - this.sizeBytes) / 2));
    return this.#grow(Math.max(0, allowedBytes));
  }

  /**
   * Reclaims as much of the released space as possible, before other writes can
   * use it. This takes more than one allocation only if `release` had to remove
   * the file.
   */
  reclaim(): void {
    while (this.#grow(this.#releasedBytes));
  }

  #grow(additionalBytes: number): boolean {
    const previousBytes = this.sizeBytes;
    const bytes = Math.min(additionalBytes, GROWTH_STEP_BYTES);
    if (bytes === 0 && (this.#isAllocated || previousBytes === 0)) return false;
    try {
      const allocatedBytes = this.#isAllocated ? previousBytes : 0;
      this.#disk.allocate(this.#path, previousBytes + bytes, {
        allocatedBytes,
      });
      this.#isAllocated = true;
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
    } finally {
      // A failed allocation may have partly extended the file.
      this.#sizeBytes = undefined;
    }
    const grownBytes = this.sizeBytes - previousBytes;
    this.#releasedBytes = Math.max(0, this.#releasedBytes - grownBytes);
    return grownBytes > 0;
  }

  #shrinkTo(sizeBytes: number): void {
    this.#sizeBytes = undefined;
    try {
      withFile(this.#disk, this.#path, (file) => file.truncate(sizeBytes));
    } catch (error) {
      if (isProglogError(error, "not_found")) return;
      if (!isProglogError(error, "disk_full")) throw error;
      // A full copy-on-write file system can remove a file but not truncate it.
      this.#disk.remove(this.#path);
    }
  }
}
