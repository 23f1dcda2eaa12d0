/** Tests the translation of Kafka's variables with the settings of public Compose files. */
import assert from "node:assert/strict";
import { translateKafkaVariables } from "../../../../../cli/commands/agent/container/kafka_variables.ts";

/** Translates NAME=VALUE pairs, whose names lack the prefix KAFKA_. */
function translate(pairs: string, { file = {}, ...node } = {}) {
  const variables = pairs.trim().split(/\s+/).map((pair) =>
    `KAFKA_${pair}`.split(/=(.*)/)
  );
  const result = translateKafkaVariables(
    Object.fromEntries(variables),
    { hostName: "c0ffee", isStandalone: true, isUnconfigured: false, ...node },
    { path: "server.properties", properties: new Map(Object.entries(file)) },
  );
  const texts = Object.entries(result?.settings ?? {}).map((
    [name, { text }],
  ) => [name, text]);
  return result && { ...result, settings: Object.fromEntries(texts) };
}

const KRAFT =
  `PROCESS_ROLES=broker,controller NODE_ID=1 CONTROLLER_LISTENER_NAMES=CONTROLLER
  CONTROLLER_QUORUM_VOTERS=1@broker:29093`;
const HOST_MAP =
  "LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT";
const PLAIN = "LISTENERS=PLAINTEXT://:9092";

/** The source of each case, its variables, and the expected settings. */
const PUBLIC_FILES = [
  [
    "apache/kafka, docker/examples, single node",
    `${KRAFT} ${HOST_MAP} LISTENERS=CONTROLLER://:29093,PLAINTEXT_HOST://:9092,PLAINTEXT://:19092
    ADVERTISED_LISTENERS=PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092
    OFFSETS_TOPIC_REPLICATION_FACTOR=1 LOG_DIRS=/tmp/kraft-combined-logs`,
    {
      "kafka-addr":
        "PLAINTEXT_HOST=plaintext://0.0.0.0:9092,PLAINTEXT=plaintext://0.0.0.0:19092",
      "advertise-kafka-addr":
        "PLAINTEXT_HOST=localhost:9092,PLAINTEXT=broker:19092",
    },
  ],
  [
    "confluentinc/cp-all-in-one, KRaft",
    `${KRAFT} ${HOST_MAP} JMX_PORT=9101
    LISTENERS=PLAINTEXT://broker:29092,CONTROLLER://broker:29093,PLAINTEXT_HOST://0.0.0.0:9092
    ADVERTISED_LISTENERS=PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:9092`,
    {
      "kafka-addr":
        "PLAINTEXT=plaintext://broker:29092,PLAINTEXT_HOST=plaintext://0.0.0.0:9092",
      "advertise-kafka-addr":
        "PLAINTEXT=broker:29092,PLAINTEXT_HOST=localhost:9092",
    },
  ],
  [
    "conduktor/kafka-stack-docker-compose, one broker with ZooKeeper",
    `BROKER_ID=1 ZOOKEEPER_CONNECT=zoo1:2181 OFFSETS_TOPIC_REPLICATION_FACTOR=1
    ADVERTISED_LISTENERS=LISTENER_DOCKER_INTERNAL://kafka1:19092,LISTENER_DOCKER_EXTERNAL://127.0.0.1:9092
    LISTENER_SECURITY_PROTOCOL_MAP=LISTENER_DOCKER_INTERNAL:PLAINTEXT,LISTENER_DOCKER_EXTERNAL:PLAINTEXT`,
    {
      "kafka-addr":
        "LISTENER_DOCKER_INTERNAL=plaintext://0.0.0.0:19092,LISTENER_DOCKER_EXTERNAL=plaintext://0.0.0.0:9092",
      "advertise-kafka-addr":
        "LISTENER_DOCKER_INTERNAL=kafka1:19092,LISTENER_DOCKER_EXTERNAL=127.0.0.1:9092",
    },
  ],
  [
    "bitnami/containers, the README of kafka",
    `CFG_NODE_ID=0 CFG_PROCESS_ROLES=controller,broker CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093
    CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
    CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT`,
    {
      "kafka-addr": "PLAINTEXT=plaintext://0.0.0.0:9092",
      "advertise-kafka-addr": "PLAINTEXT=c0ffee:9092",
    },
  ],
  [
    "getsentry/self-hosted, with ZooKeeper",
    `ZOOKEEPER_CONNECT=zookeeper:2181 ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092
    LOG_RETENTION_HOURS=24 MESSAGE_MAX_BYTES=50000000 MAX_REQUEST_SIZE=50000000`,
    {
      "kafka-addr": "PLAINTEXT=plaintext://0.0.0.0:9092",
      "advertise-kafka-addr": "PLAINTEXT=kafka:9092",
      "retention-age": "24h",
      "record-bytes-max": "50000000",
      "message-bytes-max": "50001024",
    },
  ],
  [
    "PostHog's image ghcr.io/posthog/kafka-container",
    `BROKER_ID=1001 CFG_RESERVED_BROKER_MAX_ID=1001 CFG_ZOOKEEPER_CONNECT=zookeeper:2181
    CFG_LISTENERS=PLAINTEXT://:9092 CFG_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092
    LOG_RETENTION_MS=3600000 LOG_RETENTION_HOURS=1`,
    {
      "kafka-addr": "PLAINTEXT=plaintext://0.0.0.0:9092",
      "advertise-kafka-addr": "PLAINTEXT=kafka:9092",
      "retention-age": "3600000ms",
    },
  ],
  [
    "testcontainers/testcontainers-java, KafkaHelper",
    `PROCESS_ROLES=broker,controller NODE_ID=1 CONTROLLER_LISTENER_NAMES=CONTROLLER
    LISTENERS=PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094
    LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
    LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807`,
    {
      "kafka-addr":
        "PLAINTEXT=plaintext://0.0.0.0:9092,BROKER=plaintext://0.0.0.0:9093",
      "advertise-kafka-addr": "PLAINTEXT=c0ffee:9092,BROKER=c0ffee:9093",
    },
  ],
  [
    "wurstmeister/kafka-docker, single broker",
    "ADVERTISED_HOST_NAME=192.168.99.100 CREATE_TOPICS=test:1:1 ZOOKEEPER_CONNECT=zookeeper:2181",
    {
      "kafka-addr": "PLAINTEXT=plaintext://0.0.0.0:9092",
      "advertise-kafka-addr": "PLAINTEXT=192.168.99.100:9092",
    },
  ],
];

