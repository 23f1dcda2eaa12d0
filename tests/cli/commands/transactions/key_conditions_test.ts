/** Tests key conditions and idempotency keys with the commands and a real agent. */
import assert from "node:assert/strict";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { TestCluster } from "../../support/cluster.ts";
import { proglog } from "../../support/proglog.ts";

const log = "state";

function run({ address, directory }: TestCluster, line: string, input = "") {
  return proglog([...line.split(" "), "--insecure", "--addr", address], {
    input,
    env: { PROGLOG_CONFIG_DIR: directory },
  });
}

Deno.test("expectKeys accounts for open, aborted, committed and packed records", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const { client } = cluster;
  const check = (key: string, offset?: number) =>
    client.transact({
      appends: [{
        log,
        expectKeys: [{ key, offset, absent: offset === undefined }],
      }],
    })
      .then(() => "holds", (error) => error.details.kind);
  await cluster.run(["topics", "create", log, "--compact"]);
  await client.produce([..."abc"].map((key) => ({ key, value: "0" })), { log });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const first = await TransactionalProducer.start(kafka, "first");
  const second = await TransactionalProducer.start(kafka, "second");
  await first.send({ topic: log }, ["x".repeat(9_000)], {
    key: "a",
    codec: "gzip",
  });
  await second.send({ topic: log }, ["aborted"], { key: "b" });
  assert.deepEqual(
    [await check("a", 0), await check("b", 1), await check("c", 2)],
    ["withheld", "withheld", "holds"],
  );
  await second.abort();
  await client.produce({ key: "c", tombstone: true }, { log });
  assert.deepEqual(
    [await check("b", 1), await check("c", 2)],
    ["holds", "withheld"],
  );
  await first.commit();
  for (const isPacked of [false, true]) {
    if (isPacked) {
      assert.equal((await cluster.run(["cluster", "pack"])).code, 0);
    }
    assert.deepEqual([
      await check("a", 3),
      await check("b", 1),
      await check("c"),
    ], Array(3).fill("holds"));
    assert.deepEqual([
      await check("a", 0),
      await check("b", 4),
      await check("c", 2),
    ], Array(3).fill("key_changed"));
  }
});

Deno.test("proglog transact reads the keys of conditions like those of records", async () => {
  await using cluster = await TestCluster.start();
  await cluster.run(["topics", "create", log, "--compact"]);
  await cluster.client.produce({ key: "k", value: "v" }, { log });
  const check = (condition, line = "transact") =>
    run(
      cluster,
      line,
      JSON.stringify({ appends: [{ log, expect_keys: [condition] }] }),
    );
  const holds = { code: 0, out: "state 1\n", err: "" };
  assert.deepEqual(
    await check({ key: "k", offset: 0, partition: null }),
    holds,
  );
  assert.deepEqual(await check({ key_base64: btoa("k"), offset: "0" }), holds);
  assert.deepEqual(
    await check({ key: btoa("k"), offset: 0 }, "transact --json-base64"),
    holds,
  );
  assert.match(
    (await check({ key: "k", absent: true })).err,
    /is at offset 0, expected absent/,
  );
  assert.match(
    (await check({ key: "k", offset: null })).err,
    /offset.*got null/,
  );
  assert.match((await check({ absent: true })).err, /expectKeys\[0\]\.key/);
});

Deno.test("--idempotency-key appends its input once, also after a restore", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("jobs");
  const line = "produce --log jobs --idempotency-key 42";
  assert.match((await run(cluster, line)).err, /the input has no records/);
  assert.match(
    (await run(cluster, line, "x".repeat(5_000_000))).err,
    /of one transaction/,
  );
  assert.equal(
    (await run(cluster, `${line} --json-input`, '{"value":"x"}\n{')).code,
    1,
  );
  assert.match(
    (await run(cluster, "produce --idempotency-ttl 1h x")).err,
    /requires --idempotency-key/,
  );
  assert.match(
    (await run(cluster, `${line} --key k --tombstone`)).err,
    /--tombstone/,
  );
  assert.deepEqual(await run(cluster, line, "a\nb"), {
    code: 0,
    out: "0\n",
    err: "",
  });
  const input = JSON.stringify({
    idempotency_key: "42",
    appends: [{ log: "jobs", records: ["c"] }],
  });
  assert.deepEqual(
    JSON.parse((await run(cluster, "transact --json", input)).out),
    { offsets: [0], partitions: [0], duplicate: true },
  );
  assert.match(
    (await run(cluster, "transact --idempotency-key 43", input)).err,
    /both in the JSON and with an option/,
  );

  await using target = await TestCluster.start();
  const file = `${cluster.directory}/backup`;
  assert.equal((await cluster.run(["backup", "take", file])).code, 0);
  assert.equal((await target.run(["backup", "restore", file])).code, 0);
  const { code, out, err } = await run(target, `${line} --delay 1h --json d`);
  assert.deepEqual(
    [code, JSON.parse(out)],
    [0, {
      offset: 0,
      duplicate: true,
    }],
  );
  assert.match(err, /duplicate/);
  assert.deepEqual(await target.values("jobs"), ["a", "b"]);
});
