/**
 * The gRPC server, which owns the methods and the connections. It does no I/O
 * itself: `createGrpcHandler` connects it to the sockets of a listener.
 */
import { BufferPool } from "../../../core/bytes/buffer_pool.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { NodeBudget } from "../../../core/node_budget.ts";
import {
  createServerConnection,
  defaultHttp2Limits,
  type HeaderList,
  type Http2Limits,
  type ServerSession,
} from "../http2/mod.ts";
import { MemoryBudget } from "../../transport/memory_budget.ts";
import { CallCounts, type CountedMethod, DeadlineQueue } from "./call_times.ts";
import { type Compression, InflateSemaphore } from "./compression.ts";
import type { Metadata } from "./metadata.ts";
import { MESSAGE_SIZE_MAX_DEFAULT_BYTES } from "./framing.ts";
import { ServerConnection } from "./server_connection.ts";
import {
  buildResponseHeaders,
  createServerSettings,
  type ServerHooks,
  type ServerSettings,
} from "./connection_host.ts";
import type { MethodHandler, Methods, Peer } from "./types.ts";
import { AdmissionQueue } from "../../transport/admission_queue.ts";
import {
  type PumpLimits,
  SERVER_PUMP_LIMITS,
  SocketPump,
} from "../../transport/socket_pump.ts";
import type {
  AcceptedConnection,
  ConnectionHandler,
} from "../../transport/types.ts";

/**
 * The HTTP/2 limits of a server. A server sends to many clients, so it queues
 * less per stream than a client does. The queue size also bounds a single write
 * to the socket.
 */
const SERVER_HTTP2_LIMITS: Http2Limits = {
  ...defaultHttp2Limits,
  streamQueueHighBytes: 256 * 1024,
  streamQueueLowBytes: 64 * 1024,
  // Keep window growth below half of the connection window, because stalled
  // requests occupy that window.
  windowGrowthMaxBytes: 14 * 1024 * 1024,
};

/** Options for a `GrpcServer`. */
export interface GrpcServerOptions extends ServerHooks {
  readonly methods: Methods;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Maximum size of a request message. Defaults to 4 MiB. */
  readonly messageSizeMaxBytes?: number;
  /** The memory budget of the node. By default, memory is ample. */
  readonly nodeBudget?: NodeBudget | undefined;
  /**
   * The compression for responses, if the client accepts it. Defaults to
   * "identity".
   */
  readonly responseCompression?: Compression;
  /**
   * Called when a connection opens. The returned function is called when it
   * closes.
   */
  readonly onConnection?: (peer: Peer) => () => void;
}

/** Serves a set of methods on any number of connections. */
export class GrpcServer {
  readonly #clock: Clock;
  readonly #methods: ReadonlyMap<string, CountedMethod>;
  readonly #unknownMethodCounts: CallCounts;
  readonly #settings: ServerSettings;
  readonly #deadlines: DeadlineQueue;
  readonly #connections = new Set<ServerConnection>();
  readonly #inboundBudget: MemoryBudget;
  readonly #inflateSemaphore = new InflateSemaphore();
  readonly #onConnection: GrpcServerOptions["onConnection"];
  #commonFields: HeaderList = [];

