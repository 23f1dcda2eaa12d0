/** Tests restoring from an archive, and verifying it. */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../core/cluster/queues/queue_commands.ts";
import { encodePauseCommand } from "../../../core/cluster/queues/queue_pauses.ts";
import type { ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, offset } from "../../../core/ids.ts";
import { readIdentity } from "../../../core/node/node_file.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import {
  bootstrapMember,
  createLog,
} from "../replica/support/replica_world.ts";
import { ADDRESS, ArchiveWorld, CLUSTER } from "./archive_world.ts";
import { locate } from "../replica/packs/pack_world.ts";
import { QUEUES } from "../../../core/cluster/section_tags.ts";

async function createLostCluster(recordCount: number) {
  const cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(recordCount);
  await cluster.backUp();
  cluster.destroy();
  return cluster;
}

Deno.test("restoreFromArchive() restores logs and producers without reading a pack", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  const { world, time, bucket } = cluster;
  const leader = await cluster.leader();
  const logId = await time.settled(createLog(leader.replica, "orders"));
  const producer = { id: 5n, sequence: 1 };
  await world.produce(leader, ["once"], producer);
  cluster.values.push("once");
  await cluster.produce(80);
  await cluster.backUp();
  cluster.destroy();
  assert.ok(bucket.keys(`${CLUSTER}/packs/`).length > 0);
  bucket.onEffect = ({ operation, key, client }) => {
    if (client !== "restore" || operation === "list") return;
    assert.ok(
      operation === "get" ? !key.includes("/packs/") : key.includes("/owner/"),
    );
  };
  const address = { ...ADDRESS, url: "s3://copy" };
  const { replica, clusterId } = await cluster.restore("x", { address });
  assert.deepEqual(replica.sections.storage.archive, address);
  assert.equal(replica.sections.logs.findId("orders"), logId);
  const repeated = await world.produce(world.node("x"), ["once"], producer);
  assert.equal(repeated.offset, 0);
  assert.deepEqual(await world.readValues(replica), cluster.values);
  const joined = await cluster.open("y", clusterId);
  const member = bootstrapMember("y");
  await time.settled(replica.changeMembership({ kind: "add_learner", member }));
  await world.converge();
  assert.deepEqual(await world.readValues(joined), cluster.values);
});

Deno.test("restoreFromArchive() keeps queues paused", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { replica } = await cluster.leader();
  const queues = ["early", "late"].map((name) => ({
    logId: DEFAULT_LOG_ID,
    name,
  }));
  for (const queue of queues) {
    await cluster.produce(80);
    const bytes = encodeQueueCommand({
      kind: "open",
      ...queue,
      offset: 0,
      createdBy: "",
    });
    const pause = encodePauseCommand({ kind: "pause", scope: "log", ...queue });
    await cluster.time.settled(replica.execute({ section: QUEUES, bytes }));
    await cluster.time.settled(replica.execute(pause));
  }
  await cluster.backUp();
  cluster.destroy();
  const { pauses } = (await cluster.restore("x")).replica.sections.queues;
  assert.deepEqual(queues.map((queue) => pauses.has(queue)), [true, true]);
});

Deno.test("restoreFromArchive() restores the state at any time, before a trim too", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const times = [];
  for (let n = 0; n < 4; n++) {
    await cluster.produce(20);
    times.push(cluster.time.wallMs() - 1);
  }
  const { replica } = await cluster.leader();
  await cluster.time.settled(replica.trim(offset(75)));
  await cluster.backUp();
  cluster.destroy();
  for (const [n, toMs] of times.entries()) {
    const expected = cluster.values.slice(0, 20 * (n + 1));
    assert.deepEqual(await cluster.readRestored(cluster.to(toMs)), expected);
  }
  assert.deepEqual(await cluster.readRestored(), cluster.values.slice(75));
  await assert.rejects(
    cluster.readRestored(cluster.to(1)),
    /back that far; any time from/,
  );
});

Deno.test("a restored cluster can be restored again before its packs have moved", async () => {
  await using cluster = await createLostCluster(80);
  const { bucket } = cluster;
  const oldKeys = cluster.listPrefix().objects;
  bucket.inject = ({ operation, key }) =>
    operation === "get" && key.startsWith(`${CLUSTER}/packs/`)
      ? { kind: "fail" }
      : undefined;
  const { replica, clusterId } = await cluster.restore("x");
  cluster.ids = ["x"];
  await cluster.execute({ kind: "configure", change: { archiveKeepMs: 0 } });
  await cluster.produce(3);
  await cluster.time.run(1_500);
  assert.ok(replica.packStatus.unmovedBytes > 0);
  assert.ok(replica.archiveStatus.counters.sweeps > 0);
  cluster.destroy();
  bucket.inject = () => undefined;
  const second = await cluster.restore("y", { clusterId });
  cluster.ids = ["y"];
  await cluster.backUp();
  await cluster.time.run(1_500);
  cluster.destroy();
  assert.deepEqual(cluster.listPrefix().objects, oldKeys);
  for (const key of [...oldKeys, ...bucket.keys(clusterId)]) {
    bucket.objects.delete(key);
  }
  assert.deepEqual(
    await cluster.readRestored({ clusterId: second.clusterId }),
    cluster.values,
  );
});

