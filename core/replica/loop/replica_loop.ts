/**
 * Hosts Raft for one group: takes inputs in turns, and has every Ready worked off.
 *
 * 1. One turn at a time; all inputs of a turn reach Raft before its Readies.
 * 2. A turn ends only when Raft has no Ready; only truncation, reset and a
 *    missing place on the disk make it wait, and Raft with it.
 * 3. Syncs run beside the turns and come back as the reason for another.
 */
import { isProglogError } from "../../errors.ts";
import type { Term } from "../../ids.ts";
import { MESSAGE_BYTES_MAX } from "../../limits.ts";
import type { Message } from "../../raft/messages.ts";
import { stopping } from "../errors.ts";
import type { RaftCall, ReadyWorker, ReplicaRaft } from "./ready_worker.ts";
import type { NodeMemory } from "../node_memory.ts";
import type { OpenRequests } from "../open_requests.ts";
import type { ReplicaReader } from "../reader.ts";
import type { OpenEntries } from "../stored/open_entries.ts";
import type { Checkpoints } from "../stored/checkpoints.ts";
import type { Leadership, ReplicaEnvironment } from "../types.ts";

const TICK_MIN_MS = 1;
/**
 * What one sync takes while several logs are written to: a request of a quiet one
 * waits for two syncs at most, and a loud one must not make them long.
 */
const SHARED_SYNC_BYTES_MAX = 1024 * 1024;

interface Call {
  readonly run: (raft: ReplicaRaft, nowMs: number) => void;
  readonly reject: (reason: Error) => void;
}

/**
 * While a majority has entries as quickly as this, one batch at a time is under way:
 * what comes meanwhile shares the next, which costs every node less. Where the way to
 * the others is long, nothing waits for it.
 */
const QUICK_COMMIT_MS = 10;

export interface LoopOptions {
  readonly options: ReplicaEnvironment & { readonly memory: NodeMemory };
  readonly leadership: Leadership;
  readonly onFailure: (cause: Error) => void;
}

/** The parts that a turn uses. */
export interface LoopParts {
  readonly raft: ReplicaRaft;
  readonly worker: ReadyWorker;
  readonly requests: OpenRequests;
  readonly reader: ReplicaReader;
  readonly reclaimer: { written(bytes: number): void };
  readonly checkpoints: Checkpoints;
  readonly openEntries: OpenEntries;
}

export class ReplicaLoop {
  /** Called after each turn, for as long as they wait for something. */
  readonly watchers = new Set<() => void>();
  /** As of the last turn. */
  readonly leadership: Readonly<Leadership>;
  readonly #given: LoopOptions;
  readonly #messages: MessageQueue;
  #parts!: LoopParts;
  raft!: ReplicaRaft;
  #calls: Call[] = [];
  #isRunning = false;
  /** There is work for another turn. */
  #isWoken = false;
  #running: Promise<void> = Promise.resolve();
  #isStopped = false;
  #isPaused = false;
  /** Proposed since the last sync began. */
  #proposedBytes = 0;
  #syncCount = 0;
  /** Raft knows that the writes of this Ready are durable. */
  #toldNumber = 0;
  #timer: { readonly atMs: number; readonly cancel: () => void } | undefined;

  /** There is no turn before `begin`. */
  constructor(given: LoopOptions) {
    this.#given = given;
    this.leadership = given.leadership;
    this.#messages = new MessageQueue(given.options.memory.messages);
  }

  begin(parts: LoopParts): void {
    this.#parts = parts;
    this.raft = parts.raft;
    this.wake();
  }

  /** Whether this node leads and has applied all entries of earlier terms. */
  get isCurrentLeader(): boolean {
    const { role, term } = this.leadership;
    return role === "leader" && this.#parts.openEntries.applied.term === term;
  }

