/** Tests calls that change one job at nearly the same time, on a simulated cluster. */
import assert from "node:assert/strict";
import { HOUR_MS, sleep } from "../../../core/timing/time.ts";
import {
  runFor,
  runUntilSettled,
  startCluster,
} from "../../sim/node/scenario.ts";
import { createScheduler } from "../../sim/world/host.ts";

const HANG_MS = 60_000;
/** The times by which the second call follows the first. They cover all its commits. */
const GAPS_MS = Array.from({ length: 40 }, (_, index) => index - 20);

/**
 * Retries one dead job for each gap, and calls `change` with its ID that much later.
 * Returns the runs of each job after its retry.
 */
async function raceWithRetry({ handle, change }) {
  const { world, machine: { client } } = await startCluster();
  const settle = (promise) => runUntilSettled(world, promise, HANG_MS);
  const wait = (ms) => sleep(createScheduler(world.events), Math.max(0, ms));
  const queue = client.queue("mail", { retryMs: 1 });
  const ids = GAPS_MS.map((_, id) => id);
  const runs = ids.map(() => []);
  let isRetried = false;
  const worker = queue.work((job) => {
    if (!isRetried) return job.dead("failed");
    runs[job.data].push(job);
    return handle(wait);
  }, { worker: "w", onWarning() {} });
  await settle(queue.addBulk(ids.map((id) => ({ id, data: id }))));
  await runFor(world, 5_000);
  isRetried = true;
  for (const [id, gapMs] of GAPS_MS.entries()) {
    await settle(Promise.all([
      wait(-gapMs).then(() =>
        client.queues.retryJobs({
          log: "mail",
          queue: "workers",
          offsets: [id],
        })
      ),
      wait(gapMs).then(() => change(queue, id)),
    ]));
    await runFor(world, 1_000);
  }
  await settle(worker.close());
  const counts = new Set(runs.map(({ length }) => length));
  assert.ok(counts.has(0) && counts.size > 1, "The gaps cover no race");
  return runs;
}

function replace(queue, id) {
  return queue.add(id, { id, replace: true, delayMs: HOUR_MS });
}

function selectGaps(runs, isFaulty) {
  return GAPS_MS.filter((_, id) => isFaulty(runs[id]));
}

Deno.test("add() with replace lets a job that was just retried finish its attempt", async () => {
  const runs = await raceWithRetry({
    handle: (wait) => wait(100),
    change: replace,
  });
  const isAborted = (jobs) => jobs.some(({ signal }) => signal.aborted);
  assert.deepEqual(selectGaps(runs, isAborted), []);
});

Deno.test("a job that is retried and replaced at once gets no second attempt", async () => {
  const runs = await raceWithRetry({
    handle: (wait) => wait(100).then(() => Promise.reject(new Error("failed"))),
    change: replace,
  });
  assert.deepEqual(selectGaps(runs, ({ length }) => length > 1), []);
});

for (
  const [name, change] of [
    ["replaced", replace],
    ["canceled", (queue, id) => queue.cancel(id)],
  ]
) {
  Deno.test(`a fast job that is retried and ${name} at once runs at most once`, async () => {
    const runs = await raceWithRetry({ handle: () => undefined, change });
    assert.deepEqual(selectGaps(runs, ({ length }) => length > 1), []);
  });
}
