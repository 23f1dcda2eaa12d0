/** Scripted scenarios of schedules on simulated agents. */
import assert from "node:assert/strict";
import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../core/timing/time.ts";
import { WALL_START_MS } from "../world/host.ts";
import { scale } from "../../support/scale.ts";
import { simulateNodes } from "./node_simulation.ts";
import { drawTableOptions } from "./options.ts";
import { start, TOPIC } from "./schedule_fixture.ts";

const YEAR_MS = 365 * DAY_MS;
const text = new TextDecoder();

function assertSpacing(timesMs, periodMs) {
  assert.deepEqual(timesMs, timesMs.map((_, n) => timesMs[0] + n * periodMs));
}

Deno.test("a schedule adds each occurrence once through crashes of the leader, even if it skips missed ones", async () => {
  const f = await start(3);
  const { nextMs } = await f.put("tick", { everyMs: 1_000, missed: "skip" });
  for (let round = 0; round < 4; round++) {
    await f.wait(2_000 + round * 253);
    const { name } = f.world.nodes.values().find((it) => it.replica?.isLeader);
    f.world.hosts.get(name).crash();
    await f.wait(4_000);
    f.world.hosts.get(name).start();
  }
  const timesMs = await f.times("tick");
  assert.equal(timesMs[0], nextMs);
  assert.ok(timesMs.length >= 22, `${timesMs.length} jobs`);
  assertSpacing(timesMs, 1_000);
});

Deno.test("a schedule runs on time while its data keeps changing", async () => {
  const f = await start(3);
  let isDone = false;
  const declaring = Array.from({ length: 4 }, async (_, client) => {
    for (let n = 0; !isDone; n++) {
      const schedule = { everyMs: 1_000, data: [client, n] };
      await f.client.queues.putSchedule(TOPIC, "tick", schedule);
    }
  });
  await f.wait(3_500);
  const timesMs = await f.times("tick");
  isDone = true;
  await f.run(Promise.all(declaring));
  assert.ok(timesMs.length >= 3, `${timesMs.length} jobs`);
  assertSpacing(timesMs, 1_000);
});

Deno.test("PutSchedule moves no occurrence unless the times change", async () => {
  const f = await start();
  const { nextMs } = await f.put("a", { everyMs: 10_000, data: 1 });
  await f.wait(4_000);
  assert.deepEqual(await f.put("a", { everyMs: 10_000, data: 1 }), {
    changed: false,
    nextMs,
  });
  assert.deepEqual(await f.put("a", { everyMs: 10_000, data: 2 }), {
    changed: true,
    nextMs,
  });
  await f.wait(7_000);
  const replaced = await f.put("a", { cron: "0 13 * * *", data: 2 });
  await f.wait(20_000);
  assert.deepEqual(await f.times("a"), [nextMs]);
  const [info] = await f.list();
  assert.deepEqual(
    [info.lastMs, info.lastJobId, info.nextMs, info.timeZone],
    [nextMs, `a@${new Date(nextMs).toISOString()}`, replaced.nextMs, "UTC"],
  );
});

Deno.test("a schedule adds its latest record, also after it was deleted and declared again", async () => {
  const f = await start();
  for (const data of [1, 2, 3, 4]) {
    if (data === 4) await f.run(f.client.queues.deleteSchedule(TOPIC, "a"));
    await f.put("a", { everyMs: 2_000, data });
    await f.wait(2_100);
  }
  const records = await f.run(
    Array.fromAsync(f.client.records({ log: TOPIC })),
  );
  assert.equal(
    records.map(({ value }) => text.decode(value)).join(),
    "1,2,3,4",
  );
});

Deno.test("PutSchedule rejects an invalid schedule, and names the cause", async () => {
  const f = await start();
  const cases = [
    [{ cron: "0 0 30 2 *" }, /"0 0 30 2 \*" never matches/],
    [{ cron: "61 * * * *" }, /Invalid cron expression .* minute: 61/],
    [{ cron: "@daily", timeZone: "Mars/Olympus" }, /Unknown time zone/],
    [{ everyMs: 999 }, /999 ms/],
    [{ everyMs: 1_000, timeZone: "UTC" }, /time ?zone/i],
    [{ everyMs: 1_000, cron: "@daily" }, /cron/],
    [{ everyMs: 1_000, data: "x".repeat(65_536) }, /limit is 65536/],
  ];
  for (const [schedule, message] of cases) {
    await assert.rejects(f.put("a", schedule), { message });
  }
  await assert.rejects(f.put("é".repeat(101), { cron: "@daily" }), /200 bytes/);
  assert.deepEqual(await f.list(), []);
});

