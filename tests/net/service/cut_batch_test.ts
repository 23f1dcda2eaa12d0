import assert from "node:assert/strict";
import { encodeRecords } from "../../../core/log/record.ts";
import { decodeRecords } from "../../../core/log/record_walk.ts";
import type { RecordBatch } from "../../../net/service/types.ts";
import { splitBatch } from "../../../net/service/records/record_batch.ts";

/** Records whose only byte is their place, from offset 10 on. */
function batchOf(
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

function partsOf(batch: RecordBatch, bytesMax = Infinity): string[] {
  return [...splitBatch(batch, bytesMax)].map((part) => {
    const records = part.buffer.subarray(part.recordsStart);
    const values = decodeRecords(records).map(({ value }) => value[0]);
    assert.equal(part.count, values.length);
    return `${part.baseOffset} at ${part.appendTimeMs}: ${values}`;
  });
}

Deno.test("splitBatch() leaves a batch of one size and one time as it is", () => {
  const batch = batchOf(3);
  assert.deepEqual([...splitBatch(batch, 1_000)], [batch]);
});

Deno.test("splitBatch() begins another part where the append time changes", () => {
  const later = [{ first: 1, appendTimeMs: 5 }, { first: 3, appendTimeMs: 9 }];
  assert.deepEqual(partsOf(batchOf(4, later)), [
    "10 at 1: 0",
    "11 at 5: 1,2",
    "13 at 9: 3",
  ]);
});

Deno.test("splitBatch() keeps parts below the size asked for, and never cuts a record", () => {
  const recordBytes = encodeRecords([{ value: Uint8Array.of(1) }]).length;
  const later = [{ first: 3, appendTimeMs: 5 }];
  assert.deepEqual(partsOf(batchOf(5, later), 2 * recordBytes), [
    "10 at 1: 0,1",
    "12 at 1: 2",
    "13 at 5: 3,4",
  ]);
  assert.equal(partsOf(batchOf(3), 1).length, 3);
});
