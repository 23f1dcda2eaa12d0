/** Copies the settings, groups, ACLs and quotas of Apache Kafka with its authorizer. */
import assert from "node:assert/strict";
import { copyAccess } from "../../cli/commands/copy/kafka/access.ts";
import { copyGroups } from "../../cli/commands/copy/kafka/groups.ts";
import { readTopicSettings } from "../../cli/commands/copy/kafka/topic_settings.ts";
import { connectKafka } from "../../net/kafka_client/client.ts";
import { CREATE_ACLS } from "../../net/protocol/kafka/messages/acls.ts";
import {
  ALTER_CLIENT_QUOTAS,
  ALTER_USER_SCRAM_CREDENTIALS,
} from "../../net/protocol/kafka/messages/admin.ts";
import { FIND_COORDINATOR } from "../../net/protocol/kafka/messages/cluster.ts";
import { CONSUMER_GROUP_HEARTBEAT } from "../../net/protocol/kafka/messages/consumer_groups.ts";
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../net/protocol/kafka/messages/offsets.ts";
import { INIT_PRODUCER_ID } from "../../net/protocol/kafka/messages/records.ts";
import { CREATE_TOPICS } from "../../net/protocol/kafka/messages/topics.ts";
import * as transactions from "../../net/protocol/kafka/messages/transactions.ts";
import {
  array,
  int16,
  int32,
  nullableString,
  string,
  struct,
} from "../../net/protocol/kafka/schema.ts";
import {
  parseAcl,
  withSecuredTarget,
  withSides,
} from "../cli/commands/copy/kafka/sides.ts";
import { until } from "../e2e/support/process.ts";
import { startKafkaBroker } from "../interop/jvm/kafka_broker.ts";
import { kafkaJars } from "../interop/jvm/maven.ts";
import { KafkaClient } from "../support/kafka_client.ts";
import { testWith } from "../support/requirements.ts";

const WAIT_MS = 120_000;
const TOPICS = {
  orders: {},
  table: {
    "cleanup.policy": "compact",
    "min.compaction.lag.ms": "5",
    "segment.ms": "9000",
  },
  events: {
    "retention.ms": "-1",
    "message.timestamp.type": "LogAppendTime",
    "max.message.bytes": "5000000",
  },
  secret: {},
};
const SHARE_GROUP_HEARTBEAT = {
  key: 76,
  name: "ShareGroupHeartbeat",
  flexibleVersionMin: 0,
  request: struct({
    groupId: string,
    memberId: string,
    epoch: int32,
    rack: nullableString,
    topics: array(string),
  }),
  response: struct({ throttleTimeMs: int32, errorCode: int16 }),
};

testWith(
  kafkaJars(),
  "copy carries over what Apache Kafka reports",
  async (t) => {
    await using broker = await startKafkaBroker({
      settings: {
        "authorizer.class.name":
          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": true,
        "log.retention.bytes": 123_456_789,
      },
    });
    await using kafka = await KafkaClient.connect(broker.port);
    await kafka.request(CREATE_TOPICS, 7, {
      timeoutMs: WAIT_MS,
      topics: Object.entries(TOPICS).map(([name, configs]) => ({
        name,
        numPartitions: 1,
        replicationFactor: 1,
        configs: Object.entries(configs).map(([name, value]) => ({
          name,
          value,
        })),
      })),
    });
    await using stack = new AsyncDisposableStack();
    const source = stack.adopt(
      await connectKafka({
        addrs: [{ host: "127.0.0.1", port: broker.port }],
        timeoutMs: WAIT_MS,
      }),
      (client) => client.close(),
    );
    await t.step("settings", () => checkSettings(kafka, source));
    await t.step(
      "groups",
      () => withSides(({ target }) => checkGroups(kafka, source, target)),
    );
    await t.step(
      "access",
      () =>
        withSecuredTarget((root, nobody) =>
          checkAccess(kafka, source, { root, nobody })
        ),
    );
  },
);

