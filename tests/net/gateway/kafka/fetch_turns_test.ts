/** Tests that a fetch bounds its time, on a node whose reads are slow. */
import assert from "node:assert/strict";
import { batchOf, testBroker, valuesOf } from "./support/partition_world.ts";

const READ_MS = 0.4;

/** Creates topics that each have `count` records, and charges their reads to the clock. */
async function createSlowTopics(broker, topicCount, count) {
  const names = Array.from({ length: topicCount }, (_, n) => `t${n}`);
  await broker.create(...names);
  const values = Array.from({ length: count }, (_, n) => `${n}`);
  for (const name of names) await broker.produce(name, batchOf(values));
  const { time } = broker.world;
  const monotonicMs = time.monotonicMs.bind(time);
  const work = { ms: 0 };
  time.monotonicMs = () => monotonicMs() + work.ms;
  broker.intercept = () => void (work.ms += READ_MS);
  return { names, values, work };
}

for (const [count, workMaxMs] of [[600, 2], [30, 7]]) {
  testBroker(
    `a fetch of ${count} records in each partition ends within ${workMaxMs} ms, and the next one continues`,
    async (broker) => {
      const { names, values, work } = await createSlowTopics(broker, 40, count);
      const offsets = Object.fromEntries(names.map((name) => [name, 0]));
      const received = names.map(() => []);
      // Without spare memory, no second pass prepares the next response.
      Object.defineProperty(broker.memory, "spareBytes", { value: 0 });
      while (received.some(({ length }) => length < count)) {
        const startMs = work.ms;
        const partitions = await broker.fetch(offsets);
        assert.ok(work.ms > startMs && work.ms - startMs <= workMaxMs);
        for (const [index, { records }] of partitions.entries()) {
          received[index].push(...valuesOf(records));
          offsets[names[index]] = received[index].length;
        }
      }
      assert.deepEqual(received, names.map(() => values));
    },
  );
}

testBroker("a backlog does not delay a live partition", async (broker) => {
  const { names } = await createSlowTopics(broker, 10, 600);
  await broker.produce("a", batchOf(["live"]));
  const offsets = Object.fromEntries([...names, "a"].map((name) => [name, 0]));
  const partitions = await broker.fetch(offsets);
  assert.deepEqual(valuesOf(partitions.at(-2).records), []);
  assert.deepEqual(valuesOf(partitions.at(-1).records), ["live"]);
});
