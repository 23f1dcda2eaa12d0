/**
 * Runs the steps of the test tasks, reports their progress and summarizes their
 * results. A step runs once, and its exit status decides whether it passed.
 */
import {
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { availableParallelism, loadavg } from "node:os";
import { join } from "node:path";
import { processTree } from "../../net/os/termination.ts";
import { HangDetector } from "./hang_detector.ts";

/** One invocation of `deno`. */
export interface Step {
  readonly name: string;
  /** The arguments of `deno`. */
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /**
   * The time without a finished test after which the step fails as hung, as
   * `HangDetector` measures it. Defaults to 15 minutes.
   */
  readonly timeoutMs?: number;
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
  /** Everything that the step wrote to stdout and stderr. */
  readonly output: string;
  readonly wallSeconds: number;
  /** The CPU time of the step, including its child processes. */
  readonly cpuSeconds: number;
}

/** Steps that may run concurrently. They start in order. */
export interface Phase {
  readonly steps: readonly Step[];
  /** The number of steps that run at a time. */
  readonly jobs: number;
}

const STEP_TIMEOUT_MS = 15 * 60_000;
/** The interval at which a step is checked for a hang. */
const HANG_CHECK_MS = 5_000;
const LOG_DIRECTORY = "dist/test-logs";
/** The time without a finished step after which the running steps are listed. */
const SILENCE_MS_MAX = 60_000;
/** The limits on the errors of one step that the summary repeats. */
const EXCERPT_MAX = { errors: 10, lines: 5, columns: 300 };

/**
 * Runs phases in order, prints a line for each finished step and a summary, and
 * returns whether the run passed. A failed step does not stop the rest.
 */
export async function runPhases(phases: readonly Phase[]): Promise<boolean> {
  const startedMs = performance.now();
  const progress = new Progress(phases.flatMap(({ steps }) => steps).length);
  const results: StepResult[] = [];
  for (const { steps, jobs } of phases) {
    const queue = steps.values();
    const runWorker = async () => {
      for (const step of queue) results.push(await progress.run(step));
    };
    await Promise.all(Array.from({ length: jobs }, runWorker));
  }
  const { ok, text } = summarize(results, {
    skips: Deno.env.get("TEST_NO_SKIP") ? "forbidden" : "allowed",
    wallSeconds: (performance.now() - startedMs) / 1000,
  });
  console.log(`\n${text}`);
  return ok;
}

/** Prints the progress of a run. */
class Progress {
  readonly #stepCount: number;
  readonly #running = new Set<Step>();
  #finishedCount = 0;
  #silenceTimer: ReturnType<typeof setInterval> | undefined;

  constructor(stepCount: number) {
    this.#stepCount = stepCount;
  }

  /** Runs a step, and prints its result. Only a failure includes the output. */
  async run(step: Step): Promise<StepResult> {
    this.#running.add(step);
    this.#restartSilenceTimer();
    const result = await runStep(step, LOG_DIRECTORY);
    this.#running.delete(step);
    this.#restartSilenceTimer();
    const total = `${this.#stepCount}`;
    const position = `${++this.#finishedCount}`.padStart(total.length);
    console.log(`[${position}/${total}] ${formatResult(result)}`);
    if (!result.ok) console.log(`${omitPassedTests(result.output)}\n`);
    return result;
  }

  #restartSilenceTimer(): void {
    clearInterval(this.#silenceTimer);
    if (this.#running.size === 0) return;
    this.#silenceTimer = setInterval(() => {
      const names = [...this.#running].map(({ name }) => name).join(", ");
      console.log(`running, with output in ${LOG_DIRECTORY}: ${names}`);
    }, SILENCE_MS_MAX);
  }
}

function formatResult(result: StepResult): string {
  const format = (seconds: number) => `${seconds.toFixed(0).padStart(4)} s`;
  const { ok, wallSeconds, cpuSeconds, step } = result;
  const times = `${format(wallSeconds)}, CPU ${format(cpuSeconds)}`;
  return `${ok ? "ok    " : "FAILED"} ${times}  ${step.name}`;
}

function omitPassedTests(output: string): string {
  return output.replaceAll(/^.* \.\.\. ok \(\S+\)\n/gm, "").trimEnd();
}

/**
 * The shell script that runs a command with its output in the file `$0`, and
 * then prints the CPU times. Deno has no API for those of a child process.
 */
const TIMED_COMMAND = '"$@" >"$0" 2>&1; status=$?; times; exit $status';

/**
 * Runs a step. Its output, and the JUnit report of a test run, remain in
 * `logDirectory`.
 */
export async function runStep(
  step: Step,
  logDirectory: string,
): Promise<StepResult> {
  mkdirSync(logDirectory, { recursive: true });
  const path = join(logDirectory, step.name.replaceAll(/\W+/g, "_"));
  const [logPath, reportPath] = [`${path}.log`, `${path}.xml`];
  const [subcommand = "", ...rest] = step.args;
  const isTestRun = subcommand === "test";
  // The report stays empty if the process crashes.
  if (isTestRun) writeFileSync(reportPath, "");
  // A process that an earlier run left behind may still write to the old log.
  rmSync(logPath, { force: true });
  const flags = isTestRun ? [`--junit-path=${reportPath}`] : [];
  const command = [Deno.execPath(), subcommand, ...flags, ...rest];
  const startedMs = performance.now();
  const shell = new Deno.Command("sh", {
    args: ["-c", TIMED_COMMAND, logPath, ...command],
    env: { NO_COLOR: "1", ...step.env },
    stdin: "null",
    stdout: "piped",
    stderr: "inherit",
  }).spawn();
  const { timeoutMs = STEP_TIMEOUT_MS } = step;
  let timeoutNote = "";
  const stopWatching = watchForHang(logPath, timeoutMs, () => {
    timeoutNote = `\nThe step was killed, because it made no progress for ${
      timeoutMs / 1000
    } s\n`;
    processTree(shell.pid).signal("SIGKILL");
  });
  const { success, stdout } = await shell.output().finally(stopWatching);
  return {
    step,
    ok: success,
    output: readFileSync(logPath, "utf8") + timeoutNote,
    wallSeconds: (performance.now() - startedMs) / 1000,
    cpuSeconds: sumTimes(new TextDecoder().decode(stdout)),
    ...parseJUnit(isTestRun ? readFileSync(reportPath, "utf8") : ""),
  };
}

/** Calls `onHang` when the step that writes a log hangs. Returns a function that stops. */
function watchForHang(
  logPath: string,
  timeoutMs: number,
  onHang: () => void,
): () => void {
  const detector = new HangDetector(timeoutMs);
  const intervalMs = Math.min(HANG_CHECK_MS, timeoutMs);
  let seenLength = 0;
  const timer = setInterval(() => {
    const log = existsSync(logPath) ? readFileSync(logPath, "utf8") : "";
    const output = log.slice(seenLength);
    // The last line may be incomplete.
    seenLength = log.lastIndexOf("\n") + 1;
    const loadPerProcessor = loadavg()[0]! / availableParallelism();
    if (detector.observe({ intervalMs, output, loadPerProcessor })) onHang();
  }, intervalMs);
  return () => clearInterval(timer);
}

/** Returns the sum of the durations that `times` printed, in seconds. */
function sumTimes(text: string): number {
  return [...text.matchAll(/(\d+)m *(\d+)[.,](\d+)s/g)].reduce(
    (sum, [, minutes, seconds, fraction]) =>
      sum + Number(minutes) * 60 + Number(`${seconds}.${fraction}`),
    0,
  );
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

/** Formats the summary of a run and decides whether it passed. */
export function summarize(
  results: readonly StepResult[],
  { skips, wallSeconds }: {
    readonly skips: "allowed" | "forbidden";
    readonly wallSeconds: number;
  },
): { ok: boolean; text: string } {
  const sum = (getValue: (result: StepResult) => number) =>
    results.reduce((total, result) => total + getValue(result), 0);
  const failedSteps = results.filter(({ ok }) => !ok);
  const skipped = results.flatMap((result) => result.skipped);
  const hasForbiddenSkips = skips === "forbidden" && skipped.length > 0;
  const ok = failedSteps.length === 0 && !hasForbiddenSkips;
  const passedStepCount = results.length - failedSteps.length;
  const lines = [
    ...skipped.map((name) => `SKIPPED: ${name}`),
    ...failedSteps.flatMap(describeFailure),
    ...hasForbiddenSkips ? ["FAILED: TEST_NO_SKIP forbids skipped tests"] : [],
    `${ok ? "ok" : "FAILED"}: ${passedStepCount} of ${results.length} steps ` +
    `passed in ${wallSeconds.toFixed(0)} s, ` +
    `CPU ${sum(({ cpuSeconds }) => cpuSeconds).toFixed(0)} s`,
    `${sum(({ passedCount }) => passedCount)} passed, ` +
    `${sum(({ failed }) => failed.length)} failed, ${skipped.length} skipped`,
  ];
  return { ok, text: lines.join("\n") };
}

/**
 * Returns the lines that name a failed step, its failed tests and their errors,
 * and the commands that replay it. A step that prints lines "replay: COMMAND", as
 * the simulators do, supplies its own commands.
 */
function describeFailure({ step, failed, output }: StepResult): string[] {
  const replays = output.match(/^replay: .*/gm) ??
    [`replay: ${formatCommand(step)}`];
  const errors = excerptErrors(output).map((line) => `  ${line}`);
  const details = [...failed, ...errors, ...replays].map((line) => `  ${line}`);
  return [`FAILED: ${step.name}`, ...details];
}

/** Matches an error or its cause in Deno's output, up to the first stack frame. */
const ERROR_PATTERN =
  /^(?:error: (?!Test failed$)|Caused by: ).*(?:\n(?! +at |error: |replay: ).*)*/gm;

/**
 * Returns the first lines of each error in a step's output. The summary repeats
 * them, because a CI service may keep only the end of a long log.
 */
function excerptErrors(output: string): string[] {
  const { errors, lines, columns } = EXCERPT_MAX;
  return (output.match(ERROR_PATTERN) ?? []).slice(0, errors)
    .flatMap((error) => error.split("\n").filter(Boolean).slice(0, lines))
    .map((line) => line.slice(0, columns));
}

function formatCommand({ args, env = {} }: Step): string {
  const variables = Object.entries(env)
    .map(([name, value]) => `${name}=${quote(value)}`);
  return [...variables, "deno", ...args.map(quote)].join(" ");
}

/** Quotes a word for the shell, if necessary. */
function quote(word: string): string {
  return /^[\w./,:=@-]+$/.test(word)
    ? word
    : `'${word.replaceAll("'", "'\\''")}'`;
}
