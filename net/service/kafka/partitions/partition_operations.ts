/**
 * The operations on the partitions of topics. Except for redirected fetches,
 * only the leader serves them: they are not forwarded, and reject with `not_leader`
 * elsewhere. Each resolves to one outcome per partition, in the order of the request.
 */
import { releaseBytes } from "../../../../core/bytes/releasable_bytes.ts";
import type { Random } from "../../../../core/env.ts";
import { withOutcome } from "../../../../core/errors.ts";
import { Log } from "../../../rpc/gen/log/v1/log_pb.ts";
import { Admin } from "../../../rpc/gen/proglog/v1/admin_pb.ts";
import {
  always,
  type Dispatcher,
  type UnaryOperation,
} from "../../requests/dispatcher.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { PrepaidQuota } from "../../limits/subject_limits.ts";
import type { Call } from "../../types.ts";
import {
  type FetchPartitionsRequest,
  type FetchTask,
  PartitionFetch,
} from "./fetch_partitions.ts";
import type { Fetched, FetchResult } from "./fetch_types.ts";
import { FetchWaiter } from "./fetch_waiter.ts";
import { type Outcome, toFailure } from "../partition_lookup.ts";
import {
  findOffsets,
  type FoundOffset,
  type LogTrim,
  type OffsetQuery,
  type PartitionTrim,
  trimLog,
  trimPartitions,
} from "./partition_offsets.ts";
import { ReadAhead } from "./read_ahead.ts";
import { FetchHistory } from "./read_pass.ts";
import { SharedChunks } from "./shared_chunks.ts";
import { ScratchBuffer } from "../../records/scratch_buffer.ts";
import { WriteLane } from "./write_lane.ts";
import {
  type PendingWrite,
  proposeWrites,
  recordFailure,
  type WriteRequest,
  type WriteTask,
  type Written,
} from "./write_partitions.ts";
import { WriteWindow } from "./write_window.ts";

/** The operations on partitions. */
export interface PartitionOperations {
  /**
   * Appends batches and waits for their commit. If it rejects, none was appended.
   * The caller must have charged the request to `quota`.
   */
  readonly write: UnaryOperation<WriteRequest, Outcome<Written>[]>;
  /**
   * Resolves when the writes that a connection has started are decompressed and
   * charged. Returns undefined if they already are.
   */
  readonly waitForCharges: (connection: object) => Promise<void> | undefined;
  /** The rate limits, which apply before a request is read. */
  readonly quota: PrepaidQuota;
  /** Reads partitions. With a session, it omits those that have not changed. */
  readonly fetch: UnaryOperation<FetchPartitionsRequest, FetchResult>;
  readonly findOffsets: UnaryOperation<
    readonly OffsetQuery[],
    Outcome<FoundOffset | undefined>[]
  >;
  /** Deletes the oldest records, and resolves to the new start offsets. */
  readonly trim: UnaryOperation<readonly PartitionTrim[], Outcome<number>[]>;
  /** Issues the ID of an idempotent producer, on any node. It grants no access. */
  readonly issueProducerId: UnaryOperation<Random, bigint>;
}

const WRITE_SPEC = { method: Log.method.produce, servesRecords: true };
const READ_SPEC = { method: Log.method.consume, servesRecords: true };

/** Returns the operations on partitions. */
export function partitionOperations(
  dispatcher: Dispatcher,
): PartitionOperations {
  const getGroup = (): RaftGroup => dispatcher.node.raftGroup;
  const trim = dispatcher.unary(
    { method: Admin.method.trim, isUnlimited: true, isAudited: always },
    (_call, request: LogTrim) => trimLog(getGroup(), request),
  );
  const lanes = new WeakMap<object, WriteLane>();
  return {
    write: writeOperation(dispatcher, lanes),
    waitForCharges: (connection) => lanes.get(connection)?.waitForUnlock(),
    quota: dispatcher.quota,
    fetch: fetchOperation(dispatcher),
    findOffsets: dispatcher.unary(
      READ_SPEC,
      (call, queries) => findOffsets(getGroup(), call, queries),
    ),
    trim: (call, trims) => trimPartitions(getGroup(), call, { trims, trim }),
    issueProducerId: dispatcher.unary(
      WRITE_SPEC,
      (_call, random) => getGroup().producerIds.issue(random),
    ),
  };
}

