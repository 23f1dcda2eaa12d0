/**
 * One group under Kafka's consumer protocol (KIP-848), as a state machine without
 * I/O. It is driven like `GroupMachine`, and also serves the classic requests of
 * members that have not migrated. group.ts holds the state.
 *
 * Requests are served in batches. Those that arrive during a store share the next
 * run of the assignor and the next store, and get their responses after it. A member
 * thus never knows an epoch or a partition that the next coordinator lacks.
 */
import { assert } from "../../assert.ts";
import type { Generation } from "../../cluster/groups/consumer_group_types.ts";
import { COORDINATOR_LEADER_ID } from "../../cluster/groups/generation_changes.ts";
import type { Random } from "../../env.ts";
import { CONSUMER_PROTOCOL, encodeAssignment } from "../consumer_protocol.ts";
import type { GroupOutput, RequestContext } from "../group_machine.ts";
import {
  MEMBERS_MAX,
  PROTOCOLS_MAX,
  RECONCILING_INTERVAL_MS,
  SESSION_TIMEOUT_MAX_MS,
  SESSION_TIMEOUT_MIN_MS,
  STORE_RETRY_MS,
  WAITING_REQUESTS_MAX,
} from "../limits.ts";
import { createMemberId } from "../members.ts";
import type {
  CommitScope,
  GroupDescription,
  GroupError,
  JoinRequest,
  JoinResponse,
  MemberClaim,
  MemberIdentity,
  Rejected,
  SyncRequest,
  SyncResponse,
} from "../types.ts";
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
  listHeld,
  NO_SETTINGS,
  sortNames,
} from "./member_record.ts";
import {
  downgradeGroup,
  findCommonProtocol,
  parseClassicSettings,
} from "./migration.ts";
import { createOwnershipTest, groupByTopic } from "./partitions.ts";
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

/** A request that has no response yet. */
interface WaitingRequest {
  /** The member that sent the request, unless it is leaving. */
  readonly member?: Consumer;
  /** Reconciles the member when its batch starts. */
  reconcile?(): void;
  /** Responds after the batch has been stored. */
  accept(nowMs: number): void;
  /** Responds after a failed store. The default is a retriable error. */
  fail?(): void;
  reject(rejection: Rejected): void;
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

/** The membership of one group. Every ticket gets exactly one response. */
export class ConsumerMachine {
  readonly #group: ConsumerGroup;
  readonly #random: Random;
  readonly #getTiming: () => ConsumerTiming;
  /** The requests of the next batch. */
  #queue: WaitingRequest[] = [];
  /** The requests whose store is in flight. Undefined if there is no such store. */
  #batch: WaitingRequest[] | undefined;
  /** The time of the next batch after a failed store, or Infinity. */
  #resumesAtMs = Infinity;
  #output = createOutput();

  /** Continues from a state, whose members all get a new session. */
  constructor(
    { initial, nowMs, random, getTiming, ...host }: ConsumerMachineOptions,
  ) {
    this.#group = new ConsumerGroup(initial, host);
    this.#random = random;
    this.#getTiming = getTiming;
    for (const member of this.#group.values()) {
      this.#extendSession(member, nowMs);
    }
  }

  get isEmpty(): boolean {
    return this.#group.size === 0;
  }

  /** Whether a store is in flight. */
  get isStoring(): boolean {
    return this.#batch !== undefined;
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
      this.#resumesAtMs,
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
    this.#extendSession(member, nowMs);
    if (request.refreshed !== undefined) {
      this.#group.refreshTopics(request.refreshed, context.freeBytes);
    }
    if (request.memberEpoch < JOIN_EPOCH) {
      this.#serveLeave(member, request, respond);
    } else this.#serveHeartbeat(member, request, { respond, nowMs });
    this.#advance(nowMs);
    return true;
  }

