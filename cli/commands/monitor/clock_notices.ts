/** Describes the pending clock jumps of a cluster's nodes. */
import { formatDuration } from "../../../core/text/units.ts";
import type { ClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { findWrongClocks } from "../../shared/wrong_clocks.ts";

/**
 * Returns a line if the leader's clock is ahead of the trusted time, which delays retention.
 * It is not a finding, because a long outage of the cluster has the same effect. It
 * omits a clock that is known to be wrong, which is a finding.
 */
export function listClockNotices({ nodes }: ClusterSnapshot): string[] {
  const leader = nodes.find(({ role }) => role === "leader");
  const storage = leader?.status?.storage;
  if (leader === undefined || !storage?.clockJumpMs) return [];
  if (findWrongClocks(nodes, Date.now()).has(leader)) return [];
  const jump = formatDuration(Number(storage.clockJumpMs));
  const remaining = formatDuration(Number(storage.clockJumpRemainingMs));
  return [
    `${leader.name}: its clock is ${jump} ahead of the trusted time, after an outage, an idle period, or a wrong clock on this or an earlier leader. Retention accepts that time in ${remaining}, so correct the clock if it is wrong`,
  ];
}
