/** Tests that compressed batches are stored and served as their producers sent them. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { isCold, whenWarm } from "../../../../core/cold_read.ts";
import { offset } from "../../../../core/ids.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import {
  DELETE_RECORDS,
  FETCH,
  LIST_OFFSETS,
  PRODUCE,
} from "../../../../net/protocol/kafka/messages/records.ts";
import { readSingleRecord } from "../../../../net/service/replica.ts";
import { paddedValues } from "../../../core/log/support/compressed_entries.ts";
import {
  CODEC_NAMES,
  type CodecName,
  compressBatch,
  decompressBatches,
  replaceBody,
  splitBatches,
} from "../../../support/kafka_compression.ts";
import {
  buildBatch,
  parseBatches,
  seal,
} from "../../protocol/kafka/records/reference.ts";
import { Fixture as QueueFixture } from "../../service/queues/queue_fixture.ts";
import { batchOf, valuesOf } from "./support/partition_world.ts";
import { NODE_IDS, TOPIC, TopicWorld } from "./support/topic_world.ts";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { QUEUES } from "../../../../core/cluster/section_tags.ts";

const VALUES = paddedValues(10);
/** The values of a batch that is large enough to stay unchanged in a pack. */
const MANY_VALUES = paddedValues(40);
const HEADER_BYTES = 61;
const MIB = 1024 * 1024;

/** Produces values, which must succeed. */
async function produce(
  { broker }: TopicWorld,
  values = VALUES,
  codec: CodecName = "lz4",
) {
  const batch = compressBatch(batchOf(values), codec);
  assert.equal((await broker.produce(TOPIC, batch))[0], KAFKA_ERROR.NONE);
  return batch;
}

/** Fetches once, and returns the batches, their codecs and their records. */
async function fetch(
  { broker }: TopicWorld,
  { from = 0, bytesMax = MIB, version = 11 } = {},
) {
  const topics = [{
    name: TOPIC,
    partitions: [{ fetchOffset: from, partitionMaxBytes: bytesMax }],
  }];
  const response = await broker.settled(
    broker.start(FETCH, { maxBytes: 8 * MIB, topics }, version),
  );
  const { records: bytes, errorCode } = response.topics[0].partitions[0];
  assert.equal(errorCode, KAFKA_ERROR.NONE);
  const batches = splitBatches(bytes);
  const records = parseBatches(decompressBatches(bytes)).flatMap((
    { records },
  ) => records);
  assert.deepEqual(
    records.map(({ offset }) => offset),
    records.map((_, n) => from + n),
  );
  return {
    sizeBytes: bytes.length,
    batches: batches.map(({ batch }) => batch),
    codecs: batches.map(({ codec }) => codec),
    timesMs: records.map(({ timeMs }) => timeMs),
    values: records.map(({ value }) => Buffer.from(value!, "hex").toString()),
  };
}

/** Returns a compressed batch with one record per key, a millisecond apart. */
function keyedBatch(keys: (string | null)[], timeMs = 1_000): Uint8Array {
  return compressBatch(buildBatch(keys.map((key, n) => {
    const value = Buffer.from(MANY_VALUES[n]!).toString("hex");
    return { offset: n, timeMs: timeMs + n, key, value, headers: [] };
  })));
}

function getLog({ broker }: TopicWorld, topic = TOPIC) {
  return broker.node.replica.findLog(topic)!;
}

Deno.test("Fetch returns the producer's compressed bytes of every codec, also from a new leader", async () => {
  await using cluster = await TopicWorld.create({});
  const sent: Uint8Array[] = [];
  for (const codec of CODEC_NAMES) {
    sent.push(await produce(cluster, VALUES, codec), batchOf([codec]));
    await cluster.broker.produce(TOPIC, sent.at(-1)!);
  }
  await cluster.world.converge();
  assert.deepEqual(cluster.findNodesWith(VALUES[0]!), []);
  const { id } = cluster.broker.node;
  await cluster.world.stop(id);
  await cluster.connect(NODE_IDS.filter((other) => other !== id));
  const { batches } = await fetch(cluster);
  const toBody = (batch: Uint8Array) => batch.subarray(HEADER_BYTES).toHex();
  assert.deepEqual(batches.map(toBody), sent.map(toBody));
  for (const batch of batches) {
    assert.equal(batch.readInt32BE(12), 2 ** 30 + getLog(cluster).id);
  }
});

