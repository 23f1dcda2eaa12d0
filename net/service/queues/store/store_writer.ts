/**
 * Serializes the writes to the store of one queue. Each write is planned from the
 * committed state alone, so a failure leaves nothing to undo here.
 */
import type { Clock, Scheduler } from "../../../../core/env.ts";
import {
  isProglogError,
  outcomeOf,
  ProglogError,
} from "../../../../core/errors.ts";
import { capitalize } from "../../../../core/text/vocabulary.ts";
import { sleep } from "../../../../core/timing/time.ts";
import type { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { describeQueueName } from "../../../../core/cluster/logs/log_descriptions.ts";
import type { JobStore } from "./job_store.ts";
import { type ChainCache, KeyChains } from "./key_chains.ts";
import { StoreWrite, type StoreWriteHost } from "./store_write.ts";
import { type PageCache, Timers } from "./timers.ts";

/** The dependencies of a `StoreWriter`. */
export interface StoreWriterOptions extends StoreWriteHost {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timeSlicer: TimeSlicer;
  /** Called when a write is readable, before the next one is planned. */
  readonly onCommitted: (write: StoreWrite) => void;
  /** Ends the queue after a write with an unknown outcome. */
  readonly onFailure: (cause: unknown) => void;
}

/** A write that is being planned. */
export interface Draft {
  readonly write: StoreWrite;
  readonly timers: Timers;
  readonly chains: KeyChains;
  readonly timeSlicer: TimeSlicer;
}

/** The only writer of one queue's store. */
export class StoreWriter {
  readonly store: JobStore;
  readonly #options: StoreWriterOptions;
  readonly #pages: PageCache = new Map();
  readonly #chains: ChainCache = new Map();
  /** The version of the store after the last write of this instance. */
  #version: number;
  #isCommitting = false;
  #pendingCount = 0;
  #lastWrite: Promise<unknown> = Promise.resolve();

  constructor(options: StoreWriterOptions) {
    this.#options = options;
    this.store = options.store;
    this.#version = options.store.queue.store.summary.version;
  }

  /**
   * Whether the store has changed without a call of `onCommitted`, because a write was
   * committed after it had failed. The queue must then be loaded again.
   */
  get isStale(): boolean {
    return !this.#isCommitting &&
      this.store.queue.store.summary.version !== this.#version;
  }

  /** Whether a write is being planned or committed. */
  get isBusy(): boolean {
    return this.#pendingCount > 0;
  }

  /**
   * Calls `plan` when all earlier writes have ended, and commits its draft. The next
   * write starts in a later turn, so the caller can first act on the result.
   */
  run<T>(plan: (draft: Draft) => Promise<T>): Promise<T> {
    const { scheduler, signal } = this.#options;
    this.#pendingCount += 1;
    const result = this.#lastWrite.then(() => this.#run(plan))
      .finally(() => this.#pendingCount -= 1);
    const pause = (): Promise<void> => sleep(scheduler, 0, signal);
    this.#lastWrite = result.then(pause, pause);
    return result;
  }

  async #run<T>(plan: (draft: Draft) => Promise<T>): Promise<T> {
    const { signal, scheduler, timeSlicer, onCommitted } = this.#options;
    await this.store.waitForEnd(scheduler);
    signal.throwIfAborted();
    if (this.isStale) throw queueChangedError(this.store.queue.name);
    const write = new StoreWrite(this.#options);
    const timers = new Timers(write, this.#pages);
    const chains = new KeyChains(write, this.#chains);
    const result = await plan({ write, timers, chains, timeSlicer });
    chains.finish();
    await timers.finish();
    if (write.isEmpty) {
      chains.committed();
      return result;
    }
    this.#isCommitting = true;
    try {
      await write.commit();
    } catch (error) {
      // The write may still move jobs, and then their outcomes would miss them.
      const mayCommit = isProglogError(error) && outcomeOf(error) === "unknown";
      if (mayCommit) this.#options.onFailure(error);
      throw error;
    } finally {
      this.#isCommitting = false;
    }
    signal.throwIfAborted();
    this.#version = write.summary.version + 1;
    chains.committed();
    onCommitted(write);
    return result;
  }
}

/** Returns the error for a queue whose replicated state was replaced. */
export function queueChangedError(name: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `${capitalize(describeQueueName(name))} has changed: connect again`,
  );
}
