/**
 * Tracks whether a replica's disk is full, and releases preallocated space (the
 * reserve) to the writes that must succeed anyway.
 *
 * The disk counts as full from the first write that fails with `disk_full`
 * until the reserve is refilled and some additional space is free. The reserve
 * is divided into shares so that one kind of write cannot starve a more
 * important one:
 *
 * 1. Copies of ledger entries, which let a ledger be trimmed, and deletions of
 *    stored jobs must leave eight shares.
 * 2. The periodic entries that let lifetimes pass must leave four shares.
 * 3. Packs, which take the live records of old segments, and saved copies of
 *    discarded entries must leave two shares.
 * 4. Other entries, such as trims, must leave one share.
 * 5. The metadata needed to drop segments may use all of it.
 */
import { type Backoff, backoffMs } from "../timing/backoff.ts";
import { isProglogError, type ProglogError } from "../errors.ts";
import type { Log } from "../log/log.ts";
import type { Reserve } from "../disk/reserve.ts";
import { sleep } from "../timing/time.ts";
import { getElectionTimeoutMs } from "./election_timeout.ts";
import { stoppingError } from "./errors.ts";
import type { ReplicaOptions } from "./types.ts";

const MIB = 1024 * 1024;
/**
 * The size of the reserve for an empty log. It covers uncommitted entries,
 * commands and the snapshot of the replicated state.
 */
const RESERVE_BASE_BYTES = 32 * MIB;
/** The number of shares into which the reserve is divided. */
const SHARE_COUNT = 16;
/**
 * Maximum space released in addition to a write's size, for file system
 * overhead.
 */
const SLACK_BYTES_MAX = MIB;
/**
 * Maximum free space required, in addition to the reserve, before writes
 * resume.
 */
const RESUME_FREE_BYTES_MAX = MIB;
/**
 * The backoff for resuming writes that fail although the file system reports
 * free space.
 */
const RESUME_BACKOFF: Backoff = {
  initialMs: 250,
  maxMs: 16_000,
  jitterFraction: 0,
};
/**
 * The backoff is reset if the disk does not fill up again within this time
 * after writes resume.
 */
const BACKOFF_RESET_MS = 60_000;

/** The interval between the attempts of `retryWhileFull`. */
const RETRY_INTERVAL_MS = 1_000;

/** An empty reserve, used if none is configured. */
const NO_RESERVE: Omit<Reserve, "reclaim"> = {
  bytesMax: 0,
  sizeBytes: 0,
  releasedBytes: 0,
  release: () => false,
  resize: () => false,
};

/**
 * Returns the limits under which a reserve of `bytesMax` suffices to recover
 * from a full disk.
 */
export function computeReserveLimits(bytesMax: number): {
  readonly segmentBytesMax: number;
  readonly uncommittedBytesMax: number;
} {
  const quarterBytes = Math.ceil(bytesMax / 4);
  return {
    segmentBytesMax: quarterBytes,
    uncommittedBytesMax: Math.min(quarterBytes, RESERVE_BASE_BYTES / 2),
  };
}

/** The dependencies of `DiskSpace`. */
export interface DiskSpaceParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  /**
   * Called when the disk becomes full, at each check while it is full, and when
   * it recovers.
   */
  readonly onChange: () => void;
}

/** Manages the disk-full state and the reserve of one replica. */
export class DiskSpace {
  readonly #parts: DiskSpaceParts;
  readonly #reserve: Omit<Reserve, "reclaim">;
  #fullError: ProglogError | undefined;
  #cancelCheck: (() => void) | undefined;
  #isStopped = false;
  /** Aborted when `retryWhileFull` must no longer wait. */
  readonly #retries = new AbortController();
  #isFailureLogged = false;
  /**
   * Whether the file system has confirmed the lack of space. If a quota caused
   * the failure, it still reports free space.
   */
  #isFullConfirmed = false;
  /** The number of consecutive times that writes failed soon after resuming. */
  #attemptCount = 0;
  /** The monotonic time at which writes last resumed. */
  #lastResumedAtMs = -Infinity;
  /** The monotonic time at which the backoff expires. */
  #backoffDeadlineMs = 0;

  constructor(parts: DiskSpaceParts) {
    this.#parts = parts;
    this.#reserve = parts.options.reserve ?? NO_RESERVE;
  }

  /**
   * The error of the write that found the disk full, or undefined if the disk
   * is not full.
   */
  get fullError(): ProglogError | undefined {
    return this.#fullError;
  }

  /** Whether entries can be written, using the reserve if necessary. */
  get canWriteEntries(): boolean {
    return this.#fullError === undefined ||
      this.#reserve.sizeBytes > this.#shareBytes;
  }

  /** Whether the reserve has room for the periodic entries that let lifetimes pass. */
  get canAdvanceClock(): boolean {
    return this.#reserve.sizeBytes > 4 * this.#shareBytes;
  }

