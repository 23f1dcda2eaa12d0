/**
 * Relocates ("carries forward") the live records of the oldest segment so that
 * the segment can be dropped. The leader appends the records again with their
 * original offsets and times, then commits a command that marks the segment as
 * dead. It does so when the log is much larger than its live records, when
 * writes have stopped for lack of space, and when a follower lacks records that
 * the segment holds.
 *
 * Invariants:
 * 1. At most one batch is in flight.
 * 2. Each entry before `#nextIndex` is dead or has a committed copy.
 *
 * A record is live until it is trimmed or its log is deleted. An entry or
 * segment is dead if it holds no live records.
 */
import { assert } from "../assert.ts";
import { encodeLogCommand } from "../cluster/log_commands.ts";
import { LOGS } from "../cluster/logs.ts";
import type { Sections } from "../cluster/sections.ts";
import { isCold } from "../cold_read.ts";
import { isProglogError } from "../errors.ts";
import { type LogIndex, logIndex } from "../ids.ts";
import { decodeEntries, type Entry, ENTRY_HEADER_BYTES } from "../log/entry.ts";
import type { Log } from "../log/log.ts";
import { SEGMENT_HEADER_BYTES } from "../log/segment_header.ts";
import { sleep } from "../time.ts";
import type { DiskSpace } from "./disk_space.ts";
import type { Proposals } from "./proposals/proposals.ts";
import type { RecordCopy } from "./proposals/local_entry.ts";
import type { PendingEntries } from "./stored/pending_entries.ts";
import type { ReplicaOptions } from "./types.ts";

/** Maximum size of a batch while relocation is throttled. */
const THROTTLED_BATCH_BYTES = 512 * 1024;
/** Maximum size of a batch while relocation is not throttled. */
const UNTHROTTLED_BATCH_BYTES = 4 * 1024 * 1024;
/**
 * Maximum pause after a batch, as a multiple of the time that the batch took.
 */
const PAUSE_FACTOR_MAX = 3;
/**
 * The value of `#excessDeadRatio` at which relocation runs without pauses.
 * Below it, the pause shrinks linearly as the ratio grows.
 */
const UNTHROTTLED_EXCESS_RATIO = 0.2;
/**
 * The number of dead bytes that is tolerated before relocation starts: a
 * fraction of the live bytes or a number of segments, whichever is larger.
 */
const DEAD_ALLOWANCE = { liveFraction: 0.4, segments: 2 };
/** The allowance while writes have stopped for lack of space. */
const LOW_SPACE_DEAD_ALLOWANCE = { liveFraction: 0.02, segments: 0 };
/**
 * Minimum allowance of dead bytes, capped at a quarter of a segment. Freeing
 * less would not justify rewriting records.
 */
const DEAD_ALLOWANCE_BYTES_MIN = 1024 * 1024;
/** Upper bound on the size of the entry that marks a segment as dead. */
const COMMAND_ENTRY_BYTES = ENTRY_HEADER_BYTES + 16;

/** The dependencies of `CarryForward`. */
export interface CarryForwardParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly pendingEntries: PendingEntries;
  readonly sections: Sections;
  readonly proposals: Pick<Proposals, "execute" | "carry">;
  readonly space: Pick<DiskSpace, "canCarryForward">;
  /**
   * Reports whether this node is the leader, knows which records are live, and
   * stores all of them.
   */
  readonly mayRun: () => boolean;
  /** Reports whether writes have stopped for lack of space. */
  readonly isLowOnSpace: () => boolean;
  /**
   * Returns the index up to which a follower lacks live records, or 0 if none
   * does.
   */
  readonly getFollowerMissingIndex: () => number;
  /** Starts a new segment. */
  readonly sealSegment: () => Promise<unknown>;
  /** Drops the dead segments at the start of the log. */
  readonly dropDeadSegments: () => Promise<unknown>;
  readonly onFailure: (cause: unknown) => void;
}

