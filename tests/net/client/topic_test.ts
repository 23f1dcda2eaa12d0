import assert from "node:assert/strict";
import { outcomeOf } from "../../../net/client/mod.ts";
import {
  COMPACTED,
  TOPIC,
  TopicFixture,
} from "../service/topic_records/topic_fixture.ts";

const FOUR = { partitionCount: 4 };
const decoder = new TextDecoder();

/** Returns the values of the next `count` records. */
async function take(records: AsyncIterator<unknown>, count: number) {
  const values: string[] = [];
  while (values.length < count) {
    const { value: record } = await records.next();
    values.push(decoder.decode(record.value));
    record.ack?.();
  }
  return values;
}

/** Appends the value "PREFIXn" to each partition n, in order. */
async function fill(fixture: TopicFixture, prefix: string): Promise<void> {
  const topic = fixture.client.topic(TOPIC);
  const { partitionCount } = await fixture.client.topics.describe(TOPIC);
  for (let partition = 0; partition < partitionCount; partition++) {
    await topic.produce(`${prefix}${partition}`, { partition });
  }
  await fixture.sleep(5);
}

Deno.test("TopicProducer stores each record once and in order across growth and leader changes", () =>
  TopicFixture.use(FOUR, async (fixture) => {
    const topic = fixture.client.topic(TOPIC);
    const producer = topic.producer();
    const sent = [];
    const events = [];
    for (let n = 0; n < 200; n++) {
      sent.push(producer.send({ key: `key-${n % 23}`, value: `${n}` }));
      if (n === 50) events.push(fixture.client.topics.grow(TOPIC, 9));
      if (n === 60) events.push(fixture.changeLeader());
      if (n % 3 === 0) await fixture.sleep(5);
    }
    await Promise.all([producer.close(), ...events]);
    const acknowledged = (await Promise.all(sent)).map(({ offsets }, n) =>
      `${offsets[0].partition}:${offsets[0].offset}=${n}`
    );
    const records = await Array.fromAsync(
      topic.records({ consistency: "linearizable" }),
    );
    const stored = records.map(({ partition, offset, value }) =>
      `${partition}:${offset}=${decoder.decode(value)}`
    );
    assert.deepEqual(stored.toSorted(), acknowledged.toSorted());
    const byPartition = Map.groupBy(records, ({ partition }) => partition);
    assert.ok(byPartition.size > 4, "The new partitions were not used");
    for (const list of byPartition.values()) {
      const numbers = list.map(({ value }) => Number(decoder.decode(value)));
      assert.deepEqual(numbers, numbers.toSorted((a, b) => a - b));
    }
  }));

Deno.test("TopicProducer fails in a topic that was created again, unlike produce()", () =>
  TopicFixture.use(FOUR, async ({ client }) => {
    const topic = client.topic(TOPIC);
    const producer = topic.producer();
    await producer.send("a");
    await topic.produce("b");
    await client.topics.delete(TOPIC);
    await client.topics.create(TOPIC, { partitionCount: 2 });
    const error = await producer.send("c").catch((error) => error);
    assert.deepEqual([error.code, outcomeOf(error)], ["not_found", "not_done"]);
    await assert.rejects(producer.close(), /deleted or replaced/);
    await topic.produce("d");
    assert.equal((await client.topics.describe(TOPIC)).recordCount, 1);
  }));

Deno.test("TopicClient.records() follows growth and a leader change, but not a new topic", () =>
  TopicFixture.use(FOUR, async (fixture) => {
    const { client } = fixture;
    await fill(fixture, "a");
    const records = client.topic(TOPIC).records({
      start: "tail",
      offset: 2,
      follow: true,
      consistency: "linearizable",
    });
    assert.deepEqual(await take(records, 2), ["a2", "a3"]);
    await client.topics.grow(TOPIC, 5);
    await fixture.changeLeader();
    await fill(fixture, "b");
    assert.deepEqual(await take(records, 5), ["b0", "b1", "b2", "b3", "b4"]);
    await client.topics.delete(TOPIC);
    await client.topics.create(TOPIC, { partitionCount: 5 });
    await fill(fixture, "c");
    await assert.rejects(records.next(), /deleted or replaced/);
  }));

Deno.test("TopicClient.records() waits longer than the timeout, and ends on abort", () =>
  TopicFixture.use(FOUR, async (fixture) => {
    const stop = new AbortController();
    const next = fixture.client.topic(TOPIC)
      .records({ follow: true, reconnectTimeoutMs: 100, signal: stop.signal })
      .next();
    await fixture.sleep(35_000);
    stop.abort();
    assert.equal((await next).done, true);
  }));

