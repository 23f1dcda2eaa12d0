/**
 * `deno task test` runs the checks of `deno task ok`, the integration and
 * security tests, the simulators, and a sample of the slow tests and mutants
 * (deliberate bugs that the tests must detect). The sample changes with each
 * commit.
 *
 * `deno task soak` runs all mutants and slow tests and many more simulations,
 * with a fresh seed unless `TEST_SEED` is set.
 */
import { randomInt } from "node:crypto";
import { resolve } from "node:path";
import { runPreCommitChecks } from "./ok.ts";
import { exitWithSummary, runStep, runSteps, type Step } from "./steps.ts";
import {
  getTestRotation,
  getTestSeed,
  listTests,
  SEED_LIMIT,
  takeShard,
} from "./test_plan.ts";

interface RunScope {
  /** The number of runs of each simulator. */
  readonly runs: Readonly<Record<"raft" | "replica" | "node", number>>;
  /** The number of consecutive commits that together run every mutant. */
  readonly mutantShards: number;
  /** The number of consecutive commits that together run every slow test. */
  readonly slowShards: number;
}

const TEST_SCOPE: RunScope = {
  runs: { raft: 100, replica: 50, node: 12 },
  mutantShards: 4,
  slowShards: 8,
};
const SOAK_SCOPE: RunScope = {
  runs: { raft: 5_000, replica: 2_000, node: 400 },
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
const { runs, mutantShards, slowShards } = isSoak ? SOAK_SCOPE : TEST_SCOPE;
const seed = getTestSeed();
const rotation = getTestRotation();
const replayCommand = isSoak
  ? `TEST_SEED=${seed} deno task soak`
  : `TEST_SEED=${seed} TEST_ROTATION=${rotation} deno task test`;
console.log(replayCommand);

const compileResult = runStep({
  name: "executable",
  args: ["run", "-A", "scripts/release/compile.ts"],
  mode: "background",
});
// The simulators use virtual time, so they can run on spare processor time.
const simulatorResults = compileResult.then(() =>
  runSteps([
    createSimulatorStep("raft", runs.raft),
    createSimulatorStep("replica", runs.replica),
    createSimulatorStep("node", runs.node),
  ])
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

function createSimulatorStep(name: string, count: number): Step {
  const flags = ["--from", `${seed}`, "--seeds", `${count}`, "--regressions"];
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
