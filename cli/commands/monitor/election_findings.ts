/** Derives the findings about a blocked election and about a possible loss. */
import { ACCESS_TABLE } from "../../../core/cluster/tables.ts";
import {
  describeBlockedElection,
  describePossibleLoss,
  getBlockedElectionRemedy,
} from "../../../core/text/elections.ts";
import type { PossibleLoss } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import type { ClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import type { Explanation } from "./explanations.ts";
import type { Finding } from "./finding.ts";

/** Explains why a majority of the voters may not suffice to elect a leader. */
export function checkElection({ nodes }: ClusterSnapshot): Finding[] {
  for (const { status } of nodes) {
    const blocked = status?.logs[0]?.raft?.blockedElection;
    if (blocked === undefined) continue;
    return [{
      severity: "down",
      node: "",
      problem: describeBlockedElection(blocked),
      remedy: getBlockedElectionRemedy(blocked),
    }];
  }
  return nodes.filter(({ role, status }) =>
    role !== "learner" && status?.logs.some(({ raft }) => raft?.isDoubtful)
  ).map(({ name }) => ({
    severity: "care",
    node: name,
    problem:
      "may have lost acknowledged records, so its vote counts only if all voters take part in the election",
    remedy: "Start the unreachable nodes now: they may have the only copy",
  }));
}

/**
 * Returns the possible loss that has not been dismissed, if any. A node that lags
 * may not know of a dismissal, so the report comes from the node that has applied the
 * most entries since the last forced election.
 */
export function findPossibleLoss(
  { nodes }: ClusterSnapshot,
): PossibleLoss | undefined {
  return nodes.flatMap(({ status }) => status?.logs[0]?.raft ?? [])
    .filter(({ forcedTerm }) => forcedTerm > 0)
    .toSorted((a, b) =>
      Number(b.forcedTerm - a.forcedTerm || b.appliedIndex - a.appliedIndex)
    )[0]?.possibleLoss;
}

/** Reports a possible loss until it is dismissed. */
export function checkPossibleLoss(snapshot: ClusterSnapshot): Finding[] {
  const loss = findPossibleLoss(snapshot);
  if (loss === undefined) return [];
  const usesAccess = snapshot.nodes.some(({ status }) =>
    status?.tables.some(({ name }) => name === ACCESS_TABLE.name)
  );
  const accessNote = usesAccess
    ? "Repeat recent revocations of access, which may be lost with the records. "
    : "";
  return [{
    severity: "care",
    node: "",
    problem: describePossibleLoss(loss),
    remedy: accessNote +
      "A node that returns with them saves them. When you have recovered them or given them up, run `proglog repair dismiss-loss`",
    loss: true,
  }];
}

/** Returns the incident of a possible loss, which outlives the nodes' events. */
export function explainPossibleLoss(
  snapshot: ClusterSnapshot,
  nowMs: number,
): Explanation[] {
  const loss = findPossibleLoss(snapshot);
  if (loss === undefined) return [];
  return [{
    timeMs: Number(loss.timeMs) || nowMs,
    incident: describePossibleLoss(loss),
    cause:
      `the leader of term ${loss.term} needed the vote of a node that may have lost entries, and not every node took part`,
    evidence: [],
  }];
}
