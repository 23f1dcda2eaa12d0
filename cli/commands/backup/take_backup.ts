/**
 * Takes a backup of a running cluster: first a snapshot of its replicated state
 * at one Raft index, then the records that the snapshot refers to, read from
 * any available agent.
 */
import { dirname } from "node:path";
import { AccessState } from "../../../core/cluster/access/access_state.ts";
import {
  batchEndOffset,
  batchRecordCount,
  encodeEnd,
  encodeHead,
} from "../../../core/cluster/backup/backup_codec.ts";
import {
  isCompacted,
  mayHaveGaps,
} from "../../../core/cluster/logs/compaction_settings.ts";
import { SUPPORTED_LEVEL } from "../../../core/cluster/features/feature_levels.ts";
import {
  isLedgerName,
  withoutLedgers,
} from "../../../core/cluster/logs/ledger_names.ts";
import { findDeadLetterLog } from "../../../core/cluster/queues/dead_letter_log.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import { Sections } from "../../../core/cluster/sections.ts";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import type { Disk } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { findLostRange } from "../../../core/pack/lost_records.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { ClusterState, LogRange } from "../../../net/client/backups.ts";
import { VERSION } from "../../../net/version.ts";
import {
  type BackupOutput,
  BackupWriter,
  type CompressBlock,
} from "./backup_file.ts";
import { omitAborted } from "./committed_records.ts";
import type { Throttle } from "./throttle.ts";
import { describeLogName } from "../../shared/partitions.ts";
import { quoteName } from "../../../core/names.ts";
import {
  describePartition,
  parsePartition,
} from "../../../core/text/vocabulary.ts";
import { describePartialTopics } from "./partial_topics.ts";

/** Maximum bytes of encoded state per block. */
const STATE_BLOCK_BYTES_MAX = 1024 * 1024;

/** The source of a backup: a running cluster, or an archive. */
export type BackupSource = Pick<
  ProglogClient["backups"],
  "readState" | "readRecords"
>;

/** The arguments of {@link writeBackup}. */
export interface BackupOptions {
  readonly client: { readonly backups: BackupSource };
  /** The ID by which a restore resumes. By default, each backup has a new one. */
  readonly backupId?: string;
  /** Selects logs by name; `*` matches any text. Each pattern must match a log. */
  readonly patterns: readonly string[];
  /** The first offset to back up, by log name. By default, a log is complete. */
  readonly startOffsets?: ReadonlyMap<string, number>;
  readonly throttle: Throttle;
  /** The compression of blocks. By default, zstd runs on the thread pool. */
  readonly compress?: CompressBlock;
  readonly nowMs: number;
  /**
   * Called with the expected number of records, before any is read. For a
   * compacted log it is an upper bound.
   */
  readonly onBegin: (recordCount: number) => void;
  readonly onRecords: (count: number) => void;
}

/** The destination of {@link takeBackup}. */
export interface BackupDestination {
  readonly disk: Disk;
  readonly path: string;
  /**
   * The action to take if the file already exists. By default, the backup
   * fails.
   */
  readonly ifExists?: "fail" | "replace";
  /** Called with the complete temporary file, before it is synced and renamed. */
  readonly onWritten?: (temporaryPath: string) => void;
}

/** A log that is selected for a backup. */
interface SelectedLog extends LogState {
  readonly transactions: NonNullable<LogRange["transactions"]>;
}

/** Statistics of a finished backup. */
export interface BackupSummary {
  readonly clusterId: string;
  /** The Raft index at which the cluster state was captured. */
  readonly index: number;
  readonly logCount: number;
  /** The number of records, without aborted ones and the entries of ledgers. */
  readonly recordCount: number;
  /**
   * The number of records that a trim or retention deleted before the backup
   * reached them.
   */
  readonly expiredCount: number;
  /** The number of records of open transactions, which a restore aborts. */
  readonly openCount: number;
  /** Whether the backup contains the cluster's users, credentials and rules. */
  readonly hasAccess: boolean;
  /** The warnings about topics that are incomplete. */
  readonly warnings: readonly string[];
  readonly recordBytes: number;
  readonly fileBytes: number;
}

/**
 * Writes a backup to a temporary file, and renames it once it is complete and
 * synced.
 */
export async function takeBackup(
  options: BackupOptions & BackupDestination,
): Promise<BackupSummary> {
  const { disk, path, ifExists = "fail" } = options;
  if (ifExists === "fail" && disk.exists(path)) {
    throw new ProglogError(
      "already_exists",
      `Cannot write the backup to ${path}: the file exists`,
      { details: { kind: "backup" } },
    );
  }
  const temporaryPath = `${path}.partial`;
  const file = disk.open(temporaryPath, "create_or_existing");
  let isComplete = false;
  try {
    file.truncate(0);
    const summary = await writeBackup(options, file);
    options.onWritten?.(temporaryPath);
    await file.sync();
    isComplete = true;
    return summary;
  } finally {
    file.close();
    if (isComplete) disk.rename(temporaryPath, path);
    else disk.remove(temporaryPath);
    await disk.syncDirectory(dirname(path));
  }
}

