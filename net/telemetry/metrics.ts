/**
 * Defines metrics and formats them in the Prometheus text format 0.0.4 or in
 * OpenMetrics 1.0. There is no registry: subsystems keep their own counters,
 * and each metric reads them at scrape time.
 */
import type { Histogram } from "../../core/collections/histogram.ts";
import { mapInSteps, type Steps } from "../../core/timing/steps.ts";
import type { TimeSlicer } from "../../core/timing/time_slicer.ts";

/** The label names and values of a series. */
export type Labels = Readonly<Record<string, string>>;

/** The current value of one series. */
export interface Sample {
  readonly value: number | Histogram;
  readonly labels?: Labels;
}

/** A metric family: all series that share a name. */
export interface Metric {
  /** The metric name, in base units. Only counters end in `_total`. */
  readonly name: string;
  readonly help: string;
  readonly type: "counter" | "gauge" | "histogram";
  /**
   * Computes what `read` returns, if that takes work proportional to a table. A scrape
   * calls a function that several metrics share once.
   */
  readonly prepare?: (slicer: TimeSlicer) => Promise<void>;
  readonly read: () => Iterable<Sample>;
}

/** An exposition format. */
export type MetricsFormat = "text" | "openmetrics";

/** The Content-Type header of each format. */
export const CONTENT_TYPES: Readonly<Record<MetricsFormat, string>> = {
  text: "text/plain; version=0.0.4; charset=utf-8",
  openmetrics: "application/openmetrics-text; version=1.0.0; charset=utf-8",
};

/** Chooses the format from a scraper's Accept header. */
export function negotiateFormat(accept: string): MetricsFormat {
  return /application\/openmetrics-text\s*;\s*version=1\.0\.0/.test(accept)
    ? "openmetrics"
    : "text";
}

/** A metric with the samples of one scrape. */
export interface ScrapedMetric extends Pick<Metric, "name" | "help" | "type"> {
  readonly samples: readonly Sample[];
}

/**
 * Reads all metrics. Calls must not overlap. The metrics that need no preparation are
 * read in one step, so they are consistent with each other.
 */
export async function scrapeMetrics(
  metrics: readonly Metric[],
  slicer: TimeSlicer,
): Promise<ScrapedMetric[]> {
  for (const prepare of new Set(metrics.map(({ prepare }) => prepare))) {
    await prepare?.(slicer);
  }
  const read = (metric: Metric): ScrapedMetric => ({
    ...metric,
    samples: [...metric.read()],
  });
  const direct = metrics.map((metric) =>
    metric.prepare ? undefined : read(metric)
  );
  return await slicer.run(
    mapInSteps(metrics.entries(), ([n, metric]) => direct[n] ?? read(metric)),
  );
}

/** Returns the body of a scrape response. */
export function* formatMetrics(
  metrics: readonly ScrapedMetric[],
  format: MetricsFormat,
): Steps<string> {
  const texts: string[] = [];
  for (const metric of metrics) texts.push(yield* formatMetric(metric, format));
  return `${texts.join("")}${format === "openmetrics" ? "# EOF\n" : ""}`;
}

function* formatMetric(
  metric: ScrapedMetric,
  format: MetricsFormat,
): Steps<string> {
  const { name, help, type } = metric;
  const family = format === "openmetrics" && type === "counter"
    ? name.replace(/_total$/, "")
    : name;
  const lines = [
    `# HELP ${family} ${escapeText(help)}`,
    `# TYPE ${family} ${type}`,
  ];
  for (const { value, labels = {} } of metric.samples) {
    yield;
    if (typeof value === "number") {
      lines.push(formatSample(name, labels, value));
    } else lines.push(...formatHistogram(name, labels, value));
  }
  return `${lines.join("\n")}\n`;
}

function formatHistogram(
  name: string,
  labels: Labels,
  { bounds, counts, sum }: Histogram,
): string[] {
  let cumulativeCount = 0;
  const buckets = counts.map((bucketCount, index) => {
    cumulativeCount += bucketCount;
    const le = formatNumber(bounds[index] ?? Infinity);
    return formatSample(`${name}_bucket`, { ...labels, le }, cumulativeCount);
  });
  return [
    ...buckets,
    formatSample(`${name}_sum`, labels, sum),
    formatSample(`${name}_count`, labels, cumulativeCount),
  ];
}

function formatSample(name: string, labels: Labels, value: number): string {
  const pairs = Object.entries(labels).map(([key, text]) =>
    `${key}="${escapeText(text).replaceAll('"', '\\"')}"`
  );
  const labelText = pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
  return `${name}${labelText} ${formatNumber(value)}`;
}

function escapeText(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll("\n", "\\n");
}

function formatNumber(value: number): string {
  if (value === Infinity) return "+Inf";
  return value === -Infinity ? "-Inf" : String(value);
}
