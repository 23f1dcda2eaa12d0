/** Tests job IDs and results through the RPCs, on three replicas in virtual time. */
import assert from "node:assert/strict";
import { fromBinary, fromJson, toBinary, toJson } from "@bufbuild/protobuf";
import { deadLetterLogName } from "../../../../core/cluster/queues/dead_letter_log.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { JOB_ID_HEADER } from "../../../../core/log/record/job_headers.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { asProglogError } from "../../../../net/rpc/error_status.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { methodPath } from "../../../../net/rpc/protobuf.ts";
import { createIdEntry } from "../../../../net/service/queues/outcomes/job_entries.ts";
import { setGrants } from "../access/grants.ts";
import { POLICIES } from "../access/permissions.ts";
import { withClient } from "../atomic_writes/fixture.ts";
import { TOPIC } from "../topic_records/topic_fixture.ts";

const LOG = `${TOPIC}/1`;
const queue = "workers";
const UNKNOWN = { code: "not_found", details: { kind: "unknown_job" } };
const utf8 = new TextEncoder();

const done = (result) => ({ outcome: "OUTCOME_DONE", result: btoa(result) });
const failed = (outcome, reason, stack = "") => ({
  outcome: `OUTCOME_${outcome}`,
  retryAfterMs: 0,
  reason,
  stack,
});
const toRecord = (id) => ({
  value: utf8.encode(id),
  headers: [{ name: JOB_ID_HEADER, value: utf8.encode(id) }],
});

async function rejectsWith(promise, expected) {
  const { code, details, message } = await promise.then(
    (value) => assert.fail(`Resolved to ${JSON.stringify(value)}`),
    (error) => error,
  );
  assert.partialDeepStrictEqual({ code, details, message }, expected);
}

/** Sends the JSON form of a request to a follower. */
async function send(cluster, name, json, subject = "bob") {
  const method = Queues.method[name];
  const request = toBinary(method.input, fromJson(method.input, json));
  const response = await cluster.follower.grpcClient(subject)
    .unary(methodPath(method), request)
    .catch((error) => Promise.reject(asProglogError(error)));
  return toJson(method.output, fromBinary(method.output, response));
}

/** Runs a test on a topic with a queue. Jobs go to the second partition by default. */
function withQueue(test) {
  return withClient(async (client, fixture) => {
    const { cluster } = fixture;
    const call = (...request) => send(cluster, ...request);
    const add = async (ids, log = LOG) => {
      const { replica, ledgers } = cluster.leader.group;
      const logId = replica.logs.findId(log);
      await ledgers.create(replica.logs.findId(TOPIC));
      const records = encodeRecords(ids.map(toRecord));
      await ledgers.write(
        { appends: [{ position: 0, logId, count: ids.length, records }] },
        ids.map((id, record) =>
          createIdEntry(replica, { id, logId, stamp: { append: 0, record } })
        ),
      );
    };
    const take = async (count = 1) => {
      const options = { log: LOG, queue };
      const request = { options, worker: "w", count, waitMs: 30_000 };
      const { jobs } = await call("takeJobs", request);
      return jobs.map(({ offset, attempt, epoch }) => ({
        offset: offset ?? 0,
        attempt,
        epoch,
      }));
    };
    const settle = (results) =>
      call("settleJobs", { log: LOG, queue, worker: "w", results });
    const work = async (...outcomes) => {
      const jobs = await take(outcomes.length);
      await settle(jobs.map((job, at) => ({ ...job, ...outcomes[at] })));
    };
    const get = (id, fields = {}) =>
      call("getJob", { log: TOPIC, queue, id, ...fields });
    const change = (name, ids, fields = {}) =>
      call(name, { log: TOPIC, queue, ids, ...fields });
    const open = (limits) =>
      call("putQueue", {
        options: { log: TOPIC, queue },
        isTopic: true,
        limits,
      });
    await open({});
    await test({
      client,
      fixture,
      call,
      add,
      take,
      settle,
      work,
      get,
      change,
      open,
    });
  });
}

