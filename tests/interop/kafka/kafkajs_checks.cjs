// Checks a cluster with KafkaJS: node kafkajs_checks.cjs JSON. JSON comes from
// `KafkaCluster.toScriptArgument`. Each check prints "ok NAME" or "failed NAME: WHY".
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { readFileSync } = require("node:fs");
const process = require("node:process");
const { setTimeout: sleep } = require("node:timers/promises");
const { promisify } = require("node:util");
const { CompressionTypes, ConfigResourceTypes, Kafka, logLevel } = require(
  "kafkajs",
);

const CLUSTER = JSON.parse(process.argv[2]);
const BROKERS = CLUSTER.root["bootstrap.servers"].split(",");
const TIMEOUT_MS = 40_000;
/** The clients of the current check. */
const clients = [];

/** Returns a KafkaJS instance for the librdkafka settings of a subject. */
function configure(settings, brokers = BROKERS) {
  const read = (name) => settings[name] && readFileSync(settings[name]);
  const password = settings["sasl.password"];
  return new Kafka({
    brokers,
    logLevel: logLevel.NOTHING,
    connectionTimeout: TIMEOUT_MS,
    ssl: {
      ca: read("ssl.ca.location"),
      cert: read("ssl.certificate.location"),
      key: read("ssl.key.location"),
    },
    sasl: password && { mechanism: "plain", username: "alice", password },
  });
}

const root = configure(CLUSTER.root);
const admin = root.admin();

async function connect(client) {
  clients.push(client);
  await client.connect();
  return client;
}

async function proglog(...args) {
  const [command, ...rest] = [...CLUSTER.program, ...args, ...CLUSTER.flags];
  const env = { ...process.env, ...CLUSTER.env };
  return (await promisify(execFile)(command, rest, { env })).stdout;
}

async function until(what, condition) {
  const deadlineMs = Date.now() + TIMEOUT_MS;
  while (!await condition()) {
    assert.ok(Date.now() < deadlineMs, `Timed out waiting until ${what}`);
    await sleep(20);
  }
}

async function create(topic, options) {
  assert.ok(await admin.createTopics({ topics: [{ topic, ...options }] }));
}

async function send(topic, messages, kafka = root) {
  const producer = await connect(kafka.producer());
  await producer.send({ topic, messages });
}

/** Starts a member of the group that has the topic's name. */
async function join(topic, kafka = root) {
  const consumer = await connect(
    kafka.consumer({
      groupId: topic,
      heartbeatInterval: 100,
      maxWaitTimeInMs: 50,
    }),
  );
  const member = { consumer, partitions: [], messages: [] };
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    member.partitions = payload.memberAssignment[topic] ?? [];
  });
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({
    eachMessage: ({ message }) => void member.messages.push(message),
  });
  return member;
}

/** Reads at least `count` records as a member of a group, and leaves it. */
async function read(topic, count, kafka = root) {
  const { consumer, messages } = await join(topic, kafka);
  await until(`${count} records arrive`, () => messages.length >= count);
  await consumer.disconnect();
  return messages;
}

const text = (bytes) => bytes === null ? null : bytes.toString();

