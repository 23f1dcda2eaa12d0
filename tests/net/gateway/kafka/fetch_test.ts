/** Tests Fetch, ListOffsets and DeleteRecords. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import {
  DELETE_RECORDS,
  LIST_OFFSETS,
} from "../../../../net/protocol/kafka/messages/records.ts";
import { emptyBatch } from "../../../../net/service/records/record_batch.ts";
import { GAP_LABELS } from "../../../support/sparse_log.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { encodeValues } from "../../../core/replica/support/replica_world.ts";
import {
  batchOf,
  TestBroker,
  testBroker,
  valuesOf,
} from "./support/partition_world.ts";

const LONG_WAIT = { maxWaitMs: 200_000 };
const NEVER = new Promise<void>(() => undefined);

function codesOf(partitions): number[] {
  return partitions.map(({ errorCode }) => errorCode);
}

function countsOf(partitions): number[] {
  return partitions.map(({ records }) => valuesOf(records).length);
}

/** Fails unless a request is still waiting after a second. */
async function assertWaiting(
  { world }: TestBroker,
  response: Promise<unknown>,
) {
  const waited = world.time.run(1_000).then(() => "waiting");
  assert.deepEqual(await Promise.race([response, waited]), "waiting");
}

testBroker("Fetch observes both limits and loses no record", async (broker) => {
  const values = Array.from({ length: 500 }, (_, index) => `${index}`);
  for (let n = 0; n < values.length; n += 20) {
    for (const topic of ["a", "b"]) {
      await broker.produce(topic, batchOf(values.slice(n, n + 20)));
    }
  }
  const read: string[][] = [[], []];
  while (read.flat().length < 1_000) {
    const offsets = { a: read[0]!.length, b: read[1]!.length };
    const limits = { maxBytes: 700, partitionMaxBytes: 500 };
    const partitions = await broker.fetch(offsets, limits);
    const [a, b] = partitions.map(({ records }) => records.length);
    assert.ok(a <= 500 && b <= 500 && a + b <= 700 && a + b > 0, `${a}, ${b}`);
    for (const index of [0, 1]) {
      read[index]!.push(...valuesOf(partitions[index].records));
    }
  }
  assert.deepEqual(read, [values, values]);
});

testBroker("partitions take turns at an oversized batch", async (broker) => {
  const batch = batchOf(["x".repeat(1_000), "y".repeat(1_000)]);
  for (const topic of ["a", "b", "a"]) await broker.produce(topic, batch);
  for (const limit of [{ maxBytes: 0 }, { partitionMaxBytes: 10 }]) {
    assert.deepEqual(countsOf(await broker.fetch({ a: 0, b: 0 }, limit)), [
      2,
      0,
    ]);
    assert.deepEqual(countsOf(await broker.fetch({ a: 0, b: 0 }, limit)), [
      0,
      2,
    ]);
  }
});

testBroker(
  "the first batch exceeds the limits by at most 1 MiB",
  async (broker) => {
    for (const [topic, count] of [["a", 10], ["b", 11]] as const) {
      await broker.produce(
        topic,
        batchOf(Array(count).fill("x".repeat(100_000))),
      );
    }
    for (
      const [offsets, count] of [[{ a: 0 }, 10], [{ a: 3 }, 7], [{ b: 0 }, 1]]
    ) {
      assert.deepEqual(countsOf(await broker.fetch(offsets, { maxBytes: 1 })), [
        count,
      ]);
    }
  },
);

testBroker("a response has at most 8 MiB", async (broker) => {
  const batch = batchOf(["x".repeat(1_000_000)]);
  for (let count = 0; count < 10; count++) await broker.produce("a", batch);
  const [{ records }] = await broker.fetch(
    { a: 0 },
    { partitionMaxBytes: 2 ** 30 },
  );
  assert.ok(records.length > 2 ** 21 && records.length <= 2 ** 23);
});

