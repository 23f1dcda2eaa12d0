import assert from "node:assert/strict";
import { toIdempotencyKey } from "../../../../net/service/atomic_writes/idempotency.ts";
import { encodeValues } from "../../../core/replica/support/replica_world.ts";
import { COMPACTED, TOPIC } from "../topic_records/topic_fixture.ts";
import { read, sendJson, text, withClient } from "./fixture.ts";

const FIRST = { offsets: [0], partitions: [0], duplicate: false };
const DUPLICATE = { offsets: [0], partitions: [0], duplicate: true };

function enqueue(client, append, fields = {}) {
  return client.transact({
    idempotencyKey: "job-1",
    appends: [{
      ...!append.topic && { log: "default" },
      records: "a",
      ...append,
    }],
    ...fields,
  });
}

Deno.test("idempotencyKey applies one of several concurrent transactions, also after a topic grows", () =>
  withClient(async (client, fixture) => {
    const send = () => enqueue(client, { topic: TOPIC });
    const results = await Promise.all([send(), send(), send()]);
    assert.deepEqual(results.map(({ duplicate }) => duplicate).sort(), [
      false,
      true,
      true,
    ]);
    await client.topics.grow(TOPIC, 7);
    await fixture.changeLeader();
    assert.deepEqual(await send(), { ...results[0], duplicate: true });
    assert.equal(fixture.cluster.leader.group.replica.idempotencyKeys.usage, 0);
    const records = client.topic(TOPIC).records({
      consistency: "linearizable",
    });
    assert.equal((await Array.fromAsync(records)).length, 1);
  }));

Deno.test("idempotencyKey belongs to its log, whatever the subject, records or name", () =>
  withClient(async (client, fixture) => {
    const request = {
      idempotencyKey: "job-1",
      appends: [{ log: "jobs", records: [{ value: btoa("first") }] }],
      producerId: 1,
      sequence: 1,
    };
    const send = () => sendJson(fixture, request, { subject: "alice" });
    // A producer's retry of its own request is not a duplicate.
    const first = { offsets: [0], duplicate: false };
    assert.deepEqual([await send(), await send()], [first, first]);
    assert.deepEqual(await enqueue(client, { log: "jobs" }), DUPLICATE);
    assert.deepEqual(await enqueue(client, { log: "other" }), FIRST);
    const appends = ["jobs", "other"].map((log) => ({ log, records: "x" }));
    await assert.rejects(
      enqueue(client, {}, { appends }),
      /used by a transaction with other topics/,
    );
    await client.logs.rename("jobs", "renamed");
    assert.deepEqual(await enqueue(client, { log: "renamed" }), DUPLICATE);
    assert.deepEqual(await read(client, "renamed"), ["first"]);
    await client.logs.delete("renamed");
    assert.deepEqual(await enqueue(client, { log: "renamed" }), FIRST);
  }));

Deno.test("idempotencyKey is not used up by a failure, and takes precedence over conditions", () =>
  withClient(async (client) => {
    await assert.rejects(enqueue(client, { expectNextOffset: 1 }), {
      code: "conflict",
    });
    await client.topics.create("keys", {
      partitionCount: 1,
      configs: COMPACTED,
    });
    const onKey = {
      log: "keys",
      expectKeys: [{ key: "k", absent: true }],
      records: { key: "k", value: "v" },
    };
    for (const append of [{ expectNextOffset: 0 }, onKey]) {
      assert.deepEqual(await enqueue(client, append), FIRST);
      assert.deepEqual(await enqueue(client, append), DUPLICATE);
    }
  }));

Deno.test("idempotencyKey expires after its TTL, which a duplicate does not extend", () =>
  withClient(async (client, fixture) => {
    const send = () => enqueue(client, {}, { idempotencyTtlMs: 2_000 });
    await send();
    await fixture.sleep(1_800);
    assert.deepEqual(await send(), DUPLICATE);
    await fixture.sleep(300);
    assert.deepEqual(await send(), {
      offsets: [1],
      partitions: [0],
      duplicate: false,
    });
  }));

