/**
 * Appends records. The node that receives a request authorizes it; the leader validates
 * the records and responds once they are durable on a majority.
 */
import type { Proposal } from "../../../core/cluster/proposal.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { checkRecords } from "../../../core/log/record/record_walk.ts";
import { stripServerFields } from "../../../core/log/record/server_fields.ts";
import { type Repeatable, toCallerError } from "../../../core/outcomes.ts";
import type { Trace } from "../../../core/trace.ts";
import { leaderBarrier } from "../barriers.ts";
import { getLogId } from "../logs/live_logs.ts";
import { findLogAfterBarrier, wrongLogIdError } from "../logs/log_lookup.ts";
import type { LeaderTask } from "../requests/forward.ts";
import type { RaftGroup } from "../raft_group.ts";
import { parseLogName } from "../access/guard.ts";
import type { Node } from "../node.ts";
import type { ServedLog } from "../replica.ts";
import type { Call, ProduceRequest, ProduceResponse } from "../types.ts";
import { admitAppend } from "./admit_append.ts";
import { checkDelayedRecords, checkDueTimes } from "./delayed_records.ts";
import { appendSparse } from "./sparse_append.ts";

/**
 * The parts of a call that an append needs. It may represent a batch of calls.
 */
export type CallContext = Pick<Call, "peer" | "isClosed" | "signal">;

/** An authorized append, with the group that runs it. */
export interface ProduceTask
  extends LeaderTask<ProduceRequest, ProduceResponse> {
  readonly raftGroup: RaftGroup;
}

/** Encoded records that have passed validation. */
export interface ValidatedRecords {
  readonly records: Uint8Array;
  readonly count: number;
}

/** The arguments of `append`. */
export interface AppendOptions {
  readonly log: string;
  readonly isRepeatable: Repeatable;
  /** The validated records, or a request that `append` must validate first. */
  readonly input: ProduceRequest | ValidatedRecords;
  readonly trace?: Trace | undefined;
  /** The function that writes to the log in place of `input`, for an import. */
  readonly write?:
    | ((log: ServedLog, trace?: Trace) => Promise<ProduceResponse>)
    | undefined;
}

/**
 * Authorizes a request and returns its task. Throws `invalid_argument`,
 * `permission_denied` or `unauthenticated`.
 */
export function authorizeProduce(
  node: Node,
  call: CallContext,
  request: ProduceRequest,
  write?: AppendOptions["write"],
): ProduceTask {
  const { raftGroup } = node;
  const planned = raftGroup.plan.findLog(call.peer, request.log, "produce");
  const log = planned?.name ?? parseLogName(request.log);
  if (planned === undefined) node.guard.authorize(call.peer, log, "produce");
  const isRepeatable = request.producerId === 0n ? "no" : "yes";
  return {
    raftGroup,
    log,
    request,
    isRepeatable,
    execute: (trace) =>
      append(raftGroup, call, {
        log,
        isRepeatable,
        input: request,
        trace,
        write,
      }),
  };
}

/** Appends records on the leader, and resolves when they are committed. */
export function append(
  raftGroup: RaftGroup,
  call: CallContext,
  options: AppendOptions,
): Promise<ProduceResponse> {
  return raftGroup.producePauses.run(
    options.log,
    () => appendNow(raftGroup, call, options),
  );
}

