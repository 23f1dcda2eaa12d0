/**
 * Derives the problems of a cluster from a snapshot, each with a suggested
 * remedy.
 */
import { listCredentialExpiries } from "../../shared/credential_expiry.ts";
import { findRollingUpgrade } from "../../shared/rolling_upgrade.ts";
import { findSettingDifferences } from "../../shared/setting_differences.ts";
import { describeUnsupportedLevel } from "../../../core/cluster/features/feature_levels.ts";
import {
  describeMissingVoters,
  mayHaveOnlyCopy,
  type MissingVoters,
} from "../../../core/text/elections.ts";
import { majority } from "../../../core/raft/quorum.ts";
import type { StopReason } from "../../../core/text/stopped_replicas.ts";
import { formatDuration } from "../../../core/text/units.ts";
import { SECOND_MS } from "../../../core/timing/time.ts";
import {
  checkNodeStatus,
  findFullFollowers,
  findStopReason,
  hasFullDisk,
} from "../../shared/node_problems.ts";
import {
  findWrongClocks,
  getClusterTimeMs,
} from "../../shared/wrong_clocks.ts";
import {
  type ClusterSnapshot,
  isVoter,
  type NodeSnapshot,
} from "../../shared/cluster_snapshot.ts";
import {
  checkElection,
  checkPossibleLoss,
  findPossibleLoss,
} from "./election_findings.ts";
import type { Finding } from "./finding.ts";
import { checkListeners } from "./listener_findings.ts";
import { toFindings } from "./node_findings.ts";
import { checkStorage } from "./storage_findings.ts";
import { getHandshakeRemedy } from "../../terminal/certificate_remedies.ts";
import { formatCommand } from "../../text/command_line.ts";

export type { Finding };

const LAG_MS_MAX = 10_000;
const STOP_DESCRIPTIONS: Readonly<Record<StopReason, string>> = {
  fenced: "is fenced",
  stopping: "is stopping",
  failed: "has a failed log",
};
const CLOCK_REMEDY =
  "Correct that clock first, for example with NTP: it decides when tokens expire and, on the leader, when delayed jobs and schedules run";

/** Returns the problems of a cluster, most severe first, and causes before symptoms. */
export function findProblems(
  snapshot: ClusterSnapshot,
  nowMs: number,
): Finding[] {
  const wrongClocks = findWrongClocks(snapshot.nodes, nowMs);
  const clusterTimeMs = getClusterTimeMs(snapshot.nodes, nowMs);
  const nodesInSync = snapshot.nodes.filter((node) => !wrongClocks.has(node));
  const waitsForSpace = ({ status }: NodeSnapshot): number =>
    Number(status !== undefined && findFullFollowers(status) !== undefined);
  const nodes = snapshot.nodes.toSorted((a, b) =>
    waitsForSpace(a) - waitsForSpace(b)
  );
  const findings = [
    ...checkLeadership(snapshot),
    ...Array.from(wrongClocks, ([{ name }, problem]): Finding => ({
      severity: "care",
      node: name,
      problem,
      remedy: CLOCK_REMEDY,
    })),
    ...checkPossibleLoss(snapshot),
    ...checkUpgrade(snapshot),
    ...checkPin(snapshot),
    ...nodes.flatMap((node) => {
      const cause = checkOtherCluster(node) ?? checkVersion(node, snapshot);
      if (cause !== undefined) return [cause];
      const findings = checkNode(node, snapshot, clusterTimeMs);
      return wrongClocks.has(node) ? findings.map(qualifyAge) : findings;
    }),
    ...checkStorage(snapshot, nowMs),
    ...checkListeners(snapshot).filter(({ node }) => node === snapshot.leader),
    ...findSettingDifferences(snapshot.nodes).map((difference): Finding => ({
      severity: "care",
      node: "",
      ...difference,
    })),
    ...listCredentialExpiries(nodesInSync, clusterTimeMs)
      .filter(({ isUrgent }) => isUrgent)
      .map(({ subject, problem, remedy }): Finding => ({
        severity: "care",
        node: "",
        problem,
        remedy,
        credential: subject,
      })),
  ];
  return findings.sort((a, b) =>
    Number(a.severity !== "down") - Number(b.severity !== "down")
  );
}

