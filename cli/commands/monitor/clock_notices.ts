/** Describes the pending clock jumps of a cluster's nodes. */
import {
  formatDuration,
  formatRoundedDuration,
} from "../../../core/text/units.ts";
import type { ClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { findWrongClocks } from "../../shared/wrong_clocks.ts";

/**
 * Returns one line for each node whose clock is ahead of the trusted time. It is
 * not a finding, because a long outage of the cluster has the same effect. It
 * omits the clocks that are known to be wrong, which are findings.
 */
export function listClockNotices({ nodes }: ClusterSnapshot): string[] {
  const wrongClocks = findWrongClocks(nodes, Date.now());
  return nodes.filter((node) => !wrongClocks.has(node)).flatMap(
    ({ name, role, status }) => {
      const { clockJumpMs, clockJumpRemainingMs } = status?.storage ?? {};
      if (!clockJumpMs) return [];
      const jump = formatRoundedDuration(Number(clockJumpMs));
      const advice = role === "leader"
        ? `Retention accepts that time in ${
          formatDuration(Number(clockJumpRemainingMs))
        }, so correct the clock if it is wrong`
        : "Correct the clock if it is wrong";
      return `${name}: its clock is ${jump} ahead of the trusted time, after a jump, an outage or an idle period. ${advice}`;
    },
  );
}
