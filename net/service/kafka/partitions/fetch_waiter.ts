/**
 * Waits for the events that continue a fetch. A consumer usually waits for the same
 * partitions again, so the subscriptions outlast a wait. They end with the connection,
 * with the leader's term, or at the first commit that finds no fetch waiting.
 */
import { onAbort } from "../../../../core/abort_listeners.ts";
import type { LogId } from "../../../../core/ids.ts";
import type { CommitListener } from "../../../../core/replica/reads/commit_watchers.ts";
import type { RaftGroup } from "../../raft_group.ts";

/** The events that end a wait, in addition to the deletion or renaming of any log. */
export interface WakeEvents {
  /** The logs whose commits end the wait. */
  readonly logIds: readonly LogId[];
  /** The signal of the connection. It must not have aborted. */
  readonly signal: AbortSignal;
  /** The signal of the leader's term, if this node leads. */
  readonly term: AbortSignal | undefined;
  readonly loads: readonly Promise<void>[];
  readonly delayMs: number;
}

/** The waits of one connection, one at a time. */
export class FetchWaiter {
  readonly #raftGroup: RaftGroup;
  /** The events for which the subscriptions were made. */
  #subscribed: WakeEvents | undefined;
  #unsubscribes: (() => void)[] = [];
  #nameChangeCount = 0;
  #resolve: (() => void) | undefined;
  #cancelTimer: (() => void) | undefined;

  constructor(raftGroup: RaftGroup) {
    this.#raftGroup = raftGroup;
  }

  get isWaiting(): boolean {
    return this.#resolve !== undefined;
  }

  /** Resolves at the first of the events, or when `wake` is called. It must not be waiting. */
  wait(events: WakeEvents): Promise<void> {
    const { replica, scheduler } = this.#raftGroup;
    if (!this.#isSubscribed(events)) this.#subscribe(events);
    this.#nameChangeCount = replica.logs.nameChangeCount;
    this.#cancelTimer = scheduler.after(events.delayMs, this.wake);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#resolve = resolve;
    for (const load of events.loads) {
      void load.then(() => {
        if (this.#resolve === resolve) this.wake();
      });
    }
    return promise;
  }

  /** Ends the current wait, if there is one. */
  readonly wake = (): void => {
    this.#cancelTimer?.();
    this.#resolve?.();
    this.#resolve = this.#cancelTimer = undefined;
  };

  #isSubscribed({ logIds, signal, term }: WakeEvents): boolean {
    const subscribed = this.#subscribed;
    return subscribed?.signal === signal && subscribed.term === term &&
      subscribed.logIds.length === logIds.length &&
      subscribed.logIds.every((logId, index) => logId === logIds[index]);
  }

  #subscribe(events: WakeEvents): void {
    const { logIds, signal, term } = events;
    this.#stop();
    this.#subscribed = events;
    this.#unsubscribes = [
      this.#raftGroup.replica.watchCommits(logIds, this.#handleCommit),
      onAbort(signal, this.#stop),
    ];
    if (term) this.#unsubscribes.push(onAbort(term, this.#stop));
  }

  readonly #handleCommit: CommitListener = (change) => {
    if (!this.isWaiting) return this.#stop();
    const { nameChangeCount } = this.#raftGroup.replica.logs;
    if (change === "records" || nameChangeCount !== this.#nameChangeCount) {
      this.wake();
    }
  };

  /** Ends the subscriptions and the current wait. */
  readonly #stop = (): void => {
    this.#subscribed = undefined;
    for (const unsubscribe of this.#unsubscribes.splice(0)) unsubscribe();
    this.wake();
  };
}
