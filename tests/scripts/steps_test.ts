/** Tests that the test runner reports every failure, leak and skip. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { HangDetector } from "../../scripts/check/hang_detector.ts";
import {
  runStep,
  type StepResult,
  summarize,
} from "../../scripts/check/steps.ts";

const CONFIG = join(import.meta.dirname!, "..", "..", "deno.json");
const SUPPORT = new URL("../support", import.meta.url).href;

const ALLOW_SKIPS = { skips: "allowed", wallSeconds: 0 } as const;

/** Runs a file with this source. */
async function run(
  command: "test" | "run",
  source: string,
  env: Record<string, string> = {},
  timeoutMs?: number,
): Promise<StepResult> {
  const directory = await Deno.makeTempDir({ prefix: "proglog-steps-" });
  try {
    const file = join(directory, "a_test.ts");
    await Deno.writeTextFile(file, source);
    return await runStep({
      name: "example",
      timeoutMs,
      args: [command, "-A", "--no-check", `--config=${CONFIG}`, file],
      env: { TEST_NO_SKIP: "", ...env },
    }, directory);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

Deno.test("a test that would pass on a second try fails the run", async () => {
  const result = await run(
    "test",
    `
    const marker = new URL("marker", import.meta.url);
    Deno.test("fails <once>", () => {
      try { Deno.statSync(marker); }
      finally { Deno.writeTextFileSync(marker, ""); }
    });
    Deno.test("passes", () => {});
  `,
  );
  const { ok, text } = summarize([result], ALLOW_SKIPS);
  assert.equal(ok, false);
  assert.match(
    text,
    /^FAILED: example\n {2}fails <once>\n( {4}.*\n)+ {2}replay: TEST_NO_SKIP='' deno test -A .*a_test\.ts$/m,
  );
  assert.match(text, /\n1 passed, 1 failed, 0 skipped$/);
});

Deno.test("the summary repeats the first lines of each error and of its cause", async () => {
  const result = await run(
    "test",
    `
    const long = ["a", "b", "c", "d", "e", "f"].join("\\n");
    Deno.test("one", () => { throw new Error(long, { cause: new Error("why") }); });
    Deno.test("two", () => { throw new Error("x".repeat(1000)); });
  `,
  );
  const { text } = summarize([result], ALLOW_SKIPS);
  assert.match(
    text,
    /^ {4}error: Error: a\n {4}b\n {4}c\n {4}d\n {4}e\n {4}Caused by: Error: why\n {4}error: Error: x{286}$/m,
  );
  assert.doesNotMatch(text, /Test failed| at /);
});

Deno.test("a leaked file or timer fails the run", async () => {
  const { ok, failed } = await run(
    "test",
    `
    Deno.test("file", () => { Deno.openSync(import.meta.filename); });
    Deno.test("timer", () => { setTimeout(() => {}, 60_000); });
  `,
  );
  assert.deepEqual({ ok, failed }, { ok: false, failed: ["file", "timer"] });
});

const NEEDS_PROGRAM = `
  import { testWith } from "${SUPPORT}/requirements.ts";
  testWith({ name: "x", isMet: false, remedy: "install x" }, "uses x", () => {});
`;

Deno.test("a skipped test is listed with its reason, and fails a run that forbids skips", async () => {
  const result = await run("test", NEEDS_PROGRAM);
  const { ok, text } = summarize([result], ALLOW_SKIPS);
  assert.equal(ok, true);
  assert.match(text, /^SKIPPED: uses x \[needs x: install x\]$/m);
  assert.equal(
    summarize([result], { ...ALLOW_SKIPS, skips: "forbidden" }).ok,
    false,
  );
});

Deno.test("TEST_NO_SKIP fails a test whose requirement is not met", async () => {
  const { ok, failed } = await run("test", NEEDS_PROGRAM, {
    TEST_NO_SKIP: "1",
  });
  assert.deepEqual({ ok, failed }, { ok: false, failed: ["uses x"] });
});

Deno.test("a test process that crashes fails the run", async () => {
  const { ok } = await run(
    "test",
    'Deno.test("crashes", () => Deno.kill(Deno.pid, "SIGKILL"));',
  );
  assert.equal(ok, false);
});

/** Returns a simulator whose function `run` executes `statement`. */
function simulatorSource(statement: string, args: readonly string[]): string {
  return `
    import process from "node:process";
    import { runCommand } from "${SUPPORT}/../sim/world/command.ts";
    process.argv.push(...${JSON.stringify(args)});
    await runCommand({
      task: "sim:example",
      requiredEvents: ["rare"],
      run: async (seed) => {
        let violation;
        ${statement}
        return { violation, coverage: new Map() };
      },
    });
  `;
}

Deno.test("the summary has the command that replays a failed seed", async (test) => {
  const failures = {
    violation: 'violation = new Error("lost")',
    exception: 'throw new Error("bug")',
    "unhandled rejection":
      'await new Promise(() => Promise.reject(new Error("bug")))',
  };
  for (const [name, statement] of Object.entries(failures)) {
    await test.step(name, async () => {
      const source = simulatorSource(`if (seed === 8) ${statement};`, []);
      const result = await run("run", source, { TEST_SEED: "7" });
      const { ok, text } = summarize([result], ALLOW_SKIPS);
      assert.equal(ok, false);
      assert.deepEqual(text.match(/replay: .*/g), [
        "replay: deno task sim:example --seed 8",
      ]);
    });
  }
});

Deno.test("a simulator also runs each seed of --also", async () => {
  const args = ["--from", "7", "--seeds", "1", "--also", "50", "--also", "90"];
  const statement = 'if (seed > 7) violation = new Error("lost");';
  const result = await run("run", simulatorSource(statement, args));
  assert.deepEqual(result.output.match(/replay: .*/g), [
    "replay: deno task sim:example --seed 50",
    "replay: deno task sim:example --seed 90",
  ]);
});

Deno.test("a missing event fails only a batch of fixed seeds or a large batch", async () => {
  const passes = async (from: number, count: number) => {
    const args = ["--from", `${from}`, "--seeds", `${count}`];
    return (await run("run", simulatorSource("", args))).ok;
  };
  assert.equal(await passes(7, 300), true);
  assert.equal(await passes(1, 200), false);
  assert.equal(await passes(7, 2_000), false);
});

Deno.test("a step that hangs is killed at its deadline, and fails the run", async () => {
  const result = await run("run", "setInterval(() => {}, 1000);", {}, 300);
  assert.match(result.output, /made no progress for 0.3 s/);
  assert.equal(summarize([result], ALLOW_SKIPS).ok, false);
});

Deno.test("HangDetector waits longer on a busy machine, and while tests finish", () => {
  /** Returns the number of seconds after which a step counts as hung, up to 1,000. */
  const countSeconds = (output: string, loadPerProcessor: number) => {
    const detector = new HangDetector(10_000);
    const second = { intervalMs: 1_000, output, loadPerProcessor };
    let seconds = 1;
    while (!detector.observe(second) && seconds < 1_000) seconds += 1;
    return seconds;
  };
  assert.equal(countSeconds("", 0), 10);
  assert.equal(countSeconds("", 8), 80);
  assert.equal(countSeconds("a test ... ok (1m2s)\n", 0), 1_000);
  assert.equal(countSeconds("a test ... ok (5µs)\n", 0), 1_000);
  assert.equal(countSeconds("'a' has been running for over (1m0s)\n", 0), 10);
});
