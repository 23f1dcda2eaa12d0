/** Tests the retry of dead jobs, and how long their IDs are known. */
import assert from "node:assert/strict";
import { encodeSettingsChange } from "../../../../core/cluster/named_settings.ts";
import { outcomeOf, ProglogError } from "../../../../core/errors.ts";
import { DAY_MS, HOUR_MS } from "../../../../core/timing/time.ts";
import { isEntryInUse } from "../../../../net/service/queues/jobs/entry_use.ts";
import { until } from "../../../e2e/support/process.ts";
import { withClient } from "../atomic_writes/fixture.ts";

const QUEUE = { log: "jobs", queue: "workers" };
const { signal } = new AbortController();

/** Adds a job with a delay of a day, and makes it dead. */
async function addDeadJob(client, id) {
  await client.queue("jobs").add(id, { id, delayMs: DAY_MS });
  await client.queues.discardJobs({ ...QUEUE, ids: [id] });
  await client.queues.job({ ...QUEUE, id, waitMs: HOUR_MS });
}

/** Makes all entries of the ledger expire, and hides those that a sweep would delete. */
async function expireEntries({ cluster }) {
  const { group } = cluster.leader;
  const { ledgers, replica: { logs, producers } } = group;
  const getClockMsAt = producers.getClockMsAt.bind(producers);
  producers.getClockMsAt = (wallMs) => getClockMsAt(wallMs) + 31 * DAY_MS;
  const ownerId = logs.findId("jobs");
  const range = { from: 0, end: 2 ** 40 };
  const swept = new Set();
  for await (const { key } of ledgers.scan(ownerId, range, signal)) {
    const entry = await ledgers.get({ ownerId, key }, signal);
    assert.equal(entry.isExpired, true, key);
    if (!await isEntryInUse(group, entry, signal)) swept.add(key);
  }
  const get = ledgers.get.bind(ledgers);
  ledgers.get = async (key, signal) => {
    const entry = await get(key, signal);
    return entry?.isExpired && swept.has(key.key) ? undefined : entry;
  };
}

/**
 * Makes a job dead as stored data may have it: with a letter that was appended on its
 * own, and so without a death entry.
 */
async function addUnindexedDeadJob(client, id, { cluster }) {
  await client.queue("jobs").open();
  const { replica, consumers } = cluster.leader.group;
  const ref = { logId: replica.logs.findId("jobs"), name: QUEUE.queue };
  const state = replica.queues.get(ref);
  const { storeWriter } = consumers.queues.open(state);
  storeWriter.run = () => Promise.resolve([]);
  await addDeadJob(client, id);
  delete storeWriter.run;
  assert.equal(state.store.indexedLetterCount, 0);
}

for (
  const [title, addDead] of Object.entries({
    "with a death entry": addDeadJob,
    "without a death entry": addUnindexedDeadJob,
  })
) {
  Deno.test(`retry() makes a dead delayed job due now, ${title}`, () =>
    withClient(async (client, fixture) => {
      await addDead(client, "a", fixture);
      const queue = client.queue("jobs");
      assert.equal(await queue.retry("a"), true);
      assert.equal((await queue.get("a")).state, "ready");
      const worker = queue.work(() => "sent");
      assert.equal(await queue.waitFor("a"), "sent");
      await worker.close();
    }));

  Deno.test(`get() and retry() find a job for as long as it is dead, ${title}`, () =>
    withClient(async (client, fixture) => {
      await addDead(client, "discarded", fixture);
      await client.queues.discardJobs({
        ...QUEUE,
        ids: ["discarded"],
        state: "dead",
      });
      await addDead(client, "a", fixture);
      await expireEntries(fixture);
      const queue = client.queue("jobs");
      assert.equal((await queue.get("a"))?.state, "dead");
      if (addDead === addDeadJob) {
        assert.equal(await queue.get("discarded"), undefined);
      }
      assert.equal(await queue.retry("a"), true);
      assert.equal((await queue.get("a")).state, "ready");
    }));
}

