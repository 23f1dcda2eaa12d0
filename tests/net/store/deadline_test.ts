/** Tests the stall timeout of a request to an object store. */
import assert from "node:assert/strict";
import { withDeadline } from "../../../net/store/deadline.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

Deno.test("withDeadline() starts no timer for progress after the task has ended", async () => {
  const scheduler = new VirtualTime();
  const { signal } = new AbortController();
  const context = { scheduler, signal, stallTimeoutMs: 1_000 };
  const deadline = await withDeadline(
    context,
    "the server",
    (deadline) => Promise.resolve(deadline),
  );
  deadline.extend();
  assert.equal(scheduler.timerCount, 0);
});
