/**
 * Extends an operator's trim of a log to the stores of its queues, which hold copies of
 * its records. Retention does not do that, so it deletes no job that waits in a store.
 */
import { countStoredJobs } from "../../core/cluster/queues/store_state.ts";
import type { Plan } from "../../core/cluster/retention/plan.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import type { LogId, Offset } from "../../core/ids.ts";
import { getLogId } from "./logs/live_logs.ts";
import type { LeaderQueue } from "./queues/leader_queue.ts";
import { endStoredJobs, expireDeadJobs } from "./queues/store/store_cleanup.ts";
import { listStoredJobsBelow } from "./queues/store/stored_offsets.ts";
import { deleteOrphanedStores, reclaimIfFull } from "./queues/store_sweeper.ts";
import type { RaftGroup } from "./raft_group.ts";
import type { ServedLog } from "./replica.ts";
import type { Call } from "./types.ts";

/** The records that a trim deletes. */
export interface TrimBound {
  readonly startOffset: Offset;
  /** The time from which `startOffset` follows, if the operator has named one. */
  readonly beforeTimeMs?: number | undefined;
}

/** A trim that has been committed. */
interface CommittedTrim extends TrimBound {
  /** The start of the log before the trim. */
  readonly lowestOffset: number;
}

/** Trims a log, unless it already starts that late, and the stores of its queues. */
export async function trimWithJobs(
  raftGroup: RaftGroup,
  log: ServedLog,
  bound: TrimBound,
): Promise<void> {
  const { lowestOffset } = log;
  if (bound.startOffset > lowestOffset) await log.trim(bound.startOffset);
  await trimStores(raftGroup, getLogId(log), { ...bound, lowestOffset });
}

/**
 * Deletes the stored jobs that a committed trim covers. After a failure, the same trim
 * completes the work.
 */
export async function trimStores(
  { replica, consumers }: RaftGroup,
  logId: LogId,
  bound: CommittedTrim,
): Promise<void> {
  try {
    await deleteOrphanedStores(replica, logId);
    for (const state of replica.queues.listByLog(logId)) {
      const { store } = state;
      // A write that parks the first job may be in flight.
      const isEmpty =
        countStoredJobs(store) + store.endedCount + store.summary.dead === 0;
      if (isEmpty && !consumers.queues.get(state)?.storeWriter.isBusy) continue;
      const { version } = store.summary;
      try {
        await trimStore(consumers.queues.open(state), bound);
      } finally {
        // If the reserve has run out, the space of the deleted jobs refills it.
        if (store.summary.version > version) await reclaimIfFull(replica);
      }
    }
  } catch (cause) {
    if (!isProglogError(cause)) throw cause;
    throw new ProglogError(
      "unavailable",
      `The records are deleted, but not yet the waiting jobs of their queues: ${cause.message}. Repeat the trim`,
      { cause, outcome: "unknown" },
    );
  }
}

/** Reports whether a trim covers a stored job. */
function isTrimmed(
  { startOffset, lowestOffset, beforeTimeMs = Infinity }: CommittedTrim,
  { offset, appendTimeMs }: {
    readonly offset: number;
    readonly appendTimeMs: number;
  },
): boolean {
  // Retention may have deleted the record of a job that is younger than the time.
  return offset < startOffset &&
    (offset >= lowestOffset || appendTimeMs < beforeTimeMs);
}

async function trimStore(
  { state, storeWriter, mover }: LeaderQueue,
  trim: CommittedTrim,
): Promise<void> {
  await mover.waitForLoad();
  await endStoredJobs(storeWriter, {
    selects: (job) => isTrimmed(trim, job),
    outcome: "dropped",
    // A trim that exhausts the reserve of a full disk must have freed some space by then.
    afterStep: () => mover.forget([...state.store.returned.keys()]),
  });
  await expireDeadJobs(storeWriter, {
    selects: ({ offset, copy }) =>
      isTrimmed(trim, {
        offset,
        appendTimeMs: copy?.appendTimeMs ?? -Infinity,
      }),
    scope: "all",
  });
}

/** Counts the open stored jobs that the trims of some logs delete. */
export async function countTrimmedJobs(
  raftGroup: RaftGroup,
  call: Call,
  logs: readonly (TrimBound & { readonly logId: LogId })[],
): Promise<NonNullable<Plan["storedJobs"]>> {
  const { replica } = raftGroup;
  let [count, isBound] = [0, false];
  const countsByLog = new Map<LogId, Map<string, number>>();
  for (const { logId, ...bound } of logs) {
    // No job precedes time 0, which is the bound of a mere erasure.
    if (bound.beforeTimeMs === 0) continue;
    const trim = {
      ...bound,
      lowestOffset: replica.logs.startOffset(logId) ?? 0,
    };
    const counts = new Map<string, number>();
    countsByLog.set(logId, counts);
    for (const queue of replica.queues.listByLog(logId)) {
      const offsets = await listStoredJobsBelow(raftGroup, call, {
        queue,
        toOffset: trim.startOffset,
        selects: (job) => isTrimmed(trim, job),
      }).catch((error) => {
        // A store that cannot be read must not prevent a trim, which may be the remedy.
        if (!isProglogError(error) || call.signal.aborted) throw error;
      });
      const queueCount = offsets?.size ?? countStoredJobs(queue.store);
      counts.set(queue.name, queueCount);
      count += queueCount;
      isBound ||= offsets === undefined;
    }
  }
  return { count, isBound, countsByLog };
}
