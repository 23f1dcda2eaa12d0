/**
 * Tests the reconnect policy of consumers and subscriptions on a simulated
 * clock.
 */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { ProglogClient } from "../../../net/client/client.ts";
import { tryToStatusError } from "../../../net/rpc/error_status.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { makeGrpcPair } from "../../support/grpc_pair.ts";
import { CLIENT, MemoryCluster } from "../../support/memory_cluster.ts";

const TIMEOUT_MS = 10_000;
const OUTAGE_MS = 600_000;

const READERS = {
  "a following consumer": (client, options) =>
    client.consume({ follow: true, ...options }),
  "a subscription": (client, options) =>
    client.subscribe({ cursor: "billing", ...options }).batches(),
};

/**
 * Creates a client and a fake agent that sends one response per stream.
 * `agent.state` selects how the agent fails.
 */
function setUp(reconnectTimeoutMs = Infinity) {
  const cluster = new MemoryCluster(["a"]);
  const { time } = cluster;
  const node = cluster.node("a");
  const connections = [];
  const agent = {
    state: "up" as "up" | "down" | "silent" | "throttling",
    streamCount: 0,
    become(state) {
      agent.state = state;
      for (const close of connections.splice(0)) close();
    },
  };
  const stream = (kind) => ({
    kind,
    handle(_request, sink) {
      if (agent.state === "throttling") {
        const details = { retry_after_ms: 3 * TIMEOUT_MS };
        agent.streamCount += 1;
        throw new ProglogError("overloaded", "throttled", { details });
      }
      if (agent.state === "up") {
        agent.streamCount += 1;
        sink.send(new Uint8Array(0));
      }
      return new Promise(() => {});
    },
  });
  const client = new ProglogClient({
    addresses: ["a"],
    dial() {
      if (agent.state === "down") {
        return Promise.reject(new ProglogError("unavailable", "refused"));
      }
      const methods = new Map([
        ...node.methods,
        ["/log.v1.Log/ConsumeStream", stream("server_stream")],
        ["/proglog.v1.Consumers/Subscribe", stream("bidi")],
      ]);
      const pair = makeGrpcPair({
        methods,
        mapError: tryToStatusError,
        peer: CLIENT,
        world: time,
      });
      const close = () =>
        pair.clientWire.close(new ProglogError("unavailable", "reset"));
      connections.push(close);
      return Promise.resolve({ client: pair.client, close });
    },
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
    timeoutMs: TIMEOUT_MS,
    reconnectTimeoutMs,
  });
  const sleep = (ms) => new Promise<void>((done) => time.after(ms, done));
  /**
   * Starts a reader, and returns an object that records how and when it ends.
   */
  const watch = (reader) => {
    const seen = { result: "running", atMs: NaN };
    const end = (result) =>
      Object.assign(seen, { result, atMs: time.monotonicMs() });
    reader.next().then(() => end("stopped"), (error) => end(error.code));
    return seen;
  };
  return { time, node, agent, client, sleep, watch };
}

