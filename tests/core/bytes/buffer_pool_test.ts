/** Tests when the buffer pool reuses a buffer. */
import assert from "node:assert/strict";
import {
  BufferPool,
  POOLED_BYTES_MIN,
} from "../../../core/bytes/buffer_pool.ts";

const SIZE = 2 * POOLED_BYTES_MIN;

Deno.test("take() reuses a buffer only after it is released", () => {
  const pool = new BufferPool();
  const first = pool.take(SIZE);
  assert.notEqual(pool.take(SIZE).buffer, first.buffer);
  pool.giveBack(first.buffer);
  pool.giveBack(first.buffer);
  assert.equal(pool.take(SIZE - 1).buffer, first.buffer);
  assert.notEqual(pool.take(SIZE).buffer, first.buffer);
});

Deno.test("markWritten() releases a buffer once the last lent byte is written", () => {
  const pool = new BufferPool();
  const bytes = pool.take(SIZE);
  pool.lend(bytes.subarray(10, 100));
  pool.markWritten(bytes.subarray(10, 50));
  assert.notEqual(pool.take(SIZE).buffer, bytes.buffer);
  pool.markWritten(bytes.subarray(50, 100));
  assert.equal(pool.take(SIZE).buffer, bytes.buffer);
});

Deno.test("prepend() succeeds only at the start of the lent range", () => {
  const pool = new BufferPool();
  const bytes = pool.take(SIZE).fill(7);
  pool.lend(bytes.subarray(2));
  const head = Uint8Array.of(1, 2);
  assert.equal(
    pool.prepend(Uint8Array.of(1, 2, 3), bytes.subarray(2)),
    undefined,
  );
  assert.equal(pool.prepend(head, bytes.subarray(4)), undefined);
  const combined = pool.prepend(head, bytes.subarray(2));
  assert.deepEqual([...combined?.subarray(0, 4) ?? []], [1, 2, 7, 7]);
});

Deno.test("giveBack() keeps a bounded number of buffers and ignores foreign ones", () => {
  const pool = new BufferPool();
  pool.giveBack(new ArrayBuffer(SIZE));
  const many = Array.from({ length: 100 }, () => pool.take(SIZE).buffer);
  for (const buffer of many) pool.giveBack(buffer);
  const again = Array.from({ length: 100 }, () => pool.take(SIZE).buffer);
  const reused = again.filter((buffer) => many.includes(buffer));
  assert.equal(reused.length, 64);
});

Deno.test("a pool that is full of other sizes adapts to a new size", () => {
  const pool = new BufferPool();
  const small = Array.from({ length: 200 }, () => pool.take(64 * 1024));
  for (const { buffer } of small) pool.giveBack(buffer);
  const { buffer } = pool.take(1024 * 1024);
  pool.giveBack(buffer);
  assert.ok(pool.take(1024 * 1024).buffer === buffer);
});
