/**
 * Restores a complete backup into a new cluster. An interrupted restore resumes
 * when it is run again, skipping the records that the cluster already has.
 */
import { concatBytes, equalBytes } from "../../../core/bytes/bytes.ts";
import {
  type BackupBatch,
  batchEndOffset,
  batchRecordCount,
} from "../../../core/cluster/backup/backup_codec.ts";
import {
  type LevelVersion,
  SUPPORTED_LEVEL,
} from "../../../core/cluster/features/feature_levels.ts";
import type { RestoreState } from "../../../core/cluster/restore_state.ts";
import {
  PAUSE_ALL_LABEL,
  UNCHECKED,
} from "../../../core/cluster/logs/retention_pause.ts";
import { toSectionBytes } from "../../../core/cluster/section_codec.ts";
import { Sections } from "../../../core/cluster/sections.ts";
import { ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../../core/ids.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { checkTargetRelease } from "../../shared/target_release.ts";
import type { BackupDisk } from "./backup_file.ts";
import { type BackupContents, readBackupRecords } from "./read_backup.ts";

/**
 * Maximum number of logs appended to concurrently. Concurrency lets small logs
 * share disk syncs.
 */
const CONCURRENT_LOGS_MAX = 32;

/** The arguments of {@link restoreBackup}. */
export interface RestoreOptions {
  readonly client: ProglogClient;
  readonly disk: BackupDisk;
  readonly path: string;
  readonly contents: BackupContents;
  /** Called with the number of records in each processed batch. */
  readonly onRecords: (count: number) => void;
}

/**
 * Checks that the backup can be restored into the cluster. Returns "unused" for
 * an empty cluster, and "in_progress" if a restore of the same backup has
 * begun. Throws `already_exists` if the cluster is in use, and
 * `invalid_argument` if its release is older than the backup's format.
 */
export async function checkTarget(
  client: ProglogClient,
  { head, sections }: BackupContents,
): Promise<"unused" | "in_progress"> {
  const { restored, isUnused } = await readState(client);
  if (restored.isInProgress && restored.backup === head.backupId) {
    return "in_progress";
  }
  if (!isUnused) {
    throw new ProglogError(
      "already_exists",
      `Cannot restore the backup: ${describeConflict(restored, head.backupId)}`,
      { details: { kind: "restore" } },
    );
  }
  await checkLevel(client, sections.features.current);
  return "unused";
}

/** Throws if the cluster's release cannot apply the state of a backup. */
async function checkLevel(
  client: ProglogClient,
  requirement: LevelVersion,
): Promise<void> {
  const status = await client.status();
  checkTargetRelease(status);
  if (status.featureLevel!.supportedLevel >= requirement.level) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot restore the backup: it has feature level ${requirement.level}, and the target runs version ${status.version}; run version ${requirement.version} or later, or restore its topics with --topic`,
  );
}

/** Reports whether the cluster has other access than the backup, which a restore keeps. */
export async function hasOwnAccess(
  client: ProglogClient,
  { sections }: BackupContents,
): Promise<boolean> {
  const { access } = await readState(client);
  return access.revision > 0 &&
    !equalBytes(toSectionBytes(access), toSectionBytes(sections.access));
}

/** Returns the replicated state of a cluster. It needs the permission `admin`. */
export async function readState(client: ProglogClient): Promise<Sections> {
  const { parts } = await client.backups.readState(SUPPORTED_LEVEL);
  const sections = new Sections({});
  sections.reset(concatBytes(parts));
  return sections;
}

function describeConflict(
  { isInProgress, backup }: RestoreState,
  backupId: string,
): string {
  if (isInProgress) return `another backup, ${backup}, is being restored`;
  if (backup === backupId) return "it was already restored to this cluster";
  return "the cluster already has topics, records or readers";
}

/** Restores the cluster state and all records of a validated backup. */
export async function restoreBackup(options: RestoreOptions): Promise<void> {
  const { client, contents: { head, sections, logs, ledgers } } = options;
  const { backupId } = head;
  const firstOffsets = new Map(
    [...logs, ...ledgers].map((log) => [log.id, log.firstOffset]),
  );
  sections.logs.resetAllLogs(({ id, nextOffset }) =>
    firstOffsets.get(id) ?? nextOffset
  );
  // The restored state replaces the state of the target cluster, so copy the
  // target's internal labels, such as its feature level pin, into it.
  sections.features.resetLabels((await readState(client)).features);
  sections.logs.relabel(
    DEFAULT_LOG_ID,
    new Map([[PAUSE_ALL_LABEL, UNCHECKED]]),
  );
  await client.backups.beginRestore({
    backupId,
    state: sections.encode(),
    epochsBefore: head.index + sections.restored.restoredEpochMax,
  });
  await appendAll(options);
  await client.backups.endRestore(backupId);
}

/**
 * Appends all records: sequentially within a log, and concurrently across logs.
 */
async function appendAll(
  { client, disk, path, contents, onRecords }: RestoreOptions,
): Promise<void> {
  const { backupId } = contents.head;
  const inFlight = new Map<LogId, Promise<void>>();
  const nextOffsets = new Map<LogId, number>();
  const append = async (batch: BackupBatch) => {
    const { logId } = batch;
    if (batchEndOffset(batch) > (nextOffsets.get(logId) ?? 0)) {
      nextOffsets.set(
        logId,
        await client.backups.restoreRecords(backupId, batch),
      );
    }
    onRecords(batchRecordCount(batch));
  };
  try {
    for await (const batch of readBackupRecords(disk, path)) {
      const { logId } = batch;
      await inFlight.get(logId);
      if (inFlight.size >= CONCURRENT_LOGS_MAX) {
        await Promise.race(inFlight.values());
      }
      const appendPromise = append(batch);
      inFlight.set(logId, appendPromise);
      const onSuccess = () => {
        if (inFlight.get(logId) === appendPromise) inFlight.delete(logId);
      };
      // A failed append stays in the map, so that awaiting it later throws.
      appendPromise.then(onSuccess, () => undefined);
    }
  } finally {
    await Promise.allSettled(inFlight.values());
  }
  await Promise.all(inFlight.values());
}
