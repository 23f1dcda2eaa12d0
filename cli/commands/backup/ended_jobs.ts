/**
 * Reads the jobs of a backup that have ended without success, for a restore of single
 * logs. A queue's `finished` has their offsets, and only its ledger and its dead letters
 * distinguish them from the jobs that are done.
 */
import { decodeStoredValue } from "../../../core/cluster/atomic_writes/ledger_entries.ts";
import { ledgerName } from "../../../core/cluster/logs/ledger_names.ts";
import { findDeadLetterLog } from "../../../core/cluster/queues/dead_letter_log.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import type { LogId } from "../../../core/ids.ts";
import { decodeLetterHead } from "../../../core/log/record/dead_letter.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import {
  decodeRecord,
  skipRecords,
} from "../../../core/log/record/record_walk.ts";
import {
  decodeDeath,
  decodeFailure,
  decodeOutcome,
  type JobEntryKind,
  parseEntryKey,
  parseReplacedKey,
} from "../../../net/service/queues/outcomes/job_entries.ts";
import { findUnresolvedOffset } from "../../../core/cluster/queues/resolved_letters.ts";
import { REPLACED_REASON } from "../../../net/service/queues/outcomes/superseded_jobs.ts";
import { STORED_RECORD_BYTES_MAX } from "../../../net/service/queues/store/store_format.ts";
import type { BackupDisk } from "./backup_file.ts";
import { selectCommitted } from "./committed_records.ts";
import { PendingReplacements } from "./pending_replacements.ts";
import { type BackupContents, readBackupRecords } from "./read_backup.ts";
import { readStoredJobs, type StoredJobs } from "./stored_jobs.ts";

/** A job that has ended without success. */
export interface EndedJob {
  readonly offset: number;
  /** A "resolved" job was dead, and can no longer be retried. */
  readonly state: "canceled" | "dead" | "resolved";
  readonly attempts: number;
  readonly reason: string;
  /** The offset of its unresolved dead letter, if the backup has one. */
  readonly letter?: number;
  /** The encoded record in its letter, if the job cannot be restored from its log. */
  readonly record?: Uint8Array | undefined;
  /** Whether a retry has given it other data than its record in the log has. */
  readonly isCorrected?: boolean | undefined;
  /** Whether `attempts` includes some that its letter does not count. */
  readonly hasDiedBefore?: boolean;
  /** Whether it has been replaced, but still waits in the store of the backup. */
  readonly isStored?: boolean;
}

/** The jobs of some queues that have ended without success, in the order of their offsets. */
export type EndedJobs = ReadonlyMap<QueueState, readonly EndedJob[]>;

/** A backup file that has been validated. */
export interface Backup {
  readonly disk: BackupDisk;
  readonly path: string;
  readonly contents: BackupContents;
}

/** The history of a job: its newest ledger entry of each kind, and its dead letter. */
interface JobHistory {
  outcome?: EndedJob | "done";
  death?: ReturnType<typeof decodeDeath>;
  failure?: EndedJob | undefined;
  /** Its first unresolved dead letter, or else its last resolved one. */
  letter?: EndedJob;
  /** Whether a later job has taken its ID. */
  isReplaced?: boolean;
}

/** The histories of the jobs of each queue, by offset. */
type Histories = ReadonlyMap<QueueState, Map<number, JobHistory>>;

const decoder = new TextDecoder();

/** Reads the stored jobs of some queues, and those that have ended without success. */
export async function readJobs(
  backup: Backup,
  queues: readonly QueueState[],
): Promise<{ readonly stored: StoredJobs; readonly ended: EndedJobs }> {
  const stored = await readStoredJobs(backup, queues);
  const histories: Histories = new Map(queues.map((it) => [it, new Map()]));
  const replaced = await readLedgers(backup, histories);
  await readLetters(backup, histories);
  const ended: EndedJobs = new Map(
    histories.entries().map(([queue, jobs]) => {
      const inStore = new Set(stored.get(queue)?.map(({ offset }) => offset));
      const lacksLetters =
        findLetterLogId(backup.contents, queue) === undefined;
      const ended = [...jobs]
        .filter(([offset]) =>
          queue.finished.has(offset) && !inStore.has(offset)
        )
        .filter(([offset]) => !queue.deadOffsets.has(offset))
        .flatMap(([offset, history]) => {
          const job = toEndedJob(offset, history, lacksLetters);
          return job && history.isReplaced ? forbidRetry(job) : job ?? [];
        });
      const pending = replaced.get(queue.logId) ?? new Set();
      for (const job of listReplacedJobs(queue, { pending, stored })) {
        ended.push(job);
      }
      return [queue, ended.sort((a, b) => a.offset - b.offset)];
    }),
  );
  return { stored: markCorrected(stored, histories), ended };
}

