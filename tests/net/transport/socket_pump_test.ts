/** Tests SocketPump with a fake socket and a fake protocol. */
import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { EventEmitter } from "node:events";
import type { ProglogError } from "../../../core/errors.ts";
import { MemoryBudget } from "../../../net/transport/memory_budget.ts";
import {
  LARGE_WRITE_BYTES,
  type PumpLimits,
  SERVER_PUMP_LIMITS,
  SocketPump,
} from "../../../net/transport/socket_pump.ts";
import type {
  OutputState,
  WireProtocol,
} from "../../../net/transport/types.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

class FakeSocket extends EventEmitter {
  readonly written: Uint8Array[] = [];
  readonly callbacks: ((error?: Error) => void)[] = [];
  isFull = false;
  isPaused = false;
  isEnded = false;
  isDestroyed = false;
  writableLength = 0;

  setNoDelay(): this {
    return this;
  }

  write(bytes: Uint8Array, onDone?: (error?: Error) => void): boolean {
    this.written.push(bytes);
    if (onDone !== undefined) this.callbacks.push(onDone);
    this.writableLength = this.isFull ? bytes.length : 0;
    return !this.isFull;
  }

  pause(): this {
    this.isPaused = true;
    return this;
  }

  resume(): this {
    this.isPaused = false;
    return this;
  }

  end(): void {
    this.isEnded = true;
  }

  destroy(): void {
    this.isDestroyed = true;
  }
}

class FakeProtocol implements WireProtocol {
  readonly session: OutputState = this;
  output: Uint8Array[] = [];
  isDone = false;
  pings = 0;
  released: Uint8Array[] = [];
  received: number[] = [];
  closeReason: ProglogError | undefined;

  receive(chunk: Uint8Array): void {
    this.received.push(chunk.length);
  }

  takeOutput(): Uint8Array[] {
    return this.output.splice(0);
  }

  get queuedBytes(): number {
    return this.output.reduce((sum, { length }) => sum + length, 0);
  }

  markWritten(bytes: Uint8Array): void {
    this.released.push(bytes);
  }

  ping(): void {
    this.pings++;
  }

  drain(): void {
    this.isDone = true;
  }

  close(reason: ProglogError): void {
    this.closeReason = reason;
  }
}

function makePump(
  options: { limits?: Partial<PumpLimits>; budget?: MemoryBudget } = {},
) {
  const socket = new FakeSocket();
  const protocol = new FakeProtocol();
  const time = new VirtualTime();
  const { budget } = options;
  const pump = new SocketPump({
    socket: socket as unknown as Socket,
    open: () => protocol,
    clock: time,
    scheduler: time,
    limits: { ...SERVER_PUMP_LIMITS, ...options.limits },
    ...(budget === undefined ? {} : { budget }),
  });
  return { socket, protocol, time, pump };
}

const turn = () => new Promise<void>((resolve) => setImmediate(resolve));

Deno.test("wake() batches the output of one event loop turn into one write", async () => {
  const { socket, protocol, pump } = makePump();
  await turn();
  protocol.output.push(new Uint8Array(3));
  pump.wake();
  await Promise.resolve();
  protocol.output.push(new Uint8Array(4));
  pump.wake();
  await turn();
  assert.deepEqual(socket.written.map(({ length }) => length), [7]);
});

Deno.test("the buffer of a failed write is released once the socket has also closed", async () => {
  const { socket, protocol, pump } = makePump();
  const output = [0, 1].map(() => new Uint8Array(LARGE_WRITE_BYTES));
  protocol.output.push(...output);
  pump.wake();
  await turn();
  socket.callbacks[0](new Error("canceled"));
  assert.equal(protocol.released.length, 0);
  socket.emit("close");
  assert.equal(protocol.released.length, 1);
  assert.equal(protocol.released[0], output[0]);
  socket.callbacks[1](new Error("canceled"));
  assert.equal(protocol.released[1], output[1]);
});

Deno.test("writing pauses while the socket is full", async () => {
  const { socket, protocol, pump } = makePump();
  await turn();
  socket.isFull = true;
  protocol.output.push(new Uint8Array(3));
  pump.wake();
  await turn();
  protocol.output.push(new Uint8Array(4));
  pump.wake();
  await turn();
  assert.equal(socket.written.length, 1);
  socket.isFull = false;
  socket.emit("drain");
  await turn();
  assert.equal(socket.written.length, 2);
});