Deno.test("TopicClient.get() finds a key in any partition until a tombstone erases it", () =>
  TopicFixture.use({ ...FOUR, configs: COMPACTED }, async ({ client }) => {
    const topic = client.topic(TOPIC);
    await topic.produce({ key: "abc", value: "1" }, { partition: 1 });
    assert.equal((await topic.get("abc")).partition, 1);
    await topic.produce({ key: "abc", tombstone: true });
    for (const log of [TOPIC, `${TOPIC}/1`]) {
      await assert.rejects(client.get("abc", { log }), /was deleted/);
    }
    await assert.rejects(topic.get("abc"), { code: "not_found" });
  }));

Deno.test("TopicClient.trim() deletes the older records of every partition", () =>
  TopicFixture.use(FOUR, async (fixture) => {
    const topic = fixture.client.topic(TOPIC);
    await fill(fixture, "a");
    const before = new Date(fixture.cluster.world.time.wallMs());
    await fill(fixture, "b");
    const preview = await topic.trim({ before, mode: "dry_run" });
    assert.deepEqual([preview.done, preview.records], [false, 4]);
    assert.equal((await topic.trim({ before })).records, 4);
    const records = topic.records({ consistency: "linearizable" });
    assert.deepEqual(await take(records, 4), ["b0", "b1", "b2", "b3"]);
    await assert.rejects(topic.trim({ before: 1 }), /a Date/);
    const future = new Date(before.getTime() + 3_600_000);
    await assert.rejects(
      topic.trim({ before: future }),
      /in the future, .* leader's clock/,
    );
  }));

Deno.test("TopicSubscription resumes every partition, and reads a new one from its start", () =>
  TopicFixture.use(FOUR, async (fixture) => {
    const topic = fixture.client.topic(TOPIC);
    const subscribe = () =>
      topic.subscribe({ cursor: "c", start: "tail", offset: 3 })
        [Symbol.asyncIterator]();
    await fill(fixture, "a");
    const first = subscribe();
    assert.deepEqual(await take(first, 2), ["a1", "a2"]);
    await first.return();
    await fixture.client.topics.grow(TOPIC, 5);
    await fill(fixture, "b");
    const second = subscribe();
    assert.equal(`${await take(second, 6)}`, "a3,b0,b1,b2,b3,b4");
    await fixture.changeLeader();
    await fixture.client.topics.grow(TOPIC, 6);
    await fill(fixture, "c");
    assert.equal(`${(await take(second, 6)).sort()}`, "c0,c1,c2,c3,c4,c5");
    await second.return();
    const cursors = await Array.fromAsync(fixture.client.cursors.list());
    assert.deepEqual(
      cursors.map(({ lagRecords }) => lagRecords),
      [0, 0, 0, 0, 0, 0],
    );
  }));

Deno.test("TopicSubscription waits for the holder, and then takes all partitions", () =>
  TopicFixture.use(FOUR, async (fixture) => {
    const topic = fixture.client.topic(TOPIC);
    await fill(fixture, "a");
    const holders: string[] = [];
    const [first, second] = ["one", "two"].map((clientId) =>
      topic.subscribe({
        cursor: "c",
        clientId,
        onWaiting: (holder) => holders.push(holder),
      })[Symbol.asyncIterator]()
    );
    assert.deepEqual(await take(first, 1), ["a0"]);
    const rest = take(second, 3);
    await fixture.sleep(500);
    assert.deepEqual(holders, ["one"]);
    await first.return();
    assert.deepEqual(await rest, ["a1", "a2", "a3"]);
    await second.return();
  }));

Deno.test("TopicSubscription fails if one cursor is reset, or the topic is deleted", () =>
  TopicFixture.use(FOUR, async (fixture) => {
    const { client } = fixture;
    await fill(fixture, "a");
    const subscription = client.topic(TOPIC).subscribe({ cursor: "c" });
    const first = subscription[Symbol.asyncIterator]();
    await take(first, 4);
    await subscription.flush();
    await client.cursors.reset({ log: `${TOPIC}/2`, cursor: "c", offset: 0 });
    await assert.rejects(first.next(), { code: "fenced" });
    const second = subscription.createSuccessor()[Symbol.asyncIterator]();
    assert.deepEqual(await take(second, 1), ["a2"]);
    await client.topics.delete(TOPIC);
    await client.topics.create(TOPIC, FOUR);
    await fill(fixture, "b");
    await assert.rejects(second.next(), { code: "not_found" });
    assert.deepEqual(await Array.fromAsync(client.cursors.list()), []);
  }));

Deno.test("TopicClient.produce() limits the tombstones in each request", () =>
  TopicFixture.use({ partitionCount: 500 }, async ({ client, cluster }) => {
    const tombstones = Array(81).fill({ key: "abc", tombstone: true });
    const countEntries = () => cluster.leader.replica.status().lastIndex;
    const before = countEntries();
    const { offsets } = await client.topic(TOPIC).produce(tombstones);
    assert.deepEqual(offsets.map(({ offset }) => offset), [
      ...tombstones.keys(),
    ]);
    // A request has at most 20,000 / 500 = 40 tombstones.
    assert.equal(countEntries() - before, 3);
  }));
