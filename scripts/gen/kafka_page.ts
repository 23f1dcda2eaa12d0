/** Generates the site's reference of Kafka APIs and of the differences from Apache Kafka. */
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

This page lists the APIs of the [Kafka port](../kafka.md), and the responses that
differ from those of Apache Kafka 4.4.

## Differences

A [test](../contributing/testing.md#comparison-with-kafka) sends the same requests
to both brokers, and fails on any difference that this table lacks. In fields and
values, \`*\` stands for any text.

${renderTable([header, ...DIFFERENCES.map(formatDifference)])}
These tests of Kafka clients fail because of an intended difference:

${renderTable([["client", "tests", "reason"], ...suiteRows])}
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
