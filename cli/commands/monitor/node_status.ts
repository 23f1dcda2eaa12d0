/** Formats the detailed status of one node for `proglog status NODE`. */
import { formatDuration, formatSize } from "../../../core/text/units.ts";
import type {
  DamagedEntries,
  GetStatusResponse,
  LogStatus,
  RaftStatus,
  ReplicaStatus,
  TaskPass,
} from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { formatFeatureLevel } from "../../shared/feature_level_text.ts";
import { describeListeners } from "../../shared/kafka_notices.ts";
import { isVoter, type NodeSnapshot } from "../../shared/cluster_snapshot.ts";
import {
  countSpareVoters,
  describeDiscarded,
} from "../../shared/node_problems.ts";
import { formatFaultTolerance } from "../../text/units.ts";

/**
 * Returns lines that describe a node, its logs and its Raft state. `nodes` are all nodes
 * of the cluster, whose statuses limit the fault tolerance that a leader reports.
 */
export function formatNodeStatus(
  status: GetStatusResponse,
  nodes: readonly NodeSnapshot[],
): string[] {
  const spareCount = countSpareVoters(nodes.filter(isVoter));
  return [
    `node      ${status.nodeName}, proglog ${status.version}, up ${
      formatDuration(Number(status.uptimeMs))
    }`,
    ...formatFeatureLines(status),
    `security  ${status.tls ? "mutual TLS" : "none (--insecure)"}`,
    ...describeListeners([{ status }]).map((line) => `          ${line}`),
    `fsync     ${formatFsync(status.fsync)}`,
    `memory    ${formatMemory(status)}`,
    `data      ${status.dataDirectory}, ${
      formatSize(Number(status.diskFreeBytes))
    } free`,
    ...formatStorageLines(status),
    ...status.logs.flatMap((log) => formatLogLines(log, spareCount)),
    ...status.logs.flatMap(({ passes }) => passes.map(formatPass)),
  ];
}

function formatFeatureLines({ featureLevel }: GetStatusResponse): string[] {
  if (featureLevel === undefined) return [];
  return [
    `features  level ${
      formatFeatureLevel(featureLevel)
    }; this node supports level ${featureLevel.supportedLevel}`,
  ];
}

function formatStorageLines({ storage }: GetStatusResponse): string[] {
  if (storage === undefined || storage.packCount === 0n) return [];
  const { packCount, localPackBytes, archivedBytes } = storage;
  return [
    `packs     ${packCount}: ${
      formatSize(Number(localPackBytes))
    } on this disk, ${formatSize(Number(archivedBytes))} in the archive`,
  ];
}

function formatLogLines(log: LogStatus, spareCount: number): string[] {
  const count = log.nextOffset - log.lowestOffset;
  const range = count === 0n
    ? `empty, next offset ${log.nextOffset}`
    : `offsets ${log.lowestOffset} to ${log.nextOffset - 1n}`;
  const lines = [
    `log       ${log.name}: ${range}; all topics: ${
      formatSize(Number(log.sizeBytes))
    } in ${log.segmentCount} segments, index ${log.lastIndex}, term ${log.lastTerm}`,
  ];
  if (log.appendBlocked !== "") {
    lines.push(`          appends are rejected: ${log.appendBlocked}`);
  }
  for (const damage of log.damage) lines.push(formatDamage(damage));
  if (log.atRisk !== "") lines.push(`          at risk: ${log.atRisk}`);
  if (log.discarded !== undefined) {
    lines.push(
      `          saved ${
        describeDiscarded(log.discarded)
      } that the cluster lost`,
    );
  }
  return log.raft === undefined
    ? lines
    : [...lines, ...formatRaftLines(log.raft, spareCount)];
}

function formatPass({ task, ageMs, hasCompleted }: TaskPass): string {
  const age = formatDuration(Number(ageMs));
  const state = hasCompleted
    ? `last pass ended ${age} ago`
    : `first pass started ${age} ago`;
  return `task      ${task.replaceAll("_", " ")}: ${state}`;
}

function formatDamage(damage: DamagedEntries): string {
  const { firstIndex, lastIndex } = damage;
  return `          damaged: entries ${firstIndex} to ${lastIndex} at position ${damage.position} of ${damage.file}: ${damage.reason}`;
}

function formatRaftLines(raft: RaftStatus, spareCount: number): string[] {
  const leader = raft.leaderName === ""
    ? "no leader is known"
    : `${raft.leaderName} at ${raft.leaderAddress} leads`;
  const lines = [
    `raft      ${raft.role} in term ${raft.term}, ${leader}, committed ${raft.commitIndex}, applied ${raft.appliedIndex}`,
  ];
  if (raft.isLeader) {
    lines.push(`          ${formatTolerance(raft, spareCount)}`);
  }
  if (raft.isDoubtful) {
    lines.push(
      "          may have lost acknowledged records; until it has caught up, its vote counts only if all voters agree",
    );
  }
  return [
    ...lines,
    ...raft.replicas.map((replica) => formatReplica(raft, replica)),
  ];
}

function formatTolerance(
  { faultToleranceLeft }: RaftStatus,
  spareCount: number,
): string {
  if (faultToleranceLeft < 0) return "no quorum: writes have stopped";
  return `tolerates ${
    formatFaultTolerance(Math.min(faultToleranceLeft, spareCount))
  }`;
}

/**
 * Formats the status line of one replica. Replication lag is shown only on the
 * leader, since other nodes do not know it.
 */
function formatReplica(raft: RaftStatus, replica: ReplicaStatus): string {
  const { name, address, role, state, lagRecords, lagMs, silentMs } = replica;
  const blockedNote = replica.blockedBy === ""
    ? ""
    : `, cannot be sent ${replica.blockedBy}`;
  const prefix = `          ${name}  ${address}  `;
  if (replica.isLeader) return `${prefix}leader`;
  if (!raft.isLeader) return `${prefix}${role}`;
  if (!replica.isHeard) return `${prefix}${role}, no contact yet`;
  const qualifier = replica.isLagEstimated ? "about " : "";
  const lag = lagRecords === 0n
    ? "up to date"
    : `${qualifier}${lagRecords} records (${
      (Number(lagMs) / 1000).toFixed(1)
    } s) behind`;
  const lostNote = replica.lostIndex === 0n
    ? ""
    : `, lost acknowledged entries up to ${replica.lostIndex}`;
  return `${prefix}${role}, ${state}, ${lag}, last contact ${silentMs} ms ago${blockedNote}${lostNote}`;
}

function formatFsync(fsync: string): string {
  return fsync === "always"
    ? "always: an acknowledged record is on disk"
    : `${fsync}: a power failure can lose acknowledged records`;
}

function formatMemory(
  { memoryBytes, memoryBudget: budget }: GetStatusResponse,
): string {
  const used = formatSize(Number(memoryBytes));
  if (budget === undefined) return used;
  const size = formatSize(Number(budget.bytes));
  return `${used} of a budget of ${size}, set by the ${budget.source}`;
}
