/**
 * Resolves the dead letters of the jobs that a queue runs again, because it was reset or
 * was deleted and created again. Such a job would otherwise be both open and dead, and a
 * retry of its letter would run it twice.
 */
import { isBeingRestored } from "../../core/cluster/logs/retention_pause.ts";
import { equalBytes } from "../../core/bytes/bytes.ts";
import type { CursorRef } from "../../core/cluster/cursors/cursor_commands.ts";
import { findDeadLetterLog } from "../../core/cluster/queues/dead_letter_log.ts";
import { isProglogError } from "../../core/errors.ts";
import type { NewRecord } from "../../core/log/record/record.ts";
import { readWhenWarm } from "./cold_reads.ts";
import type { RaftGroup } from "./raft_group.ts";
import { readRecord } from "./record_scan.ts";
import { readIdHeader } from "./queues/outcomes/job_entries.ts";
import {
  DeadLetterLog,
  predatesLog,
  type StoredDeadLetter,
} from "./queues/dead_letters/dead_letter_log.ts";

/** Maximum number of letters that one command resolves. */
const BATCH_LETTERS_MAX = 1_000;

/** A queue that begins at an offset. */
interface QueueStart extends CursorRef {
  readonly offset: number;
}

/** Runs `begin`, which creates or resets a queue, and resolves the letters that it revives. */
export async function beginQueue<T>(
  raftGroup: RaftGroup,
  start: QueueStart,
  begin: () => Promise<T>,
): Promise<T> {
  const { logs, atomicWrites, queues } = raftGroup.replica;
  const letters = findDeadLetterLog(logs, logs.name(start.logId) ?? "");
  // Later letters may be those of the new queue.
  const end = letters && atomicWrites.getEndOffset(letters.id);
  const result = await begin();
  if (letters === undefined || !end || !queues.get(start)) return result;
  // The restore has yet to import the progress of the queue, whose dead jobs stay dead.
  if (isBeingRestored(letters)) return result;
  try {
    // The queue exists now, so the work continues if the caller cancels its request.
    const { signal } = new AbortController();
    const deadLetterLog = new DeadLetterLog(raftGroup, letters, { signal });
    await resolveLetters(raftGroup, deadLetterLog, { start, end, signal });
  } catch (error) {
    // An unreadable letter must not stop the queue. The remaining ones stay unresolved.
    if (!isProglogError(error)) throw error;
    raftGroup.warn?.("cannot resolve the dead jobs that run again", {
      log: logs.name(start.logId) ?? "",
      queue: start.name,
      reason: error.message,
    });
  }
  return result;
}

/**
 * Reports whether the job in a letter is a given record. The offset does not prove that,
 * because a letter outlives its topic and can be copied. A retry may have replaced the value,
 * which `death` tells for a job without an ID.
 */
export function isSameJob(
  job: NewRecord,
  record: NewRecord,
  death?: { readonly isCorrected: boolean },
): boolean {
  const id = readIdHeader(job);
  if (id !== readIdHeader(record)) return false;
  return id !== undefined || death?.isCorrected === true ||
    equalBytes(job.value, record.value);
}

async function resolveLetters(
  raftGroup: RaftGroup,
  deadLetterLog: DeadLetterLog,
  { start, end, signal }: {
    readonly start: QueueStart;
    readonly end: number;
    readonly signal: AbortSignal;
  },
): Promise<void> {
  await deadLetterLog.waitForPublication();
  const log = raftGroup.log(raftGroup.replica.logs.name(start.logId) ?? "");
  if (log === undefined) return;
  const revived: StoredDeadLetter[] = [];
  const scanEnd = Math.min(end, deadLetterLog.log.stableOffset);
  for await (const { letter } of deadLetterLog.scanUnresolved(0, scanEnd)) {
    if (letter?.queue !== start.name) continue;
    if (predatesLog(raftGroup.replica, letter, start.logId)) continue;
    const { offset } = letter;
    if (offset < start.offset || offset >= log.stableOffset) continue;
    const scanned = await readWhenWarm(
      { signal },
      () => readRecord(log, offset),
    );
    const job = scanned && await deadLetterLog.readJob(letter);
    if (!scanned || !job || !isSameJob(job, scanned.record)) continue;
    revived.push({ ...letter, job: undefined });
    if (revived.length === BATCH_LETTERS_MAX) {
      await deadLetterLog.resolve(revived.splice(0));
    }
  }
  await deadLetterLog.resolve(revived);
}
