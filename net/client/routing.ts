/**
 * Chooses the server for each call: the leader for writes, and the followers in
 * round-robin order for reads. Any server can handle any call, so the others
 * serve as fallbacks.
 *
 * The pool refreshes its server list after a failure, and periodically while it
 * is in use. It notifies running calls when the leader changes or their server
 * is partitioned.
 */
import { EMPTY_BYTES } from "../../core/bytes/bytes.ts";
import type { Clock, Scheduler } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import {
  isUsable,
  type PooledConnection,
} from "../protocol/grpc/connection_pool.ts";
import type { GrpcClient } from "../protocol/grpc/grpc_client.ts";
import { GetServersResponseSchema } from "../rpc/gen/log/v1/log_pb.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { decodeResponse } from "../rpc/protobuf.ts";
import {
  chooseError,
  type ClientDial,
  closedError,
  Connections,
  HEDGE_DELAY_MS,
  isUnresponsiveError,
  type Route,
  toRetriableIfTokenChanged,
  tryWithHedging,
} from "./connections.ts";
import {
  allAddresses,
  type CallKind,
  type Endpoints,
  hasLeader,
  initialEndpoints,
  type ServerList,
  ServerPicker,
  updateEndpoints,
} from "./endpoints.ts";
import type { RetryState } from "./retry.ts";

/**
 * Called with the address of a server that appears to be cut off from its
 * cluster.
 */
type PartitionListener = (address: string, symptom: PartitionSymptom) => void;

/** Discovers the seed addresses of a cluster, and its expected ID. */
export type Locate = () => Promise<
  Pick<PoolOptions, "addresses" | "clusterId">
>;

/** The dependencies and settings of a {@link ConnectionPool}. */
export interface PoolOptions {
  /** The "host:port" addresses of one or more agents. */
  readonly addresses: readonly string[];
  /**
   * Looks up the seed addresses. It is called before each attempt to fetch the
   * server list, until a server has responded.
   */
  readonly locate?: Locate | undefined;
  /** Whether reads go to `addresses` first, instead of to the followers. */
  readonly readsFromAddrs?: boolean | undefined;
  readonly dial: ClientDial;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /**
   * The required cluster ID. Defaults to that of the first server to respond.
   */
  readonly clusterId?: string | undefined;
}

/** Interval at which the server list is refreshed while the pool is in use. */
const REFRESH_INTERVAL_MS = 2_000;

/**
 * Tracks the servers of a cluster, and routes the calls of one client to them.
 */
export class ConnectionPool {
  readonly #scheduler: Scheduler;
  readonly #connections: Connections;
  readonly #discovery: ServerDiscovery;
  readonly #locate: Locate | undefined;
  readonly #picker: ServerPicker;
  readonly #leaderListeners = new Set<(leader: string) => void>();
  readonly #partitionListeners = new Set<PartitionListener>();
  #endpoints: Endpoints;
  #term = 0;
  /** Whether the server list must be fetched before the next call is routed. */
  #isStale = true;
  /** The fetch of the server list that is in flight, if any. */
  #pendingFetch: Promise<void> | undefined;
  /** The address of the server that supplied the current list, or has contradicted it. */
  #lastResponder: string | undefined;
  #cancelRefresh: (() => void) | undefined;
  /** The addresses for which a health check is in progress. */
  readonly #addressesBeingChecked = new Set<string>();
  /** Whether a call was routed since the last periodic refresh. */
  #wasUsedRecently = false;
  #isClosed = false;

  constructor(options: PoolOptions) {
    this.#scheduler = options.scheduler;
    this.#locate = options.locate;
    this.#picker = new ServerPicker(options);
    this.#connections = new Connections(options);
    const connections = this.#connections;
    this.#discovery = new ServerDiscovery({ ...options, connections });
    this.#endpoints = initialEndpoints(options.addresses);
  }

  /** The currently known servers. */
  get endpoints(): Endpoints {
    return this.#endpoints;
  }

  /** The leader's Raft term according to the last list of servers, or 0. */
  get term(): number {
    return this.#term;
  }

