/**
 * Measures full load with retention and an archive:
 * `deno task bench sustained [--seconds 600] [--local-mib 1024] [--nodes 1] [--minio]`.
 * The archive is a directory unless `--minio` is given. Only the default duration
 * gets a verdict. It needs Linux, and about 20 GB of disk. `PROGLOG_BIN` selects an
 * executable instead of the source.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { ProglogClient } from "../../net/client/mod.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { GeneratedLog } from "../e2e/support/generated_log.ts";
import { program } from "../e2e/support/process.ts";
import {
  directoryArchive,
  enableArchive,
  minioArchive,
  runStorage,
  SEGMENTS,
  sumFileSizes,
} from "../e2e/support/storage.ts";
import { startMinio } from "../support/minio.ts";
import { runGoalTable } from "./goal_table.ts";
import {
  connect,
  formatNumber,
  jsonEvents,
  MB,
  MIB,
  readProcField,
  type RowContext,
} from "./storage/row.ts";

const SECONDS_DEFAULT = 600;
const LOG_COUNT = 4;
const VALUE_BYTES = 1024;
/** The size that all logs retain, as a multiple of `--local-bytes`. */
const RETENTION_FACTOR = 4;
const SAMPLE_INTERVAL_MS = 250;
/** The number of records per log that are verified at each end. */
const VERIFIED_COUNT = 2_000;

/** The state of the run at one time. The sizes are the largest of any node. */
interface Sample {
  readonly atMs: number;
  readonly appendedBytes: number;
  readonly segmentBytes: number;
  readonly residentBytes: number;
}

const { values: flags } = parseArgs({
  args: Deno.args,
  options: {
    "seconds": { type: "string", default: `${SECONDS_DEFAULT}` },
    "local-mib": { type: "string", default: "1024" },
    "nodes": { type: "string", default: "1" },
    "minio": { type: "boolean", default: false },
  },
});
const seconds = Number(flags.seconds);
const localBytes = Number(flags["local-mib"]) * MIB;

async function measure({ workspace, report }: RowContext): Promise<void> {
  await using minio = flags.minio ? await startMinio() : undefined;
  const archive = minio ? minioArchive(minio) : directoryArchive(workspace);
  // The first run of a build needs 100 MB more, to fill the runtime's caches.
  const [command, ...args] = program();
  execFileSync(command!, [...args, "agent", "--help"]);
  const cluster = await Cluster.start(workspace, {
    count: Number(flags.nodes),
    env: () => archive.env,
    args: () => [
      ...["--local-bytes", `${localBytes}`],
      ...["--segment-bytes-max", `${localBytes / 4}`],
      ...["--retention-bytes", `${RETENTION_FACTOR * localBytes / LOG_COUNT}`],
    ],
  });
  await enableArchive(cluster, archive);
  await runStorage(cluster, "backup", "set", "--archive-keep", "30s", "--yes");
  await using client = connect(cluster);
  const logs = await createLogs(client);
  const signal = AbortSignal.timeout(seconds * 1_000);
  const [samples] = await Promise.all([
    takeSamples(cluster, logs, signal),
    ...logs.map((log) => log.append(client, Infinity, { signal })),
  ]);
  for (const log of logs) await verify(cluster, log);
  reportRate(samples, report);
  reportSizes(samples, report);
  report({
    work: "longest wait of a log for an acknowledgement",
    value: Math.max(...logs.map(({ stallMaxMs }) => stallMaxMs)),
    unit: "ms",
    goal: ["at most", 250],
  });
}

/** Creates logs whose values are slices of a text of JSON events. */
async function createLogs(client: ProglogClient): Promise<GeneratedLog[]> {
  const eventAt = jsonEvents();
  const text = Buffer.concat(
    Array.from({ length: 50_000 }, (_, n) => eventAt(n)),
  );
  return await Promise.all(Array.from({ length: LOG_COUNT }, async (_, n) => {
    await client.logs.create(`log-${n}`);
    return new GeneratedLog(`log-${n}`, (offset) => {
      const at = (n * MB + offset * VALUE_BYTES) % (text.length - VALUE_BYTES);
      return text.subarray(at, at + VALUE_BYTES);
    });
  }));
}

async function takeSamples(
  cluster: Cluster,
  logs: readonly GeneratedLog[],
  signal: AbortSignal,
): Promise<Sample[]> {
  const samples: Sample[] = [];
  const getMax = (read: (name: string) => number) =>
    Math.max(...cluster.names.map(read));
  while (!signal.aborted) {
    await sleep(SAMPLE_INTERVAL_MS);
    samples.push({
      atMs: performance.now(),
      appendedBytes: logs.reduce((sum, { bytes }) => sum + bytes, 0),
      segmentBytes: getMax((name) =>
        sumFileSizes(cluster.dataDirectory(name), SEGMENTS)
      ),
      residentBytes: getMax((name) =>
        1024 * readProcField(cluster.agent(name).pid, "status", "VmRSS")
      ),
    });
  }
  return samples;
}

/** Verifies the newest records of a log, and old ones that retention must keep. */
async function verify(cluster: Cluster, log: GeneratedLog): Promise<void> {
  const keptCount = RETENTION_FACTOR * localBytes / LOG_COUNT / VALUE_BYTES;
  for (const ageCount of [Math.floor(0.9 * keptCount), VERIFIED_COUNT]) {
    const from = Math.max(0, log.count - ageCount);
    const to = Math.min(log.count, from + VERIFIED_COUNT);
    for (const name of cluster.names) {
      await log.verify(cluster.address(name), { from, to });
    }
  }
}

/** Compares the second half of the run with the burst before packing starts. */
function reportRate(samples: Sample[], report: RowContext["report"]): void {
  const burstCount = samples.findIndex((it) => it.segmentBytes > localBytes);
  assert.ok(
    burstCount > 1 && burstCount < samples.length / 2,
    "Packing must start in the first half of the run: adjust --seconds or --local-mib",
  );
  const getRate = (from: Sample, to: Sample) =>
    (to.appendedBytes - from.appendedBytes) / MB / (to.atMs - from.atMs) *
    1_000;
  // The first third of the burst is the warm-up.
  const burst = getRate(
    samples[Math.floor(burstCount / 3)]!,
    samples[burstCount]!,
  );
  const sustained = getRate(samples[samples.length >> 1]!, samples.at(-1)!);
  report({
    work: "sustained rate against the burst rate",
    value: sustained / burst,
    unit: "",
    goal: ["at least", 0.5],
    note: `${formatNumber(sustained)} and ${formatNumber(burst)} MB/s`,
  });
}

function reportSizes(samples: Sample[], report: RowContext["report"]): void {
  const segmentBytes = Math.max(...samples.map((it) => it.segmentBytes));
  report({
    work: "peak size of the segments against --local-bytes",
    value: segmentBytes / localBytes,
    unit: "",
    goal: ["at most", 2],
    note: `${formatNumber(segmentBytes / MB)} MB`,
  });
  const peaksMb = [0, 1, 2, 3].map((n) =>
    Math.max(
      ...samples.slice(n * samples.length / 4, (n + 1) * samples.length / 4)
        .map(({ residentBytes }) => residentBytes / MB),
    )
  );
  report({
    work: "peak resident memory",
    value: Math.max(...peaksMb),
    unit: "MB",
    goal: ["at most", 400],
    note: `by quarter: ${peaksMb.map(formatNumber).join(", ")}`,
  });
}

await runGoalTable({
  task: "bench sustained",
  rows: { sustained: measure },
  args: ["--scale", `${seconds / SECONDS_DEFAULT}`],
});
