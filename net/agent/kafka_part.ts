/**
 * Serves Kafka clients on listeners of their own. Without a Kafka address it does
 * nothing, and does not load the adapter.
 */
import { identifyClient } from "../../certs/subject.ts";
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import {
  type AdvertisedListener,
  AUDIENCES,
  type KafkaListener,
  readNamedListeners,
  toListenerTags,
} from "../../core/membership/kafka_tags.ts";
import { TAG_KAFKA_RACK } from "../../core/membership/node_view.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { quoteName } from "../../core/names.ts";
import { META_BYTES_MAX } from "../../core/swim/swim_limits.ts";
import { encodeTags, type Tags } from "../../core/swim/wire/tags.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";
import { isLoopback } from "../auth/loopback.ts";
import { RequestStats } from "../gateway/kafka/request_stats.ts";
import type { KafkaConnection, KafkaContext } from "../gateway/kafka/route.ts";
import type { KafkaServer } from "../gateway/kafka/server.ts";
import type { ClientName } from "../gateway/kafka/session.ts";
import type { Workarounds } from "../gateway/kafka/workarounds/workarounds.ts";
import { getOpenFileLimit } from "../os/file_limit.ts";
import { tryGetStorageSpace } from "../os/storage.ts";
import { getStatusName } from "../rpc/error_status.ts";
import type { NodeStatus } from "../service/admin/agent_process.ts";
import type { SubjectLimits } from "../service/limits/subject_limits.ts";
import type { Service } from "../service/service.ts";
import { Admission } from "../transport/admission.ts";
import { type ConnectionPool, listenerLimits } from "../transport/listener.ts";
import type { ListenerLimits, Rejection } from "../transport/types.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { NodeParts } from "./assemble_node.ts";
import type { Host } from "./host.ts";
import { BrokerDirectory, toBrokerId, toClusterView } from "./kafka_brokers.ts";
import {
  type ConfiguredListener,
  isWildcardHost,
  resolveKafkaListeners,
} from "./kafka_listeners.ts";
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

/** The bytes reserved for gossip tags that may be set later: the cluster ID, and health. */
const LATER_TAGS_BYTES = 80;

