/** Tests the reports, replacements and due times of new jobs, through the client. */
import assert from "node:assert/strict";
import { encodeSettingsChange } from "../../../../core/cluster/named_settings.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { ProglogClient } from "../../../../net/client/client.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { createPolicy } from "../access/permissions.ts";
import { TOPIC } from "../topic_records/topic_fixture.ts";
import { read, sendJson, withClient } from "./fixture.ts";

const HOUR_MS = 3_600_000;

/** Returns a client whose transactions pass through `intercept(send, path)`. */
function connect({ cluster }, intercept, subject = "bob") {
  const { time } = cluster.world;
  const client = new ProglogClient({
    addresses: ["a:1", "b:1", "c:1"],
    dial(address) {
      const grpc = cluster.node(address[0]).grpcClient(subject);
      const unary = (path, ...args) => {
        const send = () => grpc.unary(path, ...args);
        return path.includes("/Transact") ? intercept(send, path) : send();
      };
      const client = new Proxy(grpc, {
        get(target, name) {
          const value = name === "unary" ? unary : target[name];
          return typeof value === "function" ? value.bind(target) : value;
        },
      });
      return Promise.resolve({ client, close: () => undefined });
    },
    ...{ clock: time, scheduler: time, timeoutMs: 30_000 },
    random: new SeededRandom(4),
  });
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.close() });
}

/** Returns a client that loses every other response, and then runs `meanwhile`. */
function connectLossy(fixture, meanwhile = () => undefined) {
  let count = 0;
  return connect(fixture, async (send) => {
    const response = await send();
    if (count++ % 2 === 1) return response;
    await meanwhile();
    throw new ProglogError("unavailable", "lost", { outcome: "unknown" });
  });
}

/** Returns the states of the first jobs of the topic "jobs" in a queue. */
async function listStates(client, count, queue = "workers") {
  const states = [];
  for (let offset = 0; offset < count; offset++) {
    const job = await client.queues.job({ log: "jobs", queue, offset });
    states.push(job.isCanceled ? "canceled" : job.state);
  }
  return states;
}

const toAdded = (results) => results.map(({ added }) => added);

Deno.test("tryAdd() reports which call has added an ID, also after a lost response", () =>
  withClient(async (client, fixture) => {
    await client.queue("jobs").add(0, { id: "old" });
    await using lossy = connectLossy(fixture, () => fixture.changeLeader());
    const queue = lossy.queue("jobs");
    await queue.open();
    const results = await Promise.all(
      ["a", "old", "a", "b"].map((id, n) => queue.tryAdd(n + 1, { id })),
    );
    assert.deepEqual(results[0], { id: "a", added: true });
    assert.deepEqual(toAdded(results), [true, false, false, true]);
    const jobs = ["b", "c", "c"].map((id, n) => ({ id, data: n + 5 }));
    assert.deepEqual(toAdded(await queue.tryAddBulk(jobs)), [
      false,
      true,
      false,
    ]);
    assert.deepEqual(await read(client, "jobs"), ["0", "1", "4", "6"]);
  }));

Deno.test("transact() reports which jobs it has added, also after a lost response", () =>
  withClient(async (client, fixture) => {
    await client.queue("jobs").tryAddBulk([{ id: "a" }, { id: "c" }]);
    await using lossy = connectLossy(fixture);
    const appends = [
      { topic: "jobs", newJobs: [{ id: "a" }, { id: "b" }, { id: "b" }] },
      { topic: TOPIC, newJobs: [{ id: "a" }] },
    ];
    const transaction = { appends, idempotencyKey: "k" };
    const { added, existingIds } = await lossy.transact(transaction);
    assert.deepEqual([added, existingIds], [[false, true, false, true], ["a"]]);
    const newJobs = [{ id: "c" }, { id: "c", replace: true }];
    const replacing = await lossy.transact({
      appends: [{ topic: "jobs", newJobs }],
    });
    assert.deepEqual(replacing.added, [false, true]);
    const duplicate = await client.transact({
      appends: [
        { topic: "jobs", newJobs: [{ id: "a", replace: true }] },
        appends[1],
      ],
      idempotencyKey: "k",
    });
    assert.deepEqual(duplicate.added, [false, false]);
    assert.deepEqual(await listStates(client, 4), [
      "ready",
      "canceled",
      "ready",
      "ready",
    ]);
  }));

