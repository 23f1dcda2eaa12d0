/**
 * Moves the offsets of a consumer group on the leader. Positions are resolved as for
 * cursors, and are stored like the commit of a Kafka client that is not a member. A
 * shift moves the group's cursors instead, on the condition that they are unchanged.
 * A share group can be reset only where it has no queue, which sets the start of a new one.
 */
import type { GroupIdentity } from "../../../core/cluster/groups/consumer_group_types.ts";
import {
  formatRejection,
  type Plan,
} from "../../../core/cluster/retention/plan.ts";
import {
  describeGaps,
  describeMove,
  planCursorMoves,
} from "../../../core/cluster/retention/plan_records.ts";
import { isCold } from "../../../core/cold_read.ts";
import {
  isProglogError,
  outcomeOf,
  ProglogError,
} from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { quoteName } from "../../../core/names.ts";
import { Start } from "../../rpc/gen/log/v1/log_pb.ts";
import type * as api from "../../rpc/gen/proglog/v1/groups_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { readWhenWarm } from "../cold_reads.ts";
import { commitShift } from "../cursors/cursor_changes.ts";
import {
  describeClamps,
  type Destination,
  pinDestination,
  resolveShift,
  toDestination,
  toTargets,
} from "../cursors/destination.ts";
import {
  type OpenedLog,
  openLog,
  resolvePosition,
  searchPosition,
} from "../cursors/open_cursor.ts";
import { leaderContext } from "../leader_reads.ts";
import { planReport } from "../plan_report.ts";
import type { RaftGroup } from "../raft_group.ts";
import { alterOffsets } from "../share_groups/share_offsets.ts";
import { checkTopicName } from "../topics/topic_changes.ts";
import type { Call } from "../types.ts";
import {
  commitOffsets,
  NO_MEMBER,
} from "../kafka/consumer_groups/commit_offsets.ts";
import { toCursorName } from "../../group_cursor_names.ts";
import {
  currentMembers,
  groupBarrier,
  noSuchGroupError,
  type PartitionRef,
  pauseScan,
} from "../kafka/consumer_groups/group_access.ts";
import {
  authorizeGroup,
  findOwner,
  identifyGroup,
} from "../kafka/consumer_groups/group_store.ts";
import { describeLog } from "../../../core/cluster/logs/log_descriptions.ts";
import { requireTopic } from "../logs/live_topics.ts";
import {
  checkConfirmed,
  type OffsetPin,
  pinOffsets,
} from "../../../core/cluster/retention/plan_scope.ts";

type Request = Plain<api.ResetGroupRequest>;

/** Maximum number of partitions with a shift in flight, for one request. */
const CONCURRENT_SHIFTS_MAX = 256;

const HAS_MEMBERS = {
  reason: "has_members",
  explanation: "it has members",
  remedy:
    "stop its consumers first, and wait until they have left or timed out",
} as const;

const HAS_PENDING_OFFSETS = {
  reason: "has_pending_offsets",
  explanation:
    "an open transaction has offsets for it, and its commit would undo the reset",
  remedy: "wait until the transaction ends, or abort it",
} as const;

/** A partition whose offset moves. */
interface Target extends PartitionRef {
  readonly logId: LogId;
}

/** The change of one offset. */
interface Move extends Target, Destination {
  /** The offset at which the group would have resumed, if it has one. */
  readonly fromOffset: number | undefined;
}

/**
 * Moves the offsets of a group, and creates it if the request names topics. Throws
 * `not_found`, or `conflict` if the group has members or pending offsets.
 */
export async function resetGroup(
  raftGroup: RaftGroup,
  call: Call,
  request: Request,
): Promise<Fields<api.ResetGroupResponse>> {
  await groupBarrier(raftGroup, call, [request.name]);
  authorizeGroup(raftGroup, call.peer, request.name);
  const identity = identifyGroup(raftGroup, call.peer, request.name);
  const pin = pinOffsets(request);
  const moves: Move[] = [];
  for (const target of findTargets(raftGroup, call, request)) {
    await pauseScan(raftGroup, call);
    const move = await resolveMove(raftGroup, call, {
      request,
      identity,
      target,
    });
    moves.push(pinDestination(move, pin));
  }
  const { plan, ...totals } = planReset(raftGroup, identity, moves, pin);
  checkConfirmed(plan, request);
  if (!request.dryRun) {
    await commitMoves(raftGroup, call, { request, plan, moves });
  }
  return {
    ...totals,
    plan: planReport(plan, request),
    moves: moves.map(toOffsetMove),
  };
}

