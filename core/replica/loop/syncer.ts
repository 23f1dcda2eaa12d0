/**
 * Makes a replica's writes durable. Syncs run concurrently with the replica's
 * event loop, one at a time, and each covers everything written during the
 * previous one (group commit).
 */
import { assert } from "../../assert.ts";
import type { Clock, Scheduler } from "../../env.ts";
import { Histogram } from "../../collections/histogram.ts";
import type { Log } from "../../log/log.ts";
import type { HardState, Persist, PersistEntry } from "../../raft/ready.ts";
import type { FsyncPolicy } from "../fsync.ts";
import type { Waker } from "../proposals/proposals.ts";
import type { StateFile } from "../stored/state_file.ts";

/** The duration above which a sync counts as slow. */
const SLOW_SYNC_MS = 250;

/** The dependencies of `Syncer`. */
export interface SyncerOptions {
  readonly log: Log;
  readonly stateFile: StateFile;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly fsync: FsyncPolicy;
  /** The loop, which is woken when `durableNumber` may have advanced. */
  readonly loop: Waker;
  readonly onFailure: (cause: unknown) => void;
}

/**
 * Syncs the hard state and the log, and tracks durability by the sequence
 * number of Raft's `Ready` batches.
 *
 * With `--fsync interval` or `never`, the log counts as durable as soon as it
 * is written. A power loss can then lose acknowledged records if it affects all
 * nodes or occurs while there is no leader (see core/raft/lost_entries.ts). The
 * term, the vote and configuration entries are always synced: a node that lost a
 * committed removal could wait indefinitely for the vote of the removed node.
 */
export class Syncer {
  /** The distribution of sync durations. */
  readonly durationSeconds = Histogram.ofSeconds();
  #slowSyncs = { count: 0, lastMs: 0 };
  #startedCount = 0;
  #writtenNumber = 0;
  #durableNumber = 0;
  #lastSyncMs = 0;
  #lastSyncStartedAtMs = -Infinity;
  readonly #options: SyncerOptions;
  /** The hard state to save in the next sync. */
  #hardState: HardState | undefined;
  /** Whether a configuration entry was written since the last sync started. */
  #hasNewConfiguration = false;
  #isRunning = false;
  #running: Promise<void> = Promise.resolve();
  #cancelTimer: (() => void) | undefined;

  constructor(options: SyncerOptions) {
    this.#options = options;
  }

  /** The number of syncs started. */
  get startedCount(): number {
    return this.#startedCount;
  }

  /** The number of the last `Ready` that wrote anything. */
  get writtenNumber(): number {
    return this.#writtenNumber;
  }

  /** The number of the last `Ready` whose writes are durable. */
  get durableNumber(): number {
    return this.#durableNumber;
  }

  /** The duration of the last completed sync. */
  get lastSyncMs(): number {
    return this.#lastSyncMs;
  }

  /** The number of slow syncs, and the duration of the last one. */
  get slowSyncs(): { readonly count: number; readonly lastMs: number } {
    return this.#slowSyncs;
  }

  /** The monotonic time at which the last completed sync started. */
  get lastSyncStartedAtMs(): number {
    return this.#lastSyncStartedAtMs;
  }

  /** Whether a sync is in progress. */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  /**
   * Records that the `Ready` with this number has writes. Its hard state, if
   * any, is saved by the next sync.
   */
  recordWrite(
    readyNumber: number,
    { hardState, entries }: Pick<Persist, "hardState" | "entries">,
  ): void {
    assert(readyNumber > this.#writtenNumber, "A Ready number was reused");
    this.#writtenNumber = readyNumber;
    if (hardState !== undefined) this.#hardState = hardState;
    this.#hasNewConfiguration ||= entries.some(isConfiguration);
  }

  /** Starts a sync if there are unsynced writes and no sync is running. */
  start(): void {
    if (this.#durableNumber >= this.#writtenNumber) return;
    const { log, clock, fsync, loop, onFailure } = this.#options;
    if (fsync.kind === "interval") this.#scheduleLogSync(fsync.intervalMs);
    if (this.#isRunning) return;
    this.#startedCount += 1;
    const hardState = this.#hardState;
    const syncsLog = fsync.kind === "always" || this.#hasNewConfiguration;
    if (!syncsLog && hardState === undefined) {
      this.#durableNumber = this.#writtenNumber;
      return loop.wake();
    }
    const startedMs = clock.monotonicMs();
    const readyNumber = this.#writtenNumber;
    this.#isRunning = true;
    this.#hardState = undefined;
    this.#hasNewConfiguration = false;
    const synced = hardState === undefined
      ? log.sync()
      : this.#syncWithHardState(hardState, { syncsLog });
    this.#running = synced.then(() => {
      this.#isRunning = false;
      assert(readyNumber > this.#durableNumber, "Syncs completed out of order");
      this.#durableNumber = readyNumber;
      this.#lastSyncMs = clock.monotonicMs() - startedMs;
      this.#lastSyncStartedAtMs = startedMs;
      this.#recordDuration(this.#lastSyncMs);
      loop.wake();
    }, (cause) => {
      this.#isRunning = false;
      onFailure(cause);
    });
  }

  #recordDuration(durationMs: number): void {
    this.durationSeconds.observe(durationMs / 1_000);
    if (durationMs <= SLOW_SYNC_MS) return;
    this.#slowSyncs = { count: this.#slowSyncs.count + 1, lastMs: durationMs };
  }

  /** Waits for the running sync and cancels any scheduled one. */
  async stop(): Promise<void> {
    await this.#running;
    this.#cancelTimer?.();
  }

  async #syncWithHardState(
    hardState: HardState,
    { syncsLog }: { readonly syncsLog: boolean },
  ): Promise<void> {
    const { log, stateFile } = this.#options;
    const results = await Promise.allSettled([
      stateFile.save(hardState),
      syncsLog ? log.sync() : undefined,
    ]);
    for (const result of results) {
      if (result.status === "rejected") throw result.reason;
    }
  }

  /**
   * Schedules a background sync of the log, unless one is already scheduled.
   */
  #scheduleLogSync(intervalMs: number): void {
    this.#cancelTimer ??= this.#options.scheduler.after(intervalMs, () => {
      this.#cancelTimer = undefined;
      this.#options.log.sync().catch(this.#options.onFailure);
    });
  }
}

function isConfiguration(entry: PersistEntry): boolean {
  const { kind } = entry.kind === "raw" ? entry.received : entry;
  return kind === "configuration";
}