Deno.test("Fetch decodes zstd for a version that precedes it, and keeps other codecs", async () => {
  await using cluster = await TopicWorld.create({});
  for (const codec of ["gzip", "lz4", "zstd", "snappy"] as const) {
    await produce(cluster, VALUES, codec);
  }
  const { codecs, values } = await fetch(cluster, { version: 9 });
  assert.deepEqual(codecs, ["gzip", "lz4", "none", "snappy"]);
  assert.deepEqual(values, Array(4).fill(VALUES).flat());
});

Deno.test("Fetch keeps only gzip for a client that may lack the other codecs", async () => {
  await using cluster = await TopicWorld.create({});
  for (const codec of ["gzip", "lz4", "zstd", "snappy"] as const) {
    await produce(cluster, VALUES, codec);
  }
  // KafkaJS reports no name.
  for (const name of ["", "kafka-python"]) {
    cluster.broker.setSoftwareName(name);
    const { codecs, values } = await fetch(cluster);
    assert.deepEqual([...new Set(codecs)], ["gzip", "none"]);
    assert.deepEqual(values, Array(4).fill(VALUES).flat());
  }
});

Deno.test("Fetch sends no trimmed record of a compressed batch, and packing erases it", async () => {
  await using cluster = await TopicWorld.create({ "cleanup.policy": "delete" });
  const { broker } = cluster;
  await produce(cluster, ["trimmed secret", ...VALUES]);
  await produce(cluster);
  await broker.settled(
    broker.start(DELETE_RECORDS, {
      topics: [{ name: TOPIC, partitions: [{ offset: 1 }] }],
    }),
  );
  const { codecs, values } = await fetch(cluster, { from: 1 });
  assert.deepEqual([codecs, values], [["none", "lz4"], [...VALUES, ...VALUES]]);
  assert.deepEqual(cluster.findNodesWith("trimmed secret"), NODE_IDS);
  await eraseDeleted(cluster);
  assert.deepEqual(cluster.findNodesWith("trimmed secret"), []);
  for (const [n, value] of values.entries()) {
    assert.equal(
      (await fetch(cluster, { from: 1 + n, bytesMax: 1 })).values[0],
      value,
    );
  }
});

Deno.test("Fetch returns one compressed batch if the limit is below two", async () => {
  await using cluster = await TopicWorld.create({});
  const values = paddedValues(100);
  const { length } = await produce(cluster, values);
  await produce(cluster, values);
  for (const bytesMax of [1, length, 2 * length - 1]) {
    assert.deepEqual((await fetch(cluster, { bytesMax })).codecs, ["lz4"]);
  }
});

Deno.test("Fetch gives a compressed batch the append time that Produce has reported", async () => {
  await using cluster = await TopicWorld.create({
    "message.timestamp.type": "LogAppendTime",
  });
  const { broker } = cluster;
  const topics = [{
    name: TOPIC,
    partitions: [{ records: keyedBatch([null, null]) }],
  }];
  const response = await broker.settled(
    broker.start(PRODUCE, { acks: -1, topics }),
  );
  const { logAppendTimeMs } = response.topics[0].partitions[0];
  const [batch] = (await fetch(cluster)).batches;
  assert.deepEqual(
    [batch.readInt16BE(21), Number(batch.readBigInt64BE(35))],
    [8 | 1, logAppendTimeMs],
  );
  await cluster.configure("message.timestamp.type", "CreateTime");
  assert.deepEqual((await fetch(cluster)).timesMs, [
    logAppendTimeMs,
    logAppendTimeMs,
  ]);
});