/** Marks the stored dead jobs that were corrected. An open job keeps its ledger entry. */
function markCorrected(stored: StoredJobs, histories: Histories): StoredJobs {
  return new Map(
    stored.entries().map(([queue, jobs]) => [
      queue,
      jobs.map((job) =>
        job.isDead && histories.get(queue)!.get(job.offset)?.death?.isCorrected
          ? { ...job, isCorrected: true }
          : job
      ),
    ]),
  );
}

/** Resolves a dead job that has been replaced, because the copy will not know its ID. */
function forbidRetry(job: EndedJob): EndedJob {
  return job.state === "dead" ? { ...job, state: "resolved" } : job;
}

/** Yields the open jobs of a queue whose cancellation is `pending` after a replacement. */
function* listReplacedJobs(
  queue: QueueState,
  { pending, stored }: {
    readonly pending: ReadonlySet<number>;
    readonly stored: StoredJobs;
  },
): Generator<EndedJob> {
  const ending = {
    state: "canceled",
    attempts: 0,
    reason: REPLACED_REASON,
  } as const;
  for (const { offset, isDead } of stored.get(queue) ?? []) {
    if (pending.has(offset) && !isDead) {
      yield { ...ending, offset, isStored: true };
    }
  }
  for (const offset of pending) {
    const isOpen = !queue.finished.has(offset) &&
      !queue.deadOffsets.has(offset);
    if (isOpen) yield { ...ending, offset };
  }
}

/** Returns the ID of the dead-letter log of a queue, if the backup has it. */
export function findLetterLogId(
  { sections: { logs } }: BackupContents,
  { logId }: Pick<QueueState, "logId">,
): LogId | undefined {
  return findDeadLetterLog(logs, logs.name(logId)!)?.id;
}

/**
 * Returns the ending of a finished job, unless it is done. If the backup lacks the dead
 * letters, it does not show which were resolved, and their jobs remain dead.
 */
function toEndedJob(
  offset: number,
  { outcome, death, failure, letter }: JobHistory,
  lacksLetters: boolean,
): EndedJob | undefined {
  if (outcome !== undefined) return outcome === "done" ? undefined : outcome;
  if (death === undefined) {
    const state = lacksLetters ? "dead" : "resolved";
    return letter ?? (failure && { ...failure, state });
  }
  if (death.isRetried) return undefined;
  const { attempts, reason } = death;
  if (letter !== undefined) {
    return { ...letter, attempts, hasDiedBefore: attempts > letter.attempts };
  }
  const isDead = lacksLetters && death.letter !== undefined;
  return { offset, attempts, reason, state: isDead ? "dead" : "resolved" };
}

/**
 * Adds the ledger entries of the queues' current epochs to their histories. Returns, for
 * each log, the jobs that have been replaced, but that the queues may not have canceled yet.
 */
async function readLedgers(
  backup: Backup,
  histories: Histories,
): Promise<ReadonlyMap<LogId, ReadonlySet<number>>> {
  const { logs, topics, queues } = backup.contents.sections;
  const partitions = new Map<LogId, readonly LogId[]>();
  for (const { logId } of histories.keys()) {
    const logIds = topics.findByLog(logId)?.topic.logIds ?? [logId];
    const ledgerId = logs.findId(ledgerName(logIds[0]!));
    if (ledgerId !== undefined) partitions.set(ledgerId, logIds);
  }
  const replacements = new PendingReplacements();
  for await (const { logId, record } of readRecords(backup, partitions)) {
    const name = decoder.decode(record.key);
    if (!record.tombstone) {
      replacements.add(partitions.get(logId)!, name, record.value);
    }
    const replaced = record.tombstone ? undefined : parseReplacedKey(name);
    if (replaced !== undefined) {
      const { partition, offset } = replaced;
      markReplaced(histories, {
        logId: partitions.get(logId)![partition],
        offset,
      });
    }
    const key = parseEntryKey(name);
    const sourceId = key && partitions.get(logId)![key.partition];
    if (key === undefined || sourceId === undefined) continue;
    const queue = queues.get({ logId: sourceId, name: key.name });
    const jobs = queue?.epoch === key.epoch ? histories.get(queue) : undefined;
    if (jobs === undefined || record.tombstone) continue;
    const entry = decodeEntry(key, record.value);
    jobs.set(key.offset, { ...jobs.get(key.offset), ...entry });
  }
  return replacements.list();
}

