/** Selects the published figures from the results of a run. */
import { type ContenderName, type RowName, ROWS } from "../compare/catalog.ts";
import { GOAL_ROWS } from "../compare/goals.ts";
import { measurementName, type Metric } from "../compare/metrics.ts";
import {
  findMeasurement,
  isRate,
  type Measurement,
  median,
  type Results,
} from "../results.ts";

/** The source of one line of a table. */
interface LineSource {
  readonly label: string;
  readonly row: RowName;
  readonly metric: Metric;
  /**
   * The contender in proglog's column, if it is a variant. The line then has no
   * peers, because their figures are in the line above.
   */
  readonly variant?: ContenderName;
}

/** One measured line of a table. */
export interface Line extends LineSource {
  readonly ours: Measurement;
  /** The measurements of the peers that ran this row. */
  readonly peers: readonly Measurement[];
}

/** One table of docs/performance.md. */
export interface Table {
  readonly title: string;
  readonly lines: readonly Line[];
}

const PEERS = ["NATS", "Redis"];
const RATE = "records_per_s";
const MEMORY = "peak_memory_in_mb";
const HTTP = "proglog over HTTP";

const SOURCES: Readonly<Record<string, readonly LineSource[]>> = {
  "Loopback": [
    line("1 writer", "one", RATE),
    line("64 writers", "many", RATE),
    line("p50 to a live reader", "live", "p50_ms"),
    line("p99 to a live reader", "live", "p99_ms"),
    line("stream of 128 B records", "stream", RATE),
    line("stream of 1 MiB records", "huge", "megabytes_per_s"),
    line("memory for 1 MiB records", "huge", MEMORY),
    line("reading 128 B records", "read-small", RATE),
    line("reading 1 KiB records", "read-large", RATE),
    line("CPU per delivery to 1,000 readers", "fan-out", "cpu_us_per_record"),
    line("the same with SSE", "fan-out", "cpu_us_per_record", HTTP),
    line("CPU to read one of 10,000 logs", "many-logs", "cpu_ms"),
    line("memory for 10,000 logs", "many-logs", MEMORY),
  ],
  "Cloud conditions": [
    line("1 writer", "cloud-one", RATE),
    line("64 writers", "cloud-many", RATE),
    line("the same over HTTP", "cloud-many", RATE, HTTP),
    line("stream of 1 KiB records", "cloud-stream", "megabytes_per_s"),
    line("1 writer on a slow volume", "volume", RATE),
    line("p99 of writes, data on a slow volume", "cold", "p99_ms"),
    line(
      "the same with a cold reader",
      "cold",
      "p99_ms",
      "proglog with a reader",
    ),
  ],
};

/** The rows that the tables and the goals need. */
export const PUBLISHED_ROWS: readonly RowName[] = [
  ...new Set([
    ...Object.values(SOURCES).flat().map(({ row }) => row),
    ...GOAL_ROWS,
  ]),
];

/** Returns the published rows in which a contender has no result or was warming up. */
export function listMissingRows(results: Results): RowName[] {
  return PUBLISHED_ROWS.filter((row) =>
    ROWS[row].contenders.some((system) => {
      const name = measurementName(row, ROWS[row].metric);
      const measurement = findMeasurement(results, { name, system });
      return measurement === undefined || measurement.isWarmingUp;
    })
  );
}

function line(
  label: string,
  row: RowName,
  metric: Metric,
  variant?: ContenderName,
): LineSource {
  return { label, row, metric, ...variant && { variant } };
}

/**
 * Returns the tables that have figures. It omits a row that failed for any
 * contender, so that a failure cannot hide a peer that is ahead.
 */
export function selectTables(results: Results): Table[] {
  const failed = new Set(results.failures?.map(({ name }) => name));
  return Object.entries(SOURCES).map(([title, sources]) => ({
    title,
    lines: sources.filter(({ row }) => !failed.has(row)).flatMap((source) => {
      const name = measurementName(source.row, source.metric);
      const find = (system: string) =>
        findMeasurement(results, { name, system }) ?? [];
      const peers = source.variant === undefined ? PEERS.flatMap(find) : [];
      return [source.variant ?? "proglog"].flatMap(find)
        .map((ours) => ({ ...source, ours, peers }));
    }),
  })).filter(({ lines }) => lines.length > 0);
}

/** Returns the factor by which proglog is better; below 1, the peer is ahead. */
export function advantage(ours: Measurement, peer: Measurement): number {
  const ratio = median(ours.runs) / median(peer.runs);
  return isRate(ours) ? ratio : 1 / ratio;
}
