/** The operations on work queues. They need the permission "consume" on the log. */
import { isInternalCursor } from "../../../core/cluster/queues/dead_letter_log.ts";
import type { Outcome } from "../../../core/cluster/queues/queue_commands.ts";
import { findQueueLimits } from "../../../core/cluster/queues/queue_limits.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { checkRecords } from "../../../core/log/record/record_walk.ts";
import { compareText } from "../../../core/pack/sorted_list.ts";
import {
  collectInSteps,
  sortInSteps,
  type Steps,
} from "../../../core/timing/steps.ts";
import {
  describeLog,
  type TopicCatalog,
} from "../../../core/cluster/logs/log_descriptions.ts";
import { readWhenWarm } from "../cold_reads.ts";
import { leaderContext } from "../leader_reads.ts";
import type { Call } from "../types.ts";
import { authorizeCursor, isCursorHidden } from "../cursors/cursor_access.ts";
import {
  authorizeRead,
  cursorRef,
  type OpenedLog,
  openLog,
} from "../cursors/open_cursor.ts";
import {
  type ListQueuesRequest,
  type ListQueuesResponse,
  type PauseQueueRequest,
  type PauseQueueResponse,
  type PutQueueRequest,
  type PutQueueResponse,
  Queues,
} from "../../rpc/gen/proglog/v1/queues_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import {
  always,
  type Dispatcher,
  type DuplexOperation,
  type UnaryOperation,
} from "../requests/dispatcher.ts";
import { ANY_LOG } from "../node.ts";
import { isLogExpired } from "../logs/live_logs.ts";
import type { RaftGroup } from "../raft_group.ts";
import {
  responseBytes,
  type SettleJobsRequest,
  type TakeJobsRequest,
  type WorkRequest,
  type WorkResponse,
} from "./workers/worker_messages.ts";
import { type JobOperations, jobOperations } from "./jobs/job_operations.ts";
import { DeadLetterCounts } from "./dead_letters/dead_letter_counts.ts";
import { openQueue, requireOptions } from "./setup/open_queue.ts";
import { truncateReason } from "./outcomes/outcome_writer.ts";
import { pauseOrResumeQueue } from "./setup/pause_queue.ts";
import { settleJobs, takeJobs } from "./workers/poll.ts";
import {
  computeQueueStats,
  type QueueStatsInput,
} from "./stats/queue_stats.ts";
import { retentionHeldMs } from "./stats/retention_hold.ts";
import { putTopicQueue } from "./setup/topic_queue.ts";
import { STORED_RECORD_BYTES_MAX } from "./store/store_format.ts";
import { type ImportedJob, importStoredJobs } from "./setup/store_import.ts";
import { serveWorkStream } from "./workers/work_stream.ts";

/** Maximum number of ranges and jobs in one import. */
const IMPORTED_ITEMS_MAX = 32_768;

/** The operations on work queues. All of them run on the leader. */
export interface QueueOperations extends JobOperations {
  readonly work: DuplexOperation<WorkRequest, WorkResponse>;
  readonly takeJobs: UnaryOperation<TakeJobsRequest, WorkResponse>;
  readonly settleJobs: UnaryOperation<SettleJobsRequest, WorkResponse>;
  readonly put: UnaryOperation<
    Plain<PutQueueRequest>,
    Fields<PutQueueResponse>
  >;
  readonly pause: PauseOperation;
  readonly resume: PauseOperation;
  readonly list: UnaryOperation<
    Plain<ListQueuesRequest>,
    Fields<ListQueuesResponse>
  >;
}

type PauseOperation = UnaryOperation<
  Plain<PauseQueueRequest>,
  Fields<PauseQueueResponse>
>;