Deno.test("add() with replace cancels the waiting job in every queue, and the last call wins", () =>
  withClient(async (client) => {
    const queue = client.queue("jobs");
    await client.queue("jobs", { queue: "audit" }).open();
    await queue.add(0, { id: "a", delayMs: HOUR_MS });
    const results = await Promise.all(
      [1, 2].map((n) => queue.tryAdd(n, { id: "a", replace: true })),
    );
    assert.deepEqual(toAdded(results), [true, true]);
    assert.deepEqual(await read(client, "jobs"), ["0", "2"]);
    for (const name of ["workers", "audit"]) {
      assert.deepEqual(await listStates(client, 2, name), [
        "canceled",
        "ready",
      ]);
    }
    assert.equal((await queue.get("a")).data, 2);
  }));

Deno.test("add() with replace moves an ID across partitions", () =>
  withClient(async (client) => {
    const queue = client.queue(TOPIC);
    for (const key of "abcdefgh") {
      await queue.add(key, { id: "a", key, replace: true });
    }
    const open = [];
    for (const log of [TOPIC, `${TOPIC}/1`, `${TOPIC}/2`]) {
      assert.notDeepEqual(await read(client, log), []);
      open.push(
        ...await Array.fromAsync(client.queues.jobs({ log, queue: "workers" })),
      );
    }
    assert.equal(open.length, 1);
    assert.equal((await queue.get("a")).data, "h");
  }));

Deno.test("add() with replace reuses the ID of a job that has ended, and lets a running one finish", () =>
  withClient(async (client) => {
    const queue = client.queue("jobs", { attemptsMax: 1 });
    const options = { id: "a", replace: true };
    await queue.add("canceled", options);
    await queue.cancel("a");
    const runs = [];
    const worker = queue.work(async (job) => {
      if (job.data === "dead") throw new Error("failed");
      if (job.data === "first") await queue.add("second", options);
      runs.push([job.data, job.signal.aborted]);
      if (job.data !== "second") return job.data;
      const newJobs = [{ ...options, data: "third" }];
      await job.done({ appends: [{ topic: "jobs", newJobs }] });
    }, { concurrency: 1, onWarning() {} });
    await queue.add("dead", options);
    await assert.rejects(queue.waitFor("a"), /is dead/);
    await queue.add("done", options);
    assert.equal(await queue.waitFor("a"), "done");
    await queue.add("first", options);
    assert.equal(await queue.waitFor("a"), "third");
    await worker.close();
    assert.deepEqual(
      runs,
      ["done", "first", "second", "third"].map((data) => [data, false]),
    );
    assert.deepEqual(await listStates(client, 6), [
      "canceled",
      "dead",
      "done",
      "done",
      "done",
      "done",
    ]);
  }));

Deno.test("add() with replace does not undo a later replacement when it is sent again", () =>
  withClient(async (client, fixture) => {
    const options = { id: "a", replace: true };
    const queue = client.queue("jobs");
    await queue.add(0, options);
    await using lossy = connectLossy(fixture, () => queue.add(2, options));
    await lossy.queue("jobs").add(1, options);
    assert.deepEqual(await read(client, "jobs"), ["0", "1", "2"]);
    assert.deepEqual(await listStates(client, 3), [
      "canceled",
      "canceled",
      "ready",
    ]);
  }));

