/** Tests the order of requests and responses, and the limits of a connection. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { ProglogError } from "../../../../core/errors.ts";
import {
  IDLE_TIMEOUT_MS,
  IN_FLIGHT_BYTES_MAX,
  PROGRESS_INTERVAL_MS,
  READ_AHEAD_BYTES,
  type Response,
  ServerConnection,
} from "../../../../net/protocol/kafka/connection.ts";
import { encodeFrame } from "../../../../net/protocol/kafka/frame.ts";
import { WRITE_BYTES_TARGET } from "../../../../net/protocol/kafka/output_queue.ts";
import { RequestMemory } from "../../../../net/protocol/kafka/request_memory.ts";
import { settle, VirtualTime } from "../../../support/virtual_time.ts";

const MIB = 1024 * 1024;

interface Started extends PromiseWithResolvers<Response> {
  readonly message: Uint8Array;
  readonly signal: AbortSignal;
}

function createMemory(limitBytes: number) {
  return {
    large: new RequestMemory(limitBytes),
    small: new RequestMemory(limitBytes),
  };
}

/** Returns the frame of a request that starts with a letter. */
function frameOf(letter: string, size: number): Uint8Array {
  const message = new Uint8Array(size).fill(letter.charCodeAt(0), 0, 1);
  return concatBytes(encodeFrame([message]));
}

/** A connection whose requests are letters. Lowercase ones are pipelined. */
class Fixture {
  readonly time = new VirtualTime();
  readonly started = new Map<string, Started>();
  readonly errors: unknown[] = [];
  readonly connection: ServerConnection;
  isPaused = false;
  isClosed = false;

  /** The throttle delay of each request. */
  throttleMs = 0;

  constructor(readonly memory = createMemory(256 * MIB), subject = "") {
    this.connection = new ServerConnection({
      memory,
      clock: this.time,
      scheduler: this.time,
      handler: {
        requestBytesMax: 32 * MIB,
        isPipelined: ([letter = 0]) => letter >= 0x61,
        subject,
        waitForCharges: () => undefined,
        throttle: () => {
          const dueMs = this.time.monotonicMs() + this.throttleMs;
          return {
            getRemainingMs: () => Math.max(0, dueMs - this.time.monotonicMs()),
          };
        },
        handle: (message, signal) => {
          const [letter = 0] = message;
          const started = {
            ...Promise.withResolvers<Response>(),
            message,
            signal,
          };
          this.started.set(String.fromCharCode(letter), started);
          return started.promise;
        },
        onError: (error) => this.errors.push(error),
      },
      socket: {
        wake: () => undefined,
        pause: () => this.isPaused = true,
        resume: () => this.isPaused = false,
        destroy: () => this.disconnect(),
      },
    });
  }

  /** The letters of the requests that have started, in order. */
  get order(): string {
    return [...this.started.keys()].join("");
  }

  /** The memory that all connections hold. */
  get heldBytes(): number {
    return this.memory.large.heldBytes + this.memory.small.heldBytes;
  }

  send(letters: string, size = 1): void {
    for (const letter of letters) this.receive(frameOf(letter, size));
  }

  receive(bytes: Uint8Array): void {
    this.connection.receive(bytes, this.time.monotonicMs());
  }

  /** Completes requests, each with its letter as the response. */
  async respond(letters: string, size = 1): Promise<void> {
    for (const letter of letters) {
      this.started.get(letter)!.resolve([
        new Uint8Array(size).fill(letter.charCodeAt(0), 0, 1),
      ]);
      await settle();
    }
  }

  /** Takes the output, and returns the letters of its responses. */
  read(): string {
    const parts: Uint8Array[] = [];
    while (this.connection.queuedBytes > 0) {
      parts.push(...this.connection.takeOutput());
    }
    const bytes = concatBytes(parts);
    return new TextDecoder().decode(bytes).replace(/[^a-z]/gi, "");
  }

  disconnect(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.connection.close(new ProglogError("unavailable", "closed"));
  }
}

Deno.test("ServerConnection starts pipelined requests together and responds in order", async () => {
  const fixture = new Fixture();
  fixture.send("abc");
  assert.equal(fixture.order, "abc");
  await fixture.respond("c");
  fixture.started.get("b")!.resolve(undefined);
  assert.equal(fixture.read(), "");
  await fixture.respond("a");
  assert.equal(fixture.read(), "ac");
  assert.equal(fixture.heldBytes, 0);
});

Deno.test("ServerConnection runs any other request alone", async () => {
  const fixture = new Fixture();
  fixture.send("aXYbc");
  for (
    const [letter, order] of [["a", "a"], ["X", "aX"], ["Y", "aXY"]] as const
  ) {
    assert.equal(fixture.order, order);
    await fixture.respond(letter);
  }
  assert.equal(fixture.order, "aXYbc");
});

