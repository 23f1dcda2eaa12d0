/**
 * Defines the settings of a log, applies changes to them, and enforces the
 * limits on labels, both per log and across all logs.
 */
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";
import { LABEL_CHARS_MAX, LOG_LABELS_MAX } from "../../limits.ts";
import type { LogChange } from "./log_commands.ts";
import { INTERNAL_LABELS, LOG_SETTINGS } from "./setting_table.ts";

/**
 * The settings of a log. They are immutable, so logs with equal settings can
 * share one object.
 */
export interface LogSettings {
  /**
   * The retention limits by size and by age. Undefined means the agent's
   * default, and Infinity means unlimited.
   */
  readonly retentionBytes: number | undefined;
  readonly retentionMs: number | undefined;
  /** The labels, sorted by key. */
  readonly labels: ReadonlyMap<string, string>;
  /** Certificate subject of the creator, or empty if unknown. */
  readonly createdBy: string;
}

/** Returns the total length of a log's label keys and values. */
export function countLabelChars({ labels }: LogSettings): number {
  let chars = 0;
  for (const [key, value] of labels) chars += key.length + value.length;
  return chars;
}

/**
 * The settings of a log with default retention, no labels and an unknown
 * creator.
 */
export const DEFAULT_LOG_SETTINGS: LogSettings = {
  retentionBytes: undefined,
  retentionMs: undefined,
  labels: new Map(),
  createdBy: "",
};

/** Reports whether a change affects a retention limit or a pause of retention. */
export function changesRetention(
  { retentionBytes, retentionMs, labels }: LogChange,
): boolean {
  const { retentionPause, retentionPauseAll } = LOG_SETTINGS;
  return retentionBytes !== undefined || retentionMs !== undefined ||
    [retentionPause, retentionPauseAll].some(({ label }) => labels?.has(label));
}

/** Returns a copy of `settings` with a change applied. */
export function applyLogChange(
  settings: LogSettings,
  { retentionBytes, retentionMs, labels }: LogChange,
): LogSettings {
  const mergedLabels = new Map([...settings.labels, ...(labels ?? [])]);
  const nonEmptyLabels = [...mergedLabels].filter(([, value]) => value !== "");
  const resolveLimit = (
    requested: LogChange["retentionBytes"],
    current: number | undefined,
  ) => requested === "default" ? undefined : requested ?? current;
  return {
    createdBy: settings.createdBy,
    retentionBytes: resolveLimit(retentionBytes, settings.retentionBytes),
    retentionMs: resolveLimit(retentionMs, settings.retentionMs),
    labels: new Map(
      nonEmptyLabels.sort(([a], [b]) => a < b ? -1 : a > b ? 1 : 0),
    ),
  };
}

/** The part of `Logs` on which the label limits depend. */
export interface LabelTable {
  readonly labelChars: number;
  readonly exemptsClusterLabels: boolean;
  settings(id: LogId): LogSettings | undefined;
}

/**
 * Returns an error message if a change of an existing log would exceed a label limit.
 * `labelChars` is the total length of all labels before the change.
 */
export function checkLabelChange(
  logs: LabelTable,
  { id, change, labelChars = logs.labelChars }: {
    readonly id: LogId;
    readonly change: LogChange;
    readonly labelChars?: number;
  },
): string | undefined {
  let before = logs.settings(id)!;
  let after = applyLogChange(before, change);
  if (id === DEFAULT_LOG_ID && logs.exemptsClusterLabels) {
    before = omitClusterLabels(before);
    after = omitClusterLabels(after);
  }
  return checkLabelLimits(after, { before, table: { labelChars } });
}

/** Returns the settings of the default log without the labels that describe the cluster. */
function omitClusterLabels(settings: LogSettings): LogSettings {
  const keys = [...INTERNAL_LABELS, LOG_SETTINGS.retentionPauseAll.label];
  return applyLogChange(settings, {
    labels: new Map(keys.map((key) => [key, ""])),
  });
}

/**
 * Returns an error message if replacing `before` with `after` would exceed a
 * label limit, or undefined otherwise.
 */
export function checkLabelLimits(
  after: LogSettings,
  { before, table }: {
    readonly before: LogSettings;
    /**
     * The log table. `labelChars` is the total length of the labels of all
     * logs.
     */
    readonly table: { readonly labelChars: number };
  },
): string | undefined {
  if (after.labels.size > LOG_LABELS_MAX) {
    return `Cannot set more than ${LOG_LABELS_MAX} labels on a topic`;
  }
  const growth = countLabelChars(after) - countLabelChars(before);
  return growth > 0 && table.labelChars + growth > LABEL_CHARS_MAX
    ? `Cannot label the topic: the labels of all topics are limited to ${LABEL_CHARS_MAX} characters in total. Remove unused labels with \`proglog topics set NAME --label KEY=\``
    : undefined;
}