Deno.test("GetJob follows an ID through a retry, a requeue and an election", () =>
  withQueue(async ({ fixture, add, work, get, change }) => {
    await add(["a"]);
    await rejectsWith(get("b"), UNKNOWN);
    assert.partialDeepStrictEqual(await get("a"), {
      id: "a",
      log: LOG,
      state: "JOB_STATE_READY",
    });
    await work(failed("RETRY", "first", "at first"));
    assert.partialDeepStrictEqual(await get("a"), {
      state: "JOB_STATE_RETRYING",
      attempts: 1,
      stack: "at first",
    });
    await work(failed("RETRY", "second"));
    assert.equal((await get("a")).stack, undefined);
    await work(failed("DEAD", "third", "é".repeat(3_000)));
    const failure = { attempts: 3, reason: "third", stack: "é".repeat(2_048) };
    assert.partialDeepStrictEqual(await get("a", { waitMs: 60_000 }), {
      state: "JOB_STATE_DEAD",
      ...failure,
    });
    const { changed } = await change("retryJobs", ["a"]);
    assert.partialDeepStrictEqual(changed, [{ id: "a", log: LOG }]);
    await work(done("sent"));
    await fixture.changeLeader();
    assert.partialDeepStrictEqual(await get("a"), {
      state: "JOB_STATE_DONE",
      result: btoa("sent"),
      ...failure,
    });
  }));

Deno.test("GetJob with wait_ms returns at the commit, or the open job when the time is up", () =>
  withQueue(async ({ fixture, add, work, get }) => {
    await add(["a"]);
    assert.equal((await get("a", { waitMs: 500 })).state, "JOB_STATE_READY");
    const waiting = get("a", { waitMs: 60_000 });
    await work(failed("RETRY", "first"));
    await fixture.changeLeader();
    await work(done(""));
    const late = fixture.sleep(1_000).then(() => "late");
    assert.partialDeepStrictEqual(await Promise.race([waiting, late]), {
      state: "JOB_STATE_DONE",
      result: "",
      attempts: 1,
      reason: "first",
    });
  }));

Deno.test("SettleJobs stores a batch in which one job is lost and one result is too large", () =>
  withQueue(async ({ fixture, add, take, settle, get }) => {
    await add(["a", "b", "c", "d"]);
    const jobs = await take(4);
    const { ledgers, replica } = fixture.cluster.leader.group;
    const logId = replica.logs.findId(LOG);
    const { epoch } = replica.queues.get({ logId, name: queue });
    // Another write completes "b" just before the batch is decided.
    const write = ledgers.write.bind(ledgers);
    ledgers.write = async (...batch) => {
      ledgers.write = write;
      await write({ jobs: [{ logId, name: queue, epoch, offset: 1 }] }, []);
      return await write(...batch);
    };
    const results = ["A", "B", "x".repeat(262_145), "x".repeat(262_144)];
    await settle(jobs.map((job, at) => ({ ...job, ...done(results[at]) })));
    assert.equal((await get("a")).result, btoa("A"));
    assert.equal((await get("b")).result, undefined);
    const { state, reason } = await get("c");
    assert.equal(state, "JOB_STATE_DEAD");
    assert.match(reason, /result.* 262145 bytes.* 262144$/);
    assert.equal((await get("d")).result, btoa(results[3]));
    await rejectsWith(
      settle([{ ...jobs[0], ...done("A"), outcome: "OUTCOME_RETRY" }]),
      { code: "invalid_argument" },
    );
  }));

Deno.test("GetJob reports a job without its record as done only if it has run", () =>
  withQueue(async ({ client, add, work, get }) => {
    await add(["result", "plain", "trimmed", "last"]);
    await work(done("A"), { outcome: "OUTCOME_DONE" });
    await client.trim({ log: LOG, before: 2 });
    assert.equal((await get("plain")).state, "JOB_STATE_DONE");
    await client.trim({ log: LOG, before: 3 });
    await rejectsWith(get("trimmed"), UNKNOWN);
    await work(done("B"));
    await rejectsWith(get("trimmed"), UNKNOWN);
    assert.equal((await get("result")).result, btoa("A"));
  }));

