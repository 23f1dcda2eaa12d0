/** The clients with which the console makes the calls of one identity. */
import { ProglogError } from "../../core/errors.ts";
import type { ProglogClient } from "../../net/client/client.ts";
import { createClient } from "../../net/client/connect.ts";
import type { ClientOptions } from "../options/options.ts";

/** The timeout of a call to a single node, after which the page shows it as not responding. */
const NODE_TIMEOUT_MS = 2_000;

/**
 * A client for the whole cluster, and cached clients for individual nodes. All of them are
 * bound to one cluster, because a restore puts another cluster at the same addresses.
 */
export class ClientPool {
  readonly client: ProglogClient;
  readonly #connection: ClientOptions;
  readonly #clientsByAddress = new Map<string, ProglogClient>();
  #isClosed = false;

  constructor(connection: ClientOptions) {
    this.#connection = connection;
    this.client = connect(connection);
  }

  /** Returns the options for further clients of the same identity and cluster. */
  async getConnection(): Promise<ClientOptions> {
    const servers = await this.client.servers();
    const addrs = new Set([
      ...this.#connection.addrs,
      ...servers.map(({ rpcAddr }) => rpcAddr),
    ]);
    const { clusterId } = this.client;
    return { ...this.#connection, addrs: [...addrs], clusterId };
  }

  /** Returns a client for one node. Throws if no node has this address. */
  async getNodeClient(address: string): Promise<ProglogClient> {
    if (!this.#clientsByAddress.has(address)) await this.#checkMember(address);
    // The closed client fails the call, and a new one would never be closed.
    if (this.#isClosed) return this.client;
    const client = this.#clientsByAddress.get(address) ?? connect({
      ...this.#connection,
      addrs: [address],
      clusterId: this.client.clusterId,
      timeoutMs: NODE_TIMEOUT_MS,
    });
    this.#clientsByAddress.set(address, client);
    return client;
  }

  /** Closes the clients. Their calls fail. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const client of this.#clientsByAddress.values()) await client.close();
    await this.client.close();
  }

  async #checkMember(address: string): Promise<void> {
    const servers = await this.client.servers();
    if (servers.some(({ rpcAddr }) => rpcAddr === address)) return;
    throw new ProglogError(
      "not_found",
      `No node in the cluster has the address ${address}`,
    );
  }
}

function connect(connection: ClientOptions): ProglogClient {
  const { addrs, tls, bearer, timeoutMs, clusterId, isAnonymous } = connection;
  return createClient({
    addrs,
    tls,
    ...bearer,
    timeoutMs,
    clusterId,
    isAnonymous,
  });
}
