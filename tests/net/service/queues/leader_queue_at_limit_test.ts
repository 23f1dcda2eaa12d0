/** Tests a work queue that has as many waiting jobs as its limit allows. */
import assert from "node:assert/strict";
import { whenWarm } from "../../../../core/cold_read.ts";
import { QUEUE_WAITING_JOBS_MAX } from "../../../../core/limits.ts";
import { DAY_MS, formatJobs, testQueue } from "./queue_fixture.ts";
import { breakStore } from "./store/store_fixture.ts";

for (
  const [name, waiting] of [
    ["delayed jobs", { delayMs: DAY_MS }],
    ["jobs of one key", { key: "hot" }],
  ]
) {
  testQueue(
    `100,000 ${name} do not block other jobs, and are read in small steps`,
    async (fixture) => {
      await fixture.add(100_000, waiting);
      await fixture.add(1, { key: "urgent" });
      const { log, time } = fixture;
      let [inTurn, most] = [0, 0];
      const [read, after] = [log.read.bind(log), time.after.bind(time)];
      log.read = (request) => {
        const batch = read(request);
        most = Math.max(most, inTurn += batch.count);
        return batch;
      };
      time.after = (delayMs, callback) =>
        after(delayMs, () => {
          inTurn = 0;
          callback();
        });
      const worker = await fixture.join("w", { capacity: 2 });
      await time.until(() => worker.jobs.at(-1)?.offset === 100_000, 1_000);
      // The next leader finds the job again in the same way.
      fixture.lead();
      const again = await fixture.join("w", {
        capacity: 2,
        holding: worker.jobs,
      });
      assert.deepEqual([again.claims.lost, formatJobs(again)], [[], []]);
      assert.ok(most <= 8_000, `${most} records in one turn`);
      const stats = await time.settled(whenWarm(() => fixture.stats));
      assert.equal(stats.isAtLimit, false);
    },
    { isByKey: true },
  );
}

testQueue(
  "a queue that cannot write to its store reports when waiting jobs reach its limit, and continues with those that it has",
  async (fixture) => {
    breakStore(fixture.queue);
    await fixture.add(QUEUE_WAITING_JOBS_MAX + 5_000, { key: "k" });
    const worker = await fixture.join("w");
    await fixture.time.settled(fixture.queue.waitForScan());
    assert.equal(fixture.stats.isAtLimit, true);
    await fixture.settle("w", worker.jobs, "done");
    assert.deepEqual(formatJobs(worker), ["0/1", "1/1"]);
  },
  { isByKey: true },
);

testQueue(
  "a due job runs behind more adjacent delayed jobs than the limit on waiting jobs",
  async (fixture) => {
    const count = QUEUE_WAITING_JOBS_MAX + 5_000;
    await fixture.add(count, { delayMs: 60_000 });
    await fixture.add(1);
    const worker = await fixture.join("w", { capacity: 2 });
    await fixture.time.until(() => worker.jobs.length > 0);
    assert.equal(fixture.stats.isAtLimit, false);
    await fixture.time.run(61_000);
    assert.deepEqual(formatJobs(worker), [`${count}/1`, "0/1"]);
  },
);

testQueue(
  "delayed jobs between finished ones count toward the limit on waiting jobs",
  async (fixture) => {
    const count = 2 * (QUEUE_WAITING_JOBS_MAX + 5_000);
    await fixture.add(count, { delayMs: DAY_MS });
    for (let start = 1; start < count; start += 2) {
      fixture.state.finished.add({ start, end: start + 1 });
    }
    await fixture.time.settled(fixture.queue.waitForScan());
    assert.equal(fixture.stats.isAtLimit, true);
  },
);
