/**
 * Explains the keys of a topic's configuration that are stored but have no effect.
 * The CLI, the agent's log and DescribeConfigs report these explanations.
 */
import {
  MESSAGE_BYTES_DEFAULT,
  PROPOSAL_BYTES_MAX,
  RECORD_FRAMING_BYTES,
} from "../../limits.ts";
import {
  COMPACTION_DURATIONS,
  LOG_SETTINGS,
  RETENTION_SETTINGS,
} from "./setting_table.ts";

type Configs = Readonly<Record<string, string>>;

const POLICY = LOG_SETTINGS.compactionMode.kafkaKey;

/** The keys that never have an effect, by the reason. */
const KEYS_BY_REASON: Readonly<Record<string, readonly string[]>> = {
  "writes and elections always need a majority of the voters": [
    "min.insync.replicas",
    "unclean.leader.election.enable",
  ],
  "partitions are never reassigned": [
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.replicas",
  ],
  "the agents' --fsync applies": ["flush.messages", "flush.ms"],
  "producers choose the level": [
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
  ],
  "all topics share their segments, which the agents manage": [
    "file.delete.delay.ms",
    "index.interval.bytes",
    "preallocate",
    "segment.bytes",
    "segment.index.bytes",
    "segment.jitter.ms",
    "segment.ms",
  ],
  "the ratio is 0.5; set max.compaction.lag.ms to compact sooner": [
    "min.cleanable.dirty.ratio",
  ],
  "an archive covers all topics": [
    "remote.copy.lag.bytes",
    "remote.copy.lag.ms",
    "remote.log.copy.disable",
    "remote.log.delete.on.disable",
    "remote.storage.enable",
  ],
  "the agents' --local-bytes applies": [
    "local.retention.bytes",
    "local.retention.ms",
  ],
  "only the format of Kafka 0.11 and later is served": [
    "message.downconversion.enable",
    "message.format.version",
  ],
  "the agents' limit on the size of a record applies": [
    "max.decompressed.message.bytes",
  ],
  "the dead records of a share group stay in their partition": [
    "errors.deadletterqueue.group.enable",
  ],
};

const REASONS: ReadonlyMap<string, string> = new Map(
  Object.entries(KEYS_BY_REASON).flatMap(([reason, keys]) =>
    keys.map((key) => [key, reason] as const)
  ),
);

/** The keys that apply only if the cleanup policy includes the given item. */
const REQUIRED_POLICIES: ReadonlyMap<string, string> = new Map([
  ...RETENTION_SETTINGS.map(({ kafkaKey }) => [kafkaKey, "delete"] as const),
  ...COMPACTION_DURATIONS.map(({ kafkaKey }) => [kafkaKey, "compact"] as const),
  ["max.compaction.lag.ms", "compact"],
]);

/** Returns a warning for each of the keys that a configuration sets without an effect. */
export function findIgnoredConfigs(
  keys: readonly string[],
  configs: Configs,
): string[] {
  return keys.filter((key) => key in configs).flatMap((key) =>
    explainIgnoredConfig(key, configs) ?? []
  );
}

/** Returns why a key has no effect in a configuration, or undefined if it has one. */
export function explainIgnoredConfig(
  key: string,
  configs: Configs,
): string | undefined {
  const { [key]: value, [POLICY]: policy = "delete" } = configs;
  if (REASONS.has(key)) return `${key} has no effect: ${REASONS.get(key)}`;
  if (value === undefined) return undefined;
  if (
    key === "compression.type" && value !== "producer" &&
    value !== "uncompressed"
  ) {
    return `${key}=${value} has no effect: batches keep the codec of their producer`;
  }
  if (key === "max.message.bytes") return explainSizeLimit(key, Number(value));
  const required = REQUIRED_POLICIES.get(key);
  if (!required || policy.includes(required) || value === "-1") {
    return undefined;
  }
  const [current, remedy] = policy === ""
    ? ["empty", required]
    : [policy, "compact,delete"];
  return `${key} has no effect while ${POLICY} is ${current}; to apply it, use --config ${POLICY}=${remedy}`;
}

/** Returns where a topic's size limit does not apply because another limit is lower. */
function explainSizeLimit(key: string, bytes: number): string | undefined {
  if (!(bytes > MESSAGE_BYTES_DEFAULT - RECORD_FRAMING_BYTES)) return undefined;
  const requestLimit =
    `${key} does not raise --message-bytes-max (by default ${MESSAGE_BYTES_DEFAULT}): only Kafka producers can store a larger record, and a restore or a copy of it fails unless the target raises that option`;
  return bytes > PROPOSAL_BYTES_MAX
    ? `${key} has no effect above ${PROPOSAL_BYTES_MAX}, the maximum size of a batch. ${requestLimit}`
    : requestLimit;
}
