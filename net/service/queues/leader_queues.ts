/**
 * The work queues that this node serves while it is the leader. Each is opened
 * on first use.
 *
 * A leader that steps down fences all its queues at once, and then ends them over
 * several turns. A fenced queue counts as closed, and never serves a later term.
 */
import type { CursorRef } from "../../../core/cluster/cursors/cursor_commands.ts";
import { isInternalCursor } from "../../../core/cluster/queues/dead_letter_log.ts";
import {
  findQueueLimits,
  type QueueLimits,
  toLimitsRow,
} from "../../../core/cluster/queues/queue_limits.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import {
  type ErrorDetails,
  isProglogError,
  ProglogError,
} from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { NodeBudget } from "../../../core/node_budget.ts";
import { capitalize } from "../../../core/text/vocabulary.ts";
import { sleep } from "../../../core/timing/time.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import type { Ledgers } from "../ledger/ledgers.ts";
import type { GroupReplica, ServedLog } from "../replica.ts";
import type { TakeoverPoint } from "./dispatch/takeover.ts";
import { LeaderQueue, type LeaderQueueOptions } from "./leader_queue.ts";
import type { LetterErrorListener } from "./dead_letters/dead_letter_writer.ts";
import type { JobMemory } from "./dispatch/job_memory.ts";
import { findOldestJob } from "./stats/queue_stats.ts";
import type { Cold } from "../../../core/cold_read.ts";
import {
  describeLogQueue,
  describeQueueName,
  type TopicCatalog,
} from "../../../core/cluster/logs/log_descriptions.ts";
import type { Age } from "../../../core/timing/age.ts";
import { isThrottling, QueueThrottle } from "./dispatch/queue_throttle.ts";

/** The time after an election within which live workers reconnect, and how often to check. */
const RECONNECT_MS = 2_000;
const RECONNECT_POLL_MS = 20;
/** The number of queues and workers after which ending them continues in a later turn. */
const ENDED_PER_TURN_MAX = 256;

/** The dependencies of `LeaderQueues`. */
export interface LeaderQueuesOptions {
  readonly replica: GroupReplica;
  readonly ledgers: Ledgers;
  /** Finds a log by its name. */
  readonly log: (name: string) => ServedLog | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timeSlicer: TimeSlicer;
  /** The memory budget of the node. By default, memory is ample. */
  readonly nodeBudget?: NodeBudget | undefined;
  /** Maximum size of a record. The default is `RECORD_BYTES_DEFAULT`. */
  readonly recordBytesMax?: number | undefined;
  readonly onLetterError?: LetterErrorListener | undefined;
  readonly warn?: LeaderQueueOptions["warn"];
}

/** The open queues of one group. */
export class LeaderQueues {
  readonly #options: LeaderQueuesOptions;
  readonly #queues = new Map<string, LeaderQueue>();
  readonly #queuesByLog = new Map<LogId, Set<LeaderQueue>>();
  /** The limiters, by the row of their limits. They outlast the restart of a queue. */
  readonly #throttles = new Map<string, QueueThrottle>();
  readonly #memory: JobMemory;
  /**
   * Aborted when this node loses leadership. Undefined while it is not the
   * leader.
   */
  #leadership: AbortController | undefined;
  /**
   * When this node became leader, or last ended a queue whose workers may still
   * hold jobs.
   */
  #takeoverMs = 0;
  /** The end of each log with a queue at that time. */
  readonly #takeoverEnds = new Map<LogId, number>();
  #leaderSinceMs = 0;
  /** The outcomes that the ended instances of each queue had in flight. */
  readonly #lastWrites = new WeakMap<QueueState, Promise<void>>();

  constructor(options: LeaderQueuesOptions) {
    this.#options = options;
    const { nodeBudget = new NodeBudget() } = options;
    this.#memory = {
      usedBytes: 0,
      bytesMax: nodeBudget.limits.jobs,
      queues: this.#queues,
    };
    nodeBudget.track("jobs", () => this.#memory.usedBytes);
    this.leaderChanged();
  }

