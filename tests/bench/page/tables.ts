/** Selects the published figures from the results of a run. */
import {
  BASELINE_SUFFIX,
  type ContenderName,
  type RowName,
  ROWS,
} from "../compare/catalog.ts";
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
  /** The measurements of the peers to which a ratio may be published. */
  readonly peers: readonly Measurement[];
  /** The measurements of the other peers, each of which has a caveat. */
  readonly withheld: readonly Measurement[];
  /** The CPU time per GB of each system, if the line is a rate that Kafka also has. */
  readonly cpuCosts: readonly Measurement[];
  /** The measurement of the floor program, if it ran this row. */
  readonly floor: Measurement | undefined;
}

/** One table of published figures. */
export interface Table {
  readonly title: string;
  readonly lines: readonly Line[];
}

const PEERS = ["NATS", "Redis", "Kafka", "syncing Kafka"];
const BYTE_RATE = "megabytes_per_s";
const CPU = "cpu_us_per_record";
const LEADER_CPU = "leader_cpu_us_per_record";
const RATE = "records_per_s";
const MEMORY = "peak_memory_in_mb";
const HTTP = "proglog over HTTP";

/** The lines of each table, by its title. */
type Sources = Readonly<Record<string, readonly LineSource[]>>;

/** The table of the peers in which no system syncs before it acknowledges a write. */
const WITHOUT_SYNCS: Sources = {
  "One node without syncs": [
    line("1 writer", "one-no-sync", RATE),
    line("64 writers", "many-no-sync", RATE),
    line("p50 to a live reader", "live-no-sync", "p50_ms"),
    line("stream of 128 B records", "stream-no-sync", RATE),
  ],
};

/** The tables of docs/performance.md. Each line is also in `SOURCES`. */
export const SUMMARY: Sources = {
  "One node": [
    line("records from 1 writer", "one", RATE),
    line("records from 64 writers", "many", RATE),
    line("records written in batches", "stream", RATE),
    line("records read", "read-small", RATE),
  ],
  "Three nodes": [
    line("records from 1 writer", "cloud-one", RATE),
    line("records from 64 writers", "cloud-many", RATE),
  ],
  "Kafka clients": [
    line("writing with the Java client", "java-produce-1k", BYTE_RATE),
    line("peak memory while writing", "java-produce-1k", MEMORY),
    line("reading with the Java client", "java-consume-1k", BYTE_RATE),
    line("mean time from write to read", "java-latency", "mean_ms"),
    line("librdkafka writing to 100 partitions", "write-100", RATE),
    line("reading a backlog of small writes", "catch-up", RATE),
  ],
};

/** All tables. docs/contributing/benchmarks.md has the lines that `SUMMARY` lacks. */
const SOURCES: Sources = {
  "Loopback": [
    line("1 writer", "one", RATE),
    line("64 writers", "many", RATE),
    line("64 combined writers", "combined", RATE),
    line("p50 to a live reader", "live", "p50_ms"),
    line("p99 to a live reader", "live", "p99_ms"),
    line("stream of 128 B records", "stream", RATE),
    line("stream of 1 MiB records", "huge", BYTE_RATE),
    line("memory for 1 MiB records", "huge", MEMORY),
    line("reading 128 B records", "read-small", RATE),
    line("reading 1 KiB records", "read-large", RATE),
    line("CPU per delivery to 1,000 readers", "fan-out", CPU),
    line("the same with SSE", "fan-out", CPU, HTTP),
    line("CPU to read one of 10,000 logs", "many-logs", "cpu_ms"),
    line("memory for 10,000 logs", "many-logs", MEMORY),
    line("idle memory", "idle", MEMORY),
    line("`proglog produce` of one record", "command", "mean_ms"),
  ],
  "Cloud conditions": [
    line("1 writer", "cloud-one", RATE),
    line("64 writers", "cloud-many", RATE),
    line("64 writers over HTTP", "cloud-many", RATE, HTTP),
    line("stream of 1 KiB records", "cloud-stream", BYTE_RATE),
    line("1 writer on a slow volume", "volume", RATE),
    line("p99 of writes, data on a slow volume", "cold", "p99_ms"),
    line(
      "the same with a cold reader",
      "cold",
      "p99_ms",
      "proglog with a reader",
    ),
  ],
  "Kafka's Java tools": [
    line("ProducerPerformance, 1 KiB", "java-produce-1k", BYTE_RATE),
    line("memory for ProducerPerformance", "java-produce-1k", MEMORY),
    line("ConsumerPerformance, 100 B", "java-consume-100", BYTE_RATE),
    line("ConsumerPerformance, 1 KiB", "java-consume-1k", BYTE_RATE),
    line("EndToEndLatency, 1 partition", "java-latency", "mean_ms"),
    line("EndToEndLatency, 1,000 partitions", "java-latency-1000", "mean_ms"),
  ],
  "librdkafka": [
    line("writes to 1 partition", "write-1", RATE),
    line("writes to 16 partitions", "write-16", RATE),
    line("writes to 100 partitions", "write-100", RATE),
    line("LZ4 writes to 16 partitions", "write-lz4", RATE),
    line("sustained writes of JSON", "write-packed", BYTE_RATE),
    line(
      "the same while packing",
      "write-packed",
      BYTE_RATE,
      "archiving proglog",
    ),
    line("reading 16 partitions", "read-16", RATE),
    line("fetches of 64 KiB from 100 partitions", "small-fetches", RATE),
    line("reading LZ4 from packs", "read-lz4-packs", RATE),
    line(
      "an LZ4 record in a pack",
      "read-lz4-packs",
      "stored_bytes_per_record",
    ),
  ],
  "Many clients": [
    line("p50, 200 producers, 1,000 records/s", "services", "p50_ms"),
    line("p99 of the same", "services", "p99_ms"),
    line("CPU per record of the same", "services", CPU),
    line("its part on the event loop", "services", LEADER_CPU),
    line("p50, 200 producers, 3,000 records/s", "services-busy", "p50_ms"),
    line("p99 of the same", "services-busy", "p99_ms"),
    line("p50 to 20 groups", "groups", "p50_ms"),
    line("p99 to 20 groups", "groups", "p99_ms"),
  ],
  "Catching up on scattered records": [
    line("100 partitions from the page cache", "catch-up", RATE),
    line("100 partitions from the device", "catch-up-cold", RATE),
    line("one partition from the device", "catch-up-one", RATE),
    line(
      "p50 of another topic, without a replay",
      "beside-replay",
      "quiet_p50_ms",
    ),
    line("p50 of another topic, during a replay", "beside-replay", "p50_ms"),
    line("p99 of the same", "beside-replay", "p99_ms"),
  ],
  ...WITHOUT_SYNCS,
  "Kafka clients without syncs": [
    line("ProducerPerformance", "java-produce-no-sync", BYTE_RATE),
    line("EndToEndLatency, mean", "java-latency-no-sync", "mean_ms"),
    line("librdkafka writes to 16 partitions", "write-16-no-sync", RATE),
  ],
  "Native reads of Kafka records": [
    line("uncompressed, from segments", "native-plain", RATE),
    line("uncompressed, from packs", "native-plain-packs", RATE),
    line("LZ4, from segments", "native-lz4", RATE),
    line("LZ4, from packs", "native-lz4-packs", RATE),
  ],
};