/**
 * Returns the write operation. A request holds the lock of its connection until
 * its batches are proposed, so no wait reorders them.
 */
function writeOperation(
  dispatcher: Dispatcher,
  lanes: WeakMap<object, WriteLane>,
): PartitionOperations["write"] {
  const { quota } = dispatcher;
  const window = new WriteWindow(dispatcher.node.raftGroup.nodeBudget.limits);
  const propose = dispatcher.unary<WriteTask, PendingWrite[]>(
    WRITE_SPEC,
    (_call, task) => proposeWrites(task),
  );
  return async (call, request) => {
    const { raftGroup } = dispatcher.node;
    const arrival = raftGroup.transactions.nextArrival();
    let lane = lanes.get(request.connection);
    if (lane === undefined) {
      lane = new WriteLane(raftGroup.clock);
      lanes.set(request.connection, lane);
    }
    lane.blocks.beginRequest(arrival, request.connection);
    const turn = lane.lock();
    if (turn !== undefined) await turn;
    const task = { raftGroup, call, request, arrival, lane, window, quota };
    let outcomes: Promise<Outcome<Written>[]>;
    try {
      outcomes = Promise.all(await propose(call, task));
      lane.track(outcomes, arrival);
    } catch (cause) {
      const error = withOutcome(toFailure(cause), "not_done");
      for (const write of request.writes) recordFailure(task, write, error);
      lane.blocks.endRequest(arrival, request.connection);
      throw error;
    } finally {
      lane.unlock();
    }
    // Each batch has been copied, or keeps the request allocated until its commit.
    for (const { encoded } of request.writes) releaseBytes(encoded);
    try {
      return await outcomes;
    } finally {
      lane.untrack(arrival);
      lane.blocks.endRequest(arrival, request.connection);
    }
  };
}

/** The state that a connection keeps between its fetches. */
type FetchConnection = Pick<FetchTask, "history" | "waiter">;

/** Returns a function that adds the dependencies and the connection's state to a fetch. */
export function createTaskBuilder<Request extends { connection: object }>(
  dispatcher: Dispatcher,
): (call: Call, request: Request) => FetchTask<Request> {
  const connections = new WeakMap<object, FetchConnection>();
  const buffers = new ScratchBuffer();
  return (call, request) => {
    const { raftGroup } = dispatcher.node;
    let connection = connections.get(request.connection);
    if (connection === undefined) {
      const history = new FetchHistory(new ReadAhead(raftGroup, call));
      connection = { history, waiter: new FetchWaiter(raftGroup) };
      connections.set(request.connection, connection);
    }
    const { history, waiter } = connection;
    return { raftGroup, call, request, history, waiter, buffers };
  };
}

function fetchOperation(dispatcher: Dispatcher): PartitionOperations["fetch"] {
  const toTask = createTaskBuilder<FetchPartitionsRequest>(dispatcher);
  const chunks = new SharedChunks(dispatcher.node.raftGroup.nodeBudget);
  return dispatcher.unary<FetchPartitionsRequest, FetchResult>(
    { ...READ_SPEC, responseBytes: ({ outcomes }) => countBytes(outcomes) },
    (call, request) => new PartitionFetch(toTask(call, request), chunks).run(),
  );
}

/** Returns the size of the records in the outcomes of a fetch. */
export function countBytes(
  outcomes: Iterable<Outcome<Pick<Fetched, "parts">>>,
): number {
  let bytes = 0;
  for (const outcome of outcomes) {
    if (!("parts" in outcome)) continue;
    for (const part of outcome.parts) bytes += part.length;
  }
  return bytes;
}
