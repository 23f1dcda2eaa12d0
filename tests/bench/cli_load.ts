/** Runs `proglog bench` for the benchmark scripts, and verifies its results. */
import assert from "node:assert/strict";
import type { Workspace } from "../e2e/support/process.ts";
import { parseLoad } from "./load_json.ts";

/** The output of `proglog bench --json` for a workload that moves records. */
export interface Load {
  readonly records: number;
  readonly recordsPerSecond: number;
  readonly megabytesPerSecond: number;
  readonly latency?: Latency;
  readonly acknowledged?: Latency;
}

/** The percentiles of a workload's latency. */
export interface Latency {
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/**
 * Runs a workload on the default log. Throws unless its records have the size
 * `sizeBytes`, and unless the log grew by the records and bytes that it reports.
 * `connection` holds the flags that select the agents.
 */
export async function runLoad(
  workspace: Workspace,
  { args, connection, sizeBytes = 128 }: {
    readonly args: readonly string[];
    readonly connection: readonly string[];
    readonly sizeBytes?: number | undefined;
  },
): Promise<Load> {
  const run = <T>(...command: string[]) =>
    runJson<T>(workspace, [...command, ...connection]);
  const describe = () =>
    run<Record<"nextOffset" | "sizeBytes", unknown>>(
      "logs",
      "describe",
      "default",
    );
  if (args[0] === "consume") {
    const load = await run<Load>("bench", ...args);
    const readBytes = load.megabytesPerSecond * 1e6 / load.recordsPerSecond;
    assert.equal(Math.round(readBytes), sizeBytes, "bytes per record read");
    return load;
  }
  const before = await describe();
  const load = await run<Load>("bench", ...args, "--size", `${sizeBytes}`);
  const after = await describe();
  const growth = (key: keyof typeof after) =>
    Number(after[key]) - Number(before[key]);
  // Some workloads also append records that they do not measure.
  assert.ok(growth("nextOffset") >= load.records, "records stored");
  assert.ok(growth("sizeBytes") >= load.records * sizeBytes, "bytes stored");
  return load;
}

/** Runs a command on the default log, and returns its parsed JSON output. */
export async function runJson<T>(
  workspace: Workspace,
  args: readonly string[],
): Promise<T> {
  const { code, stdout, stderr } = await workspace.run([...args, "--json"], {
    env: { PROGLOG_LOG: "default", PROGLOG_YES: "true" },
  });
  if (code !== 0) throw new Error(stderr);
  return parseLoad(stdout);
}
