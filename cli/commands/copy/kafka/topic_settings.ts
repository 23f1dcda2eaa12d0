/** Reads the effective settings of Kafka topics, and selects those that matter here. */
import { explainIgnoredConfig } from "../../../../core/cluster/logs/ignored_configs.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { toSourceError } from "../../../../net/kafka_client/errors.ts";
import type { KafkaClient } from "../../../../net/kafka_client/types.ts";
import { DESCRIBE_CONFIGS } from "../../../../net/protocol/kafka/messages/topics.ts";
import type { ValueOf } from "../../../../net/protocol/kafka/schema.ts";
import { CONFIG_KEYS } from "../../../../net/service/topics/config_keys.ts";
import type { Problem } from "./types.ts";

/** The settings of a topic. After a blocking problem, it must not be created. */
export interface TopicSettings {
  readonly configs: Record<string, string>;
  readonly problems: Problem[];
}
type Description = ValueOf<typeof DESCRIBE_CONFIGS.response>["results"][number];

const TOPICS_PER_REQUEST = 200;
/** Kafka's codes for a topic as a resource, and as the source of a value. */
const TOPIC = { resourceType: 2, configSource: 1 };
/** The keys of vendors that concern only their storage and replication. */
const STORAGE_KEY = /tier|remote|local|segment|flush|placement|replica|caching/;

/** Returns the settings of each topic, including those that it inherits from its broker. */
export async function readTopicSettings(
  source: KafkaClient,
  names: readonly string[],
): Promise<Map<string, TopicSettings>> {
  const settings = new Map<string, TopicSettings>();
  for (let start = 0; start < names.length; start += TOPICS_PER_REQUEST) {
    const resources = names.slice(start, start + TOPICS_PER_REQUEST)
      .map((name) => ({
        resourceType: TOPIC.resourceType,
        resourceName: name,
      }));
    const { results } = await source.send(DESCRIBE_CONFIGS, { resources });
    for (const item of results) settings.set(item.resourceName, select(item));
  }
  return settings;
}

/** Returns the differences between two sets of settings, as in "retention.ms from 5 to 7". */
export function listChanges(
  from: Readonly<Record<string, string>>,
  to: Readonly<Record<string, string>>,
): string[] {
  const format = (value: string | undefined): string => value ?? "the default";
  return listChangedKeys(from, to)
    .map((key) => `${key} from ${format(from[key])} to ${format(to[key])}`);
}

/** Returns the command that changes the settings of TOPIC, or undefined if they are equal. */
export function formatSetCommand(
  from: Readonly<Record<string, string>>,
  to: Readonly<Record<string, string>>,
): string | undefined {
  const flags = listChangedKeys(from, to).map((key) =>
    to[key] === undefined ? `--unset ${key}` : `--config ${key}=${to[key]}`
  );
  if (flags.length === 0) return undefined;
  return `\`proglog topics set TOPIC ${flags.join(" ")}\``;
}

function listChangedKeys(
  from: Readonly<Record<string, string>>,
  to: Readonly<Record<string, string>>,
): string[] {
  return Object.keys({ ...from, ...to }).sort()
    .filter((key) => from[key] !== to[key]);
}

/** Returns the time for which a topic keeps its tombstones, or Infinity unless it is compacted. */
export function getTombstoneMs(
  { configs }: Pick<TopicSettings, "configs">,
): number {
  if (!configs["cleanup.policy"]?.includes("compact")) return Infinity;
  const key = "delete.retention.ms";
  return Number(configs[key] ?? CONFIG_KEYS.get(key)!.defaultValue);
}

/**
 * Returns the age of unread records at which a reader is at risk. That is when less than a
 * day, or less than half of the retention, remains. In a compacted topic, it is also half
 * of the time for which tombstones are kept, or any age if they are kept for under a day.
 */
export function getSafeLagMs(configs: Record<string, string>): number {
  const retentionMs = Number(configs["retention.ms"] ?? -1);
  const tombstoneMs = getTombstoneMs({ configs });
  return Math.min(
    retentionMs < 0
      ? Infinity
      : Math.min(retentionMs / 2, retentionMs - DAY_MS),
    tombstoneMs < DAY_MS ? 0 : tombstoneMs / 2,
  );
}

/** Like `getSafeLagMs`, for the records that compaction removes once they are superseded. */
export function getSafeCompactionLagMs(
  configs: Record<string, string>,
): number {
  const lagMs = getCompactionLagMs(configs);
  return lagMs < DAY_MS ? 0 : lagMs / 2;
}

/** Returns the time for which a topic keeps superseded records, or Infinity unless it is compacted. */
function getCompactionLagMs(configs: Record<string, string>): number {
  return configs["cleanup.policy"]?.includes("compact")
    ? Number(configs["min.compaction.lag.ms"] ?? 0)
    : Infinity;
}

