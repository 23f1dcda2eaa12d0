/**
 * Chooses the server for each call: the leader for writes, and the followers in
 * round-robin order for reads. Any server can handle any call, so the others
 * serve as fallbacks.
 *
 * The pool refreshes its server list after a failure, and periodically while it
 * is in use. It notifies running calls when the leader changes or their server
 * is partitioned.
 */
import { deferred } from "../../core/deferred.ts";
import type { Clock, Scheduler } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import {
  type DialledConnection,
  DialledPool,
  isUsable,
} from "../protocol/grpc/dialled_pool.ts";
import type { GrpcClient } from "../protocol/grpc/grpc_client.ts";
import { clusterMetadata } from "../rpc/cluster_metadata.ts";
import { GetServersResponseSchema } from "../rpc/gen/log/v1/log_pb.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { decodeResponse } from "../rpc/protobuf.ts";
import type { Retry } from "./retry.ts";

/** The server chosen for a call, and the connection to it. */
export interface Route {
  readonly client: GrpcClient;
  readonly address: string;
}

/**
 * Connects to "host:port", or rejects with a ProglogError. `timeoutFactor` multiplies
 * the time limit of the attempt.
 */
export type ClientDial = (
  address: string,
  timeoutFactor?: number,
) => Promise<DialledConnection>;

type PartitionedListener = (address: string, symptom: PartitionedState) => void;

/** Discovers the seed addresses of a cluster, and its expected ID. */
export type Locate = () => Promise<
  Pick<PoolOptions, "addresses" | "clusterId">
>;

/** The dependencies and settings of a {@link ConnectionPool}. */
export interface PoolOptions {
  /** The "host:port" addresses of one or more agents. */
  readonly addresses: readonly string[];
  /**
   * Supplies the addresses before each discovery attempt, until a server has
   * responded.
   */
  readonly locate?: Locate | undefined;
  readonly dial: ClientDial;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /**
   * The required cluster ID. Defaults to that of the first server to respond.
   */
  readonly clusterId?: string | undefined;
}

/** Interval at which the server list is refreshed while the pool is in use. */
const REFRESH_MS = 2_000;

/**
 * Tracks the servers of a cluster, and routes the calls of one client to them.
 */
export class ConnectionPool {
  readonly #scheduler: Scheduler;
  readonly #connections: Connections;
  readonly #discovery: ServerDiscovery;
  readonly #locate: Locate | undefined;
  readonly #picker = new Picker();
  readonly #onLeader = new Set<(leader: string) => void>();
  readonly #onPartitioned = new Set<PartitionedListener>();
  #endpoints: Endpoints;
  /** Whether the server list must be fetched before the next call is routed. */
  #isStale = true;
  /** The fetch of the server list that is in flight, if any. */
  #pendingFetch: Promise<void> | undefined;
  /** The address of the server that supplied the current list. */
  #lastResponder: string | undefined;
  #cancelRefresh: (() => void) | undefined;
  /** The addresses for which a health check is in progress. */
  readonly #suspects = new Set<string>();
  /** Whether a call was routed since the last periodic refresh. */
  #isUsed = false;
  #isClosed = false;

  constructor(options: PoolOptions) {
    this.#scheduler = options.scheduler;
    this.#locate = options.locate;
    this.#connections = new Connections(options);
    const connections = this.#connections;
    this.#discovery = new ServerDiscovery({ ...options, connections });
    this.#endpoints = initialEndpoints(options.addresses);
  }

  /** The currently known servers. */
  get endpoints(): Endpoints {
    return this.#endpoints;
  }

  /** The ID of the cluster that the pool is pinned to, if it is known. */
  get clusterId(): string | undefined {
    return this.#connections.pin.id;
  }

