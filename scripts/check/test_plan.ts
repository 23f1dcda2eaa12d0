/**
 * Defines the steps and seeds of the tasks that run tests. tiers.ts assigns the
 * test files to tiers.
 */
import { spawnSync } from "node:child_process";
import { dirname, join } from "node:path";
import type { Change } from "./changes.ts";
import { LAST_RELEASE, type Release, RELEASES } from "./released.ts";
import { FIRST_FIXED_SEED, type SimulatorPlan, SIMULATORS } from "./seeds.ts";
import type { Phase, Step } from "./steps.ts";
import {
  findUnitGroup,
  GATE_TIERS,
  isSlowProcessTest,
  listProcessTests,
  listUnitTests,
  type Tier,
  UNIT_GROUPS,
} from "./tiers.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");

/**
 * The size of the batch from seed 1 with which a soak checks that a simulator
 * reaches all required events.
 */
const COVERAGE_SEEDS = 200;
/** The number of steps into which a soak divides the mutants. */
const MUTANT_SHARDS = 20;

/**
 * The V8 flags that trade memory for fewer garbage collections, which run on one
 * thread. They save about a tenth of the CPU time.
 */
const GC_FLAGS =
  "--min-semi-space-size=16,--initial-old-space-size=1024,--single-threaded-gc,--no-memory-reducer";
/**
 * The number of short test files that share a process in the tier "ci". A process spends
 * several seconds on loading the product, and as long on each worker that runs commands.
 */
const BATCH_FILES = 8;
/** Matches the path of a unit test of the product or its simulators. */
const UNIT_TEST_PATTERN = /^tests\/(cli|core|net|sim)\//;

/** A check of the files that runs no test. */
interface StaticCheck extends Step {
  /** Matches the paths whose change can make the check fail. */
  readonly inputs: RegExp;
  /** Whether the command checks only the files that follow its arguments. */
  readonly takesFiles?: true;
}

/** The type check, which takes a minute and is therefore in the tier "ci". */
const TYPE_CHECK: StaticCheck = {
  name: "types",
  args: ["task", "--quiet", "check"],
  env: { DENO_V8_FLAGS: GC_FLAGS },
  inputs: /^(?!tests\/).*\.c?ts$/,
};

const QUICK_CHECKS: readonly StaticCheck[] = [
  {
    name: "format",
    args: ["fmt", "--check", "--quiet", "--permit-no-files"],
    inputs: /./,
    takesFiles: true,
  },
  {
    name: "lint",
    args: ["lint", "--quiet", "--permit-no-files"],
    inputs: /\.[cm]?[jt]s$/,
    takesFiles: true,
  },
  {
    name: "imports",
    args: ["run", "-A", "scripts/check/check_imports.ts"],
    inputs: /^(?!tests\/).*\.ts$/,
  },
  {
    name: "client docs",
    args: ["doc", "--lint", "--quiet", "net/client/mod.ts"],
    inputs: /^(core|net)\/.*\.ts$/,
  },
  {
    name: "generated code",
    args: ["run", "-A", "scripts/gen/protos.ts", "--check"],
    inputs: /^(net\/rpc\/(gen|proto)\/|scripts\/(gen\/protos|tools\/))/,
  },
];

const STATIC_CHECKS: readonly StaticCheck[] = [TYPE_CHECK, ...QUICK_CHECKS];

const EXECUTABLE = join(ROOT, "dist", "proglog");
const COMPILE: Step = {
  name: "executable",
  args: ["run", "-A", "scripts/release/compile.ts"],
};

/**
 * The default number of steps that run at a time. It exceeds the number of processors,
 * because tests with agents spend much of their time waiting.
 */
export const JOBS: number = Math.min(2 * navigator.hardwareConcurrency, 16);

/** The tasks of deno.json that run tests. "ok" runs the checks and unit tests that concern a change. */
export const TASKS = [
  "ok",
  "test",
  "test:ci",
  "test:ecosystem",
  "sim:fresh",
  "soak",
] as const;

