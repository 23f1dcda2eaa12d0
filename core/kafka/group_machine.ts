/**
 * One consumer group under Kafka's classic protocol, as a state machine without
 * I/O. The caller passes requests and the time, and collects responses and
 * generations to store with `takeOutput`. Metadata and assignments are opaque, so
 * eager and cooperative rebalancing are the same here.
 *
 *   Empty --join--> PreparingRebalance --all joined--> CompletingRebalance
 *     ^               |      ^    ^                      |       |
 *     +--no members---+      |    +---members change-----+     stored
 *                            +--------members change-------- Stable
 *
 * A generation is stored twice: without a leader and assignments before members
 * learn its ID, and with them before members learn their assignments. The next
 * coordinator therefore never reuses an ID, and rebalances only if it finds the
 * first form.
 */
import { assert } from "../assert.ts";
import { EMPTY_BYTES } from "../bytes/bytes.ts";
import type {
  Generation,
  StoredMember,
} from "../cluster/groups/consumer_group_types.ts";
import type { Random } from "../env.ts";
import { GENERATION_BYTES_MAX } from "../limits.ts";
import { CONSUMER_PROTOCOL, keepAssignedTopics } from "./consumer_protocol.ts";
import {
  CLASSIC_GROUP_BYTES_MAX,
  INITIAL_DELAY_MS,
  MEMBER_OVERHEAD_BYTES,
  MEMBERS_MAX,
  PENDING_IDS_MAX,
  PROTOCOLS_MAX,
  SESSION_TIMEOUT_MAX_MS,
  SESSION_TIMEOUT_MIN_MS,
  STORE_RETRY_MS,
} from "./limits.ts";
import {
  copySettings,
  createMemberId,
  equalProtocols,
  extendSession,
  isWaiting,
  type Member,
  Members,
  settingsBytes,
  topicListBytes,
  updateSettings,
} from "./members.ts";
import type {
  GroupDescription,
  GroupError,
  GroupState,
  JoinRequest,
  JoinResponse,
  MemberClaim,
  MemberIdentity,
  SyncRequest,
  SyncResponse,
} from "./types.ts";

/** The circumstances of a request whose response may come later. */
export interface RequestContext {
  /** A number that identifies the response in the output. */
  readonly ticket: number;
  readonly nowMs: number;
  /** The number of bytes by which the coordinator lets the group grow. */
  readonly freeBytes: number;
}

/** The work that a group has for its caller. */
export interface GroupOutput {
  readonly joins: { ticket: number; response: JoinResponse }[];
  readonly syncs: { ticket: number; response: SyncResponse }[];
  /** A generation to store. The caller reports the result to `finishStore`. */
  store: Generation | undefined;
}

/** The initial state and the dependencies of a `GroupMachine`. */
export interface GroupMachineOptions {
  /** The last stored generation, if there is one. */
  readonly stored: Generation | undefined;
  readonly nowMs: number;
  readonly random: Random;
}

const NO_GENERATION: Generation = {
  id: 0,
  protocolType: "",
  protocolName: "",
  leaderId: "",
  members: [],
};

/** The membership of one consumer group. Every ticket gets exactly one response. */
export class GroupMachine {
  readonly #random: Random;
  readonly #members = new Members();
  /** The expiry times of the IDs that were issued with `member_id_required`. */
  readonly #pendingIds = new Map<string, number>();
  #state: GroupState;
  #generationId: number;
  #protocolType: string;
  #protocolName: string;
  #leaderId: string;
  /** The time by which members must join or, after the join phase, sync. */
  #phaseEndsAtMs = Infinity;
  /** The end of the initial delay, while it lasts. */
  #delayEndsAtMs: number | undefined;
  /** The generation that the next coordinator should load. */
  #settled: Generation;
  /** The generation that is known to be in the store. */
  #stored: Generation | undefined;
  /** The generation whose store is in flight. */
  #storing: Generation | undefined;
  #retryStoreAtMs = Infinity;
  #output: GroupOutput = { joins: [], syncs: [], store: undefined };

  /** Continues from a stored generation, whose members all get a new session. */
  constructor({ stored = NO_GENERATION, nowMs, random }: GroupMachineOptions) {
    this.#random = random;
    this.#settled = this.#stored = stored;
    this.#state = stored.members.length === 0 ? "Empty" : "Stable";
    this.#generationId = stored.id;
    this.#protocolType = stored.protocolType;
    this.#protocolName = stored.protocolName;
    this.#leaderId = stored.leaderId;
    for (const each of stored.members) {
      const { id, instanceId, metadata, assignment, ...settings } = each;
      const protocols = [{ name: stored.protocolName, metadata }];
      const member = this.#members.add(
        { memberId: id, instanceId },
        { ...settings, protocols },
      );
      member.assignment = assignment;
      extendSession(member, nowMs);
    }
    if (!this.isEmpty && !this.#hasAssignments) this.#prepareRebalance(nowMs);
  }

