/**
 * Three real replicas in virtual time, each with the service, the real guard and
 * the adapters of all protocols. Only the operations on the agent's process and on
 * gossip are stubs, which record their calls.
 */
import assert from "node:assert/strict";
import { NodeBudget } from "../../../../core/node_budget.ts";
import { NO_EFFECT } from "../../../../core/cluster/retention/plan.ts";
import { ProglogError } from "../../../../core/errors.ts";
import {
  removeNode,
  transferLeader,
} from "../../../../net/agent/cluster/cluster_operations.ts";
import { dismissLoss } from "../../../../net/agent/cluster/forced_election.ts";
import { toGroupReplica } from "../../../../net/agent/group_part.ts";
import { ReplicaStorage } from "../../../../net/agent/node_storage.ts";
import { connectRouter } from "../../../../net/gateway/connect/connect_router.ts";
import { RequestStats } from "../../../../net/gateway/kafka/request_stats.ts";
import { Histogram } from "../../../../core/collections/histogram.ts";
import { kafkaRoutes } from "../../../../net/gateway/kafka/routes.ts";
import { Session } from "../../../../net/gateway/kafka/session.ts";
import { routeKeyLookup } from "../../../../net/gateway/keys/key_router.ts";
import { streamsRouter } from "../../../../net/gateway/streams/service_router.ts";
import type { GrpcClient } from "../../../../net/protocol/grpc/grpc_client.ts";
import type { Peer } from "../../../../net/protocol/grpc/types.ts";
import type { HttpRouter } from "../../../../net/protocol/http/types.ts";
import { getStatusName } from "../../../../net/rpc/error_status.ts";
import { GrpcTransport } from "../../../../net/gateway/grpc/grpc_transport.ts";
import { apiMethods } from "../../../../net/gateway/grpc/methods.ts";
import { serviceHooks } from "../../../../net/gateway/grpc/server_hooks.ts";
import { LOCAL_LEADER } from "../../../../net/service/requests/forward.ts";
import { AclGuard } from "../../../../net/service/access/guard.ts";
import { SubjectLimits } from "../../../../net/service/limits/subject_limits.ts";
import {
  ReplicaWorld,
  type WorldNode,
  type WorldOptions,
} from "../../../core/replica/support/replica_world.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { type GrpcPair, makeGrpcPair } from "../../../support/grpc_pair.ts";
import {
  createTestCall,
  createTestNode,
  createTestService,
} from "../../../support/test_service.ts";
import { FULL_ACCESS, type Policy } from "./permissions.ts";
import { AccessAge } from "../../../../net/service/access/access_age.ts";
import { Authenticator } from "../../../../net/service/access/authenticator.ts";
import { PasswordVerifier } from "../../../../net/service/access/password_verifier.ts";
import { hashToken } from "../../../../net/token_hash.ts";

const MESSAGE_BYTES_MAX = 1024 * 1024;
/** The time within which the leader writes a commit that is not durable. */
const COMMIT_DELAY_MS = 100;

/** The bearer token of "alice". */
export const TOKEN = "token";

/** A client. "bob" may do everything, and undefined has no certificate. */
export type Subject = "alice" | "bob" | undefined;

/** A cluster whose policy a test can replace. */
export class AccessCluster {
  readonly world: ReplicaWorld;
  readonly guard: AclGuard;
  /** The calls of the stubs that would have changed an agent. */
  readonly effects: string[] = [];
  /** The rate limits, which all nodes share. There are none at first. */
  readonly limits: SubjectLimits;
  isTokenRevoked = false;
  /** The keyring of every node. */
  gossipKeys = ["key"];
  /** The value of --access-max-age. */
  ageMaxMs = Infinity;
  readonly #nodes = new Map<string, AccessNode>();
  #policy = FULL_ACCESS;
  #generation = 1;