for (const [name, read] of Object.entries(READERS)) {
  for (const state of ["down", "silent"]) {
    Deno.test(`${name} reconnects to an agent that was ${state} for ten minutes`, async () => {
      const { agent, client, sleep, watch } = setUp();
      await using _ = client;
      const seen = watch(read(client, {}));
      await sleep(100);
      agent.become(state);
      await sleep(OUTAGE_MS);
      agent.state = "up";
      await sleep(2 * TIMEOUT_MS);
      assert.equal(seen.result, "running");
      assert.equal(agent.streamCount, 2);
    });
  }

  Deno.test(`${name} fails at the timeout if it never reaches an agent`, async () => {
    const { agent, client, sleep, watch } = setUp();
    await using _ = client;
    agent.become("down");
    const seen = watch(read(client, {}));
    await sleep(2 * TIMEOUT_MS);
    assert.deepEqual(seen, { result: "unavailable", atMs: TIMEOUT_MS });
  });

  Deno.test(`${name} gives up after its own reconnectTimeoutMs, or else the client's`, async () => {
    for (const [own, expectedMs] of [[undefined, 30_000], [2_000, 2_000]]) {
      const { time, agent, client, sleep, watch } = setUp(30_000);
      await using _ = client;
      const seen = watch(read(client, { reconnectTimeoutMs: own }));
      await sleep(100);
      const atMs = time.monotonicMs() + expectedMs;
      agent.become("down");
      await sleep(60_000);
      assert.equal(seen.result, "unavailable");
      assert.ok(Math.abs(seen.atMs - atMs) < 1, `${seen.atMs}`);
    }
  });

  Deno.test(`${name} respects a retry delay that exceeds the timeout`, async () => {
    const { agent, client, sleep, watch } = setUp();
    await using _ = client;
    const seen = watch(read(client, {}));
    await sleep(100);
    agent.become("throttling");
    await sleep(7 * TIMEOUT_MS);
    assert.equal(seen.result, "running");
    assert.equal(agent.streamCount, 1 + 3);
  });

  Deno.test(`${name} stops immediately if its signal is aborted during an outage`, async () => {
    for (const state of ["down", "silent", "throttling"]) {
      const { time, agent, client, sleep, watch } = setUp();
      await using _ = client;
      const stop = new AbortController();
      const seen = watch(read(client, { signal: stop.signal }));
      await sleep(100);
      agent.become(state);
      await sleep(25_000);
      const atMs = time.monotonicMs();
      stop.abort();
      await sleep(TIMEOUT_MS);
      assert.deepEqual(seen, { result: "stopped", atMs }, state);
    }
  });

  Deno.test(`${name} ends if its client is closed`, async () => {
    for (const state of ["up", "down"]) {
      const { agent, client, sleep, watch } = setUp();
      const seen = watch(read(client, {}));
      await sleep(100);
      agent.become(state);
      await sleep(5_000);
      await client.close();
      await sleep(2_000);
      const result = name === "a subscription" ? "stopped" : "unavailable";
      assert.equal(seen.result, result, state);
    }
  });

  Deno.test(`${name} ends if another cluster takes the address`, async () => {
    const { node, agent, client, sleep, watch } = setUp();
    await using _ = client;
    node.belongTo("red");
    const seen = watch(read(client, {}));
    await sleep(100);
    agent.become("down");
    await sleep(25_000);
    node.belongTo("blue");
    agent.become("up");
    await sleep(2 * TIMEOUT_MS);
    assert.equal(seen.result, "wrong_cluster");
  });
}

Deno.test("a subscription that is disposed during an outage does not subscribe again", async () => {
  const { agent, client, sleep, watch } = setUp();
  await using _ = client;
  const subscription = client.subscribe({ cursor: "billing" });
  const seen = watch(subscription.batches());
  await sleep(100);
  agent.become("down");
  await sleep(5_000);
  await subscription[Symbol.asyncDispose]();
  agent.become("up");
  await sleep(TIMEOUT_MS);
  assert.equal(seen.result, "stopped");
  assert.equal(agent.streamCount, 1);
});

Deno.test("an idle producer survives outages, and gives each batch the whole timeout", async (t) => {
  const idlePeriods = {
    "two lost connections": async ({ agent, sleep }) => {
      agent.become("up");
      await sleep(2 * TIMEOUT_MS);
      agent.become("up");
      await sleep(100);
    },
    "an outage that ends after the send": async ({ time, agent, sleep }) => {
      agent.become("down");
      await sleep(OUTAGE_MS);
      time.after(TIMEOUT_MS / 2, () => agent.state = "up");
    },
  };
  for (const [name, idle] of Object.entries(idlePeriods)) {
    await t.step(name, async () => {
      const fixture = setUp();
      await using client = fixture.client;
      await using producer = client.producer();
      assert.equal((await producer.send("one")).offset, 0);
      await idle(fixture);
      assert.equal((await producer.send("two")).offset, 1);
    });
  }
});
