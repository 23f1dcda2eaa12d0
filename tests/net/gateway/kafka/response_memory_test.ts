/** Tests how fetches share the memory for responses. */
import assert from "node:assert/strict";
import { ResponseMemory } from "../../../../net/gateway/kafka/response_memory.ts";

const MIB = 1024 * 1024;

Deno.test("reserve() keeps simultaneous unread responses within the budget", async () => {
  const budget = { maxBytes: 48 * MIB, heldBytes: 0 };
  const memory = new ResponseMemory(budget);
  const grants = await Promise.all(Array.from({ length: 1_000 }, async () => {
    const { bytes, release } = await memory.reserve(8 * MIB);
    release();
    queueMicrotask(() => budget.heldBytes += bytes);
    return bytes;
  }));
  assert.equal(grants[0], 8 * MIB);
  assert.equal(grants.at(-1), 16 * 1024);
  assert.ok(budget.heldBytes < budget.maxBytes);
});

Deno.test("reserve() grants the full size to every client that reads", async () => {
  const memory = new ResponseMemory({ maxBytes: 48 * MIB, heldBytes: 0 });
  await Promise.all(Array.from({ length: 300 }, async () => {
    const { bytes, release } = await memory.reserve(8 * MIB);
    release();
    assert.equal(bytes, 8 * MIB);
  }));
});

Deno.test("release() frees the reservation of a small response at once", () => {
  const memory = new ResponseMemory({ maxBytes: 48 * MIB, heldBytes: 0 });
  for (let n = 0; n < 10; n++) {
    const { bytes, release } = memory.reserve(8 * MIB);
    assert.equal(bytes, 8 * MIB);
    release(100);
  }
});
