/** Tests that a delayed write cannot take effect after a later one of its client. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { ProglogClient } from "../../../net/client/client.ts";
import { encodeBatch } from "../../../net/client/records.ts";
import { isFencedMethod } from "../../../net/client/write_fence.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { dialGrpc } from "../../../net/protocol/grpc/dial.ts";
import { asProglogError } from "../../../net/rpc/error_status.ts";
import { encodeProduceRequest } from "../../../net/rpc/log_messages.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";
import { CLIENT, MemoryCluster } from "../../support/memory_cluster.ts";

const LOST = new ProglogError("deadline_exceeded", "Timed out");
const text = new TextDecoder();

/** A network that holds back one write, whose caller then times out. */
class DelayingNetwork {
  /** The number of writes that were sent. */
  writeCount = 0;
  #isDelaying = false;
  #deliver: (() => Promise<unknown>) | undefined;

  /** Returns a connection whose writes pass through this network. */
  wrap(connection) {
    const unary = connection.client.unary.bind(connection.client);
    connection.client.unary = (path, request, options) => {
      if (!isFencedMethod(path)) return unary(path, request, options);
      this.writeCount += 1;
      if (!this.#isDelaying) return unary(path, request, options);
      this.#isDelaying = false;
      const { sharedHeader } = options;
      this.#deliver = () => unary(path, request, { sharedHeader });
      return Promise.reject(LOST);
    };
    const bidi = connection.client.bidi.bind(connection.client);
    connection.client.bidi = (path, options) => {
      if (!this.#isDelaying) return bidi(path, options);
      this.#isDelaying = false;
      const send = (request: Uint8Array) =>
        this.#deliver = () => {
          const call = bidi(path, options);
          call.requests.send(request);
          return call.responses.next();
        };
      const next = () => Promise.reject(LOST);
      const responses = { [Symbol.asyncIterator]: () => ({ next }) };
      return { requests: { send }, responses };
    };
    return connection;
  }

  /** Delays the first write of a call. */
  async delay(call: () => Promise<unknown>): Promise<void> {
    this.#isDelaying = true;
    await assert.rejects(call(), { code: "deadline_exceeded" });
  }

  /** Delivers the delayed write, and checks that the leader refuses it. */
  async assertRefused(): Promise<void> {
    const error = await this.#deliver!().then(
      () => assert.fail("The delayed write has run"),
      asProglogError,
    );
    assert.deepEqual(
      [error.details["kind"], error.outcome],
      ["stale_stamp", "not_done"],
    );
  }
}

const CURSOR = { log: "prices", cursor: "billing" };
const DUE = new Date("2099-01-01");

/** Returns calls that write the version 1, 2 or 3 of a value, and one that reads it. */
function listValues(client: ProglogClient) {
  const topic = client.topic("prices");
  const queue = client.queue("reminders");
  const record = (version: number) => ({ key: "k", value: `${version}` });
  const getRecord = async () =>
    Number(text.decode((await topic.get("k")).value));
  return {
    "produce": {
      set: (version) => client.produce(record(version), { log: "prices" }),
      get: getRecord,
    },
    "topic.produce with and without a key": {
      set: (version) =>
        topic.produce(
          record(version),
          version === 2 ? { idempotencyKey: "two" } : {},
        ),
      get: getRecord,
    },
    "producers": {
      set: async (version) => {
        const producer = client.producer({ log: "prices" });
        await producer.send(record(version));
        await producer.close();
      },
      get: getRecord,
    },
    "transact": {
      set: (version) =>
        client.transact({
          appends: [{ topic: "prices", records: [record(version)] }],
        }),
      get: getRecord,
    },
    "add with replace": {
      set: (version) =>
        queue.add(version, { id: "r", dueMs: DUE, replace: true }),
      get: async () => (await queue.get("r"))?.data,
    },
    "cancel": {
      set: (version) =>
        version === 2
          ? queue.cancel("c")
          : queue.add(version, { id: "c", dueMs: DUE, replace: true }),
      get: async () => {
        const job = await queue.get("c");
        return job?.state === "canceled" ? 2 : job?.data;
      },
    },
    "unschedule": {
      set: (version) =>
        version === 2
          ? queue.unschedule("s")
          : queue.schedule("s", { cron: "0 0 1 1 *" }),
      get: async () => (await queue.schedules()).length === 1 ? 3 : 2,
    },
    "pause": {
      set: (version) => version === 2 ? queue.pause() : queue.resume(),
    },
    "cursors.reset": {
      set: (offset) => client.cursors.reset({ ...CURSOR, offset }),
      get: async () => (await client.cursors.get(CURSOR)).nextOffset,
    },
  };
}

