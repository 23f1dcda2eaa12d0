/** Creates, describes, commits, resets and deletes a cursor on the leader. */
import {
  type CursorCommand,
  type CursorRef,
  encodeCursorCommand,
} from "../../../core/cluster/cursors/cursor_commands.ts";
import type { CursorState } from "../../../core/cluster/cursors/cursors.ts";
import {
  asOpenEnded,
  type Plan,
} from "../../../core/cluster/retention/plan.ts";
import {
  describeDroppedJobs,
  planCursorDeletion,
  planCursorMove,
  toQueueMove,
} from "../../../core/cluster/retention/plan_records.ts";
import { encodeQueueCommand } from "../../../core/cluster/queues/queue_commands.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import { countStoredJobs } from "../../../core/cluster/queues/store_state.ts";
import type { Command } from "../../../core/cluster/replicated_state.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import { ProglogError } from "../../../core/errors.ts";
import { Start } from "../../rpc/gen/log/v1/log_pb.ts";
import type {
  CommitRequest as CommitMessage,
  Cursor,
  DeleteCursorRequest,
  DeleteCursorResponse,
  PutCursorRequest,
  ResetRequest,
  ResetResponse,
  ShiftRequest,
} from "../../rpc/gen/proglog/v1/consumers_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import {
  checkNoGroupMembers,
  checkNoPendingOffset,
  resolveCursorCreator,
} from "../kafka/consumer_groups/native_access.ts";
import type { RaftGroup } from "../raft_group.ts";
import { repeatOnLeader } from "../leader_reads.ts";
import { planReport } from "../plan_report.ts";
import { executeCommand, type GroupReplica } from "../replica.ts";
import type { Call } from "../types.ts";
import { commitError } from "./commit_queue.ts";
import { authorizeCursor, checkCursorNotDenied } from "./cursor_access.ts";
import { computeListedLag } from "./cursor_lag.ts";
import {
  describeClamps,
  type Destination,
  pinDestination,
  resolveShift,
  toDestination,
  toTargets,
} from "./destination.ts";
import {
  type DroppedJobs,
  keepHistory,
  planDroppedJobs,
} from "../dropped_jobs.ts";
import { describeRevivedJobs } from "../revived_jobs.ts";
import { beginQueue } from "../revived_letters.ts";
import {
  cursorRef,
  type OpenedLog,
  openLog,
  resolvePosition,
  searchPosition,
} from "./open_cursor.ts";
import {
  checkNotRestoring,
  requireRestoredOrRestorer,
} from "../logs/restore_gate.ts";
import { CURSORS, QUEUES } from "../../../core/cluster/section_tags.ts";
import {
  describeLog,
  describeLogQueue,
  describeReader,
  type TopicCatalog,
} from "../../../core/cluster/logs/log_descriptions.ts";
import {
  checkConfirmed,
  type Confirmation,
  pinOffsets,
} from "../../../core/cluster/retention/plan_scope.ts";

/** The position, lease and lag of a cursor. */
export type CursorInfo = Plain<Cursor>;

/** A request to commit the position of a cursor. */
export type CommitRequest = Plain<CommitMessage>;

/**
 * Creates a cursor if it does not exist, and sets its retention hold: the
 * number of unprocessed bytes that retention must keep for it.
 */
export async function putCursor(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<PutCursorRequest>,
): Promise<CursorInfo | Cold> {
  const search = searchPosition(raftGroup, call, request);
  const position = search === undefined ? request : await search;
  const openedLog = openLog(raftGroup, request.log, call);
  const ref = cursorRef(openedLog, request.name);
  requireRestoredOrRestorer(raftGroup, call, ref.logId);
  // A restored cursor stays behind the deleted records, which are its count of lost ones.
  const keepsOffset = position.start === Start.OFFSET &&
    position.offset < openedLog.log.lowestOffset &&
    checkNotRestoring(raftGroup.replica, ref.logId) !== undefined;
  const offset = keepsOffset
    ? position.offset
    : resolvePosition(openedLog, position);
  if (isCold(offset)) return offset;
  const { holdBytesMax } = request;
  // A hold can fill the disk, so setting one requires "admin".
  if (holdBytesMax) {
    raftGroup.guard.authorize(call.peer, openedLog.name, "admin");
  }
  const existing = raftGroup.replica.cursors.get(ref);
  checkCursorNotDenied(raftGroup, call.peer, ref, "consume");
  // Removing a hold lets retention delete records that the cursor's owner has
  // not processed.
  if (holdBytesMax === 0 ? existing?.holdBytesMax : holdBytesMax && existing) {
    authorizeCursor(raftGroup, call.peer, { cursor: ref, access: "manage" });
  } else if (existing === undefined) {
    authorizeCursor(raftGroup, call.peer, { cursor: ref, access: "use" });
  }
  const createdBy = existing === undefined
    ? resolveCursorCreator(raftGroup, call.peer, ref)
    : call.peer.subject;
  await changeCursor(raftGroup, {
    kind: "put",
    ...ref,
    offset,
    holdBytesMax,
    createdBy,
  });
  const info = describeCursor(raftGroup, openedLog, request.name);
  if (!isCold(info)) return info;
  // The change is already committed, so only the read of the description is
  // retried.
  return await repeatOnLeader(
    raftGroup,
    call,
    () =>
      describeCursor(
        raftGroup,
        openLog(raftGroup, request.log, call),
        request.name,
      ),
  );
}

