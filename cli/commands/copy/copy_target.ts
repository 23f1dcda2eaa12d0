/**
 * The target log of a copy. The target also stores the copy's position in the
 * source log: in a checkpoint header on the last record of each append, and
 * periodically in a label. An append succeeds only if the target ends at the
 * expected offset. A killed copy therefore resumes at the right record, and two
 * concurrent copies append each record only once.
 *
 * The copy of a compacted log keeps the offsets of its records. Its position is
 * the end of the target, and it writes no checkpoint headers.
 *
 * Invariant: below `#endOffset`, the target contains exactly the source records
 * below `#nextSourceOffset`.
 */
import {
  countWithheld,
  formatWithheld,
  toLogEnds,
} from "../../../core/cluster/logs/log_ends.ts";
import { LOG_SETTINGS } from "../../../core/cluster/logs/setting_table.ts";
import {
  isProglogError,
  outcomeOf,
  ProglogError,
} from "../../../core/errors.ts";
import { offsetAfter } from "../../../core/log/record/batch_offsets.ts";
import type {
  ConsumeBatch,
  LogInfo,
  LogRecord,
} from "../../../net/client/mod.ts";
import {
  concatUnchanged,
  encodeCopiedRecords,
  findCheckpoint,
} from "./copied_records.ts";
import { splitBatch } from "../records/split_batch.ts";
import { type DescribedSide, describeSameLog } from "./copy_side.ts";
import { listOffsets, readRecord, takeAppend } from "./same_offsets.ts";
import { CLOSED_LABEL } from "./stream_metadata.ts";

export type { CopyClient, CopySide } from "./copy_side.ts";

/** The position of a copy, as stored in a label of the target. */
export interface CopyPosition {
  /** Identifies the source log: "CLUSTER_ID.LOG_ID". */
  readonly source: string;
  /** The first source offset that is not copied. */
  readonly nextSourceOffset: number;
  /** The end offset of the target when the position was stored. */
  readonly endOffset: number;
  /** The creation time of the source log. The stored label may lack it. */
  readonly createdMs: number | undefined;
  /** Whether the records have the same offsets in both logs. */
  readonly keepsOffsets: boolean;
  /** The offset below which the copy needs no tombstone of the source, once it has read. */
  readonly cleanOffset?: number | undefined;
}

/**
 * The factor by which the search window grows when the end of the target is
 * searched for a checkpoint. The first window is one record.
 */
const SEARCH_WINDOW_GROWTH = 16;
/** Maximum number of consecutive appends with an unknown outcome. */
const UNKNOWN_OUTCOMES_MAX = 3;
/**
 * The prefix of position labels. Setting such a label requires only the
 * permission to produce.
 */
const POSITION_LABEL_PREFIX = LOG_SETTINGS.copyPositions.label;
/** The last word of the position label of a copy that keeps offsets. */
const KEEPS_OFFSETS = "same-offsets";

/** Returns the name of the label that stores the position for a source ID. */
export function positionLabel(source: string): string {
  return `${POSITION_LABEL_PREFIX}${source}`;
}

/** Reports whether a label holds the position of a copy. */
function isPositionLabel(label: string): boolean {
  return label.startsWith(POSITION_LABEL_PREFIX);
}

/** Returns the value of a position label. */
export function formatPosition(position: Omit<CopyPosition, "source">): string {
  const { nextSourceOffset, endOffset, createdMs, keepsOffsets } = position;
  const mode = keepsOffsets ? KEEPS_OFFSETS : [];
  const origin = createdMs === undefined
    ? []
    : [createdMs, position.cleanOffset ?? []];
  return [nextSourceOffset, endOffset, origin, mode].flat(2).join(" ");
}

/** Returns the positions of all copies into a log. */
export function readPositions(
  { labels }: Pick<LogInfo, "labels">,
): CopyPosition[] {
  return Object.entries(labels).filter(([label]) => isPositionLabel(label))
    .map(([label, text]) => {
      const words = text.split(" ");
      const [next = 0, endOffset = 0, createdMs, cleanOffset] = words
        .filter((word) => word !== KEEPS_OFFSETS).map(Number);
      return {
        source: label.slice(POSITION_LABEL_PREFIX.length),
        nextSourceOffset: next,
        endOffset,
        createdMs,
        keepsOffsets: words.includes(KEEPS_OFFSETS),
        ...(cleanOffset !== undefined && { cleanOffset }),
      };
    });
}

