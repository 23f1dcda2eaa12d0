/**
 * Metrics of cursors (stored consumer positions) and consumer groups: their lag,
 * and how soon retention will delete unprocessed records. Only the leader
 * exports them, so that sums across nodes are correct.
 */
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import type { Metric, Sample } from "../../telemetry/metrics.ts";
import {
  type ConsumerSources,
  type CursorLag,
  EMPTY_REPORT,
  type GroupLag,
  LagSurvey,
} from "./lag_survey.ts";

/** A metric with at most one series for each lag. */
interface LagMetric<Lag> extends Omit<Metric, "read"> {
  readonly read: (lag: Lag) => number | undefined;
}

/** Returns the lag metrics of cursors and consumer groups. */
export function createConsumerMetrics(
  sources: ConsumerSources,
): readonly Metric[] {
  const survey = new LagSurvey(sources);
  let report = EMPTY_REPORT;
  const prepare = async (slicer: TimeSlicer): Promise<void> => {
    report = await survey.measure(slicer);
  };
  const metrics: Metric[] = [
    ...CURSOR_METRICS.map((metric) => ({
      ...metric,
      read: () =>
        report.cursors.flatMap((lag) =>
          toSamples({ log: lag.log, cursor: lag.ref.name }, metric.read(lag))
        ),
    })),
    {
      name: "proglog_consumer_omitted_cursors",
      help: "Cursors without series, because others lag more.",
      type: "gauge",
      read: () => [{ value: report.omittedCursorCount }],
    },
    {
      name: "proglog_consumer_unmeasured_positions",
      help:
        "Lagging cursors and uncommitted partitions whose age and time to loss are unknown.",
      type: "gauge",
      read: () => toSamples({}, report.unmeasuredCount),
    },
    ...GROUP_METRICS.map((metric) => ({
      ...metric,
      read: () =>
        report.groups.flatMap((lag) =>
          toSamples(
            { consumer_group: lag.group, topic: lag.topic },
            metric.read(lag),
          )
        ),
    })),
    {
      name: "proglog_group_omitted_pairs",
      help:
        "Pairs of a consumer group and a topic without series, because others lag more.",
      type: "gauge",
      read: () => [{ value: report.omittedGroupCount }],
    },
  ];
  return metrics.map((metric) => ({ ...metric, prepare }));
}

const CURSOR_METRICS: readonly LagMetric<CursorLag>[] = [
  {
    name: "proglog_consumer_lag_records",
    help:
      "Records between a cursor and the end of its partition, without jobs that wait on disk.",
    type: "gauge",
    read: ({ records }) => records,
  },
  {
    name: "proglog_consumer_lag_bytes",
    help: "Approximate bytes between a cursor and the end of its partition.",
    type: "gauge",
    read: ({ bytes }) => bytes,
  },
  {
    name: "proglog_consumer_lag_seconds",
    help: "Age of the oldest record that a cursor has not consumed.",
    type: "gauge",
    read: ({ times }) => toSeconds(times?.ageMs),
  },
  {
    name: "proglog_consumer_time_to_loss_seconds",
    help:
      "Time until retention deletes a record that a cursor has not consumed; absent if none is at risk.",
    type: "gauge",
    read: ({ times }) => toSeconds(times?.timeToLossMs),
  },
  {
    name: "proglog_consumer_lost_records",
    help: "Records deleted before a cursor consumed them.",
    type: "gauge",
    read: ({ lostRecords }) => lostRecords,
  },
  {
    name: "proglog_consumer_committed_offset",
    help: "Offset of a cursor.",
    type: "gauge",
    read: ({ nextOffset }) => nextOffset,
  },
];

const GROUP_METRICS: readonly LagMetric<GroupLag>[] = [
  {
    name: "proglog_group_lag_records",
    help:
      "Records of a topic that a consumer group has not consumed, including all those in partitions without a committed offset.",
    type: "gauge",
    read: ({ records }) => records,
  },
  {
    name: "proglog_group_uncommitted_partitions",
    help:
      "Partitions that have records but no committed offset of a consumer group.",
    type: "gauge",
    read: ({ uncommittedCount }) => uncommittedCount,
  },
  {
    name: "proglog_group_uncommitted_records",
    help:
      "Records in the partitions without a committed offset of a consumer group.",
    type: "gauge",
    read: ({ uncommittedRecords }) => uncommittedRecords,
  },
  {
    name: "proglog_group_lag_bytes",
    help:
      "Approximate bytes of a topic that a consumer group has not consumed.",
    type: "gauge",
    read: ({ bytes }) => bytes,
  },
  {
    name: "proglog_group_lag_seconds",
    help:
      "Age of the oldest record of a topic that a consumer group has not consumed.",
    type: "gauge",
    read: ({ times }) => toSeconds(times?.ageMs),
  },
  {
    name: "proglog_group_time_to_loss_seconds",
    help:
      "Time until retention deletes a record that a consumer group has not consumed; absent if none is at risk.",
    type: "gauge",
    read: ({ times }) => toSeconds(times?.timeToLossMs),
  },
  {
    name: "proglog_group_lost_records",
    help: "Records of a topic deleted before a consumer group consumed them.",
    type: "gauge",
    read: ({ lostRecords }) => lostRecords,
  },
];

function toSamples(
  labels: Readonly<Record<string, string>>,
  value: number | undefined,
): Sample[] {
  return value === undefined ? [] : [{ labels, value }];
}

/** Converts milliseconds to seconds, and keeps undefined. */
export function toSeconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1_000;
}