Deno.test("get() finds an old dead job after a reset of its queue", () =>
  withClient(async (client, fixture) => {
    await addDeadJob(client, "a");
    const cursor = { log: "jobs", cursor: "workers" };
    await client.cursors.reset({ ...cursor, start: "latest" });
    const queue = client.queue("jobs");
    await queue.open();
    await expireEntries(fixture);
    assert.equal((await queue.get("a"))?.state, "dead");
    await client.queues.discardJobs({ ...QUEUE, ids: ["a"], state: "dead" });
    assert.equal(await queue.get("a"), undefined);
  }));

const CURSOR = { log: "jobs", cursor: "workers" };
/** The ways in which a queue begins again at the start of its log. */
const RESTARTS = {
  "is created again": (client) => client.cursors.delete(CURSOR),
  "is reset": (client) =>
    client.cursors.reset({ ...CURSOR, start: "earliest" }),
};

for (const [title, restart] of Object.entries(RESTARTS)) {
  Deno.test(`a dead job that runs again is no longer dead after its queue ${title}`, () =>
    withClient(async (client) => {
      const listDead = (name) =>
        Array.fromAsync(client.queues.jobs({ ...name, state: "dead" }));
      const other = { log: "jobs", queue: "other" };
      await addDeadJob(client, "a");
      await client.queues.put(other);
      await client.queues.discardJobs({ ...other, ids: ["a"] });
      await client.queues.job({ ...other, id: "a", waitMs: HOUR_MS });
      await restart(client);
      await client.queues.put(QUEUE);
      assert.equal((await client.queue("jobs").get("a")).state, "delayed");
      assert.deepEqual(await listDead(QUEUE), []);
      assert.equal((await listDead(other)).length, 1);

      await client.queues.discardJobs({ ...QUEUE, ids: ["a"] });
      assert.equal((await listDead(QUEUE)).length, 1);
      const queues = await Array.fromAsync(client.queues.list({ log: "jobs" }));
      assert.deepEqual(queues.map(({ deadLetters }) => deadLetters), [1, 1]);
    }));
}

Deno.test("get() counts an attempt of a canceled or discarded job only if it was running", () =>
  withClient(async (client, fixture) => {
    const queue = client.queue("jobs");
    const ending = Promise.withResolvers();
    const worker = queue.work(() => ending.promise, {
      concurrency: 2,
      onWarning() {},
    });
    const cases = [
      { name: "running", delayMs: 0, attempts: 1 },
      { name: "in memory", delayMs: 50_000, attempts: 0 },
      { name: "stored", delayMs: DAY_MS, attempts: 0 },
    ];
    for (const { name, delayMs, attempts } of cases) {
      const [canceled, dead] = [`canceled ${name}`, `dead ${name}`];
      for (const id of [canceled, dead]) await queue.add(id, { id, delayMs });
      await fixture.sleep(2_000);
      await queue.cancel(canceled);
      await client.queues.discardJobs({ ...QUEUE, ids: [dead] });
      await client.queues.job({ ...QUEUE, id: dead, waitMs: HOUR_MS });
      for (const [state, id] of Object.entries({ canceled, dead })) {
        assert.partialDeepStrictEqual(await queue.get(id), { state, attempts });
      }
    }
    ending.resolve();
    await worker.close();
  }));

Deno.test("get() keeps the error of a job that is postponed after a failure", () =>
  withClient(async (client, fixture) => {
    const queue = client.queue("jobs");
    await queue.add("a", { id: "a" });
    const worker = queue.work((job) =>
      job.attempt === 1
        ? job.retry({ afterMs: 1, reason: "503" })
        : job.postpone({ afterMs: DAY_MS })
    );
    await fixture.sleep(3_000);
    await worker.close();
    const { state, attempts, error } = await queue.get("a");
    assert.deepEqual([state, attempts, error], ["retrying", 1, "503"]);
  }));