/** Commits the position of a cursor. Throws `fenced` if another reader has the lease. */
export async function commitCursor(
  raftGroup: RaftGroup,
  call: Call,
  { log, name, nextOffset: offset, epoch, durable }: CommitRequest,
): Promise<Record<never, never>> {
  const openedLog = openLog(raftGroup, log, call);
  const { commits, leases } = raftGroup.consumers;
  const ref = cursorRef(openedLog, name);
  const release = epoch === 0 ? leases.pendingRelease(ref) : undefined;
  if (release !== undefined) await release;
  const cursor = admitCommit(raftGroup, call, { openedLog, name, offset });
  const isFenced = epoch !== cursor.epoch &&
    (epoch !== 0 || cursor.holder !== "");
  if (isFenced) throw commitError({ name, epoch }, "fenced");
  const written = commits.add({ ...ref, epoch, offset });
  if (durable) {
    commits.flush();
    await written;
  }
  return {};
}

/** Returns a cursor, or throws unless the caller may commit it. It ignores the lease. */
export function admitCommit(
  raftGroup: RaftGroup,
  call: Call,
  { openedLog, name, offset }: {
    readonly openedLog: OpenedLog;
    readonly name: string;
    readonly offset: number;
  },
): CursorState {
  const cursor = requireCursor(raftGroup, openedLog, name);
  checkNotQueue(raftGroup, cursor);
  authorizeCursor(raftGroup, call.peer, { cursor, access: "use" });
  checkNoGroupMembers(raftGroup, cursor);
  checkCommitOffset(raftGroup.replica, openedLog, offset);
  return cursor;
}

/** Moves a cursor, which ends its lease. */
export async function resetCursor(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<ResetRequest>,
): Promise<Fields<ResetResponse> | Cold> {
  const search = searchPosition(raftGroup, call, request);
  const position = search === undefined ? request : await search;
  const openedLog = openLog(raftGroup, request.log, call);
  const cursor = requireCursor(raftGroup, openedLog, request.name);
  admitMove(raftGroup, call, cursor);
  const resolved = resolvePosition(openedLog, position);
  if (isCold(resolved)) return resolved;
  const { plan, toOffset: offset } = planMove(raftGroup.replica, request, {
    cursor,
    destination: toDestination(openedLog, position, resolved),
  });
  const ref = cursorRef(openedLog, request.name);
  const reset = () =>
    changeCursor(raftGroup, { kind: "reset", ...ref, offset });
  const queue = raftGroup.replica.queues.get(cursor);
  if (queue === undefined) {
    checkConfirmed(plan, request);
    if (!request.dryRun) await reset();
    return { plan: planReport(plan, request) };
  }
  const isReplay = position.start === Start.EARLIEST;
  const move = { queue, toOffset: offset, isReplay };
  const dropped = await planDroppedJobs(raftGroup, call, move);
  const queuePlan = toQueuePlan(plan, move, dropped);
  const revived = await describeRevivedJobs(raftGroup, call, move);
  checkConfirmed(queuePlan, request);
  if (!request.dryRun) {
    await keepHistory(raftGroup, call, move);
    await reset();
  }
  const remarks = [
    ...plan.remarks,
    ...revived,
    ...describeDroppedJobs(dropped),
  ];
  return { plan: planReport({ ...queuePlan, remarks }, request) };
}

