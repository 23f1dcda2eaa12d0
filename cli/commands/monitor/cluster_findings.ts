/**
 * Derives the problems of a cluster from a snapshot, each with a suggested
 * remedy.
 */
import { describeUnsupportedLevel } from "../../../core/cluster/feature_levels.ts";
import { majority } from "../../../core/raft/quorum.ts";
import { DAY_MS } from "../../../core/time.ts";
import { formatDuration, formatSize } from "../../../core/units.ts";
import type { GetStatusResponse } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import type { ClusterSnapshot, NodeSnapshot } from "./cluster_snapshot.ts";
import type { Finding } from "./finding.ts";
import { checkStorage } from "./storage_findings.ts";

export type { Finding };

const CERTIFICATE_DAYS_MIN = 30;
const FREE_BYTES_MIN = 1e9;
const LAG_MS_MAX = 10_000;

/** Returns the problems of a cluster, most severe first. */
export function findProblems(
  snapshot: ClusterSnapshot,
  nowMs: number,
): Finding[] {
  const findings = [
    ...checkLeadership(snapshot),
    ...checkPin(snapshot),
    ...snapshot.nodes.flatMap((node) =>
      checkVersion(node, snapshot) ?? checkNode(node, snapshot, nowMs)
    ),
    ...checkStorage(snapshot, nowMs),
  ];
  return findings.sort((a, b) =>
    Number(a.severity !== "down") - Number(b.severity !== "down")
  );
}

/**
 * Describes the quorum, such as "2 of 3 voters reachable, 2 needed
 * (unreachable: log3)".
 */
export function formatQuorum({ nodes }: ClusterSnapshot): string {
  const voters = nodes.filter(({ role }) =>
    role !== "learner" && role !== "joining"
  );
  const unreachable = voters.filter(({ status }) => status === undefined);
  const reachableCount = voters.length - unreachable.length;
  const quorumSize = majority(voters.length);
  const names = unreachable.map(({ name }) => name).join(", ");
  const unreachableNote = unreachable.length === 0
    ? ""
    : ` (unreachable: ${names})`;
  return `${reachableCount} of ${voters.length} voters reachable, ${quorumSize} needed${unreachableNote}`;
}

function checkLeadership(snapshot: ClusterSnapshot): Finding[] {
  if (snapshot.leader !== undefined) return [];
  if (snapshot.log?.raft?.replicas.length === 0) {
    return [{
      severity: "down",
      node: "",
      problem: "this agent has not joined a cluster yet",
      remedy: "It joins one when the problems listed below are resolved",
    }];
  }
  return [{
    severity: "down",
    node: "",
    problem: `no leader: ${formatQuorum(snapshot)}`,
    remedy: "Start the unreachable agents, and fix the problems listed below",
  }];
}

/**
 * Reports a feature level above the maximum that the operator has pinned. A
 * leader of version 0.2.0 can cause this, because it ignores the pin.
 */
function checkPin({ featureLevel }: ClusterSnapshot): Finding[] {
  const { level = 0, pinnedLevel = 0 } = featureLevel ?? {};
  if (pinnedLevel === 0 || level <= pinnedLevel) return [];
  return [{
    severity: "care",
    node: "",
    problem:
      `the feature level is ${level} despite the pin at ${pinnedLevel}: an older version ignored the pin`,
    remedy: "Run `proglog feature-level pin` or `proglog feature-level unpin`",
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
  { featureLevel }: ClusterSnapshot,
  nowMs: number,
): Finding[] {
  const { name, status, progress } = node;
  const createWarning = (problem: string, remedy: string): Finding => ({
    severity: "care",
    node: name,
    problem,
    remedy,
  });
  if (status === undefined) {
    const stateNote = node.state === "failed" || node.state === "left"
      ? ` (${node.state} for ${formatDuration(node.sinceMs)})`
      : "";
    // The node may have been downgraded below the cluster's feature level. It
    // then exits before it can announce its version, so name the minimum.
    const versionNote = featureLevel !== undefined && featureLevel.level > 1
      ? ` with version ${featureLevel.minVersion} or later`
      : "";
    return [createWarning(
      `is unreachable at ${node.address}${stateNote}`,
      `Start it again${versionNote}, or remove it with \`proglog remove ${name}\``,
    )];
  }
  const findings = [...checkStatus(status, nowMs)].map(([problem, remedy]) =>
    createWarning(problem, remedy)
  );
  if (progress !== undefined && Number(progress.lagMs) > LAG_MS_MAX) {
    findings.push(createWarning(
      `is ${progress.lagRecords} records (${
        formatDuration(Number(progress.lagMs))
      }) behind`,
      "Check its disk and network; it catches up automatically",
    ));
  }
  return findings;
}

function describeFailedCheck(
  name: string,
  problem: string,
): [problem: string, remedy: string] {
  switch (name) {
    case "disk_writable":
      return [
        `appends are rejected: ${problem}`,
        "Appends resume automatically when the cause is fixed",
      ];
    case "records_complete":
      return [
        `lacks live records: ${problem}`,
        "It fetches them from the leader. If every node lacks them, accept the loss with `proglog trim`",
      ];
    default:
      return [
        `fails the check ${name}: ${problem}`,
        "The check passes again when its cause is fixed",
      ];
  }
}

function* checkStatus(
  status: GetStatusResponse,
  nowMs: number,
): Iterable<[problem: string, remedy: string]> {
  for (const { name, problem } of status.failedChecks) {
    yield describeFailedCheck(name, problem);
  }
  const daysLeft = Math.floor(
    (Number(status.certificateEndsMs) - nowMs) / DAY_MS,
  );
  if (status.tls && daysLeft < CERTIFICATE_DAYS_MIN) {
    yield [
      `has a certificate that expires in ${daysLeft} days`,
      "Renew the certificates with `proglog certs renew`: agents reload them without a restart",
    ];
  }
  if (Number(status.diskFreeBytes) < FREE_BYTES_MIN) {
    yield [
      `has ${formatSize(Number(status.diskFreeBytes))} left on its disk`,
      "Free space, lower --retention-bytes, or drop old records with `proglog trim --before 7d`",
    ];
  }
  for (const log of status.logs) {
    if (log.damage.length > 0) {
      yield [
        `has ${log.damage.length} damaged ranges in log ${log.name}`,
        `See them with \`proglog status ${status.nodeName}\`; the node repairs them from other nodes that have the entries`,
      ];
    }
    if (log.atRisk !== "") {
      yield [
        `is at risk: ${log.atRisk}`,
        "Let it finish its repair before you restart it",
      ];
    }
  }
}
