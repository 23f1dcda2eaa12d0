/** Tests the order and the number of transmissions of broadcasts. */
import assert from "node:assert/strict";
import {
  BroadcastQueue,
  transmissionsMax,
} from "../../../core/swim/broadcast_queue.ts";
import { fc } from "../../support/property.ts";

const BUDGET = { overheadBytes: 2, limitBytes: 100, countMax: 10 };

Deno.test("transmissionsMax() is the multiplier times the logarithm of the cluster size, rounded up", () => {
  assert.equal(transmissionsMax(4, 1), 4);
  assert.equal(transmissionsMax(4, 9), 4);
  assert.equal(transmissionsMax(4, 10), 8);
  assert.equal(transmissionsMax(4, 100), 12);
});

Deno.test("take() returns each message transmissionsMax() times", () => {
  const queue = new BroadcastQueue(4);
  queue.push("a", Uint8Array.of(1));
  for (let sent = 0; sent < 4; sent++) {
    assert.equal(queue.take(BUDGET, 5).length, 1);
  }
  assert.equal(queue.size, 0);
  assert.deepEqual(queue.take(BUDGET, 5), []);
});

Deno.test("take() prefers the least transmitted message, then the longest, then the newest", () => {
  const queue = new BroadcastQueue(4);
  queue.push("old", Uint8Array.of(1, 1));
  queue.take(BUDGET, 5);
  queue.push("short", Uint8Array.of(2));
  queue.push("long", Uint8Array.of(3, 3, 3));
  queue.push("newer", Uint8Array.of(4));
  const order = queue.take(BUDGET, 5).map((bytes) => bytes[0]);
  assert.deepEqual(order, [3, 4, 2, 1]);
});

Deno.test("push() replaces a queued message with the same key", () => {
  const queue = new BroadcastQueue(4);
  queue.push("a", Uint8Array.of(1));
  queue.push("a", Uint8Array.of(2));
  assert.deepEqual(queue.take(BUDGET, 5), [Uint8Array.of(2)]);
});

Deno.test("take() stays within its budget and transmits every message that fits", async () => {
  const pushes = fc.array(
    fc.record({ key: fc.nat(30), length: fc.integer({ min: 1, max: 120 }) }),
    { maxLength: 60 },
  );
  await fc.assert(fc.property(pushes, (pushes) => {
    const queue = new BroadcastQueue(2);
    const expected = new Map<string, number>();
    for (const { key, length } of pushes) {
      queue.push(`${key}`, new Uint8Array(length).fill(key));
      if (length <= 98) expected.set(`${key}`, 2);
      else expected.delete(`${key}`);
    }
    for (let round = 0; round < 200; round++) {
      const taken = queue.take(BUDGET, 5);
      const bytes = taken.reduce((n, part) => n + part.length + 2, 0);
      assert.ok(bytes <= 100, `${bytes} bytes`);
      for (const part of taken) {
        const key = `${part[0]}`;
        expected.set(key, (expected.get(key) ?? 0) - 1);
      }
    }
    assert.ok([...expected.values()].every((left) => left === 0));
  }));
});
