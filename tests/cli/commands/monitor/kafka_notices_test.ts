/** Tests --kafka-defaults in an agent, and the notices of `health` about it. */
import assert from "node:assert/strict";
import {
  hasWaitingClients,
  listKafkaNotices,
} from "../../../../cli/shared/kafka_notices.ts";
import { METADATA } from "../../../../net/protocol/kafka/messages/cluster.ts";
import { FETCH } from "../../../../net/protocol/kafka/messages/records.ts";
import { toRecords } from "../../../net/gateway/kafka/support/transaction_helpers.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { TestCluster } from "../../support/cluster.ts";

const UNKNOWN_TOPIC = 3;

/** Requests the metadata of a topic, and returns its error code. */
async function lookUp(
  kafka,
  name: string,
  { allowAutoTopicCreation = true, version = 9 } = {},
) {
  const request = { topics: [{ name }], allowAutoTopicCreation };
  return (await kafka.request(METADATA, version, request)).topics[0].errorCode;
}

async function fetchUncommitted(kafka, name: string): Promise<string[]> {
  const { topics } = await kafka.request(FETCH, 12, {
    topics: [{ name, partitions: [{ partitionMaxBytes: 1e6 }] }],
    maxBytes: 1e6,
  });
  return toRecords(topics[0].partitions[0].records);
}

Deno.test("--kafka-defaults affects only the Kafka port", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
    kafkaDefaults: true,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const { client } = cluster;
  const log = "orders";
  await assert.rejects(client.produce("x", { log }), { code: "not_found" });
  assert.equal(
    await lookUp(kafka, log, { allowAutoTopicCreation: false }),
    UNKNOWN_TOPIC,
  );
  assert.equal(await lookUp(kafka, "__consumer_offsets"), UNKNOWN_TOPIC);
  assert.equal(await lookUp(kafka, "old", { version: 3 }), 0);
  assert.equal(await lookUp(kafka, log), 0);
  const producer = await TransactionalProducer.start(kafka, "billing");
  await producer.send({ topic: log }, ["open"]);
  assert.deepEqual(await fetchUncommitted(kafka, log), ["0 open"]);
  assert.deepEqual(await Array.fromAsync(client.records({ log })), []);
});

Deno.test("listKafkaNotices() names nodes that disagree, and merges their waits", () => {
  const wait = {
    clientId: "c",
    subject: "app",
    host: "::1",
    topic: "t",
    transactionalId: "",
    needsDefaults: true,
  };
  const node = (nodeName, fields = {}) => ({
    status: {
      nodeName,
      kafka: { hasDefaults: false, waits: [], waitCount: 0, ...fields },
    },
  });
  const others = [
    node("a", { hasDefaults: true }),
    { status: undefined },
    { status: { nodeName: "d" } },
  ];
  assert.deepEqual(listKafkaNotices(others), []);
  const notices = listKafkaNotices([
    ...others,
    node("b", { waits: [wait], waitCount: 1 }),
    node("c", { waits: [wait], waitCount: 5 }),
  ]);
  assert.equal(notices.length, 3);
  assert.match(notices[0], /is set on a but not on b, c,/);
  assert.match(
    notices[1],
    /"c" \("app" at ::1\) waits for the missing topic "t"/,
  );
  assert.match(notices[2], /^c: .* 1 of 5 /);
});

Deno.test("listKafkaNotices() names a transaction that stops readers before it is a problem", () => {
  const list = (ageMs: number) => {
    const oldestTransaction = {
      id: "import",
      owner: "shop",
      ageMs,
      records: 1,
      withheldRecords: 146,
      logs: ["orders", "orders/1"],
      logCount: 2,
      groups: [],
      groupCount: 0,
    };
    return listKafkaNotices([{
      status: { nodeName: "a", tls: true, oldestTransaction },
    }]);
  };
  assert.match(
    list(45_000).join(),
    /"import" .* 45 s: it withholds 146 records .* partitions 0, 1 of topic orders, /,
  );
  assert.deepEqual([list(500), list(600_000)], [[], []]);
});

Deno.test("doctor history names the author of a schedule", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("mail");
  await cluster.run("queues schedule mail promo x --every 1h".split(" "));
  const { out } = await cluster.run(["doctor", "history"]);
  assert.match(
    out,
    /schedule promo of topic mail was set\n +because .* requested it/,
  );
});

Deno.test("hasWaitingClients() is true only while a client waits", () => {
  assert.equal(
    hasWaitingClients([{ status: { kafka: { waitCount: 1 } } }]),
    true,
  );
  assert.equal(
    hasWaitingClients([{ status: { kafka: { waitCount: 0 } } }]),
    false,
  );
});

Deno.test("listKafkaNotices() names the cluster's archive in the command that restores a topic", () => {
  const wait = {
    clientId: "c",
    subject: "",
    host: "::1",
    topic: "t",
    transactionalId: "",
    needsDefaults: false,
  };
  const suggest = (archive?: object): string => {
    const kafka = { hasDefaults: false, waits: [wait], waitCount: 1 };
    const status = { nodeName: "a", kafka, storage: { archive } };
    return /`(.*?)`/.exec(listKafkaNotices([{ status }])[0])![1];
  };
  assert.equal(
    suggest({ url: "file:///mnt/a b", endpoint: "", region: "" }),
    "proglog backup restore 'file:///mnt/a b' --topic t",
  );
  assert.equal(
    suggest({ url: "s3://b", endpoint: "https://s3.test", region: "eu" }),
    "proglog backup restore 's3://b' --endpoint 'https://s3.test' --region eu --topic t",
  );
  assert.equal(suggest(), "proglog backup restore FILE --topic t");
});
