/**
 * Restores the job IDs, results and schedules of a topic from its ledger in a backup.
 * restore_queues.ts recreates the deaths of jobs. Idempotency keys cannot be restored,
 * because their digests include the ID of the original log.
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { decode, encode } from "../../../core/bytes/layout.ts";
import {
  decodeStoredValue,
  STORED_VALUE,
} from "../../../core/cluster/atomic_writes/ledger_entries.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { decodeRecord } from "../../../core/log/record/record_walk.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { RESTORED_ENTRIES_MAX } from "../../../net/service/admin/restore_job_entries.ts";
import { ENTRY_KINDS } from "../../../net/service/ledger/types.ts";
import {
  decodeDeath,
  formatEntryKey,
  parseEntryKey,
  POSITION,
} from "../../../net/service/queues/outcomes/job_entries.ts";
import {
  decodeHistory,
  DROPPED_EPOCH,
  formatHistoryKey,
  getEndingEpoch,
  HISTORY,
  type History,
  parseHistoryKey,
} from "../../../net/service/queues/outcomes/reset_history.ts";
import {
  CATALOG_ID,
  SCHEDULE,
} from "../../../net/service/schedules/schedule_entries.ts";
import {
  type Declaration,
  decodeAuthor,
} from "../../../net/service/schedules/schedule_authors.ts";
import type { Backup } from "./ended_jobs.ts";
import {
  type LedgerSummary,
  type LedgerValues,
  readJobEntries,
} from "./read_ledger.ts";
import { readState } from "./restore_backup.ts";

/** The size of the entries at which a request is full. */
const REQUEST_BYTES_MAX = 128 * 1024;
/** A number of deleted jobs that no queue has. It says that a trim may have deleted a job. */
const UNREACHABLE_COUNT = Number.MAX_SAFE_INTEGER;

/** The ledger of a topic in a backup, and the restored topic. */
export interface LedgerRestore extends Backup {
  readonly summary: LedgerSummary;
  /** The first log of the topic in the backup. */
  readonly ownerId: LogId;
  /** The name of the restored topic. */
  readonly name: string;
  /** The source ID in the position label of its first log. */
  readonly source: string;
}

/** A queue in the backup, and its restored copy. */
interface QueuePair {
  readonly partition: number;
  readonly original: QueueState;
  readonly copy: QueueState;
  /** The jobs that had ended before the resets of the original, if it has had any. */
  readonly history: History | undefined;
}

const encoder = new TextEncoder();

/**
 * Restores the IDs, results, retries and last failures of a topic's jobs, with the
 * lifetimes that they had left, and the resets of its queues. The queues must exist.
 * Calling it again has no further effect.
 */
export async function restoreJobEntries(
  client: ProglogClient,
  restore: LedgerRestore,
): Promise<void> {
  const { summary, ownerId, name, source } = restore;
  const kinds = [
    ENTRY_KINDS.jobId,
    ENTRY_KINDS.outcome,
    ENTRY_KINDS.resetHistory,
  ];
  if (!kinds.some((kind) => summary.kinds.has(kind))) return;
  const target = await readState(client);
  const logId = target.logs.findId(name);
  if (logId === undefined) {
    throw new ProglogError(
      "not_found",
      `Cannot restore the job IDs of topic "${name}": it was deleted or renamed`,
    );
  }
  const send = (values: LedgerValues) =>
    sendEntries(
      client,
      { source, logId },
      convertEntries(restore, values, target),
    );
  await send(summary.resets);
  for await (const values of readJobEntries(restore, ownerId)) {
    await send(values);
  }
}

/** Sends encoded entries to the ledger of a restored log. */
async function sendEntries(
  client: ProglogClient,
  { source, logId }: { readonly source: string; readonly logId: LogId },
  entries: Iterable<Uint8Array>,
): Promise<void> {
  for (const part of toRequests(entries)) {
    const records = concatBytes(part);
    const batch = { logId, baseOffset: 0, appends: [], records };
    await client.backups.restoreRecords(source, batch);
  }
}