Deno.test("Fetch gives each of several compressed and plain batches its own append time", async () => {
  await using cluster = await TopicWorld.create({
    "message.timestamp.type": "LogAppendTime",
  });
  const { broker } = cluster;
  const [compressed, plain] = [keyedBatch([null, null]), batchOf(["plain"])];
  const expected = [];
  for (const kind of "pccppcccp") {
    const records = kind === "p" ? plain : compressed;
    await cluster.time.run(100);
    const topics = [{ name: TOPIC, partitions: [{ records }] }];
    const response = await broker.settled(
      broker.start(PRODUCE, { acks: -1, topics }),
    );
    const { logAppendTimeMs } = response.topics[0].partitions[0];
    expected.push([records === plain ? "none" : "gzip", logAppendTimeMs]);
  }
  const { batches, codecs } = await fetch(cluster);
  assert.deepEqual(
    batches.map((batch, n) => [codecs[n], Number(batch.readBigInt64BE(35))]),
    expected,
  );
});

Deno.test("Produce reports the stored append time although reading it misses the page cache", async () => {
  await using cluster = await TopicWorld.create({
    "message.timestamp.type": "LogAppendTime",
  });
  const { broker, time } = cluster;
  const { replica } = broker.node;
  const delays = [{
    cold: new Promise<void>((resolve) => time.after(500, resolve)),
  }];
  const openLog = replica.log.bind(replica);
  broker.discardPlan();
  replica.log = (id) => {
    const log = openLog(id);
    const read = log.read.bind(log);
    return Object.assign(log, {
      read: (request) => delays.pop() ?? read(request),
    });
  };
  const topics = [{ name: TOPIC, partitions: [{ records: batchOf(["x"]) }] }];
  const response = await broker.settled(
    broker.start(PRODUCE, { acks: -1, topics }),
  );
  assert.deepEqual(delays, []);
  assert.deepEqual((await fetch(cluster)).timesMs, [
    response.topics[0].partitions[0].logAppendTimeMs,
  ]);
});

Deno.test("ListOffsets finds a time inside a batch whose producer has set no maximum timestamp", async () => {
  await using cluster = await TopicWorld.create({});
  const { broker } = cluster;
  await broker.produce(TOPIC, keyedBatch([null, null, null]));
  const { batches, codecs } = await fetch(cluster);
  assert.deepEqual([codecs, batches[0].readBigInt64BE(35)], [["gzip"], 1_002n]);
  const topics = [{ name: TOPIC, partitions: [{ timestamp: 1_001 }] }];
  const response = await broker.settled(broker.start(LIST_OFFSETS, { topics }));
  assert.equal(response.topics[0].partitions[0].offset, 1);
});

Deno.test("Produce appends concurrent and repeated compressed batches once each", async () => {
  await using cluster = await TopicWorld.create({});
  const { broker } = cluster;
  const [first, second] = [0, 10].map((sequence) =>
    compressBatch(batchOf(VALUES, { id: 7n, sequence }))
  );
  const batches = [
    batchOf(["a"]),
    batchOf(["b"]),
    first,
    second,
    first,
    batchOf(["c"]),
  ];
  const results = await broker.settled(
    Promise.all(batches.map((batch) => broker.startProduce(TOPIC, batch))),
  );
  assert.deepEqual(results.map(([, offset]) => offset), [0, 1, 2, 12, 2, 22]);
  assert.deepEqual(await broker.produce(TOPIC, second), [0, 12]);
  assert.deepEqual((await fetch(cluster)).values, [
    "a",
    "b",
    ...VALUES,
    ...VALUES,
    "c",
  ]);
});

