/** Finds the risks of a drain or a transfer: the node may not return, or an unfit one may lead. */
import type { Plan } from "../../../net/client/mod.ts";
import type {
  ClusterSnapshot,
  NodeSnapshot,
} from "../../shared/cluster_snapshot.ts";
import {
  findStopReason,
  hasFullDisk,
  isDrained,
} from "../../shared/node_problems.ts";
import { findRollingUpgrade } from "../../shared/rolling_upgrade.ts";
import { findWrongClocks } from "../../shared/wrong_clocks.ts";
import { findLowerLimits } from "../monitor/retention_notices.ts";

/** The flaw that each failed readiness check of certificates shows. */
const CERTIFICATE_FLAWS: ReadonlyMap<string, string> = new Map([
  ["certificate_usable", "an unusable certificate file"],
  ["certificate_valid", "an expired certificate"],
]);

/**
 * Returns a warning if the certificates of `drained` would fail after a restart. A running
 * agent keeps the last usable ones, but a new process has only the files.
 */
export function describeRestartRisks(
  { nodes }: ClusterSnapshot,
  drained: string,
): string[] {
  const checks = nodes.flatMap(({ name, status }) =>
    name === drained ? status?.failedChecks ?? [] : []
  );
  return checks.flatMap(({ name, problem }) => {
    const flaw = CERTIFICATE_FLAWS.get(name);
    return flaw === undefined
      ? []
      : `${drained} has ${flaw}, so it may not rejoin after a restart (${problem})`;
  });
}

/** Returns a warning for each problem that a node other than `drained` would have as the leader. */
export function describeUnfitSuccessors(
  { nodes }: ClusterSnapshot,
  drained: string,
  nowMs: number,
): string[] {
  return nodes.filter(({ name }) => name !== drained).flatMap((node) => {
    const problems = listLeaderProblems(node, nodes, nowMs);
    if (node.status && hasFullDisk(node.status)) {
      problems.push("its disk is full, so writes would fail");
    }
    return problems.map((problem) =>
      `${node.name} may become the leader, but ${problem}`
    );
  });
}

/** Returns a warning for each problem of the node that has taken over since a snapshot. */
export function describeUnfitLeader(
  { nodes }: ClusterSnapshot,
  leader: string,
  nowMs: number,
): string[] {
  return nodes.filter(({ name }) => name === leader)
    .flatMap((node) => listLeaderProblems(node, nodes, nowMs))
    .map((problem) => `${leader} now leads, but ${problem}`);
}

/** Returns the problems that do harm while a node leads, other than a full disk. */
function listLeaderProblems(
  node: NodeSnapshot,
  nodes: readonly NodeSnapshot[],
  nowMs: number,
): string[] {
  return [
    node.status?.storage?.accessError
      ? "it cannot use the archive, which stops the backup"
      : [],
    findWrongClocks(nodes, nowMs).get(node) ?? [],
    findLowerLimits(node, nodes).map(({ problem }) =>
      `${problem}, so it may delete records`
    ),
  ].flat();
}

/**
 * Returns a warning for each voter other than `drained` that is drained or cannot vote.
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
    if (findStopReason(status)) return `${name} has stopped serving`;
    return isDrained(status)
      ? `${name} is drained too, so stop only one node at a time`
      : [];
  });
}

/**
 * Returns a warning if the plan of a stop or a removal counts more voters as reachable than have responded.
 * They may have just failed, or only this machine may be unable to reach them.
 */
export function describeOvercount(
  snapshot: ClusterSnapshot,
  { voters }: Pick<Plan, "voters">,
  gone: string,
): string | undefined {
  if (voters === undefined) return undefined;
  const { before: { voters: names, reachable }, after } = voters;
  const silent = listSilent(snapshot, names);
  const respondingCount = names.length - silent.length;
  if (respondingCount >= reachable) return undefined;
  const remaining = after.voters
    .filter((name) => name !== gone && !silent.includes(name));
  const action = after.voters.length < names.length ? "removing" : "stopping";
  const risk = remaining.length < after.quorum
    ? `, and ${action} ${gone} may end the majority`
    : "";
  return `${
    silent.join(" and ")
  } did not respond, but the cluster has not reported that yet. The count of reachable voters may be too high${risk}`;
}

/**
 * Returns the reason not to stop a voter if too few of the others have responded. The
 * agents need some seconds to detect a failure, so their plan may still allow the stop.
 */
export function describeSilentMajority(
  snapshot: ClusterSnapshot,
  { voters }: Pick<Plan, "voters">,
  stopped: string,
): string | undefined {
  if (!voters?.after.voters.includes(stopped)) return undefined;
  const others = voters.after.voters.filter((name) => name !== stopped);
  const silent = listSilent(snapshot, others);
  const hasMajority = others.length - silent.length >= voters.after.quorum;
  if (silent.length === 0 || hasMajority) return undefined;
  return `${
    silent.join(" and ")
  } did not respond, so the other voters may have no majority`;
}

/**
 * Adds to the plan of a stop what it means for a rolling upgrade: the last older node
 * takes the rollback with it, and under a pin also the only possible leader.
 */
export function addUpgradeEffect(
  snapshot: ClusterSnapshot,
  plan: Plan,
  stopped: string,
): Plan {
  const upgrade = findRollingUpgrade(snapshot);
  if (upgrade?.lastOlder !== stopped) return plan;
  const { blockingPin, targetLevel } = upgrade;
  if (blockingPin === undefined) {
    const remark =
      `${stopped} is the last node of the older release: when it stops or is drained, the feature level rises to ${targetLevel}, which ends the rollback`;
    return { ...plan, remarks: [...plan.remarks, remark] };
  }
  const refusal = plan.refusal ?? {
    why: `no other node can lead at the pinned feature level ${blockingPin}`,
    wayOut: "run `proglog cluster feature-level unpin` first",
    canBeForced: false,
  };
  return { ...plan, refusal };
}

/** Returns the nodes that do not respond to their peers, as far as a snapshot shows. */
function listSilent(
  { nodes }: ClusterSnapshot,
  names: readonly string[],
): string[] {
  return nodes
    .filter(({ status }) => status === undefined || findStopReason(status))
    .filter(({ name }) => names.includes(name))
    .map(({ name }) => name);
}