  private constructor(world: ReplicaWorld) {
    this.world = world;
    const { time } = world;
    this.limits = new SubjectLimits({
      clock: time,
      scheduler: time,
      rules: [],
    });
    const getGeneration = () => this.#generation;
    const getResources = () => this.#policy.authorizer.resources;
    this.guard = new AclGuard({
      get resources() {
        return getResources();
      },
      get generation() {
        return getGeneration();
      },
      authorize: (request) => this.#policy.authorizer.authorize(request),
      hasAnyPermission: (subject) =>
        this.#policy.authorizer.hasAnyPermission(subject),
    });
  }

  static async start(
    { ageMaxMs = Infinity, ...options }: WorldOptions & { ageMaxMs?: number } =
      {},
  ): Promise<AccessCluster> {
    const world = await ReplicaWorld.create(["a", "b", "c"], options);
    await world.leader();
    return AccessCluster.serve(world, { ageMaxMs });
  }

  /** Starts the services of replicas that are open. */
  static serve(
    world: ReplicaWorld,
    { ageMaxMs = Infinity } = {},
  ): AccessCluster {
    const cluster = new AccessCluster(world);
    cluster.ageMaxMs = ageMaxMs;
    for (const node of world.nodes.values()) {
      cluster.#nodes.set(node.id, new AccessNode(cluster, node));
    }
    return cluster;
  }

  get leader(): AccessNode {
    return this.#nodes.values().find(({ replica }) => replica.isLeader)!;
  }

  get follower(): AccessNode {
    return this.#nodes.values().find(({ replica }) => !replica.isLeader)!;
  }

  node(id: string): AccessNode {
    return this.#nodes.get(id)!;
  }

  setPolicy(policy: Policy): void {
    this.#policy = policy;
    this.#generation += 1;
  }

  /** Revokes `TOKEN` on every node. */
  revokeToken(): void {
    this.isTokenRevoked = true;
    this.#generation += 1;
  }

  /** Advances the time until `promise` settles. */
  settled<T>(promise: Promise<T>): Promise<T> {
    return this.world.time.settled(promise, 60_000);
  }

  /** Returns what requests can change: the log, the leader's memory and the stubs. */
  async observe(): Promise<unknown> {
    await this.world.time.run(COMMIT_DELAY_MS);
    const { service, replica, group } = this.leader;
    const call = createTestCall({ peer: toPeer("bob") });
    const { cursors } = await this.settled(
      service.cursors.list(call, { page: "", limit: 0 }),
    );
    const { queues } = await this.settled(service.queues.list(call, {}));
    const withoutAges = (key: string, value: unknown) =>
      key.endsWith("Ms") ? undefined : value;
    return JSON.parse(JSON.stringify({
      lastIndex: replica.status().lastIndex,
      cursors,
      queues,
      groups: group.coordinator.groupIds()
        .map((id) => [id, group.coordinator.describe(id)]),
      effects: this.effects,
    }, withoutAges));
  }

  /**
   * Cuts the leader off, makes the others elect a successor, and calls `run` before
   * the old leader notices. Afterwards the old leader follows the new one.
   */
  async withDeposedLeader<T>(
    run: (deposed: AccessNode) => Promise<T>,
  ): Promise<T> {
    const { world, leader: deposed } = this;
    const { nodeId } = deposed.replica;
    const others = world.getFollowers(world.node(nodeId));
    // Without a confirmed term, the first barrier would hide a missing one.
    await this.settled(deposed.group.leaderTerm.confirm());
    await world.converge();
    world.isolate(nodeId);
    for (const { replica } of others) replica.reportPeerLost(nodeId, "ended");
    await world.leader(others.map(({ id }) => id));
    assert.ok(deposed.replica.isLeader, "The leader has noticed too early");
    const result = await this.settled(run(deposed));
    await world.time.until(() => !deposed.replica.isLeader);
    world.heal();
    await world.converge();
    return result;
  }

