/**
 * The ledger entries of jobs, and the rule for how long a job ID is known. They are in
 * the ledger of a topic's first log. Keys and layouts are permanent:
 *
 *   j ID                             the position of the job with an ID
 *   o PARTITION OFFSET EPOCH QUEUE   the result or cancellation of a job in a queue
 *   o!PARTITION OFFSET EPOCH QUEUE   its last failure
 *   o+PARTITION OFFSET EPOCH QUEUE   its last death, with the offset of its dead letter
 *   rPARTITION OFFSET                a job that was replaced, for queues created later
 *
 * The queue's epoch keeps an outcome from describing the run after a reset. A failure has
 * a key of its own, so that a completion neither reads nor replaces it.
 */
import { EMPTY_BYTES } from "../../../../core/bytes/bytes.ts";
import {
  bool,
  convert,
  decode,
  encode,
  id64,
  list,
  optional,
  struct,
  text,
  trailing,
  type ValueOf,
  varint,
} from "../../../../core/bytes/layout.ts";
import {
  ORIGIN_LABEL,
  parseOrigin,
} from "../../../../core/cluster/logs/restore_origin.ts";
import { BYTES } from "../../../../core/cluster/atomic_writes/commands.ts";
import {
  findDeadLetterLog,
  isInternalCursor,
} from "../../../../core/cluster/queues/dead_letter_log.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import {
  JOB_ID_TTL_MS,
  QUEUE_RESULT_TTL_MAX_MS,
} from "../../../../core/limits.ts";
import { JOB_ID_HEADER } from "../../../../core/log/record/job_headers.ts";
import type { NewRecord } from "../../../../core/log/record/record.ts";
import {
  ENTRY_KINDS,
  type LedgerEntry,
  type LedgerKey,
  type NewEntry,
} from "../../ledger/types.ts";
import type { Ledgers } from "../../ledger/ledgers.ts";
import type { GroupReplica } from "../../replica.ts";
import { JobStore } from "../store/job_store.ts";
import { findUnresolvedOffset } from "../../../../core/cluster/queues/resolved_letters.ts";

type Replica = Pick<GroupReplica, "logs" | "queues" | "topics">;

