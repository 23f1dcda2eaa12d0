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
export function negotiateFormat(accept: string): MetricsFormat {
  return /application\/openmetrics-text\s*;\s*version=1\.0\.0/.test(accept)
    ? "openmetrics"
    : "text";
}

/** Reads all metrics and returns the body of a scrape response. */
export function formatMetrics(
  metrics: readonly Metric[],
  format: MetricsFormat,
): string {
  const texts = metrics.map((metric) => formatMetric(metric, format));
  return `${texts.join("")}${format === "openmetrics" ? "# EOF\n" : ""}`;
}

function formatMetric(metric: Metric, format: MetricsFormat): string {
  const { name, help, type } = metric;
  const family = format === "openmetrics" && type === "counter"
    ? name.replace(/_total$/, "")
    : name;
  const lines = [
    `# HELP ${family} ${escapeText(help)}`,
    `# TYPE ${family} ${type}`,
  ];
  for (const { value, labels = {} } of metric.read()) {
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
