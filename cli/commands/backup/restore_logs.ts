/**
 * Restores selected logs of a backup into a running cluster. They are created
 * as new logs whose offsets start at 0, and existing logs are never modified.
 * An interrupted restore resumes by the same mechanism as `proglog copy`.
 */
import {
  type BackupBatch,
  batchEndOffset,
} from "../../../core/cluster/backup_codec.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { skipRecords } from "../../../core/log/record_walk.ts";
import type { ConsumeBatch, ProglogClient } from "../../../net/client/mod.ts";
import { findLog } from "../copy/copy_side.ts";
import {
  CopyTarget,
  isPositionLabel,
  positionLabel,
  readPositions,
} from "../copy/copy_target.ts";
import { isOffsetLabel, streamLabels } from "../copy/stream_metadata.ts";
import type { BackupDisk } from "./backup_file.ts";
import {
  type BackupContents,
  type BackupLog,
  readBackupRecords,
} from "./read_backup.ts";
import { restoreQueues } from "./restore_queues.ts";

/** A log in the backup, and the name to restore it under. */
export interface LogSelection {
  readonly log: BackupLog;
  readonly name: string;
}

/** The arguments of {@link restoreLogs}. */
export interface RestoreLogsOptions {
  readonly client: ProglogClient;
  readonly disk: BackupDisk;
  readonly path: string;
  readonly contents: BackupContents;
  readonly selections: readonly LogSelection[];
  readonly onRecords: (count: number) => void;
}

type RestoreContext = Pick<RestoreLogsOptions, "client" | "contents">;

/**
 * Checks that the target names are distinct and available. Throws
 * `already_exists` if one is taken, unless an earlier run of this restore
 * created that log.
 */
export async function checkTargetNames(
  { client, contents }: RestoreContext,
  selections: readonly LogSelection[],
): Promise<void> {
  const names = new Set<string>();
  for (const { log, name } of selections) {
    if (names.has(name)) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot restore two logs under the same name "${name}"`,
      );
    }
    names.add(name);
    const existing = await findLog({ client, log: name });
    const label = positionLabel(toSourceId(contents, log));
    if (existing === undefined || label in existing.labels) continue;
    throw nameTakenError({ log, name });
  }
}

/** Restores the chosen logs with their records, cursors and work queues. */
export async function restoreLogs(options: RestoreLogsOptions): Promise<void> {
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
  for await (const batch of readBackupRecords(disk, path)) {
    for (const target of targets.get(batch.logId) ?? []) {
      if (batchEndOffset(batch) > target.nextSourceOffset) {
        await target.append(splitByAppendTime(batch));
      }
      onRecords(batchEndOffset(batch) - batch.baseOffset);
    }
  }
  for (const selection of selections) {
    await restoreCursors(options, selection);
    await restoreQueues(client, { ...selection, sections: contents.sections });
    const label = positionLabel(toSourceId(contents, selection.log));
    await client.logs.alter(selection.name, { labels: { [label]: "" } });
  }
}

/**
 * Opens the target log, creating it if necessary. A new log gets a label that
 * stores the progress of the restore. A later run uses this label to recognize
 * the log and resume.
 */
async function openRestoreTarget(
  { client, contents }: RestoreContext,
  { log, name }: LogSelection,
): Promise<CopyTarget> {
  const source = toSourceId(contents, log);
  const { retentionBytes = "default", retentionMs = "default" } = log;
  const labels = [...log.labels].filter(([label]) =>
    !isPositionLabel(label) && !isOffsetLabel(label)
  );
  const side = { client, log: name };
  const info = await findLog(side) ?? await client.logs.create(name, {
    retentionBytes,
    retentionMs,
    labels: {
      ...Object.fromEntries(labels),
      ...streamLabels(Object.fromEntries(log.labels), log.firstOffset),
      [positionLabel(source)]: `${log.firstOffset} 0`,
    },
  });
  const position = readPositions(info).find((candidate) =>
    candidate.source === source
  );
  if (position === undefined) throw nameTakenError({ log, name });
  return await CopyTarget.resume({ ...side, info }, position);
}

function nameTakenError({ log, name }: LogSelection): ProglogError {
  return new ProglogError(
    "already_exists",
    `Cannot restore log "${log.name}" as "${name}": a log with this name already exists`,
    { details: { kind: "restored_log", log: name } },
  );
}

async function restoreCursors(
  { client, contents }: RestoreContext,
  { log, name }: LogSelection,
): Promise<void> {
  for (const cursor of contents.sections.cursors.values()) {
    if (cursor.logId !== log.id) continue;
    await client.cursors.put({
      log: name,
      cursor: cursor.name,
      offset: Math.max(cursor.offset - log.firstOffset, 0),
      holdBytesMax: cursor.holdBytesMax,
    });
  }
}

/**
 * Returns the source ID under which the restore position of a log is stored.
 */
function toSourceId({ head }: BackupContents, { id }: BackupLog): string {
  return `${head.backupId}.${id}`;
}

/** Splits a batch into batches whose records share an append time. */
function splitByAppendTime(batch: BackupBatch): ConsumeBatch[] {
  const nextOffset = batchEndOffset(batch);
  let { baseOffset } = batch;
  let position = 0;
  return batch.appends.map(({ count, timeMs: appendTimeMs }) => {
    const end = skipRecords(batch.records, position, count);
    const records = batch.records.subarray(position, end);
    const subBatch = { baseOffset, count, appendTimeMs, nextOffset, records };
    position = end;
    baseOffset += count;
    return subBatch;
  });
}
