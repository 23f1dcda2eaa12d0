/** Tests the reuse of the read buffers of fetches. */
import assert from "node:assert/strict";
import { ScratchBuffer } from "../../../../net/service/records/scratch_buffer.ts";

Deno.test("take() reuses two buffers that were given back, and lends none twice", () => {
  const pool = new ScratchBuffer();
  const takeThree = () => [1, 2, 3].map(() => pool.take(2 ** 20).buffer);
  const first = takeThree();
  for (const buffer of [first[0], ...first]) pool.giveBack(buffer);
  const second = takeThree();
  assert.equal(new Set(second).size, 3);
  assert.equal(second.filter((buffer) => first.includes(buffer)).length, 2);
});
