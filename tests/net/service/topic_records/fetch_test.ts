import assert from "node:assert/strict";
import {
  decodePosition,
  encodePosition,
} from "../../../../net/service/topic_records/position.ts";
import { record, TOPIC, TopicFixture } from "./topic_fixture.ts";

const THREE = { partitionCount: 3 };
/** The partition of each record that `fill` appends. Its value is its index. */
const PARTITIONS = [2, 0, 0, 1, 2, 2, 1, 0, 2, 1];
const decoder = new TextDecoder();

/** Appends the records at distinct times, and returns the time before each. */
async function fill(fixture: TopicFixture): Promise<number[]> {
  const timesMs: number[] = [];
  for (const [index, partition] of PARTITIONS.entries()) {
    await fixture.sleep(5);
    timesMs.push(Math.floor(fixture.cluster.world.time.wallMs()));
    await fixture.produce({ records: [record("", `${index}`)], partition });
  }
  return timesMs;
}

function values({ records }): string {
  return records.map(({ record }) => decoder.decode(record.value)).join("");
}

Deno.test("Fetch merges the partitions by time, with any page size and on any node", () =>
  TopicFixture.use(THREE, async (fixture) => {
    await fill(fixture);
    const { leader, follower } = fixture.cluster;
    for (const limit of [1, 3, 100]) {
      let read = "";
      for (let page = { position: "", isAtEnd: false }; !page.isAtEnd;) {
        const node = read.length % 2 === 0 ? leader : follower;
        const { position } = page;
        page = await fixture.fetch({ limit, position }, node);
        read += values(page);
      }
      assert.equal(read, "0123456789");
    }
  }));

Deno.test("Fetch finds a time although a clock correction has lowered the latest append times", () =>
  TopicFixture.use(THREE, async (fixture) => {
    const timesMs = await fill(fixture);
    for (const { replica } of fixture.cluster.world.nodes.values()) {
      replica.sections.logs.limitAppendTimes(1);
    }
    const page = await fixture.fetch({
      start: "START_TIME",
      offset: timesMs[3],
    });
    assert.equal(values(page), "3456789");
  }));

Deno.test("Fetch starts where the request specifies", () =>
  TopicFixture.use(THREE, async (fixture) => {
    const timesMs = await fill(fixture);
    const starts: [object, string][] = [
      [{ start: "START_TAIL", offset: 4 }, "6789"],
      [{ start: "START_TAIL", offset: 0 }, ""],
      [{ start: "START_TAIL", offset: 11 }, "0123456789"],
      [{ start: "START_TIME", offset: timesMs[3] }, "3456789"],
      [{ start: "START_LATEST" }, ""],
      [{ offset: 3 }, "8"],
      [{ partitions: [1, 0] }, "123679"],
      [{ start: "START_LATEST", offsets: [{ partition: 1, offset: 1 }] }, "69"],
    ];
    for (const [start, expected] of starts) {
      const message = JSON.stringify(start);
      assert.equal(values(await fixture.fetch(start)), expected, message);
    }
  }));

Deno.test("Fetch waits for a record in a partition that is added meanwhile", () =>
  TopicFixture.use(THREE, async (fixture) => {
    const { position } = await fixture.fetch({ start: "START_LATEST" });
    const waiting = fixture.fetch({ position, waitMs: 20_000 });
    await fixture.client.topics.grow(TOPIC, 5);
    await fixture.produce({ records: [record("", "new")], partition: 4 });
    assert.equal(values(await waiting), "new");
  }));

Deno.test("Fetch with AT_END_STOP ignores later records", () =>
  TopicFixture.use(THREE, async (fixture) => {
    await fill(fixture);
    const first = await fixture.fetch({ atEnd: "AT_END_STOP", limit: 6 });
    await fill(fixture);
    const second = await fixture.fetch({ position: first.position });
    assert.deepEqual([values(second), second.isAtEnd], ["6789", true]);
  }));

Deno.test("Fetch does not continue in a topic that was created again", () =>
  TopicFixture.use(THREE, async (fixture) => {
    const { position } = await fixture.fetch();
    const replaced = { code: "not_found", message: /deleted or replaced/ };
    const waiting = assert.rejects(
      fixture.fetch({ position, waitMs: 20_000 }),
      replaced,
    );
    await fixture.client.topics.delete(TOPIC);
    await waiting;
    await fixture.client.topics.create(TOPIC, THREE);
    await assert.rejects(fixture.fetch({ position }), replaced);
  }));

Deno.test("Fetch reports unread records that were trimmed", () =>
  TopicFixture.use(THREE, async (fixture) => {
    await fill(fixture);
    const { position } = await fixture.fetch({ offsetsOnly: true });
    await fixture.client.trim({ log: "orders/2", before: 2 });
    await assert.rejects(fixture.fetch({ position }), {
      code: "offset_out_of_range",
      message: /deleted 2 unread records of partition 2/,
    });
    const rest = await fixture.fetch({ position, skipDeleted: true });
    assert.deepEqual([values(rest), rest.deletedCount], ["12356789", 2]);
  }));

Deno.test("Fetch rejects a changed position and an unknown partition or offset", () =>
  TopicFixture.use(THREE, async (fixture) => {
    const { position } = await fixture.fetch();
    const rejections: [object, RegExp][] = [
      [{ position: position.slice(0, -4) }, /Invalid position/],
      [{ position: "?" }, /Invalid position/],
      [{ partitions: [3] }, /no partition 3/],
      [{ offsets: [{ partition: 1, offset: 1 }] }, /its next offset is 0/],
    ];
    for (const [request, message] of rejections) {
      await assert.rejects(fixture.fetch(request), { message });
    }
  }));

Deno.test("Fetch accepts a position from a joining node, but not from another cluster", () =>
  TopicFixture.use(THREE, async (fixture) => {
    const { position } = await fixture.fetch();
    const fetchFrom = (cluster: number) =>
      fixture.fetch({
        position: encodePosition({ ...decodePosition(position), cluster }),
      });
    assert.equal((await fetchFrom(0)).position, position);
    await assert.rejects(fetchFrom(1), /deleted or replaced/);
  }));
