/**
 * Tests calls on a newly elected leader, whose log has entries that its
 * predecessor acknowledged but that it has not applied yet.
 */
import assert from "node:assert/strict";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { toGroupReplica } from "../../../net/agent/group_part.ts";
import type {
  BatchSink,
  Methods,
  ServerCall,
} from "../../../net/protocol/grpc/types.ts";
import { LOCAL_LEADER } from "../../../net/service/requests/forward.ts";
import {
  Consumers,
  SubscribeRequestSchema,
  SubscribeResponseSchema,
} from "../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Logs } from "../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
} from "../../../net/rpc/log_messages.ts";
import { callUnary, methodPath } from "../../../net/rpc/protobuf.ts";
import {
  encodeValues,
  ReplicaWorld,
  type WorldNode,
} from "../../core/replica/support/replica_world.ts";
import { apiMethods } from "../../../net/gateway/grpc/methods.ts";
import {
  createTestCall,
  createTestNode,
  createTestService,
} from "../../support/test_service.ts";

const LOG = "new";
const CURSOR = { log: "default", name: "reader" };

/** The gRPC handlers of one replica. They never forward a request. */
class Handlers {
  readonly #methods: Methods;

  constructor({ time }: ReplicaWorld, { replica: up }: WorldNode) {
    const timers = { clock: time, scheduler: time };
    const group = toGroupReplica(up, {
      bytesMax: undefined,
      ageMaxMs: undefined,
    });
    const log = (name: string) => {
      const id = up.sections.logs.findId(name);
      return id === undefined ? undefined : up.log(id);
    };
    // As in an agent, a node with a full disk that knows no leader handles
    // requests itself.
    const leader = () =>
      up.isLeader || up.stats.appendBlocked !== "" ? LOCAL_LEADER : undefined;
    const node = createTestNode(up.nodeId, {
      ...timers,
      replica: group,
      log,
      leaders: { leader },
    });
    this.#methods = apiMethods(createTestService(node, timers));
  }

  readonly send = async (path: string, message: Uint8Array) => {
    const method = this.#methods.get(path);
    assert.ok(method?.kind === "unary");
    return await method.handle(message, createTestCall() as ServerCall);
  };

  /** Opens a subscription, and returns its first response. */
  async subscribe(open: { readonly log: string; readonly cursor: string }) {
    const path = methodPath(Consumers.method.subscribe);
    const method = this.#methods.get(path);
    assert.ok(method?.kind === "bidi");
    const first = Promise.withResolvers<Uint8Array>();
    const sink = { send: first.resolve } as unknown as BatchSink;
    const request = create(SubscribeRequestSchema, {
      open: { ...open, clientId: "me" },
    });
    const requests = async function* () {
      yield toBinary(SubscribeRequestSchema, request);
      await first.promise;
    };
    await method.handle(requests(), sink, createTestCall() as ServerCall);
    return fromBinary(SubscribeResponseSchema, await first.promise);
  }
}

/**
 * One call per method. Each reports whether the response reflects the
 * acknowledged changes.
 */
const CALLS: Record<string, (handlers: Handlers) => Promise<boolean>> = {
  "Logs.Describe": async ({ send }) =>
    (await callUnary(send, Logs.method.describe, { name: LOG })).name === LOG,
  "Logs.List": async ({ send }) =>
    (await callUnary(send, Logs.method.list, {})).logs.length === 2,
  "Logs.Alter": async ({ send }) => {
    const settings = { labels: { "is.known": "yes" } };
    const request = { name: LOG, settings };
    const { settings: now } = await callUnary(send, Logs.method.alter, request);
    return now?.labels["is.known"] === "yes";
  },
  "Logs.Rename": async ({ send }) => {
    const request = { name: LOG, newName: "newer" };
    return (await callUnary(send, Logs.method.rename, request)).name ===
      "newer";
  },
  "Logs.Delete": async ({ send }) =>
    (await callUnary(send, Logs.method.delete, { name: LOG })).log?.name ===
    LOG,
  "Log.Produce": async ({ send }) => {
    const records = encodeValues(["one"]);
    const request = { log: LOG, records, producerId: 0n, sequence: 0 };
    const response = await send(
      "/log.v1.Log/Produce",
      encodeProduceRequest(request),
    );
    return decodeProduceResponse(response).offset === 0;
  },
  "Consumers.GetCursor": async ({ send }) =>
    (await callUnary(send, Consumers.method.getCursor, CURSOR)).name ===
    CURSOR.name,
  "Consumers.ListCursors": async ({ send }) =>
    (await callUnary(send, Consumers.method.listCursors, {})).cursors.length ===
    1,
  "Consumers.Commit": async ({ send }) => {
    await callUnary(send, Consumers.method.commit, {
      ...CURSOR,
      durable: true,
    });
    return true;
  },
  "Consumers.Subscribe": async (handlers) =>
    (await handlers.subscribe({ log: LOG, cursor: "own" })).lease?.epoch !== 0n,
};

for (const [name, call] of Object.entries(CALLS)) {
  Deno.test(`${name} on a new leader sees everything that its predecessor acknowledged`, async () => {
    const { world, leader } = await newLeader();
    const response = call(new Handlers(world, leader));
    response.catch(() => undefined);
    await world.time.run(20);
    world.filter = () => true;
    assert.equal(await world.time.settled(response), true);
    await world.stopAll();
  });
}

Deno.test("a fenced leader serves its state to operators, but rejects changes", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const node = await world.leader();
  const { send } = new Handlers(world, node);
  node.replica.fence({ kind: "copied", text: "node a is running twice" });
  const list = callUnary(send, Logs.method.list, {});
  assert.equal((await world.time.settled(list, 10)).logs.length, 1);
  const creation = callUnary(send, Logs.method.create, { name: LOG });
  await assert.rejects(world.time.settled(creation, 20_000), /running twice/);
  await world.stopAll();
});

Deno.test("a follower with a full disk and no leader does not serve stale state", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  const { send } = new Handlers(world, leader);
  await world.time.settled(callUnary(send, Consumers.method.putCursor, CURSOR));
  await world.converge();
  const [full] = world.getFollowers(leader);
  full!.disk.setFreeBytes(0);
  await world.produce(leader, ["x"]);
  const commit = { ...CURSOR, nextOffset: 1n, durable: true };
  await world.time.settled(callUnary(send, Consumers.method.commit, commit));
  world.isolate(full!.id);
  await world.time.run(2_000);
  const stale = new Handlers(world, full!);
  const cursor = callUnary(stale.send, Consumers.method.getCursor, CURSOR);
  await assert.rejects(world.time.settled(cursor, 20_000), /leads|leader/);
  await world.stopAll();
});

/**
 * Returns a leader that has committed nothing yet. Its predecessor created a
 * log and a cursor.
 */
async function newLeader() {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const first = await world.leader();
  await world.converge();
  const { send } = new Handlers(world, first);
  // Both are committed in one round, so the followers never learn of the
  // commit.
  await world.time.settled(Promise.all([
    callUnary(send, Logs.method.create, { name: LOG }),
    callUnary(send, Consumers.method.putCursor, CURSOR),
  ]));
  return { world, leader: await world.electSuccessor(first) };
}