/**
 * Adds a caveat to a finding about a transaction, whose age a node with a wrong clock has
 * measured. The finding stays, because the transaction may be stuck as well.
 */
function qualifyAge(finding: Finding): Finding {
  if (finding.transaction === undefined) return finding;
  const caveat = "its age may be wrong, because the node's clock is wrong";
  return { ...finding, problem: `${finding.problem}; ${caveat}` };
}

/**
 * Describes the quorum, such as "2 of 3 voters reachable, 2 needed
 * (unreachable: log3)".
 */
export function formatQuorum(snapshot: ClusterSnapshot): string {
  const voters = snapshot.nodes.filter(isVoter);
  const reachableCount =
    voters.filter(({ status }) => status !== undefined).length;
  const quorumSize = majority(voters.length);
  const missing = describeMissingVoters(findMissingVoters(snapshot));
  const missingNote = missing === "" ? "" : ` (${missing})`;
  return `${reachableCount} of ${voters.length} voters reachable, ${quorumSize} needed${missingNote}`;
}

/** Returns the voters that did not report their status. */
export function findMissingVoters({ nodes }: ClusterSnapshot): MissingVoters {
  const emptyNames = nodes.filter(isEmptyNode).map(({ name }) => name);
  const names = nodes
    .filter((node) => isVoter(node) && node.status === undefined)
    .map(({ name }) => name);
  return {
    unreachable: names.filter((name) => !emptyNames.includes(name)),
    empty: names.filter((name) => emptyNames.includes(name)),
  };
}

/** Describes why the leader rejects writes, if it does. */
export function describeFailingWrites(
  { nodes }: ClusterSnapshot,
): string | undefined {
  const { name, status } = nodes.find(({ role }) => role === "leader") ?? {};
  if (status === undefined) return undefined;
  const reason = findStopReason(status);
  if (reason !== undefined) {
    return `writes fail, because the leader ${name} ${
      STOP_DESCRIPTIONS[reason]
    }`;
  }
  const full = nodes.filter(({ status }) => status && hasFullDisk(status));
  const names = hasFullDisk(status)
    ? full.map(({ name }) => name).join(", ")
    : findFullFollowers(status);
  return names && `writes fail, because the disk is full on ${names}`;
}

function hasLeader({ leader, unreachableLeader }: ClusterSnapshot): boolean {
  return (leader ?? unreachableLeader) !== undefined;
}

function checkLeadership(snapshot: ClusterSnapshot): Finding[] {
  if (hasLeader(snapshot)) return [];
  if (snapshot.log?.raft?.replicas.length === 0) {
    return [{
      severity: "down",
      node: "",
      problem: "this node has not joined a cluster yet",
      remedy: "It joins one when the problems listed below are resolved",
    }];
  }
  return [{
    severity: "down",
    node: "",
    problem: `no leader found: ${formatQuorum(snapshot)}`,
    remedy: getQuorumRemedy(snapshot),
  }, ...checkElection(snapshot)];
}

/** Returns the remedy for a cluster without a leader. */
function getQuorumRemedy(snapshot: ClusterSnapshot): string {
  const silent = snapshot.nodes.filter(({ status }) => status === undefined);
  const areAllRejected = silent.length > 0 &&
    silent.every(({ certificateError }) => certificateError !== undefined);
  if (areAllRejected) {
    return "All nodes are running. Replace the certificates listed below";
  }
  if (silent.some(({ otherClusterId }) => otherClusterId !== undefined)) {
    return "First decide which cluster to keep, as described below. The other one may be accepting writes";
  }
  const recovery =
    "If a majority is lost for good, see `proglog repair recover --help`";
  const { unreachable, empty } = findMissingVoters(snapshot);
  if (empty.length === 0) {
    return `Start the unreachable nodes, and fix the problems listed below. If they are running, this machine may be cut off from them: check from another machine. ${recovery}`;
  }
  return unreachable.length === 0
    ? `Restart ${
      empty.join(", ")
    } with the original data if it still exists, for example on a volume that is not mounted. ${recovery}`
    : `Start ${
      unreachable.join(", ")
    }, or repair the network: a node with an empty data directory can vote only after the others have elected a leader. ${recovery}`;
}