/**
 * Makes the plan of a cursor's move count jobs. A reset forgets all finished jobs from its
 * target on, so even a move forward repeats those that have overtaken an open one.
 */
function toQueuePlan(
  plan: Plan,
  { queue, toOffset }: {
    readonly queue: QueueState;
    readonly toOffset: number;
  },
  dropped: DroppedJobs,
): Plan {
  const { finished, store } = queue;
  const openCount = finished.countOpenBelow(toOffset);
  const end = Math.max(finished.end, toOffset);
  const finishedCount = end - toOffset -
    (finished.countOpenBelow(end) - openCount);
  // The main line counts the open jobs of the store as finished.
  const keptCount = countStoredJobs(store) - dropped.count;
  return {
    ...plan,
    cursors: plan.cursors.map((move) => ({
      ...toQueueMove(move, { openCount, storedCount: dropped.count }),
      repeated: Math.max(0, finishedCount - keptCount),
    })),
  };
}

/** Moves a cursor relative to its committed offset, which ends its lease. */
export async function shiftCursor(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<ShiftRequest>,
): Promise<Fields<ResetResponse>> {
  const openedLog = openLog(raftGroup, request.log, call);
  const cursor = requireCursor(raftGroup, openedLog, request.name);
  admitMove(raftGroup, call, cursor);
  checkNotQueue(raftGroup, cursor);
  const from = cursor.offset;
  const { plan, toOffset } = planMove(raftGroup.replica, request, {
    cursor,
    destination: resolveShift(openedLog, { from, by: request.by }),
  });
  checkConfirmed(plan, request);
  if (!request.dryRun) {
    await commitShift(raftGroup, cursor, { from, to: toOffset });
  }
  return { plan: planReport(plan, request) };
}

/** Moves a cursor if it is still at `from` when the command is applied. Throws `conflict` otherwise. */
export async function commitShift(
  raftGroup: RaftGroup,
  cursor: CursorRef,
  { from, to }: { readonly from: number; readonly to: number },
): Promise<void> {
  // A member or a transaction may have arrived since the shift was planned.
  checkNoGroupMembers(raftGroup, cursor);
  checkNoPendingOffset(raftGroup, cursor);
  await changeCursor(raftGroup, {
    kind: "reset",
    logId: cursor.logId,
    name: cursor.name,
    offset: to,
    expectedOffset: from,
  });
}

/** Throws unless the caller may reset or shift a cursor now. */
function admitMove(
  raftGroup: RaftGroup,
  call: Call,
  cursor: CursorState,
): void {
  authorizeCursor(raftGroup, call.peer, { cursor, access: "manage" });
  checkNoGroupMembers(raftGroup, cursor);
  checkNoPendingOffset(raftGroup, cursor);
}

/** Returns the plan of a move and its offset, within what the request has confirmed. */
function planMove(
  replica: GroupReplica,
  request: Confirmation,
  { cursor, destination }: {
    readonly cursor: CursorState;
    readonly destination: Destination;
  },
): { readonly plan: Plan; readonly toOffset: number } {
  const pin = pinOffsets(request);
  const pinned = pinDestination(destination, pin);
  // A consumer that has passed the confirmed end of a forward move stays where it is. A
  // queue cannot, because its position may have passed jobs that are still open.
  const mayStay = request.confirmed?.repeatedRecords === 0 &&
    replica.queues.get(cursor) === undefined;
  const toOffset = mayStay
    ? Math.max(pinned.toOffset, Math.min(cursor.offset, destination.toOffset))
    : pinned.toOffset;
  const plan = {
    ...planCursorMove(replica, cursor, { log: pinned.opened.state, toOffset }),
    remarks: describeClamps(replica, [pinned]),
    targets: toTargets([pinned], pin),
  };
  return { plan, toOffset };
}

/** Deletes a cursor, and returns its last state. */
export async function deleteCursor(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<DeleteCursorRequest>,
): Promise<Fields<DeleteCursorResponse> | Cold> {
  const openedLog = openLog(raftGroup, request.log, call);
  const cursor = requireCursor(raftGroup, openedLog, request.name);
  authorizeCursor(raftGroup, call.peer, { cursor, access: "delete" });
  checkNoGroupMembers(raftGroup, cursor);
  const info = describeCursor(raftGroup, openedLog, request.name);
  if (isCold(info)) return info;
  const effect = planCursorDeletion(raftGroup.replica, cursor, {
    log: openedLog.state,
    queue: raftGroup.replica.queues.get(cursor),
  });
  const plan = asOpenEnded(effect, [cursor.logId]);
  checkConfirmed(plan, request);
  const ref = cursorRef(openedLog, request.name);
  if (!request.dryRun) {
    await changeCursor(raftGroup, { kind: "delete", ...ref });
  }
  return { cursor: info, plan: planReport(plan, request) };
}

