/**
 * Three real replicas in virtual time, each with the service and the stream store. The
 * test can lose or delay the requests that followers forward, and their responses.
 */
import { ProglogError } from "../../../../core/errors.ts";
import { createRandom } from "../../../../net/os/random.ts";
import { toGroupReplica } from "../../../../net/agent/group_part.ts";
import { bindLogCalls } from "../../../../net/gateway/streams/log_calls.ts";
import { LogStreamStore } from "../../../../net/gateway/streams/log_streams.ts";
import { StateCache } from "../../../../net/service/streams/state_cache.ts";
import { getCodec } from "../../../../net/gateway/grpc/codecs.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { apiMethods } from "../../../../net/gateway/grpc/methods.ts";
import { methodPath } from "../../../../net/rpc/protobuf.ts";
import { LOCAL_LEADER } from "../../../../net/service/requests/forward.ts";
import {
  encodeValues,
  readValues,
  ReplicaWorld,
} from "../../../core/replica/support/replica_world.ts";
import {
  createTestCall,
  createTestNode,
  createTestService,
} from "../../../support/test_service.ts";

export const NODES = ["a", "b", "c"];

/** Returns an append of text messages. */
export function texts(...values: string[]) {
  const messages = values.map((value) => new TextEncoder().encode(value));
  return { messages, closesStream: false };
}

/** A cluster with the text stream "s". */
export class StreamCluster {
  readonly world: ReplicaWorld;
  readonly #nodes = new Map();
  /** Delivers a forwarded append. A test replaces it to inject faults. */
  deliver = (send: () => Promise<Uint8Array>, _request?) => send();

  constructor(world: ReplicaWorld, options) {
    this.world = world;
    for (const id of NODES) {
      const service = this.#createService(id, options);
      const methods = apiMethods(service);
      this.#nodes.set(id, { service, methods, cache: new StateCache() });
    }
  }

  /** Starts a cluster. `options` overrides those of each node's group. */
  static async start(options = {}, worldOptions = {}) {
    const world = await ReplicaWorld.create(NODES, worldOptions);
    const leader = await world.leader();
    const cluster = new StreamCluster(world, options);
    const settings = { contentType: "text/plain" };
    await world.time.settled(
      cluster.store(leader.id).create("s", settings, texts()),
    );
    await world.converge();
    const follower = world.getFollowers(leader)[0]!;
    return { cluster, world, time: world.time, leader, follower };
  }

  /** Returns the store of one caller on a node. */
  store(
    id: string,
    { subject = "root", signal = new AbortController().signal } = {},
  ) {
    const { service, cache } = this.#nodes.get(id);
    const peer = { subject, role: "client", address: "test" } as const;
    const call = createTestCall({ peer, signal });
    return new LogStreamStore(
      bindLogCalls(service, call, {
        clock: this.world.time,
        random: createRandom(),
      }),
      cache,
    );
  }

  /** Appends values to "s" through a node, as a gRPC client does. */
  produce(id: string, values: string[]): Promise<unknown> {
    const method = Log.method.produce;
    const { handle } = this.#nodes.get(id).methods.get(methodPath(method));
    const request = getCodec(method).encodeRequest({
      log: "s",
      records: encodeValues(values),
      producerId: 0n,
      sequence: 0,
    });
    const peer = { subject: "root", role: "client", address: "test" } as const;
    return handle(request, createTestCall({ peer }));
  }

  /** Returns the log of "s" on a node. */
  log(id: string) {
    const { replica } = this.world.node(id);
    return replica.log(replica.sections.logs.findId("s")!);
  }

  /** Returns the values of all records of "s" on a node. */
  values(id: string): string[] {
    return readValues(this.log(id));
  }

  /** Resolves after `delayMs` of virtual time. */
  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.time.after(delayMs, resolve));
  }

  #createService(id: string, options) {
    const { time } = this.world;
    const { replica } = this.world.node(id);
    const timers = { clock: time, scheduler: time };
    const leader = () => {
      const address = replica.leadership.leaderId;
      if (replica.isLeader) return LOCAL_LEADER;
      return address && address !== id
        ? { kind: "remote", address }
        : undefined;
    };
    const connect = (address) =>
      Promise.resolve({
        unary: (method, request, { call }) =>
          this.#forward(address, { method, request, call }),
      });
    const node = createTestNode(id, {
      ...timers,
      replica: toGroupReplica(replica, {
        bytesMax: undefined,
        ageMaxMs: undefined,
      }),
      log: (name) => {
        const logId = replica.sections.logs.findId(name);
        return logId === undefined ? undefined : replica.log(logId);
      },
      leaders: { leader },
      transport: { addresses: [], connect },
      ...options,
    });
    return createTestService(node, timers);
  }

  async #forward(address: string, { method, request, call }) {
    const codec = getCodec(method);
    const { handle } = this.#nodes.get(address).methods.get(methodPath(method));
    const peer = { ...call.peer, role: "peer", isForwarded: true } as const;
    const send = async () => {
      await this.sleep(1);
      return await handle(
        codec.encodeRequest(request),
        createTestCall({ peer }),
      );
    };
    const isAppend = method.name === "AppendToStream";
    return codec.decodeResponse(
      await (isAppend ? this.deliver(send, request) : send()),
    );
  }
}

/** Returns the error of a connection that broke after a request was sent. */
export function connectionLost(): ProglogError {
  return new ProglogError("unavailable", "The connection was lost", {
    outcome: "unknown",
  });
}
