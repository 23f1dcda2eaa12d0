/**
 * `deno task test` runs the gate, the integration and security tests, the
 * simulators, and this commit's sample of the mutants and slow tests.
 *
 * `deno task soak` runs all mutants and slow tests and many more simulations, with a
 * fresh seed unless `TEST_SEED` is set.
 */
import { randomInt } from "node:crypto";
import { resolve } from "node:path";
import { runGate } from "./ok.ts";
import { finish, runStep, runSteps, type Step } from "./steps.ts";
import {
  listTests,
  rotationOfRun,
  SEED_LIMIT,
  seedOfRun,
  takeShard,
} from "./test_plan.ts";

interface Scope {
  /** The number of runs of each simulator. */
  readonly runs: Readonly<Record<"raft" | "replica" | "node", number>>;
  /** The number of consecutive commits that together run every mutant. */
  readonly mutantShards: number;
  /** The number of consecutive commits that together run every slow test. */
  readonly slowShards: number;
}

const TEST: Scope = {
  runs: { raft: 100, replica: 50, node: 12 },
  mutantShards: 4,
  slowShards: 8,
};
const SOAK: Scope = {
  runs: { raft: 5_000, replica: 2_000, node: 400 },
  mutantShards: 1,
  slowShards: 1,
};

/** More than the number of processors, because processes wait for each other. */
const INTEGRATION_JOBS = 3;

const isSoak = Deno.args.includes("--soak");
if (isSoak && !Deno.env.get("TEST_SEED")) {
  Deno.env.set("TEST_SEED", String(randomInt(SEED_LIMIT)));
}
const { runs, mutantShards, slowShards } = isSoak ? SOAK : TEST;
const seed = seedOfRun();
const rotation = rotationOfRun();
const replayCommand = isSoak
  ? `TEST_SEED=${seed} deno task soak`
  : `TEST_SEED=${seed} TEST_ROTATION=${rotation} deno task test`;
console.log(replayCommand);

const compiled = runStep({
  name: "executable",
  args: ["run", "-A", "scripts/release/compile.ts"],
  mode: "background",
});
// The simulators use virtual time, so they can run on spare processor time.
const simulated = compiled.then(() =>
  runSteps([
    simulatorStep("raft", runs.raft),
    simulatorStep("replica", runs.replica),
    simulatorStep("node", runs.node),
  ])
);
const first = [...await runGate(), await compiled];
const slowTests = takeShard(listTests("slow"), {
  index: rotation % slowShards,
  count: slowShards,
});
const integration = await runSteps(
  listTests("integration").map((file) => ({
    ...testStep(file),
    mode: "concurrent",
  })),
  INTEGRATION_JOBS,
);
const serial = await runSteps([
  ...[...listTests("security"), ...slowTests].map(testStep),
  mutantStep(`${rotation % mutantShards + 1}/${mutantShards}`),
]);
finish(
  [...first, ...await simulated, ...integration, ...serial],
  replayCommand,
);

/**
 * Each file gets its own process. With the threads of `deno test --parallel`, a child
 * process of one test can inherit a file that another test is writing, and running
 * that file then fails with ETXTBSY.
 */
function testStep(file: string): Step {
  return {
    name: file,
    args: ["test", "-A", "--no-check", file],
    env: { PROGLOG_BIN: resolve("dist/proglog") },
  };
}

function simulatorStep(name: string, count: number): Step {
  const flags = ["--from", `${seed}`, "--seeds", `${count}`, "--regressions"];
  return {
    name: `sim:${name} ${flags.join(" ")}`,
    args: ["run", "-A", `tests/sim/${name}/main.ts`, ...flags],
    mode: "background",
  };
}

function mutantStep(shard: string): Step {
  return {
    name: `sim:mutants --shard ${shard}`,
    args: ["run", "-A", "tests/sim/mutants/main.ts", "--shard", shard],
  };
}
