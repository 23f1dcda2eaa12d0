// Tests the decoder for length-prefixed gRPC messages.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import {
  type Encoding,
  frameMessage,
  MessageDecoder,
  writePrefix,
} from "../../../../net/protocol/grpc/framing.ts";
import { STATUS, StatusError } from "../../../../net/protocol/grpc/status.ts";
import { fc } from "../../../support/property.ts";

function decodeAll(decoder: MessageDecoder, chunk: Uint8Array): Uint8Array[] {
  const messages: Uint8Array[] = [];
  for (
    let next = decoder.next(chunk);
    next !== undefined;
    next = decoder.next()
  ) {
    messages.push(next);
  }
  return messages;
}

Deno.test("next() returns the same messages however the input is split into chunks", async () => {
  const message = fc.record({
    bytes: fc.uint8Array({ maxLength: 200 }),
    encoding: fc.constantFrom<Encoding>("plain", "compressed"),
  });
  await fc.assert(
    fc.property(
      fc.array(message, { maxLength: 20 }),
      fc.array(fc.integer({ min: 1, max: 300 }), { minLength: 1 }),
      (messages, cuts) => {
        const framed = Buffer.concat(
          messages.map(({ bytes, encoding }) => frameMessage(bytes, encoding)),
        );
        const decoder = new MessageDecoder(200);
        const decoded: { bytes: Uint8Array; encoding: Encoding }[] = [];
        for (let at = 0, cut = 0; at < framed.length; cut++) {
          const size = cuts[cut % cuts.length] ?? 1;
          const chunk = Uint8Array.from(framed.subarray(at, at + size));
          let m = decoder.next(chunk);
          for (; m !== undefined; m = decoder.next()) {
            decoded.push({ bytes: m, encoding: decoder.encoding });
          }
          at += size;
        }
        assert.equal(decoder.partialBytes, 0);
        assert.deepEqual(
          decoded,
          messages.map(({ bytes, encoding }) => ({
            bytes: new Uint8Array(bytes),
            encoding,
          })),
        );
      },
    ),
  );
});

Deno.test("next() returns a view if the message is within one chunk", () => {
  const chunk = frameMessage(new Uint8Array([1, 2, 3]));
  const [message] = decodeAll(new MessageDecoder(10), chunk);
  assert.equal(message?.buffer, chunk.buffer);
});

Deno.test("next() reports the size and the limit of an oversized message", () => {
  const decoder = new MessageDecoder(10);
  const prefix = frameMessage(new Uint8Array(11)).subarray(0, 5);
  assert.throws(
    () => decoder.next(prefix),
    (error) =>
      error instanceof StatusError &&
      error.code === STATUS.RESOURCE_EXHAUSTED &&
      /11 bytes.*10 bytes/.test(error.message),
  );
});

Deno.test("next() rejects an invalid compressed flag", () => {
  const decoder = new MessageDecoder(10);
  const prefix = new Uint8Array([2, 0, 0, 0, 0]);
  assert.throws(() => decoder.next(prefix), StatusError);
});

Deno.test("next() allocates by the bytes received, not by the declared length", () => {
  const decoder = new MessageDecoder(2 ** 32);
  const before = Deno.memoryUsage().external;
  const prefix = new Uint8Array(5);
  writePrefix(prefix, { start: 5, length: 2 ** 31, encoding: "plain" });
  assert.deepEqual(decodeAll(decoder, prefix), []);
  assert.deepEqual(decodeAll(decoder, new Uint8Array(1)), []);
  assert.ok(decoder.partialBytes > 0);
  assert.ok(Deno.memoryUsage().external - before < 2 ** 20);
});

Deno.test("MessageDecoder frees outgrown and dropped buffers, but not a returned message", () => {
  const message = new Uint8Array(1024 * 1024).fill(7);
  const framed = frameMessage(message);
  using detached = recordDetachedBuffers();
  const decoder = new MessageDecoder(message.length);
  decoder.next(framed.subarray(0, 16_384));
  const complete = decoder.next(framed.subarray(16_384));
  assert.deepEqual(detached.sizes, [16 * 16_384]);
  decoder.next(framed.subarray(0, 500_000));
  decoder.drop();
  assert.deepEqual(detached.sizes, [16 * 16_384, framed.length]);
  assert.deepEqual(complete, message);
});

/** Records the size of each buffer that is detached, until it is disposed. */
function recordDetachedBuffers() {
  const { transfer } = ArrayBuffer.prototype;
  const sizes: number[] = [];
  ArrayBuffer.prototype.transfer = function (length) {
    sizes.push(this.byteLength);
    return transfer.call(this, length);
  };
  return {
    sizes,
    [Symbol.dispose]() {
      ArrayBuffer.prototype.transfer = transfer;
    },
  };
}
