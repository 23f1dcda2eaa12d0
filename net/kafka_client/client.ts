/**
 * A read-only client of a Kafka cluster. Each request in flight has its own connection,
 * so that a waiting Fetch delays no other. Callers bound their concurrency.
 */
import { Buffer } from "node:buffer";
import net from "node:net";
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { METADATA } from "../protocol/kafka/messages/cluster.ts";
import type { ValueOf } from "../protocol/kafka/schema.ts";
import { type ClientConfig, type Options, readConfig } from "./config.ts";
import { Connection, type FailureKind } from "./connection.ts";
import { logIn } from "./sasl.ts";
import type { ClusterMetadata, KafkaClient, TopicMetadata } from "./types.ts";

type Metadata = ValueOf<typeof METADATA.response>;

/** Connects to a cluster, and checks that an advertised address is reachable. */
export async function connectKafka(options: Options): Promise<KafkaClient> {
  const client = new ClusterClient(readConfig(options));
  await client.bootstrap().catch(async (error) => {
    await client.close();
    throw error;
  });
  return client;
}

class ClusterClient implements KafkaClient {
  readonly #config: ClientConfig;
  /** The open connections. Those that are idle map to their address. */
  readonly #connections = new Map<Connection, string | undefined>();
  /** The brokers whose last request failed, and which may have moved. */
  readonly #failedIds = new Set<number>();
  #brokers: ReadonlyMap<number, Endpoint> = new Map();
  #topics: ClusterMetadata["topics"] = new Map();
  #clusterId: string | undefined;
  /** The address that responded last, if any. */
  #preferred: Endpoint[] = [];
  #isClosed = false;

  constructor(config: ClientConfig) {
    this.#config = config;
  }

  /** Learns the brokers, and connects to the first that is reachable. */
  async bootstrap(): Promise<void> {
    await this.#refresh([]);
    const probe = (at: Endpoint) => this.#use(at, () => Promise.resolve());
    await tryEach([...this.#brokers.values()], probe).catch((error) => {
      if (!isProglogError(error, "unavailable")) throw error;
      const remedy = "use a listener whose advertised.listeners are reachable";
      throw new ProglogError("invalid_argument", `${error.message}; ${remedy}`);
    });
  }

