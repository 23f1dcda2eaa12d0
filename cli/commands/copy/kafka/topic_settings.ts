/** Reads the effective settings of Kafka topics, and selects those that matter here. */
import { explainIgnoredConfig } from "../../../../core/cluster/logs/ignored_configs.ts";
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
const TOPIC_RESOURCE = 2;
/** The source of a value that is set on the topic itself. */
const TOPIC_SOURCE = 1;
/** The keys that are stored even with Kafka's default, because an agent's may differ. */
const PINNED_KEYS = ["retention.ms", "retention.bytes", "max.message.bytes"];
/** The keys of vendors that concern only their storage and replication. */
const STORAGE_KEY =
  /tier|remote|local|segment|flush|placement|replica|caching|leader/;

/** Returns the settings of each topic, including those that it inherits from its broker. */
export async function readTopicSettings(
  source: KafkaClient,
  names: readonly string[],
): Promise<Map<string, TopicSettings>> {
  const settings = new Map<string, TopicSettings>();
  for (let start = 0; start < names.length; start += TOPICS_PER_REQUEST) {
    const { results } = await source.send(DESCRIBE_CONFIGS, {
      resources: names.slice(start, start + TOPICS_PER_REQUEST).map((
        resourceName,
      ) => (
        { resourceType: TOPIC_RESOURCE, resourceName, configurationKeys: null }
      )),
    });
    for (const result of results) {
      settings.set(result.resourceName, selectSettings(result));
    }
  }
  return settings;
}

function selectSettings(
  { resourceName: name, errorCode, configs: described }: Description,
): TopicSettings {
  const configs: Record<string, string> = {};
  const problems: Problem[] = [];
  const report = (message: string, { isBlocking = false } = {}) =>
    problems.push({ kind: "setting", name, message, isBlocking });
  const all = Object.fromEntries(
    described.flatMap(({ name, value }) =>
      value === null ? [] : [[name, value]]
    ),
  );
  // Redpanda writes -1 to keep tombstones forever.
  if (all["delete.retention.ms"] === "-1") {
    all["delete.retention.ms"] = `${2n ** 63n - 1n}`;
  }
  const policy = all["cleanup.policy"];
  if (
    policy === undefined || (policy.includes("delete") && !all["retention.ms"])
  ) {
    const cause = errorCode === 0
      ? "The source does not report cleanup.policy and retention.ms"
      : toSourceError(errorCode, "read the topic's settings").message;
    report(
      `${cause}; the copy needs DescribeConfigs on the topic, and does not guess its retention`,
      { isBlocking: true },
    );
    return { configs, problems };
  }
  if (policy.includes("delete")) all["retention.bytes"] ??= "-1";
  for (const [key, value] of Object.entries(all)) {
    const definition = CONFIG_KEYS.get(key);
    const isOwn = described.some((item) =>
      item.name === key && item.configSource === TOPIC_SOURCE
    );
    const reason = key === "max.message.bytes"
      ? undefined
      : explainIgnoredConfig(key, all);
    if (definition === undefined) {
      if (
        isOwn && !STORAGE_KEY.test(key) &&
        !/^(false|disabled|none|)$/.test(value)
      ) {
        report(`${key}=${value} is not copied: proglog has no such setting`);
      }
    } else if (reason !== undefined) {
      if (key === "compression.type") report(reason);
    } else if (!definition.isValid(value)) {
      report(`${key}=${value} is not copied: expected ${definition.expected}`, {
        isBlocking: /^(cleanup|retention)\./.test(key),
      });
    } else if (PINNED_KEYS.includes(key) || value !== definition.defaultValue) {
      if (policy.includes("delete") || !key.startsWith("retention.")) {
        configs[key] = value;
      }
    }
  }
  return { configs, problems };
}
