/**
 * The workloads in which the systems are compared, and the values measured in
 * each.
 */
import type { Measurement } from "../results.ts";
import type { DriverName } from "./drivers.ts";

/** One value that a workload reports. */
export interface Measure {
  readonly name: string;
  /** The key of the value in the client's JSON output. */
  readonly field: string;
  readonly unit: Measurement["unit"];
}

/** A workload: the client's arguments and the values to record. */
export interface Row {
  readonly args: readonly string[];
  readonly measures: readonly Measure[];
  /**
   * The only client that supports this workload, if it is not common to all.
   */
  readonly only?: DriverName;
}

const LATENCY = "produce to live consumer, 1,000/s";

/**
 * Returns the single-node workloads. `scale` multiplies their durations and
 * record counts.
 */
export function oneNodeRows(scale: number): Row[] {
  const duration = `${4 * scale}s`;
  return [
    ...[1, 64, 256].map((inFlight) => unary(inFlight, duration)),
    live(duration),
    ...stream(128, 1_000_000 * scale),
    {
      args: ["-w", "stream", "-batch", "1", "-n", `${200_000 * scale}`],
      measures: [rate("stream, one record per message", "rec_s")],
      only: "proglogb",
    },
    ...stream(1_024, 300_000 * scale),
  ];
}

/**
 * Returns the three-node workloads. `scale` multiplies their durations and
 * record counts.
 */
export function threeNodesRows(scale: number): Row[] {
  const duration = `${4 * scale}s`;
  const { args } = unary(64, duration);
  return [
    {
      args,
      measures: [rate("unary 128 B, 64 in flight, round robin", "req_s")],
    },
    {
      args: [...args, "-to", "leader"],
      measures: [rate("unary 128 B, 64 in flight, at the leader", "req_s")],
      only: "proglogb",
    },
    live(duration),
    ...stream(128, 300_000 * scale),
  ];
}

function unary(inFlight: number, duration: string): Row {
  return {
    args: ["-w", "unary", "-c", `${inFlight}`, "-dur", duration],
    measures: [rate(`unary 128 B, ${inFlight} in flight`, "req_s")],
  };
}

function live(duration: string): Row {
  return {
    args: ["-w", "latency", "-rate", "1000", "-dur", duration],
    measures: [
      { name: `${LATENCY}, p50`, field: "p50_ms", unit: "ms" },
      { name: `${LATENCY}, p99`, field: "p99_ms", unit: "ms" },
      { name: `${LATENCY}, servers`, field: "srv_cpu_cores", unit: "cores" },
    ],
  };
}

/**
 * Returns a workload that streams records into the log, and one that reads them
 * back.
 */
function stream(sizeBytes: number, records: number): Row[] {
  const size = ["-size", `${sizeBytes}`, "-n", `${Math.round(records)}`];
  const text = `${sizeBytes} B`;
  return [
    {
      args: ["-w", "stream", ...size],
      measures: [rate(`stream, ${text}`, "rec_s")],
    },
    {
      args: ["-w", "read", ...size],
      measures: [
        rate(`read back, ${text}`, "rec_s"),
        { name: `memory after ${text}`, field: "srv_rss_mb", unit: "MB" },
      ],
    },
  ];
}

function rate(name: string, field: string): Measure {
  return { name, field, unit: "/s" };
}