for (const fault of ["missing", "damaged", "truncated"]) {
  Deno.test(`a ${fault} tail object is an error that names what can be restored`, async () => {
    await using cluster = await ArchiveWorld.create(["a"]);
    for (let n = 0; n < 3; n++) {
      await cluster.produce(2);
      await cluster.backUp();
    }
    cluster.destroy();
    const { objects } = cluster.bucket;
    const [key = ""] = cluster.findObjects("value-2-");
    const bytes = objects.get(key)!;
    if (fault === "missing") objects.delete(key);
    if (fault === "damaged") bytes[100]! ^= 1;
    if (fault === "truncated") {
      objects.set(key, bytes.slice(0, bytes.length / 2));
    }
    const { problems } = await cluster.verify();
    const kind = fault === "missing" ? "missing" : "damaged";
    assert.deepEqual(problems.map((problem) => problem.kind), [kind]);
    const error: ProglogError = await cluster.readRestored().then(
      () => assert.fail("the restore succeeded"),
      (error) => error,
    );
    assert.match(error.message, /latest state: .*; any time from .* to /);
    const toMs = Number(error.details["restorableToMs"]);
    const values = await cluster.readRestored(cluster.to(toMs));
    assert.deepEqual(values, cluster.values.slice(0, 2));
  });
}

Deno.test("restoreFromArchive() falls back from a damaged restore point", async () => {
  await using cluster = await createLostCluster(60);
  const { key } = (await cluster.catalog()).points.at(-1)!;
  cluster.bucket.objects.get(key)![20]! ^= 1;
  const messages: string[] = [];
  const onDamage = ({ message }: ProglogError) => messages.push(message);
  assert.deepEqual(await cluster.readRestored({ onDamage }), cluster.values);
  assert.equal(messages.length, 1);
});

Deno.test("a lost pack is reported by offset, and stops a restore by default", async () => {
  await using cluster = await ArchiveWorld.create(["a"], { archiveKeepMs: 0 });
  await cluster.produce(50);
  await cluster.backUp();
  await cluster.time.run(1_500);
  const { key } = locate(await cluster.leader(), 0);
  cluster.destroy();
  cluster.bucket.objects.get(key)![10]! ^= 1;
  assert.deepEqual((await cluster.verify({ deep: false })).problems, []);
  assert.equal((await cluster.verify()).problems[0]?.kind, "damaged");
  cluster.bucket.objects.set(key, cluster.bucket.objects.get(key)!.slice(1));
  await assert.rejects(cluster.readRestored(), /bytes instead of/);
  cluster.bucket.objects.delete(key);
  const [problem] = (await cluster.verify({ deep: false })).problems;
  assert.deepEqual([problem?.kind, problem?.key], ["missing", key]);
  const [{ logId, fromOffset } = assert.fail()] = problem!.lost;
  // A merged pack may hold several ranges.
  const { endOffset } = problem!.lost.at(-1)!;
  assert.deepEqual([logId, fromOffset], [DEFAULT_LOG_ID, 0]);
  await assert.rejects(
    cluster.readRestored(),
    /cannot read first\/packs\/.*does not exist/,
  );
  const { replica } = await cluster.restore("x", { allowMissingPacks: true });
  assert.deepEqual(
    await cluster.world.readValues(replica, offset(endOffset)),
    cluster.values.slice(endOffset),
  );
  await assert.rejects(cluster.world.readValues(replica), { code: "corrupt" });
});

Deno.test("an interrupted restore cannot be started, and can be repeated", async () => {
  await using cluster = await createLostCluster(60);
  const { disk } = cluster.world.node("x");
  const { key } = (await cluster.catalog()).tails.at(-1)!;
  cluster.bucket.inject = (request) =>
    request.key === key ? { kind: "fail" } : undefined;
  await assert.rejects(cluster.restoreOn(disk, "x"), { code: "unavailable" });
  disk.crash(cluster.random);
  assert.throws(
    () => readIdentity({ disk, directory: "/data" }),
    /a restore into it is incomplete/,
  );
  cluster.bucket.inject = () => undefined;
  const { clusterId } = await cluster.restoreOn(disk, "x");
  disk.crash(cluster.random);
  assert.deepEqual(readIdentity({ disk, directory: "/data" }), {
    nodeId: "x",
    clusterId,
  });
  const replica = await cluster.open("x", clusterId);
  assert.deepEqual(await cluster.world.readValues(replica), cluster.values);
});

Deno.test("restoreFromArchive() refuses a directory that is in use or not empty", async () => {
  await using cluster = await createLostCluster(1);
  const disk = new MemoryDisk();
  await cluster.restoreOn(disk, "x");
  await assert.rejects(cluster.restoreOn(disk, "x"), {
    code: "already_exists",
  });
  disk.lock("/data/lock");
  await assert.rejects(cluster.restoreOn(disk, "x"), { code: "locked" });
});

Deno.test("restoreFromArchive() plans again if the running cluster deletes its objects", async () => {
  await using cluster = await ArchiveWorld.create(["a"], { archiveKeepMs: 0 });
  await cluster.produce(40);
  await cluster.backUp();
  let isFirst = true;
  cluster.bucket.inject = ({ client, operation, key }) => {
    const isDelayed = client === "restore" && operation === "get" &&
      key.includes("/tail/") && isFirst;
    isFirst &&= !isDelayed;
    return isDelayed ? { kind: "delay", ms: 3_000 } : undefined;
  };
  const codes: string[] = [];
  const onDamage = ({ code }: ProglogError) => codes.push(code);
  const { disk } = cluster.world.node("x");
  const restoring = cluster.startRestore(disk, "x", { onDamage });
  await cluster.produce(60);
  const { clusterId } = await cluster.time.settled(restoring);
  assert.deepEqual(codes, ["not_found"]);
  const replica = await cluster.open("x", clusterId);
  assert.deepEqual(await cluster.world.readValues(replica), cluster.values);
});
