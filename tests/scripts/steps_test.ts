/** Tests that the test runner reports every failure, leak and skip. */
import assert from "node:assert/strict";
import { join } from "node:path";
import {
  runStep,
  type StepResult,
  summarize,
} from "../../scripts/check/steps.ts";

const CONFIG = join(import.meta.dirname!, "..", "..", "deno.json");
const SUPPORT = new URL("../support", import.meta.url).href;

/** Runs a file with this source. The nested run's output is not shown. */
async function run(
  command: "test" | "run",
  source: string,
  env: Record<string, string> = {},
): Promise<StepResult> {
  const directory = await Deno.makeTempDir({ prefix: "proglog-steps-" });
  try {
    const file = join(directory, "a_test.ts");
    await Deno.writeTextFile(file, source);
    return await runStep({
      name: "example",
      args: [command, "-A", "--no-check", `--config=${CONFIG}`, file],
      env: { TEST_NO_SKIP: "", ...env },
      mode: "silent",
    });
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
  const { ok, text } = summarize([result], { skips: "allowed" });
  assert.equal(ok, false);
  assert.match(text, /^FAILED: fails <once>\n1 passed, 1 failed, 0 skipped$/m);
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
  const { ok, text } = summarize([result], { skips: "allowed" });
  assert.equal(ok, true);
  assert.match(text, /^SKIPPED: uses x \[needs x: install x\]$/m);
  assert.equal(summarize([result], { skips: "forbidden" }).ok, false);
});

Deno.test("TEST_NO_SKIP fails a test whose requirement is not met", async () => {
  const { ok, failed } = await run("test", NEEDS_PROGRAM, {
    TEST_NO_SKIP: "1",
  });
  assert.deepEqual({ ok, failed }, { ok: false, failed: ["uses x"] });
});

Deno.test("a check that a script skips counts as a skipped test", async () => {
  const { skipped } = await run("run", 'console.log("SKIPPED: no history");');
  assert.deepEqual(skipped, ["example: no history"]);
});
