/** A work queue at its leader, on a clock that the test moves. */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../core/cluster/queue_commands.ts";
import { QUEUES } from "../../../core/cluster/queues.ts";
import { ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, offset as offsetOf } from "../../../core/ids.ts";
import { QUEUE_WAITING_JOBS_MAX } from "../../../core/limits.ts";
import { encodeRecords } from "../../../core/log/record.ts";
import { toGroupReplica } from "../../../net/agent/group_part.ts";
import { LeaderQueues } from "../../../net/service/queues/leader_queues.ts";
import { queueFactsOf } from "../../../net/service/queues/queue_facts.ts";
import { makeLogService } from "../../support/log_service.ts";

const QUEUE = { logId: DEFAULT_LOG_ID, name: "jobs" };
const LIMITS = { bytesMax: undefined, ageMaxMs: undefined };
const LEASE_MS = 1_000;
const DAY_MS = 86_400_000;
const utf8 = new TextEncoder();

/** One queue and its leader. `lead` replaces the leader. */
class Rig {
  queues;
  queue;

  constructor({ log, time }) {
    this.log = log;
    this.time = time;
    this.group = toGroupReplica(log, LIMITS);
  }

  get state() {
    return this.group.queues.get(QUEUE);
  }

  get facts() {
    const { state, log, queue, time } = this;
    return queueFactsOf({ state, log, queue, nowMs: time.wallMs() });
  }

  lead() {
    const { group, time, log } = this;
    this.queues?.close();
    this.queues = new LeaderQueues({
      replica: group,
      clock: time,
      scheduler: time,
      log: (name) => log.findLog(name),
    });
    this.queue = this.queues.open(this.state);
  }

  /** Appends jobs with the same key and delay. */
  async add(count, { key = "", delayMs = 0 } = {}) {
    const value = utf8.encode(`${this.time.wallMs() + delayMs}`);
    const headers = delayMs ? [{ name: "proglog-not-before", value }] : [];
    const record = { value: new Uint8Array(1), key: utf8.encode(key), headers };
    for (let left = count; left > 0; left -= 10_000) {
      const batch = Array(Math.min(left, 10_000)).fill(record);
      const records = encodeRecords(batch);
      await this.time.settled(
        this.log.propose({ records, count: batch.length }),
      );
    }
  }

  /** Joins a worker. A stream sends heartbeats until `isSilent`. */
  async join(name, { kind = "stream", capacity = 1, holding = [] } = {}) {
    const { queue, time } = this;
    const worker = { name, jobs: [], revoked: [], isSilent: kind === "poll" };
    const leave = (how) => queue.left(name, link, how);
    const link = {
      kind,
      give: (jobs) => {
        worker.jobs.push(...jobs);
        if (kind === "poll") leave("unknown");
        return true;
      },
      revoke: (offsets) => worker.revoked.push(...offsets),
      logChanged: () => undefined,
      end: (reason) => worker.ended = reason,
    };
    const call = { link, capacity };
    worker.claims = await time.settled(
      queue.join(name, { leaseMs: LEASE_MS, holding, call }),
    );
    const beat = () => {
      if (worker.isSilent || worker.ended) return;
      queue.heard(name);
      time.after(LEASE_MS / 3, beat);
    };
    beat();
    worker.leave = async (how) => {
      worker.isSilent = true;
      leave(how);
      await time.run(300);
    };
    await time.run(10);
    return worker;
  }

  /** Reports results, and returns the offsets that were rejected. */
  async settle(name, jobs, outcome, more = {}) {
    const results = jobs.map((job) => ({ ...job, outcome, ...more }));
    const { lost, written } = this.queue.settle(name, results);
    await this.time.settled(written);
    await this.time.run(10);
    return lost;
  }
}

