// deno-lint-ignore-file no-console
/**
 * Records, formats and compares benchmark results. `--out FILE` saves them as
 * JSON, and several benchmarks may add to the same file. `--compare OLD.json`
 * compares them with an earlier run.
 */
import { cpus, loadavg, totalmem } from "node:os";
import { existsSync, readFileSync, writeFileSync } from "node:fs";

/** One measurement of one system. */
export interface Measurement {
  readonly name: string;
  /** The system that was measured: proglog or a peer. */
  readonly system: string;
  readonly unit:
    | "/s"
    | "MB/s"
    | "ms"
    | "µs"
    | "s/GB"
    | "MB"
    | "bytes"
    | "x"
    | "%"
    | "% of a core"
    | "elections";
  /** The value of each run, in order. */
  readonly runs: readonly number[];
  /** The reason why no ratio to this measurement may be published. */
  readonly caveat?: "still warming up" | "cores saturated";
}

/** A row that could not be measured for one system. */
export interface Failure {
  readonly name: string;
  readonly system: string;
  readonly error: string;
}

/** The contents of a results file. */
export interface Results {
  readonly date: string;
  readonly machine: string;
  /** The names and versions of the compared systems. */
  versions?: string[];
  /** The name and version of the earlier commit that ran beside proglog. */
  baseline?: string;
  figures: Measurement[];
  failures?: Failure[];
}

/** The common options that take a value. */
const VALUE_OPTIONS = ["--out", "--compare"];

/** Returns the positional arguments, which name the benchmarks to run. */
export function positionalArgs(args: readonly string[]): string[] {
  return args.filter((arg, n) =>
    !arg.startsWith("--") && !VALUE_OPTIONS.includes(args[n - 1] ?? "")
  );
}

/**
 * Runs the named benchmarks, or the default ones if none is named. A failing
 * benchmark is reported and sets the exit code, and the others still run.
 */
export async function runNamed<T>(
  benches: Readonly<Record<string, T>>,
  { names, isDefault = () => true, run }: {
    readonly names: readonly string[];
    readonly isDefault?: (name: string) => boolean;
    readonly run: (bench: T) => Promise<void>;
  },
): Promise<void> {
  const unknown = names.filter((name) => !Object.hasOwn(benches, name));
  if (unknown.length > 0) {
    console.error(
      `Unknown benchmark ${unknown}; expected one of ${Object.keys(benches)}`,
    );
    // Return instead of exiting, so that the caller can stop its agents.
    Deno.exitCode = 2;
    return;
  }
  for (const [name, bench] of Object.entries(benches)) {
    if (names.length === 0 ? !isDefault(name) : !names.includes(name)) continue;
    try {
      await run(bench);
    } catch (error) {
      console.error(`${name} failed: ${error}`);
      Deno.exitCode = 1;
    }
  }
}

/**
 * The smallest relative change that is reported. Smaller ones are noise on a
 * shared machine.
 */
const CHANGE_MIN = 0.1;

/** Collects measurements and saves them after each addition. */
export class Recorder {
  readonly #file: string | undefined;
  readonly #old: Results | undefined;
  readonly #results: Results;

