/** Tests the administrative APIs that only read, and those that always fail. */
import assert from "node:assert/strict";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import * as admin from "../../../../net/protocol/kafka/messages/admin.ts";
import { API_VERSIONS } from "../../../../net/protocol/kafka/messages/connection.ts";
import {
  DELETE_RECORDS,
  INIT_PRODUCER_ID,
  LIST_OFFSETS,
} from "../../../../net/protocol/kafka/messages/records.ts";
import {
  CREATE_TOPICS,
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../../../net/protocol/kafka/messages/topics.ts";
import { LIST_TRANSACTIONS } from "../../../../net/protocol/kafka/messages/transactions.ts";
import { testAgent } from "./support/kafka_agent.ts";
import { UNSUPPORTED_REQUESTS } from "./support/unsupported_requests.ts";

const ORDERS = { resourceType: 2, resourceName: "orders" };

testAgent(
  "an unsupported request gets an error, is logged, and leaves the connection open",
  async (kafka, _client, lines) => {
    for (const { api, fields, status } of UNSUPPORTED_REQUESTS) {
      for (let version = api.versionMin; version <= api.versionMax; version++) {
        const response = await kafka.request(api, version, fields);
        assert.match(
          Deno.inspect(response, { depth: 9 }),
          new RegExp(`errorCode: ${KAFKA_ERROR[status]}\\b`),
        );
      }
      assert.match(
        lines.join("\n"),
        new RegExp(`unsupported ${api.name} request.* client_id=test reason=`),
      );
    }
    const { apiKeys, finalizedFeatures } = await kafka.request(
      API_VERSIONS,
      4,
      {},
    );
    const unadvertised = UNSUPPORTED_REQUESTS.filter(({ api }) =>
      !apiKeys.some(({ apiKey }) => apiKey === api.key)
    );
    assert.deepEqual(unadvertised.map(({ api }) => api.name), [
      "GetTelemetrySubscriptions",
      "PushTelemetry",
    ]);
    assert.equal(
      finalizedFeatures.find(({ name }) => name === "transaction.version")
        .maxVersion,
      1,
    );
  },
);

testAgent(
  "DescribeTopicPartitions returns each partition once, with any page size",
  async (kafka, client) => {
    await client.topics.create("b", { partitionCount: 3 });
    await client.topics.create("a", { partitionCount: 2 });
    const list = async (names: string[], responsePartitionLimit: number) => {
      const found: string[] = [];
      let cursor = null;
      do {
        const page = await kafka.request(admin.DESCRIBE_TOPIC_PARTITIONS, 0, {
          topics: names.map((name) => ({ name })),
          responsePartitionLimit,
          cursor,
        });
        assert.ok(
          page.topics.flatMap((it) => it.partitions).length <=
            Math.max(1, responsePartitionLimit),
        );
        for (const { name, errorCode, partitions } of page.topics) {
          if (errorCode !== 0) found.push(`${name}:${errorCode}`);
          found.push(...partitions.map((it) => `${name}${it.partitionIndex}`));
        }
        cursor = page.nextCursor;
      } while (cursor !== null);
      return found.join(" ");
    };
    for (let limit = 0; limit <= 7; limit++) {
      assert.equal(await list([], limit), "a0 a1 b0 b1 b2 default0");
      assert.equal(
        await list(["b", "absent", "a", "b"], limit),
        "a0 a1 absent:3 b0 b1 b2",
      );
    }
  },
);

testAgent(
  "DescribeClientQuotas reports the rate limits that match a filter",
  async (kafka) => {
    const describe = async (...components: object[]) => {
      const { entries, errorCode } = await kafka.request(
        admin.DESCRIBE_CLIENT_QUOTAS,
        1,
        { components },
      );
      return errorCode ||
        entries.flatMap(({ entity, values }) =>
          values.map(({ key, value }) =>
            `${entity[0].entityName} ${key}=${value}`
          )
        );
    };
    const alice = [
      "alice consumer_byte_rate=5000",
      "alice producer_byte_rate=5000",
    ];
    const defaults = ["null request_rate=900"];
    assert.deepEqual(await describe(), [...alice, ...defaults]);
    assert.deepEqual(
      await describe({ entityType: "user", match: "alice" }),
      alice,
    );
    assert.deepEqual(
      await describe({ entityType: "user", matchType: 1 }),
      defaults,
    );
    assert.deepEqual(await describe({ entityType: "ip", matchType: 2 }), []);
    assert.equal(
      await describe({ entityType: "user" }),
      KAFKA_ERROR.INVALID_REQUEST,
    );
  },
  {
    limits: [
      { subject: "alice", resource: "bytes", max: 5_000 },
      { subject: "*", resource: "requests", max: 900 },
      { subject: "bob", resource: "logs", max: 3 },
    ],
  },
);

testAgent("ListOffsets reports all records as local", async (kafka, client) => {
  await client.topics.create("orders");
  await client.produce(["a", "b"], { log: "orders" });
  const select = (fields: object) => ({
    topics: [{ name: "orders", partitions: [fields] }],
  });
  await kafka.request(DELETE_RECORDS, 2, select({ offset: 1 }));
  for (const [timestamp, offset] of [[-4, 1], [-5, -1], [-6, -1]]) {
    const { topics } = await kafka.request(
      LIST_OFFSETS,
      11,
      select({ timestamp }),
    );
    assert.partialDeepStrictEqual(topics[0].partitions[0], {
      errorCode: 0,
      offset,
    });
  }
});

testAgent(
  "a setting without an effect is accepted, logged and documented",
  async (kafka, _client, lines) => {
    const configs = [
      { name: "flush.ms", value: "5" },
      { name: "retention.ms", value: "5" },
    ];
    const topics = [{ name: "orders", replicationFactor: 3, configs }];
    await kafka.request(CREATE_TOPICS, 7, { topics, validateOnly: true });
    assert.doesNotMatch(lines.join("\n"), /no effect/);
    await kafka.request(CREATE_TOPICS, 7, { topics });
    const changes = [
      { name: "compression.type", value: "lz4" },
      { name: "unknown.key", configOperation: 1 },
    ];
    const altered = await kafka.request(INCREMENTAL_ALTER_CONFIGS, 1, {
      resources: [{ ...ORDERS, configs: changes }],
    });
    // Sarama treats any message as a failure.
    assert.deepEqual(altered.results, [{
      ...ORDERS,
      errorCode: 0,
      errorMessage: null,
    }]);
    const log = lines.join("\n");
    assert.match(log, /topic=orders .*flush.ms has no effect/);
    assert.match(log, /compression.type=lz4 has no effect/);
    assert.match(log, /replication factor 3 .* has no effect/);
    assert.match(log, /unknown.key/);
    assert.doesNotMatch(log, /retention.ms has no effect/);
    const { results } = await kafka.request(DESCRIBE_CONFIGS, 4, {
      resources: [{
        ...ORDERS,
        configurationKeys: configs.map(({ name }) => name),
      }],
      includeDocumentation: true,
    });
    assert.deepEqual(results[0].configs.map((it) => it.documentation), [
      "flush.ms has no effect: the agents' --fsync applies",
      null,
    ]);
  },
);

testAgent(
  "ListTransactions selects the IDs that match a pattern as a whole",
  async (kafka) => {
    for (const transactionalId of ["job-1", "job-12"]) {
      await kafka.request(INIT_PRODUCER_ID, 4, {
        transactionalId,
        transactionTimeoutMs: 60_000,
      });
    }
    const list = async (transactionalIdPattern: string) => {
      const { errorCode, transactionStates } = await kafka.request(
        LIST_TRANSACTIONS,
        2,
        { transactionalIdPattern },
      );
      return errorCode ||
        transactionStates.map((it) => it.transactionalId).sort();
    };
    assert.deepEqual(await list(""), ["job-1", "job-12"]);
    assert.deepEqual(await list("job-[0-9]"), ["job-1"]);
    assert.equal(await list("("), KAFKA_ERROR.INVALID_REGULAR_EXPRESSION);
  },
);
