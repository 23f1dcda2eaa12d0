/**
 * A read-only client of a Kafka cluster. It routes requests to brokers, and keeps
 * connections for reuse.
 *
 * 1. Only the APIs in `READ_ONLY_APIS` are sent, and Metadata creates no topic.
 * 2. A connection carries a caller's request only after its broker has reported the
 *    cluster ID that the first broker reported.
 */
import { Buffer } from "node:buffer";
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { assert } from "../../core/assert.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { METADATA } from "../protocol/kafka/messages/cluster.ts";
import { FETCH } from "../protocol/kafka/messages/records.ts";
import type { Api, InputOf, ValueOf } from "../protocol/kafka/schema.ts";
import { type ClientConfig, readClientConfig } from "./config.ts";
import type { Connection } from "./connection.ts";
import { dial, METADATA_VERSION_MIN } from "./dial.ts";
import { SOURCE_ERROR, toSourceError } from "./errors.ts";
import type {
  ClusterMetadata,
  KafkaClient,
  SendOptions,
  TopicMetadata,
} from "./types.ts";

/**
 * The keys of the APIs that change nothing: Fetch, ListOffsets, Metadata, OffsetFetch,
 * FindCoordinator, ListGroups, OffsetForLeaderEpoch, and those that describe groups,
 * ACLs, configs, log directories, quotas, the cluster, producers and transactions.
 */
// deno-fmt-ignore
const READ_ONLY_APIS: readonly number[] =
  [1, 2, 3, 9, 10, 16, 23, 15, 69, 29, 32, 35, 48, 60, 61, 65];
/** Maximum number of concurrent Fetch requests to a broker, and of other requests. */
const POOL_SIZE = 4;

/** Options for `connectKafka`. */
export interface ConnectKafkaOptions {
  /** The bootstrap addresses. If there is none, those in the properties file are used. */
  readonly addrs: readonly Endpoint[];
  readonly propertiesFile?: string | undefined;
  /** The timeout for connecting, and for a response beyond the wait of a Fetch. */
  readonly timeoutMs: number;
}

/** Connects to a cluster, and checks that an advertised address is reachable. */
export async function connectKafka(
  options: ConnectKafkaOptions,
): Promise<KafkaClient> {
  const client = new ClusterClient(await readClientConfig(options));
  try {
    await client.bootstrap();
    return client;
  } catch (error) {
    await client.close();
    throw error;
  }
}

/** The connections to one address for one kind of request. */
interface Pool {
  readonly idle: Connection[];
  /** The callbacks of the requests that wait for a connection. */
  readonly waiters: Set<() => void>;
  busyCount: number;
}

class ClusterClient implements KafkaClient {
  readonly #config: ClientConfig;
  readonly #pools = new Map<string, Pool>();
  readonly #closing = new AbortController();
  #brokers: ReadonlyMap<number, Endpoint> = new Map();
  /** The brokers whose last request failed. */
  readonly #failedIds = new Set<number>();
  #clusterId: string | undefined;
  /** The address that responded last to a request for any broker. */
  #preferred: Endpoint | undefined;

  constructor(config: ClientConfig) {
    this.#config = config;
  }

  /** Learns the brokers, and connects to the first that is reachable. */
  async bootstrap(): Promise<void> {
    await this.#refresh([]);
    const source = formatEndpoint(this.#preferred!);
    await tryEach([...this.#brokers.values()], (address) => {
      return this.#sendTo(address, METADATA, { topics: [] }, {});
    }).catch((cause) => {
      if (!isProglogError(cause, "unavailable")) throw cause;
      throw new ProglogError(
        "invalid_argument",
        `${cause.message}. ${source} responds, so use a listener whose advertised.listeners are reachable from here`,
      );
    });
  }

  async fetchMetadata(signal?: AbortSignal): Promise<ClusterMetadata> {
    const response = await this.#refresh(null, signal);
    const topics = new Map<string, TopicMetadata>();
    for (const topic of response.topics) {
      const { name, topicId, isInternal, errorCode, partitions } = topic;
      if (name === null) continue;
      // Brokers list the partitions in any order.
      const leaderIds = partitions.map(() => -1);
      for (const { partitionIndex, leaderId } of partitions) {
        if (partitionIndex in leaderIds) leaderIds[partitionIndex] = leaderId;
      }
      const hasId = topicId.some((byte) => byte !== 0);
      const id = hasId ? Buffer.from(topicId).toString("hex") : "";
      topics.set(name, { name, id, isInternal, leaderIds, errorCode });
    }
    return { clusterId: this.#clusterId ?? "", brokers: this.#brokers, topics };
  }

  async send<A extends Api>(
    api: A,
    request: InputOf<A["request"]>,
    options: SendOptions = {},
  ): Promise<ValueOf<A["response"]>> {
    assert(READ_ONLY_APIS.includes(api.key), `${api.name} is not read-only`);
    const { brokerId, signal } = options;
    if (brokerId === undefined) return this.#sendToAny(api, request, options);
    if (this.#failedIds.delete(brokerId) || !this.#brokers.has(brokerId)) {
      await this.#refresh([], signal);
    }
    const address = this.#brokers.get(brokerId);
    if (address === undefined) {
      const message = `Broker ${brokerId} of the source is offline`;
      throw new ProglogError("unavailable", message);
    }
    try {
      return await this.#sendTo(address, api, request, options);
    } catch (error) {
      // The broker may have moved, so the next request looks up its address.
      if (isProglogError(error)) this.#failedIds.add(brokerId);
      throw error;
    }
  }

  close(): Promise<void> {
    this.#closing.abort();
    for (const { idle } of this.#pools.values()) {
      for (const connection of idle.splice(0)) connection.close();
    }
    return Promise.resolve();
  }

  /** Requests the metadata of all topics or of none, and updates the brokers. */
  async #refresh(
    topics: [] | null,
    signal?: AbortSignal,
  ): Promise<ValueOf<typeof METADATA.response>> {
    const response = await this.send(
      METADATA,
      { topics },
      signal && { signal },
    );
    // A broker that is starting lists neither brokers nor topics.
    const errorCode = response.errorCode ||
      (response.brokers.length === 0 ? SOURCE_ERROR.BROKER_NOT_AVAILABLE : 0);
    if (errorCode !== 0) {
      this.#preferred = undefined;
      throw toSourceError(errorCode, "read the metadata");
    }
    this.#brokers = new Map(
      response.brokers.map((
        { nodeId, host, port },
      ) => [nodeId, { host, port }]),
    );
    return response;
  }

