/**
 * Runs the Kafka handlers for records on a cluster of real replicas, on virtual
 * time and without sockets.
 */
import { concatBytes } from "../../../../../core/bytes/bytes.ts";
import { ProglogError } from "../../../../../core/errors.ts";
import { encodeRecords } from "../../../../../core/log/record/record.ts";
import { decodeRecords } from "../../../../../core/log/record/record_walk.ts";
import { NodeBudget } from "../../../../../core/node_budget.ts";
import { toGroupReplica } from "../../../../../net/agent/group_part.ts";
import { consumerHeartbeatRoutes } from "../../../../../net/gateway/kafka/consumer_heartbeat.ts";
import { fetchRoutes } from "../../../../../net/gateway/kafka/fetch.ts";
import { membershipRoutes } from "../../../../../net/gateway/kafka/membership.ts";
import { offsetRoutes } from "../../../../../net/gateway/kafka/offsets.ts";
import { partitionOffsetRoutes } from "../../../../../net/gateway/kafka/partition_offsets.ts";
import { PasswordVerifier } from "../../../../../net/service/access/password_verifier.ts";
import { produceRoutes } from "../../../../../net/gateway/kafka/produce.ts";
import { RequestStats } from "../../../../../net/gateway/kafka/request_stats.ts";
import { KafkaServer } from "../../../../../net/gateway/kafka/server.ts";
import { shareRecordRoutes } from "../../../../../net/gateway/kafka/share_records.ts";
import { transactionListingRoutes } from "../../../../../net/gateway/kafka/transaction_listing.ts";
import { transactionRoutes } from "../../../../../net/gateway/kafka/transactions.ts";
import { toMessageVersion } from "../../../../../net/protocol/kafka/header.ts";
import { MessageReader } from "../../../../../net/protocol/kafka/message_reader.ts";
import { MessageWriter } from "../../../../../net/protocol/kafka/message_writer.ts";
import {
  FETCH,
  PRODUCE,
} from "../../../../../net/protocol/kafka/messages/records.ts";
import { crc32c } from "../../../../../net/protocol/kafka/records/crc32c.ts";
import { decodeBatches } from "../../../../../net/protocol/kafka/records/decode_batch.ts";
import { encodeBatch } from "../../../../../net/protocol/kafka/records/encode_batch.ts";
import { getStatusName } from "../../../../../net/rpc/error_status.ts";
import { SubjectLimits } from "../../../../../net/service/limits/subject_limits.ts";
import { MemoryBudget } from "../../../../../net/transport/memory_budget.ts";
import {
  ReplicaWorld,
  type WorldNode,
  type WorldOptions,
} from "../../../../core/replica/support/replica_world.ts";
import { SeededRandom } from "../../../../sim/world/random.ts";
import { getNamingVersion } from "../../../../support/kafka_versions.ts";
import { withColdReads } from "../../../../support/cold_reads.ts";
import {
  createTestCall,
  createTestNode,
  createTestService,
} from "../../../../support/test_service.ts";
import { TestConnection } from "./test_connection.ts";

const MIB = 1024 * 1024;

/** The optional header fields of a test batch. */
interface BatchOptions {
  readonly id?: bigint;
  readonly epoch?: number;
  readonly sequence?: number;
  readonly attributes?: number;
  readonly timeMs?: number;
}

/** Returns a record batch with the given values and no keys. */
export function batchOf(values: readonly string[], options: BatchOptions = {}) {
  const { id, epoch = 0, sequence = 0, attributes = 0, timeMs = 1 } = options;
  const buffer = encodeRecords(
    values.map((value) => ({ value: new TextEncoder().encode(value) })),
  );
  const stored = { baseOffset: 0, count: values.length, recordsStart: 0 };
  const bytes = encodeBatch(
    { ...stored, buffer, appendTimeMs: timeMs },
    { timestampType: "CreateTime" },
  );
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  view.setInt16(21, attributes);
  if (id !== undefined) {
    view.setBigInt64(43, id);
    view.setInt16(51, epoch);
    view.setInt32(53, sequence);
  }
  view.setInt32(17, crc32c(bytes.subarray(21)));
  return bytes;
}

