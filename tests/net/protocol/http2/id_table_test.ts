// Tests IdTable against the built-in Map.

import assert from "node:assert/strict";
import { IdTable } from "../../../../net/protocol/http2/mod.ts";
import { fc } from "../../../support/property.ts";

Deno.test("IdTable behaves like a Map for any sequence of insertions and deletions", async () => {
  // Use few distinct IDs, some of which hash to the same slot, to exercise
  // collisions.
  const id = fc.integer({ min: 1, max: 40 })
    .map((n) => n % 3 === 0 ? n * 128 + 1 : n);
  const change = fc.record({ id, isSet: fc.boolean() });
  await fc.assert(fc.property(
    fc.array(change, { minLength: 1, maxLength: 400 }),
    (changes) => {
      const table = new IdTable<number>();
      const map = new Map<number, number>();
      for (const [n, { id, isSet }] of changes.entries()) {
        if (isSet) {
          table.set(id, n);
          map.set(id, n);
        } else {
          table.delete(id);
          map.delete(id);
        }
        assert.equal(table.size, map.size);
        for (const [known, value] of map) assert.equal(table.get(known), value);
        if (!isSet) assert.equal(table.get(id), undefined);
      }
      const inOrder = (values: Iterable<number>) => [...values].sort();
      assert.deepEqual(inOrder(table.values()), inOrder(map.values()));
    },
  ));
});

Deno.test("IdTable grows, supports IDs up to 2^32 - 1, and is empty after clear()", () => {
  const table = new IdTable<string>();
  const ids = Array.from({ length: 5_000 }, (_, n) => 2 ** 32 - 1 - 2 * n);
  for (const id of ids) table.set(id, `${id}`);
  assert.equal(table.size, 5_000);
  assert.ok(ids.every((id) => table.get(id) === `${id}`));
  table.clear();
  assert.deepEqual([table.size, table.values()], [0, []]);
  assert.equal(table.get(2 ** 32 - 1), undefined);
});

Deno.test("findLargest() returns the value with the largest positive size", () => {
  const table = new IdTable<{ size: number }>();
  const findLargest = () => table.findLargest(({ size }) => size);
  table.set(1, { size: 0 });
  assert.equal(findLargest(), undefined);
  table.set(3, { size: 5 });
  table.set(5, { size: 9 });
  table.set(7, { size: 2 });
  assert.deepEqual(findLargest(), { size: 9 });
  table.delete(5);
  assert.deepEqual(findLargest(), { size: 5 });
});
