import assert from "node:assert/strict";
import { fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { methodPath } from "../../../../net/rpc/protobuf.ts";
import { Transactions } from "../../../../net/rpc/gen/proglog/v1/transactions_pb.ts";
import { findLiveJob } from "../../../../net/service/queues/outcomes/job_entries.ts";
import { TOPIC } from "../topic_records/topic_fixture.ts";
import { read, sendJson, text, withClient } from "./fixture.ts";

const method = Transactions.method.transact;
const { signal } = new AbortController();

function job(id, fields = {}) {
  return { id, record: { value: btoa(id), ...fields } };
}

function add(fixture, newJobs, { topic = "jobs", ...fields } = {}) {
  const request = { appends: [{ topic, newJobs }], ...fields };
  return sendJson(fixture, request, { method });
}

Deno.test("Transact adds each ID once, across requests, leaders and a rename", () =>
  withClient(async (client, fixture) => {
    const first = await add(fixture, [job("a"), job("b"), job("a")]);
    assert.deepEqual(first, { offsets: [0], duplicate: false });
    const results = await Promise.all(
      [["c", "d"], ["d", "c"], ["c", "a"]].map((ids) =>
        add(fixture, ids.map((id) => job(id)))
      ),
    );
    assert.equal(results.flatMap((r) => r.existingIds ?? []).length, 4);
    await fixture.changeLeader();
    await client.logs.rename("jobs", "renamed");
    const again = await add(fixture, [job("b")], { topic: "renamed" });
    assert.deepEqual([again.offsets, again.existingIds], [[4], ["b"]]);
    assert.deepEqual((await read(client, "renamed")).sort(), [..."abcd"]);
    await client.logs.delete("renamed");
    const fresh = await add(fixture, [job("b")], { topic: "renamed" });
    assert.deepEqual(fresh, first);
  }));

Deno.test("Transact stores the position of each job, and sets its headers", () =>
  withClient(async (client, fixture) => {
    const forged = [{ name: "proglog-job-id", value: btoa("other") }];
    const ids = [..."abcdefgh"];
    const jobs = ids.map((id) => ({
      ...job(id, { key: btoa(id), headers: forged }),
      delayMs: 60_000,
    }));
    await add(fixture, jobs.slice(2, 4), { topic: TOPIC });
    await add(fixture, jobs, { topic: TOPIC });
    const { group } = fixture.cluster.leader;
    const ownerId = group.replica.logs.findId(TOPIC);
    const logIds = new Set();
    for (const id of ids) {
      const { logId, offset } = await findLiveJob(
        group,
        { ownerId, id },
        signal,
      );
      logIds.add(logId);
      const log = group.replica.logs.name(logId);
      const records = client.records({ log, consistency: "linearizable" });
      const record = (await Array.fromAsync(records))[offset];
      const [idHeader, delayHeader, ...others] = record.headers;
      assert.deepEqual([text(record), text(idHeader), others], [id, id, []]);
      const delayMs = Number(text(delayHeader)) - group.clock.wallMs();
      assert.ok(delayMs > 50_000 && delayMs <= 60_000);
    }
    assert.equal(logIds.size, 3);
  }));

Deno.test("Transact registers no ID if its transaction fails, and applies the rest if an ID exists", () =>
  withClient(async (client, fixture) => {
    const send = (expectNextOffset, fields = {}) =>
      sendJson(
        fixture,
        {
          appends: [
            {
              log: "default",
              expectNextOffset,
              records: [{ value: btoa("x") }],
            },
            { topic: "jobs", newJobs: [job("a")] },
          ],
          ...fields,
        },
        { method },
      );
    await assert.rejects(send(5), { code: "conflict" });
    assert.equal((await send(0)).existingIds, undefined);
    const producer = { producerId: 1, sequence: 1 };
    assert.deepEqual((await send(1, producer)).existingIds, ["a"]);
    assert.deepEqual((await send(1, producer)).offsets, [1, 1]);
    assert.deepEqual(await read(client, "default"), ["x", "x"]);
    assert.deepEqual(await read(client, "jobs"), ["a"]);
  }));

Deno.test("Transact rejects malformed jobs", () =>
  withClient(async (_client, fixture) => {
    const many = Array.from({ length: 1_001 }, (_, index) => job(`${index}`));
    for (
      const [newJobs, pattern, fields] of [
        [[job("")], /new job 0 .* 1 to 255 bytes, not 0/],
        [[job("a"), job("é".repeat(128))], /new job 1 .* not 256/],
        [[{ id: "a" }], /has no record/],
        [[{ ...job("a"), delayMs: 2 ** 50 }], /at most 100 years/],
        [many, /1001 new jobs: the limit is 1000/],
        [[job("a")], /require a topic/, { topic: "" }],
        [[job("a")], /no topic "orders\/1"/, { topic: "orders/1" }],
      ]
    ) await assert.rejects(add(fixture, newJobs, fields), pattern);
  }));

Deno.test("Transact stores a result together with the completion and the appends", () =>
  withClient(async (client, { cluster }) => {
    const queue = client.queue("jobs");
    await queue.add("input", { id: "a" });
    const call = async (method, json) => {
      const request = toBinary(method.input, fromJson(method.input, json));
      const response = await cluster.leader.grpcClient("bob")
        .unary(methodPath(method), request);
      return fromBinary(method.output, response);
    };
    const held = { log: "jobs", queue: "workers" };
    await call(Queues.method.takeJobs, {
      options: held,
      worker: "w",
      count: 1,
      waitMs: 1_000,
    });
    const complete = (result) =>
      client.transact({
        jobs: [{ ...held, worker: "w", offset: 0, result }],
        appends: [{ topic: "next", newJobs: [{ id: "b", value: "b" }] }],
      });
    await assert.rejects(complete("x".repeat(256 * 1024 + 1)), {
      code: "too_large",
    });
    await complete("42");
    await assert.rejects(complete("43"), { code: "fenced" });
    assert.equal(await queue.waitFor("a"), 42);
    assert.deepEqual(await read(client, "next"), ["b"]);
  }));

Deno.test("GetJob waits for the record of a job whose ID is published first", () =>
  withClient(async (client, fixture) => {
    const { world, leader: { replica } } = fixture.cluster;
    const queue = client.queue(TOPIC);
    await queue.add(0);
    const { atomicWrites } = replica.sections;
    const { logIds } = replica.sections.topics.find(TOPIC);
    const hasOnlyRecordsLeft = () =>
      atomicWrites.partCount > 0 &&
      atomicWrites.listLogs().every((logId) => logIds.includes(logId));
    // Commit one entry at a time, until the ledger is published.
    world.filter = (message) => {
      if (message.kind !== "append_accepted") return true;
      const indexMax = replica.status().commitIndex +
        (hasOnlyRecordsLeft() ? 0 : 1);
      message.matchIndex = Math.min(message.matchIndex, indexMax);
      return true;
    };
    const ids = [..."abcdefgh"];
    const added = Promise.all(ids.map((id) => {
      const record = { key: btoa(id), value: btoa(`"${id}"`) };
      return add(fixture, [{ id, record }], { topic: TOPIC });
    }));
    for (let waitedMs = 0; !hasOnlyRecordsLeft(); waitedMs++) {
      assert.ok(waitedMs < 5_000, "the ledger was not published first");
      await fixture.sleep(1);
    }
    const found = Promise.all(ids.map((id) => queue.get(id)));
    await fixture.sleep(100);
    world.filter = () => true;
    // Some of the concurrent writes may not have been decided yet.
    const known = (await found).filter((job) => job !== undefined);
    assert.ok(known.length > 0);
    for (const { id, data } of known) assert.equal(data, id);
    await added;
  }));
