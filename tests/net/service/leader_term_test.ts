/** Tests that a leader is confirmed only by a barrier of its current term. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { LeaderTerm } from "../../../net/service/leader_term.ts";

function createLeaderTerm() {
  const replica = { isLeader: true };
  const barriers: PromiseWithResolvers<void>[] = [];
  const readBarrier = () => {
    const barrier = Promise.withResolvers<void>();
    barriers.push(barrier);
    return barrier.promise;
  };
  const leaderTerm = new LeaderTerm({ replica, log: () => ({ readBarrier }) });
  const setRole = (role: "leader" | "follower") => {
    replica.isLeader = role === "leader";
    leaderTerm.leaderChanged();
  };
  return { leaderTerm, barriers, setRole };
}

Deno.test("confirm() passes one barrier per term and resumes callers in order", async () => {
  const { leaderTerm, barriers } = createLeaderTerm();
  const order: number[] = [];
  const calls = [1, 2, 3].map((n) =>
    leaderTerm.confirm().then(() => order.push(n))
  );
  assert.equal(leaderTerm.confirmed, undefined);
  barriers[0]!.resolve();
  await Promise.all(calls);
  assert.deepEqual(order, [1, 2, 3]);
  assert.equal(await leaderTerm.confirm(), leaderTerm.confirmed);
  assert.equal(barriers.length, 1);
});

Deno.test("confirm() rejects on a follower", async () => {
  const { leaderTerm, barriers, setRole } = createLeaderTerm();
  setRole("follower");
  await assert.rejects(leaderTerm.confirm(), { code: "not_leader" });
  assert.equal(barriers.length, 0);
});

Deno.test("leaderChanged() aborts the signal, and the next term is unconfirmed", async () => {
  const { leaderTerm, barriers, setRole } = createLeaderTerm();
  const confirming = leaderTerm.confirm();
  barriers[0]!.resolve();
  const signal = await confirming;
  setRole("follower");
  assert.equal(signal.reason.code, "not_leader");
  setRole("leader");
  assert.equal(leaderTerm.confirmed, undefined);
});

Deno.test("confirm() does not accept the barrier of an earlier term", async () => {
  const { leaderTerm, barriers, setRole } = createLeaderTerm();
  const confirming = leaderTerm.confirm();
  setRole("follower");
  setRole("leader");
  barriers[0]!.resolve();
  await assert.rejects(confirming, { code: "not_leader" });
  assert.equal(leaderTerm.confirmed, undefined);
});

Deno.test("confirm() starts a new barrier after a failed one", async () => {
  const { leaderTerm, barriers } = createLeaderTerm();
  const failing = leaderTerm.confirm();
  barriers[0]!.reject(new ProglogError("unavailable", "no quorum"));
  await assert.rejects(failing, { code: "not_leader" });
  const retry = leaderTerm.confirm();
  barriers[1]!.resolve();
  assert.equal(await retry, leaderTerm.confirmed);
});
