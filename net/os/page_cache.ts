/**
 * Reads files only as far as they are in the page cache. On Linux, preadv2(2)
 * with RWF_NOWAIT does exactly that. Where it is unavailable, as on macOS or
 * ZFS, only data that this process has just written is assumed to be cached.
 */
import * as fs from "node:fs";
import { openLibc } from "./libc.ts";

const RWF_NOWAIT = 8;
/** A position beyond the end of every file of a log. */
const PAST_END_POSITION = 2 ** 40;
/** How long written data is assumed to stay in the page cache, at least. */
const RECENT_MS = 1_000;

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

/** The system call, loaded while at least one file uses it. */
export class NoWaitReader {
  #library: Deno.DynamicLibrary<typeof SYMBOLS> | undefined;
  #userCount = 0;
  /** A `struct iovec`: the address and the length of the buffer. */
  readonly #vector = new BigUint64Array(2);

  /** Registers a user, who must call `release` once. */
  acquire(): void {
    if (this.#userCount++ === 0) this.#library = openLibc(SYMBOLS);
  }

  /** Unregisters a user. */
  release(): void {
    if (--this.#userCount > 0) return;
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
    // Reading `buffer` moves a small array off the heap, where it could move.
    if (into.buffer.byteLength === 0) return 0;
    const bytes = into as Uint8Array<ArrayBuffer>;
    this.#vector[0] = addressOf(bytes, bytes, 0n);
    this.#vector[1] = BigInt(into.length);
    return preadv2(descriptor, this.#vector, 1, BigInt(position), RWF_NOWAIT);
  }
}

/** The view of the page cache for one open file. */
export class CachedFileReader {
  readonly #descriptor: number;
  readonly #noWait: NoWaitReader;
  #support: "unknown" | "supported" | "unsupported" = "unknown";
  /** The lowest positions written in this and in the previous period. */
  #writtenFrom = Infinity;
  #previouslyWrittenFrom = Infinity;
  #periodEndMs = 0;
  #isClosed = false;

  constructor(descriptor: number, noWait: NoWaitReader) {
    this.#descriptor = descriptor;
    this.#noWait = noWait;
  }

  /** Implements `DiskFile.readCachedAt`. It leaves errors to other reads. */
  read(into: Uint8Array, position: number): number {
    if (this.#isClosed) return 0;
    if (this.#support === "unknown") this.#detectSupport();
    if (this.#support === "supported") {
      return Math.max(0, this.#noWait.read(this.#descriptor, into, position));
    }
    this.#advancePeriod();
    const from = Math.min(this.#writtenFrom, this.#previouslyWrittenFrom);
    if (position < from) return 0;
    return fs.readSync(this.#descriptor, into, 0, into.length, position);
  }

  /** Records a write at `position`. Files are assumed to grow at the end. */
  recordWrite(position: number): void {
    if (this.#support === "supported") return;
    this.#advancePeriod();
    this.#writtenFrom = Math.min(this.#writtenFrom, position);
  }

  /** Releases the system call. */
  close(): void {
    if (this.#support !== "unknown") this.#noWait.release();
    this.#support = "unknown";
    this.#isClosed = true;
  }

  /**
   * A read past the end never waits, so it fails only if the system or the file
   * system does not support the flag.
   */
  #detectSupport(): void {
    this.#noWait.acquire();
    const probe = new Uint8Array(1);
    const result = this.#noWait.read(
      this.#descriptor,
      probe,
      PAST_END_POSITION,
    );
    this.#support = result < 0 ? "unsupported" : "supported";
  }

  #advancePeriod(): void {
    const nowMs = performance.now();
    if (nowMs < this.#periodEndMs) return;
    const isAdjacent = nowMs < this.#periodEndMs + RECENT_MS;
    this.#previouslyWrittenFrom = isAdjacent ? this.#writtenFrom : Infinity;
    this.#writtenFrom = Infinity;
    this.#periodEndMs = nowMs + RECENT_MS;
  }
}
