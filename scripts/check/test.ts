/**
 * `deno task test` runs the checks of `deno task ok`, the integration and
 * security tests, the simulators, and a sample of the slow tests, the mutants
 * (deliberate bugs that the tests must detect) and the earlier releases. The
 * sample changes with each commit.
 *
 * `deno task soak` runs all mutants, slow tests and releases, and many more
 * simulations, with a fresh seed unless `TEST_SEED` is set.
 */
import { randomInt } from "node:crypto";
import { resolve } from "node:path";
import { runPreCommitChecks } from "./ok.ts";
import { exitWithSummary, runStep, runSteps, type Step } from "./steps.ts";
import {
  getTestReleases,
  getTestRotation,
  getTestSeed,
  listTests,
  sampleReleases,
  SEED_LIMIT,
  takeShard,
} from "./test_plan.ts";

interface RunScope {
  /** The number of runs of each simulator. */
  readonly simulatorRuns: Readonly<
    Record<"raft" | "replica" | "node" | "groups", number>
  >;
  /**
   * The number of shards into which the mutants are divided. Each commit runs
   * one shard.
   */
  readonly mutantShards: number;
  /**
   * The number of shards into which the slow tests are divided. Each commit
   * runs one shard.
   */
  readonly slowShards: number;
}

const TEST_SCOPE: RunScope = {
  simulatorRuns: { raft: 100, replica: 50, node: 12, groups: 300 },
  mutantShards: 8,
  slowShards: 8,
};
const SOAK_SCOPE: RunScope = {
  simulatorRuns: { raft: 5_000, replica: 2_000, node: 400, groups: 10_000 },
  mutantShards: 1,
  slowShards: 1,
};

/**
 * The number of integration test files that run concurrently. It exceeds the
 * number of processors, because these tests spend much of their time waiting.
 */
const INTEGRATION_JOBS = 3;

const isSoak = Deno.args.includes("--soak");
if (isSoak && !Deno.env.get("TEST_SEED")) {
  Deno.env.set("TEST_SEED", String(randomInt(SEED_LIMIT)));
}
const { simulatorRuns, mutantShards, slowShards } = isSoak
  ? SOAK_SCOPE
  : TEST_SCOPE;
const seed = getTestSeed();
const rotation = getTestRotation();
if (!isSoak && !Deno.env.get("TEST_RELEASES")) {
  Deno.env.set("TEST_RELEASES", sampleReleases(rotation).join());
}
const replayCommand = isSoak
  ? `TEST_SEED=${seed} deno task soak`
  : `TEST_SEED=${seed} TEST_ROTATION=${rotation} TEST_RELEASES=${getTestReleases()} deno task test`;
console.log(replayCommand);

const compileResult = runStep({
  name: "executable",
  args: ["run", "-A", "scripts/release/compile.ts"],
  mode: "background",
});
// The simulators use virtual time, so running them at low priority does not
// affect their results.
const simulatorResults = compileResult.then(() =>
  runSteps([
    createSimulatorStep("raft", simulatorRuns.raft),
    createSimulatorStep("groups", simulatorRuns.groups),
    ...createStorageSteps("replica", simulatorRuns.replica),
    ...createStorageSteps("node", simulatorRuns.node),
  ], navigator.hardwareConcurrency)
);
const initialResults = [...await runPreCommitChecks(), await compileResult];
const slowTests = takeShard(listTests("slow"), {
  index: rotation % slowShards,
  count: slowShards,
});
const integrationResults = await runSteps(
  listTests("integration").map((file) => ({
    ...createTestStep(file),
    mode: "concurrent",
  })),
  INTEGRATION_JOBS,
);
const serialResults = await runSteps([
  ...[...listTests("security"), ...slowTests].map(createTestStep),
  createMutantStep(`${rotation % mutantShards + 1}/${mutantShards}`),
]);
exitWithSummary(
  [
    ...initialResults,
    ...await simulatorResults,
    ...integrationResults,
    ...serialResults,
  ],
  replayCommand,
);

/**
 * Returns a step that runs one test file in its own process. With the threads
 * of `deno test --parallel`, a child process of one test can inherit a file
 * that another test is writing, and running that file then fails with ETXTBSY.
 */
function createTestStep(file: string): Step {
  return {
    name: file,
    args: ["test", "-A", "--no-check", file],
    env: { PROGLOG_BIN: resolve("dist/proglog") },
  };
}

/**
 * Returns the steps of a simulator that has storage modes. A soak runs half the
 * seeds in each mode. Otherwise each seed draws its own.
 */
function createStorageSteps(name: string, count: number): Step[] {
  if (!isSoak) return [createSimulatorStep(name, count)];
  return ["local", "archive"].map((mode) =>
    createSimulatorStep(name, count / 2, ["--storage", mode])
  );
}

function createSimulatorStep(
  name: string,
  count: number,
  extraFlags: readonly string[] = [],
): Step {
  const flags = [
    "--from",
    `${seed}`,
    "--seeds",
    `${count}`,
    "--regressions",
    ...extraFlags,
  ];
  return {
    name: `sim:${name} ${flags.join(" ")}`,
    args: ["run", "-A", `tests/sim/${name}/main.ts`, ...flags],
    mode: "background",
  };
}

function createMutantStep(shard: string): Step {
  return {
    name: `sim:mutants --shard ${shard}`,
    args: ["run", "-A", "tests/sim/mutants/main.ts", "--shard", shard],
  };
}
