/** Tests that each topic setting has an effect, or that the manual says it has none. */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import {
  DELETE_RECORDS,
  LIST_OFFSETS,
} from "../../../../net/protocol/kafka/messages/records.ts";
import { explainIgnoredConfig } from "../../../../core/cluster/logs/ignored_configs.ts";
import { toLogChange } from "../../../../net/service/topics/config_mapping.ts";
import { CONFIG_KEYS } from "../../../../net/service/topics/config_keys.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { batchOf } from "./support/partition_world.ts";
import { NODE_IDS, TOPIC, TopicWorld } from "./support/topic_world.ts";
import {
  compressBatch,
  splitBatches,
} from "../../../support/kafka_compression.ts";

const {
  INVALID_RECORD,
  INVALID_TIMESTAMP,
  MESSAGE_TOO_LARGE,
  NONE,
  POLICY_VIOLATION,
} = KAFKA_ERROR;
const MIB = 1024 * 1024;
const LONG_MAX = "9223372036854775807";
const LAG_MAX_MS = 30_000;
const COMPACT = { "cleanup.policy": "compact" };
const ERASING = { ...COMPACT, "max.compaction.lag.ms": `${LAG_MAX_MS}` };
const SUPERSEDED = "superseded value";
const UPDATES = [
  { key: "k", value: SUPERSEDED },
  { key: "k", value: "current value" },
];

/** The test of a setting's effect. */
interface Effect {
  readonly value: string;
  /** The other settings of the topic. */
  readonly configs?: Record<string, string>;
  readonly check: (cluster: TopicWorld, key: string) => Promise<void>;
}

