/**
 * Begins a log anew with the leader's snapshot: that is saved first, which
 * decides it, then the log is reset. A crash between the two is finished at the
 * next start (recover.ts). Waits for room on a full disk; nothing else can go on.
 */
import { concatBytes } from "../../bytes.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Scheduler } from "../../env.ts";
import { isProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import { SEGMENT_HEADER_BYTES } from "../../log/segment_header.ts";
import type { Reset } from "../../raft/ready.ts";
import type { OpenEntries } from "../stored/open_entries.ts";
import type { SnapshotStore } from "../stored/snapshot_store.ts";
import type { DiskSpace } from "../disk_space.ts";
import { stopping } from "../errors.ts";
import type { ReplicaLogView } from "../stored/log_view.ts";

const RETRY_MS = 1_000;

export interface SnapshotInstallerParts {
  readonly log: Log;
  readonly view: ReplicaLogView;
  readonly openEntries: OpenEntries;
  readonly snapshots: SnapshotStore;
  readonly scheduler: Scheduler;
  readonly space: DiskSpace;
}

export class SnapshotInstaller {
  readonly #parts: SnapshotInstallerParts;
  /** While a reset is under way, the log must not be read. */
  isResetting = false;
  #isStopped = false;
  #endPause: (() => void) | undefined;

  constructor(parts: SnapshotInstallerParts) {
    this.#parts = parts;
  }

  /** Waits for room no more; a reset that was decided is finished on opening. */
  stop(): void {
    this.#isStopped = true;
    this.#endPause?.();
  }

  async install(reset: Reset): Promise<void> {
    const { log, view, openEntries, snapshots, space } = this.#parts;
    const { index } = reset.start;
    const state: AppliedState = {
      reason: "reset",
      at: reset.start,
      configurations: [{ index, configuration: reset.configuration }],
      sections: concatBytes(reset.state),
    };
    this.isResetting = true;
    await this.#whenThereIsRoom(() => snapshots.reset(state, space));
    await this.#whenThereIsRoom(() =>
      space.writeMetadata(SEGMENT_HEADER_BYTES, () => log.resetTo(reset.start))
    );
    view.startWith(state);
    view.forgetReads();
    openEntries.reset(state);
    this.isResetting = false;
  }

  async #whenThereIsRoom(run: () => Promise<void>): Promise<void> {
    while (true) {
      try {
        return await run();
      } catch (error) {
        if (!isProglogError(error, "disk_full")) throw error;
      }
      if (!this.#isStopped) await this.#pause();
      if (this.#isStopped) throw stopping();
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#parts.scheduler.after(RETRY_MS, resolve);
      this.#endPause = () => {
        cancel();
        resolve();
      };
    });
  }
}
