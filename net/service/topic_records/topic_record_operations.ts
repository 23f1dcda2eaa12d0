/** The operations that append to and read from all partitions of a topic. */
import { planTopicTrim } from "../../../core/cluster/retention/plan_records.ts";
import type { Offset } from "../../../core/ids.ts";
import { forEachConcurrently } from "../../../core/timing/concurrency.ts";
import {
  TopicRecords,
  type TrimTopicRequest,
  type TrimTopicResponse,
} from "../../rpc/gen/proglog/v1/topic_records_pb.ts";
import type {
  Fields,
  Plain,
  TopicFetchRequest,
  TopicFetchResponse,
  TopicProduceRequest,
  TopicProduceResponse,
} from "../../rpc/types.ts";
import { checkTrimTime } from "../records/trim_time.ts";
import { readWhenWarm } from "../cold_reads.ts";
import { leaderContext } from "../leader_reads.ts";
import { findLiveTopic, noSuchTopicError } from "../logs/live_topics.ts";
import { partitionsWithCursors } from "../logs/log_plans.ts";
import { addTransactionRemarks } from "../logs/transaction_remarks.ts";
import { planReport } from "../plan_report.ts";
import { countTrimmedJobs, trimWithJobs } from "../trim_jobs.ts";
import { ResultErasure } from "../queues/erasure/result_erasure.ts";
import type { RaftGroup } from "../raft_group.ts";
import {
  type ApiOperation,
  type Dispatcher,
  type UnaryOperation,
  unlessDryRun,
} from "../requests/dispatcher.ts";
import { ScratchBuffer } from "../records/scratch_buffer.ts";
import { checkTopicName } from "../topics/topic_changes.ts";
import type { Call } from "../types.ts";
import { replacedTopicError } from "./errors.ts";
import { TopicFetch } from "./fetch.ts";
import { produceToTopic } from "./produce.ts";
import {
  checkConfirmed,
  pinOffsets,
} from "../../../core/cluster/retention/plan_scope.ts";

/** The operations on the records of topics. */
export interface TopicRecordOperations {
  /** Appends records to the partitions of their keys, and resolves when they are committed. */
  readonly produce: UnaryOperation<TopicProduceRequest, TopicProduceResponse>;
  /** Reads records in the order of their append times, on any node. */
  readonly fetch: UnaryOperation<TopicFetchRequest, TopicFetchResponse>;
  /** Deletes the records of all partitions before a time. */
  readonly trim: ApiOperation<TrimTopicRequest, TrimTopicResponse>;
}

/** Returns the operations on the records of topics. */
export function topicRecordOperations(
  dispatcher: Dispatcher,
): TopicRecordOperations {
  const { node } = dispatcher;
  const { method } = TopicRecords;
  const buffers = new ScratchBuffer();
  return {
    produce: dispatcher.unary<TopicProduceRequest, TopicProduceResponse>(
      {
        method: method.produce,
        servesRecords: true,
        requestBytes: ({ records }) => records.length,
      },
      (call, request) => produceToTopic(node, call, request),
    ),
    fetch: dispatcher.unary<TopicFetchRequest, TopicFetchResponse>(
      {
        method: method.fetch,
        servesRecords: true,
        responseBytes: fetchedBytes,
      },
      (call, request) => new TopicFetch({ node, call, request, buffers }).run(),
    ),
    trim: dispatcher.onLeader({
      method: method.trim,
      isRepeatable: "yes",
      isAudited: unlessDryRun,
      authorize: (call, { topic }) => {
        checkTopicName(topic);
        node.guard.authorize(call.peer, topic, "delete");
        return topic;
      },
      execute: trimTopic,
    }),
  };
}

function fetchedBytes({ records }: TopicFetchResponse): number {
  return records.reduce((sum, { encoded }) => sum + encoded.length, 0);
}

/** The number of searches by time that may wait for storage at once. */
const CONCURRENT_SEARCHES = 16;
/** Maximum number of partitions with a trim in flight, for one request. */
const CONCURRENT_TRIMS = 256;

/**
 * Deletes the oldest records of every partition of a topic, on the leader. After a
 * failure, any subset of its partitions may be trimmed.
 */
async function trimTopic(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<TrimTopicRequest>,
): Promise<Fields<TrimTopicResponse>> {
  const { topic: name, beforeTimeMs, beforeLatest } = request;
  const { replica } = raftGroup;
  checkTrimTime(raftGroup, beforeTimeMs);
  const topic = findLiveTopic(raftGroup, name);
  if (topic === undefined) throw noSuchTopicError(name);
  const erasure = await ResultErasure.prepare(raftGroup, call, {
    topic,
    request,
  });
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
  const pin = pinOffsets(request);
  const deletions = topic.logIds.map((logId, partition) => ({
    logId,
    startOffset: pin(logId, offsets[partition]!),
    beforeTimeMs: beforeLatest ? undefined : beforeTimeMs,
  }));
  const storedJobs = await countTrimmedJobs(raftGroup, call, deletions);
  raftGroup.guard.authorize(call.peer, name, "delete");
  if (topic.logIds.some((id) => replica.logs.get(id) === undefined)) {
    throw replacedTopicError("trim", name);
  }
  const time = new Date(beforeTimeMs).toISOString();
  const effect = planTopicTrim(partitionsWithCursors(raftGroup, topic), {
    change: beforeLatest
      ? `delete the records of topic ${name}`
      : `delete the records of topic ${name} before ${time}`,
    startOffsets: deletions.map(({ startOffset }) => startOffset),
    storedJobs,
  });
  const targets = {
    logs: deletions.map((it) => ({ id: it.logId, offset: it.startOffset })),
  };
  const plan = erasure.describe(
    addTransactionRemarks(
      raftGroup,
      { ...effect, storedJobs, targets },
      deletions,
    ),
  );
  checkConfirmed(plan, request);
  if (!request.dryRun) {
    await forEachConcurrently(
      logs.entries(),
      CONCURRENT_TRIMS,
      async ([partition, log]) => {
        await trimWithJobs(raftGroup, log, deletions[partition]!);
      },
    );
  }
  return {
    plan: planReport(plan, request),
    beforeLatest,
    ...await erasure.run(),
  };
}
