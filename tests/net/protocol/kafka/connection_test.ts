/** Tests the order of requests and responses, and the limits of a connection. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes.ts";
import { ProglogError } from "../../../../core/errors.ts";
import {
  IDLE_TIMEOUT_MS,
  IN_FLIGHT_BYTES_MAX,
  type Response,
  ServerConnection,
  WRITE_BYTES_TARGET,
} from "../../../../net/protocol/kafka/connection.ts";
import { encodeFrame } from "../../../../net/protocol/kafka/frame.ts";
import { MemoryBudget } from "../../../../net/transport/memory_budget.ts";
import { settle, VirtualTime } from "../../../support/virtual_time.ts";

const MIB = 1024 * 1024;

interface Started extends PromiseWithResolvers<Response> {
  readonly signal: AbortSignal;
}

/** A connection whose requests are letters. Lowercase ones are pipelined. */
class Fixture {
  readonly time = new VirtualTime();
  readonly started = new Map<string, Started>();
  readonly errors: unknown[] = [];
  readonly connection: ServerConnection;
  isPaused = false;
  isClosed = false;

  constructor(readonly budget = new MemoryBudget(256 * MIB)) {
    this.connection = new ServerConnection({
      budget,
      clock: this.time,
      scheduler: this.time,
      handler: {
        requestBytesMax: 32 * MIB,
        isPipelined: ([letter = 0]) => letter >= 0x61,
        handle: ([letter = 0], signal) => {
          const started = { ...Promise.withResolvers<Response>(), signal };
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

  send(letters: string, size = 1): void {
    for (const letter of letters) {
      const message = new Uint8Array(size).fill(letter.charCodeAt(0), 0, 1);
      this.receive(concatBytes(encodeFrame([message])));
    }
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
    const bytes = concatBytes(this.connection.takeOutput());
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
  assert.equal(fixture.budget.heldBytes, 0);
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
  fixture.connection.takeOutput();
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

Deno.test("ServerConnection stops pipelining when the shared budget is half used", async () => {
  const budget = new MemoryBudget(4 * MIB);
  const [large, small] = [new Fixture(budget), new Fixture(budget)];
  large.send("a", 3 * MIB);
  small.send("ab");
  assert.equal(small.order, "a");
  await small.respond("a");
  assert.equal(small.order, "ab");
});

Deno.test("ServerConnection evicts the largest incomplete request when the budget is exceeded", () => {
  const budget = new MemoryBudget(4 * MIB);
  const [large, small] = [new Fixture(budget), new Fixture(budget)];
  large.receive(new Uint8Array(3 * MIB).fill(1, 0, 1));
  small.receive(new Uint8Array(2 * MIB).fill(1, 0, 1));
  assert.deepEqual([large.isClosed, small.isClosed], [true, false]);
  assert.match(String(large.errors), /memory/);
  assert.equal(budget.heldBytes, 2 * MIB);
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
  assert.deepEqual([fixture.errors, fixture.read(), fixture.budget.heldBytes], [
    [],
    "",
    0,
  ]);
});

Deno.test("ServerConnection sends no later response after a handler fails", async () => {
  const fixture = new Fixture();
  const error = new Error("bug");
  fixture.send("ab");
  await fixture.respond("b");
  fixture.started.get("a")!.reject(error);
  await settle();
  assert.deepEqual([fixture.isClosed, fixture.errors, fixture.read()], [true, [
    error,
  ], ""]);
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
  assert.deepEqual([fixture.order, fixture.read(), fixture.errors.length], [
    "a",
    "a",
    1,
  ]);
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
  assert.deepEqual([
    producer.order,
    producer.read(),
    producer.connection.isDone,
  ], ["a", "a", true]);
});

Deno.test("ping() closes an idle connection, but not one whose request waits", () => {
  const [idle, waiting] = [new Fixture(), new Fixture()];
  waiting.send("X");
  for (
    const [delayMs, isClosed] of [[IDLE_TIMEOUT_MS - 1, false], [
      1,
      true,
    ]] as const
  ) {
    for (const { time, connection } of [idle, waiting]) {
      time.advance(delayMs);
      connection.ping();
    }
    assert.deepEqual([idle.isClosed, waiting.isClosed], [isClosed, false]);
  }
});