async function appendNow(
  raftGroup: RaftGroup,
  call: CallContext,
  { log: name, isRepeatable, input, trace, write }: AppendOptions,
): Promise<ProduceResponse> {
  try {
    // Do not append for a caller that could never receive the response.
    if (call.isClosed) throw cancelledError();
    // The log is looked up on the leader, since a follower may not know a new one yet.
    const id = "count" in input ? undefined : input.expectLogId;
    if (id === undefined) {
      const creation = raftGroup.autoCreator?.ensure(name, call.peer);
      if (creation !== undefined) await creation;
    } else if (raftGroup.replica.logs.findId(name) !== id) {
      await leaderBarrier(raftGroup, call);
      if (raftGroup.replica.logs.findId(name) !== id) {
        throw wrongLogIdError(name, id);
      }
    }
    const access = { name, action: "produce" } as const;
    const planned = raftGroup.plan.findLog(call.peer, name, "produce");
    const log = planned?.log ??
      await findLogAfterBarrier(raftGroup, access, call);
    const logId = getLogId(log);
    // An expired log may have been replaced during the barrier.
    if (id !== undefined && logId !== id) throw wrongLogIdError(name, id);
    if (write !== undefined) return await write(log, trace);
    const proposal: Proposal = "count" in input ? input : toProposal(
      input,
      planned?.recordBytesMax ?? raftGroup.getRecordBytesMax(logId),
    );
    const offsetDeltas = "count" in input ? undefined : input.offsetDeltas;
    // A copy or a restore expects an offset, and must reproduce its records as they are.
    const mayBeCopy = proposal.expectedOffset !== undefined;
    const delayError = mayBeCopy
      ? undefined
      : checkDelayedRecords(raftGroup, logId, proposal.records);
    if (delayError !== undefined) throw delayError;
    const error = admitAppend(raftGroup.replica, {
      logId,
      records: proposal.records,
      isSparseCopy: offsetDeltas !== undefined,
      mayRestore: mayBeCopy,
      producerId: proposal.producer?.id,
    }) ?? (proposal.producer && raftGroup.replica.tables.admitProducer({
      logId,
      producerId: proposal.producer.id,
      subject: call.peer.subject,
      nowMs: raftGroup.clock.wallMs(),
    }));
    if (error !== undefined) throw error;
    const { topics } = raftGroup.replica;
    const accepted =
      await (offsetDeltas === undefined
        ? log.propose(trace === undefined ? proposal : { ...proposal, trace })
        : appendSparse(log, proposal, offsetDeltas));
    trace?.annotate({
      fields: {
        "proglog.log": name,
        "proglog.offset": accepted.offset,
        "proglog.records": accepted.count,
      },
    });
    // A name without a slash is that of partition 0.
    if (!name.includes("/")) {
      return accepted;
    }
    return { ...accepted, partition: topics.findByLog(logId)?.partition };
  } catch (error) {
    throw isProglogError(error) ? toCallerError(error, isRepeatable) : error;
  }
}

/** Returns the error for a request that was cancelled while it was queued. */
export function cancelledError(): ProglogError {
  return new ProglogError(
    "deadline_exceeded",
    "The request was cancelled before it started",
    { outcome: "not_done" },
  );
}

/** Validates the records of a request. Throws `invalid_argument` or `too_large`. */
export function toProposal(
  request: ProduceRequest,
  recordBytesMax: number,
): Proposal {
  const { records, producerId, expectNextOffset } = request;
  const validation = checkRecords(records);
  if (!validation.ok && validation.reason === "server_field") {
    const stripped = { ...request, records: stripServerFields(records) };
    return toProposal(stripped, recordBytesMax);
  }
  if (!validation.ok) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot append the records: they are damaged at byte ${validation.position} (${validation.reason})`,
    );
  }
  if (validation.longestBytes > recordBytesMax) {
    throw new ProglogError(
      "too_large",
      `Cannot append a record of ${validation.longestBytes} bytes: the limit is ${recordBytesMax}; raise --record-bytes-max on the agents`,
    );
  }
  if (validation.count === 0) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot append: the request has no record",
    );
  }
  // A copy or a restore expects an offset, and must reproduce its records as they are.
  if (validation.headerCount > 0 && expectNextOffset === undefined) {
    const error = checkDueTimes(records);
    if (error !== undefined) throw error;
  }
  const { producerEpoch: epoch = 0, sequence, fenceProducerId } = request;
  return {
    records,
    isImmutable: true,
    count: validation.count,
    ...(producerId !== 0n && { producer: { id: producerId, epoch, sequence } }),
    ...(fenceProducerId !== undefined &&
      { fencedBy: { id: fenceProducerId, epoch } }),
    ...(expectNextOffset !== undefined &&
      { expectedOffset: expectNextOffset }),
  };
}
