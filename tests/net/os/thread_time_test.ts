/** Tests the measurement of a thread's busy time. */
import assert from "node:assert/strict";
import { getThreadBusyMs } from "../../../net/os/thread_time.ts";

Deno.test("getThreadBusyMs() adds the wait for a CPU to the CPU time", () => {
  assert.equal(getThreadBusyMs(() => "3000000 2000000 17\n"), 5);
});

Deno.test("getThreadBusyMs() falls back to the CPU time without the kernel's counters", () => {
  for (const text of ["", "0 0 0\n"]) {
    assert.ok(getThreadBusyMs(() => text) > 0);
  }
});
