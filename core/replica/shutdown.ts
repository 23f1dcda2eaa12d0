/**
 * Ends a replica, on request or after a failure. A stop gives pending proposals
 * time to finish, ends the loop and the tasks, and closes the files last.
 */
import { isProglogError, type ProglogError } from "../errors.ts";
import { replicaFailedError, stoppingError } from "./errors.ts";
import type { Components } from "./components.ts";
import type { Fence } from "./health/fence.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import { closeFiles, type Recovered } from "./stored/recover.ts";
import type { ReplicaOptions } from "./types.ts";

/** The dependencies of `Shutdown`. */
export interface ShutdownOptions {
  readonly parts: Components;
  readonly recovered: Recovered;
  readonly fence: Fence;
  readonly loop: ReplicaLoop;
  readonly watcher: ReplicaOptions["watcher"];
}

/** Stops the components of one replica. */
export class Shutdown {
  readonly #parts: Components;
  readonly #recovered: Recovered;
  readonly #fence: Fence;
  readonly #loop: ReplicaLoop;
  readonly #watcher: ShutdownOptions["watcher"];
  /** The first failure that occurred during shutdown. */
  #error: Error | undefined;
  #stopping: Promise<void> | undefined;

  constructor(options: ShutdownOptions) {
    this.#parts = options.parts;
    this.#recovered = options.recovered;
    this.#fence = options.fence;
    this.#loop = options.loop;
    this.#watcher = options.watcher;
  }

  /** Stops the replica and closes its files. Every call returns the same promise. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    const hasFailed = this.#fence.failure !== undefined;
    const error = this.#fence.fail(stoppingError());
    this.#parts.space.cancelRetries();
    this.#recovered.capture.stop();
    const flushing = hasFailed ? undefined : this.#parts.archive.flush();
    if (flushing !== undefined) await flushing;
    this.#parts.archive.cancel();
    this.#parts.packs.cancel();
    await this.#parts.repair.stop();
    if (!hasFailed) await this.#parts.requests.drain(this.#loop);
    if (!hasFailed) this.#parts.archive.warnOfPendingEntries();
    this.#parts.retention.stop();
    await this.#parts.reclaimer.stop();
    this.#loop.stop();
    this.#parts.upgrade.stop();
    this.#rejectAll(error, "the agent is stopping");
    this.#parts.missing.stop();
    if (!hasFailed) await this.#parts.passes.flush();
    await Promise.all([
      this.#parts.keyIndexer.stop(),
      this.#parts.tasks.stop(),
    ]);
    await this.#parts.archive.waitUntilIdle();
    await this.#loop.waitUntilIdle();
    await this.#parts.worker.syncer.stop();
    this.#parts.space.stop();
    await closeFiles(this.#recovered, this.#parts.checkpoints, { hasFailed });
    if (this.#error !== undefined) throw this.#error;
  }

  /**
   * Rejects all requests and readers. Requests already in the log fail with an
   * unknown outcome, and `explanation` is added to their error message.
   */
  #rejectAll(reason: ProglogError, explanation: string): void {
    this.#parts.requests.close(reason, explanation);
    this.#parts.reader.close(reason);
    this.#parts.readiness.check();
  }

  /** Stops the work of a replica that has failed, and notifies its watcher. */
  fail(cause: Error): void {
    this.#recovered.stateFile.distrustCache();
    if (this.#fence.failure !== undefined) {
      return this.#failWhileStopping(cause);
    }
    const error = this.#fence.fail(replicaFailedError(cause));
    this.#loop.stop();
    this.#parts.upgrade.stop();
    this.#parts.archive.cancel();
    this.#parts.packs.cancel();
    this.#rejectAll(
      error,
      `the log has failed: ${cause.message}`,
    );
    this.#watcher.failed(cause);
  }

  /**
   * Records a failure during shutdown. `unavailable` only means that a snapshot
   * installation was interrupted by the shutdown.
   */
  #failWhileStopping(cause: Error): void {
    if (isProglogError(cause, "unavailable")) return;
    this.#error ??= cause;
    this.#parts.requests.endDrain();
  }
}