/** Yields the encoded entries of jobs, with the epochs and the clock of the target. */
function* convertEntries(
  restore: LedgerRestore,
  values: LedgerValues,
  target: Sections,
): Generator<Uint8Array> {
  const { head, sections } = restore.contents;
  const queues = pairQueues(restore, target);
  const shiftMs = target.producers.getClockMsAt(Date.now()) -
    sections.producers.getClockMsAt(head.createdMs);
  for (const [originalKey, stored] of values) {
    const key = convertKey(originalKey, values, queues);
    if (key === undefined) continue;
    const { expiresAtMs, offsets, value } = decodeStoredValue(stored);
    const converted = encode(STORED_VALUE, {
      expiresAtMs: expiresAtMs === undefined
        ? undefined
        : Math.max(Math.floor(expiresAtMs + shiftMs), 0),
      offsets,
      value: convertValue(key, value, queues),
    });
    yield encodeRecords([{ key: encoder.encode(key), value: converted }]);
  }
}

function pairQueues(
  { contents: { sections }, summary, ownerId, name }: LedgerRestore,
  target: Sections,
): QueuePair[] {
  const copyIds = target.topics.find(name)?.logIds ?? [];
  const logIds = sections.topics.findByLog(ownerId)?.topic.logIds ?? [];
  return logIds.flatMap((id, partition) =>
    sections.queues.listByLog(id).flatMap((original) => {
      const logId = copyIds[partition];
      if (logId === undefined) return [];
      const copy = target.queues.get({ logId, name: original.name });
      if (copy === undefined) return [];
      const stored = summary.resets.get(
        formatHistoryKey({ partition, name: original.name }),
      );
      const history = stored && decodeHistory(decodeStoredValue(stored).value);
      return [{ partition, original, copy, history }];
    })
  );
}

/** Returns the key of an entry in the target, or undefined if the entry is not copied. */
function convertKey(
  key: string,
  values: LedgerValues,
  queues: readonly QueuePair[],
): string | undefined {
  if (key.startsWith(ENTRY_KINDS.jobId)) return key;
  if (key.startsWith(ENTRY_KINDS.replacedJob)) return key;
  const entry = parseEntryKey(key);
  if (entry === undefined) return findPair(queues, parseHistoryKey(key)) && key;
  // The queues recreate dead jobs. The history of a retried job is only in this entry.
  const isRecreated = entry.kind === "death" &&
    !decodeDeath(decodeStoredValue(values.get(key)!)).isRetried;
  if (isRecreated) return undefined;
  const pair = findPair(queues, entry);
  return pair && findEpoch(pair, entry, values) === entry.epoch
    ? formatEntryKey({ ...entry, epoch: pair.copy.epoch })
    : undefined;
}

/** Returns the queue that a parsed key names, if it is restored. */
function findPair(
  queues: readonly QueuePair[],
  key: { readonly partition: number; readonly name: string } | undefined,
): QueuePair | undefined {
  return queues.find(({ partition, original }) =>
    partition === key?.partition && original.name === key.name
  );
}

/** Returns the epoch of the entries that describe a job of the original queue. */
function findEpoch(
  { original: { epoch, store }, history }: QueuePair,
  key: NonNullable<ReturnType<typeof parseEntryKey>>,
  values: LedgerValues,
): number {
  if (history === undefined || key.offset >= store.startOffset) return epoch;
  // A job that was dead at a reset may have been retried since.
  if (values.has(formatEntryKey({ ...key, kind: "death", epoch }))) {
    return epoch;
  }
  const ending = getEndingEpoch(history, key.offset);
  return typeof ending === "number" ? ending : epoch;
}

