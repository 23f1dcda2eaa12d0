/**
 * Installs a snapshot from the leader. The snapshot is saved first, which is
 * the commit point, and then the manifest and the log are replaced. Recovery completes an
 * installation that a crash interrupted (see stored/recover.ts). On a full disk
 * the installer waits for space, since the replica cannot proceed without it.
 */
import { assert } from "../../assert.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Log } from "../../log/log.ts";
import { SEGMENT_HEADER_BYTES } from "../../log/segment/segment_header.ts";
import type { Reset } from "../../raft/ready.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { PendingEntries } from "./pending_entries.ts";
import type { SnapshotStore } from "./snapshot_store.ts";
import type { DiskSpace } from "../disk_space.ts";
import type { ReplicaLogView } from "./log_view.ts";
import type { SnapshotDecoder } from "./snapshot_decoder.ts";

/** The dependencies of `SnapshotInstaller`. */
export interface SnapshotInstallerParts {
  readonly log: Log;
  readonly decoder: SnapshotDecoder;
  readonly view: ReplicaLogView;
  readonly pendingEntries: PendingEntries;
  readonly snapshots: SnapshotStore;
  readonly manifests: ManifestStore;
  readonly space: DiskSpace;
}

/** Replaces a replica's log and state with a snapshot. */
export class SnapshotInstaller {
  readonly #parts: SnapshotInstallerParts;
  #isResetting = false;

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
   * Installs a snapshot. Rejects with `unavailable` if stopped while waiting
   * for space. If the snapshot was saved by then, the next startup completes it.
   */
  async install(reset: Reset): Promise<void> {
    const { log, view, pendingEntries, snapshots, space } = this.#parts;
    const { index } = reset.start;
    assert(!this.#isResetting, "A snapshot is already being installed");
    assert(
      index > pendingEntries.applied.index,
      `The snapshot at ${index} is not ahead of the applied state`,
    );
    const decoded = this.#parts.decoder.get(reset.state);
    const state: AppliedState = {
      reason: "reset",
      lastIncluded: reset.start,
      configurations: [{ index, configuration: reset.configuration }],
      sections: decoded.bytes,
    };
    this.#isResetting = true;
    await space.retryWhileFull(() => snapshots.reset(state, space));
    await space.retryWhileFull(() =>
      this.#parts.manifests.promoteStaged(index)
    );
    await space.retryWhileFull(() =>
      space.writeMetadata(SEGMENT_HEADER_BYTES, () => log.resetTo(reset.start))
    );
    view.setBase(state);
    view.clearCache();
    pendingEntries.reset(state, decoded.sections);
    assert(log.lastIndex === index, "The log does not end at the snapshot");
    this.#isResetting = false;
  }
}
