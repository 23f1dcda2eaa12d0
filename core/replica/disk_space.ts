/**
 * Tracks whether a replica's disk is full, and lends the reserve to the writes
 * that must succeed anyway.
 *
 * The disk counts as full from the first write that fails with `disk_full` until
 * the reserve is refilled and some space is free beside it. The reserve is spent
 * in this order, so that one use cannot starve the next:
 *
 * 1. Records that are carried forward leave two shares of it.
 * 2. Other entries, such as trims, leave one share.
 * 3. The files that let segments be dropped may use all of it.
 */
import { type Backoff, backoffMs } from "../backoff.ts";
import { isProglogError, type ProglogError } from "../errors.ts";
import type { Log } from "../log/log.ts";
import type { Reserve } from "../reserve.ts";
import { electionTimeoutOf } from "./election_timeout.ts";
import type { ReplicaOptions } from "./types.ts";

const MIB = 1024 * 1024;
/** Size of the reserve of an empty log: uncommitted entries, commands and the base. */
const RESERVE_BASE_BYTES = 32 * MIB;
/** The reserve is divided into this many shares. */
const SHARE_COUNT = 16;
/** Released in addition to a write's size, for the file system's own needs. */
const SLACK_BYTES_MAX = MIB;
/** Free space beside the reserve at which the disk no longer counts as full. */
const RESUME_BYTES_MAX = MIB;
/** Delay of the next attempt when writes fail although the system reports free space. */
const BACKOFF: Backoff = { firstMs: 250, maxMs: 16_000, jitterFraction: 0 };
/** A disk that is full again within this time continues the backoff. */
const BACKOFF_RESET_MS = 60_000;

const NO_RESERVE: Omit<Reserve, "repay"> = {
  bytesMax: 0,
  sizeBytes: 0,
  borrowedBytes: 0,
  release: () => false,
  resize: () => false,
};

/** The bounds that keep a full disk recoverable with a reserve of a given size. */
export function boundsForReserve(bytesMax: number): {
  readonly segmentBytesMax: number;
  readonly uncommittedBytesMax: number;
} {
  const quarter = Math.ceil(bytesMax / 4);
  return {
    segmentBytesMax: quarter,
    uncommittedBytesMax: Math.min(quarter, RESERVE_BASE_BYTES / 2),
  };
}

export interface DiskSpaceParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  /** Called when the disk becomes full, at each check while it is, and when that ends. */
  readonly onChange: () => void;
}

export class DiskSpace {
  readonly #parts: DiskSpaceParts;
  readonly #reserve: Omit<Reserve, "repay">;
  #fullError: ProglogError | undefined;
  #cancelCheck: (() => void) | undefined;
  #isStopped = false;
  #isFailureLogged = false;
  /** Whether the system has confirmed the shortage. It cannot under a quota. */
  #isConfirmed = false;
  #attemptCount = 0;
  #resumedMs = -Infinity;
  #resumeAtMs = 0;

  constructor(parts: DiskSpaceParts) {
    this.#parts = parts;
    this.#reserve = parts.options.reserve ?? NO_RESERVE;
  }

  /** The error of the write that found the disk full; undefined while it is not. */
  get fullError(): ProglogError | undefined {
    return this.#fullError;
  }

  /** Whether entries can be written, with the reserve if need be. */
  get canWriteEntries(): boolean {
    return this.#fullError === undefined ||
      this.#reserve.sizeBytes > this.#shareBytes;
  }

  /** Whether records of this size may be carried forward. */
  canCarry(bytes: number): boolean {
    return this.#fullError === undefined ||
      this.#reserve.sizeBytes - bytes >= 2 * this.#shareBytes;
  }

