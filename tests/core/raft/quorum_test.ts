/**
 * Tests the quorum functions against brute-force implementations that enumerate
 * all subsets of voters.
 */
import assert from "node:assert/strict";
import {
  countVotes,
  getQuorumValue,
  majority,
} from "../../../core/raft/quorum.ts";
import { fc } from "../../support/property.ts";

const voterSets = fc.uniqueArray(
  fc.constantFrom(..."abcdefg"),
  { minLength: 1, maxLength: 7 },
);

Deno.test("majority() is the smallest size at which any two quorums intersect", () => {
  for (let count = 1; count <= 9; count++) {
    assert.ok(2 * majority(count) > count);
    assert.ok(2 * (majority(count) - 1) <= count);
  }
});

Deno.test("getQuorumValue() returns the largest value that some majority has reached", async () => {
  const values = fc.dictionary(
    fc.constantFrom(..."abcdefg"),
    fc.nat({ max: 5 }),
  );
  await fc.assert(fc.property(voterSets, values, (voters, valueOf) => {
    const get = (id: string): number => valueOf[id] ?? 0;
    const reached = getQuorumValue(voters, get);
    assert.equal(reached, largestByTrying(voters, get));
  }));
});

Deno.test("getQuorumValue() returns 0 if there are no voters", () => {
  assert.equal(getQuorumValue([], () => 7), 0);
});

Deno.test("countVotes() is pending exactly when the missing votes can change the result", async () => {
  const votes = fc.dictionary(
    fc.constantFrom(..."abcdefgx"),
    fc.constantFrom("granted" as const, "refused" as const),
  );
  await fc.assert(fc.property(voterSets, votes, (voters, cast) => {
    const result = countVotes(voters, new Map(Object.entries(cast)));
    const granted = voters.filter((id) => cast[id] === "granted");
    const possible = voters.filter((id) => cast[id] !== "refused");
    const wins = (group: readonly string[]): boolean =>
      2 * group.length > voters.length;
    const expected = wins(granted)
      ? "won"
      : wins(possible)
      ? "pending"
      : "lost";
    assert.equal(result, expected);
  }));
});

function largestByTrying(
  voters: readonly string[],
  valueOf: (id: string) => number,
): number {
  let best = 0;
  for (let subset = 0; subset < 2 ** voters.length; subset++) {
    const group = voters.filter((_, position) => subset & (1 << position));
    if (2 * group.length <= voters.length) continue;
    best = Math.max(best, Math.min(...group.map(valueOf)));
  }
  return best;
}
