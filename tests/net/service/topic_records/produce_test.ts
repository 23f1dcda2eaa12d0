import assert from "node:assert/strict";
import { COMPACTED, record, TOPIC, TopicFixture } from "./topic_fixture.ts";

// With Kafka's hash, "abc" is in partition 3 of 4 and 2 of 5, "foobar" in 2 of 4
// and 1 of 5, and "21" in 0 of both.
const FOUR = { partitionCount: 4 };
const FOUR_COMPACTED = { ...FOUR, configs: COMPACTED };

Deno.test("Produce appends each record to the partition of its key", () =>
  TopicFixture.use(FOUR, async (fixture) => {
    const records = ["abc", "21", "abc", "foobar"].map((key, index) =>
      record(key, `${index}`)
    );
    await fixture.produce({ records: [record("abc", "first")] });
    const { offsets, partitionCount } = await fixture.produce({ records });
    assert.equal(partitionCount, 4);
    assert.deepEqual(
      offsets.map(({ partition, offset }) => [partition, offset]),
      [[3, 1], [0, 0], [3, 2], [2, 0]],
    );
    assert.deepEqual(await fixture.readPartition(3), [
      "abc=first",
      "abc=0",
      "abc=2",
    ]);
  }));

Deno.test("Produce stores a retry once after growth and a leader change", () =>
  TopicFixture.use(FOUR, async (fixture) => {
    const records = [
      record("abc", "1"),
      record("foobar", "2"),
      record("", "3"),
    ];
    const request = { records, producerId: 7, sequence: 5, partitionCount: 4 };
    const original = await fixture.produce(request);
    await fixture.client.topics.grow(TOPIC, 5);
    await fixture.changeLeader();
    const retry = await fixture.produce(request);
    assert.deepEqual(retry, { ...original, partitionCount: 5 });
    assert.equal((await fixture.client.topics.describe(TOPIC)).recordCount, 3);

    await fixture.produce({ ...request, sequence: 9 });
    await assert.rejects(fixture.produce(request), {
      code: "fenced",
      message: /sequence 5 .* sent sequence 9/,
    });
    assert.equal((await fixture.client.topics.describe(TOPIC)).recordCount, 6);
  }));

Deno.test("Produce spreads records without a key in runs", () =>
  TopicFixture.use(FOUR, async (fixture) => {
    const records = Array(64).fill(record("", "x".repeat(1020)));
    const { offsets } = await fixture.produce({ records });
    const first = offsets[0].partition;
    assert.deepEqual(
      offsets.map(({ partition }) => partition),
      records.map((_, index) => (first + Math.floor(index / 16)) % 4),
    );
  }));

Deno.test("Produce appends nothing if it rejects a request", () =>
  TopicFixture.use(FOUR_COMPACTED, async (fixture) => {
    const records = [record("abc", "1")];
    const rejections: [object, RegExp][] = [
      [{ records: [...records, record("", "2")] }, /record 2 .* has no key/],
      [{ records, partition: 4 }, /no partition 4 .* partitions 0 to 3/],
      [{ records, partitionCount: 5 }, /no partition 4/],
      [{ records, producerId: 1, sequence: 1 }, /needs partition_count/],
      [{ records, producerId: 1, partition: 0 }, /needs a sequence/],
      [{ records, expectId: 99 }, /deleted or replaced/],
      [{ records, topic: "orders/1" }, /no topic "orders\/1"/],
    ];
    for (const [request, message] of rejections) {
      await assert.rejects(fixture.produce(request), { message });
    }
    assert.equal((await fixture.client.topics.describe(TOPIC)).recordCount, 0);
  }));

Deno.test("Produce copies a tombstone to every partition that holds its key", () =>
  TopicFixture.use(FOUR_COMPACTED, async (fixture) => {
    for (const partition of [0, 1]) {
      await fixture.produce({ records: [record("abc", "old")], partition });
    }
    await fixture.produce({ records: [record("abc"), record("abc", "new")] });
    assert.deepEqual(
      await Promise.all([0, 1, 2, 3].map((n) => fixture.readPartition(n))),
      [["abc=old", "abc"], ["abc=old", "abc"], [], ["abc", "abc=new"]],
    );
  }));

Deno.test("Produce does not let a late duplicate of a tombstone erase a newer value", () =>
  TopicFixture.use(FOUR_COMPACTED, async (fixture) => {
    const producer = { producerId: 7, sequence: 1, partitionCount: 4 };
    const request = { records: [record("abc")], ...producer };
    await fixture.produce(request);
    await fixture.produce({ records: [record("abc", "new")], partition: 1 });
    await fixture.produce(request);
    assert.deepEqual(await fixture.readPartition(1), ["abc=new"]);
    assert.deepEqual(await fixture.readPartition(3), ["abc"]);
  }));
