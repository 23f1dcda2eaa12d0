/**
 * Decides whether a leader's jobs wait for followers to install earlier manifests.
 * A follower that skips manifests needs space for all their packs at once. One
 * whose disk stays full never installs a manifest, so it delays only one job until
 * it advances.
 */
import type { NodeId } from "../../raft/configuration.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { ReplicaOptions } from "../types.ts";

/** Maximum wait of one job, and of all jobs for a follower that does not advance. */
const WAIT_MAX_MS = 30_000;

/** The dependencies of `LaggingFollowers`. */
export interface LaggingFollowersParts {
  readonly options: Pick<ReplicaOptions, "clock">;
  readonly loop: Pick<ReplicaLoop, "raft">;
  readonly reports: Pick<StorageReports, "followers">;
}

/** A manifest that a job has replaced. */
export interface ReplacedManifest {
  readonly name: string;
  /** The monotonic time of the replacement. */
  readonly replacedAtMs: number;
}

/** The manifest that a follower had when it delayed a job, and when it first did. */
interface Lag {
  readonly manifestName: string;
  readonly sinceMs: number;
}

/** The followers that are more than one manifest behind the leader. */
export class LaggingFollowers {
  readonly #parts: LaggingFollowersParts;
  readonly #lags = new Map<NodeId, Lag>();

  constructor(parts: LaggingFollowersParts) {
    this.#parts = parts;
  }

  /** Reports whether a job must wait for a follower that lacks `previous`. */
  shouldWait(previous: ReplacedManifest): boolean {
    const { loop, reports, options: { clock } } = this.#parts;
    const nowMs = clock.monotonicMs();
    if (nowMs - previous.replacedAtMs >= WAIT_MAX_MS) return false;
    const { peers } = loop.raft.status;
    for (const id of this.#lags.keys()) {
      if (!peers.some((peer) => peer.id === id)) this.#lags.delete(id);
    }
    const followers = new Map(reports.followers());
    return peers.filter(({ id, state }) => {
      const packs = followers.get(id)?.packs;
      return state !== "snapshot" && packs?.isAdopting === true &&
        packs.manifestName < previous.name &&
        nowMs - this.#recordLag(id, packs.manifestName, nowMs) < WAIT_MAX_MS;
    }).length > 0;
  }

  /** Returns the time at which a follower with this manifest first delayed a job. */
  #recordLag(id: NodeId, manifestName: string, nowMs: number): number {
    const known = this.#lags.get(id);
    if (known?.manifestName === manifestName) return known.sinceMs;
    this.#lags.set(id, { manifestName, sinceMs: nowMs });
    return nowMs;
  }
}