function testQueue(name, test, settings = {}) {
  Deno.test(name, async () => {
    const rig = new Rig(await makeLogService());
    const bytes = encodeQueueCommand({
      kind: "open",
      ...QUEUE,
      offset: 0,
      createdBy: "",
      ...settings,
    });
    await rig.time.settled(rig.group.execute({ section: QUEUES, bytes }));
    rig.lead();
    try {
      await test(rig);
    } finally {
      rig.queues.close();
      await rig.log.stop();
    }
  });
}

/** Formats jobs as "offset/attempt". */
const shown = ({ jobs }) => jobs.map((job) => `${job.offset}/${job.attempt}`);

testQueue("a new leader forgets workers that do not come back", async (rig) => {
  await rig.join("gone");
  rig.lead();
  await rig.join("here");
  assert.deepEqual([...rig.state.workers.keys()], ["gone", "here"]);
  await rig.time.run(2 * LEASE_MS);
  assert.deepEqual([...rig.state.workers.keys()], ["here"]);
});

testQueue(
  "a worker that comes back while it is being removed is known to the next leader",
  async (rig) => {
    const first = await rig.join("here");
    const leaving = first.leave("done");
    await Promise.all([rig.join("here"), leaving]);
    assert.deepEqual([...rig.state.workers.keys()], ["here"]);
  },
);

testQueue(
  "a restarted queue waits for the jobs of its workers",
  async (rig) => {
    await rig.add(1);
    const first = await rig.join("first");
    await rig.time.run(10 * LEASE_MS);
    rig.queues.restart(QUEUE);
    rig.queue = rig.queues.open(rig.state);
    const second = await rig.join("second");
    const again = await rig.join("first", { holding: first.jobs });
    assert.deepEqual([shown(second), again.claims.lost], [[], []]);
  },
);

testQueue(
  "jobs that the leader cannot read yet are handed out once it can",
  async (rig) => {
    await rig.add(1);
    const read = rig.log.read;
    rig.log.read = () => {
      throw new ProglogError("unavailable", "This node lacks the record");
    };
    const worker = await rig.join("here");
    await rig.time.run(5_000);
    assert.deepEqual(shown(worker), []);
    rig.log.read = read;
    await rig.time.run(2_000);
    assert.deepEqual(shown(worker), ["0/1"]);
  },
);

testQueue(
  "a worker that reconnects without a job gets it again, as the same attempt",
  async (rig) => {
    await rig.add(2);
    const first = await rig.join("w", { capacity: 2 });
    const second = await rig.join("w", {
      capacity: 2,
      holding: [first.jobs[1]],
    });
    assert.deepEqual([shown(second), second.jobs[0].isRepeated], [
      ["0/1"],
      true,
    ]);
  },
);

testQueue(
  "a polled job returns after its lease, although its worker keeps polling",
  async (rig) => {
    await rig.add(1);
    await rig.join("w", { kind: "poll" });
    const next = await rig.join("w", { kind: "poll" });
    await rig.time.run(LEASE_MS / 2);
    assert.deepEqual(shown(next), []);
    await rig.time.run(LEASE_MS);
    assert.deepEqual(shown(next), ["0/1"]);
  },
);

testQueue(
  "an open poll outlasts the lease, and its job's lease starts at the handover",
  async (rig) => {
    const worker = await rig.join("w", { kind: "poll" });
    await rig.time.run(5 * LEASE_MS + 800);
    await rig.add(1);
    const other = await rig.join("other");
    await rig.time.run(LEASE_MS - 100);
    assert.deepEqual([worker.ended, shown(worker), shown(other)], [undefined, [
      "0/1",
    ], []]);
  },
);

testQueue("a poller keeps exactly the jobs that it names", async (rig) => {
  await rig.add(2);
  const worker = await rig.join("w", { kind: "poll", capacity: 2 });
  const other = await rig.join("other", { capacity: 2 });
  for (let n = 0; n < 6; n++) {
    await rig.time.run(LEASE_MS / 2);
    await rig.time.settled(rig.queue.join("w", { holding: [worker.jobs[1]] }));
  }
  assert.deepEqual(shown(other), ["0/1"]);
});