Deno.test("Transact completes an interrupted cancellation in a retry, or in the next replacement", () =>
  withClient(async (client, fixture) => {
    const replace = (token) => {
      const newJobs = [{
        id: "a",
        replace: true,
        token,
        record: { value: btoa("x") },
      }];
      const request = { appends: [{ topic: "jobs", newJobs }] };
      return sendJson(fixture, request);
    };
    await client.queue("jobs").add(0, { id: "a" });
    const { replica, consumers } = fixture.cluster.leader.group;
    const ref = { logId: replica.logs.findId("jobs"), name: "workers" };
    const queue = consumers.queues.open(replica.queues.get(ref));
    const apply = queue.applyOperatorResults;
    const failingOffsets = new Set([0, 1]);
    queue.applyOperatorResults = (results) =>
      failingOffsets.delete(results[0].offset)
        ? Promise.reject(new ProglogError("not_leader", "deposed"))
        : apply.call(queue, results);
    // The follower repeats a request with a token, but not one without.
    await replace(1);
    assert.deepEqual(await listStates(client, 2), ["canceled", "ready"]);
    await assert.rejects(replace(0), { code: "outcome_unknown" });
    assert.deepEqual(await listStates(client, 3), [
      "canceled",
      "ready",
      "ready",
    ]);
    await replace(2);
    assert.deepEqual(await listStates(client, 4), [
      "canceled",
      "canceled",
      "canceled",
      "ready",
    ]);
  }));

Deno.test("Transact keeps the job of a producer's request that arrives twice at once", () =>
  withClient(async (client, fixture) => {
    await client.queue("jobs").add(0, { id: "a" });
    const newJobs = [{ id: "a", replace: true, record: { value: btoa("1") } }];
    const request = {
      appends: [{ topic: "jobs", newJobs }],
      producerId: 1,
      sequence: 1,
    };
    await Promise.all([1, 2].map(() => sendJson(fixture, request)));
    assert.deepEqual(await read(client, "jobs"), ["0", "1"]);
    assert.deepEqual(await listStates(client, 2), ["canceled", "ready"]);
  }));

Deno.test("transact() refuses to replace a job that no queue could cancel", () =>
  withClient(async (client) => {
    const appends = [{
      topic: "jobs",
      newJobs: [{ id: "a", data: 1, replace: true }],
    }];
    await client.transact({ appends });
    await assert.rejects(client.transact({ appends }), {
      code: "conflict",
      message: /has no queue/,
    });
    assert.deepEqual(await read(client, "jobs"), ["1"]);
  }));

Deno.test("add() with replace needs the permission to cancel in every queue, and fails alone", () =>
  withClient(async (client, fixture) => {
    await client.queue("jobs", { queue: "audit" }).open();
    fixture.cluster.setPolicy(
      await createPolicy(["produce", "consume"], ["jobs"]),
    );
    await using alice = connect(fixture, (send) => send(), "alice");
    const queue = alice.queue("jobs");
    await queue.add(0, { id: "a" });
    const [plain, replacing] = await Promise.allSettled([
      queue.add(1, { id: "b" }),
      queue.add(2, { id: "a", replace: true }),
    ]);
    assert.equal(plain.value, "b");
    assert.equal(replacing.reason.code, "permission_denied");
    assert.match(replacing.reason.message, /audit/);
    await client.cursors.delete({ log: "jobs", cursor: "audit" });
    await queue.add(3, { id: "a", replace: true });
    assert.deepEqual(await listStates(client, 3), [
      "canceled",
      "ready",
      "ready",
    ]);
  }));

Deno.test("add() combines calls with and without options", () =>
  withClient(async (_client, fixture) => {
    let requestCount = 0;
    await using client = connect(fixture, (send) => {
      requestCount += 1;
      return send();
    });
    const queue = client.queue("jobs");
    await queue.open();
    await Promise.all([
      queue.add(1),
      queue.add(2, { delayMs: 1 }),
      queue.add(3, { dueMs: 0 }),
      queue.tryAdd(4),
    ]);
    assert.ok(requestCount <= 2, `${requestCount} requests`);
    assert.deepEqual(await read(client, "jobs"), ["1", "2", "3", "4"]);
  }));

