/** Tests the import of Kafka batches into an agent, as its readers see the result. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { API_VERSIONS } from "../../../../net/protocol/kafka/messages/connection.ts";
import {
  FETCH,
  LIST_OFFSETS,
} from "../../../../net/protocol/kafka/messages/records.ts";
import {
  initSecurityFiles,
  issueClientCertificate,
} from "../../../../net/auth/pki.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import {
  CODEC_NAMES,
  decompressBatches,
  splitBatches,
} from "../../../support/kafka_compression.ts";
import {
  buildSourceBatch,
  createSourceRecord,
  LOG_APPEND_TIME,
  TRANSACTIONAL,
} from "../../../support/source_batches.ts";
import { TestCluster } from "../../../cli/support/cluster.ts";
import { parseRecords } from "../../protocol/kafka/records/reference.ts";

const DAY_MS = 86_400_000;
const CONTROL = 0x20;
const NOW_MS = Date.now();
const OLD_MS = NOW_MS - 3 * DAY_MS;

const recordsAt = (offsets, timeMs = OLD_MS) =>
  offsets.map((offset) => createSourceRecord(offset, timeMs));
const sequence = (from, count, step = 1) =>
  Array.from({ length: count }, (_, n) => from + n * step);

/** Returns the operations on a topic with one partition. */
function openTopic({ client, kafka }, log) {
  const describe = async () =>
    (await client.topics.describe(log, { partitions: true })).partitions[0];
  return {
    describe,
    async append(fromOffset, nextOffset, batches) {
      const { logId: expectLogId } = await describe();
      const range = { fromOffset, nextOffset, batches };
      await client.importBatches({ log, expectLogId, ...range });
    },
    /** Reads like a Kafka consumer, until its position is the high watermark. */
    async fetch(from = 0) {
      const [records, codecs] = [[], new Set()];
      for (let position = from;;) {
        const response = await kafka.request(FETCH, 11, {
          maxBytes: 1 << 20,
          isolationLevel: 1,
          topics: [{
            name: log,
            partitions: [{ fetchOffset: position, partitionMaxBytes: 1 << 20 }],
          }],
        });
        const result = response.topics[0].partitions[0];
        assert.equal(result.errorCode, 0);
        if (position === result.highWatermark) {
          return { records, codecs, position };
        }
        assert.ok(result.records.length > 0, `no progress at ${position}`);
        for (const { codec, batch } of splitBatches(result.records)) {
          const attributes = batch.readInt16BE(21);
          position = Number(batch.readBigInt64BE(0)) + batch.readInt32BE(23) +
            1;
          if (attributes & CONTROL) continue;
          assert.equal(attributes & TRANSACTIONAL, 0);
          assert.equal(batch.readBigInt64BE(43), -1n);
          codecs.add(codec);
          const appended = attributes & LOG_APPEND_TIME &&
            { timeMs: Number(batch.readBigInt64BE(35)), hasAppendTime: true };
          for (
            const it of parseRecords(Buffer.from(decompressBatches(batch)))
          ) {
            records.push({ ...it, ...appended });
          }
        }
      }
    },
    async listOffset(timestamp) {
      const response = await kafka.request(LIST_OFFSETS, 5, {
        topics: [{ name: log, partitions: [{ timestamp }] }],
      });
      return response.topics[0].partitions[0].offset;
    },
    async readOffsets(range = {}) {
      const records = await Array.fromAsync(client.records({ log, ...range }));
      return records.map(({ offset }) => offset);
    },
  };
}

