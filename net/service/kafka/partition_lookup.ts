/** Authorizes the partitions of a request, and finds their logs. */
import type { Action } from "../../../core/actions.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import { logNameBarrier } from "../barriers.ts";
import { possiblyHiddenLogError } from "../logs/log_lookup.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { ServedLog } from "../replica.ts";
import type { Partition, PlannedLog } from "../request_plan.ts";
import type { Call } from "../types.ts";
import { checkNotRestoring } from "../logs/restore_gate.ts";

/** A partition as a request names it. */
export interface PartitionName {
  readonly topic: string;
  /** The ID of the topic's first log. If set, no other topic of the name matches. */
  readonly topicId?: number | undefined;
  readonly partition: number;
}

export type { Partition };

/** The result for one partition. A request can fail for some and succeed for others. */
export type Outcome<T> = T | ProglogError;

/** Returns a `ProglogError` as a value, and rethrows anything else. */
export function toFailure(error: unknown): ProglogError {
  if (isProglogError(error)) return error;
  throw error;
}

/**
 * Looks up partitions in the node's plan. The policy's object is the name of the
 * topic. It caches the last topic, so it must not be kept across a wait.
 */
export class PartitionLookup {
  readonly #raftGroup: RaftGroup;
  readonly #call: Call;
  readonly #action: Action;
  #name: string | undefined;
  #topic: Outcome<PlannedLog> | undefined;
  #notFoundError: ProglogError | undefined;
  #unknownIdError: ProglogError | undefined;

  constructor(raftGroup: RaftGroup, call: Call, action: Action) {
    this.#raftGroup = raftGroup;
    this.#call = call;
    this.#action = action;
  }

  /** Whether a lookup has failed with `not_found`, which needs `confirmState`. */
  get hasMissed(): boolean {
    return (this.#notFoundError ?? this.#unknownIdError) !== undefined;
  }

  /** Returns a partition, or the reason why the caller cannot access it. */
  find({ topic: name, topicId, partition }: PartitionName): Outcome<Partition> {
    if (name !== this.#name) {
      this.#name = name;
      this.#topic = this.#findTopic(name);
    }
    const topic = this.#topic;
    if (topic instanceof ProglogError) return topic;
    if (topicId !== undefined && topic?.logId !== topicId) {
      return this.#missId(name);
    }
    return (topic && this.#raftGroup.plan.findPartition(topic, partition)) ??
      this.#miss(name);
  }

  #findTopic(name: string): Outcome<PlannedLog> | undefined {
    const { plan, replica } = this.#raftGroup;
    try {
      const topic = plan.findTopic(this.#call.peer, name, this.#action);
      return topic && (checkNotRestoring(replica, topic.logId) ?? topic);
    } catch (error) {
      return toFailure(error);
    }
  }

  #missId(name: string): ProglogError {
    if (this.#raftGroup.replica.isSkippingCommands) return this.#miss(name);
    return this.#unknownIdError ??= new ProglogError(
      "not_found",
      "There is no topic with this ID",
      { details: { kind: "unknown_topic_id" } },
    );
  }

  /** Returns one error for all misses, because a request may have very many. */
  #miss(name: string): ProglogError {
    return this.#notFoundError ??= this.#raftGroup.replica.isSkippingCommands
      ? possiblyHiddenLogError(quoteName(name))
      : new ProglogError("not_found", "The topic or partition does not exist");
  }
}

/**
 * Resolves when this node has applied everything that was committed before the
 * call, and still leads. It must precede a response that a partition or an offset
 * does not exist. Rejects with `not_leader`.
 */
export async function confirmState(
  raftGroup: RaftGroup,
  call: Call,
): Promise<void> {
  await catchUp(raftGroup, call);
  await raftGroup.leaderTerm.confirm();
}

/** Like `confirmState`, but also succeeds on a follower. */
export async function catchUp(raftGroup: RaftGroup, call: Call): Promise<void> {
  try {
    await logNameBarrier(raftGroup, call.signal);
  } catch (error) {
    const cause = toFailure(error);
    const options = { outcome: "not_done", cause } as const;
    throw new ProglogError("not_leader", cause.message, options);
  }
}

/** The partitions of a request, and the action for which it needs them. */
export interface PartitionQuery {
  readonly action: Action;
  readonly names: readonly PartitionName[];
}

/**
 * Returns the partitions of a request. The result is a promise if it needs a barrier,
 * because the leadership is not confirmed or a partition is unknown. It may then reject
 * with `not_leader`.
 */
export function findPartitions(
  raftGroup: RaftGroup,
  call: Call,
  query: PartitionQuery,
): Outcome<Partition>[] | Promise<Outcome<Partition>[]> {
  const { leaderTerm } = raftGroup;
  return leaderTerm.confirmed === undefined
    ? leaderTerm.confirm().then(() => findOnLeader(raftGroup, call, query))
    : findOnLeader(raftGroup, call, query);
}

function findOnLeader(
  raftGroup: RaftGroup,
  call: Call,
  { action, names }: PartitionQuery,
): Outcome<Partition>[] | Promise<Outcome<Partition>[]> {
  const lookup = new PartitionLookup(raftGroup, call, action);
  const partitions = names.map((name) => lookup.find(name));
  if (!lookup.hasMissed) return partitions;
  return confirmState(raftGroup, call).then(() => {
    const confirmed = new PartitionLookup(raftGroup, call, action);
    return names.map((name) => confirmed.find(name));
  });
}

/** Returns the error for an offset outside a log. */
export function outOfRangeError(log: ServedLog, offset: number): ProglogError {
  return new ProglogError(
    "offset_out_of_range",
    `Offset ${offset} is out of range: the partition starts at ${log.lowestOffset} and its next offset is ${log.endOffset}`,
  );
}