/**
 * Writes a backup to `output`. If it throws, the output has no end block, so
 * readers detect that it is incomplete.
 */
export async function writeBackup(
  options: BackupOptions,
  output: BackupOutput,
): Promise<BackupSummary> {
  const writer = new BackupWriter(output, options.compress);
  const { client, nowMs: createdMs } = options;
  const state = await client.backups.readState(SUPPORTED_LEVEL);
  const { clusterId, index } = state;
  const { sections, logs: selected, openCount } = selectState(
    state,
    options.patterns,
  );
  const logs = applyStartOffsets(selected, options.startOffsets ?? new Map());
  const backupId = options.backupId ?? `${clusterId}-${index}-${createdMs}`;
  const head = { backupId, clusterId, index, createdMs, version: VERSION };
  await writer.writeBlock("head", encodeHead(head));
  const bytes = sections.encode();
  for (let start = 0; start < bytes.length; start += STATE_BLOCK_BYTES_MAX) {
    await writer.writeBlock(
      "state",
      bytes.subarray(start, start + STATE_BLOCK_BYTES_MAX),
    );
  }
  const { expiredCount, committedCount, ...counts } = await writeRecords(
    options,
    writer,
    { logs, sections },
  )
    .catch(explainLostRecords).catch(explainEnabledCompaction);
  const totals = { logCount: logs.length, ...counts };
  await writer.writeBlock("end", encodeEnd(totals));
  return {
    clusterId,
    index,
    ...totals,
    logCount: withoutLedgers(logs).length,
    recordCount: committedCount,
    expiredCount,
    openCount,
    hasAccess: sections.access.revision > 0,
    warnings: describePartialTopics(logs),
    fileBytes: writer.writtenBytes,
  };
}

/**
 * Decodes the cluster state and reduces it to the logs that match `patterns`.
 */
function selectState(
  { parts }: ClusterState,
  patterns: readonly string[],
): {
  readonly sections: Sections;
  readonly logs: readonly SelectedLog[];
  readonly openCount: number;
} {
  const sections = new Sections({});
  sections.reset(concatBytes(parts));
  if (sections.restored.isInProgress) {
    throw new ProglogError(
      "unavailable",
      "Cannot back up the cluster: a restore is in progress",
      { details: { kind: "restore" } },
    );
  }
  const allLogs = [...sections.logs.ids()].flatMap((id) =>
    sections.logs.get(id) ?? []
  );
  // The name of a topic selects all its partitions, and a log its hidden logs.
  const ids = new Set<LogId>(
    selectLogs(withoutLedgers(allLogs), patterns).flatMap(({ id, name }) =>
      sections.topics.find(name)?.logIds ?? id
    ),
  );
  // The dead jobs of a queue are in the dead-letter log of its log.
  for (const { logId } of sections.queues.values()) {
    if (!ids.has(logId)) continue;
    const letters = findDeadLetterLog(
      sections.logs,
      sections.logs.name(logId)!,
    );
    if (letters !== undefined) ids.add(letters.id);
  }
  for (const id of [...ids].flatMap((id) => sections.logs.listHidden(id))) {
    ids.add(id);
  }
  const { transactions } = sections;
  const selected = allLogs.filter(({ id }) => ids.has(id));
  const openCount = transactions.open.values()
    .flatMap(({ ranges }) => ranges)
    .flatMap(([logId, ranges]) => ids.has(logId) ? ranges : [])
    .reduce((sum, { from, end }) => sum + end - from, 0);
  // The reduction aborts the open transactions, which advances these offsets.
  const stableOffsets = selected.map(({ id }) =>
    transactions.getStableOffset(id)
  );
  if (!patterns.includes("*")) sections.access.adopt(new AccessState());
  sections.retainLogs((id) => ids.has(id));
  const logs = selected.map((log, n) => ({
    ...log,
    transactions: {
      stableOffset: stableOffsets[n]!,
      isLastAborted:
        transactions.findVisible(log.id, log.nextOffset - 1).from >=
        log.nextOffset,
    },
  }));
  // Compacted logs are read first, before compaction can overtake the backup.
  logs.sort((a, b) => Number(isCompacted(b)) - Number(isCompacted(a)));
  return { sections, logs, openCount };
}

/** Returns the logs that match a pattern. Throws `not_found` if a pattern matches none. */
function selectLogs(
  logs: readonly LogState[],
  patterns: readonly string[],
): LogState[] {
  const selected = new Set(patterns.flatMap((pattern) => {
    const source = pattern.split("*").map(RegExp.escape).join(".*");
    const expression = new RegExp(`^${source}$`);
    const matches = logs.filter(({ name }) => expression.test(name));
    if (matches.length > 0) return matches;
    throw new ProglogError(
      "not_found",
      `Cannot take the backup: no topic matches "${pattern}"`,
      { details: { kind: "no_match" } },
    );
  }));
  return logs.filter((log) => selected.has(log));
}

