/**
 * Reads the compaction settings of a log from its labels. Compaction keeps the
 * newest record of each key and removes the others, which leaves gaps between
 * the offsets. The label names and values are permanent.
 */
import { DAY_MS } from "../timing/time.ts";
import type { LogSettings } from "./log_settings.ts";

/** The labels that hold the compaction settings of a log. */
export const COMPACTION_LABELS = {
  /**
   * "on", or "off" for a log that is no longer compacted but may still have
   * gaps. The label must never be removed.
   */
  mode: "proglog.compact",
  tombstoneAgeMs: "proglog.tombstone-age-ms",
  lagMs: "proglog.compact-lag-ms",
} as const;

/** The default of `Compaction.tombstoneAgeMs`. */
export const TOMBSTONE_AGE_DEFAULT_MS = DAY_MS;

/** The settings of a compacted log. */
export interface Compaction {
  /** The minimum time for which a tombstone is kept after it was first compacted. */
  readonly tombstoneAgeMs: number;
  /** The minimum age of a record before it is compacted. */
  readonly lagMs: number;
}

type Labeled = Pick<LogSettings, "labels">;

/** Reports whether compaction is enabled for a log. */
export function isCompacted({ labels }: Labeled): boolean {
  return labels.get(COMPACTION_LABELS.mode) === "on";
}

/** Returns the compaction settings of a log, or undefined if it is not compacted. */
export function getCompaction(log: Labeled): Compaction | undefined {
  return isCompacted(log) ? readCompactionLabels(log) : undefined;
}

/** Returns the compaction settings of a log, whether or not they are in effect. */
export function readCompactionLabels({ labels }: Labeled): Compaction {
  const read = (label: string, defaultMs: number): number => {
    const value = labels.get(label);
    if (value === undefined) return defaultMs;
    // An invalid value must not cause a deletion.
    return /^\d{1,15}$/.test(value) ? Number(value) : Infinity;
  };
  return {
    tombstoneAgeMs: read(
      COMPACTION_LABELS.tombstoneAgeMs,
      TOMBSTONE_AGE_DEFAULT_MS,
    ),
    lagMs: read(COMPACTION_LABELS.lagMs, 0),
  };
}

/** Reports whether a log is or was compacted, so that its offsets may have gaps. */
export function mayHaveGaps({ labels }: Labeled): boolean {
  const mode = labels.get(COMPACTION_LABELS.mode);
  return mode === "on" || mode === "off";
}
