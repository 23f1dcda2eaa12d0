/**
 * Tests dead letters against a real agent: their size, the name of their log,
 * and how they are resolved.
 */
import assert from "node:assert/strict";
import { deadLetterLogName } from "../../../../core/cluster/queues/dead_letter_log.ts";
import { encodeLogCommand } from "../../../../core/cluster/logs/log_commands.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { toGroupReplica } from "../../../../net/agent/group_part.ts";
import { Logs, type ProglogClient } from "../../../../net/client/mod.ts";
import { callUnary } from "../../../../net/rpc/protobuf.ts";
import type { ServerCall } from "../../../../net/protocol/grpc/types.ts";
import { until } from "../../../e2e/support/process.ts";
import { makeLogService } from "../../../support/log_service.ts";
import {
  MAIL,
  produce,
  readValues,
  TestWorker,
  text,
  withJobsLog,
} from "../../../support/queue_fixture.ts";
import { apiMethods } from "../../../../net/gateway/grpc/methods.ts";
import {
  createTestCall,
  createTestNode,
  createTestService,
} from "../../../support/test_service.ts";
import { LOGS } from "../../../../core/cluster/section_tags.ts";

interface QueueRef {
  readonly log: string;
  readonly queue: string;
}

const deadJobs = (client: ProglogClient, name: QueueRef = MAIL) =>
  Array.fromAsync(client.queues.jobs({ ...name, state: "dead" }));
const deadOffsets = async (client: ProglogClient, name: QueueRef = MAIL) =>
  (await deadJobs(client, name)).map(({ offset }) => offset);
/** Returns the values of the open jobs, by offset. */
const openValues = async (client: ProglogClient, name: QueueRef = MAIL) => {
  const jobs = await Array.fromAsync(client.queues.jobs(name));
  const values = [];
  for (const { offset } of jobs.sort((a, b) => a.offset - b.offset)) {
    values.push(
      text((await client.queues.job({ ...name, offset })).record.value),
    );
  }
  return values;
};
const logNames = (client: Pick<ProglogClient, "logs">) =>
  Array.fromAsync(client.logs.list(), ({ name }) => name);

Deno.test("the dead letter of a maximum-size job fits the record limit, and can be retried after a trim", () =>
  withJobsLog(async ({ client }) => {
    const value = "x".repeat(4_060);
    const headers = [{ name: "h", value: "v" }];
    await produce(client, [{ key: "k", value, headers }, { value }, "small"]);
    const worker = new TestWorker(client);
    await worker.kill(3);
    for await (const record of client.records({ log: "jobs.dead" })) {
      const { value, key, headers } = record;
      assert.ok(encodeRecords([{ value, key, headers }]).length <= 4_096);
    }
    await client.trim({ log: "jobs", before: 3 });
    assert.deepEqual(await deadOffsets(client), [0, 1, 2]);
    assert.equal((await worker.info()).deadLetters, 3);
    await client.queues.retryJobs({ ...MAIL, offsets: [0] });
    assert.deepEqual(await client.queues.requeue("jobs"), {
      requeued: { jobs: 2 },
      skipped: 0,
    });
    assert.deepEqual(await openValues(client), [value, value, "small"]);
    assert.deepEqual(await readValues(client), []);
    const { record } = await client.queues.job({ ...MAIL, offset: 0 });
    assert.equal(text(record.key), "k");
    assert.deepEqual(record.headers.map(({ name }) => name), ["h"]);
    assert.equal((await worker.info()).deadLetters, 0);
  }, { recordBytesMax: 4_096 }));

Deno.test("a job that was deleted while it ran gets a dead letter, and is not requeued as an empty job", () =>
  withJobsLog(async ({ client }) => {
    await produce(client, ["gone"]);
    const worker = new TestWorker(client);
    const jobs = await worker.take();
    await client.trim({ log: "jobs", before: 1 });
    await worker.settle(jobs, "DEAD", "boom");
    await until("it is dead", async () => (await deadJobs(client)).length > 0);
    assert.partialDeepStrictEqual(await deadJobs(client), [
      { offset: 0, reason: "boom", record: undefined },
    ]);
    const { skipped } = await client.queues.retryJobs({
      ...MAIL,
      offsets: [0],
    });
    assert.deepEqual(skipped, [{
      offset: 0,
      reason: "its record was deleted",
    }]);
    assert.deepEqual(await client.queues.requeue("jobs"), {
      requeued: {},
      skipped: 1,
    });
    assert.deepEqual(await readValues(client), []);
  }));

Deno.test("a log with the longest name has a queue and dead letters", () =>
  withJobsLog(async ({ client }) => {
    const name = { log: "x".repeat(254), queue: "mail" };
    await client.logs.create(name.log);
    await produce(client, ["a"], name.log);
    await new TestWorker(client, name).kill();
    assert.ok((await logNames(client)).includes(deadLetterLogName(name.log)));
    const { requeued } = await client.queues.requeue(
      deadLetterLogName(name.log),
    );
    assert.deepEqual(requeued, { [name.log]: 1 });
  }));

