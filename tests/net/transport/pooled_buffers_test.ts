/**
 * Tests that pooled buffers are reused only after a socket has written them,
 * using real sockets whose readers stall. The test uses plaintext, because TLS
 * copies its input immediately and would hide a bug.
 */
import assert from "node:assert/strict";
import type { AddressInfo } from "node:net";
import net from "node:net";
import { BufferPool } from "../../../core/bytes/buffer_pool.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import {
  SERVER_PUMP_LIMITS,
  SocketPump,
} from "../../../net/transport/socket_pump.ts";
import type { WireProtocol } from "../../../net/transport/types.ts";

const PIECE_BYTES = 512 * 1024;
const PIECES = 48;
const STALL_EVERY_BYTES = 8 * 1024 * 1024;
const STALL_MS = 50;
/** The number of concurrent connections, which share one buffer pool. */
const READERS = 4;

/** The ways to divide a piece into frames, as the sizes of the frames in KiB. */
const FRAMINGS = {
  "whole": [512],
  "in small frames": new Array(32).fill(16),
  "in mixed frames": [32, 32, 384, 32, 32],
};

/** Sends numbered buffers, each filled with its own number, a few frames at a time. */
function sendTo(
  socket: net.Socket,
  buffers: BufferPool,
  sizes: number[],
): void {
  const frames: Uint8Array[] = [];
  let number = 0;
  const piece = () => {
    const bytes = buffers.take(PIECE_BYTES).fill(number++);
    buffers.lend(bytes);
    let at = 0;
    for (const size of sizes) {
      frames.push(bytes.subarray(at, at += size * 1024));
    }
  };
  const wire: Partial<WireProtocol> = {
    takeOutput: () => {
      const count = 2 + number % 6;
      while (frames.length < count && number < PIECES) piece();
      return frames.splice(0, count);
    },
    receive: () => undefined,
    close: () => undefined,
    session: {
      get queuedBytes() {
        return PIECES - number + frames.length;
      },
      get isDone() {
        return number === PIECES && frames.length === 0;
      },
    },
  };
  new SocketPump({
    socket,
    open: () => wire as WireProtocol,
    clock: createClock(),
    scheduler: createScheduler(),
    limits: SERVER_PUMP_LIMITS,
    buffers,
  });
}

/**
 * Reads the socket and describes the first unexpected byte. Returns undefined
 * if all bytes are correct.
 */
async function findMismatch(socket: net.Socket): Promise<string | undefined> {
  let at = 0;
  for await (const chunk of socket as AsyncIterable<Uint8Array>) {
    const stallsAt = Math.ceil((at + 1) / STALL_EVERY_BYTES) *
      STALL_EVERY_BYTES;
    for (const byte of chunk) {
      const piece = Math.floor(at++ / PIECE_BYTES);
      if (byte !== piece) return `byte ${at - 1} of piece ${piece} is ${byte}`;
    }
    if (at === PIECES * PIECE_BYTES) return undefined;
    if (at >= stallsAt) {
      await new Promise((resolve) => setTimeout(resolve, STALL_MS));
    }
  }
  return `the stream ended at byte ${at}`;
}

for (const [name, sizes] of Object.entries(FRAMINGS)) {
  Deno.test(`SocketPump delivers pooled buffers ${name} to readers that stall`, async () => {
    const buffers = new BufferPool();
    const server = net.createServer((socket) => sendTo(socket, buffers, sizes));
    await new Promise<void>((done) => server.listen(0, "127.0.0.1", done));
    const { port } = server.address() as AddressInfo;
    const read = async () => {
      const socket = net.connect({ port, host: "127.0.0.1" });
      return await findMismatch(socket).finally(() => socket.destroy());
    };
    try {
      const mismatches = await Promise.all(
        Array.from({ length: READERS }, read),
      );
      assert.deepEqual(mismatches, new Array(READERS).fill(undefined));
    } finally {
      await new Promise((done) => server.close(done));
    }
  });
}
