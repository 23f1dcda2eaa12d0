/** Tests `proglog backup restore URL --topic` on the directory archive of a running cluster. */
import assert from "node:assert/strict";
import { ProglogClient } from "../../../../net/client/mod.ts";
import { GroupClient } from "../../../net/gateway/kafka/support/group_client.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { writeLedgerSample } from "../../../support/ledger_sample.ts";
import { waitForArchive } from "../../support/archive.ts";
import { TestCluster } from "../../support/cluster.ts";
import { withSecureCluster } from "../../support/secure_cluster.ts";

async function run(cluster: TestCluster, line: string): Promise<string> {
  const { code, out, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
  return out + err;
}

async function fail(cluster: TestCluster, line: string): Promise<string> {
  const { code, out, err } = await cluster.run(line.split(" "));
  assert.notEqual(code, 0, out);
  return err;
}

/** Returns the records of a log as "OFFSET VALUE". */
function read(cluster: TestCluster, log: string): Promise<string[]> {
  return Array.fromAsync(
    cluster.client.records({ log }),
    ({ offset, value }) => `${offset} ${new TextDecoder().decode(value)}`,
  );
}

/** Returns the paths and contents of all files in a directory. */
function readTree(path: string): Map<string, Uint8Array> {
  return new Map(
    [...Deno.readDirSync(path)].flatMap(({ name, isDirectory }) =>
      isDirectory
        ? [...readTree(`${path}/${name}`)]
        : [[`${path}/${name}`, Deno.readFileSync(`${path}/${name}`)] as const]
    ),
  );
}

/** Enables a directory archive that is updated every second, and returns its URL. */
async function enableArchive(cluster: TestCluster): Promise<string> {
  const url = `file://${cluster.directory}/archive`;
  Deno.mkdirSync(`${cluster.directory}/archive`);
  await run(cluster, `backup enable --archive ${url}`);
  await run(cluster, "backup set --backup-every 1s");
  return url;
}

Deno.test("restore URL --topic restores a topic into a running cluster", async (t) => {
  await using source = await TestCluster.start();
  const { client } = source;
  const directory = `${source.directory}/archive`;
  const url = `file://${directory}`;
  Deno.mkdirSync(directory);
  await run(source, `backup enable --archive ${url}`);
  await run(source, "backup set --backup-every 1s");
  const listPacks = () =>
    [...readTree(directory).keys()].filter((path) => /\/packs?\//.test(path));
  await source.create("other", "x", "y");
  await run(source, "cluster pack");
  const otherPacks = listPacks();
  await source.create("pay", "a", "b", "c");
  await run(source, "topics create wide --partitions 2");
  await client.produce(["p"], { log: "wide/1" });
  await run(source, "cluster pack");
  const ownPacks = listPacks().filter((path) => !otherPacks.includes(path));
  // Without the earlier entries, a restore must read the packs.
  await run(source, "repair reset-backup --yes");
  await writeLedgerSample(client, "mail");
  await client.produce(["d"], { log: "pay" });
  await client.produce(["q"], { log: "wide/1" });
  await client.cursors.put({ log: "pay", cursor: "billing", offset: 3 });
  await client.trim({ log: "pay", before: 1 });
  await waitForArchive(source, url);
  const time = new Date().toISOString();
  await new Promise((resolve) => setTimeout(resolve, 5));
  await client.produce(["late"], { log: "pay" });
  await run(source, "topics delete pay --yes");
  await waitForArchive(source, url);
  const restore = `backup restore ${url} --to ${time} --topic`;
  const expected = ["1 b", "2 c", "3 d"];

  await t.step("but not as of a time after its deletion", async () => {
    const err = await fail(source, `backup restore ${url} --to 0s --topic pay`);
    assert.match(
      err,
      /"pay": .*not exist at .*searches the archive/,
    );
  });

  await t.step("by default as it was right before its deletion", async () => {
    await run(source, `backup restore ${url} --topic pay=last`);
    assert.deepEqual(await read(source, "last"), [...expected, "4 late"]);
    const err = await fail(source, `backup restore ${url} --topic never`);
    assert.match(err, /no state .* has this topic/);
  });

  await t.step("with its offsets and cursors, under its own name", async () => {
    await run(source, `${restore} pay --dry-run`);
    await assert.rejects(read(source, "pay"), { code: "not_found" });
    assert.match(await run(source, `${restore} pay`), /pay: restored, 3 rec/);
    assert.deepEqual(await read(source, "pay"), expected);
    const cursors = await Array.fromAsync(client.cursors.list({ log: "pay" }));
    assert.deepEqual(cursors.map(({ nextOffset }) => nextOffset), [3]);
  });

  await t.step("but not over an existing topic", async () => {
    assert.match(await fail(source, `${restore} pay`), /already exists/);
    assert.deepEqual(await read(source, "pay"), expected);
  });

  await t.step("with all partitions, under a new name", async () => {
    await run(source, `${restore} wide=copy`);
    assert.deepEqual(await read(source, "copy/1"), ["0 p", "1 q"]);
  });

  await t.step("with its job IDs, results and schedules", async () => {
    await run(source, "topics delete mail --yes");
    await run(source, `${restore} mail`);
    const queue = client.queue("mail");
    assert.equal((await queue.get("job"))?.result, 21);
    assert.deepEqual((await queue.schedules()).map(({ id }) => id), ["leap"]);
  });

  await t.step(
    "but omits them only on request",
    () =>
      withSecureCluster(async ({ expect, root }) => {
        const token = await expect("users create a --grant all:*", /add/);
        const env = { PROGLOG_AUTH_TOKEN: token.trim() };
        await expect(`${restore} mail`, /schedules of topic "mail"/, {
          env,
          code: 1,
        });
        await assert.rejects(root.logs.describe("mail"), { code: "not_found" });
        await expect(`${restore} mail --skip-unsupported`, /are omitted/, {
          env,
        });
        assert.deepEqual(await root.queue("mail").schedules(), []);
      }),
  );

  await source.stop();
  await using target = await TestCluster.start();

  await t.step("without changing the archive", async () => {
    const before = readTree(directory);
    await run(target, `${restore} pay`);
    assert.deepEqual(await read(target, "pay"), expected);
    assert.deepEqual(readTree(directory), before);
  });

  await t.step("and resumes after an interruption", async () => {
    // The cursor is restored after the records, and exceeds this limit.
    const limits = [{ subject: "*", resource: "cursors", max: 1 }];
    await using limited = await TestCluster.start({ limits });
    await limited.create("blocker");
    await limited.client.cursors.put({
      log: "blocker",
      cursor: "c",
      offset: 0,
    });
    assert.match(await fail(limited, `${restore} pay`), /did not complete/);
    await run(limited, "topics delete blocker --yes");
    const err = await fail(
      limited,
      `backup restore ${url} --to 0s --topic pay`,
    );
    assert.match(err, /resume it with --to-entry \d+/);
    await run(limited, `backup restore ${url} --topic pay`);
    assert.deepEqual(await read(limited, "pay"), expected);
  });

  const damage = (paths: readonly string[]): void => {
    assert.notEqual(paths.length, 0);
    for (const path of paths) {
      Deno.writeFileSync(path, new Uint8Array(Deno.statSync(path).size));
    }
  };

  await t.step("without reading the packs of other topics", async () => {
    damage(otherPacks);
    await run(target, `${restore} pay=second`);
    assert.deepEqual(await read(target, "second"), expected);
  });

  await t.step("but creates nothing if its own pack is damaged", async () => {
    damage(ownPacks);
    const err = await fail(target, `${restore} pay=third`);
    assert.match(err, /Cannot read offsets 0 to 2 of topic "pay"/);
    await assert.rejects(read(target, "third"), { code: "not_found" });
  });
});

Deno.test("restore URL --topic waits for a deletion, and finds it behind later restore points", async () => {
  await using cluster = await TestCluster.start();
  const url = `file://${cluster.directory}/archive`;
  Deno.mkdirSync(`${cluster.directory}/archive`);
  await cluster.create("pay", "a");
  await run(cluster, `backup enable --archive ${url}`);
  await run(cluster, "backup set --backup-every 1s");
  await waitForArchive(cluster, url);
  await run(cluster, "backup set --backup-every 1h");
  await cluster.client.produce(["b"], { log: "pay" });
  await run(cluster, "topics delete pay --yes");
  const restore = `backup restore ${url} --topic pay`;
  assert.match(await fail(cluster, restore), /archive ends at entry/);
  assert.match(
    await fail(cluster, `${restore} --to 0s`),
    /archive ends at entry/,
  );

  await run(cluster, "backup set --backup-every 1s");
  for (const name of ["x", "y"]) {
    await waitForArchive(cluster, url);
    await cluster.create(name, "value");
    await run(cluster, "cluster pack");
  }
  await waitForArchive(cluster, url);
  await run(cluster, restore);
  assert.deepEqual(await read(cluster, "pay"), ["0 a", "1 b"]);
});

Deno.test("restore URL --topic selects the topic of a name that was deleted last", async () => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  const restore = `backup restore ${url} --topic`;
  await cluster.create("pay", "old");
  await run(cluster, "topics delete pay --yes");
  await run(cluster, `${restore} pay`);
  await cluster.client.produce(["new"], { log: "pay" });
  await run(cluster, "topics delete pay --yes");
  await run(cluster, `${restore} pay=second`);
  assert.deepEqual(await read(cluster, "second"), ["0 old", "1 new"]);

  // Neither an incomplete restore nor a topic that was created again hides it.
  const labels = { "copy.x.1": "0 0", "proglog.retention-pause": "unchecked" };
  await cluster.client.logs.create("pay", { labels });
  await run(cluster, "topics delete pay --yes");
  await cluster.create("pay", "unrelated");
  await run(cluster, `${restore} pay=third`);
  assert.deepEqual(await read(cluster, "third"), ["0 old", "1 new"]);

  await run(cluster, "topics delete pay --yes");
  const err = await fail(cluster, `${restore} pay`);
  const [, index] = /several topics .* --to-entry (\d+)\D+2 records/
    .exec(err);
  await run(cluster, `${restore} pay --to-entry ${index}`);
  assert.deepEqual(await read(cluster, "pay"), ["0 old", "1 new"]);
});

Deno.test("restore URL --topic follows the outcome of a transaction that outlived the deletion", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const producer = await TransactionalProducer.start(kafka, "transfer");
  for (const [topic, expected] of [["commit", ["0 debit"]], ["abort", []]]) {
    await cluster.create(topic);
    await producer.send({ topic }, ["debit"]);
    await run(cluster, `topics delete ${topic} --yes`);
    const restore = `backup restore ${url} --topic ${topic}`;
    assert.match(
      await fail(cluster, restore),
      /"transfer" has 1 record .* can still commit/,
    );
    await producer[topic]();
    const [, index] = /\(entry (\d+)\)/.exec(await run(cluster, restore));
    assert.deepEqual(await read(cluster, topic), expected);
    await run(cluster, `${restore}=${topic}-again --to-entry ${index}`);
    assert.deepEqual(await read(cluster, `${topic}-again`), expected);
  }
});