Deno.test("Produce applies the rules of a topic to the records of a compressed batch", async () => {
  await using cluster = await TopicWorld.create({
    "cleanup.policy": "compact",
    "max.compaction.lag.ms": "30000",
    "message.timestamp.after.max.ms": "1000",
  });
  const { broker } = cluster;
  const rows = [
    [keyedBatch(["aa", null]), KAFKA_ERROR.INVALID_RECORD],
    [keyedBatch(["aa", "bb"], 2 ** 50), KAFKA_ERROR.INVALID_TIMESTAMP],
    [compressBatch(batchOf(["x".repeat(MIB)])), KAFKA_ERROR.MESSAGE_TOO_LARGE],
    [compressBatch(keyedBatch(["aa", "bb"])), KAFKA_ERROR.INVALID_RECORD],
    [keyedBatch(["aa", "aa", "bb"]), KAFKA_ERROR.NONE],
  ] as const;
  for (const [batch, code] of rows) {
    assert.equal((await broker.produce(TOPIC, batch))[0], code);
  }
  assert.deepEqual((await fetch(cluster)).codecs, ["gzip"]);
  const latest = getLog(cluster).findLatest(
    Uint8Array.of(0xaa),
    new AbortController().signal,
  );
  assert.equal((await broker.settled(latest))?.baseOffset, 1);
  await cluster.time.run(30_000);
  assert.deepEqual(await cluster.fetchOffsets(), [1, 2]);
});

Deno.test("Produce decompresses a batch that is unportable, very large, or no smaller", async () => {
  await using cluster = await TopicWorld.create({});
  const plain = batchOf(VALUES);
  const members = [plain.subarray(HEADER_BYTES, 500), plain.subarray(500)].map((
    part,
  ) => gzipSync(part));
  const batches = [
    replaceBody(plain, 1, Buffer.concat(members)),
    compressBatch(batchOf(["small"])),
    compressBatch(batchOf(Array(500).fill("x".repeat(10_000)))),
  ];
  for (const batch of batches) {
    const [, from] = await cluster.broker.produce(TOPIC, batch);
    assert.equal(
      (await fetch(cluster, { from, bytesMax: 20_000 })).codecs[0],
      "none",
    );
  }
});

Deno.test("retention.bytes keeps the same records with and without compression", async () => {
  const configs = { "retention.bytes": "15000" };
  await using cluster = await TopicWorld.create(configs);
  await cluster.createTopic("plain", configs);
  for (let n = 0; n < 10; n++) {
    await produce(cluster);
    await cluster.broker.produce("plain", batchOf(VALUES));
  }
  await cluster.time.run(70_000);
  // Four batches of 4 KB are the fewest that reach the limit.
  assert.deepEqual(
    [TOPIC, "plain"].map((topic) => getLog(cluster, topic).lowestOffset),
    [60, 60],
  );
});

Deno.test("ReplicaReader.read() defers the reads that exceed the decoding budget of a turn", async () => {
  await using cluster = await TopicWorld.create({});
  const { broker } = cluster;
  const values = ["small", "x".repeat(800_000)];
  const names = Array.from({ length: 12 }, (_, n) => `t${n}`);
  await broker.create(...names);
  const batch = compressBatch(batchOf(values), "zstd");
  for (const name of names) await broker.produce(name, batch);
  const reads = names.slice(0, 6).map((name) => () =>
    readSingleRecord(getLog(cluster, name), offset(0))
  );
  assert.deepEqual(reads.map((read) => isCold(read())), [
    false,
    false,
    false,
    true,
    true,
    true,
  ]);
  await broker.settled(Promise.all(reads.map(whenWarm)));
  // Each fetch continues with the partitions that the previous one had to defer.
  const offsets = Object.fromEntries(names.map((name) => [name, 0]));
  const served = new Set<number>();
  for (let round = 0; round < 4; round++) {
    await cluster.time.run(1);
    const partitions = await broker.fetch(offsets, { partitionMaxBytes: 100 });
    partitions.forEach(({ records }, n) =>
      valuesOf(records)[0] === "small" && served.add(n)
    );
  }
  assert.equal(served.size, names.length);
});

