/** Tests Metadata and the administration of topics against an agent. */
import assert from "node:assert/strict";
import type { AgentOptions } from "../../../../net/agent/agent_config.ts";
import {
  DESCRIBE_CLUSTER,
  METADATA,
} from "../../../../net/protocol/kafka/messages/cluster.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { DELETE_RECORDS } from "../../../../net/protocol/kafka/messages/records.ts";
import {
  ALTER_CONFIGS,
  CREATE_PARTITIONS,
  CREATE_TOPICS,
  DELETE_TOPICS,
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../../../net/protocol/kafka/messages/topics.ts";
import {
  agentOptions,
  certificateFiles,
  type RunningAgent,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { until } from "../../../support/serf_agent.ts";
import { initSecurityFiles } from "../../../../net/auth/pki.ts";

const [SET, DELETE, APPEND, SUBTRACT] = [0, 1, 2, 3];
const TOPIC = 2;

/** The administrative requests, for one topic at a time. */
class Admin {
  constructor(readonly kafka: KafkaClient) {}

  async create(
    name: string,
    configs: Record<string, string | null> = {},
    fields = {},
  ) {
    const entries = Object.entries(configs).map(([name, value]) => ({
      name,
      value,
    }));
    const topics = [{ name, numPartitions: 2, configs: entries, ...fields }];
    return (await this.kafka.request(CREATE_TOPICS, 7, { topics })).topics[0];
  }

  async describe(name: string, fields = {}) {
    const request = {
      topics: [{ name }],
      allowAutoTopicCreation: false,
      ...fields,
    };
    return (await this.kafka.request(METADATA, 12, request)).topics[0];
  }

  async grow(name: string, count: number, validateOnly = false) {
    const request = { topics: [{ name, count }], validateOnly };
    return (await this.kafka.request(CREATE_PARTITIONS, 3, request)).results[0]
      .errorCode;
  }

  async delete(topic: { name?: string; topicId?: Uint8Array }) {
    return (await this.kafka.request(DELETE_TOPICS, 6, { topics: [topic] }))
      .results[0].errorCode;
  }

  async alter(resourceName: string, ...changes: [string, number, string?][]) {
    const configs = changes.map(([name, configOperation, value]) => ({
      name,
      configOperation,
      value,
    }));
    const resources = [{ resourceType: TOPIC, resourceName, configs }];
    return (await this.kafka.request(INCREMENTAL_ALTER_CONFIGS, 1, {
      resources,
    })).results[0].errorCode;
  }

  /** Returns the settings that do not have their default. */
  async configs(resourceName: string) {
    const resources = [{ resourceType: TOPIC, resourceName }];
    const { results } = await this.kafka.request(DESCRIBE_CONFIGS, 4, {
      resources,
    });
    return Object.fromEntries(
      results[0].configs.filter(({ configSource }) => configSource === 1).map((
        { name, value },
      ) => [name, value]),
    );
  }
}

async function inDirectory(test: (directory: string) => Promise<void>) {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_topics_" });
  try {
    await test(directory);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

function withBroker(
  overrides: Partial<AgentOptions>,
  test: (admin: Admin, running: RunningAgent) => Promise<void>,
): Promise<void> {
  return inDirectory((directory) => {
    const options = agentOptions(directory, { kind: "insecure" });
    return withAgent(
      { ...options, kafkaAddress: KAFKA_LOOPBACK, ...overrides },
      async (running) => {
        await using kafka = await KafkaClient.connect(running.agent.kafkaPort);
        await test(new Admin(kafka), running);
      },
    );
  });
}

Deno.test("Metadata describes topics in every version, by name and by ID", () =>
  withBroker({}, async (admin, { client }) => {
    const { kafka } = admin;
    const { topicId } = await admin.create("orders");
    await client().logs.create("app/events");
    for (let version = 0; version <= 12; version++) {
      const all = await kafka.request(METADATA, version, {
        topics: version === 0 ? [] : null,
      });
      assert.deepEqual(all.topics.map(({ name }) => name).sort(), [
        "default",
        "orders",
      ]);
      const { partitions } = all.topics.find(({ name }) => name === "orders")!;
      const { nodeId } = all.brokers[0];
      assert.deepEqual(
        partitions.map((
          p,
        ) => [p.partitionIndex, p.leaderId, p.isrNodes]),
        [[0, nodeId, [nodeId]], [1, nodeId, [nodeId]]],
      );
    }
    assert.deepEqual(
      (await kafka.request(METADATA, 1, { topics: [] })).topics,
      [],
    );
    const topics = [
      { topicId },
      { topicId: new Uint8Array(16).fill(1) },
      ...["app/events", "missing", "missing", "a b", ""].map((name) => ({
        name,
      })),
    ];
    const response = await kafka.request(METADATA, 12, { topics });
    assert.deepEqual(
      response.topics.map(({ name, errorCode }) => [name, errorCode]),
      [
        ["orders", 0],
        [null, 100],
        ["app/events", 0],
        ["missing", 3],
        ["a b", 17],
        ["", 17],
      ],
    );
  }));

Deno.test("Metadata creates a topic only with the request's consent", () =>
  withBroker({ autoCreate: true, kafkaPartitions: 3 }, async (admin) => {
    assert.equal((await admin.describe("a")).errorCode, 3);
    const topic = await admin.describe("a", { allowAutoTopicCreation: true });
    assert.deepEqual([topic.errorCode, topic.partitions.length], [0, 3]);
  }));

Deno.test("CreateTopics rejects invalid requests and creates nothing", () =>
  withBroker({}, async (admin) => {
    const assigned = (brokerIds: number[]) => ({
      numPartitions: -1,
      assignments: [{ brokerIds }],
    });
    const rows: [string, Record<string, string | null>, object, number][] = [
      ["default", {}, {}, 36],
      ["a/1", {}, {}, 17],
      ["a".repeat(250), {}, {}, 17],
      ["a", {}, { numPartitions: 0 }, 37],
      ["a", {}, { numPartitions: 10_001 }, 37],
      ["a", {}, { replicationFactor: 0 }, 38],
      ["a", {}, assigned([-7]), 39],
      ["a", {}, { ...assigned([1]), numPartitions: 1 }, 42],
      ["a", { unknown: "1" }, {}, 40],
      ["a", { "retention.ms": "soon" }, {}, 40],
      ["a", { "retention.ms": null }, {}, 40],
      ["a", { "cleanup.policy": "never" }, {}, 40],
    ];
    for (const [name, configs, fields, errorCode] of rows) {
      const result = await admin.create(name, configs, fields);
      assert.equal(result.errorCode, errorCode, `${result.errorMessage}`);
    }
    const topics = [{ name: "a" }, { name: "b" }, { name: "a" }];
    const response = await admin.kafka.request(CREATE_TOPICS, 4, {
      topics,
      validateOnly: true,
    });
    assert.deepEqual(response.topics.map(({ errorCode }) => errorCode), [
      42,
      0,
    ]);
    assert.equal((await admin.kafka.request(METADATA, 1, {})).topics.length, 1);
  }));

Deno.test("CreateTopics explains why a name that has only dots is invalid", () =>
  withBroker({}, async (admin) => {
    for (const name of [".", "..", "..."]) {
      const { errorCode, errorMessage } = await admin.create(name);
      assert.equal(errorCode, 17);
      assert.match(`${errorMessage}`, /not only dots/);
    }
  }));

Deno.test("the configuration of a topic maps to the settings of its logs", () =>
  withBroker({ retentionBytes: 1e9 }, async (admin, { client }) => {
    const { logs } = client();
    const configs = {
      "cleanup.policy": "compact",
      "retention.ms": "60000",
      "delete.retention.ms": "5",
      "segment.bytes": "1000",
    };
    await admin.create("a", configs);
    assert.deepEqual(await admin.configs("a"), configs);
    const settings = async (name: string) => {
      const { compact, retentionMs, retentionBytes } = await logs.describe(
        name,
      );
      return [compact, retentionMs, retentionBytes];
    };
    assert.deepEqual(await settings("a/1"), [true, "default", "default"]);
    assert.equal(
      await admin.alter("a", ["cleanup.policy", APPEND, "delete"]),
      0,
    );
    assert.equal(await admin.grow("a", 3), 0);
    assert.deepEqual(await settings("a/2"), [true, 60_000, 1e9]);
    await admin.alter(
      "a",
      ["cleanup.policy", SUBTRACT, "compact"],
      ["retention.bytes", DELETE],
      ["retention.ms", SET, "-1"],
    );
    assert.deepEqual(await settings("a/1"), [false, Infinity, "default"]);
    await logs.alter("a", { retentionMs: 7_000 });
    assert.deepEqual(await admin.configs("a"), {
      ...configs,
      "cleanup.policy": "delete",
      "retention.ms": "7000",
    });
    assert.equal(await admin.alter("a", ["retention.ms", APPEND, "1"]), 40);
    assert.equal(
      await admin.alter("a", ["flush.ms", DELETE], ["flush.ms", DELETE]),
      42,
    );
    assert.equal(await admin.alter("missing"), 3);
    const resources = [{
      resourceType: TOPIC,
      resourceName: "a",
      configs: [{ name: "flush.ms", value: "1" }],
    }];
    await admin.kafka.request(ALTER_CONFIGS, 2, {
      resources,
      validateOnly: true,
    });
    assert.equal((await admin.configs("a"))["flush.ms"], undefined);
    await admin.kafka.request(ALTER_CONFIGS, 2, { resources });
    assert.deepEqual(await admin.configs("a"), { "flush.ms": "1" });
  }));

Deno.test("a change of configuration keeps the other settings of each partition", () =>
  withBroker({}, async (admin, { client }) => {
    const { logs } = client();
    await admin.create("a", { "retention.ms": "3000" });
    const own = {
      retentionMs: Infinity,
      retentionBytes: 5000,
      compact: true,
      tombstoneAgeMs: 9,
    };
    await logs.alter("a/1", own);
    await admin.alter("a", ["max.message.bytes", SET, "500000"]);
    await admin.alter("a", ["delete.retention.ms", SET, "1"]);
    assert.partialDeepStrictEqual(await logs.describe("a/1"), own);

    // A key that is named applies even if partition 0 already has its value.
    await admin.alter("a", ["retention.ms", SET, "3000"]);
    const named = { ...own, retentionMs: 3000 };
    assert.partialDeepStrictEqual(await logs.describe("a/1"), named);
    const resources = [{ resourceType: TOPIC, resourceName: "a", configs: [] }];
    await admin.kafka.request(ALTER_CONFIGS, 2, { resources });
    const replaced = { ...own, retentionMs: "default" };
    assert.partialDeepStrictEqual(await logs.describe("a/1"), replaced);
    await admin.alter("a", ["cleanup.policy", SET, "compact"]);
    assert.equal((await logs.describe("a/1")).retentionBytes, "default");
  }));

Deno.test("a change to the first log of a topic raises the limits of all partitions, and lowers only its own", () =>
  withBroker({}, async (admin, { client }) => {
    const { logs } = client();
    const configs = { "retention.ms": "5000", "retention.bytes": "9000" };
    await admin.create("a", configs, { numPartitions: 300 });
    await logs.alter("a/1", { retentionMs: Infinity });
    const limitsOf = async (name: string) => {
      const { retentionMs, retentionBytes } = await logs.describe(name);
      return [retentionMs, retentionBytes];
    };
    const change = { retentionMs: 60_000, retentionBytes: 1000 };
    const preview = await logs.alter("a", change, "dry_run");
    assert.deepEqual(await limitsOf("a/299"), [5000, 9000]);
    const { plan } = await logs.alter("a", change);
    assert.deepEqual(plan.remarks, preview.plan.remarks);
    assert.match(
      plan.remarks.join("\n"),
      /applies to 298 more of the 300 partitions of topic a\nonly partition 0 .* gets the new size limit;/,
    );
    assert.deepEqual(
      await Promise.all(["a", "a/1", "a/2", "a/299"].map(limitsOf)),
      [[60_000, 1000], [Infinity, 9000], [60_000, 9000], [60_000, 9000]],
    );

    await logs.alter("a/2", { retentionMs: 99_000 });
    assert.deepEqual(await limitsOf("a/3"), [60_000, 9000]);
    await admin.create("b", { "cleanup.policy": "compact" });
    await logs.alter("b", { tombstoneAgeMs: 2e8, compactLagMs: 7 });
    await logs.alter("b", { compactLagMs: 1 });
    const stopped = await logs.alter("b", { compact: false });
    assert.match(`${stopped.plan.remarks}`, /gets the new compaction mode/);
    assert.partialDeepStrictEqual(await logs.describe("b/1"), {
      compact: true,
      tombstoneAgeMs: 2e8,
      compactLagMs: 7,
    });
  }));

Deno.test("DeleteRecords refuses a topic whose policy lacks delete", () =>
  withBroker({}, async (admin, { client }) => {
    await admin.create("a", { "cleanup.policy": "compact" });
    await client().produce([{ key: "k", value: "v" }], { log: "a" });
    const deleteAll = async () => {
      const topics = [{ name: "a", partitions: [{ offset: -1 }] }];
      const response = await admin.kafka.request(DELETE_RECORDS, 2, { topics });
      const { lowestOffset } = await client().logs.describe("a");
      return [response.topics[0].partitions[0].errorCode, lowestOffset];
    };
    assert.deepEqual(await deleteAll(), [KAFKA_ERROR.POLICY_VIOLATION, 0]);
    await admin.alter("a", ["cleanup.policy", APPEND, "delete"]);
    assert.deepEqual(await deleteAll(), [0, 1]);
  }));

Deno.test("concurrent changes to a configuration are all kept", () =>
  withBroker({}, async (admin, { agent }) => {
    await admin.create("a");
    const keys = ["flush.ms", "retention.ms", "segment.ms"];
    await Promise.all(keys.map(async (key) => {
      await using kafka = await KafkaClient.connect(agent.kafkaPort);
      assert.equal(await new Admin(kafka).alter("a", [key, SET, "9"]), 0);
    }));
    assert.deepEqual(Object.keys(await admin.configs("a")), keys);
  }));

Deno.test("a native log grows into a topic, which is deleted only as a whole", () =>
  withBroker({}, async (admin, { client }) => {
    const { logs } = client();
    await logs.create("a");
    assert.equal(await admin.grow("a", 5, true), 0);
    assert.deepEqual(
      [await admin.grow("a", 2), await admin.grow("a", 2)],
      [0, 37],
    );
    await assert.rejects(logs.delete("a/1"), /proglog topics delete a/);
    await assert.rejects(logs.delete("a", "dry_run"), /2 partitions/);
    await assert.rejects(logs.rename("a", "b"), /2 partitions/);
    const { topicId } = await admin.describe("a");
    await logs.deleteTopic("a");
    await admin.create("a");
    assert.equal(await admin.delete({ topicId }), 100);
    assert.equal(
      await admin.delete({ topicId: (await admin.describe("a")).topicId }),
      0,
    );
    assert.deepEqual(
      [
        await admin.delete({ name: "a" }),
        await admin.delete({ name: "default" }),
      ],
      [3, 44],
    );
    await assert.rejects(logs.describe("a/1"), { code: "not_found" });
  }));

Deno.test("the policy decides which topics a caller sees and changes", () =>
  inDirectory(async (directory) => {
    initSecurityFiles({ directory });
    const policy = "\np, nobody, shared, consume\np, nobody, absent, consume\n";
    Deno.writeTextFileSync(`${directory}/policy.csv`, policy, { append: true });
    const auditFile = `${directory}/audit`;
    const options = {
      ...agentOptions(directory, tlsSecurity(directory)),
      kafkaAddress: KAFKA_LOOPBACK,
      autoCreate: true,
      auditFile,
    };
    await withAgent(options, async ({ agent }) => {
      const connect = (name: string) => {
        const { caFile, certFile, keyFile } = certificateFiles(directory, name);
        const [ca, cert, key] = [caFile, certFile, keyFile].map((file) =>
          Deno.readTextFileSync(file)
        );
        return KafkaClient.connect(agent.kafkaPort, { tls: { ca, cert, key } });
      };
      await using root = await connect("root-client");
      await using kafka = await connect("nobody-client");
      for (const name of ["shared", "secret"]) {
        await new Admin(root).create(name);
      }
      const { topics } = await kafka.request(METADATA, 12, {
        includeTopicAuthorizedOperations: true,
      });
      // READ, DESCRIBE and DESCRIBE_CONFIGS.
      assert.deepEqual(
        topics.map((t) => [t.name, t.topicAuthorizedOperations]),
        [["shared", 8 + 256 + 1_024]],
      );
      const cluster = await kafka.request(DESCRIBE_CLUSTER, 0, {
        includeClusterAuthorizedOperations: true,
      });
      // DESCRIBE, DESCRIBE_CONFIGS and IDEMPOTENT_WRITE.
      assert.equal(cluster.clusterAuthorizedOperations, 256 + 1_024 + 4_096);
      const admin = new Admin(kafka);
      assert.deepEqual([
        (await admin.describe("secret")).errorCode,
        (await admin.describe("unknown")).errorCode,
        (await admin.describe("absent", { allowAutoTopicCreation: true }))
          .errorCode,
        (await admin.create("mine")).errorCode,
        await admin.grow("shared", 3),
        await admin.alter("shared"),
        await admin.delete({ name: "shared" }),
      ], Array(7).fill(29));
    });
    const audit = Deno.readTextFileSync(auditFile);
    assert.match(
      audit,
      /"act":"Topics.Create","name":"secret".*"subject":"root"/,
    );
    assert.match(audit, /"kind":"denied".*"subject":"nobody"/);
  }));

Deno.test("deleting a topic ends the readers that wait on its partitions", () =>
  withBroker({}, async (admin, { client }) => {
    await admin.create("a");
    const native = client();
    await native.produce(["one"], { log: "a/1" });
    const records = native.records({ log: "a/1", follow: true })
      [Symbol.asyncIterator]();
    await records.next();
    const ended = assert.rejects(records.next(), { code: "not_found" });
    assert.equal(await admin.delete({ name: "a" }), 0);
    await ended;
  }));

Deno.test("a follower forwards changes, and then describes their result", () =>
  inDirectory((directory) => {
    const options = {
      ...agentOptions(directory, { kind: "insecure" }),
      kafkaAddress: KAFKA_LOOPBACK,
      autoCreate: true,
    };
    return withAgent(options, async ({ lines, client }) => {
      const [, gossip] = /gossiping.*?=(127\.0\.0\.1:\d+)/.exec(
        lines.join(""),
      )!;
      const follower = {
        ...options,
        nodeName: "follower",
        dataDirectory: `${directory}/follower`,
        bootstrap: false,
        joinSeeds: [gossip],
      };
      await withAgent(follower, async ({ agent }) => {
        const native = client();
        await until(
          "both are servers",
          async () => (await native.servers()).length === 2,
        );
        await using kafka = await KafkaClient.connect(agent.kafkaPort);
        const admin = new Admin(kafka);
        await until(
          "the follower is current",
          async () => (await admin.describe("a")).errorCode === 3,
        );
        const created = await admin.create("a", { "segment.ms": "1" });
        assert.equal(created.errorCode, 0, `${created.errorMessage}`);
        assert.equal(await admin.grow("a", 3), 0);
        assert.equal((await admin.describe("a")).partitions.length, 3);
        assert.equal(await admin.alter("a", ["flush.ms", SET, "2"]), 0);
        assert.deepEqual(await admin.configs("a"), {
          "flush.ms": "2",
          "segment.ms": "1",
        });
        assert.equal(await admin.alter("a", ["flush.ms", SET, "x"]), 40);
        assert.equal(
          (await admin.create("b", {}, { numPartitions: 10_001 })).errorCode,
          37,
        );
        assert.equal(await admin.delete({ topicId: created.topicId }), 0);
        assert.equal((await admin.describe("a")).errorCode, 3);
        const recreated = await admin.describe("a", {
          allowAutoTopicCreation: true,
        });
        assert.equal(recreated.partitions.length, 1);
      });
    });
  }));

Deno.test("the Kafka port rejects a minimum compaction lag above the maximum", () =>
  withBroker({}, async (admin, { client }) => {
    const [min, max] = ["min.compaction.lag.ms", "max.compaction.lag.ms"];
    const { INVALID_CONFIG } = KAFKA_ERROR;
    const configs = { [min]: "10", [max]: "9" };
    assert.equal((await admin.create("a", configs)).errorCode, INVALID_CONFIG);
    assert.equal((await admin.create("a", { [min]: "10" })).errorCode, 0);
    assert.equal(await admin.alter("a", [max, SET, "9"]), INVALID_CONFIG);
    assert.equal(await admin.alter("a", [max, SET, "10"]), 0);
    assert.equal(await admin.alter("a", [min, SET, "11"]), INVALID_CONFIG);
    assert.deepEqual(await admin.configs("a"), { [min]: "10", [max]: "10" });
    await client().topics.create("native", { configs });
    assert.equal(await admin.alter("native", ["retention.ms", SET, "5"]), 0);
  }));

Deno.test("topics with long and reserved names can be created and grown", () =>
  withBroker({}, async (admin) => {
    const { POLICY_VIOLATION } = KAFKA_ERROR;
    const long = "a".repeat(249);
    const useNames = async () => [
      (await admin.create(long, {}, { numPartitions: 1 })).errorCode,
      (await admin.create("b.dead", { "cleanup.policy": "compact" })).errorCode,
      await admin.grow("default", 2),
    ];
    assert.deepEqual(await useNames(), [0, 0, 0]);
    assert.equal(await admin.grow(long, 10_000, true), 0);
    assert.equal(await admin.grow(long, 2), 0);
    assert.equal(await admin.delete({ name: long }), 0);
    assert.equal(await admin.delete({ name: "default" }), POLICY_VIOLATION);
    assert.equal((await admin.describe("default")).partitions.length, 2);
  }));
