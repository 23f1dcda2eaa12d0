/** Compares `LinkedMap` with `Map`, whose order the replicated tables encode. */
import assert from "node:assert/strict";
import {
  producerKey,
  ProducerTable,
} from "../../../core/cluster/producers/producer_table.ts";
import type { LogId } from "../../../core/ids.ts";
import { LinkedMap } from "../../../core/collections/linked_map.ts";
import { fc } from "../../support/property.ts";

const OPERATION = fc.tuple(
  fc.constantFrom(
    "set",
    "set",
    "setLast",
    "setLast",
    "delete",
    "next",
    "next",
    "trim",
    "clear",
  ),
  fc.nat(6),
);

Deno.test("LinkedMap has the order of a Map, also if it changes during an iteration", async () => {
  const operations = fc.array(OPERATION, { minLength: 200, maxLength: 200 });
  await fc.assert(
    fc.property(fc.boolean(), operations, (reinsertsKeys, steps) => {
      const map = new LinkedMap<number, number>({ reinsertsKeys });
      const model = new Map<number, number>();
      let [actual, expected] = [map.keys(), model.keys()];
      for (const [value, [name, key]] of steps.entries()) {
        if (name === "next") {
          const result = expected.next();
          assert.deepEqual(actual.next(), result);
          if (result.done) [actual, expected] = [map.keys(), model.keys()];
        } else if (name === "trim") {
          const excess = [...model.keys()].reverse().slice(key);
          for (const oldest of excess) model.delete(oldest);
          assert.equal(map.trim(key), excess.length);
        } else if (name === "delete" || name === "clear") {
          assert.equal(map[name](key), model[name](key));
        } else {
          map[name](key, value);
          if (name === "setLast") model.delete(key);
          model.set(key, value);
        }
        assert.equal([...map].join(), [...model].join());
        assert.equal(map.size, model.size);
        assert.equal(map.has(key), model.has(key));
        assert.equal(map.get(key), model.get(key));
        assert.equal(map.first, model.values().next().value);
      }
    }),
  );
});

/** Counts the calls of `Map.delete`, each of which leaves a deleted slot. */
function countDeletions(work: () => void): number {
  const original = Map.prototype.delete;
  let count = 0;
  Map.prototype.delete = function (key) {
    count += 1;
    return original.call(this, key);
  };
  try {
    work();
  } finally {
    Map.prototype.delete = original;
  }
  return count;
}

Deno.test("LinkedMap frees the slots of deleted keys, but not of reinserted ones", () => {
  const map = new LinkedMap<number, string>({ reinsertsKeys: true });
  const count = countDeletions(() => {
    for (let key = 0; key < 5_000; key++) {
      map.set(key, "deleted");
      map.delete(key);
      if (key === 0) map.set(0, "reinserted");
    }
  });
  assert.equal(map.get(0), "reinserted");
  assert.equal(count, 5_000 - 1_024 - 1);
});

Deno.test("ProducerTable leaves no deleted slots for appends and transactions", () => {
  const table = new ProducerTable();
  const logId = 1 as LogId;
  const count = countDeletions(() => {
    for (let sequence = 1; sequence <= 5_000; sequence++) {
      const mark = {
        producerId: 7n,
        epoch: 0,
        sequence,
        relativeOffset: 0,
        count: 1,
      };
      table.apply({
        logId,
        baseOffset: sequence,
        appendTimeMs: 1,
        marks: [mark],
      });
      if (sequence % 2 === 0) table.finish(producerKey(logId, 7n));
    }
  });
  assert.equal(count, 0);
});
