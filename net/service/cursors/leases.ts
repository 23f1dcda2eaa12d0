/**
 * Grants cursor leases on the leader: one reader holds each cursor, and others
 * wait in line. A lease ends when its reader's call ends, when the reader sends
 * nothing for the lease duration, or when leadership changes. Every grant is
 * replicated before the reader is notified.
 *
 * Invariants:
 * 1. A cursor has at most one holder, whose epoch equals the cursor's.
 * 2. A lease granted by an earlier leader is honored for its full duration,
 *    counted from when this node became leader. Only its own reader may
 *    reacquire it sooner. Afterwards it is released, even if nobody waits.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import { ByteReader } from "../../../core/bytes/byte_codec.ts";
import {
  type CursorRef,
  encodeCursorCommand,
} from "../../../core/cluster/cursors/cursor_commands.ts";
import type { CursorState } from "../../../core/cluster/cursors/cursors.ts";
import { type ErrorDetails, ProglogError } from "../../../core/errors.ts";
import { SECOND_MS } from "../../../core/timing/time.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import type { GroupReplica } from "../replica.ts";
import type { CommitQueue } from "./commit_queue.ts";
import { CURSORS } from "../../../core/cluster/section_tags.ts";
import { describeReader } from "../../../core/cluster/logs/log_descriptions.ts";

/** The interval at which a leader looks for expired leases of earlier leaders, while any remain. */
const SWEEP_INTERVAL_MS = 10 * SECOND_MS;

/** A client that requests the lease on a cursor. */
export interface Reader {
  /** The ID of the reader, which stays the same across reconnects. */
  readonly clientId: string;
  /**
   * The reader's subject. Another subject cannot take over a lease by using the
   * same client ID.
   */
  readonly subject?: string | undefined;
  readonly leaseMs: number;
  /**
   * Called with the current holder while the reader waits, and again whenever
   * the holder changes.
   */
  readonly onWaiting?: (holder: string) => void;
}

/**
 * One call's request for a lease, from waiting in line until the lease ends.
 */
export class LeaseWaiter {
  readonly cursor: CursorRef;
  readonly reader: Reader;
  readonly #granted = Promise.withResolvers<number>();
  readonly #ended = Promise.withResolvers<never>();
  /** The epoch of the lease, or 0 until it is granted. */
  epoch = 0;
  /** The time of the reader's last message, on the monotonic clock. */
  lastContactMs: number;
  #notifiedHolder: string | undefined;

  constructor(cursor: CursorRef, reader: Reader, nowMs: number) {
    this.cursor = cursor;
    this.reader = reader;
    this.lastContactMs = nowMs;
    this.#granted.promise.catch(() => undefined);
    this.#ended.promise.catch(() => undefined);
  }

  /**
   * Resolves with the epoch when the lease is granted. Rejects like `ended`.
   */
  get granted(): Promise<number> {
    return this.#granted.promise;
  }

  /** Rejects when the lease ends or can no longer be granted. */
  get ended(): Promise<never> {
    return this.#ended.promise;
  }

  /**
   * Notifies the reader of the current holder if it has changed since the last
   * notification.
   */
  notifyHolder(holder: string): void {
    if (holder === this.#notifiedHolder) return;
    this.#notifiedHolder = holder;
    this.reader.onWaiting?.(holder);
  }

  /** Grants the lease. */
  grant(epoch: number): void {
    this.epoch = epoch;
    this.#granted.resolve(epoch);
  }

  /** Ends the lease, or the wait for it, with an error. */
  end(reason: unknown): void {
    this.#granted.reject(reason);
    this.#ended.reject(reason);
  }
}

/** The holder of one cursor and the readers that wait for it. */
interface WaitQueue {
  readonly cursor: CursorRef;
  holder: LeaseWaiter | undefined;
  waiting: LeaseWaiter[];
  /** Whether a command that acquires or releases the lease is in flight. */
  isCommandInFlight: boolean;
  /** The command that releases the lease, while it is in flight. */
  release: Promise<void> | undefined;
  /** The epoch of the last lease whose reader is known to be gone. */
  endedEpoch: number;
  cancelTimer: () => void;
}

/** The dependencies of `Leases`. */
export interface LeasesOptions {
  readonly replica: GroupReplica;
  readonly commits: CommitQueue;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timeSlicer: TimeSlicer;
}

/** The leases on all cursors of a group. */
export class Leases {
  readonly #options: LeasesOptions;
  readonly #queues = new Map<string, WaitQueue>();
  #leaderSinceMs: number | undefined;
  #cancelSweep: () => void = () => undefined;

