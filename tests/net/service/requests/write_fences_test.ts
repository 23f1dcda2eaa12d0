/** Tests the leader's side of the order of a client's writes. */
import assert from "node:assert/strict";
import { formatStamp, parseStamp } from "../../../../net/write_fence.ts";
import { WriteFences } from "../../../../net/service/requests/write_fences.ts";

const TERM = 7;

/** Returns the fences of a leader, and a function that runs a stamped write. */
function createLeader(clientsMax?: number) {
  const replica = { isLeader: true, isFencedLeader: false, term: TERM };
  const fences = new WriteFences(replica, clientsMax);
  const write = (
    fields: object,
    work: () => Promise<unknown> = () => Promise.resolve("done"),
    signal = new AbortController().signal,
  ) => {
    const stamp = { clientId: "a", epoch: 0, term: TERM, generation: 0 };
    return fences.run({ signal }, { ...stamp, ...fields }, work);
  };
  return { replica, fences, write };
}

function refusal(required: object) {
  const table = { term: TERM, generation: 0 };
  const details = { kind: "stale_stamp", ...table, ...required };
  return { details, outcome: "not_done" };
}

Deno.test("run() refuses an epoch below the highest one of the same client", async () => {
  const { write } = createLeader();
  await write({ epoch: 2 });
  await assert.rejects(write({ epoch: 1 }), refusal({ epoch: 2 }));
  assert.equal(await write({ epoch: 2 }), "done");
  assert.equal(await write({ clientId: "b" }), "done");
});

Deno.test("run() refuses the stamp of another term, and any on a follower", async () => {
  const { replica, write } = createLeader();
  await write({ epoch: 1 });
  replica.term = TERM + 2;
  await assert.rejects(write({}), refusal({ epoch: 0, term: TERM + 2 }));
  replica.isLeader = false;
  await assert.rejects(write({ term: TERM + 2 }), { code: "not_leader" });
});

Deno.test("run() refuses all earlier stamps when it empties a full table", async () => {
  const { write } = createLeader(1);
  await write({ epoch: 1 });
  await write({ clientId: "healthy" });
  const second = { clientId: "b", epoch: 1 };
  await assert.rejects(write(second), refusal({ epoch: 1, generation: 1 }));
  assert.equal(await write({ ...second, generation: 1 }), "done");
  await assert.rejects(write({}), refusal({ epoch: 0, generation: 1 }));
});

Deno.test("run() starts a write after the running ones of lower epochs, unless it is superseded", async () => {
  const { write } = createLeader();
  const first = Promise.withResolvers<void>();
  const started: string[] = [];
  const start = (name: string) => () => Promise.resolve(started.push(name));
  const running = write({}, () => first.promise);
  await write({}, start("same epoch"));
  const superseded = write({ epoch: 1 }, start("superseded"));
  const last = write({ epoch: 2 }, start("last"));
  await write({ clientId: "b", epoch: 1 }, start("other client"));
  assert.deepEqual(started, ["same epoch", "other client"]);
  first.resolve();
  await assert.rejects(superseded, refusal({ epoch: 2 }));
  await Promise.all([running, last]);
  assert.deepEqual(started.slice(2), ["last"]);
});

Deno.test("run() fails a write as not done while an extended one keeps running", async () => {
  const { fences, write } = createLeader();
  const stamp = { clientId: "a", epoch: 0, term: TERM, generation: 0 };
  const call = { metadata: { get: () => formatStamp(stamp) } };
  const work = Promise.withResolvers<void>();
  await write({}, () => Promise.resolve(fences.extend(call, work.promise)));
  const deadline = new AbortController();
  const later = write({ epoch: 1 }, undefined, deadline.signal);
  deadline.abort();
  await assert.rejects(later, {
    code: "deadline_exceeded",
    outcome: "not_done",
  });
  assert.throws(() => fences.check(call), refusal({ epoch: 1 }));
  work.resolve();
  assert.equal(await write({ epoch: 1 }), "done");
});

Deno.test("parseStamp() rejects a malformed header", () => {
  const longId = "a".repeat(33);
  for (const value of ["", "a:1:2", "a:-1:2:3", `${longId}:1:2:3`]) {
    assert.throws(() => parseStamp(value), { code: "invalid_argument" });
  }
});
