/** Tests which signals advance a shutdown. */
import assert from "node:assert/strict";
import { createDuplicateSignalCheck } from "../../../cli/shared/shutdown.ts";

Deno.test("a signal that a wrapper forwards counts only once", () => {
  let nowMs = 0;
  const isDuplicate = createDuplicateSignalCheck(() => nowMs);
  const results = [0, 1, 200, 300, 301].map((timeMs) => {
    nowMs = timeMs;
    return isDuplicate();
  });
  assert.deepEqual(results, [false, true, true, false, true]);
});