Deno.test("restore URL --topic --to is refused while a group of the topic has members", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const url = await enableArchive(cluster);
  await cluster.create("pay", "a");
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const group = new GroupClient(kafka, "billing");
  assert.equal(await group.commit("pay", 1), 0);
  await group.join("pay", new Uint8Array(0));
  await waitForArchive(cluster, url);
  const restore = `backup restore ${url} --to ${
    new Date().toISOString()
  } --topic`;
  await new Promise((resolve) => setTimeout(resolve, 5));
  await run(cluster, "topics delete pay --yes");
  assert.match(await fail(cluster, `${restore} pay`), /"billing" has members/);
  await run(cluster, `${restore} pay=copy`);
});

Deno.test("restore URL --topic restores several topics together only if none loses records", async () => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  for (const name of ["first", "idle", "busy"]) await cluster.create(name, "a");
  await run(cluster, "topics delete first --yes");
  await cluster.client.produce(["b"], { log: "busy" });
  await run(cluster, "topics delete idle busy --yes");
  const restore = `backup restore ${url} --topic`;
  assert.match(
    await fail(cluster, `${restore} first,busy`),
    /"busy" has changed .* one at a time/,
  );
  await run(cluster, `${restore} first,idle`);
  await run(cluster, `${restore} busy`);
  assert.deepEqual(await read(cluster, "busy"), ["0 a", "1 b"]);
  assert.match(
    await run(cluster, `${restore} busy=copy`),
    /not the current one of that name/,
  );
});

