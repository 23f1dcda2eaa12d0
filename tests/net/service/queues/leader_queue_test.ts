/** Tests a work queue on its leader, in virtual time. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { offset as offsetOf } from "../../../../core/ids.ts";
import { lostRecordsError } from "../../../../core/pack/lost_records.ts";
import { sleep } from "../../../../core/timing/time.ts";
import { WorkerCall } from "../../../../net/service/queues/workers/work_stream.ts";
import type { AssignedJob } from "../../../../net/service/queues/worker_link.ts";
import {
  DAY_MS,
  type Fixture,
  formatJobs,
  LEASE_MS,
  QUEUE,
  testQueue,
} from "./queue_fixture.ts";

/**
 * Fails the first attempt of a job, so that the second is assigned to the same
 * worker, "w". Returns the first delivery.
 */
async function failFirstAttempt(fixture: Fixture): Promise<AssignedJob> {
  await fixture.add(1);
  const worker = await fixture.join("w");
  await fixture.settle("w", worker.jobs, "retry", { retryAfterMs: 0 });
  assert.deepEqual(formatJobs(worker), ["0/1", "0/2"]);
  return worker.jobs[0];
}

testQueue(
  "a new leader removes workers that do not reconnect",
  async (fixture) => {
    await fixture.join("gone");
    fixture.lead();
    await fixture.join("here");
    assert.deepEqual([...fixture.state.workers.keys()], ["gone", "here"]);
    await fixture.time.run(2 * LEASE_MS);
    assert.deepEqual([...fixture.state.workers.keys()], ["here"]);
  },
);

testQueue(
  "a worker that reconnects while it is being removed stays in the replicated state",
  async (fixture) => {
    const first = await fixture.join("here");
    const leaving = first.leave("done");
    await Promise.all([fixture.join("here"), leaving]);
    assert.deepEqual([...fixture.state.workers.keys()], ["here"]);
  },
);

testQueue(
  "a restarted queue waits for the jobs of its workers",
  async (fixture) => {
    await fixture.add(1);
    const first = await fixture.join("first");
    await fixture.time.run(10 * LEASE_MS);
    fixture.queues.restart(QUEUE);
    fixture.queue = fixture.queues.open(fixture.state);
    const second = await fixture.join("second");
    const again = await fixture.join("first", { holding: first.jobs });
    assert.deepEqual([formatJobs(second), again.claims.lost], [[], []]);
  },
);

testQueue(
  "jobs that the leader cannot read yet are assigned once it can",
  async (fixture) => {
    await fixture.add(1);
    const read = fixture.log.read;
    fixture.log.read = () => {
      throw new ProglogError("unavailable", "This node lacks the record");
    };
    const worker = await fixture.join("here");
    await fixture.time.run(5_000);
    assert.deepEqual(formatJobs(worker), []);
    fixture.log.read = read;
    await fixture.time.run(2_000);
    assert.deepEqual(formatJobs(worker), ["0/1"]);
  },
);

testQueue(
  "a worker that reconnects without a job gets it again, as the same attempt",
  async (fixture) => {
    await fixture.add(2);
    const first = await fixture.join("w", { capacity: 2 });
    const second = await fixture.join("w", {
      capacity: 2,
      holding: [first.jobs[1]],
    });
    assert.deepEqual(
      [formatJobs(second), second.jobs[0].isRedelivered],
      [["0/1"], true],
    );
  },
);

testQueue(
  "a worker that reconnects with a committed failure gets the redelivery that it missed",
  async (fixture) => {
    const failed = await failFirstAttempt(fixture);
    const worker = await fixture.join("w", {
      holding: [{ ...failed, outcome: "retry" }],
    });
    assert.deepEqual(worker.claims.settled, [0]);
    assert.deepEqual(formatJobs(worker), ["0/2"]);
  },
);

testQueue(
  "a worker that reconnects while running an earlier attempt can report its failure",
  async (fixture) => {
    const holding = [await failFirstAttempt(fixture)];
    const worker = await fixture.join("w", { holding });
    assert.deepEqual([worker.claims.lost, formatJobs(worker)], [[], []]);
    const now = { retryAfterMs: 0 };
    assert.deepEqual(await fixture.settle("w", holding, "retry", now), []);
    assert.deepEqual(formatJobs(worker), ["0/3"]);
  },
);