Deno.test("add() with dueMs makes a job due at that time, which get() shows", () =>
  withClient(async (client, fixture) => {
    const queue = client.queue("jobs");
    const nowMs = Math.floor(fixture.cluster.world.time.wallMs());
    const dueMs = nowMs + HOUR_MS;
    const times = [dueMs, new Date(dueMs), nowMs - HOUR_MS, new Date(-1)];
    const ids = await queue.addBulk(times.map((dueMs) => ({ dueMs })));
    const jobs = await Promise.all(ids.map((id) => queue.get(id)));
    assert.deepEqual(jobs.map((job) => [job.state, job.dueMs]), [
      ["delayed", dueMs],
      ["delayed", dueMs],
      ["ready", nowMs - HOUR_MS],
      ["ready", undefined],
    ]);
    for (
      const [options, message] of [
        [{ dueMs, delayMs: 0 }, /delayMs or dueMs/],
        [
          { dueMs: Math.floor(dueMs / 1_000) },
          /in milliseconds since the epoch/,
        ],
        [{ dueMs: dueMs * 1_000 }, /within 100 years/],
        [{ dueMs: new Date("never") }, /Invalid Date/],
        [{ dueMs: "2030-01-01" }, /a Date, or milliseconds/],
        [{ dueMs: null }, /a Date, or milliseconds/],
        [{ replace: true }, /the ID of the job to replace/],
      ]
    ) {
      await assert.rejects(queue.add(1, options), {
        code: "invalid_argument",
        message,
      });
    }
    const newJobs = [{
      id: "a",
      dueMs,
      delayMs: 1,
      record: { value: btoa("x") },
    }];
    await assert.rejects(
      sendJson(fixture, { appends: [{ topic: "jobs", newJobs }] }),
      { code: "invalid_argument", message: /both a delay and a due time/ },
    );
  }));

Deno.test("add() refuses a delay only for a queue that ignores it", () =>
  withClient(async (client, { cluster }) => {
    const shared = client.queue("jobs", { queue: "kafka/packers" });
    await shared.open();
    const { replica } = cluster.leader.group;
    await replica.execute(encodeSettingsChange({
      ...{ logId: replica.logs.findId("jobs"), name: "kafka/packers" },
      settings: new Map([["ignoresDelays", "1"]]),
    }));
    const refusal = {
      code: "invalid_argument",
      message: /proglog\.delays\.enable/,
    };
    const delayed = { delayMs: HOUR_MS };
    const appends = [{ topic: "jobs", newJobs: [{ ...delayed, data: 1 }] }];
    await assert.rejects(client.transact({ appends }), refusal);
    const native = client.queue("jobs");
    await native.open();
    await client.transact({ appends });
    await Promise.all([
      native.add(2, delayed),
      assert.rejects(shared.add(3, delayed), refusal),
      shared.add(4),
      assert.rejects(
        shared.add(5, { dueMs: cluster.world.time.wallMs() + HOUR_MS }),
        refusal,
      ),
      shared.add(6, { dueMs: 0 }),
    ]);
    assert.deepEqual(await read(client, "jobs"), ["1", "2", "4", "6"]);
  }));

Deno.test("JobQueue refuses the arguments of other job queues that it would drop", () =>
  withClient(async (client) => {
    const queue = client.queue("jobs");
    await queue.add(1, { id: "a" });
    for (
      const call of [
        () => queue.add("welcome", { id: 7 }, { delay: 1 }),
        () => queue.add("welcome", { id: 7 }, undefined),
        () => queue.add("welcome", { to: "anna" }),
        () => queue.tryAdd("welcome", { id: 7 }, {}),
        () => queue.addBulk([{ name: "welcome", data: 1 }]),
        () => queue.addBulk([{ data: 1, opts: { delay: 1 } }]),
        () => queue.addBulk([{ data: 1 }], { delayMs: 1 }),
        () => queue.get("jobs", "a"),
        () => queue.cancel("a", "b"),
        () => queue.unschedule("jobs", "a"),
        () => queue.schedule("a", { everyMs: HOUR_MS }, { data: 1 }),
        () => queue.pause(true),
        () => queue.resume(true),
      ]
    ) await assert.rejects(call(), { code: "invalid_argument" }, `${call}`);
    assert.deepEqual(await read(client, "jobs"), ["1"]);
  }));