  /** Must be called whenever this node may have gained or lost leadership. */
  leaderChanged(): void {
    const { replica, clock } = this.#options;
    if (!replica.isLeader) {
      const message = "This node is no longer the leader: connect again";
      this.#fenceAll(new ProglogError("not_leader", message));
      return void this.#endFencedInTurns();
    }
    if (this.#leadership !== undefined) return;
    this.#endFenced();
    this.#leadership = new AbortController();
    this.#throttles.clear();
    this.#takeoverMs = this.#leaderSinceMs = clock.monotonicMs();
    this.#takeoverEnds.clear();
    for (const { logId } of replica.queues.values()) {
      this.#takeoverEnds.set(logId, replica.getPendingEnd(logId));
    }
    if (replica.queues.size > 0) {
      void this.#resumeLetters(this.#leadership.signal);
    }
  }

  /** Opens the queues whose dead letters an earlier leader has left unwritten. */
  async #resumeLetters(signal: AbortSignal): Promise<void> {
    const { replica, log } = this.#options;
    try {
      await log("default")?.readBarrier("leader", signal);
      for (const state of [...replica.queues.values()]) {
        if (state.dead.length > 0 && !signal.aborted) this.open(state);
      }
    } catch (error) {
      // `StoreSweeper` opens them later.
      if (!isProglogError(error)) throw error;
    }
  }

  /** Returns a queue if it is open. */
  get(ref: CursorRef): LeaderQueue | undefined {
    const queue = this.#queues.get(toKey(ref));
    return queue?.isEnded ? undefined : queue;
  }

  /** Returns how long the oldest job of a queue has been due, or `Cold`. */
  measureOverdue(state: QueueState, log: ServedLog): Age | Cold {
    const { replica, clock } = this.#options;
    // Only an open queue can find the age of these jobs.
    const { retrying, blocked } = state.store.summary;
    const needsQueue = retrying + blocked > 0 && replica.isLeader;
    const queue = needsQueue ? this.open(state) : this.get(state);
    const oldest = findOldestJob({
      replica,
      state,
      log,
      queue,
      nowMs: clock.wallMs(),
    });
    return oldest ?? { ageMs: 0 };
  }

  /** Returns a queue, and opens it if necessary. Throws `not_found`. */
  open(state: QueueState): LeaderQueue {
    const { replica, ledgers, log: findLog, clock, scheduler } = this.#options;
    const key = toKey(state);
    const existing = this.#queues.get(key);
    if (existing?.state === state && !existing.isEnded) return existing;
    existing?.end(resetError(replica, state));
    const logName = (): string => replica.logs.get(state.logId)?.name ?? "";
    const log = findLog(logName());
    if (log === undefined) throw logDeletedError(state);
    const logQueues = this.#queuesByLog.get(state.logId) ?? new Set();
    const earlierWrites = this.#lastWrites.get(state);
    const queue: LeaderQueue = new LeaderQueue({
      state,
      replica,
      log,
      findLog,
      logName,
      clock,
      scheduler,
      ledgers,
      memory: this.#memory,
      findThrottle: () => this.#findThrottle(state),
      recordBytesMax: this.#options.recordBytesMax,
      onLetterError: this.#options.onLetterError,
      timeSlicer: this.#options.timeSlicer,
      warn: this.#options.warn,
      takeover: this.#getTakeoverPoint(state.logId),
      waitForEarlierWrites: earlierWrites &&
        (() => earlierWrites.then(() => ledgers.waitForFailedWrites())),
      onEnd: () => {
        const writes = Promise.allSettled([earlierWrites, queue.lastOutcomes]);
        this.#lastWrites.set(state, writes.then(() => undefined));
        if (queue.state.workers.size > 0) {
          this.#takeoverMs = clock.monotonicMs();
          this.#takeoverEnds.set(state.logId, log.endOffset);
        }
        if (this.#queues.get(key) === queue) this.#queues.delete(key);
        logQueues.delete(queue);
        if (logQueues.size === 0) this.#queuesByLog.delete(state.logId);
      },
    });
    this.#queues.set(key, queue);
    this.#queuesByLog.set(state.logId, logQueues.add(queue));
    return queue;
  }

  /**
   * Resolves when the workers of a queue have reconnected after an election, or have had
   * the time to. Only they know which jobs are running. Reports whether that time had
   * not passed at the call.
   */
  async waitForWorkers(
    state: QueueState,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { clock, scheduler } = this.#options;
    const endMs = this.#takeoverMs + RECONNECT_MS;
    if (clock.monotonicMs() >= endMs) return false;
    const isAbsent = (name: string): boolean =>
      !this.get(state)?.hasWorker(name);
    while (
      state.workers.keys().some(isAbsent) && clock.monotonicMs() < endMs &&
      !signal.aborted
    ) {
      await sleep(scheduler, RECONNECT_POLL_MS, signal);
    }
    return true;
  }

  #getTakeoverPoint(logId: LogId): TakeoverPoint {
    const { replica, clock } = this.#options;
    const isLeading = this.#leadership !== undefined;
    const endOffset = isLeading ? this.#takeoverEnds.get(logId) : undefined;
    return {
      timeMs: isLeading ? this.#takeoverMs : clock.monotonicMs(),
      endOffset: endOffset ?? replica.getPendingEnd(logId),
    };
  }

