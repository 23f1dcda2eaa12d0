/**
 * Converts between the replicated state of a log and its description and
 * settings in the API.
 */
import {
  type Compaction,
  COMPACTION_LABELS,
  isCompacted,
  mayHaveGaps,
  readCompactionLabels,
} from "../../../core/cluster/logs/compaction_settings.ts";
import { visibleLabels } from "../../../core/cluster/features/feature_state.ts";
import type { LogChange } from "../../../core/cluster/logs/log_commands.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import {
  COMPACTION_DURATIONS,
  mapCompactionDurations,
} from "../../../core/cluster/logs/setting_table.ts";
import type { GroupReplica } from "../replica.ts";
import { sumHiddenBytes } from "./hidden_space.ts";
import { isProducerChange } from "../../../core/cluster/logs/setting_rules.ts";

/**
 * The settings of a log. A retention limit of 0 means unlimited, and undefined
 * selects the agent's default.
 */
export interface LogSettings {
  readonly retentionBytes?: number | undefined;
  readonly retentionMs?: number | undefined;
  /** The labels of the log. In a request, an empty value removes the label. */
  readonly labels: Readonly<Record<string, string>>;
  /** The compaction labels in typed form. A description has it if the log may have gaps. */
  readonly compaction?: CompactionSettings | undefined;
}

/** The compaction settings of a log. In a request, undefined keeps a value. */
export type CompactionSettings =
  & { readonly enabled?: boolean | undefined }
  & { readonly [Name in keyof Compaction]?: number | undefined };

/** The state and settings of a log. Times are milliseconds since the epoch. */
export interface LogInfo {
  readonly name: string;
  /** The ID of the log. It survives a rename and is never reused. */
  readonly id: number;
  readonly lowestOffset: number;
  readonly nextOffset: number;
  /** The offset at which reads stop. It is set while an open transaction withholds records. */
  readonly stableOffset?: number | undefined;
  readonly sizeBytes: number;
  /** The size of the hidden logs of its topic. It is set for partition 0, unless it is 0. */
  readonly hiddenBytes?: number | undefined;
  /** Whether `settings` omits what the caller may not see. */
  readonly hasHiddenSettings?: boolean | undefined;
  /** The time of the latest append. */
  readonly appendedMs: number;
  readonly createdMs: number;
  readonly createdBy: string;
  readonly settings?: LogSettings | undefined;
  /** The log's topic. It and the next two fields are set if it has several partitions. */
  readonly topic?: string | undefined;
  readonly partition?: number | undefined;
  readonly partitionCount?: number | undefined;
  /** The encoded base of a Durable Stream. It is set only on request. */
  readonly streamBase?: Uint8Array | undefined;
}

/** Returns the description of a log. */
export function describeLog(
  { logs, topics, transactions }: Pick<
    GroupReplica,
    "logs" | "topics" | "transactions"
  >,
  log: LogState,
): LogInfo {
  const stableOffset = transactions.getStableOffset(log.id);
  // A row with the totals of a topic has no stable offset.
  const isWithholding = stableOffset < log.nextOffset &&
    log.nextOffset === logs.nextOffset(log.id);
  const found = topics.findByLog(log.id);
  const hiddenBytes = found?.partition === 0
    ? sumHiddenBytes({ logs }, found.topic.logIds)
    : 0;
  const info = {
    ...describeState(log),
    ...(isWithholding && { stableOffset }),
    ...(hiddenBytes > 0 && { hiddenBytes }),
  };
  if (found === undefined || found.topic.logIds.length === 1) return info;
  const { topic: { name, logIds }, partition } = found;
  return { ...info, topic: name, partition, partitionCount: logIds.length };
}

/** Reports whether a label holds the state of an HTTP stream or of a copy. */
export function isStateLabel(key: string): boolean {
  return key.startsWith("stream.") || isProducerChange({ labels: [[key, ""]] });
}

function describeState(log: LogState): LogInfo {
  const { name, id, nextOffset, sizeBytes, appendedMs, createdMs, createdBy } =
    log;
  return {
    name,
    id,
    lowestOffset: log.startOffset,
    nextOffset,
    sizeBytes,
    appendedMs,
    createdMs,
    createdBy,
    settings: {
      retentionBytes: toApiLimit(log.retentionBytes),
      retentionMs: toApiLimit(log.retentionMs),
      labels: Object.fromEntries(visibleLabels(log)),
      ...(mayHaveGaps(log) && { compaction: describeCompaction(log) }),
    },
  };
}

function describeCompaction(log: LogState): CompactionSettings {
  const durations = readCompactionLabels(log);
  return {
    enabled: isCompacted(log),
    ...mapCompactionDurations(({ name }) =>
      Math.min(durations[name], Number.MAX_SAFE_INTEGER)
    ),
  };
}

/** Converts a retention limit to the form of the API, in which 0 means no limit. */
export function toApiLimit(limit: number | undefined): number | undefined {
  return limit === Infinity ? 0 : limit;
}

/** Returns the change that applies the given settings to a log, or to a new one. */
export function toLogChange(
  settings: LogSettings | undefined,
  log?: LogState,
): LogChange {
  if (settings === undefined) return {};
  const { retentionBytes, retentionMs, compaction = {} } = settings;
  const labels = new Map(Object.entries(settings.labels));
  const { enabled } = compaction;
  const { mode } = COMPACTION_LABELS;
  // A log that was never compacted needs no label to disable compaction.
  const hasMode = labels.has(mode) || (log !== undefined && mayHaveGaps(log));
  if (enabled || (enabled === false && hasMode)) {
    labels.set(mode, enabled ? "on" : "off");
  }
  for (const { name, label } of COMPACTION_DURATIONS) {
    if (compaction[name] !== undefined) {
      labels.set(label, `${compaction[name]}`);
    }
  }
  return {
    retentionBytes: retentionBytes === 0 ? Infinity : retentionBytes,
    retentionMs: retentionMs === 0 ? Infinity : retentionMs,
    labels,
  };
}
