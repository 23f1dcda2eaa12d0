/** Tests the erasure of results and errors, on three replicas in virtual time. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import {
  getExpiredRemainder,
  redactEntry,
} from "../../../../../net/service/queues/erasure/redaction.ts";
import { decodeOutcome } from "../../../../../net/service/queues/outcomes/job_entries.ts";
import { text, withClient } from "../../atomic_writes/fixture.ts";
import { withSmallDisks } from "../../ledger/full_disk_fixture.ts";
import { PASS_MS } from "../../ledger/sweeper_fixture.ts";
import { TOPIC } from "../../topic_records/topic_fixture.ts";

const { signal } = new AbortController();
const IDS = ["done", "other", "dead", "canceled"];

/** Runs a test on a queue with the jobs of `IDS`, whose results and errors are secret. */
function withEndedJobs(test) {
  return withClient(async (client, fixture) => {
    const queue = client.queue(TOPIC, { attemptsMax: 1 });
    await queue.add(0, { id: "canceled", delayMs: 1e9 });
    await queue.cancel("canceled");
    const worker = queue.work(({ id }) => {
      if (id === "dead") throw new Error("secret error");
      return `secret of ${id}`;
    });
    for (const id of ["done", "other", "dead"]) {
      await queue.add(0, { id });
      await Promise.allSettled([queue.waitFor(id)]);
    }
    await worker.close();
    const { ledgers, replica } = fixture.cluster.leader.group;
    const ownerId = replica.logs.findId(TOPIC);
    await test({
      client,
      queue,
      ledgers,
      ownerId,
      topic: client.topic(TOPIC),
      listStates: () =>
        Promise.all(IDS.map(async (id) => (await queue.get(id)).state)),
      /** Returns the newest entries of their keys that hold a secret. */
      async listSecrets() {
        const scan = ledgers.scan(ownerId, { from: 0, end: Infinity }, signal);
        const newest = new Map(await Array.fromAsync(scan, (e) => [e.key, e]));
        return [...newest.values()].map(text)
          .filter((value) => value.includes("secret"));
      },
    });
  });
}

Deno.test("topic.trim() keeps results and says so, and erases them on request", () =>
  withEndedJobs(async ({ client, queue, topic, listStates, listSecrets }) => {
    const { remarks } = await topic.trim({ before: "latest" });
    assert.match(remarks.join(), /results .* deleted jobs remain/);
    const { plan } = await client.trim({ log: TOPIC, before: 0 });
    assert.match(plan.remarks.join(), /--erase-results/);
    const preview = await topic.trim({ eraseResults: true, mode: "dry_run" });
    assert.equal((await queue.get("done")).result, "secret of done");
    for await (const { name } of client.logs.list({ prefix: TOPIC })) {
      if (!name.endsWith(".dead")) continue;
      assert.ok(preview.remarks.at(-1).endsWith(`until you trim ${name}`));
      const { nextOffset } = await client.logs.describe(name);
      await client.trim({ log: name, before: nextOffset });
    }
    assert.match((await queue.get("dead")).error, /secret/);

    await topic.trim({ eraseResults: true });
    assert.deepEqual(await listSecrets(), []);
    assert.deepEqual(await listStates(), ["done", "done", "dead", "canceled"]);
    assert.equal((await queue.get("done")).result, undefined);
    const { error, attempts } = await queue.get("dead");
    assert.deepEqual([error, attempts], ["(erased)", 1]);
    await queue.add(1, { id: "done" });
    assert.equal((await queue.get("done")).state, "done", "the ID is taken");
  }));

Deno.test("topic.trim() with eraseResults keeps the results of the jobs that remain", () =>
  withEndedJobs(async ({ queue, topic, listSecrets }) => {
    const secrets = await listSecrets();
    await topic.trim({ before: new Date(1), eraseResults: true });
    assert.deepEqual(await listSecrets(), secrets);
    assert.equal((await queue.get("done")).result, "secret of done");
  }));

Deno.test("the listing of results omits those that were erased", () =>
  withEndedJobs(async ({ client, topic }) => {
    await topic.trim({ eraseResultOf: "done" });
    const results = {};
    for await (const { log } of client.queues.list()) {
      const listing = client.queues.jobs({
        log,
        queue: "workers",
        state: "done",
      });
      for await (const { id, result } of listing) {
        results[id] = result && text({ value: result });
      }
    }
    assert.deepEqual(results, {
      canceled: undefined,
      done: "",
      other: '"secret of other"',
    });
  }));

