/** Tests how JobDispatcher assigns the jobs of a work queue to workers. */
import assert from "node:assert/strict";
import { JobDispatcher } from "../../../../core/cluster/queues/job_dispatcher.ts";
import { SEED } from "../../../support/seed.ts";
import { SeededRandom } from "../../../sim/world/random.ts";

const NOW = 1_000;

function createDispatch({ isByKey = false, keys = [], capacity = 1 }: {
  isByKey?: boolean;
  keys?: string[];
  capacity?: number;
}): JobDispatcher {
  const jobs = new JobDispatcher();
  for (const [offset, key] of keys.entries()) {
    jobs.add(
      { offset, key: isByKey ? key : undefined, attempts: 0, dueMs: 0 },
      NOW,
    );
  }
  for (const name of ["a", "b"]) jobs.join(name, capacity);
  return jobs;
}

/** Assigns all jobs that can start now, and returns each as "worker offset". */
function assignAll(jobs: JobDispatcher, nowMs = NOW): string[] {
  const out: string[] = [];
  jobs.activateDueJobs(nowMs, Infinity);
  for (;;) {
    const next = jobs.assignNext();
    if (next === undefined) return out;
    out.push(`${next.worker} ${next.offset}`);
  }
}

Deno.test("JobDispatcher serves workers round-robin, up to their capacity", () => {
  const jobs = createDispatch({ keys: ["", "", "", "", ""], capacity: 2 });
  assert.deepEqual(assignAll(jobs), ["a 0", "b 1", "a 2", "b 3"]);
  jobs.settle(1);
  assert.deepEqual(assignAll(jobs), ["b 4"]);
});

Deno.test("JobDispatcher blocks a job until the previous job with the same key finishes", () => {
  const jobs = createDispatch({ isByKey: true, keys: ["x", "x", "y", "x"] });
  assert.deepEqual(assignAll(jobs), ["a 0", "b 2"]);
  jobs.settle(0);
  assert.deepEqual(assignAll(jobs), []);
  jobs.retry(0, { attempts: 1, dueMs: NOW + 500 });
  assert.deepEqual(assignAll(jobs), []);
  assert.equal(jobs.nextDueMs, NOW + 500);
  assert.deepEqual(assignAll(jobs, NOW + 500), ["a 0"]);
  jobs.settle(0);
  jobs.finish(0);
  assert.deepEqual(assignAll(jobs), ["a 1"]);
});

Deno.test("JobDispatcher does not let a delayed job block others, and enqueues it when it is due", () => {
  const jobs = createDispatch({ isByKey: true });
  jobs.add({ offset: 0, key: "x", attempts: 0, dueMs: NOW + 100 }, NOW);
  jobs.add({ offset: 1, key: "x", attempts: 0, dueMs: 0 }, NOW);
  assert.deepEqual(assignAll(jobs), ["a 1"]);
  assert.deepEqual(assignAll(jobs, NOW + 100), []);
  jobs.settle(1);
  jobs.finish(1);
  assert.deepEqual(assignAll(jobs, NOW + 100), ["b 0"]);
});

/**
 * Simulates a worker crash, releases its jobs, and returns the offsets that
 * count as failed attempts.
 */
function crash(jobs: JobDispatcher, name: string): number[] {
  const losses = jobs.markLost(
    name,
    jobs.jobsHeldBy(name).map(({ offset }) => offset),
  );
  for (const { job } of losses) jobs.release(job.offset);
  return losses.filter(({ countsAsAttempt }) => countsAsAttempt).map((
    { job },
  ) => job.offset);
}

Deno.test("JobDispatcher restarts lost jobs together once, then one at a time, and then alone", () => {
  const jobs = createDispatch({ keys: ["", "", "", "", "", ""], capacity: 3 });
  jobs.leave("b");
  for (let n = 0; n < 2; n++) {
    assert.deepEqual(assignAll(jobs), ["a 0", "a 1", "a 2"]);
    assert.deepEqual(crash(jobs, "a"), []);
  }
  assert.deepEqual(assignAll(jobs), ["a 0", "a 3", "a 4"]);
  assert.deepEqual(crash(jobs, "a"), []);
  assert.deepEqual(assignAll(jobs), ["a 0"]);
  assert.deepEqual(crash(jobs, "a"), [0]);
  jobs.finish(0);
  assert.deepEqual(assignAll(jobs), ["a 1", "a 3", "a 4"]);
});

Deno.test("JobDispatcher drains only one worker for a job that must run alone", () => {
  const jobs = createDispatch({ keys: Array(9).fill(""), capacity: 2 });
  assert.deepEqual(assignAll(jobs), ["a 0", "b 1", "a 2", "b 3"]);
  for (let n = 0; n < 3; n++) {
    jobs.markLost("a", [0]);
    jobs.release(0);
    assert.deepEqual(assignAll(jobs), n < 2 ? ["a 0"] : []);
  }
  jobs.finish(1);
  assert.deepEqual(assignAll(jobs), ["b 4"]);
  jobs.finish(2);
  assert.deepEqual(assignAll(jobs), ["a 0"]);
});