Deno.test("the dead-letter log of a queue is never compacted", () =>
  withJobsLog(async ({ client }) => {
    const { logs } = client;
    const compact = { compact: true };
    await logs.create("a");
    await produce(client, ["job"], "a");
    await new TestWorker(client, { log: "a", queue: "mail" }).kill();
    await assert.rejects(logs.alter("a.dead", compact), /dead jobs/);
    await logs.delete("a.dead");
    await assert.rejects(logs.create("a.dead", compact), /dead jobs/);
    await logs.create("b.dead", compact);
    await assert.rejects(logs.rename("b.dead", "a.dead"), /dead jobs/);
    await assert.rejects(logs.rename("a", "b"), /dead jobs/);
    await logs.create("b");
    await assert.rejects(
      client.work({ log: "b", queue: "mail" }).run(() => {}),
      /dead jobs/,
    );
  }));

Deno.test("a stored dead-letter log with an overlong name can be listed and renamed", async () => {
  const { log: replica, time } = await makeLogService();
  const group = toGroupReplica(replica, {
    bytesMax: undefined,
    ageMaxMs: undefined,
  });
  const name = `${"x".repeat(199)}.dead`;
  const create = { kind: "create", name, createdBy: "", change: {} } as const;
  await time.settled(
    group.execute({ section: LOGS, bytes: encodeLogCommand(create) }),
  );
  const timers = { clock: time, scheduler: time };
  const node = createTestNode("a", {
    ...timers,
    replica: group,
    log: replica.findLog,
  });
  const methods = apiMethods(createTestService(node, timers));
  const call = createTestCall() as ServerCall;
  const send = (path: string, bytes: Uint8Array) => {
    const method = methods.get(path);
    assert.ok(method?.kind === "unary");
    return time.settled(Promise.resolve(method.handle(bytes, call)));
  };
  const logs = new Logs((method, request) => callUnary(send, method, request));
  assert.deepEqual(await logNames({ logs }), ["default", name]);
  await logs.rename(name, "letters");
  assert.deepEqual(await logNames({ logs }), ["default", "letters"]);
  await replica.stop();
});

Deno.test("dead letters follow a rename of their log, also if its old name is used again", () =>
  withJobsLog(async ({ client }) => {
    await produce(client, ["a", "b"]);
    await new TestWorker(client).kill();
    await client.logs.rename("jobs", "tasks");
    await client.logs.create("jobs");
    const tasks = { log: "tasks", queue: "mail" };
    await new TestWorker(client, tasks).kill();
    assert.deepEqual(await logNames(client), [
      "default",
      "jobs",
      "tasks",
      "tasks.dead",
    ]);
    assert.deepEqual(await deadOffsets(client, tasks), [0, 1]);
    const { requeued } = await client.queues.requeue("tasks");
    assert.deepEqual(requeued, { tasks: 2 });
    assert.deepEqual(await openValues(client, tasks), ["a", "b"]);
    assert.deepEqual(await readValues(client, "jobs"), []);
  }));

const RENAME_SCRIPTS = {
  "the dead-letter log first": {
    renames: ["jobs.dead tasks.dead", "jobs tasks"],
    letters: { "tasks.dead": "of jobs", "next.dead": "of next" },
  },
  "the dead-letter log to another name": {
    renames: ["jobs tasks", "tasks.dead archive"],
    letters: { "archive": "of jobs", "next.dead": "of next" },
  },
  "a swap": {
    renames: [
      "jobs old",
      "next jobs",
    ],
    letters: { "old.dead": "of jobs", "jobs.dead": "of next" },
  },
};

for (const [name, { renames, letters }] of Object.entries(RENAME_SCRIPTS)) {
  Deno.test(`several renames keep the dead letters of each log apart: ${name}`, () =>
    withJobsLog(async ({ client }) => {
      await client.logs.create("next");
      for (const log of ["jobs", "next"]) {
        await produce(client, [`of ${log}`], log);
        await new TestWorker(client, { log, queue: "mail" }).kill();
      }
      for (const [from, to] of renames.map((pair) => pair.split(" "))) {
        assert.ok(from && to);
        assert.equal((await client.logs.rename(from, to)).name, to);
      }
      for (const [log, value] of Object.entries(letters)) {
        assert.deepEqual(await readValues(client, log), [value]);
        assert.deepEqual((await client.logs.describe(log)).labels, {});
      }
    }));
}

Deno.test("a rename leaves an unrelated NAME.dead alone, and a failed rename moves nothing", () =>
  withJobsLog(async ({ client }) => {
    for (const log of ["pixels", "pixels.dead"]) await client.logs.create(log);
    await produce(client, ["12,7"], "pixels.dead");
    await client.logs.rename("pixels", "dots");
    await produce(client, ["a"]);
    await new TestWorker(client).kill();
    await assert.rejects(client.logs.rename("jobs", "dots"), {
      code: "already_exists",
    });
    assert.deepEqual(await logNames(client), [
      "default",
      "dots",
      "jobs",
      "jobs.dead",
      "pixels.dead",
    ]);
  }));

