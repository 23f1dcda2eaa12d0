/** Tests the cache of the states of streams. */
import assert from "node:assert/strict";
import { StateCache } from "../../../../net/service/streams/state_cache.ts";

Deno.test("StateCache.get() does not return the state of another log that had the name", () => {
  const cache = new StateCache();
  const state = { id: 7, closedAt: 3 };
  cache.set("chat", state);
  assert.equal(cache.get("chat", 7), state);
  assert.equal(cache.get("chat", 8), undefined);
});