  get isEmpty(): boolean {
    return this.#state === "Empty";
  }

  /** Whether a store is in flight. */
  get isStoring(): boolean {
    return this.#storing !== undefined;
  }

  /** Whether the store holds everything that the machine knows, so it may be dropped. */
  get isIdle(): boolean {
    return this.isEmpty && this.#pendingIds.size === 0 &&
      this.#stored === this.#settled;
  }

  /** The approximate memory use of the members and pending IDs. */
  get sizeBytes(): number {
    return this.#members.sizeBytes + this.#protocolType.length +
      this.#pendingIds.size * MEMBER_OVERHEAD_BYTES;
  }

  /**
   * The time at which `tick` is due, or Infinity. `heartbeat` and `checkCommit`
   * never make it earlier, and have no output.
   */
  get deadlineMs(): number {
    let earliest = Math.min(
      this.#phaseEndsAtMs,
      this.#delayEndsAtMs ?? Infinity,
      this.#retryStoreAtMs,
      ...this.#pendingIds.values(),
    );
    for (const member of this.#members) {
      if (!isWaiting(member)) earliest = Math.min(earliest, member.expiresAtMs);
    }
    return earliest;
  }

  /** The state from which a group of the consumer protocol can continue. */
  get membership(): {
    readonly generationId: number;
    readonly protocolType: string;
    readonly members: Iterable<Readonly<Member>>;
  } {
    return {
      generationId: this.#generationId,
      protocolType: this.#protocolType,
      members: this.#members,
    };
  }

  /** Returns the work that has accumulated since the last call. */
  takeOutput(): GroupOutput {
    const output = this.#output;
    this.#output = { joins: [], syncs: [], store: undefined };
    return output;
  }

  describe(): GroupDescription {
    return {
      state: this.#state,
      protocolType: this.#protocolType,
      protocolName: this.#protocolName,
      members: this.#members.toStored(this.#protocolName),
    };
  }

  /** Handles JoinGroup. */
  join(request: JoinRequest, context: RequestContext): void {
    const error = this.#join(request, context);
    if (error !== undefined) {
      const { ticket } = context;
      this.#output.joins.push({ ticket, response: { ok: false, error } });
    }
    this.#advance(context.nowMs);
  }

  /** Handles SyncGroup. */
  sync(request: SyncRequest, context: RequestContext): void {
    const error = this.#sync(request, context);
    if (error !== undefined) {
      const { ticket } = context;
      this.#output.syncs.push({ ticket, response: { ok: false, error } });
    }
    this.#advance(context.nowMs);
  }

  /** Handles Heartbeat. */
  heartbeat(claim: MemberClaim, nowMs: number): GroupError | undefined {
    const member = this.#verify(claim);
    if (typeof member === "string") return member;
    extendSession(member, nowMs);
    return this.#state === "PreparingRebalance"
      ? "rebalance_in_progress"
      : undefined;
  }

