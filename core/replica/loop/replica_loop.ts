/**
 * The event loop that drives Raft for one group. Each iteration, called a turn,
 * passes the queued inputs to Raft and processes the resulting batches of work
 * (`Ready`).
 *
 * 1. Turns never overlap. All inputs of a turn are passed to Raft before any
 *    `Ready` is processed.
 * 2. A turn ends only when Raft has no `Ready`. Only a truncation or a snapshot
 *    installation blocks a turn, and either may wait for disk space.
 * 3. Syncs run concurrently with turns, and their completion triggers a new
 *    turn.
 */
import { isProglogError } from "../../errors.ts";
import type { Term } from "../../ids.ts";
import type { Message } from "../../raft/messages.ts";
import type { Persist } from "../../raft/ready.ts";
import { stoppingError } from "../errors.ts";
import { BurstGate } from "./burst_gate.ts";
import type { RaftCall, ReadyWorker, ReplicaRaft } from "./ready_worker.ts";
import type { Sections } from "../../cluster/sections.ts";
import type { MemoryAccount, NodeMemory } from "../node_memory.ts";
import type { PendingRequests } from "../pending_requests.ts";
import type { ReplicaReader } from "../reads/reader.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { Checkpoints } from "../stored/checkpoints.ts";
import type { Leadership, ReplicaEnvironment } from "../types.ts";

/** Minimum delay of the timer that ticks Raft. */
const TICK_DELAY_MIN_MS = 1;
/** Delay before the leader tries again to publish atomic writes. */
const PUBLISH_RETRY_MS = 100;
/**
 * Maximum bytes proposed per sync while several logs are being written. A
 * request to a mostly idle log waits for up to two syncs, and this limit keeps
 * a busy log from slowing those syncs down.
 */
const SHARED_SYNC_BYTES_MAX = 1024 * 1024;

/** Minimum interval between the runs of the pollers while turns handle only records. */
const POLL_INTERVAL_MS = 10;

/** The options of `Raft.ready`. */
type ReadyOptions = { readonly hasMoreToCome: boolean };
const BEFORE_PROPOSALS: ReadyOptions = { hasMoreToCome: true };
const AFTER_PROPOSALS: ReadyOptions = { hasMoreToCome: false };

/** A function queued by `ReplicaLoop.call`. */
interface QueuedCall {
  readonly run: (raft: ReplicaRaft, nowMs: number) => void;
  readonly reject: (reason: Error) => void;
}

/** The options for constructing a `ReplicaLoop`. */
export interface LoopOptions {
  readonly options: ReplicaEnvironment & { readonly memory: NodeMemory };
  readonly leadership: Leadership;
  readonly onFailure: (cause: Error) => void;
}

/**
 * The components that the loop drives. They depend on the loop, so they are
 * supplied after its construction.
 */
export interface LoopParts {
  readonly raft: ReplicaRaft;
  readonly worker: ReadyWorker;
  readonly requests: PendingRequests;
  readonly reader: ReplicaReader;
  readonly reclaimer: { handleWrites(totalBytes: number): void };
  readonly checkpoints: Checkpoints;
  readonly pendingEntries: PendingEntries;
  readonly sections: Pick<Sections, "features">;
}

/** Serializes all access to a replica's Raft node. */
export class ReplicaLoop {
  /** The callbacks that run after each turn. */
  readonly #turnListeners = new Set<() => void>();
  readonly #pollers: (() => void)[] = [];
  #polledAtMs = -Infinity;
  /** The leadership state as of the last turn. */
  readonly leadership: Readonly<Leadership>;
  readonly #deps: LoopOptions;
  readonly #messages: MessageQueue;
  readonly #burstGate: BurstGate;
  #parts!: LoopParts;
  #raft!: ReplicaRaft;
  #calls: QueuedCall[] = [];
  #isRunning = false;
  #isReportDue = false;
  /** Whether another turn has been requested. */
  #isTurnRequested = false;
  #running: Promise<void> = Promise.resolve();
  #isStopped = false;
  #isPaused = false;
  /** The number of bytes proposed since the last sync started. */
  #proposedBytes = 0;
  /**
   * The value of `Syncer.startedCount` when `#proposedBytes` was last reset.
   */
  #lastSyncCount = 0;
  /** Whether the throttle held back a batch in the last turn. */
  #isThrottled = false;
  #timer: { readonly atMs: number; readonly cancel: () => void } | undefined;

