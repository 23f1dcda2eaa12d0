/**
 * A cluster of nodes with the real service, forwarder and gRPC stack, connected
 * in memory. There is no Raft: the leader appends to one shared array, and the
 * test decides who leads and how much of the array each node sees.
 */
import assert from "node:assert/strict";
import type { Accepted, Proposal } from "../../core/cluster/proposal.ts";
import { ProglogError } from "../../core/errors.ts";
import { Histogram } from "../../core/collections/histogram.ts";
import { type Offset, offset } from "../../core/ids.ts";
import { recordEnd } from "../../core/log/record/record_walk.ts";
import type { GrpcClient } from "../../net/protocol/grpc/grpc_client.ts";
import type {
  MethodHandler,
  Methods,
  Peer,
} from "../../net/protocol/grpc/types.ts";
import type { RecordBatch } from "../../net/service/types.ts";
import type { ServedLog } from "../../net/service/replica.ts";
import type { CommittedReadRequest } from "../../core/log/read/record_run.ts";
import type { Node } from "../../net/service/node.ts";
import { tryToStatusError } from "../../net/rpc/error_status.ts";
import { Waiters } from "../../core/replica/reads/reader.ts";
import { type ClusterCalls, fakeCluster } from "./fake_cluster.ts";
import { makeGrpcPair } from "./grpc_pair.ts";
import { InstantTime } from "./instant_time.ts";
import { GrpcTransport } from "../../net/gateway/grpc/grpc_transport.ts";
import { apiMethods } from "../../net/gateway/grpc/methods.ts";
import {
  type LeaderLocation,
  LOCAL_LEADER,
} from "../../net/service/requests/forward.ts";
import type { RaftGroup } from "../../net/service/raft_group.ts";
import type { Service } from "../../net/service/service.ts";
import { createTestNode, createTestService } from "./test_service.ts";

/** The identity of a client. */
export const CLIENT: Peer = {
  subject: "root",
  role: "client",
  address: "memory",
};
/** The identity of a node. */
export const PEER: Peer = { subject: "peer", role: "peer", address: "memory" };

interface Appended {
  readonly key: string;
  /** The subject on whose behalf the record was appended. */
  readonly by: string | undefined;
  readonly records: Uint8Array;
}

/** The nodes and their shared log. */
export class MemoryCluster {
  readonly time = new InstantTime();
  readonly nodes = new Map<string, MemoryNode>();
  /** The name of the leader, which all nodes know at once. */
  leader: string | undefined;
  readonly appended: Appended[] = [];
  readonly byKey = new Map<string, Accepted>();
  readonly waiters = new Waiters();

  /**
   * Creates one node per name, which is also its address. The first one is the
   * leader.
   */
  constructor(names: readonly string[] = ["a", "b"]) {
    this.leader = names[0];
    for (const name of names) this.nodes.set(name, new MemoryNode(name, this));
  }

  node(name: string): MemoryNode {
    const node = this.nodes.get(name);
    assert.ok(node !== undefined, `there is no node ${name}`);
    return node;
  }
}

/**
 * One node. Its public fields inject faults and record what it was called for.
 */
export class MemoryNode {
  readonly backend: Node;
  readonly service: Service;
  readonly name: string;
  readonly #cluster: MemoryCluster;
  #connections: (() => void)[] = [];
  dialCount = 0;
  proposalCount = 0;
  /** Paths of the calls of clients and peers, in order. */
  readonly calls: string[] = [];
  isReachable = true;
  /**
   * Whether the node is partitioned: clients reach it, but it knows no leader.
   */
  isCutOff = false;
  /** A former leader that this node still names. */
  staleLeader: string | undefined;
  /**
   * Whether the process is frozen: its connections stay open, and new calls
   * hang.
   */
  isHung = false;
  /** The delay before each call starts. */
  delayMs = 0;
  /** The reason why the node is fenced, if it is. */
  fenced: ProglogError | undefined;
  /** The offset from which this node has no records yet. */
  lagsAt = Infinity;
  /** The name of a log whose creation this node has not applied yet. */
  unknownLog: string | undefined;
  /** The node's explanation of why there is no quorum. */
  missingVoters: string | undefined;
  /** Called before an append; may throw. */
  beforeAppend: () => void = () => undefined;
  /** Called after an append, before it is acknowledged. */
  afterAppend: () => void | Promise<void> = () => undefined;
  /** Called before each proposal; may throw. */
  beforePropose: (proposal: Proposal) => void = () => undefined;
  /** The read barrier of this node; may throw. */
  readBarrier: ServedLog["readBarrier"] = () => Promise.resolve();
  /** Called before each batch that is read; may throw. */
  beforeRead: () => void = () => undefined;
  #subject: string | undefined;

