/**
 * The settings of a Kafka broker that change results for clients, but that a node cannot
 * vary. A variable or property may only ask for what the node does anyway. Any other
 * setting without an option, such as threads, buffers or the controller quorum, changes
 * no result.
 */
import { LOG_SETTINGS } from "../../../../core/cluster/logs/setting_table.ts";
import {
  SESSION_TIMEOUT_MAX_MS,
  SESSION_TIMEOUT_MIN_MS,
} from "../../../../core/kafka/limits.ts";
import { GROUP_KEYS } from "../../../../net/service/kafka/consumer_groups/group_settings.ts";

/** A setting that the node cannot vary. */
export interface FixedSetting {
  /** Reports whether the node already behaves as this value asks. */
  isMet(text: string): boolean;
  /** The step that replaces the setting. */
  readonly remedy: string;
}

const QUOTA: FixedSetting = {
  isMet: isUnlimited,
  remedy: "use `proglog access quotas set`",
};
const POLICY: FixedSetting = {
  isMet: () => false,
  remedy: "restrict clients with `proglog access`",
};
const SESSION_REMEDY =
  `keep session.timeout.ms between ${SESSION_TIMEOUT_MIN_MS} and ${SESSION_TIMEOUT_MAX_MS}`;

/** The fixed settings, by the name of their variable without KAFKA_. */
export const FIXED_SETTINGS: Readonly<Record<string, FixedSetting>> = {
  LOG_CLEANUP_POLICY: {
    isMet: (text) => text === "delete",
    remedy:
      "set cleanup.policy for each topic, as in KAFKA_CREATE_TOPICS=users:1:1:compact",
  },
  LOG_CLEANER_ENABLE: {
    isMet: isTrue,
    remedy: "create the topics with cleanup.policy=delete",
  },
  LOG_CLEANER_DELETE_RETENTION_MS: perTopic(
    "delete.retention.ms",
    (text) => Number(text) <= LOG_SETTINGS.tombstoneAgeMs.defaultMs,
  ),
  LOG_CLEANER_MIN_COMPACTION_LAG_MS: perTopic(
    "min.compaction.lag.ms",
    (text) => Number(text) <= LOG_SETTINGS.lagMs.defaultMs,
  ),
  LOG_CLEANER_MAX_COMPACTION_LAG_MS: perTopic(
    "max.compaction.lag.ms",
    isUnlimited,
  ),
  LOG_MESSAGE_TIMESTAMP_TYPE: perTopic(
    "message.timestamp.type",
    (text) => text === "CreateTime",
  ),
  LOG_MESSAGE_TIMESTAMP_AFTER_MAX_MS: perTopic(
    "message.timestamp.after.max.ms",
    isUnlimited,
  ),
  LOG_MESSAGE_TIMESTAMP_BEFORE_MAX_MS: perTopic(
    "message.timestamp.before.max.ms",
    isUnlimited,
  ),
  LOG_MESSAGE_TIMESTAMP_DIFFERENCE_MAX_MS: perTopic(
    "message.timestamp.difference.max.ms",
    isUnlimited,
  ),
  DELETE_TOPIC_ENABLE: {
    isMet: isTrue,
    remedy: "deny `delete` to *anonymous with `proglog access deny`",
  },
  CREATE_TOPIC_POLICY_CLASS_NAME: POLICY,
  ALTER_CONFIG_POLICY_CLASS_NAME: POLICY,
  QUOTA_PRODUCER_DEFAULT: QUOTA,
  QUOTA_CONSUMER_DEFAULT: QUOTA,
  GROUP_MIN_SESSION_TIMEOUT_MS: {
    isMet: (text) => Number(text) >= SESSION_TIMEOUT_MIN_MS,
    remedy: SESSION_REMEDY,
  },
  GROUP_MAX_SESSION_TIMEOUT_MS: {
    isMet: (text) => Number(text) <= SESSION_TIMEOUT_MAX_MS,
    remedy: SESSION_REMEDY,
  },
  GROUP_CONSUMER_ASSIGNORS: {
    isMet: (text) => /^[\w.]*uniform/i.test(text),
    remedy: "set group.remote.assignor in the consumers",
  },
  GROUP_CONSUMER_SESSION_TIMEOUT_MS: perGroup("consumer.session.timeout.ms"),
  GROUP_SHARE_SESSION_TIMEOUT_MS: perGroup("share.session.timeout.ms"),
  GROUP_SHARE_DELIVERY_COUNT_LIMIT: perGroup("share.delivery.count.limit"),
  GROUP_SHARE_RECORD_LOCK_DURATION_MS: perGroup(
    "share.record.lock.duration.ms",
  ),
};

/** Reports whether a duration or a size has 16 digits, which nobody means as a limit. */
export function isUnlimited(text: string): boolean {
  return /^\d{16,}$/.test(text);
}

function isTrue(text: string): boolean {
  return /^(true|yes)$/i.test(text);
}

function perTopic(key: string, isMet: FixedSetting["isMet"]): FixedSetting {
  return { isMet, remedy: `set ${key} for each topic` };
}

function perGroup(key: string): FixedSetting {
  return {
    isMet: (text) => text === GROUP_KEYS.get(key)!.defaultValue,
    remedy: `set ${key} for each group`,
  };
}
