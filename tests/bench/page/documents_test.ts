/** Tests that the README and docs/performance.md publish the same figures. */
import assert from "node:assert/strict";
import { type RowName, ROWS } from "../compare/catalog.ts";
import { type Measurement, readResults, type Results } from "../results.ts";
import { formatBaseline, selectPublished } from "./baseline.ts";
import { drawChart } from "./chart.ts";
import {
  CHART,
  DOCUMENTS,
  formatDetails,
  formatHeadline,
  formatReport,
  formatSummary,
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

Deno.test("formatReport() shows medians and marks the best rate and the best time", () => {
  assert.deepEqual(formatReport(RESULTS).split("\n").slice(-2), [
    "| 64 writers | 30,000/s | 6,000/s | **50,000/s** |",
    "| p50 to a live reader | 2 ms | **1 ms** | 3 ms |",
  ]);
});

Deno.test("formatDetails() omits the goals and the lines of the performance page", () => {
  assert.match(formatSummary(RESULTS), /30,000\/s/);
  const details = formatDetails(RESULTS);
  assert.match(details, /p50 to a live reader/);
  assert.doesNotMatch(details, /30,000\/s/);
  assert.doesNotMatch(formatDetails(KAFKA_RESULTS), /at least 0\.8/);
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
  figures: [
    ...measure("java-produce-1k: megabytes_per_s", "MB/s", {
      "proglog": [30],
      "Kafka": [60],
      "syncing Kafka": [10],
      "floor": [90],
    }),
    ...measure("java-consume-1k: megabytes_per_s", "MB/s", {
      proglog: [30],
      Kafka: [60],
    }),
    ...measure("java-consume-100: megabytes_per_s", "MB/s", {
      proglog: [30],
      Kafka: [60],
    }),
    ...measure("java-consume-1k: cpu_s_per_gb", "s/GB", {
      proglog: [2.2],
      Kafka: [0.9],
    }),
  ],
};

Deno.test("the documents show both configurations of Kafka, and a missed goal", () => {
  assert.deepEqual(formatHeadline(KAFKA_RESULTS).split("\n\n"), [
    "- Kafka's Java client writes 30 MB/s (Kafka: 60 MB/s; syncing Kafka: 10 MB/s).",
    "Without syncs, Kafka writes up to 2.0 times as fast.",
  ]);
  assert.match(
    formatReport(KAFKA_RESULTS),
    /\| 0\.50 .* at least 0\.8 \| NO \|$/,
  );
  assert.ok(!listMissingRows(KAFKA_RESULTS).includes("java-produce-1k"));
});

Deno.test("formatSummary() shows the CPU time per GB beside a rate against Kafka", () => {
  assert.equal(
    formatSummary(KAFKA_RESULTS).split("\n").at(-1),
    "| reading with the Java client | 30 MB/s (2.2 s/GB) | **60 MB/s** (0.9 s/GB) |  |",
  );
});

Deno.test("the documents show no figure or ratio of a peer that was warming up", () => {
  const figures = KAFKA_RESULTS.figures.map((figure): Measurement =>
    figure.system === "Kafka"
      ? { ...figure, caveat: "still warming up" }
      : figure
  );
  const results = { ...KAFKA_RESULTS, figures };
  const page = formatReport(results);
  assert.match(page, /still warming up \| at least 0\.8 \| unknown \|$/);
  const all = page + formatHeadline(results) + drawChart(selectTables(results));
  assert.doesNotMatch(all, /60 MB|0\.9 s|0\.50|2\.0(×| times)|\*\*/);
  assert.ok(listMissingRows(results).includes("java-produce-1k"));
});

Deno.test("the documents show no figure or ratio of a peer from saturated cores", () => {
  const figures = measure("cloud-many: records_per_s", "/s", {
    "proglog": [900],
    "proglog over HTTP": [600],
    "NATS": [300],
  }).map((figure): Measurement => ({ ...figure, caveat: "cores saturated" }));
  const results = { ...RESULTS, figures };
  const page = formatReport(results);
  assert.match(page, /\| 64 writers \| 900\/s \| cores saturated \|/);
  assert.match(page, /cores saturated \| at least 1\.5 \| unknown \|$/);
  assert.doesNotMatch(
    page + drawChart(selectTables(results)),
    /300\/s|3\.0|\*\*/,
  );
  // Another run on the same machine would saturate its cores again.
  assert.ok(!listMissingRows(results).includes("cloud-many"));
});

Deno.test("the performance page omits the floor, which is no peer", () => {
  const figures = measure("one: records_per_s", "/s", {
    proglog: [80],
    floor: [100],
  });
  const results = { ...RESULTS, figures };
  const page = formatReport(results);
  assert.match(page, /\| 1 writer \| 100\/s \| 0\.80 /);
  assert.match(page, /against the floor .* at least 0\.75 \| yes \|$/);
  assert.doesNotMatch(formatSummary(results), /floor|100\/s/);
});

const BASELINE_RESULTS: Results = {
  ...RESULTS,
  baseline: "proglog 0.7.0",
  figures: [
    ...measure("command: mean_ms", "ms", {
      "proglog": [100, 110, 120],
      "proglog (baseline)": [300, 300, 300],
    }),
    ...measure("write-16-tls: records_per_s", "/s", {
      "proglog": [70, 80, 90],
      "proglog (baseline)": [100, 100, 100],
    }),
    ...measure("live: p99_ms", "ms", {
      "proglog": [3, 3, 1],
      "proglog (baseline)": [2, 2, 2],
    }),
  ],
};

Deno.test("selectPublished() omits the baseline and the rows that only detect regressions", () => {
  const { baseline, figures } = selectPublished(BASELINE_RESULTS);
  assert.equal(baseline, undefined);
  assert.deepEqual(figures.map(({ name, system }) => [name, system]), [
    ["command: mean_ms", "proglog"],
    ["live: p99_ms", "proglog"],
  ]);
});

Deno.test("formatBaseline() marks the rates and the times that are worse", () => {
  const verdicts = formatBaseline(BASELINE_RESULTS).split("\n").slice(2)
    .map((line) => line.split("|").at(-2)!.trim());
  assert.deepEqual(verdicts, ["no", "YES", "in some rounds"]);
});

Deno.test("listMissingRows() lists a row whose baseline is needed and has no result", () => {
  const rows: RowName[] = ["command"];
  const list = (results: Results) =>
    listMissingRows(results, { rows, needsBaseline: true });
  assert.deepEqual(list(BASELINE_RESULTS), []);
  const figures = BASELINE_RESULTS.figures.slice(0, 1);
  assert.deepEqual(list({ ...BASELINE_RESULTS, figures }), rows);
});
