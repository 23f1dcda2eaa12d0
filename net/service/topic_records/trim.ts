/** Deletes the oldest records of every partition of a topic, on the leader. */
import { planTopicTrim } from "../../../core/cluster/retention/plan_records.ts";
import type { Offset } from "../../../core/ids.ts";
import { forEachConcurrently } from "../../../core/timing/concurrency.ts";
import type {
  TrimTopicRequest,
  TrimTopicResponse,
} from "../../rpc/gen/proglog/v1/topic_records_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { checkTrimTime } from "../admin/trim.ts";
import { readWhenWarm } from "../cold_reads.ts";
import { leaderContext } from "../leader_reads.ts";
import { partitionsWithCursors } from "../logs/log_plans.ts";
import { addTransactionRemarks } from "../logs/transaction_remarks.ts";
import { planReport } from "../plan_report.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call } from "../types.ts";
import { replacedTopicError } from "./errors.ts";
import { findLiveTopic, noSuchTopicError } from "../logs/live_topics.ts";

/** The number of searches by time that may wait for storage at once. */
const CONCURRENT_SEARCHES = 16;
/** Maximum number of partitions with a trim in flight, for one request. */
const CONCURRENT_TRIMS = 256;

/** Trims a topic. After a failure, any subset of its partitions may be trimmed. */
export async function trimTopic(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<TrimTopicRequest>,
): Promise<Fields<TrimTopicResponse>> {
  const { topic: name, beforeTimeMs, beforeLatest } = request;
  const { replica } = raftGroup;
  checkTrimTime(raftGroup, beforeTimeMs);
  const topic = findLiveTopic(raftGroup, name);
  if (topic === undefined) throw noSuchTopicError(name);
  const logs = topic.logIds.map((id) => replica.logById(id));
  const context = leaderContext(raftGroup, call);
  const offsets: Offset[] = [];
  await forEachConcurrently(
    logs.entries(),
    CONCURRENT_SEARCHES,
    async ([partition, log]) => {
      offsets[partition] = beforeLatest ? log.stableOffset : await readWhenWarm(
        context,
        () =>
          raftGroup.timeSlicer.deferIfDue("catch_up") ??
            log.offsetAtTime(beforeTimeMs),
      );
    },
  );
  raftGroup.guard.authorize(call.peer, name, "delete");
  if (topic.logIds.some((id) => replica.logs.get(id) === undefined)) {
    throw replacedTopicError("trim", name);
  }
  const time = new Date(beforeTimeMs).toISOString();
  const effect = planTopicTrim(partitionsWithCursors(raftGroup, topic), {
    change: beforeLatest
      ? `delete the records of topic ${name}`
      : `delete the records of topic ${name} before ${time}`,
    startOffsets: offsets,
  });
  const deletions = topic.logIds.map((logId, partition) => ({
    logId,
    startOffset: offsets[partition]!,
  }));
  const plan = addTransactionRemarks(raftGroup, effect, deletions);
  if (!request.dryRun) {
    await forEachConcurrently(
      logs.entries(),
      CONCURRENT_TRIMS,
      async ([partition, log]) => {
        const startOffset = offsets[partition]!;
        if (startOffset > log.lowestOffset) await log.trim(startOffset);
      },
    );
  }
  return { plan: planReport(plan, request), beforeLatest };
}
