/**
 * Tests that ElectionChecker reports unnecessary elections and accepts
 * legitimate ones.
 */
import assert from "node:assert/strict";
import { term } from "../../../core/ids.ts";
import type { RoleName } from "../../../core/raft/ready.ts";
import { ElectionChecker } from "./election_checker.ts";

/** Returns a function that passes the role changes to a new checker. */
function replay(...changes: readonly [string, RoleName, number][]): () => void {
  return () => {
    const checker = new ElectionChecker();
    for (const [id, role, termNumber] of changes) {
      checker.event(id, { kind: "role_changed", role, term: term(termNumber) });
    }
  };
}

Deno.test("ElectionChecker rejects a campaign in a term that had a leader when the pre-vote began", () => {
  const unnecessary = replay(
    ["a", "leader", 5],
    ["c", "pre_candidate", 4],
    ["c", "candidate", 5],
  );
  assert.throws(unnecessary, /Unnecessary election: c campaigns in term 5/);
});

Deno.test("ElectionChecker accepts a late response to a pre-vote that began before the leader was elected", () => {
  replay(
    ["c", "pre_candidate", 4],
    ["a", "leader", 5],
    ["c", "pre_candidate", 4],
    ["c", "candidate", 5],
  )();
});

Deno.test("ElectionChecker accepts a leadership transfer from a deposed leader", () => {
  replay(
    ["a", "leader", 5],
    ["c", "pre_candidate", 4],
    ["c", "follower", 4],
    ["c", "candidate", 5],
  )();
});