/** Waits until `read` returns a value, because the broker applies changes after it responds. */
async function expectSoon(
  read: () => Promise<unknown>,
  expected: unknown,
): Promise<void> {
  let actual;
  await until("the broker has applied the change", async () => {
    actual = await read();
    return JSON.stringify(actual) === JSON.stringify(expected);
  }, 30_000).catch(() => assert.deepEqual(actual, expected));
}

async function createAcls(kafka, acls: string[]): Promise<void> {
  const { results } = await kafka.request(CREATE_ACLS, 3, {
    creations: acls.map(parseAcl),
  });
  assert.deepEqual(results.filter(({ errorCode }) => errorCode), []);
}

async function checkSettings(kafka, source): Promise<void> {
  await createAcls(kafka, ["DENY User:ANONYMOUS 10 2:secret"]);
  const read = () => readTopicSettings(source, Object.keys(TOPICS));
  await until(
    "the denial applies",
    async () =>
      /AUTHORIZATION/.test((await read()).get("secret").problems[0]?.message),
    WAIT_MS,
  );
  const { secret, ...others } = Object.fromEntries(await read());
  assert.deepEqual([secret.configs, secret.problems[0].isBlocking], [{}, true]);
  const limits = {
    "max.message.bytes": "1048588",
    "message.timestamp.after.max.ms": "3600000",
  };
  const inherited = {
    ...limits,
    "retention.ms": "604800000",
    "retention.bytes": "123456789",
  };
  assert.deepEqual(others, {
    orders: { configs: inherited, problems: [] },
    table: {
      configs: {
        ...limits,
        "cleanup.policy": "compact",
        "min.compaction.lag.ms": "5",
      },
      problems: [],
    },
    events: { configs: { ...inherited, ...TOPICS.events }, problems: [] },
  });
}

async function checkGroups(kafka, source, target): Promise<void> {
  const toTopics = (committedOffset: number) => [{
    name: "orders",
    partitions: [{
      committedOffset,
      committedLeaderEpoch: 0,
      metadata: "stream time",
    }],
  }];
  await kafka.request(FIND_COORDINATOR, 3, { key: "g" });
  await kafka.request(FIND_COORDINATOR, 3, { key: "t", keyType: 1 });
  const offsets = {
    "beyond": 9,
    "connect-sink": 0,
    "modern": 0,
    "open": 0,
    "é /*": 0,
  };
  for (const [groupId, offset] of Object.entries(offsets)) {
    await until("the group has committed", async () => {
      const { topics } = await kafka.request(OFFSET_COMMIT, 8, {
        groupId,
        topics: toTopics(offset),
      });
      return topics[0].partitions[0].errorCode === 0;
    }, WAIT_MS);
  }
  const memberId = "AAAAAAAAAAAAAAAAAAAAAQ";
  await kafka.request(CONSUMER_GROUP_HEARTBEAT, 1, {
    ...{ groupId: "modern", memberId, rebalanceTimeoutMs: WAIT_MS },
    ...{ subscribedTopicNames: ["orders"], topicPartitions: [] },
  });
  kafka.send(SHARE_GROUP_HEARTBEAT, 1, {
    groupId: "workers",
    memberId,
    topics: ["orders"],
  });
  await kafka.receiveMessage();
  let producer;
  await until("the producer has an ID", async () => {
    const request = { transactionalId: "t", transactionTimeoutMs: WAIT_MS };
    producer = {
      ...request,
      ...await kafka.request(INIT_PRODUCER_ID, 4, request),
    };
    return producer.errorCode === 0;
  }, WAIT_MS);
  await kafka.request(transactions.ADD_OFFSETS_TO_TXN, 3, {
    ...producer,
    groupId: "open",
  });
  await kafka.request(transactions.TXN_OFFSET_COMMIT, 3, {
    ...producer,
    groupId: "open",
    topics: toTopics(7),
  });

  await target.client.topics.create("orders", { partitionCount: 1 });
  const topics = [{ name: "orders", nextOffsets: [0] }];
  const copy = () =>
    copyGroups({ source, target: target.client }, topics, { isDryRun: false });
  const { groups, problems } = await copy();
  assert.deepEqual(
    groups,
    Object.keys(offsets).map((name) => (
      {
        name,
        state: name === "open" ? "behind" : "current",
        hasMembers: name === "modern",
        isStopped: false,
        otherTopics: [],
      }
    )),
  );
  assert.deepEqual(problems.map(({ name, isBlocking }) => [name, isBlocking]), [
    ["workers", false],
    ["beyond", false],
    ["open", false],
  ]);
  await kafka.request(transactions.END_TXN, 3, {
    ...producer,
    committed: true,
  });
  await expectSoon(async () => (await copy()).groups[3].state, "current");
  for (const groupId of Object.keys(offsets)) {
    const [expected, actual] = await Promise.all(
      [kafka, target.kafka].map(async (side) => {
        const { topics } = await side.request(OFFSET_FETCH, 7, { groupId });
        return topics[0].partitions[0];
      }),
    );
    assert.deepEqual({ ...actual, committedLeaderEpoch: 0 }, expected);
    assert.notEqual(actual.committedLeaderEpoch, 0);
  }
}