testBroker("Fetch waits for minBytes until maxWaitMs", async (broker) => {
  const offsets = { a: 0, b: 0 };
  const response = broker.startFetch(offsets, { ...LONG_WAIT, minBytes: 900 });
  for (const topic of ["a", "b"]) {
    await broker.produce(topic, batchOf(["x".repeat(300)]));
    await assertWaiting(broker, response);
  }
  await broker.produce("a", batchOf(["x".repeat(400)]));
  assert.deepEqual(countsOf(await broker.settled(response)), [2, 1]);
  const partial = broker.startFetch(offsets, { maxWaitMs: 3e3, minBytes: 9e3 });
  await assertWaiting(broker, partial);
  assert.deepEqual(countsOf(await broker.settled(partial)), [2, 1]);
});

const WAKERS: Record<string, [number, (broker: TestBroker) => unknown]> = {
  "a record": [0, (broker) => broker.produce("a", batchOf(["x"]))],
  "the deletion of its topic": [
    3,
    ({ service, world }) =>
      world.time.settled(service.logs.delete(createTestCall(), { name: "a" })),
  ],
  "the loss of leadership": [6, async ({ world, node, group }) => {
    world.isolate(node.id);
    await world.time.until(() => !node.replica.isLeader);
    group.leaderChanged();
  }],
  "a record that it may no longer read": [29, (broker) => {
    broker.forbidden.add("a");
    const other = new TestBroker(broker.world, broker.node);
    return other.produce("a", batchOf(["x"]));
  }],
};

for (const [cause, [code, wake]] of Object.entries(WAKERS)) {
  testBroker(`a waiting fetch ends after ${cause}`, async (broker) => {
    const response = broker.startFetch({ a: 0 }, LONG_WAIT);
    await broker.produce("b", batchOf(["other"]));
    await assertWaiting(broker, response);
    await wake(broker);
    const partitions = await broker.settled(response);
    assert.deepEqual(codesOf(partitions), [code]);
    assert.deepEqual(countsOf(partitions), [code === 0 ? 1 : 0]);
  });
}

testBroker("a deposed leader reports neither 1 nor 3", async (broker) => {
  const offsets = { a: 1, b: -1, unknown: 0 };
  assert.deepEqual(codesOf(await broker.fetch(offsets, LONG_WAIT)), [1, 1, 3]);
  broker.world.isolate(broker.node.id);
  const responses = [{ a: 1 }, { unknown: 0 }].map((offsets) =>
    broker.startFetch(offsets)
  );
  const partitions = await broker.settled(Promise.all(responses));
  assert.deepEqual(codesOf(partitions.flat()), [6, 6]);
});

testBroker("a fetch waits for a cold read", async (broker) => {
  await broker.produce("a", batchOf(["x"]));
  const load = Promise.withResolvers<void>();
  broker.intercept = () => load.promise;
  const response = broker.startFetch({ a: 0 }, { maxWaitMs: 0, minBytes: 0 });
  await broker.world.time.run(100);
  broker.intercept = () => undefined;
  load.resolve();
  assert.deepEqual(countsOf(await broker.settled(response)), [1]);
});

testBroker(
  "a fetch that waits for more bytes returns if a read fails",
  async (broker) => {
    const response = broker.startFetch(
      { a: 0 },
      { ...LONG_WAIT, minBytes: 1_000 },
    );
    await broker.produce("a", batchOf(["x"]));
    await assertWaiting(broker, response);
    broker.intercept = () => {
      throw new ProglogError("corrupt", "Cannot read");
    };
    await broker.produce("a", batchOf(["y"]));
    assert.deepEqual(codesOf(await broker.settled(response)), [56]);
  },
);

testBroker("a stalled partition fails without blocking", async (broker) => {
  for (const topic of ["a", "b"]) await broker.produce(topic, batchOf(["x"]));
  broker.intercept = (log) => log === "a" ? NEVER : undefined;
  for (const code of [0, 0, 56]) {
    const response = broker.startFetch({ a: 0, b: 0 }, LONG_WAIT);
    const partitions = await broker.world.time.settled(response, 200);
    assert.deepEqual(countsOf(partitions), [0, 1]);
    assert.deepEqual(codesOf(partitions), [code, 0]);
    await broker.world.time.run(6_000);
  }
});

