/** Tests that a leader is confirmed only by a barrier of its current tenure. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { Tenure } from "../../../net/service/tenure.ts";

function createTenure() {
  const replica = { isLeader: true };
  const barriers: PromiseWithResolvers<void>[] = [];
  const readBarrier = () => {
    const barrier = Promise.withResolvers<void>();
    barriers.push(barrier);
    return barrier.promise;
  };
  const tenure = new Tenure({ replica, log: () => ({ readBarrier }) });
  const setRole = (role: "leader" | "follower") => {
    replica.isLeader = role === "leader";
    tenure.leaderChanged();
  };
  return { tenure, barriers, setRole };
}

Deno.test("confirm() passes one barrier per tenure and resumes callers in order", async () => {
  const { tenure, barriers } = createTenure();
  const order: number[] = [];
  const calls = [1, 2, 3].map((n) =>
    tenure.confirm().then(() => order.push(n))
  );
  assert.equal(tenure.confirmed, undefined);
  barriers[0]!.resolve();
  await Promise.all(calls);
  assert.deepEqual(order, [1, 2, 3]);
  assert.equal(await tenure.confirm(), tenure.confirmed);
  assert.equal(barriers.length, 1);
});

Deno.test("confirm() rejects on a follower", async () => {
  const { tenure, barriers, setRole } = createTenure();
  setRole("follower");
  await assert.rejects(tenure.confirm(), { code: "not_leader" });
  assert.equal(barriers.length, 0);
});

Deno.test("leaderChanged() aborts the signal, and the next tenure is unconfirmed", async () => {
  const { tenure, barriers, setRole } = createTenure();
  const confirming = tenure.confirm();
  barriers[0]!.resolve();
  const signal = await confirming;
  setRole("follower");
  assert.equal(signal.reason.code, "not_leader");
  setRole("leader");
  assert.equal(tenure.confirmed, undefined);
});

Deno.test("confirm() does not accept the barrier of an earlier tenure", async () => {
  const { tenure, barriers, setRole } = createTenure();
  const confirming = tenure.confirm();
  setRole("follower");
  setRole("leader");
  barriers[0]!.resolve();
  await assert.rejects(confirming, { code: "not_leader" });
  assert.equal(tenure.confirmed, undefined);
});

Deno.test("confirm() starts a new barrier after a failed one", async () => {
  const { tenure, barriers } = createTenure();
  const failing = tenure.confirm();
  barriers[0]!.reject(new ProglogError("unavailable", "no quorum"));
  await assert.rejects(failing, { code: "not_leader" });
  const retry = tenure.confirm();
  barriers[1]!.resolve();
  assert.equal(await retry, tenure.confirmed);
});