/** Returns the values in fetched batches, whose offsets must be consecutive. */
export function valuesOf(bytes: Uint8Array): string[] {
  if (bytes.length === 0) return [];
  const end = 12 + new DataView(bytes.buffer, bytes.byteOffset).getInt32(8);
  const decoded = decodeBatches(bytes.subarray(0, end), {
    recordBytesMax: Infinity,
    budget: { remainingBytes: 32 * MIB },
    keepsTimestamps: true,
  });
  if (!decoded.ok) throw new Error(decoded.message);
  const values = decodeRecords(decoded.records).map(({ value }) =>
    new TextDecoder().decode(value)
  );
  return [...values, ...valuesOf(bytes.subarray(end))];
}

/** A set of names that counts its changes, as a guard must. */
class ForbiddenTopics extends Set<string> {
  generation = 0;

  override add(name: string): this {
    this.generation += 1;
    return super.add(name);
  }
}

/** The handlers of one node, and one connection to them. */
export class TestBroker {
  /** The topics that the caller may not access. */
  readonly forbidden = new ForbiddenTopics();
  /** Makes the reads of a log cold, or throws. */
  intercept: (log: string) => Promise<void> | undefined = () => undefined;
  /** The replicas of every rack. */
  readonly rack = {
    reason: "rack",
    mayServeAsFollower: () => true,
    chooseFollower: (): number | undefined => 7,
  };
  /** The replicas of a consumer without a rack. A test sets them to start an offload. */
  offload: TestBroker["rack"] | undefined;
  /** The memory for responses, in which the connection of `start` reads ahead. */
  readonly memory = new MemoryBudget(48 * MIB);
  /** Aborts the calls of `start`, as the end of their connection does. */
  readonly disconnected = new AbortController();
  readonly closeReasons: string[] = [];
  readonly warnings: string[] = [];
  readonly audited: unknown[] = [];
  readonly limits: SubjectLimits;
  readonly group;
  readonly service;
  /** The context of the handlers. A test may change its settings. */
  readonly context;
  #connection;
  readonly #routes;
  readonly #server: KafkaServer;

