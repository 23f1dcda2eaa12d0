/** Copies from the old releases of Apache Kafka that the reference names, and from a secured cluster. */
import assert from "node:assert/strict";
import { createPrivateKey, pbkdf2Sync } from "node:crypto";
import { connectKafka } from "../../net/kafka_client/client.ts";
import { ALTER_USER_SCRAM_CREDENTIALS } from "../../net/protocol/kafka/messages/admin.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { startKafkaBroker } from "../interop/jvm/kafka_broker.ts";
import { kafkaJars } from "../interop/jvm/maven.ts";
import {
  oldKafkaJars,
  startOldKafkaBroker,
} from "../interop/jvm/zookeeper_broker.ts";
import { KafkaCluster } from "../interop/kafka/cluster.ts";
import { Clients, HANG_TIMEOUT_MS } from "../interop/migration/clients.ts";
import { Migration } from "../interop/migration/migration.ts";
import { confluentKafka } from "../interop/programs.ts";
import { freePort } from "../support/free_port.ts";
import { KafkaClient } from "../support/kafka_client.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { makeTestCertificates } from "../support/test_certificates.ts";

const PASSWORD = "s3cret";

const numbers = (from: number, end: number) =>
  Array.from({ length: end - from }, (_, n) => `${from + n}`);

const startTarget = (workspace: Workspace) =>
  KafkaCluster.start(workspace, 1, { args: () => ["--kafka-defaults"] });

for (const version of ["1.1.1", "2.4.1", "2.8.2"]) {
  testWith(
    allOf(confluentKafka(), oldKafkaJars(version)),
    `proglog copy migrates from Kafka ${version}`,
    () =>
      Workspace.use(async (workspace) => {
        await using broker = await startOldKafkaBroker(version);
        const migration = new Migration(
          broker.address,
          await startTarget(workspace),
        );
        const { source, target } = migration;
        const topic = "orders";
        await source.call("create", { topic, replicas: 1 });
        await source.call("write", { topic, values: numbers(0, 10) });
        await source.call("write", { topic, values: ["x"], outcome: "abort" });
        await source.call("write", {
          topic,
          values: numbers(10, 20),
          outcome: "commit",
        });
        await source.call("consume", {
          group: "joined",
          topic,
          count: 4,
          reset: "earliest",
        });
        await source.call("commit", { group: "assigned", topic, offset: 7 });

        await migration.copy(0, { flags: ["--dry-run"] });
        const { groups, problems } = await migration.copy(0);
        assert.deepEqual(problems, []);
        assert.deepEqual(
          groups.map(({ name, is_stopped }) => [name, is_stopped]),
          [["assigned", false], ["joined", true]],
        );
        assert.deepEqual(await target.values(topic), numbers(0, 20));
        assert.deepEqual(
          await target.call("consume", { group: "joined", topic, count: 16 }),
          numbers(4, 20),
        );

        const configs = { "message.format.version": "0.10.2" };
        await source.call("create", { topic: "old", replicas: 1, configs });
        await source.call("write_old", { topic: "old", value: "a" });
        const plan = await migration.copy(1, { flags: ["--dry-run"] });
        assert.match(plan.problems[0].message, /message formats 0 and 1/);
        await migration.copy(0, { flags: ["--exclude", "old"] });
      }),
  );
}

