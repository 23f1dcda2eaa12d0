/** The methods of proglog.v1.Queues. */
import { isInternal } from "../../../core/cluster/dead_log.ts";
import type { Outcome } from "../../../core/cluster/queue_commands.ts";
import type { QueueState } from "../../../core/cluster/queues.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type {
  MethodHandler,
  Methods,
  ServerCall,
} from "../../protocol/grpc/types.ts";
import {
  authorizeRead,
  cursorRef,
  type OpenLog,
  openLog,
} from "../../service/consumers/open_cursor.ts";
import { type PutQueueRequest, Queues } from "../gen/proglog/v1/queues_pb.ts";
import { methodPath } from "../protobuf.ts";
import { unaryAtLeader } from "../method.ts";
import type { Node } from "../../service/node.ts";
import { RESULTS_BYTES_MAX } from "./job_messages.ts";
import { jobMethods } from "./job_methods.ts";
import { LetterCounts } from "../../service/queues/letter_counts.ts";
import {
  authorizeQueue,
  openQueue,
  optionsIn,
} from "../../service/queues/open_queue.ts";
import { cutReason } from "../../service/queues/outcome_writer.ts";
import { settleJobs, takeJobs } from "./poll_methods.ts";
import { queueFactsOf } from "../../service/queues/queue_facts.ts";
import { retentionHeldMs } from "../../service/queues/retention_hold.ts";
import { work } from "./work_stream.ts";

export function queueMethods(node: Node): Methods {
  const { method } = Queues;
  const letterCounts = new LetterCounts(node);
  return new Map<string, MethodHandler>([
    ...jobMethods(node),
    [methodPath(method.work), {
      kind: "bidi",
      handle: (messages, sink, call) => work(node, { messages, sink, call }),
    }],
    unaryAtLeader(method.takeJobs, node, {
      admit: ({ options }, call) =>
        authorizeRead(node, options?.log ?? "", call),
      // The jobs of a response that nobody receives return to the queue by themselves.
      isRepeatable: "yes",
      doHere: (request, call) => takeJobs(node, request, call),
    }),
    unaryAtLeader(method.settleJobs, node, {
      admit: ({ log }, call) => authorizeRead(node, log, call),
      isRepeatable: "yes",
      requestBytesMax: RESULTS_BYTES_MAX,
      doHere: (request, call) => settleJobs(node, request, call),
    }),
    unaryAtLeader(method.putQueue, node, {
      admit: ({ options }, call) =>
        authorizeRead(node, options?.log ?? "", call),
      isRepeatable: "yes",
      doHere: (request, call) => putQueue(node, request, call),
    }),
    unaryAtLeader(method.listQueues, node, {
      admit: ({ log }, call) =>
        log === undefined ? "default" : authorizeRead(node, log, call),
      isRepeatable: "yes",
      doHere: async ({ log }, call) => {
        const queues = [];
        for (const state of [...node.group.queues.values()]) {
          queues.push(...await describeQueue(node, state, { call, only: log }));
        }
        queues.sort((a, b) =>
          `${a.log} ${a.name}` < `${b.log} ${b.name}` ? -1 : 1
        );
        return { queues: await letterCounts.addTo(queues, call.signal) };
      },
    }),
  ]);
}

async function putQueue(
  node: Node,
  request: PutQueueRequest,
  call: ServerCall,
): Promise<Record<string, never>> {
  const options = optionsIn(request);
  const log = openLog(node, options.log, call);
  const outcomes = progressIn(request, log);
  const known = node.group.queues.get(cursorRef(log, options.queue));
  if (known !== undefined && outcomes.length > 0) {
    authorizeQueue(node, log, { state: known, call });
  }
  const queue = await openQueue(node, log, { options, call });
  if (outcomes.length === 0) return {};
  await queue.import(outcomes);
  node.consumers.queues.restart(queue.state);
  return {};
}

/** Throws `offset_out_of_range` for a job beyond the end of the log. */
function progressIn(
  { finished, failed }: PutQueueRequest,
  { log, name }: OpenLog,
): Outcome[] {
  const outcomes: Outcome[] = [
    ...finished.map(({ offset, count }): Outcome => ({
      kind: "done",
      offset: Number(offset),
      count: Number(count),
    })),
    ...failed.map(({ offset, attempts, dueMs, reason, isDead }): Outcome => ({
      kind: isDead ? "dead" : "retry",
      offset: Number(offset),
      attempts,
      dueMs: Math.min(Number(dueMs), Number.MAX_SAFE_INTEGER),
      reason: cutReason(reason),
    })),
  ];
  for (const outcome of outcomes) {
    const last = outcome.offset + ("count" in outcome ? outcome.count - 1 : 0);
    if (last < log.nextOffset) continue;
    throw new ProglogError(
      "offset_out_of_range",
      `Cannot import job ${last}: log "${name}" ends at ${log.nextOffset}`,
    );
  }
  return outcomes;
}

/** Returns the message of a queue; none if the caller may not read its log. */
async function describeQueue(
  node: Node,
  state: QueueState,
  { call, only }: {
    readonly call: ServerCall;
    readonly only: string | undefined;
  },
) {
  const { group, consumers: { queues, clock, shifts } } = node;
  if (isInternal(state)) return [];
  await shifts.yieldIfDue();
  const name = group.logs.get(state.logId)?.name;
  if (name === undefined || group.queues.get(state) !== state) return [];
  if (only !== undefined && (only || "default") !== name) return [];
  let open: OpenLog;
  try {
    open = openLog(node, name, call);
  } catch (error) {
    if (isProglogError(error, "permission_denied")) return [];
    throw error;
  }
  const queue = queues.open(state);
  await queue.scanned();
  const facts = queueFactsOf({
    state,
    log: open.log,
    queue,
    nowMs: clock.wallMs(),
  });
  const { oldest } = facts;
  return [{
    ...state,
    ...facts,
    log: name,
    byKey: state.isByKey,
    retentionHeldMs: retentionHeldMs(group, {
      state,
      log: open.log,
      nowMs: clock.wallMs(),
    }),
    oldestOffset: oldest?.offset,
    oldestAttempts: oldest?.attempts,
    oldestMs: oldest?.ageMs,
    oldestWorker: oldest?.worker,
  }];
}
