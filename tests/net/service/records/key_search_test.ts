/** Tests lookups by key in the partitions of a topic. */
import assert from "node:assert/strict";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Topics } from "../../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import {
  findKeyPartitions,
  findNewestPartition,
} from "../../../../net/service/records/key_search.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { AccessCluster, toPeer } from "../access/cluster.ts";
import { run } from "../access/operation.ts";
import { rpc, sendHttp } from "../access/requests.ts";
import { errorWith } from "../../../support/errors.ts";

const key = new TextEncoder().encode("k");
const call = createTestCall({ peer: toPeer("bob") });

/** Starts a cluster with the compacted topic "users". */
async function startWithTopic(partitionCount: number) {
  const cluster = await AccessCluster.start();
  const configs = { "cleanup.policy": "compact" };
  const name = "users";
  await run(
    cluster,
    rpc(Topics.method.create, { name, partitionCount, configs }),
  );
  const topic = cluster.leader.group.replica.topics.find(name)!;
  return {
    cluster,
    search: { topic, key },
    /** Appends a value of the key, or a tombstone. */
    async put(log: string, value?: string) {
      const content = value === undefined
        ? { flags: 1 }
        : { value: btoa(value) };
      const record = { key: btoa("k"), ...content };
      await run(cluster, rpc(Log.method.produce, { log, record }));
      await cluster.world.time.run(2);
    },
    async get(log: string) {
      const request = { log, key, consistency: "linearizable" } as const;
      const { record, partition } = await cluster.settled(
        cluster.follower.service.records.get(call, request),
      );
      return [new TextDecoder().decode(record.value), partition];
    },
  };
}

Deno.test("getRecord() returns the newest record of a key in any partition of a topic", async () => {
  const { cluster, put, get } = await startWithTopic(4);
  await assert.rejects(get("users"), /no record with this key in topic/);
  await put("users/3", "first");
  assert.deepEqual(await get("users"), ["first", 3]);
  await put("users", "second");
  assert.deepEqual(await get("users"), ["second", 0]);
  await put("users/2", "third");
  assert.deepEqual(await get("users"), ["third", 2]);
  assert.deepEqual(await get("users/3"), ["first", 3]);
  await assert.rejects(
    get("users/1"),
    errorWith({
      code: "not_found",
      details: { kind: "unknown_key" },
      message: /partition 1 of topic "users"/,
    }),
  );
  await put("users/1");
  const { message, details } = await get("users").catch((error) => error);
  assert.match(message, /deleted from partition 1 of topic "users"/);
  const { append_time_ms: timeMs, ...place } = details;
  assert.deepEqual(place, { kind: "unknown_key", log: "users/1", offset: 0 });
  assert.ok(timeMs > 0 && timeMs <= cluster.world.time.wallMs());
  await cluster.stop();
});

Deno.test("getRecord() names the partition in JSON and over HTTP, if there are several", async () => {
  const { cluster, put } = await startWithTopic(1);
  const lookUp = async () => {
    const [, , json] = rpc(Log.method.get, { log: "users", key: btoa("k") })
      .forms;
    const { body } = await cluster.settled(json.send(cluster.leader, "bob"));
    const request = { method: "GET", path: "/v1/key/users", query: "key=k" };
    const { headers } = await cluster.settled(
      sendHttp(cluster.leader, "bob", request),
    );
    const header = new Map(headers).get("proglog-partition");
    return [JSON.parse(body).partition, header];
  };
  await put("users", "first");
  assert.deepEqual(await lookUp(), [undefined, undefined]);
  const growth = { name: "users", partitionCount: 2 };
  await run(cluster, rpc(Topics.method.grow, growth));
  assert.deepEqual(await lookUp(), [0, "0"]);
  await put("users/1", "second");
  assert.deepEqual(await lookUp(), [1, "1"]);
  await cluster.stop();
});

Deno.test("getRecord() does not report a key as missing if a partition cannot be searched", async () => {
  const { cluster, put, get } = await startWithTopic(3);
  const settings = { compaction: { enabled: false } };
  await run(cluster, rpc(Logs.method.alter, { name: "users/1", settings }));
  await put("users/1", "first");
  await assert.rejects(
    get("users"),
    errorWith({
      code: "invalid_argument",
      details: { kind: "not_compacted" },
      message: /partition 1 of topic "users"/,
    }),
  );
  await put("users/2", "second");
  assert.deepEqual(await get("users"), ["second", 2]);
  await cluster.stop();
});

Deno.test("findKeyPartitions() returns the partitions in which a key has a value", async () => {
  const { cluster, search, put } = await startWithTopic(4);
  const find = () =>
    cluster.settled(findKeyPartitions(cluster.leader.group, call, search));
  assert.deepEqual(await find(), []);
  for (const log of ["users/3", "users", "users/2"]) await put(log, "value");
  assert.deepEqual(await find(), [0, 2, 3]);
  await put("users/2");
  assert.deepEqual(await find(), [0, 3]);
  await cluster.stop();
});

Deno.test("findKeyPartitions() yields between partitions, and stops if the call has ended", async () => {
  const { cluster, search } = await startWithTopic(10);
  const controller = new AbortController();
  let pauseCount = 0;
  const yieldIfDue = () => {
    if (++pauseCount === 3) controller.abort(new Error("cancelled"));
    return Promise.resolve();
  };
  const group = { ...cluster.leader.group, timeSlicer: { yieldIfDue } };
  const { signal } = controller;
  await assert.rejects(
    cluster.settled(findKeyPartitions(group, { ...call, signal }, search)),
    /cancelled/,
  );
  assert.equal(pauseCount, 3);
  await cluster.stop();
});

Deno.test("findNewestPartition() prefers a value to a tombstone of the same millisecond", async () => {
  const { cluster, search, put } = await startWithTopic(3);
  await Promise.all([put("users"), put("users/1", "value"), put("users/2")]);
  const { group } = cluster.leader;
  const times = search.topic.logIds
    .map((id) => group.replica.logs.get(id)!.appendedMs);
  assert.equal(new Set(times).size, 1);
  assert.equal(
    await cluster.settled(findNewestPartition(group, call, search)),
    1,
  );
  await cluster.stop();
});

Deno.test("getRecord() does not compare partitions by a time that a wrong clock has set", async () => {
  const { cluster, put, get } = await startWithTopic(2);
  cluster.world.time.stepWallClock(7_200_000);
  await put("users/1", "old");
  cluster.world.time.stepWallClock(-7_200_000);
  assert.deepEqual(await get("users"), ["old", 1]);
  await put("users", "new");
  await assert.rejects(get("users"), {
    code: "conflict",
    message: /wrong clock .* partition 1/,
  });
  await put("users/1", "new");
  await put("users", "newer");
  assert.deepEqual(await get("users"), ["newer", 0]);
  await cluster.stop();
});