/** Returns the value of an entry in the target, where all epochs of a queue become one. */
function convertValue(
  key: string,
  value: Uint8Array,
  queues: readonly QueuePair[],
): Uint8Array {
  if (key.startsWith(ENTRY_KINDS.jobId)) return convertPosition(value, queues);
  const pair = findPair(queues, parseHistoryKey(key));
  if (pair?.history === undefined) return value;
  const { history, original: { store }, copy: { epoch } } = pair;
  // A later reset to an earlier offset has opened the jobs from there on again.
  const ranges = history.ranges
    .map((range) => ({
      start: range.start,
      end: Math.min(range.end, store.startOffset),
      epoch: range.epoch === DROPPED_EPOCH ? DROPPED_EPOCH : epoch,
    }))
    .filter(({ start, end }) => start < end);
  return encode(HISTORY, { ...history, ranges });
}

/** Returns the value of an ID entry, with the copies of the queues that it names. */
function convertPosition(
  value: Uint8Array,
  pairs: readonly QueuePair[],
): Uint8Array {
  const position = decode(POSITION, value, "the position of a job");
  const queues = pairs.filter(({ partition }) =>
    partition === position.partition
  )
    .flatMap(({ original, copy }) => {
      const atAdd = position.queues.find(({ epoch }) =>
        epoch === original.epoch
      );
      if (atAdd === undefined) return [];
      const hasLostJobs = atAdd.deletedCount !== original.deletedCount;
      const deletedCount = hasLostJobs ? UNREACHABLE_COUNT : copy.deletedCount;
      return [{ epoch: copy.epoch, deletedCount }];
    });
  return encode(POSITION, { ...position, queues });
}

/** Groups encoded entries into parts that fit into a request. */
function* toRequests(entries: Iterable<Uint8Array>): Generator<Uint8Array[]> {
  let [part, sizeBytes]: [Uint8Array[], number] = [[], 0];
  for (const entry of entries) {
    const isFull = part.length === RESTORED_ENTRIES_MAX ||
      sizeBytes + entry.length > REQUEST_BYTES_MAX;
    if (isFull && part.length > 0) {
      yield part;
      [part, sizeBytes] = [[], 0];
    }
    part.push(entry);
    sizeBytes += entry.length;
  }
  if (part.length > 0) yield part;
}

/** Returns the schedules in a ledger, ordered by ID. A deleted schedule has an empty value. */
export function listSchedules(
  { schedules }: LedgerSummary,
): (Declaration & { readonly id: string })[] {
  const readValue = (key: string): Uint8Array | undefined =>
    schedules.has(key)
      ? decodeStoredValue(schedules.get(key)!).value
      : undefined;
  return [...schedules.keys()].sort().flatMap((key) => {
    const [id, value] = [
      key.slice(ENTRY_KINDS.schedule.length),
      readValue(key)!,
    ];
    const isSchedule = key.startsWith(ENTRY_KINDS.schedule) &&
      id !== CATALOG_ID;
    if (!isSchedule || value.length === 0) return [];
    const { definition } = decode(SCHEDULE, value, "a schedule");
    const author = decodeAuthor(
      readValue(ENTRY_KINDS.scheduleAuthor + id),
      definition,
    );
    return [{ id, definition, author }];
  });
}

/**
 * Declares the schedules of a topic again, and restores their last runs. They continue
 * with their next occurrence.
 */
export async function restoreSchedules(
  client: ProglogClient,
  { summary, name, source }: LedgerRestore,
): Promise<void> {
  const entries: Uint8Array[] = [];
  for (const { id, definition } of listSchedules(summary)) {
    const { cron, timeZone, intervalMs, missed, overlap } = definition;
    const { key, value, headers } = decodeRecord(definition.record, 0);
    await client.queues.putSchedule(name, id, {
      cron: cron || undefined,
      timeZone: timeZone || undefined,
      everyMs: intervalMs || undefined,
      missed,
      overlap: overlap === "allow",
      value,
      headers,
      ...(key.length > 0 && { key }),
    });
    const entryKey = ENTRY_KINDS.schedule + id;
    entries.push(encodeRecords([{
      key: encoder.encode(entryKey),
      value: summary.schedules.get(entryKey)!,
    }]));
  }
  if (entries.length === 0) return;
  const logId = (await client.logs.describe(name)).id as LogId;
  await sendEntries(client, { source, logId }, entries);
}