Deno.test("topic.trim() with eraseResultOf erases one job that has ended", () =>
  withEndedJobs(async ({ queue, topic, listStates }) => {
    const { change, records } = await topic.trim({ eraseResultOf: "done" });
    assert.match(change, /^erase the results .* job "done"/);
    assert.equal(records, 0);
    await topic.trim({ eraseResultOf: "canceled" });
    assert.equal((await queue.get("done")).result, undefined);
    assert.equal((await queue.get("other")).result, "secret of other");
    assert.deepEqual(await listStates(), ["done", "done", "dead", "canceled"]);

    await queue.add(0, { id: "open" });
    const refusals = {
      open: "conflict",
      none: "not_found",
      "0:99": "not_found",
    };
    for (const [eraseResultOf, code] of Object.entries(refusals)) {
      const trim = topic.trim({ before: "latest", eraseResultOf });
      await assert.rejects(trim, { code });
    }
    assert.equal((await queue.get("open")).state, "ready");
    await assert.rejects(topic.trim({}), { code: "invalid_argument" });
  }));

Deno.test("topic.trim() erases results of a deleted queue, beyond the first page", () =>
  withEndedJobs(async ({ topic, ledgers, ownerId, listSecrets }) => {
    const [entry] = await Array.fromAsync(
      ledgers.scanRecent(ownerId, 99, signal),
    ).then((all) => all.filter((it) => text(it).includes("secret of done")));
    const { value } = entry;
    const padding = Array.from(
      { length: 10_000 },
      (_, n) => ({ ownerId, key: `k${n}`, value: Uint8Array.of(), ttlMs: 1 }),
    );
    const key = entry.key.replace(/\d+ \w+$/, "999 gone");
    await ledgers.write({}, [...padding, { ownerId, key, value, ttlMs: 1e9 }]);
    const secrets = await listSecrets();
    const [partition, offset] = key.slice(1).split(" ");
    await topic.trim({ eraseResultOf: `${partition}:${offset}` });
    const others = secrets.filter((it) => !it.includes("secret of done"));
    assert.equal(secrets.length - others.length, 2);
    assert.deepEqual(await listSecrets(), others);
  }));

Deno.test("topic.trim() with eraseResults frees a disk that results have filled", () =>
  withSmallDisks(async ({ client, fixture, fill, isFull }) => {
    const queue = client.queue(TOPIC);
    const worker = queue.work(() => randomBytes(12_000).toString("base64"));
    for (let id = 0; id < 30; id++) await queue.add(0, { id });
    for (let id = 0; id < 30; id++) await queue.waitFor(id);
    await worker.close();
    await fill();
    const { sizeBytes, hiddenBytes } = await client.topics.describe(TOPIC);
    assert.ok(sizeBytes < 10_000 && hiddenBytes > 30 * 12_000);
    const listed = await Array.fromAsync(client.topics.list({ prefix: TOPIC }));
    assert.equal(listed[0].hiddenBytes, hiddenBytes);

    await client.topic(TOPIC).trim({ before: "latest", eraseResults: true });
    await fixture.sleep(2 * PASS_MS);
    assert.equal(isFull(), false);
    assert.ok((await client.topics.describe(TOPIC)).hiddenBytes < 10_000);
    assert.equal((await queue.get(0)).state, "done");
  }));

Deno.test("getExpiredRemainder() keeps how a job ended, without its result", () =>
  withEndedJobs(async ({ ledgers, ownerId }) => {
    const results = [];
    for await (const entry of ledgers.scanRecent(ownerId, 99, signal)) {
      const remainder = getExpiredRemainder(entry);
      if (entry.key.startsWith("j")) assert.equal(remainder, undefined);
      else if (!/^o\d/.test(entry.key)) assert.equal(remainder, entry);
      else results.push(decodeOutcome(remainder).result?.length);
    }
    assert.deepEqual(results, [0, 0, undefined]);
  }));

Deno.test("redactEntry() replaces the reason of a death, and keeps its other fields", () => {
  const toValue = (reason) => [5, reason.length, ...Buffer.from(reason), 1];
  const [head, value] = [[9, 1, 42], toValue("secret")];
  const redacted = redactEntry({
    key: "o+0 7 1 workers",
    value: Uint8Array.from(value),
    stored: Uint8Array.from([...head, ...value]),
  });
  assert.deepEqual([...redacted.stored], [...head, ...toValue("(erased)")]);
  assert.equal(redactEntry(redacted), undefined);
});

Deno.test("the plan of a trim counts the stored jobs that were added before its time", () =>
  withClient(async (client, fixture) => {
    const queue = client.queue("jobs");
    const worker = queue.work(() => undefined);
    const times = [];
    for (const id of ["a", "b", "c"]) {
      times.push(new Date(fixture.cluster.leader.group.clock.wallMs()));
      await fixture.sleep(100);
      await queue.add(0, { id, delayMs: 1e9 });
      await fixture.sleep(2_000);
    }
    await worker.close();
    const { replica } = fixture.cluster.leader.group;
    // Like retention, this deletes only the records.
    await replica.logById(replica.logs.findId("jobs")).trim(3);
    for (const [count, before] of times.entries()) {
      const { remarks } = await client.topic("jobs").trim({
        before,
        mode: "dry_run",
      });
      assert.equal(
        Number(/\((\d+) waiting on disk/.exec(remarks.join())?.[1] ?? 0),
        count,
      );
    }
  }));