/** Reports a pin that will keep an upgrade from ending. */
function checkPin(snapshot: ClusterSnapshot): Finding[] {
  const upgrade = findRollingUpgrade(snapshot);
  if (upgrade?.blockingPin === undefined) return [];
  return [{
    severity: "care",
    node: "",
    problem:
      `the feature level is pinned at ${upgrade.blockingPin}, but the upgraded nodes need level ${upgrade.targetLevel}, so writes fail once no older node can lead`,
    remedy:
      "Run `proglog cluster feature-level unpin`, or roll the upgraded nodes back",
  }];
}

/** Reports a leader that accepts no writes because an upgrade cannot end. */
function checkUpgrade({ featureLevel, leader }: ClusterSnapshot): Finding[] {
  if (!featureLevel?.upgradeObstacle) return [];
  const { level, supportedLevel, upgradeObstacle } = featureLevel;
  return [{
    severity: "down",
    node: leader ?? "",
    problem:
      `accepts no writes until the feature level rises from ${level} to ${supportedLevel}: ${upgradeObstacle}`,
    remedy: "`proglog cluster feature-level` shows the release of each node",
  }];
}

/**
 * Reports a node whose version does not support the cluster's feature level.
 * The other checks are skipped for such a node, since their findings would have
 * the same cause.
 */
function checkVersion(
  { name, supportedLevel }: NodeSnapshot,
  { featureLevel }: ClusterSnapshot,
): Finding | undefined {
  if (featureLevel === undefined || supportedLevel === undefined) return;
  const { level, minVersion } = featureLevel;
  if (supportedLevel >= level) return;
  return {
    severity: "care",
    node: name,
    problem: describeUnsupportedLevel(supportedLevel, {
      level,
      version: minVersion,
    }),
    remedy: "Upgrade it and start it again",
  };
}

function checkNode(
  node: NodeSnapshot,
  snapshot: ClusterSnapshot,
  nowMs: number,
): Finding[] {
  const { featureLevel } = snapshot;
  const { name, status, progress } = node;
  const createWarning = (problem: string, remedy: string): Finding => ({
    severity: "care",
    node: name,
    problem,
    remedy,
  });
  if (node.certificateError !== undefined) {
    const { kind, message } = node.certificateError;
    if (node.state === "failed" || node.state === "left") {
      return [createWarning(
        `is down according to gossip, but a process with a rejected certificate answers at its address: ${message}`,
        "Find out which process that is before you issue it a certificate",
      )];
    }
    const state = name === snapshot.unreachableLeader
      ? "is running and leads, but clients that reject its certificate cannot write"
      : "is running, but its certificate is rejected";
    return [
      createWarning(`${state}: ${message}`, getHandshakeRemedy(kind)),
    ];
  }
  if (node.closesHandshake && node.state === "alive") {
    return [createWarning(
      `is unreachable at ${node.address}: it closes the connection during the TLS handshake, so its clock or its CA file may be wrong`,
      "Give it the same CA file as the other nodes, check its clock, and read its log",
    )];
  }
  if (status === undefined && snapshot.leader === undefined) {
    // An empty node can report its status only to the users of its policy file.
    if (isEmptyNode(node)) {
      return [createWarning(
        "is running with an empty data directory, and cannot vote until a leader has admitted it",
        findMissingVoters(snapshot).unreachable.length > 0
          ? "Start the other nodes with their data"
          : "If its data still exists, restart it with that data",
      )];
    }
    if (snapshot.nodes.some((it) => it.name === name && isEmptyNode(it))) {
      return [];
    }
  }
  if (status === undefined && hasSuccessor(node, snapshot)) {
    return [createWarning(
      `is still a member under its former ID ${node.id}, but runs with a new one`,
      `The leader replaces the former member. If it does not, run \`${
        formatCommand("cluster remove", [node.id])
      }\``,
    )];
  }
  if (status === undefined) {
    const downtime = describeDowntime(node);
    const stateNote = downtime === undefined ? "" : ` (${downtime})`;
    // The node may have been downgraded below the cluster's feature level. It
    // then exits before it can announce its version, so name the minimum.
    const versionNote = featureLevel !== undefined && featureLevel.level > 1
      ? ` with version ${featureLevel.minVersion} or later`
      : "";
    const networkNote = node.state === "left"
      ? ""
      : ". If it is running, check the network";
    return [createWarning(
      `is unreachable at ${node.address}${stateNote}`,
      `Start it again${versionNote}${
        suggestRemoval(name, snapshot)
      }${networkNote}`,
    )];
  }
  const failedChecks = omitSymptoms(status, snapshot);
  const problems = checkNodeStatus({ ...status, failedChecks }, nowMs);
  const findings = toFindings(name, status, problems);
  if (progress !== undefined && Number(progress.silentMs) > LAG_MS_MAX) {
    findings.push(createWarning(
      `is running, but has not responded to the leader for ${
        formatDuration(Number(progress.silentMs))
      }`,
      "Check the network between the nodes, and that each trusts the other's certificates: the logs of both name the cause",
    ));
  } else if (progress !== undefined && Number(progress.lagMs) > LAG_MS_MAX) {
    findings.push(createWarning(
      `is ${
        progress.isLagEstimated ? "about " : ""
      }${progress.lagRecords} records (${
        formatDuration(Number(progress.lagMs))
      }) behind`,
      hasFullDisk(status)
        ? "It catches up when its disk accepts writes"
        : "Check its disk and network; it catches up automatically",
    ));
  }
  return findings;
}