/**
 * The result of an append. After "too_large", the caller must append the records in
 * smaller batches.
 */
type AppendResult = "appended" | "position_changed" | "too_large";

/** Appends the records of one source to a log, each exactly once. */
export class CopyTarget {
  /** Whether the records have the same offsets in both logs. */
  readonly keepsOffsets: boolean;
  readonly #target: DescribedSide;
  readonly #sourceId: string;
  readonly #sourceCreatedMs: number | undefined;
  #endOffset: number;
  #nextSourceOffset: number;
  #cleanOffset: number | undefined;
  /** The value of the position label, if this object wrote it. */
  #savedLabelValue: string | undefined;
  /**
   * The end offset of the HTTP stream in the target. It is set when the record
   * that closes the stream is copied, and cleared once it is saved in a label.
   */
  #streamEnd: number | undefined;

  private constructor(side: DescribedSide, position: CopyPosition) {
    this.keepsOffsets = position.keepsOffsets;
    this.#target = side;
    this.#sourceId = position.source;
    this.#sourceCreatedMs = position.createdMs;
    this.#endOffset = position.endOffset;
    this.#nextSourceOffset = position.nextSourceOffset;
    this.#cleanOffset = position.cleanOffset;
  }

  /** Starts a new copy at the end of the target, and stores its position. */
  static async start(
    side: DescribedSide,
    position: Omit<CopyPosition, "endOffset">,
  ): Promise<CopyTarget> {
    const endOffset = side.info.nextOffset;
    const target = new CopyTarget(side, { ...position, endOffset });
    await target.savePosition();
    return target;
  }

  /** Resumes a copy from a stored position and the records appended since. */
  static async resume(
    side: DescribedSide,
    position: CopyPosition,
  ): Promise<CopyTarget> {
    const target = new CopyTarget(side, position);
    await target.refresh();
    return target;
  }

  /** The first source offset that is not copied. */
  get nextSourceOffset(): number {
    return this.#nextSourceOffset;
  }

  /** The offset below which the copy needs no tombstone of the source, if it is known. */
  get cleanOffset(): number | undefined {
    return this.#cleanOffset;
  }

