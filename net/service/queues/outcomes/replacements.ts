/**
 * Cancels the jobs that new ones have replaced, on the leader. The cancellation follows
 * the write that moves the ID, so a failure can leave both jobs, but never neither.
 *
 * Invariants:
 * 1. A job is canceled only if a committed ID entry names it as replaced. The plan of a
 *    request is no such proof, because the replicas may discard its write as a repetition.
 * 2. Before an entry is overwritten, the job that it names is canceled. A retry or the next
 *    replacement therefore completes a cancellation that was interrupted.
 * 3. The ledger marks a job as replaced only after the queues have canceled it. An ID
 *    entry that names a job without a mark therefore shows an unfinished replacement.
 * 4. A replacement finds nothing to cancel in a dead job. A concurrent retry therefore
 *    looks for replacements again after it has opened the job.
 */
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import { describeLogQueue } from "../../../../core/cluster/logs/log_descriptions.ts";
import {
  ENTRY_KINDS,
  ledgerMissingError,
  type NewEntry,
} from "../../ledger/types.ts";
import type { RaftGroup } from "../../raft_group.ts";
import {
  createReplacedEntry,
  decodeIdEntry,
  findLiveJob,
  isJobReplaced,
  listQueues,
  locateLog,
  parseReplacedKey,
  type RegisteredJob,
} from "./job_entries.ts";

/** The number of a ledger's newest entries that are searched for unfinished replacements. */
const RECENT_ENTRIES_MAX = 10_000;

/** The searches for unfinished replacements, by the term and the owner of the ledger. */
const recoveries = new WeakMap<AbortSignal, Map<LogId, Promise<void>>>();

/**
 * Completes the replacements in the topic of a log that an election or a backup has
 * interrupted. It searches once per term. A failure is logged, and the next call tries again.
 */
export async function finishReplacements(
  raftGroup: RaftGroup,
  logId: LogId,
): Promise<void> {
  const { replica, ledgers, leaderTerm } = raftGroup;
  const { ownerId } = locateLog(replica, logId);
  if (!ledgers.has(ownerId)) return;
  const term = leaderTerm.confirmed ?? await leaderTerm.confirm();
  const searches = recoveries.get(term) ?? new Map<LogId, Promise<void>>();
  recoveries.set(term, searches);
  const search = searches.get(ownerId) ??
    cancelUnmarkedJobs(raftGroup, ownerId, term).catch((error) => {
      searches.delete(ownerId);
      if (!isProglogError(error) || term.aborted) throw error;
      raftGroup.warn?.("cannot complete the replacement of jobs", {
        reason: error.message,
      });
    });
  searches.set(ownerId, search);
  await search;
}

/** Cancels the jobs that the newest ID entries of a ledger name, unless they have a mark. */
async function cancelUnmarkedJobs(
  raftGroup: RaftGroup,
  ownerId: LogId,
  term: AbortSignal,
): Promise<void> {
  const { replica, ledgers } = raftGroup;
  const marked = new Set<string>();
  const successors: RegisteredJob[] = [];
  // A mark is newer than its ID entry, so the scan finds it first.
  for await (
    const entry of ledgers.scanRecent(ownerId, RECENT_ENTRIES_MAX, term)
  ) {
    const mark = parseReplacedKey(entry.key);
    if (mark !== undefined) marked.add(`${mark.partition} ${mark.offset}`);
    if (!entry.key.startsWith(ENTRY_KINDS.jobId)) continue;
    const job = decodeIdEntry(replica, entry);
    const replaced = job?.origin?.replaces;
    if (job === undefined || replaced === undefined) continue;
    if (marked.has(`${replaced.partition} ${replaced.offset}`)) continue;
    // The sweeper reorders entries, and deletes the expired mark of a job without a record.
    const logId = replica.topics.findByLog(ownerId)?.topic
      .logIds[replaced.partition];
    if (logId === undefined || !job.isRecent) continue;
    if (await isJobReplaced(raftGroup, { ...replaced, logId }, term)) continue;
    successors.push(job);
  }
  await cancelReplacedJobs(raftGroup, successors, term);
}

