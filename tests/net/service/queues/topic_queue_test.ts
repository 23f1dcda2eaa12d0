// Tests of PutQueue with `is_topic`.

import assert from "node:assert/strict";
import { GRANTS_ONLY } from "../../../../core/cluster/access/types.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { TestCluster } from "../../../cli/support/cluster.ts";
import { call, produce, TestWorker } from "../../../support/queue_fixture.ts";
import { callAs, put } from "../access/changes.ts";
import { setGrants } from "../access/grants.ts";
import { startCluster } from "../access/operation.ts";
import { POLICIES } from "../access/permissions.ts";
import { rpc } from "../access/requests.ts";

const OPTIONS = { log: "mail", queue: "workers" };

const open = (client, { options, ...more } = {}) =>
  call(client, "putQueue", {
    options: { ...OPTIONS, ...options },
    isTopic: true,
    ...more,
  });
const list = async (client) => (await call(client, "listQueues", {})).queues;

Deno.test("PutQueue creates the topic and the queue for concurrent requests", async () => {
  await using cluster = await TestCluster.start({ tableLimits: { queues: 1 } });
  const { client } = cluster;
  const limits = { runningMax: 3 };
  const responses = await Promise.all(
    Array.from({ length: 20 }, () => open(client, { limits })),
  );
  assert.ok(responses.every(({ partitions }) => partitions === 1));
  assert.partialDeepStrictEqual(await list(client), [{ log: "mail", limits }]);
});

Deno.test("PutQueue covers every partition from its earliest record, also after growth", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  await client.topics.create("mail", { partitionCount: 2 });
  await produce(client, ["a", "b"], "mail/1");
  await open(client, { options: { attemptsMax: 9 }, limits: { rateMax: 5 } });
  await cluster.run("topics grow mail --partitions 3 --yes".split(" "));
  assert.equal((await open(client)).partitions, 3);
  assert.deepEqual(
    (await list(client)).map((queue) => [
      Number(queue.open),
      queue.attemptsMax,
      queue.limits.rateMax,
    ]),
    [[0, 9, 5], [2, 9, 5], [0, 9, 5]],
  );
});

Deno.test("PutQueue changes only the given limits, and 0 restores a default", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const change = async (limits) => {
    await open(client, { limits });
    const [queue] = await list(client);
    return queue.limits && [queue.limits.rateMax, queue.limits.resultTtlMs];
  };
  assert.deepEqual(await change({ rateMax: 5 }), [5, undefined]);
  assert.deepEqual(await change({ resultTtlMs: 60_000n }), [5, 60_000n]);
  assert.deepEqual(await change({ rateMax: 0 }), [undefined, 60_000n]);
  assert.equal(await change({ resultTtlMs: 0n }), undefined);
});

Deno.test("PutQueue creates nothing for an invalid request or a full table", async () => {
  await using cluster = await TestCluster.start({ tableLimits: { queues: 2 } });
  const { client } = cluster;
  await client.topics.create("wide", { partitionCount: 3 });
  for (
    const [request, message] of [
      [{ options: { queue: "a b" } }, /Invalid cursor name/],
      [{ options: { attemptsMax: 0 } }, /attempts_max/],
      [{ limits: { resultTtlMs: 2n ** 63n } }, /30 days/],
      [{ finished: [{ count: 1n }] }, /Cannot import/],
      [{ isTopic: false, limits: {} }, /without is_topic/],
      [{ options: { log: "wide/1" } }, /wide\/1/],
      [{ options: { log: "wide" } }, /queue "wide" in 3 partitions/],
    ]
  ) await assert.rejects(open(client, request), message);
  assert.deepEqual(await list(client), []);
  assert.doesNotMatch((await cluster.run(["topics"])).out, /mail/);
});

const GRANTS = {
  alice: "create,produce,consume:mail admin:queue:mail:workers",
  carol: "create,consume:mail consume:queue:mail:workers",
  dave: "consume:mail consume:queue:mail:workers",
};