for (const [source, variables, settings] of PUBLIC_FILES) {
  Deno.test(`translateKafkaVariables() accepts the settings of ${source}`, () => {
    assert.deepEqual(translate(variables).settings, settings);
  });
}

Deno.test("translateKafkaVariables() needs a listener variable", () => {
  const injected =
    `PORT=tcp://10.0.0.1:9092 SERVICE_HOST=10.0.0.1 SERVICE_PORT_SSL=9093
    SSL_PORT=tcp://10.0.0.2:9093 PORT_9092_TCP_ADDR=10.0.0.1`;
  assert.equal(translate(`${injected} SASL_PASSWORD=x LISTENERS=`), undefined);
  assert.deepEqual(translate(`${injected} ${PLAIN}`).unneeded, []);
});

Deno.test("translateKafkaVariables() translates the defaults of a broker", () => {
  const read = (pairs) =>
    Object.entries(translate(`${PLAIN} ${pairs}`).settings).slice(2).join(" ");
  for (
    const [pairs, expected] of [
      ["NUM_PARTITIONS=2 CFG_NUM_PARTITIONS=3", "kafka-partitions,3"],
      ["LOG_RETENTION_HOURS=1 LOG_RETENTION_MINUTES=5", "retention-age,5m"],
      ["LOG_RETENTION_HOURS=1 LOG_RETENTION_MS=-1", "retention-age,none"],
      ["LOG_RETENTION_MS=9223372036854775807", "retention-age,none"],
      ["LOG_RETENTION_BYTES=1000", "retention-bytes,1000"],
      ["LOG_RETENTION_HOURS=1 LOG_CLEANUP_POLICY=delete", "retention-age,1h"],
      ["BROKER_RACK=a", "kafka-rack,a"],
      ["DELETE_TOPIC_ENABLE=true GROUP_SHARE_DELIVERY_COUNT_LIMIT=5", ""],
      ["HEAP_OPTS=-Xmx1G NUM_IO_THREADS=8 COMPRESSION_TYPE=lz4", ""],
      ["LOG_MESSAGE_TIMESTAMP_AFTER_MAX_MS=9223372036854775807", ""],
      ["MESSAGE_MAX_BYTES=2000000", "record-bytes-max,2000000"],
      [
        "TRANSACTION_MAX_TIMEOUT_MS=7200000",
        "transaction-timeout-max,7200000ms",
      ],
      [
        "TRANSACTIONAL_ID_EXPIRATION_MS=60000",
        "transactional-id-expiry,60000ms",
      ],
      ["OFFSETS_RETENTION_MINUTES=10", "group-expiry,10m"],
    ]
  ) assert.equal(read(pairs), expected, pairs);
  assert.equal(translate(PLAIN).createsTopics, true);
  assert.equal(
    translate(`${PLAIN} AUTO_CREATE_TOPICS_ENABLE=False`).createsTopics,
    false,
  );
});