Deno.test("GetJob does not report a job as done after its dead letter was deleted", () =>
  withQueue(async ({ client, add, work, get }) => {
    await add(["a"]);
    await work(failed("DEAD", "bounced"));
    await get("a", { waitMs: 60_000 });
    await client.trim({ log: `${LOG}.dead`, before: 1 });
    assert.partialDeepStrictEqual(await get("a"), {
      state: "JOB_STATE_RESOLVED",
      reason: "bounced",
    });
  }));

Deno.test("GetJob ignores the outcomes from before a reset", () =>
  withQueue(async ({ client, add, work, get }) => {
    await add(["a", "b"]);
    await work(done("old"), failed("DEAD", "old", "at old"));
    await get("b", { waitMs: 60_000 });
    await client.cursors.reset({ log: LOG, cursor: queue, start: "earliest" });
    await work({ outcome: "OUTCOME_DONE" }, { outcome: "OUTCOME_DONE" });
    for (const id of ["a", "b"]) {
      const { state, result, reason, stack } = await get(id);
      assert.equal(state, "JOB_STATE_DONE");
      assert.equal(result ?? reason ?? stack, undefined);
    }
  }));

Deno.test("DiscardJobs with drop cancels the open jobs of several partitions by ID", () =>
  withQueue(async ({ call, add, take, settle, work, get, change }) => {
    await add(["done", "dead", "running"]);
    await add(["ready"], TOPIC);
    await work(done("A"), failed("DEAD", "bounced"));
    await get("dead", { waitMs: 60_000 });
    const [running] = await take();
    const options = { log: LOG, queue };
    const holding = { jobs: [running] };
    const poll = call("takeJobs", {
      options,
      worker: "w",
      holding,
      waitMs: 5_000,
    });
    const ids = ["none", "done", "dead", "running", "ready"];
    await change("discardJobs", ids, { drop: true, dryRun: true });
    assert.equal((await get("ready")).state, "JOB_STATE_READY");
    const { changed, skipped } = await change("discardJobs", ids, {
      drop: true,
    });
    assert.deepEqual(changed.map(({ id }) => id), ["running", "ready"]);
    assert.deepEqual(skipped.map(({ id }) => id), ["none", "done", "dead"]);
    assert.deepEqual((await poll).lost, ["2"]);
    await settle([{ ...running, ...done("late") }]);
    for (const id of ["running", "ready"]) {
      const { state, isCanceled, result } = await get(id);
      assert.deepEqual(
        [state, isCanceled, result],
        ["JOB_STATE_DONE", true, undefined],
      );
    }
    assert.equal((await get("dead")).state, "JOB_STATE_DEAD");
    await rejectsWith(change("retryJobs", ids, { offsets: [1] }), {
      code: "invalid_argument",
    });
  }));

Deno.test("RequeueLetters moves an ID with a job that it appends, but not to a record that only has its header", () =>
  withQueue(async ({ client, fixture, call, add, work, get }) => {
    await add(["a"]);
    await client.produce([toRecord("a")], { log: LOG });
    await work(failed("DEAD", "real"), failed("DEAD", "copy"));
    const copy = await get("", { log: LOG, offset: 1, waitMs: 60_000 });
    assert.equal(copy.id, undefined);
    assert.equal((await get("", { log: LOG, offset: 0 })).id, "a");
    // A copy of a letter matches no death in the queue, so its job is appended.
    const log = deadLetterLogName(LOG);
    const copies = await Array.fromAsync(
      client.records({ log, consistency: "linearizable" }),
      ({ key, value, headers }) => ({ key, value, headers }),
    );
    const { replica } = fixture.cluster.leader.group;
    const letters = replica.logById(replica.logs.findId(log));
    await letters.propose({ records: encodeRecords(copies), count: 2 });
    await letters.trim(2);
    await call("requeueLetters", { log: LOG });
    assert.partialDeepStrictEqual(await get("a"), {
      offset: "2",
      state: "JOB_STATE_READY",
      reason: "real",
    });
  }));

