/**
 * Runs the state machines of the consumer groups on the leader. It gives them
 * requests and timers, stores their generations, and bounds their total memory.
 * The machines exist for one term; the next leader loads the stored generations.
 */
import type {
  Generation,
  StoredGroup,
} from "../../../core/cluster/consumer_group_types.ts";
import { timerSlackMs } from "../../../core/timing/coalescing_scheduler.ts";
import type { Clock, Random, Scheduler } from "../../../core/env.ts";
import { isProglogError, type ProglogError } from "../../../core/errors.ts";
import {
  GroupMachine,
  type RequestContext,
} from "../../../core/kafka/group_machine.ts";
import { SESSION_TIMEOUT_MAX_MS } from "../../../core/kafka/limits.ts";
import type {
  GroupDescription,
  GroupError,
  JoinRequest,
  JoinResponse,
  MemberClaim,
  MemberIdentity,
  SyncRequest,
  SyncResponse,
} from "../../../core/kafka/types.ts";
import type { GroupReplica } from "../replica.ts";
import type { LeaderTerm } from "../leader_term.ts";
import { CoordinatorBudget } from "./coordinator_budget.ts";

export type { GroupDescription, GroupError };

type OwnedGeneration = Pick<StoredGroup, "id" | "owner" | "generation">;

/** The replicated generations of all groups. */
export interface GenerationStore {
  values(): Iterable<OwnedGeneration>;
  get(groupId: string): OwnedGeneration | undefined;
  /** Resolves when `get` returns the generation. Rejects with a `ProglogError`. */
  save(
    change: { groupId: string; owner: string; generation: Generation },
  ): Promise<void>;
}

/** The dependencies of a `Coordinator`. */
export interface CoordinatorOptions {
  readonly replica: Pick<GroupReplica, "isLeader" | "isSkippingCommands">;
  readonly leaderTerm: Pick<LeaderTerm, "confirm" | "confirmed">;
  readonly store: GenerationStore;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
  readonly random: Random;
}

/** A group that has members, pending member IDs or a generation to store. */
interface ActiveGroup {
  readonly id: string;
  readonly owner: string;
  readonly machine: GroupMachine;
  /** The size that is charged to the budget. */
  sizeBytes: number;
  cancelTimer: (() => void) | undefined;
}

/** The delay before a new leader tries again to load the groups. */
const LOAD_RETRY_MS = 1_000;

/**
 * The coordinator of all consumer groups. Until the term is confirmed, it has no
 * groups and rejects requests with `not_coordinator`. It does not authorize them.
 */
export class Coordinator {
  readonly #options: CoordinatorOptions;
  readonly #groups = new Map<string, ActiveGroup>();
  readonly #budget = new CoordinatorBudget();
  readonly #joins = new Map<number, (response: JoinResponse) => void>();
  readonly #syncs = new Map<number, (response: SyncResponse) => void>();
  /** The term in which the groups were loaded. */
  #leaderTerm: AbortSignal | undefined;
  #nextTicket = 0;
  #cancelLoadRetry: (() => void) | undefined;
  #isClosed = false;