const EFFECTS: Record<string, Effect> = {
  "cleanup.policy": {
    value: "compact",
    async check(cluster, key) {
      const { broker } = cluster;
      const deleteRecords = async () => {
        const topics = [{ name: TOPIC, partitions: [{ offset: 1 }] }];
        const response = await broker.settled(
          broker.start(DELETE_RECORDS, { topics }),
        );
        return response.topics[0].partitions[0].errorCode;
      };
      assert.equal(await cluster.tryProduce([{}]), INVALID_RECORD);
      await cluster.produce(UPDATES);
      assert.equal(await deleteRecords(), POLICY_VIOLATION);
      await cluster.configure(key, "compact,delete");
      assert.equal(await deleteRecords(), NONE);
    },
  },
  "compression.type": {
    value: "uncompressed",
    async check(cluster, key) {
      const { broker } = cluster;
      const batch = compressBatch(batchOf(["x".repeat(1_000)]));
      const fetchCodecs = async () => {
        const [{ records }] = await broker.fetch({ [TOPIC]: 0 });
        return splitBatches(records).map(({ codec }) => codec);
      };
      await broker.produce(TOPIC, batch);
      await cluster.configure(key, "producer");
      await broker.produce(TOPIC, batch);
      assert.deepEqual(await fetchCodecs(), ["none", "gzip"]);
      await cluster.configure(key, "uncompressed");
      assert.deepEqual(await fetchCodecs(), ["none"]);
    },
  },
  "delete.retention.ms": {
    value: "30000",
    configs: ERASING,
    async check(cluster) {
      await cluster.produce([
        { key: "k" },
        { key: "k", value: null },
        { key: "last" },
      ]);
      await cluster.time.run(LAG_MAX_MS);
      assert.deepEqual(await cluster.fetchOffsets(), [1, 2]);
      await cluster.time.run(35_000);
      assert.deepEqual(await cluster.fetchOffsets(), [2]);
    },
  },
  "max.compaction.lag.ms": {
    value: `${LAG_MAX_MS}`,
    configs: COMPACT,
    async check(cluster) {
      await cluster.createTopic("other", COMPACT);
      await cluster.produce([{ key: "k" }, { key: "k" }], "other");
      await cluster.produce(UPDATES);
      await cluster.world.converge();
      assert.deepEqual(cluster.findNodesWith(SUPERSEDED), NODE_IDS);
      await cluster.time.run(LAG_MAX_MS);
      assert.deepEqual(cluster.findNodesWith(SUPERSEDED), []);
      assert.deepEqual(cluster.findNodesWith("current value"), NODE_IDS);
      // A producer's timestamp in the future must not delay the erasure.
      await cluster.produce([{ key: "k", value: null, timeMs: 2 ** 50 }]);
      await cluster.time.run(LAG_MAX_MS);
      assert.deepEqual(cluster.findNodesWith("current value"), []);
      assert.deepEqual(await cluster.fetchOffsets("other"), [0, 1]);
    },
  },
  "max.message.bytes": {
    value: "200",
    async check(cluster, key) {
      const produce = async (bytes: number) =>
        (await cluster.broker.produce(TOPIC, batchOf(["x".repeat(bytes)])))[0];
      assert.deepEqual(
        [await produce(100), await produce(200)],
        [NONE, MESSAGE_TOO_LARGE],
      );
      await produceNatively(cluster, { value: new Uint8Array(200) });
      // The nodes allow records of 1 MiB and gRPC requests of 3 MiB.
      const large = { value: new Uint8Array(MIB) };
      await assert.rejects(produceNatively(cluster, large), {
        code: "too_large",
      });
      await cluster.configure(key, "20000000");
      await produceNatively(cluster, large);
      assert.deepEqual(
        [await produce(MIB), await produce(3 * MIB)],
        [NONE, NONE],
      );
      assert.equal(
        explainIgnoredConfig(key, { [key]: `${8 * MIB}` }),
        undefined,
      );
      assert.match(
        explainIgnoredConfig(key, { [key]: `${9 * MIB}` }),
        /--message-bytes-max.*a restore or a copy/,
      );
      assert.match(
        explainIgnoredConfig(key, { [key]: "40000000" }),
        /no effect above 33554432/,
      );
    },
  },
  "message.timestamp.after.max.ms": {
    value: "1000",
    check: (cluster) =>
      checkTimestamps(cluster, { valid: [-5_000, 1_000], invalid: [1_100] }),
  },
  "message.timestamp.before.max.ms": {
    value: "1000",
    configs: { "message.timestamp.after.max.ms": LONG_MAX },
    check: (cluster) =>
      checkTimestamps(cluster, { valid: [-900, 2 ** 50], invalid: [-1_001] }),
  },
  "message.timestamp.difference.max.ms": {
    value: "1000",
    configs: {
      "message.timestamp.after.max.ms": "3000",
      "message.timestamp.before.max.ms": LONG_MAX,
    },
    check: (cluster) =>
      checkTimestamps(cluster, {
        valid: [-900, 3_000],
        invalid: [-1_001, 3_100],
      }),
  },
  "message.timestamp.type": {
    value: "CreateTime",
    async check(cluster, key) {
      const { broker } = cluster;
      await cluster.produce([{ timeMs: 7 }]);
      await cluster.configure(key, "LogAppendTime");
      const startMs = cluster.time.wallMs();
      await cluster.produce([{ timeMs: 8 }, { timeMs: 9 }]);
      const batches = await cluster.fetch();
      const appendMs = batches[1].maxTimeMs;
      assert.ok(appendMs >= startMs && appendMs <= cluster.time.wallMs());
      assert.deepEqual(batches.map((it) => [it.attributes, it.maxTimeMs]), [
        [0, 7],
        [8, appendMs],
      ]);
      const maxTimestamp = -3;
      for (const [timestamp, offset] of [[7, 0], [9, 1], [maxTimestamp, 1]]) {
        const topics = [{ name: TOPIC, partitions: [{ timestamp }] }];
        const response = await broker.settled(
          broker.start(LIST_OFFSETS, { topics }),
        );
        assert.equal(response.topics[0].partitions[0].offset, offset);
      }
      await cluster.configure(key, "CreateTime");
      const records = (await cluster.fetch()).flatMap(({ records }) => records);
      assert.deepEqual(records.map(({ timeMs }) => timeMs), [
        7,
        appendMs,
        appendMs,
      ]);
    },
  },
  "min.compaction.lag.ms": {
    value: "50000",
    configs: { ...COMPACT, "max.compaction.lag.ms": "80000" },
    async check(cluster) {
      await cluster.produce(UPDATES);
      await cluster.time.run(49_000);
      assert.deepEqual(await cluster.fetchOffsets(), [0, 1]);
      await cluster.time.run(30_000);
      assert.deepEqual(cluster.findNodesWith(SUPERSEDED), []);
    },
  },
  "retention.bytes": { value: "100", check: checkRetention },
  "retention.ms": { value: "2000", check: checkRetention },
};

function produceNatively({ broker }: TopicWorld, record) {
  const request = {
    log: TOPIC,
    records: encodeRecords([record]),
    producerId: 0n,
    sequence: 0,
  };
  return broker.settled(
    broker.service.records.produce(createTestCall(), request),
  );
}

/** Checks which distances between a timestamp and the leader's clock are accepted. */
async function checkTimestamps(
  cluster: TopicWorld,
  { valid, invalid }: { valid: number[]; invalid: number[] },
): Promise<void> {
  const at = (deltaMs: number) => ({ timeMs: cluster.time.wallMs() + deltaMs });
  for (const deltaMs of invalid) {
    assert.equal(
      await cluster.tryProduce([{}, at(deltaMs), {}]),
      INVALID_TIMESTAMP,
    );
  }
  assert.deepEqual(await cluster.fetchOffsets(), []);
  for (const deltaMs of valid) await cluster.produce([at(deltaMs)]);
  await cluster.produce([{ timeMs: -1 }]);
  await produceNatively(cluster, {
    value: new Uint8Array(1),
    timestampMs: at(invalid[0]).timeMs,
  });
  await cluster.configure("message.timestamp.type", "LogAppendTime");
  await cluster.produce(invalid.map(at));
}

