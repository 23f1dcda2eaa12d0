/** Tests a worker that starts while no agent responds, in virtual time. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { ProglogClient } from "../../../net/client/client.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { withClient } from "../service/atomic_writes/fixture.ts";

const TIMEOUT_MS = 1_000;
const QUIET = { onWarning() {} };

/** Starts each kind of worker, and resolves when it ends. */
const WORKERS = {
  log: (client, handler, options) =>
    client.work({ log: "jobs", queue: "log", ...options }).run(handler),
  topic: (client, handler, options) =>
    client.topic("jobs").work({ queue: "topic", ...options }).run(handler),
  queue: (client, handler, options) =>
    client.queue("jobs").work(handler, options).finished,
};

/** Returns a client whose connections fail with `getError()`, unless that is undefined. */
function connect({ cluster }, getError, reconnectTimeoutMs = Infinity) {
  const { time } = cluster.world;
  const client = new ProglogClient({
    addresses: ["a:1", "b:1", "c:1"],
    dial(address) {
      const error = getError();
      if (error !== undefined) return Promise.reject(error);
      const client = cluster.node(address[0]).grpcClient("bob");
      return Promise.resolve({ client, close: () => undefined });
    },
    ...{ clock: time, scheduler: time, random: new SeededRandom(4) },
    ...{ timeoutMs: TIMEOUT_MS, reconnectTimeoutMs },
  });
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.close() });
}

function connectError(code, kind) {
  return new ProglogError(code, "Cannot connect", { details: { kind } });
}

Deno.test("a worker waits for the first agent, with a warning", () =>
  withClient(async (producer, fixture) => {
    await producer.queue("jobs").add(1);
    for (const [name, start] of Object.entries(WORKERS)) {
      let error = connectError("unavailable", "refused");
      await using client = connect(fixture, () => error);
      const stop = new AbortController();
      const warnings = [];
      const ended = start(client, () => stop.abort(), {
        signal: stop.signal,
        onWarning: ({ message }) => warnings.push(message),
      });
      await Promise.race([ended, fixture.sleep(5 * TIMEOUT_MS)]);
      assert.match(warnings[0], /Cannot connect/, name);
      error = undefined;
      await ended;
      assert.equal(stop.signal.aborted, true, name);
    }
  }));

Deno.test("a worker that waits for the first agent can be stopped, and fails on lasting errors", () =>
  withClient(async (_client, fixture) => {
    const refused = connectError("unavailable", "refused");
    const handler = () => assert.fail("there is no job");
    for (const [name, start] of Object.entries(WORKERS)) {
      await using client = connect(fixture, () => refused);
      const stop = new AbortController();
      const ended = start(client, handler, { ...QUIET, signal: stop.signal });
      await Promise.race([ended, fixture.sleep(2 * TIMEOUT_MS)]);
      stop.abort();
      await ended;
      for (
        const [error, reconnectTimeoutMs] of [
          [refused, TIMEOUT_MS],
          [connectError("unauthenticated", "server_untrusted")],
          [connectError("unavailable", "handshake_closed")],
          [connectError("unavailable", "wants_tls")],
          [connectError("unavailable", "no_tls")],
        ]
      ) {
        await using failing = connect(fixture, () => error, reconnectTimeoutMs);
        const { code } = error;
        await assert.rejects(start(failing, handler, QUIET), { code }, name);
      }
    }
  }));
