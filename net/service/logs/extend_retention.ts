/**
 * Decides what a change to the log of partition 0 means for its topic. That log has
 * the topic's name, and its limits are reported as those of the topic. A limit that
 * keeps more therefore applies to all partitions. Anything that could delete more
 * applies only to the named log.
 */
import {
  getCompaction,
  isCompacted,
} from "../../../core/cluster/logs/compaction_settings.ts";
import type { LogChange } from "../../../core/cluster/logs/log_commands.ts";
import {
  applyLogChange,
  type LogSettings,
} from "../../../core/cluster/logs/log_settings.ts";
import {
  effectiveLimits,
  type RetentionLimits,
} from "../../../core/cluster/retention/retention.ts";
import {
  COMPACTION_DURATIONS,
  type CompactionDuration,
  LOG_SETTINGS,
} from "../../../core/cluster/logs/setting_table.ts";
import type { LogId } from "../../../core/ids.ts";
import type { GroupReplica } from "../replica.ts";

/** A setting whose higher values keep more records. */
interface Limit {
  readonly noun: string;
  /** Returns the part of a change that sets this limit, if there is one. */
  select(change: LogChange): LogChange | undefined;
  /** Returns the value that is in effect, or undefined if the log has none. */
  read(log: LogSettings, defaults: RetentionLimits): number | undefined;
}

const LIMITS: readonly Limit[] = [
  {
    noun: LOG_SETTINGS.retentionBytes.noun,
    select: ({ retentionBytes }) =>
      retentionBytes === undefined ? undefined : { retentionBytes },
    read: (log, defaults) => effectiveLimits(log, defaults).bytesMax,
  },
  {
    noun: LOG_SETTINGS.retentionMs.noun,
    select: ({ retentionMs }) =>
      retentionMs === undefined ? undefined : { retentionMs },
    read: (log, defaults) => effectiveLimits(log, defaults).ageMaxMs,
  },
  ...COMPACTION_DURATIONS.map(compactionLimit),
];

/** The effect on a topic of a change to its first log. */
export interface TopicEffect {
  /** The remarks for the plan of the change. */
  readonly remarks: readonly string[];
  /**
   * Yields the changes of the other partitions. Each is computed when it is
   * requested, from the settings and the partitions at that time.
   */
  extensions(): Iterable<{ readonly id: LogId; readonly change: LogChange }>;
}

/** Returns the effect of a change that has not been applied yet. */
export function findTopicEffect(
  { logs, topics, retention }: GroupReplica,
  id: LogId,
  change: LogChange,
): TopicEffect {
  const found = topics.findByLog(id);
  if (found?.partition !== 0 || found.topic.logIds.length === 1) {
    return { remarks: [], extensions: () => [] };
  }
  const before = logs.settings(id)!;
  const after = applyLogChange(before, change);
  const named = LIMITS.filter((limit) => limit.select(change) !== undefined);
  const lowered = named.filter((limit) =>
    (limit.read(after, retention) ?? 0) < (limit.read(before, retention) ?? 0)
  );
  const raised = named.filter((limit) => !lowered.includes(limit));
  function* extensions() {
    for (const other of topics.findByLog(id)?.topic.logIds.slice(1) ?? []) {
      const log = logs.settings(other);
      const parts = raised.map((limit) => limit.select(change)!)
        .filter((part, n) =>
          log !== undefined && keepsMore(raised[n]!, { log, part, retention })
        );
      if (parts.length > 0) yield { id: other, change: mergeChanges(parts) };
    }
  }
  const localNouns = lowered.map(({ noun }) => noun)
    .concat(
      isCompacted(before) === isCompacted(after) ? [] : "compaction mode",
    );
  const { name, logIds: { length } } = found.topic;
  const topic = `the ${length} partitions of topic ${name}`;
  const extendedCount = [...extensions()].length;
  const remarks = [
    extendedCount > 0 &&
    `the higher limit also applies to ${extendedCount} more of ${topic}`,
    localNouns.length > 0 &&
    `only partition 0 of ${topic} gets the new ${
      localNouns.join(" and ")
    }; change all of them with \`proglog topics set ${name}\``,
  ].filter((remark) => remark !== false);
  return { remarks, extensions };
}

/** Reports whether `part`, which sets `limit`, makes a log keep more records. */
function keepsMore(
  limit: Limit,
  { log, part, retention }: {
    readonly log: LogSettings;
    readonly part: LogChange;
    readonly retention: RetentionLimits;
  },
): boolean {
  const changed = applyLogChange(log, part);
  const [before, after] = [log, changed].map((it) => limit.read(it, retention));
  if (before === undefined || after === undefined) return false;
  // An equal limit of its own protects the log from a lower default of another agent.
  const replacesDefault = countOwnLimits(changed) > countOwnLimits(log);
  return after > before || (after === before && replacesDefault);
}

function countOwnLimits({ retentionBytes, retentionMs }: LogSettings): number {
  return Number(retentionBytes !== undefined) +
    Number(retentionMs !== undefined);
}

function mergeChanges(parts: readonly LogChange[]): LogChange {
  const labels = new Map(parts.flatMap(({ labels = [] }) => [...labels]));
  return Object.assign({}, ...parts, { labels });
}

function compactionLimit({ name, noun, label }: CompactionDuration): Limit {
  return {
    noun,
    select: ({ labels }) =>
      labels?.has(label)
        ? { labels: new Map([[label, labels.get(label)!]]) }
        : undefined,
    read: (log) => getCompaction(log)?.[name],
  };
}
