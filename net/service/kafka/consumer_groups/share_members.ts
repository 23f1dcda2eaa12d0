/**
 * The members of share groups (KIP-932). Every member is assigned all partitions of its
 * topics, so members do not depend on each other, and nothing about them is replicated.
 * A new leader knows no member, and each gets its assignment when it joins again.
 */
import { EMPTY_BYTES } from "../../../../core/bytes/bytes.ts";
import { SHARE_GENERATION } from "../../../../core/cluster/groups/generation_changes.ts";
import { SubjectCounts } from "../../../../core/cluster/subject_counts.ts";
import type { Scheduler } from "../../../../core/env.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { equalNames } from "../../../../core/kafka/consumer/member_record.ts";
import {
  type ConsumerTiming,
  type HeartbeatRequest,
  type HeartbeatResponse,
  JOIN_EPOCH,
  type NamedPartitions,
  type TopicFinder,
  type TopicInfo,
} from "../../../../core/kafka/consumer/types.ts";
import {
  MEMBER_OVERHEAD_BYTES,
  MEMBERS_MAX,
} from "../../../../core/kafka/limits.ts";
import type { GroupDescription } from "../../../../core/kafka/types.ts";
import { quoteName } from "../../../../core/names.ts";
import { getFreeBytes, NodeBudget } from "../../../../core/node_budget.ts";

/** The size that is charged for each subscribed topic, in addition to its name. */
const TOPIC_BYTES = 96;

/** The dependencies of `ShareMembers`. */
export interface ShareMembersOptions {
  readonly scheduler: Scheduler;
  readonly findTopic: TopicFinder;
  /** The memory budget of the node. By default, memory is ample. */
  readonly nodeBudget?: NodeBudget | undefined;
}

/** A heartbeat with the member's sorted subscription, and the names in it that it may consume. */
export type ShareHeartbeat = HeartbeatRequest & ConsumerTiming & {
  readonly subscription: readonly string[];
  readonly topics: readonly string[];
};

interface Member
  extends Pick<ShareHeartbeat, "subject" | "clientId" | "clientHost"> {
  readonly rackId: string | undefined;
  readonly memberEpoch: number;
  /** The epoch that the member still has if the last response was lost. */
  readonly previousEpoch: number;
  readonly topicNames: readonly string[];
  readonly assigned: readonly (TopicInfo & { readonly name: string })[];
  readonly sizeBytes: number;
  readonly cancelExpiry: () => void;
}

/** The members of all share groups in one term. It does not authorize requests. */
export class ShareMembers {
  /** The end of the change of each locked group. */
  readonly #locks = new Map<string, Promise<unknown>>();
  readonly #options: ShareMembersOptions;
  readonly #budget: NodeBudget;
  readonly #bytes = new SubjectCounts();
  /** The groups that have members. */
  readonly #groups = new Map<
    string,
    { epoch: number; readonly members: Map<string, Member> }
  >();

  constructor(options: ShareMembersOptions) {
    this.#options = options;
    this.#budget = options.nodeBudget ?? new NodeBudget();
    this.#budget.track("fetch_sessions", () => this.#bytes.total);
  }

  /** Returns the topics to which a member subscribes, or undefined if it is unknown. */
  getTopicNames(
    groupId: string,
    memberId: string,
  ): readonly string[] | undefined {
    return this.#groups.get(groupId)?.members.get(memberId)?.topicNames;
  }

  /** Adds a member, extends its session and updates its assignment, or removes it. */
  heartbeat(groupId: string, request: ShareHeartbeat): HeartbeatResponse {
    const { memberId, memberEpoch } = request;
    const known = this.#groups.get(groupId)?.members.get(memberId);
    if (memberEpoch === JOIN_EPOCH) {
      return this.#update(groupId, request, known);
    }
    if (known === undefined) return { ok: false, error: "unknown_member" };
    if (memberEpoch < JOIN_EPOCH) {
      this.#remove(groupId, memberId);
      const rest = { heartbeatIntervalMs: 0, assignment: undefined };
      return { ok: true, memberId, memberEpoch, ...rest };
    }
    return [known.memberEpoch, known.previousEpoch].includes(memberEpoch)
      ? this.#update(groupId, request, known)
      : { ok: false, error: "fenced_member_epoch" };
  }

  /** Describes a share group. The members have the details of the consumer protocol. */
  describe(groupId: string): GroupDescription {
    const { epoch = 0, members = [] } = this.#groups.get(groupId) ?? {};
    const lists = new Map<number, number[]>();
    const details = [...members].map(([memberId, member]) => {
      const assignment = listPartitions(member.assigned, lists);
      return {
        ...{ ...member, id: memberId, memberId, instanceId: undefined },
        ...{ assignment, target: assignment, topicRegex: "", isClassic: false },
      };
    });
    return {
      ...SHARE_GENERATION,
      state: details.length > 0 ? "Stable" : "Empty",
      members: details.map((member) => ({
        ...{ ...member, sessionTimeoutMs: 0, rebalanceTimeoutMs: 0 },
        ...{ metadata: EMPTY_BYTES, assignment: EMPTY_BYTES },
      })),
      consumer: { groupEpoch: epoch, assignmentEpoch: epoch, members: details },
    };
  }

