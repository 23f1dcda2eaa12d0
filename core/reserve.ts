/**
 * A ballast file that reserves disk space for the writes that must succeed on a
 * full disk: votes, and the commands and files that free space. Its content is
 * never read. The caller decides which writes may use the space.
 */
import type { AllocatingDisk, DiskFile } from "./env.ts";
import { isProglogError } from "./errors.ts";

/** Maximum growth in one call, which bounds how long the call blocks. */
const STEP_BYTES = 8 * 1024 * 1024;

/** The location and maximum size of a `Reserve`. */
export interface ReserveOptions {
  readonly disk: AllocatingDisk;
  readonly path: string;
  /** Maximum size of the file. */
  readonly bytesMax: number;
}

/** Grows and shrinks the reserve file. */
export class Reserve {
  readonly bytesMax: number;
  readonly #disk: AllocatingDisk;
  readonly #path: string;
  #sizeBytes: number | undefined;
  #borrowedBytes = 0;
  /** Whether all of the file is known to have blocks: a copied file may be sparse. */
  #isAllocated = false;

  constructor({ disk, path, bytesMax }: ReserveOptions) {
    this.#disk = disk;
    this.#path = path;
    this.bytesMax = bytesMax;
  }

  /** The current size of the file, or 0 if it does not exist. */
  get sizeBytes(): number {
    return this.#sizeBytes ??= this.#disk.exists(this.#path)
      ? this.#withFile((file) => file.size())
      : 0;
  }

  /** The space that was released and has not been reclaimed yet. */
  get borrowedBytes(): number {
    return this.#borrowedBytes;
  }

  /**
   * Returns up to `bytes` to the file system and keeps at least `keptBytes`.
   * Returns false if there is nothing to release.
   */
  release(
    bytes: number,
    { keptBytes = 0 }: { readonly keptBytes?: number } = {},
  ): boolean {
    const before = this.sizeBytes;
    if (before <= keptBytes) return false;
    this.#shrinkTo(Math.max(keptBytes, before - bytes));
    this.#borrowedBytes += before - this.sizeBytes;
    return true;
  }

  /**
   * Takes one step towards a size of `wantedBytes`, and returns whether the file
   * grew. Borrowed space is taken back even if that fills the disk. Beyond that,
   * the file grows only while it is smaller than the free space.
   */
  resize(wantedBytes: number, freeBytes: number): boolean {
    // An operator may have removed the file.
    if (!this.#disk.exists(this.#path)) this.#sizeBytes = 0;
    const goalBytes = Math.min(wantedBytes, this.bytesMax);
    if (this.sizeBytes > goalBytes) this.#shrinkTo(goalBytes);
    const missingBytes = goalBytes - this.sizeBytes;
    this.#borrowedBytes = Math.min(this.#borrowedBytes, missingBytes);
    const allowedBytes = this.#borrowedBytes > 0
      ? Math.min(this.#borrowedBytes, freeBytes)
      : Math.min(missingBytes, Math.floor((freeBytes - this.sizeBytes) / 2));
    return this.#grow(Math.max(0, allowedBytes));
  }

  /**
   * Reclaims as much borrowed space as the disk has, before appends can use it.
   * This takes more than one step only if `release` had to remove the file.
   */
  repay(): void {
    while (this.#grow(this.#borrowedBytes));
  }

  #grow(wantedBytes: number): boolean {
    const before = this.sizeBytes;
    const bytes = Math.min(wantedBytes, STEP_BYTES);
    if (bytes === 0 && (this.#isAllocated || before === 0)) return false;
    try {
      this.#disk.allocate(this.#path, before + bytes);
      this.#isAllocated = true;
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
    } finally {
      // A failed allocation may have extended the file in part.
      this.#sizeBytes = undefined;
    }
    const grownBytes = this.sizeBytes - before;
    this.#borrowedBytes = Math.max(0, this.#borrowedBytes - grownBytes);
    return grownBytes > 0;
  }

  #shrinkTo(sizeBytes: number): void {
    this.#sizeBytes = undefined;
    try {
      this.#withFile((file) => file.truncate(sizeBytes));
    } catch (error) {
      if (isProglogError(error, "not_found")) return;
      if (!isProglogError(error, "disk_full")) throw error;
      // A full copy-on-write file system can remove a file but not truncate it.
      this.#disk.remove(this.#path);
    }
  }

  #withFile<T>(use: (file: DiskFile) => T): T {
    const file = this.#disk.open(this.#path, "existing");
    try {
      return use(file);
    } finally {
      file.close();
    }
  }
}
