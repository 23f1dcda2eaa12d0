/**
 * Serves the requests of a group in batches, which is group commit. The requests that
 * arrive during a store share the next run of the assignor and the next store, and get
 * their responses after it.
 *
 *   Idle --a batch changes the group--> Storing --failed--> Backing off
 *    ^                                     |                     |
 *    +---------------stored----------------+                     |
 *    +---------------------STORE_RETRY_MS later------------------+
 *
 * A batch without a change ends at once. Requests are queued in the other two states.
 */
import { assert } from "../../assert.ts";
import type { GenerationChange } from "../../cluster/groups/generation_changes.ts";
import { STORE_RETRY_MS, WAITING_REQUESTS_MAX } from "../limits.ts";
import type { GroupError, Rejected } from "../types.ts";
import type { Consumer, ConsumerGroup } from "./group.ts";
import { extendSession, isSuspended } from "./membership.ts";
import type { ConsumerTiming } from "./types.ts";

/** A request that has no response yet. */
export interface WaitingRequest {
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

/** The dependencies of a `RequestBatcher`. */
export interface RequestBatcherParts {
  readonly group: ConsumerGroup;
  readonly getTiming: () => ConsumerTiming;
  /** Starts a store, whose result must be passed to `finishStore`. */
  readonly store: (change: GenerationChange) => void;
}

/** The waiting requests of one group. */
export class RequestBatcher {
  readonly #parts: RequestBatcherParts;
  readonly #group: ConsumerGroup;
  /** The requests of the next batch. */
  #queue: WaitingRequest[] = [];
  /** The requests whose store is in flight. Undefined if there is no such store. */
  #batch: WaitingRequest[] | undefined;
  #resumesAtMs = Infinity;

  constructor(parts: RequestBatcherParts) {
    this.#parts = parts;
    this.#group = parts.group;
  }

  /** Whether a store is in flight. */
  get isStoring(): boolean {
    return this.#batch !== undefined;
  }

  /** The time of the next batch after a failed store, or Infinity. */
  get resumesAtMs(): number {
    return this.#resumesAtMs;
  }

  /** Returns a retriable error if the queue is full. */
  checkRoom(): GroupError | undefined {
    return this.#queue.length < WAITING_REQUESTS_MAX
      ? undefined
      : "coordinator_loading";
  }

  /** Adds a request to the next batch. */
  enqueue(request: WaitingRequest): void {
    if (request.member !== undefined) request.member.waitingCount += 1;
    this.#queue.push(request);
  }

  /** Starts the next batch if the previous one has ended. It must follow every change. */
  advance(nowMs: number): void {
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
    this.#parts.store(this.#group.takeChange());
    this.#batch = batch;
  }

  /** Ends the backoff if it is over, and advances. */
  tick(nowMs: number): void {
    if (this.#resumesAtMs <= nowMs) this.#resumesAtMs = Infinity;
    this.advance(nowMs);
  }

  /** Responds to the batch whose store has ended. */
  finishStore(result: "stored" | "failed", nowMs: number): void {
    const batch = this.#batch;
    assert(batch !== undefined, "No store is in flight");
    this.#batch = undefined;
    if (result === "stored") this.#group.confirmChange();
    this.#finishBatch(batch, result, nowMs);
    if (result === "stored") return this.advance(nowMs);
    this.#resumesAtMs = nowMs + STORE_RETRY_MS;
    // A rejected join must not stay in the next store, whose quota it may exceed.
    for (const member of this.#group.values()) {
      const { added } = member.revisions;
      const isUnstoredJoin = added > 0 && !this.#group.isStored(added);
      if (isUnstoredJoin && member.waitingCount === 0) {
        this.#group.remove(member);
      }
    }
  }

  /** Ends all waiting requests with `not_coordinator`. */
  close(): void {
    for (const request of [...this.#batch ?? [], ...this.#queue]) {
      request.reject(rejection("not_coordinator"));
    }
  }

  #finishBatch(
    batch: readonly WaitingRequest[],
    result: "stored" | "failed",
    nowMs: number,
  ): void {
    for (const request of batch) {
      const { member } = request;
      if (member !== undefined) {
        assert(member.waitingCount > 0, "A request gets only one response");
        member.waitingCount -= 1;
        extendSession(member, this.#parts.getTiming, nowMs);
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
}

/** Returns the response that rejects a request. */
export function rejection(error: GroupError): Rejected {
  return { ok: false, error };
}
