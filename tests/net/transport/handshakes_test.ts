// Tests the limit on concurrent TLS handshakes.

import assert from "node:assert/strict";
import {
  HandshakeLimiter,
  HANDSHAKES_MAX,
  STALL_EVICTION_RATE,
  STALL_TIMEOUT_MS,
  WAITING_HANDSHAKES_MAX,
} from "../../../net/transport/tls_server.ts";
import { BATCH_MS } from "../../../net/transport/shared_timer.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function newHandshakes() {
  const time = new VirtualTime();
  const started: string[] = [];
  const rejected: string[] = [];
  const client = (name: string, address: string) => ({
    name,
    socket: { remoteAddress: address },
    reject: () => void rejected.push(name),
  });
  const handshakes = new HandshakeLimiter<ReturnType<typeof client>>(
    time,
    ({ name }) => void started.push(name),
  );
  const enter = (name: string, address = "10.0.0.1") => {
    const connection = client(name, address);
    handshakes.enter(connection);
    return connection;
  };
  const fill = (address?: string) =>
    Array.from({ length: HANDSHAKES_MAX }, (_, n) => enter(`${n}`, address));
  return { time, started, rejected, handshakes, enter, fill };
}

Deno.test("HandshakeLimiter starts the newest waiting connection when a slot becomes free", () => {
  const { started, rejected, handshakes, enter, fill } = newHandshakes();
  const [first] = fill();
  const gone = ["old", "new", "gone"].map((name) => enter(name)).at(-1)!;
  assert.equal(started.length, HANDSHAKES_MAX);
  handshakes.leave(gone);
  handshakes.leave(first!);
  assert.deepEqual(started.slice(HANDSHAKES_MAX), ["new"]);
  assert.deepEqual(rejected, []);
});

Deno.test("HandshakeLimiter evicts a stalled handshake only if another connection is waiting", () => {
  const { time, started, rejected, enter, fill } = newHandshakes();
  fill();
  time.advance(2 * STALL_TIMEOUT_MS);
  assert.deepEqual(rejected, []);
  enter("late");
  assert.deepEqual(rejected, ["0"]);
  assert.equal(started.at(-1), "late");
});

Deno.test("HandshakeLimiter spreads the eviction of stalled handshakes over the stall timeout", () => {
  const { intervalMs, evictionsPerInterval } = STALL_EVICTION_RATE;
  const { time, rejected, enter, fill } = newHandshakes();
  fill();
  for (let n = 0; n < HANDSHAKES_MAX; n++) enter(`waits ${n}`);
  time.advance(STALL_TIMEOUT_MS + BATCH_MS + 1);
  assert.equal(rejected.length, evictionsPerInterval);
  enter("new");
  assert.equal(rejected.length, evictionsPerInterval);
  time.advance(intervalMs);
  assert.equal(rejected.length, 2 * evictionsPerInterval);
  time.advance(STALL_TIMEOUT_MS - 2 * intervalMs);
  assert.equal(rejected.length, HANDSHAKES_MAX);
});

Deno.test("HandshakeLimiter starts a connection from another network while stall evictions are throttled", () => {
  const { time, started, enter, fill } = newHandshakes();
  fill();
  time.advance(2 * STALL_TIMEOUT_MS);
  for (let n = 0; n < HANDSHAKES_MAX; n++) enter(`flood ${n}`);
  enter("client", "10.0.0.2");
  assert.equal(started.at(-1), "client");
});

Deno.test("HandshakeLimiter does not evict handshakes whose input arrived while the process was busy", () => {
  const { time, rejected, handshakes, enter, fill } = newHandshakes();
  const all = fill();
  enter("waits");
  // Simulate input that is read after the timers of the same event loop turn.
  time.after(STALL_TIMEOUT_MS + BATCH_MS, () => {
    for (const connection of all) handshakes.leave(connection);
  });
  time.advance(2 * STALL_TIMEOUT_MS);
  assert.deepEqual(rejected, []);
});

Deno.test("HandshakeLimiter shares its slots fairly among networks", () => {
  const { started, rejected, enter, fill } = newHandshakes();
  fill();
  enter("waits");
  for (let n = 0; n < HANDSHAKES_MAX; n++) enter(`other ${n}`, "10.0.0.2");
  const others = started.filter((name) => name.startsWith("other"));
  assert.equal(others.length, HANDSHAKES_MAX / 2);
  assert.deepEqual(rejected, others.map((_, n) => `${n}`), "the oldest");
});

Deno.test("HandshakeLimiter evicts the oldest waiting connection when the queue is full", () => {
  const { rejected, enter, fill } = newHandshakes();
  fill();
  for (let n = 0; n < WAITING_HANDSHAKES_MAX; n++) enter(`waits ${n}`);
  assert.deepEqual(rejected, []);
  enter("one more");
  assert.deepEqual(rejected, ["waits 0"]);
});
