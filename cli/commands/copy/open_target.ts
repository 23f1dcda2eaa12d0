/** Prepares the target of a copy: resumes an earlier copy, or starts a new one. */
import {
  inheritLabels,
  inheritLimits,
} from "../../../core/cluster/logs/setting_rules.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import type { CursorPosition, LogInfo } from "../../../net/client/mod.ts";
import { type CopySide, type DescribedSide, findLog } from "./copy_side.ts";
import { CopyTarget, readPositions } from "./copy_target.ts";
import { checkRestoredGaps } from "./missed_deletions.ts";
import { allowsGaps, isCopyOf, readRecord } from "./same_offsets.ts";
import { streamLabels } from "./stream_metadata.ts";
import { createConfiguredLog } from "./target_configs.ts";

/**
 * The origin of a target that is a partition: "new" if this copy has created its
 * topic, so that it still lacks the labels of its source.
 */
export type TargetOrigin = "new" | "existing";

/** The arguments of {@link openTarget}. */
export interface OpenTargetOptions {
  readonly source: DescribedSide & { readonly clusterId: string | undefined };
  readonly target: CopySide;
  readonly targetOrigin: TargetOrigin | undefined;
  /** Where a new copy begins, if the user chose an offset. */
  readonly start: CursorPosition | undefined;
  readonly onWarning: (message: string) => void;
}

/**
 * Maximum number of user labels to copy. The remaining label slots are reserved
 * for HTTP stream metadata and copy positions.
 */
const USER_LABELS_MAX = LOG_LABELS_MAX - 6;

/** Returns the ID under which a target stores the position in a source log. */
export function formatSourceId(
  clusterId: string | undefined,
  logId: number,
): string {
  return `${clusterId ?? "unnamed"}.${logId}`;
}

/** Opens the target log. Creates it if it does not exist and is not a partition. */
export async function openTarget(
  options: OpenTargetOptions,
): Promise<CopyTarget> {
  const { source, start, onWarning } = options;
  const { id, createdMs } = source.info;
  const identity = { source: formatSourceId(source.clusterId, id), createdMs };
  const info = await prepareTarget(options);
  const target = { ...options.target, info };
  const positions = readPositions(info);
  const storedPosition = positions.find(({ source }) =>
    source === identity.source
  );
  if (storedPosition !== undefined) {
    const position = { ...storedPosition, createdMs };
    const resumed = await CopyTarget.resume(target, position);
    warnOfIgnoredStart(options, resumed.nextSourceOffset);
    return resumed;
  }
  const restoredOffset = await findRestoredPosition(source, target).catch(
    (error) => {
      // An explicit start offset overrides a conflict with a restored source.
      if (start === undefined || !isProglogError(error, "conflict")) {
        throw error;
      }
      return undefined;
    },
  );
  if (restoredOffset === undefined && positions.length > 0) {
    onWarning(
      `${target.log} has records from another source; those of ${source.log} follow them`,
    );
  }
  if (restoredOffset !== undefined) {
    await checkRestoredGaps(source, restoredOffset);
    warnOfIgnoredStart(options, restoredOffset);
  }
  const next = restoredOffset ?? await resolveStart(source, start);
  const labels = streamLabels(source.info.labels, next);
  if (info.nextOffset === 0 && Object.keys(labels).length > 0) {
    await target.client.logs.alter(target.log, { labels });
  }
  const keepsOffsets = restoredOffset === undefined
    ? info.nextOffset === 0 && allowsGaps(source.info) && allowsGaps(info)
    : positions.every((position) => position.keepsOffsets);
  if (!keepsOffsets && allowsGaps(source.info)) {
    onWarning(
      `the records of ${source.log} get new offsets, because ${target.log} is not an empty compacted topic`,
    );
  }
  return await CopyTarget.start(target, {
    ...identity,
    nextSourceOffset: next,
    keepsOffsets,
    // The source lowers this to its own clean offset, which suits a new reader.
    ...(restoredOffset === undefined && allowsGaps(source.info) &&
      { cleanOffset: source.info.nextOffset }),
  });
}

/** Warns if the user chose a start for a copy that resumes at an offset. */
function warnOfIgnoredStart(
  { source, target, start, onWarning }: OpenTargetOptions,
  offset: number,
): void {
  if (start === undefined) return;
  onWarning(
    `the start position is ignored, because the copy of ${source.log} to ${target.log} resumes at offset ${offset}; any earlier records that it left out need a copy through another topic`,
  );
}