  receive(message: Message): void {
    if (this.#isStopped) return;
    this.#messages.add(message);
    this.wake();
  }

  /** Runs `call` in the next turn; the answer is what it returns. */
  call<T>(call: RaftCall<T>): Promise<T> {
    if (this.#isStopped) return Promise.reject(stopping());
    return new Promise((resolve, reject) => {
      const run = (raft: ReplicaRaft, nowMs: number): void => {
        try {
          resolve(call(raft, nowMs));
        } catch (error) {
          reject(error);
          // The disk's refusals are the caller's; a bug is the end of us.
          if (!isProglogError(error)) throw error;
        }
      };
      this.#calls.push({ run, reject });
      this.wake();
    });
  }

  /**
   * From now to `replaceRaft` Raft hears of nothing: what it would promise, the
   * Raft that replaces it would not know.
   */
  pauseRaft(): void {
    this.#isPaused = true;
  }

  /** Begins again with another state; only in a turn, before its Readies. */
  replaceRaft(raft: ReplicaRaft, term: Term): void {
    this.#isPaused = false;
    this.raft = raft;
    this.#given.leadership.term = term;
  }

  wake(): void {
    this.#isWoken = true;
    if (this.#isStopped || this.#isRunning) return;
    this.#isRunning = true;
    this.#running = this.#run().catch((error) => {
      this.stop();
      this.#given.onFailure(error);
    });
  }

  /** Somebody begins to wait for a commit: the leader has to know. */
  awaitCommits(): void {
    if (!this.raft.areCommitsAwaited) this.wake();
  }

  /** Takes no more inputs. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#parts.worker.stop();
    this.#messages.takeAll();
    for (const call of this.#calls) call.reject(stopping());
    this.#calls = [];
  }

  /** Resolves when no turn runs. */
  async idle(): Promise<void> {
    await this.#running;
  }

  async #run(): Promise<void> {
    const { worker } = this.#parts;
    // Let all that arrives in this turn be its input.
    await Promise.resolve();
    while (!this.#isStopped) {
      this.#isWoken = false;
      this.#takeInputs();
      await this.#workOffAll({ hasMoreToCome: true });
      // Who was answered just now may have more for the next entry.
      await Promise.resolve();
      if (this.#isStopped) return;
      this.#propose();
      await this.#workOffAll();
      if (this.#isStopped) return;
      worker.sync.start();
      this.#notify();
      if (!this.#isWoken) break;
    }
    // At once: an input that comes right after this one must find it so.
    this.#isRunning = false;
    this.#setTimer();
  }

  /** Tells the parts that this turn concerns. */
  #notify(): void {
    const { worker, reclaimer, checkpoints, openEntries, requests } =
      this.#parts;
    reclaimer.written(worker.writtenBytes);
    // An entry that names members may be damaged one day.
    if (openEntries.membersAt > checkpoints.membersAt) checkpoints.look();
    const { traces } = requests.proposals;
    if (traces.open.length > 0) traces.turned(this.raft, worker.sync);
    for (const look of this.watchers) look();
  }

  #takeInputs(): void {
    const { requests, worker, reader } = this.#parts;
    const { barriers } = requests;
    const { options } = this.#given;
    const nowMs = options.clock.monotonicMs();
    const isFollower = this.leadership.role !== "leader";
    if (isFollower && !this.#isPaused) {
      const isAwaited = reader.waiting.size > 0 || requests.isCommitAwaited;
      if (isAwaited) this.raft.awaitCommits(nowMs);
    }
    if (this.#messages.all.length > 0) {
      const received = this.#messages.takeAll();
      if (!this.#isPaused) {
        for (const message of received) this.raft.step(message, nowMs);
      }
    }
    const { durableNumber } = worker.sync;
    if (durableNumber > this.#toldNumber) {
      this.#toldNumber = durableNumber;
      this.raft.persisted(durableNumber, nowMs);
      if (worker.outbox.held.length > 0) {
        worker.outbox.release(durableNumber, this.leadership.term);
      }
    }
    for (let left = this.#calls.length; left > 0; left--) {
      this.#calls.shift()?.run(this.raft, nowMs);
    }
    if (this.#isPaused) return;
    if (nowMs >= this.raft.nextDeadlineMs) this.raft.tick(nowMs);
    if (barriers.waiting.length > 0) barriers.ask(this.raft, nowMs);
  }

  async #workOffAll({ hasMoreToCome = false } = {}): Promise<void> {
    const { worker } = this.#parts;
    while (!this.#isStopped) {
      const ready = this.raft.ready({ hasMoreToCome });
      if (ready === undefined) return;
      const { reset, truncateFrom } = ready.persist ?? {};
      if (reset !== undefined) await worker.beginAnew(this.raft, reset);
      if (truncateFrom !== undefined) await worker.truncateFrom(truncateFrom);
      worker.workOff(this.raft, ready);
    }
  }

  /**
   * Proposes the waiting entries. While an entry is under way only full ones go: the
   * others wait for its end, and gather more requests. While several logs are written
   * to, what exceeds the bound of a sync waits for the next one.
   */
  #propose(): void {
    const { requests: { proposals }, worker, openEntries } = this.#parts;
    if (proposals.waiting.first === undefined) return;
    const nowMs = this.#given.options.clock.monotonicMs();
    if (worker.sync.count !== this.#syncCount) {
      this.#syncCount = worker.sync.count;
      this.#proposedBytes = 0;
    }
    const isUnderWay = worker.sync.isRunning ||
      (proposals.lastCommitMs < QUICK_COMMIT_MS &&
        openEntries.lastIndex > openEntries.applied.index);
    while (true) {
      const next = proposals.waiting.first;
      if (next === undefined || (isUnderWay && !proposals.isFull)) return;
      const isFull = this.#proposedBytes >= SHARED_SYNC_BYTES_MAX;
      if (isFull && proposals.isShared) return;
      const { sizeBytes } = next;
      const result = this.raft.propose(next, nowMs);
      if (result.ok) this.#proposedBytes += sizeBytes;
      if (result.ok) proposals.proposed(result, nowMs);
      else if (result.reason === "not_leader") return worker.refuseQueue();
      else return;
    }
  }

