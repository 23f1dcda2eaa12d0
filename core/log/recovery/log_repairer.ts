/**
 * Scrubs and repairs an open log. A repair writes a corrected copy of the
 * segment, syncs it, and renames it over the original. Only sealed segments,
 * which no longer receive appends, are repaired. The caller supplies the
 * replacement entries, usually from another replica.
 */
import { isProglogError, type ProglogError } from "../../errors.ts";
import type { LogIndex, LogPoint } from "../../ids.ts";
import type { DamagedRange } from "../damage.ts";
import type { EntryHeader } from "../entry.ts";
import { corruptFileError } from "../log_errors.ts";
import type { LogReader } from "../read/log_reader.ts";
import type { LogWriter } from "../log_writer.ts";
import type { NonBlockingDisk } from "../non_blocking_disk.ts";
import { findReadStart } from "../read/read_cursor.ts";
import { readSegmentHeader } from "../segment/segment_files.ts";
import {
  checkReplacement,
  installRepairedCopy,
  removeUnfinishedRepairs,
  writeRepairedCopy,
} from "./segment_repair.ts";
import { getFirstIndex, type SegmentInfo } from "../segment/segment.ts";
import { SEGMENT_HEADER_BYTES } from "../segment/segment_header.ts";
import type { SegmentSet } from "../segment/segment_set.ts";

/**
 * The result of a repair: the last repaired index, or the reason why nothing
 * was changed.
 */
export type RepairOutcome =
  | { readonly ok: true; readonly lastIndex: LogIndex }
  | { readonly ok: false; readonly reason: string };

const NOT_SEALED: RepairOutcome = {
  ok: false,
  reason: "its segment is not sealed or no longer exists",
};

/** The internals of a `Log` that repairs need. */
export interface LogRepairerOptions {
  readonly disk: NonBlockingDisk;
  readonly directory: string;
  readonly segments: SegmentSet;
  readonly writer: LogWriter;
  readonly reader: LogReader;
  /** Reports whether a truncation, reset or close is in progress. */
  readonly isBusy: () => boolean;
  /** Queues a change to the segment set. */
  readonly enqueueChange: (run: () => Promise<void>) => Promise<void>;
}

/** Finds damaged entries and replaces them with intact copies. */
export class LogRepairer {
  readonly #options: LogRepairerOptions;

  constructor(options: LogRepairerOptions) {
    this.#options = options;
  }

  /**
   * Verifies up to about `bytesMax` bytes of one segment, starting at
   * `from`, and records any damage. Returns the number of bytes read and the
   * index to continue from, which is undefined after the last entry.
   */
  scrub(
    { from, bytesMax }: { readonly from: LogIndex; readonly bytesMax: number },
  ): { readonly next: LogIndex | undefined; readonly sizeBytes: number } {
    const { segments, reader } = this.#options;
    const startIndex = Math.max(
      from,
      getFirstIndex(segments.first),
    ) as LogIndex;
    const knownDamage = segments.damage.find(startIndex);
    if (knownDamage !== undefined) {
      return { next: nextIndex(knownDamage.lastIndex), sizeBytes: 0 };
    }
    if (startIndex >= getFirstIndex(segments.active.info)) {
      return this.#scrubActive(startIndex, bytesMax);
    }
    try {
      const entries = reader.entriesFrom({
        from: startIndex,
        bytesMax,
        countMax: Number.MAX_SAFE_INTEGER,
      });
      if (entries === undefined) return { next: undefined, sizeBytes: 0 };
      // The next scrub must read the file again instead of reusing the bytes
      // fetched for this one.
      const segment = segments.findByIndex(startIndex);
      if (entries.lastIndex === segments.getEndPoint(segment).index) {
        segments.disk.discardFetched(segment.path);
      }
      return {
        next: nextIndex(entries.lastIndex),
        sizeBytes: entries.bytes.length,
      };
    } catch (error) {
      const newDamage = segments.damage.find(startIndex);
      if (newDamage === undefined) throw error;
      return { next: nextIndex(newDamage.lastIndex), sizeBytes: bytesMax };
    }
  }