/** Describes the target, after giving a new one the settings of its source. */
async function prepareTarget(options: OpenTargetOptions): Promise<LogInfo> {
  const { target, targetOrigin } = options;
  if (targetOrigin === undefined) {
    return await findLog(target) ?? await createTarget(options);
  }
  const { client: { logs }, log } = target;
  const info = await logs.describe(log);
  if (targetOrigin === "existing") return info;
  const labels = selectLabels(options);
  const isComplete = Object.entries(labels).every(([label, value]) =>
    info.labels[label] === value
  );
  if (isComplete) return info;
  await logs.alter(log, { labels });
  return await logs.describe(log);
}

/** Returns the labels that a new target inherits. */
function selectLabels(
  { source, target: { log }, onWarning }: OpenTargetOptions,
): Record<string, string> {
  const labels = inheritLabels("copy", Object.entries(source.info.labels));
  const omittedLabels = labels.splice(USER_LABELS_MAX).map(([label]) => label);
  if (omittedLabels.length > 0) {
    onWarning(
      `${log} has too many labels: omitted ${omittedLabels.join(", ")}`,
    );
  }
  return Object.fromEntries(labels);
}

/** Creates the target with the settings that a copy inherits from its source. */
async function createTarget(options: OpenTargetOptions): Promise<LogInfo> {
  const { source, target: { client, log } } = options;
  try {
    return await createConfiguredLog(options, {
      ...inheritLimits("copy", source.info),
      labels: selectLabels(options),
    });
  } catch (error) {
    if (!isProglogError(error, "already_exists")) throw error;
    return await client.logs.describe(log);
  }
}

/** Returns the source offset at which a new copy starts. */
async function resolveStart(
  { client, log, info }: DescribedSide,
  start: CursorPosition | undefined,
): Promise<number> {
  if (start === undefined) return info.lowestOffset;
  const stop = new AbortController();
  let startOffset = info.lowestOffset;
  // With `follow`, the agent reports the start even if no record can be read there.
  const batches = client.consume({
    ...start,
    log,
    follow: true,
    allowMissedDeletions: true,
    consistency: "linearizable",
    signal: stop.signal,
    onStart: (offset) => {
      startOffset = offset;
      stop.abort();
    },
  });
  await batches.next();
  await batches.return();
  return startOffset;
}

/**
 * Finds the position of a copy whose source cluster was restored from a backup.
 * The restored cluster has a new ID, so the position stored in the target no
 * longer matches the source. Copying from the start would duplicate every record.
 *
 * Returns the source offset at which to continue, or undefined if the target has
 * no records of this log from another cluster. Throws `conflict` if the target has
 * records that the restored source lacks, because the source may have reused their
 * offsets.
 */
async function findRestoredPosition(
  source: DescribedSide,
  target: DescribedSide,
): Promise<number | undefined> {
  const { id, createdMs, lowestOffset } = source.info;
  // A restore keeps the ID and the creation time of a log.
  const [latest] = readPositions(target.info)
    .filter((position) => position.source.endsWith(`.${id}`))
    .filter((position) =>
      position.createdMs === undefined || position.createdMs === createdMs
    )
    .sort((a, b) =>
      b.endOffset - a.endOffset || b.nextSourceOffset - a.nextSourceOffset
    );
  if (latest === undefined) return undefined;
  const { nextSourceOffset, endOffset } = await CopyTarget.resume(
    target,
    latest,
  );
  const isKnownSameLog = latest.createdMs !== undefined;
  if (isKnownSameLog && nextSourceOffset <= lowestOffset) {
    return nextSourceOffset;
  }
  const original = await readRecord(source, nextSourceOffset - 1);
  const copy = await readRecord(target, endOffset - 1);
  if (original && copy && isCopyOf(copy, original)) return nextSourceOffset;
  // Without a creation time, the matching log ID may be a coincidence.
  if (!isKnownSameLog) return undefined;
  throw new ProglogError(
    "conflict",
    `Cannot continue the copy of "${source.log}": it was restored from a backup, and its record at offset ${
      nextSourceOffset - 1
    } is missing or is not the last record of "${target.log}"`,
    { details: { kind: "copy_diverged" } },
  );
}