/** The parts of a Raft group that hold the entries of jobs. */
export interface JobLedger {
  readonly replica: GroupReplica;
  readonly ledgers: Ledgers;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const LONG_TEXT = convert(BYTES, {
  toStored: (value: string) => encoder.encode(value),
  fromStored: (bytes) => decoder.decode(bytes),
});

const FAILURE_FIELDS = { attempts: varint, reason: text, stack: LONG_TEXT };

/** The layout of the value of a failure entry. */
export const FAILURE = struct({ ...FAILURE_FIELDS, isDead: bool });

/** The layout of the value of a death entry. */
const DEATH = struct({
  /** The number of failed attempts, including those before earlier deaths. */
  attempts: varint,
  reason: text,
  /** Whether the job has been retried since. */
  isRetried: bool,
  /** Whether any retry has given it other data than its record in the log has. */
  isCorrected: bool,
  /** The ID of the log that has received its dead letter, or 0 in a share group. */
  letterLogId: varint,
});

/** The characters that follow `ENTRY_KINDS.outcome` in a key. */
const KEY_MARKS = { outcome: "", failure: "!", death: "+" } as const;

/** The key of such an entry: its mark, partition, offset, epoch and queue. */
const ENTRY_KEY = /^o([!+]?)(\d+) (\d+) (\d+) (.*)$/;

/** The key of the entry of a replaced job: its partition and offset. */
const REPLACED_KEY = /^r(\d+) (\d+)$/;

/** The kind of an entry about one job in one queue. */
export type JobEntryKind = keyof typeof KEY_MARKS;

/** The last death of a job. */
export interface StoredDeath extends ValueOf<typeof DEATH> {
  /** The offset of its dead letter, unless it has been retried or has none. */
  readonly letter: number | undefined;
}

/** The layout of the value of an outcome entry. */
export const OUTCOME = struct({
  attempts: varint,
  reason: text,
  finishedMs: varint,
  /** The result, or undefined if the job was canceled. */
  result: optional(BYTES),
});

const ORIGIN = struct({
  /** The tokens of the last adds that took this ID, oldest first. They identify retries. */
  tokens: list(id64),
  /** The job that had the ID before. The leader cancels it after the write. */
  replaces: optional(struct({ partition: varint, offset: varint })),
});

/** The layout of the value of an ID entry. */
export const POSITION = struct({
  partition: varint,
  /** The log's queues at the add. They show whether a trim may have deleted the job. */
  queues: list(struct({ epoch: varint, deletedCount: varint })),
  /** The failures before the job's dead letter was requeued. */
  history: optional(struct({ queue: text, ...FAILURE_FIELDS })),
  /** How the job got its ID. */
  origin: trailing(ORIGIN),
});

/** The adds that took a job ID, and the job that the last one replaced. */
export type JobOrigin = ValueOf<typeof ORIGIN>;

/** The number of failed attempts of a job, and its last failure. */
export type StoredFailure = ValueOf<typeof FAILURE>;
/** The result or cancellation of a job, with the failed attempts before it. */
export type StoredOutcome = ValueOf<typeof OUTCOME>;

/** A job that has an ID. */
export interface RegisteredJob extends ValueOf<typeof POSITION> {
  readonly id: string;
  readonly logId: LogId;
  readonly offset: number;
  /** Whether it was added less than `JOB_ID_TTL_MS` ago. */
  readonly isRecent: boolean;
}

/** The last death of a job, and the time since its entry was written by the death or by a retry. */
export type AgedDeath = StoredDeath & { readonly ageMs: number };

/** A job in one queue. */
export interface QueuedJob {
  readonly queue: Pick<QueueState, "logId" | "name" | "epoch">;
  readonly offset: number;
}

/** Returns the owner of a log's job entries, and its partition. Throws `not_found`. */
export function locateLog(
  { topics }: Replica,
  logId: LogId,
): { readonly ownerId: LogId; readonly partition: number } {
  const found = topics.findByLog(logId);
  if (found === undefined) {
    throw new ProglogError("not_found", "The topic of the job was deleted", {
      details: { kind: "deleted_topic" },
    });
  }
  return { ownerId: found.topic.logIds[0]!, partition: found.partition };
}

/** Returns the key of a job ID in the topic whose first log is `ownerId`. */
export function toIdKey(ownerId: LogId, id: string): LedgerKey {
  return { ownerId, key: ENTRY_KINDS.jobId + id };
}

/** Returns the key of a job's outcome, last failure or last death. */
export function toOutcomeKey(
  replica: Replica,
  { queue: { logId, epoch, name }, offset }: QueuedJob,
  kind: JobEntryKind,
): LedgerKey {
  const { ownerId, partition } = locateLog(replica, logId);
  const key = formatEntryKey({ kind, partition, offset, epoch, name });
  return { ownerId, key };
}

/** The parts of the key of a job's outcome, last failure or last death. */
export interface JobEntryKey {
  readonly kind: JobEntryKind;
  readonly partition: number;
  readonly offset: number;
  readonly epoch: number;
  /** The name of the queue. */
  readonly name: string;
}

/** Returns the text of a key. It is the inverse of `parseEntryKey`. */
export function formatEntryKey(
  { kind, partition, offset, epoch, name }: JobEntryKey,
): string {
  const prefix = ENTRY_KINDS.outcome + KEY_MARKS[kind];
  return `${prefix}${partition} ${offset} ${epoch} ${name}`;
}

/** Parses a key that `toOutcomeKey` has returned. Returns undefined for any other key. */
export function parseEntryKey(key: string): JobEntryKey | undefined {
  const [, mark, partition, offset, epoch, name] = ENTRY_KEY.exec(key) ?? [];
  if (name === undefined) return undefined;
  const failureKind = mark === KEY_MARKS.death ? "death" : "failure";
  return {
    kind: mark === KEY_MARKS.outcome ? "outcome" : failureKind,
    partition: Number(partition),
    offset: Number(offset),
    epoch: Number(epoch),
    name,
  };
}

/** Returns the entry that marks a job as replaced. */
export function createReplacedEntry(
  replica: Replica,
  { logId, offset }: Pick<RegisteredJob, "logId" | "offset">,
): NewEntry {
  const { ownerId, partition } = locateLog(replica, logId);
  const key = `${ENTRY_KINDS.replacedJob}${partition} ${offset}`;
  return { ownerId, key, value: EMPTY_BYTES, ttlMs: JOB_ID_TTL_MS };
}

/** Reports whether the ledger marks a job as replaced. */
export async function isJobReplaced(
  { replica, ledgers }: JobLedger,
  job: Pick<RegisteredJob, "logId" | "offset">,
  signal: AbortSignal,
): Promise<boolean> {
  const mark = createReplacedEntry(replica, job);
  return ledgers.has(mark.ownerId) &&
    await ledgers.get(mark, signal) !== undefined;
}

/** Parses the key of a replaced job. Returns undefined for any other key. */
export function parseReplacedKey(
  key: string,
): Pick<RegisteredJob, "partition" | "offset"> | undefined {
  const match = REPLACED_KEY.exec(key);
  if (match === null) return undefined;
  return { partition: Number(match[1]), offset: Number(match[2]) };
}

/** Returns the entry that gives an ID to a record that the same write appends to `logId`. */
export function createIdEntry(
  replica: Replica,
  { id, logId, stamp, history, origin }: {
    readonly id: string;
    readonly logId: LogId;
    readonly stamp: { readonly append: number; readonly record: number };
    readonly history?: RegisteredJob["history"];
    readonly origin?: JobOrigin | undefined;
  },
): NewEntry {
  const { ownerId, partition } = locateLog(replica, logId);
  const queues = listQueues(replica, logId);
  const value = encode(POSITION, { partition, queues, history, origin });
  return { ...toIdKey(ownerId, id), value, ttlMs: JOB_ID_TTL_MS, stamp };
}

/**
 * Returns the entry for the write that completes an open job. Without a `result`, it
 * records a cancellation.
 */
export function createOutcomeEntry(
  replica: Replica,
  job: QueuedJob & { readonly queue: QueueState },
  { result, finishedMs, ttlMs, failure = job.queue.failed.get(job.offset) }: {
    readonly failure?: Pick<StoredFailure, "attempts" | "reason"> | undefined;
    readonly result: Uint8Array | undefined;
    readonly finishedMs: number;
    readonly ttlMs: number;
  },
): NewEntry {
  const { attempts = 0, reason = "" } = failure ?? {};
  const outcome = { attempts, reason, result };
  return {
    ...toOutcomeKey(replica, job, "outcome"),
    value: encode(OUTCOME, { ...outcome, finishedMs: Math.floor(finishedMs) }),
    ttlMs,
  };
}

/** Returns the entry for the last failure of a job. */
export function createFailureEntry(
  replica: Replica,
  job: QueuedJob,
  { ttlMs, ...failure }: StoredFailure & { readonly ttlMs: number },
): NewEntry {
  const value = encode(FAILURE, failure);
  return { ...toOutcomeKey(replica, job, "failure"), value, ttlMs };
}

/** Returns the entry for the death of a job. `stamp` selects its dead letter. */
export function createDeathEntry(
  replica: Replica,
  job: QueuedJob,
  { stamp, ...death }: ValueOf<typeof DEATH> & Pick<NewEntry, "stamp">,
): NewEntry {
  return {
    ...toOutcomeKey(replica, job, "death"),
    value: encode(DEATH, death),
    ttlMs: QUEUE_RESULT_TTL_MAX_MS,
    ...stamp && { stamp },
  };
}

/** Returns the last death of a job in a queue, if it has an entry. */
export async function readDeath(
  source: JobLedger,
  job: QueuedJob,
  signal: AbortSignal,
): Promise<AgedDeath | undefined> {
  const entry = await readEntry(source, { ...job, kind: "death" }, signal);
  if (entry === undefined) return undefined;
  const ageMs = QUEUE_RESULT_TTL_MAX_MS - entry.remainingMs;
  return Object.assign(decodeDeath(entry), { ageMs });
}

/** Reports whether a letter is the one that was written for a death, or its restored copy. */
export function isLetterOf(
  replica: Pick<GroupReplica, "logs">,
  death: StoredDeath,
  letter: { readonly letterLogId: LogId; readonly letterOffset: number },
): boolean {
  const { letterLogId, letterOffset } = letter;
  if (death.letter !== letterOffset) return false;
  if (death.letterLogId === letterLogId) return true;
  // A restored log has a new ID, and the offsets of the logs that it continues.
  const label = replica.logs.settings(letterLogId)?.labels.get(ORIGIN_LABEL);
  return (parseOrigin(label)?.ancestors ?? []).some((ancestor) =>
    ancestor.firstLogId === death.letterLogId &&
    letterOffset < ancestor.endOffset
  );
}

/** Decodes a death entry. Throws `corrupt` if it is malformed. */
export function decodeDeath(
  { value, offsets }: Pick<LedgerEntry, "value" | "offsets">,
): StoredDeath {
  return { ...decode(DEATH, value, "the death of a job"), letter: offsets[0] };
}

/** Decodes the value of an outcome entry. Throws `corrupt` if it is malformed. */
export function decodeOutcome(
  { value }: Pick<LedgerEntry, "value">,
): StoredOutcome {
  return decode(OUTCOME, value, "the outcome of a job");
}

/** Decodes the value of a failure entry. Throws `corrupt` if it is malformed. */
export function decodeFailure(
  { value }: Pick<LedgerEntry, "value">,
): StoredFailure {
  return decode(FAILURE, value, "the failure of a job");
}

/** Returns the entry of a job's outcome, last failure or last death. */
export async function readEntry(
  { replica, ledgers }: JobLedger,
  job: QueuedJob & { readonly kind: JobEntryKind },
  signal: AbortSignal,
): Promise<LedgerEntry | undefined> {
  const key = toOutcomeKey(replica, job, job.kind);
  return ledgers.has(key.ownerId) ? await ledgers.get(key, signal) : undefined;
}

/** Returns the ID in a record's header. Any producer can write it, so check its entry. */
export function readIdHeader({ headers }: NewRecord): string | undefined {
  const header = headers?.findLast(({ name }) => name === JOB_ID_HEADER);
  return header && decoder.decode(header.value);
}

/** Returns the job with an ID, or undefined if the ID is unknown or free again. */
export async function findLiveJob(
  source: JobLedger,
  { ownerId, id }: { readonly ownerId: LogId; readonly id: string },
  signal: AbortSignal,
): Promise<RegisteredJob | undefined> {
  if (!source.ledgers.has(ownerId)) return undefined;
  const entry = await source.ledgers.get(toIdKey(ownerId, id), signal);
  return entry && await resolveIdEntry(source, entry, signal);
}

/**
 * Like `findLiveJob`, but also returns a job that may have just ended. The ID of an old job
 * expires when the job ends without an outcome entry, and a caller that waits must see that.
 */
export async function findLastJob(
  source: JobLedger,
  { ownerId, id }: { readonly ownerId: LogId; readonly id: string },
  signal: AbortSignal,
): Promise<RegisteredJob | undefined> {
  const { replica, ledgers } = source;
  if (!ledgers.has(ownerId)) return undefined;
  const entry = await ledgers.get(toIdKey(ownerId, id), signal);
  const job = entry && decodeIdEntry(replica, entry);
  if (!job || await resolveIdEntry(source, entry, signal)) return job;
  for (const queue of listQueues(replica, job.logId)) {
    const ended = { queue, offset: job.offset, kind: "outcome" } as const;
    if ((await readEntry(source, ended, signal))?.isExpired) return undefined;
  }
  return job;
}

/** Returns the job of an ID entry, even if it has expired, unless its log is deleted. */
export function decodeIdEntry(
  { topics }: Replica,
  { ownerId, key, value, offsets, isExpired }: LedgerEntry,
): RegisteredJob | undefined {
  const position = decode(POSITION, value, "the position of a job");
  const logId = topics.findByLog(ownerId)?.topic.logIds[position.partition];
  if (logId === undefined) return undefined;
  const [id, offset] = [key.slice(1), offsets[0]!];
  return { ...position, id, logId, offset, isRecent: !isExpired };
}

/**
 * Returns the job of an ID entry if the ID is still known: until the entry expires, while
 * the job is open or dead, and while its outcome or last failure is kept.
 */
export async function resolveIdEntry(
  source: JobLedger,
  idEntry: LedgerEntry,
  signal: AbortSignal,
): Promise<RegisteredJob | undefined> {
  const { replica } = source;
  const job = decodeIdEntry(replica, idEntry);
  if (job === undefined || job.isRecent) return job;
  if (await isJobOpen(replica, job, signal)) return job;
  const { logId, offset } = job;
  const queues = listQueues(replica, logId);
  // A dead letter outlives the reset of its queue, which changes the epoch.
  const endedEpochs = job.queues.map(({ epoch }) => epoch)
    .filter((epoch) => !queues.some((queue) => queue.epoch === epoch));
  let hasEntry = false;
  for (const queue of queues) {
    const read = (kind: JobEntryKind): Promise<LedgerEntry | undefined> =>
      readEntry(source, { queue, offset, kind }, signal);
    const outcome = await read("outcome");
    const failure = await read("failure");
    const death = await read("death");
    // The entries of a death have a long life, which the job no longer needs after a retry.
    const isRetried = death !== undefined && decodeDeath(death).isRetried;
    const isSuperseded = isRetried && failure && decodeFailure(failure).isDead;
    const kept = [outcome, !isSuperseded && failure, !isRetried && death];
    if (kept.some((entry) => entry && !entry.isExpired)) return job;
    hasEntry ||= Boolean(outcome ?? failure ?? death);
    for (const epoch of [...hasEntry ? [queue.epoch] : [], ...endedEpochs]) {
      if (await mayBeDead(source, { queue, offset, epoch }, signal)) return job;
    }
  }
  // A retry may have opened a dead job during the lookups.
  return hasEntry && await isJobOpen(replica, job, signal) ? job : undefined;
}

/**
 * Reports whether a job has died in some epoch of a queue, and may still be listed as dead.
 * The answer is exact if the death has an entry. Otherwise the job counts as dead until all
 * letters without an entry are resolved.
 */
export async function mayBeDead(
  source: JobLedger,
  { queue, offset, epoch }: {
    readonly queue: QueueState;
    readonly offset: number;
    readonly epoch: number;
  },
  signal: AbortSignal,
): Promise<boolean> {
  const { replica } = source;
  const job = { queue: { ...queue, epoch }, offset };
  const death = await readDeath(source, job, signal);
  if (death?.isRetried) return false;
  if (death?.letter !== undefined) {
    const range = { from: death.letter, end: death.letter + 1 };
    return hasUnresolvedLetter(replica, queue.logId, range);
  }
  if (death !== undefined) {
    const store = new JobStore(replica, queue);
    return await store.findDead(offset, signal) !== undefined;
  }
  const failure = await readEntry(source, { ...job, kind: "failure" }, signal);
  if (failure === undefined || !decodeFailure(failure).isDead) return false;
  const end = queue.store.firstIndexedLetter ?? Infinity;
  return hasUnresolvedLetter(replica, queue.logId, { from: 0, end });
}

/** Reports whether a range of the dead letters of a log has one that is not resolved. */
function hasUnresolvedLetter(
  replica: GroupReplica,
  sourceId: LogId,
  range: { readonly from: number; readonly end: number },
): boolean {
  const name = replica.logs.name(sourceId);
  if (name === undefined) return false;
  const logId = findDeadLetterLog(replica.logs, name)?.id;
  if (logId === undefined) return false;
  const from = Math.max(range.from, replica.logById(logId).lowestOffset);
  const end = Math.min(range.end, replica.atomicWrites.getEndOffset(logId)!);
  return findUnresolvedOffset(replica, { logId, from }) < end;
}

/** Returns the failures of a job in a queue before its requeue, unless the queue was reset. */
export function findHistory(
  { history, queues }: RegisteredJob,
  queue: QueueState,
): RegisteredJob["history"] {
  const isSameRun = queues.some(({ epoch }) => epoch === queue.epoch);
  return isSameRun && history?.queue === queue.name ? history : undefined;
}

/** Reports whether a job is open in any queue, or has a record and there is no queue. */
export async function isJobOpen(
  replica: GroupReplica,
  { logId, offset }: Pick<RegisteredJob, "logId" | "offset">,
  signal: AbortSignal,
): Promise<boolean> {
  const hasRecord = offset >= (replica.logs.startOffset(logId) ?? Infinity);
  const queues = listQueues(replica, logId);
  for (const queue of queues) {
    const isActive = (): boolean =>
      queue.store.returned.get(offset)?.isOpen ??
        (hasRecord && !queue.finished.has(offset));
    if (isActive()) return true;
    const waiting = await new JobStore(replica, queue).findWaiting(
      offset,
      signal,
    );
    if (waiting !== undefined || isActive()) return true;
  }
  return hasRecord && queues.length === 0;
}

/** Returns the queues of a log, without the internal ones. */
export function listQueues({ queues }: Replica, logId: LogId): QueueState[] {
  return queues.listByLog(logId).filter((queue) => !isInternalCursor(queue));
}