  /**
   * Runs the creation, reset or deletion of a group, during which nobody can use it.
   * Throws like `checkUnlocked`, and `conflict` if the group has members.
   */
  lock<T>(groupId: string, change: () => Promise<T>): Promise<T> {
    this.checkUnlocked(groupId);
    if (this.#groups.has(groupId)) {
      const message = `Share group ${quoteName(groupId)} has members`;
      throw new ProglogError("conflict", message);
    }
    const result = change().finally(() => this.#locks.delete(groupId));
    this.#locks.set(groupId, Promise.allSettled([result]));
    return result;
  }

  /** Returns the end of the change for which a group is locked, or undefined if it is not. */
  findLock(groupId: string): Promise<unknown> | undefined {
    return this.#locks.get(groupId);
  }

  /** Throws `overloaded` if a group is locked, so that the client retries. */
  checkUnlocked(groupId: string): void {
    if (!this.#locks.has(groupId)) return;
    const message = `Share group ${quoteName(groupId)} is being changed`;
    throw new ProglogError("overloaded", message, { outcome: "not_done" });
  }

  /** Removes all members. */
  clear(): void {
    for (const [groupId, { members }] of this.#groups) {
      for (const memberId of members.keys()) this.#remove(groupId, memberId);
    }
  }

  #update(
    groupId: string,
    request: ShareHeartbeat,
    known: Member | undefined,
  ): HeartbeatResponse {
    const { memberId, subject, clientId, clientHost, subscription } = request;
    const group = this.#groups.get(groupId) ?? { epoch: 1, members: new Map() };
    if (known === undefined && group.members.size >= MEMBERS_MAX) {
      const message = `A share group is limited to ${MEMBERS_MAX} members`;
      return { ok: false, error: "group_too_large", message };
    }
    const rackId = request.rackId ?? known?.rackId;
    const sizeBytes = subscription.reduce(
      (sum, name) => sum + TOPIC_BYTES + name.length,
      MEMBER_OVERHEAD_BYTES + (groupId + memberId + clientId + rackId).length,
    );
    const growth = sizeBytes -
      (known?.subject === subject ? known.sizeBytes : 0);
    if (!this.#admitsGrowth(subject, growth)) {
      const message =
        "The memory for sessions and members is full: stop unused consumers, or give the agents more memory";
      return { ok: false, error: "group_too_large", message };
    }
    const assigned = request.topics.flatMap((name) => {
      const topic = this.#options.findTopic(name);
      return topic === undefined ? [] : { ...topic, name };
    });
    const isChanged = known === undefined ||
      !equalNames(subscription, known.topicNames) ||
      JSON.stringify(assigned) !== JSON.stringify(known.assigned);
    if (isChanged) group.epoch += 1;
    const { epoch: memberEpoch } = group;
    if (known !== undefined) this.#release(known);
    this.#bytes.add(subject, sizeBytes);
    this.#groups.set(groupId, group);
    group.members.set(memberId, {
      ...{ subject, clientId, clientHost, rackId, assigned, sizeBytes },
      topicNames: subscription,
      memberEpoch,
      previousEpoch: memberEpoch === request.memberEpoch
        ? known!.previousEpoch
        : request.memberEpoch,
      cancelExpiry: this.#options.scheduler.after(
        request.sessionTimeoutMs,
        () => this.#remove(groupId, memberId),
      ),
    });
    // A client repeats its subscription, or its previous epoch, after it has lost a response.
    const isCurrent = !isChanged && request.topicNames === undefined &&
      request.memberEpoch === known.memberEpoch;
    const assignment = isCurrent ? undefined : listPartitions(assigned);
    const { heartbeatIntervalMs } = request;
    return { ok: true, memberId, memberEpoch, heartbeatIntervalMs, assignment };
  }

  /** Reports whether a subject may use `bytes` more. It gets half of what the others leave. */
  #admitsGrowth(subject: string, bytes: number): boolean {
    return bytes <= 0 || this.#bytes.get(subject) + 2 * bytes <=
        getFreeBytes(this.#budget, "fetch_sessions");
  }

  #remove(groupId: string, memberId: string): void {
    const group = this.#groups.get(groupId)!;
    this.#release(group.members.get(memberId)!);
    group.members.delete(memberId);
    group.epoch += 1;
    if (group.members.size === 0) this.#groups.delete(groupId);
  }

  #release({ subject, sizeBytes, cancelExpiry }: Member): void {
    cancelExpiry();
    this.#bytes.add(subject, -sizeBytes);
  }
}

/** Lists all partitions of some topics. `lists` caches the numbers by their count. */
function listPartitions(
  assigned: Member["assigned"],
  lists = new Map<number, number[]>(),
): NamedPartitions[] {
  return assigned.map(({ id, name, partitionCount: count }) => {
    if (!lists.has(count)) lists.set(count, [...Array(count).keys()]);
    return { topicId: id, topic: name, partitions: lists.get(count)! };
  });
}