Deno.test("a schedule treats the occurrences of an outage as its policy says", async () => {
  const f = await start();
  for (const missed of ["skip", "once", "all"]) {
    await f.put(missed, { cron: "0 * * * *", missed });
  }
  const data = "x".repeat(65_000);
  await f.put("large", { everyMs: MINUTE_MS, missed: "all", data });
  const host = f.world.hosts.get(f.leader.name);
  host.crash();
  f.stepClocks(3.5 * HOUR_MS);
  host.start();
  await f.wait(15_000);
  const hours = async (id) =>
    (await f.times(id)).map((timeMs) => new Date(timeMs).getUTCHours());
  assert.deepEqual(await hours("skip"), []);
  assert.deepEqual(await hours("once"), [15]);
  assert.deepEqual(await hours("all"), [13, 14, 15]);
  const timesMs = await f.times("large");
  assert.equal(timesMs.length, 100);
  assertSpacing(timesMs, MINUTE_MS);
});

Deno.test("a schedule without overlap skips occurrences until its last job is done", async () => {
  const f = await start();
  await f.put("a", { everyMs: 2_000, overlap: false });
  await f.run(f.client.queues.put({ log: TOPIC, queue: "q" }));
  await f.wait(9_000);
  assert.equal((await f.times("a")).length, 1);
  await f.run(
    f.client.queues.discard({ log: TOPIC, queue: "q", offset: 0 }, "test"),
  );
  await f.wait(6_000);
  const [firstMs, ...laterMs] = await f.times("a");
  assert.deepEqual(laterMs, [firstMs + 8_000]);
});

Deno.test("a schedule continues at its normal rate after the clock was years ahead", async () => {
  const f = await start();
  await f.put("a", { everyMs: 10_000 });
  await f.wait(15_000);
  f.stepClocks(10 * YEAR_MS);
  await f.wait(10_000);
  f.stepClocks(-10 * YEAR_MS);
  await f.wait(20_000);
  const timesMs = await f.times("a");
  assert.deepEqual(
    timesMs.map((timeMs) => timeMs - timesMs[0]),
    [0, 10 * YEAR_MS, 10 * YEAR_MS + 10_000, 20_000, 30_000],
  );
});

Deno.test("a schedule repeats no occurrence after the clock was behind", async () => {
  const f = await start();
  await f.put("a", { everyMs: 10_000, missed: "all" });
  await f.wait(125_000);
  // The job IDs prevent a repetition after the small step, and the progress after the large.
  for (const stepMs of [100_000, 10 * YEAR_MS]) {
    f.stepClocks(-stepMs);
    await f.wait(20_000);
    f.stepClocks(stepMs);
    await f.wait(10_000);
  }
  const timesMs = (await f.times("a")).filter((it) => it > WALL_START_MS);
  assert.equal(timesMs.length, 18);
  assertSpacing(timesMs, 10_000);
});

Deno.test("a schedule whose occurrence is more than 2^31 ms away runs at that time", async () => {
  const f = await start();
  const { nextMs } = await f.put("a", { cron: "0 12 16 1 *" });
  const awayMs = nextMs - Date.parse("2023-11-15T12:00Z");
  assert.ok(awayMs > 2 ** 31);
  await f.wait(5_000);
  f.stepClocks(awayMs - 10_000);
  await f.wait(3_000);
  assert.deepEqual(await f.times("a"), []);
  await f.wait(3_000);
  assert.deepEqual(await f.times("a"), [nextMs]);
});

Deno.test("a schedule follows a rename, and ends with its deletion or that of its topic", async () => {
  const f = await start();
  await f.put("a", { everyMs: 1_000 });
  await f.put("b", { everyMs: 1_000 });
  await f.wait(2_500);
  await f.run(f.client.logs.rename(TOPIC, "renamed"));
  await f.run(f.client.queues.deleteSchedule("renamed", "b"));
  await f.wait(3_000);
  assert.equal((await f.times("a", "renamed")).length, 5);
  assert.equal((await f.times("b", "renamed")).length, 2);
  await f.run(f.client.topics.delete("renamed"));
  await f.run(f.client.topics.create("renamed"));
  await f.wait(3_000);
  assert.deepEqual(await f.list("renamed"), []);
  assert.deepEqual(await f.times("a", "renamed"), []);
  assert.deepEqual(await f.readLateness(), []);
});

