/** The values that the comparisons record. */
import type { Measurement } from "../results.ts";

/** The unit of each recorded value, by its key in a report. */
export const UNITS = {
  records_per_s: "/s",
  megabytes_per_s: "MB/s",
  starting_megabytes_per_s: "MB/s",
  mean_ms: "ms",
  p50_ms: "ms",
  quiet_p50_ms: "ms",
  p99_ms: "ms",
  pause_ms: "ms",
  cpu_ms: "ms",
  cpu_us_per_record: "µs",
  cpu_s_per_gb: "s/GB",
  leader_cpu_us_per_record: "µs",
  leader_percent: "%",
  cpu_percent: "% of a core",
  compiler_percent: "% of a core",
  cores_busy_percent: "%",
  peak_memory_in_mb: "MB",
  stored_bytes_per_record: "bytes",
  fetched_bytes_per_record: "bytes",
  read_per_fetched_byte: "x",
  read_percent: "%",
  elections: "elections",
} as const satisfies Record<string, Measurement["unit"]>;

/** The name of a recorded value. */
export type Metric = keyof typeof UNITS;

/** Returns the name under which a value of a row is recorded. */
export function measurementName(row: string, metric: Metric): string {
  return `${row}: ${metric}`;
}
