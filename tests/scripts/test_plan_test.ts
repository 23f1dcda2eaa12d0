/** Tests the tiers, slices and seeds of the test tasks. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import {
  DEFAULT_SEED,
  getCommitSeed,
  parseShard,
  planTask,
  takeShard,
  type Task,
} from "../../scripts/check/test_plan.ts";
import { SIMULATORS } from "../../scripts/check/seeds.ts";
import { listTests, listUnitTests, TIERS } from "../../scripts/check/tiers.ts";

const ROOT = join(import.meta.dirname!, "..", "..");

const TEST_FILE = /[_.]test\.[cm]?[jt]sx?$/;
const DECLARES_TESTS = /^(Deno\.test|testWith\w*)\(/m;
/** Matches a test that requires more than an operating system. */
const DECLARES_REQUIREMENT =
  /(testWith(Release)?\(|stepWith\(\s*\w+,)(?!\s*LINUX,)/;
const IMPORTS_REQUIREMENTS =
  /^(import .*|\}) from ".*\/(requirements|released_program)\.ts";$/m;

const read = (file: string) => readFileSync(join(ROOT, file), "utf8");

function listSteps(task: Task, slice = "1/1", seed = 7) {
  const options = {
    seed,
    seedCount: 250,
    slice: parseShard("--slice", slice),
    jobs: 1,
    texts: [],
  };
  return planTask(task, options).flatMap(({ steps }) => steps)
    .filter(({ name }) => name !== "executable");
}

/** Returns the test files that a task runs, sorted. */
function listFiles(task: Task): string[] {
  return listSteps(task).filter(({ args }) => args[0] === "test")
    .flatMap(({ name, args }) => {
      const files = args.filter((arg) => TEST_FILE.test(arg));
      return files.length > 0 ? files : listUnitTests(name);
    })
    .sort();
}

Deno.test("every test file in the repository belongs to exactly one tier", () => {
  const found = globSync("**/*.{ts,tsx,mts,js,mjs}", {
    cwd: ROOT,
    exclude: ["dist", "node_modules"],
  }).filter((file) => TEST_FILE.test(file) || DECLARES_TESTS.test(read(file)));
  assert.deepEqual(TIERS.flatMap(listTests).sort(), found.sort());
});

Deno.test("planTask() runs each file of a tier once, and every file in a soak", () => {
  assert.deepEqual(listFiles("test"), listTests("test").sort());
  assert.deepEqual(listFiles("test:ci"), listTests("ci").sort());
  assert.deepEqual(listFiles("soak"), TIERS.flatMap(listTests).sort());
});

Deno.test("no test of the first tier requires a program, a privilege or a release", () => {
  const hasRequirement = (file: string) =>
    IMPORTS_REQUIREMENTS.test(read(file)) &&
    DECLARES_REQUIREMENT.test(read(file));
  assert.deepEqual(listTests("test").filter(hasRequirement), []);
  assert.ok(listTests("ci").some(hasRequirement));
});

Deno.test("planTask() puts each step of a soak into exactly one slice", () => {
  const encode = (slice: string) =>
    listSteps("soak", slice).map((step) => JSON.stringify(step));
  const sliced = ["1/3", "2/3", "3/3"].flatMap(encode);
  assert.deepEqual(sliced.sort(), encode("1/1").sort());
  const names = listSteps("soak").map(({ name }) => name);
  assert.equal(new Set(names).size, names.length);
});

Deno.test("planTask() runs consecutive fresh seeds in a soak and in sim:fresh", () => {
  for (const [task, length] of [["soak", 3_000], ["sim:fresh", 250]] as const) {
    const seeds = listSteps(task).flatMap(({ name }) => {
      const [, from = 0, count = 0] =
        /^sim:node --from (\d+) --seeds (\d+)$/.exec(name)?.map(Number) ?? [];
      return Array.from({ length: count }, (_, n) => from + n);
    });
    assert.deepEqual(seeds, Array.from({ length }, (_, n) => 7 + n));
  }
});

Deno.test("planTask() plans the same steps of the first two tiers for any fresh seed", () => {
  for (const task of ["ok", "test", "test:ci"] as const) {
    assert.deepEqual(listSteps(task, "1/1", 7), listSteps(task, "1/1", 8));
  }
});

Deno.test("planTask() runs the regression seeds in the second tier", () => {
  for (const { name, regressionSeeds } of SIMULATORS) {
    const { args = [] } =
      listSteps("test:ci").find(({ args }) => args.includes(`sim:${name}`)) ??
        {};
    const seeds = args.filter((_, n) => /^--(from|also)$/.test(args[n - 1]));
    assert.deepEqual(seeds.map(Number), regressionSeeds);
  }
});

Deno.test("takeShard() puts each item into exactly one shard", () => {
  const items = ["a", "b", "c", "d", "e"];
  const shards = [0, 1, 2].map((index) =>
    takeShard(items, { index, count: 3 })
  );
  assert.deepEqual(shards, [["a", "d"], ["b", "e"], ["c"]]);
});

Deno.test("parseShard() rejects an index outside 1 to COUNT", () => {
  for (const text of ["0/3", "4/3", "3", "a/b", "1/2/3"]) {
    assert.throws(() => parseShard("--slice", text), /Invalid --slice/);
  }
});

Deno.test("getCommitSeed() returns a constant outside a git repository", () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog-seed-" });
  try {
    assert.equal(getCommitSeed(directory), DEFAULT_SEED);
  } finally {
    Deno.removeSync(directory);
  }
});

Deno.test("planTask() checks only the files and tests of a change", () => {
  const plan = (
    paths: string[],
    tests: string[] = [],
    deleted: string[] = [],
  ) =>
    planTask("ok", {
      seed: 1,
      seedCount: 1,
      slice: parseShard("--slice", "1/1"),
      jobs: 1,
      texts: [],
      change: { paths, deleted, tests, omittedTestCount: 0 },
    }).flatMap(({ steps }) => steps)
      .map(({ name, args }) => `${name}: ${args.at(-1)}`);
  assert.deepEqual(plan(["README.md"]), ["format: README.md"]);
  const test = "tests/certs/signature_test.ts";
  assert.deepEqual(plan(["certs/der.ts", "gone.ts"], [test], ["gone.ts"]), [
    "types: check",
    "format: certs/der.ts",
    "lint: certs/der.ts",
    "imports: scripts/check/check_imports.ts",
    `tests/certs: ${test}`,
  ]);
  assert.ok(
    plan(["net/rpc/proto/a.proto"]).includes("generated code: --check"),
  );
});

Deno.test("the jobs of the gate's workflow run each step of the first two tiers once", () => {
  const jobs = read(".github/workflows/gate.yml")
    .matchAll(/^ +- (test\S*)(?: --slice (\S+))?$/gm);
  const toNames = (steps) => steps.map(({ name }) => name).sort();
  assert.deepEqual(
    toNames([...jobs].flatMap(([, task, slice]) => listSteps(task, slice))),
    toNames([...listSteps("test"), ...listSteps("test:ci")]),
  );
});
