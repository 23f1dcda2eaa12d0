/** Decides which expired ledger entries of jobs are still needed. */
import { findDeadLetterLog } from "../../../../core/cluster/queues/dead_letter_log.ts";
import { ENTRY_KINDS, type LedgerEntry } from "../../ledger/types.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { DeadLetterLog } from "../dead_letters/dead_letter_log.ts";
import {
  decodeDeath,
  decodeOutcome,
  isJobOpen,
  resolveIdEntry,
} from "../outcomes/job_entries.ts";

/** The key of an outcome or a death: its mark, partition, offset, epoch and queue. */
const ENDING_KEY = /^o(\+?)(\d+) (\d+) (\d+) (.*)$/;

/**
 * Reports whether an expired entry must stay: the ID of a job that is still known, or an
 * ending other than a success of a job that can still be found, and would seem done.
 */
export async function isEntryInUse(
  raftGroup: RaftGroup,
  entry: LedgerEntry,
  signal: AbortSignal,
): Promise<boolean> {
  if (entry.key.startsWith(ENTRY_KINDS.jobId)) {
    return await resolveIdEntry(raftGroup, entry, signal) !== undefined;
  }
  const [, mark, partition, offsetText, epoch, name] =
    ENDING_KEY.exec(entry.key) ?? [];
  if (name === undefined) return false;
  const { replica } = raftGroup;
  const logId = replica.topics.findByLog(entry.ownerId)?.topic
    .logIds[Number(partition)];
  const log = logId === undefined ? undefined : replica.logs.get(logId);
  if (log === undefined) return false;
  if (replica.queues.get({ logId: log.id, name })?.epoch !== Number(epoch)) {
    return false;
  }
  const offset = Number(offsetText);
  const hasRecord = offset >= log.startOffset;
  if (mark === "") {
    return hasRecord && decodeOutcome(entry).result === undefined;
  }
  const { isRetried, letter } = decodeDeath(entry);
  if (isRetried) {
    return await isJobOpen(replica, { logId: log.id, offset }, signal);
  }
  const letters = findDeadLetterLog(replica.logs, log.name);
  if (hasRecord || letter === undefined || letters === undefined) {
    return hasRecord;
  }
  return !new DeadLetterLog(raftGroup, letters, { signal }).isResolved(letter);
}
