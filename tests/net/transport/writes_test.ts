/**
 * Tests how SocketPump combines writes, and that it keeps pooled buffers until
 * they are written.
 */
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { BufferPool } from "../../../core/bytes/buffer_pool.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  coalesceWrites,
  LARGE_WRITE_BYTES,
  SERVER_PUMP_LIMITS,
  SocketPump,
} from "../../../net/transport/socket_pump.ts";
import type { WireProtocol } from "../../../net/transport/types.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

const HEAD = Uint8Array.of(1, 2, 3);
const HEADROOM = 10;

/** A socket that reads each buffer only later, as the kernel does. */
class DeferredSocket extends EventEmitter {
  readonly sent: number[][] = [];
  #waiting: { bytes: Uint8Array; done: () => void }[] = [];

  write(bytes: Uint8Array, done: () => void = () => undefined): boolean {
    this.#waiting.push({ bytes, done });
    return true;
  }

  sendOne(): void {
    const next = this.#waiting.shift();
    if (next === undefined) return;
    this.sent.push([...next.bytes.subarray(0, 4), next.bytes.at(-1) ?? 0]);
    next.done();
  }

  setNoDelay(): void {}
  destroy(): void {}
}

function pooledBuffer(buffers: BufferPool, value: number): Uint8Array {
  const piece = buffers.take(2 * LARGE_WRITE_BYTES).fill(value).subarray(
    HEADROOM,
  );
  buffers.lend(piece);
  return piece;
}

Deno.test("a pooled buffer is not reused until the socket has written it", async () => {
  const buffers = new BufferPool();
  const socket = new DeferredSocket();
  const time = new VirtualTime();
  let output: Uint8Array[] = [];
  const wire: Partial<WireProtocol> = {
    takeOutput: () => output.splice(0),
    session: {
      get queuedBytes() {
        return output.length;
      },
      isDone: false,
    },
    close: () => undefined,
  };
  const pump = new SocketPump({
    socket: socket as unknown as Socket,
    open: () => wire as WireProtocol,
    clock: time,
    scheduler: time,
    limits: SERVER_PUMP_LIMITS,
    buffers,
  });
  const used = new Set<ArrayBufferLike>();
  for (let value = 10; value < 30; value++) {
    const piece = pooledBuffer(buffers, value);
    used.add(piece.buffer);
    output = [HEAD, piece];
    pump.wake();
    await new Promise((resolve) => setImmediate(resolve));
    if (value >= 12) socket.sendOne();
  }
  assert.deepEqual(
    socket.sent,
    Array.from({ length: 18 }, (_, n) => [1, 2, 3, n + 10, n + 10]),
  );
  assert.equal(used.size, 3);
  pump.destroy(new ProglogError("cancelled", "The test is over"));
});

Deno.test("coalesceWrites() concatenates small buffers and does not copy large ones", () => {
  const buffers = new BufferPool();
  const small = new Uint8Array(5);
  const large = new Uint8Array(LARGE_WRITE_BYTES);
  const lent = pooledBuffer(buffers, 7);
  const writes = coalesceWrites(
    [small, HEAD, lent, HEAD, large, small, small],
    buffers,
  );
  assert.deepEqual(writes.map(({ length }) => length), [
    5,
    3 + lent.length,
    3,
    LARGE_WRITE_BYTES,
    10,
  ]);
  assert.equal(writes[3], large);
  assert.equal(writes[1]?.buffer, lent.buffer);
});

Deno.test("coalesceWrites() reuses a few buffers for any number of small frames", () => {
  const pool = new BufferPool();
  const frame = new Uint8Array(16 * 1024);
  const buffers = new Set();
  for (let count = 4; count <= 64; count++) {
    const bytes = coalesceWrites(new Array(count).fill(frame), pool)[0]!;
    assert.equal(bytes.length, count * frame.length);
    buffers.add(bytes.buffer);
    pool.markWritten(bytes);
  }
  assert.equal(buffers.size, 5);
});
