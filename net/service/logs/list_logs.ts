/**
 * Lists the logs that a caller may see. There can be 100,000 logs, and each
 * needs a policy check, so the scan yields to the event loop.
 */
import type { LogState } from "../../../core/cluster/logs.ts";
import {
  type ListLogsRequest,
  LogOrder,
} from "../../rpc/gen/proglog/v1/logs_pb.ts";
import type { Plain } from "../../rpc/types.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call } from "../types.ts";
import { isPermitted, redactLog, VIEW_ACTIONS } from "./log_access.ts";
import { describeLog, type LogInfo } from "./log_info.ts";
import { findLogState } from "./live_logs.ts";
import { createPartitionMerger } from "./merge_partitions.ts";

const PAGE_SIZE_MAX = 1_000;
/** Maximum number of labels on a page, so that it fits into one message. */
const PAGE_LABELS_MAX = 4_000;
/** Number of logs that a scan visits before it starts to yield. */
const YIELD_THRESHOLD_COUNT = 10;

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
export async function listLogs(
  group: RaftGroup,
  call: Call,
  request: Plain<ListLogsRequest>,
): Promise<LogPage> {
  const limit = Math.min(request.limit || PAGE_SIZE_MAX, PAGE_SIZE_MAX);
  if (request.order !== LogOrder.NAME) {
    const topLogs = await findTopLogs(group, call, { ...request, limit });
    let labelCount = 0;
    const logs = topLogs
      .filter(({ labels }) => (labelCount += labels.size) <= PAGE_LABELS_MAX)
      .map((log) =>
        redactLog(group.guard, call.peer, describeLog(group.replica, log))
      );
    return { logs, nextPage: "", omittedCount: topLogs.length - logs.length };
  }
  const logs: LogInfo[] = [];
  let labelCount = 0;
  const toEntry = createEntryMapper(group, call, request);
  for await (const state of scanLogs(group, call, request)) {
    const log = toEntry(state);
    if (log === undefined || !isVisible(group, call, log)) continue;
    if (logs.length === limit || labelCount >= PAGE_LABELS_MAX) {
      return { logs, nextPage: logs.at(-1)?.name ?? "" };
    }
    logs.push(
      redactLog(group.guard, call.peer, describeLog(group.replica, log)),
    );
    labelCount += log.labels.size;
  }
  return { logs, nextPage: "" };
}

/** Returns the largest or the most recently written logs, in descending order. */
async function findTopLogs(
  group: RaftGroup,
  call: Call,
  request: Plain<ListLogsRequest>,
): Promise<LogState[]> {
  const { prefix, limit, order } = request;
  const sortKey = order === LogOrder.SIZE
    ? ({ sizeBytes }: LogState) => sizeBytes
    : ({ appendedMs }: LogState) => appendedMs;
  const topLogs: LogState[] = [];
  const toEntry = createEntryMapper(group, call, request);
  for await (const state of scanLogs(group, call, { prefix, page: "" })) {
    const log = toEntry(state);
    if (log === undefined) continue;
    const key = sortKey(log);
    const lowestRanked = topLogs.length < limit ? undefined : topLogs.at(-1);
    if (lowestRanked !== undefined && sortKey(lowestRanked) >= key) continue;
    if (!isVisible(group, call, log)) continue;
    const index = topLogs.findIndex((other) => sortKey(other) < key);
    topLogs.splice(index === -1 ? topLogs.length : index, 0, log);
    if (topLogs.length > limit) topLogs.pop();
  }
  return topLogs;
}

/** Returns a function that maps a log to its entry, or to undefined if it has none. */
function createEntryMapper(
  group: RaftGroup,
  call: Call,
  { prefix, contains = "", mergePartitions }: Plain<ListLogsRequest>,
): (log: LogState) => LogState | undefined {
  const text = contains.toLowerCase();
  const isMatch = (name: string): boolean => name.toLowerCase().includes(text);
  if (!mergePartitions) return (log) => isMatch(log.name) ? log : undefined;
  const merge = createPartitionMerger(
    group.replica,
    (name) =>
      name.startsWith(prefix) && isMatch(name) &&
      isVisible(group, call, { name }),
  );
  return (log) => isMatch(log.name) ? merge(log) : undefined;
}

/** Yields the logs with a prefix whose names sort after `page`, in name order. */
export async function* scanLogs(
  { replica, timeSlicer }: RaftGroup,
  call: Call,
  { prefix, page }: { readonly prefix: string; readonly page: string },
): AsyncGenerator<LogState, void, undefined> {
  let count = 0;
  let after = page;
  for (let isComplete = false; !isComplete;) {
    isComplete = true;
    for (const name of replica.logs.sortedNames({ prefix, after })) {
      const log = findLogState(replica, name);
      if (log !== undefined) yield log;
      after = name;
      count += 1;
      const pause = count > YIELD_THRESHOLD_COUNT
        ? timeSlicer.yieldIfDue()
        : undefined;
      if (pause === undefined) continue;
      await pause;
      call.signal.throwIfAborted();
      // Logs may have been created or deleted, so the iterator is stale.
      isComplete = false;
      break;
    }
  }
}

function isVisible(
  { guard }: RaftGroup,
  call: Call,
  { name }: Pick<LogState, "name">,
): boolean {
  return isPermitted(guard, call.peer, { log: name, actions: VIEW_ACTIONS });
}
