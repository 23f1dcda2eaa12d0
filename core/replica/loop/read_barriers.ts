/**
 * Reads that wait until this node has applied all that was acknowledged before
 * they came. All that come in one turn share one question to Raft; a question
 * without an answer is asked again under a new number.
 */
import type { Clock, Random, Scheduler } from "../../env.ts";
import { ProglogError } from "../../errors.ts";
import type { Raft } from "../../raft/raft.ts";
import type { ReadState } from "../../raft/ready.ts";
import { notLeader } from "../errors.ts";
import type { FreshRead } from "../types.ts";

/** A reader gives up after this long without a leader that answers. */
const READ_BARRIER_TIMEOUT_MS = 5_000;

const CONTEXT_BITS_LOW = 2 ** 21;

interface Barrier {
  readonly freshness: FreshRead;
  readonly deadlineMs: number;
  readonly resolve: () => void;
  readonly reject: (reason: ProglogError) => void;
  isOver: boolean;
}

interface Question {
  readonly barriers: readonly Barrier[];
  readonly askedMs: number;
}

export interface ReadBarriersOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** How long to wait for an answer before asking again. */
  readonly retryMs: number;
  /** Has a turn when it is woken, in which `ask` is called. */
  readonly loop: { wake(): void };
}

export class ReadBarriers {
  /** Reads that were never known to be fresh. */
  failedCount = 0;
  readonly #options: ReadBarriersOptions;
  /** Not put to Raft yet; to read. */
  waiting: Barrier[] = [];
  #questions = new Map<number, Question>();
  /** Random above, so that numbers do not repeat after a restart. */
  #context: number;
  #cancelTimer: (() => void) | undefined;
  #stopped: ProglogError | undefined;

  constructor(options: ReadBarriersOptions) {
    this.#options = options;
    this.#context = options.random.nextU32() * CONTEXT_BITS_LOW;
  }

  /**
   * Resolves when reads here are fresh; rejects with `unavailable` when that
   * takes too long, with `cancelled` when `signal` aborts. For "leader" it rejects
   * with `not_leader` once this node leads no more.
   */
  wait(
    signal?: AbortSignal,
    freshness: FreshRead = "linearizable",
  ): Promise<void> {
    const { clock, loop } = this.#options;
    const deadlineMs = clock.monotonicMs() + READ_BARRIER_TIMEOUT_MS;
    if (this.#stopped !== undefined) return Promise.reject(this.#stopped);
    return new Promise((resolve, reject) => {
      const abort = () => {
        barrier.isOver = true;
        reject(new ProglogError("cancelled", "The reader gave up"));
      };
      const end = () => {
        barrier.isOver = true;
        signal?.removeEventListener("abort", abort);
      };
      const barrier: Barrier = {
        freshness,
        deadlineMs,
        isOver: false,
        resolve: () => {
          end();
          resolve();
        },
        reject: (reason) => {
          this.failedCount += 1;
          end();
          reject(reason);
        },
      };
      if (signal?.aborted) return abort();
      signal?.addEventListener("abort", abort, { once: true });
      this.waiting.push(barrier);
      loop.wake();
    });
  }

  /** Raft was asked, and reads wait for what it will say. */
  get isAsked(): boolean {
    return this.#questions.size > 0;
  }

  /** Puts what waits to Raft; called in a turn. */
  ask(raft: Pick<Raft, "readIndex">, nowMs: number): void {
    const barriers = this.waiting.filter((barrier) => !barrier.isOver);
    this.waiting = [];
    if (barriers.length === 0) return;
    const context = this.#context++;
    const asked = raft.readIndex(context, nowMs);
    if (asked.ok) this.#questions.set(context, { barriers, askedMs: nowMs });
    else if (asked.reason === "no_leader") this.#leaderLost(barriers);
    else this.waiting.push(...barriers);
    this.#watch();
  }

  answered(state: ReadState): void {
    const question = this.#questions.get(state.context);
    if (question === undefined) return;
    this.#questions.delete(state.context);
    if (state.ok) { for (const one of question.barriers) one.resolve(); }
    else this.#leaderLost(question.barriers);
  }

  /** Any other leader will do, but for who asked for the word of this one. */
  #leaderLost(barriers: readonly Barrier[]): void {
    for (const barrier of barriers) {
      if (barrier.isOver) continue;
      if (barrier.freshness === "linearizable") this.waiting.push(barrier);
      else barrier.reject(notLeader(undefined, "read"));
    }
  }

  /** Refuses all who wait, and those who come. */
  stop(reason: ProglogError): void {
    this.#stopped ??= reason;
    this.#cancelTimer?.();
    this.refuseAll(reason);
  }

  /** Refuses all who wait now. */
  refuseAll(reason: ProglogError): void {
    const all = [...this.#questions.values()].flatMap((it) => it.barriers);
    for (const barrier of [...all, ...this.waiting]) {
      if (!barrier.isOver) barrier.reject(reason);
    }
    this.#questions.clear();
    this.waiting = [];
  }

  /** Looks again in a while, as long as any reader waits. */
  #watch(): void {
    const { scheduler, retryMs } = this.#options;
    this.#cancelTimer ??= scheduler.after(retryMs, () => {
      this.#cancelTimer = undefined;
      this.#retry();
    });
  }

  #retry(): void {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [context, { askedMs, barriers }] of this.#questions) {
      if (nowMs - askedMs < this.#options.retryMs) continue;
      this.#questions.delete(context);
      this.waiting.push(...barriers);
    }
    for (const barrier of this.waiting) {
      if (!barrier.isOver && nowMs >= barrier.deadlineMs) {
        barrier.reject(noAnswer());
      }
    }
    this.waiting = this.waiting.filter((barrier) => !barrier.isOver);
    if (this.#questions.size > 0) this.#watch();
    if (this.waiting.length > 0) this.#options.loop.wake();
  }
}

function noAnswer(): ProglogError {
  return new ProglogError(
    "unavailable",
    "Cannot say whether a read here is fresh: no leader answers",
  );
}