Deno.test("restore URL --topic does not take a stale restore for the deleted topic", async () => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  await cluster.create("pay", "old");
  await run(cluster, `backup take ${cluster.directory}/f`);
  await cluster.client.produce(["new"], { log: "pay" });
  await run(cluster, "topics delete pay --yes");
  await run(cluster, `backup restore ${cluster.directory}/f --topic pay`);
  await run(cluster, "topics delete pay --yes");
  const err = await fail(cluster, `backup restore ${url} --topic pay`);
  assert.match(err, /with 2 records .*, or .* with 1 record/);
});

Deno.test("restore URL --topic waits for entries that the responding node lacks", async () => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await cluster.create("pay", "a");
  await waitForArchive(cluster, url);
  await run(cluster, "backup set --backup-every 1h");
  const stale = await cluster.client.status();
  for (const { raft } of stale.logs) if (raft) raft.commitIndex = 1n;
  await cluster.client.produce(["b"], { log: "pay" });
  await run(cluster, "topics delete pay --yes");
  using cleanup = new DisposableStack();
  const { status } = ProglogClient.prototype;
  ProglogClient.prototype.status = () => Promise.resolve(stale);
  cleanup.defer(() => ProglogClient.prototype.status = status);
  const err = await fail(cluster, `backup restore ${url} --topic pay`);
  assert.match(err, /archive ends at entry/);
});

