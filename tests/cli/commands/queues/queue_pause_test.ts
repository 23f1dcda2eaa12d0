// Tests of `proglog queues pause` and `resume`.

import assert from "node:assert/strict";
import {
  call,
  fillQueue,
  MAIL,
  produce,
  TestWorker,
} from "../../../support/queue_fixture.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("queues pause stops the assignment of jobs until queues resume", async (t) => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const run = async (line: string, target = cluster): Promise<string> => {
    const { code, out, err } = await target.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  const poll = async (log: string): Promise<unknown[]> =>
    (await call(client, "takeJobs", {
      options: { ...MAIL, log },
      worker: "w2",
    })).jobs;
  const listPaused = async (target = cluster): Promise<string[]> =>
    JSON.parse(await run("queues --json", target)).queues
      .filter(({ paused }) => paused).map(({ log }) => log);
  await client.logs.create("jobs");
  await produce(client, ["a", "b"]);
  const worker = new TestWorker(client);
  const running = await worker.take();

  await t.step("a running job finishes, and no other starts", async () => {
    assert.equal(
      await run("queues pause jobs"),
      "paused queue mail of topic jobs; 1 job still running\n",
    );
    assert.deepEqual(await worker.settle(running, "DONE"), []);
    assert.deepEqual(await poll("jobs"), []);
    assert.match(await run("queues pause jobs"), /already paused\n/);
    assert.match(await run("queues"), /^jobs \(mail\), paused +1 +0 /m);
  });

  await t.step(
    "an idle worker gets the first attempt of the next job",
    async () => {
      const taking = worker.take();
      await run("queues resume jobs");
      assert.partialDeepStrictEqual(await taking, [{ offset: 1n, attempt: 1 }]);
    },
  );

  await t.step(
    "a pause survives new settings, a reset, a rename and a restart",
    async () => {
      await client.queues.pause(MAIL);
      await client.queues.put({ ...MAIL, byKey: true });
      await run("groups reset mail --topic jobs --to earliest --yes");
      await run("topics rename jobs tasks");
      await cluster.stop();
      await cluster.resume();
      assert.deepEqual(await listPaused(), ["tasks"]);
      assert.deepEqual(await poll("tasks"), []);
    },
  );

  await t.step(
    "a pause survives a backup and both kinds of restore",
    async () => {
      const directory = await Deno.makeTempDir();
      try {
        await using other = await TestCluster.start();
        await run(`backup ${directory}/all`);
        await run(`backup restore ${directory}/all`, other);
        await run(`backup restore ${directory}/all --log tasks=copy`, other);
        assert.deepEqual(await listPaused(other), ["copy", "tasks"]);
      } finally {
        await Deno.remove(directory, { recursive: true });
      }
    },
  );

  await t.step(
    "a queue that is deleted and created again is active",
    async () => {
      await run("groups delete mail --topic tasks --yes");
      assert.equal((await poll("tasks")).length, 1);
    },
  );

  await t.step("--topic covers partitions that are added later", async () => {
    await client.topics.create("t", { partitionCount: 2 });
    for (const log of ["t", "t/1"]) await client.queues.put({ ...MAIL, log });
    assert.match(await run("queues pause --topic t"), /\(2 partitions\)/);
    await run("topics grow t --partitions 3 --yes");
    await produce(client, ["new"], "t/2");
    assert.deepEqual(await poll("t/2"), []);
    await run("queues resume --topic t --partition 1");
    await run("groups reset mail --topic t --partition 1 --to earliest --yes");
    assert.deepEqual(await listPaused(), ["t", "t/2"]);
    await run("queues resume --topic t");
    assert.equal((await poll("t/2")).length, 1);
  });

  await t.step("invalid arguments pause nothing", async () => {
    await client.queues.put({ log: "t/1", queue: "audit" });
    for (
      const [line, message] of [
        ["pause", /exactly one topic/],
        ["pause t --topic t", /exactly one topic/],
        ["pause --topic t", /several queues/],
        ["pause --topic t --queue x", /no queue "x" on topic "t"/],
        ["pause --topic t/1 --queue mail", /topic/],
        ["pause --topic default", /has no queue/],
      ] as const
    ) {
      assert.match(
        (await cluster.run(["queues", ...line.split(" ")])).err,
        message,
      );
    }
    await assert.rejects(
      client.queues.pause({ ...MAIL, topic: "t" }),
      /got both/,
    );
    assert.deepEqual(await listPaused(), []);
  });
});

Deno.test("a resume changes no active queue, and fails for a missing one", async () => {
  await using cluster = await TestCluster.start();
  const { queues } = cluster.client;
  await queues.put({ queue: "q" });
  assert.equal((await queues.resume({ queue: "q" })).changed, 0);
  await assert.rejects(queues.resume({ queue: "x" }), { code: "not_found" });
});

Deno.test("jobs that are retried during a pause run after it, and delays continue", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  await client.logs.create(MAIL.log);
  const { worker } = await fillQueue(client);
  await client.queues.pause(MAIL);
  await client.queues.retryJobs({ ...MAIL, offsets: [1, 2, 3] });
  await client.produce("soon", { log: MAIL.log, delayMs: 20 });
  const request = { options: MAIL, worker: "w2", waitMs: 100 };
  assert.deepEqual((await call(client, "takeJobs", request)).jobs, []);
  await client.queues.resume(MAIL);
  const offsets = (await worker.take(5)).map(({ offset }) => Number(offset));
  assert.deepEqual(offsets.sort(), [1, 2, 3, 5, 6]);
});

Deno.test("queues retry says that a paused queue does not run the job", async () => {
  await using cluster = await TestCluster.start();
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  await run("queues set mail");
  await run("produce --topic mail --job-id a --delay 1h x");
  assert.match(await run("queues retry mail 0 --dry-run"), /: due now\n/);
  await run("queues pause mail");
  for (const job of ["0", "--id a"]) {
    const out = await run(`queues retry mail ${job} --dry-run`);
    assert.match(out, /1 waiting job: due\n.* is paused.*queues resume/);
  }
});

Deno.test("queues pause and resume name partition 0 if they change only that", async () => {
  await using cluster = await TestCluster.start();
  const run = async (line: string) => (await cluster.run(line.split(" "))).out;
  await run("topics create mail --partitions 2");
  await run("queues set mail");
  for (const target of ["mail", "--topic mail --partition 0"]) {
    assert.equal(
      await run(`queues pause ${target}`),
      "paused queue mail (partition 0)\n",
    );
    assert.equal(
      await run(`queues resume ${target}`),
      "resumed queue mail (partition 0)\n",
    );
  }
});