  async fetchMetadata(signal?: AbortSignal): Promise<ClusterMetadata> {
    const topics = new Map<string, TopicMetadata>();
    for (const topic of (await this.#refresh(null, signal)).topics) {
      const { name } = topic;
      if (name === null) continue;
      topics.set(name, toTopicMetadata(name, topic, this.#topics.get(name)));
    }
    this.#topics = topics;
    return { clusterId: this.#clusterId!, brokers: this.#brokers, topics };
  }

  readonly send: KafkaClient["send"] = async (api, request, options = {}) => {
    const { brokerId, signal } = options;
    const sendTo = (address: Endpoint) =>
      this.#use(address, (it) => it.send(api, request, options), signal);
    if (brokerId === undefined) {
      const known = [...this.#config.addrs, ...this.#brokers.values()];
      return tryEach([...this.#preferred, ...known], sendTo);
    }
    if (this.#failedIds.delete(brokerId) || !this.#brokers.has(brokerId)) {
      await this.#refresh([], signal);
    }
    const at = this.#brokers.get(brokerId) ?? failOffline(`Broker ${brokerId}`);
    return sendTo(at).catch((error) => {
      this.#failedIds.add(brokerId);
      throw error;
    });
  };

  close(): Promise<void> {
    this.#isClosed = true;
    for (const connection of this.#connections.keys()) connection.close();
    return Promise.resolve();
  }

  /** Requests the metadata of all topics or of none, and updates the brokers. */
  async #refresh(topics: [] | null, signal?: AbortSignal): Promise<Metadata> {
    const metadata = await this.send(METADATA, { topics }, { signal });
    const brokers = metadata.brokers
      .filter(({ port }) => port > 0 && port <= 0xffff)
      .map(({ nodeId, host, port }) => [nodeId, { host, port }] as const);
    // A broker that is starting lists neither brokers nor topics.
    if (brokers.length === 0) failOffline("Every broker");
    this.#brokers = new Map(brokers);
    return metadata;
  }

  /** Calls `run` with an idle or a new connection to a broker of this cluster. */
  async #use<T>(
    address: Endpoint,
    run: (connection: Connection) => Promise<T>,
    signal?: AbortSignal,
  ): Promise<T> {
    const name = formatEndpoint(address);
    const config = this.#config;
    const idle = this.#findIdle(name);
    const connection = idle ??
      new Connection(
        config.tls?.connect(address) ?? net.connect(address),
        config.timeoutMs,
      );
    this.#connections.set(connection, undefined);
    const abort = () => connection.close();
    signal?.addEventListener("abort", abort);
    if (this.#isClosed || signal?.aborted) abort();
    try {
      if (idle === undefined) {
        this.#checkCluster(await handshake(connection, config));
      }
      const result = await run(connection);
      this.#preferred = [address];
      return result;
    } catch (error) {
      const { failureKind } = connection;
      connection.close();
      if (!isProglogError(error)) throw error;
      throw this.#explain(error, name, failureKind);
    } finally {
      this.#connections.set(connection, name);
      signal?.removeEventListener("abort", abort);
    }
  }

  /** Returns an idle connection, and discards those that have failed or expired. */
  #findIdle(name: string): Connection | undefined {
    for (const [connection, idleAt] of this.#connections) {
      if (idleAt === name && connection.isUsable) return connection;
      if (idleAt === undefined || connection.isUsable) continue;
      connection.close();
      this.#connections.delete(connection);
    }
    return undefined;
  }

  /** Throws `wrong_cluster` unless a broker is in the cluster of the first broker. */
  #checkCluster(clusterId: string): void {
    this.#clusterId ??= clusterId;
    if (clusterId === this.#clusterId) return;
    const reason = `its cluster is "${clusterId}", not "${this.#clusterId}"`;
    throw new ProglogError("wrong_cluster", reason);
  }

  /** Adds the address, and a remedy unless the settings have already worked. */
  #explain(
    { code, message, details }: ProglogError,
    name: string,
    failureKind: FailureKind | undefined,
  ): Error {
    const isGiven = this.#config.addrs.map(formatEndpoint).includes(name);
    const origin = isGiven ? "" : ", an address that the broker advertised";
    const isFirst = this.#clusterId === undefined;
    const remedy = isFirst ? findRemedy(failureKind, this.#config) : "";
    if (remedy && code === "unavailable") code = "invalid_argument";
    const reason = remedy ? `${message}; ${remedy}` : message;
    const text = `Cannot read from Kafka at ${name}${origin}: ${reason}`;
    return new ProglogError(code, text, {
      details: { ...details, kind: "kafka_source" },
    });
  }
}

/**
 * Converts the metadata of a topic. A broker that is cut off may report a deposed leader,
 * so a leader of `previous` with a later epoch is kept.
 */
function toTopicMetadata(
  name: string,
  { topicId, isInternal, errorCode, partitions }: Metadata["topics"][number],
  previous: TopicMetadata | undefined,
): TopicMetadata {
  const id = Buffer.from(topicId).toString("hex").replace(/^0+$/, "");
  const known = previous?.id === id ? previous : undefined;
  const leaderIds = partitions.map(() => -1);
  const leaderEpochs = partitions.map(() => -1);
  for (const { partitionIndex: index, leaderId, leaderEpoch } of partitions) {
    if (!(index in leaderIds)) continue;
    // Without a topic ID, a recreated topic would seem to have deposed leaders.
    const epoch = id === "" ? -1 : leaderEpoch;
    const knownEpoch = known?.leaderEpochs[index] ?? -1;
    const isStale = epoch >= 0 && epoch < knownEpoch;
    leaderIds[index] = isStale ? known!.leaderIds[index]! : leaderId;
    leaderEpochs[index] = isStale ? knownEpoch : epoch;
  }
  return { name, id, isInternal, leaderIds, leaderEpochs, errorCode };
}

/** Tries each address until one succeeds. Otherwise it prefers a permanent error. */
async function tryEach<T>(
  addresses: readonly Endpoint[],
  attempt: (address: Endpoint) => Promise<T>,
): Promise<T> {
  const errors: ProglogError[] = [];
  const distinct = new Map(addresses.map((at) => [formatEndpoint(at), at]));
  for (const address of distinct.values()) {
    try {
      return await attempt(address);
    } catch (error) {
      if (!isProglogError(error) || error.code === "cancelled") throw error;
      errors.push(error);
    }
  }
  throw errors.find(({ code }) => code !== "unavailable") ?? errors[0];
}

function failOffline(subject: string): never {
  throw new ProglogError("unavailable", `${subject} of the source is offline`);
}

/** Negotiates versions, logs in, and returns the cluster ID. */
async function handshake(
  connection: Connection,
  config: ClientConfig,
): Promise<string> {
  await connection.negotiate();
  if (config.login) await logIn(connection, config.login);
  return (await connection.send(METADATA, { topics: [] })).clusterId ?? "";
}

/** Returns the remedy for a failed handshake, or "" if none is known. */
function findRemedy(
  kind: FailureKind | undefined,
  config: ClientConfig,
): string {
  const own = config.tls ? "SSL" : "PLAINTEXT";
  const other = config.tls ? "PLAINTEXT" : "SSL";
  switch (kind) {
    case "client_rejected":
    case "handshake_rejected":
      return "check ssl.keystore.location";
    case "unknown_issuer":
      return "set ssl.truststore.location to its CA";
    case "wrong_host":
      return "use a name in it, or set ssl.endpoint.identification.algorithm to an empty value";
    case "unproven_key":
      return "check that the address is the broker's, and that its key store has the key of its certificate";
    case "unchecked_certificate":
      return "to accept any server, set enable.ssl.certificate.verification=false";
    case "wrong_protocol":
    case "closed_at_once":
      return `check the port, or try security.protocol=${other} or SASL_${other}`;
    case "closed":
      return config.login ? "" : `to log in, set security.protocol=SASL_${own}`;
    default:
      return "";
  }
}