/**
 * Moves the offsets of a group relative to their committed values. Throws like
 * `resetGroup`, and `conflict` if one of them changes meanwhile.
 */
export async function shiftGroup(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<api.ShiftGroupRequest>,
): Promise<Fields<api.ResetGroupResponse>> {
  const { name, by } = request;
  await groupBarrier(raftGroup, call, [name]);
  authorizeGroup(raftGroup, call.peer, name);
  const identity = identifyGroup(raftGroup, call.peer, name);
  const targets = findTargets(raftGroup, call, request);
  if (findOwner(raftGroup, name) === undefined) throw noSuchGroupError(name);
  const pin = pinOffsets(request);
  const moves: Move[] = [];
  for (const target of targets) {
    await pauseScan(raftGroup, call);
    const opened = openLog(raftGroup, findLogName(raftGroup, target), call);
    const from = findResumeOffset(raftGroup, identity, opened);
    if (from === undefined) continue;
    const destination = pinDestination(resolveShift(opened, { from, by }), pin);
    moves.push({ ...target, ...destination, fromOffset: from });
  }
  if (moves.length === 0) {
    throw new ProglogError(
      "not_found",
      `Cannot shift consumer group ${
        quoteName(name)
      }: it has no committed offset in the selected partitions`,
    );
  }
  const { plan, ...totals } = planReset(raftGroup, identity, moves, pin);
  checkConfirmed(plan, request);
  if (!request.dryRun) await commitShifts(raftGroup, { identity, plan, moves });
  const omittedCount = targets.length - moves.length;
  const remarks = omittedCount === 0 ? plan.remarks : [
    ...plan.remarks,
    `there is no committed offset to shift in ${omittedCount} of ${targets.length} partitions`,
  ];
  return {
    ...totals,
    plan: planReport({ ...plan, remarks }, request),
    moves: moves.map(toOffsetMove),
  };
}

function toOffsetMove(
  { topic, partition, fromOffset, toOffset }: Move,
): Fields<api.OffsetMove> {
  return { topic, partition, fromOffset, toOffset };
}

