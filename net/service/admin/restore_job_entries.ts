/**
 * Adds the job IDs, the results and the last runs of schedules in a backup to a topic that
 * `backup restore --topic` is restoring. The client has adapted them to this cluster's
 * queue epochs and clock.
 */
import { decode } from "../../../core/bytes/layout.ts";
import { decodeStoredValue } from "../../../core/cluster/atomic_writes/ledger_entries.ts";
import { LOG_SETTINGS } from "../../../core/cluster/logs/setting_table.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  checkRecords,
  decodeRecord,
  skipRecords,
} from "../../../core/log/record/record_walk.ts";
import { authorizeRestoredRecords } from "../access/rules/indirect_access.ts";
import type { Ledgers } from "../ledger/ledgers.ts";
import {
  ENTRY_KINDS,
  ledgerMissingError,
  type NewEntry,
} from "../ledger/types.ts";
import {
  decodeDeath,
  decodeFailure,
  decodeOutcome,
  parseEntryKey,
  parseReplacedKey,
  POSITION,
} from "../queues/outcomes/job_entries.ts";
import {
  decodeHistory,
  parseHistoryKey,
} from "../queues/outcomes/reset_history.ts";
import type { RaftGroup } from "../raft_group.ts";
import {
  CATALOG_ID,
  readSchedule,
  SCHEDULE,
  toScheduleEntry,
} from "../schedules/schedule_entries.ts";
import type { Call } from "../types.ts";

/** Maximum number of entries in one request. */
export const RESTORED_ENTRIES_MAX = 256;
/** Maximum size of a ledger key. */
const KEY_BYTES_MAX = 255;

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Reports whether a log is the first of a topic that is being restored from `source`. */
export function isTopicRestore(
  { replica: { logs, topics } }: RaftGroup,
  logId: LogId,
  source: string,
): boolean {
  const label = `${LOG_SETTINGS.copyPositions.label}${source}`;
  return topics.findByLog(logId)?.partition === 0 &&
    logs.get(logId)!.labels.has(label);
}

/**
 * Writes encoded entries to the ledger of a log, except those whose keys it already has.
 * The entry of a schedule only supplies the last run of a schedule that has been declared.
 */
export async function restoreJobEntries(
  { replica, ledgers, guard }: RaftGroup,
  call: Call,
  { ownerId, records }: {
    readonly ownerId: LogId;
    readonly records: Uint8Array;
  },
): Promise<void> {
  authorizeRestoredRecords(guard, call.peer, replica.logs.name(ownerId)!);
  const entries = decodeEntries(ownerId, records);
  await ledgers.create(ownerId);
  await ledgers.withLocks(entries, async () => {
    const missing: NewEntry[] = [];
    for (const entry of entries) {
      if (entry.key.startsWith(ENTRY_KINDS.schedule)) {
        missing.push(...await planLastRun(ledgers, entry, call.signal));
      } else if (!await ledgers.get(entry, call.signal)) missing.push(entry);
    }
    if (missing.length === 0) return;
    const result = await ledgers.write({}, missing);
    if (result.kind !== "applied") throw ledgerMissingError();
  });
}

/** Returns the entry that gives a schedule the last run in its backup, unless it has run since. */
async function planLastRun(
  ledgers: Ledgers,
  { ownerId, key, value }: NewEntry,
  signal: AbortSignal,
): Promise<NewEntry[]> {
  const ref = { ownerId, id: key.slice(ENTRY_KINDS.schedule.length) };
  const stored = await readSchedule(ledgers, ref, signal);
  if (stored === undefined || stored.progress.lastMs > 0) return [];
  const progress = { ...stored.progress, lastMs: decodeLastRunMs(value) };
  return [toScheduleEntry(ref, { definition: stored.definition, progress })];
}

function decodeLastRunMs(stored: Uint8Array): number {
  const { value } = decodeStoredValue(stored);
  return decode(SCHEDULE, value, "a schedule").progress.lastMs;
}

function decodeEntries(ownerId: LogId, records: Uint8Array): NewEntry[] {
  const check = checkRecords(records);
  if (!check.ok || check.count > RESTORED_ENTRIES_MAX) {
    throw invalidEntriesError(`send up to ${RESTORED_ENTRIES_MAX} records`);
  }
  const entries: NewEntry[] = [];
  for (let at = 0; at < records.length; at = skipRecords(records, at, 1)) {
    const { key: keyBytes, value } = decodeRecord(records, at);
    const key = decoder.decode(keyBytes);
    const isKeyValid = keyBytes.length <= KEY_BYTES_MAX &&
      new TextEncoder().encode(key).length === keyBytes.length;
    if (!isKeyValid || !isJobEntry(key, value)) {
      throw invalidEntriesError(`entry ${entries.length} is malformed`);
    }
    entries.push({ ownerId, key, value, ttlMs: Infinity, stamp: "copy" });
  }
  return entries;
}

/**
 * Reports whether a record is a valid schedule or history of resets, or a valid ID,
 * outcome, failure, retry or replacement of a job.
 */
function isJobEntry(key: string, stored: Uint8Array): boolean {
  try {
    const entry = decodeStoredValue(stored);
    const kind = parseEntryKey(key)?.kind;
    if (kind === "outcome") decodeOutcome(entry);
    else if (kind === "failure") decodeFailure(entry);
    else if (kind === "death") return decodeDeath(entry).isRetried;
    else if (parseHistoryKey(key) !== undefined) decodeHistory(entry.value);
    else if (key.startsWith(ENTRY_KINDS.jobId)) {
      decode(POSITION, entry.value, "the position of a job");
      return entry.offsets.length === 1;
    } else if (key.startsWith(ENTRY_KINDS.schedule)) {
      // The ID of a job contains the time of its run as a date.
      const isDate = !Number.isNaN(new Date(decodeLastRunMs(stored)).getTime());
      return isDate && key !== ENTRY_KINDS.schedule + CATALOG_ID;
    } else return parseReplacedKey(key) !== undefined;
    return true;
  } catch (error) {
    if (isProglogError(error, "corrupt")) return false;
    throw error;
  }
}

function invalidEntriesError(reason: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot restore job IDs and results: ${reason}`,
  );
}
