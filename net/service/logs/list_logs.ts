/**
 * Lists the logs that a caller may see. There can be 100,000 logs, and each
 * needs a policy check, so the scan yields to the event loop.
 */
import {
  COMPACTION_LABELS,
  mayHaveGaps,
} from "../../../core/cluster/logs/compaction_settings.ts";
import { binarySearch } from "../../../core/collections/binary_search.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import { collectInSteps, type Steps } from "../../../core/timing/steps.ts";
import {
  type ListLogsRequest,
  LogOrder,
} from "../../rpc/gen/proglog/v1/logs_pb.ts";
import type { Plain } from "../../rpc/types.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call } from "../types.ts";
import { withLastAppendTime } from "./last_append.ts";
import { isPermitted, redactLog, VIEW_ACTIONS } from "./log_access.ts";
import { describeLog, type LogInfo } from "./log_info.ts";
import { findLogState } from "./live_logs.ts";

const PAGE_SIZE_MAX = 1_000;
/** Maximum number of labels on a page, so that it fits into one message. */
const PAGE_LABELS_MAX = 4_000;

/** One page of logs. */
export interface LogPage {
  readonly logs: readonly LogInfo[];
  /** The token for the next page. Empty after the last one. */
  readonly nextPage: string;
  /** The number of logs within the limit of a sorted listing that do not fit. */
  readonly omittedCount?: number;
}

/**
 * Returns one page of logs. Only a listing that is ordered by name can have
 * more than one page.
 */
export function listLogs(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<ListLogsRequest>,
): Promise<LogPage> {
  return raftGroup.timeSlicer.run(
    readPage(raftGroup, call, request),
    call.signal,
  );
}

function* readPage(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<ListLogsRequest>,
): Steps<LogPage> {
  const limit = Math.min(request.limit || PAGE_SIZE_MAX, PAGE_SIZE_MAX);
  if (request.order !== LogOrder.NAME) {
    const topLogs = yield* findTopLogs(raftGroup, call, { ...request, limit });
    let labelCount = 0;
    const fitting = topLogs.filter(({ labels }) =>
      (labelCount += labels.size) <= PAGE_LABELS_MAX
    );
    // A log may have been deleted since its visit, or renamed and visited again.
    const logs = yield* collectInSteps(
      fitting,
      (log) =>
        raftGroup.replica.logs.findId(log.name) === log.id
          ? redactLog(
            raftGroup.guard,
            call.peer,
            describeLog(raftGroup.replica, log),
          )
          : undefined,
    );
    return {
      logs,
      nextPage: "",
      omittedCount: topLogs.length - fitting.length,
    };
  }
  const logs: LogInfo[] = [];
  let labelCount = 0;
  const toEntry = createEntryMapper(raftGroup, call, request);
  const { prefix, page: after } = request;
  for (const name of raftGroup.replica.logs.scanNames({ prefix, after })) {
    yield;
    if (name === undefined) continue;
    const state = findLogState(raftGroup.replica, name);
    const log = state && toEntry(withLastAppendTime(raftGroup, state));
    if (log === undefined || !isVisible(raftGroup, call, log)) continue;
    if (logs.length === limit || labelCount >= PAGE_LABELS_MAX) {
      return { logs, nextPage: logs.at(-1)?.name ?? "" };
    }
    logs.push(
      redactLog(
        raftGroup.guard,
        call.peer,
        describeLog(raftGroup.replica, log),
      ),
    );
    labelCount += log.labels.size;
  }
  return { logs, nextPage: "" };
}

/** Returns the largest or the most recently written logs, in descending order. */
function* findTopLogs(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<ListLogsRequest>,
): Steps<LogState[]> {
  const { prefix, limit, order } = request;
  const sortKey = order === LogOrder.SIZE
    ? ({ sizeBytes }: LogState) => sizeBytes
    : ({ appendedMs }: LogState) => appendedMs;
  const topLogs: LogState[] = [];
  const toEntry = createEntryMapper(raftGroup, call, request);
  for (const name of raftGroup.replica.logs.scanNames({ prefix, after: "" })) {
    yield;
    if (name === undefined) continue;
    const state = findLogState(raftGroup.replica, name);
    const log = state && toEntry(withLastAppendTime(raftGroup, state));
    if (log === undefined) continue;
    const key = sortKey(log);
    const lowestRanked = topLogs.length < limit ? undefined : topLogs.at(-1);
    if (lowestRanked !== undefined && sortKey(lowestRanked) >= key) continue;
    if (!isVisible(raftGroup, call, log)) continue;
    const index = binarySearch(topLogs, (other) => sortKey(other) < key);
    topLogs.splice(index, 0, log);
    if (topLogs.length > limit) topLogs.pop();
  }
  return topLogs;
}

/** Returns a function that maps a log to its entry, or to undefined if it has none. */
function createEntryMapper(
  raftGroup: RaftGroup,
  call: Call,
  { prefix, contains = "", mergePartitions }: Plain<ListLogsRequest>,
): (log: LogState) => LogState | undefined {
  const text = contains.toLowerCase();
  const isMatch = (name: string): boolean => name.toLowerCase().includes(text);
  if (!mergePartitions) return (log) => isMatch(log.name) ? log : undefined;
  const merge = createPartitionMerger(
    raftGroup,
    (name) =>
      name.startsWith(prefix) && isMatch(name) &&
      isVisible(raftGroup, call, { name }),
  );
  return (log) => isMatch(log.name) ? merge(log) : undefined;
}

function isVisible(
  { guard }: RaftGroup,
  call: Call,
  { name }: Pick<LogState, "name">,
): boolean {
  return isPermitted(guard, call.peer, { log: name, actions: VIEW_ACTIONS });
}

/**
 * Returns a function that maps a log to its entry in a listing. Partition 0 gets
 * the totals of its topic, and the other partitions map to undefined. If
 * `isListed` rejects the name of the topic, its partitions keep their own entries.
 */
function createPartitionMerger(
  raftGroup: RaftGroup,
  isListed: (topicName: string) => boolean,
): (log: LogState) => LogState | undefined {
  const { logs, topics } = raftGroup.replica;
  const listedTopics = new Map<Topic, boolean>();
  return (log) => {
    const found = topics.findByLog(log.id);
    if (found === undefined || found.topic.logIds.length === 1) return log;
    const { topic, partition } = found;
    if (!listedTopics.has(topic)) listedTopics.set(topic, isListed(topic.name));
    if (!listedTopics.get(topic)) return log;
    if (partition > 0) return undefined;
    const total = { startOffset: 0, nextOffset: 0, sizeBytes: 0 };
    let appendedMs = 0;
    let { labels } = log;
    for (const id of topic.logIds) {
      const state = withLastAppendTime(raftGroup, logs.get(id)!);
      total.startOffset += state.startOffset;
      total.nextOffset += state.nextOffset;
      total.sizeBytes += state.sizeBytes;
      appendedMs = Math.max(appendedMs, state.appendedMs);
      // The total is only an upper bound if any partition may have gaps.
      if (mayHaveGaps(state) && !mayHaveGaps({ labels })) {
        labels = new Map([...labels, [COMPACTION_LABELS.mode, "off"]]);
      }
    }
    return { ...log, ...total, appendedMs, labels };
  };
}
