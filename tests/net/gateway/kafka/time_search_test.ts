/** Tests ListOffsets by time on topics whose batches are stored as they were produced. */
import assert from "node:assert/strict";
import { mock } from "node:test";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { LIST_OFFSETS } from "../../../../net/protocol/kafka/messages/records.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { compressBatch } from "../../../support/kafka_compression.ts";
import { SEED } from "../../../support/seed.ts";
import { buildBatch } from "../../protocol/kafka/records/reference.ts";
import { TOPIC, TopicWorld } from "./support/topic_world.ts";

const MAX_TIMESTAMP = -3;
const NO_TIMESTAMP = -1;
const BATCH_RECORDS = 40;
const VALUE = "61".repeat(250);

/** Produces one batch with the given timestamps. */
async function produce({ broker }: TopicWorld, timesMs, codec = "gzip") {
  const plain = buildBatch(timesMs.map((timeMs, offset) => (
    { offset, timeMs, key: null, value: VALUE, headers: [] }
  )));
  const batch = codec === "none" ? plain : compressBatch(plain, codec);
  assert.equal((await broker.produce(TOPIC, batch))[0], 0);
}

async function findOffset({ broker }: TopicWorld, timestamp) {
  const topics = [{ name: TOPIC, partitions: [{ timestamp }] }];
  const response = await broker.settled(broker.start(LIST_OFFSETS, { topics }));
  return response.topics[0].partitions[0].offset;
}

Deno.test("ListOffsets finds unordered times among stored batches and records, also in packs", async () => {
  await using cluster = await TopicWorld.create({});
  const { broker: { node: { replica } }, time } = cluster;
  const random = new SeededRandom(SEED);
  const timesMs = [];
  for (let n = 0; n < 30; n++) {
    const length = n % 5 === 3 ? 1 : BATCH_RECORDS;
    const added = Array.from(
      { length },
      () => n % 7 === 0 ? NO_TIMESTAMP : 100 * n + random.nextU32() % 500,
    );
    await produce(cluster, added, n % 2 === 0 ? "gzip" : "none");
    timesMs.push(...added);
  }
  const check = async (start) => {
    const live = timesMs.slice(start);
    const find = (timeMs) =>
      timesMs.findIndex((it, offset) => offset >= start && it >= timeMs);
    for (let timeMs = 0; timeMs < 3_500; timeMs += 53) {
      assert.equal(await findOffset(cluster, timeMs), find(timeMs));
    }
    const latest = find(Math.max(...live));
    assert.equal(await findOffset(cluster, MAX_TIMESTAMP), latest);
  };
  await check(0);
  await time.settled(replica.findLog(TOPIC).trim(95));
  await check(95);
  await time.settled(replica.execute(encodeStorageCommand({ kind: "erase" })));
  await time.until(() => replica.packStatus.isErased, 60_000);
  await check(95);
});

Deno.test("ListOffsets finds the append times of stored batches", async () => {
  await using cluster = await TopicWorld.create({
    "message.timestamp.type": "LogAppendTime",
  });
  const timesMs = [];
  for (let n = 0; n < 3; n++) {
    timesMs.push(Math.floor(cluster.time.wallMs()));
    await produce(cluster, Array(BATCH_RECORDS).fill(7));
    await cluster.time.run(1_000);
  }
  const offsets = [];
  for (const target of [...timesMs, timesMs[2] + 900, MAX_TIMESTAMP]) {
    offsets.push(await findOffset(cluster, target));
  }
  assert.deepEqual(offsets, [0, 40, 80, -1, 80]);
});

Deno.test("ListOffsets decodes only the batch that has the result", async () => {
  await using cluster = await TopicWorld.create({});
  for (let n = 1; n <= 20; n++) {
    await produce(cluster, Array(BATCH_RECORDS).fill(n));
  }
  const charge = mock.method(TimeSlicer.prototype, "charge");
  const offset = await findOffset(cluster, 20).finally(() =>
    charge.mock.restore()
  );
  assert.equal(offset, 19 * BATCH_RECORDS);
  const decodedBytes = charge.mock.calls
    .filter(({ arguments: [kind] }) => kind === "decode")
    .reduce((sum, { arguments: [, cost] }) => sum + cost, 0);
  const batchCount = decodedBytes / (BATCH_RECORDS * VALUE.length / 2);
  assert.equal(Math.round(batchCount), 1);
});