testQueue(
  "a poll gets no more jobs than it asked for when others finish meanwhile",
  async (rig) => {
    await rig.add(3);
    const first = await rig.join("w", { kind: "poll", capacity: 3 });
    const second = await rig.join("w", { kind: "poll" });
    await rig.settle("w", first.jobs, "done");
    await rig.add(4);
    await rig.time.run(10);
    assert.deepEqual(shown(second), ["3/1"]);
  },
);

testQueue(
  "jobs that crash their worker die alone, whatever runs beside them",
  async (rig) => {
    const poison = [0, 3, 11];
    await rig.add(40);
    const done = [];
    for (let life = 0; rig.state.finished.floor < 40; life++) {
      assert.ok(life < 20, "the queue makes no progress");
      const worker = await rig.join(`w${life}`, { capacity: 8 });
      // Healthy jobs finish one by one, until a poisonous one has started.
      while (
        worker.jobs.length > 0 &&
        !worker.jobs.some(({ offset }) => poison.includes(offset))
      ) {
        const job = worker.jobs.shift();
        done.push(`${job.offset}/${job.attempt}`);
        await rig.settle(worker.name, [job], "done");
      }
      await worker.leave("broken");
    }
    const healthy = Array.from({ length: 40 }, (_, n) => n).filter((n) =>
      !poison.includes(n)
    );
    assert.deepEqual(done.sort(), healthy.map((n) => `${n}/1`).sort());
    assert.equal(rig.state.deadLetterCount, poison.length);
  },
  { attemptsMax: 1 },
);

testQueue(
  "a late success counts unless another worker has the job",
  async (rig) => {
    await rig.add(2);
    const slow = await rig.join("slow", { capacity: 2 });
    slow.isSilent = true;
    await rig.time.run(2 * LEASE_MS);
    assert.deepEqual(shown(await rig.join("other")), ["0/1"]);
    assert.deepEqual(await rig.settle("slow", slow.jobs, "done"), [0]);
    assert.equal(rig.state.finished.has(1), true);
  },
  { attemptsMax: 1 },
);

testQueue(
  "a late failure, and any result for an earlier queue, changes nothing",
  async (rig) => {
    await rig.add(1);
    const slow = await rig.join("slow");
    await slow.leave("broken");
    const old = slow.jobs.map((job) => ({ ...job, epoch: job.epoch + 1 }));
    assert.deepEqual(await rig.settle("slow", slow.jobs, "dead"), [0]);
    assert.deepEqual(await rig.settle("slow", old, "done"), [0]);
    const again = await rig.join("slow", { holding: old, capacity: 0 });
    assert.deepEqual([again.claims.lost, rig.facts.open], [[0], 1]);
  },
);

testQueue("an operator can discard or restart a running job", async (rig) => {
  await rig.add(2);
  const worker = await rig.join("w", { capacity: 2 });
  const [first, second] = worker.jobs;
  const decisions = [{ ...first, outcome: "dead" }, {
    ...second,
    outcome: "released",
  }];
  assert.deepEqual(await rig.time.settled(rig.queue.decide(decisions)), []);
  await rig.time.run(100);
  assert.deepEqual([worker.revoked, shown(worker)], [[0, 1], [
    "0/1",
    "1/1",
    "1/1",
  ]]);
  assert.equal(rig.state.deadLetterCount, 1);
});

testQueue(
  "a retry can wait for a month, and keeps its reason across leaders",
  async (rig) => {
    await rig.add(1);
    const worker = await rig.join("w");
    await rig.settle("w", worker.jobs, "retry", {
      retryAfterMs: 30 * DAY_MS,
      reason: "é".repeat(999),
    });
    await worker.leave("done");
    rig.lead();
    const { reason, dueMs } = rig.state.failed.get(0);
    assert.equal(reason, "é".repeat(127));
    assert.ok(dueMs > rig.time.wallMs() + 29 * DAY_MS);
    assert.equal(rig.group.features.level, 3);
  },
);

