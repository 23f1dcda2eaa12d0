/**
 * Predicts which logs are short-lived: retention deletes their records so soon after
 * the append that packing or merging them would be wasted work.
 *
 * A forecast only defers work, and never deletes a record. A wrong one corrects itself,
 * because a log whose oldest record has outlived the limit is no longer short-lived,
 * whether a cursor holds that record or the producers have stopped.
 */
import { isCompacted } from "../../cluster/logs/compaction_settings.ts";
import type { LogSummary } from "../../cluster/logs/logs.ts";
import { effectiveLimits } from "../../cluster/retention/retention.ts";
import { isRetentionPaused } from "../../cluster/logs/retention_pause.ts";
import type { Sections } from "../../cluster/sections.ts";
import { binarySearch } from "../../collections/binary_search.ts";
import type { Log, SegmentStats } from "../../log/log.ts";
import type { PackLimits } from "../../pack/limits.ts";
import { type Pause, pausePeriodically } from "../../pack/run.ts";
import { estimateLiveBytes, type PackUsage } from "../../pack/usage.ts";
import type { ReplicaOptions } from "../types.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";

/** Minimum share of a pack's live records that makes the pack short-lived. */
const SHORT_LIVED_FRACTION_MIN = 3 / 4;

/** The dependencies of `RetentionForecast`. */
export interface RetentionForecastParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly storage: { readonly limits: PackLimits };
}

/** A forecast for one round of planning. */
export class RetentionForecast {
  readonly #parts: RetentionForecastParts;
  readonly #pause: Pause;
  readonly #step: Pause;
  readonly #segments: readonly SegmentStats[];

  constructor(parts: RetentionForecastParts, pause: Pause) {
    this.#parts = parts;
    this.#pause = pause;
    this.#step = pausePeriodically(pause);
    this.#segments = parts.log.segmentStats();
  }

  /** Estimates the decoded size of the short-lived records that are not packed. */
  async estimateUnpackedBytes(): Promise<number> {
    const { sections: { logs }, manifests: { current } } = this.#parts;
    let bytes = 0;
    for (const id of logs.scanNonEmptyLogs((log) => this.#isShortLived(log))) {
      if (id === undefined) {
        await this.#pause();
        continue;
      }
      const { startOffset, nextOffset, sizeBytes } = logs.get(id)!;
      const count = nextOffset -
        Math.max(startOffset, current.getEndOffset(id));
      bytes += sizeBytes * Math.max(0, count) / (nextOffset - startOffset);
    }
    return bytes;
  }

  /** Reports whether most live records of a pack are short-lived. */
  async isPackShortLived({ pack, liveBytes }: PackUsage): Promise<boolean> {
    const { sections: { logs }, manifests: { current } } = this.#parts;
    let bytes = 0;
    for (const extent of current.extentsOf(pack)) {
      await this.#step();
      const log = logs.get(extent.logId);
      if (log === undefined) continue;
      const { id, firstIndex, sizeBytes } = log;
      if (this.#isShortLived({ id, firstIndex, sizeBytes, settings: log })) {
        bytes += estimateLiveBytes(extent, logs);
      }
    }
    return bytes > SHORT_LIVED_FRACTION_MIN * liveBytes;
  }

  #isShortLived(log: LogSummary): boolean {
    const { options, sections: { logs }, storage } = this.#parts;
    const { shortLifetimeMs = 0 } = storage.limits;
    const { bytesMax, ageMaxMs } = effectiveLimits(log.settings, {
      bytesMax: options.retention.bytesMax ?? Infinity,
      ageMaxMs: options.retention.ageMaxMs ?? Infinity,
    });
    if (bytesMax === Infinity && ageMaxMs >= shortLifetimeMs) return false;
    if (isCompacted(log.settings) || isRetentionPaused(logs, log.id)) {
      return false;
    }
    // A time far in the future is from a wrong clock, and must not defer work.
    const ageMs = Math.abs(options.clock.wallMs() - this.#getOldestTimeMs(log));
    // The time that the log takes to write its size limit at its average rate.
    const turnoverMs = Math.max(1, ageMs) * bytesMax /
      Math.max(1, log.sizeBytes);
    return Math.max(ageMs, Math.min(ageMaxMs, turnoverMs)) < shortLifetimeMs;
  }

  /** Estimates the append time of a log's oldest live record, without I/O. */
  #getOldestTimeMs({ id, firstIndex }: LogSummary): number {
    const { sections: { logs }, manifests: { current } } = this.#parts;
    const extent = current.findExtent(id, logs.startOffset(id)!);
    if (extent !== undefined) return extent.timeMinMs;
    const segments = this.#segments;
    const first = binarySearch(
      segments,
      ({ lastIndex }) => lastIndex >= firstIndex,
    );
    return (segments[first] ?? segments.at(-1)!).timeMaxMs;
  }
}