  constructor(name: string, cluster: MemoryCluster) {
    this.name = name;
    this.#cluster = cluster;
    const time = { clock: cluster.time, scheduler: cluster.time };
    const fenced = () => this.fenced;
    this.backend = {
      ...createTestNode(name, {
        ...time,
        guard: {
          generation: 0,
          authorize: ({ subject }) => void (this.#subject = subject),
        },
        log: (name) => this.unknownLog === name ? undefined : this.#log(),
        leaders: {
          leader: () => this.#locateLeader(),
          explainMissingLeader: () => this.missingVoters,
        },
        transport: new GrpcTransport((address) =>
          cluster.node(address).dial(PEER)
        ),
      }),
      servers: () => this.#servers(),
      get fencedError() {
        return fenced();
      },
    };
    const process = { version: "0", status: () => this.#status() };
    this.service = createTestService(this.backend, { ...time, process });
  }

  /** The node's only group. */
  get group(): RaftGroup {
    return this.backend.raftGroup;
  }

  /** The gRPC handlers of the node. */
  get methods(): Methods {
    return apiMethods(this.service);
  }

  /** Connects a client with the identity `peer` to this node. */
  dial(peer: Peer): Promise<{ client: GrpcClient; close: () => void }> {
    this.dialCount += 1;
    if (!this.isReachable) {
      return Promise.reject(new ProglogError("unavailable", "refused"));
    }
    const methods = new Map(
      [...this.methods]
        .map(([path, handler]) => [path, this.#withFaults(handler)]),
    );
    const pair = makeGrpcPair({
      methods,
      mapError: tryToStatusError,
      peer,
      intercept: (call) => {
        const caller = this.service.admit(call);
        this.calls.push(call.path);
        return caller;
      },
      world: this.#cluster.time,
    });
    const close = () => {
      const reason = new ProglogError("unavailable", "cut");
      pair.clientWire.close(reason);
      pair.serverWire.close(reason);
    };
    this.#connections.push(close);
    return Promise.resolve({ client: pair.client, close });
  }

  /** Wraps a handler so that it obeys `isHung` and `delayMs`. */
  #withFaults(handler: MethodHandler): MethodHandler {
    const handle = (...args: Parameters<typeof handler.handle>) => {
      if (this.isHung) return new Promise<never>(() => undefined);
      const begin = () => Reflect.apply(handler.handle, handler, args);
      if (this.delayMs === 0) return begin();
      const { time } = this.#cluster;
      return new Promise<void>((done) => time.after(this.delayMs, done))
        .then(begin);
    };
    return { ...handler, handle } as MethodHandler;
  }

  /** Sets the node's cluster ID. */
  belongTo(clusterId: string): void {
    this.withCluster(fakeCluster(this.name, { clusterId }));
  }

  /** Replaces the node's cluster operations. */
  withCluster(cluster: ClusterCalls): void {
    Object.assign(this.backend, cluster);
  }

  /** Breaks all connections to this node. */
  cut(): void {
    for (const close of this.#connections.splice(0)) close();
  }

  /** Simulates kill -9: breaks all connections, and rejects new ones. */
  kill(): void {
    this.isReachable = false;
    this.cut();
  }

  #locateLeader(): LeaderLocation | undefined {
    const leader = this.#leader;
    if (leader === undefined) return undefined;
    return leader === this.name
      ? LOCAL_LEADER
      : { kind: "remote", address: leader };
  }

  #servers() {
    if (this.fenced !== undefined) return [];
    return [...this.#cluster.nodes.keys()].map((name) => ({
      id: name,
      rpcAddress: name,
      isLeader: name === this.#leader,
    }));
  }

