/** Runs `proglog cluster bench` for the benchmark scripts, and verifies its results. */
import assert from "node:assert/strict";
import type { Workspace } from "../e2e/support/process.ts";
import { parseLoad } from "./load_json.ts";
import type { Totals } from "./verify.ts";

/** The output of `proglog cluster bench --json` for a workload that moves records. */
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
  const run = async (...flags: string[]) => {
    const load = await runJson<Load>(workspace, [
      "cluster",
      "bench",
      ...args,
      ...flags,
      ...connection,
    ]);
    const at = args.indexOf("--records");
    if (at >= 0) {
      // A read ends at a batch boundary, so it may exceed the requested count.
      assert.ok(load.records >= Number(args[at + 1]), "records moved");
    }
    const bytes = load.megabytesPerSecond * 1e6 / load.recordsPerSecond;
    assert.equal(Math.round(bytes), sizeBytes, "bytes per record");
    return load;
  };
  if (args[0] === "consume") return await run();
  const before = await describeLog(workspace, connection);
  const load = await run("--size", `${sizeBytes}`);
  const after = await describeLog(workspace, connection);
  const stored = after.records - before.records;
  if (args[0] === "produce") {
    // The warm-up appends an unreported number of records.
    assert.ok(stored >= load.records, "records stored");
  } else {
    // The latency workload appends one record to find the end of the log.
    const unmeasured = args[0] === "latency" ? 1 : 0;
    assert.equal(stored, load.records + unmeasured, "records stored");
  }
  assert.ok(
    after.bytes - before.bytes >= load.records * sizeBytes,
    "bytes stored",
  );
  return load;
}

/** Returns the number of records in the default log, and its size. */
export async function describeLog(
  workspace: Workspace,
  connection: readonly string[],
): Promise<Totals> {
  const log = await runJson<Record<"nextOffset" | "sizeBytes", unknown>>(
    workspace,
    ["topics", "describe", "default", "--partition", "0", ...connection],
  );
  return { records: Number(log.nextOffset), bytes: Number(log.sizeBytes) };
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