  /** Creates the loop. No turn runs until it is started. */
  constructor(deps: LoopOptions) {
    this.#deps = deps;
    this.leadership = deps.leadership;
    this.#messages = new MessageQueue(deps.options.memory.messages);
    this.#burstGate = new BurstGate(deps.options.scheduler, () => this.wake());
  }

  /** The Raft node, for reading its status. Use `call` to change its state. */
  get raft(): ReplicaRaft {
    return this.#raft;
  }

  /** Supplies the components and runs the first turn. */
  start(parts: LoopParts): void {
    this.#parts = parts;
    this.#raft = parts.raft;
    this.wake();
  }

  /**
   * Whether this node is the leader and has applied all entries of earlier
   * terms.
   */
  get isCurrentLeader(): boolean {
    const { role, term } = this.leadership;
    return role === "leader" &&
      this.#parts.pendingEntries.applied.term === term;
  }

  /**
   * Whether this node is the current leader and accepts every command. The leader's
   * background tasks wait for it, because an upgrade may keep it from writing.
   */
  get isWritableLeader(): boolean {
    return this.isCurrentLeader && this.#parts.sections.features.isCurrent;
  }

  /** Calls `listener` after each turn, until it is removed. */
  addTurnListener(listener: () => void): void {
    this.#turnListeners.add(listener);
  }

  /**
   * Calls `poll` after each turn, but only every `POLL_INTERVAL_MS` while turns do no
   * more than write and apply records. Use it for state that records do not change.
   */
  addPoller(poll: () => void): void {
    this.#pollers.push(poll);
  }

  /** Removes a listener that `addTurnListener` added. */
  removeTurnListener(listener: () => void): void {
    this.#turnListeners.delete(listener);
  }

