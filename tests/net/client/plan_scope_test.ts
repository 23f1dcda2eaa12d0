/** Tests that a call with the result of its dry run does what that dry run showed. */
import assert from "node:assert/strict";
import { includeNewRecords } from "../../../net/client/mod.ts";
import {
  fillQueue,
  MAIL,
  produce,
  readValues,
  TestWorker,
  withJobsLog,
} from "../../support/queue_fixture.ts";

const { log } = MAIL;
const CURSOR = { log, cursor: "billing" };
const QUEUE = { log, cursor: MAIL.queue };

const toValues = (count: number) => Array.from({ length: count }, String);

async function assertChanged(call: Promise<unknown>, reason: string) {
  await assert.rejects(call, ({ code, details }) => {
    assert.deepEqual(
      [code, details.kind, details.reason],
      ["conflict", "plan_changed", reason],
    );
    return true;
  });
}

Deno.test("a confirmed change refuses a topic that was created again", () =>
  withJobsLog(async ({ client }) => {
    const { logs, topics, cursors, groups, queues } = client;
    const fill = async () => {
      await produce(client, ["a", "b"]);
      await cursors.put({ ...CURSOR, offset: 0 });
      await groups.reset("g", { topics: [log], offset: 0 });
      await new TestWorker(client).take();
    };
    const configs = { "retention.ms": "1" };
    const calls = [
      (mode) => topics.delete(log, mode),
      (mode) => logs.delete(log, mode),
      (mode) => topics.set(log, { configs }, mode),
      (mode) => logs.alter(log, { retentionMs: 1 }, mode),
      (mode) => client.trim({ log, before: 1, mode }),
      (mode) => client.topic(log).trim({ before: "latest", mode }),
      (mode) => cursors.reset({ ...CURSOR, start: "latest" }, mode),
      (mode) => cursors.shift({ ...CURSOR, by: 1 }, mode),
      (mode) => cursors.delete(CURSOR, mode),
      (mode) => groups.reset("g", { start: "latest" }, mode),
      (mode) => groups.shift("g", { by: 1 }, mode),
      (mode) => queues.discardJobs({ ...MAIL, offsets: [1] }, mode),
      (mode) => queues.retryJobs({ ...MAIL, offsets: [0] }, mode),
    ];
    await fill();
    const previews = await Array.fromAsync(calls, (call) => call("dry_run"));
    await topics.delete(log);
    await logs.create(log);
    await fill();
    for (const [index, call] of calls.entries()) {
      await assertChanged(call(includeNewRecords(previews[index])), "target");
    }
    assert.deepEqual(await readValues(client), ["a", "b"]);
  }));

Deno.test("a confirmed deletion covers new records only with includeNewRecords()", () =>
  withJobsLog(async ({ client }) => {
    await produce(client, ["a"]);
    const plan = await client.topics.delete(log, "dry_run");
    await produce(client, ["b"]);
    await assertChanged(client.topics.delete(log, plan), "growth");
    const copy = JSON.parse(JSON.stringify(includeNewRecords(plan)));
    const { done, records, scope } = await client.topics.delete(log, copy);
    assert.deepEqual([done, records, scope], [true, 2, undefined]);
  }));

Deno.test("a confirmed change of retention refuses to delete what its preview kept", () =>
  withJobsLog(async ({ client }) => {
    const changes = { retentionBytes: 1 };
    const preview = await client.logs.alter(log, changes, "dry_run");
    for (const value of toValues(5)) await produce(client, [value]);
    await assertChanged(client.logs.alter(log, changes, preview), "growth");
  }));

Deno.test("a confirmed trim of all records keeps those that were appended since", () =>
  withJobsLog(async ({ client }) => {
    const trims = [
      (mode) => client.trim({ log, before: "latest", mode }),
      (mode) => client.topic(log).trim({ before: "latest", mode }),
    ];
    for (const trim of trims) {
      await produce(client, ["old"]);
      const preview = await trim("dry_run");
      await produce(client, ["new"]);
      await trim(preview);
      assert.deepEqual(await readValues(client), ["new"]);
    }
  }));