testQueue(
  "a worker that reconnects with the failure of a reclaimed attempt gets the job again",
  async (fixture) => {
    const job = await failFirstAttempt(fixture);
    await fixture.join("w", { holding: [job] });
    const worker = await fixture.join("w", {
      holding: [{ ...job, outcome: "retry" }],
    });
    assert.deepEqual(worker.claims.settled, [0]);
    assert.deepEqual(formatJobs(worker), ["0/2"]);
  },
);

testQueue(
  "a worker that reconnects with a job of an earlier queue gets the delivery that it missed",
  async (fixture) => {
    await fixture.add(1);
    const { jobs: [job] } = await fixture.join("w");
    const worker = await fixture.join("w", {
      holding: [{ ...job, epoch: job.epoch - 1, outcome: "done" }],
    });
    assert.deepEqual([worker.claims.lost, formatJobs(worker)], [[0], ["0/1"]]);
  },
);

testQueue(
  "a worker that reconnects with the success of an earlier attempt completes the job",
  async (fixture) => {
    const holding = [{ ...await failFirstAttempt(fixture), outcome: "done" }];
    const worker = await fixture.join("w", { holding });
    assert.deepEqual(await fixture.settle("w", holding, "done"), []);
    assert.deepEqual(formatJobs(worker), []);
    assert.ok(fixture.state.finished.has(0));
  },
);

testQueue(
  "a stream delivers a job again after it has rejected a stale result for that job",
  async (fixture) => {
    await fixture.add(1);
    const jobs: AssignedJob[] = [];
    const events: string[] = [];
    const send = (update) => {
      jobs.push(...update.jobs ?? []);
      for (const { offset } of update.jobs ?? []) events.push(`job ${offset}`);
      for (const offset of update.lost ?? []) events.push(`lost ${offset}`);
      return true;
    };
    async function* requests() {
      await sleep(fixture.time, 100);
      const [job] = jobs;
      yield { results: [{ ...job, epoch: job.epoch - 1, outcome: "done" }] };
      await sleep(fixture.time, 100);
    }
    const call = new WorkerCall({
      queue: fixture.queue,
      open: { worker: "w", holding: [], leaseMs: LEASE_MS },
      sink: { send },
      call: { isClosed: false, peer: { isForwarded: false } },
      checkAccess: () => undefined,
    });
    await fixture.time.settled(call.run(requests(), 1));
    assert.deepEqual(events, ["job 0", "lost 0", "job 0"]);
  },
);

testQueue(
  "a polled job returns after its lease, although its worker keeps polling",
  async (fixture) => {
    await fixture.add(1);
    await fixture.join("w", { kind: "poll" });
    const next = await fixture.join("w", { kind: "poll" });
    await fixture.time.run(LEASE_MS / 2);
    assert.deepEqual(formatJobs(next), []);
    await fixture.time.run(LEASE_MS);
    assert.deepEqual(formatJobs(next), ["0/1"]);
  },
);

testQueue(
  "an open poll outlasts the lease, and its job's lease starts on delivery",
  async (fixture) => {
    const worker = await fixture.join("w", { kind: "poll" });
    await fixture.time.run(5 * LEASE_MS + 800);
    await fixture.add(1);
    const other = await fixture.join("other");
    await fixture.time.run(LEASE_MS - 100);
    assert.deepEqual(
      [worker.ended, formatJobs(worker), formatJobs(other)],
      [
        undefined,
        [
          "0/1",
        ],
        [],
      ],
    );
  },
);

testQueue(
  "a polling worker keeps exactly the jobs that it lists",
  async (fixture) => {
    await fixture.add(2);
    const worker = await fixture.join("w", { kind: "poll", capacity: 2 });
    const other = await fixture.join("other", { capacity: 2 });
    for (let n = 0; n < 6; n++) {
      await fixture.time.run(LEASE_MS / 2);
      await fixture.time.settled(
        fixture.queue.join("w", { holding: [worker.jobs[1]] }),
      );
    }
    assert.deepEqual(formatJobs(other), ["0/1"]);
  },
);

