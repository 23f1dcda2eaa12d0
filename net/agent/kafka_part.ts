/**
 * Serves Kafka clients on listeners of their own. Without a Kafka address it does
 * nothing, and does not load the adapter.
 */
import { identifyClient } from "../../certs/subject.ts";
import { formatEndpoint } from "../../core/address.ts";
import { formatGrant } from "../../core/cluster/access/notation.ts";
import { ANONYMOUS } from "../../core/cluster/access/types.ts";
import {
  hasListenerTags,
  KAFKA_PROTOCOLS,
  type KafkaListener,
  toListenerTags,
} from "../../core/membership/kafka_tags.ts";
import {
  TAG_KAFKA_OFFLOAD,
  TAG_KAFKA_RACK,
} from "../../core/membership/node_view.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { quoteName } from "../../core/names.ts";
import { encodeTags, type Tags } from "../../core/swim/wire/tags.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";
import { isLoopback } from "../auth/loopback.ts";
import { RequestStats } from "../gateway/kafka/request_stats.ts";
import type { KafkaContext } from "../gateway/kafka/route.ts";
import type { KafkaServer } from "../gateway/kafka/server.ts";
import type { ClientName } from "../gateway/kafka/session.ts";
import type { Workarounds } from "../gateway/kafka/workarounds/workarounds.ts";
import { getOpenFileLimit } from "../os/file_limit.ts";
import { tryGetStorageSpace } from "../os/storage.ts";
import { getStatusName } from "../rpc/error_status.ts";
import type { PasswordVerifier } from "../service/access/password_verifier.ts";
import type { NodeStatus } from "../service/admin/agent_process.ts";
import type { SubjectLimits } from "../service/limits/subject_limits.ts";
import type { Service } from "../service/service.ts";
import { type ConnectionPool, listenerLimits } from "../transport/listener.ts";
import type { ListenerLimits, Rejection } from "../transport/types.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { NodeParts } from "./assemble_node.ts";
import type { EventLoopLoad } from "./event_loop_load.ts";
import type { Host } from "./host.ts";
import { BrokerDirectory, toBrokerId, toClusterView } from "./kafka_brokers.ts";
import {
  type LocalListener,
  resolveKafkaListeners,
} from "./kafka_listeners.ts";
import { listOffloadNodes, Offload } from "./kafka_offload.ts";
import { ReplicaDirectory, type ReplicaSources } from "./kafka_replicas.ts";
import { WaitTracker } from "./kafka_waits.ts";
import type { Part } from "./parts.ts";
import type { OpenPort, Sockets } from "./platform.ts";
import { findHostMismatch } from "./advertised_host.ts";
import type { Security } from "./security_part.ts";
import { ThrottledLogger } from "./throttled_logger.ts";
import type { TableCounts } from "../../core/cluster/subject_counts.ts";

const PROTOCOL_KAFKA = "kafka";
/** How long Produce requests may continue during shutdown. */
const DRAIN_TIMEOUT_MS = 3_000;
/** Some clients connect to every broker long before their first request. */
const FIRST_BYTE_TIMEOUT_MS = 10 * MINUTE_MS;
/** Maximum number of waits that the status lists. */
const LISTED_WAITS_MAX = 10;
/** Maximum number of the anonymous subject's grants that the status lists. */
const LISTED_GRANTS_MAX = 10;
/** A stand-in for the gossip tags that a node may set after it has started. */
const LATER_TAGS = { cluster_id: "x".repeat(20), health: "x".repeat(32) };

/** The dependencies of a `KafkaPart`. */
export interface KafkaPartOptions {
  readonly options: AgentOptions;
  readonly host: Host;
  readonly node: NodeParts;
  readonly security: Security;
  readonly sockets: Sockets;
  readonly limits: SubjectLimits;
  readonly passwords: PasswordVerifier;
  readonly load: Pick<EventLoopLoad, "onSample" | "recordBehind">;
  /** Returns the service. It is first called when this part starts. */
  readonly service: () => Service;
  /** Reports whether this node is ready, has caught up, and has all records. */
  readonly isInSync: () => boolean;
  /** Publishes gossip tags. */
  readonly advertise: (tags: Tags) => void;
  /** Called with the number of bytes that clients have transferred. */
  readonly onBytes: (count: number) => void;
}