/** The sources of all published lines. */
export const LINE_SOURCES: readonly LineSource[] = Object.values(SOURCES)
  .flat();

/** The rows that the tables and the goals need. */
export const PUBLISHED_ROWS: readonly RowName[] = [
  ...new Set([
    ...LINE_SOURCES.map(({ row }) => row),
    ...GOAL_ROWS,
  ]),
];

/**
 * Returns the rows in which a contender has no result or was warming up. With
 * `needsBaseline`, the earlier commit counts as a contender.
 */
export function listMissingRows(
  results: Results,
  { rows = PUBLISHED_ROWS, needsBaseline = false } = {},
): RowName[] {
  const baseline = needsBaseline ? [`proglog${BASELINE_SUFFIX}`] : [];
  return rows.filter((row) =>
    [...ROWS[row].contenders, ...baseline].some((system) => {
      const name = measurementName(row, ROWS[row].metric);
      const measurement = findMeasurement(results, { name, system });
      return measurement === undefined ||
        measurement.caveat === "still warming up";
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
 * Returns the tables that have figures. It omits a row that failed for proglog
 * or a peer, so that a failure cannot hide a peer that is ahead.
 */
export function selectTables(results: Results, tables = SOURCES): Table[] {
  const failed = new Set(
    results.failures?.flatMap(({ name, system }) =>
      system === "floor" ? [] : [name]
    ),
  );
  return Object.entries(tables).map(([title, sources]) => ({
    title,
    lines: sources.filter(({ row }) => !failed.has(row)).flatMap((source) => {
      const name = measurementName(source.row, source.metric);
      const find = (system: string) =>
        findMeasurement(results, { name, system }) ?? [];
      const all = source.variant === undefined ? PEERS.flatMap(find) : [];
      const peers = all.filter(({ caveat }) => caveat === undefined);
      const withheld = all.filter(({ caveat }) => caveat !== undefined);
      const floor = findMeasurement(results, { name, system: "floor" });
      return [source.variant ?? "proglog"].flatMap(find)
        .map((ours) => {
          const cpuCosts = isRate(ours)
            ? listCpuCosts(results, source.row)
            : [];
          return { ...source, ours, peers, withheld, cpuCosts, floor };
        });
    }),
  })).filter(({ lines }) => lines.length > 0);
}

/** Returns the tables without the lines of the performance page. */
export function omitSummary(tables: readonly Table[]): Table[] {
  const summary = Object.values(SUMMARY).flat();
  const isInSummary = (line: LineSource): boolean =>
    summary.some(({ row, metric, variant }) =>
      row === line.row && metric === line.metric && variant === line.variant
    );
  return tables
    .map(({ title, lines }) => ({
      title,
      lines: lines.filter((line) => !isInSummary(line)),
    }))
    .filter(({ lines }) => lines.length > 0);
}

/** Returns the CPU time per GB of the systems of a row, if Kafka is one of them. */
function listCpuCosts({ figures }: Results, row: RowName): Measurement[] {
  if (!ROWS[row].contenders.includes("Kafka")) return [];
  const name = measurementName(row, "cpu_s_per_gb");
  return figures.filter((figure) => figure.name === name);
}

/** Returns the factor by which proglog is better; below 1, the peer is ahead. */
export function advantage(ours: Measurement, peer: Measurement): number {
  const ratio = median(ours.runs) / median(peer.runs);
  return isRate(ours) ? ratio : 1 / ratio;
}
