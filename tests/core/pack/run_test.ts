import assert from "node:assert/strict";
import { copyRuns } from "../../../core/pack/run.ts";

Deno.test("copyRuns() allocates one buffer that holds only the records", () => {
  const block = Uint8Array.of(1, 2, 3, 4, 5, 6);
  const copies = copyRuns([
    { baseOffset: 7, records: block.subarray(1, 3) },
    { baseOffset: 9, records: block.subarray(4, 5) },
  ]);
  block.fill(0);
  assert.deepEqual(copies, [
    { baseOffset: 7, records: Uint8Array.of(2, 3) },
    { baseOffset: 9, records: Uint8Array.of(5) },
  ]);
  assert.equal(copies[0].records.buffer, copies[1].records.buffer);
  assert.equal(copies[0].records.buffer.byteLength, 3);
});
