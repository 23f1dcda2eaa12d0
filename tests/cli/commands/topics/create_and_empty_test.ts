// Tests of --if-not-exists, `topics trim --before latest` and the short forms of options.

import assert from "node:assert/strict";
import { buildProgram } from "../../../../cli/main.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("every --topic, --partition and --key has its short form", async () => {
  const commands = [await buildProgram()];
  for (const command of commands) {
    commands.push(...command.commands);
    for (const { long, short } of command.options) {
      if (/^--(topic|partitions?|key)$/.test(long)) {
        assert.equal(short, long.slice(1, 3), command.name());
      }
    }
  }
});

Deno.test("--if-not-exists keeps what exists, and reports other settings", async () => {
  await using cluster = await TestCluster.start();
  const directory = `${cluster.directory}/certs`;
  const env = { CONFIG_DIR: directory, PROGLOG_CONFIG_DIR: directory };
  const run = (line: string) => cluster.run(line.split(" "), env);
  const ensure = async (line: string) => {
    const { code, err } = await run(`${line} --if-not-exists`);
    assert.equal(code, 0, err);
    return err;
  };
  for (
    const line of [
      "topics create t -p 3 --compact",
      "topics create l --retention-age 1s --retention-bytes none --label a=b",
    ]
  ) {
    assert.deepEqual([await ensure(line), await ensure(line)], ["", ""]);
    assert.equal((await run(line)).code, 1);
  }
  assert.equal(await ensure("topics create t"), "");
  assert.match(
    await ensure("topics create t -p 4"),
    /--partitions is 3, not 4/,
  );
  assert.match(await ensure("topics create l --label a=c"), /a is b, not c/);
  const racing = await Promise.all(
    [1, 2].map(() => cluster.client.topics.ensure("r", { partitionCount: 2 })),
  );
  assert.deepEqual(racing.map(({ existed }) => existed).sort(), [false, true]);

  await ensure("certs init");
  const ca = Deno.readTextFileSync(`${directory}/ca.pem`);
  assert.match(await ensure("certs init"), /already exist/);
  assert.match(await ensure("certs issue root"), /already exist/);
  assert.equal(Deno.readTextFileSync(`${directory}/ca.pem`), ca);
  Deno.removeSync(`${directory}/root-client-key.pem`);
  assert.equal((await run("certs issue root --if-not-exists")).code, 1);
});

Deno.test("topics trim --before latest keeps the settings and the withheld records", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const { client } = cluster;
  const trim = (options: string) =>
    cluster.run(`topics trim --before latest ${options} --yes`.split(" "));
  const count = async () => (await client.topics.describe("t")).recordCount;
  const configs = { "retention.ms": "86400000" };
  await client.topics.create("t", { partitionCount: 4, configs });
  for (const log of ["t", "t/1", "t/2", "t/3"]) {
    await client.produce("x", { log });
  }
  assert.match((await trim("t --dry-run")).out, /would delete 4 records/);
  await trim("t -p 1");
  await client.trim({ log: "t/2", before: "latest" });
  assert.equal(await count(), 2);
  await trim("t");
  assert.equal(await count(), 0);
  assert.deepEqual((await client.topics.describe("t")).configs, configs);

  const producer = await TransactionalProducer.start(kafka, "billing");
  await producer.send({ topic: "t" }, ["open"]);
  for (const options of ["t", "t -p 0"]) {
    assert.match((await trim(options)).err, /stopped before the end of t/);
  }
  assert.equal((await client.logs.describe("t")).lowestOffset, 1);
});