Deno.test("restore URL --topic finds the earlier topic of a name without its creation time", async (t) => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  const choices = /with 2 records .*, or .* with 1 record/;

  await t.step("after a rename", async () => {
    await cluster.create("draft", "unrelated");
    await cluster.create("pay", "a", "b");
    await run(cluster, "topics delete pay --yes");
    await run(cluster, "topics rename draft pay");
    await run(cluster, "topics delete pay --yes");
    const err = await fail(cluster, `backup restore ${url} --topic pay`);
    assert.match(err, choices);
  });

  await t.step("after a clock was behind", async () => {
    await cluster.create("mail", "a", "b");
    await run(cluster, "topics delete mail --yes");
    {
      using cleanup = new DisposableStack();
      const { now } = Date;
      Date.now = () => now() - 86_400_000;
      cleanup.defer(() => Date.now = now);
      await cluster.create("mail", "unrelated");
    }
    await run(cluster, "topics delete mail --yes");
    const err = await fail(cluster, `backup restore ${url} --topic mail`);
    assert.match(err, choices);
  });
});

Deno.test("restore URL --topic finds the dead jobs whose topic was deleted first", async () => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  await run(cluster, "topics create mail");
  await run(cluster, "queues set mail --max-attempts 1");
  const queue = cluster.client.queue("mail");
  const worker = queue.work(() => Promise.reject(new Error("no")));
  await queue.add("x", { id: "a" });
  await queue.waitFor("a").catch(() => undefined);
  await worker.close();
  await run(cluster, "topics trim mail --before latest --yes");
  await run(cluster, "topics delete mail.dead mail --yes");
  await run(cluster, `backup restore ${url} --topic mail`);
  assert.match(await run(cluster, "queues show mail --id a"), /state +dead/);
});

