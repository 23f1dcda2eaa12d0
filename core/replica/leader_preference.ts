/**
 * Keeps leadership on the node with the healthiest storage. A node is impaired
 * if its disk is full or it lacks records that the group still retains. An
 * impaired node campaigns only as a last resort, and transfers leadership as
 * soon as a healthier voter can take it. If all nodes have the same problem,
 * one of them remains the leader, so that a trim can be committed.
 */
import { type NodeId, voterIds } from "../raft/configuration.ts";
import type { StorageReport } from "../raft/messages.ts";
import { getElectionTimeoutMs } from "./election_timeout.ts";
import type { ReplicaRaft } from "./loop/ready_worker.ts";
import type { StorageReports } from "./storage_reports.ts";
import type { ReplicaOptions } from "./types.ts";

/**
 * Minimum number of election timeouts between leadership transfers. Each
 * transfer blocks proposals while it runs.
 */
const TRANSFER_COOLDOWN_TIMEOUTS = 10;

/** Steers leadership away from nodes with storage problems. */
export class LeaderPreference {
  readonly #reports: StorageReports;
  readonly #cooldownMs: number;
  /** The earliest monotonic time of the next transfer. */
  #nextTransferAtMs = -Infinity;

  constructor(parts: {
    readonly options: ReplicaOptions;
    readonly reports: StorageReports;
  }) {
    this.#reports = parts.reports;
    this.#cooldownMs = TRANSFER_COOLDOWN_TIMEOUTS *
      getElectionTimeoutMs(parts.options);
  }

  /**
   * Returns the followers whose storage is in a worse state than this node's.
   */
  getLessHealthyFollowers(): Map<NodeId, StorageReport> {
    const { local } = this.#reports;
    return new Map(
      this.#reports.followers().filter(([, report]) =>
        isHealthier(local, report)
      ),
    );
  }

  /**
   * Lowers this node's election priority and transfers leadership if the
   * current storage reports call for it. Must be called from the replica's
   * event loop.
   */
  apply(raft: ReplicaRaft, nowMs: number): void {
    const { local, leader } = this.#reports;
    const isImpaired = local.hasMissingRecords || local.space === "full";
    const isOutranked = leader === undefined || isHealthier(leader, local);
    raft.setLastResort(isImpaired && isOutranked);
    if (!isImpaired || nowMs < this.#nextTransferAtMs) return;
    const successor = this.#findSuccessor(raft, local);
    if (successor === undefined) return;
    if (raft.transferLeadership(successor, nowMs).ok) {
      this.#nextTransferAtMs = nowMs + this.#cooldownMs;
    }
  }

  /**
   * Returns a voter with healthier storage that has all committed entries, if
   * there is one.
   */
  #findSuccessor(raft: ReplicaRaft, local: StorageReport): NodeId | undefined {
    const healthierIds = new Set(
      this.#reports.followers()
        .filter(([, report]) => isHealthier(report, local))
        .map(([id]) => id),
    );
    if (healthierIds.size === 0) return undefined;
    const { configuration, peers, commitIndex } = raft.status;
    const voters = voterIds(configuration);
    return peers.find(({ id, matchIndex }) =>
      healthierIds.has(id) && voters.includes(id) && matchIndex >= commitIndex
    )?.id;
  }
}

/**
 * Reports whether `report` describes healthier storage than `other`. Fewer
 * missing records rank first, then a disk that is not full.
 */
function isHealthier(report: StorageReport, other: StorageReport): boolean {
  const lastMissingIndex = ({ hasMissingRecords, baseIndex }: StorageReport) =>
    hasMissingRecords ? baseIndex : 0;
  if (lastMissingIndex(report) !== lastMissingIndex(other)) {
    return lastMissingIndex(report) < lastMissingIndex(other);
  }
  return report.space !== "full" && other.space === "full";
}
