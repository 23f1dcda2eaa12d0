/** What is a needless election, and what only looks like one. */
import assert from "node:assert/strict";
import { term } from "../../../core/ids.ts";
import type { RoleName } from "../../../core/raft/ready.ts";
import { ElectionChecker } from "./election_checker.ts";

function seen(...changes: readonly [string, RoleName, number][]): () => void {
  return () => {
    const checker = new ElectionChecker();
    for (const [id, role, at] of changes) {
      checker.event(id, { kind: "role_changed", role, term: term(at) });
    }
  };
}

Deno.test("ElectionChecker finds a campaign in a term that was led when its pre-vote began", () => {
  const needless = seen(
    ["a", "leader", 5],
    ["c", "pre_candidate", 4],
    ["c", "candidate", 5],
  );
  assert.throws(needless, /Needless election: c in term 5/);
});

Deno.test("ElectionChecker allows for a late answer to pre-votes that began before a leader did", () => {
  seen(
    ["c", "pre_candidate", 4],
    ["a", "leader", 5],
    ["c", "pre_candidate", 4],
    ["c", "candidate", 5],
  )();
});

Deno.test("ElectionChecker allows for a transfer by a leader that has been replaced", () => {
  seen(
    ["a", "leader", 5],
    ["c", "pre_candidate", 4],
    ["c", "follower", 4],
    ["c", "candidate", 5],
  )();
});