Deno.test("restore URL --topic offers every recent topic of a name that has its own records", async () => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  for (const values of [["a", "b", "c"], [], ["d", "e"], [], ["f"]]) {
    await cluster.create("pay", ...values);
    await run(cluster, "topics delete pay --yes");
  }
  const err = await fail(cluster, `backup restore ${url} --topic pay`);
  assert.deepEqual(err.match(/(?<=with )\d+(?= record)/g), ["3", "2", "1"]);
});

Deno.test("restore URL --topic omits aborted, open and superseded records", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const { client } = cluster;
  const url = await enableArchive(cluster);
  for (const log of ["ended", "mixed"]) await cluster.create(log);
  await run(cluster, "topics create keyed --compact");
  for (const [key, value] of [["k", "old"], ["k", "new"], ["l", "only"]]) {
    await client.produce([{ key, value }], { log: "keyed" });
  }
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const producer = await TransactionalProducer.start(kafka, "id");
  for (const topic of ["ended", "mixed"]) {
    await producer.send({ topic }, ["kept"]);
  }
  await producer.commit();
  for (const topic of ["ended", "mixed"]) {
    await producer.send({ topic }, ["no", "no"]);
  }
  await producer.abort();
  await run(cluster, "cluster pack");
  await run(cluster, "repair reset-backup --yes");
  // This batch is large enough to be stored compressed.
  const large = "large".padEnd(5_000);
  await producer.send({ topic: "mixed" }, [large], { codec: "gzip" });
  await producer.commit();
  await producer.send({ topic: "mixed" }, ["open"]);
  await waitForArchive(cluster, url);
  await run(cluster, `backup restore ${url} --topic ended=e,mixed=m,keyed=k`);
  assert.deepEqual(await read(cluster, "e"), ["0 kept"]);
  assert.deepEqual(await read(cluster, "m"), ["0 kept", `3 ${large}`]);
  assert.deepEqual(await read(cluster, "k"), ["1 new", "2 only"]);
});

Deno.test("restore URL --topic restores a topic again whose original ended with aborted records", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const url = await enableArchive(cluster);
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const producer = await TransactionalProducer.start(kafka, "id");
  await run(cluster, "topics create pay --partitions 2");
  await cluster.client.produce(["kept"], { log: "pay" });
  for (const partition of [0, 1]) {
    await producer.send({ topic: "pay", partition }, ["no", "no"]);
  }
  await producer.abort();
  await run(cluster, "cluster pack");
  for (let round = 0; round < 2; round++) {
    await run(cluster, "topics delete pay --yes");
    await run(cluster, `backup restore ${url} --topic pay`);
    assert.deepEqual(await read(cluster, "pay"), ["0 kept"]);
  }
});

Deno.test("restore URL --topic restores one partition by its stored name", async () => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  await run(cluster, "topics create wide --partitions 2");
  await cluster.client.produce(["a", "b"], { log: "wide/1" });
  await run(cluster, "topics delete wide --yes");
  await run(cluster, `backup restore ${url} --topic wide/1=part`);
  assert.deepEqual(await read(cluster, "part"), ["0 a", "1 b"]);
});

Deno.test("restore URL --topic offers an earlier topic that has only a schedule", async () => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  const restore = `backup restore ${url} --topic mail`;
  const queue = cluster.client.queue("mail");
  await queue.schedule("leap", { cron: "0 0 29 2 *" });
  await run(cluster, "topics delete mail --yes");
  await cluster.create("mail");
  await run(cluster, "topics delete mail --yes");
  const [, index] = /several topics .*? --to-entry (\d+)/
    .exec(await fail(cluster, restore));
  await run(cluster, `${restore} --to-entry ${index}`);
  assert.deepEqual((await queue.schedules()).map(({ id }) => id), ["leap"]);
});

