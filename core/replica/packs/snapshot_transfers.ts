/**
 * Decides whether a leader's jobs wait for the transfer of a snapshot. A job leads
 * to a new base snapshot, which restarts the transfer. A follower may also respond
 * and never receive its snapshot, so the wait lasts only while the transfer advances.
 */
import type { NodeId } from "../../raft/configuration.ts";
import type { SnapshotResponse } from "../../raft/messages.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { ReplicaOptions } from "../types.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";

/** The time without contact after which a follower no longer delays jobs. */
const CONTACT_TIMEOUT_MS = 2_000;
/** The time without progress after which a transfer no longer delays jobs. */
const PROGRESS_TIMEOUT_MS = 30_000;

/** The dependencies of `SnapshotTransfers`. */
export interface SnapshotTransfersParts {
  readonly options: Pick<ReplicaOptions, "clock" | "watcher">;
  readonly loop: Pick<ReplicaLoop, "raft">;
  readonly reports: Pick<StorageReports, "hasPacksUpTo">;
  readonly manifests: Pick<ManifestStore, "current">;
}

/** The last progress of a transfer that has delayed a job. */
interface Transfer {
  /** The number of bytes that the follower has received. */
  readonly position: number;
  /** The monotonic time at which that number changed, or the wait began. */
  readonly atMs: number;
  isReported?: boolean;
}

/** The snapshots that a leader is sending. */
export class SnapshotTransfers {
  readonly #parts: SnapshotTransfersParts;
  readonly #transfers = new Map<NodeId, Transfer>();

  constructor(parts: SnapshotTransfersParts) {
    this.#parts = parts;
  }

  /** Records the progress that a follower reports. */
  receive({ from, position }: SnapshotResponse): void {
    const transfer = this.#transfers.get(from);
    if (transfer === undefined || position === 0) return;
    if (position === transfer.position) return;
    const atMs = this.#parts.options.clock.monotonicMs();
    this.#transfers.set(from, { position, atMs });
  }

  /** Reports whether a job must wait for a transfer. */
  shouldWait(): boolean {
    const { loop, reports, manifests } = this.#parts;
    const receivers = loop.raft.status.peers.filter(({ state, silentMs }) =>
      state === "snapshot" && silentMs < CONTACT_TIMEOUT_MS
    );
    for (const id of this.#transfers.keys()) {
      if (!receivers.some((peer) => peer.id === id)) this.#transfers.delete(id);
    }
    return receivers.filter(({ id }) =>
      reports.hasPacksUpTo(id, manifests.current.index) && this.#isAdvancing(id)
    ).length > 0;
  }

  #isAdvancing(id: NodeId): boolean {
    const { clock, watcher } = this.#parts.options;
    const nowMs = clock.monotonicMs();
    const transfer = this.#transfers.get(id) ?? { position: 0, atMs: nowMs };
    this.#transfers.set(id, transfer);
    if (nowMs - transfer.atMs < PROGRESS_TIMEOUT_MS) return true;
    if (!transfer.isReported) {
      watcher.warn?.(
        "packing no longer waits for a follower whose snapshot makes no progress",
        undefined,
        { peer: id },
      );
    }
    transfer.isReported = true;
    return false;
  }
}