Deno.test("idempotencyKey is validated", () =>
  withClient(async (client) => {
    for (
      const [fields, pattern] of [
        [{ idempotencyKey: "" }, /1 to 255 bytes, not 0/],
        [{ idempotencyKey: "é".repeat(128) }, /1 to 255 bytes, not 256/],
        [{ idempotencyKey: null }, /expected a string/],
        [{ jobId: "1" }, /options are .*idempotencyKey/],
        [{ idempotencyKey: 7 }, /expected a string/],
        [{ idempotencyTtlMs: 0 }, /from 1 ms to 30 days/],
        [{ idempotencyTtlMs: 30 * 86_400_000 + 1 }, /from 1 ms to 30 days/],
        [
          { appends: [{ log: "default", expectNextOffset: 0 }] },
          /requires an append with records/,
        ],
      ]
    ) await assert.rejects(enqueue(client, {}, fields), pattern);
    const appends = [{ log: "default", records: "a" }];
    await assert.rejects(
      client.transact({ appends, idempotencyTtlMs: 1 }),
      /no idempotency key/,
    );
    const idempotencyKey = "k".repeat(255);
    assert.deepEqual(await enqueue(client, {}, { idempotencyKey }), FIRST);
  }));

Deno.test("produce() and topic.produce() append once for each idempotencyKey", () =>
  withClient(async (client, fixture) => {
    const settings = { idempotencyKey: "job-1", key: "k" };
    const toLog = () =>
      client.produce(["a", "b"], { ...settings, log: "jobs" });
    const toTopic = () => client.topic(TOPIC).produce(["a", "b"], settings);
    assert.deepEqual(await toLog(), {
      partition: 0,
      offset: 0,
      count: 2,
      duplicate: false,
    });
    assert.partialDeepStrictEqual(await toTopic(), {
      firstOffset: 0,
      offsets: [{ offset: 0 }],
      duplicate: false,
    });
    await fixture.changeLeader();
    assert.deepEqual(await toLog(), {
      partition: 0,
      offset: 0,
      count: 2,
      duplicate: true,
    });
    assert.equal((await toTopic()).duplicate, true);
    assert.deepEqual(await enqueue(client, { log: "jobs" }), DUPLICATE);
    const range = { consistency: "linearizable" };
    for (
      const records of [
        client.records({ ...range, log: "jobs" }),
        client.topic(TOPIC).records(range),
      ]
    ) {
      const keys = (await Array.fromAsync(records)).map(({ key }) =>
        new TextDecoder().decode(key)
      );
      assert.deepEqual(keys, ["k", "k"]);
    }
    await assert.rejects(
      client.produce("c", {
        log: "jobs",
        idempotencyKey: "job-2",
        expectNextOffset: 0,
      }),
      { code: "conflict" },
    );
  }));

Deno.test("a write refuses an option whose guarantee it cannot give", () =>
  withClient(async (client) => {
    const idempotencyKey = "job-1";
    const topic = client.topic(TOPIC);
    const producer = client.producer();
    const writes = [
      () => client.produce("a", { jobId: "1" }),
      () => client.produce("a", { idempotency_key: "1" }),
      () => client.produce("a", { expectKeys: [] }),
      () => client.produce("a", { idempotencyTtlMs: 1 }),
      () => client.produce("a", { dryRun: true }),
      () => client.produce({ value: "a", idempotencyKey }),
      () =>
        client.produce("a", {
          idempotencyKey,
          expectNextOffset: 0,
          offsetDeltas: [0],
        }),
      () => topic.produce("a", { idempotencyKey, partition: 0 }),
      () => topic.produce("a", { expectNextOffset: 0 }),
      () => topic.producer({ idempotencyKey }),
      () => client.producer({ transactionalId: "t" }),
      () => producer.send("a", { idempotencyKey }),
      () => client.logs.create("new", { mode: "dry_run" }),
      () => client.queues.put({ queue: "mail", dryRun: true }),
    ];
    for (const write of writes) {
      await assert.rejects(async () => await write(), {
        code: "invalid_argument",
      }, `${write}`);
    }
    await producer.close();
    assert.deepEqual(await Array.fromAsync(client.records()), []);
  }));

