/** The worst moment for a node to lose its last entries. */
import { voterIds } from "../../../core/raft/configuration.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";

/** How long followers lag at most before the failure; shorter than an election. */
const LAG_MAX_MS = 180;
const POLL_MS = 2;
/** How long the other holders are isolated afterwards; longer than an election. */
const ISOLATION_MS = 700;
/** The maximum duration of the partitions of `failInMinimalMajority`. */
export const MINIMAL_MAJORITY_MS = LAG_MAX_MS + ISOLATION_MS;

/**
 * Calls `failNode` when the latest records are on a minimal majority that
 * includes node `id`. The rest of that majority is isolated at the same moment,
 * which leaves the node with a majority that lacks the records. If there is no
 * leader, it calls `failNode` at once.
 */
export function failInMinimalMajority(
  cluster: ReplicaCluster,
  id: string,
  failNode: () => void,
): void {
  const { events, network, nodes } = cluster;
  const leader = nodes.values().find(({ replica }) => replica?.isLeader);
  if (leader?.replica === undefined) return failNode();
  const voters = voterIds(leader.replica.status().configuration);
  const lagging = voters.filter((other) => other !== id && other !== leader.id)
    .slice(0, Math.floor((voters.length - 1) / 2));
  const rest = [id, ...lagging];
  const holders = voters.filter((other) => !rest.includes(other));
  network.split({ from: [leader.id], to: lagging, ways: "both" });
  const getStatus = (of: string) => nodes.get(of)?.replica?.status();
  const isLastEntryAtRisk = (): boolean => {
    const { lastIndex = 0 } = getStatus(id) ?? {};
    return lastIndex <= (getStatus(leader.id)?.commitIndex ?? 0) &&
      lagging.every((other) => (getStatus(other)?.lastIndex ?? 0) < lastIndex);
  };
  const poll = (waitedMs: number): void => {
    if (waitedMs < LAG_MAX_MS && !isLastEntryAtRisk()) {
      return void events.after(POLL_MS, () => poll(waitedMs + POLL_MS));
    }
    failNode();
    network.heal();
    network.split({ from: holders, to: rest, ways: "both" });
    events.after(ISOLATION_MS, () => network.heal());
  };
  poll(0);
}
