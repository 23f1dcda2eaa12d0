/**
 * Installs a snapshot from the leader. The snapshot is saved first, which is
 * the commit point, and then the manifest and the log are replaced. Recovery completes an
 * installation that a crash interrupted (see stored/recover.ts). On a full disk
 * the installer waits for space, since the replica cannot proceed without it.
 */
import { assert } from "../../assert.ts";
import { concatBytes } from "../../bytes.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Scheduler } from "../../env.ts";
import { isProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import { SEGMENT_HEADER_BYTES } from "../../log/segment_header.ts";
import type { Reset } from "../../raft/ready.ts";
import type { ManifestStore } from "../packs/manifest_store.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { SnapshotStore } from "../stored/snapshot_store.ts";
import type { DiskSpace } from "../disk_space.ts";
import { stoppingError } from "../errors.ts";
import type { ReplicaLogView } from "../stored/log_view.ts";

/** The interval between attempts while the disk is full. */
const RETRY_INTERVAL_MS = 1_000;

/** The dependencies of `SnapshotInstaller`. */
export interface SnapshotInstallerParts {
  readonly log: Log;
  readonly view: ReplicaLogView;
  readonly pendingEntries: PendingEntries;
  readonly snapshots: SnapshotStore;
  readonly manifests: ManifestStore;
  readonly scheduler: Scheduler;
  readonly space: DiskSpace;
}

/** Replaces a replica's log and state with a snapshot. */
export class SnapshotInstaller {
  readonly #parts: SnapshotInstallerParts;
  #isResetting = false;
  #isStopped = false;
  /** Ends the current retry delay early. */
  #cancelRetryDelay: (() => void) | undefined;

  constructor(parts: SnapshotInstallerParts) {
    this.#parts = parts;
  }

  /**
   * Whether a snapshot is being installed, during which the log must not be
   * read.
   */
  get isResetting(): boolean {
    return this.#isResetting;
  }

  /**
   * Stops waiting for disk space. If the snapshot was already saved, the next
   * startup completes the installation.
   */
  stop(): void {
    this.#isStopped = true;
    this.#cancelRetryDelay?.();
  }

  /**
   * Installs a snapshot. Rejects with `unavailable` if stopped while waiting
   * for space.
   */
  async install(reset: Reset): Promise<void> {
    const { log, view, pendingEntries, snapshots, space } = this.#parts;
    const { index } = reset.start;
    assert(!this.#isResetting, "A snapshot is already being installed");
    assert(
      index > pendingEntries.applied.index,
      `The snapshot at ${index} is not ahead of the applied state`,
    );
    const state: AppliedState = {
      reason: "reset",
      lastIncluded: reset.start,
      configurations: [{ index, configuration: reset.configuration }],
      sections: concatBytes(reset.state),
    };
    this.#isResetting = true;
    await this.#retryWhileFull(() => snapshots.reset(state, space));
    await this.#retryWhileFull(() =>
      this.#parts.manifests.promoteStaged(index)
    );
    await this.#retryWhileFull(() =>
      space.writeMetadata(SEGMENT_HEADER_BYTES, () => log.resetTo(reset.start))
    );
    view.setBase(state);
    view.clearCache();
    pendingEntries.reset(state);
    this.#isResetting = false;
  }

  async #retryWhileFull(operation: () => Promise<void>): Promise<void> {
    while (true) {
      try {
        return await operation();
      } catch (error) {
        if (!isProglogError(error, "disk_full")) throw error;
      }
      if (!this.#isStopped) await this.#waitBeforeRetry();
      if (this.#isStopped) throw stoppingError();
    }
  }

  #waitBeforeRetry(): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#parts.scheduler.after(RETRY_INTERVAL_MS, resolve);
      this.#cancelRetryDelay = () => {
        cancel();
        resolve();
      };
    });
  }
}
