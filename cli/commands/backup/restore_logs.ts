/**
 * Restores selected logs of a backup into a running cluster. They are created
 * as new logs that keep their offsets, and existing logs are never modified.
 * An interrupted restore resumes by the same mechanism as `proglog copy`.
 */
import {
  batchEndOffset,
  batchRecordCount,
} from "../../../core/cluster/backup/backup_codec.ts";
import { STREAM_TYPE_LABEL } from "../../../core/cluster/topics/compaction_rules.ts";
import {
  COMPACTION_LABELS,
  mayHaveGaps,
} from "../../../core/cluster/logs/compaction_settings.ts";
import {
  inheritLabels,
  inheritLimits,
} from "../../../core/cluster/logs/setting_rules.ts";
import {
  CONFIRMED,
  PAUSE_LABEL,
  UNCHECKED,
} from "../../../core/cluster/logs/retention_pause.ts";
import {
  formatOrigin,
  ORIGIN_LABEL,
  parseOrigin,
} from "../../../core/cluster/logs/restore_origin.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import { partitionLogName } from "../../../core/cluster/topics/topic_rules.ts";
import { deadLetterLogName } from "../../../core/cluster/queues/dead_letter_log.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { parsePartition } from "../../../core/text/vocabulary.ts";
import type { LogInfo, ProglogClient } from "../../../net/client/mod.ts";
import type { GetStatusResponse } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { findLog } from "../copy/copy_side.ts";
import {
  CopyTarget,
  formatPosition,
  positionLabel,
  readPositions,
} from "../copy/copy_target.ts";
import { allowsGaps } from "../copy/same_offsets.ts";
import { DeltaExpander } from "../copy/stream_deltas.ts";
import { CLOSED_LABEL, streamLabels } from "../copy/stream_metadata.ts";
import type { BackupDisk } from "./backup_file.ts";
import { selectCommitted } from "./committed_records.ts";
import { findDisturbance } from "./disturbances.ts";
import {
  type EndedJob,
  type EndedJobs,
  findLetterLogId,
  readJobs,
} from "./ended_jobs.ts";
import {
  type BackupContents,
  type BackupLog,
  readBackupRecords,
} from "./read_backup.ts";
import {
  appendBatch,
  mergeBatches,
  splitByAppendTime,
} from "./restore_records.ts";
import { restoreReaders } from "./restore_readers.ts";
import { restoreQueueLimits, restoreQueues } from "./restore_queues.ts";
import type { LedgerSummary } from "./read_ledger.ts";
import { restoreJobEntries, restoreSchedules } from "./restore_ledger.ts";
import {
  checkPosition,
  checkResumable,
  foreignRecordError,
  unresumableError,
} from "./resume_checks.ts";
import type { StoredJobs } from "./stored_jobs.ts";

/** The record that reserves an offset before the start of a log. A compacted log requires its key. */
const PLACEHOLDER = { key: new Uint8Array(1), value: new Uint8Array(0) };
/** Maximum number of such records in one append. */
const PLACEHOLDERS_PER_APPEND = 10_000;
/**
 * Maximum number of offsets that are reserved one by one. A log with a higher start skips
 * them, so it allows gaps from then on.
 */
const PLACEHOLDERS_MAX = 1_000_000;
/** Maximum number of offsets that one append skips. Offset deltas have 32 bits. */
const SKIPPED_OFFSETS_MAX = 2 ** 31;

/** The name of a log in the backup, and its new name. */
export interface LogNameMapping {
  readonly from: string;
  readonly to: string;
}

/** A log in the backup, and the name to restore it under. */
export interface LogSelection {
  readonly log: BackupLog;
  readonly name: string;
  /** The jobs whose endings the restore repeats. `addJobs` sets it. */
  readonly ended?: EndedJobs;
}

/** A backup, and the status of its target if the caller may read that. */
export interface SelectionContext {
  readonly contents: BackupContents;
  readonly status: GetStatusResponse | undefined;
}