  markFull(error: ProglogError): void {
    if (this.#fullError !== undefined) return;
    const { clock, random } = this.#parts.options;
    const nowMs = clock.monotonicMs();
    const isAgain = nowMs - this.#resumedMs < BACKOFF_RESET_MS;
    this.#attemptCount = isAgain && !this.#isConfirmed
      ? this.#attemptCount + 1
      : 0;
    this.#isConfirmed = false;
    this.#resumeAtMs = nowMs + backoffMs(this.#attemptCount, random, BACKOFF);
    this.#fullError = error;
    this.#checkAfter(this.#pollMs);
    this.#parts.onChange();
  }

  /** Runs a write of entries, and repeats it with the reserve if the disk is full. */
  writeEntries<T>(bytes: number, write: () => T): T {
    try {
      return write();
    } catch (error) {
      this.#borrow(error, { bytes, keptBytes: this.#shareBytes });
      return write();
    }
  }

  /** Runs a write that lets segments be dropped, with all of the reserve if need be. */
  async writeMetadata<T>(bytes: number, write: () => Promise<T>): Promise<T> {
    try {
      return await write();
    } catch (error) {
      this.#borrow(error, { bytes, keptBytes: 0 });
      return await write();
    }
  }

  /** Releases space for a write that failed, or throws its error. */
  #borrow(
    error: unknown,
    { bytes, keptBytes }: { bytes: number; keptBytes: number },
  ): void {
    if (!isProglogError(error, "disk_full")) throw error;
    this.markFull(error);
    const slackBytes = Math.min(SLACK_BYTES_MAX, this.#shareBytes);
    if (!this.#reserve.release(bytes + slackBytes, { keptBytes })) throw error;
  }

  /** Fits the reserve to the log, and ends the full state if there is space. */
  check(): void {
    if (this.#isStopped) return;
    const wasFull = this.#fullError !== undefined;
    let hasGrown = false;
    try {
      if (this.#reserve.bytesMax > 0) {
        hasGrown = this.#reserve.resize(this.#wantedBytes, this.#freeBytes);
      }
      if (wasFull && this.#mayResume()) this.#resume();
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#logFailure(error);
    }
    if (hasGrown) this.#checkAfter(0);
    else if (this.#fullError !== undefined) this.#checkAfter(this.#pollMs);
    if (wasFull) this.#parts.onChange();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelCheck?.();
  }

  #mayResume(): boolean {
    const { bytesMax, borrowedBytes } = this.#reserve;
    const resumeBytes = bytesMax === 0
      ? RESUME_BYTES_MAX
      : Math.min(RESUME_BYTES_MAX, bytesMax / 4);
    if (this.#freeBytes < resumeBytes) {
      this.#isConfirmed = true;
      return false;
    }
    const nowMs = this.#parts.options.clock.monotonicMs();
    return borrowedBytes === 0 &&
      (this.#isConfirmed || nowMs >= this.#resumeAtMs);
  }

  #resume(): void {
    this.#fullError = undefined;
    this.#isFailureLogged = false;
    this.#resumedMs = this.#parts.options.clock.monotonicMs();
  }

  #logFailure(error: ProglogError): void {
    if (this.#isFailureLogged) return;
    this.#isFailureLogged = true;
    this.#parts.options.watcher.noticed?.(
      "cannot check or reserve disk space",
      error,
    );
  }

  /**
   * Emptying a segment needs space for its live records. A follower needs twice
   * that, because its segments may end elsewhere than the leader's.
   */
  get #wantedBytes(): number {
    const { log, options: { config } } = this.#parts;
    const carryBytes = Math.min(log.sizeBytes, 2 * config.segmentBytesMax);
    return Math.min(this.#reserve.bytesMax, RESERVE_BASE_BYTES + carryBytes);
  }

  get #shareBytes(): number {
    const { sizeBytes, borrowedBytes } = this.#reserve;
    return Math.floor((sizeBytes + borrowedBytes) / SHARE_COUNT);
  }

  get #freeBytes(): number {
    const { disk, directory } = this.#parts.options;
    return disk.freeBytes(directory);
  }

  get #pollMs(): number {
    return electionTimeoutOf(this.#parts.options) / 2;
  }

  #checkAfter(delayMs: number): void {
    if (this.#isStopped) return;
    this.#cancelCheck?.();
    const { scheduler } = this.#parts.options;
    this.#cancelCheck = scheduler.after(delayMs, () => this.check());
  }
}