testBroker("a damaged or missing record is error 56", async (broker) => {
  await broker.produce("a", batchOf(["x"]));
  for (const code of ["corrupt", "unavailable"] as const) {
    broker.intercept = () => {
      throw new ProglogError(code, "Cannot read");
    };
    const partitions = await broker.fetch({ a: 0 }, LONG_WAIT);
    assert.deepEqual([codesOf(partitions), countsOf(partitions)], [[56], [0]]);
  }
});

testBroker("a fetch in a gap returns the next record", async (broker) => {
  const request = { name: "sparse", settings: { labels: GAP_LABELS } };
  await broker.settled(broker.service.logs.create(createTestCall(), request));
  await broker.settled(broker.service.records.produce(createTestCall(), {
    log: "sparse",
    records: encodeValues(["x"]),
    producerId: 0n,
    sequence: 0,
    expectNextOffset: 0,
    offsetDeltas: [7],
  }));
  const [{ records, highWatermark }] = await broker.fetch({ sparse: 2 });
  const view = new DataView(records.buffer, records.byteOffset);
  assert.deepEqual([view.getBigInt64(0), highWatermark], [7n, 8]);
  assert.deepEqual(valuesOf(records), ["x"]);
});

testBroker("a fetch skips a gap at the end of a log", async (broker) => {
  await broker.produce("a", batchOf(["x", "y", "z"]));
  // This is how a log reads once compaction has removed its last records.
  const { replica } = broker.node;
  const log = replica.log(replica.sections.logs.findId("a")!);
  replica.log = () => Object.assign(log, { read: () => emptyBatch(3) });
  broker.discardPlan();
  const [{ errorCode, records }] = await broker.fetch({ a: 1 }, LONG_WAIT);
  const view = new DataView(records.buffer, records.byteOffset);
  const isControl = (view.getInt16(21) & 0x20) !== 0;
  assert.deepEqual([errorCode, view.getBigInt64(0), isControl], [0, 2n, true]);
});

testBroker("reads that share a buffer keep their records", async (broker) => {
  const values = ["a", "b"].map((topic) =>
    Array.from({ length: 3_000 }, (_, n) => `${topic}${n}`.padEnd(200, topic))
  );
  await broker.produce("a", batchOf(values[0]!));
  await broker.produce("b", batchOf(values[1]!));
  for (let round = 0; round < 2; round++) {
    const partitions = await broker.fetch({ a: 0, b: 0 });
    assert.deepEqual(
      partitions.map(({ records }) => valuesOf(records)),
      values,
    );
  }
});

testBroker("a throttled fetch is empty and has no error", async (broker) => {
  await broker.produce("a", batchOf(["x".repeat(10_000)]));
  broker.limits.rules = [{ subject: "*", resource: "bytes", max: 100 }];
  assert.deepEqual(countsOf(await broker.fetch({ a: 0 })), [1]);
  assert.deepEqual(await broker.fetch({ a: 0 }), []);
});

testBroker("ListOffsets finds the bounds and record times", async (broker) => {
  for (const timeMs of [100, 300, 200]) {
    await broker.produce("a", batchOf(["x"], { timeMs }));
  }
  const list = async (timestamps: number[], version: number) => {
    const partitions = timestamps.map((timestamp) => ({ timestamp }));
    const request = { topics: [{ name: "a", partitions }] };
    const response = broker.start(LIST_OFFSETS, request, version);
    return (await broker.settled(response)).topics[0].partitions;
  };
  assert.deepEqual(
    (await list([-1, -2, -3, 150, 301], 7)).map((
      found,
    ) => [found.offset, found.timestamp]),
    [[3, -1], [0, -1], [1, 300], [1, 300], [-1, -1]],
  );
  assert.deepEqual(
    (await list([-1, -2], 0)).map((found) => found.oldStyleOffsets),
    [[3], [0]],
  );
  broker.forbidden.add("a");
  assert.deepEqual(codesOf(await list([-1, 150], 7)), [29, 29]);
});

testBroker(
  "Fetch rejects an offset from a deleted topic once, even if the new topic has it",
  async (broker) => {
    const { logs } = broker.service;
    for (const name of ["a", "b"]) {
      await broker.settled(logs.delete(createTestCall(), { name }));
    }
    assert.deepEqual(codesOf(await broker.fetch({ a: 2, b: 0 })), [3, 3]);
    await broker.create("a", "b");
    await broker.produce("a", batchOf(["x", "y", "z"]));
    await broker.produce("b", batchOf(["x"]));
    assert.deepEqual(codesOf(await broker.fetch({ b: 0 })), [0]);
    assert.deepEqual(codesOf(await broker.fetch({ a: 2 })), [1]);
    assert.deepEqual(countsOf(await broker.fetch({ a: 2 })), [1]);
  },
);