  /**
   * Returns the reason why a client may not commit offsets, if any. Members may
   * commit while a rebalance is being prepared, before they give up their
   * partitions. Other clients may commit only to an empty group.
   */
  checkCommit(claim: MemberClaim, nowMs: number): GroupError | undefined {
    if (claim.generationId < 0 && this.#state === "Empty") return undefined;
    const member = this.#verify(claim);
    if (typeof member === "string") return member;
    if (this.#state === "CompletingRebalance") return "rebalance_in_progress";
    extendSession(member, nowMs);
    return undefined;
  }

  /**
   * Handles LeaveGroup, and returns the error of each identity. An instance ID
   * without a member ID removes a static member, as administrators do.
   */
  leave(
    identities: readonly MemberIdentity[],
    nowMs: number,
  ): (GroupError | undefined)[] {
    const errors = identities.map((identity) => {
      if (this.#pendingIds.delete(identity.memberId)) return undefined;
      const member = identity.memberId === ""
        ? this.#members.getStatic(identity.instanceId) ?? "unknown_member"
        : this.#members.identify(identity);
      if (typeof member === "string") return member;
      this.#remove(member, nowMs);
      return undefined;
    });
    this.#advance(nowMs);
    return errors;
  }

  /** Applies the timeouts that are due. */
  tick(nowMs: number): void {
    for (const [id, expiresAtMs] of this.#pendingIds) {
      if (expiresAtMs <= nowMs) this.#pendingIds.delete(id);
    }
    if ((this.#delayEndsAtMs ?? Infinity) <= nowMs) {
      this.#delayEndsAtMs = undefined;
    }
    if (this.#retryStoreAtMs <= nowMs) this.#store(this.#settled);
    if (this.#phaseEndsAtMs <= nowMs) this.#endPhase(nowMs);
    for (const member of this.#members) {
      if (!isWaiting(member) && member.expiresAtMs <= nowMs) {
        this.#remove(member, nowMs);
      }
    }
    this.#advance(nowMs);
  }

  /** Reports the result of a store. A failed store may still have taken effect. */
  finishStore(result: "stored" | "failed", nowMs: number): void {
    const generation = this.#storing;
    assert(generation !== undefined, "No store is in flight");
    this.#storing = undefined;
    this.#stored = result === "stored" ? generation : undefined;
    if (result === "failed") this.#recoverFromFailedStore(nowMs);
    else if (generation !== this.#settled) this.#store(this.#settled);
    this.#advance(nowMs);
  }

  /** Ends all waiting requests with an error. The machine is then unusable. */
  close(error: GroupError = "not_coordinator"): void {
    for (const member of this.#members) {
      this.#rejectWaiting(member, error);
    }
  }

  #join(request: JoinRequest, context: RequestContext): GroupError | undefined {
    const { memberId, instanceId } = request;
    const isPending = instanceId === undefined &&
      this.#pendingIds.has(memberId);
    const member = memberId === "" || isPending
      ? this.#members.getStatic(instanceId)
      : this.#members.identify(request);
    if (typeof member === "string") return member;
    const error = this.#checkSettings(request, member) ??
      this.#checkCapacity(request, member, context);
    if (error !== undefined) return error;
    if (member !== undefined) {
      if (memberId === "") this.#replaceStatic(member, request, context);
      else this.#rejoin(member, request, context);
      return undefined;
    }
    if (request.requiresMemberId && instanceId === undefined && !isPending) {
      return this.#issuePendingId(request, context);
    }
    this.#pendingIds.delete(memberId);
    this.#addMember(request, context);
    return undefined;
  }

  #checkSettings(
    { sessionTimeoutMs, protocolType, protocols }: JoinRequest,
    member: Member | undefined,
  ): GroupError | undefined {
    if (
      sessionTimeoutMs < SESSION_TIMEOUT_MIN_MS ||
      sessionTimeoutMs > SESSION_TIMEOUT_MAX_MS
    ) return "invalid_session_timeout";
    const isConsistent = protocolType !== "" &&
      (this.#members.size === 0 || protocolType === this.#protocolType) &&
      protocols.length <= PROTOCOLS_MAX &&
      this.#members.commonProtocols(protocols, member).length > 0;
    return isConsistent ? undefined : "inconsistent_protocol";
  }

  #checkCapacity(
    request: JoinRequest,
    member: Member | undefined,
    context: RequestContext,
  ): GroupError | undefined {
    if (member === undefined && this.#members.size >= MEMBERS_MAX) {
      return "group_too_large";
    }
    const growth = member === undefined
      ? settingsBytes(request) + (request.instanceId?.length ?? 0)
      : settingsBytes(request) - settingsBytes(member.settings);
    const { protocolType } = request;
    const omissibleBytes = topicListBytes(request) -
      (member?.topicListBytes ?? 0);
    const error = this.#checkGrowth(
      { bytes: growth, omissibleBytes, protocolType },
      context,
    );
    // A running member must not fail because other groups have grown.
    const isFull = error === "coordinator_not_available" && !member;
    return isFull ? "coordinator_full" : error;
  }

  /** Checks a growth by `bytes`, of which `#toStored` can omit `omissibleBytes`. */
  #checkGrowth(
    { bytes, omissibleBytes, protocolType }: {
      readonly bytes: number;
      readonly omissibleBytes: number;
      readonly protocolType: string;
    },
    { freeBytes }: RequestContext,
  ): GroupError | undefined {
    if (bytes <= 0) return undefined;
    const totalBytes = this.#members.sizeBytes + bytes;
    if (totalBytes > GENERATION_BYTES_MAX) {
      const storedBytes = totalBytes - this.#members.omissibleBytes -
        omissibleBytes;
      const fits = protocolType === CONSUMER_PROTOCOL &&
        totalBytes <= CLASSIC_GROUP_BYTES_MAX &&
        storedBytes <= GENERATION_BYTES_MAX;
      if (!fits) return "group_too_large";
    }
    return bytes > freeBytes ? "coordinator_not_available" : undefined;
  }

  /**
   * Issues an ID without adding a member, so that a client that repeats its first
   * join leaves no members behind. Rebalances do not wait for pending IDs.
   */
  #issuePendingId(
    request: JoinRequest,
    { ticket, nowMs }: RequestContext,
  ): GroupError | undefined {
    if (this.#pendingIds.size >= PENDING_IDS_MAX) return "group_too_large";
    const memberId = createMemberId(request, this.#random);
    this.#pendingIds.set(memberId, nowMs + request.sessionTimeoutMs);
    this.#output.joins.push({
      ticket,
      response: { ok: false, error: "member_id_required", memberId },
    });
    return undefined;
  }

  #addMember(request: JoinRequest, context: RequestContext): void {
    const { nowMs } = context;
    const memberId = request.memberId || createMemberId(request, this.#random);
    const member = this.#members.add(
      { memberId, instanceId: request.instanceId },
      copySettings(request),
    );
    this.#protocolType = request.protocolType;
    if (this.#state === "Empty" || this.#delayEndsAtMs !== undefined) {
      this.#delayEndsAtMs = nowMs + INITIAL_DELAY_MS;
    }
    this.#holdJoin(member, request, context);
    this.#prepareRebalance(nowMs);
  }

  /**
   * Handles the join of a current member. A follower whose metadata is unchanged
   * has only missed a response, and gets the current generation again. The leader
   * also joins when the topics have changed, which its metadata does not show.
   */
  #rejoin(member: Member, request: JoinRequest, context: RequestContext): void {
    const needsRebalance =
      !equalProtocols(member.settings.protocols, request.protocols) ||
      (this.#state === "Stable" && member.id === this.#leaderId);
    updateSettings(member, request);
    this.#holdJoin(member, request, context);
    if (needsRebalance) this.#prepareRebalance(context.nowMs);
    if (this.#state !== "PreparingRebalance") {
      this.#acceptJoin(member, context.nowMs);
    }
  }

  /**
   * Gives a restarted static member a new ID, which fences its predecessor. In a
   * stable group it keeps its assignment, unless the protocol has to change.
   */
  #replaceStatic(
    member: Member,
    request: JoinRequest,
    context: RequestContext,
  ): void {
    const replacedId = member.id;
    this.#rejectWaiting(member, "fenced_instance_id");
    this.#members.rename(member, createMemberId(request, this.#random));
    if (this.#leaderId === replacedId) this.#leaderId = member.id;
    updateSettings(member, request);
    const { canSkipAssignment } = request;
    member.join = { ticket: context.ticket, canSkipAssignment, replacedId };
    const leader = this.#members.get(this.#leaderId) ?? member;
    if (
      this.#state === "Stable" &&
      this.#members.selectProtocol(leader) === this.#protocolName
    ) {
      this.#store(this.#snapshot());
      return;
    }
    // The leader may already be computing an assignment for the replaced ID.
    this.#prepareRebalance(context.nowMs);
  }

  #holdJoin(
    member: Member,
    { canSkipAssignment }: JoinRequest,
    { ticket }: RequestContext,
  ): void {
    this.#rejectWaiting(member, "rebalance_in_progress");
    member.join = { ticket, canSkipAssignment, replacedId: undefined };
  }

