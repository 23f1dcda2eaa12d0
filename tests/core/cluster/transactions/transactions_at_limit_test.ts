/** Fills the transactions section to its documented limits. */
import assert from "node:assert/strict";
import { threadCpuMs } from "../../../support/thread_cpu.ts";
import { StateMachine } from "./state_machine.ts";

Deno.test("end handles 10,000 interleaved transactions with a million ranges", () => {
  const state = new StateMachine();
  const { transactions } = state;
  const producers = Array.from(
    { length: 10_000 },
    (_, n) => state.init(`${n}`),
  );
  for (const producer of producers) state.add(producer);
  assert.equal(state.add(state.init("extra")), "overloaded");
  const startMs = threadCpuMs();
  for (let round = 0; round < 100; round++) state.append(producers);
  assert(transactions.isAtRangeLimit);
  for (const [n, producer] of producers.entries()) {
    assert.equal(transactions.getStableOffset(1), n);
    state.end(producer, n % 10 === 0 ? "aborted" : "committed");
  }
  assert.equal(transactions.abortedRangeCount, 100_000);
  for (let at = 0; at < 1_000_000; at += 10) {
    assert.equal(transactions.findVisible(1, at).from, at + 1);
  }
  assert(threadCpuMs() - startMs < 15_000);
});

Deno.test("init evicts no ID of a subject that holds many", () => {
  const state = new StateMachine();
  for (let n = 0; n <= 100_000; n++) state.init(`${n}`, { owner: "a" });
  assert.equal(state.transactions.size, 100_001);
});