  /** Stores the clean offset of a batch of the source. Call it before the batch is appended. */
  async saveCleanOffset({ cleanOffset }: ConsumeBatch): Promise<void> {
    if (cleanOffset === undefined || cleanOffset === this.#cleanOffset) return;
    this.#cleanOffset = cleanOffset;
    await this.savePosition();
  }

  /** The last known end offset of the target. */
  get endOffset(): number {
    return this.#endOffset;
  }

  /** Describes the target. Throws `not_found` if it was deleted or renamed. */
  describe(): Promise<LogInfo> {
    const { id } = this.#target.info;
    return describeSameLog(this.#target, { role: "target", id });
  }

  /** Returns the record before `endOffset`, or undefined if it no longer exists. */
  async readLastRecord(): Promise<LogRecord | undefined> {
    const side = { ...this.#target, info: await this.describe() };
    return await readRecord(side, this.#endOffset - 1);
  }

  /**
   * Reports whether the offset before `endOffset` is still the last of the target, and
   * is not trimmed. If so, no later record can have superseded it.
   */
  async hasLastOffset(): Promise<boolean> {
    const { lowestOffset, nextOffset } = await this.describe();
    return nextOffset === this.#endOffset && lowestOffset < nextOffset;
  }

  /**
   * Reads the position from the target again. Throws `not_found` if the records
   * that may have held the latest checkpoint were deleted.
   */
  async refresh(): Promise<void> {
    if (await this.#findPosition() !== "lost") return;
    throw lostPositionError(this.#target.log, positionLabel(this.#sourceId));
  }

  /** Moves the position past source records that no longer exist. */
  async skipTo(nextSourceOffset: number): Promise<void> {
    this.#nextSourceOffset = nextSourceOffset;
    await this.savePosition();
  }

  /**
   * Appends batches. Returns "position_changed" if a concurrent copy has
   * advanced the position, so that the caller must read from there instead.
   * Throws `conflict` with the kind "withheld" while a transaction is open in the
   * target, and the reason of `signal` if it aborts between two attempts.
   */
  async append(
    batches: readonly ConsumeBatch[],
    signal?: AbortSignal,
  ): Promise<AppendResult> {
    if (this.keepsOffsets) return await this.#appendAtSameOffsets(batches);
    const { client, log } = this.#target;
    const previousNext = this.#nextSourceOffset;
    const lastBatch = batches.at(-1);
    const nextOffset = lastBatch === undefined
      ? previousNext
      : offsetAfter(lastBatch);
    const checkpoint = { source: this.#sourceId, nextOffset };
    let hasCheckpoint = true;
    for (let unknownOutcomeCount = 0;;) {
      const expectNextOffset = this.#endOffset;
      const copied = encodeCopiedRecords(batches, checkpoint, expectNextOffset);
      try {
        const accepted = await client.produce(
          hasCheckpoint ? copied : concatUnchanged(batches),
          { log, expectNextOffset },
        );
        this.#endOffset = accepted.offset + accepted.count;
        this.#nextSourceOffset = nextOffset;
        this.#streamEnd ??= copied.streamEnd;
        break;
      } catch (error) {
        if (!isProglogError(error)) throw error;
        if (hasCheckpoint && error.code === "too_large") {
          if (copied.count > 1) return "too_large";
          hasCheckpoint = false;
          continue;
        }
        const isOutcomeUnknown = outcomeOf(error) === "unknown";
        if (!isOutcomeUnknown && error.code !== "conflict") throw error;
        if (isWithheldError(error)) throw error;
        if (
          isOutcomeUnknown && ++unknownOutcomeCount === UNKNOWN_OUTCOMES_MAX
        ) throw error;
      }
      await this.#findPosition();
      if (this.#nextSourceOffset === nextOffset) return "appended";
      if (this.#nextSourceOffset !== previousNext) return "position_changed";
      signal?.throwIfAborted();
      if (this.#endOffset === expectNextOffset) await this.#checkReadable();
    }
    if (!hasCheckpoint || this.#streamEnd !== undefined) {
      await this.savePosition();
    }
    return "appended";
  }

  /** Throws `conflict` if the target has withheld records, which may hold a checkpoint. */
  async #checkReadable(): Promise<void> {
    const count = countWithheld(toLogEnds(await this.describe()));
    if (count === 0) return;
    throw new ProglogError(
      "conflict",
      `Cannot append to ${this.#target.log}: ${formatWithheld(count)}`,
      { details: { kind: "withheld" } },
    );
  }

  /**
   * Appends the records that the target lacks at their source offsets. Returns
   * "position_changed" if the target no longer ends where this copy left it.
   */
  async #appendAtSameOffsets(
    batches: readonly ConsumeBatch[],
  ): Promise<AppendResult> {
    const { client, log } = this.#target;
    const offsets = listOffsets(batches);
    const stamped = encodeCopiedRecords(batches, undefined, 0);
    let hasTimestamps = true;
    for (let unknownOutcomeCount = 0;;) {
      const encoded = hasTimestamps ? stamped : concatUnchanged(batches);
      const part = takeAppend({ ...encoded, offsets }, this.#nextSourceOffset);
      if (part === undefined) return "appended";
      const expectNextOffset = this.#endOffset;
      const offsetDeltas = part.offsets.map((n) => n - expectNextOffset);
      try {
        await client.produce(part, { log, expectNextOffset, offsetDeltas });
        this.#endOffset = this.#nextSourceOffset = part.offsets.at(-1)! + 1;
      } catch (error) {
        if (!isProglogError(error)) throw error;
        if (hasTimestamps && error.code === "too_large") {
          if (stamped.count > 1) return "too_large";
          hasTimestamps = false;
          continue;
        }
        const isRetriable = error.code === "conflict" ||
          (outcomeOf(error) === "unknown" &&
            ++unknownOutcomeCount < UNKNOWN_OUTCOMES_MAX);
        if (!isRetriable || isWithheldError(error)) throw error;
        await this.#findPosition();
        if (this.#endOffset !== expectNextOffset) return "position_changed";
      }
    }
  }

  /**
   * Stores the position in a label, so that it survives the deletion of the
   * records.
   */
  async savePosition(): Promise<void> {
    const { client, log } = this.#target;
    const position = formatPosition({
      nextSourceOffset: this.#nextSourceOffset,
      endOffset: this.#endOffset,
      createdMs: this.#sourceCreatedMs,
      keepsOffsets: this.keepsOffsets,
      cleanOffset: this.#cleanOffset,
    });
    if (position === this.#savedLabelValue) return;
    // Check the log's ID first, so that the label is not written to another log
    // that now has this name.
    await this.describe();
    const streamEnd = this.#streamEnd;
    await client.logs.alter(log, {
      labels: {
        [positionLabel(this.#sourceId)]: position,
        ...(streamEnd !== undefined && { [CLOSED_LABEL]: `${streamEnd}` }),
      },
    });
    this.#savedLabelValue = position;
    this.#streamEnd = undefined;
  }

  /**
   * Updates the position from the newest checkpoint header after `#endOffset`.
   * Returns "lost" if there is none and some of those records were deleted.
   */
  async #findPosition(): Promise<"found" | "none" | "lost"> {
    const info = await this.describe();
    const { lowestOffset } = info;
    const ends = toLogEnds(info);
    if (this.keepsOffsets) {
      this.#endOffset = ends.endOffset;
      this.#nextSourceOffset = Math.max(this.#nextSourceOffset, ends.endOffset);
      return "found";
    }
    const isTrimmed = lowestOffset > this.#endOffset;
    const searchStart = Math.max(this.#endOffset, lowestOffset);
    for (let count = 1;; count *= SEARCH_WINDOW_GROWTH) {
      const start = Math.max(searchStart, ends.stableOffset - count);
      const { nextSourceOffset, scannedOffset } = await this.#scanFrom(start);
      if (nextSourceOffset === undefined && start > searchStart) continue;
      // The target may end with aborted records, or may have grown during the scan.
      this.#endOffset = Math.max(ends.stableOffset, scannedOffset);
      this.#nextSourceOffset = nextSourceOffset ?? this.#nextSourceOffset;
      if (nextSourceOffset !== undefined) return "found";
      return isTrimmed ? "lost" : "none";
    }
  }

  /**
   * Reads the target from `start`, and returns the offset after the last batch and
   * the source offset in the last checkpoint.
   */
  async #scanFrom(start: number) {
    const { client, log } = this.#target;
    let scannedOffset = start;
    let nextSourceOffset: number | undefined;
    const range = {
      log,
      offset: start,
      consistency: "linearizable",
      allowMissedDeletions: true,
    } as const;
    for await (const batch of client.consume(range)) {
      scannedOffset = offsetAfter(batch);
      nextSourceOffset = findCheckpoint(batch.records, this.#sourceId) ??
        nextSourceOffset;
    }
    return { scannedOffset, nextSourceOffset };
  }
}

/** Splits a group of at least two records into two groups. */
export function halve(group: readonly ConsumeBatch[]): ConsumeBatch[][] {
  const first = group[0]!;
  const batches = group.length > 1 ? group : Array.from(
    splitBatch(first, Math.ceil(first.count / 2)),
    (batch) => ({ ...batch, nextOffset: first.nextOffset }),
  );
  const middle = Math.ceil(batches.length / 2);
  return [batches.slice(0, middle), batches.slice(middle)];
}

/** Reports whether an append has failed because of an open transaction in its log. */
export function isWithheldError(error: unknown): boolean {
  return isProglogError(error, "conflict") && error.details.kind === "withheld";
}

/** Reports whether the records that held the position of a copy were deleted from `log`. */
export function isLostPositionError(error: unknown, log: string): boolean {
  return isProglogError(error, "not_found") && error.details.kind === "copy" &&
    error.details["target"] === log;
}

function lostPositionError(log: string, label: string): ProglogError {
  return new ProglogError(
    "not_found",
    `Cannot find the position of the copy in ${log}: the records that were copied last have been deleted`,
    { details: { kind: "copy", label, target: log } },
  );
}