  constructor(readonly world: ReplicaWorld, readonly node: WorldNode) {
    const { replica } = node;
    const timers = { clock: world.time, scheduler: world.time };
    const retention = { bytesMax: undefined, ageMaxMs: undefined };
    const logById = (id) =>
      withColdReads(
        replica.log(id),
        () => this.intercept(replica.sections.logs.name(id)!),
      );
    const authorize = (_caller, topic: string) => {
      if (!this.forbidden.has(topic)) return;
      throw new ProglogError("permission_denied", "Not permitted");
    };
    const testNode = createTestNode(node.id, {
      ...timers,
      replica: Object.create(toGroupReplica(replica, retention), {
        logById: { value: logById },
      }),
      log: replica.findLog,
      recordBytesMax: MIB,
      messageBytesMax: 3 * MIB,
      guard: Object.assign(this.forbidden, { authorize }),
    });
    this.group = testNode.raftGroup;
    this.limits = new SubjectLimits({ ...timers, rules: [] });
    this.service = createTestService(testNode, {
      ...timers,
      limits: this.limits,
      auditLog: {
        succeeded: ({ request }) => void this.audited.push(request),
        failed: () => undefined,
      },
    });
    const stats = new RequestStats(world.time);
    const context = {
      ...timers,
      service: this.service,
      random: new SeededRandom(1),
      getClusterId: () => "test",
      findRemoteLeader: () =>
        replica.isLeader ? undefined : { id: 7, host: "leader", port: 9092 },
      warn: (_call, _message, reason: string) =>
        void this.warnings.push(reason),
      nodeBudget: new NodeBudget(),
      fetchSessionStats: stats.fetchSessions,
      viewReplicas: (_call, { rack, mayOffload }) =>
        rack ? this.rack : mayOffload() ? this.offload : undefined,
      recordBytesMax: MIB,
    } as never;
    this.context = context;
    this.#connection = this.#createConnection();
    this.#routes = [
      produceRoutes,
      fetchRoutes,
      shareRecordRoutes,
      partitionOffsetRoutes,
      offsetRoutes,
      membershipRoutes,
      consumerHeartbeatRoutes,
      transactionRoutes,
      transactionListingRoutes,
    ]
      .flatMap((createRoutes) => createRoutes(context));
    this.#server = new KafkaServer({
      ...timers,
      service: this.service,
      routes: this.#routes,
      nodeBudget: this.context.nodeBudget,
      stats,
      passwords: new PasswordVerifier({
        ...timers,
        getAccess: () => replica.sections.access,
        getDecoyKey: () => new Uint8Array(32),
      }),
      getStatusName,
      onClientError: (_client, error) => {
        if (!(error instanceof ProglogError)) throw error;
      },
    });
  }

  /** Returns the connection of `start`. It reconnects when a handler ends it. */
  #createConnection() {
    const reconnect = () => void (this.#connection = this.#createConnection());
    const close = (reason: string) => {
      this.closeReasons.push(reason);
      reconnect();
    };
    const { time } = this.world;
    return {
      arrival: this.service.transactions.nextArrival(),
      hasBufferedInput: false,
      get inputSinceMs() {
        return time.monotonicMs();
      },
      isDisconnected: false,
      softwareName: "confluent-kafka-python",
      softwareVersion: "2.16.2-rdkafka-2.16.0",
      handshakeVersion: undefined,
      close,
      finish: reconnect,
    };
  }

  /** Makes requests look up their logs again. Call it after replacing `replica.log`. */
  discardPlan(): void {
    this.forbidden.generation += 1;
  }

  /** Sets the name of the client library on the connection of `start`. */
  setSoftwareName(name: string): void {
    this.#connection.softwareName = name;
  }

  /** Opens a connection whose requests pass through the server. */
  connect(subject?: string): TestConnection {
    return new TestConnection(this.#server, subject);
  }

  /** Starts a request without advancing the time. */
  async start(api, fields, apiVersion = getNamingVersion(api)) {
    const version = toMessageVersion(api, apiVersion);
    const transmit = (type, value) => {
      const writer = new MessageWriter(version);
      type.write(writer, value);
      return type.read(
        new MessageReader(concatBytes([...writer.finish()]), version),
      );
    };
    const call = {
      ...createTestCall(),
      isPrepaid: true,
      spareMemory: this.memory,
      signal: this.disconnected.signal,
      apiVersion,
      clientId: "test",
      connection: this.#connection,
      reject: () => undefined,
    };
    const { handle } = this.#routes.find((route) => route.api === api)!;
    const response = await handle(call, transmit(api.request, fields));
    return response && transmit(api.response, response);
  }

  /** Advances the time until a request has ended. */
  settled<T>(response: Promise<T>): Promise<T> {
    return this.world.time.settled(response, 60_000);
  }

  /** Creates one-partition topics. */
  async create(...names: string[]): Promise<void> {
    for (const name of names) {
      await this.settled(this.service.logs.create(createTestCall(), { name }));
    }
  }

  /** Starts a produce, and resolves to its error code and its offset. */
  async startProduce(name: string, records: Uint8Array, fields = {}) {
    const topics = [{ name, partitions: [{ records }] }];
    const response = await this.start(PRODUCE, { acks: -1, topics, ...fields });
    const partition = response?.topics[0].partitions[0];
    return partition && [partition.errorCode, partition.baseOffset];
  }

  produce(name: string, records: Uint8Array, fields = {}) {
    return this.settled(this.startProduce(name, records, fields));
  }

  /** Starts a fetch from an offset per topic, and resolves to the partitions. */
  async startFetch(
    offsets: Record<string, number>,
    { partitionMaxBytes = MIB, ...fields }: Record<string, number> = {},
  ) {
    const topics = Object.entries(offsets).map(([name, fetchOffset]) => ({
      name,
      partitions: [{ fetchOffset, partitionMaxBytes }],
    }));
    const request = { minBytes: 1, maxBytes: 50 * MIB, topics, ...fields };
    const response = await this.start(FETCH, request);
    return response.topics.map(({ partitions }) => partitions[0]);
  }

  fetch(offsets: Record<string, number>, fields = {}) {
    return this.settled(this.startFetch(offsets, fields));
  }
}

/** Defines a test on the leader of three nodes, which has the topics "a" and "b". */
export function testBroker(
  name: string,
  test: (broker: TestBroker) => Promise<void>,
  options: WorldOptions = {},
): void {
  Deno.test(name, async () => {
    const world = await ReplicaWorld.create(["a", "b", "c"], options);
    const broker = new TestBroker(world, await world.leader());
    await broker.create("a", "b");
    await test(broker);
    await world.stopAll();
  });
}
