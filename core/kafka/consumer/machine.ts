/**
 * One group under Kafka's consumer protocol (KIP-848), as a state machine without
 * I/O. It is driven like `GroupMachine`. This file handles heartbeats; group.ts holds
 * the state, request_batcher.ts orders stores and responses, fencing.ts checks epochs,
 * and classic_requests.ts serves the members that have not migrated.
 *
 * Each member moves through these states on its own, with no barrier for the group:
 *
 *   Joining ----> Current <----------------------------------+
 *   (epoch 0)      |   ^                                     |
 *                  |   | keeps all that it owns              | reports that it has
 *   the group      v   |                                     | given them up
 *   epoch grows   Behind --must give up partitions--> Revoking
 *
 * A current member has the group's epoch, and receives the partitions of its target as
 * others release them. From any state, a member is removed when it leaves or a timeout
 * expires. A static member that stops is suspended instead (epoch -2), and its successor
 * joins with its partitions.
 *
 * Invariants:
 * 1. A member is sent only an epoch and an assignment that are stored, so the next
 *    coordinator knows all that a member knows.
 * 2. Members are reconciled only at the start of a batch, against the targets of the
 *    current epoch. A store in flight thus holds the progress that its responses send.
 * 3. At most one store is in flight, and every ticket gets exactly one response.
 *
 * A response can be lost, and a new coordinator does not know which ones arrived. Two
 * flags of a member record what this coordinator has sent. Until `isEpochSent`, the
 * member may use its previous epoch. Until `isAssignmentSent`, a response includes the
 * assignment. Both are false after a failover, and a change of the value clears its flag.
 *
 * For example, A holds the partitions 0 and 1 in epoch 5, and B joins:
 *
 *   event                          stored                         response
 *   B joins                        epoch 6; targets A 0, B 1      epoch 6, nothing
 *   A: epoch 5, owns 0 and 1       A is revoking 1                epoch 5, partition 0
 *   A: epoch 5, owns 0             A has epoch 6, previously 5    (lost)
 *   the coordinator fails over
 *   A: epoch 5, owns 0             no change; A is not fenced     epoch 6, partition 0
 *   B: epoch 6, owns nothing       B holds 1                      epoch 6, partition 1
 */
import type { Generation } from "../../cluster/groups/consumer_group_types.ts";
import type { Random } from "../../env.ts";
import type { GroupOutput, RequestContext } from "../group_machine.ts";
import { RECONCILING_INTERVAL_MS } from "../limits.ts";
import { createMemberId } from "../members.ts";
import type {
  CommitScope,
  GroupDescription,
  GroupError,
  JoinRequest,
  MemberClaim,
  MemberIdentity,
  SyncRequest,
} from "../types.ts";
import { ClassicRequests } from "./classic_requests.ts";
import {
  checkCommit,
  checkFetch,
  hasMissedResponse,
  isLatestEpoch,
} from "./fencing.ts";
import {
  type Consumer,
  ConsumerGroup,
  type GroupHost,
  type InitialGroup,
} from "./group.ts";
import {
  type ConsumerSettings,
  decodeMembers,
  isClassic,
  NO_SETTINGS,
  sortNames,
} from "./member_record.ts";
import {
  admitMember,
  extendSession,
  getDeadlineMs,
  isSuspended,
  startRebalanceTimeout,
} from "./membership.ts";
import { downgradeGroup } from "./migration.ts";
import { createOwnershipTest, groupByTopic } from "./partitions.ts";
import { rejection, RequestBatcher } from "./request_batcher.ts";
import {
  type ConsumerTiming,
  type HeartbeatAccepted,
  type HeartbeatRequest,
  type HeartbeatResponse,
  JOIN_EPOCH,
  STATIC_LEAVE_EPOCH,
} from "./types.ts";

/** The initial state and the dependencies of a `ConsumerMachine`. */
export interface ConsumerMachineOptions extends GroupHost {
  readonly initial: InitialGroup;
  readonly nowMs: number;
  readonly random: Random;
  readonly getTiming: () => ConsumerTiming;
}

/** The work that a group has for its caller. */
export interface ConsumerOutput extends GroupOutput {
  readonly heartbeats: { ticket: number; response: HeartbeatResponse }[];
  /** The members that `store` removes, if it is a patch. */
  removedIds: readonly string[] | undefined;
}

