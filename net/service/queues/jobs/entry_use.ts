/** Decides which expired ledger entries of jobs are still needed. */
import { ENTRY_KINDS, type LedgerEntry } from "../../ledger/types.ts";
import type { RaftGroup } from "../../raft_group.ts";
import {
  decodeDeath,
  decodeFailure,
  decodeOutcome,
  isJobOpen,
  listQueues,
  mayBeDead,
  parseEntryKey,
  parseReplacedKey,
  readDeath,
  readEntry,
  resolveIdEntry,
} from "../outcomes/job_entries.ts";
import { findEndingEpoch, parseHistoryKey } from "../outcomes/reset_history.ts";

/**
 * Reports whether an expired entry must stay: the ID of a job that is still known, or an
 * ending other than a success of a job that can still be found, and would seem done.
 * The death of a retried job stays while the job is open, while its record has data that
 * the retry replaced, or while other entries count only the attempts since the retry.
 * The mark of a replaced job stays while the job could run again, and the history of a
 * queue's resets while it describes a record.
 */
export async function isEntryInUse(
  raftGroup: RaftGroup,
  entry: LedgerEntry,
  signal: AbortSignal,
): Promise<boolean> {
  if (entry.key.startsWith(ENTRY_KINDS.jobId)) {
    return await resolveIdEntry(raftGroup, entry, signal) !== undefined;
  }
  const replaced = parseReplacedKey(entry.key);
  if (replaced !== undefined) {
    return await mayRunAgain(
      raftGroup,
      { ...replaced, ownerId: entry.ownerId },
      signal,
    );
  }
  const jobKey = parseEntryKey(entry.key);
  const key = jobKey ?? parseHistoryKey(entry.key);
  if (key === undefined) return false;
  const { partition, name } = key;
  const { replica } = raftGroup;
  const logId = replica.topics.findByLog(entry.ownerId)?.topic
    .logIds[partition];
  const log = logId === undefined ? undefined : replica.logs.get(logId);
  if (log === undefined) return false;
  const queue = replica.queues.get({ logId: log.id, name });
  if (queue === undefined) return false;
  if (jobKey === undefined) return queue.store.startOffset > log.startOffset;
  const { kind, offset, epoch } = jobKey;
  const hasRecord = offset >= log.startOffset;
  const isCurrent = queue.epoch === epoch;
  // A job that a reset has skipped keeps its ending, until another reset revives it.
  const holds = isCurrent || offset < queue.store.startOffset;
  const ended = { queue: { ...queue, epoch }, offset };
  if (kind === "outcome") {
    return holds && hasRecord && decodeOutcome(entry).result === undefined;
  }
  const job = { queue, offset, epoch };
  if (kind === "failure") {
    // It stands in for the death entry of a dead job that has none.
    return decodeFailure(entry).isDead &&
      await readDeath(raftGroup, ended, signal) === undefined &&
      await mayBeDead(raftGroup, job, signal);
  }
  const { isRetried, isCorrected } = decodeDeath(entry);
  if (!isRetried) {
    return (isCurrent && hasRecord) || await mayBeDead(raftGroup, job, signal);
  }
  // Without it, the job's record would pass for the data with which the job ran.
  if (isCorrected && hasRecord && holds) return true;
  if (
    isCurrent && await isJobOpen(replica, { logId: log.id, offset }, signal)
  ) {
    return true;
  }
  // These entries count only the attempts since the retry.
  for (const kind of ["outcome", "failure"] as const) {
    if (await readEntry(raftGroup, { ...ended, kind }, signal)) return true;
  }
  return false;
}

/** Reports whether a new queue could read the record of a job, or an operator could retry it. */
async function mayRunAgain(
  raftGroup: RaftGroup,
  { ownerId, partition, offset }: Pick<LedgerEntry, "ownerId"> & {
    readonly partition: number;
    readonly offset: number;
  },
  signal: AbortSignal,
): Promise<boolean> {
  const { replica } = raftGroup;
  const logId = replica.topics.findByLog(ownerId)?.topic.logIds[partition];
  if (logId === undefined) return false;
  if (offset >= (replica.logs.startOffset(logId) ?? Infinity)) return true;
  for (const queue of listQueues(replica, logId)) {
    const ending = await findEndingEpoch(raftGroup, { queue, offset }, signal);
    // A dead letter outlives the reset of its queue.
    for (
      const epoch of [
        queue.epoch,
        ...typeof ending === "number" ? [ending] : [],
      ]
    ) {
      if (await mayBeDead(raftGroup, { queue, offset, epoch }, signal)) {
        return true;
      }
    }
  }
  return false;
}