  /**
   * Returns a connection to the best reachable server for a kind of call.
   * Rejects if no server can be reached.
   */
  async route(kind: CallKind): Promise<Route> {
    this.#isUsed = true;
    if (this.#isStale) await this.#fetchServers();
    const order = this.#picker.order(kind, this.#endpoints);
    const connections = this.#connections;
    return await connections.firstReachable(connections.avoidedLast(order));
  }

  /**
   * Records that a call failed. If the error suggests a wrong route, the server
   * list is refreshed before the next call.
   */
  reportFailure({ address, client }: Route, error: ProglogError): void {
    const isWrongCluster = error.code === "wrong_cluster";
    const isMisrouted = error.code === "unavailable" ||
      error.code === "not_leader";
    if (!isMisrouted && !isWrongCluster) return;
    this.#isStale = true;
    if (isWrongCluster || !isUsable(client)) this.#connections.avoid(address);
  }

  /**
   * Starts a health check of a server whose response is overdue, and asks the
   * other servers for the leader. Listeners are notified if the leader has
   * changed or the server is partitioned.
   */
  suspect(address: string): void {
    if (this.#isClosed || this.#suspects.has(address)) return;
    this.#suspects.add(address);
    this.#checkSuspect(address)
      // No other server responded either. The call's own deadline handles that.
      .catch(() => this.#scheduleRefresh())
      .finally(() => this.#suspects.delete(address));
  }

  /**
   * Registers a listener for leader changes. Returns a function that removes
   * it.
   */
  onLeader(listener: (leader: string) => void): () => void {
    this.#onLeader.add(listener);
    return () => this.#onLeader.delete(listener);
  }

  /**
   * Registers a listener for partitioned servers: those that are unresponsive
   * or know of no leader while another server knows of one. Returns a function
   * that removes it.
   */
  onPartitioned(listener: PartitionedListener): () => void {
    this.#onPartitioned.add(listener);
    return () => this.#onPartitioned.delete(listener);
  }

  /** Closes all connections and stops refreshing. */
  close(): void {
    this.#isClosed = true;
    this.#cancelRefresh?.();
    this.#connections.close();
  }

  /** Fetches the server list. Concurrent callers share one request. */
  #fetchServers(): Promise<void> {
    this.#pendingFetch ??= this.#discover()
      .then((list) => this.#applyServerList(list))
      .finally(() => this.#pendingFetch = undefined);
    return this.#pendingFetch;
  }

  #discover(): Promise<ServerList> {
    if (this.#locate === undefined || this.#lastResponder !== undefined) {
      return this.#discovery.fetch(this.#discoveryOrder());
    }
    return this.#locate().then(({ addresses, clusterId = "" }) => {
      this.#endpoints = initialEndpoints(addresses);
      this.#connections.pin.set(clusterId);
      return this.#discovery.fetch(this.#discoveryOrder());
    });
  }

  /**
   * Returns the addresses to ask for the server list: the last one that
   * responded, then the seeds, then the rest.
   */
  #discoveryOrder(): string[] {
    const first = this.#lastResponder === undefined
      ? []
      : [this.#lastResponder];
    const all = allAddresses(this.#endpoints);
    const addresses = new Set([...first, ...this.#endpoints.seeds, ...all]);
    return this.#connections.avoidedLast([...addresses]);
  }

  #applyServerList(list: ServerList): void {
    this.#lastResponder = list.from;
    this.#connections.pinCluster(list.clusterId);
    const before = this.#endpoints.leader;
    this.#endpoints = updateEndpoints(this.#endpoints, list);
    this.#isStale = false;
    this.#connections.keepOnly(new Set(allAddresses(this.#endpoints)));
    this.#scheduleRefresh();
    const { leader } = this.#endpoints;
    if (leader === undefined || leader === before) return;
    for (const listener of [...this.#onLeader]) listener(leader);
  }

  #scheduleRefresh(): void {
    if (this.#isClosed) return;
    this.#cancelRefresh?.();
    this.#cancelRefresh = this.#scheduler.after(REFRESH_MS, () => {
      if (this.#isUsed || this.#connections.inUse.length > 0) {
        this.#isUsed = false;
        // Ignore the error: the next call fetches the list again and reports
        // it.
        this.#refresh().catch(() => this.#scheduleRefresh());
      } else this.#isStale = true;
    });
  }

  async #refresh(): Promise<void> {
    const partitioned = await this.#findPartitioned();
    for (const { address } of partitioned) this.#connections.avoid(address);
    await this.#fetchServers();
    if (this.#endpoints.leader === undefined) return;
    for (const { address, state } of partitioned) {
      this.#markPartitioned(address, state);
    }
  }

  async #checkSuspect(address: string): Promise<void> {
    const others = this.#discoveryOrder().filter((it) => it !== address);
    if (others.length === 0) return;
    const probe = this.#discovery.probe(address);
    const list = await this.#discovery.fetch(others);
    if (this.#isClosed || !hasLeader(list)) return;
    this.#applyServerList(list);
    const state = await probe;
    if (state !== "healthy") this.#markPartitioned(address, state);
  }

  /**
   * Moves calls away from a partitioned server, unless it is the leader. In
   * that case it is merely slow, and no other server would be faster.
   */
  #markPartitioned(address: string, state: PartitionedState): void {
    if (this.#endpoints.leader === address) return;
    this.#connections.avoid(address);
    for (const listener of [...this.#onPartitioned]) listener(address, state);
  }

  async #findPartitioned(): Promise<
    { address: string; state: PartitionedState }[]
  > {
    const probes = this.#connections.inUse.map(async (address) => {
      const state = await this.#discovery.probe(address);
      return state === "healthy" ? [] : [{ address, state }];
    });
    return (await Promise.all(probes)).flat();
  }
}

/**
 * Time without a response after which a server is suspected. It is longer than
 * a normal response time and shorter than an election.
 */
export const SUSPECT_AFTER_MS = 400;
/**
 * Interval between checks of a suspected server. The other servers may not have
 * noticed its failure yet.
 */
export const SUSPECT_AGAIN_MS = 150;

interface HealthCheckOptions {
  readonly pool: ConnectionPool;
  readonly scheduler: Scheduler;
  /** The address of the server that is handling the call. */
  readonly address: string;
}

/**
 * Waits for a response, and checks the server's health while the response is
 * overdue. This is necessary because a paused or partitioned server does not
 * break its connections.
 */
export async function awaitWithHealthChecks<T>(
  response: Promise<T>,
  { pool, scheduler, address }: HealthCheckOptions,
): Promise<T> {
  const check = () => {
    pool.suspect(address);
    cancel = scheduler.after(SUSPECT_AGAIN_MS, check);
  };
  let cancel = scheduler.after(SUSPECT_AFTER_MS, check);
  try {
    return await response;
  } finally {
    cancel();
  }
}

/** Describes a call with a stream of responses. */
export interface StreamCall {
  readonly kind: CallKind;
  /** Starts the call and returns its responses. */
  readonly open: (client: GrpcClient) => AsyncIterableIterator<Uint8Array>;
  /** Whether the stream may be idle indefinitely after its first response. */
  readonly mayBeIdle: boolean;
  /** Runs before the call is closed, unless the call has failed. */
  readonly beforeEnd?: () => Promise<void>;
}

/**
 * Routes a streaming call, and yields its responses until the server ends it.
 * Throws if the stream fails, a response misses the deadline of `retry`, or the
 * server is partitioned.
 */
export async function* streamResponses(
  { pool, scheduler, retry }: {
    readonly pool: ConnectionPool;
    readonly scheduler: Scheduler;
    readonly retry: Pick<Retry, "within">;
  },
  { kind, open, mayBeIdle: mayBeSilent, beforeEnd }: StreamCall,
): AsyncGenerator<Uint8Array, void, undefined> {
  const route = await retry.within(pool.route(kind));
  const { address, client } = route;
  const responses = open(client);
  let isPartitioned = false;
  let hasFailed = false;
  const stopListening = pool.onPartitioned((partitioned) => {
    if (partitioned !== address) return;
    isPartitioned = true;
    responses.return?.();
  });
  try {
    for (let isFirst = true;; isFirst = false) {
      const next = responses.next();
      const { done, value } = await (mayBeSilent && !isFirst
        ? next
        : awaitWithHealthChecks(retry.within(next), {
          pool,
          scheduler,
          address,
        }));
      if (done) {
        break;
      }
      yield value;
    }
  } catch (error) {
    hasFailed = true;
    pool.reportFailure(route, asProglogError(error));
    throw error;
  } finally {
    stopListening();
    if (!hasFailed) await beforeEnd?.();
    responses.return?.();
  }
  if (!isPartitioned) return;
  throw new ProglogError(
    "unavailable",
    `The agent ${address} has lost contact with its cluster`,
  );
}

/** Initial time limit of a GetServers request. */
const DISCOVERY_TIMEOUT_MS = 2_000;
const TIMEOUT_FACTOR_MAX = 16;
/**
 * Time after which a server counts as unresponsive, and the next one is tried
 * in parallel.
 */
const HEDGE_DELAY_MS = 500;
const GET_SERVERS = "/log.v1.Log/GetServers";
const NO_BYTES = new Uint8Array(0);

/**
 * The symptom of a partitioned server: it does not respond, or it knows of no
 * leader.
 */
type PartitionedState = "silent" | "leaderless";

/**
 * Fetches the server list with GetServers. If a server is unresponsive or knows
 * of no leader, it may be down or partitioned, so the next one is asked.
 */
class ServerDiscovery {
  readonly #connections: Connections;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;

  constructor(options: {
    readonly connections: Connections;
    readonly clock: Clock;
    readonly scheduler: Scheduler;
  }) {
    this.#connections = options.connections;
    this.#clock = options.clock;
    this.#scheduler = options.scheduler;
  }

  /**
   * Asks the addresses in order, and returns the first list that includes a
   * leader, or otherwise any list. Throws if no server responds.
   */
  async fetch(addresses: readonly string[]): Promise<ServerList> {
    let leaderless: ServerList | undefined;
    let failure: unknown;
    const withLeader = await firstResult(
      addresses,
      this.#scheduler,
      async (address) => {
        try {
          const list = await this.#fetchFrom(address);
          if (hasLeader(list)) return list;
          leaderless ??= list;
        } catch (error) {
          failure = chooseError(failure, toDiscoveryError(address, error));
          this.#connections.avoid(address);
        }
        return undefined;
      },
    );
    const list = withLeader ?? leaderless;
    const connections = this.#connections;
    // Short timeouts skip a dead server quickly. If all servers time out, they
    // may just be slow.
    connections.timeoutFactor =
      list === undefined && isUnresponsiveError(failure)
        ? Math.min(2 * connections.timeoutFactor, TIMEOUT_FACTOR_MAX)
        : 1;
    if (list === undefined) throw failure ?? closedError();
    return list;
  }

  /** Reports whether a server responds promptly and knows of a leader. */
  async probe(address: string): Promise<"healthy" | PartitionedState> {
    const silence = deferred<PartitionedState>();
    const cancel = this.#scheduler.after(
      HEDGE_DELAY_MS,
      () => silence.resolve("silent"),
    );
    try {
      return await Promise.race([this.#fetchHealth(address), silence.promise]);
    } finally {
      cancel();
    }
  }

  async #fetchHealth(address: string): Promise<"healthy" | PartitionedState> {
    try {
      return hasLeader(await this.#fetchFrom(address))
        ? "healthy"
        : "leaderless";
    } catch (error) {
      const { code } = asProglogError(error);
      return code === "unavailable" ? "silent" : "healthy";
    }
  }

  /**
   * Fetches the list from one server. If nothing arrives on the connection, it
   * tries a new one, because the connection may be dead while the server is
   * alive.
   */
  async #fetchFrom(address: string): Promise<ServerList> {
    const connection = await this.#connections.get(address);
    const sentMs = this.#clock.monotonicMs();
    const getServers = async (
      { client }: DialledConnection,
    ): Promise<ServerList> => {
      const options = {
        timeoutMs: DISCOVERY_TIMEOUT_MS * this.#connections.timeoutFactor,
      };
      const response = await client.unary(GET_SERVERS, NO_BYTES, options);
      const { servers, clusterId } = decodeResponse(
        GetServersResponseSchema,
        response,
      );
      this.#connections.pin.check(clusterId, address);
      return { from: address, servers, clusterId };
    };
    try {
      return await getServers(connection);
    } catch (error) {
      if (connection.client.lastReceivedMs >= sentMs) throw error;
      return await this.#connections.retryOnNewConnection(
        address,
        connection,
        getServers,
      );
    }
  }
}

/**
 * Converts a discovery timeout to a retryable error, so that this short
 * deadline does not end the caller's call.
 */
function toDiscoveryError(address: string, error: unknown): ProglogError {
  const cause = asProglogError(error);
  if (cause.code !== "deadline_exceeded") return cause;
  return new ProglogError(
    "unavailable",
    `The agent ${address} did not respond in time`,
    { details: { kind: "silent" }, outcome: "not_done", cause },
  );
}

/** Reports whether an error means that a server did not respond in time. */
export function isUnresponsiveError(error: unknown): error is ProglogError {
  return isProglogError(error, "unavailable") &&
    error.details["kind"] === "silent";
}

function hasLeader({ servers }: ServerList): boolean {
  return servers.some(({ isLeader }) => isLeader);
}

/** How long an unreachable address is tried only after all others. */
const AVOIDED_MS = 5_000;
/**
 * Maximum number of concurrent calls on one connection. Servers commonly allow
 * 1,024 streams, and a following consumer holds one indefinitely, so further
 * calls would block without an error.
 */
const CALLS_PER_CONNECTION_MAX = 1_000;

/**
 * The connections of one client, all to the same cluster. It connects on
 * demand, replaces dead connections, and temporarily deprioritizes addresses
 * that have failed.
 */
export class Connections {
  readonly #dial: ClientDial;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly pin: ClusterPin;
  readonly #pool: DialledPool;
  readonly #avoidedUntilMs = new Map<string, number>();
  /**
   * The multiplier for the timeouts of connecting and of fetching the server
   * list.
   */
  timeoutFactor = 1;
  #isClosed = false;

  constructor(options: {
    readonly dial: ClientDial;
    readonly clock: Clock;
    readonly scheduler: Scheduler;
    /** The required cluster ID, if it is known in advance. */
    readonly clusterId?: string | undefined;
  }) {
    this.pin = new ClusterPin(options.clusterId);
    this.#dial = options.dial;
    this.#clock = options.clock;
    this.#scheduler = options.scheduler;
    this.#pool = new DialledPool({
      dial: (address) => this.#connect(address),
      callsMax: CALLS_PER_CONNECTION_MAX,
    });
  }

  /** The addresses that have calls in flight. */
  get inUse(): string[] {
    return this.#pool.addresses.filter((address) =>
      this.#pool.open(address).some(({ client }) => client.callCount > 0)
    );
  }