testQueue(
  "a poll gets no more jobs than it requested, even if others finish while it waits",
  async (fixture) => {
    await fixture.add(3);
    const first = await fixture.join("w", { kind: "poll", capacity: 3 });
    const second = await fixture.join("w", { kind: "poll" });
    await fixture.settle("w", first.jobs, "done");
    await fixture.add(4);
    await fixture.time.run(10);
    assert.deepEqual(formatJobs(second), ["3/1"]);
  },
);

testQueue(
  "only the jobs that crash their worker become dead letters, not the ones running concurrently",
  async (fixture) => {
    const poison = [0, 3, 11];
    await fixture.add(40);
    const done = [];
    for (let restart = 0; fixture.state.finished.floor < 40; restart++) {
      assert.ok(restart < 20, "the queue makes no progress");
      const worker = await fixture.join(`w${restart}`, { capacity: 8 });
      // Healthy jobs finish one by one, until one that crashes its worker has
      // started.
      while (
        worker.jobs.length > 0 &&
        !worker.jobs.some(({ offset }) => poison.includes(offset))
      ) {
        const job = worker.jobs.shift();
        done.push(`${job.offset}/${job.attempt}`);
        await fixture.settle(worker.name, [job], "done");
      }
      await worker.leave("broken");
    }
    const healthy = Array.from({ length: 40 }, (_, n) => n).filter((n) =>
      !poison.includes(n)
    );
    assert.deepEqual(done.sort(), healthy.map((n) => `${n}/1`).sort());
    assert.equal(fixture.state.deadLetterCount, poison.length);
  },
  { attemptsMax: 1 },
);

testQueue(
  "a late success counts, and any other worker loses the job",
  async (fixture) => {
    await fixture.add(2);
    const slow = await fixture.join("slow", { capacity: 2 });
    slow.isSilent = true;
    await fixture.time.run(2 * LEASE_MS);
    const other = await fixture.join("other");
    assert.deepEqual(formatJobs(other), ["0/1"]);
    assert.deepEqual(await fixture.settle("slow", slow.jobs, "done"), []);
    assert.deepEqual([other.revoked, fixture.state.finished.floor], [[0], 2]);
  },
  { attemptsMax: 1 },
);

testQueue(
  "a late failure, and any result for an earlier queue, changes nothing",
  async (fixture) => {
    await fixture.add(1);
    const slow = await fixture.join("slow");
    await slow.leave("broken");
    const old = slow.jobs.map((job) => ({ ...job, epoch: job.epoch + 1 }));
    assert.deepEqual(await fixture.settle("slow", slow.jobs, "dead"), [0]);
    assert.deepEqual(await fixture.settle("slow", old, "done"), [0]);
    const again = await fixture.join("slow", { holding: old, capacity: 0 });
    assert.deepEqual([again.claims.lost, fixture.stats.open], [[0], 1]);
  },
);

testQueue(
  "an operator can discard or restart a running job",
  async (fixture) => {
    await fixture.add(2);
    const worker = await fixture.join("w", { capacity: 2 });
    const [first, second] = worker.jobs;
    const decisions = [
      { ...first, outcome: "dead" },
      { ...second, outcome: "released" },
    ];
    assert.deepEqual(
      await fixture.time.settled(fixture.queue.applyOperatorResults(decisions)),
      [],
    );
    await fixture.time.run(100);
    assert.deepEqual(
      [worker.revoked, formatJobs(worker)],
      [[0, 1], ["0/1", "1/1", "1/1"]],
    );
    assert.equal(fixture.state.deadLetterCount, 1);
  },
);

testQueue(
  "a retry can wait for a month, and keeps its reason across leaders",
  async (fixture) => {
    await fixture.add(1);
    const worker = await fixture.join("w");
    await fixture.settle("w", worker.jobs, "retry", {
      retryAfterMs: 30 * DAY_MS,
      reason: "é".repeat(999),
    });
    await worker.leave("done");
    fixture.lead();
    const { reason, dueMs } = fixture.state.failed.get(0);
    assert.equal(reason, "é".repeat(127));
    assert.ok(dueMs > fixture.time.wallMs() + 29 * DAY_MS);
  },
);

