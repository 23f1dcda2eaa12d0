/** Tests workers of a topic, in the client and the CLI, against a real agent. */
import assert from "node:assert/strict";
import { getHeadroom } from "../../../core/cluster/tables.ts";
import { QUEUE_COUNT_MAX } from "../../../core/limits.ts";
import { setTimeout as delay } from "node:timers/promises";
import type { Job, TopicWorkOptions } from "../../../net/client/mod.ts";
import { createTopicQueues } from "../../../net/client/topic_queues.ts";
import { TestCluster } from "../../cli/support/cluster.ts";

const logOf = (topic: string, n: number) => n === 0 ? topic : `${topic}/${n}`;
const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

Deno.test("a worker of a topic", async (t) => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  /** Appends `count` jobs to a partition. Each value names both. */
  const add = async (topic: string, partition: number, count: number) => {
    const values = Array.from({ length: count }, (_, n) => `${partition}:${n}`);
    await client.produce(values, { log: logOf(topic, partition) });
    return values;
  };
  /** Runs a worker until it has handled `count` jobs, and returns their values. */
  const run = async (
    topic: string,
    { count, ...options }: Partial<TopicWorkOptions> & { count: number },
    handler: (job: Job) => unknown = () => undefined,
  ) => {
    const values: string[] = [];
    const work = client.topic(topic).work({ queue: "q", ...options });
    await work.run(async (job) => {
      if (values.push(text(job.value)) === count) await work.close();
      await handler(job);
    });
    return values.sort();
  };
  const listQueues = async (topic: string) =>
    (await Array.fromAsync(client.queues.list()))
      .filter(({ log }) => log.split("/")[0] === topic);

  await t.step("runs each job once, within one concurrency limit", async () => {
    await client.topics.create("a", { partitionCount: 6 });
    const expected = [];
    for (const n of [0, 1, 2, 4, 5]) expected.push(...await add("a", n, 10));
    const running = { count: 0, peak: 0 };
    const jobs: Job[] = [];
    const values = await run(
      "a",
      { count: 50, concurrency: 3 },
      async (job) => {
        jobs.push(job);
        running.peak = Math.max(running.peak, ++running.count);
        await delay(5);
        running.count--;
      },
    );
    assert.deepEqual(values, expected);
    assert.equal(running.peak, 3);
    for (const { partition, offset, value, attempt } of jobs) {
      assert.deepEqual([text(value), attempt], [`${partition}:${offset}`, 1]);
    }
    const queues = await listQueues("a");
    assert.deepEqual(queues.map(({ open }) => open), [0, 0, 0, 0, 0, 0]);
  });

  await t.step("follows growth", async () => {
    await client.topics.create("b");
    await add("b", 0, 1);
    const values = await run("b", { count: 2 }, async ({ partition }) => {
      if (partition !== 0) return;
      await client.topics.grow("b", 3);
      await add("b", 2, 1);
    });
    assert.deepEqual(values, ["0:0", "2:0"]);
  });

  await t.step(
    "gives later partitions the settings, but not the start",
    async () => {
      await client.topics.create("c");
      await client.queues.put({ log: "c", queue: "q", attemptsMax: 9 });
      await client.topics.grow("c", 2);
      await add("c", 1, 1);
      assert.deepEqual(await run("c", { count: 1, start: "latest" }), ["1:0"]);
      const queues = await listQueues("c");
      assert.deepEqual(queues.map(({ attemptsMax }) => attemptsMax), [9, 9]);
    },
  );

  await t.step("creates no queue if the topic needs too many", async () => {
    await client.topics.create("d", { partitionCount: 2 });
    const topic = await client.topics.describe("d", { partitions: true });
    const count = QUEUE_COUNT_MAX + getHeadroom(QUEUE_COUNT_MAX) - 1;
    const others = Array(count).fill({
      log: "e",
      queue: "other",
    });
    const queues = {
      list: () => ReadableStream.from(others),
      import: (request) => client.queues.import(request),
    };
    await assert.rejects(
      createTopicQueues(queues, topic, { queue: "q" }),
      { code: "too_large", details: { kind: "topic_queues" } },
    );
    assert.deepEqual(await listQueues("d"), []);
  });

  await t.step(
    "rejects a missing topic and the options of one log",
    async () => {
      await assert.rejects(run("typo", { count: 1 }), /no topic "typo"/);
      for (const options of [{ log: "a" }, { offset: 3 }, { start: "tail" }]) {
        assert.throws(
          () => client.topic("a").work({ queue: "q", ...options } as never),
          { code: "invalid_argument" },
        );
      }
    },
  );

  await t.step("has commands that cover the topic or warn", async () => {
    await client.topics.create("e", { partitionCount: 3 });
    for (const n of [0, 2]) await add("e", n, 1);
    await run("e", { count: 2 }, (job) => job.dead("no"));
    const list = await cluster.run(["queues", "--topic", "e", "--json"]);
    assert.deepEqual(
      JSON.parse(list.out).queues.map(({ log }: { log: string }) => log),
      ["e", "e/1", "e/2"],
    );
    for (
      const command of [
        "queues --log e",
        "queues jobs e",
        "queues failures e",
        "queues show e 0",
        "queues retry e --all dead --dry-run",
        "queues discard e --all dead --dry-run",
      ]
    ) {
      const { code, err } = await cluster.run(command.split(" "));
      assert.equal(code, 0, err);
      assert.match(
        err,
        /only partition 0 .* 3 partitions/,
        command,
      );
    }
    const { out } = await cluster.run(["work", "--topic", "e", "--requeue"]);
    assert.equal(out, "1 to e\n1 to e/2\n");
    const { err } = await cluster.run(["work", "e", "--requeue"]);
    assert.match(err, /`proglog work --topic e --requeue`/);
    for (const args of [[], ["e", "--topic", "e"]]) {
      assert.equal((await cluster.run(["work", ...args, "--requeue"])).code, 2);
    }
  });
});
