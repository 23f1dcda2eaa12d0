/**
 * Decides whether a log accepts records. Every append passes through it on the
 * leader before it is proposed, except for those of a restore, which must reproduce
 * the backup as it is.
 *
 * The encoding and the size of records are checked earlier, in the one pass in
 * which each protocol decodes them. The replica checks what depends on the entries
 * in flight: producer sequences, expected offsets, disk space and restores.
 */
import { isCompacted } from "../../../core/cluster/logs/compaction_settings.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { isLogExpired, type LogTable } from "../logs/live_logs.ts";
import type { GroupReplica } from "../replica.ts";
import { checkRecordKeys } from "./compacted_records.ts";
import { checkNotRestoring } from "../logs/restore_gate.ts";

/** An authorized append. */
export interface Append {
  readonly logId: LogId;
  /** Valid records, in their stored encoding. */
  readonly records: Uint8Array;
  /**
   * Whether the records are copied with their offsets from a compacted log. They may
   * then include records without a key from before its compaction began.
   */
  readonly isSparseCopy?: boolean;
  /** Whether the decoder of `records` has applied `requiresKeys`, as for a compressed batch. */
  readonly areKeysChecked?: boolean;
  /** The idempotent producer, unless the transaction coordinator admits the append. */
  readonly producerId?: bigint | undefined;
  /** Whether the append may be a step of the log's restore. */
  readonly mayRestore?: boolean;
}

/**
 * Returns the error with which a log rejects an append, or undefined if it accepts
 * it: `not_found` if the log was deleted or has expired, `unavailable` during its restore, `fenced` if the producer ID
 * belongs to a transactional ID, and `invalid_argument` if the log is compacted and a
 * record breaks the rules for keys.
 */
export function admitAppend(
  replica: LogTable & Pick<GroupReplica, "transactions" | "topics">,
  { logId, records, isSparseCopy, areKeysChecked, producerId, mayRestore }:
    Append,
): ProglogError | undefined {
  const { logs } = replica;
  const settings = logs.settings(logId);
  if (settings === undefined || isLogExpired(replica, logId)) {
    return new ProglogError(
      "not_found",
      "Cannot append: the topic was deleted or has expired",
      { details: { kind: "unknown_log" }, outcome: "not_done" },
    );
  }
  const restoring = mayRestore ? undefined : checkNotRestoring(replica, logId);
  if (restoring !== undefined) return restoring;
  // Replicas assign records to a transaction by their producer ID.
  if (
    producerId !== undefined && replica.transactions.findByProducer(producerId)
  ) {
    return new ProglogError(
      "fenced",
      `Cannot append outside a transaction: producer ID ${producerId} belongs to a transactional ID`,
      { outcome: "not_done" },
    );
  }
  if (areKeysChecked) return undefined;
  if (isSparseCopy || !isCompacted(settings)) return undefined;
  return checkRecordKeys(replica, logs.name(logId)!, records);
}

/** Reports whether a log accepts only records that have a key. */
export function requiresKeys({ logs }: LogTable, logId: LogId): boolean {
  const settings = logs.settings(logId);
  return settings !== undefined && isCompacted(settings);
}