function findTargets(
  raftGroup: RaftGroup,
  call: Call,
  request: Pick<Request, "name" | "topics" | "partitions">,
): Target[] {
  const { name, topics, partitions } = request;
  if (topics.length === 0 && raftGroup.coordinator.isShareGroup(name)) {
    throw shareGroupError(name);
  }
  if (partitions.length > 0 && topics.length !== 1) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot select partitions of ${topics.length} topics: name exactly one`,
    );
  }
  const names = topics.length > 0
    ? topics
    : findTopics(raftGroup, request.name);
  return [...new Set(names)].sort().flatMap((topic) => {
    checkTopicName(topic);
    raftGroup.guard.authorize(call.peer, topic, "consume");
    const { logIds } = requireTopic(raftGroup, topic);
    const selected = new Set(partitions.length ? partitions : logIds.keys());
    return [...selected].sort((a, b) => a - b).map((partition) => {
      const logId = logIds[partition];
      if (logId !== undefined) return { topic, partition, logId };
      throw new ProglogError(
        "not_found",
        `Topic "${topic}" has no partition ${partition}: its last is ${
          logIds.length - 1
        }`,
      );
    });
  });
}

/** Returns the topic of each offset of a group. Throws `not_found` if there is none. */
function findTopics(raftGroup: RaftGroup, groupId: string): string[] {
  const { consumerGroups, topics } = raftGroup.replica;
  if (findOwner(raftGroup, groupId) === undefined) {
    throw noSuchGroupError(groupId);
  }
  const logIds = [...consumerGroups.get(groupId)?.offsets.keys() ?? []];
  const names = logIds.flatMap((id) => topics.findByLog(id)?.topic.name ?? []);
  if (names.length > 0) return names;
  throw new ProglogError(
    "not_found",
    `Consumer group ${quoteName(groupId)} has no offsets: name a topic`,
  );
}

async function resolveMove(
  raftGroup: RaftGroup,
  call: Call,
  { request, identity, target }: {
    readonly request: Request;
    readonly identity: GroupIdentity;
    readonly target: Target;
  },
): Promise<Move> {
  const log = findLogName(raftGroup, target);
  const position = await searchPosition(raftGroup, call, { ...request, log }) ??
    request;
  return await readWhenWarm(leaderContext(raftGroup, call), () => {
    const opened = openLog(raftGroup, findLogName(raftGroup, target), call);
    const isPastEnd = position.start === Start.OFFSET &&
      position.offset > opened.log.endOffset;
    const toOffset = isPastEnd
      ? opened.log.stableOffset
      : resolvePosition(opened, position);
    if (isCold(toOffset)) return toOffset;
    const fromOffset = findResumeOffset(raftGroup, identity, opened);
    const destination = toDestination(opened, position, toOffset);
    return { ...target, ...destination, fromOffset };
  });
}

/** Returns the name of a partition's log. Throws `not_found` if it was deleted. */
function findLogName({ replica }: RaftGroup, { topic, logId }: Target): string {
  const name = replica.logs.name(logId);
  if (name !== undefined) return name;
  const message = `Topic "${topic}" was deleted during the reset`;
  throw new ProglogError("not_found", message);
}

/** Returns a group's offset in a log, if any. Throws `conflict` if it may not commit one. */
function findResumeOffset(
  { replica, coordinator }: RaftGroup,
  identity: GroupIdentity,
  { state: { id: logId } }: OpenedLog,
): number | undefined {
  const { consumerGroups, cursors } = replica;
  const offset = consumerGroups.getResumeOffset(identity, logId)?.offset;
  if (offset !== undefined) return offset < 0 ? undefined : offset;
  const { id, cursorName: name } = identity;
  if (cursors.get({ logId, name }) === undefined) return undefined;
  if (coordinator.isShareGroup(id)) throw shareGroupError(id);
  throw new ProglogError(
    "conflict",
    `Cannot reset consumer group ${quoteName(id)}: its position in ${
      describeLog(replica, logId)
    } belongs to another reader or to a queue`,
  );
}

/** Returns the error of a reset that concerns the queues of a share group. */
function shareGroupError(name: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot reset share group ${
      quoteName(name)
    } as a consumer group: reset its queue with \`proglog groups reset ${
      toCursorName(name)
    } --kind queue --topic TOPIC --to POSITION\``,
  );
}

function planReset(
  raftGroup: RaftGroup,
  { id, cursorName: name, owner }: GroupIdentity,
  moves: readonly Move[],
  pin: OffsetPin,
): { plan: Plan; skippedRecords: number; repeatedRecords: number } {
  const cursors = moves.map(({ opened, logId, fromOffset, toOffset }) => {
    const holder = raftGroup.replica.cursors.get({ logId, name })?.holder ?? "";
    const cursor = { name, holder, offset: fromOffset ?? toOffset };
    return describeMove(opened.state, cursor, toOffset);
  });
  const hasPendingOffsets = moves.some(({ logId }) =>
    raftGroup.replica.transactions.hasPendingOffset(id, logId)
  );
  const ownedBy = owner === ""
    ? ""
    : `, and ${owner} becomes its owner; for consumers that run as another user, run \`proglog access grant USER consume:group:NAME\``;
  const plan = {
    ...planCursorMoves(`reset consumer group ${quoteName(id)}`, cursors),
    remarks: [
      ...findOwner(raftGroup, id) === undefined
        ? [`the reset creates the group${ownedBy}`]
        : [],
      ...describeClamps(raftGroup.replica, moves),
      ...describeGaps(moves.map(({ opened }) => opened.state)),
    ],
    targets: toTargets(moves, pin),
    rejection: currentMembers(raftGroup, id).length > 0
      ? HAS_MEMBERS
      : hasPendingOffsets
      ? HAS_PENDING_OFFSETS
      : undefined,
  };
  return {
    plan,
    skippedRecords: cursors.reduce((sum, { skipped }) => sum + skipped, 0),
    repeatedRecords: cursors.reduce((sum, { repeated }) => sum + repeated, 0),
  };
}

