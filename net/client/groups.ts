/** The API of the client for the consumer groups of Kafka clients. */
import { ProglogError } from "../../core/errors.ts";
import {
  type Checks,
  invalidArgumentError,
  listOf,
  mapOf,
  nonEmptyText,
  omittable,
  oneOf,
  optional,
  readOptions,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { PARTITION_COUNT_MAX } from "../../core/limits.ts";
import { toAge } from "../../core/timing/age.ts";
import {
  type GroupInfo as WireGroup,
  type GroupMember as WireMember,
  type GroupPartition as WirePartition,
  Groups as Service,
  type ImportOffsetsRequestSchema,
  type ImportOffsetsResponse,
  type Lag as WireLag,
  type ResetGroupResponse,
} from "../rpc/gen/proglog/v1/groups_pb.ts";
import { ConfigOperation } from "../rpc/gen/proglog/v1/topics_pb.ts";
import { STARTS } from "../rpc/log_messages.ts";
import type { MessageInitShape } from "../rpc/protobuf.ts";
import { checkShift, type CursorPosition } from "./cursors.ts";
import { fromWirePlan, isDryRun, type Mode, type Plan } from "./plan.ts";
import type { LeaderCall } from "./unary.ts";
import { checkArgumentCount } from "./arguments.ts";
import {
  type ChangeMode,
  type Confirmable,
  EMPTY_SCOPE,
  toConfirmable,
  toModeFields,
} from "./plan_scope.ts";

/** A consumer group, as reported by the leader. */
export interface GroupInfo {
  /** The group ID. Clients choose it, so it may contain any character. */
  readonly name: string;
  /**
   * The state: "Empty" or "Stable". During a rebalance it is "PreparingRebalance" or
   * "CompletingRebalance" in a classic group, and otherwise "Assigning" or "Reconciling".
   */
  readonly state: string;
  /** The group protocol: "classic", "consumer" (KIP-848) or "share". */
  readonly type?: string | undefined;
  /** The subject that owns the group; undefined if none does. */
  readonly owner: string | undefined;
  /** The kind of group, such as "consumer" or "connect"; empty if it never had members. */
  readonly protocolType: string;
  /** The assignment strategy, such as "range"; empty if there are no members. */
  readonly protocol: string;
  /** The number of members. */
  readonly memberCount: number;
  /**
   * The time of the last commit or change of members, in milliseconds since the
   * Unix epoch; undefined if it is unknown.
   */
  readonly activeMs: number | undefined;
  /** The lag over all of `topics`. */
  readonly lag: GroupLag;
  /** The topics in which the group has an offset or an assignment, ordered by name. */
  readonly topics: readonly GroupTopic[];
  /** The members. It is empty in the results of {@link Groups.list}. */
  readonly members: readonly GroupMember[];
  /** The settings that are set, if any. It is absent in the results of {@link Groups.list}. */
  readonly configs?: Readonly<Record<string, string>>;
  /**
   * "Paused" if all queues of a share group are paused, and "PartlyPaused" if some are.
   * Otherwise it is absent.
   */
  readonly pauseState?: string;
}

/** The records that a group has not processed, in partitions with a committed offset. */
export interface GroupLag {
  /** The number of records. In a compacted topic it is an upper bound. */
  readonly records: number;
  /** Approximate size of the records, in bytes. */
  readonly bytes: number;
  /** Age of the oldest record in milliseconds; 0 if there is none. */
  readonly ageMs: number;
  /**
   * A lower bound on the age in milliseconds, which may be 0. It is set only if `ageMs` is
   * not exact, because the record is archived or its time is in the future.
   */
  readonly ageMinMs?: number | undefined;
  /**
   * Estimated milliseconds until retention deletes one of the records; undefined if
   * there is no lag or no retention limit.
   */
  readonly timeToLossMs: number | undefined;
  /** The number of records that were deleted before they were processed. */
  readonly lostRecords: number;
  /** The number of further records that an open transaction withholds, if there are any. */
  readonly withheldRecords?: number;
}

/** The progress of a group in one topic. */
export interface GroupTopic {
  /** The name of the topic. */
  readonly topic: string;
  /** The lag over all partitions. */
  readonly lag: GroupLag;
  /** The number of partitions that have records but no committed offset. `lag` omits them. */
  readonly uncommittedCount: number;
  /**
   * The worst-case lag in those partitions: all their retained records. It is
   * undefined if there are none, or if they are unreadable.
   */
  readonly uncommittedLag?: GroupLag | undefined;
  /**
   * The values in effect in this topic that differ from the settings of a share group,
   * because its queue has others. It is absent in the results of {@link Groups.list}.
   */
  readonly overrides?: Readonly<Record<string, string>>;
  /** All partitions in order. It is empty in the results of {@link Groups.list}. */
  readonly partitions: readonly GroupPartition[];
}

/** The progress of a group in one partition. */
export interface GroupPartition {
  /** The number of the partition. */
  readonly partition: number;
  /** The first offset that is not processed; undefined if the group has committed none. */
  readonly committedOffset: number | undefined;
  /** The offset that the partition's next record will get. */
  readonly nextOffset: number;
  /** The lag. It is zero if the group has committed no offset. */
  readonly lag: GroupLag;
  /** The ID of the member to which the partition is assigned; undefined for none. */
  readonly memberId: string | undefined;
}

/** A member of a group. */
export interface GroupMember {
  /** The member ID. */
  readonly id: string;
  /** The name of a static member; otherwise undefined. */
  readonly instanceId: string | undefined;
  /** The client ID of the consumer. */
  readonly clientId: string;
  /** The address from which the consumer joined. */
  readonly clientHost: string;
  /** The assigned partitions of each topic. */
  readonly assignments: readonly {
    readonly topic: string;
    readonly partitions: readonly number[];
  }[];
  /** The assignments after the current rebalance; undefined in a classic group. */
  readonly targetAssignments?: GroupMember["assignments"] | undefined;
}

/** Selects the groups that meet all conditions that are set. */
export interface GroupFilter {
  /** The names of the groups. An empty list selects none. */
  readonly names?: readonly string[];
  /** The start of the name. */
  readonly prefix?: string;
  /** The subject that owns the group. */
  readonly owner?: string;
  /** The minimum time without members and commits, in milliseconds. */
  readonly idleMs?: WholeNumber;
  /** A topic in which the group has an offset or an assignment. */
  readonly topic?: string;
}

/** The partitions that a reset moves, and their new position. */
export interface GroupReset extends CursorPosition {
  /** The topics. Defaults to all in which the group has an offset. */
  readonly topics?: readonly string[];
  /** The partitions, if `topics` names one topic. Defaults to all. */
  readonly partitions?: readonly WholeNumber[];
}

/** The partitions that a shift moves, and its distance. */
export interface GroupShift extends Pick<GroupReset, "topics" | "partitions"> {
  /** The number to add to each committed offset. A negative number moves it back. */
  readonly by: number;
}

/** The result of {@link Groups.reset} and {@link Groups.shift}. */
export interface GroupResetResult {
  /** The effect of the reset. It lists the cursors of at most 100 partitions. */
  readonly plan: Plan;
  /** The number of records that the group will miss, in all partitions. */
  readonly skippedRecords: number;
  /** The number of records that the group will read again, in all partitions. */
  readonly repeatedRecords: number;
  /** The change in each partition, ordered by topic and partition. */
  readonly moves: readonly OffsetMove[];
}

/** The change of a group's offset in one partition. */
export interface OffsetMove {
  /** The name of the topic. */
  readonly topic: string;
  /** The number of the partition. */
  readonly partition: number;
  /** The offset before the reset; undefined if the group had none. */
  readonly fromOffset: number | undefined;
  /** The offset after the reset. */
  readonly toOffset: number;
}

/** The result of {@link Groups.delete}. */
export interface DeletedGroups extends Confirmable {
  /** The number of groups that were deleted, or would be in a dry run. */
  readonly deletedCount: number;
  /** The names of the first 100 of them. */
  readonly deleted: readonly string[];
  /** The number of selected groups that were kept because they have members. */
  readonly activeCount: number;
  /** The names of the first 100 of them. */
  readonly active: readonly string[];
  /**
   * The number of open jobs that the deleted share groups drop, unless it is 0. In a
   * compacted topic it is an upper bound.
   */
  readonly openCount?: number;
  /** The part of `openCount` that waits on disk, unless it is 0. */
  readonly waitingCount?: number;
  /** The number of dead jobs that are deleted with the share groups, unless it is 0. */
  readonly deadCount?: number;
}

const FILTER_CHECKS = {
  names: optional(listOf(text)),
  prefix: optional(text),
  owner: optional(nonEmptyText),
  idleMs: optional(wholeNumber),
  topic: optional(nonEmptyText),
} satisfies Checks<GroupFilter>;

/** A filter that is null or empty must not widen a deletion. */
const DELETE_CHECKS = {
  names: omittable(listOf(text)),
  prefix: omittable(nonEmptyText),
  owner: omittable(nonEmptyText),
  idleMs: omittable(wholeNumber),
  topic: omittable(nonEmptyText),
} satisfies Checks<GroupFilter>;

const RESET_CHECKS = {
  topics: omittable(listOf(nonEmptyText)),
  partitions: omittable(listOf(checkPartition)),
  start: optional(oneOf(STARTS)),
  offset: optional(wholeNumber),
} satisfies Checks<GroupReset>;

const SHIFT_CHECKS = {
  topics: RESET_CHECKS.topics,
  partitions: RESET_CHECKS.partitions,
  by: checkShift,
} satisfies Checks<GroupShift>;

/**
 * Manages the consumer groups of Kafka clients. Available as `ProglogClient.groups`.
 * A user may use the groups that it owns or has a grant for, and all groups with "admin" on "*".
 */
export class Groups {
  readonly #callLeader: LeaderCall;
  readonly #callLeaderOnce: LeaderCall;

  /**
   * Use `ProglogClient.groups` instead.
   * @internal
   */
  constructor(callLeader: LeaderCall, callLeaderOnce: LeaderCall) {
    this.#callLeader = callLeader;
    this.#callLeaderOnce = callLeaderOnce;
  }

  /** Yields the matching groups with their lag in each topic, ordered by name. */
  async *list(filter: GroupFilter = {}): AsyncGenerator<GroupInfo> {
    checkArgumentCount("groups.list()", arguments, ["filter"]);
    const { idleMs = 0, ...checked } = readOptions(filter, FILTER_CHECKS, {
      call: "groups.list()",
      name: "filter",
    });
    if (checked.names?.length === 0) return;
    for (let page = "";;) {
      const response = await this.#callLeader(Service.method.list, {
        filter: { ...withDefaults(checked), idleMs: BigInt(idleMs) },
        page,
      });
      yield* response.groups.map(toGroupInfo);
      page = response.nextPage;
      if (page === "") return;
    }
  }

  /**
   * Returns a group with its members and its offset and lag in each partition.
   *
   * @throws {ProglogError} `not_found` if the group does not exist.
   */
  async describe(name: string): Promise<GroupInfo> {
    checkArgumentCount("groups.describe()", arguments, ["name"]);
    const request = { name: text(name, "name") };
    return toGroupInfo(
      await this.#callLeader(Service.method.describe, request),
    );
  }

  /**
   * Moves the offsets of a group that has no members. An offset outside a partition
   * means its nearest end. If `topics` is set, a missing group is created.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   * @throws {ProglogError} `conflict` if the group has members, or `not_found`.
   */
  async reset(
    name: string,
    reset: GroupReset,
    mode: ChangeMode = "do",
  ): Promise<GroupResetResult> {
    checkArgumentCount("groups.reset()", arguments, ["name", "reset", "mode"]);
    const modeFields = toModeFields(mode);
    const { dryRun } = modeFields;
    const { topics, partitions, start, offset } = readOptions(
      reset,
      RESET_CHECKS,
      {
        call: "groups.reset()",
        name: "reset",
      },
    );
    // In a request, an empty list means all.
    if (topics?.length === 0) throw emptyListError("topics");
    if (partitions?.length === 0) throw emptyListError("partitions");
    if (start === undefined && offset === undefined) {
      const message = 'Cannot reset a group: set "start" or "offset"';
      throw new ProglogError("invalid_argument", message);
    }
    const call = dryRun ? this.#callLeader : this.#callLeaderOnce;
    const response = await call(Service.method.reset, {
      name: text(name, "name"),
      topics: topics ?? [],
      partitions: partitions ?? [],
      start: STARTS.indexOf(start ?? "offset"),
      offset: BigInt(offset ?? 0),
      ...modeFields,
    });
    return toResetResult(response);
  }

  /**
   * Moves the offsets of a group that has no members, relative to their committed
   * values. The plan has remarks about clamped offsets, and about partitions that have
   * none and do not move. A request whose outcome is unknown is not retried.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   * @throws {ProglogError} `conflict` if the group has members or a concurrent request
   *   moves an offset, or `not_found` if it has no offset in the selected partitions.
   */
  async shift(
    name: string,
    shift: GroupShift,
    mode: ChangeMode = "do",
  ): Promise<GroupResetResult> {
    checkArgumentCount("groups.shift()", arguments, ["name", "shift", "mode"]);
    const modeFields = toModeFields(mode);
    const { dryRun } = modeFields;
    const { topics, partitions, by } = readOptions(shift, SHIFT_CHECKS, {
      call: "groups.shift()",
      name: "shift",
    });
    if (topics?.length === 0) throw emptyListError("topics");
    if (partitions?.length === 0) throw emptyListError("partitions");
    const call = dryRun ? this.#callLeader : this.#callLeaderOnce;
    const response = await call(Service.method.shift, {
      name: text(name, "name"),
      topics: topics ?? [],
      partitions: partitions ?? [],
      by,
      ...modeFields,
    });
    return toResetResult(response);
  }

  /**
   * Changes the settings of a group, which need not exist, and returns all that are set.
   *
   * @param configs The new values by Kafka's keys. An empty value restores the default.
   * @param mode Pass "dry_run" to check the request without applying it.
   * @throws {ProglogError} `invalid_argument` for an unknown key or an invalid value.
   */
  async set(
    name: string,
    configs: Readonly<Record<string, string>>,
    mode: Mode = "do",
  ): Promise<Record<string, string>> {
    checkArgumentCount("groups.set()", arguments, ["name", "configs", "mode"]);
    const { SET, DELETE } = ConfigOperation;
    const response = await this.#callLeader(Service.method.configure, {
      name: text(name, "name"),
      changes: Object.entries(mapOf(text)(configs, "configs")).map((
        [key, value],
      ) => ({ key, value, operation: value === "" ? DELETE : SET })),
      dryRun: isDryRun(mode),
    });
    return { ...response.configs };
  }

  /**
   * Deletes the matching groups with their offsets. Groups with members are kept.
   *
   * @param filter It must have at least one condition.
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   * @throws {ProglogError} `not_found` if one of `names` does not exist.
   */
  async delete(
    filter: GroupFilter,
    mode: ChangeMode = "do",
  ): Promise<DeletedGroups> {
    checkArgumentCount("groups.delete()", arguments, ["filter", "mode"]);
    const modeFields = toModeFields(mode);
    const { dryRun } = modeFields;
    const { idleMs = 0, ...checked } = readOptions(filter, DELETE_CHECKS, {
      call: "groups.delete()",
      name: "filter",
    });
    if (checked.names?.length === 0) {
      return {
        deletedCount: 0,
        deleted: [],
        activeCount: 0,
        active: [],
        ...dryRun && { scope: EMPTY_SCOPE },
      };
    }
    const call = dryRun ? this.#callLeader : this.#callLeaderOnce;
    const { deletedCount, deleted, activeCount, active, scope, ...jobs } =
      await call(
        Service.method.delete,
        {
          filter: { ...withDefaults(checked), idleMs: BigInt(idleMs) },
          ...modeFields,
        },
      );
    const { openCount, waitingCount, deadCount } = jobs;
    return {
      deletedCount,
      deleted,
      activeCount,
      active,
      ...openCount > 0 && { openCount: Number(openCount) },
      ...waitingCount > 0 && { waitingCount: Number(waitingCount) },
      ...deadCount > 0 && { deadCount: Number(deadCount) },
      ...toConfirmable(scope),
    };
  }

  /**
   * Stores the offsets of another cluster for `proglog copy`.
   * @internal
   */
  importOffsets(
    request: MessageInitShape<typeof ImportOffsetsRequestSchema>,
  ): Promise<ImportOffsetsResponse> {
    return this.#callLeader(Service.method.importOffsets, request);
  }
}