Deno.test("a schedule whose job the topic refuses reports that, and delays no other", async () => {
  const f = await start();
  await f.put("keyless", { everyMs: 1_000 });
  await f.put("keyed", { everyMs: 1_000, key: "k" });
  await f.wait(500);
  const configs = { "cleanup.policy": "compact" };
  await f.run(f.client.topics.set(TOPIC, { configs }));
  await f.wait(20_000);
  const [keyed, keyless] = await f.list();
  assert.match(keyless.error, /key/);
  assert.equal(keyed.error, undefined);
  assert.equal(keyed.lastMs - keyless.nextMs, 19_000);
  const [{ labels, value }] = await f.readLateness();
  assert.deepEqual([labels, Math.floor(value)], [{ topic: TOPIC }, 20]);
  await f.put("keyless", { everyMs: 1_000, key: "other" });
  await f.wait(1_000);
  assert.equal((await f.list())[1].error, undefined);
  assert.equal((await f.readLateness())[0].value, 0);
});

Deno.test("simulateNodes() keeps the invariants of schedules while the leader flaps", async () => {
  for (const seed of scale({ small: [2], full: [2, 3] })) {
    const options = { ...drawTableOptions(seed), workloads: ["schedules"] };
    const { violation, coverage } = await simulateNodes(
      seed,
      undefined,
      options,
    );
    assert.equal(violation?.message, undefined, `seed ${seed}`);
    assert.ok(coverage.has("schedule_ran"));
  }
});

Deno.test("RunSchedule adds one job for each call, and moves no occurrence", async () => {
  const f = await start();
  const { nextMs } = await f.put("a", { everyMs: MINUTE_MS, data: 7 });
  const runNow = (id) => f.client.queues.runSchedule(TOPIC, id);
  const ids = await f.run(Promise.all([runNow("a"), runNow("a"), runNow("a")]));
  assert.equal(new Set(ids).size, 3);
  const timesMs = await f.times("a");
  assert.deepEqual(
    timesMs.map((timeMs) => `a@${new Date(timeMs).toISOString()}`).sort(),
    ids.toSorted(),
  );
  const [info] = await f.list();
  assert.deepEqual([info.nextMs, info.lastMs], [nextMs, timesMs.at(-1)]);
  await f.wait(MINUTE_MS + 2_000);
  assert.deepEqual(await f.times("a"), [...timesMs, nextMs]);
  await assert.rejects(f.run(runNow("b")), {
    code: "not_found",
    message: 'Cannot run schedule "b": it does not exist',
  });
  await assert.rejects(f.run(runNow("")), { code: "invalid_argument" });
});

Deno.test("RunSchedule does not overlap a job of a schedule that forbids it", async () => {
  const f = await start();
  const queue = f.client.queue(TOPIC);
  await f.run(queue.schedule("a", { everyMs: MINUTE_MS, overlap: false }));
  const id = await f.run(queue.runSchedule("a"));
  await assert.rejects(f.run(queue.runSchedule("a")), {
    code: "conflict",
    message: /allows no overlap, and its job "a@.*" has not finished/,
  });
  await f.wait(MINUTE_MS + 2_000);
  assert.equal((await f.times("a")).length, 1);
  await f.run(queue.cancel(id));
  await f.run(queue.runSchedule("a"));
  assert.equal((await f.times("a")).length, 2);
});

Deno.test("PutSchedule accepts a step from a number, and rejects an expression of EventBridge", async () => {
  const f = await start();
  await f.put("a", { cron: "0/5 * * * *" });
  assert.equal((await f.put("a", { cron: "0/5 * * * *" })).changed, false);
  await assert.rejects(f.put("a", { cron: "0 10 * * ? *" }), {
    code: "invalid_argument",
    message: /EventBridge/,
  });
  assert.equal((await f.list())[0].cron, "0-59/5 * * * *");
});
