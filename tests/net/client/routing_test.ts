/** Tests routing and failover of the client against an in-memory cluster. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { offset } from "../../../core/ids.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import { ProglogClient } from "../../../net/client/client.ts";
import type { ConsumeRange } from "../../../net/client/consumer.ts";
import { RecordBuilder } from "../../../net/client/records.ts";
import { makeGrpcPair } from "../../support/grpc_pair.ts";
import { CLIENT, MemoryCluster } from "../../support/memory_cluster.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { errorWith } from "../../support/errors.ts";

const ABC = ["a", "b", "c"];

async function withCluster(
  run: (cluster: MemoryCluster, client: ProglogClient) => Promise<void>,
  { names = ABC, seeds = ["b"], dialMs = 0, ...more }: {
    names?: string[];
    seeds?: string[];
    dialMs?: number;
    clusterId?: string;
  } = {},
): Promise<void> {
  const cluster = new MemoryCluster(names);
  const client = new ProglogClient({
    addresses: seeds,
    dial: async (address) => {
      if (dialMs > 0) await sleep(cluster, dialMs);
      const node = cluster.nodes.get(address);
      if (node !== undefined) return node.dial(CLIENT);
      throw new ProglogError("unavailable", "no such host");
    },
    clock: cluster.time,
    scheduler: cluster.time,
    random: new SeededRandom(1),
    timeoutMs: 10_000,
    ...more,
  });
  try {
    await run(cluster, client);
  } finally {
    await client.close();
  }
}

function sleep({ time }: MemoryCluster, ms: number): Promise<void> {
  return new Promise((done) => time.after(ms, done));
}

function record(text: string) {
  const builder = new RecordBuilder();
  builder.add({ value: new TextEncoder().encode(text) });
  return builder.take();
}

async function consume(
  client: ProglogClient,
  range: ConsumeRange,
): Promise<string[]> {
  const values: string[] = [];
  for await (const batch of client.consume(range)) {
    const cursor = new RecordCursor(batch.records);
    while (cursor.next()) {
      const value = cursor.bytes.subarray(cursor.valueStart, cursor.valueEnd);
      values.push(new TextDecoder().decode(value));
    }
  }
  return values;
}

const TEN_VALUES = Array.from({ length: 10 }, (_, n) => `r${n}`);

async function fill(cluster: MemoryCluster): Promise<void> {
  for (const value of TEN_VALUES) {
    await cluster.node("a").group.log("default")?.propose(record(value));
  }
}

function countCalls(cluster: MemoryCluster, method: string): string[] {
  return [...cluster.nodes.values()].map(({ name, calls }) =>
    `${name} ${calls.filter((path) => path.endsWith(`/${method}`)).length}`
  );
}

Deno.test("produce() goes to the leader, regardless of the seed address", async () => {
  await withCluster(async (cluster, client) => {
    assert.deepEqual(await client.produce(record("x")), {
      partition: 0,
      offset: 0,
      count: 1,
    });
    assert.deepEqual(await client.produce(record("y")), {
      partition: 0,
      offset: 1,
      count: 1,
    });
    assert.deepEqual(countCalls(cluster, "Produce"), ["a 2", "b 0", "c 0"]);
  });
});

Deno.test("consume() rotates through the followers", async () => {
  await withCluster(async (cluster, client) => {
    await fill(cluster);
    for (let n = 0; n < 4; n++) {
      assert.deepEqual(
        await consume(client, { start: "earliest" }),
        TEN_VALUES,
      );
    }
    assert.deepEqual(countCalls(cluster, "ConsumeStream"), [
      "a 0",
      "b 2",
      "c 2",
    ]);
  });
});

Deno.test('consume() with consistency "leader" goes to the leader', async () => {
  await withCluster(async (cluster, client) => {
    await fill(cluster);
    await consume(client, { start: "earliest", consistency: "leader" });
    assert.deepEqual(countCalls(cluster, "ConsumeStream"), [
      "a 1",
      "b 0",
      "c 0",
    ]);
  });
});

Deno.test("a single server that advertises a different address gets only one connection", async () => {
  const options = { names: ["a"], seeds: ["a"] };
  await withCluster(async (cluster, client) => {
    const node = cluster.node("a");
    Object.assign(node.backend, {
      servers: () => [{ id: "a", rpcAddress: "unheard-of:1", isLeader: true }],
    });
    await client.produce(record("x"));
    assert.deepEqual(await consume(client, { start: "earliest" }), ["x"]);
    assert.equal(node.dialCount, 1);
  }, options);
});

Deno.test("produce() goes through another server when the leader is unreachable", async () => {
  await withCluster(async (cluster, client) => {
    const { dial } = cluster.node("a");
    // The leader is reachable from other nodes, but not from this client.
    cluster.node("a").dial = (peer) =>
      peer.role === "peer"
        ? dial.call(cluster.node("a"), peer)
        : Promise.reject(new ProglogError("unavailable", "filtered"));
    assert.equal((await client.produce(record("x"))).offset, 0);
    assert.equal(cluster.appended[0]?.by, "root");
  });
});

Deno.test("a call fails immediately if every server refuses the connection", async () => {
  await withCluster(async (cluster, client) => {
    for (const node of cluster.nodes.values()) node.isReachable = false;
    await assert.rejects(client.servers(), { message: "refused" });
    assert.deepEqual(cluster.time.waitedMs, []);
  });
});

Deno.test("servers() and status() go to the seed address", async () => {
  await withCluster(async (cluster, client) => {
    assert.deepEqual((await client.servers()).map(({ id }) => id), ABC);
    assert.equal((await client.status()).nodeName, "b");
    assert.deepEqual(countCalls(cluster, "GetStatus"), ["a 0", "b 1", "c 0"]);
  });
});

Deno.test("a Producer follows a leader change without losing or duplicating records", async () => {
  await withCluster(async (cluster, client) => {
    const producer = client.producer();
    cluster.node("a").afterAppend = () => {
      if (cluster.appended.length !== 4) return;
      cluster.leader = "c";
      cluster.node("a").kill();
    };
    const results = TEN_VALUES.map((value) => producer.send(record(value)));
    const offsets = (await Promise.all(results)).map(({ offset }) => offset);
    assert.deepEqual(offsets, TEN_VALUES.map((_, n) => n));
    assert.equal(cluster.appended.length, 10);
    await producer.close();
  });
});

Deno.test("a Producer that the leader has expired continues with a new ID", async () => {
  await withCluster(async (cluster, client) => {
    const producer = client.producer();
    await producer.send(record("one"));
    const [forgotten] = cluster.appended;
    cluster.node("a").beforePropose = ({ producer }) => {
      if (!forgotten?.key.startsWith(`${producer?.id}/`)) return;
      throw outOfOrder(1);
    };
    const results = [producer.send(record("two")), producer.send(record("x"))];
    const offsets = (await Promise.all(results)).map(({ offset }) => offset);
    assert.deepEqual(offsets, [1, 2]);
    assert.equal(cluster.appended.length, 3);
    const keys = cluster.appended.map(({ key }) => key.split("/")[1]);
    assert.deepEqual(keys, ["1", "1", "2"]);
    await producer.close();
  });
});

Deno.test("an expired Producer fails if a request has an unknown outcome", async () => {
  await withCluster(async (cluster, client) => {
    const producer = client.producer();
    await producer.send(record("one"));
    const a = cluster.node("a");
    a.afterAppend = () => {
      a.beforePropose = () => {
        throw outOfOrder(1);
      };
      a.cut();
    };
    await assert.rejects(producer.send(record("two")), {
      code: "out_of_order",
    });
    assert.equal(
      cluster.appended.length,
      2,
      "the record was appended exactly once",
    );
  });
});

function outOfOrder(expectedSequence: number): ProglogError {
  return new ProglogError("out_of_order", "unexpected sequence number", {
    details: { expectedSequence },
  });
}

Deno.test("a Producer waits while there is no leader", async () => {
  await withCluster(async (cluster, client) => {
    cluster.leader = undefined;
    const producer = client.producer();
    const result = producer.send(record("x"));
    cluster.time.after(0, () => cluster.leader = "c");
    assert.equal((await result).offset, 0);
    await producer.close();
  });
});

Deno.test("a Producer moves from a forwarding follower to the new leader", async () => {
  await withCluster(async (cluster, client) => {
    const producer = client.producer();
    await producer.send(record("one"));
    cluster.leader = "c";
    await producer.send(record("two"));
    // The periodic refresh finds the new leader, although no call fails.
    while (!cluster.node("c").calls.includes("/log.v1.Log/ProduceStream")) {
      await producer.send(record("more"));
    }
    const { calls } = cluster.node("c");
    const before = calls.length;
    await producer.send(record("three"));
    assert.equal(calls.length, before);
    await producer.close();
  });
});

Deno.test("a Producer survives a lost connection after a long idle period", async () => {
  await withCluster(async (cluster, client) => {
    const producer = client.producer();
    await producer.send(record("one"));
    await sleep(cluster, 600_000);
    cluster.node("a").cut();
    assert.equal((await producer.send(record("two"))).offset, 1);
    await producer.close();
  });
});

Deno.test("a Producer that times out while connecting opens no stream afterwards", async () => {
  await withCluster(async (cluster, client) => {
    const producer = client.producer();
    await assert.rejects(
      producer.send(record("late")),
      { code: "deadline_exceeded" },
    );
    await assert.rejects(producer.close(), { code: "deadline_exceeded" });
    assert.deepEqual(countCalls(cluster, "ProduceStream"), [
      "a 0",
      "b 0",
      "c 0",
    ]);
  }, { dialMs: 20_000 });
});

Deno.test("consume() resumes at the next offset on another server", async () => {
  await withCluster(async (cluster, client) => {
    await fill(cluster);
    const b = cluster.node("b");
    let reads = 0;
    b.beforeRead = () => {
      if (++reads === 5) b.kill();
    };
    assert.deepEqual(await consume(client, { start: "earliest" }), TEN_VALUES);
    assert.deepEqual(countCalls(cluster, "ConsumeStream"), [
      "a 0",
      "b 1",
      "c 1",
    ]);
  });
});

for (
  const [what, lagsAt] of [
    ["waits for a server that lags behind the records already read", 2],
    ["does not end early when it resumes on a lagging server", 7],
  ] as const
) {
  Deno.test(`consume() ${what}`, async () => {
    await withCluster(async (cluster, client) => {
      await fill(cluster);
      const [b, c] = [cluster.node("b"), cluster.node("c")];
      let reads = 0;
      b.beforeRead = () => {
        if (++reads === 5) b.kill();
      };
      c.lagsAt = lagsAt;
      // A node that lacks the requested offset catches up at a read barrier.
      c.readBarrier = () => {
        c.lagsAt = Infinity;
        return Promise.resolve();
      };
      cluster.node("a").isReachable = false;
      let streams = 0;
      const original = c.group.log;
      Object.assign(c.group, {
        log: (name: string) => {
          if (++streams === 2) c.lagsAt = Infinity;
          return original(name);
        },
      });
      assert.deepEqual(
        await consume(client, { start: "earliest" }),
        TEN_VALUES,
      );
    });
  });
}

Deno.test("consume() fails if the cluster has lost records that it has read", async () => {
  await withCluster(async (cluster, client) => {
    await fill(cluster);
    const b = cluster.node("b");
    let reads = 0;
    b.beforeRead = () => {
      if (++reads < 5) return;
      b.kill();
      // As after a forced election, not even a read barrier finds the records.
      for (const name of ["a", "c"]) cluster.node(name).lagsAt = 2;
    };
    await assert.rejects(consume(client, { start: "earliest" }), {
      code: "offset_out_of_range",
      message: /cluster has lost records/,
    });
  });
});

Deno.test("consume() fails for an offset beyond the end of the log", async () => {
  await withCluster(async (cluster, client) => {
    await fill(cluster);
    await assert.rejects(
      consume(client, { start: "offset", offset: 11 }),
      { code: "offset_out_of_range" },
    );
  });
});

Deno.test("two clients share no routing state", async () => {
  await withCluster(async (first, one) => {
    await withCluster(async (second, two) => {
      first.leader = "c";
      await one.produce(record("x"));
      await two.produce(record("y"));
      assert.deepEqual(countCalls(first, "Produce"), ["a 0", "b 0", "c 1"]);
      assert.deepEqual(countCalls(second, "Produce"), ["a 1", "b 0", "c 0"]);
    });
  });
});

Deno.test("a Producer leaves a hung leader once another server is elected", async () => {
  await withCluster(async (cluster, client) => {
    const producer = client.producer();
    await producer.send(record("one"));
    const hung = Promise.withResolvers<void>();
    cluster.node("a").afterAppend = () => {
      hung.resolve();
      return new Promise(() => undefined);
    };
    const result = producer.send(record("two"));
    await hung.promise;
    cluster.leader = "c";
    const fromMs = cluster.time.monotonicMs();
    assert.equal((await result).offset, 1);
    assert.ok(cluster.time.monotonicMs() - fromMs < 700);
    assert.equal(cluster.appended.length, 2);
    await producer.close();
  });
});

Deno.test("a Producer reports an unknown outcome if a new leader rejects a resent request", async () => {
  await withCluster(async (cluster, client) => {
    const producer = client.producer();
    await producer.send(record("one"));
    const a = cluster.node("a");
    a.afterAppend = () => {
      cluster.leader = "c";
      a.kill();
    };
    for (const name of ["b", "c"]) {
      cluster.node(name).beforePropose = () => {
        throw new ProglogError("overloaded", "full", { outcome: "not_done" });
      };
    }
    const results = await Promise.allSettled(
      ["two", "three"].map((value) => producer.send(record(value))),
    );
    assert.ok(cluster.appended.length > 1);
    for (const result of results) {
      assert.equal(result.status, "rejected");
      assert.equal(result.reason.code, "overloaded");
      assert.equal(result.reason.outcome, "unknown");
    }
  });
});

Deno.test("produce() fails with an unknown outcome when its leader hangs and is replaced", async () => {
  await withCluster(async (cluster, client) => {
    await client.produce(record("one"));
    const fromMs = cluster.time.monotonicMs();
    const a = cluster.node("a");
    a.isHung = true;
    const result = client.produce(record("two"));
    cluster.time.after(300, () => cluster.leader = "c");
    await assert.rejects(result, { code: "unavailable", outcome: "unknown" });
    assert.ok(cluster.time.monotonicMs() - fromMs < 1_500);
    assert.equal((await client.produce(record("three"))).count, 1);
  });
});

Deno.test("produce() waits for a slow server that is still the leader", async () => {
  await withCluster(async (cluster, client) => {
    await client.produce(record("one"));
    cluster.node("a").afterAppend = () => sleep(cluster, 5_000);
    assert.equal((await client.produce(record("two"))).offset, 1);
  });
});

Deno.test("produce() stays with a leader that is also slow to respond to health checks", async () => {
  for (const names of [["a"], ABC]) {
    await withCluster(async (cluster, client) => {
      await client.produce(record("one"));
      cluster.node("a").delayMs = 900;
      cluster.node("a").afterAppend = () => sleep(cluster, 5_000);
      assert.equal((await client.produce(record("two"))).offset, 1);
    }, { names, seeds: ["a"] });
  }
});

Deno.test("a client goes through another server if connecting to the leader hangs", async () => {
  await withCluster(async (cluster, client) => {
    const a = cluster.node("a");
    const { dial } = a;
    a.dial = async (peer) => {
      if (peer.role !== "peer") await sleep(cluster, 3_000);
      return await dial.call(a, peer);
    };
    const fromMs = cluster.time.monotonicMs();
    await client.produce(record("one"));
    assert.ok(cluster.time.monotonicMs() - fromMs < 700);
    assert.equal(cluster.appended[0]?.by, "root");
  });
});

for (const fault of ["knew no leader", "refused connections"]) {
  Deno.test(`a hung server does not keep a client from servers that ${fault} at first`, async () => {
    await withCluster(async (cluster, client) => {
      const setFault = (isActive: boolean) => {
        for (const node of [cluster.node("a"), cluster.node("b")]) {
          if (fault === "knew no leader") node.isCutOff = isActive;
          else node.isReachable = !isActive;
        }
      };
      cluster.node("c").isHung = true;
      setFault(true);
      cluster.time.after(700, () => setFault(false));
      const fromMs = cluster.time.monotonicMs();
      await client.produce(record("one"));
      const elapsedMs = cluster.time.monotonicMs() - fromMs;
      assert.ok(elapsedMs < 1_300, `took ${elapsedMs} ms`);
    }, { seeds: ABC });
  });
}

Deno.test("a client dials a server again if its connection is silent", async () => {
  const cluster = new MemoryCluster(["a"]);
  const { time } = cluster;
  const silent = makeGrpcPair({ methods: new Map(), world: time });
  silent.isCut = true;
  const close = () =>
    silent.clientWire.close(new ProglogError("unavailable", "closed"));
  const unused = [{ client: silent.client, close }];
  const client = new ProglogClient({
    addresses: ["a"],
    dial: async () => unused.pop() ?? await cluster.node("a").dial(CLIENT),
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
    timeoutMs: 10_000,
  });
  try {
    assert.equal((await client.produce(record("one"))).offset, 0);
  } finally {
    await client.close();
  }
});

Deno.test("a Producer leaves a partitioned leader", async () => {
  await withCluster(async (cluster, client) => {
    const producer = client.producer();
    await producer.send(record("one"));
    cluster.node("a").isCutOff = true;
    cluster.leader = "b";
    assert.equal((await producer.send(record("two"))).offset, 1);
    await producer.close();
  }, { seeds: ["a"] });
});

Deno.test("a Producer returns to the leader from a follower that cannot reach it", async () => {
  await withCluster(async (cluster, client) => {
    const a = cluster.node("a");
    const { dial } = a;
    let refusalCount = 1;
    // The client fails once to reach the leader, and so uses a follower.
    a.dial = (peer) =>
      peer.role === "peer"
        ? new Promise(() => {})
        : refusalCount-- > 0
        ? Promise.reject(new ProglogError("unavailable", "refused"))
        : dial.call(a, peer);
    const producer = client.producer();
    assert.equal((await producer.send(record("one"))).offset, 0);
    assert.ok(cluster.node("b").calls.includes("/log.v1.Log/ProduceStream"));
    assert.ok(a.calls.includes("/log.v1.Log/ProduceStream"));
    await producer.close();
  });
});

Deno.test("produce() leaves a partitioned server", async () => {
  await withCluster(async (cluster, client) => {
    await client.produce(record("one"));
    cluster.node("a").isCutOff = true;
    cluster.leader = "b";
    const fromMs = cluster.time.monotonicMs();
    assert.equal((await client.produce(record("two"))).offset, 1);
    assert.ok(cluster.time.monotonicMs() - fromMs < 2_000);
  }, { seeds: ["a"] });
});

Deno.test("consume() with follow leaves a partitioned follower", async () => {
  await withCluster(async (cluster, client) => {
    await fill(cluster);
    const b = cluster.node("b");
    b.beforeRead = () => {
      b.isCutOff = true;
      b.lagsAt = 5;
    };
    const values = client.consume({ start: "earliest", follow: true });
    let count = 0;
    for await (const batch of values) {
      count += batch.count;
      if (count === TEN_VALUES.length) break;
    }
    assert.deepEqual(countCalls(cluster, "ConsumeStream"), [
      "a 0",
      "b 1",
      "c 1",
    ]);
  });
});

Deno.test("consume() with follow keeps its stream while there is no leader", async () => {
  await withCluster(async (cluster, client) => {
    await fill(cluster);
    const stop = new AbortController();
    const { signal } = stop;
    const values = client.consume({ start: "latest", follow: true, signal });
    cluster.leader = undefined;
    cluster.time.after(60_000, () => stop.abort());
    for await (const _ of values) assert.fail("there is nothing to read");
    assert.deepEqual(countCalls(cluster, "ConsumeStream"), [
      "a 1",
      "b 0",
      "c 0",
    ]);
  });
});

Deno.test("consume() finds the leader although its seed names a former one", async () => {
  await withCluster(async (cluster, client) => {
    await fill(cluster);
    cluster.leader = "c";
    cluster.node("b").staleLeader = "a";
    cluster.node("a").readBarrier = () => {
      throw new ProglogError("not_leader", "c is the leader");
    };
    const values = await consume(client, { consistency: "leader" });
    assert.deepEqual(values, TEN_VALUES);
  });
});

Deno.test("consume() falls back to the leader when a follower's read barrier fails", async () => {
  await withCluster(async (cluster, client) => {
    await fill(cluster);
    cluster.node("b").readBarrier = () => {
      throw new ProglogError("unavailable", "no leader responds");
    };
    const values = await consume(client, {
      start: "earliest",
      consistency: "linearizable",
    });
    assert.deepEqual(values, TEN_VALUES);
  }, { names: ["a", "b"] });
});

Deno.test("get() is retried on the leader when a follower's read barrier fails", async () => {
  await withCluster(async (cluster, client) => {
    cluster.node("b").readBarrier = () => {
      throw new ProglogError("unavailable", "no leader responds");
    };
    // Only a node that passes the barrier examines the settings of the log.
    await assert.rejects(client.get("key"), /compact/);
  }, { names: ["a", "b"] });
});

Deno.test("consume() with follow survives occasional disconnects on an idle log", async () => {
  await withCluster(async (cluster, client) => {
    const stop = new AbortController();
    const { signal } = stop;
    for (const atMs of [1_000, 30_000, 60_000]) {
      cluster.time.after(atMs, () => {
        for (const node of cluster.nodes.values()) node.cut();
      });
    }
    cluster.time.after(90_000, () => stop.abort());
    const values = client.consume({ start: "latest", follow: true, signal });
    for await (const _ of values) assert.fail("there is nothing to read");
    assert.ok(signal.aborted);
  }, { names: ["a", "b"] });
});

for (
  const range of [
    { start: "latest" },
    { start: "tail", offset: 0 },
    { start: "time", offset: 1e15 },
  ] as const
) {
  Deno.test(`consume() from ${range.start} skips nothing if the connection is lost before the first record`, async () => {
    await withCluster(async (cluster, client) => {
      await fill(cluster);
      for (const { group } of cluster.nodes.values()) {
        const log = group.log("");
        assert.ok(log !== undefined);
        log.offsetAtTime = () => log.stableOffset;
        Object.assign(group, { log: () => log });
      }
      const batches = client.consume({ ...range, follow: true });
      const first = batches.next();
      await sleep(cluster, 100);
      // The consumer is waiting at the end of the log, so it must get the
      // records appended during the outage.
      for (const node of cluster.nodes.values()) node.kill();
      for (const value of ["new1", "new2"]) {
        await cluster.node("a").group.log("")?.propose(record(value));
      }
      for (const node of cluster.nodes.values()) node.isReachable = true;
      const { value } = await first;
      assert.equal(value?.baseOffset, TEN_VALUES.length);
      await batches.return();
    });
  });
}

Deno.test("consume() fails if a server skips a record, and yields nothing after the gap", async () => {
  await withCluster(async (cluster, client) => {
    await fill(cluster);
    for (const { group } of cluster.nodes.values()) {
      const log = group.log("");
      assert.ok(log !== undefined);
      const read = log.read.bind(log);
      log.read = (request) => read({ ...request, offset: offset(4) });
      Object.assign(group, { log: () => log });
    }
    const batches = client.consume({ offset: 0 });
    await assert.rejects(batches.next(), /got 4, expected 0/);
  });
});

/**
 * Replaces node `c` with the leader of another cluster, and returns that
 * cluster.
 */
