/** The compaction settings in `proglog topics`: their options and their output. */
import { COMPACTION_LABELS } from "../../../core/cluster/logs/compaction_settings.ts";
import {
  COMPACTION_DURATIONS,
  type CompactionDuration,
} from "../../../core/cluster/logs/setting_table.ts";
import { formatDuration } from "../../../core/text/units.ts";
import type { LogChanges, LogCompaction } from "../../../net/client/mod.ts";
import { Command, Option, type OptionsOf } from "../../options/commander.ts";
import { commandLineOnly, valueOption } from "../../options/options.ts";
import { parseDurationMs } from "../../text/units.ts";

/** Declares the compaction options of `logs create` and `logs set`. */
export function compactionOptions() {
  const command = new Command()
    .addOption(
      commandLineOnly(
        new Option("--compact", "keep only the newest record of each key"),
      ),
    )
    .addOption(
      commandLineOnly(new Option("--no-compact", "stop compacting the topic")),
    );
  for (const duration of COMPACTION_DURATIONS) {
    command.addOption(durationOption(duration));
  }
  return command;
}

function durationOption({ flag, help }: CompactionDuration) {
  return commandLineOnly(
    valueOption(`${flag} <duration>`, help, parseDurationMs),
  );
}

/** Returns the settings that the options change. */
export function toCompactionChanges(
  values: OptionsOf<typeof compactionOptions>,
): LogCompaction {
  const valuesByName = new Map(Object.entries(values));
  const durations = COMPACTION_DURATIONS.map((duration) => [
    duration.clientField,
    valuesByName.get(durationOption(duration).attributeName()),
  ]);
  return Object.fromEntries(
    [["compact", values.compact], ...durations]
      .filter(([, value]) => value !== undefined),
  );
}

/** Reports whether a change may let compaction delete more records. */
export function mayCompactMore(changes: LogChanges): boolean {
  return changes.compact === true ||
    COMPACTION_DURATIONS.some(({ clientField }) =>
      changes[clientField] !== undefined
    ) ||
    Object.keys(changes.labels ?? {}).some(isCompactionLabel);
}

/** Reports whether a label holds a compaction setting. */
export function isCompactionLabel(label: string): boolean {
  return Object.values<string>(COMPACTION_LABELS).includes(label);
}

/**
 * Formats the settings of a log that is or was compacted. It omits a duration that
 * is 0 by default and has not been set.
 */
export function formatCompaction(log: LogCompaction): string {
  if (!log.compact) return "off; offsets may have gaps";
  const durations = COMPACTION_DURATIONS.flatMap(
    ({ clientField, noun, defaultMs }) => {
      const durationMs = log[clientField] ?? 0;
      if (durationMs === 0 && defaultMs === 0) return [];
      // The line is already headed "compaction".
      return `${noun.replace("compaction ", "")} ${formatDuration(durationMs)}`;
    },
  );
  return ["on", ...durations].join(", ");
}

/** Returns the JSON fields of a log that is or was compacted, and otherwise none. */
export function compactionToJson(log: LogCompaction): Record<string, unknown> {
  if (log.compact === undefined) return {};
  const durations = COMPACTION_DURATIONS.map(({ clientField }) => [
    clientField.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
    log[clientField],
  ]);
  return { compact: log.compact, ...Object.fromEntries(durations) };
}