Deno.test("Fetch returns the producer's batches from packs, and erasure rewrites a trimmed one", async () => {
  await using cluster = await TopicWorld.create({});
  const { broker } = cluster;
  const sent = [await produce(cluster, ["trimmed secret", ...MANY_VALUES])];
  for (const codec of CODEC_NAMES) {
    sent.push(await produce(cluster, MANY_VALUES, codec));
  }
  sent.push(batchOf(MANY_VALUES));
  await broker.produce(TOPIC, sent.at(-1)!);
  await pack(cluster);
  const toBody = (batch: Uint8Array) => batch.subarray(HEADER_BYTES).toHex();
  assert.deepEqual(
    (await fetchAll(cluster)).batches.map(toBody),
    sent.map(toBody),
  );
  assert.deepEqual((await fetch(cluster, { bytesMax: 1 })).codecs, ["lz4"]);
  assert.deepEqual(cluster.findNodesWith("trimmed secret"), NODE_IDS);
  const topics = [{ name: TOPIC, partitions: [{ offset: 1 }] }];
  await broker.settled(broker.start(DELETE_RECORDS, { topics }));
  const values = sent.flatMap(() => MANY_VALUES);
  assert.deepEqual((await fetchAll(cluster)).values, values);
  await eraseDeleted(cluster);
  assert.deepEqual(cluster.findNodesWith("trimmed secret"), []);
  assert.deepEqual(
    (await fetchAll(cluster)).batches.slice(-5).map(toBody),
    sent.slice(1).map(toBody),
  );
  broker.setSoftwareName("kafka-python");
  const decoded = await fetchAll(cluster);
  assert.deepEqual(
    [decoded.codecs, decoded.values],
    [new Set(["none", "gzip"]), values],
  );
});

Deno.test("Fetch observes the limit of a response with batches from packs and segments, and starves no partition", async () => {
  await using cluster = await TopicWorld.create({});
  const { broker } = cluster;
  await broker.create("packed", "recent");
  const batch = batchOf(MANY_VALUES);
  for (const name of ["packed", TOPIC, "packed", TOPIC]) {
    await broker.produce(name, batch);
  }
  await pack(cluster);
  await broker.produce("recent", batch);
  const topics = ["recent", "packed", TOPIC].map((name) => ({
    name,
    partitions: [{ partitionMaxBytes: MIB }],
  }));
  const maxBytes = batch.length + 5_000;
  const served = new Set<string>();
  for (let round = 0; round < 6; round++) {
    const response = await broker.settled(
      broker.start(
        FETCH,
        { maxBytes, maxWaitMs: 100, minBytes: 1, topics },
        11,
      ),
    );
    let sizeBytes = 0;
    for (const { name, partitions: [{ records }] } of response.topics) {
      sizeBytes += records.length;
      if (records.length > 0) served.add(name);
    }
    assert.ok(sizeBytes <= maxBytes, `The response has ${sizeBytes} bytes`);
  }
  assert.equal(served.size, topics.length);
});

Deno.test("packing decodes small batches", async () => {
  await using cluster = await TopicWorld.create({});
  await produce(cluster, VALUES);
  await pack(cluster);
  const { codecs, values } = await fetchAll(cluster);
  assert.deepEqual([codecs, values], [new Set(["none"]), VALUES]);
});

Deno.test("a topic whose packs hold batches serves lookups, and can become compacted", async () => {
  await using cluster = await TopicWorld.create({});
  const { broker } = cluster;
  await broker.produce(
    TOPIC,
    keyedBatch(MANY_VALUES.map((_, n) => n < 7 ? "aa" : "bb")),
  );
  await pack(cluster);
  assert.deepEqual((await fetchAll(cluster)).codecs, new Set(["gzip"]));
  const topics = [{ name: TOPIC, partitions: [{ timestamp: 1_005 }] }];
  const response = await broker.settled(broker.start(LIST_OFFSETS, { topics }));
  assert.equal(response.topics[0].partitions[0].offset, 5);
  await cluster.configure("cleanup.policy", "compact");
  const latest = getLog(cluster).findLatest(
    Uint8Array.of(0xaa),
    new AbortController().signal,
  );
  assert.equal((await broker.settled(latest))?.baseOffset, 6);
  await cluster.configure("max.compaction.lag.ms", "30000");
  await cluster.time.run(30_000);
  assert.deepEqual(await cluster.fetchOffsets(), [6, 39]);
});

