// deno-lint-ignore-file no-console
/**
 * Measures rows of a comparison. The contenders of a row run at the same time
 * and receive alternating bursts of the same load, so that other activity on the
 * machine affects all of them. The Go client verifies every burst.
 */
import { parseArgs } from "node:util";
import { dirname, join, resolve } from "node:path";
import { compile } from "../../../scripts/release/compile.ts";
import { type Measurement, Recorder } from "../results.ts";
import { buildClient, installNats } from "../rig/builds.ts";
import type { Rig } from "../rig/rig.ts";
import {
  Deployment,
  describeSystem,
  type Report,
  type Setup,
  type System,
} from "./systems.ts";

/** One column of a row: a system, and how it is used. */
export interface Contender {
  readonly name: string;
  readonly system: System;
  /** Extra flags for the Go client. */
  readonly flags?: string;
}

/** The context in which a row prepares its data or runs a burst. */
export interface Context {
  readonly rig: Rig;
  readonly system: System;
  readonly deployment: Deployment;
  /** The factor for durations and record counts. */
  readonly scale: number;
}

/** One workload under one setup. */
export interface Row {
  readonly setup: Setup;
  /**
   * Whether the row needs servers of its own, because it measures memory or
   * leaves data behind. Otherwise, consecutive rows of one setup share servers.
   */
  readonly isExclusive?: true;
  /** Writes the data that the bursts read. It runs without simulated delays. */
  readonly prepare?: (context: Context) => Promise<unknown>;
  /** Runs one burst. `flags` are the contender's, and round 0 is the warm-up. */
  readonly burst: (
    context: Context & { readonly flags: string; readonly round: number },
  ) => Promise<Report>;
}

/** The values that are recorded, by their key in a report. */
const UNITS = {
  records_per_s: "/s",
  megabytes_per_s: "MB/s",
  p50_ms: "ms",
  p99_ms: "ms",
  cpu_ms: "ms",
  cpu_us_per_record: "µs",
  cpu_percent: "% of a core",
  peak_memory_in_mb: "MB",
  elections: "elections",
} as const satisfies Record<string, Measurement["unit"]>;

/** The name of a recorded value. */
export type Metric = keyof typeof UNITS;

/** The load that every new server receives first, so that its code is warm. */
const WARM_UP = { load: "write -in-flight 64", ms: 1_500 };

/** The command-line options that all comparisons share. */
export interface Options {
  /** The names of the selected rows, or none to run the default rows. */
  readonly names: readonly string[];
  readonly rounds: number;
  readonly scale: number;
  /** The JSON file of the results. An existing file is extended. */
  readonly out: string | undefined;
  /** The commit to compare with. */
  readonly against: string | undefined;
}

/** Parses the command line, and exits if an option or a row is unknown. */
export function parseOptions(rowNames: readonly string[]): Options {
  try {
    const { values, positionals: names } = parseArgs({
      args: Deno.args,
      allowPositionals: true,
      options: {
        rounds: { type: "string", default: "5" },
        scale: { type: "string", default: "1" },
        out: { type: "string" },
        against: { type: "string" },
      },
    });
    const [rounds, scale] = [Number(values.rounds), Number(values.scale)];
    if (!Number.isInteger(rounds) || rounds < 1 || !(scale > 0)) {
      throw new Error("--rounds and --scale must be positive numbers");
    }
    const unknown = names.filter((name) => !rowNames.includes(name));
    if (unknown.length > 0) {
      throw new Error(`Unknown row ${unknown}; expected ${rowNames.join(" ")}`);
    }
    return { names, rounds, scale, out: values.out, against: values.against };
  } catch (error) {
    console.error((error as Error).message);
    Deno.exit(2);
  }
}

/**
 * Builds the Go client, and returns the executable of this tree: `PROGLOG_BIN`
 * if it is set, and otherwise a new build in `directory`.
 */
export async function buildCurrent(directory: string): Promise<string> {
  await buildClient();
  const prebuilt = Deno.env.get("PROGLOG_BIN");
  if (prebuilt !== undefined) return resolve(prebuilt);
  const output = join(directory, "proglog");
  await compile({ output });
  return output;
}