/**
 * Cancels the jobs that `successors` have replaced, in each queue. A running job is canceled
 * later, unless its attempt succeeds. Throws `unavailable`.
 */
export async function cancelReplacedJobs(
  raftGroup: RaftGroup,
  successors: readonly RegisteredJob[],
  term: AbortSignal,
): Promise<void> {
  const offsetsByLog = new Map<LogId, Set<number>>();
  for (const { logId: successorLogId, origin } of successors) {
    if (origin?.replaces === undefined) continue;
    const { partition, offset } = origin.replaces;
    const found = raftGroup.replica.topics.findByLog(successorLogId);
    const logId = found?.topic.logIds[partition];
    if (logId === undefined) continue;
    offsetsByLog.set(logId, (offsetsByLog.get(logId) ?? new Set()).add(offset));
  }
  await Promise.all([...offsetsByLog].map(async ([logId, offsets]) => {
    const cancel = (state: QueueState): Promise<void> =>
      cancelInQueue(raftGroup, { state, offsets }, term);
    const queues = listQueues(raftGroup.replica, logId);
    await Promise.all(queues.map(cancel));
    await markReplaced(raftGroup, { logId, offsets }, term);
    // A queue that was created meanwhile may have missed the marks.
    const newQueues = listQueues(raftGroup.replica, logId)
      .filter((state) => !queues.includes(state));
    await Promise.all(newQueues.map(cancel));
  }));
}

/** Completes the replacements of jobs that were dead until a retry has just opened them. */
export async function cancelReopenedJobs(
  raftGroup: RaftGroup,
  { logId, jobs }: {
    readonly logId: LogId;
    readonly jobs: readonly Pick<RegisteredJob, "id" | "offset">[];
  },
): Promise<void> {
  const { replica, leaderTerm, timeSlicer } = raftGroup;
  const term = leaderTerm.confirmed ?? await leaderTerm.confirm();
  const { ownerId, partition } = locateLog(replica, logId);
  const successors: RegisteredJob[] = [];
  for (const { id, offset } of jobs) {
    await timeSlicer.yieldIfDue();
    const holder = await findLiveJob(raftGroup, { ownerId, id }, term);
    const replaced = holder?.origin?.replaces;
    if (replaced?.partition === partition && replaced.offset === offset) {
      successors.push(holder!);
    }
  }
  await cancelReplacedJobs(raftGroup, successors, term);
}

/** Stores the entries from which a later queue learns that some jobs were replaced. */
async function markReplaced(
  { replica, ledgers }: RaftGroup,
  { logId, offsets }: {
    readonly logId: LogId;
    readonly offsets: ReadonlySet<number>;
  },
  term: AbortSignal,
): Promise<void> {
  const entries: NewEntry[] = [];
  for (const offset of offsets) {
    const entry = createReplacedEntry(replica, { logId, offset });
    if (await ledgers.get(entry, term) === undefined) entries.push(entry);
  }
  if (entries.length === 0) return;
  // All entries of such a key are equal, so the write needs no lock.
  const { kind } = await ledgers.write({}, entries);
  if (kind !== "applied") throw ledgerMissingError();
}

async function cancelInQueue(
  { consumers, replica }: RaftGroup,
  { state, offsets }: {
    readonly state: QueueState;
    readonly offsets: ReadonlySet<number>;
  },
  term: AbortSignal,
): Promise<void> {
  try {
    term.throwIfAborted();
    await consumers.queues.open(state).superseded.replace(offsets);
  } catch (cause) {
    if (!isProglogError(cause)) throw cause;
    throw new ProglogError(
      "unavailable",
      `Cannot cancel a replaced job in ${
        describeLogQueue(replica, state)
      } now: ${cause.message}`,
      { cause },
    );
  }
}
