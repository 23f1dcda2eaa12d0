/**
 * The clients of the people who are logged in. They are only a cache of connections: the
 * nodes check the session of every call, so any console can serve any session.
 */
import type { Scheduler } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { LoginClient } from "../../net/client/logins.ts";
import {
  Access,
  type LogInRequest,
  type LogInResponse,
} from "../../net/rpc/gen/proglog/v1/access_pb.ts";
import { create, methodPath, toBinary } from "../../net/rpc/protobuf.ts";
import type { ClientOptions } from "../options/options.ts";
import { ClientPool } from "./client_pool.ts";

/** Maximum number of sessions with open clients. */
const SESSIONS_MAX = 256;
/** Maximum number of one user's sessions with open clients. */
const USER_SESSIONS_MAX = 16;
/** The interval at which unused clients are closed, and the nodes are listed again. */
const SWEEP_INTERVAL_MS = 30_000;

/** The clients of one session. */
interface Entry {
  readonly subject: string;
  readonly clients: ClientPool;
  activeCount: number;
  /** Whether a call has started since the last sweep. */
  wasUsed: boolean;
}

/** The dependencies of `SessionClients`. */
export interface SessionClientsOptions {
  /** The addresses and timeout. Its certificate and token are never used. */
  readonly connection: ClientOptions;
  readonly caFile: string;
  readonly scheduler: Scheduler;
}

/** Logs people in and out, and keeps the clients of their sessions. */
export class SessionClients {
  readonly #options: SessionClientsOptions;
  readonly #logins: LoginClient;
  /** The entries by session, least recently used first. */
  readonly #entries = new Map<string, Entry>();
  /** The addresses of the nodes that a session has last listed. */
  #nodeAddresses: readonly string[] = [];
  #clusterId: string | undefined;
  #cancelSweep: () => void;
  #isClosed = false;

  constructor(options: SessionClientsOptions) {
    this.#options = options;
    this.#logins = new LoginClient(options.caFile);
    this.#pinCluster(options.connection.clusterId);
    this.#cancelSweep = this.#scheduleSweep();
  }

  /** Exchanges a password, a token or a session for a new session. */
  logIn(
    request: Pick<LogInRequest, "subject" | "secret">,
  ): Promise<LogInResponse> {
    return this.#logins.logIn(this.#addresses, request);
  }

  /** Ends a session in the cluster. Its calls at this console end even if that fails. */
  async logOut(session: string): Promise<void> {
    const method = Access.method.logOut;
    const request = toBinary(method.input, create(method.input, { session }));
    try {
      await this.use(
        session,
        ({ client }) =>
          client.proxyUnary(methodPath(method), request, {
            kind: "write",
            isRepeatable: "yes",
          }),
      );
    } finally {
      await this.#remove(session);
    }
  }

  /** Runs `use` with the clients of a session. Rejects with `unauthenticated` if it has ended. */
  async use<T>(
    session: string,
    use: (clients: ClientPool) => Promise<T>,
  ): Promise<T> {
    const entry = this.#entries.get(session) ?? await this.#add(session);
    if (this.#entries.delete(session)) this.#entries.set(session, entry);
    entry.wasUsed = true;
    entry.activeCount += 1;
    try {
      return await use(entry.clients);
    } finally {
      entry.activeCount -= 1;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelSweep();
    this.#logins.close();
    for (const session of this.#entries.keys()) await this.#remove(session);
  }

  get #addresses(): string[] {
    const { addrs } = this.#options.connection;
    return [...new Set([...addrs, ...this.#nodeAddresses])];
  }

  /** Opens the clients of a session after a node has accepted it, so that strangers evict none. */
  async #add(session: string): Promise<Entry> {
    const { subject } = await this.logIn({ subject: "", secret: session });
    const known = this.#entries.get(session);
    if (known !== undefined) return known;
    if (this.#isClosed) {
      throw new ProglogError("unavailable", "The console is stopping");
    }
    this.#makeRoom(subject);
    const clients = new ClientPool({
      ...this.#options.connection,
      addrs: this.#addresses,
      tls: { caFile: this.#options.caFile },
      bearer: { token: session },
      clusterId: this.#clusterId,
    });
    const entry = { subject, clients, activeCount: 0, wasUsed: true };
    this.#entries.set(session, entry);
    void this.#listNodes(clients);
    return entry;
  }

  /** Closes the least recently used clients beyond a limit. Their page then reconnects. */
  #makeRoom(subject: string): void {
    const all = [...this.#entries];
    const own = all.filter(([, entry]) => entry.subject === subject);
    if (own.length >= USER_SESSIONS_MAX) void this.#remove(own[0]![0]);
    else if (all.length >= SESSIONS_MAX) void this.#remove(all[0]![0]);
  }

  async #remove(session: string): Promise<void> {
    const entry = this.#entries.get(session);
    this.#entries.delete(session);
    await entry?.clients.close();
  }

  /** Learns the other nodes, so that people can log in after the configured ones have failed. */
  async #listNodes({ client }: ClientPool): Promise<void> {
    try {
      const servers = await client.servers();
      this.#nodeAddresses = servers.map(({ rpcAddr }) => rpcAddr);
      this.#pinCluster(client.clusterId);
    } catch (error) {
      // The page shows the failures of its own calls, and the next sweep tries again.
      if (!isProglogError(error)) throw error;
    }
  }

  #pinCluster(clusterId: string | undefined): void {
    this.#clusterId ??= clusterId;
    if (clusterId !== undefined) this.#logins.pinCluster(clusterId);
  }

  #scheduleSweep(): () => void {
    return this.#options.scheduler.after(SWEEP_INTERVAL_MS, () => {
      for (const [session, entry] of this.#entries) {
        if (!entry.wasUsed && entry.activeCount === 0) {
          void this.#remove(session);
        }
        entry.wasUsed = false;
      }
      const newest = [...this.#entries.values()].at(-1);
      if (newest !== undefined) void this.#listNodes(newest.clients);
      this.#cancelSweep = this.#scheduleSweep();
    });
  }
}