Deno.test("ServerConnection stops reading while too many bytes are in flight", async () => {
  const fixture = new Fixture();
  fixture.send("abc", IN_FLIGHT_BYTES_MAX / 2);
  assert.deepEqual([fixture.order, fixture.isPaused], ["ab", true]);
  await fixture.respond("ab");
  assert.deepEqual([fixture.order, fixture.isPaused], ["abc", false]);
});

Deno.test("ServerConnection starts no request while too many responses are unsent", async () => {
  const fixture = new Fixture();
  fixture.send("XY");
  await fixture.respond("X", IN_FLIGHT_BYTES_MAX);
  assert.equal(fixture.order, "X");
  fixture.read();
  await settle();
  assert.equal(fixture.order, "XY");
});

Deno.test("takeOutput() returns a large response in parts, and counts the rest as queued", async () => {
  const { connection, started } = new Fixture();
  connection.receive(concatBytes(encodeFrame([Uint8Array.of(0x58)])), 0);
  const chunks = [1, 2, 3].map((n) =>
    new Uint8Array(WRITE_BYTES_TARGET).fill(n)
  );
  started.get("X")!.resolve(chunks);
  await settle();
  const parts = [concatBytes(connection.takeOutput())];
  assert.equal(connection.queuedBytes, 2 * WRITE_BYTES_TARGET);
  while (connection.queuedBytes > 0) {
    parts.push(concatBytes(connection.takeOutput()));
  }
  assert.equal(parts.length, 3);
  assert.deepEqual(concatBytes(parts), concatBytes(encodeFrame(chunks)));
});

Deno.test("ServerConnection stops pipelining when the shared memory is half used", async () => {
  const memory = createMemory(4 * MIB);
  const [first, second] = [new Fixture(memory), new Fixture(memory)];
  first.send("a", 2 * MIB);
  second.send("ab", MIB);
  assert.equal(second.order, "a");
  await second.respond("a");
  assert.equal(second.order, "ab");
});

Deno.test("ServerConnection reads large requests in order of arrival when memory is short", async () => {
  const memory = createMemory(MIB);
  const fixtures = [1, 2, 3].map(() => new Fixture(memory));
  const frame = frameOf("a", 2 * MIB);
  const half = frame.length / 2;
  for (const fixture of fixtures) fixture.receive(frame.subarray(0, half));
  const small = new Fixture(memory);
  small.send("X");
  assert.equal(small.order, "X");
  for (const [turn, fixture] of fixtures.entries()) {
    assert.deepEqual(
      fixtures.map(({ isPaused }) => isPaused),
      fixtures.map((_, index) => index > turn),
    );
    fixture.receive(frame.subarray(half));
    await fixture.respond("a");
    assert.deepEqual([fixture.read(), fixture.isClosed], ["a", false]);
  }
  assert.equal(small.heldBytes, 0);
});

Deno.test("ServerConnection closes only if it keeps others waiting for memory", async (t) => {
  const frame = frameOf("a", 12 * MIB);
  const sendStart = (holder: Fixture) =>
    holder.receive(frame.subarray(0, READ_AHEAD_BYTES + 4));
  const rows = {
    "a silent client": [true, sendStart, 0],
    "a slow client": [true, sendStart, MIB / 2],
    "a steady client": [false, sendStart, 2 * MIB],
    "an exclusive request": [true, (f: Fixture) => f.send("X", MIB), 0],
    "a pipelined request": [false, (f: Fixture) => f.send("a", MIB), 0],
  } as const;
  for (
    const [name, [isClosed, hold, bytesPerInterval]] of Object.entries(rows)
  ) {
    await t.step(name, async () => {
      const memory = createMemory(MIB);
      const [holder, waiter] = [new Fixture(memory), new Fixture(memory)];
      hold(holder);
      holder.time.advance(3 * PROGRESS_INTERVAL_MS);
      assert.equal(holder.isClosed, false);
      waiter.send("b", MIB);
      for (let n = 0; n < 3; n++) {
        holder.receive(new Uint8Array(bytesPerInterval));
        holder.time.advance(PROGRESS_INTERVAL_MS);
      }
      holder.started.get("X")?.resolve(undefined);
      await settle();
      assert.equal(holder.isClosed, isClosed);
      assert.equal(waiter.order, isClosed ? "b" : "");
    });
  }
});

Deno.test("ServerConnection holds no shared memory while it is throttled", () => {
  const fixture = new Fixture();
  fixture.throttleMs = 2 * IDLE_TIMEOUT_MS;
  fixture.send("a", MIB);
  fixture.time.advance(IDLE_TIMEOUT_MS);
  fixture.connection.ping();
  const { order, isPaused, isClosed, heldBytes } = fixture;
  assert.deepEqual(
    [order, isPaused, isClosed, heldBytes],
    ["", true, false, 0],
  );
  fixture.time.advance(IDLE_TIMEOUT_MS);
  assert.deepEqual([fixture.order, fixture.isPaused], ["a", false]);
});