Deno.test("a delayed write of any kind is refused after a later one", async (test) => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_fence_" });
  const options = agentOptions(directory, { kind: "insecure" });
  try {
    await withAgent(options, async ({ agent, address }) => {
      const network = new DelayingNetwork();
      const time = { clock: createClock(), scheduler: createScheduler() };
      const server = { host: "127.0.0.1", port: agent.rpcPort, tls: undefined };
      await using client = new ProglogClient({
        ...time,
        addresses: [address],
        dial: async () => network.wrap(await dialGrpc({ ...server, ...time })),
        random: new SeededRandom(1),
        timeoutMs: 10_000,
      });
      await client.topics.create("prices", {
        configs: { "cleanup.policy": "compact" },
      });
      await client.cursors.put(CURSOR);
      for (const [name, { set, get }] of Object.entries(listValues(client))) {
        await test.step(name, async () => {
          await set(1);
          await network.delay(() => set(2));
          await set(3);
          await network.assertRefused();
          if (get !== undefined) assert.equal(await get(), 3);
        });
      }
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("an append with `fence_producer_id` is refused once that producer has a higher epoch", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_fence_" });
  try {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(options, async ({ client: connect }) => {
      const client = connect();
      const { records } = encodeBatch(["value"]);
      const produce = (fields: object) =>
        client.proxyUnary(
          "/log.v1.Log/Produce",
          encodeProduceRequest({ log: "", records, ...fields }),
          { isRepeatable: "no" },
        );
      await produce({ fenceProducerId: 7n });
      await produce({ producerId: 7n, producerEpoch: 1, sequence: 1 });
      await assert.rejects(produce({ fenceProducerId: 7n }), {
        code: "fenced",
      });
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

/** Returns a client of a cluster in memory. With `via`, all its calls go to that node. */
function connect(
  cluster: MemoryCluster,
  network: DelayingNetwork,
  via?: string,
) {
  return new ProglogClient({
    addresses: ["a"],
    dial: async (address) =>
      network.wrap(await cluster.node(via ?? address).dial(CLIENT)),
    clock: cluster.time,
    scheduler: cluster.time,
    random: new SeededRandom(1),
    timeoutMs: 10_000,
  });
}

Deno.test("a write takes one request while no outcome is unknown, and after one", async () => {
  const network = new DelayingNetwork();
  await using client = connect(new MemoryCluster(["a"]), network);
  await client.produce("first");
  await network.delay(() => client.produce("old"));
  await client.produce("new");
  assert.equal(network.writeCount, 3);
});

Deno.test("a follower forwards the stamp, and a new leader refuses that of its predecessor", async () => {
  const cluster = new MemoryCluster(["a", "b", "c"]);
  const network = new DelayingNetwork();
  await using client = connect(cluster, network, "c");
  await network.delay(() => client.produce("old"));
  await client.produce("new");
  await network.assertRefused();
  cluster.leader = "b";
  Object.assign(cluster.node("b").group.replica, { term: 2 });
  await network.assertRefused();
  await client.produce("next");
  assert.equal(cluster.appended.length, 2);
});

Deno.test("a follower leaves the retry of a stamped write to the client", async () => {
  const cluster = new MemoryCluster(["a", "b"]);
  const network = new DelayingNetwork();
  await using client = connect(cluster, network, "b");
  const failures = [new ProglogError("unavailable", "The outcome is unknown")];
  cluster.node("a").afterAppend = () => {
    if (failures.length > 0) throw failures.pop();
  };
  const request = encodeProduceRequest({
    log: "",
    records: encodeBatch(["once"]).records,
    producerId: 7n,
    sequence: 1,
  });
  await client.proxyUnary("/log.v1.Log/Produce", request, {
    isRepeatable: "yes",
  });
  assert.equal(network.writeCount, 2);
});

Deno.test("the next batch of an open producer fences a delayed write", async () => {
  const network = new DelayingNetwork();
  await using client = connect(new MemoryCluster(["a"]), network);
  await using producer = client.producer();
  await producer.send("first");
  await network.delay(() => client.produce("old"));
  await producer.send("new");
  await network.assertRefused();
});

Deno.test("a producer continues after another write of its client has an unknown outcome", async () => {
  const cluster = new MemoryCluster(["a"]);
  const network = new DelayingNetwork();
  await using client = connect(cluster, network);
  await using producer = client.producer();
  await producer.send("first");
  await network.delay(() => client.produce("old"));
  await client.produce("new");
  await Promise.all([producer.send("second"), producer.send("third")]);
  assert.equal(cluster.appended.length, 4);
});

Deno.test("a producer continues through a follower when a new leader refuses its resent batch", async () => {
  const cluster = new MemoryCluster(["a", "b", "c"]);
  await using client = connect(cluster, new DelayingNetwork(), "c");
  await using producer = client.producer();
  Object.assign(cluster.node("c").group.replica, { isLeader: false });
  cluster.node("a").afterAppend = () => {
    cluster.leader = "b";
    Object.assign(cluster.node("b").group.replica, { term: 2 });
    cluster.node("a").kill();
  };
  assert.equal((await producer.send("once")).offset, 0);
  assert.equal(cluster.appended.length, 1);
});

Deno.test("isFencedMethod() exempts only reads and maintenance", () => {
  const isFenced = (name: string) => isFencedMethod(`/proglog.v1.${name}`);
  const fenced = [
    "Access/Change",
    "Admin/PinFeatureLevel",
    "Consumers/Commit",
    "Groups/Reset",
    "Queues/PutQueue",
    "Queues/SettleJobs",
    "Storage/Configure",
    "Topics/Configure",
  ];
  const exempt = [
    "Admin/TransferLeader",
    "Backups/RestoreRecords",
    "Queues/GetJob",
    "Queues/TakeJobs",
    "Storage/Erase",
    "TopicRecords/Fetch",
    "TopicRecords/Trim",
  ];
  assert.deepEqual([...fenced, ...exempt].filter(isFenced), fenced);
});