const CHECKS = {
  async "each node is a bootstrap server that names all brokers"() {
    await create("bootstrap");
    for (const broker of BROKERS) {
      const kafka = configure(CLUSTER.root, [broker]);
      const { brokers } = await (await connect(kafka.admin()))
        .describeCluster();
      assert.deepEqual(
        brokers.map(({ host, port }) => `${host}:${port}`).sort(),
        BROKERS.toSorted(),
      );
      await send("bootstrap", [{ value: broker }], kafka);
    }
    const messages = await read("bootstrap", BROKERS.length);
    assert.deepEqual(messages.map(({ value }) => text(value)), BROKERS);
  },

  async "an idempotent producer writes gzip batches that proglog consume reads"() {
    await create("gzip");
    const producer = await connect(root.producer({ idempotent: true }));
    const values = Array.from({ length: 900 }, (_, n) => `value ${n}`);
    for (let first = 0; first < values.length; first += 300) {
      const [{ baseOffset }] = await producer.send({
        topic: "gzip",
        compression: CompressionTypes.GZIP,
        messages: values.slice(first, first + 300).map((value) => ({ value })),
      });
      assert.equal(baseOffset, `${first}`);
    }
    const messages = await read("gzip", values.length);
    assert.deepEqual(messages.map(({ value }) => text(value)), values);
    assert.equal(
      await proglog("consume", "--log=gzip", "--consistency=linearizable"),
      `${values.join("\n")}\n`,
    );
  },

  async "nulls, empty values, headers and timestamps survive"() {
    await create("fields");
    const sent = [
      { key: null, value: "", timestamp: "2000", headers: {} },
      { key: "", value: null, timestamp: "0", headers: {} },
      { key: "k", value: "v", timestamp: "3000", headers: { a: ["1", ""] } },
    ];
    await send("fields", sent);
    const received = (await read("fields", sent.length)).map((message) => ({
      key: text(message.key),
      value: text(message.value),
      timestamp: message.timestamp,
      headers: Object.fromEntries(
        Object.entries(message.headers).map((
          [name, all],
        ) => [name, all.map(text)]),
      ),
    }));
    assert.deepEqual(received, sent);
    assert.deepEqual(await admin.fetchTopicOffsetsByTimestamp("fields", 2001), [
      { partition: 0, offset: "2" },
    ]);
  },

  async "two members share a topic, and their offsets can be reset"() {
    const topic = "group";
    await create(topic, { numPartitions: 4 });
    const members = await Promise.all([join(topic), join(topic)]);
    await until(
      "the group is balanced",
      () => members.every(({ partitions }) => partitions.length === 2),
    );
    const partitions = [0, 1, 2, 3];
    await send(topic, partitions.map((n) => ({ partition: n, value: `${n}` })));
    await until("all offsets are committed", async () => {
      const [found] = await admin.fetchOffsets({
        groupId: topic,
        topics: [topic],
      });
      return found.partitions.every(({ offset }) => offset === "1");
    });
    for (const { consumer, messages, partitions } of members) {
      const values = messages.map(({ value }) => Number(text(value)));
      assert.deepEqual(values.sort(), partitions.toSorted());
      await consumer.disconnect();
    }
    await admin.resetOffsets({ groupId: topic, topic, earliest: true });
    assert.equal((await read(topic, 4)).length, 4);
    const { groups } = await admin.listGroups();
    assert.equal(groups.filter(({ groupId }) => groupId === topic).length, 1);
    await admin.deleteGroups([topic]);
  },

  async "topics are grown, configured and deleted"() {
    const topic = "admin";
    await create(topic, { numPartitions: 2, replicationFactor: 3 });
    await admin.createPartitions({ topicPartitions: [{ topic, count: 3 }] });
    assert.equal((await admin.fetchTopicOffsets(topic)).length, 3);
    const resource = { type: ConfigResourceTypes.TOPIC, name: topic };
    const configEntries = [{ name: "retention.ms", value: "60000" }];
    await admin.alterConfigs({ resources: [{ ...resource, configEntries }] });
    const { resources } = await admin.describeConfigs({
      resources: [{ ...resource, configNames: ["retention.ms"] }],
    });
    assert.equal(resources[0].configEntries[0].configValue, "60000");
    await admin.deleteTopics({ topics: [topic] });
    assert.ok(!(await admin.listTopics()).includes(topic));
  },

  async "a consumer passes the gaps of a compacted topic"() {
    const topic = "compacted";
    const configEntries = [{ name: "cleanup.policy", value: "compact" }];
    await create(topic, { configEntries });
    await send(topic, [..."abbbcb"].map((key) => ({ key, value: key })));
    await proglog("cluster", "pack");
    const messages = await read(topic, 3);
    assert.deepEqual(messages.map(({ offset }) => offset), ["0", "4", "5"]);
  },

  async "a token has the permissions of its subject"() {
    const alice = configure(CLUSTER.alice);
    await create("alice-events");
    await send("alice-events", [{ value: "mine" }], alice);
    const [{ value }] = await read("alice-events", 1, alice);
    assert.equal(text(value), "mine");
    await create("shared");
    await assert.rejects(send("shared", [{ value: "x" }], alice), {
      type: "TOPIC_AUTHORIZATION_FAILED",
    });
    const stranger = configure({ ...CLUSTER.alice, "sasl.password": "wrong" });
    await assert.rejects(connect(stranger.producer()), {
      name: "KafkaJSSASLAuthenticationError",
    });
  },

  async "a consumer reads only committed transactions"() {
    const topic = "transfers";
    await create(topic);
    const producer = await connect(root.producer({ transactionalId: topic }));
    for (const outcome of ["commit", "abort", "commit"]) {
      const transaction = await producer.transaction();
      await transaction.send({ topic, messages: [{ value: outcome }] });
      await transaction[outcome]();
    }
    assert.deepEqual(
      (await read(topic, 2)).map(({ offset, value }) => `${offset} ${value}`),
      ["0 commit", "2 commit"],
    );
  },
};

async function main() {
  await admin.connect();
  for (const [name, check] of Object.entries(CHECKS)) {
    try {
      await check();
      process.stdout.write(`ok ${name}\n`);
    } catch (error) {
      process.stdout.write(`failed ${name}: ${JSON.stringify(error.stack)}\n`);
    }
    await Promise.all(clients.splice(0).map((client) => client.disconnect()));
  }
  await admin.disconnect();
}

main();
