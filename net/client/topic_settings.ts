/**
 * Translates the typed settings of a topic, which are those of a log, to the Kafka
 * configuration that the cluster stores.
 */
import {
  COMPACTION_DURATIONS,
  LOG_SETTINGS,
  RETENTION_SETTINGS,
} from "../../core/cluster/logs/setting_table.ts";
import { ProglogError } from "../../core/errors.ts";
import {
  type CheckedOptions,
  type Checks,
  invalidArgumentError,
  mapOf,
  optional,
  text,
} from "../../core/text/arguments.ts";
import {
  type LogCompaction,
  type LogRetention,
  SETTING_CHECKS,
} from "./logs.ts";

/** The retention, the compaction and the other configuration of a topic. A limit must not be 0. */
export interface TopicSettings extends LogRetention, LogCompaction {
  /**
   * Any settings by Kafka's keys, such as `{ "max.message.bytes": "65536" }`. A setting
   * must not be given in both forms.
   */
  readonly configs?: Readonly<Record<string, string>>;
}

/**
 * Validators for the fields of {@link TopicSettings}.
 * @internal
 */
export const TOPIC_SETTING_CHECKS = {
  ...SETTING_CHECKS,
  retentionMs: checkLimit,
  retentionBytes: checkLimit,
  configs: optional(mapOf(text)),
} satisfies Checks<TopicSettings>;

/** Checks a retention limit. It refuses 0, which could mean to keep everything or nothing. */
function checkLimit(
  value: unknown,
  name: string,
): number | "default" | undefined {
  const limit = SETTING_CHECKS.retentionMs(value, name);
  if (limit !== 0) return limit;
  throw invalidArgumentError(name, {
    actual: "0",
    expected: "a positive number, or Infinity to keep all records",
  });
}

type Configs = Readonly<Record<string, string>>;
type CheckedSettings = CheckedOptions<typeof TOPIC_SETTING_CHECKS> & {
  readonly unset?: readonly string[] | undefined;
};

const POLICY = LOG_SETTINGS.compactionMode.kafkaKey;
const LIMIT_KEYS = RETENTION_SETTINGS.map(({ kafkaKey }) => kafkaKey);
const NO_LIMIT = "-1";

/**
 * Returns the keys that `settings` sets in a topic with the configuration `current`, and
 * those that return to their defaults. Throws `invalid_argument` for a typed setting that
 * is also given by its key, or that could have no effect.
 * @internal
 */
export function toConfigChanges(
  settings: CheckedSettings,
  current: Configs = {},
): { readonly configs: Configs; readonly unset: readonly string[] } {
  const configs = { ...settings.configs };
  const unset = [...settings.unset ?? []];
  const set = (
    option: string,
    key: string,
    value: string | undefined,
  ): void => {
    if (key in configs || unset.includes(key)) {
      const expected = `"${option}" or the key "${key}"`;
      throw invalidArgumentError(option, { actual: "both", expected });
    }
    if (value === undefined) unset.push(key);
    else configs[key] = value;
  };
  for (const { name, kafkaKey } of RETENTION_SETTINGS) {
    const limit = settings[name];
    if (limit !== undefined) set(name, kafkaKey, formatLimit(limit));
  }
  const before = current[POLICY] ?? "delete";
  const policy = configs[POLICY] ??
    (unset.includes(POLICY) ? "delete" : before);
  const compacts = settings.compact ?? policy.includes("compact");
  const typedLimit = RETENTION_SETTINGS.find(({ name, kafkaKey }) =>
    settings[name] !== undefined && isLimit(configs[kafkaKey])
  );
  // Kafka applies the limits only under the policy "delete", and then all of them.
  if (
    settings.compact !== undefined || (typedLimit && !policy.includes("delete"))
  ) {
    const getLimit = (key: string): string | undefined =>
      configs[key] ??
        (before.includes("delete") && !unset.includes(key)
          ? current[key]
          : undefined);
    const hasLimit = LIMIT_KEYS.some((key) => isLimit(getLimit(key)));
    const option = settings.compact === undefined
      ? typedLimit!.name
      : "compact";
    set(
      option,
      POLICY,
      !compacts ? "delete" : hasLimit ? "compact,delete" : "compact",
    );
    // A compacted topic must not inherit the other limit from the agents.
    for (const key of compacts && hasLimit ? LIMIT_KEYS : []) {
      if (getLimit(key) === undefined) configs[key] = NO_LIMIT;
    }
  }
  for (const { clientField, kafkaKey } of COMPACTION_DURATIONS) {
    const durationMs = settings[clientField];
    if (durationMs === undefined) continue;
    if (!compacts) throw notCompactedError(clientField);
    set(clientField, kafkaKey, `${durationMs}`);
  }
  return { configs, unset: unset.filter((key) => !(key in configs)) };
}

/** Returns the value of a limit's key, or undefined for its default. */
function formatLimit(limit: number | "default"): string | undefined {
  if (limit === "default") return undefined;
  const isUnlimited = limit > Number.MAX_SAFE_INTEGER;
  return isUnlimited ? NO_LIMIT : `${Math.ceil(limit)}`;
}

function isLimit(value: string | undefined): boolean {
  return Number(value) >= 0;
}

function notCompactedError(option: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot set ${option}: the topic is not compacted; also pass compact: true`,
    { details: { argument: option } },
  );
}