/** The name of a task that runs tests. */
export type Task = typeof TASKS[number];

/** The inputs of a run. */
export interface RunOptions {
  /** The first fresh seed of the simulators. In a soak, it also seeds the tests. */
  readonly seed: number;
  /** The number of seeds that "sim:fresh" runs in each simulator. */
  readonly seedCount: number;
  readonly slice: Shard;
  /** The number of steps that run at a time. */
  readonly jobs: number;
  /** If there are any, a step runs only if its name contains one of them. */
  readonly texts: readonly string[];
  /** The change that "ok" checks. Without one, it checks everything. */
  readonly change?: Change | undefined;
}

/** Returns the phases of a task. The list is empty if no step is selected. */
export function planTask(task: Task, options: RunOptions): Phase[] {
  const { slice, jobs, texts } = options;
  const { concurrent, exclusive = [] } = listSteps(task, options);
  const selected = takeShard([...concurrent, ...exclusive], slice).filter(
    ({ name }) => texts.length === 0 || texts.some((t) => name.includes(t)),
  );
  const needsExecutable = selected.some(({ env }) => env?.PROGLOG_BIN);
  return [
    { steps: needsExecutable ? [COMPILE] : [], jobs: 1 },
    { steps: concurrent.filter((step) => selected.includes(step)), jobs },
    { steps: exclusive.filter((step) => selected.includes(step)), jobs: 1 },
  ].filter(({ steps }) => steps.length > 0);
}

/** The steps of a task. An exclusive step runs alone. */
interface TaskSteps {
  readonly concurrent: readonly Step[];
  readonly exclusive?: readonly Step[];
}

function listSteps(
  task: Task,
  { seed, seedCount, change, texts }: RunOptions,
): TaskSteps {
  switch (task) {
    case "ok":
      return {
        concurrent: change === undefined
          ? [...STATIC_CHECKS, ...createUnitSteps()]
          : listChangeSteps(change),
      };
    case "test": {
      const simulations = SIMULATORS.map(createFixedStep);
      const tests = [...createUnitSteps(), ...createProcessSteps("test")];
      return { concurrent: [...tests, ...simulations, ...QUICK_CHECKS] };
    }
    case "test:ci": {
      const env = {
        PROGLOG_BIN: EXECUTABLE,
        TEST_RELEASES: Deno.env.get("TEST_RELEASES") || LAST_RELEASE.version,
      };
      // A selection names files, so each of them needs a step.
      const tests = createProcessSteps(
        "ci",
        texts.length > 0 ? 1 : BATCH_FILES,
      );
      return {
        concurrent: [
          ...addVariables(tests, env),
          ...SIMULATORS.flatMap(createRegressionSteps),
          TYPE_CHECK,
        ],
      };
    }
    case "test:ecosystem": {
      const env = { PROGLOG_BIN: EXECUTABLE };
      return { concurrent: addVariables(createProcessSteps("ecosystem"), env) };
    }
    case "sim:fresh":
      return {
        concurrent: SIMULATORS.flatMap((simulator) =>
          createBatchSteps(simulator, { from: seed, count: seedCount })
        ),
      };
    case "soak":
      return listSoakSteps(seed);
  }
}

/** Returns the static checks and the unit tests of a change. */
function listChangeSteps({ paths, deleted, tests }: Change): Step[] {
  const checks = STATIC_CHECKS.flatMap((check) => {
    const inputs = paths.filter((path) => check.inputs.test(path));
    if (!check.takesFiles) return inputs.length === 0 ? [] : [check];
    const files = inputs.filter((path) => !deleted.includes(path));
    const args = [...check.args, ...files];
    return files.length === 0 ? [] : [{ ...check, args }];
  });
  return [...checks, ...selectUnitSteps((file) => tests.includes(file))];
}