/** The arguments of {@link restoreLogs}. */
export interface RestoreLogsOptions extends SelectionContext {
  readonly client: ProglogClient;
  readonly disk: BackupDisk;
  readonly path: string;
  readonly selections: readonly LogSelection[];
  readonly stored: StoredJobs;
  /** The ledgers to restore, by the ID of their owner in the backup. */
  readonly ledgers: ReadonlyMap<LogId, LedgerSummary>;
  readonly onRecords: (count: number) => void;
  /** Called for a group whose position is restored as a plain cursor. */
  readonly onUnlistedGroup?: (id: string) => void;
}

type RestoreContext = Pick<
  RestoreLogsOptions,
  "client" | "contents" | "status"
>;

/**
 * Replaces each selected topic with all its partitions, in order. A partition that
 * is also selected explicitly under the same name is restored once.
 */
export function addPartitions(
  { sections, logs }: BackupContents,
  selections: readonly LogSelection[],
): LogSelection[] {
  const logsById = new Map(logs.map((log) => [log.id, log]));
  const partitionsOf = ({ log, name }: LogSelection) =>
    (sections.topics.find(log.name)?.logIds.slice(1) ?? []).map((id, index) => (
      { log: logsById.get(id)!, name: partitionLogName(name, index + 1) }
    ));
  const keyOf = ({ log, name }: LogSelection) => `${log.id} ${name}`;
  const added = new Set(selections.flatMap(partitionsOf).map(keyOf));
  return selections.filter((selection) => !added.has(keyOf(selection)))
    .flatMap((selection) => [selection, ...partitionsOf(selection)]);
}

/** Groups the selected logs by the topic that they are restored as. */
export function groupByTopic(
  { sections }: BackupContents,
  selections: readonly LogSelection[],
): Map<string, LogSelection[]> {
  const sourceIds = new Map(selections.map(({ log, name }) => [name, log.id]));
  return Map.groupBy(selections, ({ log, name }) => {
    const { topic } = parsePartition(name);
    const [firstId] = sections.topics.findByLog(log.id)?.topic.logIds ?? [];
    const isPartition = firstId !== undefined &&
      sourceIds.get(topic) === firstId;
    return isPartition ? topic : name;
  });
}

/**
 * Checks that the target names are distinct and available. Throws
 * `already_exists` if one is taken, unless an earlier run of this restore
 * created that log. Returns the selections whose logs do not exist yet.
 */