  #sync(request: SyncRequest, context: RequestContext): GroupError | undefined {
    const member = this.#verify(request);
    if (typeof member === "string") return member;
    extendSession(member, context.nowMs);
    if (this.#state === "PreparingRebalance") return "rebalance_in_progress";
    if (
      (request.protocolType ?? this.#protocolType) !== this.#protocolType ||
      (request.protocolName ?? this.#protocolName) !== this.#protocolName
    ) return "inconsistent_protocol";
    // Only the leader's first sync counts: a repeated one may differ from it.
    if (member.id === this.#leaderId && !this.#hasAssignments) {
      const error = this.#assign(request, context);
      if (error !== undefined) return error;
    }
    this.#rejectWaiting(member, "rebalance_in_progress");
    member.syncTicket = context.ticket;
    member.hasSynced = true;
    if (this.#state === "Stable") this.#acceptSync(member, context.nowMs);
    return undefined;
  }

  get #hasAssignments(): boolean {
    const { id, leaderId } = this.#settled;
    return id === this.#generationId && leaderId !== "";
  }

  /** Stores the leader's assignments. A member that it omits gets an empty one. */
  #assign(
    { assignments }: SyncRequest,
    context: RequestContext,
  ): GroupError | undefined {
    const byId = new Map(
      assignments.map(({ memberId, assignment }) => [memberId, assignment]),
    );
    let bytes = 0;
    for (const { id } of this.#members) bytes += byId.get(id)?.length ?? 0;
    const error = this.#checkGrowth({
      bytes,
      omissibleBytes: -bytes,
      protocolType: this.#protocolType,
    }, context);
    if (error !== undefined) return error;
    for (const member of this.#members) {
      member.assignment = new Uint8Array(byId.get(member.id) ?? EMPTY_BYTES);
    }
    this.#store(this.#snapshot());
    return undefined;
  }

