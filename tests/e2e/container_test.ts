/**
 * Runs the container image in place of Kafka's: the files of deploy/compose, and services
 * with the settings of public Compose files. All clients have their default settings.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { parse } from "yaml";
import { kafkaJs, kcat, netcat } from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { IS_FULL_SIZE } from "../support/scale.ts";
import { Compose } from "./support/compose.ts";
import { Image } from "./support/kubernetes/image.ts";
import { isolatedNetwork, Network } from "./support/network.ts";

const NODES = ["kafka-1", "kafka-2", "kafka-3"];
const KAFKAJS = kafkaJs();

/** Commits one transaction and aborts another, and reads the topic in a group. */
const TRANSACT =
  `const { Kafka } = require("kafkajs"), [, brokers, topic] = process.argv;
(async () => {
  const kafka = new Kafka({ brokers: brokers.split(","), logLevel: 0 });
  const producer = kafka.producer({ transactionalId: topic });
  await producer.connect();
  for (const value of ["abort", "commit"]) {
    const transaction = await producer.transaction();
    await transaction.send({ topic, messages: [{ value }] });
    await transaction[value]();
  }
  const consumer = kafka.consumer({ groupId: topic });
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message, partition }) => {
    await consumer.commitOffsets([{ topic, partition, offset: String(+message.offset + 1) }]);
    console.log(String(message.value));
    process.exit(0);
  } });
})();`;

function readServices(name: string) {
  const url = new URL(`../../deploy/compose/${name}`, import.meta.url);
  return parse(Deno.readTextFileSync(url), { merge: true }).services;
}

const produce = (compose, place, brokers) =>
  compose.run(place, [
    "sh",
    "-c",
    `echo one | kcat -P -b ${brokers} -t events`,
  ]);
const consume = (compose, place, brokers) =>
  compose.run(place, ["kcat", "-Ceq", "-b", brokers, "-t", "events"]).output();
const transact = (compose, place, brokers) =>
  compose.run(place, ["node", "-e", TRANSACT, brokers, place], KAFKAJS.env)
    .output();
const shell = (compose, script, name = "kafka") =>
  compose.exec(name, ["sh", "-ec", script]);

testWith(
  allOf(isolatedNetwork(), kcat(), netcat(), KAFKAJS),
  "the image replaces a Kafka container",
  async (t) => {
    const root = await Deno.makeTempDir({ prefix: "proglog-container-" });
    try {
      const image = await Image.build(`${root}/image`);
      await Network.use(
        ["inner", "outer", "kafka", "certs", ...NODES],
        async (network) => {
          for (const [name, test] of Object.entries(STEPS)) {
            const directory = `${root}/${test.name}`;
            await t.step(
              name,
              () =>
                test((services) =>
                  new Compose(services, { image, network, directory })
                ),
            );
          }
        },
      );
    } finally {
      await Deno.remove(root, { recursive: true });
    }
  },
);

const STEPS = {
  "one-node.yaml serves both networks, and keeps records and revocations":
    oneNode,
  "a service for Confluent's image keeps its volume, user and health checks":
    confluentService,
  "an unusable service fails with the cause": unusableServices,
  ...IS_FULL_SIZE &&
    {
      "three-nodes.yaml keeps its records when a node is recreated": threeNodes,
    },
};

async function oneNode(createProject): Promise<void> {
  await using compose = createProject(readServices("one-node.yaml"));
  await compose.start("kafka");
  // This client connects as soon as the port opens, and does not retry a denial.
  await compose.run("inner", [
    "timeout",
    "120",
    "sh",
    "-c",
    "until nc -z kafka 29092; do sleep 0.01; done; echo one | kcat -P -b kafka:29092 -t events",
  ]).output();
  assert.equal(await consume(compose, "outer", "localhost:9092"), "one\n");
  assert.deepEqual(
    await Promise.all([
      transact(compose, "inner", "kafka:29092"),
      transact(compose, "outer", "localhost:9092"),
    ]),
    ["commit\n", "commit\n"],
  );
  for (const port of ["8400", "8401", "8402"]) {
    assert.equal(
      (await compose.run("inner", ["nc", "-z", "kafka", port]).exited).code,
      1,
      port,
    );
  }
  await compose.exec("kafka", compose.host.image.healthCheck).output();
  assert.match(await shell(compose, "proglog status").output(), /^healthy/);
  const rules = await shell(
    compose,
    "proglog access revoke '*anonymous' 'all:transaction:*' >/dev/null; proglog access export",
  ).output();
  assert.deepEqual(rules.match(/(?<=^allow \*anonymous ).*/gm).sort(), [
    "all:*",
    "all:group:*",
    "describe-configs:cluster",
    "describe:cluster",
  ]);
  await compose.remove("kafka", "SIGKILL");

  await compose.start("kafka");
  await compose.untilHealthy("kafka");
  assert.equal(await consume(compose, "inner", "kafka:29092"), "one\n");
  assert.equal(await shell(compose, "proglog access export").output(), rules);
  await shell(compose, "proglog status --check").output();
  assert.match(
    await (await compose.remove("kafka", "SIGTERM")).output(),
    /state=existing/,
  );
}

