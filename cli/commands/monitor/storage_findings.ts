/** Derives the problems of a cluster's packs and archive from a snapshot. */
import type { StorageStatus } from "../../../net/rpc/gen/proglog/v1/storage_pb.ts";
import { checkNodeStorage } from "../../shared/node_problems.ts";
import type { ClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { getClusterTimeMs } from "../../shared/wrong_clocks.ts";
import type { Finding } from "./finding.ts";
import { toFindings } from "./node_findings.ts";

/**
 * Returns the storage status of the leader or, without one, of any node. It is
 * undefined if no node has reported one.
 */
export function findClusterStorage(
  { nodes }: ClusterSnapshot,
): StorageStatus | undefined {
  return nodes.find(({ role }) => role === "leader")?.status?.storage ??
    nodes.find(({ status }) => status?.storage)?.status?.storage;
}

/** Returns the storage problems of all nodes. None of them stops writes. */
export function checkStorage(
  { nodes }: ClusterSnapshot,
  nowMs: number,
): Finding[] {
  const timeMs = getClusterTimeMs(nodes, nowMs);
  return nodes.flatMap(({ name, status }) => {
    if (status === undefined) return [];
    return toFindings(name, status, checkNodeStorage(status, nodes, timeMs));
  });
}