function replaceC(cluster: MemoryCluster): MemoryCluster {
  const foreign = new MemoryCluster(["c"]);
  foreign.node("c").belongTo("blue");
  for (const name of ["a", "b"]) cluster.node(name).belongTo("red");
  cluster.nodes.set("c", foreign.node("c"));
  return foreign;
}

Deno.test("consume() does not read from another cluster that has taken over a server's address", async () => {
  await withCluster(async (cluster, client) => {
    replaceC(cluster);
    await fill(cluster);
    for (let n = 0; n < 4; n++) {
      assert.deepEqual(
        await consume(client, { start: "earliest" }),
        TEN_VALUES,
      );
    }
    assert.equal(countCalls(cluster, "ConsumeStream")[2], "c 0");
  });
});

Deno.test("produce() and a Producer do not write to another cluster, even if it is the first seed", async () => {
  const options = { seeds: ["c", "b"], clusterId: "red" };
  await withCluster(async (cluster, client) => {
    const foreign = replaceC(cluster);
    await client.produce(record("x"));
    const producer = client.producer();
    await producer.send(record("y"));
    await producer.close();
    assert.equal(cluster.appended.length, 2);
    assert.equal(foreign.appended.length, 0);
    assert.equal(
      foreign.node("c").calls.length,
      0,
      "the request is rejected before any handler runs",
    );
  }, options);
});

