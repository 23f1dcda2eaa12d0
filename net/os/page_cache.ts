/**
 * Reads file data only if it is in the page cache, so that a read never waits
 * for the disk. On Linux, preadv2(2) with RWF_NOWAIT does exactly that. Where
 * it is unavailable, as on macOS or ZFS, only data that this process has just
 * written is assumed to be cached.
 */
import * as fs from "node:fs";
import { openLibc } from "./libc.ts";

const RWF_NOWAIT = 8;
/** A position beyond the end of any file that is read. */
const PAST_END_POSITION = 2 ** 40;
/**
 * Minimum time for which written data is assumed to stay in the page cache.
 * Writes are tracked in periods of this length.
 */
const WRITE_PERIOD_MS = 1_000;

const SYMBOLS = {
  preadv2: {
    parameters: ["i32", "buffer", "i32", "i64", "i32"],
    result: "i32",
  },
  // Given a length of 0, memmove only returns its first argument. That yields
  // the address of a buffer without allocating a pointer object.
  addressOf: {
    name: "memmove",
    parameters: ["buffer", "buffer", "usize"],
    result: "u64",
  },
} as const;

/**
 * A reference-counted binding to preadv2(2) with RWF_NOWAIT. The C library
 * stays loaded while at least one file uses it.
 */
export class NoWaitReader {
  #library: Deno.DynamicLibrary<typeof SYMBOLS> | undefined;
  #referenceCount = 0;
  /** A `struct iovec`: the address and the length of the buffer. */
  readonly #iovec = new BigUint64Array(2);

  /** Adds a reference. The caller must call `release` once. */
  acquire(): void {
    if (this.#referenceCount++ === 0) this.#library = openLibc(SYMBOLS);
  }

  /** Drops a reference, and unloads the library if it was the last. */
  release(): void {
    if (--this.#referenceCount > 0) return;
    this.#library?.close();
    this.#library = undefined;
  }

  /**
   * Returns the number of bytes read, or -1 if the read would wait, fails or is
   * not supported.
   */
  read(descriptor: number, into: Uint8Array, position: number): number {
    if (this.#library === undefined) return -1;
    const { preadv2, addressOf } = this.#library.symbols;
    // Accessing `buffer` makes V8 move a small array out of its heap, so that
    // garbage collection cannot change the array's address.
    if (into.buffer.byteLength === 0) return 0;
    const bytes = into as Uint8Array<ArrayBuffer>;
    this.#iovec[0] = addressOf(bytes, bytes, 0n);
    this.#iovec[1] = BigInt(into.length);
    return preadv2(descriptor, this.#iovec, 1, BigInt(position), RWF_NOWAIT);
  }
}

/** Reads the data of one open file that is in the page cache. */
export class CachedFileReader {
  readonly #descriptor: number;
  readonly #noWaitReader: NoWaitReader;
  #support: "unknown" | "supported" | "unsupported" = "unknown";
  /**
   * The lowest positions written in the current period and in the previous one.
   */
  #lowestWritePosition = Infinity;
  #previousLowestWritePosition = Infinity;
  #periodEndMs = 0;
  #isClosed = false;

  constructor(descriptor: number, noWaitReader: NoWaitReader) {
    this.#descriptor = descriptor;
    this.#noWaitReader = noWaitReader;
  }

  /**
   * Implements `DiskFile.readCachedAt`. If preadv2 fails, it returns 0, and the
   * caller's regular read reports the error.
   */
  read(into: Uint8Array, position: number): number {
    if (this.#isClosed) return 0;
    if (this.#support === "unknown") this.#detectSupport();
    if (this.#support === "supported") {
      return Math.max(
        0,
        this.#noWaitReader.read(this.#descriptor, into, position),
      );
    }
    this.#advancePeriod();
    const cachedStart = Math.min(
      this.#lowestWritePosition,
      this.#previousLowestWritePosition,
    );
    if (position < cachedStart) return 0;
    return fs.readSync(this.#descriptor, into, 0, into.length, position);
  }

  /** Records a write at `position`. Files are assumed to grow at the end. */
  recordWrite(position: number): void {
    if (this.#support === "supported") return;
    this.#advancePeriod();
    this.#lowestWritePosition = Math.min(this.#lowestWritePosition, position);
  }

  /** Releases this file's reference to the `NoWaitReader`. */
  close(): void {
    if (this.#support !== "unknown") this.#noWaitReader.release();
    this.#support = "unknown";
    this.#isClosed = true;
  }

  /**
   * Detects whether RWF_NOWAIT is supported for this file. A read past the end
   * never waits, so it fails only if the system or the file system does not
   * support the flag.
   */
  #detectSupport(): void {
    this.#noWaitReader.acquire();
    const probe = new Uint8Array(1);
    const result = this.#noWaitReader.read(
      this.#descriptor,
      probe,
      PAST_END_POSITION,
    );
    this.#support = result < 0 ? "unsupported" : "supported";
  }

  #advancePeriod(): void {
    const nowMs = performance.now();
    if (nowMs < this.#periodEndMs) return;
    const isAdjacent = nowMs < this.#periodEndMs + WRITE_PERIOD_MS;
    this.#previousLowestWritePosition = isAdjacent
      ? this.#lowestWritePosition
      : Infinity;
    this.#lowestWritePosition = Infinity;
    this.#periodEndMs = nowMs + WRITE_PERIOD_MS;
  }
}