  #sendToAny<A extends Api>(
    api: A,
    request: InputOf<A["request"]>,
    options: SendOptions,
  ): Promise<ValueOf<A["response"]>> {
    const addresses = [...this.#config.addrs, ...this.#brokers.values()];
    if (this.#preferred !== undefined) addresses.unshift(this.#preferred);
    return tryEach(addresses, async (address) => {
      const response = await this.#sendTo(address, api, request, options);
      this.#preferred = address;
      return response;
    });
  }

  async #sendTo<A extends Api>(
    address: Endpoint,
    api: A,
    request: InputOf<A["request"]>,
    options: SendOptions,
  ): Promise<ValueOf<A["response"]>> {
    if (api.key === METADATA.key) {
      request = {
        ...request as object,
        allowAutoTopicCreation: false,
      } as never;
      const versionMin = Math.max(
        METADATA_VERSION_MIN,
        options.versionMin ?? 0,
      );
      options = { ...options, versionMin };
    }
    const key = `${formatEndpoint(address)} ${api.key === FETCH.key}`;
    const pool = this.#pools.get(key) ??
      { idle: [], waiters: new Set(), busyCount: 0 };
    this.#pools.set(key, pool);
    const aborter = new AbortController();
    const abort = () => aborter.abort();
    const { signal } = aborter;
    for (const source of [this.#closing.signal, options.signal]) {
      if (source?.aborted) abort();
      source?.addEventListener("abort", abort, { signal });
    }
    let connection: Connection | undefined;
    try {
      await reserve(pool, signal);
      while ((connection = pool.idle.pop())?.isUsable === false) {
        connection!.close();
      }
      connection ??= await this.#connect(address, signal);
      signal.addEventListener("abort", () => connection?.close());
      if (signal.aborted) connection.close();
      return await connection.send(api, request, options);
    } catch (error) {
      throw this.#explain(error, address, connection && api);
    } finally {
      if (connection?.isUsable) pool.idle.push(connection);
      else connection?.close();
      connection = undefined;
      abort();
    }
  }

  async #connect(address: Endpoint, signal: AbortSignal): Promise<Connection> {
    const { connection, clusterId } = await dial(address, this.#config, signal);
    this.#clusterId ??= clusterId;
    if (clusterId === this.#clusterId) return connection;
    connection.close();
    throw new ProglogError(
      "wrong_cluster",
      `it belongs to the cluster "${clusterId}", but the source is "${this.#clusterId}"`,
    );
  }

  /** Adds the action and the address to the reason of a failure. */
  #explain(cause: unknown, address: Endpoint, api: Api | undefined): unknown {
    if (!isProglogError(cause)) return cause;
    const action = api ? `send ${api.name} to` : "connect to";
    const name = formatEndpoint(address);
    const origin = this.#config.addrs.map(formatEndpoint).includes(name)
      ? ""
      : ", which the broker advertised";
    const message =
      `Cannot ${action} Kafka at ${name}${origin}: ${cause.message}`;
    return new ProglogError(cause.code, message, {
      details: cause.details,
      cause,
    });
  }
}

/** Waits for a free place in a pool, and holds it until `signal` is aborted. */
async function reserve(pool: Pool, signal: AbortSignal): Promise<void> {
  while (pool.busyCount >= POOL_SIZE && !signal.aborted) {
    await new Promise<void>((wake) => {
      pool.waiters.add(wake);
      signal.onabort = () => wake();
    });
  }
  if (signal.aborted) throw new ProglogError("cancelled", "it was cancelled");
  pool.busyCount++;
  signal.onabort = () => {
    pool.busyCount--;
    for (const wake of pool.waiters) wake();
    pool.waiters.clear();
  };
}

/**
 * Calls `attempt` for each distinct address until it succeeds. Otherwise throws the
 * first permanent error, or else the first error.
 */
async function tryEach<T>(
  addresses: readonly Endpoint[],
  attempt: (address: Endpoint) => Promise<T>,
): Promise<T> {
  const distinct = new Map(addresses.map((at) => [formatEndpoint(at), at]));
  const errors: ProglogError[] = [];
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