testQueue(
  "the oldest job is the oldest that is due, even without workers",
  async (fixture) => {
    await fixture.add(1, { delayMs: DAY_MS });
    await fixture.add(3);
    await fixture.time.run(15_000);
    await fixture.time.settled(fixture.queue.waitForScan());
    const { oldest, delayed } = fixture.stats;
    assert.deepEqual(
      [oldest.offset, Math.floor(oldest.ageMs / 1_000), delayed],
      [1, 15, 1],
    );
  },
);

testQueue(
  "trimmed jobs are counted durably as deleted, except one that still completes",
  async (fixture) => {
    await fixture.add(1, { delayMs: DAY_MS });
    await fixture.add(5_000);
    const worker = await fixture.join("w");
    await fixture.time.settled(fixture.log.trim(offsetOf(5_000)));
    assert.deepEqual([fixture.stats.deleted, fixture.stats.open], [4_999, 1]);
    await fixture.settle("w", worker.jobs, "done");
    await fixture.time.run(100);
    assert.deepEqual(formatJobs(worker), ["1/1", "5000/1"]);
    fixture.lead();
    assert.deepEqual(
      [fixture.state.finished.floor, fixture.stats.deleted],
      [5_000, 4_999],
    );
  },
);

testQueue(
  "a trim of a job that waits for a retry unblocks its key",
  async (fixture) => {
    await fixture.add(2, { key: "k" });
    const worker = await fixture.join("w");
    await fixture.settle("w", worker.jobs, "retry", { retryAfterMs: DAY_MS });
    await fixture.time.settled(fixture.log.trim(offsetOf(1)));
    await fixture.time.run(LEASE_MS);
    assert.deepEqual(formatJobs(worker), ["0/1", "1/1"]);
  },
  { isByKey: true },
);

testQueue(
  "lost jobs are counted as deleted, whether or not they were scanned before",
  async (fixture) => {
    await fixture.add(3);
    const worker = await fixture.join("w");
    await fixture.add(7);
    const read = fixture.log.read.bind(fixture.log);
    const lost = [
      { fromOffset: 1, endOffset: 2 },
      { fromOffset: 3, endOffset: 9 },
    ];
    fixture.log.read = (request) => {
      const range = lost.find(({ endOffset }) => endOffset > request.offset);
      if (range === undefined) return read(request);
      if (request.offset >= range.fromOffset) {
        throw lostRecordsError("default", range);
      }
      return read({ ...request, endOffset: range.fromOffset });
    };
    for (let n = 0; n < 3; n++) {
      await fixture.settle("w", worker.jobs.slice(n), "done");
    }
    assert.deepEqual(formatJobs(worker), ["0/1", "2/1", "9/1"]);
    const { deleted, open } = fixture.stats;
    assert.deepEqual([fixture.state.finished.floor, deleted, open], [10, 7, 0]);
  },
);

testQueue(
  "a job is redelivered after an election, even if its worker had left",
  async (f) => {
    const first = await f.join("a");
    await f.add(1);
    await f.time.run(100);
    assert.equal(first.jobs[0].isRedelivered, false);
    await first.leave("left");
    await f.time.run(2 * LEASE_MS);
    assert.equal(f.state.workers.size, 0);
    f.lead();
    await f.add(1);
    const second = await f.join("b", { capacity: 2 });
    await f.time.run(100);
    const flags = second.jobs.toSorted((a, b) => a.offset - b.offset)
      .map(({ isRedelivered }) => isRedelivered);
    assert.deepEqual(flags, [true, false]);
  },
);

testQueue(
  "a claimed success is settled only if the job was neither canceled nor dead",
  async (f) => {
    await f.add(3);
    const { jobs } = await f.join("w", { capacity: 3 });
    await f.time.run(100);
    await f.settle("w", jobs.slice(0, 1), "done");
    const decision = { attempt: 0, epoch: 0 };
    await f.time.settled(f.queue.applyOperatorResults([
      { ...decision, offset: 1, outcome: "done", isCanceled: true },
      { ...decision, offset: 2, outcome: "dead", reason: "discarded" },
    ]));
    await f.time.run(100);
    const holding = jobs.map((job) => ({ ...job, outcome: "done" }));
    const { claims: { settled, lost } } = await f.join("w", { holding });
    assert.deepEqual([settled, lost], [[0], [1, 2]]);
  },
);
