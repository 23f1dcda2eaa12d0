/**
 * Cancels the jobs that new ones have replaced, on the leader. The cancellation follows
 * the write that moves the ID, so a failure can leave both jobs, but never neither.
 *
 * Invariants:
 * 1. A job is canceled only if a committed ID entry names it as replaced. The plan of a
 *    request is no such proof, because the replicas may discard its write as a repetition.
 * 2. Before an entry is overwritten, the job that it names is canceled. A retry or the next
 *    replacement therefore completes a cancellation that was interrupted.
 */
import { isInternalCursor } from "../../../core/cluster/queues/dead_letter_log.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { quoteName } from "../../../core/names.ts";
import type { TransactRequest } from "../../rpc/types.ts";
import { authorizeCursor } from "../cursors/cursor_access.ts";
import { ledgerMissingError, type NewEntry } from "../ledger/types.ts";
import {
  createReplacedEntry,
  type RegisteredJob,
} from "../queues/outcomes/job_entries.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call } from "../types.ts";
import { findKnownJob } from "./job_selection.ts";

/**
 * Throws `permission_denied` unless the caller may cancel jobs in the queues of each topic
 * for which a job has `replace`, whether or not its ID is known. Throws `conflict` if a job
 * in `replaced` waits in a log without a queue, because nothing could cancel it now.
 */
export function authorizeReplacements(
  raftGroup: RaftGroup,
  { peer }: Call,
  { request, replaced }: {
    readonly request: TransactRequest;
    readonly replaced: readonly RegisteredJob[];
  },
): void {
  const { replica } = raftGroup;
  const logIds = new Set(replaced.map(({ logId }) => logId));
  for (const { topic, newJobs = [] } of request.appends) {
    if (!newJobs.some(({ replace }) => replace)) continue;
    const logId = replica.logs.findId(topic);
    if (logId !== undefined) logIds.add(logId);
  }
  for (const logId of logIds) {
    for (const cursor of listQueues(raftGroup, logId)) {
      authorizeCursor(raftGroup, peer, { cursor, access: "manage" });
    }
  }
  for (const job of replaced) {
    const hasQueue = listQueues(raftGroup, job.logId).length > 0;
    const isDeleted =
      job.offset < (replica.logs.startOffset(job.logId) ?? Infinity);
    if (hasQueue || isDeleted) continue;
    throw new ProglogError(
      "conflict",
      `Cannot replace job ${quoteName(job.id)}: log "${
        replica.logs.name(job.logId)
      }" has no queue that could cancel it. Create one with \`proglog queues set\``,
    );
  }
}

/** Returns the jobs that now have the IDs which an applied request has replaced. */
export async function findSuccessors(
  raftGroup: RaftGroup,
  { appends }: TransactRequest,
  term: AbortSignal,
): Promise<RegisteredJob[]> {
  const successors: RegisteredJob[] = [];
  for (const { topic, newJobs = [] } of appends) {
    for (const { id, replace } of newJobs) {
      if (!replace) continue;
      await raftGroup.timeSlicer.yieldIfDue();
      const job = await findKnownJob(raftGroup, { topic, id }, term);
      if (job !== undefined) successors.push(job);
    }
  }
  return successors;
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
    const queues = listQueues(raftGroup, logId);
    await Promise.all([
      ...queues.map(cancel),
      markReplaced(raftGroup, { logId, offsets }, term),
    ]);
    // A queue that was created meanwhile may have missed the marks.
    const newQueues = listQueues(raftGroup, logId)
      .filter((state) => !queues.includes(state));
    await Promise.all(newQueues.map(cancel));
  }));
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
    if (offset < (replica.logs.startOffset(logId) ?? Infinity)) continue;
    const entry = createReplacedEntry(replica, { logId, offset });
    if (await ledgers.get(entry, term) === undefined) entries.push(entry);
  }
  if (entries.length === 0) return;
  // All entries of such a key are equal, so the write needs no lock.
  const { kind } = await ledgers.write({}, entries);
  if (kind !== "applied") throw ledgerMissingError();
}

async function cancelInQueue(
  { consumers }: RaftGroup,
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
      `Cannot cancel a replaced job in queue "${state.name}" now: ${cause.message}`,
      { cause },
    );
  }
}

function listQueues({ replica }: RaftGroup, logId: LogId): QueueState[] {
  const queues = replica.queues.listByLog(logId);
  return queues.filter((queue) => !isInternalCursor(queue));
}