/** Returns the operations on work queues. */
export function queueOperations(dispatcher: Dispatcher): QueueOperations {
  const { node } = dispatcher;
  const { method } = Queues;
  const deadLetterCounts = new DeadLetterCounts(node.raftGroup);
  const authorize = (
    call: Call,
    { log }: { readonly log?: string | undefined },
  ) => log === undefined ? ANY_LOG : authorizeRead(node, log, call);
  const authorizeOptions = (
    call: Call,
    { options }: Pick<TakeJobsRequest, "options">,
  ) => authorizeRead(node, options?.log ?? "", call);
  const pauseOperation = (kind: "pause" | "resume"): PauseOperation =>
    dispatcher.onLeader<Plain<PauseQueueRequest>, Fields<PauseQueueResponse>>({
      method: kind === "pause" ? method.pauseQueue : method.resumeQueue,
      isRepeatable: "yes",
      isAudited: always,
      // A request also succeeds if its queues already have the requested state.
      toAuditResult: ({ changed }) => ({ changed }),
      authorize: (call, { log, topic }) =>
        authorizeRead(node, topic || log, call),
      execute: (raftGroup, call, request) =>
        pauseOrResumeQueue(raftGroup, call, { ...request, kind }),
    });
  return {
    ...jobOperations(dispatcher),
    pause: pauseOperation("pause"),
    resume: pauseOperation("resume"),
    work: dispatcher.duplex(
      { method: method.work, responseBytes },
      (call, requests, sink) => serveWorkStream(node, call, { requests, sink }),
    ),
    takeJobs: dispatcher.onLeader<TakeJobsRequest, WorkResponse>({
      method: method.takeJobs,
      // The jobs of a lost response return to the queue when their leases expire.
      isRepeatable: "yes",
      responseBytes,
      authorize: authorizeOptions,
      execute: takeJobs,
    }),
    settleJobs: dispatcher.onLeader<SettleJobsRequest, WorkResponse>({
      method: method.settleJobs,
      isRepeatable: "yes",
      authorize,
      execute: settleJobs,
    }),
    put: dispatcher.onLeader({
      method: method.putQueue,
      isRepeatable: "yes",
      authorize: authorizeOptions,
      execute: putQueue,
    }),
    list: dispatcher.onLeader({
      method: method.listQueues,
      isRepeatable: "yes",
      authorize,
      execute: async (raftGroup, call, request: Plain<ListQueuesRequest>) => {
        const { log: logFilter, limit } = request;
        const queues = [];
        let nextPage = "";
        for (
          const { key, state } of await raftGroup.timeSlicer.run(
            sortQueues(raftGroup, request),
            call.signal,
          )
        ) {
          queues.push(
            ...await describeQueue(raftGroup, state, { call, logFilter }),
          );
          if (limit > 0 && queues.length === limit) nextPage = key;
          if (nextPage !== "") break;
        }
        return {
          queues: await deadLetterCounts.addCounts(queues, call.signal),
          nextPage,
          countMax: raftGroup.replica.tables.getLimit("queues"),
        };
      },
    }),
  };
}

/** Returns the queues after a page token, ordered by their own tokens. */
function* sortQueues(
  { replica: { logs, queues } }: RaftGroup,
  { log, page }: Plain<ListQueuesRequest>,
): Steps<readonly { key: string; state: QueueState }[]> {
  const matches = yield* collectInSteps([...queues.values()], (state) => {
    const logName = logs.name(state.logId);
    const key = `${logName} ${state.name}`;
    const isSelected = log === undefined || (log || "default") === logName;
    return isSelected && key > page ? { key, state } : undefined;
  });
  return yield* sortInSteps(matches, (a, b) => compareText(a.key, b.key));
}

/** Creates or changes a queue, and imports the progress that the request carries. */
async function putQueue(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<PutQueueRequest>,
): Promise<Fields<PutQueueResponse> | Cold> {
  if (request.isTopic) return await putTopicQueue(raftGroup, call, request);
  if (request.limits !== undefined) {
    const message = "Cannot set the limits of a queue without is_topic";
    throw new ProglogError("invalid_argument", message);
  }
  const options = requireOptions(request);
  const log = openLog(raftGroup, options.log, call);
  checkImportSize(request);
  const outcomes = parseProgress(raftGroup.replica, request, log);
  const existing = raftGroup.replica.queues.get(cursorRef(log, options.queue));
  const stored = parseStoredJobs(raftGroup.replica, request, log);
  if (stored.length > 0) {
    raftGroup.guard.authorize(call.peer, log.name, "produce");
  }
  if (existing !== undefined && outcomes.length + stored.length > 0) {
    authorizeCursor(raftGroup, call.peer, {
      cursor: existing,
      access: "manage",
    });
  }
  const isImport = request.keepsStored || outcomes.length + stored.length > 0;
  const queue = await openQueue(raftGroup, log, {
    options,
    call,
    purpose: "find",
    isImport,
  });
  if (isCold(queue)) return queue;
  if (outcomes.length + stored.length === 0) return {};
  await queue.import(outcomes, request);
  await importStoredJobs(raftGroup, queue.storeWriter, stored);
  raftGroup.consumers.queues.restart(queue.state, {
    kind: "queue_imported",
    log: log.name,
  });
  return { storedCount: stored.length };
}

/** Throws `too_large` if a request imports too many items for one turn. */
function checkImportSize(
  { finished, failed, stored = [] }: Plain<PutQueueRequest>,
): void {
  const count = finished.length + failed.length + stored.length;
  if (count <= IMPORTED_ITEMS_MAX) return;
  throw new ProglogError(
    "too_large",
    `Cannot import ${count} ranges and jobs in one request: the limit is ${IMPORTED_ITEMS_MAX}`,
  );
}