  /** Whether any server has responded, which shows that the addresses are valid. */
  get hasReachedCluster(): boolean {
    return this.#lastResponder !== undefined;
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
    this.#wasUsedRecently = true;
    if (this.#isStale) await this.#fetchServers();
    const order = this.#picker.order(kind, this.#endpoints);
    const connections = this.#connections;
    return await connections.connectToFirstReachable(
      connections.moveAvoidedToEnd(order),
    );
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
    // The source of the list may keep naming a former leader, as it does while
    // its disk hangs. The former leader has more recent information.
    if (error.code === "not_leader" && address === this.#endpoints.leader) {
      this.#lastResponder = address;
    }
    if (isWrongCluster || !isUsable(client)) this.#connections.avoid(address);
  }

  /**
   * Starts a health check of a server whose response is overdue, and asks the
   * other servers for the leader. Listeners are notified if the leader has
   * changed or the server is partitioned. `kind` is that of the overdue call.
   */
  checkHealth(address: string, kind: CallKind): void {
    if (this.#isClosed || this.#addressesBeingChecked.has(address)) return;
    this.#addressesBeingChecked.add(address);
    this.#runHealthCheck(address, kind)
      // No other server responded either. The call's own deadline handles that.
      .catch(() => this.#scheduleRefresh())
      .finally(() => this.#addressesBeingChecked.delete(address));
  }

  /**
   * Registers a listener for leader changes. Returns a function that removes
   * it.
   */
  onLeaderChange(listener: (leader: string) => void): () => void {
    this.#leaderListeners.add(listener);
    return () => this.#leaderListeners.delete(listener);
  }

  /**
   * Registers a listener for partitioned servers: those that are unresponsive
   * or know of no leader while another server knows of one. Returns a function
   * that removes it.
   */
  onPartitioned(listener: PartitionListener): () => void {
    this.#partitionListeners.add(listener);
    return () => this.#partitionListeners.delete(listener);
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
      return this.#discovery.fetch(this.#getDiscoveryOrder());
    }
    return this.#locate().then(({ addresses, clusterId = "" }) => {
      this.#endpoints = initialEndpoints(addresses);
      this.#connections.pin.set(clusterId);
      return this.#discovery.fetch(this.#getDiscoveryOrder());
    });
  }

  /**
   * Returns the addresses to ask for the server list: the last one that
   * responded, then the seeds, then the rest.
   */
  #getDiscoveryOrder(): string[] {
    const lastResponders = this.#lastResponder === undefined
      ? []
      : [this.#lastResponder];
    const knownAddresses = allAddresses(this.#endpoints);
    const addresses = new Set([
      ...lastResponders,
      ...this.#endpoints.seeds,
      ...knownAddresses,
    ]);
    return this.#connections.moveAvoidedToEnd([...addresses]);
  }

  #applyServerList(list: ServerList): void {
    this.#lastResponder = list.from;
    this.#term = list.term;
    this.#connections.pinCluster(list.clusterId);
    const previousLeader = this.#endpoints.leader;
    this.#endpoints = updateEndpoints(this.#endpoints, list);
    this.#isStale = false;
    this.#connections.keepOnly(new Set(allAddresses(this.#endpoints)));
    this.#scheduleRefresh();
    const { leader } = this.#endpoints;
    if (leader === undefined || leader === previousLeader) return;
    for (const listener of [...this.#leaderListeners]) listener(leader);
  }

  #scheduleRefresh(): void {
    if (this.#isClosed) return;
    this.#cancelRefresh?.();
    this.#cancelRefresh = this.#scheduler.after(REFRESH_INTERVAL_MS, () => {
      if (
        this.#wasUsedRecently || this.#connections.addressesInUse.length > 0
      ) {
        this.#wasUsedRecently = false;
        // Ignore the error. If it persists, the next call reports it.
        this.#refresh().catch(() => this.#scheduleRefresh());
      } else this.#isStale = true;
    });
  }

  /**
   * Checks the health of the servers in use, and fetches the server list again.
   */
  async #refresh(): Promise<void> {
    const partitioned = await this.#findPartitioned();
    for (const { address } of partitioned) this.#connections.avoid(address);
    await this.#fetchServers();
    if (this.#endpoints.leader === undefined) return;
    for (const { address, symptom } of partitioned) {
      this.#markPartitioned(address, symptom);
    }
  }

  async #runHealthCheck(address: string, kind: CallKind): Promise<void> {
    const otherAddresses = this.#getDiscoveryOrder().filter((other) =>
      other !== address
    );
    if (otherAddresses.length === 0) return;
    const probe = this.#discovery.probe(address);
    const list = await this.#discovery.fetch(otherAddresses);
    if (this.#isClosed || !hasLeader(list)) return;
    this.#applyServerList(list);
    const health = await probe;
    if (health !== "healthy") this.#markPartitioned(address, health);
    else if (kind === "write") await this.#returnToLeader(address);
  }

