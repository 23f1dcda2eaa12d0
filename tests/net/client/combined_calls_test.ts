/**
 * Tests that combining calls is invisible. Each batcher of the client runs seeded calls
 * concurrently, on a simulated cluster that changes its leader. The same calls then run
 * one at a time on another topic. Their outcomes and the stored records must be equal.
 */
import assert from "node:assert/strict";
import { isProglogError, outcomeOf } from "../../../core/errors.ts";
import { encodeBatch } from "../../../net/client/records.ts";
import {
  runFor,
  runUntilSettled,
  startCluster,
} from "../../sim/node/scenario.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { scale } from "../../support/scale.ts";
import { REPLAY_HINT, SEED } from "../../support/seed.ts";

const ROUNDS = scale({ small: 1, full: 10 });
const CALL_COUNT = 24;
const HANG_MS = 60_000;
const COMPACTED = { "cleanup.policy": "compact" };
/** A value that exceeds the limits of the simulated agents. */
const TOO_LARGE = "x".repeat(1 << 20);
const TOO_LONG_ID = "i".repeat(256);

const decoder = new TextDecoder();

/** Returns a batch of call `n`, which a compacted topic rejects if `isInvalid`. */
function drawBatch(random: SeededRandom, n: number, isInvalid: boolean) {
  const batch = Array.from({ length: 1 + random.below(3) }, (_, index) => ({
    key: `k${random.below(4)}`,
    value: `${n}.${index}`,
  }));
  if (!isInvalid) return random.below(4) === 0 ? encodeBatch(batch) : batch;
  const { records, count } = encodeBatch(batch);
  const kind = random.below(5);
  if (kind === 0) return [...batch, { key: "k", value: TOO_LARGE }];
  if (kind === 1) return { records: records.subarray(0, -1), count };
  return [...batch, { value: "no key" }];
}

/** Returns the batches for a producer, which fails permanently at the invalid one. */
function drawProducerCalls(random: SeededRandom) {
  const invalid = CALL_COUNT / 2 + random.below(CALL_COUNT / 2);
  return (n: number) => drawBatch(random, n, n === invalid);
}

/** Returns the settings of call `n`. A third of the calls have a key, which may repeat. */
function drawIdempotency(random: SeededRandom, n: number) {
  return n % 3 === 1 ? { idempotencyKey: `key${random.below(8)}` } : {};
}

/** Returns the jobs of call `n`. The first job with an ID wins. */
function drawJobs(random: SeededRandom, n: number) {
  return Array.from({ length: 1 + random.below(2) }, (_, index) => ({
    id: n === 7 || random.below(12) === 0
      ? TOO_LONG_ID
      : `job${random.below(2 * CALL_COUNT)}`,
    key: `k${random.below(4)}`,
    data: random.below(48) === 0 ? TOO_LARGE : `${n}.${index}`,
  }));
}

function addJobs(queue, jobs) {
  const [{ data, ...options }] = jobs;
  return jobs.length > 1 ? queue.addBulk(jobs) : queue.add(data, options);
}

/**
 * The batchers. `draw` returns a function that makes the input of call `n`, and `open`
 * returns the function under test. With `mayEndUnknown`, a crash may fail a valid call
 * with an unknown outcome, and with `stopsAtFailure` all later calls then fail.
 */
