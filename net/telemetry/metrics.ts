/**
 * Defines metrics and formats them in the Prometheus text format 0.0.4 or in
 * OpenMetrics 1.0. There is no registry: subsystems keep their own counters,
 * and each metric reads them at scrape time.
 */
import type { Histogram } from "../../core/histogram.ts";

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
export function formatFor(accept: string): MetricsFormat {
  return /application\/openmetrics-text\s*;\s*version=1\.0\.0/.test(accept)
    ? "openmetrics"
    : "text";
}

/** Reads all metrics and returns the body of a scrape response. */
export function metricsText(
  metrics: readonly Metric[],
  format: MetricsFormat,
): string {
  const texts = metrics.map((metric) => metricText(metric, format));
  return `${texts.join("")}${format === "openmetrics" ? "# EOF\n" : ""}`;
}

function metricText(metric: Metric, format: MetricsFormat): string {
  const { name, help, type } = metric;
  const family = format === "openmetrics" && type === "counter"
    ? name.replace(/_total$/, "")
    : name;
  const lines = [
    `# HELP ${family} ${escaped(help)}`,
    `# TYPE ${family} ${type}`,
  ];
  for (const { value, labels = {} } of metric.read()) {
    if (typeof value === "number") lines.push(line(name, labels, value));
    else lines.push(...histogramLines(name, labels, value));
  }
  return `${lines.join("\n")}\n`;
}

function histogramLines(
  name: string,
  labels: Labels,
  { bounds, counts, sum }: Histogram,
): string[] {
  let count = 0;
  const buckets = counts.map((inBucket, n) => {
    count += inBucket;
    const le = numberText(bounds[n] ?? Infinity);
    return line(`${name}_bucket`, { ...labels, le }, count);
  });
  return [
    ...buckets,
    line(`${name}_sum`, labels, sum),
    line(`${name}_count`, labels, count),
  ];
}

function line(name: string, labels: Labels, value: number): string {
  const pairs = Object.entries(labels).map(([key, text]) =>
    `${key}="${escaped(text).replaceAll('"', '\\"')}"`
  );
  const shown = pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
  return `${name}${shown} ${numberText(value)}`;
}

function escaped(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll("\n", "\\n");
}

function numberText(value: number): string {
  if (value === Infinity) return "+Inf";
  return value === -Infinity ? "-Inf" : String(value);
}