testBroker(
  "Fetch accepts a different offset in a recreated topic",
  async (broker) => {
    const { logs } = broker.service;
    await broker.settled(logs.delete(createTestCall(), { name: "a" }));
    assert.deepEqual(codesOf(await broker.fetch({ a: 2 })), [3]);
    await broker.create("a");
    await broker.produce("a", batchOf(["x", "y", "z"]));
    assert.deepEqual(countsOf(await broker.fetch({ a: 1 })), [2]);
    assert.deepEqual(countsOf(await broker.fetch({ a: 2 })), [1]);
  },
);

testBroker(
  "Fetch continues in a topic that was renamed and renamed back",
  async (broker) => {
    const rename = (name: string, newName: string) =>
      broker.settled(
        broker.service.logs.rename(createTestCall(), { name, newName }),
      );
    await broker.produce("b", batchOf(["x", "y", "z"]));
    await rename("b", "c");
    assert.deepEqual(codesOf(await broker.fetch({ b: 2 })), [3]);
    await rename("c", "b");
    assert.deepEqual(countsOf(await broker.fetch({ b: 2 })), [1]);
  },
);

testBroker("DeleteRecords trims a partition and is audited", async (broker) => {
  await broker.produce("a", batchOf(["x", "y", "z"]));
  const trim = async (offset: number) => {
    const request = { topics: [{ name: "a", partitions: [{ offset }] }] };
    const response = await broker.settled(
      broker.start(DELETE_RECORDS, request),
    );
    const [{ errorCode, lowWatermark }] = response.topics[0].partitions;
    return [errorCode, lowWatermark];
  };
  assert.deepEqual(await trim(2), [0, 2]);
  assert.partialDeepStrictEqual(broker.audited.at(-1)!, {
    log: "a",
    beforeOffset: 2,
  });
  assert.deepEqual(codesOf(await broker.fetch({ a: 1 })), [1]);
  assert.deepEqual(await trim(1), [0, 2]);
  assert.deepEqual(await trim(4), [1, -1]);
  assert.deepEqual(await trim(-2), [1, -1]);
  assert.deepEqual(await trim(-1), [0, 3]);
  broker.forbidden.add("a");
  assert.deepEqual(await trim(-1), [29, -1]);
});

testBroker(
  "Fetch reads each byte of a backlog of full batches once",
  async (broker) => {
    const offsets = { a: 0, b: 0, c: 0 };
    await broker.create("c");
    for (const count of [965, 300, 965]) {
      const batch = batchOf(Array(count).fill("x".repeat(1024)));
      for (const name in offsets) await broker.produce(name, batch);
    }
    // The leader also reads entries for the slower follower.
    await broker.world.time.run(1_000);
    broker.node.disk.bytesRead = 0;
    let servedBytes = 0;
    while (Object.values(offsets).some((offset) => offset < 2_230)) {
      const partitions = await broker.fetch(offsets, { maxBytes: 2_500_000 });
      Object.keys(offsets).forEach((name, index) => {
        offsets[name] += valuesOf(partitions[index].records).length;
        servedBytes += partitions[index].records.length;
      });
    }
    const ratio = broker.node.disk.bytesRead / servedBytes;
    assert.ok(ratio < 1.05, `${ratio}`);
  },
  { segmentBytesMax: 64e6 },
);

testBroker(
  "Fetch reports a consumer that its response leaves behind",
  async (broker) => {
    let count = 0;
    broker.context.onConsumerBehind = () => count++;
    for (const value of ["x", "y"]) {
      await broker.produce(
        "a",
        batchOf([value.repeat(1_000)]),
      );
    }
    await broker.fetch({ a: 0 });
    assert.equal(count, 0);
    await broker.fetch({ a: 0 }, { maxBytes: 1_200 });
    assert.equal(count, 1);
  },
);