Deno.test("a confirmed trim counts the readers that its plan does not list", () =>
  withJobsLog(async ({ client }) => {
    await produce(client, ["a", "b"]);
    await Promise.all(
      toValues(100).map((_, index) =>
        client.cursors.put({ log, cursor: `c${index}`, offset: 0 })
      ),
    );
    const preview = await client.trim({ log, before: 2, mode: "dry_run" });
    await client.cursors.put({ ...CURSOR, offset: 1 });
    await assertChanged(client.trim({ log, before: 2, mode: preview }), "loss");
  }));

Deno.test("a confirmed reset to the end stops at the previewed end", () =>
  withJobsLog(async ({ client }) => {
    const { cursors, groups } = client;
    const worker = new TestWorker(client);
    await produce(client, ["a", "b"]);
    await worker.take();
    await cursors.put({ ...CURSOR, offset: 0 });
    await groups.reset("g", { topics: [log], offset: 0 });
    const start = "latest";
    const resets = [
      (mode) => cursors.reset({ ...CURSOR, start }, mode),
      (mode) => cursors.reset({ ...QUEUE, start }, mode),
      async (mode) => (await groups.reset("g", { start }, mode)).plan,
    ];
    const plans = await Array.fromAsync(resets, (reset) => reset("dry_run"));
    await produce(client, toValues(20));
    for (const [index, reset] of resets.entries()) {
      const { toOffset, skipped } = (await reset(plans[index])).cursors[0];
      assert.deepEqual({ toOffset, skipped }, { toOffset: 2, skipped: 2 });
    }
    assert.equal((await worker.info()).open, 20);
  }));

Deno.test("a confirmed reset to the end does not rewind a reader that has passed it", () =>
  withJobsLog(async ({ client }) => {
    const { cursors } = client;
    const worker = new TestWorker(client);
    await produce(client, ["a"]);
    const jobs = await worker.take();
    await cursors.put({ ...CURSOR, offset: 0 });
    const [cursor, queue] = [CURSOR, QUEUE].map((name) => (mode) =>
      cursors.reset({ ...name, start: "latest" }, mode)
    );
    const plans = [await cursor("dry_run"), await queue("dry_run")];
    await produce(client, ["b", "c"]);
    await cursors.reset({ ...CURSOR, offset: 2 });
    await worker.settle([...jobs, ...await worker.take()], "DONE");
    assert.equal((await cursor(plans[0])).cursors[0].toOffset, 2);
    await assertChanged(queue(plans[1]), "loss");
  }));

Deno.test("a confirmed deletion of groups keeps those that its preview did not list", () =>
  withJobsLog(async ({ client: { groups } }) => {
    const create = (name) => groups.reset(name, { topics: [log], offset: 0 });
    await create("test-1");
    const preview = await groups.delete({ prefix: "test-" }, "dry_run");
    await create("test-2");
    const names = ["test-1", "test-2"];
    await assertChanged(groups.delete({ names }, preview), "target");
    const { deleted } = await groups.delete({ prefix: "test-" }, preview);
    assert.deepEqual(deleted, ["test-1"]);
  }));

Deno.test("a confirmed retry does not interrupt a job that has started since", () =>
  withJobsLog(async ({ client }) => {
    const { worker } = await fillQueue(client);
    const selection = { ...MAIL, offsets: [5] };
    const preview = await client.queues.retryJobs(selection, "dry_run");
    await worker.take();
    await assertChanged(client.queues.retryJobs(selection, preview), "loss");
  }));

Deno.test("a confirmed discard covers a selection of several requests", () =>
  withJobsLog(async ({ client }) => {
    await produce(client, toValues(1_201));
    await new TestWorker(client).take();
    const offsets = [...Array(1_201).keys()];
    const discard = (offsets, mode) =>
      client.queues.discardJobs({ ...MAIL, offsets, drop: true }, mode);
    const preview = await discard(offsets, "dry_run");
    assert.equal((await discard(offsets, preview)).changed.length, 1_201);
    const none = await discard([], await discard([], "dry_run"));
    assert.deepEqual(none.changed, []);
  }));

Deno.test("a call rejects a mode that is not the result of a dry run", () =>
  withJobsLog(async ({ client }) => {
    const applied = await client.trim({ log, before: 0 });
    const modes = [applied, {}, { scope: {} }, { dryRun: true }, true, null];
    for (const mode of modes) {
      await assert.rejects(client.topics.delete(log, mode), {
        code: "invalid_argument",
      });
    }
    assert.equal((await client.logs.describe(log)).name, log);
  }));