  /** Handles JoinGroup, which reconciles a classic member. No member is the leader. */
  join(request: JoinRequest, context: RequestContext): void {
    const { ticket, nowMs } = context;
    const respond = (response: JoinResponse) =>
      this.#output.joins.push({ ticket, response });
    const rejected = this.#serveJoin(request, context, respond);
    if (rejected !== undefined) respond(rejected);
    this.#advance(nowMs);
  }

  /** Handles SyncGroup, which returns the assignment from the member's last join. */
  sync(request: SyncRequest, { ticket, nowMs }: RequestContext): void {
    const respond = (response: SyncResponse) =>
      this.#output.syncs.push({ ticket, response });
    const member = this.#checkQueue() ?? this.#verifyClassic(request);
    if (typeof member === "string") respond(rejection(member));
    else {
      this.#enqueue({
        member,
        accept: () => respond(this.#finishSync(request)),
        reject: respond,
      });
    }
    this.#advance(nowMs);
  }

  /** Handles Heartbeat, and tells a classic member to join if it can reconcile. */
  heartbeat(claim: MemberClaim, nowMs: number): GroupError | undefined {
    const member = this.#verifyClassic(claim);
    if (typeof member === "string") return member;
    this.#extendSession(member, nowMs);
    this.#group.checkTopics(member);
    this.#advance(nowMs);
    if (!this.#group.canAdvance(member)) return undefined;
    startRebalanceTimeout(member, nowMs);
    return "rebalance_in_progress";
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
    this.#advance(nowMs);
    return errors;
  }

  /**
   * Returns the reason why a client may not commit offsets, if any. A commit can race
   * with a heartbeat, so an earlier epoch is valid for the partitions that the member
   * has held since then (KIP-1251).
   */
  checkCommit(
    { memberId, generationId: epoch }: MemberClaim,
    { offsets = [], hasMemberEpoch = true }: CommitScope,
  ): GroupError | undefined {
    if (epoch < 0 && this.isEmpty) return undefined;
    const member = this.#group.get(memberId);
    if (member === undefined) return "unknown_member";
    if (!hasMemberEpoch && !isClassic(member)) return "unsupported_version";
    const isCurrent = epoch === member.progress.epoch;
    // Until its next SyncGroup, a classic member's epoch may span a change of owner.
    const isRebalancing = isClassic(member) &&
      (epoch < this.#group.epoch || member.rebalanceEndsAtMs !== Infinity);
    if (isCurrent && !isRebalancing) return undefined;
    const held = new Set(
      listHeld(member.progress).filter((each) => each.epoch <= epoch)
        .map(({ topic, index }) => `${index} ${topic}`),
    );
    const isValid = epoch <= member.progress.epoch &&
      offsets.every(({ topic, partition }) =>
        held.has(`${partition} ${topic}`)
      );
    if (isValid) return undefined;
    return isCurrent ? "rebalance_in_progress" : getEpochError(member);
  }

  /** Returns the reason why a member may not fetch offsets, if any. */
  checkFetch(
    { memberId, generationId: epoch }: MemberClaim,
  ): GroupError | undefined {
    const member = this.#group.get(memberId);
    if (member === undefined) return "unknown_member";
    return isLatestEpoch(member, epoch) ? undefined : getEpochError(member);
  }

  /** Applies the timeouts that are due. */
  tick(nowMs: number): void {
    if (this.#resumesAtMs <= nowMs) this.#resumesAtMs = Infinity;
    for (const member of this.#group.values()) {
      if (getDeadlineMs(member) <= nowMs) this.#group.remove(member);
    }
    this.#advance(nowMs);
  }

  /** Reports the result of a store. A failed store may still have taken effect. */
  finishStore(result: "stored" | "failed", nowMs: number): void {
    const batch = this.#batch;
    assert(batch !== undefined, "No store is in flight");
    this.#batch = undefined;
    if (result === "stored") this.#group.confirmChange();
    this.#finishBatch(batch, result, nowMs);
    if (result === "stored") return this.#advance(nowMs);
    this.#resumesAtMs = nowMs + STORE_RETRY_MS;
    // A rejected join must not stay in the next store, whose quota it may exceed.
    for (const member of this.#group.values()) {
      const { added } = member.revisions;
      if (
        added > 0 && !this.#group.isStored(added) && member.waitingCount === 0
      ) {
        this.#group.remove(member);
      }
    }
  }

  /** Ends all waiting requests with `not_coordinator`. The machine is then unusable. */
  close(): void {
    for (const request of [...this.#batch ?? [], ...this.#queue]) {
      request.reject(rejection("not_coordinator"));
    }
  }

  /** Finds or adds the member of a heartbeat, and applies its settings. */
  #admitHeartbeat(
    request: HeartbeatRequest,
    context: RequestContext,
  ): Consumer | GroupError {
    const error = this.#checkQueue();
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
      return this.#admit(
        { memberId, instanceId },
        mergeSettings(NO_SETTINGS, request),
        context,
      );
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
    return this.#admit(
      request,
      mergeSettings(member.settings, request),
      context,
    );
  }

  /** Applies the settings of a member within the limits, and adds it if it is new. */
  #admit(
    { memberId: id, instanceId }: MemberIdentity,
    settings: ConsumerSettings,
    { freeBytes }: RequestContext,
  ): Consumer | GroupError {
    const group = this.#group;
    const known = group.get(id);
    if (
      known !== undefined && instanceId !== undefined &&
      instanceId !== known.instanceId
    ) {
      return "fenced_instance_id";
    }
    const previous = known ?? group.getStatic(instanceId);
    if (previous === undefined && group.size >= MEMBERS_MAX) {
      return "group_too_large";
    }
    const record = {
      id,
      instanceId: known?.instanceId ?? instanceId,
      settings,
    };
    const fitted = group.fit(record, { previous, freeBytes });
    if (typeof fitted === "string") return fitted;
    const member = known === undefined || isSuspended(known)
      ? group.add({ memberId: id, instanceId: record.instanceId })
      : known;
    member.isNarrowed = fitted !== settings;
    group.configure(member, fitted);
    group.checkTopics(member);
    return member;
  }

