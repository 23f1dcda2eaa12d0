/** Generates the reference of Kafka APIs and of the differences from Apache Kafka. */
import { explainIgnoredConfig } from "../../core/cluster/logs/ignored_configs.ts";
import { CONFIG_KEYS } from "../../net/service/topics/config_keys.ts";
import type { Api } from "../../net/protocol/kafka/schema.ts";
import { DIFFERENCES, type IntendedDifference } from "./kafka_differences.ts";
import { SUITE_DIFFERENCES } from "./kafka_suite_differences.ts";
import { renderTable } from "./markdown_table.ts";

const MESSAGES = new URL("../../net/protocol/kafka/messages/", import.meta.url);
/** The file of the APIs that always fail. */
const UNSUPPORTED_FILE = "unsupported.ts";

/** Returns the page in Markdown. */
export async function generateKafkaPage(): Promise<string> {
  const header = ["APIs", "difference and reason", "values: Kafka / proglog"];
  const suiteRows = SUITE_DIFFERENCES.map((
    { suite, tests, reason },
  ) => [suite, `\`${tests.source}\``, reason]);
  return `# Kafka protocol

This page lists the APIs of the [Kafka port](../kafka.md), the responses that differ
from those of Apache Kafka 4.4, and the topic settings without an effect.

## Differences

A [test](../contributing/testing.md#comparison-with-kafka) sends the same requests
to both brokers, and fails on any difference that this table lacks. In fields and
values, \`*\` stands for any text.

${renderTable([header, ...DIFFERENCES.map(formatDifference)])}
These tests of Kafka clients fail because of an intended difference:

${renderTable([["client", "tests", "reason"], ...suiteRows])}
## Settings without an effect

Agents validate and store these topic settings, and reject unknown ones. If you set
one, or one that the cleanup policy disables, \`proglog topics\` prints a warning and
the leader logs it. DescribeConfigs gives the reason as the setting's documentation.
The replication factor has no effect either: every node stores every partition.

${renderTable([["settings", "reason"], ...listIgnoredSettings()])}
## APIs

${
  renderTable([
    ["key", "API", "versions", "response"],
    ...await listApiRows(),
  ])
}`;
}

function formatDifference(row: IntendedDifference): string[] {
  const values = Object.entries(row.fields).map(([path, [kafka, proglog]]) =>
    `\`${path}\`: \`${kafka}\` / \`${proglog}\``
  );
  return [
    row.apis.join(", ") + (row.versions ? ` (versions ${row.versions})` : ""),
    row.reason +
    (row.unlessKafkaDefaults
      ? " `--kafka-defaults` removes this difference."
      : ""),
    values.join("<br>"),
  ];
}

/** Returns the topic settings that never have an effect, in one row per reason. */
function listIgnoredSettings(): string[][] {
  const keysByReason = Map.groupBy(
    CONFIG_KEYS.keys(),
    (key) => explainIgnoredConfig(key, {})?.split("has no effect: ")[1],
  );
  return [...keysByReason].flatMap(([reason, keys]) =>
    reason ? [[keys.map((key) => `\`${key}\``).join(", "), reason]] : []
  );
}

/** Returns a row for each API that the message tables define, ordered by key. */
async function listApiRows(): Promise<string[][]> {
  const rows = new Map<number, string[]>();
  for (const file of Deno.readDirSync(MESSAGES)) {
    const response = file.name === UNSUPPORTED_FILE ? "always an error" : "";
    const tables: unknown = await import(new URL(file.name, MESSAGES).href);
    for (const { key, name, versionMin, versionMax } of findApis(tables)) {
      const versions = [...new Set([versionMin, versionMax])].join("–");
      rows.set(key, [String(key), name, versions, response]);
    }
  }
  return [...rows].sort(([a], [b]) => a - b).map(([, row]) => row);
}

function findApis(value: unknown): Api[] {
  if (typeof value !== "object" || value === null) return [];
  return "versionMax" in value
    ? [value as Api]
    : Object.values(value).flatMap(findApis);
}