/** One pass over all entries that were in the log when the pass began. */
interface Pass {
  readonly lastIndex: LogIndex;
  /** The estimated size of the live records when the pass began. */
  readonly liveBytes: number;
  writtenBytes: number;
}

/** Empties old segments by copying their live records to the end of the log. */
export class CarryForward {
  readonly #parts: CarryForwardParts;
  #running: Promise<void> | undefined;
  /** The pause after each batch, as a multiple of the batch's duration. */
  #pauseFactor = PAUSE_FACTOR_MAX;
  /** The index of the next entry to examine. */
  #nextIndex: LogIndex = logIndex(0);
  #pass: Pass | undefined;
  #lastPass: Pass | undefined;

  constructor(parts: CarryForwardParts) {
    this.#parts = parts;
  }

  /**
   * Starts relocating records in the background, if necessary. Relocation stops
   * at a rejected proposal or a damaged entry, and the next call retries.
   */
  start(): void {
    this.#running ??= this.#run()
      .catch((error) => {
        if (!isProglogError(error)) this.#parts.onFailure(error);
      })
      .finally(() => this.#running = undefined);
  }

  async #run(): Promise<void> {
    const { mayRun, dropDeadSegments } = this.#parts;
    if (!mayRun() || !this.#isRelocationDue) return;
    await dropDeadSegments();
    while (mayRun() && this.#isRelocationDue) {
      const pressure = this.#excessDeadRatio / UNTHROTTLED_EXCESS_RATIO;
      this.#pauseFactor = PAUSE_FACTOR_MAX * Math.max(0, 1 - pressure);
      if (!await this.#emptyFirstSegment()) return;
      await dropDeadSegments();
    }
  }

  get #isRelocationDue(): boolean {
    const { sections, getFollowerMissingIndex } = this.#parts;
    return this.#excessDeadRatio > 0 ||
      sections.logs.firstLiveIndex() <= getFollowerMissingIndex();
  }

  /**
   * The amount by which dead bytes exceed their allowance, as a fraction of the
   * allowance, or 0 if they do not exceed it.
   */
  get #excessDeadRatio(): number {
    const { log, sections, options: { config }, isLowOnSpace } = this.#parts;
    const { segmentBytesMax } = config;
    const liveBytes = sections.logs.sizeBytes;
    const allowance = isLowOnSpace()
      ? LOW_SPACE_DEAD_ALLOWANCE
      : DEAD_ALLOWANCE;
    const allowedBytes = Math.max(
      allowance.liveFraction * liveBytes,
      allowance.segments * segmentBytesMax,
      Math.min(DEAD_ALLOWANCE_BYTES_MIN, segmentBytesMax / 4),
    );
    const headerBytes = log.segmentStats().length * SEGMENT_HEADER_BYTES;
    const deadBytes = log.sizeBytes - headerBytes - liveBytes -
      this.#estimateOverheadBytes(liveBytes);
    return Math.max(0, deadBytes / allowedBytes - 1);
  }

