/** Tests `SharedCapacity` against a model of the leader, in virtual time. */
import assert from "node:assert/strict";
import { SharedCapacity } from "../../../net/client/shared_capacity.ts";
import { fc } from "../../support/property.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** A worker, and a leader that has `backlogs[N]` jobs in partition N. */
class Model {
  readonly time = new VirtualTime();
  /** The partition of each job that has started. */
  readonly started: number[] = [];
  peakCount = 0;
  releasedCount = 0;
  doneCount = 0;
  #runningCount = 0;
  readonly #jobMs: number;
  readonly #latencyMs: number;
  readonly #queues: { ready: number; held: number; capacity: number }[];
  readonly #slots: SharedCapacity;

  constructor(
    backlogs: number[],
    { limit = 1, jobMs = 10, latencyMs = 1, ranks = backlogs.map(() => 0) },
  ) {
    this.#latencyMs = latencyMs;
    this.#jobMs = jobMs;
    this.#queues = backlogs.map(() => ({ ready: 0, held: 0, capacity: 1 }));
    this.#slots = new SharedCapacity({
      limit,
      scheduler: this.time,
      lastRank: Math.max(...ranks),
      ping: (partition, onResponse) =>
        this.#send(partition, () => this.time.after(latencyMs, onResponse)),
      setCapacity: (partition, capacity) =>
        this.#send(
          partition,
          () => this.#queues[partition].capacity = capacity,
        ),
    });
    for (const rank of ranks) this.#slots.addPartition(rank);
    backlogs.forEach((count, partition) => this.add(partition, count));
  }

  add(partition: number, count: number): void {
    this.#send(partition, () => this.#queues[partition].ready += count);
  }

  /** Applies a change on the leader, which then sends the jobs that fit. */
  #send(partition: number, change: () => unknown): void {
    this.time.after(this.#latencyMs, () => {
      change();
      const queue = this.#queues[partition];
      for (; queue.ready > 0 && queue.held < queue.capacity; queue.ready--) {
        queue.held++;
        this.time.after(this.#latencyMs, () => this.#receive(partition));
      }
    });
  }

  #receive(partition: number): void {
    const queue = this.#queues[partition];
    if (!this.#slots.tryAcquire(partition)) {
      this.releasedCount++;
      return this.#send(partition, () => [queue.held--, queue.ready++]);
    }
    this.started.push(partition);
    this.peakCount = Math.max(this.peakCount, ++this.#runningCount);
    this.time.after(this.#jobMs, () => {
      this.#runningCount--;
      this.doneCount++;
      this.#slots.release(partition);
      this.#send(partition, () => queue.held--);
    });
  }
}

Deno.test("SharedCapacity runs every job, and never exceeds the limit", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.nat(8), { minLength: 1, maxLength: 8 }),
      fc.record({ limit: fc.integer({ min: 1, max: 9 }), jobMs: fc.nat(80) }),
      fc.integer({ min: 1, max: 8 }),
      async (backlogs, options, topicSize) => {
        const ranks = backlogs.map((_, index) => Math.floor(index / topicSize));
        const model = new Model(backlogs, { ...options, ranks });
        const total = backlogs.reduce((sum, count) => sum + count);
        await model.time.until(() => model.doneCount === total);
        // Every partition must still deliver after its backlog has drained.
        backlogs.forEach((_, partition) => model.add(partition, 1));
        const allCount = total + backlogs.length;
        await model.time.until(() => model.doneCount === allCount);
        assert.ok(model.peakCount <= options.limit);
      },
    ),
    { numRuns: 40 },
  );
});

Deno.test("SharedCapacity gives all slots to the only partition with jobs", async () => {
  const model = new Model([0, 100, 0], { limit: 20, jobMs: 1_000 });
  await model.time.run(100);
  assert.equal(model.started.length, 20);
});

Deno.test("SharedCapacity serves partitions in turn, and releases only their first jobs", async () => {
  const model = new Model([50, 50, 50], { limit: 1 });
  await model.time.until(() => model.doneCount === 30);
  const counts = [0, 1, 2].map((n) =>
    model.started.slice(0, 30).filter((partition) => partition === n).length
  );
  assert.deepEqual(counts, [10, 10, 10]);
  assert.equal(model.releasedCount, 2);
});

Deno.test("SharedCapacity lets a new job interrupt the backlog of another partition", async () => {
  const model = new Model([1_000, 0], { limit: 4 });
  await model.time.run(100);
  const startedCount = model.started.length;
  model.add(1, 1);
  await model.time.until(() => model.started.includes(1));
  assert.ok(model.started.length - startedCount <= 12);
});

Deno.test("SharedCapacity fetches short jobs in batches", async () => {
  for (const backlogs of [[640], [320, 320]]) {
    const model = new Model(backlogs, { limit: 64, jobMs: 0 });
    let isLate = false;
    model.time.after(100, () => isLate = true);
    await model.time.until(() => isLate || model.doneCount === 640);
    assert.equal(model.doneCount, 640);
  }
});

Deno.test("SharedCapacity starts a backlog in order of rank, whatever the latency", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.nat(12), { minLength: 2, maxLength: 8 }),
      fc.record({
        limit: fc.integer({ min: 1, max: 9 }),
        jobMs: fc.nat(80),
        latencyMs: fc.integer({ min: 1, max: 200 }),
      }),
      fc.integer({ min: 1, max: 3 }),
      async (backlogs, options, topicSize) => {
        const ranks = backlogs.map((_, index) => Math.floor(index / topicSize));
        const model = new Model(backlogs, { ...options, ranks });
        const total = backlogs.reduce((sum, count) => sum + count);
        await model.time.until(() => model.doneCount === total, 100_000);
        const started = model.started.map((partition) => ranks[partition]);
        assert.deepEqual(started, started.toSorted());
      },
    ),
    { numRuns: 60 },
  );
});

Deno.test("SharedCapacity gives the next free slots to a preferred partition that gets jobs", async () => {
  for (const limit of [1, 4]) {
    const model = new Model([0, 1_000], { limit, jobMs: 100, ranks: [0, 1] });
    await model.time.until(() => model.started.length === 3 * limit);
    model.add(0, 20);
    await model.time.until(() => model.started.length > 3 * limit + 20);
    assert.deepEqual(
      model.started.slice(3 * limit, 3 * limit + 21),
      [...Array(20).fill(0), 1],
    );
  }
});

Deno.test("SharedCapacity does not starve a topic for a trickle of preferred jobs", async () => {
  const ranks = [0, 0, 0, 0, 1];
  const model = new Model([0, 0, 0, 0, 10_000], {
    limit: 16,
    jobMs: 50,
    ranks,
  });
  // The preferred jobs arrive every 10 ms for 2 s, and need 5 of the 16 slots.
  for (let n = 0; n < 200; n++) {
    model.time.after(n * 10, () => model.add(n % 4, 1));
  }
  const countPreferred = () =>
    model.started.filter((index) => index < 4).length;
  await model.time.until(() => countPreferred() === 200);
  // The other 11 slots have room for 440 jobs.
  assert.ok(model.started.length - 200 > 220, `${model.started.length}`);
});
