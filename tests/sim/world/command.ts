/**
 * The command line that all simulators share.
 *
 * `--seed N` replays one run and prints its trace. `--seeds N [--from M]` runs
 * N seeds and prints those that violate an invariant. `--regressions` adds the
 * seeds that found a bug in the past. `--storage local|archive` replaces the
 * storage mode that a seed of the replica or node simulator draws.
 */
// deno-lint-ignore-file no-console
import { parseArgs } from "node:util";
import { STORAGE_MODES, type StorageMode } from "./storage_options.ts";
import { Trace } from "./trace.ts";

/** The parts of a simulator that the command line needs. */
export interface SimulatorCommand {
  /** The name of the `deno task` that runs the simulator. */
  readonly task: string;
  /** Returns the options that a seed generates. A replay prints them. */
  readonly draw: (seed: number, setup: RunSetup) => unknown;
  /** Simulates one seed. */
  readonly run: (seed: number, setup: RunSetup) => Result | Promise<Result>;
  /** Seeds that found a bug in the past. */
  readonly regressions: readonly Regression[];
  /** Events that a batch of at least `COVERAGE_SEEDS_MIN` seeds must cover. */
  readonly requiredEvents?: readonly string[];
  /** Events that such a batch must also cover, unless it has no archive. */
  readonly archiveEvents?: readonly string[];
  /** Returns additional lines to print after a batch. */
  readonly summary?: () => readonly string[];
}

/** A seed that found a bug in the past. */
export interface Regression {
  readonly seed: number;
  readonly bug: string;
  /** The value of `--storage` with which the bug was found, if any. */
  readonly storage?: StorageMode;
  /** Whether the run keeps the cold reads that its seed draws. */
  readonly keepsColdReads?: boolean;
}

/** The settings of a run that come from the command line. */
export interface RunSetup {
  readonly trace?: Trace;
  readonly storage?: StorageMode;
}

interface Result {
  readonly violation: Error | undefined;
  readonly coverage: ReadonlyMap<string, number>;
  readonly acknowledgedCount: number;
  readonly eventCount: number;
}

const SEEDS_DEFAULT = "50";
/**
 * Smaller batches are not checked for coverage, since they may miss rare
 * events.
 */
const COVERAGE_SEEDS_MIN = 100;

/**
 * Runs the command and exits. The status is 1 if a seed violated an invariant
 * or a required event was not covered.
 */
export async function runCommand(command: SimulatorCommand): Promise<never> {
  const { values } = parseArgs({
    options: {
      seed: { type: "string" },
      seeds: { type: "string", default: SEEDS_DEFAULT },
      from: { type: "string", default: "1" },
      storage: { type: "string" },
      regressions: { type: "boolean", default: false },
    },
  });
  const storage = STORAGE_MODES.find((mode) => mode === values.storage);
  if (storage !== values.storage) {
    throw new Error(
      `Invalid --storage "${values.storage}": expected local or archive`,
    );
  }
  const setup = storage === undefined ? {} : { storage };
  if (values.seed !== undefined) {
    Deno.exit(await replay(command, Number(values.seed), setup));
  }
  const from = Number(values.from);
  const seeds = Array.from(
    { length: Number(values.seeds) },
    (_, n) => from + n,
  );
  const regressions = values.regressions ? command.regressions : [];
  const passed = await runMany(command, [
    ...seeds.map((seed) => ({ seed })),
    ...regressions,
  ], setup);
  Deno.exit(passed ? 0 : 1);
}

/** Runs one seed, prints its trace and returns the exit status. */
async function replay(
  { draw, run }: SimulatorCommand,
  seed: number,
  setup: RunSetup,
): Promise<number> {
  console.log(JSON.stringify(draw(seed, setup)));
  const trace = new Trace({ mode: "keep", print: (line) => console.log(line) });
  const { eventCount, acknowledgedCount, violation } = await run(seed, {
    ...setup,
    trace,
  });
  console.log(`${eventCount} events, ${acknowledgedCount} acknowledged`);
  if (violation) console.log(violation.stack);
  return violation ? 1 : 0;
}

/**
 * Runs the seeds, prints the failures and the coverage, and reports whether the
 * batch passed.
 */
async function runMany(
  command: SimulatorCommand,
  seeds: readonly Pick<Regression, "seed" | "storage">[],
  setup: RunSetup,
): Promise<boolean> {
  const { task, run, summary = () => [] } = command;
  const requiredEvents = [
    ...command.requiredEvents ?? [],
    ...setup.storage === "local" ? [] : command.archiveEvents ?? [],
  ];
  const coverage = new Map<string, number>();
  let failedCount = 0;
  for (const { seed, storage = setup.storage } of seeds) {
    const flags = storage ? ` --storage ${storage}` : "";
    const result = await run(seed, { ...setup, ...(storage && { storage }) });
    for (const [eventName, times] of result.coverage) {
      coverage.set(eventName, (coverage.get(eventName) ?? 0) + times);
    }
    if (result.violation === undefined) continue;
    failedCount += 1;
    console.log(`seed ${seed}: ${result.violation.message}`);
    console.log(`replay: deno task ${task} --seed ${seed}${flags}`);
  }
  console.log(`${failedCount} of ${seeds.length} seeds violate an invariant`);
  for (const line of summary()) console.log(line);
  const lines = [...coverage].map(([eventName, times]) =>
    `${eventName} ${times}`
  );
  console.log(lines.toSorted().join(", "));
  const missing = seeds.length < COVERAGE_SEEDS_MIN
    ? []
    : requiredEvents.filter((eventName) => !coverage.has(eventName));
  if (missing.length > 0) console.log(`not covered: ${missing.join(", ")}`);
  return failedCount === 0 && missing.length === 0;
}