/** Returns the state of a stored group of the consumer protocol. */
export function loadGroup({ id, members }: Generation): InitialGroup {
  const records = decodeMembers(members);
  return {
    epoch: id,
    members: records,
    isStored: records.length === members.length,
  };
}

/** The membership of one group. */
export class ConsumerMachine {
  readonly #group: ConsumerGroup;
  readonly #batcher: RequestBatcher;
  readonly #classic: ClassicRequests;
  readonly #random: Random;
  readonly #getTiming: () => ConsumerTiming;
  #output = createOutput();

  /** Continues from a state, whose members all get a new session. */
  constructor(
    { initial, nowMs, random, getTiming, ...host }: ConsumerMachineOptions,
  ) {
    const group = this.#group = new ConsumerGroup(initial, host);
    const batcher = this.#batcher = new RequestBatcher({
      group,
      getTiming,
      store: ({ generation, removedIds }) => {
        this.#output.store = generation;
        this.#output.removedIds = removedIds;
      },
    });
    this.#classic = new ClassicRequests({ group, batcher, random, getTiming });
    this.#random = random;
    this.#getTiming = getTiming;
    for (const member of group.values()) {
      extendSession(member, getTiming, nowMs);
    }
  }

  get isEmpty(): boolean {
    return this.#group.size === 0;
  }

  /** Whether a store is in flight. */
  get isStoring(): boolean {
    return this.#batcher.isStoring;
  }

  /** Whether the store holds everything that the machine knows, so it may be dropped. */
  get isIdle(): boolean {
    return this.isEmpty && !this.#group.hasChanges;
  }

  /** Whether the size limit leaves some topics or partitions without a consumer. */
  get isAtLimit(): boolean {
    return this.#group.isAtLimit;
  }

  /** The approximate memory use. */
  get sizeBytes(): number {
    return this.#group.sizeBytes;
  }

  /** The time at which `tick` is due, or Infinity. */
  get deadlineMs(): number {
    return this.#group.values().reduce(
      (earliest, member) => Math.min(earliest, getDeadlineMs(member)),
      this.#batcher.resumesAtMs,
    );
  }

  /** Returns the work that has accumulated since the last call. */
  takeOutput(): ConsumerOutput {
    const output = this.#output;
    this.#output = createOutput();
    return output;
  }

  describe(): GroupDescription {
    return this.#group.describe();
  }

  /** Returns the settings of a member, if the member exists. */
  getSettings(memberId: string): ConsumerSettings | undefined {
    return this.#group.get(memberId)?.settings;
  }

  /** Returns the settings of the members that use the consumer protocol. */
  listSettings(): ConsumerSettings[] {
    return [...this.#group.values()].flatMap((member) =>
      isClassic(member) ? [] : member.settings
    );
  }

  /** Returns the generation with which a `GroupMachine` should take over now, if any. */
  toClassic(): Generation | undefined {
    return this.#group.hasChanges || !this.#group.fitsClassicGroup
      ? undefined
      : downgradeGroup([...this.#group.values()]);
  }

  /** Handles ConsumerGroupHeartbeat. Returns false if it rejects the request without a change. */
  consumerHeartbeat(
    request: HeartbeatRequest,
    context: RequestContext,
  ): boolean {
    const { ticket, nowMs } = context;
    const respond = (response: HeartbeatResponse) =>
      this.#output.heartbeats.push({ ticket, response });
    const member = this.#admitHeartbeat(request, context);
    if (typeof member === "string") {
      respond(rejection(member));
      return false;
    }
    extendSession(member, this.#getTiming, nowMs);
    if (request.refreshed !== undefined) {
      this.#group.refreshTopics(request.refreshed, context.freeBytes);
    }
    if (request.memberEpoch < JOIN_EPOCH) {
      this.#serveLeave(member, request, respond);
    } else this.#serveHeartbeat(member, request, { respond, nowMs });
    this.#batcher.advance(nowMs);
    return true;
  }

  /** Handles the JoinGroup request of a classic member. */
  join(request: JoinRequest, context: RequestContext): void {
    const { ticket } = context;
    this.#classic.join(request, context, (response) => {
      this.#output.joins.push({ ticket, response });
    });
  }

  /** Handles the SyncGroup request of a classic member. */
  sync(request: SyncRequest, { ticket, nowMs }: RequestContext): void {
    this.#classic.sync(request, nowMs, (response) => {
      this.#output.syncs.push({ ticket, response });
    });
  }

  /** Handles the Heartbeat request of a classic member. */
  heartbeat(claim: MemberClaim, nowMs: number): GroupError | undefined {
    return this.#classic.heartbeat(claim, nowMs);
  }

  /** Handles LeaveGroup, with which administrators also remove members of either protocol. */
  leave(
    identities: readonly MemberIdentity[],
    nowMs: number,
  ): (GroupError | undefined)[] {
    const errors = identities.map((identity) => {
      const member = identity.memberId === ""
        ? this.#group.getStatic(identity.instanceId) ?? "unknown_member"
        : this.#group.identify(identity);
      if (typeof member === "string") return member;
      this.#group.remove(member);
      return undefined;
    });
    this.#batcher.advance(nowMs);
    return errors;
  }

  /** Returns the reason why a client may not commit offsets, if any. */
  checkCommit(claim: MemberClaim, scope: CommitScope): GroupError | undefined {
    return checkCommit(this.#group, claim, scope);
  }

  /** Returns the reason why a member may not fetch offsets, if any. */
  checkFetch(claim: MemberClaim): GroupError | undefined {
    return checkFetch(this.#group, claim);
  }

  /** Applies the timeouts that are due. */
  tick(nowMs: number): void {
    for (const member of this.#group.values()) {
      if (getDeadlineMs(member) <= nowMs) this.#group.remove(member);
    }
    this.#batcher.tick(nowMs);
  }

  /** Reports the result of a store. A failed store may still have taken effect. */
  finishStore(result: "stored" | "failed", nowMs: number): void {
    this.#batcher.finishStore(result, nowMs);
  }

  /** Ends all waiting requests with `not_coordinator`. The machine is then unusable. */
  close(): void {
    this.#batcher.close();
  }

  /** Finds or adds the member of a heartbeat, and applies its settings. */
  #admitHeartbeat(
    request: HeartbeatRequest,
    { freeBytes }: RequestContext,
  ): Consumer | GroupError {
    const error = this.#batcher.checkRoom();
    if (error !== undefined) return error;
    if (request.memberEpoch === JOIN_EPOCH) {
      const memberId = request.memberId ||
        createMemberId(request, this.#random);
      const { instanceId } = request;
      const holder = this.#group.getStatic(instanceId);
      // A member that has the same ID is repeating its join.
      if (
        holder !== undefined && holder.id !== memberId && !isClassic(holder) &&
        !isSuspended(holder)
      ) {
        return "unreleased_instance_id";
      }
      const settings = mergeSettings(NO_SETTINGS, request);
      return admitMember(this.#group, {
        memberId,
        instanceId,
        settings,
        freeBytes,
      });
    }
    const member = this.#group.identify(request);
    if (typeof member === "string") return member;
    if (isClassic(member)) return "unknown_member";
    if (request.memberEpoch < JOIN_EPOCH) return member;
    if (
      !isLatestEpoch(member, request.memberEpoch) &&
      !hasMissedResponse(member, request)
    ) {
      return "fenced_member_epoch";
    }
    const { memberId, instanceId } = request;
    const settings = mergeSettings(member.settings, request);
    return admitMember(this.#group, {
      memberId,
      instanceId,
      settings,
      freeBytes,
    });
  }

  #serveLeave(
    member: Consumer,
    { memberId, memberEpoch }: HeartbeatRequest,
    respond: (response: HeartbeatResponse) => void,
  ): void {
    if (memberEpoch === STATIC_LEAVE_EPOCH && member.instanceId !== undefined) {
      this.#group.suspend(member);
    } else this.#group.remove(member);
    this.#batcher.enqueue({
      accept: () =>
        respond({
          ok: true,
          memberId,
          memberEpoch,
          heartbeatIntervalMs: 0,
          assignment: undefined,
        }),
      reject: respond,
    });
  }

  #serveHeartbeat(
    member: Consumer,
    request: HeartbeatRequest,
    { respond, nowMs }: {
      respond: (response: HeartbeatResponse) => void;
      nowMs: number;
    },
  ): void {
    const group = this.#group;
    const { owned, memberEpoch } = request;
    const { revisions } = member;
    const accept = (atMs: number) =>
      respond(this.#finishHeartbeat(member, request, atMs));
    // A member without a change does not wait for the stores of other members. If it
    // repeats a heartbeat whose change is still being stored, it must wait too.
    if (
      !group.canAdvance(member) &&
      group.isStored(Math.max(revisions.settings, revisions.progress))
    ) {
      return accept(nowMs);
    }
    this.#batcher.enqueue({
      member,
      reconcile() {
        if (owned !== undefined) {
          group.reconcile(member, createOwnershipTest(owned), memberEpoch);
        } else if (member.isAssignmentSent) {
          // A client omits `owned` until it changes, so assume that it owns all that it
          // was sent. An unsent assignment must be sent before it is revoked: the client
          // would see no change, and would never acknowledge the revocation.
          group.reconcile(member, () => true, memberEpoch);
        }
      },
      accept,
      // The member keeps its session and its partitions while the disk is full.
      fail: () => {
        // This response does not replace a lost one, so the next one must.
        member.isEpochSent &&= memberEpoch === member.progress.epoch;
        member.isAssignmentSent &&= !isFullRequest(request);
        // After a success, the client does not repeat the fields of this request. The
        // response is therefore an error if they could be lost in a failover.
        respond(
          memberEpoch !== JOIN_EPOCH && group.isStored(revisions.request)
            ? this.#createResponse(member, memberEpoch)
            : rejection("coordinator_loading"),
        );
      },
      reject: respond,
    });
  }

  /** Returns the response with a member's stored epoch and assignment. */
  #finishHeartbeat(
    member: Consumer,
    request: HeartbeatRequest,
    nowMs: number,
  ): HeartbeatAccepted {
    this.#group.assertProgressStored(member);
    const { epoch, assigned, revoking } = member.progress;
    const assignment = !member.isAssignmentSent || isFullRequest(request)
      ? groupByTopic(assigned.values())
      : undefined;
    member.isEpochSent = member.isAssignmentSent = true;
    if (revoking.size > 0) startRebalanceTimeout(member, nowMs);
    else member.rebalanceEndsAtMs = Infinity;
    return { ...this.#createResponse(member, epoch), assignment };
  }

  #createResponse(member: Consumer, memberEpoch: number): HeartbeatAccepted {
    const heartbeatIntervalMs = Math.min(
      this.#getTiming().heartbeatIntervalMs,
      this.#group.isReconciled(member) ? Infinity : RECONCILING_INTERVAL_MS,
    );
    return {
      ok: true,
      memberId: member.id,
      memberEpoch,
      heartbeatIntervalMs,
      assignment: undefined,
    };
  }
}

function createOutput(): ConsumerOutput {
  return {
    joins: [],
    syncs: [],
    heartbeats: [],
    store: undefined,
    removedIds: undefined,
  };
}

/** Returns the settings after a heartbeat, which omits the fields that are unchanged. */
function mergeSettings(
  previous: ConsumerSettings,
  request: HeartbeatRequest,
): ConsumerSettings {
  return {
    ...previous,
    subject: request.subject,
    clientId: request.clientId,
    clientHost: request.clientHost,
    rackId: request.rackId ?? previous.rackId,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs ??
      previous.rebalanceTimeoutMs,
    topicNames: sortNames(request.topicNames ?? previous.topicNames),
    topicRegex: request.topicRegex ?? previous.topicRegex,
    topics: sortNames(request.topics ?? request.topicNames ?? previous.topics),
    assignor: request.assignor ?? previous.assignor,
  };
}

/** Reports whether a request has all fields, as it does at a join and after an error. */
function isFullRequest(
  { rebalanceTimeoutMs, topicNames, topicRegex, owned }: HeartbeatRequest,
): boolean {
  return rebalanceTimeoutMs !== undefined && owned !== undefined &&
    (topicNames ?? topicRegex) !== undefined;
}
