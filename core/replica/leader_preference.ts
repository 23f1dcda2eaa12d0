/**
 * Keeps leadership on the node with the healthiest storage. A node that lacks
 * live records or has a full disk campaigns only as a last resort, and
 * transfers leadership as soon as a healthier voter can take it. If all nodes
 * have the same problem, one of them still leads, so that a trim can be
 * committed.
 */
import { type NodeId, voterIds } from "../raft/configuration.ts";
import type { StorageReport } from "../raft/messages.ts";
import { getElectionTimeoutMs } from "./election_timeout.ts";
import type { ReplicaRaft } from "./loop/ready_worker.ts";
import type { StorageReports } from "./storage_reports.ts";
import type { ReplicaOptions } from "./types.ts";

/**
 * Minimum number of election timeouts between transfers, each of which blocks
 * proposals.
 */
const TRANSFER_PAUSE_TIMEOUTS = 10;

/** Steers leadership away from nodes with storage problems. */
export class LeaderPreference {
  readonly #reports: StorageReports;
  readonly #pauseMs: number;
  #nextTransferMs = -Infinity;

  constructor(parts: {
    readonly options: ReplicaOptions;
    readonly reports: StorageReports;
  }) {
    this.#reports = parts.reports;
    this.#pauseMs = TRANSFER_PAUSE_TIMEOUTS *
      getElectionTimeoutMs(parts.options);
  }

  /**
   * Returns the followers whose storage is in a worse state than this node's.
   */
  worseFollowers(): Map<NodeId, StorageReport> {
    const { own } = this.#reports;
    return new Map(
      this.#reports.followers().filter(([, report]) => isBetter(own, report)),
    );
  }

  /** Applies the current reports to Raft. Must be called in a turn of the loop. */
  apply(raft: ReplicaRaft, nowMs: number): void {
    const { own, leader } = this.#reports;
    const isImpaired = own.hasMissingRecords || own.space === "full";
    const isOutranked = leader === undefined || isBetter(leader, own);
    raft.setLastResort(isImpaired && isOutranked);
    if (!isImpaired || nowMs < this.#nextTransferMs) return;
    const successor = this.#successor(raft, own);
    if (successor === undefined) return;
    if (raft.transferLeadership(successor, nowMs).ok) {
      this.#nextTransferMs = nowMs + this.#pauseMs;
    }
  }

  /**
   * Returns a voter with healthier storage that has all committed entries, if
   * there is one.
   */
  #successor(raft: ReplicaRaft, own: StorageReport): NodeId | undefined {
    const better = new Set(
      this.#reports.followers()
        .filter(([, report]) => isBetter(report, own))
        .map(([id]) => id),
    );
    if (better.size === 0) return undefined;
    const { configuration, peers, commitIndex } = raft.status;
    const voters = voterIds(configuration);
    return peers.find(({ id, matchIndex }) =>
      better.has(id) && voters.includes(id) && matchIndex >= commitIndex
    )?.id;
  }
}

/**
 * Reports whether `report` describes healthier storage than `other`. Fewer
 * missing records rank first, then a disk that is not full.
 */
function isBetter(report: StorageReport, other: StorageReport): boolean {
  const missingTo = ({ hasMissingRecords, baseIndex }: StorageReport) =>
    hasMissingRecords ? baseIndex : 0;
  if (missingTo(report) !== missingTo(other)) {
    return missingTo(report) < missingTo(other);
  }
  return report.space !== "full" && other.space === "full";
}
