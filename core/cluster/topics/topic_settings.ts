/**
 * Parses the keys of a topic's configuration that take effect without a setting
 * of its logs. They do not affect how a replica applies a command.
 */
import type { TopicConfigs } from "./topic_commands.ts";

/** The settings of a topic that affect its records. A limit that is not set is Infinity. */
export interface TopicSettings {
  /** Maximum size of a record batch. */
  readonly messageBytesMax: number;
  /** Whether compressed batches are stored and served as their producers sent them. */
  readonly keepsCompression: boolean;
  /** Whether a new record's time is that of its producer or of its append. */
  readonly timestampType: "CreateTime" | "LogAppendTime";
  /** Maximum time by which a producer's timestamp may precede the leader's clock. */
  readonly timestampBeforeMaxMs: number;
  /** Maximum time by which a producer's timestamp may follow the leader's clock. */
  readonly timestampAfterMaxMs: number;
  /** Maximum time for which a superseded record of a compacted topic stays on disk. */
  readonly compactionLagMaxMs: number;
}

/** Returns the settings of a valid configuration. */
export function parseTopicSettings(configs: TopicConfigs): TopicSettings {
  // Kafka writes 2^63 - 1 for a limit that is not set.
  const findLimit = (key: string): number | undefined => {
    const limit = Number(configs.get(key));
    return Number.isSafeInteger(limit) ? limit : undefined;
  };
  const isAppendTime =
    configs.get("message.timestamp.type") === "LogAppendTime";
  const differenceMaxMs = findLimit("message.timestamp.difference.max.ms") ??
    Infinity;
  return {
    messageBytesMax: findLimit("max.message.bytes") ?? Infinity,
    keepsCompression: configs.get("compression.type") !== "uncompressed",
    timestampType: isAppendTime ? "LogAppendTime" : "CreateTime",
    timestampBeforeMaxMs: findLimit("message.timestamp.before.max.ms") ??
      differenceMaxMs,
    timestampAfterMaxMs: findLimit("message.timestamp.after.max.ms") ??
      differenceMaxMs,
    compactionLagMaxMs: findLimit("max.compaction.lag.ms") ?? Infinity,
  };
}