export async function checkTargetNames(
  { client, contents }: RestoreContext,
  selections: readonly LogSelection[],
): Promise<LogSelection[]> {
  const missing: LogSelection[] = [];
  const names = new Set<string>();
  const filled = await findFilledLogs({ client, contents }, selections);
  for (const selection of selections) {
    const { log, name } = selection;
    if (names.has(name)) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot restore two topics under the same name "${name}"`,
      );
    }
    names.add(name);
    const existing = await findLog({ client, log: name });
    const label = positionLabel(toSourceId(contents, log));
    if (existing === undefined) missing.push(selection);
    else if (!(label in existing.labels) && !filled.has(name)) {
      throw nameTakenError({ from: log.name, to: name }, existing);
    }
    const { partitionCount = 1 } = existing ?? {};
    const topic = findAdoptedTopic(contents.sections, log);
    if (topic && partitionCount > topic.logIds.length && !filled.has(name)) {
      const reason = `it has grown to ${partitionCount} partitions`;
      throw unresumableError(name, { code: "conflict", reason });
    }
  }
  return missing;
}

/**
 * Returns the names of the partitions of the topics that an earlier run has marked with
 * `markFilled`. Some may be open to clients already, so only their labels may change.
 */
async function findFilledLogs(
  { client, contents }: Pick<RestoreContext, "client" | "contents">,
  selections: readonly LogSelection[],
): Promise<Set<string>> {
  const filled = new Set<string>();
  for (const selection of selections) {
    const { log, name } = selection;
    const partitions = addPartitions(contents, [selection]);
    if (partitions.length === 1) continue;
    const { labels = {} } = await findLog({ client, log: name }) ?? {};
    const isFilled = positionLabel(toSourceId(contents, log)) in labels &&
      ORIGIN_LABEL in labels;
    if (!isFilled) continue;
    for (const partition of partitions) filled.add(partition.name);
  }
  return filled;
}

/** Reads the stored and the ended jobs of the selections, and adds `ended` to each. */
export async function addJobs(
  backup: Pick<RestoreLogsOptions, "disk" | "path" | "contents">,
  selections: readonly LogSelection[],
): Promise<Pick<RestoreLogsOptions, "selections" | "stored">> {
  const listQueues = ({ log }: LogSelection) =>
    backup.contents.sections.queues.listByLog(log.id);
  const allQueues = selections.flatMap(listQueues);
  const { stored, ended: allEnded } = await readJobs(backup, allQueues);
  const complete = (selection: LogSelection): LogSelection => {
    const queues = listQueues(selection);
    // Copied letters describe the dead jobs of a log that still has all their records.
    const keepsLetters = selection.log.firstOffset === 0 &&
      findLetterSelection({ ...backup, selections }, selection) !== undefined;
    const ended = new Map(queues.map((queue) => [
      queue,
      allEnded.get(queue)!
        .filter((job) => !keepsLetters || !isDescribedByLetter(job)),
    ]));
    return { ...selection, ended };
  };
  return { selections: selections.map(complete), stored };
}

/**
 * Reports whether a copied dead letter gives a job its restored state. It does not for a
 * replaced job, which becomes resolved although its letter is not. Nor does it show the
 * earlier deaths of a job, or a correction, which a later restore must know.
 */
function isDescribedByLetter(
  { state, letter, isCorrected, hasDiedBefore, record }: EndedJob,
): boolean {
  if (hasDiedBefore || (isCorrected && record !== undefined)) return false;
  return state === "dead" || (state === "resolved" && letter === undefined);
}

/** Returns the selection that restores the dead-letter log of a log for its new name. */
function findLetterSelection(
  { contents, selections }: Pick<RestoreLogsOptions, "contents" | "selections">,
  { log, name }: LogSelection,
): LogSelection | undefined {
  const id = findLetterLogId(contents, { logId: log.id });
  if (id === undefined) return undefined;
  return selections.find((other) =>
    other.log.id === id && other.name === deadLetterLogName(name)
  );
}

/** Returns the lowest offset of a restored log. A log with gaps may begin with one. */
export function getStartOffset(log: BackupLog): number {
  return mayHaveGaps(log) && log.recordCount > 0 ? 0 : log.firstOffset;
}

/** Reports whether the restored copy of a log must allow gaps between its offsets. */
function needsGaps(log: BackupLog): boolean {
  return mayHaveGaps(log) || log.firstOffset > PLACEHOLDERS_MAX;
}

/** Returns a log as it is right after its restore, which gives its records new append times. */
export function toRestoredLog({ log, name }: LogSelection): BackupLog {
  const nowMs = Date.now();
  return {
    ...log,
    name,
    createdMs: nowMs,
    appendedMs: nowMs,
    firstTimeMs: nowMs,
  };
}

/**
 * Restores the chosen logs with their records, cursors, queues and ledgers. Resolves to
 * the names of those whose retention stays paused.
 */
export async function restoreLogs(
  options: RestoreLogsOptions,
): Promise<string[]> {
  const filled = await findFilledLogs(options, options.selections);
  const selections = options.selections.filter(({ name }) => !filled.has(name));
  const endOffsets = await fillLogs({ ...options, selections }).catch(
    async (error) => {
      const targets = selections.map(({ log, name }) => (
        { from: log.name, to: name }
      ));
      throw await findDisturbance(options.client, targets, error) ?? error;
    },
  );
  await markFilled({ ...options, selections }, endOffsets);
  return await completeLogs(options, endOffsets);
}

/**
 * Throws if `restoreLogs` would refuse to resume a log that an earlier run has created.
 * It changes nothing.
 */
export async function previewResume(
  { client, contents }: RestoreContext,
  selections: readonly LogSelection[],
): Promise<void> {
  const filled = await findFilledLogs({ client, contents }, selections);
  for (const { log, name } of selections) {
    if (filled.has(name)) continue;
    await checkResumable({ client, log: name }, log, toSourceId(contents, log));
  }
}

/** Creates and fills the chosen logs. Resolves to the end offset of each log that has records. */
async function fillLogs(
  options: RestoreLogsOptions,
): Promise<Map<LogId, number>> {
  const { client, disk, path, contents, selections, onRecords } = options;
  // One log of the backup may be restored under several names.
  const targets = new Map<LogId, CopyTarget[]>();
  for (const selection of selections) {
    const existingTargets = targets.get(selection.log.id) ?? [];
    targets.set(selection.log.id, [
      ...existingTargets,
      await openRestoreTarget(options, selection),
    ]);
  }
  // The records may be as large as the configuration of their topic allows.
  for (const selection of selections) await restoreTopic(options, selection);
  const batches = mergeBatches(
    selectCommitted(readBackupRecords(disk, path), contents),
  );
  const endOffsets = new Map<LogId, number>();
  const expanders = createExpanders(options);
  for await (const batch of batches) {
    endOffsets.set(batch.logId, batchEndOffset(batch));
    if (!targets.has(batch.logId)) continue;
    const parts = splitByAppendTime(batch);
    const expanded = await expanders.get(batch.logId)?.expand(parts);
    for (const target of targets.get(batch.logId)!) {
      await appendBatch(target, batch, expanded ?? parts);
      onRecords(batchRecordCount(batch));
    }
  }
  for (const { log } of selections) {
    const overrun = targets.get(log.id)?.find((target) =>
      target.keepsOffsets &&
      target.endOffset > (endOffsets.get(log.id) ?? log.nextOffset)
    );
    if (overrun !== undefined) throw foreignRecordError(overrun.endOffset - 1);
  }
  await checkSameLogs(targets);
  // A queue resolves letters, so the state of its dead-letter log is restored first.
  const letterLogs = selections.flatMap((selection) =>
    findLetterSelection(options, selection) ?? []
  );
  for (const selection of new Set([...letterLogs, ...selections])) {
    // The restored log ends before any aborted records that ended the original.
    const { log } = selection;
    const endOffset = endOffsets.get(log.id) ?? getStartOffset(log);
    // A queue would report trimmed jobs as done if it began in the gap that replaces them.
    const fromOffset = Math.min(log.firstOffset, endOffset);
    const range = { fromOffset, endOffset };
    await restoreReaders(client, {
      ...selection,
      onUnlistedGroup: options.onUnlistedGroup,
      sections: contents.sections,
      range,
    });
    const letters = findLetterSelection(options, selection);
    await restoreQueues(client, {
      ...selection,
      ended: selection.ended ?? new Map(),
      hasCopiedLetters: letters !== undefined,
      range,
      sections: contents.sections,
      stored: options.stored,
    });
  }
  for (const selection of selections) {
    const { sections } = contents;
    await restoreQueueLimits(client, { ...selection, sections });
  }
  await restoreLedgers(options);
  await checkSameLogs(targets);
  return endOffsets;
}

/**
 * Throws if a target was deleted or renamed. The requests that follow its records address
 * it by name, and would succeed in another topic that has taken the name.
 */
async function checkSameLogs(
  targets: ReadonlyMap<LogId, readonly CopyTarget[]>,
): Promise<void> {
  for (const target of [...targets.values()].flat()) await target.describe();
}

/** Restores job IDs and results, and then the schedules, which start to add jobs. */
async function restoreLedgers(
  { client, disk, path, contents, selections, ledgers }: RestoreLogsOptions,
): Promise<void> {
  const restores = selections.flatMap(({ log, name }) => {
    const summary = ledgers.get(log.id);
    if (summary === undefined) return [];
    const source = toSourceId(contents, log);
    return [{ disk, path, contents, summary, ownerId: log.id, name, source }];
  });
  for (const restore of restores) await restoreJobEntries(client, restore);
  for (const restore of restores) await restoreSchedules(client, restore);
}

/** Returns an expander for each selected Durable Stream. */
function createExpanders(
  { contents, selections }: RestoreLogsOptions,
): Map<LogId, DeltaExpander> {
  const { streamBases } = contents.sections;
  return new Map(
    selections.filter(({ log }) => log.labels.has(STREAM_TYPE_LABEL))
      .map(({ log: { id } }) => [
        id,
        new DeltaExpander(() => streamBases.get(id)),
      ]),
  );
}

/**
 * Sets the origin label of the first partition of each topic that has several. They lose
 * their position labels one by one, and a run that resumes in between recognizes them by
 * this mark. It needs the permission admin and room for a label.
 */
async function markFilled(
  options: RestoreLogsOptions,
  endOffsets: ReadonlyMap<LogId, number>,
): Promise<void> {
  const { client, contents, selections, status } = options;
  if (status === undefined) return;
  for (const selection of selections) {
    if (addPartitions(contents, [selection]).length === 1) continue;
    const { log, name } = selection;
    const { labels } = await client.logs.describe(name);
    if (Object.keys(labels).length >= LOG_LABELS_MAX) continue;
    await client.logs.alter(name, {
      labels: labelOrigin(options, selection, endOffsets.get(log.id) ?? 0),
    });
  }
}

/**
 * Removes the position labels, upon which the leader checks the pauses of retention.
 * This comes last, because a repeated restore rejects a log without its label.
 */
async function completeLogs(
  options: RestoreLogsOptions,
  endOffsets: ReadonlyMap<LogId, number>,
): Promise<string[]> {
  const { client, contents, selections, ledgers } = options;
  const paused: string[] = [];
  // Kafka clients wait for partition 0, so it comes last.
  for (const selection of selections.toReversed()) {
    const { log, name } = selection;
    const endOffset = endOffsets.get(log.id) ?? getStartOffset(log);
    const isUnused = endOffset === 0 && !ledgers.has(log.id);
    const labels = {
      [positionLabel(toSourceId(contents, log))]: "",
      ...labelOrigin(options, selection, isUnused ? undefined : endOffset),
    };
    const altered = await client.logs.alter(name, { labels });
    if (altered.log.labels[PAUSE_LABEL] === CONFIRMED) paused.unshift(name);
  }
  return paused;
}

/**
 * Returns the label that marks the restored records, and names the deleted topics of this
 * cluster that they continue. Without it, a Kafka consumer that has kept running would
 * start again from the first record.
 */
function labelOrigin(
  { contents: { head, sections }, status }: SelectionContext,
  { log, name }: LogSelection,
  endOffset: number | undefined,
): Record<string, string> {
  if (status === undefined) return {};
  // A log without records and without a ledger has the label only as the mark of `markFilled`.
  if (endOffset === undefined) return { [ORIGIN_LABEL]: "" };
  const isSameCluster = status.clusterId === head.clusterId;
  const firstLogId = sections.topics.findByLog(log.id)?.topic.logIds[0] ??
    log.id;
  const older = parseOrigin(log.labels.get(ORIGIN_LABEL))?.ancestors ?? [];
  const ancestors = [{ firstLogId, endOffset }, ...older]
    .map((it) => ({ ...it, endOffset: Math.min(it.endOffset, endOffset) }));
  return {
    [ORIGIN_LABEL]: formatOrigin({
      endOffset,
      isSuccessor: isSameCluster && name === log.name,
      ancestors: isSameCluster ? ancestors : [],
    }),
  };
}

/**
 * Opens the target log, creating it if necessary. A new log gets a label that
 * stores the progress of the restore. A later run uses this label to recognize
 * the log and resume.
 */
async function openRestoreTarget(
  context: RestoreContext,
  selection: LogSelection,
): Promise<CopyTarget> {
  const { client, contents } = context;
  const { log, name } = selection;
  const source = toSourceId(contents, log);
  const { retentionBytes = "default", retentionMs = "default" } = log;
  const side = { client, log: name };
  const info = await findLog(side) ?? await client.logs.create(name, {
    ...inheritLimits("restore", { retentionBytes, retentionMs }),
    labels: createLabels(context, selection),
  }).catch(async (error) => {
    // A concurrent run of this restore may have created it. The label is checked below.
    if (!isProglogError(error, "already_exists")) throw error;
    const created = await findLog(side);
    if (created === undefined) throw error;
    return created;
  });
  const position = readPositions(info).find((candidate) =>
    candidate.source === source
  );
  if (position === undefined) {
    throw nameTakenError({ from: log.name, to: name }, info);
  }
  checkPosition(info, position);
  await reserveOffsets(client, info, getStartOffset(log));
  return await CopyTarget.resume({ ...side, info }, position);
}

/** Makes a new log begin at `startOffset`, by appending and trimming records. */
async function reserveOffsets(
  client: ProglogClient,
  info: LogInfo,
  startOffset: number,
): Promise<void> {
  const { name: log, lowestOffset, nextOffset } = info;
  for (let next = nextOffset; next < startOffset;) {
    const skipCount = allowsGaps(info)
      ? Math.min(startOffset - next - 1, SKIPPED_OFFSETS_MAX)
      : 0;
    const count = skipCount > 0
      ? 1
      : Math.min(startOffset - next, PLACEHOLDERS_PER_APPEND);
    const records = encodeRecords(Array(count).fill(PLACEHOLDER));
    await client.produce(
      { records, count },
      {
        log,
        expectNextOffset: next,
        ...(skipCount > 0 && { offsetDeltas: [skipCount] }),
      },
    );
    next += skipCount + count;
  }
  if (lowestOffset < startOffset) {
    await client.trim({ log, before: startOffset });
  }
}

/** Returns the initial labels of a restored log. They pause its retention if they can. */
export function createLabels(
  { contents }: Pick<SelectionContext, "contents">,
  { log }: LogSelection,
): Record<string, string> {
  const labels = {
    ...(needsGaps(log) && { [COMPACTION_LABELS.mode]: "off" }),
    ...Object.fromEntries(inheritLabels("restore", log.labels)),
    ...streamLabels(Object.fromEntries(log.labels), 0),
    // Otherwise the record that closes the stream sets this label.
    ...(Number(log.labels.get(CLOSED_LABEL)) <= log.firstOffset &&
      { [CLOSED_LABEL]: log.labels.get(CLOSED_LABEL)! }),
    [positionLabel(toSourceId(contents, log))]: formatPosition({
      nextSourceOffset: log.firstOffset,
      endOffset: getStartOffset(log),
      createdMs: undefined,
      keepsOffsets: mayHaveGaps(log),
    }),
  };
  // A closed stream gets one more label with its last record.
  const count = Object.keys(labels).length +
    Number(log.labels.has(CLOSED_LABEL));
  return count < LOG_LABELS_MAX
    ? { ...labels, [PAUSE_LABEL]: UNCHECKED }
    : labels;
}

/** Returns the error for a new name that another topic has. */
export function nameTakenError(
  { from, to }: LogNameMapping,
  existing: Pick<LogInfo, "labels">,
): ProglogError {
  const origin = ORIGIN_LABEL in existing.labels
    ? ", and an earlier restore has completed it"
    : "";
  return new ProglogError(
    "already_exists",
    `Cannot restore topic "${from}" as "${to}": a topic with this name already exists${origin}`,
    { details: { kind: "restored_log", log: to } },
  );
}

/** Restores the topic whose first partition is a selected log, if the backup has state for it. */
async function restoreTopic(
  { client, contents }: RestoreContext,
  { log, name }: LogSelection,
): Promise<void> {
  const topic = findAdoptedTopic(contents.sections, log);
  if (topic === undefined) return;
  const partitionCount = topic.logIds.length;
  const configs = Object.fromEntries(topic.configs);
  await client.logs.adoptTopic({ name, partitionCount, configs });
}

/** Returns the topic that begins with a log, if it has several partitions or a configuration. */
export function findAdoptedTopic(
  { topics }: BackupContents["sections"],
  log: BackupLog,
): Topic | undefined {
  const topic = topics.find(log.name);
  if (topic === undefined) return undefined;
  return topic.logIds.length > 1 || topic.configs.size > 0 ? topic : undefined;
}

/**
 * Returns the source ID under which the restore position of a log is stored.
 */
function toSourceId({ head }: BackupContents, { id }: BackupLog): string {
  return `${head.backupId}.${id}`;
}
