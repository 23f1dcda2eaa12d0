/**
 * Runs the steps of the test tasks and summarizes their results. A step runs once,
 * and its exit status decides whether it passed.
 */
import process from "node:process";

/** One invocation of `deno`. */
export interface Step {
  readonly name: string;
  /** The arguments of `deno`. */
  readonly args: readonly string[];
  readonly env?: Record<string, string>;
  /**
   * The output mode. By default, output is streamed. The output of a
   * "concurrent" or "background" step is buffered and printed when the step
   * ends. A "background" step also runs at the lowest priority. A "silent" step
   * prints nothing.
   */
  readonly mode?: "concurrent" | "background" | "silent";
}

/** The tests of a step, by outcome. */
interface TestOutcomes {
  readonly passedCount: number;
  /** The names of the failed tests. */
  readonly failed: readonly string[];
  /** The names of the skipped tests, each with its reason. */
  readonly skipped: readonly string[];
}

/** The result of a step. */
export interface StepResult extends TestOutcomes {
  readonly step: Step;
  /** Whether the step exited with status 0. */
  readonly ok: boolean;
  readonly seconds: number;
}

/** Runs a step and prints its output. */
export async function runStep(step: Step): Promise<StepResult> {
  const startedMs = performance.now();
  const result = step.args[0] === "test"
    ? await runTests(step)
    : await runScript(step);
  return { step, seconds: (performance.now() - startedMs) / 1000, ...result };
}

/** Runs steps in order, `jobs` at a time. A failed step does not stop the rest. */
export async function runSteps(
  steps: readonly Step[],
  jobs = 1,
): Promise<StepResult[]> {
  const results: StepResult[] = [];
  const queue = steps.entries();
  const runWorker = async () => {
    for (const [index, step] of queue) results[index] = await runStep(step);
  };
  await Promise.all(Array.from({ length: jobs }, runWorker));
  return results;
}

async function runTests(step: Step): Promise<TestOutcomes & { ok: boolean }> {
  const reportPath = await Deno.makeTempFile({ suffix: ".xml" });
  try {
    const args = [...step.args, `--junit-path=${reportPath}`];
    const { ok } = await spawn({ ...step, args });
    return { ok, ...parseJUnit(await Deno.readTextFile(reportPath)) };
  } finally {
    await Deno.remove(reportPath);
  }
}

/**
 * Runs a step that is not a test run. The script reports each skipped check by
 * printing a line "SKIPPED: reason".
 */
async function runScript(step: Step): Promise<TestOutcomes & { ok: boolean }> {
  const { ok, output } = await spawn(step);
  const skipped = [...output.matchAll(/^SKIPPED: (.*)$/gm)]
    .map(([, reason]) => `${step.name}: ${reason}`);
  return { ok, passedCount: 0, failed: [], skipped };
}

async function spawn(
  { name, args, env, mode }: Step,
): Promise<{ ok: boolean; output: string }> {
  if (mode === undefined) console.log(`\n== ${name}`);
  const [program = "", ...prefixArgs] = mode === "background"
    ? ["nice", "-n", "19", Deno.execPath()]
    : [Deno.execPath()];
  const child = new Deno.Command(program, {
    args: [...prefixArgs, ...args],
    env: { NO_COLOR: "1", ...env },
    stdin: "null",
    stdout: "piped",
    stderr: mode === "silent" ? "null" : "inherit",
  }).spawn();
  let output = "";
  for await (const chunk of child.stdout.pipeThrough(new TextDecoderStream())) {
    if (mode === undefined) process.stdout.write(chunk);
    output += chunk;
  }
  if (mode !== undefined && mode !== "silent") {
    console.log(`\n== ${name}\n${output}`);
  }
  return { ok: (await child.status).success, output };
}

const TEST_CASE_PATTERN =
  /<testcase name="([^"]*)"[^>]*>\s*(?:<(skipped|failure|error)\b)?/g;

/** Reads the JUnit report of `deno test`, which lists tests and their steps. */
function parseJUnit(xml: string): TestOutcomes {
  const cases = [...xml.matchAll(TEST_CASE_PATTERN)];
  const listNames = (...kinds: (string | undefined)[]) =>
    cases.filter(([, , kind]) => kinds.includes(kind))
      .map(([, name = ""]) => unescapeXml(name));
  return {
    passedCount: listNames(undefined).length,
    failed: listNames("failure", "error"),
    skipped: listNames("skipped"),
  };
}

function unescapeXml(text: string): string {
  return text.replaceAll("&lt;", "<").replaceAll("&gt;", ">")
    .replaceAll("&quot;", '"').replaceAll("&apos;", "'")
    .replaceAll("&amp;", "&");
}

/** Formats the results of a run and decides whether it passed. */
export function summarize(
  results: readonly StepResult[],
  { skips }: { readonly skips: "allowed" | "forbidden" },
): { ok: boolean; text: string } {
  const failed = results.flatMap((result) => result.failed);
  const skipped = results.flatMap((result) => result.skipped);
  const passedCount = results.reduce(
    (sum, result) => sum + result.passedCount,
    0,
  );
  const hasForbiddenSkips = skips === "forbidden" && skipped.length > 0;
  const lines = [
    ...results.map(({ step, ok, seconds }) =>
      `${ok ? "ok    " : "FAILED"} ${
        seconds.toFixed(1).padStart(6)
      } s  ${step.name}`
    ),
    "",
    ...skipped.map((name) => `SKIPPED: ${name}`),
    ...failed.map((name) => `FAILED: ${name}`),
    ...(hasForbiddenSkips
      ? ["FAILED: TEST_NO_SKIP forbids skipped tests"]
      : []),
    `${passedCount} passed, ${failed.length} failed, ${skipped.length} skipped`,
  ];
  return {
    ok: results.every((result) => result.ok) && !hasForbiddenSkips,
    text: lines.join("\n"),
  };
}

/**
 * Prints the summary and exits, with status 1 if the run failed.
 *
 * @param replayCommand The command that repeats this run with the same inputs.
 */
export function exitWithSummary(
  results: readonly StepResult[],
  replayCommand: string,
): never {
  const skips = Deno.env.get("TEST_NO_SKIP") ? "forbidden" : "allowed";
  const { ok, text } = summarize(results, { skips });
  console.log(`\nTo replay this run: ${replayCommand}\n\n${text}`);
  Deno.exit(ok ? 0 : 1);
}
