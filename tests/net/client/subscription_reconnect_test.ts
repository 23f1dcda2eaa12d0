/**
 * Tests what a subscription sends after it reconnects, against a scripted
 * server.
 */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { ProglogClient } from "../../../net/client/client.ts";
import type {
  MessageSink,
  MethodHandler,
} from "../../../net/protocol/grpc/types.ts";
import { tryToStatusError } from "../../../net/rpc/error_status.ts";
import {
  CommitRequestSchema,
  Consumers,
  SubscribeRequestSchema,
  SubscribeResponseSchema,
} from "../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import {
  create,
  fromBinary,
  type MessageInitShape,
  methodPath,
  toBinary,
} from "../../../net/rpc/protobuf.ts";
import { makeGrpcPair } from "../../support/grpc_pair.ts";
import { CLIENT, MemoryCluster } from "../../support/memory_cluster.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const LATE_LEASE_MS = 500;
const TIMEOUT_MS = 5_000;

/** The server's side of one Subscribe call. */
interface ScriptedCall {
  send(response: MessageInitShape<typeof SubscribeResponseSchema>): void;
  /**
   * Waits for the next offset that the client commits; undefined if the call
   * ends first.
   */
  committed(): Promise<number | undefined>;
}

type Script = (call: ScriptedCall) => Promise<void>;

/**
 * Returns a client whose server runs the next script for each Subscribe call.
 */
function createScriptedClient(
  cluster: MemoryCluster,
  scripts: Script[],
  handleCommit = (_request: Uint8Array) => Promise.resolve(new Uint8Array(0)),
): ProglogClient {
  const subscribe: MethodHandler = {
    kind: "bidi",
    handle: async (messages, sink) => {
      const script = scripts.shift();
      assert.ok(script !== undefined, "Unexpected additional Subscribe call");
      await script(createScriptedCall(messages[Symbol.asyncIterator](), sink));
    },
  };
  const commit: MethodHandler = { kind: "unary", handle: handleCommit };
  const world = cluster.time;
  return new ProglogClient({
    addresses: ["a"],
    dial: (address) => {
      const methods = new Map([
        ...cluster.node(address).methods,
        [methodPath(Consumers.method.subscribe), subscribe],
        [methodPath(Consumers.method.commit), commit],
      ]);
      const pair = makeGrpcPair({
        methods,
        mapError: tryToStatusError,
        peer: CLIENT,
        world,
      });
      const close = () => pair.clientWire.close(callFailedError());
      return Promise.resolve({ client: pair.client, close });
    },
    clock: world,
    scheduler: world,
    random: new SeededRandom(1),
    timeoutMs: TIMEOUT_MS,
  });
}

function createScriptedCall(
  messages: AsyncIterator<Uint8Array>,
  sink: MessageSink,
): ScriptedCall {
  return {
    send: (response) => {
      const message = create(SubscribeResponseSchema, response);
      sink.send(toBinary(SubscribeResponseSchema, message));
    },
    committed: async () => {
      for (;;) {
        const { done, value } = await messages.next();
        if (done) return undefined;
        const { commit } = fromBinary(SubscribeRequestSchema, value);
        if (commit !== undefined) return Number(commit.nextOffset);
      }
    },
  };
}

function callFailedError(): ProglogError {
  return new ProglogError("unavailable", "The call failed");
}

function pause({ time }: MemoryCluster, ms: number): Promise<void> {
  return new Promise((resolve) => time.after(ms, resolve));
}

function record(offset: number) {
  const records = [{ value: Uint8Array.of(offset) }];
  return { baseOffset: BigInt(offset), count: 1, records };
}

Deno.test("after a reconnect, an ack is not sent until the lease is reacquired", async () => {
  const cluster = new MemoryCluster(["a"]);
  const events: unknown[] = [];
  const client = createScriptedClient(cluster, [
    ({ send }) => {
      send({ lease: { epoch: 1n } });
      send(record(0));
      return Promise.reject(callFailedError());
    },
    async ({ send, committed }) => {
      const first = committed();
      first.then((offset) => events.push(offset));
      await pause(cluster, LATE_LEASE_MS);
      events.push("lease");
      send({ lease: { epoch: 2n } });
      await first;
      send(record(1));
      await committed();
    },
  ]);
  for await (const { offset, ack } of client.subscribe({ cursor: "billing" })) {
    if (offset === 1) break;
    ack();
  }
  assert.deepEqual(events.slice(0, 2), ["lease", 1]);
  await client.close();
});

Deno.test("a subscription that leaves a partitioned leader commits with its new lease", async () => {
  const cluster = new MemoryCluster(["a", "b", "c"]);
  const commits: unknown[] = [];
  const client = createScriptedClient(cluster, [
    async ({ send, committed }) => {
      send({ lease: { epoch: 1n } });
      send(record(0));
      await committed();
      cluster.node("a").isCutOff = true;
      cluster.leader = "b";
      await committed();
    },
    async ({ send, committed }) => {
      send({ lease: { epoch: 2n } });
      commits.push(await committed());
      send({ committedOffset: 1n });
      send(record(1));
      await committed();
    },
  ], () => Promise.reject(new ProglogError("fenced", "The lease has ended")));
  for await (const { offset, ack } of client.subscribe({ cursor: "billing" })) {
    if (offset === 1) break;
    ack();
  }
  assert.deepEqual(commits, [1]);
  await client.close();
});