  /**
   * Moves calls away from a follower that is slow to forward a write, provided
   * that the leader responds to this client. In a one-way partition, the
   * follower hears the leader, and so appears healthy, but cannot reach it.
   */
  async #returnToLeader(follower: string): Promise<void> {
    const { leader } = this.#endpoints;
    if (leader === undefined || leader === follower) return;
    if (await this.#discovery.probe(leader) !== "healthy") return;
    this.#connections.stopAvoiding(leader);
    this.#markPartitioned(follower, "leaderless");
  }

  /**
   * Moves calls away from a partitioned server. The leader is exempt: if the
   * other servers still follow it, it is merely slow, and no other server would
   * be faster.
   */
  #markPartitioned(address: string, symptom: PartitionSymptom): void {
    if (this.#endpoints.leader === address) return;
    this.#connections.avoid(address);
    for (const listener of [...this.#partitionListeners]) {
      listener(address, symptom);
    }
  }

  async #findPartitioned(): Promise<
    { address: string; symptom: PartitionSymptom }[]
  > {
    const probes = this.#connections.addressesInUse.map(async (address) => {
      const health = await this.#discovery.probe(address);
      return health === "healthy" ? [] : [{ address, symptom: health }];
    });
    return (await Promise.all(probes)).flat();
  }
}

/**
 * Time without a response after which a server is suspected. It is longer than
 * a normal response time and shorter than an election.
 */
export const SUSPICION_THRESHOLD_MS = 400;
/**
 * Interval between checks of a suspected server. The other servers may not have
 * noticed its failure yet.
 */
export const HEALTH_CHECK_INTERVAL_MS = 150;
/** Interval between checks while no leader is known, which already explains the delay. */
const LEADERLESS_CHECK_INTERVAL_MS = 500;

interface HealthCheckOptions {
  readonly pool: ConnectionPool;
  readonly scheduler: Scheduler;
  /** The address of the server that is handling the call. */
  readonly address: string;
  readonly kind: CallKind;
}

/**
 * Waits for a response, and checks the server's health while the response is
 * overdue. This is necessary because a paused or partitioned server does not
 * break its connections.
 */
export async function awaitWithHealthChecks<T>(
  response: Promise<T>,
  { pool, scheduler, address, kind }: HealthCheckOptions,
): Promise<T> {
  const check = () => {
    pool.checkHealth(address, kind);
    const delayMs = pool.endpoints.leader === undefined
      ? LEADERLESS_CHECK_INTERVAL_MS
      : HEALTH_CHECK_INTERVAL_MS;
    cancel = scheduler.after(delayMs, check);
  };
  let cancel = scheduler.after(SUSPICION_THRESHOLD_MS, check);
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
    readonly retry: Pick<RetryState, "withDeadline">;
  },
  { kind, open, mayBeIdle }: StreamCall,
): AsyncGenerator<Uint8Array, void, undefined> {
  const route = await retry.withDeadline(pool.route(kind));
  const { address, client } = route;
  const responses = open(client);
  const { token } = client;
  let isPartitioned = false;
  const stopListening = pool.onPartitioned((partitionedAddress) => {
    if (partitionedAddress !== address) return;
    isPartitioned = true;
    responses.return?.();
  });
  try {
    for (let isFirst = true;; isFirst = false) {
      const nextResponse = responses.next();
      const { done, value } =
        await (mayBeIdle && !isFirst
          ? nextResponse
          : awaitWithHealthChecks(retry.withDeadline(nextResponse), {
            pool,
            scheduler,
            address,
            kind,
          }));
      if (done) {
        break;
      }
      yield value;
    }
  } catch (error) {
    pool.reportFailure(route, asProglogError(error));
    throw toRetriableIfTokenChanged(asProglogError(error), { client, token });
  } finally {
    stopListening();
    responses.return?.();
  }
  if (!isPartitioned) return;
  throw new ProglogError(
    "unavailable",
    `The node ${address} has lost contact with its cluster`,
  );
}

