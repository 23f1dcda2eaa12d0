/** Tests that restores check their target, and keep records until they are released. */
import assert from "node:assert/strict";
import { summarizeHealth } from "../../../../cli/console/ui/health.ts";
import { takeBackup } from "../../../../cli/commands/backup/take_backup.ts";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { createDisk } from "../../../../net/os/disk.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { TestCluster } from "../../support/cluster.ts";

/** Takes a backup whose logs have settings that the source would enforce at once. */
async function editBackupState(
  { client: { backups }, directory }: TestCluster,
  changes: object,
) {
  const readState = async (level: number) => {
    const state = await backups.readState(level);
    const sections = new Sections({});
    sections.reset(concatBytes(state.parts));
    for (const [name, change] of Object.entries(changes)) {
      sections.logs.run({
        kind: "alter",
        id: sections.logs.findId(name),
        change,
      }, 0);
    }
    return { ...state, parts: [sections.encode()] };
  };
  const path = `${directory}/backup`;
  await takeBackup({
    client: {
      backups: { readState, readRecords: backups.readRecords.bind(backups) },
    },
    disk: createDisk(),
    path,
    patterns: ["*"],
    nowMs: Date.now(),
    throttle: { consume: () => {} },
    onBegin: () => {},
    onRecords: () => {},
  });
  return path;
}

async function run(cluster: TestCluster, ...args: string[]) {
  const { code, out, err } = await cluster.run(args);
  assert.equal(code, 0, err);
  return out;
}

const listNames = ({ client }: TestCluster) =>
  Array.fromAsync(client.logs.list(), ({ name }) => name);

for (const selection of [[], ["--log", "old,large,stream,safe"]]) {
  const isWhole = selection.length === 0;
  Deno.test(`restore ${isWhole ? "FILE" : "--log"} pauses the logs that retention would delete from`, async () => {
    await using cluster = await TestCluster.start();
    for (const log of ["old", "large", "stream", "safe"]) {
      await cluster.create(log, "a");
    }
    for (let n = 0; n < 4; n++) {
      await cluster.client.produce("x".repeat(400_000), { log: "large" });
    }
    const file = await editBackupState(cluster, {
      old: { retentionMs: isWhole ? 1 : 3_600_000 },
      large: { retentionBytes: 1_000 },
      stream: { labels: new Map([["stream.ends-ms", "1"]]) },
      safe: { retentionMs: 3_600_000 },
    });
    await cluster.replace();
    const paused = ["large", ...isWhole ? ["old"] : [], "stream"];
    const { retention } = JSON.parse(
      await run(
        cluster,
        "backup",
        "restore",
        file,
        ...selection,
        "--dry-run",
        "--json",
      ),
    );
    assert.deepEqual(retention.paused.sort(), paused);
    const out = await run(cluster, "backup", "restore", file, ...selection);
    assert.match(
      out,
      /would delete about 4 records of topic large, by its size limit/,
    );
    assert.match(out, /would delete the expired stream stream, with 1 record/);
    const { labels } = await cluster.client.logs.describe("safe");
    assert.equal(labels["proglog.retention-pause"], undefined);
    assert.deepEqual(await cluster.values("stream"), ["a"]);
    const status = await cluster.client.status();
    assert.deepEqual(status.pausedLogs.toSorted(), paused);
    assert.match(
      (await cluster.run(["status", "--check"])).out,
      /paused the retention of[^]*topics release/,
    );
    const nodes = [{
      server: { id: "a" },
      status: { ...status, diskFreeBytes: 1e12 },
    }];
    assert.match(
      summarizeHealth({ nodes, leader: {}, logs: [], failure: "" }, Date.now())
        .text,
      /paused the retention/,
    );

    await cluster.client.logs.rename("large", "renamed");
    assert.match(
      await run(cluster, "topics", "release", "--all", "--dry-run"),
      /renamed: \d records[^]*stream: 1 record; the expired/,
    );
    assert.match(
      (await cluster.run(["topics", "release"])).err,
      /either .*--prefix or --all/,
    );
    assert.match(
      (await cluster.run(["topics", "release", "stream", "typo"])).err,
      /"typo": it does not exist/,
    );
    assert.match(
      await run(cluster, "topics", "release", "stream", "--yes"),
      /released 1 paused partition/,
    );
    await assert.rejects(cluster.values("stream"), { code: "not_found" });
    await run(cluster, "topics", "release", "--all", "--yes");
    assert.equal((await cluster.client.status()).pausedLogCount, 0);
  });
}

Deno.test("restore pauses all logs if one has no room for the label", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("full", "a");
  const labels = new Map(
    Array.from({ length: 32 }, (_, n) => [`label${n}`, "x"]),
  );
  const file = await editBackupState(cluster, {
    full: { retentionMs: 1, labels },
  });
  await cluster.replace();
  assert.match(
    (await cluster.run(["backup", "restore", file, "--log", "full"])).err,
    /more than 32 labels/,
  );
  assert.match(
    await run(cluster, "backup", "restore", file),
    /pauses the retention of 2 partitions/,
  );
  assert.match(
    (await cluster.run(["topics", "release", "full"])).err,
    /use --all/,
  );
  assert.match(
    await run(cluster, "topics", "release", "--all", "--yes"),
    /retention will delete 1 record/,
  );
  assert.equal((await cluster.client.status()).pausedLogCount, 0);
});

Deno.test("restore --log checks all logs before it writes, and can skip what does not fit", async () => {
  await using source = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  for (const log of ["orders", "users"]) await source.create(log, "a");
  await source.create("large", "x".repeat(5_000));
  await using kafka = await KafkaClient.connect(source.kafkaPort);
  const producer = await TransactionalProducer.start(kafka, "id");
  await producer.send({ topic: "orders" }, ["aborted"]);
  await producer.abort();
  await source.client.queues.import({
    options: { log: "orders", queue: "mail" },
    finished: [],
    failed: [],
  });
  await source.client.cursors.put({
    log: "users",
    cursor: "reader",
    offset: 1,
  });
  const file = `${source.directory}/backup`;
  assert.equal(
    JSON.parse(await run(source, "backup", file, "--json")).records,
    3,
  );

  await using target = await TestCluster.start({ recordBytesMax: 2_000 });
  const args = ["backup", "restore", file, "--log", "users,orders,large"];
  for (const flags of [["--dry-run"], []]) {
    const { err } = await target.run([...args, ...flags]);
    assert.match(
      err,
      /Cannot restore topic "large".*allows 2000/,
    );
  }
  assert.deepEqual(await listNames(target), ["default"]);
  assert.match(
    await run(target, ...args, "--skip-unsupported"),
    /orders: restored, 1 record\nskipped topic "large"/,
  );
  assert.deepEqual(await listNames(target), ["default", "orders", "users"]);
  const cursors = await Array.fromAsync(
    target.client.cursors.list(),
    ({ cursor }) => cursor,
  );
  assert.deepEqual(cursors.sort(), ["mail", "reader"]);
});

Deno.test("restore reports the pause if the default log has no free label", async () => {
  await using cluster = await TestCluster.start();
  await cluster.client.produce("a");
  const labels = new Map(
    Array.from({ length: 32 }, (_, n) => [`label${n}`, "x"]),
  );
  const file = await editBackupState(cluster, {
    default: { retentionMs: 1, labels },
  });
  await cluster.replace();
  await run(cluster, "backup", "restore", file);
  assert.deepEqual((await cluster.client.status()).pausedLogs, ["default"]);
  await run(cluster, "topics", "release", "--all", "--yes");
  assert.equal((await cluster.client.status()).pausedLogCount, 0);
});
