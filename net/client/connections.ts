/**
 * Opens and reuses the connections of one client, and ensures that all of their
 * servers belong to the same cluster.
 */
import type { Clock, Scheduler } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import {
  ConnectionPool,
  type PooledConnection,
} from "../protocol/grpc/connection_pool.ts";
import type { GrpcClient } from "../protocol/grpc/grpc_client.ts";
import { clusterMetadata } from "../rpc/cluster_metadata.ts";

/** The server chosen for a call, and the connection to it. */
export interface Route {
  readonly client: GrpcClient;
  readonly address: string;
}

/**
 * Connects to "host:port", or rejects with a ProglogError. `timeoutFactor` multiplies
 * the time limit of the attempt, and `signal` ends it.
 */
export type ClientDial = (
  address: string,
  timeoutFactor?: number,
  signal?: AbortSignal,
) => Promise<PooledConnection>;

/**
 * Time after which a server counts as unresponsive, and the next one is tried
 * in parallel.
 */
export const HEDGE_DELAY_MS = 500;

/**
 * How long an unreachable address is avoided, that is, tried after all others.
 */
const AVOID_DURATION_MS = 5_000;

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
  /** The cluster to which every connected server must belong. */
  readonly pin: ClusterPin;
  readonly #pool: ConnectionPool;
  readonly #avoidedUntilMs = new Map<string, number>();
  /**
   * The multiplier for the timeouts of connecting and of fetching the server
   * list.
   */
  timeoutFactor = 1;
  /** Aborted by `close`. An attempt to reach a hung server would keep the process alive. */
  readonly #closing = new AbortController();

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
    this.#pool = new ConnectionPool({
      dial: (address) => this.#connect(address),
      callsMax: CALLS_PER_CONNECTION_MAX,
    });
  }

  /** The addresses that have calls in flight. */
  get addressesInUse(): string[] {
    return this.#pool.addresses.filter((address) =>
      this.#pool.getConnections(address).some(({ client }) =>
        client.callCount > 0
      )
    );
  }

  /**
   * Pins the client to a cluster unless it is already pinned. All later
   * requests carry the cluster ID.
   */
  pinCluster(clusterId: string): void {
    if (this.pin.id !== undefined) return;
    this.pin.set(clusterId);
    for (const { client } of this.#pool.getConnections()) {
      this.#attachClusterId(client);
    }
  }

  #attachClusterId(client: GrpcClient): void {
    client.setCommonMetadata(clusterMetadata(this.pin.id ?? ""));
  }

  /**
   * Returns an open connection to an address. Concurrent callers share one
   * connection attempt.
   */
  get(address: string): Promise<PooledConnection> {
    return this.#pool.acquire(address);
  }

  /**
   * Tries the addresses in order, and returns the first connection that
   * succeeds. Rejects if no address is reachable.
   */
  async connectToFirstReachable(addresses: readonly string[]): Promise<Route> {
    let failure: unknown;
    const route = await tryWithHedging(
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
   * Runs an operation on a new connection to an address whose current
   * connection is unresponsive. On success, the new connection replaces the old
   * one, whose calls then fail.
   */
  async retryOnNewConnection<T>(
    address: string,
    unresponsive: PooledConnection,
    operation: (connection: PooledConnection) => Promise<T>,
  ): Promise<T> {
    const newConnection = await this.#open(address);
    let isKept = false;
    try {
      const result = await operation(newConnection);
      isKept = this.#pool.replace(address, {
        current: unresponsive,
        replacement: newConnection,
      });
      return result;
    } finally {
      if (!isKept) newConnection.close();
    }
  }

  /**
   * Marks an address as avoided, so that it is tried last for a few seconds.
   */
  avoid(address: string): void {
    const untilMs = this.#clock.monotonicMs() + AVOID_DURATION_MS;
    this.#avoidedUntilMs.set(address, untilMs);
  }

  /** Ends the avoidance of an address that has responded again. */
  stopAvoiding(address: string): void {
    this.#avoidedUntilMs.delete(address);
  }

  /** Returns the addresses with the avoided ones moved to the end. */
  moveAvoidedToEnd(addresses: readonly string[]): string[] {
    const nowMs = this.#clock.monotonicMs();
    const isAvoided = (address: string) =>
      (this.#avoidedUntilMs.get(address) ?? 0) > nowMs;
    return [
      ...addresses.filter((address) => !isAvoided(address)),
      ...addresses.filter(isAvoided),
    ];
  }

  /**
   * Keeps the connections to the given addresses, and closes all others once
   * they are idle.
   */
  keepOnly(neededAddresses: ReadonlySet<string>): void {
    this.#pool.closeIdleExcept(neededAddresses);
    for (const address of this.#avoidedUntilMs.keys()) {
      if (!neededAddresses.has(address)) this.#avoidedUntilMs.delete(address);
    }
  }

  /** Closes all connections. Calls in flight fail. */
  close(): void {
    this.#pool.close(closedError());
    this.#closing.abort();
  }

  async #connect(address: string): Promise<PooledConnection> {
    try {
      return await this.#open(address);
    } catch (error) {
      this.avoid(address);
      throw error;
    }
  }

  async #open(address: string): Promise<PooledConnection> {
    const { signal } = this.#closing;
    if (signal.aborted) throw closedError();
    const connection = await this.#dial(address, this.timeoutFactor, signal);
    this.#attachClusterId(connection.client);
    return connection;
  }
}

