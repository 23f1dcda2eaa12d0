/** Lists and describes topics on the leader, with the totals of their partitions. */
import { mayHaveGaps } from "../../../core/cluster/logs/compaction_settings.ts";
import { countWithheld } from "../../../core/cluster/logs/log_ends.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import type { Steps } from "../../../core/timing/steps.ts";
import type * as api from "../../rpc/gen/proglog/v1/topics_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { sumHiddenBytes } from "../logs/hidden_space.ts";
import { withLastAppendTime } from "../logs/last_append.ts";
import { isPermitted, redactTopic, VIEW_ACTIONS } from "../logs/log_access.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call } from "../types.ts";
import { describeTopic, type TopicInfo } from "./topic_changes.ts";
import { findLiveTopic, requireTopic } from "../logs/live_topics.ts";

const PAGE_SIZE_MAX = 1_000;
/** Maximum number of configuration keys on a page, so that it fits into one message. */
const PAGE_CONFIGS_MAX = 4_000;

/** Returns one page of the topics that the caller may see, ordered by name. */
export function listTopics(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<api.ListTopicsRequest>,
): Promise<Fields<api.ListTopicsResponse>> {
  return raftGroup.timeSlicer.run(
    readPage(raftGroup, call, request),
    call.signal,
  );
}

function* readPage(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<api.ListTopicsRequest>,
): Steps<Fields<api.ListTopicsResponse>> {
  const limit = Math.min(request.limit || PAGE_SIZE_MAX, PAGE_SIZE_MAX);
  const topics: Fields<api.TopicInfo>[] = [];
  let configCount = 0;
  const { prefix, page: after } = request;
  for (const name of raftGroup.replica.logs.scanNames({ prefix, after })) {
    yield;
    if (name === undefined) continue;
    const topic = findLiveTopic(raftGroup, name);
    const access = { log: name, actions: VIEW_ACTIONS };
    if (!topic || !isPermitted(raftGroup.guard, call.peer, access)) continue;
    if (topics.length === limit || configCount >= PAGE_CONFIGS_MAX) {
      return { topics, nextPage: topics.at(-1)!.name };
    }
    const info = redactTopic(
      raftGroup.guard,
      call.peer,
      describeTopic(raftGroup, topic),
    );
    topics.push({
      ...info,
      ...sumPartitions(partitionLogs(raftGroup, topic)),
      hiddenBytes: sumHiddenBytes(raftGroup.replica, topic.logIds),
    });
    configCount += Object.keys(info.configs).length;
  }
  return { topics, nextPage: "" };
}

/** Describes a topic with its totals, and on request its partitions. Throws `not_found`. */
export function inspectTopic(
  raftGroup: RaftGroup,
  call: Call,
  { name, includePartitions }: Plain<api.DescribeTopicRequest>,
): TopicInfo & Fields<api.TopicInfo> {
  const topic = requireTopic(raftGroup, name);
  const logs = partitionLogs(raftGroup, topic);
  const withheldCount = logs.reduce(
    (sum, { id }) => sum + countWithheld(raftGroup.replica.logById(id)),
    0,
  );
  return {
    ...redactTopic(raftGroup.guard, call.peer, describeTopic(raftGroup, topic)),
    ...sumPartitions(logs),
    hiddenBytes: sumHiddenBytes(raftGroup.replica, topic.logIds),
    withheldCount,
    partitions: includePartitions
      ? logs.map((log, n) => describePartition(raftGroup, log, n))
      : [],
  };
}

function partitionLogs(raftGroup: RaftGroup, topic: Topic): LogState[] {
  return topic.logIds.map((id) =>
    withLastAppendTime(raftGroup, raftGroup.replica.logs.get(id)!)
  );
}

function sumPartitions(
  logs: readonly LogState[],
): Pick<
  Fields<api.TopicInfo>,
  "recordCount" | "sizeBytes" | "appendedMs" | "hasTotals" | "mayHaveGaps"
> {
  const totals = { recordCount: 0, sizeBytes: 0, appendedMs: 0 };
  for (const log of logs) {
    totals.recordCount += log.nextOffset - log.startOffset;
    totals.sizeBytes += log.sizeBytes;
    totals.appendedMs = Math.max(totals.appendedMs, log.appendedMs);
  }
  return { ...totals, hasTotals: true, mayHaveGaps: logs.some(mayHaveGaps) };
}

function describePartition(
  { replica }: RaftGroup,
  { name, id, startOffset, nextOffset, sizeBytes, appendedMs }: LogState,
  partition: number,
): Fields<api.PartitionInfo> {
  return {
    partition,
    log: name,
    logId: id,
    lowestOffset: startOffset,
    nextOffset,
    withheldCount: countWithheld(replica.logById(id)),
    sizeBytes,
    appendedMs,
  };
}