Deno.test("idempotencyKey applies each key once among many overlapping requests", () =>
  withClient(async (client, fixture) => {
    const send = async (index) => {
      await fixture.sleep(index);
      const idempotencyKey = `${Math.floor(index / 8)}`;
      await enqueue(
        client,
        { log: "jobs", records: idempotencyKey },
        { idempotencyKey },
      );
    };
    await Promise.all(Array.from({ length: 80 }, (_, index) => send(index)));
    assert.deepEqual((await read(client, "jobs")).sort(), [..."0123456789"]);
  }));

/** Appends a record with the key "job-1", and stores that key in the replicated table. */
async function writeKeyToTable({ cluster }, topic, idempotencyTtlMs) {
  const { logs, atomicWriter } = cluster.leader.group.replica;
  const records = encodeValues(["a"]);
  const empty = { commits: [], jobs: [], producerId: 0n, sequence: 0 };
  const idempotencyKey = toIdempotencyKey(logs, {
    ...empty,
    appends: [{ topic, records }],
    idempotencyKey: "job-1",
    idempotencyTtlMs,
  });
  await atomicWriter.execute({
    ...empty,
    kind: "write",
    checksum: 0,
    appends: [{ position: 0, logId: logs.findId(topic), count: 1, records }],
    idempotencyKey,
  });
}

Deno.test("idempotencyKey in the replicated table is recognized until it expires, also in an idle cluster", () =>
  withClient(async (client, fixture) => {
    await writeKeyToTable(fixture, "default", 2_000);
    const send = (append = {}) => enqueue(client, append);
    assert.deepEqual(await send(), DUPLICATE);
    assert.deepEqual(await send({ expectLogId: 99 }), DUPLICATE);
    await fixture.sleep(2_100);
    assert.deepEqual(await send(), { ...FIRST, offsets: [1] });
    assert.deepEqual(await send(), { ...DUPLICATE, offsets: [1] });
  }));

Deno.test("idempotencyKey in the replicated table reports no partition of a topic that has several", () =>
  withClient(async (client, fixture) => {
    await writeKeyToTable(fixture, TOPIC, 60_000);
    assert.deepEqual(await enqueue(client, { topic: TOPIC }), {
      ...DUPLICATE,
      partitions: [],
    });
  }));

Deno.test("a write and its duplicate report the partition of the first record", () =>
  withClient(async (client, fixture) => {
    const topic = client.topic(TOPIC);
    const positions = new Map();
    for (const key of "abcdef") {
      const records = [{ key, value: key }, { key: "z", value: "second" }];
      const { offsets, partitions } = await client.transact({
        appends: [{ log: "other", records: "x" }, { topic: TOPIC, records }],
      });
      assert.equal(partitions[0], 0);
      positions.set(key, { partition: partitions[1], offset: offsets[1] });
      const keyed = await topic.produce(
        { key, value: key + key },
        { idempotencyKey: key },
      );
      positions.set(key + key, keyed.offsets[0]);
    }
    const stored = (await Array.fromAsync(topic.records()))
      .filter((record) => text(record) !== "second");
    assert.deepEqual(
      positions,
      new Map(
        stored.map((
          it,
        ) => [text(it), { partition: it.partition, offset: it.offset }]),
      ),
    );
    assert.ok(stored.some(({ partition }) => partition > 0));

    await client.topics.grow(TOPIC, 7);
    await fixture.changeLeader();
    for (const idempotencyKey of "abcdef") {
      const { partition, offset, duplicate } = await client.produce("other", {
        topic: TOPIC,
        idempotencyKey,
      });
      assert.ok(duplicate);
      assert.deepEqual(
        { partition, offset },
        positions.get(idempotencyKey + idempotencyKey),
      );
    }
  }));

Deno.test("a write to a log reports the log's partition, which its name does not imply", () =>
  withClient(async (client) => {
    await client.logs.create("year/2024");
    for (const [log, expected] of [[`${TOPIC}/2`, 2], ["year/2024", 0]]) {
      await using producer = client.producer({ log });
      const results = await Promise.all([
        ...[..."abc"].map((value) => client.produce(value, { log })),
        ...[..."abc"].map((value) => producer.send(value)),
        client.produce("d", { log, idempotencyKey: "d" }),
      ]);
      assert.deepEqual(
        results.map(({ partition }) => partition),
        Array(7).fill(expected),
      );
    }
  }));