/** The settings are from getsentry/self-hosted and confluentinc/cp-all-in-one. */
async function confluentService(createProject): Promise<void> {
  const kafka = {
    environment: {
      KAFKA_LISTENERS:
        "PLAINTEXT://kafka:29092,CONTROLLER://kafka:29093,HOST://0.0.0.0:9092",
      KAFKA_ADVERTISED_LISTENERS:
        "PLAINTEXT://kafka:29092,HOST://localhost:9092",
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP:
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT",
      KAFKA_MESSAGE_MAX_BYTES: "50000000",
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false",
      KAFKA_NUM_PARTITIONS: "2",
      PROGLOG_KAFKA_PARTITIONS: "3",
      KAFKA_OPTS: "-Dpassword=secret",
    },
    volumes: ["data:/var/lib/kafka/data"],
    healthcheck: {
      test: [
        "CMD-SHELL",
        "kafka-broker-api-versions --bootstrap-server=localhost:9092",
      ],
    },
  };
  await using compose = createProject({ kafka });
  // Confluent's image leaves a volume that its user and group 0 can write to.
  const volume = compose.volume("data");
  Deno.mkdirSync(volume);
  Deno.writeTextFileSync(`${volume}/meta.properties`, "node.id=1\n");
  Deno.chownSync(volume, 1000, 0);
  Deno.chmodSync(volume, 0o770);
  const container = await compose.start("kafka");
  await compose.untilHealthy("kafka");
  assert.match(container.text, /ignoring Kafka variables names=KAFKA_OPTS\n/);
  assert.doesNotMatch(container.text, /secret/);
  assert.match(container.text, /neither serves nor changes Kafka's data/);
  assert.ok(existsSync(`${volume}/proglog/node`));
  assert.equal(
    Deno.readTextFileSync(`${volume}/meta.properties`),
    "node.id=1\n",
  );
  assert.match(
    await compose.run("inner", [
      "kcat",
      "-L",
      "-b",
      "kafka:29092",
      "-t",
      "large",
    ]).output(),
    /Unknown topic/,
  );
  assert.equal(
    await compose.run("inner", [
      "node",
      "-e",
      `(async () => {
    const kafka = new (require("kafkajs").Kafka)({ brokers: ["kafka:29092"], logLevel: 0 });
    const admin = kafka.admin(), producer = kafka.producer();
    await admin.createTopics({ topics: [{ topic: "large" }] });
    await producer.connect();
    await producer.send({ topic: "large", messages: [{ value: Buffer.alloc(12e6) }] });
    console.log((await admin.fetchTopicOffsets("large")).map(({ high }) => high).sort().join());
    process.exit(0);
  })()`,
    ], KAFKAJS.env).output(),
    "0,0,1\n",
  );
  assert.equal(
    await shell(
      compose,
      "/opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:29092 --list",
    ).output(),
    "default\nlarge\n",
  );
  await shell(
    compose,
    "cub kafka-ready -b localhost:9092 1 20; kafka-cluster cluster-id --bootstrap-server :9092",
  ).output();
  assert.equal(
    (await shell(
      compose,
      "kafka-topics --list --bootstrap-server localhost:29093",
    ).exited).code,
    1,
  );
  assert.match(
    (await shell(compose, "kafka-topics --create --topic a").exited).text,
    /no Kafka tools/,
  );
  await compose.remove("kafka", "SIGKILL");

  Object.assign(kafka, { user: "1000", volumes: ["new:/bitnami/kafka"] });
  await compose.start("kafka");
  await compose.untilHealthy("kafka");
  await shell(compose, "proglog status").output();
  assert.equal(
    Deno.statSync(`${compose.volume("new")}/proglog/node`).uid,
    1000,
  );
}

async function unusableServices(createProject): Promise<void> {
  const environment = { KAFKA_LISTENERS: "PLAINTEXT://:9092" };
  for (
    const [kafka, message] of [
      [
        { environment: { ...environment, KAFKA_SUPER_USERS: "User:a" } },
        /KAFKA_SUPER_USERS asks for security/,
      ],
      [{
        environment: { ...environment, KAFKA_LOG_DIRS: "/data" },
        volumes: ["root:/data"],
      }, /Cannot create \/data\/proglog/],
      // In these cases the agent needs its usual certificates.
      [{ environment, command: ["agent"] }, /\/etc\/proglog\/\w+\.pem/],
      [
        { environment: { KAFKA_PORT: "tcp://10.0.0.1:9092" } },
        /\/etc\/proglog\/\w+\.pem/,
      ],
    ]
  ) {
    await using compose = createProject({ kafka });
    const { code, text } = await (await compose.start("kafka")).exited;
    assert.notEqual(code, 0);
    assert.match(text, message);
  }
}

async function threeNodes(createProject): Promise<void> {
  await using compose = createProject(readServices("three-nodes.yaml"));
  await (await compose.start("certs")).output();
  assert.ok(!existsSync(`${compose.volume("certs")}/ca-key.pem`));
  for (const name of NODES) await compose.start(name);
  for (const name of NODES) await compose.untilHealthy(name);
  await produce(compose, "outer", "localhost:9094").output();
  assert.equal(await transact(compose, "inner", "kafka-2:29092"), "commit\n");
  await compose.remove("kafka-1", "SIGKILL");
  // `docker compose up` runs this service again.
  await (await compose.start("certs")).output();
  await compose.start("kafka-1");
  await compose.untilHealthy("kafka-1");
  assert.equal(await consume(compose, "outer", "localhost:9092"), "one\n");
  await shell(compose, "proglog status --wait --timeout 60s", "kafka-1")
    .output();
}
