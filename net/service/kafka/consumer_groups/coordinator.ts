/**
 * Runs the state machines of the consumer groups on the leader. It gives them
 * requests and timers, stores their generations, and bounds their total memory.
 * The machines exist for one term; the next leader loads the stored generations.
 * A group changes its machine when its first member of the consumer protocol joins,
 * and when only classic members remain.
 */
import type {
  Generation,
  StoredGroup,
} from "../../../../core/cluster/groups/consumer_group_types.ts";
import {
  type GenerationChange,
  isConsumerGeneration,
  isShareGroup,
} from "../../../../core/cluster/groups/generation_changes.ts";
import type {
  GroupHost,
  InitialGroup,
} from "../../../../core/kafka/consumer/group.ts";
import {
  ConsumerMachine,
  type ConsumerOutput,
  loadGroup,
} from "../../../../core/kafka/consumer/machine.ts";
import type { ConsumerSettings } from "../../../../core/kafka/consumer/member_record.ts";
import { upgradeGroup } from "../../../../core/kafka/consumer/migration.ts";
import {
  type ConsumerTiming,
  type HeartbeatRequest,
  type HeartbeatResponse,
  JOIN_EPOCH,
} from "../../../../core/kafka/consumer/types.ts";
import { timerSlackMs } from "../../../../core/timing/coalescing_scheduler.ts";
import type { Clock, Random } from "../../../../core/env.ts";
import { isProglogError, type ProglogError } from "../../../../core/errors.ts";
import {
  GroupMachine,
  type RequestContext,
} from "../../../../core/kafka/group_machine.ts";
import {
  CONSUMER_TIMING,
  SESSION_TIMEOUT_MAX_MS,
} from "../../../../core/kafka/limits.ts";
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
} from "../../../../core/kafka/types.ts";
import type { Steps } from "../../../../core/timing/steps.ts";
import type { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import type { GroupReplica } from "../../replica.ts";
import type { LeaderTerm } from "../../leader_term.ts";
import { CoordinatorBudget } from "./coordinator_budget.ts";
import { ShareMembers, type ShareMembersOptions } from "./share_members.ts";

export type { GroupDescription, GroupError };

type OwnedGeneration = Pick<StoredGroup, "id" | "owner" | "generation">;

/** The replicated generations of all groups. */
export interface GenerationStore {
  values(): Iterable<OwnedGeneration>;
  get(groupId: string): OwnedGeneration | undefined;
  /** Resolves when `get` returns the generation. Rejects with a `ProglogError`. */
  save(
    change: GenerationChange & { groupId: string; owner: string },
  ): Promise<void>;
}

/** The dependencies of a `Coordinator`. */
export interface CoordinatorOptions extends GroupHost, ShareMembersOptions {
  readonly replica: Pick<GroupReplica, "isLeader" | "isSkippingCommands">;
  readonly leaderTerm: Pick<LeaderTerm, "confirm" | "confirmed">;
  readonly store: GenerationStore;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly timeSlicer: TimeSlicer;
  readonly random: Random;
  /** Logs a warning for the operator. */
  readonly warn?:
    | ((message: string, fields: { group: string }) => void)
    | undefined;
  /** Reports whether history may have been lost since the stored members joined. */
  readonly hasLostHistory?: () => boolean;
  /** Returns the timing of a group of the consumer protocol. The default is `CONSUMER_TIMING`. */
  readonly consumerTiming?: (groupId: string) => ConsumerTiming;
}

type Machine = GroupMachine | ConsumerMachine;

/** A group that has members, pending member IDs or a generation to store. */
interface ActiveGroup {
  readonly id: string;
  readonly owner: string;
  machine: Machine;
  /** Resolves when the machine has received the result of its latest store. */
  storeEnded?: Promise<void>;
  /** The size that is charged to the budget. */
  sizeBytes: number;
  /** Whether the operator has been warned that the group is at its size limit. */
  isAtLimit?: boolean;
  cancelTimer: (() => void) | undefined;
}

/** The delay before a new leader tries again to load the groups. */
const LOAD_RETRY_MS = 1_000;

/**
 * The coordinator of all consumer groups. Until the term is confirmed, it has no
 * groups and rejects requests with `not_coordinator`. It does not authorize them.
 */
export class Coordinator {
  /** The members of share groups, which need no state machine. */
  readonly shareMembers: ShareMembers;
  readonly #options: CoordinatorOptions;
  readonly #groups = new Map<string, ActiveGroup>();
  readonly #budget = new CoordinatorBudget();
  readonly #joins = new Map<number, (response: JoinResponse) => void>();
  readonly #syncs = new Map<number, (response: SyncResponse) => void>();
  readonly #heartbeats = new Map<
    number,
    (response: HeartbeatResponse) => void
  >();
  /** The term in which the groups were loaded. */
  #leaderTerm: AbortSignal | undefined;
  /** Whether some stored groups with members may not be active yet. */
  #isActivating = false;
  /**
   * Whether the stored members are removed when their group is activated. After a loss of
   * history, a member's position may be among offsets that new records will reuse. It must
   * not commit that position, but join again and resume from the last commit.
   */
  #removesStoredMembers = false;
  /** The groups whose removed members are still in the replicated state. */
  readonly #unstoredRemovals = new Set<ActiveGroup>();
  /** Resolves when `#activateAll` has ended. */
  #activation: Promise<void> | undefined;
  #nextTicket = 0;
  #cancelLoadRetry: (() => void) | undefined;
  #isClosed = false;

  constructor(options: CoordinatorOptions) {
    this.#options = options;
    this.shareMembers = new ShareMembers(options);
  }

  /** Whether this node coordinates the groups. */
  get isLoaded(): boolean {
    return this.#load();
  }

  /** Reports whether an ID belongs to a share group, which may not be stored yet. */
  isShareGroup(groupId: string): boolean {
    return this.shareMembers.findLock(groupId) !== undefined ||
      isShareGroup(this.#options.store.get(groupId));
  }

  /**
   * Must be called whenever the leader may have changed. A new leader loads the
   * groups without waiting for a request, since their members may never return.
   */
  leaderChanged(): void {
    this.#cancelLoadRetry?.();
    const { replica, leaderTerm } = this.#options;
    if (this.#isClosed || !replica.isLeader) return;
    leaderTerm.confirm().then(() => {
      if (!this.#load()) this.#retryLoad();
    }, (error) => {
      if (!isProglogError(error)) throw error;
      this.#retryLoad();
    });
  }

  /** Ends all waiting requests and timers. */
  close(): void {
    this.#isClosed = true;
    this.#cancelLoadRetry?.();
    this.#unload();
  }

  /** Joins a group. If the group does not exist, `subject` becomes its owner. */
  join(
    groupId: string,
    request: JoinRequest & { readonly subject: string },
  ): Promise<JoinResponse> {
    const group = this.#findForJoin(groupId, request.subject);
    if (group === "group_not_found") return reject("inconsistent_protocol");
    if (typeof group === "string") return reject(group);
    if (group.machine instanceof ConsumerMachine && group.machine.isIdle) {
      const stored = this.#options.store.get(groupId)?.generation;
      group.machine = this.#createClassic(
        stored && { ...stored, protocolName: "", leaderId: "" },
      );
    }
    const context = this.#createContext(group);
    return new Promise((resolve) => {
      this.#joins.set(context.ticket, resolve);
      group.machine.join(request, context);
      this.#flush(group);
    });
  }

  /** Handles ConsumerGroupHeartbeat. A join creates the group, or converts a classic one. */
  async consumerHeartbeat(
    groupId: string,
    request: HeartbeatRequest,
  ): Promise<HeartbeatResponse> {
    const isJoin = request.memberEpoch === JOIN_EPOCH;
    const active = this.#findActive(groupId);
    if (
      isJoin && active?.machine instanceof GroupMachine &&
      active.machine.isStoring
    ) {
      await active.storeEnded;
      // The caller was authorized for the group of this owner.
      const owner = this.ownerOf(groupId) ??
        this.#options.store.get(groupId)?.owner;
      if (owner !== active.owner) return reject("coordinator_loading");
    }
    if (!isJoin && this.#load() && !this.#usesConsumerProtocol(groupId)) {
      return reject("group_not_found");
    }
    const group = isJoin
      ? this.#findForJoin(groupId, request.subject)
      : this.#findForMember(groupId);
    if (typeof group === "string") return reject(group);
    const context = this.#createContext(group);
    const { machine: previous } = group;
    const machine = previous instanceof GroupMachine
      ? this.#upgrade(groupId, previous)
      : previous;
    if ("error" in machine) return machine;
    return new Promise((resolve) => {
      this.#heartbeats.set(context.ticket, resolve);
      if (!machine.consumerHeartbeat(request, context)) {
        this.#respond({ machine });
      } else if (previous instanceof GroupMachine) {
        previous.close("rebalance_in_progress");
        this.#respond(group);
        group.machine = machine;
      }
      this.#flush(group);
    });
  }

  /** Returns the settings of a member of a group of the consumer protocol. */
  getSettings(groupId: string, memberId: string): ConsumerSettings | undefined {
    const machine = this.#load() && this.#findActive(groupId)?.machine;
    return machine instanceof ConsumerMachine
      ? machine.getSettings(memberId)
      : undefined;
  }

  /**
   * Returns the settings of the members whose topics should be refreshed together. A
   * group at its size limit has none, because each heartbeat would repeat the attempt.
   */
  listSettings(groupId: string): ConsumerSettings[] {
    const machine = this.#findActive(groupId)?.machine;
    return machine instanceof ConsumerMachine && !machine.isAtLimit
      ? machine.listSettings()
      : [];
  }

  /** Returns a member's assignment, once its generation is stored. */
  sync(groupId: string, request: SyncRequest): Promise<SyncResponse> {
    const group = this.#findForMember(groupId);
    if (typeof group === "string") return reject(group);
    const context = this.#createContext(group);
    return new Promise((resolve) => {
      this.#syncs.set(context.ticket, resolve);
      group.machine.sync(request, context);
      this.#flush(group);
    });
  }

  /** Extends a member's session. An error tells the member to join again. */
  heartbeat(groupId: string, claim: MemberClaim): GroupError | undefined {
    const group = this.#findForMember(groupId);
    if (typeof group === "string") return group;
    const error = group.machine.heartbeat(claim, this.#nowMs);
    if (group.machine instanceof ConsumerMachine) this.#flush(group);
    return error;
  }

  /** Removes members, and returns the error of each. */
  leave(
    groupId: string,
    identities: readonly MemberIdentity[],
  ): (GroupError | undefined)[] {
    const group = this.#findForMember(groupId);
    if (typeof group === "string") return identities.map(() => group);
    const errors = group.machine.leave(identities, this.#nowMs);
    this.#flush(group);
    return errors;
  }

  /** Returns the reason why a client may not commit offsets to a group, if any. */
  checkCommit(
    groupId: string,
    claim: MemberClaim,
    scope: CommitScope = {},
  ): GroupError | undefined {
    if (!this.#load()) return "not_coordinator";
    if (this.isShareGroup(groupId)) return "group_not_found";
    const group = this.#findActive(groupId);
    if (group !== undefined) {
      return group.machine instanceof ConsumerMachine
        ? group.machine.checkCommit(claim, scope)
        : group.machine.checkCommit(claim, this.#nowMs);
    }
    if (claim.generationId < 0) return undefined;
    if (this.#options.store.get(groupId) !== undefined) return "unknown_member";
    return scope.hasMemberEpoch ? "group_not_found" : "illegal_generation";
  }

  /** Returns the reason why a member may not fetch offsets. A classic group has none. */
  checkFetch(groupId: string, claim: MemberClaim): GroupError | undefined {
    if (!this.#load()) return "not_coordinator";
    const machine = this.#findActive(groupId)?.machine;
    if (machine instanceof ConsumerMachine) return machine.checkFetch(claim);
    return this.#usesConsumerProtocol(groupId) ? "unknown_member" : undefined;
  }

  /** Describes a group. Returns undefined if it is neither active nor stored. */
  describe(groupId: string): GroupDescription | undefined {
    if (!this.#load()) return undefined;
    const group = this.#findActive(groupId);
    if (group !== undefined) return group.machine.describe();
    const stored = this.#options.store.get(groupId);
    if (stored === undefined) return undefined;
    if (isShareGroup(stored)) return this.shareMembers.describe(groupId);
    if (isConsumerGeneration(stored.generation)) {
      return this.#loadMachine(groupId).describe();
    }
    const protocolType = stored.generation?.protocolType ?? "";
    return { state: "Empty", protocolType, protocolName: "", members: [] };
  }

  /** Returns the IDs of the active groups, some of which may not be stored yet. */
  groupIds(): string[] {
    return this.#load() ? [...this.#groups.keys()] : [];
  }

  /** Returns the owner of an active group. */
  ownerOf(groupId: string): string | undefined {
    return this.#load() ? this.#findActive(groupId)?.owner : undefined;
  }

  /** Drops a deleted group, unless a member has joined it in the meantime. */
  forget(groupId: string): void {
    const group = this.#groups.get(groupId);
    if (group?.machine.isEmpty && !group.machine.isStoring) {
      this.#closeGroup(group);
    }
  }

  /**
   * Waits until the members that were removed after a loss of history have left the
   * replicated state. Resolves to false if a store has failed, which its group retries,
   * or if this node does not coordinate.
   */
  async confirmRemovals(): Promise<boolean> {
    if (!this.#load()) return false;
    const term = this.#leaderTerm!;
    await this.#activation;
    await Promise.all(
      [...this.#unstoredRemovals].map(({ storeEnded }) => storeEnded),
    );
    return !term.aborted && !this.#isClosed &&
      this.#unstoredRemovals.size === 0;
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** Loads the stored groups once per term. Reports whether this node coordinates. */
  #load(): boolean {
    const { leaderTerm: { confirmed }, replica } = this.#options;
    if (confirmed === undefined || this.#isClosed) return false;
    if (confirmed === this.#leaderTerm) return true;
    // A stale generation would be continued with IDs that are already in use.
    if (replica.isSkippingCommands) return false;
    this.#leaderTerm = confirmed;
    confirmed.addEventListener("abort", () => this.#unload(), { once: true });
    this.#isActivating = true;
    this.#removesStoredMembers = this.#options.hasLostHistory?.() ?? false;
    this.#activation = this.#options.timeSlicer.run(
      this.#activateAll(confirmed),
    );
    return true;
  }

  /** Activates the stored groups that have members, which starts their session timers. */
  *#activateAll(term: AbortSignal): Steps {
    for (const { id } of [...this.#options.store.values()]) {
      this.#findActive(id);
      yield;
      if (term.aborted || this.#isClosed) return;
    }
    this.#isActivating = false;
  }

  /** Returns an active group. It activates one that `#activateAll` has not reached. */
  #findActive(groupId: string): ActiveGroup | undefined {
    if (this.#isActivating && !this.#groups.has(groupId)) {
      const stored = this.#options.store.get(groupId);
      if (stored?.generation?.members.length) {
        const group = this.#activate(groupId, stored.owner);
        if (this.#removesStoredMembers) {
          const identities = stored.generation.members
            .map(({ id, instanceId }) => ({ memberId: id, instanceId }));
          group.machine.leave(identities, this.#nowMs);
          this.#unstoredRemovals.add(group);
        }
        this.#flush(group);
      }
    }
    return this.#groups.get(groupId);
  }

  #retryLoad(): void {
    const { replica, scheduler } = this.#options;
    this.#cancelLoadRetry?.();
    if (this.#isClosed || !replica.isLeader) return;
    this.#cancelLoadRetry = scheduler.after(
      LOAD_RETRY_MS,
      () => this.leaderChanged(),
    );
  }

  #unload(): void {
    this.#isActivating = false;
    this.shareMembers.clear();
    for (const group of this.#groups.values()) this.#closeGroup(group);
  }

  #closeGroup(group: ActiveGroup): void {
    group.machine.close();
    this.#respond(group);
    this.#drop(group);
  }

  #usesConsumerProtocol(groupId: string): boolean {
    const group = this.#groups.get(groupId);
    return group === undefined
      ? isConsumerGeneration(this.#options.store.get(groupId)?.generation)
      : group.machine instanceof ConsumerMachine;
  }

  /** Returns a group, and activates it if necessary. `subject` owns a new group. */
  #findForJoin(groupId: string, subject: string): ActiveGroup | GroupError {
    if (!this.#load()) return "not_coordinator";
    if (this.isShareGroup(groupId)) return "group_not_found";
    const owner = this.#options.store.get(groupId)?.owner ?? subject;
    if (!this.#findActive(groupId) && !this.#budget.allowsGroup(owner)) {
      return "coordinator_full";
    }
    return this.#groups.get(groupId) ?? this.#activate(groupId, owner);
  }

  #findForMember(groupId: string): ActiveGroup | GroupError {
    if (!this.#load()) return "not_coordinator";
    return this.#findActive(groupId) ?? "unknown_member";
  }

  #activate(id: string, owner: string): ActiveGroup {
    const machine = this.#loadMachine(id);
    const group = { id, owner, machine, sizeBytes: 0, cancelTimer: undefined };
    this.#groups.set(id, group);
    this.#budget.add(owner, { groups: 1, bytes: 0 });
    return group;
  }

  #loadMachine(groupId: string): Machine {
    const stored = this.#options.store.get(groupId)?.generation;
    return stored !== undefined && isConsumerGeneration(stored)
      ? this.#createConsumer(groupId, loadGroup(stored))
      : this.#createClassic(stored);
  }

  #createClassic(stored: Generation | undefined): GroupMachine {
    return new GroupMachine({
      stored,
      nowMs: this.#nowMs,
      random: this.#options.random,
    });
  }

  #createConsumer(groupId: string, initial: InitialGroup): ConsumerMachine {
    const { random, findTopic, consumerTiming } = this.#options;
    const getTiming = () => consumerTiming?.(groupId) ?? CONSUMER_TIMING;
    return new ConsumerMachine({
      initial,
      nowMs: this.#nowMs,
      random,
      findTopic,
      getTiming,
    });
  }

  /** Returns a machine that can replace a classic one, or the reason why there is none. */
  #upgrade(groupId: string, classic: GroupMachine): ConsumerMachine | Rejected {
    if (classic.isStoring) return { ok: false, error: "coordinator_loading" };
    const initial = upgradeGroup(classic.membership, this.#options.findTopic);
    return "error" in initial
      ? initial
      : this.#createConsumer(groupId, initial);
  }

  #drop(group: ActiveGroup): void {
    group.cancelTimer?.();
    this.#budget.add(group.owner, { groups: -1, bytes: -group.sizeBytes });
    this.#groups.delete(group.id);
    this.#unstoredRemovals.delete(group);
  }

  #createContext({ owner }: ActiveGroup): RequestContext {
    return {
      ticket: this.#nextTicket++,
      nowMs: this.#nowMs,
      freeBytes: this.#budget.freeBytes(owner),
    };
  }

  /** Performs the output of a machine, and schedules its next tick. */
  #flush(group: ActiveGroup, storeError?: ProglogError): void {
    const change = this.#respond(group, storeError);
    const classic = group.machine instanceof ConsumerMachine &&
      group.machine.toClassic();
    if (classic) group.machine = this.#createClassic(classic);
    const { machine } = group;
    if (machine.isIdle) return this.#drop(group);
    this.#warnAtLimit(group);
    const bytes = group.id.length + machine.sizeBytes - group.sizeBytes;
    this.#budget.add(group.owner, { groups: 0, bytes });
    group.sizeBytes += bytes;
    group.cancelTimer?.();
    // A rebalance timeout may exceed the range of a timer, and an early tick is harmless.
    const delayMs = Math.min(
      machine.deadlineMs - this.#nowMs,
      SESSION_TIMEOUT_MAX_MS,
    );
    // A coalesced timer may fire late. It is set early, and its tick sets a shorter one.
    group.cancelTimer = this.#options.scheduler.after(
      Math.max(1, Math.ceil(delayMs - timerSlackMs(delayMs))),
      () => {
        machine.tick(this.#nowMs);
        this.#flush(group);
      },
    );
    if (change !== undefined) this.#save(group, change);
  }

  #warnAtLimit(group: ActiveGroup): void {
    const { id, machine, isAtLimit: wasAtLimit } = group;
    group.isAtLimit = machine instanceof ConsumerMachine && machine.isAtLimit;
    if (!group.isAtLimit || wasAtLimit) return;
    this.#options.warn?.(
      "a consumer group is at its size limit, and may not consume new topics and partitions; divide its topics among several groups",
      { group: id },
    );
  }

  /** Delivers the responses of a machine, and returns its change to store. */
  #respond(
    { machine }: Pick<ActiveGroup, "machine">,
    cause?: ProglogError,
  ): GenerationChange | undefined {
    const deliver = <T extends { readonly ok: boolean }>(
      waiters: Map<number, (response: T) => void>,
      responses: readonly { ticket: number; response: T }[] = [],
    ): void => {
      for (const { ticket, response } of responses) {
        waiters.get(ticket)?.(
          response.ok || cause === undefined
            ? response
            : { ...response, cause },
        );
        waiters.delete(ticket);
      }
    };
    const output: Partial<ConsumerOutput> = machine.takeOutput();
    deliver(this.#joins, output.joins);
    deliver(this.#syncs, output.syncs);
    deliver(this.#heartbeats, output.heartbeats);
    return output.store &&
      { generation: output.store, removedIds: output.removedIds };
  }

  #save(group: ActiveGroup, change: GenerationChange): void {
    const { id: groupId, owner, machine } = group;
    const finish = (error?: ProglogError) => {
      if (this.#groups.get(groupId) !== group) return;
      if (error === undefined) this.#unstoredRemovals.delete(group);
      machine.finishStore(error ? "failed" : "stored", this.#nowMs);
      this.#flush(group, error);
    };
    group.storeEnded = this.#options.store.save({ groupId, owner, ...change })
      .then(
        () => finish(),
        (error) => {
          if (!isProglogError(error)) throw error;
          finish(error);
        },
      );
  }
}

function reject(error: GroupError): Promise<{ ok: false; error: GroupError }> {
  return Promise.resolve({ ok: false, error });
}
