// Tests of JobRunner with fake jobs and real shell commands.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { JobRunner } from "../../../../cli/commands/queues/job_runner.ts";
import { until } from "../../../e2e/support/process.ts";

const NEVER = new AbortController().signal;
const shutdown = { stop: NEVER, terminate: NEVER, kill: NEVER };
const utf8 = new TextEncoder();

/** Returns a job whose value is `script`, and which adds its result to `results`. */
function newJob(script, results, fields = {}) {
  const report = (name) => () => Promise.resolve(void results.push(name));
  return {
    ...{ offset: 0, attempt: 1, key: new Uint8Array(0), headers: [] },
    ...{ value: utf8.encode(script), signal: NEVER, ...fields },
    ...{ done: report("done"), retry: report("retry") },
    release: report("release"),
  };
}

Deno.test("JobRunner starts no command until the command of a lost job has exited", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_runner_" });
  try {
    const runner = new JobRunner({
      command: `cd ${directory}; eval "$(cat)"`,
      shutdown,
    });
    const results = [];
    const lost = new AbortController();
    const script =
      "trap 'sleep 0.2; touch ended; exit 0' TERM; sleep 600 & touch started; wait";
    runner.run(newJob(script, results, { signal: lost.signal }));
    await until("the command runs", () => existsSync(`${directory}/started`));
    lost.abort();
    runner.run(newJob("test -e ended", results));
    await runner.waitUntilIdle();
    assert.deepEqual(results, ["release", "done"]);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("JobRunner starts at most one command in each turn of the event loop", async () => {
  const runner = new JobRunner({ command: "true", shutdown });
  let turn = 0;
  const countTurns = () => {
    turn += 1;
    ticker = setImmediate(countTurns);
  };
  let ticker = setImmediate(countTurns);
  const startTurns = new Set();
  for (let n = 0; n < 10; n++) {
    const job = newJob("", []);
    // The runner reads the value when it starts the command.
    const get = () => (startTurns.add(turn), new Uint8Array(0));
    runner.run(Object.defineProperty(job, "value", { get }));
  }
  await runner.waitUntilIdle();
  clearImmediate(ticker);
  assert.equal(startTurns.size, 10);
});

Deno.test("JobRunner postpones a job whose command exits with 75, if it has a delay", async () => {
  const results = [];
  const postpone = (options) => Promise.resolve(void results.push(options));
  const job = (code) => newJob(`exit ${code}`, results, { postpone });
  const options = { command: 'eval "$(cat)"', shutdown };
  const runner = new JobRunner({ ...options, postponeMs: 500 });
  await runner.run(job(75));
  await runner.run(job(1));
  await new JobRunner(options).run(job(75));
  assert.deepEqual(results, [{ afterMs: 500 }, "retry", "retry"]);
});

Deno.test("JobRunner says that a background process has kept the result open", async () => {
  const command = "sleep 600 & echo sent";
  const runner = new JobRunner({
    command,
    timeoutMs: 3_000,
    storesResults: true,
    shutdown,
  });
  let reason;
  const retry = (options) => Promise.resolve(void (reason = options.reason));
  await runner.run({ ...newJob("", []), retry });
  assert.match(reason, /exited, but a background process/);
});