Deno.test("discardJobs() is not repeated if the leadership ends after its write", () =>
  withClient(async (client, fixture) => {
    await client.queue("jobs").add("a", { id: "a", delayMs: DAY_MS });
    const { consumers, replica } = fixture.cluster.leader.group;
    const [state] = replica.queues.listByLog(replica.logs.findId("jobs"));
    const queue = consumers.queues.open(state);
    const apply = queue.applyOperatorResults.bind(queue);
    queue.applyOperatorResults = async (results) => {
      await apply(results);
      throw new ProglogError("not_leader", "The leadership has ended");
    };
    await assert.rejects(
      client.queues.discardJobs({ ...QUEUE, ids: ["a"] }),
      (error) => outcomeOf(error) === "unknown",
    );
    const job = await client.queues.job({ ...QUEUE, id: "a", waitMs: HOUR_MS });
    assert.equal(job.state, "dead");
  }));

Deno.test("a listing includes a job that is stored again between its pages", () =>
  withClient(async (client, { cluster }) => {
    const { replica } = cluster.leader.group;
    const count = 1_100;
    const queue = client.queue("jobs");
    let hasRun = false;
    const worker = queue.work((job) => {
      hasRun = true;
      return job.postpone({ afterMs: DAY_MS });
    });
    await queue.addBulk(Array(count).fill({ data: 1, delayMs: DAY_MS }));
    const ref = { logId: replica.logs.findId("jobs"), name: "workers" };
    const isStored = () =>
      replica.queues.get(ref)?.store.summary.delayed === count;
    await until("all jobs are stored", isStored);
    const listing = client.queues.jobs(QUEUE);
    const offsets = new Set([(await listing.next()).value.offset]);
    await client.queues.retryJobs({ ...QUEUE, offsets: [count - 1] });
    await until("the job is stored again", () => hasRun && isStored());
    for await (const { offset } of listing) offsets.add(offset);
    await worker.close();
    assert.equal(offsets.size, count);
  }));

Deno.test("only a wait that has seen a job finds it after its ID has expired with its end", () =>
  withClient(async (client, fixture) => {
    const queue = client.queue("jobs");
    await queue.add("a", { id: "a" });
    await expireEntries(fixture);
    const waiting = queue.waitFor("a");
    // The job ends during a later poll.
    await fixture.sleep(60_000);
    const worker = client.work(QUEUE);
    const running = worker.run(() => undefined);
    assert.equal(await waiting, undefined);
    await Promise.all([worker.close(), running]);
    assert.equal(await queue.get("a"), undefined);
    await assert.rejects(queue.waitFor("a"), { code: "not_found" });
    const resumed = { ...QUEUE, id: "a", isResumed: true };
    assert.equal((await client.queues.job(resumed)).state, "done");
  }));

Deno.test("get() returns a result that is not JSON as text", () =>
  withClient(async (client) => {
    const queue = client.queue("jobs");
    await queue.add("a", { id: "a" });
    const encodeResult = (text) => new TextEncoder().encode(text);
    const worker = client.work({ ...QUEUE, encodeResult });
    const running = worker.run(() => "sent\n");
    assert.equal(await queue.waitFor("a"), "sent\n");
    await Promise.all([worker.close(), running]);
  }));

Deno.test("a worker that reports no append time cannot finish a job that was corrected since", () =>
  withClient(async (client, fixture) => {
    const queue = client.queue("jobs");
    await queue.add("wrong", { id: "a" });
    const { consumers, replica } = fixture.cluster.leader.group;
    const [state] = replica.queues.listByLog(replica.logs.findId("jobs"));
    const leaderQueue = consumers.queues.open(state);
    const delivery = Promise.withResolvers();
    const link = {
      kind: "poll",
      deliver: (jobs) => (delivery.resolve(jobs), true),
      revoke() {},
      logChanged() {},
      end() {},
    };
    await leaderQueue.join("old", { holding: [], call: { link, capacity: 1 } });
    const [{ offset, attempt, epoch }] = await delivery.promise;
    await client.queues.discardJobs({ ...QUEUE, ids: ["a"] });
    await queue.retry("a", { data: "right" });
    await fixture.sleep(1_000);
    const run = { offset, attempt, epoch };
    assert.deepEqual((await leaderQueue.join("old", { holding: [run] })).lost, [
      0,
    ]);
    assert.deepEqual(
      leaderQueue.settle("old", [{ ...run, outcome: "done" }]).lost,
      [0],
    );
    const worker = queue.work(({ data }) => data);
    assert.equal(await queue.waitFor("a"), "right");
    await worker.close();
  }));