  constructor(options: GrpcServerOptions) {
    this.#clock = options.clock;
    this.#onConnection = options.onConnection;
    this.#deadlines = new DeadlineQueue(options.clock, options.scheduler);
    const { nodeBudget = new NodeBudget() } = options;
    this.#inboundBudget = new MemoryBudget(nodeBudget.limits.rpc_requests);
    nodeBudget.track("rpc_requests", () => this.#inboundBudget.heldBytes);
    this.#unknownMethodCounts = new CallCounts(options.clock);
    const { messageSizeMaxBytes = MESSAGE_SIZE_MAX_DEFAULT_BYTES } = options;
    this.#methods = new Map([...options.methods].map(([path, method]) => {
      const { requestBytesMax = messageSizeMaxBytes } = method;
      return [path, {
        ...method,
        requestBytesMax: Math.min(requestBytesMax, messageSizeMaxBytes),
        counts: new CallCounts(options.clock),
      }];
    }));
    this.#settings = createServerSettings({
      ...options,
      methods: this.#methods,
      unknownMethodCounts: this.#unknownMethodCounts,
      deadlines: this.#deadlines,
      messageSizeMaxBytes,
      responseCompression: options.responseCompression ?? "identity",
    });
  }

  /**
   * Creates the server side of a new connection. `wake` is called whenever the
   * connection has output. `outputBudget` limits the unread output of all
   * connections, and `buffers` is a pool for large responses. `session`
   * defaults to a new HTTP/2 session.
   */
  accept(
    peer: Peer,
    wake: () => void,
    { outputBudget, admissionQueue, buffers, session }: {
      outputBudget?: MemoryBudget;
      admissionQueue?: AdmissionQueue;
      buffers?: BufferPool;
      session?: ServerSession;
    } = {},
  ): ServerConnection {
    const nowMs = this.#clock.monotonicMs();
    const notifyClosed = this.#onConnection?.(peer);
    const connection = new ServerConnection({
      session: session ??
        createServerConnection({ limits: SERVER_HTTP2_LIMITS, nowMs }),
      nowMs,
      inboundBudget: this.#inboundBudget,
      inflateSemaphore: this.#inflateSemaphore,
      outputBudget,
      admissionQueue,
      buffers,
      settings: this.#settings,
      peer,
      wake,
      onClosed: (connection) => {
        this.#connections.delete(connection);
        notifyClosed?.();
      },
    });
    this.#connections.add(connection);
    return connection;
  }

  /** Sets metadata to send in the headers of every later response. */
  setCommonMetadata(metadata: Metadata): void {
    const fields = metadata.fields();
    this.#commonFields = fields;
    this.#settings.responseHeaders = buildResponseHeaders(fields);
  }

  /** The memory held by unfinished requests, across all connections. */
  get inboundBytes(): number {
    return this.#inboundBudget.heldBytes;
  }

  /**
   * The statistics of each method. The entry with an empty path counts calls to
   * unknown methods.
   */
  get counts(): {
    path: string;
    kind: MethodHandler["kind"];
    counts: CallCounts;
  }[] {
    const methodCounts = [...this.#methods].map(([path, { kind, counts }]) => ({
      path,
      kind,
      counts,
    }));
    return [...methodCounts, {
      path: "",
      kind: "unary",
      counts: this.#unknownMethodCounts,
    }];
  }

  /** The methods by path, for other protocols that run the same handlers. */
  get methods(): ReadonlyMap<string, CountedMethod> {
    return this.#methods;
  }

  /** The fields set by `setCommonMetadata`, for use in non-gRPC responses. */
  get commonFields(): HeaderList {
    return this.#commonFields;
  }

  /** The number of open connections. */
  get connectionCount(): number {
    return this.#connections.size;
  }

  /** The number of calls in flight. */
  get callCount(): number {
    let count = 0;
    for (const connection of this.#connections) count += connection.callCount;
    return count;
  }

  /** Stops the deadline timer. Call it after the last connection has closed. */
  close(): void {
    this.#deadlines.close();
  }
}

/** Options for `createGrpcHandler`. */
export interface ServeOptions {
  readonly server: GrpcServer;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly limits?: PumpLimits;
  /** The memory budget of the node. By default, memory is ample. */
  readonly nodeBudget?: NodeBudget | undefined;
  /** Called with the size of each socket read and write. */
  readonly onBytes?: (count: number) => void;
  /** Creates the session for a connection. Defaults to HTTP/2. */
  readonly createSession?: () => ServerSession;
}

/**
 * Returns the listener's handler for the ALPN protocol "h2" or, with
 * `options.createSession`, for "http/1.1".
 */
export function createGrpcHandler(options: ServeOptions): ConnectionHandler {
  const { nodeBudget = new NodeBudget() } = options;
  // A node has one handler for each of the two versions of HTTP.
  const budget = new MemoryBudget(nodeBudget.limits.rpc_responses / 2);
  nodeBudget.track("rpc_responses", () => budget.heldBytes);
  const admissionQueue = new AdmissionQueue(budget, options.scheduler);
  const buffers = new BufferPool();
  return ({ socket, identity, address, firstBytes }) => {
    const peer = toPeer(identity, address);
    const pump = new SocketPump({
      socket,
      open: (wake) =>
        options.server.accept(peer, wake, {
          outputBudget: budget,
          admissionQueue,
          buffers,
          ...(options.createSession && { session: options.createSession() }),
        }),
      clock: options.clock,
      scheduler: options.scheduler,
      limits: options.limits ?? SERVER_PUMP_LIMITS,
      budget,
      buffers,
      onBytes: options.onBytes,
    });
    pump.reader.push(firstBytes);
    return pump;
  };
}

function toPeer(
  identity: AcceptedConnection["identity"],
  address: string,
): Peer {
  if (!identity?.ok) return { subject: undefined, role: "client", address };
  const { subject, role, keyId, validity } = identity;
  return {
    subject,
    role,
    address,
    ...(keyId !== undefined && { keyId, validity }),
  };
}