function checkPartition(value: unknown, name: string): number {
  const partition = wholeNumber(value, name);
  if (partition < PARTITION_COUNT_MAX) return partition;
  throw invalidArgumentError(name, {
    actual: `${partition}`,
    expected: `a partition below ${PARTITION_COUNT_MAX}`,
  });
}

function emptyListError(name: string): ProglogError {
  const expected = "at least one item";
  return invalidArgumentError(name, { actual: "an empty list", expected });
}

function withDefaults(
  { names = [], prefix = "", owner = "", topic = "" }: {
    readonly names: string[] | undefined;
    readonly prefix: string | undefined;
    readonly owner: string | undefined;
    readonly topic: string | undefined;
  },
): { names: string[]; prefix: string; owner: string; topic: string } {
  return { names, prefix, owner, topic };
}

function toResetResult(response: ResetGroupResponse): GroupResetResult {
  return {
    plan: fromWirePlan(response.plan),
    skippedRecords: Number(response.skippedRecords),
    repeatedRecords: Number(response.repeatedRecords),
    moves: response.moves.map((move) => ({
      topic: move.topic,
      partition: move.partition,
      fromOffset: toOptionalNumber(move.fromOffset),
      toOffset: Number(move.toOffset),
    })),
  };
}

function toGroupInfo(group: WireGroup): GroupInfo {
  const { name, state, protocolType, protocol, memberCount } = group;
  return {
    name,
    state,
    type: group.type,
    owner: group.owner || undefined,
    protocolType,
    protocol,
    memberCount,
    activeMs: Number(group.activeMs) || undefined,
    lag: toLag(group.lag),
    topics: group.topics.map((
      { topic, lag, uncommittedCount, uncommittedLag, overrides, partitions },
    ) => ({
      topic,
      lag: toLag(lag),
      uncommittedCount,
      ...uncommittedLag && { uncommittedLag: toLag(uncommittedLag) },
      ...Object.keys(overrides).length > 0 && { overrides: { ...overrides } },
      partitions: partitions.map(toPartition),
    })),
    members: group.members.map((member) => toMember(member, group)),
    ...Object.keys(group.configs).length > 0 &&
      { configs: { ...group.configs } },
    ...group.pauseState !== "" && { pauseState: group.pauseState },
  };
}

