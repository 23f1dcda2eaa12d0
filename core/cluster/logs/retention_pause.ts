/**
 * Defines the pause of retention that protects restored or copied records. The limits
 * and the expiry of a paused log delete nothing, and its own label also keeps tombstones.
 * In a copy from Kafka, it can also keep superseded records for the readers that are behind.
 *
 *   unchecked   A restore sets this. When the restore is complete, the leader removes
 *               the pause unless retention would delete records at once.
 *   confirmed   The leader has found such records. Only an operator removes the pause.
 *
 * The state is a label. The restore of a whole cluster
 * sets one label on the default log, which the leader replaces with a label on each
 * log that needs one. The values are permanent.
 */
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";
import { collectInSteps, type Steps } from "../../timing/steps.ts";
import { MINUTE_MS } from "../../timing/time.ts";
import { KAFKA_COPY_LABEL, parseKafkaCopyLabel } from "./kafka_copy_label.ts";
import { checkLabelChange, type LabelTable } from "./log_settings.ts";
import type { Logs } from "./logs.ts";
import { LOG_SETTINGS } from "./setting_table.ts";

/** The label that pauses the retention of its log. */
export const PAUSE_LABEL: string = LOG_SETTINGS.retentionPause.label;
/** The label of the default log that pauses the retention of all logs. */
export const PAUSE_ALL_LABEL: string = LOG_SETTINGS.retentionPauseAll.label;

/** The value of a pause that the leader has yet to check. */
export const UNCHECKED = "unchecked";
/** The value of a pause that only an operator removes. */
export const CONFIRMED = "confirmed";

/** The time without an append after which an incomplete copy counts as abandoned. */
const ABANDONED_AFTER_MS = 10 * MINUTE_MS;

/** Returns the value of the pause of all logs, if there is one. */
export function getClusterPause(
  logs: Pick<Logs, "settings">,
): string | undefined {
  return logs.settings(DEFAULT_LOG_ID)?.labels.get(PAUSE_ALL_LABEL);
}

/** Reports whether the retention and the expiry of a log are paused. */
export function isRetentionPaused(
  logs: Pick<Logs, "settings">,
  id: LogId,
): boolean {
  return getClusterPause(logs) !== undefined ||
    logs.settings(id)?.labels.has(PAUSE_LABEL) === true;
}

/** Reports whether the restore of a log has begun, and has not removed its position label. */
export function isBeingRestored(
  { labels }: { readonly labels: ReadonlyMap<string, string> },
): boolean {
  return labels.get(PAUSE_LABEL) === UNCHECKED &&
    !labels.has(KAFKA_COPY_LABEL) &&
    hasPositionLabel(labels);
}

/** Reports whether a log has the label in which a copy or a restore stores its position. */
export function hasPositionLabel(labels: ReadonlyMap<string, string>): boolean {
  return labels.keys().some((key) =>
    key.startsWith(LOG_SETTINGS.copyPositions.label)
  );
}

/** Reports whether a log with these labels is compacted only when its cursors have caught up. */
export function keepsUnread(labels: ReadonlyMap<string, string>): boolean {
  return labels.has(PAUSE_LABEL) &&
    parseKafkaCopyLabel(labels.get(KAFKA_COPY_LABEL)).keepsUnread;
}

/** Reports whether a log's pause is confirmed, or belongs to an abandoned copy. */
export function awaitsRelease(
  { labels, nextOffset, createdMs = 0, appendedMs = 0 }: {
    readonly labels: ReadonlyMap<string, string>;
    readonly nextOffset: number;
    readonly createdMs: number | undefined;
    readonly appendedMs: number | undefined;
  },
  nowMs: number,
): boolean {
  const pause = labels.get(PAUSE_LABEL);
  if (pause !== UNCHECKED) return pause !== undefined;
  // A release would open a partial topic to its clients.
  if (isBeingRestored({ labels })) return false;
  // The appends after the end of a copy are those of producers, which may never stop.
  const copy = parseKafkaCopyLabel(labels.get(KAFKA_COPY_LABEL));
  return (copy.isClosed && nextOffset > copy.offset) ||
    nowMs - Math.max(createdMs, appendedMs) > ABANDONED_AFTER_MS;
}

/** Returns the names of the logs whose pause only an operator will remove. */
export function* listPausedLogs(
  logs: Pick<Logs, "names" | "findBySettings"> & LabelTable,
  nowMs: number,
): Steps<string[]> {
  const pause = getClusterPause(logs);
  // The leader cannot confirm a pause that exceeds the label limit of the default log.
  const isLasting = pause === UNCHECKED
    ? checkLabelChange(logs, { id: DEFAULT_LOG_ID, change: {} }) !== undefined
    : pause !== undefined;
  if (isLasting) return [...logs.names()];
  const paused = yield* logs.findBySettings(({ labels }) =>
    labels.has(PAUSE_LABEL)
  );
  return yield* collectInSteps(
    paused,
    (log) => awaitsRelease(log, nowMs) ? log.name : undefined,
  );
}

/** Returns the names of the logs whose restore is incomplete. */
export function* listRestoringLogs(
  logs: Pick<Logs, "findBySettings">,
): Steps<string[]> {
  const restoring = yield* logs.findBySettings(isBeingRestored);
  return restoring.map(({ name }) => name);
}
