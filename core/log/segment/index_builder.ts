/**
 * Builds the index of a sealed segment by scanning it, either all at once or in
 * steps that yield to the event loop.
 */
import { isCold } from "../../cold_read.ts";
import type { LogPoint } from "../../ids.ts";
import { INDEX_REBUILD_STEP_BYTES } from "../../limits.ts";
import type { ScanStart, SegmentStep } from "./damage_scan.ts";
import type { LogFile, NonBlockingDisk } from "../non_blocking_disk.ts";
import type { SegmentInfo } from "./segment.ts";
import { SEGMENT_HEADER_BYTES } from "./segment_header.ts";
import { SummaryBuilder } from "../index/entry_summaries.ts";
import { SegmentIndex } from "../index/segment_index.ts";

/** The part of `SegmentSet` that a builder uses. */
export interface SegmentSource {
  readonly disk: NonBlockingDisk;
  getFile(segment: SegmentInfo): LogFile;
  scan(segment: SegmentInfo, start: ScanStart): Iterable<SegmentStep>;
}

/** A resumable scan that indexes the intact entries of one segment. */
export class IndexBuilder {
  readonly segment: SegmentInfo;
  readonly index: SegmentIndex = new SegmentIndex();
  readonly summaries: SummaryBuilder;
  readonly #segments: SegmentSource;
  #position: number = SEGMENT_HEADER_BYTES;
  #after: LogPoint;
  #timeMaxMs = 0;
  #isIntact = true;
  #isCancelled = false;

  constructor(segments: SegmentSource, segment: SegmentInfo) {
    this.#segments = segments;
    this.segment = segment;
    this.#after = segment.header.start;
    this.summaries = new SummaryBuilder(segment.header.start);
  }

  /** Whether the scan has found no damage. */
  get isIntact(): boolean {
    return this.#isIntact;
  }

  /** Scans until it passes `endPosition` or reaches the end of the segment. */
  scanTo(endPosition: number): void {
    const start = { position: this.#position, after: this.#after };
    for (const step of this.#segments.scan(this.segment, start)) {
      this.#add(step);
      if (this.#position >= endPosition) return;
    }
  }

  /**
   * Scans the segment in steps, and then calls `onComplete` unless the scan was
   * cancelled. Rejects if the segment cannot be read.
   */
  async scanInBackground(onComplete: () => void): Promise<void> {
    const { segment } = this;
    const { disk } = this.#segments;
    while (this.#position < segment.sizeBytes) {
      const start = this.#position;
      const end = Math.min(start + INDEX_REBUILD_STEP_BYTES, segment.sizeBytes);
      await this.#segments.getFile(segment).load?.({ start, end });
      if (this.#isCancelled) return;
      let result = disk.withoutBlocking(() => this.scanTo(end));
      while (isCold(result)) {
        await result.cold;
        if (this.#isCancelled) return;
        result = disk.withoutBlocking(() => this.scanTo(end));
      }
    }
    onComplete();
  }

  /** Stops a background scan, because the segment is closed or replaced. */
  cancel(): void {
    this.#isCancelled = true;
  }

  #add(step: SegmentStep): void {
    if (step.kind === "damaged") {
      const { endPosition, lastIndex, termMin } = step.range;
      this.#isIntact = false;
      this.#position = endPosition;
      this.#after = { index: lastIndex, term: termMin };
      return;
    }
    const { header, position } = step;
    this.index.addEntry(header, position, this.#timeMaxMs);
    this.summaries.addEntry(header, step.window.bytes, step.at);
    this.#timeMaxMs = Math.max(this.#timeMaxMs, header.appendTimeMs);
    this.#position = position + header.lengthBytes;
    this.#after = header;
  }
}
