/**
 * Keeps leadership on the node with the healthiest storage. A node is impaired
 * if its disk is full or it lacks records that the group still retains. An
 * impaired node campaigns only as a last resort, and transfers leadership as
 * soon as a healthier voter can take it. If all nodes have the same problem,
 * one of them remains the leader, so that a trim can be committed.
 *
 * A leader that can neither install nor replace the published manifest cannot
 * pack, and transfers leadership to the voter with the latest manifest. Each such
 * transfer leads to a later manifest, so they cannot form a cycle.
 */
import { type NodeId, voterIds } from "../../raft/configuration.ts";
import type { StorageReport } from "../../raft/messages.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import type { ReplicaRaft } from "./ready_worker.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { ReplicaOptions } from "../types.ts";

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
    if (!isImpaired) return;
    const healthier = this.#reports.followers()
      .filter(([, report]) => isHealthier(report, local));
    this.#transfer(raft, Array.from(healthier, ([id]) => id), nowMs);
  }

  /**
   * Transfers leadership to the voter with the latest manifest, among those that
   * have a later one than this node and are no less healthy. Must be called from
   * the replica's event loop.
   */
  transferToLatestManifest(raft: ReplicaRaft, nowMs: number): void {
    const { local, outgoing } = this.#reports;
    const getName = ({ packs }: StorageReport): string =>
      packs?.manifestName ?? "";
    const candidates = [...this.#reports.followers()]
      .filter(([, report]) =>
        getName(report) > getName(outgoing) && !isHealthier(local, report)
      )
      .sort(([, a], [, b]) => getName(b).localeCompare(getName(a)));
    this.#transfer(raft, candidates.map(([id]) => id), nowMs);
  }

  /** Transfers leadership to the first candidate that is a voter with all committed entries. */
  #transfer(
    raft: ReplicaRaft,
    candidates: readonly NodeId[],
    nowMs: number,
  ): void {
    if (candidates.length === 0 || nowMs < this.#nextTransferAtMs) return;
    const { configuration, peers, commitIndex } = raft.status;
    const voters = voterIds(configuration);
    const successor = candidates.find((id) =>
      voters.includes(id) &&
      peers.some((peer) => peer.id === id && peer.matchIndex >= commitIndex)
    );
    if (successor === undefined) return;
    if (raft.transferLeadership(successor, nowMs).ok) {
      this.#nextTransferAtMs = nowMs + this.#cooldownMs;
    }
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