testQueue(
  "a cluster that is pinned at level 2 retries jobs without storing reasons",
  async (rig) => {
    await rig.time.settled(rig.group.featureGate.pin(2));
    await rig.add(1);
    const worker = await rig.join("w");
    await rig.settle("w", worker.jobs, "retry", {
      retryAfterMs: 0,
      reason: "no",
    });
    assert.deepEqual(shown(worker), ["0/1", "0/2"]);
    assert.deepEqual(
      [rig.state.failed.get(0).reason, rig.group.features.level],
      ["", 2],
    );
  },
);

for (
  const [name, waiting] of [["delayed jobs", { delayMs: DAY_MS }], [
    "jobs of one key",
    { key: "hot" },
  ]]
) {
  testQueue(
    `100,000 ${name} block no other, and are read in small steps`,
    async (rig) => {
      await rig.add(100_000, waiting);
      await rig.add(1, { key: "urgent" });
      const { log, time } = rig;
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
      const worker = await rig.join("w", { capacity: 2 });
      await time.until(() => worker.jobs.at(-1)?.offset === 100_000, 1_000);
      // The next leader finds the job again in the same way.
      rig.lead();
      const again = await rig.join("w", { capacity: 2, holding: worker.jobs });
      assert.deepEqual([again.claims.lost, shown(again)], [[], []]);
      assert.ok(most <= 5_000, `${most} records in one turn`);
      assert.equal(rig.facts.isAtLimit, false);
    },
    { isByKey: true },
  );
}

testQueue(
  "a queue reports when waiting jobs fill its limit, and goes on when they are due",
  async (rig) => {
    await rig.add(QUEUE_WAITING_JOBS_MAX + 5_000, { delayMs: 60_000 });
    const worker = await rig.join("w");
    await rig.time.settled(rig.queue.scanned());
    assert.equal(rig.facts.isAtLimit, true);
    await rig.time.run(61_000);
    assert.deepEqual([shown(worker), rig.facts.isAtLimit], [["0/1"], false]);
  },
);

testQueue(
  "the oldest job is the oldest that is due, even without workers",
  async (rig) => {
    await rig.add(1, { delayMs: DAY_MS });
    await rig.add(3);
    await rig.time.run(15_000);
    await rig.time.settled(rig.queue.scanned());
    const { oldest, delayed } = rig.facts;
    assert.deepEqual(
      [oldest.offset, Math.floor(oldest.ageMs / 1_000), delayed],
      [1, 15, 1],
    );
  },
);

testQueue(
  "jobs that a trim deletes are counted for good, except one that is still done",
  async (rig) => {
    await rig.add(1, { delayMs: DAY_MS });
    await rig.add(5_000);
    const worker = await rig.join("w");
    await rig.time.settled(rig.log.trim(offsetOf(5_000)));
    assert.deepEqual([rig.facts.deleted, rig.facts.open], [4_999, 1]);
    await rig.settle("w", worker.jobs, "done");
    await rig.time.run(100);
    assert.deepEqual(shown(worker), ["1/1", "5000/1"]);
    rig.lead();
    assert.deepEqual([rig.state.finished.floor, rig.facts.deleted], [
      5_000,
      4_999,
    ]);
  },
);

testQueue(
  "a trim of a job that waits for a retry unblocks its key",
  async (rig) => {
    await rig.add(2, { key: "k" });
    const worker = await rig.join("w");
    await rig.settle("w", worker.jobs, "retry", { retryAfterMs: DAY_MS });
    await rig.time.settled(rig.log.trim(offsetOf(1)));
    await rig.time.run(LEASE_MS);
    assert.deepEqual(shown(worker), ["0/1", "1/1"]);
  },
  { isByKey: true },
);
