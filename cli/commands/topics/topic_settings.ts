/** The options with which `proglog topics` sets the configuration of a topic. */
import {
  COMPACTION_DURATIONS,
  LOG_SETTINGS,
} from "../../../core/cluster/logs/setting_table.ts";
import { findIgnoredConfigs } from "../../../core/cluster/logs/ignored_configs.ts";
import { validateLabels } from "../../../core/cluster/logs/setting_rules.ts";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import { formatDuration, formatSize } from "../../../core/text/units.ts";
import type { LogChanges } from "../../../net/client/mod.ts";
import { addOptions, type OptionsOf } from "../../options/commander.ts";
import { logRetentionOptions } from "../../options/limit_options.ts";
import {
  commandLineOnly,
  listOption,
  repeatableOption,
} from "../../options/options.ts";
import { printNotice } from "../../terminal/output.ts";
import { parseKeyValue } from "../../text/units.ts";
import {
  compactionOptions,
  toCompactionChanges,
} from "./compaction_options.ts";

const POLICY = LOG_SETTINGS.compactionMode.kafkaKey;

type Configs = Readonly<Record<string, string>>;

/** Declares --config, the options that stand for one of its keys, and --label. */
export function topicSettingOptions() {
  const retention = logRetentionOptions();
  // A value in the environment or the config file is meant for an agent.
  retention.options.forEach(commandLineOnly);
  return addOptions(retention, compactionOptions()).addOption(
    commandLineOnly(
      repeatableOption(
        "--config <key=value>",
        "set a Kafka topic configuration, such as max.message.bytes=2000000",
        parseKeyValue,
      ),
    ),
  ).addOption(commandLineOnly(listOption(
    "--label <key=value>",
    "set a label; an empty value removes it",
    parseKeyValue,
  )));
}

/** Returns the settings of one log that the options change. */
export function toLogChanges(
  values: OptionsOf<typeof topicSettingOptions>,
): LogChanges {
  const { retentionBytes, retentionAge: retentionMs, label } = values;
  return {
    ...(retentionBytes !== undefined && { retentionBytes }),
    ...(retentionMs !== undefined && { retentionMs }),
    ...toCompactionChanges(values),
    labels: Object.fromEntries(label ?? []),
  };
}

/** Returns the labels of --label, if any, and prints their warnings. Throws `invalid_argument`. */
export function readLabels(
  { label }: OptionsOf<typeof topicSettingOptions>,
): Configs | undefined {
  const { errors: [message], warnings } = validateLabels(label);
  if (message !== undefined) {
    throw new ProglogError("invalid_argument", message);
  }
  warnings.forEach(printNotice);
  return label && Object.fromEntries(label);
}

/**
 * Returns the keys that the options set, and those that they return to their defaults.
 * Throws `invalid_argument` if they change a key twice.
 */
export function toTopicChanges(
  values: OptionsOf<typeof topicSettingOptions>,
  unset: readonly string[] = [],
): { readonly configs: Configs; readonly unset: readonly string[] } {
  const compaction = toCompactionChanges(values);
  const { retentionBytes, retentionMs } = LOG_SETTINGS;
  const policy = compaction.compact ? "compact" : "delete";
  const changes: (readonly [string, string | null | undefined])[] = [
    ...values.config ?? [],
    ...unset.map((key) => [key, null] as const),
    [retentionBytes.kafkaKey, toConfigValue(values.retentionBytes)],
    [retentionMs.kafkaKey, toConfigValue(values.retentionAge)],
    [POLICY, compaction.compact === undefined ? undefined : policy],
    ...COMPACTION_DURATIONS.map(({ kafkaKey, clientField }) =>
      [kafkaKey, toConfigValue(compaction[clientField])] as const
    ),
  ];
  const seen = new Set<string>();
  const result = { configs: new Map<string, string>(), unset: [] as string[] };
  for (const [key, value] of changes) {
    if (value === undefined) continue;
    if (seen.has(key)) {
      const message = `Cannot change ${quoteName(key)} twice in one command`;
      throw new ProglogError("invalid_argument", message);
    }
    seen.add(key);
    if (value === null) result.unset.push(key);
    else result.configs.set(key, value);
  }
  return { configs: Object.fromEntries(result.configs), unset: result.unset };
}

/** Returns the keys to which --retention-age and --retention-bytes give a limit. */
export function listLimitKeys(
  { retentionAge, retentionBytes }: OptionsOf<typeof topicSettingOptions>,
): string[] {
  return [
    ...Number.isFinite(retentionAge) ? [LOG_SETTINGS.retentionMs.kafkaKey] : [],
    ...Number.isFinite(retentionBytes)
      ? [LOG_SETTINGS.retentionBytes.kafkaKey]
      : [],
  ];
}

/** Throws `invalid_argument` if one of `keys` would have no effect in a configuration. */
export function checkKeysApply(
  keys: readonly string[],
  configs: Configs,
): void {
  const [reason] = findIgnoredConfigs(keys, configs);
  if (reason === undefined) return;
  throw new ProglogError("invalid_argument", `Nothing was changed: ${reason}`);
}

/** Reports whether the options set the age limit, or return it to its default. */
export function changesAgeLimit(
  { retentionAge, config = [], unset = [] }:
    & OptionsOf<typeof topicSettingOptions>
    & { readonly unset?: readonly string[] | undefined },
): boolean {
  const keys = [...config.map(([key]) => key), ...unset];
  return retentionAge !== undefined ||
    keys.includes(LOG_SETTINGS.retentionMs.kafkaKey);
}

/** Reports whether a configuration enables compaction. */
export function isCompacted(configs: Configs): boolean {
  return configs[POLICY]?.includes("compact") ?? false;
}

/** Reports whether a change of these keys may let compaction delete more records. */
export function affectsCompaction(keys: readonly string[]): boolean {
  return keys.includes(POLICY) ||
    COMPACTION_DURATIONS.some(({ kafkaKey }) => keys.includes(kafkaKey));
}

/** Formats the value of a key, followed by a readable form of a duration or size. */
export function formatConfigValue(key: string, value: string): string {
  if (value === "-1" && key.startsWith("retention.")) return "-1 (no limit)";
  if (!/^\d{4,15}$/.test(value)) return value;
  if (key.endsWith(".ms")) return `${value} (${formatDuration(+value)})`;
  return key.endsWith(".bytes") ? `${value} (${formatSize(+value)})` : value;
}

/** Returns the value of a key for an option, or null for its default. */
function toConfigValue(
  value: number | "default" | undefined,
): string | null | undefined {
  if (value === undefined) return undefined;
  if (value === "default") return null;
  return value === Infinity ? "-1" : `${value}`;
}
