/** Tests ledgers on three replicas whose virtual disks are full. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { DAY_MS, HOUR_MS } from "../../../../core/timing/time.ts";
import { toCopy } from "../../../../net/service/ledger/types.ts";
import { TOPIC } from "../topic_records/topic_fixture.ts";
import { RESERVE_BYTES, withSmallDisks } from "./full_disk_fixture.ts";
import { PASS_MS } from "./sweeper_fixture.ts";

const { signal } = new AbortController();

Deno.test("LedgerSweeper frees a full disk when lifetimes pass, and keeps the other entries", () =>
  withSmallDisks(async ({ fixture, write, get, fill, pass, isFull }) => {
    await write("schedule", { sizeBytes: 100 });
    for (let n = 0; n < 40; n++) await write(`r${n}`, { ttlMs: 3 * HOUR_MS });
    await write("late", { ttlMs: DAY_MS });
    await fill();
    await pass(2.5 * HOUR_MS);
    assert.equal((await get("r0")).isExpired, false);
    assert.equal(isFull(), true);
    await pass(HOUR_MS);
    await fixture.sleep(2 * PASS_MS);
    assert.equal(isFull(), false);
    assert.equal(await get("r39"), undefined);
    assert.equal((await get("schedule")).value.length, 100);
    assert.equal((await get("late")).isExpired, false);
    await write("new");
  }));

Deno.test("LedgerSweeper frees expired entries behind more live ones than one step may copy", () =>
  withSmallDisks(async ({ fixture, write, get, fill, pass, isFull }) => {
    for (let n = 0; n < 12; n++) await write(`live${n}`);
    for (let n = 0; n < 26; n++) await write(`r${n}`, { ttlMs: HOUR_MS / 4 });
    await fill();
    await pass(HOUR_MS / 2);
    await fixture.sleep(2 * PASS_MS);
    assert.equal((await get("r25"))?.offset, undefined);
    assert.equal(isFull(), false);
    for (let n = 0; n < 12; n++) {
      assert.equal((await get(`live${n}`)).value.length, 10_000);
    }
  }));

Deno.test("LedgerSweeper frees nothing early on a full disk after a jump of the wall clock", () =>
  withSmallDisks(async ({ fixture, write, get, fill, jump, pass }) => {
    for (let n = 0; n < 20; n++) await write(`r${n}`, { ttlMs: 3 * HOUR_MS });
    await fill();
    jump(400 * DAY_MS);
    await pass(HOUR_MS);
    await fixture.sleep(PASS_MS);
    assert.equal((await get("r0")).isExpired, false);
  }));

Deno.test("LedgerSweeper copies nothing on a full disk unless that frees more", () =>
  withSmallDisks(async ({ fixture, leader, write, get, fill, pass }) => {
    for (let n = 0; n < 3; n++) await write(`live${n}`);
    await write("expired", { ttlMs: 1 });
    await fill();
    await pass(HOUR_MS);
    await fixture.sleep(PASS_MS);
    assert.equal(leader().replica.atomicWrites.partCount, 0);
    assert.equal((await get("live0")).offset, 0);
  }));

Deno.test("Ledgers.write() leaves half of the reserve to trims on a full disk", () =>
  withSmallDisks(async ({ fixture, leader, write, get, fill }) => {
    await write("a");
    await fill();
    const copy = toCopy(await get("a"));
    await assert.rejects(write("b", { sizeBytes: 1 }), { code: "disk_full" });
    let count = 0;
    await assert.rejects(async () => {
      for (; count < 100; count++) await leader().ledgers.write({}, [copy]);
    }, { code: "disk_full" });
    assert.ok(count > 0);
    for (const { disk } of fixture.cluster.world.nodes.values()) {
      assert.ok(disk.contentOf("/data/reserve").length > RESERVE_BYTES / 3);
    }
  }));

Deno.test("jobs, results and schedules are readable while a full disk holds back a decided write", () =>
  withSmallDisks(async ({ fixture, leader, ownerId, write, get, fill }) => {
    const queue = fixture.client.queue(TOPIC);
    await queue.add(1, { id: "first" });
    const worker = queue.work(() => 42);
    await queue.waitFor("first");
    await worker.close();
    await queue.schedule("yearly", { data: 1, cron: "0 0 1 1 *" });
    const writers = fixture.cluster.world.nodes.values()
      .map(({ replica }) => replica.atomicWriter).toArray();
    for (const writer of writers) writer.publish = () => false;
    const stalled = write("stalled", { sizeBytes: 9 }).catch((error) => error);
    await fixture.sleep(100);
    await fill();
    for (const writer of writers) delete writer.publish;
    assert.equal((await stalled).details.kind, "unpublished");
    const checkReads = async () => {
      assert.equal(leader().replica.atomicWrites.partCount, 1);
      assert.equal((await queue.get("first")).result, 42);
      assert.equal((await queue.schedules()).length, 1);
      assert.equal((await get("stalled")).value.length, 9);
      const recent = leader().ledgers.scanRecent(ownerId, 1, signal);
      const keys = await Array.fromAsync(recent, ({ key }) => key);
      assert.deepEqual(keys, ["stalled"]);
    };
    await checkReads();
    // A new term starts without filters.
    leader().leaderTerm.close();
    await checkReads();
    await checkReads();
  }));

Deno.test("Ledgers.get() works on a full disk after a write with an unknown outcome", () =>
  withSmallDisks(async ({ leader, write, get, fill }) => {
    await write("a");
    await fill();
    const { atomicWriter } = leader().replica;
    atomicWriter.execute = () => {
      delete atomicWriter.execute;
      return Promise.reject(new ProglogError("unavailable", "Timed out"));
    };
    await assert.rejects(write("b"));
    assert.notEqual(await get("a"), undefined);
  }));

Deno.test("a reset on a full disk is refused, and changes the state of no job", () =>
  withSmallDisks(async ({ fixture, fill }) => {
    const { client } = fixture;
    const queue = client.queue("mail");
    const name = { log: "mail", queue: "workers" };
    await queue.add(1, { id: "done" });
    const worker = client.work(name);
    const running = worker.run(() => undefined);
    await queue.waitFor("done");
    await Promise.all([worker.close(), running]);
    await queue.add(2, { id: "open", replace: true });
    await fill();
    const reset = { log: "mail", cursor: "workers", start: "latest" };
    await assert.rejects(client.cursors.reset(reset), { code: "disk_full" });
    assert.equal((await queue.get("done")).state, "done");
    assert.equal((await queue.get("open")).state, "ready");
  }));

Deno.test("a full disk accepts the deletion of a schedule, but no new schedule", () =>
  withSmallDisks(async ({ fixture, fill }) => {
    const { client } = fixture;
    const queue = client.queue(TOPIC);
    const schedule = { data: 1, cron: "0 0 1 1 *" };
    for (const id of ["deleted", "kept"]) await queue.schedule(id, schedule);
    await fill();
    assert.equal(await client.queues.deleteSchedule(TOPIC, "deleted"), true);
    assert.deepEqual((await queue.schedules()).map(({ id }) => id), ["kept"]);
    await assert.rejects(queue.schedule("new", schedule), {
      code: "disk_full",
    });
  }));

Deno.test("a queue can be paused and resumed while the disks are full", () =>
  withSmallDisks(async ({ fixture: { client }, fill, isFull }) => {
    const queue = client.queue(TOPIC);
    await queue.add(1);
    await fill();
    await queue.pause();
    const listPaused = async () =>
      (await Array.fromAsync(client.queues.list({ log: TOPIC })))
        .map(({ isPaused }) => isPaused);
    assert.deepEqual(await listPaused(), [true]);
    await queue.resume();
    assert.deepEqual(await listPaused(), [false]);
    assert.equal(isFull(), true);
  }));
