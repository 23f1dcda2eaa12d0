import assert from "node:assert/strict";
import {
  COMPACTED,
  TOPIC,
  TopicFixture,
} from "../topic_records/topic_fixture.ts";
import { sendJson, text } from "./fixture.ts";

const CHANGED = (error) =>
  error.code === "conflict" && error.details.kind === "key_changed";

function withTopic(partitionCount: number, test): Promise<void> {
  return TopicFixture.use(
    { partitionCount, configs: COMPACTED },
    (fixture) => test(fixture.client, fixture),
  );
}

/** Sets a key if its condition holds. Without a value, it deletes the key. */
function put(client, condition, value?: string) {
  const { key } = condition;
  const records = [
    value === undefined ? { key, tombstone: true } : { key, value },
  ];
  return client.transact({
    appends: [{ topic: TOPIC, expectKeys: [condition], records }],
  });
}

/** Returns the condition that a key still has its current record. */
async function unchanged(client, key: string) {
  const { offset, partition } = await client.get(key, { log: TOPIC });
  return { key, offset, partition };
}

/** Runs an action between the leader's next lookup in a partition and its write. */
function afterNextLookup(
  { cluster }: TopicFixture,
  action: () => Promise<unknown>,
): void {
  const { replica } = cluster.leader.group;
  const { logById } = replica;
  replica.logById = (id) =>
    new Proxy(logById(id), {
      get: (log, name) =>
        name !== "findLatest" ? log[name] : async (...args) => {
          replica.logById = logById;
          const batch = await log.findLatest(...args);
          await action();
          return batch;
        },
    });
}

