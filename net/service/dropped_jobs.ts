/** Plans and records which jobs the reset of a queue drops. It discards the queue's store. */
import { isInternalCursor } from "../../core/cluster/queues/dead_letter_log.ts";
import type { QueueState } from "../../core/cluster/queues/queues.ts";
import { countStoredJobs } from "../../core/cluster/queues/store_state.ts";
import { ProglogError } from "../../core/errors.ts";
import { describeLogQueue } from "../../core/cluster/logs/log_descriptions.ts";
import { recordReset } from "./queues/outcomes/reset_history.ts";
import { listStoredJobsBelow } from "./queues/store/stored_offsets.ts";
import type { RaftGroup } from "./raft_group.ts";
import type { Call } from "./types.ts";

/** A queue, and the offset at which a reset starts it again. */
interface QueueMove {
  readonly queue: QueueState;
  readonly toOffset: number;
}

/** The number of open jobs in a store that a reset drops. */
export interface DroppedJobs {
  readonly count: number;
  /** Whether `count` is only an upper bound. */
  readonly isBound: boolean;
}

/**
 * Counts the stored jobs before the new start of a queue. Later ones run again from its
 * log. Throws `conflict` if `isReplay` is set and there are any: the operator wants all
 * jobs to run, and the log no longer has their records.
 */
export async function planDroppedJobs(
  raftGroup: RaftGroup,
  call: Call,
  { queue, toOffset, isReplay }: QueueMove & { readonly isReplay: boolean },
): Promise<DroppedJobs> {
  const dropped = await countJobsBelow(raftGroup, call, { queue, toOffset });
  if (!isReplay || dropped.count === 0) return dropped;
  throw new ProglogError(
    "conflict",
    `Cannot reset ${
      describeLogQueue(raftGroup.replica, queue)
    } to offset ${toOffset}: it would drop ${
      dropped.isBound ? "up to " : ""
    }${dropped.count} of its waiting jobs, whose records have left the topic. Let them run or discard them first, or delete the queue`,
    { details: { cursor: queue.name }, outcome: "not_done" },
  );
}

/** Records which jobs of a queue have ended before a reset. */
export async function keepHistory(
  raftGroup: RaftGroup,
  call: Call,
  move: QueueMove,
): Promise<void> {
  if (isInternalCursor(move.queue)) return;
  const listStoredJobs = () => listStoredJobsBelow(raftGroup, call, move);
  await recordReset(raftGroup, { ...move, listStoredJobs }, call.signal);
}

async function countJobsBelow(
  raftGroup: RaftGroup,
  call: Call,
  move: QueueMove,
): Promise<DroppedJobs> {
  const { queue, toOffset } = move;
  const total = countStoredJobs(queue.store);
  if (toOffset >= queue.finished.end) return { count: total, isBound: false };
  const offsets = await listStoredJobsBelow(raftGroup, call, move);
  return offsets === undefined
    ? { count: Math.min(total, toOffset), isBound: true }
    : { count: offsets.size, isBound: false };
}
