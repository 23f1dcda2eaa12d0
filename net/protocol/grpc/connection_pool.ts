/**
 * A pool of gRPC connections by address. Calls share a connection, and another
 * one is dialled when all are full. Concurrent callers share one dial. The pool
 * is used by the client and by nodes that forward requests to the leader.
 */
import type { ProglogError } from "../../../core/errors.ts";
import type { GrpcClient } from "./grpc_client.ts";

/** A pooled connection: its client and a way to close it. */
export interface PooledConnection {
  readonly client: GrpcClient;
  /** Closes the connection immediately, which fails the calls in flight with a message. */
  close(message?: string): void;
  /** Reports whether new calls should use a new connection, as after a change of credentials. */
  isOutdated?(): boolean;
  /** Reports whether a CA that may have vouched for the server is no longer trusted. */
  hasLostCa?(): boolean;
}

/** Connects to "host:port", or rejects with ProglogError (`unavailable`, `unauthenticated`). */
export type Dial = (address: string) => Promise<PooledConnection>;

/** Options for a `ConnectionPool`. */
export interface PoolOptions {
  readonly dial: Dial;
  /** The number of calls at which a connection counts as full. */
  readonly callsMax: number;
  /**
   * Maximum number of connections per address. At the limit, calls use the
   * least busy one.
   */
  readonly connectionsMax?: number;
}

interface PendingDial {
  readonly promise: Promise<PooledConnection>;
  readonly abandon: (reason: ProglogError) => void;
}

/** Dials connections on demand and reuses them. */
export class ConnectionPool {
  readonly #options: PoolOptions;
  /**
   * The open connections by address. A call uses the first one that is not
   * full.
   */
  readonly #connections = new Map<string, PooledConnection[]>();
  readonly #dialling = new Map<string, PendingDial>();
  /** The outdated connections that stay in use, because their replacement failed. */
  readonly #retained = new WeakSet<PooledConnection>();
  /** The connection that was opened last, to any address. */
  #newest: PooledConnection | undefined;
  #isClosed = false;

  constructor(options: PoolOptions) {
    this.#options = options;
  }