Deno.test("reading pauses while the backlog for a blocked peer exceeds the limit", async () => {
  const { socket, protocol, pump } = makePump({
    limits: { pauseReadingAboveBytes: 10 },
  });
  socket.isFull = true;
  protocol.output.push(new Uint8Array(3));
  pump.wake();
  await turn();
  assert.equal(socket.isPaused, false);
  protocol.output.push(new Uint8Array(20));
  socket.emit("data", new Uint8Array(1));
  await turn();
  assert.equal(socket.isPaused, true);
  socket.isFull = false;
  socket.emit("drain");
  await turn();
  assert.equal(socket.isPaused, false);
});

Deno.test("a blocked connection that exceeds the server's memory budget is closed", async () => {
  const budget = new MemoryBudget(100);
  const { socket, protocol, pump } = makePump({ budget });
  socket.isFull = true;
  protocol.output.push(new Uint8Array(50));
  pump.wake();
  await turn();
  assert.equal(budget.heldBytes, 50);
  assert.equal(socket.isDestroyed, false);
  protocol.output.push(new Uint8Array(60));
  pump.wake();
  await turn();
  assert.equal(socket.isDestroyed, true);
  assert.equal(protocol.closeReason?.code, "overloaded");
  assert.equal(budget.heldBytes, 0);
});

Deno.test("a silent peer is pinged, and disconnected if it does not respond", () => {
  const { socket, protocol, time } = makePump();
  time.advance(SERVER_PUMP_LIMITS.keepaliveIntervalMs);
  assert.equal(protocol.pings, 1);
  socket.emit("data", new Uint8Array(1));
  time.advance(SERVER_PUMP_LIMITS.keepaliveTimeoutMs);
  assert.equal(socket.isDestroyed, false);
  time.advance(2 * SERVER_PUMP_LIMITS.keepaliveIntervalMs);
  time.advance(SERVER_PUMP_LIMITS.keepaliveTimeoutMs);
  assert.equal(socket.isDestroyed, true);
  assert.match(
    protocol.closeReason?.message ?? "",
    /does not respond to pings/,
  );
  assert.equal(time.timerCount, 0);
});

Deno.test("an idle peer is pinged less often than one that was sent data", async () => {
  const limits = { ...SERVER_PUMP_LIMITS, idleIntervalMs: 150_000 };
  const { socket, protocol, time, pump } = makePump({ limits });
  socket.emit("data", new Uint8Array(1));
  time.advance(149_000);
  assert.equal(protocol.pings, 0);
  time.advance(2_000);
  assert.equal(protocol.pings, 1);
  socket.emit("data", new Uint8Array(1));
  protocol.output.push(new Uint8Array(3));
  pump.wake();
  await turn();
  time.advance(2 * SERVER_PUMP_LIMITS.keepaliveIntervalMs);
  assert.equal(protocol.pings, 2);
});

Deno.test("a peer that does not read for too long is disconnected", async () => {
  const { socket, protocol, time, pump } = makePump();
  socket.isFull = true;
  protocol.output.push(new Uint8Array(3));
  pump.wake();
  await turn();
  time.advance(2 * SERVER_PUMP_LIMITS.keepaliveIntervalMs);
  assert.equal(socket.isDestroyed, true);
  assert.match(protocol.closeReason?.message ?? "", /does not read/);
});

Deno.test("drain() ends the socket after the last output", async () => {
  const { socket, protocol, pump } = makePump();
  protocol.output.push(new Uint8Array(3));
  pump.drain();
  await turn();
  assert.equal(socket.written.length, 1);
  assert.equal(socket.isEnded, true);
  socket.emit("close");
  assert.ok(protocol.closeReason);
});

Deno.test("a peer that does not close its side after a half-close is disconnected", async () => {
  const { socket, protocol, time, pump } = makePump();
  pump.drain();
  await turn();
  assert.deepEqual([socket.isEnded, socket.isDestroyed], [true, false]);
  time.advance(SERVER_PUMP_LIMITS.keepaliveTimeoutMs);
  assert.deepEqual([socket.isDestroyed, time.timerCount], [true, 0]);
  assert.ok(protocol.closeReason);
});

for (const event of ["end", "close", "error"] as const) {
  Deno.test(`the protocol is closed once after "${event}", and nothing more is written`, async () => {
    const { socket, protocol, time, pump } = makePump();
    await turn();
    socket.emit(event, new Error("reset by peer"));
    const first = protocol.closeReason;
    assert.ok(first);
    socket.emit("close");
    assert.equal(protocol.closeReason, first);
    protocol.output.push(new Uint8Array(3));
    pump.wake();
    socket.emit("data", new Uint8Array(1));
    await turn();
    assert.equal(socket.written.length, 0);
    assert.deepEqual(protocol.received, []);
    assert.equal(time.timerCount, 0);
  });
}