/** The agent subsystem that serves Kafka clients. */
export class KafkaPart implements Part {
  readonly name = "kafka";
  readonly stats: RequestStats;
  readonly #options: KafkaPartOptions;
  readonly #throttledLogger: ThrottledLogger;
  /** The logger of waits. It is separate, so that they do not suppress other lines. */
  readonly #waitLogger: ThrottledLogger;
  readonly #waits: WaitTracker;
  /** The open ports. They share a pool, so each counts the connections of all. */
  readonly #ports: OpenPort[] = [];
  readonly #brokers = new Map<KafkaListener, BrokerDirectory>();
  readonly #replicas = new Map<KafkaListener, ReplicaDirectory>();
  readonly #offload: Offload;
  /** The gossip tags of the listeners and the rack. */
  #tags: Tags = {};
  #stopSampling: (() => void) | undefined;
  #workarounds: Workarounds | undefined;

  constructor(options: KafkaPartOptions) {
    this.#options = options;
    this.#throttledLogger = new ThrottledLogger(options.host);
    this.#waitLogger = new ThrottledLogger(options.host);
    this.#waits = new WaitTracker({
      clock: options.host.clock,
      logger: this.#waitLogger,
      replica: () => options.node.groups.serviceReplica,
    });
    this.#offload = new Offload({
      clock: options.host.clock,
      mode: options.options.kafkaOffload ?? "never",
      onChange: (isActive) => this.#advertiseOffload(isActive),
    });
    this.stats = new RequestStats(options.host.clock);
  }

  /** The port of the first listener, or undefined if the part is not listening. */
  get port(): number | undefined {
    return this.#ports[0]?.port;
  }

  /** The number of open connections, or undefined if the part is not listening. */
  get connectionCount(): number | undefined {
    return this.#ports[0]?.connectionCount;
  }

  /** The connections of clients, or undefined if the part is not listening. */
  get connections(): TableCounts | undefined {
    return this.#ports[0]?.clients;
  }

  /** The status of the listeners, or undefined if there are none. */
  get status(): NodeStatus["kafka"] {
    if (this.#ports.length === 0) return undefined;
    const waits = this.#waits.list();
    return {
      hasDefaults: this.#options.options.kafkaDefaults ?? false,
      waits: waits.slice(0, LISTED_WAITS_MAX),
      waitCount: waits.length,
      listeners: [...this.#brokers.keys()].map((listener) => ({
        ...listener,
        address: formatEndpoint(listener.address),
      })),
      anonymousGrants: this.#listAnonymousGrants(),
    };
  }

  /** Returns the first grants of the anonymous subject, followed by "..." if it has more. */
  #listAnonymousGrants(): string[] {
    const { access } = this.#options.node.groups.serviceReplica;
    const texts: string[] = [];
    for (const grant of access.listGrants({ kind: "user", name: ANONYMOUS })) {
      if (texts.length === LISTED_GRANTS_MAX) return [...texts, "..."];
      texts.push(formatGrant(grant));
    }
    return texts;
  }

  async start(): Promise<void> {
    const { options, security: { tls } } = this.#options;
    const listeners = resolveKafkaListeners(options, tls ? "ssl" : "plaintext");
    if (listeners.length === 0) return;
    const server = await this.#createServer(this.#createContext());
    const pool: ConnectionPool = { pending: new Map() };
    try {
      for (const listener of listeners) {
        await this.#listen(listener, server, pool);
      }
      this.#advertise(listeners);
    } catch (error) {
      await this.stop();
      throw error;
    }
    for (const listener of listeners) this.#logListener(listener);
    this.#stopSampling = this.#options.load.onSample((utilization) =>
      this.#updateOffload(utilization)
    );
  }

  async stop(): Promise<void> {
    this.#stopSampling?.();
    const drainMs = DRAIN_TIMEOUT_MS;
    await Promise.all(this.#ports.map((port) => port.close({ drainMs })));
    this.#workarounds?.stop();
    this.#throttledLogger.stop();
    this.#waitLogger.stop();
  }

  /** Publishes the listeners through gossip. Throws if their tags are too large. */
  #advertise(listeners: readonly KafkaListener[]): void {
    const { options: { kafkaRack }, node, advertise } = this.#options;
    const others = node.cluster.tags();
    const tags: Tags = Object.assign(
      kafkaRack ? { [TAG_KAFKA_RACK]: kafkaRack } : {},
      ...listeners.map((listener) => toListenerTags(listener, others)),
    );
    this.#tags = tags;
    if (this.#fitsInGossip(tags) || !hasListenerTags(tags)) {
      return advertise(tags);
    }
    throw new ProglogError(
      "invalid_argument",
      "Cannot advertise the Kafka listeners: a node's gossip tags are limited to 512 bytes. Use fewer listeners, or shorter names and advertised hosts",
    );
  }

  /** Reports whether tags leave room for those that the node may need later. */
  #fitsInGossip(tags: Tags): boolean {
    const others = this.#options.node.cluster.tags();
    return encodeTags({ ...others, ...LATER_TAGS, ...tags }) !== undefined;
  }

  #updateOffload(utilization: number): void {
    const { groups: { replica }, gossip } = this.#options.node;
    if (replica === undefined) return;
    if (replica.isLeader) {
      return this.#offload.update({ role: "leader", utilization });
    }
    const isLeaderOffloading = listOffloadNodes(gossip.members())
      .some((id) => id === replica.status().leaderId);
    this.#offload.update({ role: "follower", isLeaderOffloading });
  }

  /** Sets or removes the tag of an offload. A node without room for it takes no part. */
  #advertiseOffload(isActive: boolean): void {
    const { host: { logger }, advertise } = this.#options;
    const tags = { ...this.#tags, [TAG_KAFKA_OFFLOAD]: "1" };
    if (!this.#fitsInGossip(tags)) return;
    advertise(isActive ? tags : this.#tags);
    logger.info(
      isActive
        ? "followers may serve Kafka consumers of any rack"
        : "followers serve only the Kafka consumers of their racks",
    );
  }

  #logListener({ name, protocol, bound, address }: LocalListener): void {
    const { host: { logger }, security: { tls } } = this.#options;
    const isEncrypted = protocol.endsWith("ssl");
    if (isEncrypted) this.#warnIfHostNotCovered(address.host);
    const level = isEncrypted || isLoopback(bound.host) ? "info" : "warn";
    logger[level]("serving Kafka clients", {
      kafka_addr: formatEndpoint(address),
      listener: name,
      protocol,
      bind_addr: formatEndpoint(bound),
      open_to: tls ? KAFKA_PROTOCOLS[protocol] : "anyone on this machine",
    });
  }

  /**
   * Logs a warning if the server certificate is not valid for the advertised
   * host. It is not an error, because clients can disable host name verification.
   */
  #warnIfHostNotCovered(host: string): void {
    const { options: { security }, security: { tls } } = this.#options;
    if (security.kind !== "tls" || tls === undefined) return;
    const path = security.server.certFile;
    const mismatch = findHostMismatch(host, { cert: tls.cert, path });
    if (mismatch === undefined) return;
    this.#options.host.logger.warn(
      "Kafka clients cannot verify this node: its certificate does not cover the advertised Kafka host",
      { host, file: path, valid_for: mismatch.names, remedy: mismatch.remedy },
    );
  }

  async #createServer(
    context: KafkaContext,
  ): Promise<KafkaServer> {
    const { KafkaServer } = await import("../gateway/kafka/server.ts");
    const { kafkaRoutes } = await import("../gateway/kafka/routes.ts");
    const { Workarounds } = await import(
      "../gateway/kafka/workarounds/workarounds.ts"
    );
    const { limits, options, passwords } = this.#options;
    this.#workarounds = new Workarounds({
      ...context,
      listConnections: () => server.sessions,
      listStoppedIds: ({ listener }) => {
        const { voterIds, brokers } = toClusterView(
          this.#readCluster(listener),
        );
        return voterIds.filter((id) =>
          !brokers.some((broker) => broker.id === id)
        );
      },
    });
    const server: KafkaServer = new KafkaServer({
      ...context,
      routes: this.#workarounds.wrap(kafkaRoutes(context)),
      stats: this.stats,
      passwords,
      sessionLifetimeMs: options.kafkaSessionLifetimeMs,
      getStatusName,
      onConnection: (peer) => limits.registerConnection(peer),
      onClientError: (client, error) => this.#logClientError(client, error),
    });
    return server;
  }

  #createDirectory(listener: KafkaListener): BrokerDirectory {
    const { clock, scheduler } = this.#options.host;
    const service = this.#options.service();
    return new BrokerDirectory({
      clock,
      scheduler,
      read: () => {
        service.checkNotFenced();
        return this.#readCluster(listener);
      },
      onLeaderWithoutAddress: (name) =>
        this.#logLeaderWithoutListener(name, listener),
    });
  }

  #createContext(): KafkaContext {
    const { options, host: { clock, scheduler, random } } = this.#options;
    const service = this.#options.service();
    return {
      service,
      clock,
      scheduler,
      random,
      nodeBudget: this.#options.host.nodeBudget,
      partitionsDefault: options.kafkaPartitions ?? 1,
      createsTopics: options.autoCreate ||
        (options.createsTopics ?? options.kafkaDefaults ?? false),
      servesUncommitted: options.kafkaDefaults ?? false,
      waits: this.#waits,
      fetchSessionStats: this.stats.fetchSessions,
      recordBytesMax: options.recordBytesMax,
      onBytes: this.#options.onBytes,
      onConsumerBehind: (connection) =>
        this.#options.load.recordBehind(connection),
      viewCluster: ({ connection, signal }) =>
        this.#brokers.get(connection.listener)!.view(signal),
      getClusterId: () => this.#options.node.identity.clusterId,
      findRemoteLeader: ({ connection }) => {
        const sources = this.#readCluster(connection.listener);
        const isRemote = sources.isLeaderReachable &&
          sources.leaderId !== sources.nodeId;
        return isRemote ? toClusterView(sources).leader : undefined;
      },
      getStorageSpace: () => tryGetStorageSpace(options.dataDirectory),
      toBrokerId,
      warn: ({ peer: { address }, clientId }, message, reason) =>
        this.#throttledLogger.log({
          level: "warn",
          message,
          source: address,
          fields: { ...toLogFields({ address, clientId }), reason },
        }),
      viewReplicas: ({ connection }, consumer) =>
        this.#replicas.get(connection.listener)!.view(connection, consumer),
    };
  }

  #readCluster(listener: KafkaListener): ReplicaSources {
    const { identity, groups, gossip, cluster } = this.#options.node;
    const replica = groups.replica!;
    const { nodeId } = replica;
    const { leaderId, configuration, followers } = replica.status();
    const hasLeaderLink =
      cluster.links?.getConnectedAddress(leaderId ?? "") !== undefined;
    return {
      nodeId,
      listener,
      rack: this.#options.options.kafkaRack,
      followers,
      impairedIds: [...replica.getLessHealthyFollowers().keys()],
      isInSync: this.#options.isInSync() && !replica.sections.isSuspended,
      clusterId: identity.clusterId,
      leaderId,
      raftMembers: configuration.members,
      gossipMembers: gossip.members(),
      hasStopped: (id) => cluster.hasStopped(id),
      // A link to a former leader stays up, so a link alone is not enough.
      isLeaderReachable: leaderId === nodeId ||
        (hasLeaderLink && !replica.isLeaderSilent),
    };
  }

  async #listen(
    listener: LocalListener,
    server: KafkaServer,
    pool: ConnectionPool,
  ): Promise<void> {
    const { host: { clock, scheduler, logger }, security } = this.#options;
    const { authenticator } = this.#options.service();
    const { protocol, bound, address } = listener;
    const brokers = this.#createDirectory(listener);
    const read = (): ReplicaSources => this.#readCluster(listener);
    this.#brokers.set(listener, brokers);
    this.#replicas.set(
      listener,
      new ReplicaDirectory({ clock, read, offload: this.#offload }),
    );
    const port = await this.#options.sockets.listen({
      ...bound,
      tls: protocol.endsWith("ssl") ? security.tls : undefined,
      admitsAnonymous: () =>
        authenticator !== undefined &&
        (protocol !== "ssl" || authenticator.admitsAnonymous),
      identify: identifyClient,
      protocols: new Map([[
        PROTOCOL_KAFKA,
        (connection) => server.accept(connection, listener),
      ]]),
      fixedProtocol: PROTOCOL_KAFKA,
      clock,
      scheduler,
      limits: kafkaListenerLimits(),
      pool,
      onBytes: this.#options.onBytes,
      getRefusal: () =>
        brokers.refusesConnections()
          ? "this node has no contact with a leader"
          : authenticator?.age.problem,
      onRejected: (rejection) => this.#logRejection(rejection),
      onError: (reason) => logger.error("error on the Kafka port", { reason }),
    });
    this.#ports.push(port);
    listener.bound = { ...bound, port: port.port };
    listener.address = { ...address, port: address.port || port.port };
    security.onRotation((material) => port.setSecureContext(material));
  }

  #logLeaderWithoutListener(
    leader: string,
    { name, protocol }: KafkaListener,
  ): void {
    this.#throttledLogger.log({
      level: "warn",
      message:
        `cannot serve Kafka clients: the leader has no listener "${name}"`,
      source: leader,
      fields: {
        leader,
        remedy:
          `add ${name}=${protocol}://HOST:PORT to --kafka-addr on ${leader}, or run \`proglog cluster transfer-leader --to ${this.#options.options.nodeName}\``,
      },
    });
  }

  #logRejection({ address, reason, isClosedByClient }: Rejection): void {
    const { logger, events } = this.#options.host;
    const message = "refused a Kafka connection";
    const fields = { address, reason };
    if (isClosedByClient) return logger.debug(message, fields);
    events.countRejectedConnection();
    this.#throttledLogger.log({
      level: "warn",
      message,
      source: address,
      fields,
    });
  }

  #logClientError({ address, clientId }: ClientName, error: unknown): void {
    const client = toLogFields({ address, clientId });
    this.#throttledLogger.log({
      source: address,
      ...(isProglogError(error)
        ? {
          level: "warn",
          message: "closed a Kafka connection",
          fields: { ...client, reason: error.message },
        }
        : {
          level: "error",
          message: "a Kafka handler failed",
          fields: { ...client, error },
        }),
    });
  }
}

function toLogFields(
  { address, clientId }: ClientName,
): Record<string, string> {
  return { address, client_id: quoteName(clientId).slice(1, -1) };
}

/** Returns limits that leave half of the file descriptors to the RPC port. */
function kafkaListenerLimits(): ListenerLimits {
  return {
    ...listenerLimits(Math.floor(getOpenFileLimit() / 2)),
    reservedPeerSlots: 0,
    firstByteTimeoutMs: FIRST_BYTE_TIMEOUT_MS,
  };
}
