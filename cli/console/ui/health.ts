/** Summarizes the health of the cluster in one sentence for the page header. */
import { listCredentialExpiries } from "../../shared/credential_expiry.ts";
import {
  hasWaitingClients,
  WAITING_CLIENTS,
} from "../../shared/kafka_notices.ts";
import { findSettingDifferences } from "../../shared/setting_differences.ts";
import {
  checkNodeStatus,
  checkNodeStorage,
  countSpareVoters,
} from "../../shared/node_problems.ts";
import {
  findWrongClocks,
  getClusterTimeMs,
} from "../../shared/wrong_clocks.ts";
import type { Finding } from "./findings.ts";
import type { PollState } from "./polling.ts";
import type { LogStatus, NodeStatus, Queue } from "./messages.ts";
import { findProblems } from "./queue_problems.ts";
import { formatTolerance, pluralize } from "./format.ts";
import {
  describeBlockedElection,
  describePossibleLoss,
  getBlockedElectionRemedy,
} from "../../../core/text/elections.ts";

interface NodeState {
  readonly server: { readonly id: string };
  /** The node's own status, or undefined if it did not respond. */
  readonly status: NodeStatus | undefined;
  /** The leader's view of the node. */
  readonly replica?: { readonly role: string } | undefined;
  /**
   * Whether both the console and the leader have lost contact with the node.
   */
  readonly isUnreachable: boolean;
}

interface ClusterState {
  readonly nodes: readonly NodeState[];
  readonly leader: unknown;
  /** Set once a poll has succeeded. */
  readonly snapshot?: unknown;
  /** Set if another cluster responds in the place of this one. */
  readonly change?: unknown;
  readonly logs: readonly Pick<
    LogStatus,
    "appendBlocked" | "atRisk" | "raft"
  >[];
  /** The error message of the last poll, or an empty string if it succeeded. */
  readonly failure: string;
  /** Whether the user may not read the status of nodes. */
  readonly isDenied: boolean;
  /** The problems that `proglog status` reports. By default, they are unknown. */
  readonly findings?: PollState<readonly Finding[]>;
  /** A description of each queue that assigns no job. */
  readonly stuckQueues?: readonly string[];
  /** The queues of all partitions. By default, there are none. */
  readonly queues?: PollState<readonly Queue[]>;
}

/** A statement about the cluster's health, and its CSS class. */
interface Health {
  readonly kind: "" | "good" | "warn" | "bad";
  readonly text: string;
}

/**
 * Returns the most important statement about the cluster's health. It is "good" only if
 * `proglog status` finds no problem either.
 */
export function summarizeHealth(
  cluster: ClusterState,
  nowMs: number,
): Health {
  const { nodes, leader, logs, failure, isDenied } = cluster;
  const { findings = { data: undefined, failure: "" }, stuckQueues = [] } =
    cluster;
  if (cluster.change !== undefined) {
    return { kind: "bad", text: "The cluster has changed" };
  }
  if (isDenied) return { kind: "", text: "No permission to see the health" };
  if (failure !== "") return { kind: "bad", text: failure };
  if (nodes.length === 0) {
    return cluster.snapshot === undefined
      ? { kind: "", text: "Connecting to the cluster…" }
      : {
        kind: "bad",
        text: "No leader; the nodes that respond have not joined a cluster",
      };
  }
  const unreachableNames = joinNames(
    nodes.filter(({ isUnreachable }) => isUnreachable),
  );
  const verdict = summarizeFindings(findings);
  if (leader === undefined) {
    // The check also recognizes a leader whose certificate the console rejects.
    const hasLeader = findings.failure === "" &&
      findings.data?.[0]?.severity === "care";
    if (hasLeader && verdict !== undefined) return verdict;
    const [blocked] = nodes.flatMap(({ status }) =>
      status?.logs[0]?.raft?.blockedElection ?? []
    );
    if (blocked !== undefined) {
      const remedy = getBlockedElectionRemedy(blocked);
      return {
        kind: "bad",
        text: `No leader: ${describeBlockedElection(blocked)}. ${remedy}`,
      };
    }
    const suffix = unreachableNames === ""
      ? ""
      : `; unreachable: ${unreachableNames}`;
    return { kind: "bad", text: `No leader found${suffix}` };
  }
  const unhealthyLog = logs.find((log) => log.appendBlocked || log.atRisk);
  if (unhealthyLog !== undefined) {
    return {
      kind: "bad",
      text: unhealthyLog.appendBlocked || unhealthyLog.atRisk,
    };
  }
  const toleratedFailures = Math.min(
    logs[0]?.raft?.faultToleranceLeft ?? 0,
    countSpareVoters(
      nodes.filter(({ replica }) => replica?.role !== "learner"),
    ),
  );
  const tolerance = formatTolerance(toleratedFailures);
  const loss = logs[0]?.raft?.possibleLoss;
  if (loss !== undefined) {
    const suffix = unreachableNames === ""
      ? ""
      : `; ${unreachableNames} unreachable`;
    return {
      kind: "warn",
      text: `Possible loss: ${
        describePossibleLoss(loss)
      }${suffix}; ${tolerance}`,
    };
  }
  if (unreachableNames !== "") {
    return {
      kind: "warn",
      text: `${unreachableNames} unreachable; ${tolerance}`,
    };
  }
  const problems = summarizeProblems(nodes, stuckQueues, nowMs);
  if (problems !== undefined) return { kind: "warn", text: problems };
  if (verdict !== undefined) return verdict;
  // A node that has just started may connect to the leader before the console
  // can reach it, so it has no status but is not unreachable.
  const pendingNames = joinNames(
    nodes.filter(({ status }) => status === undefined),
  );
  if (pendingNames !== "") {
    return { kind: "", text: `Waiting for ${pendingNames}` };
  }
  const upText = nodes.length === 1
    ? "The node is up"
    : `All ${nodes.length} nodes are up`;
  if (hasWaitingClients(nodes)) {
    const text = `${upText}, but ${WAITING_CLIENTS}`;
    return { kind: "warn", text };
  }
  return summarizeQueues(cluster, upText) ??
    { kind: "good", text: `${upText}; ${tolerance}` };
}