Deno.test("expectKeys follows a key through its creation, update and deletion", () =>
  withTopic(1, async (client, fixture) => {
    const key = "k";
    await assert.rejects(
      put(client, { key, offset: 0 }, "x"),
      /is absent, expected at offset 0/,
    );
    await put(client, { key, absent: true }, "a");
    await assert.rejects(
      put(client, { key, absent: true }, "x"),
      /is at offset 0, expected absent \(appends\[0\]/,
    );
    await put(client, { key, offset: 0 }, "");
    await assert.rejects(put(client, { key, offset: 0 }, "x"), CHANGED);
    await assert.rejects(put(client, { key, absent: true }, "x"), CHANGED);
    await put(client, { key, offset: 1 });
    await assert.rejects(put(client, { key, offset: 2 }, "x"), CHANGED);
    await fixture.changeLeader();
    await put(client, { key, absent: true }, "b");
    assert.deepEqual(await fixture.readPartition(0), ["k=a", "k=", "k", "k=b"]);
  }));

Deno.test("expectKeys admits one of several concurrent writers of a key", () =>
  withTopic(3, async (client, fixture) => {
    for (const spacingMs of [0, 1]) {
      const results = await Promise.allSettled(
        Array.from({ length: 12 }, async (_, n) => {
          await fixture.sleep(n * spacingMs);
          await put(client, { key: `k${spacingMs}`, absent: true }, `${n}`);
        }),
      );
      assert.equal(
        results.filter(({ reason }) => reason && CHANGED(reason)).length,
        11,
      );
    }
  }));

Deno.test("expectKeys does not conflict with a steady load on other keys", () =>
  withTopic(1, async (client) => {
    let isRunning = true;
    const load = Promise.all([1, 2, 3].map(async () => {
      while (isRunning) {
        await client.produce({ key: "other", value: "x" }, { log: TOPIC });
      }
    }));
    await Promise.all([..."abcdef"].map(async (key) => {
      await put(client, { key, absent: true }, "0");
      for (let n = 1; n <= 5; n++) {
        await put(client, await unchanged(client, key), `${n}`);
      }
      assert.equal(text(await client.get(key, { log: TOPIC })), "5");
    })).finally(() => isRunning = false);
    await load;
  }));

Deno.test("expectKeys detects writes that are uncommitted, undecided or unpublished", () =>
  withTopic(1, async (client, fixture) => {
    const { world, leader } = fixture.cluster;
    await put(client, { key: "first", absent: true }, "x");
    for (const key of ["uncommitted", "undecided", "unpublished"]) {
      world.filter = ({ kind }) =>
        kind !== "append" ||
        (key === "unpublished" &&
          leader.replica.sections.atomicWrites.partCount === 0);
      const records = { key, value: "first" };
      const first = key === "uncommitted"
        ? client.produce(records, { log: TOPIC })
        : client.transact({ appends: [{ log: TOPIC, records }] });
      await fixture.sleep(30);
      const second = assert.rejects(
        put(client, { key, absent: true }, "second"),
        CHANGED,
      );
      await fixture.sleep(30);
      world.filter = () => true;
      await Promise.all([first, second]);
    }
  }));

Deno.test("expectKeys waits for a decided write that the leader cannot publish yet", () =>
  withTopic(1, async (client, fixture) => {
    const { atomicWriter, sections } = fixture.cluster.leader.replica;
    const create = (value: string) =>
      put(client, { key: "k", absent: true }, value);
    // A full disk stalls the publication in the same way.
    atomicWriter.publish = () => false;
    const first = create("first");
    while (sections.atomicWrites.partCount === 0) await fixture.sleep(1);
    const second = assert.rejects(create("second"), CHANGED);
    await fixture.sleep(50);
    delete atomicWriter.publish;
    await Promise.all([first, second]);
  }));

Deno.test("expectKeys detects a write that arrives after the lookup", () =>
  withTopic(1, async (client, fixture) => {
    const writes = {
      append: (records) => client.produce(records, { log: TOPIC }),
      transaction: (records) =>
        client.transact({ appends: [{ log: TOPIC, records }] }),
      async growth(records) {
        await client.topics.grow(TOPIC, 2);
        await client.topic(TOPIC).produce(records, { partition: 1 });
      },
    };
    for (const [key, write] of Object.entries(writes)) {
      afterNextLookup(fixture, () => write({ key, value: "first" }));
      await assert.rejects(
        put(client, { key, absent: true }, "second"),
        CHANGED,
        key,
      );
    }
  }));

Deno.test("expectKeys holds if the intervening transaction fails", () =>
  withTopic(1, async (client, fixture) => {
    const appends = [{
      log: TOPIC,
      expectNextOffset: 9,
      records: { key: "k", value: "x" },
    }];
    afterNextLookup(
      fixture,
      () => assert.rejects(client.transact({ appends })),
    );
    await put(client, { key: "k", absent: true }, "a");
    assert.deepEqual(await fixture.readPartition(0), ["k=a"]);
  }));

Deno.test("expectKeys holds if a key that must be absent is deleted again", () =>
  withTopic(1, async (client, fixture) => {
    const remove = () =>
      client.produce({ key: "k", tombstone: true }, { log: TOPIC });
    await remove();
    afterNextLookup(fixture, remove);
    await put(client, { key: "k", absent: true }, "a");
    assert.deepEqual(await fixture.readPartition(0), ["k", "k", "k=a"]);
  }));

Deno.test("expectKeys defers appends to every partition until its write is decided", () =>
  withTopic(2, async (client, fixture) => {
    const { world, leader: { replica } } = fixture.cluster;
    await put(client, { key: "first", absent: true }, "x");
    const { logIds } =
      replica.sections.topics.findByLog(replica.sections.logs.findId(TOPIC))
        .topic;
    const listHolds = () => logIds.map((id) => replica.atomicWriter.isHeld(id));
    world.filter = ({ kind }) => kind !== "append";
    const write = put(client, { key: "k", absent: true }, "a");
    await fixture.sleep(30);
    const during = listHolds();
    world.filter = () => true;
    await write;
    assert.deepEqual([during, listHolds()], [[true, true], [false, false]]);
  }));

Deno.test("expectKeys keeps a key in the partitions that hold it", () =>
  withTopic(3, async (client, fixture) => {
    const topic = client.topic(TOPIC);
    for (const partition of [0, 1, 2]) {
      const key = `k${partition}`;
      await topic.produce({ key, value: "a" }, { partition });
      await client.topics.grow(TOPIC, 4 + partition);
      await assert.rejects(put(client, { key, absent: true }, "x"), CHANGED);
      await assert.rejects(
        put(client, { key, offset: 0, partition: 3 }, "x"),
        CHANGED,
      );
      await put(client, await unchanged(client, key), "b");
      await put(client, await unchanged(client, key));
      assert.deepEqual(await fixture.readPartition(partition), [
        `${key}=a`,
        `${key}=b`,
        key,
      ]);
    }
    for (const partition of [4, 3]) {
      await topic.produce({ key: "k", value: "a" }, { partition });
    }
    await assert.rejects(
      put(client, { key: "k", offset: 0 }, "x"),
      /needs "partition"/,
    );
    const condition = await unchanged(client, "k");
    await assert.rejects(
      client.transact({
        appends: [{
          log: TOPIC,
          expectKeys: [condition],
          records: { key: "k", value: "x" },
        }],
      }),
      /use "topic" instead of "log"/,
    );
    await put(client, condition, "b");
    for (const partition of [3, 4]) {
      assert.deepEqual(await fixture.readPartition(partition), ["k=a", "k=b"]);
    }
  }));

Deno.test("Transact gives the retry of a conditional write its original result", () =>
  withTopic(1, async (_, fixture) => {
    const key = btoa("k");
    const appends = [{
      log: TOPIC,
      expectKeys: [{ key, absent: true }],
      records: [{ key, value: key }],
    }];
    const send = () =>
      sendJson(fixture, { appends, producerId: 1, sequence: 1 });
    const results = await Promise.all([send(), send()]);
    await fixture.changeLeader();
    assert.deepEqual(
      [...results, await send()],
      Array(3).fill({ offsets: [0], duplicate: false }),
    );
    await assert.rejects(sendJson(fixture, { appends }), CHANGED);
  }));

Deno.test("expectKeys rejects invalid conditions, and accepts 100", () =>
  withTopic(1, async (client) => {
    const check = (expectKeys, log = TOPIC) =>
      client.transact({ appends: [{ log, expectKeys }] });
    const many = Array.from(
      { length: 101 },
      (_, n) => ({ key: `${n}`, absent: true }),
    );
    const key = "k";
    for (
      const [expectKeys, pattern] of [
        [null, /expected an array/],
        [[{ key }], /exactly one of/],
        [[{ key, absent: false }], /exactly one of/],
        [[{ key, offset: 0, absent: true }], /exactly one of/],
        [[{ key, offset: null }], /got null/],
        [[{ key, ofset: 0 }], /Unknown option/],
        [[{ key, offset: 0, partition: 2 ** 32 }], /number of a partition/],
        [[{ key, absent: true, partition: 0 }], /cannot have both/],
        [[{ key: "", absent: true }], /empty key/],
        [[many[0], many[0]], /repeats an earlier key/],
        [many, /101 key conditions: the limit is 100/],
      ]
    ) await assert.rejects(check(expectKeys), pattern);
    await assert.rejects(check([many[0]], "default"), /not compacted/);
    await assert.rejects(check([many[0]], "missing"), { code: "not_found" });
    assert.deepEqual(await check(many.slice(1)), {
      offsets: [0],
      partitions: [0],
    });
  }));
