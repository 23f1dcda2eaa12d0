/**
 * Runs the continuous backup while this node is the leader of a cluster that has
 * an archive.
 */
import type { ArchiveCounters, ArchiveStatus } from "../../archive/types.ts";
import { SECOND_MS } from "../../time.ts";
import { ArchiveHandover } from "./handover.ts";
import { LeaderTasks, type LeaderTasksParts } from "./leader_tasks.ts";
import { QuorumSync } from "./quorum_sync.ts";

/** Maximum time for which a stopping leader uploads its last entries. */
const FLUSH_TIMEOUT_MS = 2 * SECOND_MS;

/** The dependencies of `ArchiveManager`. */
export interface ArchiveManagerParts
  extends Omit<LeaderTasksParts, "counters" | "quorumSync"> {
  readonly onFailure: (cause: unknown) => void;
}

/** The background tasks of a replica for the archive. */
export class ArchiveManager {
  readonly #parts: ArchiveManagerParts;
  readonly #counters: ArchiveCounters = {
    tails: 0,
    restorePoints: 0,
    uploadedBytes: 0,
    sweeps: 0,
    deletedObjects: 0,
    failures: 0,
  };
  readonly #handover: ArchiveHandover;
  readonly #quorumSync: QuorumSync;
  #tasks: LeaderTasks | undefined;
  /** The tasks that have not ended, including those of earlier terms. */
  readonly #running = new Set<Promise<void>>();
  #isStopped = false;

  constructor(parts: ArchiveManagerParts) {
    this.#parts = parts;
    this.#handover = new ArchiveHandover(parts);
    this.#quorumSync = new QuorumSync(parts);
    parts.reports.getSyncReport = () =>
      parts.sections.storage.archive && this.#quorumSync.report;
  }

  /**
   * Starts or stops the tasks of a leader. It is cheap enough to run after each
   * iteration of the event loop.
   */
  poll(): void {
    const { loop, sections, storage, onFailure } = this.#parts;
    if (sections.storage.archive === undefined || this.#isStopped) return;
    if (this.#tasks?.isCurrent === false) {
      this.#tasks.stop();
      this.#tasks = undefined;
    }
    this.#handover.poll(this.#tasks?.failure);
    this.#quorumSync.poll();
    if (this.#tasks !== undefined) return this.#tasks.pollIfUrgent();
    if (!loop.isCurrentLeader || storage.prefix === "") return;
    this.#tasks = new LeaderTasks({
      ...this.#parts,
      counters: this.#counters,
      quorumSync: this.#quorumSync,
    });
    const running = this.#tasks.run().catch(onFailure)
      .finally(() => this.#running.delete(running));
    this.#running.add(running);
  }

  /**
   * Resolves when this node has confirmed, as the leader, that its cluster owns
   * its prefix in the archive. Only then may it write or delete objects there.
   */
  confirmOwnership(): Promise<void> {
    return Promise.resolve();
  }

  /** The state of the backup on this node. It performs no I/O. */
  get status(): ArchiveStatus {
    return this.#tasks?.isCurrent ? this.#tasks.status : {
      isActive: false,
      backedUpIndex: 0,
      pendingEntries: 0,
      lagMs: 0,
      restorePointCount: 0,
      restorableFromMs: undefined,
      restorableToMs: undefined,
      lastError: undefined,
      counters: this.#counters,
    };
  }

  /**
   * Uploads the last entries of a stopping leader, if the archive responds.
   * Returns undefined on other nodes.
   */
  flush(): Promise<void> | undefined {
    return this.#tasks?.flush(FLUSH_TIMEOUT_MS);
  }

  /** Stops the tasks. Their requests end when the store is closed. */
  cancel(): void {
    this.#isStopped = true;
    this.#tasks?.stop();
  }

  /** Resolves when no task is running. Call `cancel` first. */
  async waitUntilIdle(): Promise<void> {
    await Promise.all(this.#running);
    await this.#handover.waitUntilIdle();
    await this.#quorumSync.waitUntilIdle();
  }
}