/** Returns the logs without the records before the given offsets. */
function applyStartOffsets(
  logs: readonly SelectedLog[],
  startOffsets: ReadonlyMap<string, number>,
): SelectedLog[] {
  for (const [name, offset] of startOffsets) {
    const log = logs.find((log) => log.name === name);
    if (log !== undefined && offset <= log.nextOffset) continue;
    throw new ProglogError(
      "invalid_argument",
      `Cannot start the backup of ${
        describeLogName(name, quoteName)
      } at offset ${offset}: ${
        log ? `it ends at ${log.nextOffset}` : "it is not in the backup"
      }`,
    );
  }
  return logs.map((log) => ({
    ...log,
    startOffset: Math.max(log.startOffset, startOffsets.get(log.name) ?? 0),
  }));
}

async function writeRecords(
  { client, throttle, onBegin, onRecords }: BackupOptions,
  writer: BackupWriter,
  { logs, sections }: Omit<ReturnType<typeof selectState>, "openCount">,
): Promise<
  Pick<BackupSummary, "recordCount" | "recordBytes" | "expiredCount"> & {
    readonly committedCount: number;
  }
> {
  onBegin(countRecords(logs));
  const ranges = logs.map((log) => ({
    logId: log.id,
    from: log.startOffset,
    end: log.nextOffset,
    acceptsGaps: mayHaveGaps(log),
    transactions: log.transactions,
  })).filter(({ from, end }) => from < end);
  const logsById = new Map(logs.map((log) => [log.id, log]));
  const writtenEnds = new Map<SelectedLog, number>();
  let expiredCount = countRecords(logs);
  let recordCount = 0;
  let committedCount = 0;
  let recordBytes = 0;
  for await (const batch of client.backups.readRecords(ranges)) {
    const log = logsById.get(batch.logId)!;
    checkContinuous(log, writtenEnds.get(log), batch.baseOffset);
    writtenEnds.set(log, batchEndOffset(batch));
    const count = batchRecordCount(batch);
    const end = Math.min(batchEndOffset(batch), log.nextOffset);
    expiredCount -= Math.max(end - batch.baseOffset, 0);
    await writer.addRecords(batch);
    recordCount += count;
    if (!isLedgerName(log.name)) {
      committedCount += batchRecordCount(
        omitAborted(batch, sections.transactions),
      );
    }
    recordBytes += batch.records.length;
    onRecords(count);
    await throttle.consume(batch.records.length);
  }
  for (const [log, end] of writtenEnds) {
    checkContinuous(log, end, log.nextOffset);
  }
  await writer.flush();
  return { recordCount, committedCount, recordBytes, expiredCount };
}

/**
 * Throws if records are missing between the written part of a log and `nextOffset`.
 * A backup may lack the start of a log, but no restore accepts a later hole.
 */
function checkContinuous(
  { name }: LogState,
  writtenEnd: number | undefined,
  nextOffset: number,
): void {
  if (writtenEnd === undefined || writtenEnd >= nextOffset) return;
  throw new ProglogError(
    "conflict",
    `Cannot complete the backup: records of ${
      describeLogName(name, quoteName)
    } from offset ${writtenEnd} were deleted while it was being read; take the backup again`,
  );
}

/** Rethrows an error of `writeRecords`, and names the way past lost records. */
function explainLostRecords(error: unknown): never {
  const range = findLostRange(error);
  if (range === undefined || !isProglogError(error)) throw error;
  const place = parsePartition(`${error.details["log"]}`);
  const { topic, partition } = place;
  const start = partition === 0 ? topic : `${topic}:${partition}`;
  throw new ProglogError(
    "corrupt",
    `Cannot complete the backup: offsets ${range.fromOffset} to ${
      range.endOffset - 1
    } of ${
      describePartition(place, quoteName)
    } are lost; add --start ${start}=${range.endOffset} to leave out the records up to there`,
    { details: { kind: "backup_lost" }, cause: error },
  );
}

/**
 * Rethrows an error of `writeRecords`, and explains the one that occurs if a
 * log has gaps that the saved state does not allow.
 */
function explainEnabledCompaction(error: unknown): never {
  if (!isProglogError(error) || error.details.kind !== "gaps_not_accepted") {
    throw error;
  }
  throw new ProglogError(
    "conflict",
    "Cannot complete the backup: compaction was enabled for a topic after the backup began; take the backup again",
    { cause: error },
  );
}

function countRecords(logs: readonly LogState[]): number {
  return logs.reduce((sum, log) => sum + log.nextOffset - log.startOffset, 0);
}