  /**
   * Opens and scans a queue for its statistics. If its first open job is in the
   * archive, it does neither, and returns the queue only if it is already open.
   */
  async scan(state: QueueState): Promise<LeaderQueue | undefined> {
    const { replica, log: findLog } = this.#options;
    const log = findLog(replica.logs.get(state.logId)?.name ?? "");
    const isArchived = replica.hasArchive && log !== undefined &&
      state.finished.nextOpenOffset(log.lowestOffset) < log.packedOffset;
    if (isArchived) {
      const queue = this.get(state);
      return queue?.state === state ? queue : undefined;
    }
    const queue = this.open(state);
    await queue.waitForScan();
    return queue;
  }

  /**
   * Opens and scans all queues in the background, so that their statistics are
   * available even without workers. The next call retries after a failure.
   */
  async scanAll(): Promise<void> {
    const { replica, log } = this.#options;
    const signal = this.#leadership?.signal;
    if (signal === undefined) return;
    let barrier: Promise<unknown> | undefined;
    try {
      for (const ref of [...replica.queues.values()]) {
        await this.#options.timeSlicer.yieldIfDue();
        if (signal.aborted) return;
        if (this.get(ref) || isInternalCursor(ref)) continue;
        await (barrier ??= log("default")?.readBarrier("leader", signal));
        const state = replica.queues.get(ref);
        if (state && !signal.aborted) await this.scan(state);
      }
    } catch (error) {
      if (!isProglogError(error)) throw error;
    }
  }

  /**
   * Ends a queue so that its next use reloads its state. Its workers reconnect
   * and keep their jobs. Requests in progress fail with an error that has `details`.
   */
  restart(ref: CursorRef, details: ErrorDetails = {}): void {
    const message = `${
      capitalize(describeLogQueue(this.#options.replica, ref))
    } has changed: connect again`;
    this.get(ref)?.end(new ProglogError("unavailable", message, { details }));
  }

  /** Must be called after a cursor was reset or deleted. */
  cursorChanged(ref: CursorRef): void {
    const { replica } = this.#options;
    const { queues, cursors } = replica;
    const queue = this.get(ref);
    if (queue === undefined || queue.state === queues.get(ref)) return;
    queue.end(
      cursors.get(ref)
        ? resetError(replica, ref)
        : queueDeletedError(replica, ref),
    );
  }