  get #leader(): string | undefined {
    return this.isCutOff ? undefined : this.staleLeader ?? this.#cluster.leader;
  }

  #status() {
    return {
      nodeName: this.name,
      version: "0",
      uptimeMs: 5,
      fsync: "always",
      tls: true,
      memoryBytes: 1,
      dataDirectory: "/data",
      diskFreeBytes: 1,
      failedChecks: [],
      certificateEndsMs: 0,
      logs: [{
        name: "default",
        lowestOffset: 0,
        nextOffset: this.#end(),
        lastIndex: 0,
        lastTerm: 0,
        segmentCount: 1,
        sizeBytes: 0,
        appendBlocked: "",
        damage: [],
        atRisk: "",
        passes: [],
        oldestRecordMs: 0,
        ledForMs: 0,
        measures: {
          batchRecords: Histogram.ofCounts(),
          commitSeconds: Histogram.ofSeconds(),
          syncSeconds: Histogram.ofSeconds(),
          writtenBytes: 0,
          readBytes: 0,
        },
      }],
    };
  }

  #end(): Offset {
    return offset(Math.min(this.lagsAt, this.#cluster.appended.length));
  }

  #log(): ServedLog {
    const end = () => this.#end();
    return {
      lowestOffset: offset(0),
      mayHaveGaps: false,
      packedOffset: offset(0),
      compactedOffset: offset(0),
      cleanOffset: offset(0),
      expiredOffset: offset(0),
      estimatePackedTimeMs: () => undefined,
      getPackedTimeMaxMs: () => undefined,
      isInLocalPack: () => false,
      countRecords: (from) => Math.max(end() - from, 0),
      countAborted: () => 0,
      get endOffset() {
        return end();
      },
      get stableOffset() {
        return end();
      },
      readBarrier: this.readBarrier,
      repairDamage: () => Promise.resolve(),
      propose: (proposal) => this.#propose(proposal),
      read: (request) => this.#read(request),
      offsetAtTime: () => offset(0),
      newest: () => Promise.resolve({ offset: offset(0) }),
      findLatest: () => Promise.resolve(undefined),
      whenReadable: (from, signal) =>
        from < this.#end()
          ? Promise.resolve()
          : this.#cluster.waiters.wait(signal),
      trim: () => Promise.resolve(0),
      reclaim: () => Promise.resolve(0),
    };
  }

  /** Returns a batch of one record. */
  #read(request: CommittedReadRequest): RecordBatch | undefined {
    this.beforeRead();
    const from = request.offset;
    if (from >= Math.min(this.#end(), request.endOffset)) return undefined;
    const records = this.#cluster.appended[from]?.records ?? new Uint8Array(0);
    const buffer = new Uint8Array(request.headroomBytes + records.length);
    buffer.set(records, request.headroomBytes);
    return {
      baseOffset: from,
      count: 1,
      appendTimeMs: 1,
      buffer,
      recordsStart: request.headroomBytes,
    };
  }

  async #propose(proposal: Proposal): Promise<Accepted> {
    this.beforePropose(proposal);
    const { producer, count, records } = proposal;
    const cluster = this.#cluster;
    if (this.#leader !== this.name) {
      throw new ProglogError("not_leader", `${this.name} does not lead`);
    }
    this.beforeAppend();
    const key = producer === undefined
      ? "none"
      : `${producer.id}/${producer.sequence}`;
    const earlier = cluster.byKey.get(key);
    if (earlier !== undefined) return earlier;
    const accepted = { offset: cluster.appended.length, count };
    const by = this.#subject;
    for (let at = 0; at < records.length;) {
      const end = recordEnd(records, at);
      cluster.appended.push({ key, by, records: records.slice(at, end) });
      at = end;
    }
    this.proposalCount += 1;
    cluster.waiters.wake();
    if (producer !== undefined) cluster.byKey.set(key, accepted);
    await this.afterAppend();
    return accepted;
  }
}