  /** The addresses with an open connection or a dial in progress. */
  get addresses(): string[] {
    return [
      ...new Set([...this.#connections.keys(), ...this.#dialling.keys()]),
    ];
  }

  /**
   * Returns the connections to `address`, or all connections if it is omitted.
   */
  getConnections(address?: string): PooledConnection[] {
    return address === undefined
      ? [...this.#connections.values()].flat()
      : this.#connections.get(address) ?? [];
  }

  /**
   * Returns a connection that accepts calls, dialling if necessary. Rejects if
   * the dial fails.
   */
  acquire(address: string): Promise<PooledConnection> {
    const { callsMax, connectionsMax = Infinity } = this.#options;
    const usable = this.getConnections(address).filter(({ client }) =>
      isUsable(client)
    );
    const outdated = usable.filter((connection) =>
      connection.isOutdated?.() &&
      (!this.#mayFallBack || !this.#retained.has(connection) ||
        connection.hasLostCa?.())
    );
    const connections = usable.filter((connection) =>
      !outdated.includes(connection)
    );
    this.#setConnections(address, [...connections, ...outdated]);
    if (outdated.length > 0 && connections.length === 0) {
      return this.#dialReplacement(address, outdated);
    }
    for (const connection of outdated) {
      if (connection.client.callCount === 0) connection.close();
    }
    const available =
      connections.find(({ client }) => client.callCount < callsMax) ??
        (connections.length < connectionsMax
          ? undefined
          : findLeastBusy(connections));
    return available === undefined
      ? this.#dialOnce(address)
      : Promise.resolve(available);
  }

  /**
   * Replaces `current` with `replacement` and closes `current`. Returns false
   * if `current` is not in the pool.
   */
  replace(
    address: string,
    { current, replacement }: {
      current: PooledConnection;
      replacement: PooledConnection;
    },
  ): boolean {
    const connections = this.getConnections(address);
    if (!connections.includes(current)) return false;
    this.#setConnections(
      address,
      connections.map((connection) =>
        connection === current ? replacement : connection
      ),
    );
    current.close(
      `The connection to ${address} stopped responding, and was replaced`,
    );
    return true;
  }

  /**
   * Closes idle connections, except the first one to each address in `needed`.
   */
  closeIdleExcept(needed: ReadonlySet<string>): void {
    for (const [address, connections] of this.#connections) {
      const isKept = (connection: PooledConnection, index: number) =>
        connection.client.callCount > 0 || (index === 0 && needed.has(address));
      this.#setConnections(address, connections.filter(isKept));
      for (
        const connection of connections.filter((candidate, index) =>
          !isKept(candidate, index)
        )
      ) connection.close();
    }
  }

  /**
   * Closes the connections to an address. Callers that wait for a dial are
   * rejected with `reason`, and calls in flight fail with its message.
   */
  drop(address: string, reason: ProglogError): void {
    this.#dialling.get(address)?.abandon(reason);
    const connections = this.getConnections(address);
    this.#connections.delete(address);
    for (const connection of connections) connection.close(reason.message);
  }

  /** Closes all connections, and rejects waiting callers with `reason`. */
  close(reason: ProglogError): void {
    this.#isClosed = true;
    for (const address of this.addresses) this.drop(address, reason);
  }

  #setConnections(address: string, connections: PooledConnection[]): void {
    if (connections.length > 0) {
      this.#connections.set(address, connections);
    } else this.#connections.delete(address);
  }

  /**
   * Whether outdated connections may remain in use. They may not once the current
   * credentials have worked, because calls would then return to a former identity.
   */
  get #mayFallBack(): boolean {
    return this.#newest?.isOutdated?.() ?? true;
  }

  /** Dials a successor of outdated connections. If that fails, they may remain in use. */
  async #dialReplacement(
    address: string,
    outdated: readonly PooledConnection[],
  ): Promise<PooledConnection> {
    try {
      return await this.#dialOnce(address);
    } catch (error) {
      for (const connection of outdated) {
        if (!connection.hasLostCa?.()) continue;
        connection.close(
          `The connection to ${address} was closed, because its CA is no longer in the CA file`,
        );
      }
      if (!this.#mayFallBack) throw error;
      for (const connection of outdated) this.#retained.add(connection);
      const fallback = outdated.find(({ client }) => isUsable(client));
      if (fallback === undefined) throw error;
      return fallback;
    }
  }

  /** Starts a dial, or joins the one that is in progress for the address. */
  #dialOnce(address: string): Promise<PooledConnection> {
    const pendingDial = this.#dialling.get(address);
    if (pendingDial !== undefined) return pendingDial.promise;
    const abandoned = Promise.withResolvers<never>();
    const promise = Promise.race([this.#dial(address), abandoned.promise])
      .finally(() => this.#dialling.delete(address));
    this.#dialling.set(address, { promise, abandon: abandoned.reject });
    return promise;
  }

  /**
   * Dials and adds the connection to the pool, or closes it if the pool was
   * closed meanwhile.
   */
  async #dial(address: string): Promise<PooledConnection> {
    const connection = await this.#options.dial(address);
    this.#newest = connection;
    if (this.#isClosed) connection.close();
    else {
      this.#setConnections(address, [
        ...this.getConnections(address),
        connection,
      ]);
    }
    return connection;
  }
}

/** Reports whether a client accepts new calls. */
export function isUsable(client: GrpcClient): boolean {
  return client.state === "connecting" || client.state === "ready";
}

function findLeastBusy(connections: readonly PooledConnection[]) {
  return connections.toSorted((left, right) =>
    left.client.callCount - right.client.callCount
  )[0];
}
