/**
 * Reads and validates a backup. It checks every block and every record, and
 * that the records of each log match the saved cluster state.
 */
import { assert } from "../../../core/assert.ts";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import {
  type BackupBatch,
  type BackupHead,
  batchEndOffset,
  batchRecordCount,
  decodeBatches,
  decodeEnd,
  decodeHead,
} from "../../../core/cluster/backup/backup_codec.ts";
import { decodeBackupState } from "../../../core/cluster/backup/backup_state.ts";
import { mayHaveGaps } from "../../../core/cluster/logs/compaction_settings.ts";
import {
  isLedgerName,
  withoutLedgers,
} from "../../../core/cluster/logs/ledger_names.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { checkRecords } from "../../../core/log/record/record_walk.ts";
import {
  type BackupDisk,
  type Block,
  damageError,
  readBlocks,
} from "./backup_file.ts";
import { omitAborted } from "./committed_records.ts";
import { describeLogName } from "../../shared/partitions.ts";
import { quoteName } from "../../../core/names.ts";

/** A log in a backup. */
export interface BackupLog extends LogState {
  /**
   * The first offset in the backup. It exceeds `startOffset` if retention
   * deleted records while the backup ran.
   */
  readonly firstOffset: number;
  /** The number of records in the file, including aborted ones. */
  readonly recordCount: number;
  readonly recordBytes: number;
  /** The number of records that are readable after a restore. */
  readonly committedCount: number;
  /** The encoded size of the largest committed record in the file. */
  readonly largestRecordBytes: number;
  /** The append time of the first record, or Infinity if there is none. */
  readonly firstTimeMs: number;
}

/** Everything in a backup except the records themselves. */
export interface BackupContents {
  readonly head: BackupHead;
  /** The replicated cluster state: logs, cursors, producers and queues. */
  readonly sections: Sections;
  readonly logs: readonly BackupLog[];
  /** The hidden logs: the ledgers of the logs, and the stores of their queues. */
  readonly ledgers: readonly BackupLog[];
  readonly fileBytes: number;
}

/** The offset range and size of the records read so far for one log. */
interface LogProgress {
  readonly firstOffset: number;
  nextOffset: number;
  recordCount: number;
  recordBytes: number;
  committedCount: number;
  largestRecordBytes: number;
  firstTimeMs: number;
}

/**
 * Reads and validates an entire backup. Throws `corrupt` with the file name and
 * the position of the damage.
 */
export async function inspectBackup(
  disk: BackupDisk,
  path: string,
): Promise<BackupContents> {
  const file = disk.open(path, "existing");
  const validator = new BackupValidator();
  let position = 0;
  try {
    for await (const block of readBlocks(file, path)) {
      position = block.position;
      validator.addBlock(block);
    }
    position = file.size();
    return { ...validator.finish(), fileBytes: position };
  } catch (error) {
    if (!isProglogError(error, "corrupt")) throw error;
    if (error.details["file"] !== undefined) throw error;
    throw damageError({ path, position, reason: error.message });
  } finally {
    file.close();
  }
}

/**
 * Yields the record batches of a backup that {@link inspectBackup} has
 * validated.
 */
export async function* readBackupRecords(
  disk: BackupDisk,
  path: string,
): AsyncGenerator<BackupBatch, void, undefined> {
  const file = disk.open(path, "existing");
  try {
    for await (const { kind, content } of readBlocks(file, path)) {
      if (kind === "records") yield* decodeBatches(content);
    }
  } finally {
    file.close();
  }
}

/** Validates the blocks of a backup in order, and collects its contents. */
class BackupValidator {
  #head: BackupHead | undefined;
  readonly #stateChunks: Uint8Array[] = [];
  #sections: Sections | undefined;
  readonly #progress = new Map<LogId, LogProgress>();
  #recordCount = 0;
  #hasEndBlock = false;