for (const isGrantsOnly of [false, true]) {
  for (const creator of ["alice", "carol"]) {
    Deno.test(`PutQueue works with the documented grants: creator ${creator}, grants-only ${isGrantsOnly}`, async () => {
      const cluster = await startCluster();
      cluster.setPolicy(POLICIES[0]);
      if (isGrantsOnly) {
        const changes = [put(GRANTS_ONLY)];
        const { access } = cluster.leader.service;
        await cluster.settled(access.change(callAs("bob"), { changes }));
      }
      await setGrants(
        cluster,
        ...Object.entries(GRANTS).map((row) => `allow ${row.join(" ")}`),
      );
      const send = async (subject, limits = undefined) => {
        const { forms: [form] } = rpc(Queues.method.putQueue, {
          options: OPTIONS,
          isTopic: true,
          ...(limits && { limits }),
        });
        const response = form.send(cluster.leader, subject);
        return (await cluster.settled(response)).status;
      };
      assert.equal(await send("dave"), "PERMISSION_DENIED");
      assert.equal(await send(creator), "OK");
      assert.equal(await send("alice", { runningMax: 2 }), "OK");
      const { replica } = cluster.leader.group;
      const execute = replica.execute;
      replica.execute = () => assert.fail("an unchanged queue was written");
      for (const subject of Object.keys(GRANTS)) {
        assert.equal(await send(subject, { runningMax: 2 }), "OK");
      }
      assert.equal(await send("dave", { runningMax: 3 }), "PERMISSION_DENIED");
      replica.execute = execute;
      await cluster.stop();
    });
  }
}

Deno.test("the limit on running jobs covers the polls of all partitions", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  await client.topics.create("mail", { partitionCount: 2 });
  await open(client, { limits: { runningMax: 2 } });
  for (const log of ["mail", "mail/1"]) {
    await produce(client, ["a", "b", "c"], log);
  }
  const poll = async (log, waitMs) => {
    const options = { ...OPTIONS, log };
    const request = { options, worker: "w1", count: 9, waitMs };
    return (await call(client, "takeJobs", request)).jobs;
  };
  const jobs = await poll("mail", 0);
  assert.deepEqual([jobs.length, await poll("mail/1", 0)], [2, []]);
  assert.ok((await list(client)).every(({ isThrottled }) => isThrottled));
  const waiting = poll("mail/1", 20_000);
  await new TestWorker(client, OPTIONS).settle([jobs[0]], "DONE");
  assert.partialDeepStrictEqual(await waiting, [{ offset: 0n, attempt: 1 }]);
  await open(client, { limits: { runningMax: 0 } });
  assert.equal((await poll("mail/1", 0)).length, 2);
});

Deno.test("the limits of a queue last until it is deleted", async () => {
  await using cluster = await TestCluster.start();
  await using other = await TestCluster.start();
  const { client, directory } = cluster;
  const run = async (line, target = cluster) => {
    const { code, err } = await target.run(line.split(" "));
    assert.equal(code, 0, err);
  };
  const listLimited = async (target = cluster) =>
    (await list(target.client))
      .filter(({ limits }) =>
        limits?.rateMax === 5 && limits.resultTtlMs === 60_000n
      )
      .map(({ log }) => log);
  await open(client, { limits: { rateMax: 5, resultTtlMs: 60_000n } });
  await produce(client, ["a"], "mail");
  await run("groups reset workers --topic mail --to earliest --yes");
  await run("topics rename mail post");
  await run("topics grow post --partitions 2 --yes");
  await client.queues.put({ ...OPTIONS, log: "post/1" });
  await cluster.stop();
  await cluster.resume();
  assert.deepEqual(await listLimited(), ["post", "post/1"]);

  await run(`backup ${directory}/all`);
  await run(`backup restore ${directory}/all`, other);
  await run(`backup restore ${directory}/all --topic post=copy`, other);
  assert.deepEqual(
    await listLimited(other),
    ["copy", "copy/1", "post", "post/1"],
  );

  await run("groups delete workers --topic post --partition 0 --yes");
  assert.deepEqual(await listLimited(), ["post/1"]);
  await run("groups delete workers --topic post --partition 1 --yes");
  await open(client, { options: { log: "post" } });
  assert.deepEqual(await listLimited(), []);
});