/** The views of the cluster for the clients of one listener. */
interface Directories {
  readonly read: () => RackSources;
  readonly brokers: BrokerDirectory;
  readonly racks: RackDirectory;
}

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
  readonly #ports = new Map<ConfiguredListener, OpenPort>();
  readonly #directories = new Map<KafkaListener, Directories>();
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

  /** The port of the first listener, or undefined if the part is not listening. */
  get port(): number | undefined {
    return this.#firstPort?.port;
  }

  /** The number of open connections, or undefined if the part is not listening. */
  get connectionCount(): number | undefined {
    return this.#firstPort?.connectionCount;
  }

  /** The connections of clients, or undefined if the part is not listening. */
  get connections(): TableCounts | undefined {
    return this.#firstPort?.clients;
  }

  /** The first port. It also counts the connections of the others, which share its pool. */
  get #firstPort(): OpenPort | undefined {
    return this.#ports.values().next().value;
  }

  /** The status of the port, or undefined if it is not open. */
  get status(): NodeStatus["kafka"] {
    if (this.#ports.size === 0) return undefined;
    const waits = this.#waits.list();
    return {
      hasDefaults: this.#options.options.kafkaDefaults ?? false,
      waits: waits.slice(0, LISTED_WAITS_MAX),
      waitCount: waits.length,
    };
  }

  async start(): Promise<void> {
    const { options, security } = this.#options;
    const listeners = resolveKafkaListeners({
      ...options,
      isInsecure: !security.tls,
    });
    if (listeners.length === 0) return;
    const server = await this.#createServer(this.#createContext());
    const pool: ConnectionPool = {
      admission: new Admission(kafkaListenerLimits()),
      pending: new Map(),
    };
    for (const listener of listeners) {
      this.#directories.set(listener, this.#createDirectories(listener));
      this.#ports.set(listener, await this.#listen(listener, server, pool));
    }
    this.#advertise();
    for (const listener of this.#listeners) this.#logListener(listener);
  }

  async stop(): Promise<void> {
    await Promise.all(
      this.#ports.values().map((port) =>
        port.close({ drainMs: DRAIN_TIMEOUT_MS })
      ),
    );
    this.#workarounds?.stop();
    this.#throttledLogger.stop();
    this.#waitLogger.stop();
  }

  /** The open listeners, with their advertised addresses. */
  get #listeners(): (ConfiguredListener & AdvertisedListener)[] {
    return Array.from(this.#ports, ([listener, { port }]) => ({
      ...listener,
      bound: { ...listener.bound, port },
      address: this.#getAdvertisedAddress(listener),
    }));
  }

  /** Publishes the listeners through gossip. Throws if their tags are too large. */
  #advertise(): void {
    const { options: { kafkaRack }, node, advertise } = this.#options;
    const others = node.cluster.tags();
    const tags = {
      ...toListenerTags(this.#listeners, others),
      ...(kafkaRack && { [TAG_KAFKA_RACK]: kafkaRack }),
    };
    const reserved = "x".repeat(
      LATER_TAGS_BYTES - node.identity.clusterId.length,
    );
    if (
      readNamedListeners(tags).length > 0 &&
      !encodeTags({ ...others, ...tags, reserved })
    ) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot advertise the Kafka listeners: a node's gossip tags are limited to ${META_BYTES_MAX} bytes. Use fewer listeners, or shorter names and advertised hosts`,
      );
    }
    advertise(tags);
  }

  #logListener(listener: ConfiguredListener & AdvertisedListener): void {
    const { host: { logger }, security } = this.#options;
    const { name, protocol, bound, address } = listener;
    if (usesTls(listener)) this.#warnIfHostNotCovered(address.host);
    const isExposed = !usesTls(listener) && !isLoopback(bound.host);
    logger[isExposed ? "warn" : "info"]("serving Kafka clients", {
      kafka_addr: formatEndpoint(address),
      listener: name,
      protocol,
      bind_addr: formatEndpoint(bound),
      open_to: security.tls ? AUDIENCES[protocol] : "anyone on this machine",
    });
  }

  /**
   * Returns the address that is advertised to clients. A wildcard host is
   * replaced by the host at which they reach the RPC port.
   */
  #getAdvertisedAddress(listener: ConfiguredListener): Endpoint {
    const { advertiseRpcAddress, rpcAddress } = this.#options.options;
    const { bound, advertised } = listener;
    const port = advertised?.port || (this.#ports.get(listener) ?? bound).port;
    const usesRpcHost = bound.host === rpcAddress.host ||
      isWildcardHost(bound.host);
    const { host } = advertised ??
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
      listStoppedIds: (connection) => {
        const { voterIds, brokers } = toClusterView(
          this.#getDirectories(connection).read(),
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

  #createDirectories(listener: ConfiguredListener): Directories {
    const { clock, scheduler } = this.#options.host;
    const service = this.#options.service();
    const read = (): RackSources => this.#readCluster(listener);
    const brokers = new BrokerDirectory({
      clock,
      scheduler,
      read: () => {
        service.checkNotFenced();
        return read();
      },
      onLeaderWithoutAddress: (leader) =>
        this.#logLeaderWithoutListener(leader, listener),
    });
    return { read, brokers, racks: new RackDirectory({ clock, read }) };
  }

  #getDirectories(
    { listener }: Pick<KafkaConnection, "listener">,
  ): Directories {
    return this.#directories.get(listener)!;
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
      createsTopics: Boolean(options.autoCreate || options.kafkaDefaults),
      servesUncommitted: options.kafkaDefaults ?? false,
      waits: this.#waits,
      fetchSessionStats: this.stats.fetchSessions,
      recordBytesMax: options.recordBytesMax,
      onBytes: this.#options.onBytes,
      viewCluster: ({ connection, signal }) =>
        this.#getDirectories(connection).brokers.view(signal),
      getClusterId: () => this.#options.node.identity.clusterId,
      findRemoteLeader: ({ connection }) => {
        const sources = this.#getDirectories(connection).read();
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
      viewRack: ({ connection }, rack) =>
        this.#getDirectories(connection).racks.view(rack),
    };
  }

  #readCluster(listener: ConfiguredListener): RackSources {
    const { identity, groups, gossip, cluster } = this.#options.node;
    const replica = groups.replica!;
    const { nodeId } = replica;
    const { leaderId, configuration, followers } = replica.status();
    const hasLeaderLink =
      cluster.links?.getConnectedAddress(leaderId ?? "") !== undefined;
    return {
      nodeId,
      listener,
      address: this.#getAdvertisedAddress(listener),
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
    listener: ConfiguredListener,
    server: KafkaServer,
    pool: ConnectionPool,
  ): Promise<OpenPort> {
    const { host: { clock, scheduler, logger }, security } = this.#options;
    const { authenticator } = this.#options.service();
    const { brokers } = this.#getDirectories({ listener });
    const port = await this.#options.sockets.listen({
      ...listener.bound,
      tls: usesTls(listener) ? security.tls : undefined,
      admitsAnonymous: () =>
        authenticator !== undefined &&
        (listener.protocol !== "ssl" || authenticator.admitsAnonymous),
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
    security.onRotation((material) => port.setSecureContext(material));
    return port;
  }

  #logLeaderWithoutListener(leader: string, listener: KafkaListener): void {
    const { name, protocol, isPrimary } = listener;
    const isDefault = isPrimary && name === protocol;
    const needed = isDefault
      ? "0.5.0 or later with --kafka-addr"
      : `0.8.0 or later with ${name}=${protocol}://HOST:PORT in --kafka-addr`;
    this.#throttledLogger.log({
      level: "warn",
      message: `cannot serve Kafka clients: the leader has no Kafka ${
        isDefault ? "port" : `listener "${name}"`
      }`,
      source: leader,
      fields: {
        leader,
        remedy:
          `run version ${needed} on ${leader}, or run \`proglog cluster transfer-leader --to ${this.#options.options.nodeName}\``,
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

function usesTls({ protocol }: KafkaListener): boolean {
  return protocol === "ssl" || protocol === "sasl_ssl";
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