Deno.test("a subscription is not fenced by its own lease whose grant was lost", async () => {
  const cluster = new MemoryCluster(["a"]);
  const resent = Promise.withResolvers<number | undefined>();
  await using client = createScriptedClient(cluster, [
    ({ send }) => {
      send({ lease: { epoch: 1n } });
      send(record(0));
      return Promise.reject(callFailedError());
    },
    // The leader grants epoch 2, but the call ends before the client learns of it.
    () => Promise.resolve(),
    async ({ send, committed }) => {
      send({ lease: { epoch: 3n } });
      resent.resolve(await committed());
      send(record(1));
      await committed();
    },
  ], () => Promise.reject(new ProglogError("fenced", "A newer lease exists")));
  const subscription = client.subscribe({ cursor: "billing" });
  const records = subscription[Symbol.asyncIterator]();
  (await records.next()).value.ack();
  assert.equal((await records.next()).value.offset, 1);
  assert.equal(await resent.promise, 1);
  await subscription.abandon();
});

for (const answer of ["lease", "waiting"]) {
  Deno.test(`flush() during a reconnect follows the leader's answer "${answer}"`, async () => {
    const cluster = new MemoryCluster(["a"]);
    const reconnected = Promise.withResolvers<void>();
    const rejected = Promise.withResolvers<void>();
    const epochs: bigint[] = [];
    await using client = createScriptedClient(cluster, [
      ({ send }) => {
        send({ lease: { epoch: 1n } });
        send(record(0));
        return Promise.reject(callFailedError());
      },
      async ({ send, committed }) => {
        reconnected.resolve();
        await rejected.promise;
        await pause(cluster, LATE_LEASE_MS);
        send(
          answer === "lease"
            ? { lease: { epoch: 2n } }
            : { waiting: { holder: "ann" } },
        );
        while (await committed() !== undefined);
      },
    ], (request) => {
      const { epoch } = fromBinary(CommitRequestSchema, request);
      epochs.push(epoch);
      if (epoch === 2n) return Promise.resolve(new Uint8Array(0));
      rejected.resolve();
      return Promise.reject(new ProglogError("fenced", "A newer lease exists"));
    });
    const controller = new AbortController();
    const { signal } = controller;
    const subscription = client.subscribe({ cursor: "billing", signal });
    const records = subscription[Symbol.asyncIterator]();
    (await records.next()).value.ack();
    const end = records.next();
    await reconnected.promise;
    if (answer === "lease") {
      await subscription.flush();
      assert.deepEqual(epochs, [1n, 2n]);
    } else await assert.rejects(subscription.flush(), { code: "fenced" });
    controller.abort();
    assert.equal((await end).done, true);
  });
}

Deno.test("an abort during an outage warns of the lost commit, and throws nothing", async () => {
  await using client = createScriptedClient(
    new MemoryCluster(["a"]),
    [async ({ send, committed }) => {
      send({ lease: { epoch: 1n } });
      send(record(0));
      while (await committed() !== undefined);
    }],
    () => Promise.reject(callFailedError()),
  );
  const controller = new AbortController();
  const kinds: unknown[] = [];
  const subscription = client.subscribe({
    cursor: "billing",
    signal: controller.signal,
    onWarning: ({ details }) => kinds.push(details["kind"]),
  });
  for await (const { ack } of subscription) {
    ack();
    controller.abort();
  }
  assert.deepEqual(kinds, ["lost_commit"]);
});

for (const exit of ["break", "throw"]) {
  Deno.test(`a loop that ends with ${exit} during an outage does not reacquire the lease`, async () => {
    let callCount = 0;
    const script: Script = async ({ send, committed }) => {
      callCount += 1;
      send({ lease: { epoch: BigInt(callCount) } });
      send(record(callCount - 1));
      await committed();
    };
    await using client = createScriptedClient(
      new MemoryCluster(["a"]),
      [script, script],
      () => Promise.reject(callFailedError()),
    );
    await assert.rejects(async () => {
      for await (const { ack } of client.subscribe({ cursor: "billing" })) {
        ack();
        if (exit === "throw") throw new Error("The handler failed");
        break;
      }
    }, exit === "throw" ? /The handler failed/ : { code: "unavailable" });
    assert.equal(callCount, 1);
  });
}

Deno.test("acks are sent again after a call ends with an ack pending", async () => {
  const cluster = new MemoryCluster(["a"]);
  const second = Promise.withResolvers<number | undefined>();
  const client = createScriptedClient(cluster, [
    ({ send }) => {
      send({ lease: { epoch: 1n } });
      send(record(0));
      return Promise.resolve();
    },
    async ({ send, committed }) => {
      send({ lease: { epoch: 2n, nextOffset: 1n } });
      send(record(1));
      second.resolve(await committed());
      send(record(2));
      await committed();
    },
  ]);
  for await (const { offset, ack } of client.subscribe({ cursor: "billing" })) {
    if (offset === 2) break;
    ack();
  }
  assert.equal(await second.promise, 2);
  await client.close();
});

for (
  const [state, response] of Object.entries({
    "for the lease": { waiting: { holder: "ann" } },
    "at the end of the log": { lease: { epoch: 1n } },
  })
) {
  Deno.test(`a subscription reconnects after a long wait ${state}`, async () => {
    const cluster = new MemoryCluster(["a"]);
    const client = createScriptedClient(cluster, [
      async ({ send }) => {
        send(response);
        await pause(cluster, 2 * TIMEOUT_MS);
        throw callFailedError();
      },
      async ({ send, committed }) => {
        send({ lease: { epoch: 2n } });
        send(record(0));
        await committed();
      },
    ]);
    const records = client.subscribe({ cursor: "billing" });
    const { value } = await records[Symbol.asyncIterator]().next();
    assert.equal(value?.offset, 0);
    await records[Symbol.asyncDispose]();
    await client.close();
  });
}
