/**
 * Tests that every call respects its timeout under every kind of server
 * failure.
 */
import assert from "node:assert/strict";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { ProglogClient } from "../../../net/client/client.ts";
import type { PooledConnection } from "../../../net/protocol/grpc/connection_pool.ts";
import { RecordBuilder } from "../../../net/client/records.ts";
import type { MethodHandler } from "../../../net/protocol/grpc/types.ts";
import { KeyOperation } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { makeGrpcPair } from "../../support/grpc_pair.ts";
import { CLIENT, MemoryCluster } from "../../support/memory_cluster.ts";
import { SeededRandom } from "../../sim/world/random.ts";

/** The simulated time limit of one connection attempt. */
const CONNECT_TIMEOUT_MS = 3_000;
const BARRIER_TIMEOUT_MS = 5_000;
/** Tolerance for the granularity of deadline timers. */
const SLACK_MS = 100;

type Dial = (
  cluster: MemoryCluster,
  address: string,
) => Promise<PooledConnection>;

function sleep({ time }: MemoryCluster, ms: number): Promise<void> {
  return new Promise((done) => time.after(ms, done));
}

/** Connects to an agent whose read barriers time out. */
function withoutQuorum(
  cluster: MemoryCluster,
  address: string,
): Promise<PooledConnection> {
  const node = cluster.node(address);
  node.readBarrier = async () => {
    await sleep(cluster, BARRIER_TIMEOUT_MS);
    throw new ProglogError("unavailable", "no leader responds");
  };
  return node.dial(CLIENT);
}

/**
 * Returns a connection to a paused process: it stays open, but nothing
 * responds.
 */
function pausedConnection(cluster: MemoryCluster): PooledConnection {
  const { methods } = cluster.node("a");
  const paths = [...methods];
  const silent = new Map<string, MethodHandler>(
    paths.map(([path, { kind }]) => [path, handlerThatHangs(kind)]),
  );
  const { client } = makeGrpcPair({ methods: silent, world: cluster.time });
  return { client, close: () => undefined };
}

function handlerThatHangs(kind: MethodHandler["kind"]): MethodHandler {
  const handle = () => new Promise<never>(() => undefined);
  return { kind, handle } as MethodHandler;
}

const FAILURES: Readonly<Record<string, Dial>> = {
  "no agent": () => Promise.reject(new ProglogError("unavailable", "refused")),
  "no quorum": (cluster, address) => {
    cluster.leader = undefined;
    return withoutQuorum(cluster, address);
  },
  "a paused agent": (cluster) => Promise.resolve(pausedConnection(cluster)),
  "a paused leader": (cluster, address) =>
    address === "a"
      ? Promise.resolve(pausedConnection(cluster))
      : withoutQuorum(cluster, address),
  "a black hole": async (cluster) => {
    await sleep(cluster, CONNECT_TIMEOUT_MS);
    throw new ProglogError("unavailable", "the server does not respond");
  },
};

const CALLS: Readonly<
  Record<string, (client: ProglogClient) => Promise<unknown>>
> = {
  produce: (client) => client.produce(record()),
  producer: async (client) => {
    const producer = client.producer();
    producer.send(record()).catch(() => undefined);
    await producer.close();
  },
  "consume local": (client) => drain(client, { consistency: "local" }),
  "consume leader": (client) => drain(client, { consistency: "leader" }),
  "consume linearizable": (client) =>
    drain(client, { consistency: "linearizable" }),
  "consume linearizable, following": (client) =>
    drain(client, { consistency: "linearizable", follow: true }),
  servers: (client) => client.servers(),
  status: (client) => client.status(),
  members: (client) => client.members(),
  trim: (client) => client.trim({ log: "default", before: 1 }),
  transferLeader: (client) => client.transferLeader({}),
  removeNode: (client) => client.removeNode({ node: "b" }),
  gossipKey: (client) =>
    client.gossipKey({ operation: KeyOperation.LIST, key: "" }),
};

function record() {
  const builder = new RecordBuilder();
  builder.add({ value: Uint8Array.of(1) });
  return builder.take();
}

async function drain(
  client: ProglogClient,
  range: Parameters<ProglogClient["consume"]>[0],
): Promise<void> {
  for await (const batch of client.consume(range)) assert.ok(batch.count > 0);
}

interface Measurement {
  readonly elapsedMs: number;
  /** The call's error; undefined if it succeeded. */
  readonly failure: ProglogError | undefined;
}

/** Runs a call, and returns its duration and its `ProglogError`, if any. */
async function measureCall(
  dial: Dial,
  call: (client: ProglogClient) => Promise<unknown>,
  timeoutMs: number,
): Promise<Measurement> {
  const cluster = new MemoryCluster(["a", "b"]);
  const client = new ProglogClient({
    addresses: ["b", "a"],
    dial: (address) => dial(cluster, address),
    clock: cluster.time,
    scheduler: cluster.time,
    random: new SeededRandom(1),
    timeoutMs,
  });
  const fromMs = cluster.time.monotonicMs();
  let failure: ProglogError | undefined;
  try {
    await call(client);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    failure = error;
  }
  const elapsedMs = cluster.time.monotonicMs() - fromMs;
  await client.close();
  return { elapsedMs, failure };
}

