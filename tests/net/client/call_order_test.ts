/** Tests that calls for one job, schedule or queue take effect in order without being awaited. */
import assert from "node:assert/strict";
import { withClient } from "../service/atomic_writes/fixture.ts";

const LATER = { delayMs: 3_600_000 };

Deno.test("cancel() and add() of one ID take effect in the order of the calls", () =>
  withClient(async (client) => {
    const queue = client.queue("mail");
    await queue.add(1, { id: "a", ...LATER });
    // Each object for a queue shares the order of its client.
    const [isCanceled] = await Promise.all([
      client.queue("mail").cancel("a"),
      queue.add(2, { id: "a", replace: true, ...LATER }),
      queue.add(3, { id: "b", ...LATER }),
      queue.add(4, { id: "c", ...LATER }),
      queue.cancel("c"),
    ]);
    assert.equal(isCanceled, true);
    const jobs = await Promise.all(["a", "b", "c"].map((id) => queue.get(id)));
    assert.deepEqual(
      jobs.map(({ state }) => state),
      ["delayed", "delayed", "canceled"],
    );
    const values = await Array.fromAsync(
      client.topic("mail").records(),
      ({ value }) => new TextDecoder().decode(value),
    );
    assert.deepEqual(values, ["1", "2", "3", "4"]);
  }));

Deno.test("schedule() and unschedule() take effect in the order of the calls", () =>
  withClient(async (client) => {
    const queue = client.queue("mail");
    const yearly = (data: number) => ({ cron: "0 0 1 1 *", data });
    await Promise.all([
      queue.schedule("gone", yearly(1)),
      queue.unschedule("gone"),
      queue.schedule("kept", yearly(1)),
      queue.unschedule("kept"),
      queue.schedule("kept", { cron: "0 0 2 1 *", data: 2 }),
    ]);
    const schedules = await queue.schedules();
    assert.deepEqual(schedules.map(({ id, cron }) => [id, cron]), [
      ["kept", "0 0 2 1 *"],
    ]);
  }));

Deno.test("a failed call does not fail the later ones that wait for it", () =>
  withClient(async (client) => {
    const queue = client.queue("mail");
    const [invalid, valid] = await Promise.allSettled([
      queue.schedule("a", { cron: "never", data: 1 }),
      queue.schedule("a", { cron: "0 0 1 1 *", data: 1 }),
    ]);
    assert.deepEqual([invalid.status, valid.status], ["rejected", "fulfilled"]);
  }));