/** Initial time limit of a GetServers request. */
const DISCOVERY_TIMEOUT_MS = 2_000;
/** Maximum multiplier for the timeouts while no server responds. */
const TIMEOUT_FACTOR_MAX = 16;
const GET_SERVERS_PATH = "/log.v1.Log/GetServers";

/**
 * The symptom of a partitioned server: it does not respond, or it has no contact
 * with a leader.
 */
type PartitionSymptom = "silent" | "leaderless";

/**
 * Fetches the server list with GetServers. If a server is unresponsive or knows
 * of no leader, it may be down or partitioned, so the next one is asked.
 */
class ServerDiscovery {
  readonly #connections: Connections;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  /** The configured address if there is only one, and the caller thus means that server. */
  readonly #soleAddress: string | undefined;

  constructor(options: {
    readonly addresses: readonly string[];
    readonly connections: Connections;
    readonly clock: Clock;
    readonly scheduler: Scheduler;
  }) {
    const { addresses } = options;
    this.#soleAddress = addresses.length === 1 ? addresses[0] : undefined;
    this.#connections = options.connections;
    this.#clock = options.clock;
    this.#scheduler = options.scheduler;
  }

  /**
   * Asks the addresses in order, and returns the first list that includes a
   * leader, or otherwise any list. Throws if no server responds.
   */
  async fetch(addresses: readonly string[]): Promise<ServerList> {
    const leaderlessLists: ServerList[] = [];
    let failure: unknown;
    const failedAddresses = new Set<string>();
    const listWithLeader = await tryWithHedging(
      addresses,
      this.#scheduler,
      async (address) => {
        try {
          const list = await this.#fetchFrom(address);
          if (failedAddresses.delete(address)) {
            this.#connections.stopAvoiding(address);
          }
          if (hasLeader(list)) return list;
          leaderlessLists.push(list);
        } catch (error) {
          failure = chooseError(failure, toDiscoveryError(address, error));
          failedAddresses.add(address);
          this.#connections.avoid(address);
        }
        return undefined;
      },
    );
    const list = listWithLeader ?? this.#chooseLeaderless(leaderlessLists);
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

  /**
   * Returns the first list of a member, or otherwise any list. If there is a member, calls
   * avoid the servers that have not joined, because those can serve nothing.
   */
  #chooseLeaderless(lists: readonly ServerList[]): ServerList | undefined {
    const memberList = lists.find(({ servers }) => servers.length > 0);
    if (memberList === undefined) return lists[0];
    for (const { from, servers } of lists) {
      if (servers.length > 0 || from === this.#soleAddress) continue;
      this.#connections.avoid(from);
    }
    return memberList;
  }

  /**
   * Returns "healthy" if a server responds promptly and knows of a leader, and
   * otherwise the symptom.
   */
  async probe(address: string): Promise<"healthy" | PartitionSymptom> {
    const timeout = Promise.withResolvers<PartitionSymptom>();
    const cancel = this.#scheduler.after(
      HEDGE_DELAY_MS,
      () => timeout.resolve("silent"),
    );
    try {
      return await Promise.race([this.#fetchHealth(address), timeout.promise]);
    } finally {
      cancel();
    }
  }

  async #fetchHealth(address: string): Promise<"healthy" | PartitionSymptom> {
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
      { client }: PooledConnection,
    ): Promise<ServerList> => {
      const options = {
        timeoutMs: DISCOVERY_TIMEOUT_MS * this.#connections.timeoutFactor,
      };
      const response = await client.unary(
        GET_SERVERS_PATH,
        EMPTY_BYTES,
        options,
      );
      const { servers, clusterId, term } = decodeResponse(
        GetServersResponseSchema,
        response,
      );
      this.#connections.pin.check(clusterId, address);
      return { from: address, servers, clusterId, term: Number(term) };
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
    `The node ${address} did not respond in time`,
    { details: { kind: "silent" }, outcome: "not_done", cause },
  );
}
