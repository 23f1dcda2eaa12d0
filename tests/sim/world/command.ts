/**
 * The command line that all simulators share.
 *
 * `--seed N` replays one run and prints its trace. `--seeds N [--from M]` runs
 * N seeds and prints those that violate an invariant. M defaults to `TEST_SEED`,
 * or else to a seed that is derived from the commit. Each `--also N` adds a seed to
 * the batch. `--storage local|archive` replaces the storage mode that a seed of the
 * replica or node simulator draws.
 */
// deno-lint-ignore-file no-console
import { parseArgs } from "node:util";
import {
  getCommitSeed,
  readSeedVariable,
} from "../../../scripts/check/test_plan.ts";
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
  /** Events that a batch must cover if `mustCover` returns true for it. */
  readonly requiredEvents?: readonly string[];
  /** Events that such a batch must also cover, unless it has no archive. */
  readonly archiveEvents?: readonly string[];
  /** Returns additional lines to print after a batch. */
  readonly summary?: () => readonly string[];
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
/** The size from which a batch that starts at seed 1 must cover all events. */
const FIXED_COVERAGE_SEEDS_MIN = 200;
/** The size from which every batch must cover all events. */
const COVERAGE_SEEDS_MIN = 2_000;

/**
 * Runs the command and exits. The status is 1 if a seed violated an invariant
 * or a required event was not covered.
 */
export async function runCommand(command: SimulatorCommand): Promise<never> {
  const { values } = parseArgs({
    options: {
      seed: { type: "string" },
      seeds: { type: "string", default: SEEDS_DEFAULT },
      from: { type: "string" },
      also: { type: "string", multiple: true, default: [] },
      storage: { type: "string" },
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
    const seed = parseInteger("--seed", values.seed);
    Deno.exit(await replay(command, seed, setup));
  }
  const from = values.from === undefined
    ? readSeedVariable() ?? getCommitSeed()
    : parseInteger("--from", values.from);
  const count = parseInteger("--seeds", values.seeds);
  console.log(`running ${count} seeds from ${from}`);
  const seeds = Array.from({ length: count }, (_, n) => from + n);
  seeds.push(...values.also.map((text) => parseInteger("--also", text)));
  const { failedCount, missingEvents } = await runMany(command, seeds, setup);
  const lacksCoverage = missingEvents.length > 0 && mustCover({ from, count });
  if (lacksCoverage) console.log("The batch must cover these events");
  Deno.exit(failedCount === 0 && !lacksCoverage ? 0 : 1);
}

function parseInteger(flag: string, text: string): number {
  if (/^\d+$/.test(text)) return Number(text);
  throw new Error(
    `Invalid ${flag} "${text}": expected an integer of 0 or more`,
  );
}

/**
 * Reports whether a batch must cover all required events. That holds only for
 * fixed seeds and large batches, because any other batch may miss a rare event
 * by chance.
 */
function mustCover({ from, count }: { from: number; count: number }): boolean {
  return count >= (from === 1 ? FIXED_COVERAGE_SEEDS_MIN : COVERAGE_SEEDS_MIN);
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

/** Runs the seeds, and prints the failures and the coverage. */
async function runMany(
  command: SimulatorCommand,
  seeds: readonly number[],
  setup: RunSetup,
): Promise<{ failedCount: number; missingEvents: readonly string[] }> {
  const { task, run, summary = () => [] } = command;
  const requiredEvents = [
    ...command.requiredEvents ?? [],
    ...setup.storage === "local" ? [] : command.archiveEvents ?? [],
  ];
  const coverage = new Map<string, number>();
  let failedCount = 0;
  // Most errors are expected, and their stack traces are costly. A replay has them.
  Error.stackTraceLimit = 0;
  const flags = setup.storage ? ` --storage ${setup.storage}` : "";
  for (const seed of seeds) {
    const printReplay = () =>
      console.log(`replay: deno task ${task} --seed ${seed}${flags}`);
    // The process also ends here if the seed throws or a rejection is unhandled.
    addEventListener("error", printReplay);
    addEventListener("unhandledrejection", printReplay);
    const result = await run(seed, setup);
    removeEventListener("error", printReplay);
    removeEventListener("unhandledrejection", printReplay);
    for (const [eventName, times] of result.coverage) {
      coverage.set(eventName, (coverage.get(eventName) ?? 0) + times);
    }
    if (result.violation === undefined) continue;
    failedCount += 1;
    console.log(`seed ${seed}: ${result.violation.message}`);
    printReplay();
  }
  console.log(`${failedCount} of ${seeds.length} seeds violate an invariant`);
  for (const line of summary()) console.log(line);
  const lines = [...coverage].map(([eventName, times]) =>
    `${eventName} ${times}`
  );
  console.log(lines.toSorted().join(", "));
  const missingEvents = requiredEvents.filter((name) => !coverage.has(name));
  if (missingEvents.length > 0) {
    console.log(`not covered: ${missingEvents.join(", ")}`);
  }
  return { failedCount, missingEvents };
}