/** Validates the jobs for a queue's store. Throws `invalid_argument`. */
function parseStoredJobs(
  catalog: TopicCatalog,
  { stored = [] }: Plain<PutQueueRequest>,
  { log, name }: OpenedLog,
): ImportedJob[] {
  return stored.map((job) => {
    const check = checkRecords(job.record);
    const isValid = check.ok &&
      (check.count === 1 || (job.isDead && check.count === 0)) &&
      job.record.length <= STORED_RECORD_BYTES_MAX;
    if (!isValid || job.offset >= log.endOffset) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot import job ${job.offset}: ${
          isValid
            ? `${describeLog(catalog, name)} ends at ${log.endOffset}`
            : "its record is invalid or too large"
        }`,
      );
    }
    return {
      ...job,
      reason: truncateReason(job.reason),
      dueMs: Math.min(job.dueMs, Number.MAX_SAFE_INTEGER),
      appendTimeMs: Math.min(job.appendTimeMs, Number.MAX_SAFE_INTEGER),
    };
  });
}

/**
 * Converts imported progress to outcomes. Throws `offset_out_of_range` for a
 * job beyond the end of the log.
 */
function parseProgress(
  catalog: TopicCatalog,
  { finished, failed }: Plain<PutQueueRequest>,
  { log, name }: OpenedLog,
): Outcome[] {
  const outcomes: Outcome[] = [
    ...finished.map(({ offset, count }): Outcome => ({
      kind: "done",
      offset,
      count,
    })),
    ...failed.map(({ offset, attempts, dueMs, reason, isDead }): Outcome => ({
      kind: isDead ? "dead" : "retry",
      offset,
      attempts,
      dueMs: Math.min(dueMs, Number.MAX_SAFE_INTEGER),
      reason: truncateReason(reason),
    })),
  ];
  for (const outcome of outcomes) {
    const lastOffset = outcome.offset +
      ("count" in outcome ? outcome.count - 1 : 0);
    if (lastOffset < log.endOffset) continue;
    throw new ProglogError(
      "offset_out_of_range",
      `Cannot import job ${lastOffset}: ${
        describeLog(catalog, name)
      } ends at ${log.endOffset}`,
    );
  }
  return outcomes;
}

/**
 * Returns an array with the description of a queue. It is empty if the queue is
 * filtered out or the caller may not read its log.
 */
async function describeQueue(
  raftGroup: RaftGroup,
  state: QueueState,
  { call, logFilter }: {
    readonly call: Call;
    readonly logFilter: string | undefined;
  },
) {
  const { consumers: { queues }, clock, timeSlicer } = raftGroup;
  if (isInternalCursor(state)) return [];
  await timeSlicer.yieldIfDue();
  if (findListedLog(raftGroup, state, { call, logFilter }) === undefined) {
    return [];
  }
  const queue = await queues.scan(state).catch((error) => {
    // A queue that was deleted or reset during its scan is left out.
    if (raftGroup.replica.queues.get(state) === state) throw error;
    return undefined;
  });
  // Until its letter is written, a job that has just died is in none of the counts.
  const problem = queue?.letterError ??
    raftGroup.replica.atomicWriter.fullError;
  if (problem === undefined) await queue?.waitForLetters();
  return await readWhenWarm(leaderContext(raftGroup, call), () => {
    const openedLog = findListedLog(raftGroup, state, { call, logFilter });
    if (openedLog === undefined) return [];
    const input = {
      replica: raftGroup.replica,
      state,
      log: openedLog.log,
      queue,
      nowMs: clock.wallMs(),
    };
    const description = describeWithStats(input);
    return isCold(description)
      ? description
      : [{ ...description, log: openedLog.name }];
  });
}

/** Returns the log of a queue, or undefined if the listing omits the queue. */
function findListedLog(
  raftGroup: RaftGroup,
  state: QueueState,
  { call, logFilter }: {
    readonly call: Call;
    readonly logFilter: string | undefined;
  },
): OpenedLog | undefined {
  const { logs, queues } = raftGroup.replica;
  const name = logs.get(state.logId)?.name;
  if (name === undefined || queues.get(state) !== state) return undefined;
  if (isLogExpired(raftGroup.replica, state.logId)) return undefined;
  if (logFilter !== undefined && (logFilter || "default") !== name) {
    return undefined;
  }
  if (isCursorHidden(raftGroup, call.peer, state)) return undefined;
  try {
    return openLog(raftGroup, name, call);
  } catch (error) {
    if (isProglogError(error, "permission_denied")) return undefined;
    throw error;
  }
}

/** Returns the settings and statistics of a queue, or `Cold`. */
function describeWithStats(input: QueueStatsInput) {
  const { replica } = input;
  const stats = computeQueueStats(input);
  if (isCold(stats)) return stats;
  const heldMs = retentionHeldMs(input);
  if (isCold(heldMs)) return heldMs;
  const { oldest } = stats;
  return {
    ...input.state,
    ...stats,
    byKey: input.state.isByKey,
    isPaused: replica.queues.pauses.has(input.state),
    limits: findQueueLimits(replica, input.state),
    ignoresDelays: findQueueLimits(replica, input.state)?.ignoresDelays === 1,
    isDelayedExact: !stats.isDelayedPartial,
    retentionHeldMs: heldMs,
    unwrittenLetters: stats.unwrittenLetters?.count,
    letterError: stats.unwrittenLetters?.reason,
    oldestOffset: oldest?.offset,
    oldestAttempts: oldest?.attempts,
    oldestMs: oldest?.ageMs,
    oldestMinMs: oldest?.ageMinMs,
    mayOldestBeDelayed: oldest?.mayBeDelayed,
    oldestWorker: oldest?.worker,
  };
}