testWith(
  allOf(confluentKafka(), kafkaJars()),
  "proglog copy follows three brokers with TLS and SCRAM through a change of leader",
  () =>
    Workspace.use(async (workspace) => {
      await using stack = new AsyncDisposableStack();
      const { brokers, properties } = await startSecuredCluster(
        workspace,
        stack,
      );
      const [first, , last] = brokers;
      const migration = new Migration(
        last.secureAddress,
        await startTarget(workspace),
      );
      const { target } = migration;
      const source = new Clients({ "bootstrap.servers": first.address });
      const topic = "orders";
      const partitions = [0, 1, 2];
      const groups = ["a", "b", "c"];
      const advance = async (from: number, end: number) => {
        for (const partition of partitions) {
          await source.call("write", {
            topic,
            partition,
            values: numbers(from, end),
          });
        }
        for (const group of groups) {
          await source.call("commit", { group, topic, offset: end - 1 });
        }
      };
      await source.call("create", { topic, partitions: 3, replicas: 3 });
      await source.call("create", {
        topic: "strict",
        replicas: 3,
        configs: { "min.insync.replicas": "3" },
      });
      await advance(0, 10);
      const leaderIds = await readLeaders(first.port, topic);
      assert.ok(leaderIds.includes(3), `the leaders are ${leaderIds}`);

      const copy = migration.follow(["--kafka-config", properties]);
      stack.defer(() => copy.kill());
      const untilCopied = (end: number) =>
        until(`${end} records and the groups are copied`, async () => {
          copy.assertRunning();
          if (!copy.lastVerdict.startsWith("Producers can switch")) {
            return false;
          }
          const ends = Object.values(await target.offsets([topic]));
          return ends.every((offset) => offset === end);
        }, HANG_TIMEOUT_MS);
      await untilCopied(10);
      // It is also the only broker whose address the copy was given.
      await last[Symbol.asyncDispose]();
      await advance(10, 20);
      await untilCopied(20);
      assert.equal(await copy.kill("SIGINT"), 0, copy.output);

      assert.ok(!(await readLeaders(first.port, topic)).includes(3));
      assert.deepEqual(await target.read(topic), await source.read(topic));
      for (const group of groups) {
        assert.equal(await target.call("committed", { group, topic }), 19);
      }

      // With too few replicas, the leader acknowledges a record and hides it from consumers.
      await source.call("write_to_leader", { topic: "strict", value: "a" });
      const stalled = new Migration(first.address, migration.cluster);
      assert.deepEqual((await stalled.copy(3)).pending_topics, ["strict"]);
    }),
);

async function readLeaders(port: number, topic: string): Promise<number[]> {
  const addrs = [{ host: "127.0.0.1", port }];
  const client = await connectKafka({ addrs, timeoutMs: HANG_TIMEOUT_MS });
  const { topics } = await client.fetchMetadata().finally(() => client.close());
  return topics.get(topic).leaderIds;
}

/** Starts three brokers, of which the first is the controller, and writes a client's file. */
async function startSecuredCluster(workspace: Workspace, stack) {
  const certificates = makeTestCertificates();
  stack.defer(() => certificates.remove());
  const { key, cert, ca } = certificates.server;
  const [keystore, truststore, properties] = [
    "keystore.pem",
    "truststore.pem",
    "client.properties",
  ]
    .map((name) => workspace.path(name));
  const pkcs8 = createPrivateKey(key).export({ type: "pkcs8", format: "pem" });
  await Deno.writeTextFile(keystore, pkcs8 + cert);
  await Deno.writeTextFile(truststore, ca);
  const module =
    "org.apache.kafka.common.security.scram.ScramLoginModule required";
  await Deno.writeTextFile(
    properties,
    [
      "security.protocol=SASL_SSL",
      "sasl.mechanism=SCRAM-SHA-256",
      `sasl.jaas.config=${module} username="mover" password="${PASSWORD}";`,
      `ssl.truststore.location=${truststore}`,
    ].join("\n"),
  );

  const controller = `127.0.0.1:${await freePort()}`;
  const brokers = [];
  for (const id of [1, 2, 3]) {
    const port = await freePort();
    const secureAddress = `127.0.0.1:${await freePort()}`;
    const listeners =
      `PLAINTEXT://127.0.0.1:${port},SASL_SSL://${secureAddress}`;
    const settings = {
      "node.id": id,
      "process.roles": id === 1 ? "broker,controller" : "broker",
      "listeners": id === 1
        ? `${listeners},CONTROLLER://${controller}`
        : listeners,
      "listener.security.protocol.map":
        "PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT",
      "controller.quorum.voters": `1@${controller}`,
      "offsets.topic.replication.factor": 3,
      "offsets.topic.num.partitions": 3,
      "sasl.enabled.mechanisms": "SCRAM-SHA-256",
      "listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config": `${module};`,
      "ssl.keystore.type": "PEM",
      "ssl.keystore.location": keystore,
    };
    const broker = stack.use(await startKafkaBroker({ port, settings }));
    brokers.push({ ...broker, secureAddress });
  }
  await using kafka = await KafkaClient.connect(brokers[0].port);
  const [salt, iterations] = [new Uint8Array(16).fill(1), 4_096];
  const saltedPassword = pbkdf2Sync(PASSWORD, salt, iterations, 32, "sha256");
  const { results } = await kafka.request(ALTER_USER_SCRAM_CREDENTIALS, 0, {
    upsertions: [{
      name: "mover",
      mechanism: 1,
      iterations,
      salt,
      saltedPassword,
    }],
  });
  assert.equal(results[0].errorCode, 0);
  return { brokers, properties };
}
