/**
 * Opens dead jobs again in their own queue. A job goes into the queue's store with its
 * offset and no failed attempt, so its ID stays valid and no other reader sees it.
 */
import { equalBytes } from "../../../../core/bytes/bytes.ts";
import { toOrderKey } from "../../../../core/cluster/queues/order_key.ts";
import { isJobActive } from "../../../../core/cluster/queues/queues.ts";
import type { NewRecord } from "../../../../core/log/record/record.ts";
import { decodeRecord } from "../../../../core/log/record/record_walk.ts";
import { readWhenWarm } from "../../cold_reads.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { readRecord } from "../../record_scan.ts";
import { isSameJob } from "../../revived_letters.ts";
import type { LeaderQueue } from "../leader_queue.ts";
import {
  createDeathEntry,
  isLetterOf,
  locateLog,
  readDeath,
  readEntry,
  type StoredDeath,
} from "../outcomes/job_entries.ts";
import { readEarlierDeath } from "../outcomes/reset_history.ts";
import { STORED_RECORD_BYTES_MAX } from "../store/store_format.ts";
import type { StoreWrite } from "../store/store_write.ts";
import {
  type DeadLetterLog,
  predatesLog,
  type StoredDeadLetter,
} from "./dead_letter_log.ts";

/** A death entry, or what a letter without one says. */
type Death = Pick<StoredDeath, "attempts" | "reason"> & Partial<StoredDeath>;

/** A dead letter whose job is to run again. */
export interface RetriedLetter {
  readonly letter: StoredDeadLetter;
  /** The job as the letter holds it. */
  readonly job: NewRecord;
  /** The encoded record with which it runs. */
  readonly record: Uint8Array;
}

/**
 * Opens the jobs of dead letters again, and returns the letters whose jobs are now open.
 * With `deadLetterLog`, the same write resolves each letter.
 */
export async function retryLetters(
  raftGroup: RaftGroup,
  { storeWriter, mover, state }: LeaderQueue,
  { letters, deadLetterLog }: {
    readonly letters: readonly RetriedLetter[];
    readonly deadLetterLog: DeadLetterLog | undefined;
  },
): Promise<RetriedLetter[]> {
  await raftGroup.ledgers.create(
    locateLog(raftGroup.replica, state.logId).ownerId,
  );
  await deadLetterLog?.prepareResolve();
  await mover.forget(letters.map(({ letter }) => letter.offset));
  const retried = new Map<number, RetriedLetter>();
  // The jobs become due in this order, which is the order of their keys.
  const pending = letters
    .filter(fitsIntoStore)
    .sort((a, b) => a.letter.offset - b.letter.offset);
  for (let index = 0; index < pending.length;) {
    await storeWriter.run(async ({ write, timeSlicer }) => {
      for (
        ;
        pending[index] && write.fits(pending[index]!.record.length);
        index++
      ) {
        const candidate = pending[index]!;
        const { letter } = candidate;
        await timeSlicer.take("job_move", 0);
        const death = await findDeath(raftGroup, write, candidate);
        if (death === undefined || retried.has(letter.offset)) continue;
        if (death !== "reopened") {
          reopenJob(raftGroup, write, {
            ...candidate,
            offset: letter.offset,
            death,
          });
        }
        if (deadLetterLog) {
          write.completed.push(deadLetterLog.toCompletion(letter));
        }
        retried.set(letter.offset, candidate);
      }
    });
  }
  return [...retried.values()];
}

/** Reports whether a job is small enough to run again from the store of its queue. */
export function fitsIntoStore({ record }: RetriedLetter): boolean {
  return record.length <= STORED_RECORD_BYTES_MAX;
}

/** Adds a dead job to a write, which makes it open and due now, even if it had a delay. */
export function reopenJob(
  { replica, clock }: RaftGroup,
  write: StoreWrite,
  { offset, job, record, death }:
    & Omit<RetriedLetter, "letter">
    & {
      readonly offset: number;
      readonly death: Death;
    },
): void {
  const { queue } = write.store;
  const nowMs = Math.floor(clock.wallMs());
  write.add({
    offset,
    state: "delayed",
    attempts: 0,
    reason: "",
    dueMs: nowMs,
    key: job.key && toOrderKey(job.key),
    appendTimeMs: nowMs,
    record,
  });
  const isCorrected = death.isCorrected ||
    !equalBytes(decodeRecord(record, 0).value, job.value);
  const retried = { letterLogId: 0, ...death, isRetried: true, isCorrected };
  write.ledgerEntries.push(
    createDeathEntry(replica, { queue, offset }, retried),
  );
}

/**
 * Returns the death that a letter records, unless the queue has no such dead job. The
 * result is "reopened" if the job is open after a retry, as when a request is repeated.
 */
async function findDeath(
  raftGroup: RaftGroup,
  { store, signal }: StoreWrite,
  { letter, job }: RetriedLetter,
): Promise<Death | "reopened" | undefined> {
  const { queue } = store;
  const { offset } = letter;
  if (!queue.finished.has(offset)) return undefined;
  if (predatesLog(raftGroup.replica, letter, queue.logId)) return undefined;
  const death = await readDeath(raftGroup, { queue, offset }, signal);
  if (death?.isRetried) {
    const isOpen = await store.findWaiting(offset, signal) ||
      isJobActive(queue, offset);
    return isOpen ? "reopened" : undefined;
  }
  if (queue.store.returned.has(offset)) return undefined;
  if (death && isLetterOf(raftGroup.replica, death, letter)) return death;
  const scanned = await readWhenWarm(
    { signal },
    () => readRecord(store, offset),
  );
  if (death !== undefined) {
    // The dead-letter log may be a copy of unknown origin, or that of a deleted topic.
    const isCopy = scanned && isSameJob(job, scanned.record, death);
    return death.letter === letter.letterOffset && isCopy ? death : undefined;
  }
  // The letter predates the index, or anybody may have copied or written it.
  if (await store.findWaiting(offset, signal)) return undefined;
  if (await readEntry(raftGroup, { queue, offset, kind: "outcome" }, signal)) {
    return undefined;
  }
  const earlier = await readEarlierDeath(raftGroup, {
    queue,
    offset,
    letter: letter.letterOffset,
  }, signal);
  if (earlier !== undefined) return earlier.death;
  const hasSameValue = scanned === undefined
    ? offset < (raftGroup.replica.logs.startOffset(queue.logId) ?? 0)
    : equalBytes(scanned.record.value, job.value);
  return hasSameValue ? letter : undefined;
}
