/**
 * Compares the default retention of the followers with the leader's. Only the leader's
 * limits apply, so an election can delete records without a request.
 */
import { formatSize } from "../../../core/text/units.ts";
import type {
  ClusterSnapshot,
  NodeSnapshot,
} from "../../shared/cluster_snapshot.ts";
import { formatInterval } from "../../text/units.ts";
import type { Diagnosis } from "./diagnoses.ts";

const LIMITS = [
  { option: "--retention-age", field: "retentionMs", format: formatInterval },
  { option: "--retention-bytes", field: "retentionBytes", format: formatSize },
] as const;

/** Returns a notice for each limit of a follower that is lower than the leader's. */
export function listRetentionNotices({ nodes }: ClusterSnapshot): Diagnosis[] {
  return nodes.flatMap((node) =>
    findLowerLimits(node, nodes).map(({ option, problem }) => ({
      observation:
        `${node.name}: ${problem}. Once it leads, it deletes the records beyond its limit from each topic that has no limit of its own`,
      remedy: `Give all nodes the same ${option}`,
      isNotice: true,
    }))
  );
}

/** Describes each limit that would fall if `node` became the leader of `nodes`. */
export function findLowerLimits(
  node: NodeSnapshot,
  nodes: readonly NodeSnapshot[],
): { readonly option: string; readonly problem: string }[] {
  const leader = nodes.find(({ role }) => role === "leader");
  if (leader === undefined) return [];
  return LIMITS.flatMap(({ option, field, format }) => {
    const [own, current] = [node.status?.[field], leader.status?.[field]];
    // A limit of 0 means none, and an undefined one is unknown.
    if (!own || current === undefined) return [];
    if (current !== 0n && current <= own) return [];
    const ownText = format(Number(own));
    const currentText = current === 0n ? "no limit" : format(Number(current));
    return {
      option,
      problem:
        `its ${option} is ${ownText}, while the leader ${leader.name} has ${currentText}`,
    };
  });
}