Deno.test("Produce keeps uncompressed batches, whether they grow or shrink when decoded", async () => {
  await using cluster = await TopicWorld.create({});
  const { broker } = cluster;
  const read = (from: number) =>
    getLog(cluster).read({
      offset: offset(from),
      endOffset: getLog(cluster).endOffset,
      bytesMax: MIB,
      headroomBytes: 0,
      keepsBatch: () => true,
    });
  await broker.produce(TOPIC, batchOf(MANY_VALUES));
  // Each of these records grows by 3 bytes, and the batch has 69 bytes of headers.
  const lists = [22, 23, 24].map((count) => MANY_VALUES.slice(0, count));
  await Promise.all(
    lists.map((values) =>
      cluster.produce(values.map((value) => ({ value, timeMs: 2 ** 34 })))
    ),
  );
  assert.deepEqual(
    [40, 62, 85].map((from) => read(from).keptBatches[0].header.expansionBytes),
    [-3, 0, 3],
  );
  const values = [MANY_VALUES, ...lists].flat();
  for (const from of [0, 41, 63, 86]) {
    assert.deepEqual(
      (await fetch(cluster, { from })).values.slice(0, 20),
      values.slice(from, from + 20),
    );
  }
});

Deno.test("a queue delivers the records of packed batches in order", async () => {
  await using cluster = await TopicWorld.create({});
  const { broker, time } = cluster;
  const values = await packAllCodecs(cluster);
  const fixture = new QueueFixture({ log: broker.node.replica, time });
  fixture.ref = { logId: getLog(cluster).id, name: "jobs" };
  const bytes = encodeQueueCommand({
    kind: "open",
    ...fixture.ref,
    offset: 3,
    createdBy: "",
  });
  await broker.settled(fixture.group.execute({ section: QUEUES, bytes }));
  fixture.lead();
  const { jobs } = await fixture.join("worker", { capacity: 30 });
  for (let from = 0; from < values.length - 3; from += 30) {
    await time.until(
      () => jobs.length >= Math.min(from + 30, values.length - 3),
      1_000,
    );
    await fixture.settle("worker", jobs.slice(from, from + 30), "done");
  }
  fixture.queues.close();
  assert.deepEqual(
    jobs.map((
      { offset, record },
    ) => [offset, Buffer.from(decodeRecords(record)[0].value).toString()]),
    [...values.entries()].slice(3),
  );
});

Deno.test("a node repairs damaged packs of batches from its peers", async () => {
  await using cluster = await TopicWorld.create({});
  const { broker, time } = cluster;
  const { disk, replica } = broker.node;
  const values = await packAllCodecs(cluster);
  const paths = disk.paths().filter((path) => path.endsWith(".pack"));
  const readFiles = () => paths.map((path) => disk.contentOf(path).toHex());
  const intact = readFiles();
  for (const path of paths) {
    const file = disk.open(path, "existing");
    file.writeAt(Buffer.from("damage"), 100);
    file.close();
  }
  for (let from = 0; from < values.length; from += 40) {
    await broker.fetch({ [TOPIC]: from });
  }
  await time.until(
    () => replica.packStatus.counters.repairs === paths.length,
    15_000,
  );
  assert.deepEqual(readFiles(), intact);
  // The node gave up leadership because of the damage, so it serves no Fetch.
  assert.equal(replica.isLeader, false);
  assert.deepEqual(await cluster.world.readValues(getLog(cluster)), values);
});

