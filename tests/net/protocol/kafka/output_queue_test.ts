/** Tests how responses are split and freed. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { allocateReleasable } from "../../../../core/bytes/releasable_bytes.ts";
import {
  OutputQueue,
  PLAIN_WRITE_BYTES_MAX,
  WRITE_BYTES_TARGET,
} from "../../../../net/protocol/kafka/output_queue.ts";

function createChunk(sizeBytes: number): Uint8Array {
  const chunk = allocateReleasable(sizeBytes);
  for (let at = 0; at < sizeBytes; at++) chunk[at] = at % 251;
  return chunk;
}

Deno.test("take() returns all output in order, and frees the chunks that it splits", () => {
  const sizes = [4, 2.5 * WRITE_BYTES_TARGET, WRITE_BYTES_TARGET, 9];
  const chunks = sizes.map(createChunk);
  const expected = concatBytes(chunks);
  const queue = new OutputQueue();
  for (const chunk of chunks) queue.push(chunk);
  const parts: Uint8Array[] = [];
  while (queue.sizeBytes > 0) parts.push(...queue.take());
  assert.deepEqual(concatBytes(parts), expected);
  assert.ok(parts.every(({ length }) => length <= WRITE_BYTES_TARGET));
  for (const part of parts) queue.markWritten(part);
  assert.deepEqual(chunks.map(({ length }) => length), sizes.with(1, 0));
});

Deno.test("take() returns a chunk that fits a write whole, and frees it only after that write", () => {
  const chunk = createChunk(PLAIN_WRITE_BYTES_MAX);
  const queue = new OutputQueue(PLAIN_WRITE_BYTES_MAX);
  queue.push(chunk);
  assert.equal(queue.take()[0], chunk);
  queue.clear();
  assert.equal(chunk.length, PLAIN_WRITE_BYTES_MAX);
  queue.markWritten(chunk);
  assert.equal(chunk.length, 0);
});

Deno.test("clear() frees a chunk only after the socket has written all its views", () => {
  const chunk = createChunk(3 * WRITE_BYTES_TARGET);
  const queue = new OutputQueue();
  queue.push(chunk);
  const [first] = queue.take();
  const [second] = queue.take();
  queue.clear();
  queue.markWritten(first);
  assert.equal(second.length, WRITE_BYTES_TARGET);
  queue.markWritten(second);
  assert.deepEqual([chunk.length, queue.sizeBytes], [0, 0]);
});

Deno.test("OutputQueue does not free the buffer behind a view", () => {
  const request = createChunk(3 * WRITE_BYTES_TARGET);
  const queue = new OutputQueue();
  queue.push(request.subarray(4));
  while (queue.sizeBytes > 0) queue.take();
  queue.push(request.subarray(4));
  queue.clear();
  assert.equal(request.length, 3 * WRITE_BYTES_TARGET);
});

Deno.test("take() adds the last few bytes to a full write, but no further response", () => {
  for (const [lastBytes, count] of [[4, 3], [1_000, 2]]) {
    const queue = new OutputQueue(PLAIN_WRITE_BYTES_MAX);
    for (const size of [50, PLAIN_WRITE_BYTES_MAX, lastBytes]) {
      queue.push(new Uint8Array(size));
    }
    assert.equal(queue.take().length, count);
  }
});