const BATCHERS = {
  "produce()": {
    topic: { configs: COMPACTED },
    mayEndUnknown: true,
    draw: (random) => (n) => ({
      batch: drawBatch(random, n, n === 7 || random.below(8) === 0),
      // The condition of call 0 holds, and most others fail.
      settings: n % 13 === 0 ? { expectNextOffset: 2 * n } : {},
    }),
    open: (client, log) => ({ batch, settings }) =>
      client.produce(batch, { ...settings, log }),
  },
  "Producer.send()": {
    topic: { configs: COMPACTED },
    draw: drawProducerCalls,
    open(client, log) {
      const producer = client.producer({ log });
      return (batch) => producer.send(batch);
    },
  },
  "TopicProducer.send()": {
    topic: { configs: COMPACTED, partitionCount: 3 },
    draw: drawProducerCalls,
    mayEndUnknown: true,
    stopsAtFailure: true,
    open(client, name) {
      const producer = client.topic(name).producer();
      return (batch) => producer.send(batch);
    },
  },
  "produce() with idempotency keys": {
    topic: { configs: COMPACTED },
    mayEndUnknown: true,
    draw: (random) => (n) => ({
      batch: drawBatch(random, n, n === 8),
      settings: drawIdempotency(random, n),
    }),
    open: (client, log) => ({ batch, settings }) =>
      client.produce(batch, { ...settings, log }),
  },
  "TopicClient.produce() on several objects": {
    topic: { configs: COMPACTED, partitionCount: 3 },
    mayEndUnknown: true,
    draw: (random) => (n) => ({
      batch: drawBatch(random, n, n === 8 || random.below(8) === 0),
      settings: drawIdempotency(random, n),
      isInline: random.below(2) === 0,
    }),
    open(client, name) {
      const topic = client.topic(name);
      return ({ batch, settings, isInline }) =>
        (isInline ? client.topic(name) : topic).produce(batch, settings);
    },
  },
  "JobQueue.add() and addBulk()": {
    topic: { partitionCount: 3 },
    draw: (random) => (n) => drawJobs(random, n),
    open(client, name) {
      const queue = client.queue(name);
      return (jobs) => addJobs(queue, jobs);
    },
  },
  "JobQueue.add() on several objects": {
    topic: { partitionCount: 3 },
    draw: (random) => (n) => ({
      jobs: drawJobs(random, n),
      isInline: random.below(2) === 0,
    }),
    open(client, name) {
      const queue = client.queue(name);
      return ({ jobs, isInline }) =>
        addJobs(isInline ? client.queue(name) : queue, jobs);
    },
  },
};

/** A simulated cluster, and the faults of the tests. */
async function start() {
  const { world, machine } = await startCluster();
  const nodes = [...world.nodes.values()];
  const getLeader = () => nodes.find(({ replica }) => replica?.isLeader);
  const settle = (promise) => runUntilSettled(world, promise, HANG_MS);
  const faults = {
    async transfer() {
      const leader = getLeader();
      const { replica } = nodes.find((node) => node !== leader);
      await leader.replica.transferLeadership(replica.nodeId);
    },
    async crash() {
      const host = world.hosts.get(getLeader().name);
      host.crash();
      await new Promise((resolve) => world.events.after(1_000, resolve));
      host.start();
    },
  };
  return { world, machine, settle, faults };
}

/** Returns the result of a call, or the code and the outcome of its error. */
function toOutcome(call: Promise<unknown>) {
  return call.then((result) => ({ result }), (error) => {
    if (!isProglogError(error)) throw error;
    if (outcomeOf(error) === "not_done") {
      assert.doesNotMatch(`${error.code} ${error.message}`, /outcome.unknown/i);
    }
    return { code: error.code, outcome: outcomeOf(error) };
  });
}

/** Makes calls in bursts without awaiting them, and starts `fault` among them. */
async function callConcurrently({ machine, random, fault }, call, inputs) {
  const faultAt = 1 + random.below(CALL_COUNT / 2);
  const outcomes = [];
  let faultEnded;
  for (const [n, input] of inputs.entries()) {
    if (n === faultAt) faultEnded = fault();
    outcomes.push(toOutcome(call(input)));
    const pause = random.below(8);
    if (pause === 0) await machine.pause(20);
    if (pause === 1) await machine.pause(2);
    if (pause === 2) await undefined;
  }
  await faultEnded;
  return await Promise.all(outcomes);
}

/** Returns the values of a topic's records, in the order of each partition. */
async function readValues(client, name: string): Promise<string[]> {
  const records = await Array.fromAsync(
    client.topic(name).records({ consistency: "linearizable" }),
  );
  return records
    .sort((a, b) => a.partition - b.partition || a.offset - b.offset)
    .map(({ value }) => decoder.decode(value));
}

