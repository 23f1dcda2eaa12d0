// deno-lint-ignore-file no-console
/**
 * Runs the same workloads against proglog and its peers, and prints each result
 * with its ratio to proglog's. The systems take turns within each workload, so
 * that a slowdown of the machine affects all of them.
 */
import { Workspace } from "../../e2e/support/process.ts";
import {
  formatMeasurement,
  isRate,
  type Measurement,
  median,
  peerName,
  type Recorder,
} from "../results.ts";
import { buildDrivers, type DriverName } from "./drivers.ts";
import { oneNodeRows, type Row, threeNodesRows } from "./rows.ts";
import {
  startEtcdCluster,
  startNats,
  startNatsCluster,
  startProglog,
  startProglogCluster,
  startRedis,
  type System,
} from "./systems.ts";

type Drivers = Readonly<Record<DriverName, string>>;

interface Options {
  readonly recorder: Recorder;
  readonly runs: number;
  /** The factor for durations and record counts. docs/performance.md uses 1. */
  readonly scale: number;
}

/** Runs the single-node comparison and then the three-node one. */
export async function compareSideBySide(options: Options): Promise<void> {
  const drivers = await buildDrivers();
  await Workspace.use(async (workspace) => {
    const one = [
      () => startProglog(workspace),
      startRedis,
      () => startNats("synced"),
      () => startNats("page cache"),
    ];
    await compare("one node", oneNodeRows(options.scale), one, {
      ...options,
      drivers,
    });
  });
  await Workspace.use(async (workspace) => {
    const three = [
      () => startProglogCluster(workspace),
      () => startNatsCluster("synced"),
      () => startNatsCluster("page cache"),
      startEtcdCluster,
    ];
    await compare("three nodes", threeNodesRows(options.scale), three, {
      ...options,
      drivers,
    });
  });
}

async function compare(
  title: string,
  rows: readonly Row[],
  starts: readonly (() => Promise<System>)[],
  options: Options & { readonly drivers: Drivers },
): Promise<void> {
  console.log(`\n${title}`);
  const systems: System[] = [];
  try {
    for (const start of starts) systems.push(await start());
    for (const system of systems) await untilReady(system, options.drivers);
    for (const row of rows) await compareRow(title, row, systems, options);
  } finally {
    for (const system of systems) await system.stop();
  }
}

async function compareRow(
  title: string,
  row: Row,
  systems: readonly System[],
  { runs, drivers, recorder }: Options & { readonly drivers: Drivers },
): Promise<void> {
  const supported = systems.filter(({ driver }) =>
    row.only === undefined || row.only === driver
  );
  const lines = new Map<System, Record<string, unknown>[]>();
  for (let run = 0; run < runs; run++) {
    for (const system of supported) {
      try {
        const line = await runClient(system, drivers, row.args);
        lines.set(system, [...lines.get(system) ?? [], line]);
      } catch (error) {
        // Keep measuring the other systems.
        console.error(`${system.name}: ${error}`);
      }
    }
  }
  for (const { name, field, unit } of row.measures) {
    const measurements = supported.map((system): Measurement => ({
      name: `${title}: ${name}`,
      system: system.name,
      unit,
      runs: (lines.get(system) ?? []).map((line) => toNumber(line[field])),
    }));
    for (const measurement of measurements) recorder.add(measurement);
    console.log(`${name.padEnd(44)} ${measurements.map(withRatio).join("  ")}`);
  }
}

/**
 * Formats a result, with the factor by which the first result, proglog's, is
 * better.
 */
function withRatio(
  measurement: Measurement,
  n: number,
  all: readonly Measurement[],
): string {
  const [ours] = all;
  if (n === 0 || ours === undefined) return formatMeasurement(measurement);
  const ratio = median(ours.runs) / median(measurement.runs);
  const gain = isRate(measurement) ? ratio : 1 / ratio;
  return `${peerName(measurement)} ${formatMeasurement(measurement)} (${
    gain.toFixed(2)
  } x)`;
}

/**
 * Converts a reported value to a number. Memory is reported per process, and is
 * summed.
 */
function toNumber(value: unknown): number {
  return Array.isArray(value)
    ? value.reduce((sum, one) => sum + Number(one), 0)
    : Number(value);
}

async function untilReady(system: System, drivers: Drivers): Promise<void> {
  await runProgram(drivers[system.driver], [...system.args, "-w", "probe"]);
}

async function runClient(
  system: System,
  drivers: Drivers,
  args: readonly string[],
): Promise<Record<string, unknown>> {
  const pids = system.pids.join();
  const { streamShare = 1 } = system;
  const scaledArgs = args.map((arg, n) =>
    args[n - 1] === "-n" ? `${Math.round(Number(arg) * streamShare)}` : arg
  );
  const all = [...system.args, "-pids", pids, ...scaledArgs];
  return JSON.parse(await runProgram(drivers[system.driver], all));
}

async function runProgram(path: string, args: string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(path, { args })
    .output();
  const text = new TextDecoder();
  if (success) return text.decode(stdout);
  throw new Error(
    `${path} ${args.join(" ")}: ${text.decode(stdout)}${text.decode(stderr)}`,
  );
}
