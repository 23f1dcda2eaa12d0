/**
 * Raft and storage metrics of each group, and the replication lag of its
 * followers.
 */
import type { Replica } from "../../../core/replica/replica.ts";
import type { FollowerStatus } from "../../../core/cluster/replica_status.ts";
import type { Metric, Sample } from "../../telemetry/metrics.ts";

interface MetricDefinition<T> extends Omit<Metric, "read"> {
  readonly read: (source: T) => Sample["value"];
}

const GROUP_METRICS: readonly MetricDefinition<Replica>[] = [
  {
    name: "proglog_server_has_leader",
    help: "1 if a leader is known, else 0.",
    type: "gauge",
    read: ({ leadership }) => toGaugeValue(leadership.leaderId !== undefined),
  },
  {
    name: "proglog_server_is_leader",
    help: "1 if this node is the leader, else 0.",
    type: "gauge",
    read: ({ isLeader }) => toGaugeValue(isLeader),
  },
  {
    name: "proglog_server_election_blocked",
    help: "1 if the election waits for an absent voter or an operator, else 0.",
    type: "gauge",
    read: (replica) =>
      toGaugeValue(replica.status().blockedElection !== undefined),
  },
  {
    name: "proglog_server_possible_loss",
    help:
      "1 if a forced election may have lost records and is not dismissed, else 0.",
    type: "gauge",
    read: (replica) =>
      toGaugeValue(replica.status().possibleLoss !== undefined),
  },
  {
    name: "proglog_server_is_learner",
    help: "1 if this node is a member without a vote, else 0.",
    type: "gauge",
    read: (replica) => {
      const { id, configuration } = replica.status();
      const self = configuration.members.find((member) => member.id === id);
      return toGaugeValue(self?.role === "learner");
    },
  },
  {
    name: "proglog_server_feature_level",
    help: "Feature level of the cluster.",
    type: "gauge",
    read: ({ levelPin }) => levelPin.status.level,
  },
  {
    name: "proglog_server_feature_level_pinned",
    help: "Level at which the cluster is pinned; 0 if it is not.",
    type: "gauge",
    read: ({ levelPin }) => levelPin.status.pin?.level ?? 0,
  },
  {
    name: "proglog_server_term",
    help: "Raft term.",
    type: "gauge",
    read: (replica) => replica.status().term,
  },
  {
    name: "proglog_server_committed_index",
    help: "Index of the last committed entry.",
    type: "gauge",
    read: (replica) => replica.status().commitIndex,
  },
  {
    name: "proglog_server_applied_index",
    help: "Index of the last entry that this node applied.",
    type: "gauge",
    read: (replica) => replica.status().appliedIndex,
  },
  {
    name: "proglog_server_proposals_pending",
    help: "Writes that wait for a majority.",
    type: "gauge",
    read: ({ stats }) => stats.measures.pendingCount,
  },
  {
    name: "proglog_server_proposals_pending_bytes",
    help: "Bytes of the writes that wait for a majority.",
    type: "gauge",
    read: ({ stats }) => stats.measures.pendingBytes,
  },
  {
    name: "proglog_server_proposals_failed_total",
    help:
      "Writes proposed on this node that failed, or whose outcome is unknown.",
    type: "counter",
    read: ({ stats }) => stats.measures.failedCount,
  },
  {
    name: "proglog_server_read_indexes_failed_total",
    help: "Read barriers that no leader confirmed.",
    type: "counter",
    read: ({ stats }) => stats.measures.failedReads,
  },
  {
    name: "proglog_disk_fsync_duration_seconds",
    help: "Duration of syncs of the log and of votes.",
    type: "histogram",
    read: ({ stats }) => stats.measures.syncSeconds,
  },
  {
    name: "proglog_disk_write_bytes_total",
    help: "Bytes of entries written to disk.",
    type: "counter",
    read: ({ stats }) => stats.measures.writtenBytes,
  },
  {
    name: "proglog_disk_log_bytes",
    help: "Size of the entries on disk.",
    type: "gauge",
    read: ({ stats }) => stats.sizeBytes,
  },
  {
    name: "proglog_disk_segments",
    help: "Number of segment files.",
    type: "gauge",
    read: ({ stats }) => stats.segmentCount,
  },
  {
    name: "proglog_disk_damaged_ranges",
    help: "Damaged ranges that are not repaired.",
    type: "gauge",
    read: ({ stats }) => stats.damage.length,
  },
  {
    name: "proglog_disk_discarded_entries",
    help: "Entries that the cluster lost, and of which this node keeps a copy.",
    type: "gauge",
    read: ({ discarded }) => discarded?.entryCount ?? 0,
  },
  {
    name: "proglog_disk_records_missing",
    help: "1 if this node lacks live records, else 0.",
    type: "gauge",
    read: ({ stats }) => stats.gap === undefined ? 0 : 1,
  },
  {
    name: "proglog_server_appends_blocked",
    help: "1 if this node rejects appends, else 0.",
    type: "gauge",
    read: ({ stats }) => toGaugeValue(stats.appendBlocked !== ""),
  },
  {
    name: "proglog_log_batch_records",
    help: "Records in each entry proposed on this node.",
    type: "histogram",
    read: ({ stats }) => stats.measures.batchRecords,
  },
  {
    name: "proglog_log_commit_duration_seconds",
    help: "Time from the proposal of an entry on this node to its commit.",
    type: "histogram",
    read: ({ stats }) => stats.measures.commitSeconds,
  },
];

/** Per-follower metrics, which only the leader exports. */
const PEER_METRICS: readonly MetricDefinition<FollowerStatus>[] = [
  {
    name: "proglog_peer_lag_records",
    help:
      "Records that a follower does not have yet. An estimate if it is far behind.",
    type: "gauge",
    read: ({ lagRecords }) => lagRecords,
  },
  {
    name: "proglog_peer_lag_bytes",
    help: "Approximate bytes of entries that a follower does not have yet.",
    type: "gauge",
    read: ({ lagBytes }) => lagBytes,
  },
  {
    name: "proglog_peer_lag_seconds",
    help: "Age of the oldest record that a follower does not have yet.",
    type: "gauge",
    read: ({ lagMs }) => lagMs / 1_000,
  },
  {
    name: "proglog_peer_silent_seconds",
    help: "Time since the last message from a follower.",
    type: "gauge",
    read: ({ silentMs }) => silentMs / 1_000,
  },
];

/** Returns the metrics of the given groups, labelled by group and peer. */
export function createRaftMetrics(
  listGroups: () => Iterable<readonly [group: string, replica: Replica]>,
): readonly Metric[] {
  return [
    ...GROUP_METRICS.map((metric) => ({
      ...metric,
      read: () =>
        [...listGroups()].map(([group, replica]) => ({
          labels: { group },
          value: metric.read(replica),
        })),
    })),
    ...PEER_METRICS.map((metric) => ({
      ...metric,
      read: () =>
        [...listGroups()].flatMap(([group, replica]) =>
          listNamedFollowers(replica).map(({ peer, follower }) => ({
            labels: { group, peer },
            value: metric.read(follower),
          }))
        ),
    })),
  ];
}

function listNamedFollowers(replica: Replica) {
  const { followers, configuration } = replica.status();
  return followers.map((follower) => {
    const member = configuration.members.find(({ id }) => id === follower.id);
    return { peer: member?.name ?? follower.id, follower };
  });
}

function toGaugeValue(condition: boolean): number {
  return condition ? 1 : 0;
}