Deno.test("a call fails with wrong_cluster if only another cluster responds", async () => {
  const options = { seeds: ["c"], clusterId: "red" };
  await withCluster(async (cluster, client) => {
    replaceC(cluster);
    await assert.rejects(
      client.produce(record("x")),
      errorWith({
        code: "wrong_cluster",
        details: { named: "red", ours: "blue" },
      }),
    );
  }, options);
});

Deno.test("a client avoids a fenced server if it has another seed", async () => {
  await withCluster(async (cluster, client) => {
    cluster.node("b").fenced = new ProglogError("unavailable", "copied");
    await assert.rejects(client.produce(record("x")), { code: "unavailable" });
  });
  await withCluster(async (cluster, client) => {
    cluster.node("b").fenced = new ProglogError("unavailable", "copied");
    await client.produce(record("x"));
    assert.deepEqual(countCalls(cluster, "Produce"), ["a 1", "b 0", "c 0"]);
  }, { seeds: ["b", "a"] });
});

for (const readsFromAddrs of [false, true]) {
  Deno.test(`a client without a leader leaves a seed that has not joined, with readsFromAddrs ${readsFromAddrs}`, async () => {
    const options = { seeds: ["b", "c"], readsFromAddrs };
    await withCluster(async (cluster, client) => {
      await fill(cluster);
      cluster.leader = undefined;
      cluster.node("a").kill();
      cluster.node("b").fenced = new ProglogError("unavailable", "Not joined", {
        details: { kind: "access_unconfirmed" },
      });
      const servers = await client.servers();
      assert.equal(servers.length, 3);
      const range = { start: "earliest", consistency: "local" } as const;
      assert.deepEqual(
        await consume(client, range),
        TEN_VALUES,
      );
    }, options);
  });
}
