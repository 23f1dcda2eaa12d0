/** Tests the Prometheus and OpenMetrics exposition formats. */
import assert from "node:assert/strict";
import { Histogram } from "../../../core/collections/histogram.ts";
import { finishSteps } from "../../../core/timing/steps.ts";
import {
  formatMetrics,
  type Metric,
  negotiateFormat,
} from "../../../net/telemetry/metrics.ts";

const METRICS: readonly Metric[] = [
  {
    name: "proglog_tests_total",
    help: 'A \\ and\na "line".',
    type: "counter",
    read: () => [
      { value: 3, labels: { log: 'a"b\\c\nd' } },
      { value: 0 },
    ],
  },
  {
    name: "proglog_test_seconds",
    help: "Durations.",
    type: "histogram",
    read: () => [{ value: createHistogram(), labels: { path: "loop" } }],
  },
];

function createHistogram(): Histogram {
  const histogram = new Histogram({ unit: 0.1, bucketCount: 3 });
  for (const value of [0, 0.1, 0.11, 0.2, 0.4, 0.41, 9e9]) {
    histogram.observe(value);
  }
  return histogram;
}

const SCRAPED = METRICS.map((metric) => ({
  ...metric,
  samples: [...metric.read()],
}));

Deno.test("formatMetrics() writes counters and histograms in the Prometheus text format", () => {
  assert.equal(
    finishSteps(formatMetrics(SCRAPED, "text")),
    `# HELP proglog_tests_total A \\\\ and\\na "line".
# TYPE proglog_tests_total counter
proglog_tests_total{log="a\\"b\\\\c\\nd"} 3
proglog_tests_total 0
# HELP proglog_test_seconds Durations.
# TYPE proglog_test_seconds histogram
proglog_test_seconds_bucket{path="loop",le="0.1"} 2
proglog_test_seconds_bucket{path="loop",le="0.2"} 4
proglog_test_seconds_bucket{path="loop",le="0.4"} 5
proglog_test_seconds_bucket{path="loop",le="+Inf"} 7
proglog_test_seconds_sum{path="loop"} 9000000001.22
proglog_test_seconds_count{path="loop"} 7
`,
  );
});

Deno.test("formatMetrics() omits _total from OpenMetrics family names and ends with EOF", () => {
  const text = finishSteps(formatMetrics(SCRAPED, "openmetrics"));
  assert.match(text, /^# TYPE proglog_tests counter$/m);
  assert.match(text, /^proglog_tests_total\{.*\} 3$/m);
  assert.ok(text.endsWith("\n# EOF\n"));
});

Deno.test("negotiateFormat() chooses OpenMetrics only if the scraper accepts version 1.0.0", () => {
  const prometheus =
    "application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;q=0.75,text/plain;version=0.0.4;q=0.5,*/*;q=0.1";
  assert.equal(negotiateFormat(prometheus), "openmetrics");
  assert.equal(negotiateFormat("text/plain"), "text");
  assert.equal(negotiateFormat(""), "text");
});

Deno.test("the buckets of a duration histogram range from 0.1 ms to 6.6 s", () => {
  const { bounds } = Histogram.ofSeconds();
  assert.deepEqual(
    [bounds[0], bounds[3], bounds.at(-1)],
    [0.0001, 0.0008, 6.5536],
  );
});
