/**
 * Reads the ledger of a topic from a backup file. A ledger can be larger than memory, so
 * the entries of its jobs are read in shards, with one pass over the file for each.
 */
import { crc32 } from "../../../core/bytes/crc32.ts";
import type { LogId } from "../../../core/ids.ts";
import type { DecodedRecord } from "../../../core/log/record/record_walk.ts";
import { ENTRY_KINDS } from "../../../net/service/ledger/types.ts";
import { parseEntryKey } from "../../../net/service/queues/outcomes/job_entries.ts";
import { type Backup, readRecords } from "./ended_jobs.ts";

/** The approximate memory that one shard may take. */
const SHARD_BYTES_MAX = 256 * 1024 * 1024;
/** The approximate memory that an entry takes in addition to its key and value. */
const ENTRY_OVERHEAD_BYTES = 250;

const JOB_KINDS: readonly string[] = [
  ENTRY_KINDS.jobId,
  ENTRY_KINDS.outcome,
  ENTRY_KINDS.replacedJob,
];

const SCHEDULE_KINDS: readonly string[] = [
  ENTRY_KINDS.schedule,
  ENTRY_KINDS.scheduleAuthor,
];

/** The newest stored value of each key in a part of a ledger. */
export type LedgerValues = ReadonlyMap<string, Uint8Array>;

/** The part of a ledger that a restore keeps in memory. */
export interface LedgerSummary {
  /** The values of `ENTRY_KINDS` of which the ledger has had entries. */
  readonly kinds: ReadonlySet<string>;
  /** The entries of the schedules and of their authors. */
  readonly schedules: LedgerValues;
  /** The histories of the resets of its queues. */
  readonly resets: LedgerValues;
}

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Summarizes the ledgers of some logs. Logs without a ledger are omitted. */
export async function summarizeLedgers(
  backup: Backup,
  ownerIds: readonly LogId[],
): Promise<Map<LogId, LedgerSummary>> {
  const byOwner = new Map<LogId, LedgerSummary>();
  const byLedger = new Map<
    LogId,
    {
      kinds: Set<string>;
      schedules: Map<string, Uint8Array>;
      resets: Map<string, Uint8Array>;
    }
  >();
  for (const ownerId of new Set(ownerIds)) {
    const id = backup.contents.sections.logs.ledgers.get(ownerId);
    if (id === undefined) continue;
    byLedger.set(id, {
      kinds: new Set(),
      schedules: new Map(),
      resets: new Map(),
    });
    byOwner.set(ownerId, byLedger.get(id)!);
  }
  for await (const { logId, record } of readRecords(backup, byLedger)) {
    const { kinds, schedules, resets } = byLedger.get(logId)!;
    const key = decoder.decode(record.key);
    if (!record.tombstone) kinds.add(key.charAt(0));
    if (SCHEDULE_KINDS.includes(key.charAt(0))) apply(schedules, key, record);
    if (key.startsWith(ENTRY_KINDS.resetHistory)) apply(resets, key, record);
  }
  return byOwner;
}

/**
 * Yields the IDs, outcomes and replacements of the jobs of a log, one shard at a time.
 * The outcome, the failure and the death of a job are in the same shard.
 */
export async function* readJobEntries(
  backup: Backup,
  ownerId: LogId,
  shardBytesMax: number = SHARD_BYTES_MAX,
): AsyncGenerator<LedgerValues> {
  const { sections, ledgers } = backup.contents;
  const ledgerId = sections.logs.ledgers.get(ownerId);
  const ledger = ledgers.find(({ id }) => id === ledgerId);
  if (ledger === undefined) return;
  const sizeBytes = ledger.recordBytes +
    ledger.recordCount * ENTRY_OVERHEAD_BYTES;
  const shardCount = Math.ceil(sizeBytes / shardBytesMax);
  const selected = new Map([[ledger.id, ledger]]);
  for (let shard = 0; shard < shardCount; shard++) {
    const values = new Map<string, Uint8Array>();
    for await (const { record } of readRecords(backup, selected)) {
      const key = decoder.decode(record.key);
      if (!JOB_KINDS.includes(key.charAt(0))) continue;
      if (hashKey(key) % shardCount === shard) apply(values, key, record);
    }
    yield values;
  }
}

/** Returns a hash that is equal for the entries about the outcome of one job. */
function hashKey(key: string): number {
  return parseEntryKey(key)?.offset ?? crc32(key);
}

function apply(
  values: Map<string, Uint8Array>,
  key: string,
  { value, tombstone }: DecodedRecord,
): void {
  if (tombstone) values.delete(key);
  // A copy does not keep the whole block in memory.
  else values.set(key, value.slice());
}