  #serveLeave(
    member: Consumer,
    { memberId, memberEpoch }: HeartbeatRequest,
    respond: (response: HeartbeatResponse) => void,
  ): void {
    if (memberEpoch === STATIC_LEAVE_EPOCH && member.instanceId !== undefined) {
      this.#group.suspend(member);
    } else this.#group.remove(member);
    this.#enqueue({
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
    // A member without a change does not wait for the stores of other members.
    if (
      !group.canAdvance(member) &&
      group.isStored(Math.max(revisions.settings, revisions.progress))
    ) {
      return accept(nowMs);
    }
    this.#enqueue({
      member,
      reconcile() {
        if (owned !== undefined) {
          group.reconcile(member, createOwnershipTest(owned), memberEpoch);
        } else if (member.isAssignmentSent) {
          // A client acknowledges a revocation only if it has received the assignment.
          group.reconcile(member, () => true, memberEpoch);
        }
      },
      accept,
      // The member keeps its session and its partitions while the disk is full.
      fail: () => {
        // This response does not replace a lost one, so the next one must.
        member.isEpochSent &&= memberEpoch === member.progress.epoch;
        member.isAssignmentSent &&= !isFullRequest(request);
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

  #serveJoin(
    request: JoinRequest,
    context: RequestContext,
    respond: (response: JoinResponse) => void,
  ): Rejected | undefined {
    const { instanceId, subject = "", mayConsume = () => true } = request;
    const parsed = parseClassicSettings(request);
    if (parsed === undefined) return rejection("inconsistent_protocol");
    const error = this.#checkQueue() ??
      this.#checkJoin(request, parsed.settings);
    if (error !== undefined) return rejection(error);
    const memberId = request.memberId || createMemberId(request, this.#random);
    if (parsed.owned.some(({ partitions }) => partitions.length > 0)) {
      // A removed member must give up its partitions. A new one gets its ID directly.
      const isRemoved = request.memberId !== "" && !this.#group.get(memberId);
      if (isRemoved) return rejection("unknown_member");
    } else if (
      request.memberId === "" && request.requiresMemberId &&
      instanceId === undefined
    ) {
      return { ...rejection("member_id_required"), memberId };
    }
    const topics = parsed.settings.topics.filter(mayConsume);
    const member = this.#admit({ memberId, instanceId }, {
      ...parsed.settings,
      subject,
      topics,
    }, context);
    if (typeof member === "string") return rejection(member);
    const owns = createOwnershipTest(parsed.owned);
    this.#enqueue({
      member,
      reconcile: () =>
        this.#group.reconcile(member, owns, member.progress.epoch),
      accept(nowMs) {
        member.isEpochSent = true;
        member.rebalanceEndsAtMs = Infinity;
        startRebalanceTimeout(member, nowMs);
        respond({
          ok: true,
          memberId,
          generationId: member.progress.epoch,
          protocolType: CONSUMER_PROTOCOL,
          protocolName: parsed.settings.protocolNames[0]!,
          leaderId: "",
          skipsAssignment: false,
          members: [],
        });
      },
      reject: respond,
    });
    return undefined;
  }

  #checkJoin(
    request: JoinRequest,
    settings: ConsumerSettings,
  ): GroupError | undefined {
    const { memberId, instanceId, sessionTimeoutMs } = request;
    if (
      sessionTimeoutMs < SESSION_TIMEOUT_MIN_MS ||
      sessionTimeoutMs > SESSION_TIMEOUT_MAX_MS
    ) {
      return "invalid_session_timeout";
    }
    // The member could lead the group after a downgrade, and must not have this ID.
    if (memberId === COORDINATOR_LEADER_ID) return "unknown_member";
    const member = instanceId !== undefined && memberId !== ""
      ? this.#group.identify(request)
      : this.#group.getStatic(instanceId) ?? this.#group.get(memberId);
    if (typeof member === "string") return member;
    const others = [...this.#group.values()].filter((other) =>
      other !== member
    );
    const isConsistent = request.protocolType === CONSUMER_PROTOCOL &&
      request.protocols.length <= PROTOCOLS_MAX &&
      findCommonProtocol(settings, others) !== undefined;
    return isConsistent ? undefined : "inconsistent_protocol";
  }

  #finishSync(request: SyncRequest): SyncResponse {
    const member = this.#verifyClassic(request);
    if (typeof member === "string") return rejection(member);
    const { protocolNames } = member.settings;
    const {
      protocolType = CONSUMER_PROTOCOL,
      protocolName = protocolNames[0]!,
    } = request;
    if (
      protocolType !== CONSUMER_PROTOCOL ||
      !protocolNames.includes(protocolName)
    ) {
      return rejection("inconsistent_protocol");
    }
    const { epoch, assigned, revoking } = member.progress;
    if (epoch < this.#group.epoch && revoking.size === 0) {
      return rejection("rebalance_in_progress");
    }
    member.rebalanceEndsAtMs = Infinity;
    const assignment = encodeAssignment(groupByTopic(assigned.values()));
    return { ok: true, protocolType, protocolName, assignment };
  }

  #verifyClassic(claim: MemberClaim): Consumer | GroupError {
    const member = this.#group.identify(claim);
    if (typeof member === "string") return member;
    if (!isClassic(member)) return "unknown_member";
    if (claim.generationId === member.progress.epoch) return member;
    return isLatestEpoch(member, claim.generationId)
      ? "rebalance_in_progress"
      : "illegal_generation";
  }

  #checkQueue(): GroupError | undefined {
    return this.#queue.length < WAITING_REQUESTS_MAX
      ? undefined
      : "coordinator_loading";
  }

  #enqueue(request: WaitingRequest): void {
    if (request.member !== undefined) request.member.waitingCount += 1;
    this.#queue.push(request);
  }

  /** Starts the next batch if the previous one has ended. Every change ends with it. */
  #advance(nowMs: number): void {
    this.#group.shareLists();
    if (this.isStoring || this.#resumesAtMs !== Infinity) return;
    const batch = this.#queue;
    this.#queue = [];
    this.#group.updateTargets();
    for (const request of batch) {
      if (this.#checkPresence(request) === undefined) request.reconcile?.();
    }
    if (!this.#group.hasChanges) {
      return this.#finishBatch(batch, "stored", nowMs);
    }
    const { generation, removedIds } = this.#group.takeChange();
    this.#output.store = generation;
    this.#output.removedIds = removedIds;
    this.#batch = batch;
  }

  #finishBatch(
    batch: readonly WaitingRequest[],
    result: "stored" | "failed",
    nowMs: number,
  ): void {
    for (const request of batch) {
      if (request.member !== undefined) {
        request.member.waitingCount -= 1;
        this.#extendSession(request.member, nowMs);
      }
      const error = this.#checkPresence(request);
      if (error !== undefined) request.reject(rejection(error));
      else if (result === "stored") request.accept(nowMs);
      else if (request.fail !== undefined) request.fail();
      else request.reject(rejection("coordinator_not_available"));
    }
  }

  /** Returns an error if the member of a request has left or been replaced since. */
  #checkPresence({ member }: WaitingRequest): GroupError | undefined {
    if (member === undefined) return undefined;
    const current = this.#group.identify({
      memberId: member.id,
      instanceId: member.instanceId,
    });
    if (typeof current === "string") return current;
    return current === member && !isSuspended(member)
      ? undefined
      : "unknown_member";
  }

  #extendSession(member: Consumer, nowMs: number): void {
    const { sessionTimeoutMs } = isClassic(member)
      ? member.settings
      : this.#getTiming();
    member.sessionEndsAtMs = nowMs + sessionTimeoutMs;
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

