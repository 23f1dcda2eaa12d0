/** Tests the offsets, job IDs and results that `proglog backup restore --topic` keeps. */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { positionLabel } from "../../../../cli/commands/copy/copy_target.ts";
import { inspectBackup } from "../../../../cli/commands/backup/read_backup.ts";
import { readJobEntries } from "../../../../cli/commands/backup/read_ledger.ts";
import { createDisk } from "../../../../net/os/disk.ts";
import { TestCluster } from "../../support/cluster.ts";

async function run(cluster: TestCluster, line: string): Promise<void> {
  const { code, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
}

Deno.test("restore --topic keeps the job IDs and results of all partitions", async () => {
  await using source = await TestCluster.start();
  const file = `${source.directory}/f`;
  await run(source, "topics create mail --partitions 3");
  const queue = source.client.queue("mail");
  const numbers = Array.from({ length: 150 }, (_, n) => n);
  await queue.addBulk(numbers.map((n) => ({ id: `j${n}`, key: n, data: n })));
  const worker = queue.work(({ data }) => 2 * data, { concurrency: 50 });
  for (const n of numbers) await queue.waitFor(`j${n}`);
  await worker.close();
  await queue.add(7, { id: "later", delayMs: 1e9 });
  await run(source, `backup take ${file}`);

  await using target = await TestCluster.start();
  await run(target, `backup restore ${file} --topic mail=copy`);
  const copy = target.client.queue("copy");
  for (const n of numbers) {
    assert.equal((await copy.get(`j${n}`))?.result, 2 * n);
  }
  assert.equal((await copy.get("later"))?.state, "delayed");
  await copy.cancel("later");
  assert.notEqual((await copy.get("later"))?.state, "delayed");
});

Deno.test("readJobEntries() divides a ledger into small shards, and omits no entry", async () => {
  await using cluster = await TestCluster.start();
  const path = `${cluster.directory}/f`;
  const queue = cluster.client.queue("mail");
  const ids = Array.from({ length: 60 }, (_, n) => `job${n}`);
  await queue.addBulk(ids.map((id) => ({ id, data: id })));
  const worker = queue.work(() => "sent", { concurrency: 20 });
  for (const id of ids) await queue.waitFor(id);
  await worker.close();
  await run(cluster, `backup take ${path}`);

  const disk = createDisk();
  const backup = { disk, path, contents: await inspectBackup(disk, path) };
  const ownerId = backup.contents.sections.logs.findId("mail");
  const shards = await Array.fromAsync(readJobEntries(backup, ownerId, 4_000));
  const keys = shards.flatMap((values) => [...values.keys()]);
  assert.deepEqual(
    keys.filter((key) => key.startsWith("j")).sort(),
    ids.map((id) => `j${id}`).sort(),
  );
  assert.equal(keys.filter((key) => key.startsWith("o")).length, ids.length);
  assert.ok(shards.every(({ size }) => size < keys.length / 3));
});

Deno.test("restore --topic gives a group its offsets and its lag back", async () => {
  await using cluster = await TestCluster.start();
  const file = `${cluster.directory}/f`;
  await run(cluster, "topics create t --partitions 2");
  await cluster.create("other", "x");
  for (const log of ["t", "t/1"]) {
    await cluster.client.produce(["a", "b", "c"], { log });
  }
  await run(cluster, "groups reset g --topic t --to 1 --yes");
  await run(cluster, "consume --topic other --group g -n 1");
  await run(cluster, `backup take ${file}`);
  await run(cluster, "topics delete t --yes");
  const { err } = await cluster.run([
    "backup",
    "restore",
    file,
    "--topic",
    "t",
  ]);
  assert.match(err, /t has the positions of group g/);
  const { topics } = await cluster.client.groups.describe("g");
  const { partitions, lag } = topics.find(({ topic }) => topic === "t");
  assert.deepEqual(partitions.map((it) => it.committedOffset), [1, 1]);
  assert.equal(lag.records, 4);
});

Deno.test("restore --topic does not show the failed value of a job that ran with other data", async () => {
  await using cluster = await TestCluster.start();
  const queue = cluster.client.queue("mail", { attemptsMax: 1 });
  await queue.add("bad", { id: "a" });
  const worker = queue.work(({ data }) => {
    if (data === "bad") throw new Error("rejected");
    return data;
  });
  await queue.waitFor("a").catch(() => undefined);
  await run(cluster, 'queues retry mail --id a --value "good"');
  while ((await queue.get("a")).state !== "done") await queue.waitFor("a");
  await worker.close();
  await run(cluster, `backup take ${cluster.directory}/f`);
  await run(cluster, `backup restore ${cluster.directory}/f --topic mail=copy`);
  const { out } = await cluster.run("queues show copy --id a".split(" "));
  assert.match(out, /retried with other data/);
  assert.doesNotMatch(out, /"bad"/);
});

Deno.test("restore --topic keeps an offset that is too high to reserve one by one", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const file = `${cluster.directory}/f`;
  await cluster.create("a");
  const count = 100_001;
  const records = encodeRecords(
    Array(count).fill({ value: new Uint8Array(0) }),
  );
  for (let n = 0; n < 10; n++) {
    await client.produce({ records, count }, { log: "a" });
  }
  await client.produce(["last"], { log: "a" });
  await client.trim({ log: "a", before: 1_000_010 });
  await run(cluster, `backup take ${file}`);
  await run(cluster, `backup restore ${file} --topic a=b`);
  assert.partialDeepStrictEqual(await client.logs.describe("b"), {
    lowestOffset: 1_000_010,
    nextOffset: 1_000_011,
  });
  assert.deepEqual(await cluster.values("b"), ["last"]);
});

Deno.test("restoreRecords() takes only valid job entries, and only during a restore", async () => {
  await using cluster = await TestCluster.start();
  const { logs, backups } = cluster.client;
  const labels = { [positionLabel("source.1")]: "0 0" };
  const { id: logId } = await logs.create("a", { labels });
  const send = (source: string, key: string): Promise<number> => {
    const record = {
      key: new TextEncoder().encode(key),
      value: new Uint8Array(2),
    };
    const records = encodeRecords([record]);
    return backups.restoreRecords(source, {
      logId,
      baseOffset: 0,
      appends: [],
      records,
    });
  };
  await assert.rejects(send("other.1", "r0 0"), /not being restored here/);
  for (const key of ["jid", "o0 0 1 workers", "sleap", "kdigest"]) {
    await assert.rejects(send("source.1", key), /entry 0 is malformed/, key);
  }
  await send("source.1", "r0 0");
});