/**
 * Tries the addresses in order, and returns the first result that is not
 * undefined. If an attempt is slow, the next one starts in parallel (hedging),
 * because a paused server accepts connections but never responds.
 *
 * Until every first attempt has ended, the addresses that gave no result are tried
 * again periodically. They may recover long before a paused server times out.
 * `attempt` must not reject.
 */
export async function tryWithHedging<T>(
  addresses: readonly string[],
  scheduler: Scheduler,
  attempt: (address: string) => Promise<T | undefined>,
): Promise<T | undefined> {
  if (addresses.length === 0) return undefined;
  let firstSuccess: T | undefined;
  const inFlight = new Set<string>();
  const awaitingFirstResult = new Set(addresses);
  const finished = Promise.withResolvers<void>();
  const isFinished = (): boolean =>
    firstSuccess !== undefined || awaitingFirstResult.size === 0;
  const start = async (address: string): Promise<void> => {
    inFlight.add(address);
    const result = await attempt(address);
    firstSuccess ??= result;
    inFlight.delete(address);
    awaitingFirstResult.delete(address);
    if (isFinished()) finished.resolve();
  };
  const waitUpToHedgeDelay = async (pending: Promise<void>): Promise<void> => {
    const hedgeDelay = Promise.withResolvers<void>();
    const cancel = scheduler.after(HEDGE_DELAY_MS, hedgeDelay.resolve);
    await Promise.race([pending, hedgeDelay.promise]);
    cancel();
  };
  for (const address of addresses) {
    await waitUpToHedgeDelay(start(address));
    if (isFinished()) return firstSuccess;
  }
  while (true) {
    await waitUpToHedgeDelay(finished.promise);
    if (isFinished()) return firstSuccess;
    for (const address of addresses) {
      if (!inFlight.has(address)) void start(address);
    }
  }
}

/**
 * Chooses which of two connection errors to report. A rejected certificate is
 * permanent and has the highest priority. A timeout takes priority over a
 * refused connection, because the server may still respond. A `wrong_cluster`
 * error also takes priority over a refused connection, which a consumer would
 * retry indefinitely.
 */
export function chooseError(previous: unknown, next: unknown): unknown {
  if (isProglogError(previous, "unauthenticated")) return previous;
  if (!isProglogError(next, "unavailable")) return next;
  // A server that may have rejected the certificate explains more than one that is down.
  const wasRejected = isProglogError(previous) &&
    previous.details.kind === "handshake_closed";
  if (wasRejected && next.details.kind === "refused") return previous;
  const keepsWrongCluster = isProglogError(previous, "wrong_cluster") &&
    !isUnresponsiveError(next);
  return keepsWrongCluster || isUnresponsiveError(previous) ? previous : next;
}

/** Reports whether an error means that a server did not respond in time. */
export function isUnresponsiveError(error: unknown): error is ProglogError {
  return isProglogError(error, "unavailable") &&
    error.details["kind"] === "silent";
}

/**
 * Returns a retryable error if a stream failed because of its `token`, which has since
 * been replaced. Otherwise it returns `error`.
 */
export function toRetriableIfTokenChanged(
  error: ProglogError,
  { client, token }: { client: GrpcClient; token: string | undefined },
): ProglogError {
  return error.code === "unauthenticated" && client.refreshToken() !== token
    ? new ProglogError("unavailable", error.message, { cause: error })
    : error;
}

/** Returns the error for a call on a closed client. */
export function closedError(): ProglogError {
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
      `Cannot use the node ${address}: it belongs to cluster ${id}, but this client uses cluster ${this.#id}`,
      { details: { named: this.#id, ours: id } },
    );
  }
}