Deno.test("JobDispatcher does not assign a claimed job or another job with its key", () => {
  const jobs = createDispatch({ isByKey: true, keys: ["x", "x", "x"] });
  const claim = (name: string, offset: number) =>
    jobs.claim(name, { offset, attempt: 1 });
  assert.deepEqual(
    [claim("a", 1), claim("b", 1), claim("b", 3)],
    [true, false, false],
  );
  assert.deepEqual(assignAll(jobs), []);
  jobs.finish(1);
  assert.deepEqual(assignAll(jobs), ["b 0"]);
  // The claim fails because another job with the same key is running.
  assert.equal(claim("a", 2), false);
});

Deno.test("JobDispatcher activates delayed jobs in due order, a bounded number at a time", () => {
  const random = new SeededRandom(SEED);
  const jobs = new JobDispatcher();
  const dueTimes = new Map<number, number>();
  for (let offset = 0; offset < 2_000; offset++) {
    dueTimes.set(offset, NOW + 1 + random.below(500));
    jobs.add({
      offset,
      key: undefined,
      attempts: 0,
      dueMs: dueTimes.get(offset)!,
    }, NOW);
  }
  for (let n = 0; n < 700; n++) {
    const offset = random.below(2_000);
    jobs.finish(offset);
    dueTimes.delete(offset);
  }
  jobs.join("a", Infinity);
  const expected = [...dueTimes].sort((a, b) => a[1] - b[1] || a[0] - b[0]);
  for (const [offset] of expected) {
    jobs.activateDueJobs(Infinity, 1);
    assert.deepEqual(
      [jobs.assignNext()?.offset, jobs.assignNext()],
      [offset, undefined],
    );
  }
});

Deno.test("JobDispatcher finishes every job under random failures and never runs the same job or key concurrently", () => {
  for (let seed = 1; seed <= 200; seed++) runSeed(seed);
});

/**
 * Runs one random schedule in which workers join, finish jobs, fail and
 * disconnect.
 */
function runSeed(seed: number): void {
  const generator = new SeededRandom(seed);
  const random = (below: number) => generator.nextU32() % below;
  const isByKey = random(2) === 1;
  const jobs = new JobDispatcher();
  const count = 60;
  const jobKey = (offset: number) => `k${(offset * 7 + seed) % 5}`;
  const running = new Map<number, string>();
  const settling = new Set<number>();
  const finished: number[] = [];
  let next = 0;
  let nowMs = NOW;
  for (let step = 0; finished.length < count; step++) {
    assert.ok(step < 20_000, `seed ${seed} does not terminate`);
    nowMs += random(5);
    const pick = (items: Iterable<number>) => {
      const all = [...items];
      return all[random(all.length)];
    };
    switch (random(6)) {
      case 0:
        if (next < count) {
          const dueMs = random(8) === 0 ? nowMs + random(50) : 0;
          const job = {
            offset: next,
            key: isByKey ? jobKey(next) : undefined,
            attempts: 0,
            dueMs,
          };
          jobs.add(job, nowMs);
          next += 1;
        }
        break;
      case 1:
        jobs.join(`w${random(4)}`, 1 + random(3));
        break;
      case 2: {
        if (random(4) > 0) break;
        const name = `w${random(4)}`;
        const left = jobs.jobsHeldBy(name).map(({ offset }) => offset);
        jobs.markLost(name, left);
        jobs.leave(name);
        const had = [...running].filter(([, worker]) => worker === name);
        assert.deepEqual([...left].sort(), had.map(([o]) => o).sort());
        for (const offset of left) {
          running.delete(offset);
          jobs.retry(offset, { attempts: 1, dueMs: nowMs });
        }
        break;
      }
      case 3:
        jobs.activateDueJobs(nowMs, 3);
        for (;;) {
          const job = jobs.assignNext();
          if (job === undefined) break;
          assert.ok(!running.has(job.offset) && !settling.has(job.offset));
          if (isByKey) {
            for (const other of [...running.keys(), ...settling]) {
              assert.notEqual(
                jobKey(other),
                jobKey(job.offset),
                `seed ${seed}`,
              );
            }
          }
          running.set(job.offset, job.worker!);
        }
        break;
      case 4: {
        const offset = pick(running.keys());
        if (offset === undefined) break;
        running.delete(offset);
        settling.add(offset);
        jobs.settle(offset);
        break;
      }
      case 5: {
        const offset = pick(settling);
        if (offset === undefined) break;
        settling.delete(offset);
        if (random(4) === 0) {
          jobs.retry(offset, { attempts: 1, dueMs: nowMs + random(30) });
        } else {
          jobs.finish(offset);
          finished.push(offset);
        }
        break;
      }
    }
  }
  assert.equal(jobs.unfinishedCount, 0);
  assert.equal(new Set(finished).size, count);
}
