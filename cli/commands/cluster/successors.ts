/** Finds the nodes that would harm clients or backups if they took over from a drained node. */
import type { ClusterSnapshot } from "../../shared/cluster_snapshot.ts";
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
      wrongClocks.get(node),
    ];
    return problems.filter(Boolean).map((problem) =>
      `${node.name} may become the leader, but ${problem}`
    );
  });
}