  /** Queues a Raft message for the next turn. */
  receive(message: Message): void {
    if (this.#isStopped) return;
    this.#messages.add(message);
    this.wake();
  }

  /** Runs `call` in the next turn and resolves to its result. */
  call<T>(call: RaftCall<T>): Promise<T> {
    if (this.#isStopped) return Promise.reject(stoppingError());
    return new Promise((resolve, reject) => {
      const run = (raft: ReplicaRaft, nowMs: number): void => {
        try {
          resolve(call(raft, nowMs));
        } catch (error) {
          reject(error);
          // An expected error concerns only the caller. Any other is a bug and
          // fails the replica.
          if (!isProglogError(error)) throw error;
        }
      };
      this.#calls.push({ run, reject });
      this.wake();
    });
  }

  /**
   * Withholds messages and ticks from Raft until `replaceRaft`, because the new
   * Raft node would not know of votes or acknowledgements sent in the meantime.
   */
  pauseRaft(): void {
    this.#isPaused = true;
  }

  /**
   * Replaces the Raft node. Must be called in a turn, before any `Ready` is
   * taken.
   */
  replaceRaft(raft: ReplicaRaft, term: Term): void {
    this.#isPaused = false;
    this.#raft = raft;
    this.#deps.leadership.term = term;
  }

  /** Requests a turn. */
  wake(): void {
    this.#isTurnRequested = true;
    if (this.#isStopped || this.#isRunning) return;
    this.#isRunning = true;
    this.#running = this.#run();
  }

  /**
   * Reports that a caller has started waiting for a commit, so that this node
   * asks the leader for immediate commit notifications.
   */
  awaitCommits(): void {
    if (this.leadership.role === "leader") return;
    if (!this.#raft.areCommitsAwaited) this.wake();
  }

  /** Sends this follower's storage report in the next turn, ahead of any heartbeat. */
  sendReport(): void {
    this.#isReportDue = true;
    this.wake();
  }

  /** Stops the loop, drops queued messages and rejects queued calls. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#burstGate.stop();
    this.#parts.worker.stop();
    this.#messages.takeAll();
    for (const call of this.#calls) call.reject(stoppingError());
    this.#calls = [];
  }

  /** Resolves when no turn is running. */
  async waitUntilIdle(): Promise<void> {
    await this.#running;
  }

  /** Runs turns while they are requested. Never rejects: an error stops the loop. */
  async #run(): Promise<void> {
    const { worker, requests: { proposals } } = this.#parts;
    try {
      // Yield, so that inputs from the same macrotask join this turn.
      await Promise.resolve();
      while (this.#isTurnRequested && !this.#isStopped) {
        this.#isTurnRequested = false;
        const { pendingCount } = proposals;
        const nowMs = this.#processInputs();
        const blocked = this.#processReadies(BEFORE_PROPOSALS);
        if (blocked !== undefined) await blocked;
        if (proposals.pendingCount < pendingCount && proposals.nextEntry) {
          // Yield, so that callers whose requests just completed can add new
          // requests to the next entry.
          await Promise.resolve();
        }
        if (this.#isStopped) return;
        this.#propose();
        const stillBlocked = this.#processReadies(AFTER_PROPOSALS);
        if (stillBlocked !== undefined) await stillBlocked;
        if (this.#isStopped) return;
        worker.syncer.start();
        this.#notifyTurnEnded(nowMs);
      }
      // Clear the flag synchronously, so that the very next input starts a new
      // run.
      this.#isRunning = false;
      this.#setTimer();
    } catch (error) {
      this.stop();
      this.#deps.onFailure(error as Error);
    }
  }

  /** Notifies the components and listeners that a turn has ended. */
  #notifyTurnEnded(nowMs: number): void {
    const { worker, reclaimer, checkpoints, requests } = this.#parts;
    reclaimer.handleWrites(worker.writtenBytes);
    requests.proposals.traces.update(this.#raft, worker.syncer);
    for (const listener of this.#turnListeners) listener();
    const isRecordsOnly = worker.takeActivity() === "records";
    if (isRecordsOnly && nowMs < this.#polledAtMs + POLL_INTERVAL_MS) return;
    this.#polledAtMs = nowMs;
    checkpoints.pollIfMembershipChanged();
    for (const poll of this.#pollers) poll();
  }

  /**
   * Passes completed syncs, queued messages, calls, ticks and reads to Raft.
   * Returns the current time.
   */
  #processInputs(): number {
    const { requests, worker, reader } = this.#parts;
    const { options } = this.#deps;
    const nowMs = options.clock.monotonicMs();
    const isFollower = this.leadership.role !== "leader";
    if (isFollower && !this.#isPaused) {
      const isAwaited = reader.hasWaiters || requests.isCommitAwaited;
      if (isAwaited) this.#raft.awaitCommits(nowMs);
      if (this.#isReportDue) this.#raft.notifyLeader(nowMs);
    }
    this.#isReportDue = false;
    const received = this.#messages.takeAll();
    if (!this.#isPaused) {
      for (const message of received) this.#raft.step(message, nowMs);
    }
    worker.reportDurable(this.#raft, nowMs);
    for (let remaining = this.#calls.length; remaining > 0; remaining--) {
      this.#calls.shift()?.run(this.#raft, nowMs);
    }
    if (this.#isPaused) return nowMs;
    if (nowMs >= this.#raft.nextDeadlineMs) this.#raft.tick(nowMs);
    requests.barriers.submit(this.#raft, nowMs);
    return nowMs;
  }

  /** Processes each `Ready`. Returns a promise only if one of them blocks the turn. */
  #processReadies(options: ReadyOptions): Promise<void> | undefined {
    while (!this.#isStopped) {
      const ready = this.#raft.ready(options);
      if (ready === undefined) break;
      const { persist } = ready;
      const discardsEntries = persist !== undefined &&
        (persist.saveFrom ?? persist.reset ?? persist.truncateFrom) !==
          undefined;
      if (discardsEntries) {
        return this.#discardEntries(persist).then(() => {
          this.#parts.worker.processReady(this.#raft, ready);
          return this.#processReadies(options);
        });
      }
      this.#parts.worker.processReady(this.#raft, ready);
    }
    return undefined;
  }

  async #discardEntries(
    { saveFrom, reset, truncateFrom }: Persist,
  ): Promise<void> {
    const { worker } = this.#parts;
    if (saveFrom !== undefined) await worker.saveFrom(saveFrom);
    if (reset !== undefined) await worker.installSnapshot(this.#raft, reset);
    if (truncateFrom !== undefined) await worker.truncateFrom(truncateFrom);
  }

  /**
   * Submits queued entries to Raft. While an entry is in flight, only full
   * batches are submitted; the others keep collecting requests. An entry is in
   * flight until it is committed or, with pipelining, until this node has
   * synced it. While clients are writing to several logs, entries beyond
   * `SHARED_SYNC_BYTES_MAX` wait for the next sync.
   */
  #propose(): void {
    const { requests: { proposals }, worker, pendingEntries } = this.#parts;
    this.#isThrottled = false;
    proposals.atomicWriter.poll();
    if (proposals.nextEntry === undefined) return;
    const nowMs = this.#deps.options.clock.monotonicMs();
    if (worker.syncer.startedCount !== this.#lastSyncCount) {
      this.#lastSyncCount = worker.syncer.startedCount;
      this.#proposedBytes = 0;
    }
    const isInFlight = worker.syncer.isRunning ||
      (!proposals.pipelining.isEnabled &&
        pendingEntries.lastIndex > pendingEntries.applied.index);
    const isCollecting = !isInFlight && !proposals.hasFullBatch &&
      this.#burstGate.shouldWait({ count: proposals.pipelinedCount, nowMs });
    if (isCollecting) return;
    while (true) {
      this.#isThrottled = !proposals.passThrottle(nowMs);
      if (this.#isThrottled) return;
      const next = proposals.nextEntry;
      if (next === undefined || (isInFlight && !proposals.hasFullBatch)) return;
      const isSyncBudgetSpent = this.#proposedBytes >= SHARED_SYNC_BYTES_MAX;
      if (isSyncBudgetSpent && proposals.hasMultipleActiveLogs) return;
      const { sizeBytes } = next;
      const result = this.#raft.propose(next, nowMs);
      if (result.ok) this.#proposedBytes += sizeBytes;
      if (result.ok) proposals.markProposed(result, nowMs);
      else if (result.reason === "not_leader") return worker.rejectQueued();
      else return;
    }
  }

  #setTimer(): void {
    const { clock, scheduler } = this.#deps.options;
    const { throttle, atomicWriter } = this.#parts.requests.proposals;
    const atMs = Math.min(
      this.#raft.nextDeadlineMs,
      this.#isThrottled ? throttle.delayedUntilMs : Infinity,
      atomicWriter.isStalled
        ? clock.monotonicMs() + PUBLISH_RETRY_MS
        : Infinity,
    );
    if (this.#isStopped || (this.#timer?.atMs ?? Infinity) <= atMs) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (atMs === Infinity) return;
    const delayMs = Math.max(TICK_DELAY_MIN_MS, atMs - clock.monotonicMs());
    const cancel = scheduler.after(delayMs, () => {
      this.#timer = undefined;
      this.wake();
    });
    this.#timer = { atMs, cancel };
  }
}

/** Maximum number of queued messages. */
const QUEUED_MESSAGES_MAX = 4_096;
const NO_MESSAGES: readonly Message[] = [];

/**
 * A bounded queue of incoming messages. If it overflows while a truncation or
 * snapshot blocks the loop, messages are dropped, which Raft tolerates.
 */
class MessageQueue {
  readonly #budget: MemoryAccount;
  #messages: Message[] = [];
  #bytes = 0;

  /**
   * Creates a queue that charges message payloads to `budget`, which all
   * replicas of the node share.
   */
  constructor(budget: MemoryAccount) {
    this.#budget = budget;
  }

  add(message: Message): void {
    const bytes = payloadSize(message);
    // Messages without a payload always fit, so one group cannot starve another
    // of heartbeats. An empty queue accepts an entry of any size, because the
    // leader may have a larger budget.
    const { usedBytes, bytesMax } = this.#budget;
    const fits = bytes === 0 || usedBytes === 0 ||
      usedBytes + bytes <= bytesMax;
    if (this.#messages.length >= QUEUED_MESSAGES_MAX || !fits) return;
    this.#messages.push(message);
    this.#bytes += bytes;
    this.#budget.usedBytes += bytes;
  }

  takeAll(): readonly Message[] {
    if (this.#messages.length === 0) return NO_MESSAGES;
    const taken = this.#messages;
    this.#messages = [];
    this.#budget.usedBytes -= this.#bytes;
    this.#bytes = 0;
    return taken;
  }
}

function payloadSize(message: Message): number {
  if (message.kind === "snapshot") return message.chunk.length;
  if (message.kind !== "append") return 0;
  return message.entries.reduce((sum, { raw }) => sum + raw.length, 0);
}