/** Says that a queue needs attention, or why that is unknown. Returns undefined if none does. */
function summarizeQueues(
  { queues: { data, failure } = { data: [], failure: "" } }: ClusterState,
  upText: string,
): Health | undefined {
  if (failure !== "") {
    return { kind: "warn", text: `Cannot check the queues. ${failure}` };
  }
  if (data === undefined) return { kind: "", text: "Checking the queues…" };
  // The count of deleted jobs never falls, so `proglog status` ignores it too.
  const needsAttention = data.flatMap(findProblems)
    .some(({ kind }) => kind !== "deleted_jobs");
  return needsAttention
    ? { kind: "warn", text: `${upText}, but a queue needs attention` }
    : undefined;
}

/** Describes the first finding, or why they are unknown. Returns undefined if there are none. */
function summarizeFindings(
  { data, failure }: PollState<readonly Finding[]>,
): Health | undefined {
  if (failure !== "") {
    return { kind: "warn", text: `Cannot check the nodes. ${failure}` };
  }
  if (data === undefined) return { kind: "", text: "Checking the nodes…" };
  const [first] = data;
  if (first === undefined) return undefined;
  const { severity, node, problem } = first;
  const text = node === "" ? problem : `${node}: ${problem}`;
  return {
    kind: severity === "down" ? "bad" : "warn",
    text: addOtherCount(text, data.length - 1),
  };
}

/**
 * Describes the first problem that the nodes report, and counts the others.
 * Returns undefined if there are none.
 */
function summarizeProblems(
  nodes: readonly NodeState[],
  stuckQueues: readonly string[],
  nowMs: number,
): string | undefined {
  const wrongClocks = findWrongClocks(nodes, nowMs);
  const timeMs = getClusterTimeMs(nodes, nowMs);
  const nodesInSync = nodes.filter((node) => !wrongClocks.has(node));
  // A wrong clock comes first, because it causes other problems.
  const [first, ...others] = [
    ...Array.from(wrongClocks, ([{ server }, text]) => `${server.id}: ${text}`),
    ...nodes.flatMap(({ server, status }) =>
      status === undefined ? [] : [
        ...checkNodeStatus(status, timeMs),
        ...checkNodeStorage(status, nodes, timeMs),
      ].map(({ summary }) => `${server.id}: ${summary}`)
    ),
    ...[
      ...findSettingDifferences(nodes),
      ...listCredentialExpiries(nodesInSync, timeMs).filter(({ isUrgent }) =>
        isUrgent
      ),
    ].map(({ problem }) => problem),
    ...stuckQueues,
  ];
  return first && addOtherCount(first, others.length);
}

function addOtherCount(problem: string, otherCount: number): string {
  return otherCount === 0
    ? problem
    : `${problem}; ${pluralize(otherCount, "more problem")}`;
}

function joinNames(nodes: readonly NodeState[]): string {
  return nodes.map(({ server }) => server.id).join(", ");
}