/** Returns the description of a cursor, or `Cold`. Throws `not_found`. */
export function describeCursor(
  raftGroup: RaftGroup,
  openedLog: OpenedLog,
  name: string,
): CursorInfo | Cold {
  const cursor = requireCursor(raftGroup, openedLog, name);
  const { clock, consumers, replica } = raftGroup;
  const queue = replica.queues.get(cursor);
  const lag = computeListedLag(raftGroup, {
    ...openedLog,
    cursor,
    queue,
    replica,
    nowMs: clock.wallMs(),
  });
  if (isCold(lag)) return lag;
  return {
    ...cursor,
    ...lag,
    log: openedLog.name,
    nextOffset: cursor.offset,
    waiting: consumers.leases.countWaiters(cursor),
    lagRecords: lag.records,
    lagBytes: lag.bytes,
    lagMs: lag.ageMs,
    lagMinMs: lag.ageMinMs,
  };
}

/** Executes a command after all pending commits, and notifies the cursor's readers. */
export async function changeCursor(
  raftGroup: RaftGroup,
  command: Exclude<CursorCommand, { kind: "commit" }>,
): Promise<void> {
  const execute = () => executeAndNotify(raftGroup, command);
  if (command.kind === "reset" && raftGroup.replica.queues.get(command)) {
    await beginQueue(raftGroup, command, execute);
  } else await execute();
}

async function executeAndNotify(
  { replica, consumers: { commits, leases, queues } }: RaftGroup,
  command: Exclude<CursorCommand, { kind: "commit" }>,
): Promise<void> {
  commits.flush();
  const bytes = encodeCursorCommand(command);
  const queue = command.kind === "reset"
    ? replica.queues.get(command)
    : undefined;
  // A reset removes the cursor's work queue, so the next entry recreates it.
  await Promise.all([
    executeCommand(replica, { section: CURSORS, bytes }),
    queue && executeCommand(replica, reopenCommand(queue)),
  ]);
  leases.cursorChanged(command);
  queues.cursorChanged(command);
}

/** Throws `conflict` if a cursor is a work queue. */
export function checkNotQueue({ replica }: RaftGroup, cursor: CursorRef): void {
  if (replica.queues.get(cursor) === undefined) return;
  throw new ProglogError(
    "conflict",
    `Cannot use ${
      describeLogQueue(replica, cursor)
    } as a cursor: only workers move it`,
    { details: { cursor: cursor.name } },
  );
}

/** Throws `offset_out_of_range` for an offset that no reader can have reached. */
export function checkCommitOffset(
  catalog: TopicCatalog,
  { log, name }: Pick<OpenedLog, "log" | "name">,
  offset: number,
): void {
  if (offset <= log.endOffset) return;
  throw new ProglogError(
    "offset_out_of_range",
    `Cannot commit up to offset ${offset}: ${
      describeLog(catalog, name)
    } ends at ${log.endOffset}`,
    {
      details: {
        offset,
        lowest_offset: log.lowestOffset,
        highest_offset: log.endOffset - 1,
      },
    },
  );
}

function requireCursor(
  raftGroup: RaftGroup,
  openedLog: OpenedLog,
  name: string,
): CursorState {
  const cursor = raftGroup.replica.cursors.get(cursorRef(openedLog, name));
  if (cursor !== undefined) return cursor;
  throw new ProglogError(
    "not_found",
    `There is no ${describeReader(name)} on ${
      describeLog(raftGroup.replica, openedLog.name)
    }`,
    { details: { log: openedLog.name, cursor: name } },
  );
}

/**
 * Returns the command that recreates a queue with the same settings, starting
 * at its cursor.
 */
function reopenCommand(queue: QueueState): Command {
  const offset = queue.finished.floor;
  const bytes = encodeQueueCommand({
    ...queue,
    kind: "open",
    offset,
    createdBy: "",
  });
  return { section: QUEUES, bytes };
}