/** Returns the size of unread records at which a reader is at risk: half of the size limit. */
export function getSafeLagBytes(configs: Record<string, string>): number {
  const bytesMax = Number(configs["retention.bytes"] ?? -1);
  return bytesMax < 0 ? Infinity : bytesMax / 2;
}

/** Reports whether a topic has `retention.bytes`. */
export function hasSizeLimit(configs: Record<string, string>): boolean {
  return isLimited(getSafeLagBytes(configs));
}

/** Reports whether a log can reach a lag. Kafka's users write the largest integer for "never". */
export function isLimited(lag: number): boolean {
  return lag <= Number.MAX_SAFE_INTEGER;
}

/** Reports whether retention deletes records earlier in one topic than in another. */
export function retainsLess(
  configs: Record<string, string>,
  other: Record<string, string>,
): boolean {
  return ["retention.ms", "retention.bytes"].some((key) => {
    const getLimit = (it: Record<string, string>): number => {
      const limit = Number(it[key] ?? -1);
      return limit < 0 ? Infinity : limit;
    };
    return getLimit(configs) < getLimit(other);
  });
}

/**
 * Reports whether a record is so far in the future that it would lose more than a tenth of its
 * retention. On the target, it ages from the time of its copy.
 */
export function expiresEarly(
  configs: Record<string, string>,
  timeMs: number,
): boolean {
  const retentionMs = Number(configs["retention.ms"] ?? -1);
  return retentionMs >= 0 && timeMs - Date.now() > retentionMs / 10;
}

/** Reports whether compaction removes records earlier in one topic than in another. */
export function compactsSooner(
  configs: Record<string, string>,
  other: Record<string, string>,
): boolean {
  return getCompactionLagMs(configs) < getCompactionLagMs(other) ||
    getTombstoneMs({ configs }) < getTombstoneMs({ configs: other });
}

/** Reports whether retention or compaction removes records earlier in one topic than in another. */
export function keepsLess(
  configs: Record<string, string>,
  other: Record<string, string>,
): boolean {
  return retainsLess(configs, other) || compactsSooner(configs, other);
}

/** Returns the settings after those changes from one set to another that remove no record earlier. */
export function applyHarmlessChanges(
  from: Readonly<Record<string, string>>,
  to: Readonly<Record<string, string>>,
): Record<string, string> {
  const between = { ...from };
  for (const key of Object.keys({ ...from, ...to })) {
    const changed = { ...from, [key]: to[key]! };
    if (!keepsLess(changed, from)) between[key] = to[key]!;
  }
  return between;
}

function select(description: Description): TopicSettings {
  const { resourceName: name, errorCode, configs: items } = description;
  const { configs, problems }: TopicSettings = { configs: {}, problems: [] };
  const report = (message: string, isBlocking = false) =>
    problems.push({ kind: "setting", name, message, isBlocking });
  const all = Object.fromEntries(items.map((c) => [c.name, c.value ?? ""]));
  const deletes = all["cleanup.policy"]?.includes("delete");
  if (deletes === undefined || (deletes && !all["retention.ms"])) {
    const action = "read the topic's retention with DescribeConfigs";
    const { message } = toSourceError(errorCode, action);
    report(errorCode ? message : `Cannot ${action}: it is missing`, true);
    return { configs, problems };
  }
  if (deletes) configs["retention.bytes"] = "-1";
  for (const { name: key, configSource } of items) {
    // Redpanda writes -1 to keep tombstones forever.
    const isForever = key === "delete.retention.ms" && all[key] === "-1";
    const value = isForever ? `${2n ** 63n - 1n}` : all[key]!;
    const definition = CONFIG_KEYS.get(key);
    const isRetention = key.startsWith("retention.");
    if (!definition?.isValid(value)) {
      const isOff = /^(false|disabled|none|)$/.test(value);
      const isBlocking = !!definition &&
        (isRetention || key === "cleanup.policy");
      const isOwn = configSource === TOPIC.configSource && !isOff;
      if (isBlocking || (isOwn && !STORAGE_KEY.test(key))) {
        report(`${key}=${value} is not supported, and not copied`, isBlocking);
      }
    } else if (isRetention ? deletes : key === "max.message.bytes") {
      // These are stored even if they are Kafka's defaults, since an agent's may differ.
      configs[key] = value;
    } else if (value !== definition.defaultValue) {
      const reason = explainIgnoredConfig(key, all);
      if (reason === undefined) configs[key] = value;
      else if (key === "compression.type") report(reason);
    }
  }
  return { configs, problems };
}