  constructor(options: CoordinatorOptions) {
    this.#options = options;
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
    if (!this.#load()) return reject("not_coordinator");
    const owner = this.#options.store.get(groupId)?.owner ?? request.subject;
    if (!this.#groups.has(groupId) && !this.#budget.allowsGroup(owner)) {
      return reject("coordinator_not_available");
    }
    const group = this.#groups.get(groupId) ?? this.#activate(groupId, owner);
    const context = this.#createContext(group);
    return new Promise((resolve) => {
      this.#joins.set(context.ticket, resolve);
      group.machine.join(request, context);
      this.#flush(group);
    });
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
    return group.machine.heartbeat(claim, this.#nowMs);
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
  checkCommit(groupId: string, claim: MemberClaim): GroupError | undefined {
    if (!this.#load()) return "not_coordinator";
    const group = this.#groups.get(groupId);
    if (group !== undefined) {
      return group.machine.checkCommit(claim, this.#nowMs);
    }
    if (claim.generationId < 0) return undefined;
    return this.#options.store.get(groupId) === undefined
      ? "illegal_generation"
      : "unknown_member";
  }

  /** Describes a group. Returns undefined if it is neither active nor stored. */
  describe(groupId: string): GroupDescription | undefined {
    if (!this.#load()) return undefined;
    const group = this.#groups.get(groupId);
    if (group !== undefined) return group.machine.describe();
    const stored = this.#options.store.get(groupId);
    if (stored === undefined) return undefined;
    const protocolType = stored.generation?.protocolType ?? "";
    return { state: "Empty", protocolType, protocolName: "", members: [] };
  }

  /** Returns the IDs of the active groups, some of which may not be stored yet. */
  groupIds(): string[] {
    return this.#load() ? [...this.#groups.keys()] : [];
  }

  /** Returns the owner of an active group. */
  ownerOf(groupId: string): string | undefined {
    return this.#load() ? this.#groups.get(groupId)?.owner : undefined;
  }

  /** Drops a deleted group, unless a member has joined it in the meantime. */
  forget(groupId: string): void {
    const group = this.#groups.get(groupId);
    if (group?.machine.isEmpty && !group.machine.isStoring) this.#drop(group);
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** Loads the stored groups once per term. Reports whether this node coordinates. */
  #load(): boolean {
    const { leaderTerm: { confirmed }, replica, store } = this.#options;
    if (confirmed === undefined || this.#isClosed) return false;
    if (confirmed === this.#leaderTerm) return true;
    // A stale generation would be continued with IDs that are already in use.
    if (replica.isSkippingCommands) return false;
    this.#leaderTerm = confirmed;
    confirmed.addEventListener("abort", () => this.#unload(), { once: true });
    for (const { id, owner, generation } of store.values()) {
      if (generation?.members.length) this.#flush(this.#activate(id, owner));
    }
    return true;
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
    for (const group of this.#groups.values()) {
      group.machine.close();
      this.#respond(group);
      this.#drop(group);
    }
  }

  #findForMember(groupId: string): ActiveGroup | GroupError {
    if (!this.#load()) return "not_coordinator";
    return this.#groups.get(groupId) ?? "unknown_member";
  }

  #activate(id: string, owner: string): ActiveGroup {
    const { store, random } = this.#options;
    const machine = new GroupMachine({
      stored: store.get(id)?.generation,
      nowMs: this.#nowMs,
      random,
    });
    const group = { id, owner, machine, sizeBytes: 0, cancelTimer: undefined };
    this.#groups.set(id, group);
    this.#budget.add(owner, { groups: 1, bytes: 0 });
    return group;
  }

  #drop(group: ActiveGroup): void {
    group.cancelTimer?.();
    this.#budget.add(group.owner, { groups: -1, bytes: -group.sizeBytes });
    this.#groups.delete(group.id);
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
    const { machine } = group;
    const generation = this.#respond(group, storeError);
    if (machine.isIdle) return this.#drop(group);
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
    if (generation !== undefined) this.#save(group, generation);
  }

  /** Delivers the responses of a machine, and returns its generation to store. */
  #respond(
    { machine }: ActiveGroup,
    cause?: ProglogError,
  ): Generation | undefined {
    const withCause = <T extends JoinResponse | SyncResponse>(response: T): T =>
      response.ok || cause === undefined ? response : { ...response, cause };
    const { joins, syncs, store } = machine.takeOutput();
    for (const { ticket, response } of joins) {
      this.#joins.get(ticket)?.(withCause(response));
      this.#joins.delete(ticket);
    }
    for (const { ticket, response } of syncs) {
      this.#syncs.get(ticket)?.(withCause(response));
      this.#syncs.delete(ticket);
    }
    return store;
  }

  #save(group: ActiveGroup, generation: Generation): void {
    const { id: groupId, owner, machine } = group;
    const finish = (error?: ProglogError) => {
      if (this.#groups.get(groupId) !== group) return;
      machine.finishStore(error ? "failed" : "stored", this.#nowMs);
      this.#flush(group, error);
    };
    this.#options.store.save({ groupId, owner, generation }).then(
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
