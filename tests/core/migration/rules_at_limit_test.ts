/** Tests the frozen rules that take effect only in a full table. */
import assert from "node:assert/strict";
import { StateMachine } from "../cluster/transactions/state_machine.ts";

Deno.test("init evicts the oldest idle ID of a subject at its share, or else of all, below level 11", () => {
  const state = new StateMachine({ level: 10 });
  const { transactions } = state;
  state.add(state.init("open", { owner: "a" }));
  for (const owner of ["b", "a"]) {
    for (let n = 0; n < 100_000; n++) state.init(`${owner}${n}`, { owner });
  }
  const listKept = () =>
    ["open", "a0", "a1", "b0", "b1"].filter((id) => transactions.get(id));
  assert.deepEqual(listKept(), ["open", "a1", "b0", "b1"]);
  state.init("c0", { owner: "c" });
  assert.deepEqual(listKept(), ["open", "a1", "b1"]);
  assert.equal(transactions.size, 200_000);
});
