/** The compaction settings in `proglog logs`: their options and their output. */
import { COMPACTION_LABELS } from "../../../core/cluster/compaction_settings.ts";
import { formatDuration } from "../../../core/text/units.ts";
import type { LogChanges, LogCompaction } from "../../../net/client/mod.ts";
import { Command, Option, type OptionsOf } from "../../options/commander.ts";
import { commandLineOnly, valueOption } from "../../options/options.ts";
import { parseDurationMs } from "../../text/units.ts";

/** Declares the compaction options of `logs create` and `logs set`. */
export function compactionOptions() {
  return new Command()
    .addOption(
      commandLineOnly(
        new Option("--compact", "keep only the newest record of each key"),
      ),
    )
    .addOption(
      commandLineOnly(new Option("--no-compact", "stop compacting the log")),
    )
    .addOption(
      commandLineOnly(
        valueOption(
          "--tombstone-age <duration>",
          "minimum time for which compaction keeps a tombstone (initially 24h)",
          parseDurationMs,
        ),
      ),
    )
    .addOption(
      commandLineOnly(
        valueOption(
          "--compact-lag <duration>",
          "minimum age of a record before it is compacted (initially 0s)",
          parseDurationMs,
        ),
      ),
    );
}

/** Returns the settings that the options change. */
export function toCompactionChanges(
  { compact, tombstoneAge, compactLag }: OptionsOf<typeof compactionOptions>,
): LogCompaction {
  return {
    ...(compact !== undefined && { compact }),
    ...(tombstoneAge !== undefined && { tombstoneAgeMs: tombstoneAge }),
    ...(compactLag !== undefined && { compactLagMs: compactLag }),
  };
}

/** Reports whether a change may let compaction delete more records. */
export function mayCompactMore(
  { compact, tombstoneAgeMs, compactLagMs, labels = {} }: LogChanges,
): boolean {
  return compact === true || (tombstoneAgeMs ?? compactLagMs) !== undefined ||
    Object.keys(labels).some(isCompactionLabel);
}

/** Reports whether a label holds a compaction setting. */
export function isCompactionLabel(label: string): boolean {
  return Object.values<string>(COMPACTION_LABELS).includes(label);
}

/** Formats the settings of a log that is or was compacted. */
export function formatCompaction(
  { compact, tombstoneAgeMs = 0, compactLagMs = 0 }: LogCompaction,
): string {
  if (!compact) return "off; offsets may have gaps";
  const lag = compactLagMs === 0 ? "" : `, lag ${formatDuration(compactLagMs)}`;
  return `on, tombstone age ${formatDuration(tombstoneAgeMs)}${lag}`;
}