async function checkRetention(cluster: TopicWorld): Promise<void> {
  for (let n = 0; n < 5; n++) {
    await cluster.produce([{ value: "x".repeat(100) }]);
  }
  await cluster.time.run(12_000);
  const [{ errorCode }] = await cluster.broker.fetch({ [TOPIC]: 0 });
  assert.equal(errorCode, KAFKA_ERROR.OFFSET_OUT_OF_RANGE);
}

/** Returns the keys in the first column of the table in a section of the manual. */
function readManualKeys(page: string, heading: string): string[] {
  const manual = Deno.readTextFileSync(
    new URL(`../../../../docs/reference/${page}`, import.meta.url),
  );
  const section = manual.split(`# ${heading}\n`)[1].split("\n#")[0];
  return section.match(/^\|[^|]+/gm)!
    .flatMap((cell) => cell.match(/(?<=`)[a-z\d.]+(?=`)/g) ?? []).sort();
}

for (const [key, { value, configs, check }] of Object.entries(EFFECTS)) {
  Deno.test(`${key} has its documented effect`, async () => {
    await using cluster = await TopicWorld.create({ ...configs, [key]: value });
    await check(cluster, key);
  });
}

Deno.test("every accepted key has a tested effect, or is documented as having none", () => {
  assert.deepEqual(
    readManualKeys("kafka_behavior.md", "Topic settings"),
    Object.keys(EFFECTS).sort(),
  );
  assert.deepEqual(
    readManualKeys("kafka.md", "Settings without an effect"),
    [...CONFIG_KEYS.keys()].filter((key) => !(key in EFFECTS)),
  );
});

Deno.test("max.compaction.lag.ms applies to records that precede the setting", async () => {
  await using cluster = await TopicWorld.create(COMPACT);
  await cluster.produce(UPDATES);
  await cluster.time.run(LAG_MAX_MS);
  assert.deepEqual(cluster.findNodesWith(SUPERSEDED), NODE_IDS);
  await cluster.configure("max.compaction.lag.ms", "1");
  await cluster.time.run(LAG_MAX_MS);
  assert.deepEqual(cluster.findNodesWith(SUPERSEDED), []);
});

Deno.test("max.compaction.lag.ms holds through a leader change, and on a node that returns", async () => {
  await using cluster = await TopicWorld.create(ERASING);
  await cluster.produce(UPDATES);
  await cluster.time.run(5_000);
  const { id } = cluster.broker.node;
  await cluster.world.stop(id);
  await cluster.time.run(LAG_MAX_MS - 5_000);
  assert.deepEqual(cluster.findNodesWith(SUPERSEDED), [id]);
  await cluster.open(id);
  await cluster.time.run(LAG_MAX_MS);
  assert.deepEqual(cluster.findNodesWith(SUPERSEDED), []);
});

Deno.test("max.compaction.lag.ms holds under continuous writes, and bounds the number of jobs", async () => {
  await using cluster = await TopicWorld.create({
    ...COMPACT,
    "max.compaction.lag.ms": "1",
  });
  const { jobs } = cluster.broker.node.replica.packStatus.counters;
  for (let n = 0; n < 45; n++) {
    await cluster.produce([{ key: "k", value: `<value ${n}>` }]);
    await cluster.time.run(2_000);
    assert.deepEqual(cluster.findNodesWith(`<value ${n - 15}>`), []);
  }
  await cluster.time.run(LAG_MAX_MS);
  const counts = new Map(jobs);
  assert.ok(counts.get("compact")! <= 8, `${[...counts]}`);
  await cluster.time.run(LAG_MAX_MS);
  assert.deepEqual(jobs, counts, "An idle topic caused a job");
});

Deno.test("explainIgnoredConfig() explains exactly the keys that have no effect", () => {
  for (const key of CONFIG_KEYS.keys()) {
    assert.equal(
      explainIgnoredConfig(key, {}) === undefined,
      key in EFFECTS,
      key,
    );
  }
});

Deno.test("an empty cleanup.policy keeps all records until the policy changes", async () => {
  const configs = { "cleanup.policy": "", "retention.ms": "1000" };
  const agentLimits = { bytesMax: 1, ageMaxMs: 1 };
  assert.partialDeepStrictEqual(
    toLogChange(new Map(Object.entries(configs)), agentLimits),
    { retentionBytes: Infinity, retentionMs: Infinity },
  );
  await using cluster = await TopicWorld.create(configs);
  await cluster.produce(UPDATES);
  await cluster.configure("flush.ms", "1");
  await cluster.time.run(LAG_MAX_MS);
  assert.deepEqual(await cluster.fetchOffsets(), [0, 1]);
  await cluster.configure("cleanup.policy", "delete");
  await cluster.time.run(LAG_MAX_MS);
  const [{ errorCode }] = await cluster.broker.fetch({ [TOPIC]: 0 });
  assert.equal(errorCode, KAFKA_ERROR.OFFSET_OUT_OF_RANGE);
});
