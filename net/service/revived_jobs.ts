/**
 * Plans what the reset of a queue does to its canceled jobs. A reset forgets how jobs have
 * ended, so those from its new start on run again, and its plan must say so.
 */
import type { QueueState } from "../../core/cluster/queues/queues.ts";
import {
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

/** Returns the remark of a plan about the canceled jobs that a reset revives, if any. */
export async function describeRevivedJobs(
  raftGroup: RaftGroup,
  call: Call,
  reset: QueueReset,
): Promise<string[]> {
  const log = `log "${raftGroup.replica.logs.name(reset.queue.logId)}"`;
  const count = await countRevivedJobs(raftGroup, call, reset);
  if (count === 0) return [];
  if (count === "unknown") {
    return [
      `this runs any canceled or replaced jobs of ${log} from offset ${reset.toOffset} on again; the topic has too many jobs to count them`,
    ];
  }
  const jobs = count === 1 ? "job" : "jobs";
  return [`this runs ${count} canceled or replaced ${jobs} of ${log} again`];
}

async function countRevivedJobs(
  { replica, ledgers }: RaftGroup,
  { signal }: Call,
  { queue, toOffset }: QueueReset,
): Promise<number | "unknown"> {
  const superseded = listSupersededJobs(queue)
    .filter((offset) => offset >= toOffset);
  const { ownerId, partition } = locateLog(replica, queue.logId);
  const ledgerId = ledgers.findId(ownerId);
  if (ledgerId === undefined || toOffset >= queue.finished.end) {
    return superseded.length;
  }
  const from = replica.logs.startOffset(ledgerId)!;
  const end = replica.atomicWrites.getEndOffset(ledgerId)!;
  const partitionCount = replica.topics.findByLog(ownerId)!.topic.logIds.length;
  if ((end - from) * partitionCount > SCANNED_ENTRIES_MAX) return "unknown";
  const outcomes = new Map<number, { epoch: number; isCanceled: boolean }>();
  const replacedOffsets = new Set<number>();
  for await (const entry of ledgers.scan(ownerId, { from, end }, signal)) {
    // A job that was replaced after its death has no outcome.
    const replaced = parseReplacedKey(entry.key);
    if (replaced?.partition === partition) replacedOffsets.add(replaced.offset);
    const key = parseEntryKey(entry.key);
    if (key?.kind !== "outcome" || key.partition !== partition) continue;
    const { name, offset, epoch } = key;
    if (name !== queue.name || offset < toOffset) continue;
    // An outcome from before an earlier reset holds only if that reset skipped the job.
    if (epoch !== queue.epoch && offset >= queue.store.startOffset) continue;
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
  return revived.size;
}