/** Packs a batch of 40 records for each codec and for none, and resolves to the values. */
async function packAllCodecs(cluster: TopicWorld): Promise<string[]> {
  const values = paddedValues(40 * (CODEC_NAMES.length + 1));
  for (const [n, codec] of CODEC_NAMES.entries()) {
    await produce(cluster, values.slice(40 * n, 40 * (n + 1)), codec);
  }
  await cluster.broker.produce(TOPIC, batchOf(values.slice(-40)));
  await pack(cluster);
  return values;
}

/** Moves all records into packs. */
async function pack(cluster: TopicWorld): Promise<void> {
  const { broker, time } = cluster;
  const { replica } = broker.node;
  await broker.settled(
    replica.execute(encodeStorageCommand({ kind: "erase" })),
  );
  await time.until(() => replica.packStatus.isErased, 60_000);
  assert.equal(getLog(cluster).packedOffset, getLog(cluster).endOffset);
}

/** Fetches the whole topic. */
async function fetchAll(cluster: TopicWorld) {
  const { lowestOffset, endOffset } = getLog(cluster);
  const all = { batches: [], values: [], codecs: new Set() };
  for (let from = lowestOffset; from < endOffset;) {
    const { batches, values, codecs } = await fetch(cluster, { from });
    all.batches.push(...batches);
    all.values.push(...values);
    for (const codec of codecs) all.codecs.add(codec);
    from += values.length;
  }
  return all;
}

/** Waits until the deleted records must have left all disks. */
async function eraseDeleted({ broker, time }: TopicWorld): Promise<void> {
  const command = encodeStorageCommand({
    kind: "configure",
    change: { eraseWithinMs: 10_000 },
  });
  await broker.settled(broker.node.replica.execute(command));
  await time.run(20_000);
}

Deno.test("read() asks for the admission of a record before it decodes the batch", async () => {
  await using cluster = await TopicWorld.create({});
  await produce(cluster, MANY_VALUES);
  for (const storage of ["segment", "pack"]) {
    if (storage === "pack") await pack(cluster);
    const refusal = { cold: Promise.resolve() };
    const sizes: number[] = [];
    const admission = {
      getBytesMax: () => Infinity,
      check: (sizeBytes: number) => sizes.push(sizeBytes) && refusal,
      charge: () => assert.fail("A refused read was charged"),
    };
    const buffers = {
      // The compressed entry is read into the first buffer, and the result into the next.
      take: (sizeBytes: number) => {
        assert.deepEqual(sizes, [], storage);
        return new Uint8Array(sizeBytes);
      },
      giveBack: () => {},
    };
    const range = { offset: offset(0), endOffset: offset(MANY_VALUES.length) };
    const request = {
      ...range,
      bytesMax: 1,
      headroomBytes: 0,
      admission,
      buffers,
    };
    await cluster.broker.settled(whenWarm(() => {
      const result = getLog(cluster).read(request);
      assert.ok(isCold(result), storage);
      return result === refusal ? undefined : result;
    }));
    // Before the decoding, only the mean size of the records is known.
    assert.equal(sizes.length, 1);
    assert.ok(
      sizes[0] >= MANY_VALUES[0].length && sizes[0] < 2 * MANY_VALUES[0].length,
      storage,
    );
  }
});

Deno.test("Produce keeps the adjacent batches of a request intact, with valid CRCs", async () => {
  await using cluster = await TopicWorld.create({});
  const { broker } = cluster;
  // Only 7 bytes precede a batch of less than 16 KiB in a flexible version.
  const values = [5_000, 6_000, 20_000, 200_000, 7_000]
    .map((length, n) => `${n}`.repeat(length));
  const partitions = values.map((value) => ({ records: batchOf([value]) }));
  for (const version of [8, 9]) {
    const request = { acks: -1, topics: [{ name: TOPIC, partitions }] };
    await broker.settled(broker.connect().request(PRODUCE, request, version));
  }
  const fetched = await fetch(cluster);
  assert.deepEqual(fetched.values, [...values, ...values]);
  for (const batch of fetched.batches) assert.deepEqual(batch, seal(batch));
});