  #setTimer(): void {
    const { clock, scheduler } = this.#given.options;
    const atMs = this.raft.nextDeadlineMs;
    if (this.#isStopped || (this.#timer?.atMs ?? Infinity) <= atMs) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (atMs === Infinity) return;
    const delayMs = Math.max(TICK_MIN_MS, atMs - clock.monotonicMs());
    const cancel = scheduler.after(delayMs, () => {
      this.#timer = undefined;
      this.wake();
    });
    this.#timer = { atMs, cancel };
  }
}

const COUNT_MAX = 4_096;

/**
 * Messages that wait for a turn. Bounded: while a truncation or a reset keeps
 * Raft waiting, more than that is dropped, as the network may do at any time.
 */
class MessageQueue {
  readonly #budget: { usedBytes: number };
  all: Message[] = [];
  #bytes = 0;

  /** `budget`: for the payload of the messages of all replicas. */
  constructor(budget: { usedBytes: number }) {
    this.#budget = budget;
  }

  add(message: Message): void {
    const bytes = payloadBytesOf(message);
    // What has none always fits: no group takes the heartbeats of another.
    const hasRoom = bytes === 0 ||
      this.#budget.usedBytes + bytes <= MESSAGE_BYTES_MAX;
    if (this.all.length >= COUNT_MAX || !hasRoom) return;
    this.all.push(message);
    this.#bytes += bytes;
    this.#budget.usedBytes += bytes;
  }

  takeAll(): readonly Message[] {
    const taken = this.all;
    this.all = [];
    this.#budget.usedBytes -= this.#bytes;
    this.#bytes = 0;
    return taken;
  }
}

function payloadBytesOf(message: Message): number {
  if (message.kind === "snapshot") return message.chunk.length;
  if (message.kind !== "append") return 0;
  return message.entries.reduce((sum, { raw }) => sum + raw.length, 0);
}
