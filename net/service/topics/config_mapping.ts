/**
 * Converts between the configuration of a topic and the settings of its logs.
 * The logs are authoritative, because the native API can change them too. The
 * stored configuration supplies the keys that have no effect on the logs, such as
 * `retention.ms` while the policy is only `compact`.
 */
import {
  COMPACTION_LABELS,
  isCompacted,
} from "../../../core/cluster/logs/compaction_settings.ts";
import type {
  LogChange,
  RetentionLimit,
} from "../../../core/cluster/logs/log_commands.ts";
import type { LogSettings } from "../../../core/cluster/logs/log_settings.ts";
import type { RetentionLimits } from "../../../core/cluster/retention/retention.ts";
import {
  COMPACTION_DURATIONS,
  LOG_SETTINGS,
  RETENTION_SETTINGS,
} from "../../../core/cluster/logs/setting_table.ts";
import type { TopicConfigs } from "../../../core/cluster/topics/topic_commands.ts";
import {
  type ConfigChange,
  ConfigOperation,
} from "../../rpc/gen/proglog/v1/topics_pb.ts";
import type { Plain } from "../../rpc/types.ts";
import {
  configError,
  parseConfigValue,
  requireConfigKey,
  splitList,
} from "./config_keys.ts";

const POLICY = LOG_SETTINGS.compactionMode.kafkaKey;
/** The largest number that a compaction label holds. In milliseconds, 31,000 years. */
const NUMBER_MAX = 10 ** 15 - 1;

/** Returns the configuration that is in effect, given the log of partition 0. */
export function readConfigs(
  stored: TopicConfigs,
  log: LogSettings,
): Map<string, string> {
  const configs = new Map(stored);
  const storedPolicy = parsePolicy(stored);
  const compacts = isCompacted(log);
  const keepsAll = !compacts &&
    RETENTION_SETTINGS.every(({ name }) => log[name] === Infinity);
  if (keepsAll && stored.get(POLICY) === "") return configs;
  const deletes = !compacts ||
    RETENTION_SETTINGS.some(({ name }) => Number.isFinite(log[name])) ||
    (storedPolicy.compacts && storedPolicy.deletes);
  if (compacts !== storedPolicy.compacts || deletes !== storedPolicy.deletes) {
    const policy = [compacts && "compact", deletes && "delete"];
    configs.set(POLICY, policy.filter(Boolean).join(","));
  }
  for (const { kafkaKey: key, name } of RETENTION_SETTINGS) {
    const limit = log[name];
    if (limit === undefined) {
      if (deletes) configs.delete(key);
    } else if (limit !== parseLimit(stored.get(key))) {
      configs.set(key, formatLimit(limit));
    }
  }
  if (!compacts) return configs;
  for (const { kafkaKey: key, label } of COMPACTION_DURATIONS) {
    const value = log.labels.get(label);
    if (value === undefined) configs.delete(key);
    else if (value !== toLabel(stored.get(key))) configs.set(key, value);
  }
  return configs;
}

/**
 * Returns the change that gives a log the settings of a configuration. A
 * compacted log does not inherit the agent's limits, so the policy
 * `compact,delete` copies them from `defaults`.
 */
export function toLogChange(
  configs: TopicConfigs,
  defaults: RetentionLimits,
): LogChange {
  const { compacts, deletes } = parsePolicy(configs);
  const toLimit = (key: string, defaultLimit: number): RetentionLimit => {
    // With an empty policy, the log must not inherit the agent's limits.
    if (!deletes) return compacts ? "default" : Infinity;
    const isCopied = compacts && defaultLimit !== Infinity;
    return parseLimit(configs.get(key)) ??
      (isCopied ? defaultLimit : "default");
  };
  const labels = new Map<string, string>();
  labels.set(COMPACTION_LABELS.mode, compacts ? "on" : "off");
  for (const { kafkaKey: key, label } of COMPACTION_DURATIONS) {
    labels.set(label, compacts ? toLabel(configs.get(key)) : "");
  }
  const { retentionBytes, retentionMs } = LOG_SETTINGS;
  return {
    retentionBytes: toLimit(retentionBytes.kafkaKey, defaults.bytesMax),
    retentionMs: toLimit(retentionMs.kafkaKey, defaults.ageMaxMs),
    labels,
  };
}

