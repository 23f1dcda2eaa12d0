/**
 * Buffers are used again once a socket says that they have left. Here
 * the sockets are real, and their readers stall: what they get must be what was
 * sent. TLS copies what it encrypts at once, and cannot show it.
 */
import assert from "node:assert/strict";
import type { AddressInfo } from "node:net";
import net from "node:net";
import { BufferPool } from "../../../core/buffer_pool.ts";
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
/** All get their buffers from one pool. */
const READERS = 4;

/** Sends the pieces, each full of its number, two in a turn. */
function sendTo(socket: net.Socket, buffers: BufferPool): void {
  let number = 0;
  const piece = () => {
    const bytes = buffers.take(PIECE_BYTES).fill(number++);
    buffers.lend(bytes);
    return bytes;
  };
  const wire: Partial<WireProtocol> = {
    takeOutput: () => number < PIECES ? [piece(), piece()] : [],
    receive: () => undefined,
    close: () => undefined,
    session: {
      get queuedBytes() {
        return PIECES - number;
      },
      get isDone() {
        return number === PIECES;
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

/** The byte that was to come at a place, and came as another one. */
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
  return `the end at byte ${at}`;
}

Deno.test("readers that stall get each buffer as it was sent", async () => {
  const buffers = new BufferPool();
  const server = net.createServer((socket) => sendTo(socket, buffers));
  await new Promise<void>((done) => server.listen(0, "127.0.0.1", done));
  const { port } = server.address() as AddressInfo;
  const read = async () => {
    const socket = net.connect({ port, host: "127.0.0.1" });
    return await findMismatch(socket).finally(() => socket.destroy());
  };
  try {
    const mismatches = await Promise.all(Array.from({ length: READERS }, read));
    assert.deepEqual(mismatches, new Array(READERS).fill(undefined));
  } finally {
    await new Promise((done) => server.close(done));
  }
});