function listSoakSteps(seed: number): TaskSteps {
  const env = { TEST_SEED: `${seed}`, TEST_FULL_SIZE: "1" };
  const createTierSteps = (tier: Tier) =>
    addVariables(createProcessSteps(tier), { ...env, PROGLOG_BIN: EXECUTABLE });
  const mutants = Array.from({ length: MUTANT_SHARDS }, (_, index) => {
    const flags = ["--shard", `${index + 1}/${MUTANT_SHARDS}`];
    return {
      name: `sim:mutants ${flags.join(" ")}`,
      args: ["task", "--quiet", "sim:mutants", ...flags],
    };
  });
  return {
    concurrent: [
      ...SIMULATORS.flatMap((simulator) => [
        createCoverageStep(simulator),
        ...createBatchSteps(simulator, {
          from: seed,
          count: simulator.soakSeeds,
        }),
      ]),
      ...mutants,
      ...STATIC_CHECKS,
      ...addVariables(createUnitSteps(), env),
      ...createTierSteps("ci"),
      ...createTierSteps("test"),
    ],
    exclusive: [...createTierSteps("ecosystem"), ...createTierSteps("soak")],
  };
}

/** Consecutive seeds. */
interface SeedRange {
  readonly from: number;
  readonly count: number;
}

/** Returns the step of a simulator in the tier "test". */
function createFixedStep({ name, testSeeds }: SimulatorPlan): Step {
  return createSimulatorStep(name, {
    from: FIRST_FIXED_SEED,
    count: testSeeds,
  });
}

/** Returns the step that runs the regression seeds of a simulator, if it has any. */
function createRegressionSteps(
  { name, regressionSeeds: [first, ...others] }: SimulatorPlan,
): Step[] {
  if (first === undefined) return [];
  const step = createSimulatorStep(name, { from: first, count: 1 });
  const flags = others.flatMap((seed) => ["--also", `${seed}`]);
  const args = [...step.args, ...flags];
  return [{ ...step, name: `sim:${name} regressions`, args }];
}

/** Returns the step that checks that a simulator reaches all required events. */
function createCoverageStep({ name }: SimulatorPlan): Step {
  const step = createSimulatorStep(name, { from: 1, count: COVERAGE_SEEDS });
  return { ...step, name: `sim:${name} coverage` };
}

/** Returns the steps that run a range of seeds in batches. */
function createBatchSteps(
  { name, batchSeeds }: SimulatorPlan,
  { from, count }: SeedRange,
): Step[] {
  const steps: Step[] = [];
  for (let done = 0; done < count; done += batchSeeds) {
    steps.push(createSimulatorStep(name, {
      from: from + done,
      count: Math.min(batchSeeds, count - done),
    }));
  }
  return steps;
}

function createSimulatorStep(name: string, { from, count }: SeedRange): Step {
  const command = [`sim:${name}`, "--from", `${from}`, "--seeds", `${count}`];
  return {
    name: command.join(" "),
    args: ["task", "--quiet", ...command],
    env: { DENO_V8_FLAGS: GC_FLAGS },
  };
}

/** Returns the steps of the unit tests in the tier "test". */
function createUnitSteps(): Step[] {
  return UNIT_GROUPS.filter((name) => listUnitTests(name).length > 0)
    .map((name) => ({ name, args: getUnitArguments(name) }));
}

/**
 * Returns the steps of the unit tests of `GATE_TIERS` that satisfy a predicate, with
 * additional flags for `deno test`.
 */
export function selectUnitSteps(
  isSelected: (file: string) => boolean,
  flags: readonly string[] = [],
): Step[] {
  return UNIT_GROUPS.flatMap((name) => {
    const files = listUnitTests(name, GATE_TIERS).filter(isSelected);
    const args = [...getUnitArguments(name, flags), ...files];
    return files.length === 0 ? [] : [{ name, args }];
  });
}

/** Returns the arguments of `deno` that run a group of unit tests in one process. */
function getUnitArguments(
  group: string,
  flags: readonly string[] = [],
): string[] {
  const command = [
    "test",
    "-A",
    "--no-check",
    `--v8-flags=${GC_FLAGS}`,
    ...flags,
  ];
  return [...command, "scripts/check/unit_group.ts", "--", group];
}