  /**
   * Pins the client to a cluster unless it is already pinned. All later
   * requests carry the cluster ID.
   */
  pinCluster(clusterId: string): void {
    if (this.pin.id !== undefined) return;
    this.pin.set(clusterId);
    for (const { client } of this.#pool.open()) this.#announce(client);
  }

  #announce(client: GrpcClient): void {
    client.announce(clusterMetadata(this.pin.id ?? ""));
  }

  /**
   * Returns an open connection to an address. Concurrent callers share one
   * connection attempt.
   */
  get(address: string): Promise<DialledConnection> {
    return this.#pool.to(address);
  }

  /**
   * Connects to the first of the addresses that is reachable promptly. Rejects
   * if none is reachable.
   */
  async firstReachable(addresses: readonly string[]): Promise<Route> {
    let failure: unknown;
    const route = await firstResult(
      addresses,
      this.#scheduler,
      async (address) => {
        try {
          return { client: (await this.get(address)).client, address };
        } catch (error) {
          failure = chooseError(failure, error);
          return undefined;
        }
      },
    );
    if (route === undefined) throw failure ?? closedError();
    return route;
  }

  /**
   * Opens a second connection next to an unresponsive one, and runs `use` on
   * it. On success it replaces the unresponsive connection, whose calls then
   * fail.
   */
  async retryOnNewConnection<T>(
    address: string,
    silent: DialledConnection,
    use: (connection: DialledConnection) => Promise<T>,
  ): Promise<T> {
    const fresh = await this.#dial(address, this.timeoutFactor);
    this.#announce(fresh.client);
    let isKept = false;
    try {
      const result = await use(fresh);
      isKept = this.#pool.replace(address, { known: silent, next: fresh });
      return result;
    } finally {
      if (!isKept) fresh.close();
    }
  }

