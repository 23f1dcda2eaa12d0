/** The topic configuration that the new target of a copy inherits from its source. */
import { isConfigInherited } from "../../../core/cluster/logs/setting_rules.ts";
import { LOG_SETTINGS } from "../../../core/cluster/logs/setting_table.ts";
import { type ErrorCode, isProglogError } from "../../../core/errors.ts";
import type { LogChanges, LogInfo } from "../../../net/client/mod.ts";
import type { CopySide, DescribedSide } from "./copy_side.ts";

type Configs = Readonly<Record<string, string>>;

/** The keys that are also settings of a log. A partition may have its own values. */
const LOG_KEYS: readonly string[] = Object.values(LOG_SETTINGS)
  .flatMap((row) => "kafkaKey" in row ? [row.kafkaKey] : []);

/** The errors with which a permission or a name rejects a topic request. */
const REJECTIONS: readonly ErrorCode[] = [
  "conflict",
  "invalid_argument",
  "not_found",
  "permission_denied",
];

/** Divides a configuration into the keys that a copy inherits and those that it omits. */
export function splitConfigs(
  configs: Configs,
): { readonly inherited: Configs; readonly omitted: Configs } {
  const { inherited = [], omitted = [] } = Object.groupBy(
    Object.entries(configs),
    ([key]) => isConfigInherited("copy", key) ? "inherited" : "omitted",
  );
  return {
    inherited: Object.fromEntries(inherited),
    omitted: Object.fromEntries(omitted),
  };
}

/** Formats the warning about keys that a target did not get. */
export function formatOmittedConfigs(target: string, configs: Configs): string {
  const list = Object.entries(configs).map((entry) => entry.join("=")).join(
    " and ",
  );
  return `a copy does not inherit ${list}; to configure ${target}, use \`proglog topics set\``;
}

/** Creates a log with `settings` and with the configuration of the source's topic. */
export async function createConfiguredLog(
  { source, target: { client, log }, onWarning }: {
    readonly source: DescribedSide;
    readonly target: CopySide;
    readonly onWarning: (message: string) => void;
  },
  settings: LogChanges,
): Promise<LogInfo> {
  const configs = await readTopicOnlyConfigs(source);
  if (isEmpty(configs)) return await client.logs.create(log, settings);
  const { labels, ...limits } = settings;
  // Creating a topic does not need "admin", but it cannot set labels.
  if (isEmpty({ ...labels, ...limits })) {
    const topic = await client.topics.create(log, { configs }).catch(
      ignoreRejection,
    );
    if (topic !== undefined) return await client.logs.describe(log);
  }
  const info = await client.logs.create(log, settings);
  try {
    await client.topics.set(log, { configs });
  } catch (error) {
    if (!isProglogError(error)) throw error;
    onWarning(`${error.message}, so ${formatOmittedConfigs(log, configs)}`);
  }
  return info;
}

/** Returns the inherited keys of a log's topic that are not settings of the log. */
async function readTopicOnlyConfigs(
  { client, info }: DescribedSide,
): Promise<Configs> {
  const topic = await client.topics.describe(info.topic ?? info.name).catch(
    ignoreRejection,
  );
  const { inherited } = splitConfigs(topic?.configs ?? {});
  return Object.fromEntries(
    Object.entries(inherited).filter(([key]) => !LOG_KEYS.includes(key)),
  );
}

function ignoreRejection(error: unknown): undefined {
  if (!isProglogError(error) || !REJECTIONS.includes(error.code)) throw error;
}

function isEmpty(values: object): boolean {
  return Object.keys(values).length === 0;
}
