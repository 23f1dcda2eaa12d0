/** Tests claims that reach the leader after it has decided about their jobs. */
import assert from "node:assert/strict";
import { crc32 } from "node:zlib";
import { LEASE_MS, testQueue } from "./queue_fixture.ts";

for (const outcome of ["retry", "postponed"]) {
  for (const claimed of [outcome, undefined]) {
    testQueue(
      `a job keeps the wait of its result "${outcome}" after a stale claim with ${
        claimed ? "that" : "no"
      } result`,
      async (f) => {
        await f.add(1);
        const { jobs } = await f.join("a", { kind: "poll" });
        await f.settle("a", jobs, outcome, { retryAfterMs: 30 * LEASE_MS });
        const holding = [{ ...jobs[0], outcome: claimed }];
        const { claims } = await f.join("a", { kind: "poll", holding });
        assert.deepEqual(claimed ? claims.settled : claims.lost, [0]);
        const other = await f.join("b");
        await f.time.run(10 * LEASE_MS);
        assert.deepEqual(other.jobs, []);
      },
    );
  }
}

testQueue(
  "a job that is replaced after an election stays with its absent worker",
  async (f) => {
    await f.add(1);
    const { jobs: holding } = await f.join("a");
    f.lead();
    await f.time.settled(f.queue.superseded.replace([0]));
    const { claims } = await f.join("a", { holding });
    assert.deepEqual(claims.lost, []);
    await f.settle("a", holding, "retry", { retryAfterMs: 0 });
    assert.equal(f.state.finished.has(0), true);
  },
);

testQueue(
  "a polling worker loses a job that an operator has restarted",
  async (f) => {
    await f.add(1);
    const { jobs: holding } = await f.join("a", { kind: "poll" });
    const restart = { offset: 0, attempt: 0, epoch: 0, outcome: "released" };
    await f.time.settled(f.queue.applyOperatorResults([restart]));
    await f.time.run(10);
    const { claims } = await f.join("a", {
      kind: "poll",
      capacity: 0,
      holding,
    });
    assert.deepEqual(claims.lost, [0]);
    assert.equal((await f.join("b")).jobs.length, 1);
  },
);

for (const outcome of ["retry", "postponed"]) {
  for (const changesLeader of [false, true]) {
    testQueue(
      `a worker that returns after its lease keeps the wait of another's result "${outcome}"${
        changesLeader ? ", after an election" : ""
      }`,
      async (f) => {
        await f.add(1);
        const { jobs: holding } = await f.join("a", { kind: "poll" });
        await f.time.run(3 * LEASE_MS);
        const other = await f.join("b");
        await f.settle("b", other.jobs, outcome, {
          retryAfterMs: 30 * LEASE_MS,
        });
        if (changesLeader) f.lead();
        const { claims } = await f.join("a", { kind: "poll", holding });
        assert.deepEqual(claims.lost, [0]);
        assert.deepEqual(await f.settle("a", holding, "retry"), [0]);
      },
    );
  }
}

for (
  const [outcome, verdict] of [
    ["retry", "lost"],
    ["done", "lost"],
    ["dead", "settled"],
  ]
) {
  testQueue(
    `a late claim that a job is dead is ${verdict} after the result "${outcome}"`,
    async (f) => {
      await f.add(1);
      const { jobs } = await f.join("a", { kind: "poll" });
      await f.time.run(3 * LEASE_MS);
      const other = await f.join("b");
      await f.settle("b", other.jobs, outcome, { retryAfterMs: 30 * LEASE_MS });
      await f.time.run(LEASE_MS);
      const holding = [{ ...jobs[0], outcome: "dead" }];
      const { claims } = await f.join("a", { kind: "poll", holding });
      assert.deepEqual(claims[verdict], [0]);
    },
  );
}

const FRESH = new TextEncoder().encode("fresh");
/** The late claims of a job that another worker has completed with the result `FRESH`. */
const LATE_CLAIMS = {
  "the same result": [
    { outcome: "done", resultChecksum: crc32(FRESH) },
    "settled",
  ],
  "an unknown result": [{ outcome: "done" }, "settled"],
  "another result": [
    { outcome: "done", resultChecksum: crc32("stale") },
    "lost",
  ],
  "another result in full": [
    { outcome: "done", result: new Uint8Array(1) },
    "lost",
  ],
  "a failure": [{ outcome: "retry" }, "lost"],
  "a postponement": [{ outcome: "postponed" }, "lost"],
};

for (const [title, [claim, verdict]] of Object.entries(LATE_CLAIMS)) {
  testQueue(
    `a late claim with ${title} is ${verdict} after another worker's success`,
    async (f) => {
      await f.add(1);
      const { jobs } = await f.join("a", { kind: "poll" });
      await f.time.run(3 * LEASE_MS);
      await f.settle("b", (await f.join("b")).jobs, "done", { result: FRESH });
      const holding = [{ ...jobs[0], ...claim }];
      const { claims } = await f.join("a", { kind: "poll", holding });
      assert.deepEqual(claims[verdict], [0]);
    },
  );
}

testQueue(
  "a late claim of a failure that was committed is settled after a later success",
  async (f) => {
    await f.add(1);
    const { jobs } = await f.join("a", { kind: "poll" });
    await f.settle("a", jobs, "retry", { retryAfterMs: 0 });
    await f.time.run(3 * LEASE_MS);
    await f.settle("b", (await f.join("b")).jobs, "done");
    const holding = [{ ...jobs[0], outcome: "retry" }];
    const { claims } = await f.join("a", { kind: "poll", holding });
    assert.deepEqual(claims.settled, [0]);
  },
);

for (const when of ["before", "after"]) {
  testQueue(
    `a running job that is replaced ${when} an election stays ahead of an earlier job of its key`,
    async (f) => {
      await f.add(1, { key: "k", delayMs: 200 });
      await f.add(1, { key: "k" });
      const { jobs: holding } = await f.join("a");
      assert.deepEqual(holding.map(({ offset }) => offset), [1]);
      const replace = () => f.time.settled(f.queue.superseded.replace([1]));
      if (when === "before") await replace();
      await f.time.run(300);
      f.lead();
      const other = await f.join("b");
      if (when === "after") await replace();
      await f.time.run(100);
      const { claims } = await f.join("a", { holding });
      assert.deepEqual([claims.lost, other.jobs], [[], []]);
      assert.deepEqual(await f.settle("a", holding, "done"), []);
    },
    { isByKey: true },
  );
}

testQueue(
  "a replaced job behind an earlier one is canceled when its worker does not return",
  async (f) => {
    await f.add(1, { key: "k", delayMs: 200 });
    await f.add(1, { key: "k" });
    await f.join("a");
    await f.time.settled(f.queue.superseded.replace([1]));
    await f.time.run(300);
    f.lead();
    const other = await f.join("b", { capacity: 2 });
    await f.time.run(2 * LEASE_MS);
    assert.equal(f.state.finished.has(1), true);
    assert.deepEqual(other.jobs.map(({ offset }) => offset), [0]);
  },
  { isByKey: true },
);
