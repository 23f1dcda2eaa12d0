/** The work queues that this node serves while it leads, each from its first use on. */
import type { CursorRef } from "../../../core/cluster/cursor_commands.ts";
import { isInternal } from "../../../core/cluster/dead_letter_log.ts";
import type { QueueState } from "../../../core/cluster/queues.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import type { GroupReplica, ServedLog } from "../replica.ts";
import { LeaderQueue } from "./leader_queue.ts";

export interface LeaderQueuesOptions {
  readonly replica: GroupReplica;
  /** Finds a log by its name. */
  readonly log: (name: string) => ServedLog | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** The size of the largest record; default RECORD_BYTES_DEFAULT. */
  readonly recordBytesMax?: number | undefined;
}

export class LeaderQueues {
  readonly #options: LeaderQueuesOptions;
  readonly #queues = new Map<string, LeaderQueue>();
  /** Aborted when this node stops leading; undefined while it does not lead. */
  #leading: AbortController | undefined;
  /** When this node began to lead or last ended a queue, whose workers may hold jobs. */
  #sinceMs = 0;

  constructor(options: LeaderQueuesOptions) {
    this.#options = options;
    this.leaderChanged();
  }

  /** Must be called whenever this node may have started or stopped leading. */
  leaderChanged(): void {
    const { replica, clock } = this.#options;
    if (!replica.isLeader) {
      const message = "This agent does not lead any more: connect again";
      return this.#endAll(new ProglogError("not_leader", message));
    }
    if (this.#leading !== undefined) return;
    this.#leading = new AbortController();
    this.#sinceMs = clock.monotonicMs();
    for (const state of replica.queues.values()) {
      if (state.dead.length > 0) this.open(state);
    }
  }

  /** Returns a queue if it is open. */
  get(ref: CursorRef): LeaderQueue | undefined {
    return this.#queues.get(keyOf(ref));
  }

  /** Returns a queue, and opens it if necessary. Throws `not_found`. */
  open(state: QueueState): LeaderQueue {
    const { replica, log: logOf, clock, scheduler } = this.#options;
    const key = keyOf(state);
    const known = this.#queues.get(key);
    if (known?.state === state) return known;
    known?.end(wasReset(state));
    const logName = (): string => replica.logs.get(state.logId)?.name ?? "";
    const log = logOf(logName());
    if (log === undefined) throw logDeleted(state);
    const queue = new LeaderQueue({
      ...{ state, replica, log, logOf, logName, clock, scheduler },
      recordBytesMax: this.#options.recordBytesMax,
      sinceMs: this.#leading ? this.#sinceMs : clock.monotonicMs(),
      onEnd: () => {
        if (queue.state.workers.size > 0) this.#sinceMs = clock.monotonicMs();
        if (this.#queues.get(key) === queue) this.#queues.delete(key);
      },
    });
    this.#queues.set(key, queue);
    return queue;
  }

  /**
   * Opens and scans all queues in the background, so that their figures are known even
   * without workers. A failure is left for the next call to retry.
   */
  async scanAll(): Promise<void> {
    const { replica, log } = this.#options;
    const signal = this.#leading?.signal;
    const closed = [...replica.queues.values()].filter((state) =>
      !this.get(state) && !isInternal(state)
    );
    if (signal === undefined || closed.length === 0) return;
    try {
      await log("default")?.readBarrier("leader", signal);
      for (const ref of closed) {
        const state = replica.queues.get(ref);
        if (state && !signal.aborted) await this.open(state).scanned();
      }
    } catch (error) {
      if (!isProglogError(error)) throw error;
    }
  }

  /** Makes a queue read its state again. Its workers reconnect and keep their jobs. */
  restart(ref: CursorRef): void {
    const message = `Queue "${ref.name}" has changed: connect again`;
    this.get(ref)?.end(new ProglogError("unavailable", message));
  }

  /** Must be called after a cursor was reset or deleted. */
  changed(ref: CursorRef): void {
    const { queues, cursors } = this.#options.replica;
    const queue = this.get(ref);
    if (queue === undefined || queue.state === queues.get(ref)) return;
    queue.end(cursors.get(ref) ? wasReset(ref) : wasDeleted(ref));
  }

  /** Must be called after a log was renamed or deleted. */
  logChanged(logId: LogId): void {
    const isThere = this.#options.replica.logs.get(logId) !== undefined;
    for (const queue of [...this.#queues.values()]) {
      if (queue.state.logId !== logId) continue;
      if (isThere) queue.logChanged();
      else queue.end(logDeleted(queue.state));
    }
  }

  close(): void {
    this.#endAll(new ProglogError("unavailable", "The agent stops"));
  }

  #endAll(reason: ProglogError): void {
    this.#leading?.abort();
    this.#leading = undefined;
    for (const queue of [...this.#queues.values()]) queue.end(reason);
  }
}

/** Returns the error for the workers of a queue that was deleted. */
export function wasDeleted({ name }: CursorRef): ProglogError {
  return new ProglogError("fenced", `Queue "${name}" was deleted`);
}

function keyOf({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}

function wasReset({ name }: CursorRef): ProglogError {
  return new ProglogError(
    "unavailable",
    `Queue "${name}" was reset: connect again`,
  );
}

function logDeleted({ name }: CursorRef): ProglogError {
  return new ProglogError(
    "not_found",
    `The log of queue "${name}" was deleted`,
  );
}
