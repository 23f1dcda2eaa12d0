import assert from "node:assert/strict";
import { COMPACTED, TOPIC } from "../topic_records/topic_fixture.ts";
import { read, sendJson, withClient } from "./fixture.ts";

const FIRST = { offsets: [0], duplicate: false };
const DUPLICATE = { offsets: [0], duplicate: true };

function enqueue(client, append, fields = {}) {
  return client.transact({
    idempotencyKey: "job-1",
    appends: [{ records: "a", ...append }],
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
    assert.deepEqual(await send(), DUPLICATE);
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
    await assert.rejects(
      sendJson(fixture, { ...request, idempotencyKey: null }),
      /TransactIf requires/,
    );
    // A producer's retry of its own request is not a duplicate.
    assert.deepEqual([await send(), await send()], [FIRST, FIRST]);
    assert.deepEqual(await enqueue(client, { log: "jobs" }), DUPLICATE);
    assert.deepEqual(await enqueue(client, { log: "other" }), FIRST);
    const appends = ["jobs", "other"].map((log) => ({ log, records: "x" }));
    await assert.rejects(
      enqueue(client, {}, { appends }),
      /used by a transaction with other logs/,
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
    assert.deepEqual(await send(), { offsets: [1], duplicate: false });
  }));

Deno.test("idempotencyKey is validated, and raises the feature level only when it is used", () =>
  withClient(async (client, { cluster }) => {
    for (
      const [fields, pattern] of [
        [{ idempotencyKey: "" }, /1 to 255 bytes, not 0/],
        [{ idempotencyKey: "é".repeat(128) }, /1 to 255 bytes, not 256/],
        [{ idempotencyKey: null }, /expected a string/],
        [{ jobId: "1" }, /call transact\(\) with "idempotencyKey"/],
        [{ idempotencyKey: 7 }, /expected a string/],
        [{ idempotencyTtlMs: 0 }, /from 1 ms to 30 days/],
        [{ idempotencyTtlMs: 30 * 86_400_000 + 1 }, /from 1 ms to 30 days/],
        [
          { appends: [{ expectNextOffset: 0 }] },
          /requires an append with records/,
        ],
      ]
    ) await assert.rejects(enqueue(client, {}, fields), pattern);
    const appends = [{ records: "a" }];
    await assert.rejects(
      client.transact({ appends, idempotencyTtlMs: 1 }),
      /no idempotency key/,
    );
    await client.transact({ appends });
    const { features } = cluster.leader.replica.sections;
    assert.ok(features.level < 11);
    await enqueue(client, {}, { idempotencyKey: "k".repeat(255) });
    assert.equal(features.level, 11);
  }));
