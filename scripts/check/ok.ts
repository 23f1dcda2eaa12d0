/**
 * Implements `deno task ok`, the check to run before a commit. It runs the
 * static checks and the unit tests, which need no executable and no cluster of
 * processes.
 */
import { join, resolve } from "node:path";
import {
  exitWithSummary,
  runStep,
  runSteps,
  type Step,
  type StepResult,
} from "./steps.ts";
import { getTestSeed, listTests, takeShard } from "./test_plan.ts";

const STATIC_CHECKS: readonly Step[] = [
  { name: "format", args: ["fmt", "--check", "--quiet"] },
  { name: "lint", args: ["lint", "--quiet"] },
  { name: "types", args: ["task", "--quiet", "check"] },
  { name: "imports", args: ["run", "-A", "scripts/check/check_imports.ts"] },
  {
    name: "client docs",
    args: ["doc", "--lint", "--quiet", "net/client/mod.ts"],
  },
  {
    name: "generated code",
    args: ["run", "-A", "scripts/gen/protos.ts", "--check"],
  },
];

/**
 * Matches the tests that run complete agents or simulators. They take longest,
 * so they start first.
 */
const SLOW_TEST_PATTERN = /^tests\/(cli|sim|net\/agent)\//;
const SLOW_MODULE_COUNT = 3;
const OTHER_MODULE_COUNT = 9;

if (import.meta.main) {
  exitWithSummary(
    await runPreCommitChecks(),
    `TEST_SEED=${getTestSeed()} deno task ok`,
  );
}

/** Runs the static checks and, concurrently, the unit tests. */
export async function runPreCommitChecks(): Promise<StepResult[]> {
  const [checkResults, testResult] = await Promise.all([
    runSteps(STATIC_CHECKS.map((step) => ({ ...step, mode: "concurrent" }))),
    runUnitTests(),
  ]);
  return [...checkResults, testResult];
}

/** Runs the unit tests, with additional flags for `deno test`. */
export async function runUnitTests(...flags: string[]): Promise<StepResult> {
  const directory = await Deno.makeTempDir({ prefix: "proglog-ok-" });
  try {
    writeTestModules(directory, listTests("unit"));
    const options = ["-A", "--no-check", "--parallel", "--reporter=dot"];
    return await runStep({
      name: "unit tests",
      args: ["test", ...options, ...flags, directory],
      // Run one more job than there are processors, because some tests spend
      // time waiting.
      env: { DENO_JOBS: String(navigator.hardwareConcurrency + 1) },
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/**
 * Writes a few test modules, each of which imports many test files. Deno
 * reloads all imported sources for each test module, so one module per file
 * would spend more time loading than testing.
 */
function writeTestModules(directory: string, files: readonly string[]): void {
  const { slow = [], other = [] } = Object.groupBy(
    files,
    (file) => SLOW_TEST_PATTERN.test(file) ? "slow" : "other",
  );
  const modules = [
    ...partition(slow, SLOW_MODULE_COUNT),
    ...partition(other, OTHER_MODULE_COUNT),
  ];
  for (const [index, moduleFiles] of modules.entries()) {
    const imports = moduleFiles.map((file) =>
      `import ${JSON.stringify(resolve(file))};\n`
    );
    const name = `${String(index).padStart(2, "0")}_test.ts`;
    Deno.writeTextFileSync(join(directory, name), imports.join(""));
  }
}

function partition(files: readonly string[], count: number): string[][] {
  return Array.from(
    { length: count },
    (_, index) => takeShard(files, { index, count }),
  );
}
