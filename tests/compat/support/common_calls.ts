/**
 * Exercises the common operations of the client library and checks their
 * results. They must work for every combination of client and agent versions.
 */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../../net/client/mod.ts";

const text = new TextDecoder();

/** The error codes that a leader change on a busy machine can cause. */
const TRANSIENT_CODES = ["unavailable", "outcome_unknown", "deadline_exceeded"];
const ATTEMPTS_MAX = 3;

/**
 * Runs all operations on a temporary log, which is deleted on success. Starts
 * over after a transient error.
 */
export async function checkCommonCalls(client: ProglogClient): Promise<void> {
  for (let n = 1;; n++) {
    try {
      return await callAll(client, `shop/calls-${crypto.randomUUID()}`);
    } catch (error) {
      const { code } = error as { code?: string };
      if (n === ATTEMPTS_MAX || !TRANSIENT_CODES.includes(code ?? "")) {
        throw error;
      }
    }
  }
}

async function callAll(client: ProglogClient, log: string): Promise<void> {
  await client.logs.create(log, { labels: { team: "shop" } });
  await produceAndConsume(client, log);
  await readByCursor(client, log);
  const { lowestOffset } = await client.trim({ log, before: 2 });
  assert.equal(lowestOffset, 2);
  await client.logs.alter(log, { retentionMs: 3_600_000 });
  const { retentionMs, labels } = await client.logs.describe(log);
  assert.deepEqual([retentionMs, labels], [3_600_000, { team: "shop" }]);
  const logs = await Array.fromAsync(client.logs.list({ prefix: log }));
  assert.deepEqual(logs.map(({ name }) => name), [log]);
  assert.equal((await client.logs.delete(log)).done, true);
  assert.equal(await errorCode(client.logs.describe(log)), "not_found");
  await checkClusterInfo(client);
}

async function produceAndConsume(
  client: ProglogClient,
  log: string,
): Promise<void> {
  const bytes = (value: string) => new TextEncoder().encode(value);
  const headers = [{ name: "trace", value: bytes("t1") }];
  const first = { key: bytes("k"), value: bytes("one"), headers };
  assert.partialDeepStrictEqual(await client.produce(first, { log }), {
    offset: 0,
    count: 1,
  });
  const more = client.produce(["two", "three"], { log, expectNextOffset: 1 });
  assert.partialDeepStrictEqual(await more, { offset: 1, count: 2 });
  const late = client.produce("no", { log, expectNextOffset: 1 });
  assert.equal(await errorCode(late), "conflict");
  const producer = client.producer({ log });
  assert.equal((await producer.send("four")).offset, 3);
  await producer.close();
  for (const consistency of ["linearizable", "leader"] as const) {
    const records = await Array.fromAsync(
      client.records({ log, consistency }),
      ({ offset, key, value, headers }) => [
        offset,
        text.decode(key),
        text.decode(value),
        headers.map(({ name, value }) => [name, text.decode(value)]),
      ],
    );
    assert.deepEqual(records, [
      [0, "k", "one", [["trace", "t1"]]],
      [1, "", "two", []],
      [2, "", "three", []],
      [3, "", "four", []],
    ]);
  }
}

/**
 * Returns the error code with which a call fails, or "done" if it succeeds.
 * Transient errors are rethrown.
 */
async function errorCode(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return "done";
  } catch (error) {
    const { code = "" } = error as { code?: string };
    if (TRANSIENT_CODES.includes(code)) throw error;
    return code;
  }
}

async function readByCursor(client: ProglogClient, log: string): Promise<void> {
  const cursor = "billing";
  const seen: string[] = [];
  for (let round = 0; round < 2; round++) {
    await using subscription = client.subscribe({ log, cursor });
    for await (const record of subscription) {
      seen.push(text.decode(record.value));
      record.ack();
      if (seen.length % 2 === 0) break;
    }
  }
  assert.deepEqual(seen, ["one", "two", "three", "four"]);
  const plan = await client.cursors.reset({ log, cursor, offset: 1 });
  assert.equal(plan.cursors[0]?.toOffset, 1);
  const { nextOffset } = await client.cursors.get({ log, cursor });
  assert.equal(nextOffset, 1);
  assert.equal((await client.cursors.delete({ log, cursor })).done, true);
}

async function checkClusterInfo(client: ProglogClient): Promise<void> {
  const servers = await client.servers();
  assert.equal(servers.filter(({ isLeader }) => isLeader).length, 1);
  assert.equal((await client.members()).length, servers.length);
  const { logs, version } = await client.status();
  assert.match(version, /^\d+\.\d+\.\d+/);
  assert.equal(logs[0]?.raft?.replicas.length, servers.length);
  const events = await client.events();
  assert.ok(events.events.length > 0);
}