/**
 * Returns the change that takes the logs of a topic from one configuration to the
 * next. A partition may have settings of its own, so the change has only those that
 * `keys` names, and those that a new policy puts into or out of effect.
 */
export function toPartialLogChange(
  { before, after, keys }: {
    readonly before: TopicConfigs;
    readonly after: TopicConfigs;
    readonly keys: ReadonlySet<string>;
  },
  defaults: RetentionLimits,
): LogChange {
  const previous = toLogChange(before, defaults);
  const next = toLogChange(after, defaults);
  const { compacts, deletes } = parsePolicy(after);
  const limits = RETENTION_SETTINGS.filter(({ kafkaKey: key, name: field }) =>
    keys.has(deletes ? key : POLICY) || previous[field] !== next[field]
  ).map(({ name }) => [name, next[name]]);
  const namedLabels: readonly string[] = [
    ...keys.has(POLICY) ? [COMPACTION_LABELS.mode] : [],
    ...COMPACTION_DURATIONS.flatMap(({ kafkaKey: key, label }) =>
      compacts && keys.has(key) ? [label] : []
    ),
  ];
  const labels = [...next.labels!].filter(([label, value]) =>
    namedLabels.includes(label) || previous.labels!.get(label) !== value
  );
  return { ...Object.fromEntries(limits), labels: new Map(labels) };
}

/** Reports whether the cleanup policy of a partition is `compact` without `delete`. */
export function isOnlyCompacted(
  stored: TopicConfigs,
  log: LogSettings,
): boolean {
  const { compacts, deletes } = parsePolicy(readConfigs(stored, log));
  return compacts && !deletes;
}

/** Returns a configuration with changes applied. Throws `invalid_argument`. */
export function applyConfigChanges(
  current: TopicConfigs,
  changes: readonly Plain<ConfigChange>[],
  requireKey: typeof requireConfigKey = requireConfigKey,
): TopicConfigs {
  const configs = new Map(current);
  for (const change of changes) {
    const { key, operation } = change;
    const definition = requireKey(key);
    const { type, defaultValue } = definition;
    if (operation === ConfigOperation.DELETE) {
      configs.delete(key);
    } else if (operation === ConfigOperation.SET) {
      configs.set(key, parseConfigValue(key, change.value, definition));
    } else if (type === "list") {
      const list = editList(configs.get(key) ?? defaultValue, change);
      configs.set(key, parseConfigValue(key, list));
    } else {
      throw configError(`Cannot add to or remove from "${key}": not a list`);
    }
  }
  return configs;
}

function editList(
  list: string,
  { key, operation, value }: Plain<ConfigChange>,
): string {
  const items = splitList(list);
  const operands = splitList(parseConfigValue(key, value));
  switch (operation) {
    case ConfigOperation.APPEND:
      return [...items, ...operands].join(",");
    case ConfigOperation.SUBTRACT:
      return items.filter((item) => !operands.includes(item)).join(",");
    default:
      throw configError(`Unknown operation ${operation} on "${key}"`);
  }
}

/** Formats a retention limit. Kafka writes -1 for no limit. */
export function formatLimit(limit: number): string {
  return limit === Infinity ? "-1" : `${limit}`;
}

/** Parses a retention limit. 0 becomes 1, because the native API reads 0 as no limit. */
function parseLimit(value: string | undefined): number | undefined {
  if (value === undefined) return undefined;
  const limit = Number(value);
  return limit < 0 || limit > NUMBER_MAX ? Infinity : Math.max(1, limit);
}

function toLabel(value: string | undefined): string {
  return value === undefined ? "" : `${Math.min(Number(value), NUMBER_MAX)}`;
}

function parsePolicy(
  configs: TopicConfigs,
): { readonly compacts: boolean; readonly deletes: boolean } {
  const policy = splitList(configs.get(POLICY) ?? "delete");
  return {
    compacts: policy.includes("compact"),
    deletes: policy.includes("delete"),
  };
}
