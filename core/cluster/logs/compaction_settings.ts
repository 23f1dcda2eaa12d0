/**
 * Reads the compaction settings of a log from its labels. Compaction keeps the
 * newest record of each key and removes the others, which leaves gaps between
 * the offsets.
 */
import type { LogSettings } from "./log_settings.ts";
import {
  type CompactionDuration,
  LOG_SETTINGS,
  mapCompactionDurations,
} from "./setting_table.ts";

/** The labels that hold the compaction settings of a log. */
export const COMPACTION_LABELS: Readonly<
  Record<"mode" | keyof Compaction, string>
> = {
  mode: LOG_SETTINGS.compactionMode.label,
  ...mapCompactionDurations(({ label }) => label),
};

/** The change of settings that allows gaps in a log without compacting it. */
export const ALLOW_GAPS = {
  labels: new Map([[COMPACTION_LABELS.mode, "off"]]),
};

/** The durations of a compacted log, in milliseconds. `LOG_SETTINGS` describes them. */
export type Compaction = Readonly<Record<CompactionDuration["name"], number>>;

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
  return mapCompactionDurations(({ label, format, defaultMs }) => {
    const value = labels.get(label);
    // An invalid value must not cause a deletion.
    return value === undefined ? defaultMs : format.parse(value) ?? Infinity;
  });
}

/** Reports whether compaction or transactions may have left gaps in a log. */
export function mayHaveGaps({ labels }: Labeled): boolean {
  const mode = labels.get(COMPACTION_LABELS.mode);
  return mode === "on" || mode === "off";
}