  #verify(claim: MemberClaim): Member | GroupError {
    const member = this.#members.identify(claim);
    if (typeof member === "string") return member;
    return claim.generationId === this.#generationId
      ? member
      : "illegal_generation";
  }

  #remove(member: Member, nowMs: number): void {
    this.#rejectWaiting(member, "unknown_member");
    this.#members.delete(member);
    this.#prepareRebalance(nowMs);
  }

  #prepareRebalance(nowMs: number): void {
    if (this.#state === "PreparingRebalance") return;
    this.#state = "PreparingRebalance";
    this.#startPhase(nowMs);
    for (const member of this.#members) {
      if (member.syncTicket === undefined) continue;
      this.#rejectWaiting(member, "rebalance_in_progress");
      extendSession(member, nowMs);
    }
  }

  #startPhase(nowMs: number): void {
    const timeouts = Array.from(
      this.#members,
      ({ settings }) => settings.rebalanceTimeoutMs,
    );
    this.#phaseEndsAtMs = nowMs + Math.max(SESSION_TIMEOUT_MIN_MS, ...timeouts);
  }

  /**
   * Removes the members that did not join or sync within the rebalance timeout. A
   * static member that did not join stays until its session expires.
   */
  #endPhase(nowMs: number): void {
    this.#phaseEndsAtMs = Infinity;
    this.#delayEndsAtMs = undefined;
    const late = [...this.#members].filter((member) =>
      this.#state === "PreparingRebalance"
        ? member.join === undefined && member.instanceId === undefined
        : !member.hasSynced
    );
    for (const member of late) this.#remove(member, nowMs);
  }

  /** Makes the transitions whose conditions hold. Every change ends with it. */
  #advance(nowMs: number): void {
    if (this.#state === "PreparingRebalance" && this.#members.size === 0) {
      this.#becomeEmpty();
    }
    // Waiting requests may depend on the store that is in flight.
    if (this.#storing !== undefined) return;
    if (this.#state === "PreparingRebalance") this.#tryCompleteJoin(nowMs);
    if (this.#state === "CompletingRebalance" && this.#hasAssignments) {
      this.#state = "Stable";
    }
    if (this.#state !== "Stable") return;
    for (const member of this.#members) {
      this.#acceptJoin(member, nowMs);
      this.#acceptSync(member, nowMs);
    }
  }

  #becomeEmpty(): void {
    this.#state = "Empty";
    this.#generationId += 1;
    this.#protocolName = this.#leaderId = "";
    this.#phaseEndsAtMs = Infinity;
    this.#delayEndsAtMs = undefined;
    this.#store(this.#snapshot());
  }

  #tryCompleteJoin(nowMs: number): void {
    if (this.#delayEndsAtMs !== undefined) return;
    const joined = [...this.#members].filter(({ join }) => join !== undefined);
    const isOverdue = this.#phaseEndsAtMs === Infinity;
    if (joined.length < this.#members.size && !isOverdue) return;
    const leader = joined.find(({ id }) => id === this.#leaderId) ?? joined[0];
    // If only absent static members remain, none of them can lead.
    if (leader === undefined) return this.#startPhase(nowMs);
    const protocolName = this.#members.selectProtocol(leader);
    if (!this.#isNextReserved()) return this.#reserveNext(protocolName);
    this.#state = "CompletingRebalance";
    this.#generationId += 1;
    this.#leaderId = leader.id;
    this.#protocolName = protocolName;
    this.#startPhase(nowMs);
    for (const member of this.#members) {
      member.assignment = EMPTY_BYTES;
      member.hasSynced = false;
      this.#acceptJoin(member, nowMs);
    }
  }

  /**
   * Reports whether the store holds the next generation's ID and the IDs of its
   * static members. Otherwise the next coordinator could reuse the former, and would
   * fence the latter.
   */
  #isNextReserved(): boolean {
    const stored = this.#stored;
    if (stored?.id !== this.#generationId + 1) return false;
    const storedIds = new Set(stored.members.map(({ id }) => id));
    return [...this.#members].every(({ id, instanceId }) =>
      instanceId === undefined || storedIds.has(id)
    );
  }

  #reserveNext(protocolName: string): void {
    this.#store({
      id: this.#generationId + 1,
      protocolType: this.#protocolType,
      protocolName,
      leaderId: "",
      members: this.#toStored(protocolName)
        .map((member) => ({ ...member, assignment: EMPTY_BYTES })),
    });
  }

  /** Responds to a member's waiting join, if it has one. */
  #acceptJoin(member: Member, nowMs: number): void {
    const { join } = member;
    if (join === undefined) return;
    member.join = undefined;
    extendSession(member, nowMs);
    // A stable group ignores new assignments. If a restarted leader does not
    // support skipping them, the response names its predecessor as the leader.
    const isRestartedLeader = this.#state === "Stable" &&
      member.id === this.#leaderId;
    const leaderId = isRestartedLeader && !join.canSkipAssignment
      ? join.replacedId ?? this.#leaderId
      : this.#leaderId;
    this.#output.joins.push({
      ticket: join.ticket,
      response: {
        ok: true,
        memberId: member.id,
        generationId: this.#generationId,
        protocolType: this.#protocolType,
        protocolName: this.#protocolName,
        leaderId,
        skipsAssignment: isRestartedLeader && join.canSkipAssignment,
        members: member.id === leaderId
          ? this.#members.toStored(this.#protocolName)
          : [],
      },
    });
  }

  /** Responds to a member's waiting sync, if it has one. */
  #acceptSync(member: Member, nowMs: number): void {
    const ticket = member.syncTicket;
    if (ticket === undefined) return;
    member.syncTicket = undefined;
    extendSession(member, nowMs);
    this.#output.syncs.push({
      ticket,
      response: {
        ok: true,
        protocolType: this.#protocolType,
        protocolName: this.#protocolName,
        assignment: member.assignment,
      },
    });
  }

  #rejectWaiting(member: Member, error: GroupError): void {
    const { join, syncTicket } = member;
    const response = { ok: false, error } as const;
    if (join !== undefined) {
      this.#output.joins.push({ ticket: join.ticket, response });
    }
    if (syncTicket !== undefined) {
      this.#output.syncs.push({ ticket: syncTicket, response });
    }
    member.join = member.syncTicket = undefined;
  }

  #snapshot(): Generation {
    return {
      id: this.#generationId,
      protocolType: this.#protocolType,
      protocolName: this.#protocolName,
      leaderId: this.#leaderId,
      members: this.#toStored(this.#protocolName),
    };
  }

  /**
   * Returns the members to store. Each consumer lists all topics that match its
   * pattern, so a group that has outgrown the limit stores only the assigned ones.
   * The members send their whole subscriptions again in the next rebalance.
   */
  #toStored(protocolName: string): StoredMember[] {
    const members = this.#members.toStored(protocolName);
    const isTooLarge = this.#protocolType === CONSUMER_PROTOCOL &&
      this.#members.sizeBytes > GENERATION_BYTES_MAX;
    return isTooLarge ? members.map(keepAssignedTopics) : members;
  }

  /** Stores a generation after the store that is in flight, so that they stay in order. */
  #store(generation: Generation): void {
    this.#settled = generation;
    this.#retryStoreAtMs = Infinity;
    if (this.#storing !== undefined) return;
    this.#storing = this.#output.store = generation;
  }

  /** Makes all members join again, which leads to a new generation and a new store. */
  #recoverFromFailedStore(nowMs: number): void {
    if (this.#state === "Empty") {
      this.#retryStoreAtMs = nowMs + STORE_RETRY_MS;
      return;
    }
    for (const member of this.#members) {
      if (!isWaiting(member)) continue;
      this.#rejectWaiting(member, "coordinator_not_available");
      extendSession(member, nowMs);
    }
    this.#state = "PreparingRebalance";
    this.#startPhase(nowMs);
  }
}
