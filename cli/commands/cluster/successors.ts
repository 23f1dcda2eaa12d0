/** Finds the nodes that cannot take over from a drained node, or would harm clients or backups. */
import type { ClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { hasFullDisk, isDrained } from "../../shared/node_problems.ts";
import { findWrongClocks } from "../../shared/wrong_clocks.ts";

/** Returns a warning for each problem that a node other than `drained` would have as the leader. */
export function describeUnfitSuccessors(
  { nodes }: ClusterSnapshot,
  drained: string,
  nowMs: number,
): string[] {
  const wrongClocks = findWrongClocks(nodes, nowMs);
  return nodes.filter(({ name }) => name !== drained).flatMap((node) => {
    const problems = [
      node.status?.storage?.accessError &&
      "it cannot use the archive, so the backup would stop",
      node.status && hasFullDisk(node.status) &&
      "its disk is full, so writes would fail",
      wrongClocks.get(node),
    ];
    return problems.filter(Boolean).map((problem) =>
      `${node.name} may become the leader, but ${problem}`
    );
  });
}

/**
 * Returns a warning for each voter other than `drained` that is drained or does not respond.
 * The plan of a drain counts such a voter until the cluster has detected its failure.
 */
export function describeAbsentVoters(
  { nodes }: ClusterSnapshot,
  drained: string,
): string[] {
  return nodes.flatMap(({ name, role, status }) => {
    if (name === drained || (role !== "voter" && role !== "leader")) return [];
    if (status === undefined) {
      return `${name} does not respond, so it may be down too`;
    }
    return isDrained(status)
      ? `${name} is drained too, so stop only one node at a time`
      : [];
  });
}
