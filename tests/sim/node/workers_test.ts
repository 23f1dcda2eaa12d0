/** Tests workers of several queues, postponed jobs and corrected retries in virtual time. */
import assert from "node:assert/strict";
import { sleep } from "../../../core/timing/time.ts";
import { runFor, runUntilSettled, startCluster } from "./scenario.ts";

async function start() {
  const { world, machine: { client }, leader } = await startCluster(1);
  const scheduler = {
    after: (delayMs, action) => world.events.after(delayMs, action),
  };
  return {
    client,
    leader,
    run: (promise) => runUntilSettled(world, promise, 60_000),
    wait: (durationMs) => runFor(world, durationMs),
    sleep: (durationMs) => sleep(scheduler, durationMs),
  };
}

function listJobs(prefix, count) {
  return Array.from({ length: count }, (_, n) => ({ id: `${prefix}${n}` }));
}

Deno.test("JobQueue.work() serves its queues in order of preference, within one concurrency", async () => {
  const { client, run, wait, sleep } = await start();
  await run(client.topics.create("normal", { partitionCount: 3 }));
  const urgent = client.queue("urgent");
  const normal = client.queue("normal", { queue: "other" });
  const bulk = client.queue("bulk");
  await run(bulk.addBulk(listJobs("b", 30)));
  for (const job of listJobs("n", 9)) await run(normal.add(0, job));
  await run(urgent.addBulk(listJobs("u", 6)));
  let started = "";
  let runningCount = 0;
  let peakCount = 0;
  const worker = urgent.work(async (job) => {
    started += job.topic[0];
    peakCount = Math.max(peakCount, ++runningCount);
    await sleep(1_000);
    runningCount--;
    return job.id;
  }, { concurrency: 3, fallbackQueues: [normal, bulk] });
  assert.equal(await run(bulk.waitFor("b2")), "b2");
  await wait(500);
  assert.equal(started, "uuuuuunnnnnnnnnbbbbbb");
  await run(urgent.addBulk(listJobs("v", 5)));
  await run(bulk.waitFor("b29"));
  assert.equal(started.slice(21), "uuuuu" + "b".repeat(24));
  assert.equal(peakCount, 3);
  assert.partialDeepStrictEqual(await run(normal.get("n8")), {
    attempts: 1,
    result: "n8",
  });
  await run(worker.close());
});

Deno.test("JobQueue.work() keeps the order of preference while results commit slowly", async () => {
  const { client, leader, run } = await start();
  const urgent = client.queue("urgent");
  const bulk = client.queue("bulk");
  await run(bulk.addBulk(listJobs("b", 4)));
  await run(urgent.addBulk(listJobs("u", 8)));
  leader.syncMaxMs = 150;
  let started = "";
  const worker = urgent.work(({ topic }) => started += topic[0], {
    concurrency: 2,
    fallbackQueues: [bulk],
  });
  await run(bulk.waitFor("b3"));
  assert.equal(started, "uuuuuuuubbbb");
  await run(worker.close());
});

Deno.test("TopicClient.work() follows the growth of a fallback topic, and fails if it is deleted", async () => {
  const { client, run, wait } = await start();
  await run(client.topics.create("a"));
  await run(client.topics.create("b"));
  const seen = [];
  const finished = client.topic("a")
    .work({ queue: "q", fallbackTopics: ["b"] })
    .run(({ topic, partition }) => seen.push([topic, partition]))
    .catch((error) => error);
  await wait(1_000);
  await run(client.topics.grow("b", 2));
  await run(client.produce("x", { log: "b/1" }));
  await wait(5_000);
  assert.deepEqual(seen, [["b", 1]]);
  await run(client.topics.delete("b"));
  assert.equal((await run(finished)).code, "not_found");
});

Deno.test("a worker rejects invalid fallbacks before it starts", async () => {
  const { client } = await start();
  const queue = client.queue("a");
  const work = (fallbackQueues) => queue.work(() => {}, { fallbackQueues });
  assert.throws(() => work(["b"]), /fallbackQueues\[0\].*client\.queue\(\)/);
  assert.throws(() => work([client.queue("a")]), /topic "a" twice/);
  const options = { queue: "q", fallbackTopics: ["a"] };
  assert.throws(() => client.topic("a").work(options), /topic "a" twice/);
  assert.throws(() => client.work(options), /none without the option "topic"/);
});

Deno.test("Job.postpone() runs a job again after its delay, and uses no attempt", async () => {
  const { client, run, wait } = await start();
  const queue = client.queue("mail", { attemptsMax: 1 });
  await run(queue.add(1, { id: "a" }));
  const attempts = [];
  const worker = queue.work((job) => {
    attempts.push(job.attempt);
    return attempts.length < 4 ? job.postpone({ afterMs: 10_000 }) : "sent";
  });
  await wait(9_000);
  assert.deepEqual(attempts, [1]);
  assert.equal(await run(queue.waitFor("a")), "sent");
  assert.deepEqual(attempts, [1, 1, 1, 1]);
  await run(worker.close());
});

Deno.test("JobQueue.retry() runs a dead job with corrected data", async () => {
  const { client, run } = await start();
  const queue = client.queue("mail");
  await run(queue.add("nobody", { id: "a" }));
  const worker = queue.work((job) =>
    job.data === "nobody" ? job.dead("invalid address") : job.data
  );
  await assert.rejects(run(queue.waitFor("a")), /is dead: invalid address/);
  assert.equal(await run(queue.retry("a", { data: "anna" })), true);
  assert.equal(await run(queue.waitFor("a")), "anna");
  assert.equal(await run(queue.retry("a", { data: "ben" })), false);
  await run(worker.close());
});