function rejection(error: GroupError): Rejected {
  return { ok: false, error };
}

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

/** Reports whether `epoch` is the latest epoch that a member can know. */
function isLatestEpoch(
  { progress, isEpochSent }: Consumer,
  epoch: number,
): boolean {
  return epoch === progress.epoch ||
    (!isEpochSent && epoch === progress.previousEpoch);
}

/** Reports whether a member has its previous epoch, and consumes only what it holds. */
function hasMissedResponse(
  { progress }: Consumer,
  { memberEpoch, owned }: HeartbeatRequest,
): boolean {
  if (memberEpoch !== progress.previousEpoch || owned === undefined) {
    return false;
  }
  const ownedCount = owned.reduce(
    (sum, { partitions }) => sum + partitions.length,
    0,
  );
  return listHeld(progress).filter(createOwnershipTest(owned)).length ===
    ownedCount;
}

function isSuspended({ progress }: Consumer): boolean {
  return progress.epoch === STATIC_LEAVE_EPOCH;
}

function getEpochError(member: Consumer): GroupError {
  return isClassic(member) ? "illegal_generation" : "stale_member_epoch";
}

/** Returns the time at which a member is removed. */
function getDeadlineMs(member: Consumer): number {
  return member.waitingCount > 0
    ? Infinity
    : Math.min(member.sessionEndsAtMs, member.rebalanceEndsAtMs);
}

/** Starts the rebalance timeout of a member, unless it is running. */
function startRebalanceTimeout(member: Consumer, nowMs: number): void {
  const timeoutMs = Math.max(
    member.settings.rebalanceTimeoutMs,
    SESSION_TIMEOUT_MIN_MS,
  );
  member.rebalanceEndsAtMs = Math.min(
    member.rebalanceEndsAtMs,
    nowMs + timeoutMs,
  );
}