  async stop(): Promise<void> {
    for (const node of this.#nodes.values()) node.group.close();
    await this.world.stopAll();
  }
}

/** One node, and the entry point of each protocol. */
export class AccessNode {
  readonly replica;
  readonly node;
  readonly group;
  readonly service;
  readonly methods;
  readonly kafkaRoutes;
  readonly routeHttp: HttpRouter;
  /** Whether this node's file lists `TOKEN`. */
  listsToken = true;
  readonly #cluster: AccessCluster;
  readonly #connections = new Map<string, GrpcPair>();

  constructor(cluster: AccessCluster, { replica, events }: WorldNode) {
    this.#cluster = cluster;
    this.replica = replica;
    const { time } = cluster.world;
    const timers = { clock: time, scheduler: time };
    const node = this.node = this.#createNode(timers);
    const service = this.service = createTestService(node, {
      ...timers,
      limits: cluster.limits,
      process: this.#createProcess(),
      authenticator: node.raftGroup.authenticator,
      passwords: new PasswordVerifier({
        ...timers,
        getAccess: () => replica.access,
        getDecoyKey: () => new Uint8Array(32),
      }),
    });
    this.group = node.raftGroup;
    this.group.leaderChanged();
    // An agent notifies the service of a new leader in the same way.
    events.push = () => {
      queueMicrotask(() => this.group.leaderChanged());
      return 0;
    };
    this.methods = apiMethods(service);
    const options = {
      ...timers,
      ...serviceHooks(service),
      service,
      timeSlicer: service.timeSlicer,
      random: new SeededRandom(2),
      methods: () => this.#connect(toPeer("bob")).server.methods,
      messageSizeMaxBytes: MESSAGE_BYTES_MAX,
      onHandlerError: throwUncaught,
    };
    const routeStreams = streamsRouter(options);
    const routeConnect = connectRouter(options);
    this.routeHttp = (head) =>
      routeStreams(head) ?? routeKeyLookup(head, options) ?? routeConnect(head);
    const broker = { id: 1, host: "localhost", port: 9092 };
    this.kafkaRoutes = kafkaRoutes({
      nodeBudget: new NodeBudget(),
      ...timers,
      service,
      random: new SeededRandom(1),
      getStorageSpace: () => undefined,
      toBrokerId: () => broker.id,
      warn: () => undefined,
      partitionsDefault: 1,
      createsTopics: true,
      recordBytesMax: MESSAGE_BYTES_MAX,
      getClusterId: () => "cluster",
      findRemoteLeader: () => undefined,
      viewReplicas: () => undefined,
      viewCluster: () =>
        Promise.resolve({
          clusterId: "cluster",
          brokers: [broker],
          voterIds: [broker.id],
          leader: broker,
        }),
    });
  }

  grpcClient(subject: Subject): GrpcClient {
    return this.#connect(toPeer(subject)).client;
  }