Deno.test("ServerConnection bounds what a disconnected client leaves behind", () => {
  const memory = createMemory(1);
  const [holder, waiter] = [new Fixture(memory), new Fixture(memory)];
  holder.send("a");
  waiter.send("b");
  const throttled = new Fixture();
  throttled.throttleMs = 2 * IDLE_TIMEOUT_MS;
  throttled.send("b");
  for (
    const [fixture, reason] of [
      [waiter, /memory/],
      [throttled, /quota/],
    ] as const
  ) {
    fixture.disconnect();
    assert.deepEqual([fixture.order, fixture.time.timerCount], ["", 0]);
    assert.match(String(fixture.errors), reason);
  }
  assert.deepEqual([memory.small.hasWaiters, throttled.heldBytes], [false, 0]);
});

Deno.test("ServerConnection completes only the pipelined requests of a client that has left", async () => {
  const fixture = new Fixture();
  fixture.send("XYa");
  fixture.disconnect();
  const waiting = fixture.started.get("X")!;
  waiting.reject(waiting.signal.reason);
  await settle();
  assert.equal(fixture.order, "Xa");
  assert.equal(waiting.signal.aborted, true);
  assert.equal(fixture.started.get("a")!.signal.aborted, false);
  await fixture.respond("a");
  assert.deepEqual(
    [fixture.errors, fixture.read(), fixture.heldBytes],
    [[], "", 0],
  );
});

Deno.test("ServerConnection sends no later response after a handler fails", async () => {
  const fixture = new Fixture();
  const error = new Error("bug");
  fixture.send("ab");
  await fixture.respond("b");
  fixture.started.get("a")!.reject(error);
  await settle();
  assert.deepEqual(
    [fixture.isClosed, fixture.errors, fixture.read()],
    [true, [
      error,
    ], ""],
  );
});

Deno.test("ServerConnection reports the bug of a handler whose client has left", async () => {
  const fixture = new Fixture();
  const error = new Error("bug");
  fixture.send("X");
  fixture.disconnect();
  fixture.started.get("X")!.reject(error);
  await settle();
  assert.deepEqual(fixture.errors, [error]);
});

Deno.test("ServerConnection responds to the requests before an oversized one, then closes", async () => {
  const fixture = new Fixture();
  fixture.send("a");
  fixture.receive(Uint8Array.of(2, 0, 0, 1));
  fixture.send("b");
  await fixture.respond("a");
  assert.deepEqual(
    [fixture.order, fixture.read(), fixture.errors.length],
    ["a", "a", 1],
  );
  assert.equal(fixture.connection.isDone, true);
  fixture.time.advance(1_000);
  assert.equal(fixture.isClosed, true);
});

Deno.test("drain() waits for pipelined requests and aborts a waiting one", async () => {
  const [producer, consumer] = [new Fixture(), new Fixture()];
  producer.send("aX");
  consumer.send("X");
  for (const { connection } of [producer, consumer]) connection.drain();
  assert.deepEqual([producer.isClosed, consumer.isClosed], [false, true]);
  assert.equal(consumer.started.get("X")!.signal.aborted, true);
  await producer.respond("a");
  assert.deepEqual(
    [producer.order, producer.read(), producer.connection.isDone],
    ["a", "a", true],
  );
});

Deno.test("ping() closes an idle connection, but not one whose request waits", () => {
  const [idle, waiting] = [new Fixture(), new Fixture()];
  waiting.send("X");
  for (
    const [delayMs, isClosed] of [
      [IDLE_TIMEOUT_MS - 1, false],
      [1, true],
    ] as const
  ) {
    for (const { time, connection } of [idle, waiting]) {
      time.advance(delayMs);
      connection.ping();
    }
    assert.deepEqual([idle.isClosed, waiting.isClosed], [isClosed, false]);
  }
});

Deno.test("ServerConnection shares memory among subjects, not among connections", async () => {
  const memory = createMemory(1);
  const fixtures = ["busy", "busy", "busy", "other"].map((subject) =>
    new Fixture(memory, subject)
  );
  for (const fixture of fixtures) fixture.send("a");
  for (const fixture of fixtures.slice(0, 2)) await fixture.respond("a");
  assert.deepEqual(fixtures.map(({ order }) => order), ["a", "a", "", "a"]);
});

Deno.test("ServerConnection frees a large request without the input that follows it", async () => {
  const fixture = new Fixture();
  const input = concatBytes([frameOf("a", MIB), frameOf("B", 1)]);
  fixture.receive(input.subarray(0, MIB / 2));
  fixture.receive(input.subarray(MIB / 2));
  const { message } = fixture.started.get("a")!;
  assert.equal(message.length, MIB);
  await fixture.respond("a");
  assert.deepEqual([message.length, fixture.order], [0, "aB"]);
});