  addBlock({ kind, content }: Block): void {
    if (this.#hasEndBlock) {
      throw corruptError("unexpected data after the end block");
    }
    if (kind === "head") this.#head = decodeHead(content);
    else if (this.#head === undefined) {
      throw corruptError("the head block is missing");
    } else if (kind === "state") this.#stateChunks.push(content);
    else if (kind === "records") {
      for (const batch of decodeBatches(content)) this.#addRecords(batch);
    } else this.#addEnd(content);
  }

  get #state(): Sections {
    return this.#sections ??= decodeBackupState(concatBytes(this.#stateChunks));
  }

  #addRecords(batch: BackupBatch): void {
    const { logId, baseOffset, records } = batch;
    const log = this.#state.logs.get(logId);
    if (log === undefined) {
      throw corruptError(`records of unknown log ${logId}`);
    }
    const batchEnd = batchEndOffset(batch);
    const count = batchRecordCount(batch);
    const validation = checkRecords(records);
    if (!validation.ok || validation.count !== count) {
      throw corruptError(
        `invalid records in ${
          describeLogName(log.name, quoteName)
        } at offset ${baseOffset}`,
      );
    }
    const progress = this.#progress.get(logId) ?? startProgress(baseOffset);
    // A compacted log may continue beyond its end in the saved state, with the
    // records that replaced earlier ones during the backup.
    const isValidRange = mayHaveGaps(log) ||
      (batchEnd === baseOffset + count && batchEnd <= log.nextOffset);
    const isContiguous = baseOffset === progress.nextOffset &&
      baseOffset >= log.startOffset && isValidRange;
    if (!isContiguous) {
      throw corruptError(`${describeLogName(log.name, quoteName)} has a gap`);
    }
    progress.nextOffset = batchEnd;
    if (progress.recordCount === 0) {
      progress.firstTimeMs = batch.appends[0]?.timeMs ?? Infinity;
    }
    const committed = omitAborted(batch, this.#state.transactions);
    const check = committed === batch
      ? validation
      : checkRecords(committed.records);
    assert(check.ok, "A selection of valid records must be valid");
    progress.committedCount += check.count;
    progress.largestRecordBytes = Math.max(
      progress.largestRecordBytes,
      check.longestBytes,
    );
    progress.recordCount += count;
    progress.recordBytes += records.length;
    this.#progress.set(logId, progress);
    this.#recordCount += validation.count;
  }

  #addEnd(content: Uint8Array): void {
    const { recordCount } = decodeEnd(content);
    if (recordCount !== this.#recordCount) {
      throw corruptError("records are missing");
    }
    this.#hasEndBlock = true;
  }

  /** Checks that the backup is complete, and returns its contents. */
  finish(): Omit<BackupContents, "fileBytes"> {
    const [head, sections] = [this.#head, this.#state];
    if (head === undefined || !this.#hasEndBlock) {
      throw corruptError("the end block is missing");
    }
    const logs = [...sections.logs.ids()].flatMap((id) => {
      const log = sections.logs.get(id);
      return log === undefined ? [] : [this.#finishLog(log)];
    });
    const ledgers = logs.filter(({ name }) => isLedgerName(name));
    return { head, sections, logs: withoutLedgers(logs), ledgers };
  }

  /**
   * Verifies that a log is complete. A log with no records in the backup was
   * emptied by retention.
   */
  #finishLog(log: LogState): BackupLog {
    const { nextOffset } = log;
    const progress = this.#progress.get(log.id) ?? startProgress(nextOffset);
    if (progress.nextOffset < nextOffset) {
      throw corruptError(
        `the end of ${describeLogName(log.name, quoteName)} is missing`,
      );
    }
    for (const { count } of this.#state.atomicWrites.listParts(log.id)) {
      progress.committedCount += count;
    }
    return { ...log, ...progress };
  }
}

function startProgress(firstOffset: number): LogProgress {
  return {
    firstOffset,
    nextOffset: firstOffset,
    recordCount: 0,
    recordBytes: 0,
    committedCount: 0,
    largestRecordBytes: 0,
    firstTimeMs: Infinity,
  };
}

/** Returns a `corrupt` error. inspectBackup adds the file name and position. */
function corruptError(reason: string): ProglogError {
  return new ProglogError("corrupt", reason);
}