/**
 * Returns one step for the unit tests of each group, and one for each batch of the other
 * files of a folder. With the threads of `deno test --parallel`, a child process of one
 * test can inherit a file that another test is writing, and running that file then fails
 * with ETXTBSY.
 */
function createProcessSteps(tier: Tier, batchFiles = 1): Step[] {
  const groups = Map.groupBy(listProcessTests(tier), (file) => {
    if (UNIT_TEST_PATTERN.test(file)) return findUnitGroup(file)!;
    return batchFiles === 1 || isSlowProcessTest(file) ? file : dirname(file);
  });
  return [...groups].flatMap(([name, files]) => {
    if (files.includes(name)) {
      return { name, args: ["test", "-A", "--no-check", name] };
    }
    const count = UNIT_GROUPS.includes(name)
      ? 1
      : Math.ceil(files.length / batchFiles);
    return Array.from({ length: count }, (_, index) => ({
      name: `${name} of the tier ${tier}${
        count === 1 ? "" : `, ${index + 1}/${count}`
      }`,
      args: [...getUnitArguments(name), ...takeShard(files, { index, count })],
    }));
  });
}

function addVariables(
  steps: readonly Step[],
  env: Readonly<Record<string, string>>,
): Step[] {
  return steps.map((step) => ({ ...step, env: { ...step.env, ...env } }));
}

/** One of `count` disjoint parts of a list. `index` starts at 0. */
export interface Shard {
  readonly index: number;
  readonly count: number;
}

/** Parses the value of a flag of the form INDEX/COUNT, where INDEX starts at 1. */
export function parseShard(flag: string, text: string): Shard {
  const [index = NaN, count = NaN] = text.split("/").map(Number);
  if (/^\d+\/\d+$/.test(text) && index >= 1 && index <= count) {
    return { index: index - 1, count };
  }
  throw new Error(`Invalid ${flag} "${text}": expected INDEX/COUNT, as in 1/4`);
}

/** Returns the items of a shard: every `count`-th, starting at `index`. */
export function takeShard<T>(
  items: readonly T[],
  { index, count }: Shard,
): T[] {
  return items.filter((_, position) => position % count === index);
}

/**
 * Returns the releases whose data tests/formats opens: those in the comma-separated list
 * `TEST_RELEASES` if it is set, else all releases.
 */
export function getTestReleases(): Release["version"][] {
  const versions = RELEASES.map(({ version }) => version);
  const text = Deno.env.get("TEST_RELEASES");
  if (!text) return versions;
  const selected = new Set(text.split(","));
  if (selected.isSubsetOf(new Set(versions))) {
    return versions.filter((version) => selected.has(version));
  }
  throw new Error(
    `Invalid TEST_RELEASES "${text}": expected some of ${versions.join(",")}`,
  );
}

/** One more than the largest seed. */
export const SEED_LIMIT = 2 ** 31;
/** The seed of the randomized tests, and the seed of a commit outside git. */
export const DEFAULT_SEED = 1;
/** The number of hex digits of a tree's hash that form its seed. */
const SEED_DIGITS = 7;

/** Returns the value of `TEST_SEED`, or undefined if it is not set. */
export function readSeedVariable(): number | undefined {
  const text = Deno.env.get("TEST_SEED");
  if (!text) return undefined;
  if (/^\d+$/.test(text) && Number(text) < SEED_LIMIT) return Number(text);
  throw new Error(
    `Invalid TEST_SEED "${text}": expected an integer from 0 to ${
      SEED_LIMIT - 1
    }`,
  );
}

/**
 * Returns a seed for the commit that is checked out in `directory`. It is derived
 * from the commit's tree, so separate runs of the same content agree on it.
 */
export function getCommitSeed(directory: string = ROOT): number {
  const { status, stdout } = spawnSync("git", ["rev-parse", "HEAD^{tree}"], {
    cwd: directory,
    encoding: "utf8",
  });
  return status === 0
    ? parseInt(stdout.slice(0, SEED_DIGITS), 16)
    : DEFAULT_SEED;
}