/** Installs the peers, and returns the result of `buildCurrent`. */
export async function buildWithPeers(directory: string): Promise<string> {
  await installNats();
  return await buildCurrent(directory);
}

/** Returns the name under which a value of a row is recorded. */
export function measurementName(row: string, metric: Metric): string {
  return `${row}: ${metric}`;
}

/** Measures rows and saves the results after each of them. */
export class Runner {
  readonly recorder: Recorder;
  readonly #rig: Rig;
  readonly #options: Options;
  readonly #deployments = new Map<System, Deployment>();
  /** The setup of the running servers, if the next row may share them. */
  #sharedSetup: Setup | undefined;

  constructor(rig: Rig, options: Options) {
    this.#rig = rig;
    this.#options = options;
    const file = options.out ?? `dist/bench-${Date.now()}.json`;
    Deno.mkdirSync(dirname(file), { recursive: true });
    this.recorder = new Recorder(["--out", file]);
    console.log(`${this.recorder.results.machine}\nSaving to ${file}\n`);
  }

  /**
   * Measures a row. A contender that fails is reported, has no results for this
   * row, and sets the exit code; the others continue.
   */
  async measure(
    name: string,
    row: Row,
    contenders: readonly Contender[],
  ): Promise<void> {
    if (row.isExclusive || row.setup !== this.#sharedSetup) await this.close();
    this.#sharedSetup = row.isExclusive ? undefined : row.setup;
    const reports = new Map(contenders.map((one) => [one, [] as Report[]]));
    this.recorder.forget(name);
    const fail = (contender: Contender, error: unknown) => {
      console.error(`${name} failed for ${contender.name}: ${error}`);
      this.recorder.addFailure({
        name,
        system: contender.name,
        error: `${error}`,
      });
      reports.delete(contender);
      this.#sharedSetup = undefined;
      Deno.exitCode = 1;
    };
    this.#rig.setDelays({});
    for (const system of new Set(contenders.map(({ system }) => system))) {
      await this.#prepare(row, system).catch((error) => {
        for (const one of contenders) {
          if (one.system === system) fail(one, error);
        }
      });
    }
    this.#rig.setDelays(row.setup);
    for (let round = 0; round <= this.#options.rounds; round++) {
      const order = round % 2 === 0 ? [...reports] : [...reports].reverse();
      for (const [contender, measured] of order) {
        try {
          const { system, flags = "" } = contender;
          const context = { ...this.#context(system), flags, round };
          const report = await row.burst(context);
          if (round > 0) measured.push(report);
        } catch (error) {
          fail(contender, error);
        }
      }
    }
    for (const [contender, measured] of reports) {
      this.#record(name, contender, measured);
    }
  }

  /** Stops all servers and deletes their data. */
  async close(): Promise<void> {
    this.#rig.setDelays({});
    for (const deployment of this.#deployments.values()) {
      await deployment.destroy();
    }
    this.#deployments.clear();
  }

  async #prepare(row: Row, system: System): Promise<void> {
    if (!this.#deployments.has(system)) {
      this.recorder.addVersion(await describeSystem(system));
      const deployment = await Deployment.create(this.#rig, system, row.setup);
      this.#deployments.set(system, deployment);
      await deployment.start();
      const durationMs = WARM_UP.ms * this.#options.scale;
      await deployment.load(`${WARM_UP.load} -duration ${durationMs}ms`);
    }
    await row.prepare?.(this.#context(system));
  }

  #context(system: System): Context {
    const deployment = this.#deployments.get(system)!;
    return { rig: this.#rig, system, deployment, scale: this.#options.scale };
  }

  #record(row: string, contender: Contender, reports: readonly Report[]): void {
    for (const [metric, unit] of Object.entries(UNITS)) {
      const runs = reports.flatMap((report) => report[metric] ?? []);
      if (runs.length === 0) continue;
      const name = measurementName(row, metric as Metric);
      this.recorder.add({ name, system: contender.name, unit, runs });
    }
  }
}
