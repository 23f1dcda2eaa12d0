/** Simulates an operator who replaces a node that lost its disk. */
import { isReplaced, type Replacement } from "../world/wipes.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import { toMember } from "./replica_cluster.ts";

const RETRY_MS = 100;

/**
 * Adds the node's new ID and removes the old one, retrying until both changes
 * are committed.
 */
export function replace(
  cluster: ReplicaCluster,
  ids: Replacement,
): void {
  const leaders = [...cluster.nodes.values()].filter((node) =>
    cluster.isReachable(node) && node.replica?.isLeader
  );
  const statuses = leaders.flatMap(({ replica }) => replica?.status() ?? []);
  if (statuses.some((status) => isReplaced(status, ids))) {
    return cluster.countEvent("replacement");
  }
  for (const { replica } of leaders) {
    const members = replica?.status().configuration.members ?? [];
    const isAdded = members.some(({ id }) => id === ids.newId);
    const changing = isAdded
      ? replica?.changeMembership({ kind: "remove", id: ids.id })
      : replica?.changeMembership({
        kind: "add_learner",
        member: toMember(ids.newId),
      });
    changing?.catch(() => cluster.countEvent("change_ended"));
  }
  cluster.events.after(RETRY_MS, () => replace(cluster, ids));
}