  /** Deprioritizes an address for a few seconds. */
  avoid(address: string): void {
    const untilMs = this.#clock.monotonicMs() + AVOIDED_MS;
    this.#avoidedUntilMs.set(address, untilMs);
  }

  /** Returns the addresses with the avoided ones moved to the end. */
  avoidedLast(addresses: readonly string[]): string[] {
    const nowMs = this.#clock.monotonicMs();
    const isAvoided = (address: string) =>
      (this.#avoidedUntilMs.get(address) ?? 0) > nowMs;
    return [
      ...addresses.filter((address) => !isAvoided(address)),
      ...addresses.filter(isAvoided),
    ];
  }

  /** Closes the connections to all other addresses once they are idle. */
  keepOnly(needed: ReadonlySet<string>): void {
    this.#pool.keepOnly(needed);
    for (const address of this.#avoidedUntilMs.keys()) {
      if (!needed.has(address)) this.#avoidedUntilMs.delete(address);
    }
  }

  /** Closes all connections. Calls in flight fail. */
  close(): void {
    this.#isClosed = true;
    this.#pool.close(closedError());
  }

  async #connect(address: string): Promise<DialledConnection> {
    if (this.#isClosed) throw closedError();
    try {
      const connection = await this.#dial(address, this.timeoutFactor);
      this.#announce(connection.client);
      return connection;
    } catch (error) {
      this.avoid(address);
      throw error;
    }
  }
}

/**
 * Tries the addresses in order, and returns the first result that is not
 * undefined. If an attempt is slow, the next one starts in parallel (hedging),
 * because a paused server accepts connections but never responds.
 */
async function firstResult<T>(
  addresses: readonly string[],
  scheduler: Scheduler,
  attempt: (address: string) => Promise<T | undefined>,
): Promise<T | undefined> {
  let found: T | undefined;
  const running = new Set<Promise<void>>();
  for (const address of addresses) {
    const pending = attempt(address)
      .then((result) => void (found ??= result))
      .finally(() => running.delete(pending));
    running.add(pending);
    const hedgeDelay = deferred<void>();
    const cancel = scheduler.after(HEDGE_DELAY_MS, hedgeDelay.resolve);
    await Promise.race([pending, hedgeDelay.promise]);
    cancel();
    if (found !== undefined) return found;
  }
  while (running.size > 0 && found === undefined) await Promise.race(running);
  return found;
}

/**
 * Chooses which of two errors to report. A rejected certificate is permanent
 * and has the highest priority. A timeout takes priority over a closed port,
 * because the server may still respond. So does a wrong cluster, because a
 * reader would keep retrying a closed port.
 */
function chooseError(known: unknown, next: unknown): unknown {
  if (isProglogError(known, "unauthenticated")) return known;
  if (!isProglogError(next, "unavailable")) return next;
  const isForeign = isProglogError(known, "wrong_cluster") &&
    !isUnresponsiveError(next);
  return isForeign || isUnresponsiveError(known) ? known : next;
}

function closedError(): ProglogError {
  return new ProglogError("unavailable", "The client is closed", {
    details: { kind: "client_closed" },
  });
}

/**
 * Restricts a client to one cluster: the configured one, or otherwise the first
 * to respond.
 */
class ClusterPin {
  #id: string | undefined;

