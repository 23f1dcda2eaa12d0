/** Tests that the README and docs/performance.md publish the same figures. */
import assert from "node:assert/strict";
import { type RowName, ROWS } from "../compare/catalog.ts";
import { type Measurement, readResults, type Results } from "../results.ts";
import { drawChart } from "./chart.ts";
import {
  CHART,
  DOCUMENTS,
  formatHeadline,
  formatPage,
  PUBLISHED_RESULTS,
  replaceFigures,
} from "./documents.ts";
import {
  listMissingRows,
  PUBLISHED_ROWS,
  selectTables,
  SUMMARY,
} from "./tables.ts";

const ROOT = new URL("../../../", import.meta.url).pathname;
const read = (path: string) => Deno.readTextFileSync(ROOT + path);

/** Removes the differences that `deno fmt` makes. */
const normalize = (text: string) => text.replace(/\s+|-{3,}/g, "");

function measure(
  name: string,
  unit: Measurement["unit"],
  runs: Record<string, number[]>,
): Measurement[] {
  return Object.entries(runs)
    .map(([system, runs]) => ({ name, unit, system, runs }));
}

const RESULTS: Results = {
  date: "2026-12-26",
  machine: "one",
  versions: ["NATS 2.1", "Redis 8.0"],
  figures: [
    ...measure("many: records_per_s", "/s", {
      proglog: [90_000, 20_000, 30_049],
      NATS: [5_000, 6_000, 7_000],
      Redis: [40_000, 50_000, 60_000],
    }),
    ...measure("live: p50_ms", "ms", { proglog: [2], NATS: [1], Redis: [3] }),
  ],
};

Deno.test("the README, the performance page and its chart show the published results", () => {
  const results = readResults(ROOT + PUBLISHED_RESULTS);
  for (const [path, format] of Object.entries(DOCUMENTS)) {
    const expected = replaceFigures(read(path), format(results));
    assert.equal(normalize(read(path)), normalize(expected), path);
  }
  const tables = selectTables(results, SUMMARY);
  const chart = read("docs/performance.md").includes("performance.svg")
    ? read(CHART)
    : drawChart([]);
  assert.equal(normalize(chart), normalize(drawChart(tables)));
});

Deno.test("the published results have a figure only for the contenders of its row", () => {
  const { figures } = readResults(ROOT + PUBLISHED_RESULTS);
  const others = figures.filter(({ name, system }) =>
    !ROWS[name.split(":")[0] as RowName].contenders.includes(system)
  );
  assert.deepEqual(others, []);
});

Deno.test("every rate in the README is also on the performance page", () => {
  const page = read("docs/performance.md");
  const rates = read("README.md").match(
    /\d[\d,.]*(( MB)?\/s\b|(?=\s+records\s+a\s+second))/g,
  ) ?? [];
  assert.deepEqual(rates.filter((rate) => !page.includes(rate)), []);
});

Deno.test("formatPage() shows medians and marks the best rate and the best time", () => {
  assert.deepEqual(formatPage(RESULTS).split("\n").slice(-2), [
    "| 64 writers | 30,000/s | 6,000/s | **50,000/s** |",
    "| p50 to a live reader | 2 ms | **1 ms** | 3 ms |",
  ]);
});

Deno.test("formatHeadline() repeats the page's figures and gives a peer's lead", () => {
  const withRedisAt = (rate: number) =>
    formatHeadline({
      ...RESULTS,
      figures: [
        ...RESULTS.figures,
        ...measure("one: records_per_s", "/s", {
          proglog: [100],
          Redis: [rate],
        }),
      ],
    }).split("\n\n");
  assert.deepEqual(withRedisAt(250), [
    "- With 64 writers and syncs, one node appends 30,000 records a second (NATS: 6,000; Redis: 50,000).",
    "Redis serves a single writer 2.5 times as fast.",
  ]);
  assert.equal(withRedisAt(90)[1], "");
});

Deno.test("selectTables() omits a row that failed for a peer", () => {
  const failures = [{ name: "many", system: "Redis", error: "refused" }];
  const [table] = selectTables({ ...RESULTS, failures });
  assert.deepEqual(table?.lines.map(({ row }) => row), ["live"]);
});

Deno.test("the performance page shows only rows that a run measures", () => {
  const rows = Object.values(SUMMARY).flat().map(({ row }) => row);
  assert.deepEqual(rows.filter((row) => !PUBLISHED_ROWS.includes(row)), []);
});

const KAFKA_RESULTS: Results = {
  ...RESULTS,
  versions: ["Kafka 4.4.0 on Java 25"],
  figures: measure("java-produce-1k: megabytes_per_s", "MB/s", {
    "proglog": [30],
    "Kafka": [60],
    "syncing Kafka": [10],
  }),
};

Deno.test("the documents show both configurations of Kafka, and a missed goal", () => {
  assert.deepEqual(formatHeadline(KAFKA_RESULTS).split("\n\n"), [
    "- Kafka's ProducerPerformance writes 30 MB/s (Kafka: 60 MB/s; syncing Kafka: 10 MB/s).",
    "Without syncs, Kafka writes up to 2.0 times as fast.",
  ]);
  assert.match(
    formatPage(KAFKA_RESULTS),
    /\| 0\.50 .* at least 0\.6 \| NO \|$/,
  );
  assert.ok(!listMissingRows(KAFKA_RESULTS).includes("java-produce-1k"));
});

Deno.test("the documents show no figure or ratio of a peer that was warming up", () => {
  const figures = KAFKA_RESULTS.figures.map((figure): Measurement =>
    figure.system === "Kafka" ? { ...figure, isWarmingUp: true } : figure
  );
  const results = { ...KAFKA_RESULTS, figures };
  const page = formatPage(results);
  assert.match(page, /still warming up \| at least 0\.6 \| unknown \|$/);
  const all = page + formatHeadline(results) + drawChart(selectTables(results));
  assert.doesNotMatch(all, /60 MB|0\.50|2\.0(×| times)|\*\*/);
  assert.ok(listMissingRows(results).includes("java-produce-1k"));
});