  /** Must be called after a log was renamed or deleted. */
  logChanged(logId: LogId): void {
    const exists = this.#options.replica.logs.get(logId) !== undefined;
    for (const queue of this.#queuesByLog.get(logId) ?? []) {
      if (exists) queue.logChanged();
      else queue.end(logDeletedError(queue.state));
    }
  }

  /** Must be called after the limits of a queue were changed from `previous`. */
  limitsChanged(ref: CursorRef, previous: QueueLimits): void {
    for (const [key, throttle] of this.#throttles) {
      if (!throttle.hasLimit) this.#throttles.delete(key);
    }
    if (previous.rateMax === undefined) {
      this.#findThrottle(ref)?.ignoreEarlierLeader();
    }
    for (const queue of this.#listPartitions(ref)) queue.pump.wake();
  }

  /** Returns the limiter of a queue, if it has a rate limit or a limit on running jobs. */
  #findThrottle(ref: CursorRef): QueueThrottle | undefined {
    const { replica, clock, scheduler } = this.#options;
    if (!isThrottling(findQueueLimits(replica, ref))) return undefined;
    const row = toLimitsRow(replica, ref);
    const throttle = this.#throttles.get(toKey(row)) ?? new QueueThrottle({
      clock,
      scheduler,
      leaderSinceMs: this.#leaderSinceMs,
      getLimits: () => findQueueLimits(replica, row) ?? {},
      listPartitions: () => this.#listPartitions(row).map(({ pump }) => pump),
    });
    this.#throttles.set(toKey(row), throttle);
    return throttle;
  }

  /** Returns the queues of a topic that are open or have workers, and opens the latter. */
  #listPartitions({ logId, name }: CursorRef): LeaderQueue[] {
    const { topics, queues, isLeader } = this.#options.replica;
    // The timer of a limiter runs until the last of its fenced queues has ended.
    if (!isLeader) return [];
    return (topics.findByLog(logId)?.topic.logIds ?? []).flatMap((logId) => {
      const state = queues.get({ logId, name });
      const isActive = state && (state.workers.size > 0 || this.get(state));
      return isActive ? [this.open(state)] : [];
    });
  }

  /** Ends all queues. */
  close(): void {
    this.#fenceAll(new ProglogError("unavailable", "The agent is stopping"));
    this.#endFenced();
  }

  #fenceAll(reason: ProglogError): void {
    this.#leadership?.abort();
    this.#leadership = undefined;
    for (const queue of this.#queues.values()) queue.fence(reason);
  }

  #endFenced(): void {
    for (const queue of this.#queues.values()) queue.endIfFenced();
  }

  /**
   * Like `#endFenced`, over several turns. It counts workers instead of time, because
   * their calls do most of their work after `end` has returned.
   */
  async #endFencedInTurns(): Promise<void> {
    let count = 0;
    for (const queue of this.#queues.values()) {
      if (!queue.isEnded) continue;
      count += 1 + queue.workerCount;
      queue.endIfFenced();
      if (count < ENDED_PER_TURN_MAX) continue;
      count = 0;
      await this.#options.timeSlicer.nextTurn("maintenance");
    }
  }
}

/** Returns the error for the workers of a queue that was deleted. */
export function queueDeletedError(
  catalog: TopicCatalog,
  ref: CursorRef,
): ProglogError {
  return new ProglogError(
    "fenced",
    `${capitalize(describeLogQueue(catalog, ref))} was deleted`,
  );
}

function toKey({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}

function resetError(catalog: TopicCatalog, ref: CursorRef): ProglogError {
  return new ProglogError(
    "unavailable",
    `${capitalize(describeLogQueue(catalog, ref))} was reset: connect again`,
  );
}

function logDeletedError({ name }: CursorRef): ProglogError {
  return new ProglogError(
    "not_found",
    `The topic of ${describeQueueName(name)} was deleted`,
    { details: { kind: "deleted_topic" } },
  );
}