Deno.test("restore URL --topic restores a topic again that has only a schedule", async () => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  const queue = cluster.client.queue("mail");
  await queue.schedule("leap", { cron: "0 0 29 2 *" });
  for (let round = 0; round < 2; round++) {
    await run(cluster, "topics delete mail --yes");
    await run(cluster, `backup restore ${url} --topic mail`);
    assert.deepEqual((await queue.schedules()).map(({ id }) => id), ["leap"]);
  }
});

Deno.test("restore URL --topic offers an earlier topic whose job data a stale restore lacks", async (t) => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  const file = `${cluster.directory}/f`;
  for (const [name, source] of [["mail", url], ["sms", file]]) {
    await t.step(
      `from ${source === url ? "the archive" : "a file"}`,
      async () => {
        const queue = cluster.client.queue(name);
        await queue.add("x", { id: "a" });
        await queue.schedule("old", { cron: "0 0 29 2 *" });
        const { index } = await cluster.client.backups.readState();
        if (source === file) await run(cluster, `backup take ${file}`);
        await queue.schedule("new", { cron: "0 0 29 2 *" });
        await run(cluster, `topics delete ${name} --yes`);
        await waitForArchive(cluster, url);
        const to = source === url ? ` --to-entry ${index}` : "";
        await run(cluster, `backup restore ${source} --topic ${name}${to}`);
        await run(cluster, `topics delete ${name} --yes`);
        const restore = `backup restore ${url} --topic ${name}`;
        const [, first] = /several topics .*? --to-entry (\d+)/
          .exec(await fail(cluster, restore));
        await run(cluster, `${restore} --to-entry ${first}`);
        const ids = (await queue.schedules()).map(({ id }) => id);
        assert.deepEqual(ids, ["new", "old"]);
      },
    );
  }
});

Deno.test("restore URL --topic prefers a deleted topic to one that was renamed", async () => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await waitForArchive(cluster, url);
  const restore = `backup restore ${url} --topic`;
  await cluster.create("pay", "old");
  await run(cluster, "topics delete pay --yes");
  await cluster.create("pay", "new");
  await run(cluster, "topics rename pay aside");
  assert.match(
    await run(cluster, `${restore} pay`),
    /deleted at .*, not .* named aside/,
  );
  assert.deepEqual(await read(cluster, "pay"), ["0 old"]);

  await cluster.create("first", "a");
  await run(cluster, "topics rename first second");
  await cluster.client.produce(["b"], { log: "second" });
  await run(cluster, "topics delete second --yes");
  assert.match(
    await run(cluster, `${restore} first`),
    /first .* renamed to second.* later records/,
  );
  assert.deepEqual(await read(cluster, "first"), ["0 a"]);
});

Deno.test("restore URL --topic defaults to the connected cluster if the archive holds several", async () => {
  await using cluster = await TestCluster.start();
  const url = await enableArchive(cluster);
  await cluster.create("pay", "a");
  await waitForArchive(cluster, url);
  await run(cluster, "topics delete pay --yes");
  const stray = `${cluster.directory}/archive/other/tail`;
  Deno.mkdirSync(stray, { recursive: true });
  Deno.writeTextFileSync(`${stray}/stray`, "x");
  const restore = `backup restore ${url} --topic pay`;
  await fail(cluster, `${restore} --cluster other`);
  assert.match(await run(cluster, restore), /holds 2 clusters.*--cluster/);
  assert.deepEqual(await read(cluster, "pay"), ["0 a"]);
  await using unrelated = await TestCluster.start();
  assert.match(await fail(unrelated, restore), /it holds 2 clusters/);
});
