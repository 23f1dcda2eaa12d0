/**
 * Assembles all metrics that a node serves at /metrics. Most values are kept by
 * the subsystem that produces them and are read at scrape time.
 */
import type { MemberView } from "../../../core/swim/serf/events.ts";
import type { Steps } from "../../../core/timing/steps.ts";
import type { GrpcServer } from "../../protocol/grpc/server.ts";
import type { Metric, Sample } from "../../telemetry/metrics.ts";
import type { Authenticator } from "../../service/access/authenticator.ts";
import type { SubjectLimits } from "../../service/limits/subject_limits.ts";
import { GROUP_ZERO } from "../../../core/node/group_set.ts";
import type { DiskMonitor } from "../disk_monitor.ts";
import { createCallMetrics, createLimitMetrics } from "./call_metrics.ts";
import { createConsumerMetrics } from "./consumer_metrics.ts";
import type { ConsumerSources } from "./lag_survey.ts";
import { oncePerScrape } from "./per_scrape.ts";
import {
  createQueueMetrics,
  createScheduleMetric,
  type QueueSources,
} from "./queue_metrics.ts";
import type { EventCounts } from "./event_counts.ts";
import { createKafkaMetrics, type KafkaSources } from "./kafka_metrics.ts";
import { createLogMetrics } from "./log_metrics.ts";
import type { EventLoopLoad } from "../event_loop_load.ts";
import type { StallMonitor } from "../stall_monitor.ts";
import { createProcessMetrics } from "./process_metrics.ts";
import { createRaftMetrics } from "./raft_metrics.ts";
import {
  createStorageMetrics,
  type StorageSources,
} from "./storage_metrics.ts";
import { createEvictionMetrics, createTableMetrics } from "./table_metrics.ts";
import { createTransactionMetrics } from "./transaction_metrics.ts";
import { createMemoryMetrics, type MemorySources } from "./memory_metrics.ts";
import type { TableReport } from "../table_usage.ts";
import { listPausedLogs } from "../../../core/cluster/logs/retention_pause.ts";

/** The subsystems from which the metrics are read. */
export interface MetricSources
  extends ConsumerSources, MemorySources, QueueSources {
  readonly archives: StorageSources["archives"];
  readonly archiveError: StorageSources["archiveError"];
  readonly dataDirectory: string;
  readonly stalls: StallMonitor;
  readonly load: EventLoopLoad;
  readonly events: EventCounts;
  readonly limits: Pick<SubjectLimits, "counts">;
  readonly disk: Pick<DiskMonitor, "metrics">;
  readonly server: () => GrpcServer | undefined;
  readonly kafka: KafkaSources;
  readonly tables: () => Steps<readonly TableReport[]>;
  readonly members: () => readonly MemberView[];
  /** Returns the authenticator, or undefined if the node has no access control. */
  readonly authenticator: () => Authenticator | undefined;
  /** Returns the expiry time of each certificate, keyed by its use. */
  readonly certificates: () => ReadonlyMap<string, number>;
}

/** Maximum number of expiring credentials that have a series. */
const CREDENTIALS_MAX = 100;
const MEMBER_STATUSES = ["alive", "leaving", "left", "failed"] as const;

/** Returns all metrics of a node. */
export function createNodeMetrics(sources: MetricSources): readonly Metric[] {
  const getReplica = () => sources.groups.replica;
  const pausedLogs = oncePerScrape(() => countPausedLogs(sources));
  const credentials = oncePerScrape(() => sampleCredentials(sources));
  return [
    ...createCallMetrics(sources.server),
    ...createKafkaMetrics(sources.kafka),
    ...createRaftMetrics(() => {
      const replica = getReplica();
      return replica === undefined ? [] : [[GROUP_ZERO, replica]];
    }),
    ...createLogMetrics(getReplica),
    ...createConsumerMetrics(sources),
    ...createQueueMetrics(sources),
    createScheduleMetric(sources),
    ...createStorageMetrics(sources),
    ...createTransactionMetrics(sources),
    {
      name: "proglog_retention_paused_logs",
      help:
        "Partitions whose retention a restore or copy has paused until an operator releases them.",
      type: "gauge",
      prepare: pausedLogs.prepare,
      read: pausedLogs.get,
    },
    ...sources.events.metrics,
    ...createLimitMetrics(sources.limits),
    ...createTableMetrics(sources.tables),
    ...createEvictionMetrics(() => getReplica()?.sections.evictionBounds ?? []),
    ...createMemoryMetrics(sources),
    ...sources.disk.metrics,
    {
      name: "proglog_members",
      help: "Nodes known by gossip, by status.",
      type: "gauge",
      read: () => {
        const members = sources.members();
        return MEMBER_STATUSES.map((status) => ({
          labels: { status },
          value: members.filter((member) => member.status === status).length,
        }));
      },
    },
    {
      name: "proglog_certificate_expiry_timestamp_seconds",
      help: "Expiry of a certificate, in Unix time.",
      type: "gauge",
      read: () =>
        [...sources.certificates()].map(([use, expiryMs]) => ({
          labels: { use },
          value: expiryMs / 1_000,
        })),
    },
    {
      name: "proglog_credential_expiry_timestamp_seconds",
      help:
        "Expiry of a token or client certificate that is in use, ends soon and has no successor, in Unix time.",
      type: "gauge",
      prepare: credentials.prepare,
      read: credentials.get,
    },
    {
      name: "proglog_access_rules_expired",
      help:
        "1 while this node rejects requests because no leader has confirmed its access rules.",
      type: "gauge",
      read: () => [{
        labels: {},
        value: sources.authenticator()?.age.isExpired ? 1 : 0,
      }],
    },
    ...createProcessMetrics(sources),
  ];
}

/** Returns the earliest expiry for each subject, kind and urgency. */
function* sampleCredentials(
  { authenticator, clock }: MetricSources,
): Steps<Sample[]> {
  const usage = authenticator()?.usage;
  if (usage === undefined) return [];
  const expiring = yield* usage.listExpiring(clock.wallMs());
  const samples = expiring.slice(0, CREDENTIALS_MAX).map((credential) => ({
    labels: {
      subject: credential.subject,
      kind: credential.kind,
      urgent: `${credential.isUrgent}`,
    },
    value: credential.untilMs / 1_000,
  }));
  const series = Map.groupBy(samples, ({ labels }) => JSON.stringify(labels));
  return Array.from(series.values(), ([earliest]) => earliest!);
}

function* countPausedLogs({ groups, clock }: MetricSources): Steps<Sample[]> {
  if (groups.replica === undefined) return [];
  const names = yield* listPausedLogs(
    groups.serviceReplica.logs,
    clock.wallMs(),
  );
  return [{ value: names.length }];
}