/** Runs one round of a batcher, and returns the outcomes of its concurrent calls. */
async function compare({ machine, random, fault, caller }, batcher, name) {
  const { client } = machine;
  const [combined, single] = [`${name}-combined`, `${name}-single`];
  await client.topics.create(combined, batcher.topic);
  await client.topics.create(single, batcher.topic);
  const draw = batcher.draw(random);
  const inputs = Array.from({ length: CALL_COUNT }, (_, n) => draw(n));
  const outcomes = await callConcurrently(
    { machine, random, fault },
    batcher.open(caller, combined),
    inputs,
  );
  const stored = await readValues(client, combined);
  const call = batcher.open(caller, single);
  for (const [n, input] of inputs.entries()) {
    const actual = outcomes[n];
    // After a crash, an outcome may be unknown. The topic then shows what happened.
    const isUnknown = fault.name === "crash" && actual.outcome === "unknown" &&
      batcher.mayEndUnknown;
    if (isUnknown && stored.includes(`${n}.0`)) await call(input);
    if (isUnknown && batcher.stopsAtFailure) break;
    if (isUnknown) continue;
    const expected = await toOutcome(call(input));
    // The rejection of a repeated request cannot rule out the attempt that was lost.
    if (fault.name === "crash" && actual.outcome === "unknown") {
      expected.outcome &&= "unknown";
    }
    assert.deepEqual(actual, expected, `${name}, call ${n}. ${REPLAY_HINT}`);
  }
  const expected = await readValues(client, single);
  assert.deepEqual(stored, expected, `${name}. ${REPLAY_HINT}`);
  return outcomes;
}

for (const [title, batcher] of Object.entries(BATCHERS)) {
  Deno.test(`${title} has the same effect for concurrent calls as for awaited ones`, async () => {
    const { world, machine, settle, faults } = await start();
    const random = new SeededRandom(SEED);
    const run = async (name, fault, caller = machine.client) => {
      const rig = { machine, random, fault, caller };
      const outcomes = await settle(compare(rig, batcher, name));
      await runFor(world, 1_000);
      return outcomes.map(({ code = "ok" }) => code);
    };
    const codes = [];
    for (let round = 0; round < ROUNDS; round++) {
      codes.push(...await run(`transfer${round}`, faults.transfer));
      codes.push(...await run(`crash${round}`, faults.crash));
    }
    assert.ok(codes.includes("ok"));
    assert.ok(codes.some((code) => /too_large|invalid_argument/.test(code)));
    const guest = machine.createClient("guest");
    const denied = await run("denied", faults.transfer, guest);
    assert.ok(denied.includes("permission_denied") && !denied.includes("ok"));
  });
}

Deno.test("JobQueue.work() stores the same results in batches as one at a time", async () => {
  const { machine, settle, faults } = await start();
  const random = new SeededRandom(SEED);
  // A result, a failure, or a result that is too large to store.
  const kinds = Array.from({ length: CALL_COUNT }, () => random.below(6));
  const work = async (name: string, concurrency: number, fault?) => {
    const queue = machine.client.queue(name, { attemptsMax: 1 });
    const ids = await queue.addBulk(kinds.map((_, id) => ({ id, data: id })));
    let faultEnded;
    const worker = queue.work(({ data }) => {
      if (data === CALL_COUNT / 2) faultEnded ??= fault?.();
      if (kinds[data] === 0) throw `failure ${data}`;
      return kinds[data] === 1 ? "x".repeat(300_000) : `result ${data}`;
    }, { concurrency, worker: "w", onWarning: () => undefined });
    const outcomes = [];
    for (const id of ids) {
      outcomes.push(await queue.waitFor(id).catch(({ message }) => message));
    }
    await Promise.all([worker.close(), faultEnded]);
    return outcomes;
  };
  const expected = await settle(work("single", 1));
  assert.equal(new Set(expected).size, CALL_COUNT);
  for (const [name, fault] of Object.entries(faults)) {
    const actual = await settle(work(name, 16, fault));
    assert.deepEqual(actual, expected, `${name}. ${REPLAY_HINT}`);
  }
});