/** Marks a job as replaced in every queue of its log. */
function markReplaced(
  histories: Histories,
  { logId, offset }: {
    readonly logId: LogId | undefined;
    readonly offset: number;
  },
): void {
  for (const [queue, jobs] of histories) {
    if (queue.logId !== logId) continue;
    jobs.set(offset, { ...jobs.get(offset), isReplaced: true });
  }
}

function decodeEntry(
  { kind, offset }: { readonly kind: JobEntryKind; readonly offset: number },
  bytes: Uint8Array,
): JobHistory {
  const entry = decodeStoredValue(bytes);
  if (kind === "death") return { death: decodeDeath(entry) };
  if (kind === "failure") {
    const { isDead, attempts, reason } = decodeFailure(entry);
    const job = { offset, state: "dead", attempts, reason } as const;
    return { failure: isDead ? job : undefined };
  }
  const { result, attempts, reason } = decodeOutcome(entry);
  const job = { offset, state: "canceled", attempts, reason } as const;
  return { outcome: result === undefined ? job : "done" };
}

/** Adds the dead letters of the queues to their histories, which have the ledger entries. */
async function readLetters(
  backup: Backup,
  histories: Histories,
): Promise<void> {
  const { contents } = backup;
  const { sections } = contents;
  const logIds = new Set(histories.keys().map(({ logId }) => logId));
  const sources = new Map(
    contents.logs.filter(({ id }) => logIds.has(id)).flatMap((log) => {
      const id = findLetterLogId(contents, { logId: log.id });
      return id === undefined ? [] : [[id, log] as const];
    }),
  );
  for await (const scanned of readRecords(backup, sources)) {
    const { logId, offset: letter } = scanned;
    const log = sources.get(logId)!;
    const head = decodeLetterHead(scanned.record);
    const queue = head &&
      sections.queues.get({ logId: log.id, name: head.queue });
    const jobs = queue && histories.get(queue);
    // An earlier topic with the same name may have left its letters, but only in a log
    // that is older than this one. In any other, an early time is from a wrong clock.
    const isInherited = logId < log.id && scanned.timeMs < log.createdMs;
    if (!head || !queue || !jobs || isInherited) continue;
    const { offset, attempts, reason } = head;
    const history = jobs.get(offset) ?? {};
    const { death } = history;
    if (death ? death.letter !== letter : history.letter?.state === "dead") {
      continue;
    }
    jobs.set(offset, history);
    const isDead =
      findUnresolvedOffset(sections, { logId, from: letter }) <= letter;
    const isCorrected = death?.isCorrected;
    const isTrimmed =
      offset < Math.max(log.firstOffset, queue.store.startOffset);
    const record = (isCorrected || (isDead && isTrimmed)) && head.job
      ? encodeRecords([head.job])
      : undefined;
    history.letter = {
      offset,
      attempts,
      reason,
      isCorrected,
      ...isDead ? { state: "dead", letter } : { state: "resolved" },
      record: record && record.length <= STORED_RECORD_BYTES_MAX
        ? record
        : undefined,
    };
  }
}

/** Yields the committed records of the logs whose IDs are the keys of `selected`. */
export async function* readRecords(
  { disk, path, contents }: Backup,
  selected: ReadonlyMap<LogId, unknown>,
) {
  if (selected.size === 0) return;
  const batches = selectCommitted(readBackupRecords(disk, path), {
    ...contents,
    logs: [...contents.logs, ...contents.ledgers],
  });
  for await (const { logId, baseOffset, appends, records } of batches) {
    if (!selected.has(logId)) continue;
    let [offset, position] = [baseOffset as number, 0];
    for (const { count, timeMs, skipCount = 0 } of appends) {
      offset += skipCount;
      for (const end = offset + count; offset < end; offset++) {
        yield {
          logId,
          offset,
          timeMs,
          record: decodeRecord(records, position),
        };
        position = skipRecords(records, position, 1);
      }
    }
  }
}
