/**
 * Runs the container image in place of Kafka's: the files of deploy/compose, and services
 * with the settings of public Compose files. All clients have their default settings.
 */
import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { parse } from "yaml";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { curl, kafkaJs, kcat, netcat } from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { IS_FULL_SIZE } from "../support/scale.ts";
import { Compose } from "./support/compose.ts";
import {
  ADMIN,
  createAdminScript,
  createCallScript,
} from "./support/console_visit.ts";
import { Image } from "./support/kubernetes/image.ts";
import { isolatedNetwork, Network } from "./support/network.ts";
import { until } from "./support/process.ts";
import { START_SEQUENCES } from "./support/testcontainers.ts";

const READY = /Kafka Server started/;
const NODES = ["kafka-1", "kafka-2", "kafka-3"];
const CONSOLE = ["console-certs", "console"];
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

function readFile(name: string): string {
  const url = new URL(`../../deploy/compose/${name}`, import.meta.url);
  return Deno.readTextFileSync(url);
}

/** Returns the services of a file, as Compose reads them in an empty environment. */
function readServices(name: string) {
  const text = readFile(name).replaceAll(/\$\{\w+:-\}/g, '""');
  return parse(text, { merge: true }).services;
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
const listTopics = (compose, place, visit) =>
  compose.run(place, ["sh", "-c", createCallScript(visit, "Topics/List")]);

testWith(
  allOf(isolatedNetwork(), curl(), kcat(), netcat(), KAFKAJS),
  "the image replaces a Kafka container",
  async (t) => {
    const root = await Deno.makeTempDir({ prefix: "proglog-container-" });
    try {
      const image = await Image.build(`${root}/image`);
      await Network.use(
        ["inner", "outer", "kafka", "redpanda", "certs", ...CONSOLE, ...NODES],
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
  "one-node.yaml serves both networks and a console, and keeps records and revocations":
    oneNode,
  "a service for Confluent's image keeps its volume, user and health checks":
    confluentService,
  "a service keeps its start script, server.properties and declared topics":
    scriptedService,
  "a service without variables serves only its own container": bareService,
  "a service for Redpanda's image keeps its command and health check":
    redpandaService,
  "the start sequences of Testcontainers serve clients": testcontainers,
  "a listener that a published port may miss has a warning":
    unreachableServices,
  "an unusable service fails with the cause": unusableServices,
  ...IS_FULL_SIZE &&
    {
      "three-nodes.yaml keeps its records when a node is recreated": threeNodes,
      "the consoles of three-nodes.yaml survive a killed leader": threeConsoles,
      "one-node.yaml starts its console with new volumes": newConsole,
    },
};

async function oneNode(createProject): Promise<void> {
  const services = readServices("one-node.yaml");
  const { environment } = services.kafka;
  // The node starts as it did from the file of 0.8.0, which had only Kafka's variables.
  services.kafka.environment = Object.fromEntries(
    Object.entries(environment).filter(([name]) => name.startsWith("KAFKA_")),
  );
  await using compose = createProject(services);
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
    "proglog access revoke '*anonymous' 'all:transaction:*' --yes >/dev/null; proglog access export",
  ).output();
  assert.deepEqual(rules.match(/(?<=^allow \*anonymous ).*/gm).sort(), [
    "all:*",
    "all:group:*",
    "describe-configs:cluster",
    "describe:cluster",
  ]);
  await compose.remove("kafka", "SIGKILL");
  const readCertificates = () =>
    ["ca.pem", "root-client.pem"].map((name) =>
      Deno.readTextFileSync(`${compose.volume("data")}/data/certs/${name}`)
    );
  const certificates = readCertificates();

  services.kafka.environment = environment;
  await compose.start("kafka");
  await compose.untilHealthy("kafka");
  assert.equal(await consume(compose, "inner", "kafka:29092"), "one\n");
  assert.equal(await shell(compose, "proglog access export").output(), rules);
  await shell(compose, "proglog status --check").output();
  assert.deepEqual(readCertificates(), certificates);
  const visit = await startConsole(compose, "one-node.yaml");
  assert.match(await listTopics(compose, "outer", visit).output(), /"events"/);
  assert.match(
    await (await compose.remove("kafka", "SIGTERM")).output(),
    /state=existing/,
  );
}

/** Follows a file's instructions for its console, and returns the administrator's visit. */
async function startConsole(compose, file: string) {
  const instructions = readFile(file);
  const [, node] = /compose exec (\S+) proglog users/.exec(instructions)!;
  await (await compose.start("console-certs")).output();
  await compose.start("console");
  await shell(compose, createAdminScript(instructions), node).output();
  await compose.untilHealthy("console");
  const volume = compose.volume("console");
  assert.deepEqual(
    readdirSync(volume).sort(),
    ["ca.pem", "console-ca.pem", "server-key.pem", "server.pem"],
  );
  const flags = `--cacert ${volume}/console-ca.pem`;
  return { url: "https://localhost:8500", flags, login: ADMIN };
}

async function newConsole(createProject): Promise<void> {
  await using compose = createProject(readServices("one-node.yaml"));
  await compose.start("kafka");
  await compose.untilHealthy("kafka");
  const visit = await startConsole(compose, "one-node.yaml");
  // A later `up` keeps the certificate that the browser trusts.
  await (await compose.start("console-certs")).output();
  assert.match(await listTopics(compose, "outer", visit).output(), /"default"/);
  const stranger = listTopics(compose, "outer", { ...visit, login: undefined });
  assert.match((await stranger.exited).text, /error: 401/);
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
      PROGLOG_CONSOLE_ADDR: ":8500",
      KAFKA_OPTS: "-Dpassword=secret",
    },
    volumes: ["data:/var/lib/kafka/data"],
    healthcheck: {
      test: [
        "CMD-SHELL",
        "/usr/bin/kafka-broker-api-versions --bootstrap-server=localhost:9092 --version",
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
  assert.match(container.text, /not needed here names=KAFKA_OPTS\n/);
  assert.match(container.text, /MESSAGE_MAX_BYTES applies only in part/);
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
      "/opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:29092 --list '||' exit 1",
    ).output(),
    "default\nlarge\n",
  );
  await compose.untilLogged("kafka", /serving the console/);
  assert.match(container.text, /console has no login .* anyone who reaches/);
  assert.match(
    await listTopics(compose, "inner", { url: "http://kafka:8500" }).output(),
    /"large"/,
  );
  for (const [pattern, expected] of [["lar", ""], ["none,l.*", "large\n"]]) {
    const list =
      `kafka-topics --bootstrap-server :9092 --list --topic '${pattern}'`;
    assert.equal(await shell(compose, list).output(), expected);
  }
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
    (await shell(compose, "kafka-topics --alter --topic a").exited).text,
    /no Kafka tools, and does not support the option --alter/,
  );
  assert.match(
    (await shell(compose, "kafka-configs.sh --alter").exited).text,
    /no Kafka tools, .* run the tool from a Kafka image/,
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

/** Returns the number of partitions of each topic, as a Kafka client sees them. */
async function countPartitions(compose, brokers: string) {
  const command = ["kcat", "-LJ", "-b", brokers];
  const { topics } = JSON.parse(await compose.run("inner", command).output());
  return Object.fromEntries(
    topics.map(({ topic, partitions }) => [topic, partitions.length]),
  );
}

async function scriptedService(createProject): Promise<void> {
  const kafka = {
    read_only: false,
    environment: { KAFKA_CREATE_TOPICS: "events:3:1, state:2:1:compact" },
    volumes: [
      "server.properties:/mnt/shared/config/server.properties",
      "data:/var/lib/kafka/data",
    ],
    command: [
      "bash",
      "-ec",
      `sed -i /ZOOKEEPER/d /etc/confluent/docker/configure
      echo "kafka-storage format -t $(kafka-storage random-uuid)" >> /etc/confluent/docker/ensure
      /etc/confluent/docker/ensure
      /etc/confluent/docker/run &
      kafka-topics.sh --create --zookeeper zookeeper:2181 --topic early --replication-factor 1
      wait`,
    ],
  };
  await using compose = createProject({ kafka });
  Deno.writeTextFileSync(
    compose.volume("server.properties"),
    `advertised.listeners = PLAINTEXT://kafka:9092
authorizer.class.name=kafka.security.authorizer.AclAuthorizer
allow.everyone.if.no.acl.found=true
`,
  );
  await compose.start("kafka");
  // This client would create the topic with one partition if it came first.
  await compose.run("inner", [
    "timeout",
    "120",
    "sh",
    "-c",
    "until nc -z kafka 9092; do sleep 0.01; done; echo one | kcat -P -b kafka:9092 -t events",
  ]).output();
  await compose.untilLogged("kafka", /created topic early/);
  const create =
    "kafka-topics --bootstrap-server kafka:9092 --create --topic=late --partitions 4";
  await shell(compose, `${create} --config retention.ms=60000`).output();
  const repeated = await shell(compose, create).exited;
  assert.equal(repeated.code, 1);
  assert.match(repeated.text, /its own container.*Otherwise:\n.*exists/);
  const settings = await shell(
    compose,
    "proglog topics describe state; proglog topics describe late",
  ).output();
  assert.match(settings, /cleanup\.policy\W+compact[^]*retention\.ms\W+60000/);
  await compose.remove("kafka", "SIGKILL");

  // A restart keeps the existing topics as they are, and creates the new ones.
  kafka.environment.KAFKA_CREATE_TOPICS = "events:1:1,new:2:1";
  kafka.command = [
    "/opt/kafka/bin/kafka-server-start.sh",
    "/opt/kafka/config/server.properties",
    "--override",
    "advertised.listeners=PLAINTEXT://kafka:19092",
    "--override",
    "listeners=PLAINTEXT://:19092",
  ];
  await compose.start("kafka");
  await compose.untilLogged("kafka", READY);
  assert.deepEqual(
    await countPartitions(compose, "kafka:19092"),
    { default: 1, early: 1, events: 3, late: 4, new: 2, state: 2 },
  );
  assert.equal(await consume(compose, "inner", "kafka:19092"), "one\n");
}

async function bareService(createProject): Promise<void> {
  await using compose = createProject({ kafka: {} });
  const container = await compose.start("kafka");
  await shell(compose, "cub kafka-ready -b localhost:9092 1 60").output();
  const { code, text } = await shell(
    compose,
    "cub kafka-ready -b localhost:9092 3 1",
  ).exited;
  assert.equal(code, 1);
  assert.match(text, /fewer than 3 brokers/);
  await compose.untilLogged("kafka", READY);
  assert.match(container.text, /only from inside .* set KAFKA_LISTENERS=/);
  await shell(compose, "echo one | kcat -P -b localhost:9092 -t events")
    .output();
  const probe = compose.run("inner", ["nc", "-z", "kafka", "9092"]);
  assert.equal((await probe.exited).code, 1);
  // The entry point passes a command to proglog even if a program has its name.
  const entrypoint = ["proglog-entrypoint", "groups", "--json"];
  assert.deepEqual(
    JSON.parse(await compose.exec("kafka", entrypoint).output()).groups,
    [],
  );
}

/** Runs the service with Redpanda's command, and then the reference's equivalent. */
async function redpandaService(createProject): Promise<void> {
  const blocks = await readCodeBlocks("docs/reference/container.md");
  const { code } = blocks.find(({ name }) => name === "redpanda")!;
  const equivalent = parse(code).services.redpanda;
  const services = {
    redpanda: {
      command: [
        "redpanda start",
        "--smp 1",
        "--kafka-addr",
        "internal://0.0.0.0:9092,external://0.0.0.0:19092",
        "--advertise-kafka-addr=internal://redpanda:9092,external://localhost:19092",
      ],
      ports: equivalent.ports,
      volumes: equivalent.volumes,
      healthcheck: {
        test: [
          "CMD-SHELL",
          "rpk cluster info --brokers redpanda:9092 && rpk cluster info -X brokers=redpanda:9092 && rpk cluster health --watch --exit-when-healthy && rpk cluster health | grep -E 'Healthy:.+true'",
        ],
      },
    },
  };
  await using compose = createProject(services);
  const container = await compose.start("redpanda");
  await compose.untilLogged("redpanda", READY);
  await compose.untilHealthy("redpanda");
  assert.match(container.text, /no Schema Registry/);
  await produce(compose, "outer", "localhost:19092").output();
  await compose.remove("redpanda", "SIGKILL");

  services.redpanda = equivalent;
  await compose.start("redpanda");
  await compose.untilHealthy("redpanda");
  assert.equal(await consume(compose, "inner", "redpanda:9092"), "one\n");
}

async function testcontainers(createProject): Promise<void> {
  for (const [module, sequence] of Object.entries(START_SEQUENCES)) {
    const { service, port, script, readyPattern } = sequence;
    const ports = [`32768:${port}`];
    await using compose = createProject({
      kafka: { ...service, ports, hostname: "kafka", read_only: false },
    });
    await compose.start("kafka");
    compose.copyScript("kafka", script("localhost:32768"));
    await compose.untilLogged("kafka", readyPattern);
    await produce(compose, "outer", "localhost:32768").output();
    const records = await consume(compose, "outer", "localhost:32768");
    assert.equal(records, "one\n", module);
  }
}

async function unusableServices(createProject): Promise<void> {
  const environment = { KAFKA_LISTENERS: "PLAINTEXT://:9092" };
  for (
    const [kafka, message] of [
      [
        { environment: { ...environment, KAFKA_SUPER_USERS: "User:a" } },
        /KAFKA_SUPER_USERS asks for security/,
      ],
      [
        {
          environment: { ...environment, KAFKA_LOG_DIRS: "/data" },
          volumes: ["root:/data"],
        },
        /Cannot create \/data\/proglog.*set `user:` to "\d+", the owner of \/data\b/,
      ],
      [
        { environment: { KAFKA_LISTENERS: "PLAINTEXT://192.0.2.7:9092" } },
        /Cannot listen on 192\.0\.2\.7:9092.*an address of this machine/,
      ],
      [
        { environment, command: ["kafka-server-start", "/missing.properties"] },
        /Cannot read \/missing.properties/,
      ],
      [
        {
          command: ["kafka-storage", "format", "--add-scram", "SCRAM-SHA-256"],
        },
        /--add-scram asks for security/,
      ],
      [
        {
          command: [
            "rpk",
            "redpanda",
            "start",
            "--set",
            "redpanda.enable_sasl=true",
          ],
        },
        /--set redpanda.enable_sasl is not supported/,
      ],
      [
        { command: ["redpanda", "start", "--seeds", "first:33145"] },
        /--seeds indicates several Redpanda servers.*three-nodes\.yaml/,
      ],
      [
        { environment: { ...environment, KAFKA_CREATE_TOPICS: "a:9999999:1" } },
        /Cannot create the declared topic "a"/,
      ],
      [
        {
          environment: {
            ...environment,
            "KAFKA_CFG_SSL.CLIENT.AUTH": "required",
          },
        },
        /KAFKA_CFG_SSL_CLIENT_AUTH asks for security/,
      ],
      // In these cases the agent needs its usual certificates.
      [
        { read_only: false, volumes: ["secret:/etc/proglog/secret"] },
        /\/etc\/proglog\/\w+\.pem/,
      ],
      [{ environment, command: ["agent"] }, /\/etc\/proglog\/\w+\.pem/],
      [
        {
          environment: {
            KAFKA_PORT: "tcp://10.0.0.1:9092",
            PROGLOG_KAFKA_ADDR: "127.0.0.1:9092",
          },
        },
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

async function unreachableServices(createProject): Promise<void> {
  for (
    const [environment, warning] of [
      [
        { KAFKA_LISTENERS: "PLAINTEXT://localhost:9092" },
        /KAFKA_LISTENERS has only loopback/,
      ],
      [
        { KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://localhost:9095" },
        /not on 9092: .* set KAFKA_LISTENERS/,
      ],
    ]
  ) {
    await using compose = createProject({ kafka: { environment } });
    await compose.start("kafka");
    await compose.untilLogged("kafka", warning);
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

/** Runs the console with logins, and on each node the console without. */
async function threeConsoles(createProject): Promise<void> {
  const services = readServices("three-nodes.yaml");
  for (const name of NODES) {
    services[name].environment.PROGLOG_CONSOLE_ADDR = ":8500";
  }
  await using compose = createProject(services);
  await (await compose.start("certs")).output();
  for (const name of NODES) await compose.start(name);
  for (const name of NODES) {
    await compose.untilHealthy(name);
    await compose.untilLogged(name, /serving the console/);
  }
  const login = await startConsole(compose, "three-nodes.yaml");
  const listVisits = (names: readonly string[]) => [
    ["outer", login],
    ...names.map((name) => ["inner", { url: `http://${name}:8500` }]),
  ];
  let topicCount = 0;
  const createTopic = (place, visit) => {
    const topic = { name: `topic-${topicCount++}`, partitionCount: 1 };
    const script = createCallScript(visit, "Topics/Create", topic);
    return compose.run(place, ["sh", "-c", script]);
  };
  for (const [place, visit] of listVisits(NODES)) {
    await createTopic(place, visit).output();
  }
  const findLeader = async (name: string) => {
    const { text } = await shell(compose, "proglog status", name).exited;
    return /led by (kafka-\d)/.exec(text)?.[1];
  };
  const leader = await findLeader("kafka-1");
  await compose.remove(leader, "SIGKILL");
  const survivors = NODES.filter((name) => name !== leader);
  await until(
    "another node leads",
    async () => survivors.includes(await findLeader(survivors[0])),
  );
  for (const [place, visit] of listVisits(survivors)) {
    await createTopic(place, visit).output();
  }
}
