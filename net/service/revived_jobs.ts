/**
 * Plans what the reset of a queue does to its canceled jobs. A reset forgets how jobs have
 * ended, so those from its new start on run again, and its plan must say so.
 */
import type { QueueState } from "../../core/cluster/queues/queues.ts";
import { describeLog } from "../../core/cluster/logs/log_descriptions.ts";
import {
  decodeDeath,
  decodeOutcome,
  locateLog,
  parseEntryKey,
  parseReplacedKey,
} from "./queues/outcomes/job_entries.ts";
import { listSupersededJobs } from "./queues/outcomes/superseded_jobs.ts";
import type { RaftGroup } from "./raft_group.ts";
import type { Call } from "./types.ts";

/** Maximum number of ledger entries that the plans for all partitions of a topic read. */
const SCANNED_ENTRIES_MAX = 500_000;

/** The reset of a queue. */
interface QueueReset {
  readonly queue: QueueState;
  readonly toOffset: number;
}

/** The jobs that a reset runs again against an earlier decision about them. */
interface RevivedJobs {
  readonly canceledCount: number;
  /** The number of jobs that lose the data with which they were retried. */
  readonly correctedCount: number;
}

/** Returns the remarks of a plan about the canceled and corrected jobs that a reset revives. */
export async function describeRevivedJobs(
  raftGroup: RaftGroup,
  call: Call,
  reset: QueueReset,
): Promise<string[]> {
  const log = describeLog(raftGroup.replica, reset.queue.logId);
  const revived = await countRevivedJobs(raftGroup, call, reset);
  if (revived === "unknown") {
    return [
      `this runs any canceled or replaced jobs of ${log} from offset ${reset.toOffset} on again; the topic has too many jobs to count them`,
    ];
  }
  const { canceledCount, correctedCount } = revived;
  // The jobs that a reset has skipped have no entries, so they are not counted.
  const skipped = reset.toOffset < reset.queue.store.startOffset
    ? ", and any that an earlier reset has canceled"
    : "";
  const noun = (count: number): string => count === 1 ? "job" : "jobs";
  return [
    canceledCount > 0 &&
    `this runs ${canceledCount} canceled or replaced ${
      noun(canceledCount)
    } of ${log} again${skipped}`,
    correctedCount > 0 &&
    `this runs ${correctedCount} corrected ${
      noun(correctedCount)
    } of ${log} again with the original data`,
  ].filter((remark) => remark !== false);
}

async function countRevivedJobs(
  { replica, ledgers }: RaftGroup,
  { signal }: Call,
  { queue, toOffset }: QueueReset,
): Promise<RevivedJobs | "unknown"> {
  const superseded = listSupersededJobs(queue)
    .filter((offset) => offset >= toOffset);
  const { ownerId, partition } = locateLog(replica, queue.logId);
  const ledgerId = ledgers.findId(ownerId);
  if (ledgerId === undefined || toOffset >= queue.finished.end) {
    return { canceledCount: superseded.length, correctedCount: 0 };
  }
  const from = replica.logs.startOffset(ledgerId)!;
  const end = replica.atomicWrites.getEndOffset(ledgerId)!;
  const partitionCount = replica.topics.findByLog(ownerId)!.topic.logIds.length;
  if ((end - from) * partitionCount > SCANNED_ENTRIES_MAX) return "unknown";
  const outcomes = new Map<number, { epoch: number; isCanceled: boolean }>();
  const replacedOffsets = new Set<number>();
  const corrected = new Set<number>();
  for await (const entry of ledgers.scan(ownerId, { from, end }, signal)) {
    // A job that was replaced after its death has no outcome.
    const replaced = parseReplacedKey(entry.key);
    if (replaced?.partition === partition) replacedOffsets.add(replaced.offset);
    const key = parseEntryKey(entry.key);
    if (key?.partition !== partition) continue;
    const { name, offset, epoch } = key;
    if (name !== queue.name || offset < toOffset) continue;
    // An entry from before an earlier reset holds only if that reset skipped the job.
    if (epoch !== queue.epoch && offset >= queue.store.startOffset) continue;
    if (key.kind === "death" && decodeDeath(entry).isCorrected) {
      corrected.add(offset);
    }
    if (key.kind !== "outcome") continue;
    if (epoch < (outcomes.get(offset)?.epoch ?? 0)) continue;
    const isCanceled = decodeOutcome(entry).result === undefined;
    outcomes.set(offset, { epoch, isCanceled });
  }
  const revived = new Set(superseded);
  for (const [offset, { isCanceled }] of outcomes) {
    if (isCanceled) revived.add(offset);
  }
  for (const offset of replacedOffsets) {
    const hasEnded = offset >= toOffset && queue.finished.has(offset);
    if (hasEnded && !outcomes.has(offset)) revived.add(offset);
  }
  return { canceledCount: revived.size, correctedCount: corrected.size };
}
