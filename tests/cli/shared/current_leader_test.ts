/** Tests the choice of the leader among the statuses of nodes. */
import assert from "node:assert/strict";
import { findCurrentLeader } from "../../../cli/shared/current_leader.ts";

function createStatus(isLeader: boolean, term: bigint | string) {
  return { logs: [{ raft: { isLeader, term } }] };
}

Deno.test("findCurrentLeader() prefers the higher term to a leader that has not stepped down yet", () => {
  for (const [low, high] of [[9n, 10n], ["9", "10"]]) {
    const [former, current] = [
      createStatus(true, low),
      createStatus(true, high),
    ];
    assert.equal(findCurrentLeader([former, undefined, current]), current);
    assert.equal(findCurrentLeader([current, former]), current);
  }
});

Deno.test("findCurrentLeader() returns undefined if no node leads", () => {
  const statuses = [createStatus(false, 3n), { logs: [] }, undefined];
  assert.equal(findCurrentLeader(statuses), undefined);
});
