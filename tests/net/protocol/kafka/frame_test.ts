/** Tests the ownership of the memory of a FrameReader. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import {
  releaseBytes,
  setPoolCapacity,
} from "../../../../core/bytes/releasable_bytes.ts";
import {
  encodeFrame,
  FrameReader,
} from "../../../../net/protocol/kafka/frame.ts";
import { fc } from "../../../support/property.ts";
import { takeMessage } from "../../../support/kafka_frames.ts";

const KIB = 1024;

function createMessage(length: number, seed: number): Uint8Array {
  const message = new Uint8Array(length).fill(seed);
  for (let at = 0; at < length; at += 251) message[at] = at / 251;
  return message;
}

Deno.test("FrameReader returns intact messages while chunks and released messages are reused", async () => {
  const length = fc.oneof(fc.nat(300), fc.nat(70 * KIB), fc.nat(400 * KIB));
  const reads = fc.array(
    fc.record({
      bytes: fc.oneof(fc.integer({ min: 1, max: 9 }), fc.constant(Infinity)),
      takes: fc.boolean(),
      releases: fc.boolean(),
    }),
    { maxLength: 30 },
  );
  const shared = new Uint8Array(65 * KIB);
  setPoolCapacity(4096 * KIB);
  await fc.assert(fc.property(fc.array(length), reads, (lengths, reads) => {
    const sent = lengths.map(createMessage);
    let stream = concatBytes(sent.flatMap((message) => encodeFrame([message])));
    const reader = new FrameReader();
    const held = new Map<number, Uint8Array>();
    let count = 0;
    while (count < sent.length) {
      const { bytes = Infinity, takes = true, releases } = reads.shift() ?? {};
      const buffer = reader.getReadBuffer() ?? shared;
      const chunk = buffer.subarray(0, Math.min(bytes, stream.length));
      chunk.set(stream.subarray(0, chunk.length));
      stream = stream.subarray(chunk.length);
      if (chunk.length > 0) reader.push(chunk);
      for (let message; takes && (message = takeMessage(reader)); count++) {
        assert.deepEqual(message, sent[count]);
        assert.ok(message.buffer.byteLength <= 2.1 * message.length + 4);
        if (releases) releaseBytes(message);
        else held.set(count, message);
      }
      const partial = reader.peekPartial(Infinity);
      if (partial && partial.received.length >= 64 * KIB) {
        reader.preallocate(partial);
      }
      reader.retain();
      shared.fill(0xff);
    }
    for (const [n, message] of held) assert.deepEqual(message, sent[n]);
    assert.equal(reader.bufferedBytes, 0);
  }));
  setPoolCapacity(0);
});

Deno.test("FrameReader receives the rest of a large message in its final buffer", () => {
  const frame = concatBytes(encodeFrame([createMessage(300 * KIB, 1)]));
  const reader = new FrameReader();
  reader.push(frame.subarray(0, 65 * KIB));
  reader.preallocate(reader.peekPartial(Infinity)!);
  const rest = reader.getReadBuffer()!;
  assert.equal(rest.length, frame.length - 65 * KIB);
  rest.set(frame.subarray(65 * KIB));
  reader.push(rest);
  assert.equal(takeMessage(reader)!.buffer, rest.buffer);
  assert.equal(reader.getReadBuffer(), undefined);
});

Deno.test("FrameReader.clear() does not free the buffer to which a socket may write", () => {
  const frame = concatBytes(encodeFrame([new Uint8Array(300 * KIB)]));
  const reader = new FrameReader();
  reader.push(frame.subarray(0, 65 * KIB));
  reader.preallocate(reader.peekPartial(Infinity)!);
  const rest = reader.getReadBuffer()!;
  reader.clear();
  assert.notEqual(rest.length, 0);
});