/**
 * Returns the failed checks of a node, without those that only repeat the lack of a leader
 * or a full disk, which are findings of their own.
 */
function omitSymptoms(
  status: NonNullable<NodeSnapshot["status"]>,
  snapshot: ClusterSnapshot,
): typeof status.failedChecks {
  return status.failedChecks.filter(({ name, problem }) =>
    name === "caught_up"
      ? hasLeader(snapshot) && !hasFullDisk(status)
      : hasLeader(snapshot) || problem !== "no leader"
  );
}

/** Describes how long a node has been down, such as "left for 5 s", if gossip knows that. */
export function describeDowntime(node: NodeSnapshot): string | undefined {
  const duration = formatDowntime(node);
  if (node.state === "left") return duration ? `left for ${duration}` : "left";
  return duration && `silent for over ${duration}`;
}

/**
 * Formats the time since gossip declared a node down. Returns undefined if it has not,
 * or in the first second: the node may have been silent for much longer.
 */
export function formatDowntime(
  { state, sinceMs }: NodeSnapshot,
): string | undefined {
  const isDown = state === "failed" || state === "left";
  return isDown && sinceMs >= SECOND_MS ? formatDuration(sinceMs) : undefined;
}

/** Reports whether a node of the same name responds at a member's address, and can replace it. */
function hasSuccessor(
  { name, address }: NodeSnapshot,
  snapshot: ClusterSnapshot,
): boolean {
  return snapshot.leader !== undefined &&
    !mayHaveOnlyCopy(findPossibleLoss(snapshot), name) &&
    snapshot.nodes.some((other) =>
      other.name === name && other.address === address &&
      other.status !== undefined
    );
}

function isEmptyNode({ role, state }: NodeSnapshot): boolean {
  return role === "joining" && state === "alive";
}

/** Returns the clause that offers to remove an unreachable node, or warns against it. */
function suggestRemoval(name: string, snapshot: ClusterSnapshot): string {
  const isNeeded = mayHaveOnlyCopy(findPossibleLoss(snapshot), name) ||
    (snapshot.leader === undefined && checkElection(snapshot).length > 0);
  if (isNeeded) {
    return ", and keep its data directory: it may have the only copy of acknowledged records";
  }
  // Only a leader can remove a node.
  if (snapshot.leader === undefined) return "";
  return `, or remove it with \`${
    formatCommand("cluster remove", [name])
  }\`. A reinstalled machine needs a new invitation`;
}

/** Reports an agent of another cluster at the address of a node. */
function checkOtherCluster(
  { name, address, otherClusterId }: NodeSnapshot,
): Finding | undefined {
  if (otherClusterId === undefined) return undefined;
  return {
    severity: "care",
    node: name,
    problem:
      `is missing, because the agent at ${address} has the data of another cluster, ${otherClusterId}, as after a restore. Clients that start now may use either cluster`,
    remedy:
      "Decide which cluster to keep. Stop the agents of the other one, move their data directories aside, and start them again",
  };
}