Deno.test("translateKafkaVariables() keeps Bitnami's port if only the advertised one differs", () => {
  assert.deepEqual(
    translate("CFG_ADVERTISED_LISTENERS=PLAINTEXT://localhost:29092").settings,
    {
      "kafka-addr": "PLAINTEXT=plaintext://0.0.0.0:9092",
      "advertise-kafka-addr": "PLAINTEXT=localhost:29092",
    },
  );
});

Deno.test("translateKafkaVariables() applies the port beside an advertised host name", () => {
  assert.deepEqual(translate("ADVERTISED_HOST_NAME=a PORT=9094").settings, {
    "kafka-addr": "PLAINTEXT=plaintext://0.0.0.0:9094",
    "advertise-kafka-addr": "PLAINTEXT=a:9094",
  });
});

Deno.test("translateKafkaVariables() accepts security settings that protect no client", () => {
  const { unneeded } = translate(
    `${PLAIN},CONTROLLER://:9093 ZOOKEEPER_SASL_ENABLED=true
    LISTENER_SECURITY_PROTOCOL_MAP=SSL:SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:SSL
    SSL_CLIENT_AUTH=none SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=`,
  );
  assert.deepEqual(unneeded, [
    "KAFKA_SSL_CLIENT_AUTH",
    "KAFKA_ZOOKEEPER_SASL_ENABLED",
  ]);
});

Deno.test("translateKafkaVariables() rejects the last variable of each case, without its value", () => {
  const cases = {
    "asks for security": [
      "LISTENERS=SASL_PLAINTEXT://secret:9092",
      "ADVERTISED_LISTENERS=PLAINTEXT://a:9092,SSL://secret:9093",
      `${PLAIN} LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SASL_SSL`,
      `${PLAIN} SSL_KEYSTORE_PASSWORD=secret`,
      `${PLAIN} LISTENER_NAME_A_PLAIN_SASL_JAAS_CONFIG=secret`,
      `${PLAIN} CFG_AUTHORIZER_CLASS_NAME=secret`,
      `${PLAIN} SUPER_USERS=User:secret`,
      `${PLAIN} CLIENT_PASSWORDS=secret`,
    ],
    "indicates several Kafka servers": [
      `${PLAIN} PROCESS_ROLES=broker,controller CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093`,
      `${PLAIN} CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:9093,b:9093`,
      `${PLAIN} PROCESS_ROLES=broker CONTROLLER_QUORUM_VOTERS=1@a:9093 NODE_ID=3`,
      `${PLAIN} ZOOKEEPER_CONNECT=a:2181 BROKER_ID=2`,
      `${PLAIN} BROKER_ID=1 OFFSETS_TOPIC_REPLICATION_FACTOR=3`,
    ],
    "has no listener for clients. If this service is only a controller, remove it":
      [
        "PROCESS_ROLES=controller LISTENERS=CONTROLLER://:9093",
      ],
    "has a placeholder": [
      `${PLAIN} ADVERTISED_LISTENERS=PLAINTEXT://_{HOSTNAME_COMMAND}:9092`,
    ],
    "lacks the advertised B": [`ADVERTISED_LISTENERS=B://a:1 ${PLAIN}`],
    "has no protocol for A": [
      "LISTENERS=A://:1 LISTENER_SECURITY_PROTOCOL_MAP=B:PLAINTEXT",
    ],
    "must be a list": [
      "LISTENERS=secret:9092",
      "LISTENERS=PLAINTEXT://${secret}:9092",
    ],
    "asks for a behavior": [
      `${PLAIN} LOG_CLEANUP_POLICY=compact`,
      `${PLAIN} CFG_LOG_CLEANUP_POLICY=delete,compact`,
      `${PLAIN} LOG_MESSAGE_TIMESTAMP_TYPE=LogAppendTime`,
      `${PLAIN} LOG_CLEANER_MIN_COMPACTION_LAG_MS=60000`,
      `${PLAIN} DELETE_TOPIC_ENABLE=false`,
      `${PLAIN} GROUP_SHARE_DELIVERY_COUNT_LIMIT=2`,
    ],
    "needs a listener": ["LOG_RETENTION_HOURS=1"],
    "must be true or false": [`${PLAIN} AUTO_CREATE_TOPICS_ENABLE=0`],
    "is not an integer": [`${PLAIN} NUM_PARTITIONS=secret`],
  };
  for (const [reason, all] of Object.entries(cases)) {
    for (const pairs of all) {
      const [name] = pairs.split(" ").at(-1).split("=");
      const message = new RegExp(`^KAFKA_${name} ${reason}(?!.*secret)`);
      assert.throws(() => translate(pairs), { message }, pairs);
    }
  }
});

