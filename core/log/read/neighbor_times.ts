/**
 * Reads the append times around an entry, in all logs of a segment. The entries of one
 * log can be days apart, so only those of other logs, and commands, show that a clock
 * was behind. Each lookup reads about one index interval.
 */
import type { LogIndex } from "../../ids.ts";
import { INDEX_INTERVAL_BYTES } from "../../limits.ts";
import type { EntryScanner } from "../segment/entry_scanner.ts";
import type { SegmentInfo } from "../segment/segment.ts";
import type { SegmentSet } from "../segment/segment_set.ts";
import { createScanner, findReadStart, nextHeader } from "./read_cursor.ts";

/** How far after an entry `findNextMs` looks. */
const LOOKAHEAD_BYTES = 2 * INDEX_INTERVAL_BYTES;

/** A forward scan of a segment's append times. It ignores those after `nowMs`. */
export class NeighborTimes {
  readonly #segments: SegmentSet;
  readonly #segment: SegmentInfo;
  readonly #nowMs: number;
  #scanner: EntryScanner | undefined;
  /** The latest time that the scan has passed. */
  #latestMs = 0;

  constructor(segments: SegmentSet, segment: SegmentInfo, nowMs: number) {
    this.#segments = segments;
    this.#segment = segment;
    this.#nowMs = nowMs;
    this.#pass(segment.header.previousTimeMaxMs);
  }

  /**
   * Returns a lower bound on the latest time before an entry, or 0. The indexes of
   * successive calls must ascend.
   */
  findLatestMs(index: LogIndex): number {
    const samples = this.#segments.getIndex(this.#segment);
    const sample = samples.floorByIndex(index);
    // A time in the future hides the others in all later samples. A search then visits
    // every later entry of its log, and must not read those of all other logs too.
    if (sample !== undefined && sample.timeMaxBeforeMs > this.#nowMs) {
      this.#pass(samples.floorByTime(this.#nowMs)?.timeMaxBeforeMs ?? 0);
      return this.#latestMs;
    }
    this.#pass(sample?.timeMaxBeforeMs ?? 0);
    if (!this.#scanner || this.#scanner.position < (sample?.position ?? 0)) {
      this.#scanner = this.#scanFromSample(index);
    }
    while (this.#scanner.point.index + 1 < index) {
      const step = nextHeader(this.#segments, this.#scanner);
      if (step.kind !== "entry") break;
      this.#pass(step.header.appendTimeMs);
    }
    return this.#latestMs;
  }

  /** Returns the first time of at least `fromMs` that closely follows an entry, if any. */
  findNextMs(
    { index, fromMs }: { readonly index: LogIndex; readonly fromMs: number },
  ): number | undefined {
    const scanner = this.#scanFromSample(index);
    let endPosition = Infinity;
    while (scanner.position < endPosition) {
      const step = nextHeader(this.#segments, scanner);
      if (step.kind !== "entry") break;
      const { header } = step;
      if (header.index <= index) {
        endPosition = scanner.position + LOOKAHEAD_BYTES;
      } else if (!header.isCarried && header.appendTimeMs >= fromMs) {
        return header.appendTimeMs;
      }
    }
    return undefined;
  }

  #pass(timeMs: number): void {
    if (timeMs > this.#nowMs) return;
    this.#latestMs = Math.max(this.#latestMs, timeMs);
  }

  /** Returns a scanner that starts at the last index sample at or before an entry. */
  #scanFromSample(index: LogIndex): EntryScanner {
    const start = findReadStart(
      this.#segments,
      this.#segment,
      (samples) => samples.floorByIndex(index),
    );
    return createScanner(this.#segments, start, {
      bufferBytes: 2 * INDEX_INTERVAL_BYTES,
      isScattered: true,
    });
  }
}