  /** Scrubs the active segment. Unlike other reads, it bypasses the cache of recent writes. */
  #scrubActive(
    from: LogIndex,
    bytesMax: number,
  ): ReturnType<LogRepairer["scrub"]> {
    const { segments } = this.#options;
    const { info, point } = segments.active;
    if (from > point.index) return { next: undefined, sizeBytes: 0 };
    const start = findReadStart(
      segments,
      info,
      (samples) => samples.floorByIndex(from),
    );
    let sizeBytes = 0;
    for (const step of segments.scan(info, start)) {
      const lastIndex = step.kind === "entry"
        ? step.header.index
        : step.range.lastIndex;
      if (lastIndex < from) continue;
      sizeBytes += step.kind === "entry" ? step.header.lengthBytes : bytesMax;
      if (sizeBytes >= bytesMax) {
        return { next: nextIndex(lastIndex), sizeBytes };
      }
    }
    return { next: undefined, sizeBytes };
  }

  /**
   * Verifies the header of the active segment, and returns an error if it is
   * damaged. That header has no copy until the segment is sealed.
   */
  scrubActiveHeader(): ProglogError | undefined {
    const { disk, active: { file, info: { path } } } = this.#options.segments;
    const header = readSegmentHeader(file.uncached);
    // The next scrub must read the file again.
    disk.discardFetched(path);
    return header === undefined
      ? corruptFileError(path, 0, "its header is damaged")
      : undefined;
  }

  /**
   * Reports whether the log can be truncated after `last`. It cannot if damage
   * hides the position of the next entry, or if the active segment is damaged
   * at or before `last`. As a side effect, `last` becomes the anchor of the
   * damaged ranges before it: the entry that another node must have in order to
   * supply replacements.
   */
  mayEndAt(last: LogPoint): boolean {
    const { segments, reader } = this.#options;
    try {
      // Reading the entry records any damage that has not been detected yet.
      reader.entriesFrom({ from: last.index, bytesMax: 1, countMax: 1 });
    } catch (error) {
      if (!isProglogError(error, "corrupt")) throw error;
    }
    segments.damage.anchorAt(last);
    const activeFirstIndex = getFirstIndex(segments.active.info);
    return !segments.damage.ranges.some((range) =>
      range.firstIndex <= last.index &&
      (range.lastIndex > last.index ||
        range.segmentFirstIndex === activeFirstIndex)
    );
  }

  /**
   * Durably seals the active segment so that it can be repaired. If the segment
   * is empty or the log is busy, it syncs without sealing.
   */
  async seal(): Promise<void> {
    const { writer, segments, isBusy } = this.#options;
    await writer.sync();
    if (isBusy()) return;
    if (segments.active.endPosition === SEGMENT_HEADER_BYTES) return;
    writer.roll();
    await writer.sync();
  }

  /**
   * Reports whether a range is in a sealed, durable segment and can therefore
   * be repaired.
   */
  isRepairable(range: DamagedRange): boolean {
    return this.#findSealedSegment(range) !== undefined;
  }

  /**
   * Replaces the start of a damaged range, or all of it, with the encoded
   * entries in `bytes`. Reads continue during the repair, and `pause` is
   * awaited between chunks. If it rejects with `disk_full` or `disk_failed`,
   * the log remains usable.
   */
  async repair(
    range: DamagedRange,
    bytes: Uint8Array,
    pause: () => Promise<void>,
  ): Promise<RepairOutcome> {
    const { disk, directory, writer: { durableIndex } } = this.#options;
    const check = checkReplacement(range, bytes);
    if (!check.ok) return check;
    const segment = this.#findSealedSegment(range);
    if (segment === undefined) return NOT_SEALED;
    const { headers } = check;
    const replacement = { range, bytes, headers, durableIndex };
    let isReplaced = false;
    try {
      await writeRepairedCopy(disk, segment, replacement, pause);
      isReplaced = await this.#replaceSegmentFile(range, segment);
    } finally {
      // A partial copy would take space, and keep records past their erasure.
      if (!isReplaced) removeUnfinishedRepairs(disk, directory);
    }
    if (!isReplaced) return NOT_SEALED;
    return { ok: true, lastIndex: this.#markRepaired(range, headers) };
  }

  /**
   * Replaces the segment file with the repaired copy, and reports whether it
   * did. The log stays writable after a failure, because both files are valid.
   */
  async #replaceSegmentFile(
    range: DamagedRange,
    segment: SegmentInfo,
  ): Promise<boolean> {
    const { disk, directory, segments, reader, enqueueChange } = this.#options;
    let isReplaced = false;
    let failure: { readonly cause: unknown } | undefined;
    await enqueueChange(async () => {
      if (this.#findSealedSegment(range) !== segment) return;
      try {
        await installRepairedCopy(disk, directory, segment);
        isReplaced = true;
      } catch (cause) {
        failure = { cause };
      }
      segments.evict(segment);
      reader.clearCursors();
    });
    if (failure !== undefined) throw failure.cause;
    return isReplaced;
  }

  /**
   * Removes the repaired entries from the damaged range and returns the last
   * repaired index.
   */
  #markRepaired(
    range: DamagedRange,
    headers: readonly EntryHeader[],
  ): LogIndex {
    const { damage } = this.#options.segments;
    damage.remove(range);
    let { position } = range;
    let lastRepairedIndex = range.firstIndex - 1 as LogIndex;
    for (const { index, lengthBytes } of headers) {
      lastRepairedIndex = index;
      position += lengthBytes;
    }
    if (lastRepairedIndex < range.lastIndex) {
      const firstIndex = nextIndex(lastRepairedIndex);
      damage.add({
        ...range,
        firstIndex,
        position,
        checksum: undefined,
      });
    }
    return lastRepairedIndex;
  }

  /**
   * Returns the segment of a range if it still exists and is sealed and
   * durable.
   */
  #findSealedSegment(
    { segmentFirstIndex }: DamagedRange,
  ): SegmentInfo | undefined {
    const { segments, writer } = this.#options;
    const { sealed, active } = segments;
    const segmentNumber = sealed.findIndex((segment) =>
      getFirstIndex(segment) === segmentFirstIndex
    );
    const next = sealed[segmentNumber + 1] ?? active.info;
    return segmentNumber >= 0 && writer.isSegmentDurable(next)
      ? sealed[segmentNumber]
      : undefined;
  }
}

function nextIndex(index: LogIndex): LogIndex {
  return index + 1 as LogIndex;
}