/** Runs each phase with a new process of the same agent. */
function testWithAgent(name, ...phases) {
  Deno.test(name, async () => {
    const directory = await Deno.makeTempDir({ prefix: "proglog_import_" });
    const options = {
      ...agentOptions(directory, { kind: "insecure" }),
      messageBytesMax: 4 << 20,
      kafkaAddress: KAFKA_LOOPBACK,
    };
    try {
      for (const phase of phases) {
        await withAgent(options, async (running) => {
          const client = running.client();
          await using kafka = await KafkaClient.connect(
            running.agent.kafkaPort,
          );
          // Only known clients get every codec.
          await kafka.request(API_VERSIONS, 3, {
            clientSoftwareName: "apache-kafka-java",
            clientSoftwareVersion: "4.0.0",
          });
          const open = (log) => openTopic({ client, kafka }, log);
          const create = async (log, configs = {}) => {
            await client.topics.create(log, { configs });
            return open(log);
          };
          await phase({ client, open, create, running });
        });
      }
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  });
}

const BASE = 2 ** 40;
const FIELDS = [
  createSourceRecord(BASE + 2, 0, { key: null }),
  createSourceRecord(BASE + 3, -1, { key: "", value: null }),
  createSourceRecord(BASE + 5, NOW_MS + DAY_MS, {
    value: "",
    headers: [["61", "01"], ["61", null], ["62", ""]],
  }),
];
const DENSE = CODEC_NAMES.map((_, n) =>
  recordsAt(sequence(BASE + 10 + 30 * n, 20))
);
const SPARSE = recordsAt(sequence(BASE + 200, 3_000, 3));
const RECORDS = [...FIELDS, ...DENSE.flat(), ...SPARSE];
const END = BASE + 10_000;

async function checkRecords({ open }) {
  const topic = open("orders");
  assert.deepEqual(await topic.fetch(BASE + 2), {
    records: RECORDS,
    codecs: new Set(["none", ...CODEC_NAMES]),
    position: END,
  });
  assert.deepEqual(await topic.readOffsets(), RECORDS.map((it) => it.offset));
  const inGap = { offset: BASE + 35 };
  assert.equal((await topic.readOffsets(inGap))[0], BASE + 40);
  assert.deepEqual(await topic.readOffsets({ offset: END - 5 }), []);
  assert.deepEqual((await topic.fetch(END - 5)).records, []);
  assert.equal(await topic.listOffset(-1), END);
  assert.equal(await topic.listOffset(-2), BASE + 2);
  assert.equal(await topic.listOffset(OLD_MS), BASE + 5);
}

testWithAgent(
  "an import keeps offsets, fields, codecs and a trailing gap across a restart",
  async (context) => {
    const topic = await context.create("orders", {
      "message.timestamp.before.max.ms": "1000",
      "message.timestamp.after.max.ms": "1000",
    });
    await topic.append(0, BASE + 2, []);
    await context.client.trim({ log: "orders", before: BASE + 2 });
    await topic.append(BASE + 2, END, [
      buildSourceBatch([createSourceRecord(BASE, OLD_MS), ...FIELDS]),
      buildSourceBatch([], { baseOffset: BASE + 6, lastOffset: BASE + 8 }),
      ...DENSE.map((records, n) =>
        buildSourceBatch(records, {
          codec: CODEC_NAMES[n],
          attributes: TRANSACTIONAL,
          lastOffset: records.at(-1).offset + 3,
        })
      ),
      buildSourceBatch(SPARSE, { codec: "gzip" }),
    ]);
    await checkRecords(context);
  },
  async (context) => {
    await checkRecords(context);
    const { offset } = await context.client.produce("new", { log: "orders" });
    assert.equal(offset, END);
  },
);

testWithAgent(
  "an import cuts the batches that pass either end of its range",
  async ({ create }) => {
    for (const codec of [undefined, "gzip"]) {
      const topic = await create(`cut-${codec}`);
      // These batches are large enough to be stored as they are, unless they are cut.
      const records = recordsAt(sequence(0, 300));
      const batches = [0, 100, 200].map((from) =>
        buildSourceBatch(records.slice(from, from + 100), { codec })
      );
      // The first range ends one record before the end of the second batch.
      for (const [from, end] of [[0, 199], [199, 201], [201, 300]]) {
        await topic.append(from, end, batches);
        const { records: found, position } = await topic.fetch();
        assert.equal(position, end);
        assert.deepEqual(found, records.slice(0, end));
      }
    }
  },
);

testWithAgent(
  "an import keeps the source's LogAppendTime",
  async ({ create }) => {
    const topic = await create("stamped", {
      "message.timestamp.type": "LogAppendTime",
    });
    const times = [OLD_MS + 1, OLD_MS + 2, NOW_MS + DAY_MS];
    const groups = [sequence(0, 20), [21, 23], sequence(30, 20)];
    await topic.append(
      0,
      50,
      groups.map((offsets, n) =>
        buildSourceBatch(recordsAt(offsets, 5), {
          attributes: LOG_APPEND_TIME,
          timeMaxMs: times[n],
          codec: "zstd",
        })
      ),
    );
    const expected = groups.flatMap((offsets, n) =>
      recordsAt(offsets, times[n])
    )
      .map((record) => ({ ...record, hasAppendTime: true }));
    assert.deepEqual((await topic.fetch()).records, expected);
    assert.deepEqual((await topic.fetch(5)).records, expected.slice(5));
    assert.equal(await topic.listOffset(OLD_MS + 2), 21);
  },
);

testWithAgent(
  "a rejected import appends nothing",
  async ({ client, create }) => {
    const topic = await create("keyed", { "cleanup.policy": "compact" });
    const keyless = [createSourceRecord(1, OLD_MS, { key: null })];
    await topic.append(0, 2, [buildSourceBatch(keyless)]);
    const valid = buildSourceBatch(recordsAt([2, 3]));
    await assert.rejects(topic.append(0, 4, [valid]), (error) => {
      assert.equal(error.code, "conflict");
      return Number(error.details.next_offset) === 2;
    });
    const range = { fromOffset: 2, nextOffset: 4, batches: [valid] };
    await assert.rejects(
      client.importBatches({ log: "keyed", expectLogId: 999, ...range }),
      { code: "not_found" },
    );
    for (
      const [batch, message] of [
        [Uint8Array.from(valid).fill(0, 70, 80), /CRC/],
        [valid.subarray(0, 100), /size/],
        [
          buildSourceBatch(recordsAt([3, 2]), { baseOffset: 2 }),
          /do not ascend/,
        ],
        [buildSourceBatch(recordsAt([2]), { attributes: CONTROL }), /control/],
      ]
    ) {
      await assert.rejects(topic.append(2, 4, [batch]), {
        code: "invalid_argument",
        message,
      });
    }
    assert.deepEqual((await topic.fetch()).records, keyless);
    assert.equal((await topic.describe()).nextOffset, 2);
  },
);

testWithAgent(
  "imported records expire by their timestamps",
  async ({ client, create }) => {
    const configs = { "retention.ms": `${DAY_MS}` };
    const batchAt = (offset, timeMs) =>
      buildSourceBatch(recordsAt([offset], timeMs));
    await create("native", configs);
    await client.produce("new", { log: "native" });
    const cases = {
      recent: NOW_MS - 1_000,
      future: NOW_MS + DAY_MS,
      untimed: -1,
    };
    const topics = [];
    for (const [name, timeMs] of Object.entries(cases)) {
      const topic = await create(name, configs);
      await topic.append(0, 2, [batchAt(0, OLD_MS)]);
      await topic.append(2, 9, [
        batchAt(2, OLD_MS),
        batchAt(3, timeMs),
        batchAt(4, OLD_MS),
      ]);
      topics.push(topic);
    }
    const young = await create("young", configs);
    await young.append(0, 9, [batchAt(5, NOW_MS)]);
    // A trim by time searches like retention, without waiting for its next check.
    for (const log of ["native", "young", ...Object.keys(cases)]) {
      await client.trim({ log, before: new Date(NOW_MS - DAY_MS) });
    }
    for (const topic of topics) {
      assert.deepEqual(await topic.readOffsets(), [
        3,
        4,
      ]);
    }
    assert.equal((await young.describe()).lowestOffset, 0);
    const native = await Array.fromAsync(client.records({ log: "native" }));
    assert.equal(native.length, 1);
  },
);

testWithAgent(
  "a search by time finds imported records across many segments",
  async ({ client, create }) => {
    const topic = await create("long");
    const value = "5f".repeat(100_000);
    const getTimeMs = (offset) => OLD_MS + offset * 60_000;
    await topic.append(
      0,
      60,
      sequence(0, 60).map((offset) =>
        buildSourceBatch([
          createSourceRecord(offset, getTimeMs(offset), { value }),
        ])
      ),
    );
    for (const offset of [45, 58, 15, 45, 0]) {
      const range = { log: "long", start: "time", offset: getTimeMs(offset) };
      const [first] = await Array.fromAsync(client.records(range));
      assert.equal(first.offset, offset);
    }
  },
);

Deno.test("an import needs the permissions to produce and to trim", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_import_" });
  using _cleanup = {
    [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }),
  };
  initSecurityFiles({ directory });
  const rules = [
    "root, *, *",
    "app, a, produce",
    "op, a, produce",
    "op, a, admin",
  ];
  for (const name of ["app", "op"]) issueClientCertificate({ directory, name });
  const security = tlsSecurity(directory);
  Deno.writeTextFileSync(
    security.acl.policyFile,
    rules.map((it) => `p, ${it}\n`).join(""),
  );
  await withAgent(agentOptions(directory, security), async ({ client }) => {
    const as = (name) => client(certificateFiles(directory, `${name}-client`));
    const { topics } = as("root");
    await topics.create("a", { partitionCount: 2 });
    const { log, logId } =
      (await topics.describe("a", { partitions: true })).partitions[1];
    const range = {
      log,
      expectLogId: logId,
      fromOffset: 0,
      nextOffset: 5,
      batches: [],
    };
    await assert.rejects(as("app").importBatches(range), {
      code: "permission_denied",
    });
    await as("op").importBatches(range);
    assert.equal((await as("app").produce("new", { log })).offset, 5);
  });
});

Deno.test("an import leaves its end in the label of its copy", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const log = "copied";
  await client.topics.create(log);
  await client.logs.alter(log, {
    labels: { "copy.kafka": "c/t 0 switched" },
  });
  const batch = buildSourceBatch(recordsAt([2, 3]));
  await openTopic({ client }, log).append(0, 9, [batch]);
  await client.produce(["own"], { log });
  const { labels, nextOffset } = await client.logs.describe(log);
  assert.equal(nextOffset, 10);
  assert.equal(labels["copy.kafka"], "c/t 9 switched");
});
