/**
 * The configuration keys of a Kafka topic, with their types, defaults and valid
 * values. config_mapping.ts applies some of them to logs, and
 * core/cluster/topics/topic_settings.ts parses others. The rest are only stored, and
 * core/cluster/logs/ignored_configs.ts gives the reasons.
 */
import { COMPACTION_DURATIONS } from "../../../core/cluster/logs/setting_table.ts";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";

/** The definition of a configuration key. */
export interface ConfigKey {
  readonly type: "boolean" | "string" | "int" | "long" | "double" | "list";
  readonly defaultValue: string;
  /** The valid values, worded to follow "expected". */
  readonly expected: string;
  readonly isValid: (value: string) => boolean;
}

/** Maximum length of a value. Valid values are ASCII. */
const VALUE_CHARS_MAX = 255;
const INT_MAX = 2n ** 31n - 1n;
const LONG_MAX = 2n ** 63n - 1n;
const LONG_MIN = -LONG_MAX - 1n;

const REPLICA_LIST: ConfigKey = {
  type: "list",
  defaultValue: "",
  expected: '"*" or a list of PARTITION:BROKER',
  isValid: (value) =>
    value === "*" || splitList(value).every((item) => /^\d+:\d+$/.test(item)),
};

/** The keys that a topic accepts, except for the compaction durations. */
const OTHER_KEYS: Readonly<Record<string, ConfigKey>> = {
  "cleanup.policy": {
    type: "list",
    defaultValue: "delete",
    expected: '"delete", "compact", both or neither',
    isValid: (value) =>
      splitList(value).every((item) => /^(delete|compact)$/.test(item)),
  },
  "compression.gzip.level": int(-1n, { min: -1n, max: 9n }),
  "compression.lz4.level": int(9n, { min: 1n, max: 17n }),
  "compression.type": oneOf(
    ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"],
  ),
  "compression.zstd.level": int(3n, { min: -131_072n, max: 22n }),
  "errors.deadletterqueue.group.enable": boolean("false"),
  "file.delete.delay.ms": long(60_000n),
  "flush.messages": long(1n, { min: 1n }),
  "flush.ms": long(0n),
  "follower.replication.throttled.replicas": REPLICA_LIST,
  "index.interval.bytes": int(4_096n),
  "leader.replication.throttled.replicas": REPLICA_LIST,
  "local.retention.bytes": long(-2n, { min: -2n }),
  "local.retention.ms": long(-2n, { min: -2n }),
  "max.compaction.lag.ms": long(LONG_MAX, { min: 1n }),
  "max.decompressed.message.bytes": int(INT_MAX - 8n, {
    min: 1n,
    max: INT_MAX - 8n,
  }),
  "max.message.bytes": int(1_048_588n),
  "message.downconversion.enable": boolean("false"),
  "message.format.version": {
    type: "string",
    defaultValue: "3.0-IV1",
    expected: "a Kafka version",
    isValid: (value) => /^\d+(\.\d+){1,3}(-IV\d+)?$/.test(value),
  },
  "message.timestamp.after.max.ms": long(LONG_MAX),
  "message.timestamp.before.max.ms": long(LONG_MAX),
  "message.timestamp.difference.max.ms": long(LONG_MAX),
  "message.timestamp.type": oneOf(["CreateTime", "LogAppendTime"]),
  "min.cleanable.dirty.ratio": {
    type: "double",
    defaultValue: "0.5",
    expected: "a number from 0 to 1",
    isValid: (value) => /^[\d.][\d.eE+-]*$/.test(value) && Number(value) <= 1,
  },
  "min.insync.replicas": int(1n, { min: 1n }),
  "preallocate": boolean("false"),
  "remote.copy.lag.bytes": long(-1n, { min: -1n }),
  "remote.copy.lag.ms": long(0n, { min: -1n }),
  "remote.log.copy.disable": boolean("false"),
  "remote.log.delete.on.disable": boolean("false"),
  "remote.storage.enable": boolean("false"),
  "retention.bytes": long(-1n, { min: LONG_MIN }),
  "retention.ms": long(-1n, { min: -1n }),
  "segment.bytes": int(1_073_741_824n, { min: 14n }),
  "segment.index.bytes": int(10_485_760n, { min: 4n }),
  "segment.jitter.ms": long(0n),
  "segment.ms": long(604_800_000n, { min: 1n }),
  "unclean.leader.election.enable": boolean("false"),
};

/** All keys that a topic accepts, in alphabetical order. */
export const CONFIG_KEYS: ReadonlyMap<string, ConfigKey> = new Map(
  [
    ...Object.entries(OTHER_KEYS),
    ...COMPACTION_DURATIONS.map(({ kafkaKey, defaultMs }) =>
      [kafkaKey, long(BigInt(defaultMs))] as const
    ),
  ].sort(([a], [b]) => a < b ? -1 : 1),
);

/** Returns the definition of a key. Throws `invalid_argument` if it is unknown. */
export function requireConfigKey(key: string): ConfigKey {
  const definition = CONFIG_KEYS.get(key);
  if (definition !== undefined) return definition;
  throw configError(`Unknown topic configuration ${quoteName(key)}`);
}

/** Validates a value and returns it in canonical form. Throws `invalid_argument`. */
export function parseConfigValue(
  key: string,
  text: string,
  { type, expected, isValid }: ConfigKey = requireConfigKey(key),
): string {
  const isShort = text.length <= VALUE_CHARS_MAX;
  const value = isShort ? normalize(type, text.trim()) : undefined;
  if (value !== undefined && isValid(value)) return value;
  throw configError(
    `Invalid value ${quoteName(text)} of "${key}": expected ${
      isShort ? expected : `at most ${VALUE_CHARS_MAX} characters`
    }`,
  );
}

/** Returns the items of a comma-separated list. */
export function splitList(value: string): string[] {
  return value.trim() === "" ? [] : value.split(",").map((item) => item.trim());
}

/** Returns the error for an invalid configuration. */
export function configError(message: string): ProglogError {
  return new ProglogError("invalid_argument", message, {
    details: { kind: "topic_config" },
  });
}

function normalize(type: ConfigKey["type"], value: string): string {
  if (type === "list") return [...new Set(splitList(value))].join(",");
  return type === "boolean" ? value.toLowerCase() : value;
}

function long(
  defaultValue: bigint,
  { min = 0n, max = LONG_MAX }: { min?: bigint; max?: bigint } = {},
): ConfigKey {
  return {
    type: "long",
    defaultValue: `${defaultValue}`,
    expected: `a whole number from ${min} to ${max}`,
    isValid: (value) =>
      /^[+-]?\d+$/.test(value) && BigInt(value) >= min && BigInt(value) <= max,
  };
}

/** Returns a key whose values are 32-bit integers. */
export function int(
  defaultValue: bigint,
  range: { min?: bigint; max?: bigint } = {},
): ConfigKey {
  return { ...long(defaultValue, { max: INT_MAX, ...range }), type: "int" };
}

/** Returns a key with a fixed set of values. The first is the default. */
export function oneOf(values: readonly [string, ...string[]]): ConfigKey {
  return {
    type: "string",
    defaultValue: values[0],
    expected: `one of ${values.join(", ")}`,
    isValid: (value) => values.includes(value),
  };
}

/** Returns a key whose values are "true" and "false". */
export function boolean(defaultValue: "true" | "false"): ConfigKey {
  return { ...oneOf(["true", "false"]), type: "boolean", defaultValue };
}