Deno.test("translateKafkaVariables() names every variable that indicates a cluster", () => {
  const pairs =
    `${PLAIN} BROKER_ID=2 DEFAULT_REPLICATION_FACTOR=3 OFFSETS_TOPIC_REPLICATION_FACTOR=3`;
  assert.throws(() => translate(pairs), {
    message:
      /^KAFKA_OFFSETS_\w+ .* remove the variable and KAFKA_DEFAULT_\w+ and KAFKA_BROKER_ID, /,
  });
});

Deno.test("translateKafkaVariables() accepts a lone broker, and any broker that joins a cluster", () => {
  assert.equal(translate(`${PLAIN} ${KRAFT}`).hasExternalController, false);
  assert.equal(
    translate(`${PLAIN} ZOOKEEPER_CONNECT=a:2181`).hasExternalController,
    true,
  );
  assert.ok(translate(`${PLAIN} ${KRAFT} DEFAULT_REPLICATION_FACTOR=3`));
  assert.ok(
    translate(
      `${PLAIN} PROCESS_ROLES=broker CONTROLLER_QUORUM_VOTERS=1@a:9093 NODE_ID=2`,
    ),
  );
  assert.ok(translate(`${PLAIN} BROKER_ID=3`, { isStandalone: false }));
});

Deno.test("translateKafkaVariables() opens no more than loopback unless plaintext is chosen", () => {
  const node = { hostName: "c0ffee", isStandalone: true, isUnconfigured: true };
  const implied = translateKafkaVariables({}, node);
  assert.equal(
    implied.settings["kafka-addr"].text,
    "PLAINTEXT=plaintext://127.0.0.1:9092",
  );
  assert.equal(implied.isLoopbackOnly, true);
  const environment = { ALLOW_PLAINTEXT_LISTENER: "yes" };
  const chosen = translateKafkaVariables(environment, node);
  assert.equal(
    chosen.settings["kafka-addr"].text,
    "PLAINTEXT=plaintext://0.0.0.0:9092",
  );
  assert.equal(chosen.isLoopbackOnly, false);
  assert.equal(
    translateKafkaVariables(environment, { ...node, isUnconfigured: false }),
    undefined,
  );
  assert.throws(() => translate("CLIENT_USERS=a", node), /asks for security/);
});

Deno.test("translateKafkaVariables() names all variables that ask for security", () => {
  assert.throws(
    () => translate(`${PLAIN} CLIENT_USERS=a CLIENT_PASSWORDS=b`),
    /KAFKA_CLIENT_USERS asks for security.* applies to KAFKA_CLIENT_PASSWORDS/,
  );
});

