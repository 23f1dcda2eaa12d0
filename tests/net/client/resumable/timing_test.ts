/**
 * Tests retries, failover and heartbeats of the resumable store on a simulated
 * clock.
 */
import assert from "node:assert/strict";
import { AnswerStore } from "../../../../net/client/resumable/store.ts";
import { Transport } from "../../../../net/client/resumable/transport.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { SEED } from "../../../support/seed.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { drain } from "./support.ts";

const accept = ({ method }) =>
  new Response(null, { status: method === "PUT" ? 201 : 204 });
const refuseConnection = () =>
  Promise.reject(
    new TypeError("fetch failed", { cause: new Error("ECONNREFUSED") }),
  );
const hang = ({ signal }) =>
  new Promise((_, reject) =>
    signal.addEventListener("abort", () => reject(signal.reason))
  );

/** Returns a store whose two agents, "a" and "b", are simulated by `world.respond`. */
function setUp({ ttlMs = 600_000 } = {}) {
  const time = new VirtualTime();
  const world = { time, requests: [], respond: accept };
  const sender = new Transport({
    urls: [new URL("http://a"), new URL("http://b")],
    prefix: "answers",
    token: undefined,
    retryTimeoutMs: 30_000,
    scheduler: time,
    random: new SeededRandom(SEED),
    async fetch(url, init) {
      const request = {
        ...init,
        host: new URL(url).host,
        atMs: time.monotonicMs(),
      };
      world.requests.push(request);
      return await world.respond(request);
    },
  });
  const store = new AnswerStore({
    sender,
    scheduler: time,
    ttlMs,
    writerTimeoutMs: 30_000,
  });
  const heartbeats = () =>
    world.requests.filter(({ method, headers }) =>
      method === "POST" && !headers["producer-id"]
    );
  return { world, time, store, heartbeats };
}

Deno.test("append() survives an outage and retries with the same sequence number", async () => {
  const { world, time, store } = setUp();
  await store.acquire("x");
  world.respond = (request) =>
    time.monotonicMs() < 25_000 ? refuseConnection() : accept(request);
  await time.settled(store.append("x", "word"), 27_000);
  const sequences = world.requests.filter(({ body }) => body).map((
    { headers },
  ) => headers["producer-seq"]);
  assert.deepEqual(new Set(sequences), new Set(["0"]));
  assert.ok(sequences.length < 60, `${sequences.length} attempts`);
});

Deno.test("a request fails over from a hung agent, and later requests avoid it", async () => {
  const { world, time, store } = setUp();
  world.respond = (request) =>
    request.host === "a" ? hang(request) : accept(request);
  await time.settled(store.acquire("x"), 10_000);
  await store.finalize("x", "done");
  assert.deepEqual(world.requests.map(({ host }) => host), ["a", "b", "b"]);
  assert.equal(time.timerCount, 0);
});

Deno.test("a request fails after the retry timeout and names the cause", async () => {
  const { world, time, store } = setUp();
  world.respond = refuseConnection;
  await assert.rejects(time.settled(store.status("x"), 32_000), {
    code: "unavailable",
    message: /Cannot GET http:\/\/[ab]\/.*fetch failed \(ECONNREFUSED\)/,
  });
  assert.ok(time.monotonicMs() >= 30_000);
  assert.equal(time.timerCount, 0);
});

Deno.test("a response from a proxy is not mistaken for a missing or complete answer", async () => {
  for (const status of [200, 401, 403, 404]) {
    const { world, store } = setUp();
    world.respond = () => new Response("<html>", { status });
    await assert.rejects(store.status("x"), { code: "rejected" });
    assert.equal(world.requests.length, 1);
  }
});

Deno.test("read() stops retrying when it is aborted", async () => {
  const { world, time, store } = setUp();
  world.respond = refuseConnection;
  const controller = new AbortController();
  const reading = drain(store.read("x", "", controller.signal));
  await time.run(5_000);
  controller.abort();
  assert.deepEqual(await reading, { text: "" });
  assert.equal(time.timerCount, 0);
});

Deno.test("calls queued after a failed append also fail, except finalize() with an error", async () => {
  const { world, store } = setUp();
  await store.acquire("x");
  world.respond = (request) => {
    world.respond = accept;
    return request.body
      ? new Response("denied", { status: 403 })
      : accept(request);
  };
  const results = await Promise.allSettled([
    store.append("x", "a"),
    store.append("x", "b"),
    store.finalize("x", "done"),
    store.finalize("x", "error"),
  ]);
  assert.deepEqual(
    results.map((result) => result.reason?.code ?? result.value),
    [
      "rejected",
      "rejected",
      "rejected",
      true,
    ],
  );
});

Deno.test("an idle writer sends heartbeats until it finalizes", async () => {
  const { time, store, heartbeats } = setUp();
  await store.acquire("x");
  await time.run(21_000);
  await store.finalize("x", "done");
  assert.equal(time.timerCount, 0);
  assert.deepEqual(heartbeats().map(({ atMs }) => atMs), [
    5_000,
    10_000,
    15_000,
    20_000,
  ]);
});

Deno.test("heartbeats resume within the grace period after a long outage", async () => {
  const { world, time, store, heartbeats } = setUp();
  await store.acquire("x");
  world.respond = refuseConnection;
  await time.run(200_000);
  world.respond = accept;
  const count = heartbeats().length;
  await time.until(() => heartbeats().length > count, 6_000);
});

Deno.test("heartbeats stop when nothing was appended for the TTL", async () => {
  const { time, store, heartbeats } = setUp({ ttlMs: 60_000 });
  await store.acquire("x");
  await time.run(50_000);
  await store.append("x", "word");
  await time.run(600_000);
  assert.equal(heartbeats().at(-1).atMs, 110_000);
  assert.equal(time.timerCount, 0);
});

Deno.test("heartbeats stop when the answer is gone or closed", async () => {
  for (const rejection of ["missing", "superseded", "finalized"]) {
    const { world, time, store, heartbeats } = setUp({ ttlMs: 60_000 });
    await store.acquire("x");
    world.respond = () =>
      new Response(null, {
        status: 409,
        headers: { "answer-rejection": rejection },
      });
    await time.run(70_000);
    assert.deepEqual([heartbeats().length, time.timerCount], [1, 0]);
  }
});
