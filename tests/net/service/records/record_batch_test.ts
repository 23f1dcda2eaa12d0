// Tests the splitting of a batch by size and by append time.

import assert from "node:assert/strict";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import type { RecordBatch } from "../../../../net/service/types.ts";
import { splitBatch } from "../../../../net/service/records/record_batch.ts";

/** Returns a batch at offset 10 in which each record's value is its index. */
function createBatch(
  count: number,
  laterTimes: RecordBatch["laterTimes"] = [],
): RecordBatch {
  const values = Array.from({ length: count }, (_, n) => Uint8Array.of(n));
  const buffer = encodeRecords(values.map((value) => ({ value })));
  const appendTimeMs = 1;
  const recordsStart = 0;
  return {
    baseOffset: 10,
    count,
    appendTimeMs,
    laterTimes,
    buffer,
    recordsStart,
  };
}

function describeParts(batch: RecordBatch, bytesMax = Infinity): string[] {
  return [...splitBatch(batch, bytesMax)].map((part) => {
    const records = part.buffer.subarray(part.recordsStart);
    const values = decodeRecords(records).map(({ value }) => value[0]);
    assert.equal(part.count, values.length);
    return `${part.baseOffset} at ${part.appendTimeMs}: ${values}`;
  });
}

Deno.test("splitBatch() returns a small batch with one append time unchanged", () => {
  const batch = createBatch(3);
  assert.deepEqual([...splitBatch(batch, 1_000)], [batch]);
});

Deno.test("splitBatch() starts a new part when the append time changes", () => {
  const later = [{ first: 1, appendTimeMs: 5 }, { first: 3, appendTimeMs: 9 }];
  assert.deepEqual(describeParts(createBatch(4, later)), [
    "10 at 1: 0",
    "11 at 5: 1,2",
    "13 at 9: 3",
  ]);
});

Deno.test("splitBatch() keeps parts within the size limit, and never splits a record", () => {
  const recordBytes = encodeRecords([{ value: Uint8Array.of(1) }]).length;
  const later = [{ first: 3, appendTimeMs: 5 }];
  assert.deepEqual(describeParts(createBatch(5, later), 2 * recordBytes), [
    "10 at 1: 0,1",
    "12 at 1: 2",
    "13 at 5: 3,4",
  ]);
  assert.equal(describeParts(createBatch(3), 1).length, 3);
});
