/** Tests the sweeper on three replicas in virtual time. */
import assert from "node:assert/strict";
import { createPauseCommand } from "../../../../core/cluster/logs/pause_command.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { HOUR_MS } from "../../../../core/timing/time.ts";
import { resolveIdEntry } from "../../../../net/service/queues/outcomes/job_entries.ts";
import { TOPIC } from "../topic_records/topic_fixture.ts";
import { PASS_MS, withSweepers } from "./sweeper_fixture.ts";

const { signal } = new AbortController();

Deno.test("LedgerSweeper keeps the newest entries that are unexpired or in use", () =>
  withSweepers(async ({ fixture, write, age, list }) => {
    await write(["a", 1], ["gone", 1], ["open", 1, 1], ["expired", 1, 1]);
    await write(["a", 2], ["gone", 2, 0], ["replaced", 1]);
    await fixture.sleep(PASS_MS);
    assert.equal((await list()).length, 7, "young entries stay");
    await age();
    await write(["replaced", 2], ["young", 1, 1]);
    await fixture.sleep(PASS_MS);
    assert.deepEqual(await list(), ["replaced=2", "young=1", "a=2", "open=1"]);
  }));

Deno.test("LedgerSweeper does not overwrite an entry that is written under a lock", () =>
  withSweepers(async ({ fixture, leader, ownerId, write, age, list }) => {
    await write(["a", 1]);
    await age();
    await leader().ledgers.withLocks([{ ownerId, key: "a" }], async () => {
      await fixture.sleep(PASS_MS);
      await write(["a", 2]);
    });
    await fixture.sleep(1_000);
    assert.deepEqual(await list(), ["a=2"]);
  }));

Deno.test("LedgerSweeper continues on a new leader after a failure between the copy and the trim", () =>
  withSweepers(async ({ fixture, write, age, list }) => {
    await write(["a", 1], ["b", 1, 1]);
    await age();
    fixture.cluster.leader.replica.trim = () =>
      Promise.reject(new ProglogError("unavailable", "crashed"));
    await fixture.sleep(PASS_MS);
    assert.deepEqual(await list(), ["a=1", "b=1", "a=1"]);
    await fixture.changeLeader();
    await fixture.sleep(PASS_MS);
    assert.deepEqual(await list(), ["a=1"]);
  }));

Deno.test("LedgerSweeper does not trim if the copy fails", () =>
  withSweepers(async ({ fixture, leader, write, age, list }) => {
    await write(["a", 1]);
    await age();
    leader().ledgers.write = () => Promise.resolve({ kind: "ledger_missing" });
    await fixture.sleep(PASS_MS);
    assert.deepEqual(await list(), ["a=1"]);
  }));

Deno.test("LedgerSweeper waits for a pause of retention, and for a backup on a follower", () =>
  withSweepers(async ({ fixture, leader, ownerId, write, age, list }) => {
    await write(["a", 1, 1]);
    await age();
    await leader().replica.execute(createPauseCommand(ownerId, "confirmed"));
    await fixture.sleep(PASS_MS);
    assert.deepEqual(await list(), ["a=1"]);
    const { backupLeases } = fixture.cluster.follower.replica;
    let isRunning = true;
    backupLeases.acquire("first", () => isRunning);
    await leader().replica.execute(createPauseCommand(ownerId, ""));
    await fixture.sleep(PASS_MS);
    assert.deepEqual(await list(), ["a=1"]);
    isRunning = false;
    await fixture.sleep(PASS_MS);
    assert.deepEqual(await list(), []);
  }));

Deno.test("a backup fails if the sweeper has trimmed a ledger since it began", () =>
  withSweepers(async ({ client, fixture, id, write, age }) => {
    await write(["a", 1]);
    await age();
    await fixture.sleep(PASS_MS);
    const range = { logId: id, from: 0, end: 1, acceptsGaps: true };
    await assert.rejects(Array.fromAsync(client.backups.readRecords([range])), {
      code: "conflict",
      message: /take the backup again/,
    });
  }));

Deno.test("a ledger is deleted with its owner, and is not created without it", () =>
  withSweepers(async ({ client, leader, ownerId, id, write }) => {
    const { logs, atomicWrites } = leader().replica;
    const writing = write(["a", 1]);
    const deleting = client.topics.delete(TOPIC, "do");
    await Promise.all([writing, deleting]);
    assert.deepEqual([logs.get(id), atomicWrites.listLogs()], [undefined, []]);
    // The leader has not applied the deletion when it proposes the creation.
    logs.get = () => ({ createdBy: "" });
    await leader().ledgers.create(ownerId);
    delete logs.get;
    assert.equal(logs.ledgers.size, 0);
  }));

Deno.test("LedgerSweeper keeps the ID of an open job, and frees that of a deleted one", () =>
  withSweepers(async (world) => {
    const { client, fixture, leader, age, list } = world;
    const queue = client.queue(TOPIC);
    await queue.add(1, { id: "deleted", key: "k" });
    await client.topic(TOPIC).trim({ before: "latest", mode: "do" });
    await queue.add(2, { id: "open", key: "k" });
    const { producers } = leader().replica;
    const laterMs = producers.clockMs + 25 * HOUR_MS;
    producers.getClockMsAt = () => laterMs;
    world.isInUse = async (entry) =>
      await resolveIdEntry(leader(), entry, signal) !== undefined;
    await age();
    await fixture.sleep(PASS_MS);
    assert.deepEqual((await list()).map((e) => e.split("=")[0]), ["jopen"]);
    assert.ok(await queue.get("open"));
  }));