  constructor(options: LeasesOptions) {
    this.#options = options;
    this.leaderChanged();
  }

  /** Must be called whenever this node may have gained or lost leadership. */
  leaderChanged(): void {
    const { replica } = this.#options;
    if (replica.isLeader) {
      if (this.#leaderSinceMs !== undefined) return;
      this.#leaderSinceMs = this.#nowMs;
      return this.#scheduleSweep(this.#leaderSinceMs);
    }
    this.#endAll(
      new ProglogError(
        "not_leader",
        "This node is no longer the leader: subscribe again",
      ),
    );
  }

  /** Ends all leases and waits. */
  close(): void {
    this.#endAll(new ProglogError("unavailable", "The agent is stopping"));
  }

  #endAll(reason: ProglogError): void {
    this.#leaderSinceMs = undefined;
    this.#cancelSweep();
    for (const queue of this.#queues.values()) {
      queue.cancelTimer();
      queue.holder?.end(reason);
      for (const waiter of queue.waiting) waiter.end(reason);
    }
    this.#queues.clear();
  }

  /** Returns the number of readers that wait for a cursor. */
  countWaiters(cursor: CursorRef): number {
    return this.#queues.get(toKey(cursor))?.waiting.length ?? 0;
  }

  /**
   * Returns the release of a cursor's lease if one is in flight. Until it is
   * applied, the replicated state still names a holder that has left. The
   * promise never rejects.
   */
  pendingRelease(cursor: CursorRef): Promise<void> | undefined {
    return this.#queues.get(toKey(cursor))?.release;
  }