Deno.test("ListJobs lists the results of a partition, newest first, until they expire", () =>
  withQueue(async ({ fixture, call, add, work, get, open }) => {
    await open({ resultTtlMs: 20_000 });
    await add(["a", "b", "c"]);
    for (const result of ["A", "B", "C".repeat(300)]) await work(done(result));
    const list = async (log) => {
      const request = { log, queue, state: "JOB_STATE_DONE", limit: 2 };
      const { jobs = [] } = await call("listJobs", request);
      return jobs.map(({ id, result }) => [id, atob(result)]);
    };
    assert.deepEqual(await list(LOG), [["c", "C".repeat(256)], ["b", "B"]]);
    assert.deepEqual(await list(TOPIC), []);
    await fixture.sleep(21_000);
    assert.deepEqual(await list(LOG), []);
    const { state, result } = await get("a");
    assert.deepEqual([state, result], ["JOB_STATE_DONE", undefined]);
  }));

Deno.test("results need the permission to consume, and a cancellation that to manage the queue", () =>
  withQueue(async ({ fixture: { cluster }, call, add, work, get }) => {
    await add(["done", "dead", "open"]);
    await work(done("A"), failed("DEAD", "bounced"));
    await get("dead", { waitMs: 60_000 });
    cluster.setPolicy(POLICIES[0]);
    const grant = (rule) => setGrants(cluster, `allow alice ${rule}`);
    const ask = (name, fields) =>
      call(name, { log: TOPIC, queue, ...fields }, "alice");
    const read = () => ask("getJob", { id: "done" });
    const list = () => ask("listJobs", { log: LOG, state: "JOB_STATE_DONE" });
    const retry = () => ask("retryJobs", { ids: ["dead"] });
    const cancel = () => ask("discardJobs", { ids: ["open"], drop: true });
    const denied = { code: "permission_denied" };
    await grant("create,produce:orders");
    for (const request of [read, list, retry, cancel]) {
      await rejectsWith(request(), denied);
    }
    await grant("create,consume:orders consume:queue:orders:workers");
    assert.equal((await read()).result, btoa("A"));
    for (const request of [retry, cancel]) await rejectsWith(request(), denied);
    await grant("create,produce,consume:orders admin:queue:orders:workers");
    assert.equal((await list()).jobs.length, 1);
    for (const request of [retry, cancel]) {
      assert.equal((await request()).changed.length, 1);
    }
  }));

Deno.test("a result whose ledger does not fit into the table of logs makes its job dead", () =>
  withClient(async (client, { cluster }) => {
    cluster.leader.group.ledgers.create = () =>
      Promise.reject(new ProglogError("too_large", "the table is full"));
    await client.produce(["a"], { log: TOPIC });
    const ref = { log: TOPIC, queue };
    await send(cluster, "takeJobs", {
      options: ref,
      worker: "w",
      waitMs: 5_000,
    });
    const results = [{ offset: 0, attempt: 1, ...done("A") }];
    await send(cluster, "settleJobs", { ...ref, worker: "w", results });
    const { state, reason } = await send(cluster, "getJob", ref);
    assert.equal(state, "JOB_STATE_DEAD");
    assert.match(reason, /result: the table is full/);
  }));

Deno.test("GetJob omits the original data of a job that has succeeded with corrected data", () =>
  withQueue(async ({ add, work, get, change }) => {
    await add(["a"]);
    await work(failed("DEAD", "typo"));
    await change("retryJobs", ["a"], { value: btoa("fixed") });
    assert.equal((await get("a")).record.value, btoa("fixed"));
    await work(done("sent"));
    const { state, record } = await get("a");
    assert.deepEqual([state, record], ["JOB_STATE_DONE", undefined]);
  }));

Deno.test("GetJob reports a job that died before a reset as dead, and one that it skipped as canceled", () =>
  withQueue(async ({ client, add, work, get }) => {
    await add(["a", "b"]);
    await work(failed("DEAD", "bounced"));
    await get("a", { waitMs: 60_000 });
    await client.cursors.reset({ log: LOG, cursor: queue, start: "latest" });
    assert.partialDeepStrictEqual(await get("a"), {
      state: "JOB_STATE_DEAD",
      reason: "bounced",
    });
    assert.equal((await get("b")).isCanceled, true);
  }));
