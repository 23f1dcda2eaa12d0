/** Combines the status of the process and of its Raft groups into one report. */
import {
  listPausedLogs,
  listRestoringLogs,
} from "../../../core/cluster/logs/retention_pause.ts";
import { nameBlockingMembers } from "../../../core/cluster/replica_status.ts";
import type { Histogram } from "../../../core/collections/histogram.ts";
import type * as api from "../../rpc/gen/proglog/v1/admin_pb.ts";
import type { Fields } from "../../rpc/types.ts";
import { toApiLimit } from "../logs/log_info.ts";
import { type GroupStatus, type Node } from "../node.ts";
import type { GroupReplica } from "../replica.ts";
import { reportOldestTransaction } from "../kafka/transactions/open_report.ts";
import type { LogStatus, NodeStatus } from "./agent_process.ts";
import { toTokenId } from "../access/credentials.ts";

/** Maximum number of paused logs that a status names. */
const PAUSED_LOGS_MAX = 10;
/** Maximum number of expiring credentials that a status names. */
const CREDENTIALS_MAX = 10;

/** Returns the full status of a node. */
export async function statusReport(
  node: Node,
  status: NodeStatus,
): Promise<Fields<api.GetStatusResponse>> {
  const { replica, clock, recordBytesMax, timeSlicer } = node.raftGroup;
  const paused = replica.isLeader
    ? await timeSlicer.run(listPausedLogs(replica.logs, clock.wallMs()))
    : [];
  const restoring = replica.isLeader
    ? await timeSlicer.run(listRestoringLogs(replica.logs))
    : [];
  return {
    ...status,
    ...await credentialReport(node),
    retentionBytes: toApiLimit(replica.retention.bytesMax),
    retentionMs: toApiLimit(replica.retention.ageMaxMs),
    pausedLogs: paused.slice(0, PAUSED_LOGS_MAX),
    pausedLogCount: paused.length,
    restoringLogs: restoring.slice(0, PAUSED_LOGS_MAX),
    restoringLogCount: restoring.length,
    recordBytesMax,
    nowMs: Math.floor(clock.wallMs()),
    nodeId: node.nodeId,
    clusterId: node.clusterId,
    logs: status.logs.map((log) => logReport(log, node.raftStatus(log.name))),
    featureLevel: featureLevelReport(replica),
    oldestTransaction: reportOldestTransaction(replica, clock.wallMs()),
  };
}

async function credentialReport(
  { raftGroup: { authenticator, clock, timeSlicer } }: Node,
): Promise<Fields<api.GetStatusResponse>> {
  if (authenticator === undefined) return {};
  const expiring = await timeSlicer.run(
    authenticator.usage.listExpiring(clock.wallMs()),
  );
  return {
    expiringCredentials: expiring.slice(0, CREDENTIALS_MAX).map((
      { kind, id, subject, untilMs, isUrgent },
    ) => ({
      kind,
      id: kind === "certificate" ? id : toTokenId(id),
      subject,
      untilMs,
      isUrgent,
    })),
    expiringCredentialCount: expiring.length,
  };
}

/**
 * Returns the feature level of the cluster, and the highest level that this
 * node supports.
 */
export function featureLevelReport(
  { features: { supportedLevel }, levelPin, upgrade }: GroupReplica,
): Fields<api.FeatureLevel> {
  const { level, version, pin } = levelPin.status;
  return {
    level,
    minVersion: version,
    pinnedLevel: pin?.level ?? 0,
    pinnedBy: [...pin?.pinnedBy ?? []],
    supportedLevel,
    upgradeObstacle: upgrade.obstacle ?? "",
  };
}

function logReport(
  log: LogStatus,
  raft: GroupStatus | undefined,
): Fields<api.LogStatus> {
  const { measures } = log;
  return {
    ...log,
    measures: {
      ...measures,
      proposedRecords: measures.batchRecords.sum,
      commits: latencyReport(measures.commitSeconds),
      syncs: latencyReport(measures.syncSeconds),
    },
    raft: raft && raftReport(raft),
  };
}

function latencyReport({ bounds, counts }: Histogram): Fields<api.Durations> {
  return { boundsMs: bounds.map((seconds) => seconds * 1_000), counts };
}

/**
 * Converts the status of a Raft group. The field `isDoubtful`, named by
 * admin.proto, means that the node may have lost entries that it acknowledged.
 */
export function raftReport(status: GroupStatus): Fields<api.RaftStatus> {
  const { configuration: { members }, followers, leaderId } = status;
  const leader = members.find(({ id }) => id === leaderId);
  return {
    ...status,
    leaderName: leader?.name,
    leaderAddress: leader?.address,
    replicas: members.map((member) => ({
      ...followers.find(({ id }) => id === member.id),
      ...member,
      isLeader: member.id === leaderId,
    })),
    isLeader: status.role === "leader",
    isDoubtful: status.memory === "doubtful",
    blockedElection: nameBlockingMembers(status),
    forcedTerm: status.forcedElections?.at(-1)?.term ?? 0,
  };
}