  /**
   * Returns the number of bytes that appear dead but cannot be freed, such as
   * the trimmed part of a live entry. It is estimated from how much the last
   * pass wrote beyond the live size.
   */
  #estimateOverheadBytes(liveBytes: number): number {
    const pass = this.#lastPass;
    if (pass === undefined || pass.writtenBytes <= pass.liveBytes) return 0;
    const remainingFraction = Math.min(
      1,
      liveBytes / Math.max(1, pass.liveBytes),
    );
    return (pass.writtenBytes - pass.liveBytes) * remainingFraction;
  }

  /**
   * Relocates the live records of the first segment. Resolves to whether the
   * segment is now dead.
   */
  async #emptyFirstSegment(): Promise<boolean> {
    const { log, proposals, pendingEntries, sections: { logs } } = this.#parts;
    if (log.segmentStats().length === 1) await this.#parts.sealSegment();
    const [oldestSegment, nextSegment] = log.segmentStats();
    if (oldestSegment === undefined || nextSegment === undefined) return false;
    // The segment is already dead, and its removal is waiting for disk space or
    // a repair.
    if (logs.firstLiveIndex() > oldestSegment.lastIndex) return false;
    if (oldestSegment.lastIndex > pendingEntries.applied.index) return false;
    const pass = this.#getOrStartPass();
    this.#nextIndex = logIndex(
      Math.max(this.#nextIndex, oldestSegment.firstIndex),
    );
    while (this.#nextIndex <= oldestSegment.lastIndex) {
      // A concurrent trim may have made the segment dead, and it may have been
      // dropped.
      if (logs.firstLiveIndex() > oldestSegment.lastIndex) return true;
      if (!await this.#carryBatch(nextSegment.firstIndex, pass)) return false;
    }
    const beforeIndex = nextSegment.firstIndex;
    const bytes = encodeLogCommand({ kind: "carried", beforeIndex });
    await proposals.execute({ section: LOGS, bytes });
    pass.writtenBytes += COMMAND_ENTRY_BYTES;
    if (oldestSegment.lastIndex >= pass.lastIndex) this.#endPass();
    return logs.firstLiveIndex() > oldestSegment.lastIndex;
  }

  #getOrStartPass(): Pass {
    const { log, sections } = this.#parts;
    if (log.firstIndex > (this.#pass?.lastIndex ?? Infinity)) this.#endPass();
    return this.#pass ??= {
      lastIndex: log.lastIndex,
      liveBytes: sections.logs.sizeBytes,
      writtenBytes: 0,
    };
  }

  #endPass(): void {
    this.#lastPass = this.#pass;
    this.#pass = undefined;
  }

  /**
   * Copies the next live entries before `limitIndex`. Resolves to false if
   * relocation must stop.
   */
  async #carryBatch(limitIndex: LogIndex, pass: Pass): Promise<boolean> {
    const { log, proposals, sections, space, options } = this.#parts;
    if (!this.#parts.mayRun()) return false;
    const startedMs = options.clock.monotonicMs();
    const rawEntries = log.withoutBlocking(() =>
      log.entriesFrom({
        from: this.#nextIndex,
        bytesMax: this.#pauseFactor > 0
          ? THROTTLED_BATCH_BYTES
          : UNTHROTTLED_BATCH_BYTES,
        countMax: Infinity,
        limitIndex,
      })
    );
    if (isCold(rawEntries)) {
      // The entries are not in memory yet. After the wait, the caller checks
      // its conditions again and retries the batch.
      await rawEntries.cold;
      return true;
    }
    if (rawEntries === undefined) return false;
    const decoded = decodeEntries(rawEntries.bytes);
    assert(decoded.ok, "The log returned entries that it did not validate");
    const liveEntries = decoded.entries.filter((entry) =>
      sections.logs.isLive(entry)
    );
    if (!space.canCarryForward(totalCopySize(liveEntries))) return false;
    const copies = liveEntries.map((entry) =>
      proposals.carry(toRecordCopy(entry))
    );
    const workMs = options.clock.monotonicMs() - startedMs;
    await Promise.all(copies);
    this.#nextIndex = logIndex(rawEntries.lastIndex + 1);
    pass.writtenBytes += totalCopySize(
      liveEntries.filter(({ index }) => index <= pass.lastIndex),
    );
    await sleep(options.scheduler, this.#pauseFactor * workMs);
    return true;
  }
}

/**
 * Returns the total size of the copies of these entries. Copies carry no
 * metadata.
 */
function totalCopySize(entries: readonly Entry[]): number {
  return entries.reduce(
    (sum, { records }) => sum + ENTRY_HEADER_BYTES + records.length,
    0,
  );
}

function toRecordCopy(entry: Entry): RecordCopy {
  const { logId, baseOffset, recordCount, codec, appendTimeMs } = entry;
  const { records } = entry;
  return { logId, baseOffset, recordCount, codec, appendTimeMs, records };
}