  /** Resolves after a delay in virtual time. */
  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) =>
      this.#cluster.world.time.after(delayMs, resolve)
    );
  }

  openKafkaSession(subject: Subject): Session {
    const { time } = this.#cluster.world;
    return new Session({
      service: this.service,
      routes: new Map(this.kafkaRoutes.map((route) => [route.api.key, route])),
      stats: new RequestStats(time),
      reserveResponse: undefined,
      getStatusName,
      onClientError: () => undefined,
    }, {
      listener: { name: "ssl", protocol: "ssl", isPrimary: true },
      peer: toPeer(subject),
      requiresToken: subject === undefined,
      getInput: () => ({ hasBufferedInput: false, inputSinceMs: 0 }),
      isDisconnected: () => false,
      finish: () => undefined,
      fail: () => undefined,
    });
  }

  #connect(peer: Peer): GrpcPair {
    const key = `${peer.role} ${peer.subject}`;
    const pair = this.#connections.get(key) ?? makeGrpcPair({
      ...serviceHooks(this.service),
      methods: this.methods,
      onHandlerError: throwUncaught,
      peer,
      world: this.#cluster.world.time,
    });
    this.#connections.set(key, pair);
    return pair;
  }

  #createNode(timers) {
    const { replica } = this;
    const { guard, effects } = this.#cluster;
    const findLeader = () => {
      const address = replica.leadership.leaderId;
      if (address === replica.nodeId) return LOCAL_LEADER;
      return address && { kind: "remote", address };
    };
    const dial = (address: string) => {
      const peer = { subject: "node", role: "peer", address: "test" } as const;
      const { client } = this.#cluster.node(address.split(":")[0]).#connect(
        peer,
      );
      return Promise.resolve({ client, close: () => undefined });
    };
    const group = toGroupReplica(replica, {
      bytesMax: undefined,
      ageMaxMs: undefined,
    });
    const authenticator = new Authenticator({
      ...timers,
      replica: group,
      listGossipKeys: () => this.#cluster.gossipKeys,
      age: new AccessAge({
        ...timers,
        replica: group,
        ageMaxMs: this.#cluster.ageMaxMs,
        readBarrier: (signal) => replica.readBarrier("linearizable", signal),
        expectsAccess: () => false,
      }),
      tokens: {
        list: () => [],
        findExpiryMs: () => undefined,
        findSubjectByHash: (hash) =>
          hash === hashToken(TOKEN) && !this.#cluster.isTokenRevoked &&
            this.listsToken
            ? "alice"
            : undefined,
      },
    });
    const liveness = { alive: new Set(), leaving: new Set() };
    return {
      ...createTestNode(replica.nodeId, {
        ...timers,
        replica: group,
        authenticator,
        log: replica.findLog,
        guard,
        createsLogs: true,
        leaders: { leader: findLeader },
        transport: new GrpcTransport(dial),
      }),
      nodeId: "this-node",
      clusterId: "cluster",
      raftStatus: () => replica.status(),
      members: () => ({ nowMs: 0, members: [] }),
      transferLeader: ({ to }) =>
        transferLeader(replica, to, { host: timers, members: [] }),
      removeNode: (request) =>
        removeNode(replica, request, {
          host: timers,
          getLiveness: () => liveness,
          amend: (plan) => plan,
        }),
      forceElection: () => {
        effects.push("force an election");
        return Promise.resolve(NO_EFFECT);
      },
      dismissLoss: (request) => dismissLoss(replica, request),
      planStop: () => NO_EFFECT,
      stepDown: () => void effects.push("step down"),
      shutDownAfterLeave: () => void effects.push("shut down"),
      runKeyOperation: () => {
        effects.push("change a gossip key");
        return Promise.resolve({ keys: [], failures: [] });
      },
    };
  }

  #createProcess() {
    const { effects } = this.#cluster;
    const empty = Histogram.ofSeconds();
    const measures = {
      batchRecords: empty,
      commitSeconds: empty,
      syncSeconds: empty,
    };
    const openForProbe = () => {
      effects.push("open an archive");
      throw new ProglogError("invalid_argument", "The test has no archive");
    };
    return {
      version: "0",
      status: () => ({
        failedChecks: [],
        logs: [{ name: "default", measures }],
      }),
      rates: () => [],
      logLines: {
        get level() {
          return "info";
        },
        set level(_level) {
          effects.push("set the log level");
        },
        recent: () => [],
      },
      drain: {
        begin: () => Promise.resolve(effects.push("begin to drain") > 0),
        end: () => Promise.resolve(void effects.push("stop draining")),
      },
      storage: new ReplicaStorage(this.replica, {
        archives: { openForProbe },
        identity: { clusterId: "cluster" },
      }),
    };
  }
}

/** Returns the identity of a client's connection. */
export function toPeer(subject: Subject): Peer {
  return { subject, role: "client", address: "test" };
}

/** Fails the test because a handler has thrown an unexpected error. */
function throwUncaught(error: unknown): void {
  Promise.reject(error);
}
