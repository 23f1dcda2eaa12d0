// Tests of how `proglog dev` reports leader changes.

import assert from "node:assert/strict";
import { LeaderWatcher } from "../../../../cli/commands/agent/dev_nodes.ts";

Deno.test("LeaderWatcher measures an election from the last time the old leader was seen leading", async () => {
  const nodes = ["a", "b"].map((name) => ({ name, isRunning: true }));
  let [nowMs, leaderName] = [0, ""];
  const status = () => Promise.resolve({ logs: [{ raft: { leaderName } }] });
  const leaders = new LeaderWatcher({ status }, nodes, () => nowMs);
  const poll = (atMs: number, name: string) => {
    [nowMs, leaderName] = [atMs, name];
    return leaders.poll();
  };
  assert.equal(await poll(0, "a"), "a leads");
  assert.equal(await poll(550_000, "a"), undefined);
  nodes[0].isRunning = false;
  assert.equal(await poll(551_000, "a"), undefined);
  assert.equal(await poll(552_000, "b"), "b leads, after 2.0 s");
});