Deno.test("translateKafkaVariables() returns the declared topics", () => {
  const read = (variables) =>
    translateKafkaVariables(
      { KAFKA_LISTENERS: "PLAINTEXT://:9092", ...variables },
      { hostName: "c0ffee", isStandalone: true },
    ).topics;
  const expected = [
    { name: "a", partitionCount: 2, configs: {} },
    {
      name: "b.c",
      partitionCount: 1,
      configs: { "cleanup.policy": "compact,delete" },
    },
    { name: "delete", partitionCount: 3, configs: {} },
  ];
  const entries = ["a:2:1", "b.c:1:3:compact,delete", "delete:3"];
  for (const separator of [",", ", ", ",\n", "\n", " "]) {
    const KAFKA_CREATE_TOPICS = entries.join(separator) + separator;
    assert.deepEqual(read({ KAFKA_CREATE_TOPICS }), expected, separator);
  }
  for (const quote of [`"`, "'"]) {
    const KAFKA_CREATE_TOPICS = quote + entries.join(",") + quote;
    assert.deepEqual(read({ KAFKA_CREATE_TOPICS }), expected, quote);
  }
  for (const [text, separator] of [[";", ";"], ["\n", "$'\n'"], [",", ""]]) {
    const variables = {
      KAFKA_CREATE_TOPICS: entries.join(text),
      KAFKA_CREATE_TOPICS_SEPARATOR: separator,
    };
    assert.deepEqual(read(variables), expected, separator);
  }
});

Deno.test("translateKafkaVariables() rejects topics that it would not create", () => {
  for (const topics of ["a:0:1", "a:x:1", "a/b:1:1", "a:1:1:x", '"a:1:1']) {
    assert.throws(
      () => translate(`${PLAIN} CREATE_TOPICS=${topics}`),
      /KAFKA_CREATE_TOPICS .* NAME:PARTITIONS/,
      topics,
    );
  }
  assert.throws(
    () => translate("CREATE_TOPICS=a:1:1"),
    /KAFKA_CREATE_TOPICS needs .*KAFKA_LISTENERS/,
  );
});

Deno.test("translateKafkaVariables() accepts only a built-in authorizer that allows everyone", () => {
  const standard =
    "AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
  const allow = "ALLOW_EVERYONE_IF_NO_ACL_FOUND";
  assert.deepEqual(
    translate(`${PLAIN} ${standard} ${allow}=true SUPER_USERS=User:a`).unneeded,
    [],
  );
  for (
    const pairs of [
      standard,
      `${standard} ${allow}=false`,
      `AUTHORIZER_CLASS_NAME=com.example.PolicyAuthorizer ${allow}=true`,
      `${standard} ${allow}=true SASL_ENABLED_MECHANISMS=PLAIN`,
    ]
  ) assert.throws(() => translate(`${PLAIN} ${pairs}`), /asks for security/);
});

Deno.test("translateKafkaVariables() reads server.properties, and lets variables override it", () => {
  const file = {
    "listeners": "PLAINTEXT://:9092",
    "num.partitions": "4",
    "log.retention.hours": "2",
    "num.io.threads": "8",
    "ssl.keystore.location": "",
  };
  const { settings, unneeded } = translate("NUM_PARTITIONS=5", { file });
  assert.deepEqual(settings, {
    "kafka-addr": "PLAINTEXT=plaintext://0.0.0.0:9092",
    "advertise-kafka-addr": "PLAINTEXT=c0ffee:9092",
    "kafka-partitions": "5",
    "retention-age": "2h",
  });
  assert.deepEqual(unneeded, ["num.io.threads"]);
});

Deno.test("translateKafkaVariables() rejects the security of server.properties even if a variable overrides it", () => {
  for (
    const [key, value, pairs] of [
      ["listeners", "SASL_PLAINTEXT://:9092", ""],
      [
        "listener.security.protocol.map",
        "PLAINTEXT:SASL_PLAINTEXT",
        "LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT",
      ],
      ["ssl.client.auth", "required", "SSL_CLIENT_AUTH=none"],
      ["listener.name.a.scram-sha-256.sasl.jaas.config", "secret", ""],
    ]
  ) {
    assert.throws(
      () => translate(`${PLAIN} ${pairs}`, { file: { [key]: value } }),
      { message: new RegExp(`^${key} in server.properties asks for security`) },
    );
  }
});
