/** The known servers of a cluster, and the order in which each call tries them. */

/**
 * The known server addresses. Each GetServers response replaces the leader and
 * the followers entirely, so that a former leader is forgotten.
 */
export interface Endpoints {
  /** The leader's "host:port"; undefined if no leader is known. */
  readonly leader: string | undefined;
  readonly followers: readonly string[];
  /**
   * The configured addresses. They are the first to be queried for the server
   * list, and the last to be used for reads and writes.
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
  /** The Raft term of the leader, or 0 if the server knows of none. */
  readonly term: number;
}

/** Returns the endpoints of a client that knows only its seed addresses. */
export function initialEndpoints(seeds: readonly string[]): Endpoints {
  return freeze({ leader: undefined, followers: [], seeds });
}

/** Returns the endpoints that result from a server list. */
export function updateEndpoints(
  current: Endpoints,
  { from, servers }: ServerList,
): Endpoints {
  const { seeds } = current;
  const [firstServer, ...otherServers] = servers;
  if (firstServer === undefined) {
    return freeze({ leader: undefined, followers: [from], seeds });
  }
  // Keep the address that we used: a single server may advertise one that we
  // cannot reach.
  if (otherServers.length === 0) {
    return firstServer.isLeader
      ? freeze({ leader: from, followers: [], seeds })
      : freeze({ leader: undefined, followers: [from], seeds });
  }
  const leader = servers.find(({ isLeader }) => isLeader)?.rpcAddr;
  const followers = servers.map(({ rpcAddr }) => rpcAddr)
    .filter((address) => address !== leader);
  return freeze({ leader, followers: [...new Set(followers)], seeds });
}

/** Reports whether a server list includes a leader. */
export function hasLeader({ servers }: ServerList): boolean {
  return servers.some(({ isLeader }) => isLeader);
}

/**
 * Returns the leader, the followers and the seeds, in that order and without
 * duplicates.
 */
export function allAddresses(endpoints: Endpoints): string[] {
  const { leader, followers, seeds } = endpoints;
  const leaderAddresses = leader === undefined ? [] : [leader];
  return [...new Set([...leaderAddresses, ...followers, ...seeds])];
}

function freeze(endpoints: Endpoints): Endpoints {
  Object.freeze(endpoints.followers);
  return Object.freeze(endpoints);
}

/**
 * The kind of a call, which determines its preferred server. A "write" goes to
 * the leader and a "read" to a follower. A "node" call queries or changes one
 * particular server, and goes to a configured address.
 */
export type CallKind = "write" | "read" | "node";

/**
 * Orders the servers for each call, and balances reads across the followers.
 */
export class ServerPicker {
  readonly #readsFromAddrs: boolean;
  #readCount = 0;

  constructor(options: { readonly readsFromAddrs?: boolean | undefined } = {}) {
    this.#readsFromAddrs = options.readsFromAddrs ?? false;
  }

  /** Returns all addresses in the order in which to try them. */
  order(kind: CallKind, endpoints: Endpoints): string[] {
    const addresses = allAddresses(endpoints);
    const { followers, seeds } = endpoints;
    if (kind === "node" || (kind === "read" && this.#readsFromAddrs)) {
      return [...new Set([...seeds, ...addresses])];
    }
    if (kind !== "read" || followers.length === 0) return addresses;
    const startIndex = this.#readCount % followers.length;
    this.#readCount += 1;
    const rotated = [
      ...followers.slice(startIndex),
      ...followers.slice(0, startIndex),
    ];
    return [...new Set([...rotated, ...addresses])];
  }
}