function toPartition(partition: WirePartition): GroupPartition {
  return {
    partition: partition.partition,
    committedOffset: toOptionalNumber(partition.committedOffset),
    nextOffset: Number(partition.nextOffset),
    lag: toLag(partition.lag),
    memberId: partition.memberId || undefined,
  };
}

function toMember(member: WireMember, { type }: WireGroup): GroupMember {
  return {
    id: member.id,
    instanceId: member.instanceId || undefined,
    clientId: member.clientId,
    clientHost: member.clientHost,
    assignments: toAssignments(member.assignments),
    ...type === "consumer" &&
      { targetAssignments: toAssignments(member.targetAssignments) },
  };
}

function toAssignments(
  assignments: WireMember["assignments"],
): GroupMember["assignments"] {
  return assignments.map(({ topic, partitions }) => ({ topic, partitions }));
}

function toLag(lag: WireLag | undefined): GroupLag {
  return {
    records: Number(lag?.records ?? 0),
    bytes: Number(lag?.bytes ?? 0),
    ...toAge(lag ?? { ageMs: 0n }),
    timeToLossMs: toOptionalNumber(lag?.timeToLossMs),
    lostRecords: Number(lag?.lostRecords ?? 0),
    ...(lag && lag.withheldRecords > 0 &&
      { withheldRecords: Number(lag.withheldRecords) }),
  };
}

function toOptionalNumber(value: bigint | undefined): number | undefined {
  return value === undefined ? undefined : Number(value);
}
