// Tests gzip compression of gRPC messages.

import assert from "node:assert/strict";
import {
  compress,
  decompress,
} from "../../../../net/protocol/grpc/compression.ts";
import { V8_FLAGS } from "../../../../cli/shared/v8_flags.ts";
import { STATUS, StatusError } from "../../../../net/protocol/grpc/status.ts";

const hasCode = (code: number) => (error: unknown) =>
  error instanceof StatusError && error.code === code;

Deno.test("decompress() reverses compress()", () => {
  const message = new Uint8Array(100_000).fill(7);
  const compressed = compress(message);
  assert.ok(compressed.length < 1_000);
  const sizeMaxBytes = message.length;
  assert.deepEqual(
    new Uint8Array(
      decompress(compressed, { compression: "gzip", sizeMaxBytes }),
    ),
    message,
  );
});

Deno.test("decompress() rejects output above the size limit", () => {
  const bomb = compress(new Uint8Array(10_000_000));
  assert.throws(
    () => decompress(bomb, { compression: "gzip", sizeMaxBytes: 1_000 }),
    hasCode(STATUS.RESOURCE_EXHAUSTED),
  );
});

Deno.test("decompress() rejects corrupt data and the identity encoding", () => {
  const bytes = new Uint8Array([1, 2, 3]);
  const sizeMaxBytes = 100;
  for (const compression of ["gzip", "identity"] as const) {
    assert.throws(
      () => decompress(bytes, { compression, sizeMaxBytes }),
      hasCode(STATUS.INTERNAL),
    );
  }
});

/**
 * A program that keeps an `Inflater` and the promise of a task alive, and prints
 * whether the output of each task survives a full garbage collection.
 */
const RETENTION = `
  import { compress, CompressedMessage, Inflater, InflateSemaphore }
    from "${
      import.meta.resolve("../../../../net/protocol/grpc/compression.ts")
    }";
  const inflater = new Inflater(new InflateSemaphore());
  const message = new CompressedMessage(compress(new Uint8Array(1e6)), {
    compression: "gzip",
    sizeMaxBytes: 1e6,
  });
  const promise = inflater.inflate(message, () => true);
  const inflated = await promise.then((it) => new WeakRef(it.take().buffer));
  const last = await inflater.enqueue({
    run: async () => new Uint8Array(1e6),
    isWanted: () => true,
    producedBytes: () => 1e6,
  }).then((bytes) => new WeakRef(bytes));
  globalThis.roots = [inflater, promise];
  await new Promise((resolve) => setTimeout(resolve, 0));
  gc();
  const isRetained = (reference) => reference.deref() !== undefined;
  console.log(JSON.stringify([inflated, last].map(isRetained)));
`;

Deno.test("Inflater does not retain the output of a finished task", async () => {
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", V8_FLAGS, RETENTION],
  }).output();
  const decoder = new TextDecoder();
  assert.equal(
    decoder.decode(stdout),
    "[false,false]\n",
    decoder.decode(stderr),
  );
});
