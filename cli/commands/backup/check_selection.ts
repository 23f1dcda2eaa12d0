/**
 * Checks the logs of `backup restore --topic` against the target cluster before anything is
 * written: its feature level, its limits on records and labels, and its tables.
 */
import { STREAM_TYPE_LABEL } from "../../../core/cluster/topics/compaction_rules.ts";
import {
  type Feature,
  FEATURES,
} from "../../../core/cluster/features/feature_levels.ts";
import { isExpired } from "../../../core/cluster/logs/log_lifetime.ts";
import { findFeature } from "../../../core/cluster/topics/name_features.ts";
import { PAUSE_LABEL } from "../../../core/cluster/logs/retention_pause.ts";
import { hasStoredJobs } from "../../../core/cluster/queues/store_state.ts";
import { fitsTable } from "../../../core/cluster/tables.ts";
import { partitionLogName } from "../../../core/cluster/topics/topic_rules.ts";
import { ProglogError } from "../../../core/errors.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import type { GetStatusResponse } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import type { BackupContents } from "./read_backup.ts";
import {
  createLabels,
  type LogSelection,
  needsGaps,
  type SelectionContext,
  toRestoredLog,
} from "./restore_logs.ts";
import { describeLogName } from "../../shared/partitions.ts";
import { quoteName } from "../../../core/names.ts";

/** Maximum number of obstacles in an error. */
const LISTED_OBSTACLES_MAX = 10;

/** A part of a selection that the target does not support. */
export interface Obstacle {
  readonly log: string;
  /** The part to skip. A stream is skipped by restoring it as a plain log. */
  readonly part: "log" | "queues" | "stream";
  readonly reason: string;
}

/** Returns all parts of the selections that the target does not support. */
export function findObstacles(
  context: SelectionContext,
  selections: readonly LogSelection[],
): Obstacle[] {
  return selections.flatMap((selection): Obstacle[] => {
    const { log, name } = selection;
    const reason = checkLog(context, selection);
    if (reason !== undefined) return [{ log: name, part: "log", reason }];
    const gapsReason = needsGaps(log)
      ? checkFeature(context.status, FEATURES.queuesWithGaps)
      : undefined;
    const queues = context.contents.sections.queues.listByLog(log.id);
    const feature = queues.some(({ store }) => hasStoredJobs(store))
      ? FEATURES.jobStores
      : FEATURES.queues;
    const reasons = {
      queues: queues.length > 0 &&
        (gapsReason ?? checkFeature(context.status, feature)),
      stream: log.labels.has(STREAM_TYPE_LABEL) && gapsReason,
    };
    return (["queues", "stream"] as const).flatMap((part) =>
      reasons[part] ? [{ log: name, part, reason: reasons[part] }] : []
    );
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
  return listLogFeatures(context, selection)
    .map((feature) => checkFeature(status, feature)).find(Boolean);
}

/** Returns the features that the target needs for a log, without its queues. */
export function listLogFeatures(
  { contents: { sections: { topics } } }: Pick<SelectionContext, "contents">,
  { log, name }: LogSelection,
): Feature[] {
  const topic = topics.find(log.name);
  const partitionCount = topic?.logIds.length ?? 1;
  const hasGaps = needsGaps(log);
  return [
    hasGaps && { ...FEATURES.packs, name: "topics with gaps" },
    (partitionCount > 1 || (topic?.configs.size ?? 0) > 0) && FEATURES.topics,
    findFeature({ name, newName: name, partitionCount, hasGaps }),
  ].filter((feature) => typeof feature === "object");
}

/** Returns the reason why the target cannot use a feature, if there is one. */
export function checkFeature(
  status: GetStatusResponse | undefined,
  feature: Feature,
): string | undefined {
  if (status === undefined) return undefined;
  // Versions before 0.3.0 report no level.
  const earlyLevel =
    (status.version === FEATURES.logs.version ? FEATURES.logs : FEATURES.queues)
      .level;
  const { level = earlyLevel, supportedLevel = earlyLevel, pinnedLevel = 0 } =
    status.featureLevel ?? {};
  if (level >= feature.level) return undefined;
  const need =
    `feature level ${feature.level} is required for ${feature.name}, and the target`;
  if (supportedLevel < feature.level) {
    return `${need} runs version ${status.version}`;
  }
  if (pinnedLevel > 0 && pinnedLevel < feature.level) {
    return `${need} is pinned at level ${pinnedLevel}`;
  }
  // The other features raise the level when they are first used.
  return feature === FEATURES.queuesWithGaps
    ? `${need} is at level ${level} until \`proglog cluster feature-level raise\``
    : undefined;
}

/** Describes an obstacle, as in `the queues of topic "a": REASON`. */
export function formatObstacle({ log, part, reason }: Obstacle): string {
  const prefix = {
    log: "",
    queues: "the queues of ",
    stream: "the stream settings of ",
  }[part];
  return `${prefix}${describeLogName(log, quoteName)}: ${reason}`;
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

/** Returns the selections without the unsupported parts. A topic is skipped as a whole. */
export function skipObstacles(
  { sections: { topics } }: BackupContents,
  selections: readonly LogSelection[],
  obstacles: readonly Obstacle[],
): LogSelection[] {
  const obstaclesByLog = Map.groupBy(obstacles, ({ log }) => log);
  const has = (name: string, part: Obstacle["part"]): boolean =>
    obstaclesByLog.get(name)?.some((obstacle) => obstacle.part === part) ??
      false;
  const skipped = new Set(selections.flatMap(({ log, name }) => {
    const names = topics.find(log.name)?.logIds.map((_, n) =>
      partitionLogName(name, n)
    ) ?? [name];
    return names.some((name) => has(name, "log")) ? names : [];
  }));
  return selections.filter(({ name }) => !skipped.has(name)).map((
    selection,
  ) => ({
    ...selection,
    omitsQueues: has(selection.name, "queues"),
    omitsStream: has(selection.name, "stream"),
  }));
}

/** Throws `too_large` if a table of the target has no room for new logs, or their cursors or queues. */
export function checkTables(
  { contents: { sections }, status }: SelectionContext,
  selections: readonly LogSelection[],
): void {
  const cursors = Map.groupBy(sections.cursors.values(), ({ logId }) => logId);
  const counts = { logs: selections.length, cursors: 0, queues: 0 };
  for (const { log, omitsQueues } of selections) {
    counts.cursors += cursors.get(log.id)?.length ?? 0;
    if (!omitsQueues) counts.queues += sections.queues.listByLog(log.id).length;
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