Deno.test("TopicClient.produce() keeps a small batch without keys in one partition", async () => {
  const { machine: { client }, settle } = await start();
  await settle(client.topics.create("keyless", { partitionCount: 3 }));
  const batch = Array(7).fill("x".repeat(300));
  const results = await settle(Promise.all(
    Array.from({ length: 100 }, () => client.topic("keyless").produce(batch)),
  ));
  for (const { offsets } of results) {
    assert.equal(new Set(offsets.map(({ partition }) => partition)).size, 1);
  }
});

Deno.test("close() fails the calls that were never sent as not done", async () => {
  const { machine, settle } = await start();
  for (const isConnected of [false, true]) {
    const client = machine.createClient("root");
    if (isConnected) await settle(client.servers());
    const outcomes = [
      client.produce("a"),
      client.produce("b", { idempotencyKey: "b" }),
      client.produce("c"),
      client.topic("default").produce("d"),
      client.queue("jobs").add("e"),
    ].map(toOutcome);
    await client.close();
    assert.deepEqual(
      await settle(Promise.all(outcomes)),
      Array(5).fill({ code: "unavailable", outcome: "not_done" }),
    );
  }
});

Deno.test("An outage ends each queued call within its timeout", async () => {
  const { world, machine, settle } = await start();
  const queue = machine.client.queue("jobs");
  await settle(queue.open());
  for (const host of world.hosts.values()) host.pause();
  const measure = async (call: () => Promise<unknown>, delayMs: number) => {
    await new Promise((resolve) => world.events.after(delayMs, resolve));
    const startMs = machine.nowMs;
    await assert.rejects(call());
    return Math.round((machine.nowMs - startMs) / 1_000);
  };
  const calls = [
    () => machine.client.produce("x"),
    () => machine.client.produce("x", { idempotencyKey: "x" }),
    () => machine.client.topic("jobs").produce("x"),
    () => machine.client.topic("jobs").produce("x", { idempotencyKey: "x" }),
    () => queue.add("x"),
  ];
  const seconds = calls.flatMap((call) =>
    [0, 100, 3_000, 6_000].map((delayMs) => measure(call, delayMs))
  );
  // The timeout of the machine's client is 10 s of virtual time.
  assert.deepEqual(await settle(Promise.all(seconds)), Array(20).fill(10));
});

Deno.test("Producer.send() acknowledges the batches before a request that is too large", async () => {
  const { machine: { client }, settle } = await start();
  const producer = client.producer();
  const values = ["a", "b", TOO_LARGE, "c"];
  const outcomes = await settle(
    Promise.all(values.map((value) => toOutcome(producer.send(value)))),
  );
  const rejected = { code: "too_large", outcome: "not_done" };
  const stored = await settle(readValues(client, "default"));
  assert.deepEqual(
    [stored, ...outcomes],
    [
      ["a", "b"],
      { result: { partition: 0, offset: 0, count: 1 } },
      { result: { partition: 0, offset: 1, count: 1 } },
      rejected,
      rejected,
    ],
  );
});

Deno.test("TopicClient.produce() fails only the call without a key after an unknown outcome", async () => {
  const { world, machine: { client }, settle } = await start();
  await settle(client.topics.create("state", { configs: COMPACTED }));
  const topic = client.topic("state");
  await settle(topic.produce({ key: "k", value: "first" }));
  const leader = [...world.nodes.values()].find(({ replica }) =>
    replica.isLeader
  );
  world.hosts.get(leader.name).pause();
  const outcomes = await settle(Promise.all(
    ["a", "b", undefined, "c"].map((key) =>
      toOutcome(topic.produce({ key, value: `${key}` }))
    ),
  ));
  assert.deepEqual(outcomes.map(({ code = "ok" }) => code), [
    "ok",
    "ok",
    "invalid_argument",
    "ok",
  ]);
  assert.deepEqual(await settle(readValues(client, "state")), [
    "first",
    "a",
    "b",
    "c",
  ]);
});