Deno.test("a page of a listing ends after its time, and the next ones have the other jobs", () =>
  withClient(async (client, fixture) => {
    const ids = ["a", "b", "c", "d", "e", "f"];
    for (const id of ids) await addDeadJob(client, id);
    // Together, these lookups take longer than the client's timeout.
    const { ledgers } = fixture.cluster.leader.group;
    const get = ledgers.get.bind(ledgers);
    ledgers.get = (...args) => fixture.sleep(2_000).then(() => get(...args));
    const jobs = client.queues.jobs({ ...QUEUE, state: "dead" });
    assert.deepEqual(await Array.fromAsync(jobs, ({ id }) => id), ids);
  }));

Deno.test("a job that died while blocked in the store is retried at the end of its key", () =>
  withClient(async (client, fixture) => {
    const queue = client.queue("jobs", { byKey: true });
    const order = [];
    const worker = queue.work((job) => {
      if (job.id === "guard") return job.postpone({ afterMs: DAY_MS });
      order.push(job.id);
    });
    const add = async (id) => {
      await queue.add(id, { id, key: "k" });
      await fixture.sleep(3_000);
    };
    await add("guard");
    await add("retried");
    await client.queues.discardJobs({ ...QUEUE, ids: ["retried"] });
    await add("earlier");
    assert.equal(await queue.retry("retried"), true);
    await fixture.sleep(3_000);
    await queue.cancel("guard");
    await fixture.sleep(5_000);
    await worker.close();
    assert.deepEqual(order, ["earlier", "retried"]);
  }));

Deno.test("a plan counts the unresolved letters that it deletes", () =>
  withClient(async (client) => {
    for (const id of ["a", "b", "c"]) await addDeadJob(client, id);
    await client.queues.discardJobs({ ...QUEUE, ids: ["b"], state: "dead" });
    const log = "jobs.dead";
    const trim = (before) => client.trim({ log, before, mode: "dry_run" });
    assert.match(JSON.stringify(await trim(2)), /this deletes 1 dead job,/);
    assert.doesNotMatch(JSON.stringify(await trim(0)), /dead job/);
    assert.match(
      JSON.stringify(await client.topics.delete(log, "dry_run")),
      /this deletes up to 2 dead jobs/,
    );
  }));

for (const origin of ["dead", "delayed"]) {
  Deno.test(`get() shows a job as blocked behind a ${origin} one that was retried without a worker`, () =>
    withClient(async (client, fixture) => {
      const queue = client.queue("jobs", { byKey: true });
      const first = { ...QUEUE, ids: ["a"] };
      await queue.add("a", { id: "a", key: "k", delayMs: DAY_MS });
      if (origin === "dead") await client.queues.discardJobs(first);
      await client.queues.retryJobs(first);
      await fixture.sleep(100);
      await queue.add("b", { id: "b", key: "k" });
      await fixture.changeLeader();
      assert.equal((await queue.get("a")).state, "ready");
      assert.equal((await queue.get("b")).state, "blocked");
      const order = [];
      const worker = queue.work(({ id }) => void order.push(id));
      await Promise.all(["a", "b"].map((id) => queue.waitFor(id)));
      await worker.close();
      assert.deepEqual(order, ["a", "b"]);
    }));
}

/** Makes the queue keep its dead jobs in its store, as that of a share group does. */
async function makeShareQueue(client, { cluster }) {
  await client.queue("jobs").open();
  const { replica } = cluster.leader.group;
  await replica.execute(encodeSettingsChange({
    ...{ logId: replica.logs.findId("jobs"), name: "workers" },
    settings: new Map([["partitionRunningMax", "100"]]),
  }));
}