async function checkAccess(kafka, source, { root, nobody }): Promise<void> {
  // "nobody" may consume the topic, and has no grant on the group.
  await root.topics.create("orders", { partitionCount: 1 });
  await copyGroups({ source, target: root }, [{
    name: "orders",
    nextOffsets: [0],
  }], { isDryRun: false });
  await nobody.groups.reset("connect-sink", { start: "earliest" });

  const bytes = new Uint8Array(32).fill(1);
  await kafka.request(ALTER_USER_SCRAM_CREDENTIALS, 0, {
    upsertions: [{
      name: "shop",
      mechanism: 1,
      iterations: 4_096,
      salt: bytes,
      saltedPassword: bytes,
    }],
  });
  await kafka.request(ALTER_CLIENT_QUOTAS, 1, {
    entries: [
      ["user", "shop", "producer_byte_rate"],
      ["user", "shop2", "request_percentage"],
      ["user", null, "consumer_byte_rate"],
      ["client-id", "app", "producer_byte_rate"],
      ["ip", "127.0.0.9", "connection_creation_rate"],
    ].map(([entityType, entityName, key]) => ({
      entity: [{ entityType, entityName }],
      changes: [{ key, value: 5e6 }],
    })),
  });
  await createAcls(kafka, [
    "ALLOW User:shop 4 2:shop-*",
    "ALLOW User:* 3 3:*",
    "ALLOW User:bob 3 2:pay",
    "DENY User:bob 3 2:pay from 10.0.0.1",
    "ALLOW User:CN=eve,O=x 3 2:pay",
  ]);
  const copy = (isDryRun: boolean) =>
    copyAccess(
      { source, target: root },
      { acls: true, quotas: true, isDryRun },
    );
  const changes = [
    "allow * consume:group:*",
    "allow shop produce:shop-*",
    "deny *anonymous describe-configs:secret",
    "quota * consume-bytes=5000000",
    "quota shop produce-bytes=5000000",
  ];
  await expectSoon(async () => (await copy(true)).changes.sort(), changes);
  const result = await copy(false);
  assert.deepEqual(result.changes.sort(), changes);
  assert.deepEqual(result.problems.map(({ name }) => name).sort(), [
    "ALLOW User:CN=eve,O=x Read Topic:pay from *",
    "ALLOW User:bob Read Topic:pay from *",
    "DENY User:bob Read Topic:pay from 10.0.0.1",
    "User:shop",
    "client-id=app producer_byte_rate=5000000",
    "grants-only",
    "ip=127.0.0.9 connection_creation_rate=5000000",
    "user=shop2 request_percentage=5000000",
  ]);
  assert.deepEqual((await copy(false)).changes, []);

  await createAcls(kafka, ["ALLOW User:ANONYMOUS 9 4:kafka-cluster"]);
  await expectSoon(
    async () =>
      (await copy(false)).problems.map((
        { name, isBlocking },
      ) => [name, isBlocking]),
    [["ACLs", true], ["passwords", false], ["quotas", true]],
  );
}