  /** Reads `--out` and `--compare` from the command-line arguments. */
  constructor(args: readonly string[]) {
    const optionValue = (name: string) =>
      args.includes(name) ? args[args.indexOf(name) + 1] : undefined;
    const old = optionValue("--compare");
    this.#file = optionValue("--out");
    this.#old = old === undefined ? undefined : readResults(old);
    this.#results = this.#file !== undefined && existsSync(this.#file)
      ? readResults(this.#file)
      : {
        date: new Date().toISOString(),
        machine: describeMachine(),
        figures: [],
      };
  }

  /** Everything that has been recorded. */
  get results(): Results {
    return this.#results;
  }

  /** Removes the measurements named "ROW: ..." and the failures of a row. */
  forget(row: string): void {
    const { figures, failures = [] } = this.#results;
    this.#results.figures = figures
      .filter(({ name }) => !name.startsWith(`${row}: `));
    this.#results.failures = failures.filter(({ name }) => name !== row);
  }

  /** Adds the name and version of a system. */
  addVersion(version: string): void {
    const { versions = [] } = this.#results;
    this.#results.versions = [...new Set([...versions, version])];
  }

  /** Adds a failure. */
  addFailure(failure: Failure): void {
    (this.#results.failures ??= []).push(failure);
    this.#save();
  }

  /** Adds a measurement, replacing any with the same name and system. */
  add(measurement: Measurement): void {
    this.#results.figures = [
      ...this.#results.figures.filter((other) => !isSame(other, measurement)),
      measurement,
    ];
    this.#save();
  }

  #save(): void {
    if (this.#file === undefined) return;
    writeFileSync(this.#file, JSON.stringify(this.#results, undefined, 1));
  }

  /**
   * Prints the changes from the `--compare` results, if that option was given.
   */
  printChanges(): void {
    if (this.#old === undefined) return;
    const lines = describeChanges(this.#old, this.#results);
    console.log(`\ncompared with ${this.#old.date}:`);
    for (const line of lines) console.log(line);
    if (lines.length === 0) console.log("no result changed by 10%");
  }
}

/** Reads a results file. */
export function readResults(path: string): Results {
  return JSON.parse(readFileSync(path, "utf8"));
}

/**
 * Returns a line for each measurement that changed significantly, largest
 * slowdown first.
 */
export function describeChanges(old: Results, now: Results): string[] {
  return now.figures.flatMap((measurement) => {
    const before = old.figures.find((other) => isSame(other, measurement));
    if (before === undefined) return [];
    const ratio = median(measurement.runs) / median(before.runs);
    const gain = isRate(measurement) ? ratio : 1 / ratio;
    if (!(Math.abs(gain - 1) >= CHANGE_MIN)) return [];
    const word = gain < 1 ? "SLOWER" : "faster";
    const values = `${formatMeasurement(before)} -> ${
      formatMeasurement(measurement)
    }`;
    return [{
      gain,
      line: `${word} ${gain.toFixed(2)} x  ${measurement.name}: ${values}`,
    }];
  }).sort((a, b) => a.gain - b.gain).map(({ line }) => line);
}

/** Reports whether a measurement is a rate, for which higher is better. */
export function isRate({ unit }: Pick<Measurement, "unit">): boolean {
  return unit === "/s" || unit === "MB/s";
}

/** Formats the median of a measurement to three digits, with its unit. */
export function formatMeasurement(measurement: Measurement): string {
  const value = median(measurement.runs);
  const text = value.toLocaleString("en", { maximumSignificantDigits: 3 });
  return measurement.unit === "/s"
    ? `${text}/s`
    : `${text} ${measurement.unit}`;
}

/** Returns the median, or NaN if there are no values. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const lower = sorted[(sorted.length - 1) >> 1] ?? NaN;
  return (lower + (sorted[sorted.length >> 1] ?? NaN)) / 2;
}

/** Returns the ratio of two measurements in each run. */
export function ratios(
  numerator: Measurement,
  denominator: Measurement,
): number[] {
  return numerator.runs.map((value, n) => value / (denominator.runs[n] ?? NaN));
}

/** Formats the median and the range of the ratios, unless the peer has a caveat. */
export function formatRatio(ours: Measurement, peer: Measurement): string {
  if (peer.caveat !== undefined) return `none: ${peer.caveat}`;
  return formatRange(ratios(ours, peer));
}

/** Formats the median and the range of ratios. */
export function formatRange(values: readonly number[]): string {
  const [middle, least, most] = [
    median(values),
    Math.min(...values),
    Math.max(...values),
  ].map((value) => value.toFixed(2));
  return `${middle} (${least} to ${most})`;
}

type MeasurementKey = Pick<Measurement, "name" | "system">;

/** Returns a measurement, or undefined if the results lack it. */
export function findMeasurement(
  { figures }: Results,
  key: MeasurementKey,
): Measurement | undefined {
  return figures.find((measurement) => isSame(measurement, key));
}

function isSame(left: MeasurementKey, right: MeasurementKey): boolean {
  return left.name === right.name && left.system === right.system;
}

/** Describes this machine, its runtime and its current load. */
export function describeMachine(): string {
  const { deno, v8 } = Deno.version;
  return `${Deno.build.target}, ${cpus().length} CPUs (${cpus()[0]?.model}), ` +
    `${Math.round(totalmem() / 2 ** 30)} GiB, Deno ${deno}, V8 ${v8}, ` +
    `load ${loadavg()[0]?.toFixed(1)}`;
}