for (const kind of ["native", "share"]) {
  for (const isOld of [false, true]) {
    Deno.test(`a replaced dead job of a ${kind} queue is not retried${isOld ? ", even without its record" : ""}`, () =>
      withClient(async (client, fixture) => {
        if (kind === "share") await makeShareQueue(client, fixture);
        const queue = client.queue("jobs");
        const worker = queue.work((job) => job.dead("bad"), { concurrency: 1 });
        for (const id of ["a", "b"]) {
          await queue.add(id, { id, delayMs: DAY_MS });
          await fixture.sleep(2_000);
          await client.queues.retryJobs({ ...QUEUE, ids: [id] });
          await assert.rejects(queue.waitFor(id), { code: "conflict" });
        }
        await worker.close();
        await queue.add("new", { id: "a", replace: true, delayMs: DAY_MS });
        const { replica } = fixture.cluster.leader.group;
        assert.equal(
          replica.logs.findId("jobs.dead") === undefined,
          kind === "share",
        );
        if (isOld) {
          // Like retention, and unlike an operator's trim, this leaves the store alone.
          await replica.logById(replica.logs.findId("jobs")).trim(2);
          await expireEntries(fixture);
        }
        for (const mode of ["dry_run", "do"]) {
          const { changed, skipped } = await client.queues.retryJobs({
            ...QUEUE,
            offsets: [0],
          }, mode);
          assert.deepEqual(changed, []);
          assert.match(skipped[0].reason, /has replaced it/);
        }
        assert.deepEqual(await client.queues.requeue("jobs"), {
          requeued: { jobs: 1 },
          skipped: 1,
        });
        const [{ open, deadLetters }] = await Array.fromAsync(
          client.queues.list(),
        );
        assert.deepEqual({ open, deadLetters }, { open: 2, deadLetters: 0 });
      }));
  }
}

Deno.test("a dry run does not promise the retry of a share group's job without a record", () =>
  withClient(async (client, fixture) => {
    await makeShareQueue(client, fixture);
    const queue = client.queue("jobs");
    const worker = queue.work((job) => job.dead("bad"));
    await queue.add("data", { id: "a" });
    await assert.rejects(queue.waitFor("a"), { code: "conflict" });
    await worker.close();
    const { replica } = fixture.cluster.leader.group;
    await replica.logById(replica.logs.findId("jobs")).trim(1);
    for (const mode of ["dry_run", "do"]) {
      const { changed, skipped } = await client.queues.retryJobs({
        ...QUEUE,
        offsets: [0],
      }, mode);
      assert.deepEqual(changed, []);
      assert.match(skipped[0].reason, /record was deleted/);
    }
  }));

for (const kind of ["native", "share"]) {
  Deno.test(`job() separates the attempts of the deaths in a ${kind} queue`, () =>
    withClient(async (client, fixture) => {
      if (kind === "share") await makeShareQueue(client, fixture);
      const queue = client.queue("jobs", { attemptsMax: 2, retryMs: 1 });
      const worker = queue.work(() => Promise.reject(new Error("bad")), {
        onWarning() {},
      });
      const count = async () => {
        const { attempts, earlierAttempts } = await client.queues.job({
          ...QUEUE,
          id: "a",
        });
        return [attempts, earlierAttempts];
      };
      await queue.add("data", { id: "a" });
      for (let round = 0; round < 3; round++) {
        if (round > 0) await queue.retry("a");
        await assert.rejects(queue.waitFor("a"), { code: "conflict" });
      }
      await worker.close();
      assert.deepEqual(await count(), [6, 4]);
      await client.queues.discardJobs({ ...QUEUE, ids: ["a"], state: "dead" });
      assert.deepEqual(await count(), [6, 4]);
    }));
}

Deno.test("a listing counts a job that has just been discarded as dead", () =>
  withClient(async (client, fixture) => {
    for (let count = 1; count <= 5; count++) {
      await client.queue("jobs").add(0, { id: count, delayMs: DAY_MS });
      const worker = client.queue("jobs").work(() => undefined);
      await fixture.sleep(2_000);
      await worker.close();
      await client.queues.discardJobs({ ...QUEUE, ids: [`${count}`] });
      const [{ open, deadLetters }] = await Array.fromAsync(
        client.queues.list(),
      );
      assert.deepEqual({ open, deadLetters }, { open: 0, deadLetters: count });
    }
  }));