Deno.test("requeue() skips dead letters that were retried or discarded, even after its cursor is reset", () =>
  withJobsLog(async ({ client }) => {
    await produce(client, ["a", "b", "c", "d"]);
    const worker = new TestWorker(client);
    await worker.kill(4);
    await client.queues.retryJobs({ ...MAIL, offsets: [1] });
    await client.queues.discardJobs({ ...MAIL, offsets: [2], state: "dead" });
    assert.deepEqual(await deadOffsets(client), [0, 3]);
    assert.partialDeepStrictEqual(await worker.info(), {
      dead: 4,
      deadLetters: 2,
      deadLog: "jobs.dead",
    });
    await client.queues.requeue("jobs.dead");
    assert.deepEqual((await client.queues.requeue("jobs")).requeued, {});
    assert.deepEqual(await openValues(client), ["a", "b", "d"]);
    const cursor = { log: "jobs.dead", cursor: "requeue" };
    assert.equal((await client.cursors.get(cursor)).nextOffset, 4);
    await client.cursors.reset({ ...cursor, start: "earliest" });
    assert.deepEqual(await deadOffsets(client), [0, 3]);
    assert.equal((await worker.info()).deadLetters, 2);
  }));

Deno.test("concurrent requests return each dead job once", () =>
  withJobsLog(async ({ client }) => {
    const values = Array.from({ length: 20 }, (_, n) => `job ${n}`);
    await produce(client, values);
    await new TestWorker(client).kill(values.length);
    const offsets = [...values.keys()].filter((n) => n % 2 === 0);
    await Promise.all([
      client.queues.retryJobs({ ...MAIL, offsets }),
      client.queues.requeue("jobs"),
      client.queues.retryJobs({ ...MAIL, offsets }),
      client.queues.requeue("jobs.dead"),
    ]);
    assert.deepEqual(await openValues(client), values);
    assert.deepEqual(await readValues(client), values);
  }));

Deno.test("the internal queue of resolved dead letters is hidden, and does not hold back retention", () =>
  withJobsLog(async ({ client }) => {
    await produce(client, ["a", "b"]);
    await new TestWorker(client).kill(2);
    await client.queues.discardJobs({ ...MAIL, offsets: [1], state: "dead" });
    const queues = await Array.fromAsync(client.queues.list());
    assert.deepEqual(queues.map(({ queue }) => queue), ["mail"]);
    const cursors = await Array.fromAsync(client.cursors.list());
    assert.deepEqual(cursors.map(({ cursor }) => cursor), ["mail"]);
    const deletion = await client.logs.delete("jobs.dead", "dry_run");
    assert.equal(deletion.cursorCount, 0);
    await until("an age limit would delete both letters", async () => {
      const limit = { retentionMs: 1 };
      const { plan } = await client.logs.alter("jobs.dead", limit, "dry_run");
      return plan.records === 2;
    });
  }));

Deno.test("queues that share a dead-letter log list and count only their own dead letters", () =>
  withJobsLog(async ({ client }) => {
    const audit = { log: "jobs", queue: "audit" };
    await produce(client, ["a", "b", "c"]);
    const workers = [new TestWorker(client), new TestWorker(client, audit)];
    await workers[0].kill(1);
    await workers[1].kill(3);
    await produce(client, ["not a letter"], "jobs.dead");
    await workers[0].kill(1);
    const counts = () =>
      Promise.all(
        workers.map(async (worker) => (await worker.info()).deadLetters),
      );
    assert.deepEqual(await counts(), [2, 3]);
    const changes = await client.queues.retryJobs({ ...MAIL, offsets: [0, 2] });
    assert.deepEqual(changes.changed.map(({ offset }) => offset), [0, 2]);
    assert.deepEqual(changes.otherQueues, []);
    assert.deepEqual(await openValues(client, audit), []);
    assert.deepEqual(await counts(), [1, 3]);
    assert.deepEqual(await deadOffsets(client, audit), [0, 1, 2]);
    await client.trim({ log: "jobs.dead", before: 3 });
    assert.deepEqual(await counts(), [1, 1]);
  }));

Deno.test("a job that dies repeatedly does not accumulate headers, and shows its latest reason", () =>
  withJobsLog(async ({ client }) => {
    const headers = [{ name: "trace", value: "7" }];
    await produce(client, [{ key: "ann", value: "a", headers }]);
    const worker = new TestWorker(client);
    const offset = 0;
    for (const count of [1, 2, 3]) {
      await worker.kill(1, `reason ${count}`);
      const { record, reason, attempts } = await client.queues.job({
        ...MAIL,
        offset,
      });
      assert.deepEqual([reason, attempts], [`reason ${count}`, count]);
      assert.equal(text(record.key), "ann");
      assert.deepEqual(record.headers.map(({ name }) => name), ["trace"]);
      await client.queues.retryJobs({ ...MAIL, offsets: [offset] });
    }
  }));
