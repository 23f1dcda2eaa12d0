/**
 * Serves Kafka clients on a port of their own. Without a Kafka address it does
 * nothing, and does not load the adapter.
 */
import { identifyClient } from "../../certs/subject.ts";
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import {
  TAG_KAFKA_ADDRESS,
  TAG_KAFKA_RACK,
} from "../../core/membership/node_view.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { quoteName } from "../../core/names.ts";
import type { Tags } from "../../core/swim/wire/tags.ts";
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
import type { NodeStatus } from "../service/admin/agent_process.ts";
import type { SubjectLimits } from "../service/limits/subject_limits.ts";
import type { Service } from "../service/service.ts";
import { listenerLimits } from "../transport/listener.ts";
import type { ListenerLimits, Rejection } from "../transport/types.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { NodeParts } from "./assemble_node.ts";
import type { Host } from "./host.ts";
import { BrokerDirectory, toBrokerId, toClusterView } from "./kafka_brokers.ts";
import { RackDirectory, type RackSources } from "./kafka_racks.ts";
import { WaitTracker } from "./kafka_waits.ts";
import type { Part } from "./parts.ts";
import type { OpenPort, Sockets } from "./platform.ts";
import { findHostMismatch, type Security } from "./security_part.ts";
import { ThrottledLogger } from "./throttled_logger.ts";
import type { TableCounts } from "../../core/cluster/subject_counts.ts";

const PROTOCOL_KAFKA = "kafka";
/** How long Produce requests may continue during shutdown. */
const DRAIN_TIMEOUT_MS = 3_000;
/** Some clients connect to every broker long before their first request. */
const FIRST_BYTE_TIMEOUT_MS = 10 * MINUTE_MS;
/** Maximum number of waits that the status lists. */
const LISTED_WAITS_MAX = 10;

