/** Tests of `proglog copy --topic`. */
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { copyTopic } from "../../../../cli/commands/copy/copy_topic.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { ProglogClient } from "../../../../net/client/mod.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { TestCluster } from "../../support/cluster.ts";

const logOf = (topic: string, n: number) => n === 0 ? topic : `${topic}/${n}`;

Deno.test("copy --topic", async (t) => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const copy = (topic: string, ...args: string[]) =>
    cluster.run(["copy", "--topic", topic, "--to", `${topic}2`, ...args]);
  /** Appends the values at index N to partition N. */
  const add = async (topic: string, ...partitions: string[][]) => {
    for (const [n, values] of partitions.entries()) {
      if (values.length === 0) continue;
      await client.produce(values, { log: logOf(topic, n) });
    }
  };
  const create = async (topic: string, ...partitions: string[][]) => {
    await client.topics.create(topic, { partitionCount: partitions.length });
    await add(topic, ...partitions);
  };
  const read = async (topic: string) => {
    const info = await client.topics.describe(topic, { partitions: true });
    return await Promise.all(info.partitions.map((p) => cluster.values(p.log)));
  };
  const start = (topic: string, more = {}) =>
    copyTopic({
      source: { client, topic },
      target: { client, topic: `${topic}2` },
      follow: false,
      signal: new AbortController().signal,
      clock: createClock(),
      scheduler: createScheduler(),
      onCopied: () => undefined,
      ...more,
    });

  await t.step("keeps partitions, and resumes after growth", async () => {
    await create("a", ["1"], [], ["2", "3"]);
    assert.match((await copy("a")).out, /^Copied 3 records.* of 3 partitions/);
    assert.match((await copy("a")).out, /^Nothing new/);
    await client.topics.grow("a", 4);
    await add("a", [], ["4"], [], ["5"]);
    const { out, err } = await copy("a", "--json");
    assert.match(err, /topic a2 grows from 3 to 4 partitions/);
    assert.deepEqual(JSON.parse(out), {
      copied: 2,
      partitions: [1, 1, 2, 1].map((next_offset, partition) => (
        { partition, next_offset }
      )),
    });
    assert.deepEqual(await read("a2"), [["1"], ["4"], ["2", "3"], ["5"]]);
  });

  await t.step("inherits settings and labels, except retention", async () => {
    const inherited = {
      "cleanup.policy": "compact,delete",
      "delete.retention.ms": "5000",
      "max.message.bytes": "999",
    };
    const configs = { ...inherited, "retention.ms": "600000" };
    await client.topics.create("b", { partitionCount: 2, configs });
    await client.logs.alter("b/1", { labels: { team: "shop" } });
    await client.produce([{ key: "k", value: "v" }], {
      log: "b/1",
      expectNextOffset: 0,
      offsetDeltas: [7],
    });
    assert.match((await copy("b")).err, /does not inherit retention.ms=600000/);
    assert.deepEqual((await client.topics.describe("b2")).configs, inherited);
    assert.equal((await client.logs.describe("b2/1")).labels["team"], "shop");
    const records = await Array.fromAsync(client.records({ log: "b2/1" }));
    assert.deepEqual(records.map(({ offset }) => offset), [7]);
  });

  await t.step("completes a copy of partition 0, which warns", async () => {
    await create("c", ["1"], ["2"]);
    const { err } = await cluster.run(["copy", "--from", "c", "--to", "c2"]);
    assert.match(err, /partition 0 .*`proglog copy --topic c --to c2`/);
    assert.deepEqual(await read("c2"), [["1"]]);
    await copy("c");
    assert.deepEqual(await read("c2"), [["1"], ["2"]]);
  });

  await t.step("is recommended for a pattern of partitions", async () => {
    await create("p", ["1"], ["2"], ["3"]);
    const { err } = await cluster.run(["copy", "--from", "p/*", "--to", "q/*"]);
    assert.equal(err.match(/partitions of topic p .*--topic/g)?.length, 1);
  });

  await t.step("applies --offset only to the initial partitions", async () => {
    await create("d", ["old"], ["old"]);
    await copy("d", "--offset", "latest");
    await client.topics.grow("d", 3);
    await add("d", ["1"], ["2"], ["3"]);
    const { err } = await copy("d", "--offset", "latest");
    assert.match(err, /start position is ignored/);
    assert.deepEqual(await read("d2"), [["1"], ["2"], ["3"]]);
  });

  await t.step("says that a resumed copy ignores --offset", async () => {
    await create("late", ["0", "1", "2"], []);
    const from = (offset: string) =>
      cluster.run(["copy", "--from", "late", "--to", "rest", "-o", offset]);
    const first = await from("2");
    assert.doesNotMatch(first.err, /ignored/);
    assert.match(first.err, /to copy all of them from their starts/);
    const { out, err } = await from("0");
    assert.match(err, /start position is ignored.* at offset 3/);
    assert.doesNotMatch(out, /has all/);
    assert.deepEqual(await cluster.values("rest"), ["2"]);
  });

  await t.step("does not grow a topic with other records", async () => {
    await create("e", ["1"], ["2"]);
    await create("e2", ["other"]);
    assert.match((await copy("e")).err, /fewer than 2 partitions/);
    assert.deepEqual(await read("e2"), [["other"]]);
  });

  await t.step("rejects invalid arguments", async () => {
    assert.match((await copy("a", "--offset", "5")).err, /its own offsets/);
    assert.match((await copy("a", "--from", "a")).err, /cannot be used with/);
    assert.match((await copy("a*")).err, /cannot contain \*/);
    assert.match((await copy("typo")).err, /no topic "typo"/);
    const { code, err } = await cluster.run(["copy", "--to", "x"]);
    assert.equal(code, 2);
    assert.match(err, /--from or --topic is required/);
  });

  await t.step("bounds its reads, and resumes without duplicates", async () => {
    const values = Array.from({ length: 40 }, (_, n) => [`${n}`]);
    await create("f", ...values);
    const reads = { open: 0, peak: 0 };
    let appendCount = 0;
    const faulty = {
      logs: client.logs,
      queues: client.queues,
      topics: client.topics,
      clusterId: client.clusterId,
      async *consume(range: Parameters<ProglogClient["consume"]>[0]) {
        reads.peak = Math.max(reads.peak, ++reads.open);
        try {
          yield* client.consume(range);
        } finally {
          reads.open--;
        }
      },
      async produce(...args: Parameters<ProglogClient["produce"]>) {
        const accepted = await client.produce(...args);
        if (++appendCount > 20) throw new Error("killed after the append");
        return accepted;
      },
    };
    await assert.rejects(
      start("f", {
        source: { client: faulty, topic: "f" },
        target: { client: faulty, topic: "f2" },
      }),
      /killed/,
    );
    assert.ok(reads.peak <= 16, `${reads.peak} reads were open`);
    await Promise.all([start("f"), start("f")]);
    assert.deepEqual(await read("f2"), values);
  });

  await t.step("follows growth until the source is replaced", async () => {
    await create("g", ["1"], []);
    let copiedCount = 0;
    const onCopied = (count: number) => copiedCount += count;
    const failure = start("g", { follow: true, onCopied }).catch((e) => e);
    const waitForCount = async (count: number) => {
      for (const endMs = Date.now() + 60_000; copiedCount < count;) {
        assert.ok(Date.now() < endMs, `copied only ${copiedCount} records`);
        await delay(10);
      }
    };
    await waitForCount(1);
    await client.topics.grow("g", 3);
    await add("g", ["2"], [], ["3"]);
    await waitForCount(3);
    await client.topics.delete("g");
    await create("g", ["x", "y", "z"], ["x"], ["x", "y"]);
    const error = await failure;
    assert.ok(error instanceof ProglogError);
    assert.match(error.message, /source .* was deleted/);
    assert.deepEqual(await read("g2"), [["1", "2"], [], ["3"]]);
  });
});

Deno.test("a copy of a record without a key to a compacted topic names a remedy", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("plain", "no key");
  await cluster.run(["topics", "create", "table", "--compact"]);
  const args = ["copy", "--topic", "plain", "--to", "table"];
  const { code, err } = await cluster.run(args);
  assert.equal(code, 1);
  assert.match(err, /no key.* not compacted/);
});
