/** Runs the CLI of each release against a current agent whose logs have transactions. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { TestCluster } from "../cli/support/cluster.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../support/kafka_client.ts";
import { TransactionalProducer } from "../support/transactional_producer.ts";
import { testWithEachRelease } from "./support/released_program.ts";
import { runCommands } from "./support/run_commands.ts";

testWithEachRelease(
  "a release reads and backs up only committed records, or is refused",
  async ({ sources, level }) => {
    await using cluster = await TestCluster.start({
      kafkaAddress: KAFKA_LOOPBACK,
    });
    await using target = await TestCluster.start();
    await cluster.create("kafka");
    await cluster.create("native");
    await cluster.client.transact({
      appends: [{ log: "native", records: ["n"] }],
    });
    await using kafka = await KafkaClient.connect(cluster.kafkaPort);
    const producer = await TransactionalProducer.start(kafka, "writer");
    for (const value of ["packed", "unpacked"]) {
      await producer.send({ topic: "kafka" }, [value]);
      await producer.commit();
      await producer.send({ topic: "kafka" }, ["aborted"]);
      await producer.abort();
      if (value === "packed") {
        assert.equal((await cluster.run(["storage", "pack"])).code, 0);
      }
    }
    await producer.send({ topic: "kafka" }, ["open"]);

    const [all, some] = ["all", "some"].map((name) =>
      `${cluster.directory}/${name}`
    );
    const on = ({ address }: TestCluster, ...args: string[]) => (
      { args: [...args, "--insecure", "--addr", address] }
    );
    const [consumeKafka, takeAll, ...others] = await runCommands(sources, [
      on(cluster, "consume", "--log", "kafka"),
      on(cluster, "backup", "take", all),
      on(cluster, "consume", "--log", "native"),
      on(cluster, "produce", "--log", "kafka", "behind"),
      on(cluster, "backup", "take", some, "--log", "native"),
      on(target, "restore", some),
    ], {});
    if (level >= 4) {
      assert.partialDeepStrictEqual(consumeKafka, {
        code: 0,
        stdout: "packed\nunpacked\n",
      });
    } else {
      assert.partialDeepStrictEqual(consumeKafka, {
        code: 1,
        stdout: "packed\n",
      });
      assert.match(consumeKafka.stderr, /upgrade the client/);
    }
    if (level >= 9) assert.equal(takeAll.code, 0, takeAll.stderr);
    else {
      assert.equal(takeAll.code, 1);
      assert.match(
        takeAll.stderr,
        /"kafka" with this client: it has Kafka transactions/,
      );
      assert.equal(existsSync(all), false);
    }
    for (const { code, stderr } of others) assert.equal(code, 0, stderr);
    assert.equal(others[0].stdout, "n\n");
    assert.deepEqual(await target.values("native"), ["n"]);
    await producer.abort();
    assert.deepEqual(await cluster.values("kafka"), [
      "packed",
      "unpacked",
      "behind",
    ]);
  },
);
