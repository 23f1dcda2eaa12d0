/** Tests how a `CallQueue` forms requests, and how it ends calls. */
import assert from "node:assert/strict";
import { outcomeOf, ProglogError } from "../../../core/errors.ts";
import { CallQueue } from "../../../net/client/call_queue.ts";

/** Returns a queue of numbers with a timeout of 1,000 ms, and the requests that it sent. */
function createQueue(respond, isRepeatable = "no") {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
  const requests = [];
  const queue = new CallQueue({
    clock,
    timeoutMs: 1_000,
    requestSizeMax: { count: 1_000, sizeBytes: 1_000 },
    isRepeatable,
    async send(inputs) {
      const values = inputs.map(({ value }) => value);
      requests.push(values);
      await respond(values);
      return values;
    },
  });
  const add = (value: number) =>
    queue.add({ value, count: 1, sizeBytes: 1, isCombinable: true })
      .catch((error) => `${error.code} ${outcomeOf(error)}`);
  return { add, clock, requests };
}

const range = (length: number) => Array.from({ length }, (_, n) => n);

Deno.test("CallQueue keeps writers that await their calls in one request", async () => {
  const { add, requests } = createQueue(() => undefined);
  const write = async (writer: number) => {
    // Writer 2 misses the first request.
    while (writer === 2 && requests.length === 0) await undefined;
    for (let n = 0; n < 3; n++) await add(writer);
  };
  await Promise.all(range(3).map(write));
  assert.deepEqual(requests, [[0, 1], [2, 0, 1], [2, 0, 1], [2]]);
});

Deno.test("CallQueue isolates an invalid call among 1,000 in a few requests", async () => {
  const { add, requests } = createQueue((values) => {
    if (values.includes(300)) throw new ProglogError("too_large", "Too large");
  });
  const results = await Promise.all(range(1_000).map(add));
  assert.deepEqual(results, range(1_000).with(300, "too_large not_done"));
  assert.ok(requests.length < 40, `${requests.length} requests`);
});

Deno.test("CallQueue splits a request with an unknown outcome only if it is repeatable", async () => {
  const respond = (values) => {
    if (!values.includes(1)) return;
    const outcome = values.length > 1 ? "unknown" : "not_done";
    throw new ProglogError("too_large", "Too large", { outcome });
  };
  const run = (isRepeatable) =>
    Promise.all(range(2).map(createQueue(respond, isRepeatable).add));
  assert.deepEqual(await run("yes"), [0, "too_large unknown"]);
  assert.deepEqual(await run("no"), Array(2).fill("unavailable unknown"));
});

Deno.test("CallQueue fails an expired call unsent, and keeps the deadlines of others apart", async () => {
  const first = Promise.withResolvers();
  const { add, clock, requests } = createQueue(([value]) =>
    value === 0 ? first.promise : undefined
  );
  const results = [add(0)];
  while (requests.length === 0) await undefined;
  for (const nowMs of [50, 500, 550, 900]) {
    clock.nowMs = nowMs;
    results.push(add(nowMs));
  }
  clock.nowMs = 1_000;
  first.reject(new ProglogError("unavailable", "Down", { outcome: "unknown" }));
  assert.deepEqual(await Promise.all(results), [
    "unavailable unknown",
    "unavailable not_done",
    500,
    550,
    900,
  ]);
  assert.deepEqual(requests, [[0], [500, 550], [900]]);
});

Deno.test("CallQueue does not count the wait against the timeout while the server responds", async () => {
  const isInvalid = (value: number) => value % 4 === 1;
  const { add, clock } = createQueue((values) => {
    clock.nowMs += 400;
    if (values.some(isInvalid)) throw new ProglogError("too_large", "Large");
  });
  assert.deepEqual(
    await Promise.all(range(100).map(add)),
    range(100).map((value) => isInvalid(value) ? "too_large not_done" : value),
  );
});

Deno.test("CallQueue does not report an unknown outcome for a call that it never sent", async () => {
  const { add, clock } = createQueue(() => {
    clock.nowMs += 1_000;
    throw new ProglogError("outcome_unknown", "Outcome unknown: no leader");
  });
  const results = await Promise.all(range(1_001).map(add));
  assert.deepEqual(results.slice(-2), [
    "outcome_unknown unknown",
    "unavailable not_done",
  ]);
});

Deno.test("CallQueue states an unknown outcome in the message if the code suggests a rejection", async () => {
  const readMessage = (outcome: string) =>
    new CallQueue({
      clock: { monotonicMs: () => 0 },
      timeoutMs: 1_000,
      requestSizeMax: { count: 1, sizeBytes: 1 },
      isRepeatable: "yes",
      send: () =>
        Promise.reject(
          new ProglogError("not_leader", "No leader", { outcome }),
        ),
    }).add({ count: 1, sizeBytes: 1, isCombinable: true })
      .catch(({ code, message }) => `${code}: ${message}`);
  assert.equal(
    await readMessage("unknown"),
    "not_leader: Outcome unknown: No leader",
  );
  assert.equal(await readMessage("not_done"), "not_leader: No leader");
});