/** Stores the new offsets. If only some are stored, the error says how many. */
async function commitMoves(
  raftGroup: RaftGroup,
  call: Call,
  { request: { name: groupId }, plan, moves }: {
    readonly request: Request;
    readonly plan: Plan;
    readonly moves: readonly Move[];
  },
): Promise<void> {
  if (plan.rejection === HAS_PENDING_OFFSETS) throw rejectionError(plan);
  const offsets = moves.map((target) => {
    // The commit names the topic, which must still be the one that was searched.
    findLogName(raftGroup, target);
    const { topic, partition, toOffset: offset } = target;
    return { topic, partition, offset, metadata: "" };
  });
  const commit = { groupId, claim: NO_MEMBER, offsets };
  const results = raftGroup.coordinator.isShareGroup(groupId)
    ? await createShareQueues(raftGroup, call, { groupId, moves })
    : await commitOffsets(raftGroup, call, commit);
  const failures = results.filter((result) => result !== undefined);
  const [cause] = failures;
  if (cause === undefined) return;
  if (cause === "not_coordinator") {
    const message = `Cannot ${plan.change}: this node is not the leader`;
    throw new ProglogError("not_leader", message, { outcome: "not_done" });
  }
  if (typeof cause === "string") {
    throw rejectionError({ ...plan, rejection: HAS_MEMBERS });
  }
  if (failures.length === moves.length) throw cause;
  throw new ProglogError(
    cause.code,
    `${cause.message}; ${
      moves.length - failures.length
    } of ${moves.length} partitions were reset`,
    { cause, outcome: "unknown" },
  );
}

/** Creates the queues of a share group at the new offsets, and returns the failure of each. */
async function createShareQueues(
  raftGroup: RaftGroup,
  call: Call,
  { groupId, moves }: {
    readonly groupId: string;
    readonly moves: readonly Move[];
  },
): Promise<(ProglogError | undefined)[]> {
  const topics = moves.map(({ topic: name, partition, toOffset }) => (
    { name, partitions: [{ partition, startOffset: toOffset }] }
  ));
  const results = await alterOffsets(raftGroup, call, { groupId, topics });
  return results.map(({ partitions }) => partitions![0]!.error);
}

/** Stores shifted offsets. If only some are stored, the error says how many. */
async function commitShifts(
  raftGroup: RaftGroup,
  { identity: { cursorName: name }, plan, moves }: {
    readonly identity: GroupIdentity;
    readonly plan: Plan;
    readonly moves: readonly Move[];
  },
): Promise<void> {
  if (plan.rejection !== undefined) throw rejectionError(plan);
  for (let start = 0; start < moves.length; start += CONCURRENT_SHIFTS_MAX) {
    const batch = moves.slice(start, start + CONCURRENT_SHIFTS_MAX);
    const results = await Promise.allSettled(
      batch.map(({ logId, fromOffset, toOffset: to }) =>
        commitShift(raftGroup, { logId, name }, { from: fromOffset!, to })
      ),
    );
    const failures = results.flatMap((result) => {
      if (result.status === "fulfilled") return [];
      if (isProglogError(result.reason)) return [result.reason];
      throw result.reason;
    });
    const cause = failures.find((error) => outcomeOf(error) === "unknown") ??
      failures[0];
    if (cause === undefined) continue;
    const doneCount = start + batch.length - failures.length;
    if (doneCount === 0) throw cause;
    // The code of the cause could invite a retry, which would shift some offsets twice.
    throw new ProglogError(
      "conflict",
      `${cause.message}; at least ${doneCount} of ${moves.length} partitions were shifted, so check the offsets before you retry`,
      { cause, outcome: "unknown" },
    );
  }
}

function rejectionError(plan: Plan): ProglogError {
  return new ProglogError("conflict", formatRejection(plan)!, {
    details: plan.rejection === HAS_PENDING_OFFSETS ? { kind: "withheld" } : {},
    outcome: "not_done",
  });
}
