/**
 * Checks the logs of `backup restore --topic` against the target cluster before anything is
 * written: its limits on records and labels, and its tables.
 */
import { isExpired } from "../../../core/cluster/logs/log_lifetime.ts";
import { PAUSE_LABEL } from "../../../core/cluster/logs/retention_pause.ts";
import { fitsTable } from "../../../core/cluster/tables.ts";
import { partitionLogName } from "../../../core/cluster/topics/topic_rules.ts";
import { ProglogError } from "../../../core/errors.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import type { BackupContents } from "./read_backup.ts";
import {
  createLabels,
  type LogSelection,
  type SelectionContext,
  toRestoredLog,
} from "./restore_logs.ts";
import { describeLogName } from "../../shared/partitions.ts";
import { quoteName } from "../../../core/names.ts";

/** Maximum number of obstacles in an error. */
const LISTED_OBSTACLES_MAX = 10;

/** A log that the target cannot hold. */
export interface Obstacle {
  readonly log: string;
  readonly reason: string;
}

/** Returns the logs of the selections that the target cannot hold. */
export function findObstacles(
  context: SelectionContext,
  selections: readonly LogSelection[],
): Obstacle[] {
  return selections.flatMap((selection) => {
    const reason = checkLog(context, selection);
    return reason === undefined ? [] : { log: selection.name, reason };
  });
}

/** Returns the reason why the target cannot have a log, if there is one. */
function checkLog(
  context: SelectionContext,
  selection: LogSelection,
): string | undefined {
  const { contents: { sections: { topics } }, status } = context;
  const { log } = selection;
  const labels = createLabels(context, selection);
  if (Object.keys(labels).length > LOG_LABELS_MAX) {
    return `it needs more than ${LOG_LABELS_MAX} labels during the restore`;
  }
  if (
    !(PAUSE_LABEL in labels) && isExpired(toRestoredLog(selection), Date.now())
  ) {
    return "the stream has expired, and the target cannot pause its deletion";
  }
  const topicBytesMax =
    topics.findByLog(log.id)?.topic.settings.messageBytesMax ?? Infinity;
  const bytesMax = Math.max(
    status?.recordBytesMax || Infinity,
    topicBytesMax === Infinity ? 0 : topicBytesMax,
  );
  if (log.largestRecordBytes > bytesMax) {
    return `it has a record of ${log.largestRecordBytes} bytes, and the target's --record-bytes-max allows ${bytesMax}`;
  }
  return undefined;
}

/** Describes an obstacle, as in `topic "a": REASON`. */
export function formatObstacle({ log, reason }: Obstacle): string {
  return `${describeLogName(log, quoteName)}: ${reason}`;
}

/** Returns the error that rejects a selection. */
export function unsupportedError(obstacles: readonly Obstacle[]): ProglogError {
  const listed = obstacles.slice(0, LISTED_OBSTACLES_MAX).map(formatObstacle);
  if (obstacles.length > listed.length) {
    listed.push(`${obstacles.length - listed.length} more`);
  }
  return new ProglogError(
    "invalid_argument",
    `Cannot restore ${
      listed.join("; nor ")
    }. Nothing was changed; --skip-unsupported restores the rest`,
  );
}

/** Returns the selections without the unsupported logs. A topic is skipped as a whole. */
export function skipObstacles(
  { sections: { topics } }: BackupContents,
  selections: readonly LogSelection[],
  obstacles: readonly Obstacle[],
): LogSelection[] {
  const blocked = new Set(obstacles.map(({ log }) => log));
  const skipped = new Set(selections.flatMap(({ log, name }) => {
    const names =
      topics.find(log.name)?.logIds.map((_, n) => partitionLogName(name, n)) ??
        [name];
    return names.some((name) => blocked.has(name)) ? names : [];
  }));
  return selections.filter(({ name }) => !skipped.has(name));
}

/** Throws `too_large` if a table of the target has no room for new logs, or their cursors or queues. */
export function checkTables(
  { contents: { sections }, status }: SelectionContext,
  selections: readonly LogSelection[],
): void {
  const cursors = Map.groupBy(sections.cursors.values(), ({ logId }) => logId);
  const counts = { logs: selections.length, cursors: 0, queues: 0 };
  for (const { log } of selections) {
    counts.cursors += cursors.get(log.id)?.length ?? 0;
    counts.queues += sections.queues.listByLog(log.id).length;
  }
  for (const [name, count] of Object.entries(counts)) {
    const table = status?.tables.find((table) => table.name === name);
    if (table === undefined || count === 0) continue;
    if (fitsTable({ total: table.used + count, held: count }, table.limit)) {
      continue;
    }
    throw new ProglogError(
      "too_large",
      `Cannot restore ${count} ${name}: the target has ${table.used}, and its limit is ${table.limit}. Nothing was changed`,
    );
  }
}