  /**
   * Adds a reader to the line for a cursor. The caller must call `leave` later.
   */
  join(cursor: CursorRef, reader: Reader): LeaseWaiter {
    const waiter = new LeaseWaiter(cursor, reader, this.#nowMs);
    const queue = this.#getOrCreateQueue(cursor);
    queue.waiting.push(waiter);
    this.#advance(queue);
    return waiter;
  }

  /**
   * Removes a reader whose call has ended, and passes its lease to the next
   * waiter.
   */
  leave(waiter: LeaseWaiter): void {
    const queue = this.#queues.get(toKey(waiter.cursor));
    if (queue === undefined) return;
    queue.waiting = queue.waiting.filter((other) => other !== waiter);
    if (queue.holder === waiter) this.#clearHolder(queue, waiter);
    this.#advance(queue);
  }

  /**
   * Must be called after a cursor was reset or deleted, which ends its lease.
   */
  cursorChanged(cursor: CursorRef): void {
    const queue = this.#queues.get(toKey(cursor));
    if (queue !== undefined) this.#advance(queue);
  }

  #scheduleSweep(leaderSinceMs: number): void {
    this.#cancelSweep = this.#options.scheduler.after(
      SWEEP_INTERVAL_MS,
      () => void this.#sweep(leaderSinceMs),
    );
  }

  /**
   * Releases the expired leases of earlier leaders, one at a time. Their readers would
   * otherwise be listed for ever, and block commits without a lease.
   */
  async #sweep(leaderSinceMs: number): Promise<void> {
    const { replica: { cursors }, timeSlicer } = this.#options;
    let hasInherited = false;
    for (const { logId, name } of cursors.values()) {
      await timeSlicer.yieldIfDue();
      if (this.#leaderSinceMs !== leaderSinceMs) return;
      const cursor = { logId, name };
      const state = cursors.get(cursor);
      // The holder of a work queue has no lease.
      if (!state?.holder || state.leaseMs === 0) continue;
      const existing = this.#queues.get(toKey(cursor));
      if (existing?.holder !== undefined) continue;
      hasInherited = true;
      if (existing || this.#nowMs < leaderSinceMs + state.leaseMs) continue;
      const queue = this.#getOrCreateQueue(cursor);
      queue.endedEpoch = state.epoch;
      this.#advance(queue);
      await queue.release;
    }
    if (hasInherited && this.#leaderSinceMs === leaderSinceMs) {
      this.#scheduleSweep(leaderSinceMs);
    }
  }

  #getOrCreateQueue(cursor: CursorRef): WaitQueue {
    const key = toKey(cursor);
    const existing = this.#queues.get(key);
    if (existing !== undefined) return existing;
    const queue: WaitQueue = {
      cursor,
      holder: undefined,
      waiting: [],
      isCommandInFlight: false,
      release: undefined,
      endedEpoch: 0,
      cancelTimer: () => undefined,
    };
    this.#queues.set(key, queue);
    return queue;
  }

  #clearHolder(queue: WaitQueue, waiter: LeaseWaiter): void {
    queue.cancelTimer();
    queue.holder = undefined;
    queue.endedEpoch = waiter.epoch;
  }

  /**
   * Takes the next step for a cursor after any change. At most one command per
   * cursor is in flight.
   */
  #advance(queue: WaitQueue): void {
    if (
      queue.isCommandInFlight || this.#queues.get(toKey(queue.cursor)) !== queue
    ) return;
    const state = this.#options.replica.cursors.get(queue.cursor);
    this.#dropFenced(queue, state);
    if (state === undefined) {
      for (const waiter of queue.waiting) {
        waiter.end(noSuchCursorError(queue.cursor));
      }
      this.#queues.delete(toKey(queue.cursor));
      return;
    }
    this.#dropReplaced(queue);
    const nextHolder = queue.holder === undefined
      ? this.#chooseNextHolder(queue, state)
      : undefined;
    if (nextHolder !== undefined) {
      return void this.#grant(queue, nextHolder, state);
    }
    // Without a response, a waiting reader would assume that the server has
    // failed.
    for (const waiter of queue.waiting) waiter.notifyHolder(state.holder);
    if (queue.holder !== undefined || queue.waiting.length > 0) return;
    const isOrphaned = state.holder !== "" && state.epoch === queue.endedEpoch;
    if (isOrphaned) return void (queue.release = this.#release(queue));
    this.#queues.delete(toKey(queue.cursor));
  }

  /** Ends the holder's call if its cursor was reset or deleted. */
  #dropFenced(queue: WaitQueue, state: CursorState | undefined): void {
    const { holder } = queue;
    if (holder === undefined || holder.epoch === state?.epoch) return;
    this.#clearHolder(queue, holder);
    holder.end(
      state === undefined ? noSuchCursorError(queue.cursor) : resetError(state),
    );
  }

  /**
   * Ends the holder's call if the same reader has reconnected, and moves the
   * new call to the front.
   */
  #dropReplaced(queue: WaitQueue): void {
    const { holder, waiting } = queue;
    if (holder === undefined) return;
    const { clientId, subject } = holder.reader;
    const reconnected = waiting.find(({ reader }) =>
      reader.clientId === clientId && reader.subject === subject
    );
    if (reconnected === undefined) return;
    queue.waiting = [
      reconnected,
      ...waiting.filter((waiter) => waiter !== reconnected),
    ];
    this.#clearHolder(queue, holder);
    holder.end(reconnectedError(holder));
  }

  /**
   * Returns the reader that gets the lease now, if any. If an earlier leader's
   * lease is still valid, schedules a check for its expiry.
   */
  #chooseNextHolder(
    queue: WaitQueue,
    state: CursorState,
  ): LeaseWaiter | undefined {
    const [firstWaiter] = queue.waiting;
    if (firstWaiter === undefined) return undefined;
    if (state.holder === "" || state.epoch === queue.endedEpoch) {
      return firstWaiter;
    }
    const previousHolder = queue.waiting.find(({ reader }) =>
      reader.clientId === state.holder
    );
    if (previousHolder !== undefined) return previousHolder;
    const remainingMs = (this.#leaderSinceMs ?? this.#nowMs) + state.leaseMs -
      this.#nowMs;
    if (remainingMs <= 0) return firstWaiter;
    queue.cancelTimer();
    queue.cancelTimer = this.#options.scheduler.after(
      remainingMs,
      () => this.#advance(queue),
    );
    return undefined;
  }

  async #grant(
    queue: WaitQueue,
    waiter: LeaseWaiter,
    state: CursorState,
  ): Promise<void> {
    const { clientId: holder, leaseMs } = waiter.reader;
    const { epoch: expectedEpoch } = state;
    const { cursor } = queue;
    const lease = { holder, leaseMs, expectedEpoch };
    await this.#execute(
      queue,
      { kind: "acquire", ...cursor, ...lease },
      {
        onSuccess: (response) => {
          const epoch = new ByteReader(response, "a lease").varint();
          if (this.#queues.get(toKey(cursor)) !== queue) return;
          // The reader's call may have ended while the command was in flight.
          if (!queue.waiting.includes(waiter)) {
            return void (queue.endedEpoch = epoch);
          }
          queue.waiting = queue.waiting.filter((other) => other !== waiter);
          queue.holder = waiter;
          waiter.lastContactMs = this.#nowMs;
          waiter.grant(epoch);
          this.#checkExpiry(queue, waiter);
        },
        onFailure: (error) => {
          queue.waiting = queue.waiting.filter((other) => other !== waiter);
          waiter.end(error);
        },
      },
    );
  }

  async #release(queue: WaitQueue): Promise<void> {
    const epoch = queue.endedEpoch;
    const { cursor } = queue;
    await this.#execute(
      queue,
      { kind: "release", ...cursor, epoch },
      {
        onSuccess: () => undefined,
        // The lease stays in the replicated state, so the next leader waits for
        // it to expire.
        onFailure: () => void (queue.endedEpoch = 0),
      },
    );
  }

  async #execute(
    queue: WaitQueue,
    command: Parameters<typeof encodeCursorCommand>[0],
    handlers: {
      readonly onSuccess: (response: Uint8Array) => void;
      readonly onFailure: (error: unknown) => void;
    },
  ): Promise<void> {
    const { replica, commits } = this.#options;
    queue.isCommandInFlight = true;
    // The previous holder's commits must precede the next lease.
    commits.flush();
    try {
      // Encoding throws if the client ID has few characters but too many bytes.
      const bytes = encodeCursorCommand(command);
      const result = await replica.execute({ section: CURSORS, bytes });
      // A rejection means that the cursor has changed. `#advance` retries.
      if (result.ok) handlers.onSuccess(result.response);
    } catch (error) {
      handlers.onFailure(error);
    }
    queue.isCommandInFlight = false;
    queue.release = undefined;
    this.#advance(queue);
  }

  /**
   * Ends a lease when its reader has been silent for the lease duration. `lateMs` is
   * the delay of the timer that made this call.
   */
  #checkExpiry(queue: WaitQueue, waiter: LeaseWaiter, lateMs = 0): void {
    const { scheduler } = this.#options;
    const { leaseMs } = waiter.reader;
    const dueMs = waiter.lastContactMs + leaseMs;
    if (dueMs > this.#nowMs) {
      queue.cancelTimer = scheduler.after(
        dueMs - this.#nowMs,
        () => this.#checkExpiry(queue, waiter, this.#nowMs - dueMs),
      );
      return;
    }
    if (lateMs > 0) {
      // This node was paused or busy, and may not have read the reader's messages yet.
      queue.cancelTimer = scheduler.after(
        Math.min(lateMs, leaseMs),
        () => this.#checkExpiry(queue, waiter),
      );
      return;
    }
    this.#clearHolder(queue, waiter);
    waiter.end(expiredError(waiter));
    this.#advance(queue);
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}

function toKey({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}

/** Returns the error for a cursor that does not exist. */
export function noSuchCursorError({ name }: CursorRef): ProglogError {
  return new ProglogError("not_found", `There is no ${describeReader(name)}`, {
    details: { cursor: name },
  });
}

function leaseEndedError(
  name: string,
  reason: string,
  details: ErrorDetails = {},
): ProglogError {
  const message = `The lease on ${describeReader(name)} has ended: ${reason}`;
  return new ProglogError("fenced", message, {
    details: { ...details, cursor: name },
  });
}

function resetError({ name }: CursorState): ProglogError {
  return leaseEndedError(name, "the cursor was reset");
}

function reconnectedError({ cursor, reader }: LeaseWaiter): ProglogError {
  return leaseEndedError(cursor.name, `${reader.clientId} subscribed again`, {
    kind: "subscribed_again",
  });
}

function expiredError({ cursor, reader }: LeaseWaiter): ProglogError {
  return leaseEndedError(
    cursor.name,
    `${reader.clientId} sent nothing for ${reader.leaseMs} ms`,
    { kind: "lease_expired" },
  );
}