  /** The part of the reserve that copies of ledger entries and deletions of jobs may use. */
  get spareBytes(): number {
    return Math.max(0, this.#reserve.sizeBytes - 8 * this.#shareBytes);
  }

  /** Enters the disk-full state and starts polling for free space. */
  markFull(error: ProglogError): void {
    if (this.#fullError !== undefined) return;
    const { clock, random } = this.#parts.options;
    const nowMs = clock.monotonicMs();
    const hasResumedRecently = nowMs - this.#lastResumedAtMs < BACKOFF_RESET_MS;
    this.#attemptCount = hasResumedRecently && !this.#isFullConfirmed
      ? this.#attemptCount + 1
      : 0;
    this.#isFullConfirmed = false;
    this.#backoffDeadlineMs = nowMs +
      backoffMs(this.#attemptCount, random, RESUME_BACKOFF);
    this.#fullError = error;
    this.#scheduleCheck(this.#pollIntervalMs);
    this.#parts.onChange();
  }

  /**
   * Runs a write of entries, and retries it with space from the reserve if the
   * disk is full.
   */
  writeEntries<T>(bytes: number, write: () => T): T {
    try {
      return write();
    } catch (error) {
      this.#borrow(error, { bytes, keptBytes: this.#shareBytes });
      return write();
    }
  }

  /**
   * Runs a write to a pack or of discarded entries, and retries it with space from the reserve if the
   * disk is full.
   */
  writePack(bytes: number, write: () => void): void {
    try {
      write();
    } catch (error) {
      this.#borrow(error, { bytes, keptBytes: 2 * this.#shareBytes });
      write();
    }
  }

  /**
   * Runs a write that is needed to drop segments. It may use the entire
   * reserve.
   */
  async writeMetadata<T>(bytes: number, write: () => Promise<T>): Promise<T> {
    try {
      return await write();
    } catch (error) {
      this.#borrow(error, { bytes, keptBytes: 0 });
      return await write();
    }
  }

  /**
   * Repeats an operation without which the replica cannot proceed until the disk
   * has space for it. Rejects with `unavailable` after `cancelRetries`.
   */
  async retryWhileFull(operation: () => Promise<void>): Promise<void> {
    const { signal } = this.#retries;
    while (true) {
      try {
        return await operation();
      } catch (error) {
        if (!isProglogError(error, "disk_full")) throw error;
      }
      await sleep(this.#parts.options.scheduler, RETRY_INTERVAL_MS, signal);
      if (signal.aborted) throw stoppingError();
    }
  }

  /** Makes `retryWhileFull` stop waiting, because the replica is stopping. */
  cancelRetries(): void {
    this.#retries.abort();
  }

  /**
   * Releases space from the reserve for a failed write, leaving at least
   * `keptBytes` in it. Rethrows `error` if the disk is not full or the reserve
   * cannot supply the space.
   */
  #borrow(
    error: unknown,
    { bytes, keptBytes }: { bytes: number; keptBytes: number },
  ): void {
    if (!isProglogError(error, "disk_full")) throw error;
    this.markFull(error);
    const slackBytes = Math.min(SLACK_BYTES_MAX, this.#shareBytes);
    if (!this.#reserve.release(bytes + slackBytes, { keptBytes })) throw error;
  }

  /**
   * Resizes the reserve to match the size of the log, and leaves the disk-full
   * state if space is available.
   */
  check(): void {
    if (this.#isStopped) return;
    const wasFull = this.#fullError !== undefined;
    let hasGrown = false;
    try {
      if (this.#reserve.bytesMax > 0) {
        hasGrown = this.#reserve.resize(
          this.#reserveTargetBytes,
          this.#freeBytes,
        );
      }
      if (wasFull && this.#mayResume()) this.#resume();
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#logFailure(error);
    }
    if (hasGrown) this.#scheduleCheck(0);
    else if (this.#fullError !== undefined) {
      this.#scheduleCheck(this.#pollIntervalMs);
    }
    if (wasFull) this.#parts.onChange();
  }

  /** Stops polling for free space. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelCheck?.();
  }

  #mayResume(): boolean {
    const { bytesMax, releasedBytes } = this.#reserve;
    const resumeBytes = bytesMax === 0
      ? RESUME_FREE_BYTES_MAX
      : Math.min(RESUME_FREE_BYTES_MAX, bytesMax / 4);
    if (this.#freeBytes < resumeBytes) {
      this.#isFullConfirmed = true;
      return false;
    }
    const nowMs = this.#parts.options.clock.monotonicMs();
    return releasedBytes === 0 &&
      (this.#isFullConfirmed || nowMs >= this.#backoffDeadlineMs);
  }

  #resume(): void {
    this.#fullError = undefined;
    this.#isFailureLogged = false;
    this.#lastResumedAtMs = this.#parts.options.clock.monotonicMs();
  }

  #logFailure(error: ProglogError): void {
    if (this.#isFailureLogged) return;
    this.#isFailureLogged = true;
    this.#parts.options.watcher.warn?.(
      "cannot check or reserve disk space",
      error,
    );
  }

  /**
   * The target size of the reserve. Packing a segment needs space for its live
   * records. A follower needs twice that, because its segment boundaries may
   * differ from the leader's.
   */
  get #reserveTargetBytes(): number {
    const { log, options: { config } } = this.#parts;
    const packBytes = Math.min(log.sizeBytes, 2 * config.segmentBytesMax);
    return Math.min(this.#reserve.bytesMax, RESERVE_BASE_BYTES + packBytes);
  }

  get #shareBytes(): number {
    const { sizeBytes, releasedBytes } = this.#reserve;
    return Math.floor((sizeBytes + releasedBytes) / SHARE_COUNT);
  }

  get #freeBytes(): number {
    const { disk, directory } = this.#parts.options;
    return disk.freeBytes(directory);
  }

  get #pollIntervalMs(): number {
    return getElectionTimeoutMs(this.#parts.options) / 2;
  }

  #scheduleCheck(delayMs: number): void {
    if (this.#isStopped) return;
    this.#cancelCheck?.();
    const { scheduler } = this.#parts.options;
    this.#cancelCheck = scheduler.after(delayMs, () => this.check());
  }
}