  constructor(id: string | undefined) {
    this.#id = id;
  }

  get id(): string | undefined {
    return this.#id;
  }

  /**
   * Sets the cluster ID unless it is already set. An empty ID, from a server
   * that has not joined a cluster, is ignored.
   */
  set(id: string): void {
    if (id !== "") this.#id ??= id;
  }

  /**
   * Throws `wrong_cluster` if the server at `address` belongs to another
   * cluster.
   */
  check(id: string, address: string): void {
    if (id === "" || this.#id === undefined || id === this.#id) return;
    throw new ProglogError(
      "wrong_cluster",
      `Cannot use the agent ${address}: it belongs to cluster ${id}, but this client uses cluster ${this.#id}`,
      { details: { named: this.#id, ours: id } },
    );
  }
}

/**
 * The known server addresses. Each GetServers response replaces the leader and
 * the followers entirely, so that a former leader is forgotten.
 */
export interface Endpoints {
  /** The leader's "host:port"; undefined if no leader is known. */
  readonly leader: string | undefined;
  readonly followers: readonly string[];
  /**
   * The configured addresses. They are asked first for the server list, and
   * used last for reads and writes.
   */
  readonly seeds: readonly string[];
}

/** A server in a GetServers response. */
export interface ListedServer {
  readonly rpcAddr: string;
  readonly isLeader: boolean;
}

/** A GetServers response and its origin. */
export interface ServerList {
  /** The address of the server that responded. */
  readonly from: string;
  readonly servers: readonly ListedServer[];
  /** The server's cluster ID; empty if it has not joined a cluster. */
  readonly clusterId: string;
}

/** Returns the endpoints of a client that knows only its seed addresses. */
export function initialEndpoints(seeds: readonly string[]): Endpoints {
  return freeze({ leader: undefined, followers: [], seeds });
}

/** Returns the endpoints that result from a server list. */
export function updateEndpoints(
  known: Endpoints,
  { from, servers }: ServerList,
): Endpoints {
  const { seeds } = known;
  const [first, ...others] = servers;
  if (first === undefined) {
    return freeze({ leader: undefined, followers: [from], seeds });
  }
  // Keep the address that we used: a single server may advertise one that we
  // cannot reach.
  if (others.length === 0) {
    return first.isLeader
      ? freeze({ leader: from, followers: [], seeds })
      : freeze({ leader: undefined, followers: [from], seeds });
  }
  const leader = servers.find(({ isLeader }) => isLeader)?.rpcAddr;
  const followers = servers.map(({ rpcAddr }) => rpcAddr)
    .filter((address) => address !== leader);
  return freeze({ leader, followers: [...new Set(followers)], seeds });
}

/**
 * Returns the leader, the followers and the seeds, in that order and without
 * duplicates.
 */
function allAddresses(endpoints: Endpoints): string[] {
  const { leader, followers, seeds } = endpoints;
  const first = leader === undefined ? [] : [leader];
  return [...new Set([...first, ...followers, ...seeds])];
}

function freeze(endpoints: Endpoints): Endpoints {
  Object.freeze(endpoints.followers);
  return Object.freeze(endpoints);
}

/**
 * Determines a call's preferred server: the leader for "write", a follower for
 * "read", and a configured address for "node", which concerns the server
 * itself.
 */
export type CallKind = "write" | "read" | "node";

/**
 * Orders the servers for each call, and balances reads across the followers.
 */
export class Picker {
  #turn = 0;

  /** Returns all addresses in the order in which to try them. */
  order(kind: CallKind, endpoints: Endpoints): string[] {
    const all = allAddresses(endpoints);
    const { followers, seeds } = endpoints;
    if (kind === "node") return [...new Set([...seeds, ...all])];
    if (kind !== "read" || followers.length === 0) return all;
    const start = this.#turn % followers.length;
    this.#turn += 1;
    const rotated = [...followers.slice(start), ...followers.slice(0, start)];
    return [...new Set([...rotated, ...all])];
  }
}