/** The dependencies of a `KafkaPart`. */
export interface KafkaPartOptions {
  readonly options: AgentOptions;
  readonly host: Host;
  readonly node: NodeParts;
  readonly security: Security;
  readonly sockets: Sockets;
  readonly limits: SubjectLimits;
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
  #listener: OpenPort | undefined;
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
    this.stats = new RequestStats(options.host.clock);
  }

  /** The listening port, or undefined if the part is not listening. */
  get port(): number | undefined {
    return this.#listener?.port;
  }

  /** The number of open connections, or undefined if the part is not listening. */
  get connectionCount(): number | undefined {
    return this.#listener?.connectionCount;
  }

  /** The connections of clients, or undefined if the port is not open. */
  get connections(): TableCounts | undefined {
    return this.#listener?.clients;
  }

  /** The status of the port, or undefined if it is not open. */
  get status(): NodeStatus["kafka"] {
    if (this.#listener === undefined) return undefined;
    const waits = this.#waits.list();
    return {
      hasDefaults: this.#options.options.kafkaDefaults ?? false,
      waits: waits.slice(0, LISTED_WAITS_MAX),
      waitCount: waits.length,
    };
  }

  async start(): Promise<void> {
    const { options, host, security, advertise } = this.#options;
    const { kafkaAddress, kafkaRack } = options;
    if (kafkaAddress === undefined) return;
    if (security.tls === undefined && !isLoopback(kafkaAddress.host)) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot run with --insecure on ${
          formatEndpoint(kafkaAddress)
        }: it is not a loopback address`,
      );
    }
    const brokers = this.#createDirectory(kafkaAddress);
    const racks = new RackDirectory({
      clock: host.clock,
      read: () => this.#readCluster(kafkaAddress),
    });
    const server = await this.#createServer(
      this.#createContext(brokers, racks, kafkaAddress),
      kafkaAddress,
    );
    const listener = await this.#listen(kafkaAddress, server, brokers);
    this.#listener = listener;
    security.onRotation((material) => listener.setSecureContext(material));
    const advertised = this.#getAdvertisedAddress(kafkaAddress);
    this.#warnIfHostNotCovered(advertised.host);
    const address = formatEndpoint(advertised);
    advertise({
      [TAG_KAFKA_ADDRESS]: address,
      ...(kafkaRack && { [TAG_KAFKA_RACK]: kafkaRack }),
    });
    host.logger.info("serving Kafka clients", { kafka_addr: address });
  }

  async stop(): Promise<void> {
    await this.#listener?.close({ drainMs: DRAIN_TIMEOUT_MS });
    this.#workarounds?.stop();
    this.#throttledLogger.stop();
    this.#waitLogger.stop();
  }

  /**
   * Returns the address that is advertised to clients. A wildcard host is
   * replaced by the host at which they reach the RPC port.
   */
  #getAdvertisedAddress(bound: Endpoint): Endpoint {
    const { advertiseKafkaAddress, advertiseRpcAddress, rpcAddress } =
      this.#options.options;
    const port = advertiseKafkaAddress?.port || (this.port ?? bound.port);
    const usesRpcHost = bound.host === rpcAddress.host ||
      bound.host === "0.0.0.0" || bound.host === "::";
    const { host } = advertiseKafkaAddress ??
      (usesRpcHost ? advertiseRpcAddress ?? rpcAddress : bound);
    return { host, port };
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
    bound: Endpoint,
  ): Promise<KafkaServer> {
    const { KafkaServer } = await import("../gateway/kafka/server.ts");
    const { kafkaRoutes } = await import("../gateway/kafka/routes.ts");
    const { Workarounds } = await import(
      "../gateway/kafka/workarounds/workarounds.ts"
    );
    const { PasswordVerifier } = await import(
      "../gateway/kafka/password_verifier.ts"
    );
    const { limits, options, node, security } = this.#options;
    const passwords = new PasswordVerifier({
      ...context,
      getAccess: () => node.groups.serviceReplica.access,
      // The gossip key is the only secret that all nodes share.
      getDecoyKey: () =>
        new TextEncoder().encode(
          node.gossip.keyring?.list()[0] ?? security.tls?.key,
        ),
    });
    this.#workarounds = new Workarounds({
      ...context,
      listConnections: () => server.sessions,
      listStoppedIds: () => {
        const { voterIds, brokers } = toClusterView(this.#readCluster(bound));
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

  #createDirectory(bound: Endpoint): BrokerDirectory {
    const { clock, scheduler } = this.#options.host;
    const service = this.#options.service();
    return new BrokerDirectory({
      clock,
      scheduler,
      read: () => {
        service.checkNotFenced();
        return this.#readCluster(bound);
      },
      onLeaderWithoutAddress: (name) => this.#logLeaderWithoutAddress(name),
    });
  }

  #createContext(
    brokers: BrokerDirectory,
    racks: RackDirectory,
    bound: Endpoint,
  ): KafkaContext {
    const { options, host: { clock, scheduler, random } } = this.#options;
    const service = this.#options.service();
    return {
      service,
      clock,
      scheduler,
      random,
      nodeBudget: this.#options.host.nodeBudget,
      partitionsDefault: options.kafkaPartitions ?? 1,
      createsTopics: Boolean(options.autoCreate || options.kafkaDefaults),
      servesUncommitted: options.kafkaDefaults ?? false,
      waits: this.#waits,
      fetchSessionStats: this.stats.fetchSessions,
      recordBytesMax: options.recordBytesMax,
      onBytes: this.#options.onBytes,
      viewCluster: (signal) => brokers.view(signal),
      getClusterId: () => this.#options.node.identity.clusterId,
      findRemoteLeader: () => {
        const sources = this.#readCluster(bound);
        const isRemote = sources.isLeaderReachable &&
          sources.leaderId !== sources.nodeId;
        return isRemote ? toClusterView(sources).leader : undefined;
      },
      listenerName: this.#options.security.tls ? "SSL" : "PLAINTEXT",
      getStorageSpace: () => tryGetStorageSpace(options.dataDirectory),
      toBrokerId,
      warn: ({ peer: { address }, clientId }, message, reason) =>
        this.#throttledLogger.log({
          level: "warn",
          message,
          source: address,
          fields: { ...toLogFields({ address, clientId }), reason },
        }),
      viewRack: (rack) => racks.view(rack),
    };
  }

  #readCluster(bound: Endpoint): RackSources {
    const { identity, groups, gossip, cluster } = this.#options.node;
    const replica = groups.replica!;
    const { nodeId } = replica;
    const { leaderId, configuration, followers } = replica.status();
    const hasLeaderLink =
      cluster.links?.getConnectedAddress(leaderId ?? "") !== undefined;
    return {
      nodeId,
      address: this.#getAdvertisedAddress(bound),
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

  #listen(
    address: Endpoint,
    server: KafkaServer,
    brokers: BrokerDirectory,
  ): Promise<OpenPort> {
    const { host: { clock, scheduler, logger }, security } = this.#options;
    const { authenticator } = this.#options.service();
    return this.#options.sockets.listen({
      ...address,
      tls: security.tls,
      admitsAnonymous: () => authenticator?.admitsAnonymous ?? false,
      identify: identifyClient,
      protocols: new Map([[
        PROTOCOL_KAFKA,
        (connection) => server.accept(connection),
      ]]),
      fixedProtocol: PROTOCOL_KAFKA,
      clock,
      scheduler,
      limits: kafkaListenerLimits(),
      onBytes: this.#options.onBytes,
      getRefusal: () =>
        brokers.refusesConnections()
          ? "this node has no contact with a leader"
          : authenticator?.age.problem,
      onRejected: (rejection) => this.#logRejection(rejection),
      onError: (reason) => logger.error("error on the Kafka port", { reason }),
    });
  }

  #logLeaderWithoutAddress(leader: string): void {
    this.#throttledLogger.log({
      level: "warn",
      message: "cannot serve Kafka clients: the leader has no Kafka port",
      source: leader,
      fields: {
        leader,
        remedy:
          `run version 0.5.0 or later with --kafka-addr on ${leader}, or run \`proglog cluster transfer-leader --to ${this.#options.options.nodeName}\``,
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
