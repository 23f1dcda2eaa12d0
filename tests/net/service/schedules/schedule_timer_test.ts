/** Tests the events after which the leader reads the stored schedules again. */
import assert from "node:assert/strict";
import { ScheduleTimer } from "../../../../net/service/schedules/schedule_timer.ts";
import { read, withClient } from "../atomic_writes/fixture.ts";

const TOPIC = "ticks";

/** Runs a test in which the leader has read a schedule that is not due. */
function withSchedule(test) {
  return withClient(async (client, fixture) => {
    // Only the first leader has a timer.
    const timer = new ScheduleTimer(
      fixture.cluster.leader.group,
      assert.ifError,
    );
    try {
      const queue = client.queue(TOPIC);
      await queue.schedule("tick", { everyMs: 365 * 86_400_000, data: 0 });
      await fixture.sleep(2_000);
      await test({ client, fixture, queue });
    } finally {
      timer.stop();
    }
  });
}

Deno.test("ScheduleTimer runs a schedule that another leader changed between two of its ticks", () =>
  withSchedule(async ({ client, fixture, queue }) => {
    const { cluster } = fixture;
    const { nodeId } = cluster.leader.replica;
    // The timer ticks at every full second.
    await fixture.sleep(1_001 - cluster.world.time.wallMs() % 1_000);
    await fixture.changeLeader();
    await queue.schedule("tick", { everyMs: 1_000, data: 1 });
    await client.transferLeader({ to: nodeId });
    await fixture.sleep(3_000);
    assert.equal((await read(client, TOPIC))[0], "1");
  }));

Deno.test("ScheduleTimer reads the schedules again after a restore", () =>
  withSchedule(async ({ fixture }) => {
    const { group: { ledgers }, replica } = fixture.cluster.leader;
    const get = ledgers.get.bind(ledgers);
    let readCount = 0;
    ledgers.get = (...args) => {
      readCount += 1;
      return get(...args);
    };
    await fixture.sleep(2_000);
    assert.equal(readCount, 0);
    // A restored backup reuses log IDs, and is marked by its entry.
    replica.sections.storage.markReset(replica.status().commitIndex);
    await fixture.sleep(2_000);
    assert.ok(readCount > 0);
  }));

Deno.test("ListSchedules does not announce an occurrence that a wrong clock has run early", () =>
  withSchedule(async ({ client, fixture, queue }) => {
    const { clock } = fixture.cluster.leader.group;
    const wallMs = clock.wallMs.bind(clock);
    const HOUR_MS = 3_600_000;
    const firstMs = (Math.floor(wallMs() / HOUR_MS) + 1) * HOUR_MS;
    await queue.schedule("tick", { everyMs: HOUR_MS, missed: "all", data: 1 });
    clock.wallMs = () => wallMs() + 3 * HOUR_MS;
    await fixture.sleep(3_000);
    clock.wallMs = wallMs;
    await fixture.sleep(3_000);
    assert.equal((await read(client, TOPIC)).length, 3);
    const [{ nextMs }] = await client.queues.schedules(TOPIC);
    assert.equal(nextMs, firstMs + 3 * HOUR_MS);
  }));