for (const [condition, dial] of Object.entries(FAILURES)) {
  Deno.test(`no call exceeds its timeout under the failure "${condition}"`, async () => {
    for (const [name, call] of Object.entries(CALLS)) {
      for (const timeoutMs of [1_000, 7_000]) {
        const { elapsedMs } = await measureCall(dial, call, timeoutMs);
        assert.ok(
          elapsedMs <= timeoutMs + SLACK_MS,
          `${name} took ${elapsedMs} ms of ${timeoutMs}`,
        );
      }
    }
  });
}

Deno.test("a consistent read that times out reports that there is no leader", async () => {
  const dial = FAILURES["no quorum"]!;
  const read = CALLS["consume linearizable"]!;
  const { failure } = await measureCall(dial, read, 1_000);
  assert.match(
    failure?.message,
    /^Timed out after 1000 ms .*no node knows of a leader/,
  );
  const local = await measureCall(dial, CALLS["consume local"]!, 1_000);
  assert.equal(local.failure, undefined);
});

/** Dials like `createClient`, to an agent that is frozen until `resumesAtMs`. */
function frozenUntil(resumesAtMs: number): Dial {
  return async (cluster, address) => {
    if (cluster.time.monotonicMs() >= resumesAtMs) {
      return await cluster.node(address).dial(CLIENT);
    }
    await sleep(cluster, CONNECT_TIMEOUT_MS);
    throw new ProglogError("unavailable", "no response", {
      details: { kind: "silent" },
    });
  };
}

const SLOW_AGENTS: Readonly<Record<string, Dial>> = {
  "is frozen for 40 s": frozenUntil(40_000),
  "is frozen for 40 s while the other one is down": (cluster, address) =>
    address === "a"
      ? frozenUntil(40_000)(cluster, address)
      : sleep(cluster, 5_000).then(() =>
        FAILURES["no agent"]!(cluster, address)
      ),
  "takes 5 s for every response": (cluster, address) => {
    cluster.node(address).delayMs = 5_000;
    return cluster.node(address).dial(CLIENT);
  },
};

for (const [condition, dial] of Object.entries(SLOW_AGENTS)) {
  Deno.test(`calls with a timeout of 60 s wait for an agent that ${condition}`, async () => {
    for (
      const name of [
        "produce",
        "producer",
        "consume local",
        "servers",
        "status",
      ]
    ) {
      const { failure } = await measureCall(dial, CALLS[name]!, 60_000);
      assert.equal(failure?.message, undefined, name);
    }
  });
}

Deno.test("a unary call fails at the timeout for a silent agent, and immediately for a closed port", async () => {
  const servers = CALLS["servers"]!;
  const silent = await measureCall(frozenUntil(Infinity), servers, 60_000);
  assert.equal(silent.failure?.details["kind"], "silent");
  assert.ok(
    Math.abs(silent.elapsedMs - 60_000) <= SLACK_MS,
    `${silent.elapsedMs} ms`,
  );
  const refused = await measureCall(FAILURES["no agent"]!, servers, 60_000);
  assert.equal(refused.elapsedMs, 0);
});

Deno.test("the time limit for connecting grows while every agent is silent", async () => {
  const cluster = new MemoryCluster(["a"]);
  const factors = [];
  await using client = new ProglogClient({
    addresses: ["a"],
    dial: (address, factor) => {
      factors.push(factor);
      // The handshake takes more than twice the initial time limit.
      return frozenUntil(factor > 2 ? 0 : Infinity)(cluster, address);
    },
    clock: cluster.time,
    scheduler: cluster.time,
    random: new SeededRandom(1),
    timeoutMs: 60_000,
  });
  await client.servers();
  assert.deepEqual(factors, [1, 2, 4]);
});

/** Connects to an agent that lists the servers, and lets every other call wait. */
function onlyListsServers(cluster: MemoryCluster): Promise<PooledConnection> {
  const methods = new Map(
    Array.from(cluster.node("a").methods, ([path, handler]) => [
      path,
      path.endsWith("/GetServers") ? handler : handlerThatHangs(handler.kind),
    ]),
  );
  const { client } = makeGrpcPair({ methods, world: cluster.time });
  return Promise.resolve({ client, close: () => undefined });
}

const DEFAULT_READS = {
  "records()": (client) => client.records().next(),
  "get()": (client) => client.get("key"),
  "topic.records()": (client) => client.topic("default").records().next(),
  "topic.get()": (client) => client.topic("default").get("key"),
};

for (const [name, read] of Object.entries(DEFAULT_READS)) {
  Deno.test(`${name} fails without a leader, and names the local read`, async () => {
    const { failure } = await measureCall(onlyListsServers, read, 1_000);
    assert.match(failure!.message, /consistency "local"/);
    const dial = (cluster) => Promise.resolve(pausedConnection(cluster));
    const { failure: unreached } = await measureCall(dial, read, 1_000);
    assert.doesNotMatch(unreached!.message, /consistency/);
  });
}
