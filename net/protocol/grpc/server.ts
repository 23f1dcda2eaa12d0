/**
 * The gRPC server: holds the methods and the connections. `grpcHandler` gives it
 * those of the listener; it needs no socket itself.
 */
import { BufferPool } from "../../../core/buffer_pool.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import {
  createServerConnection,
  defaultHttp2Limits,
  type HeaderList,
  type Http2Limits,
  type ServerMachine,
} from "../http2/mod.ts";
import { MemoryBudget } from "../../transport/memory_budget.ts";
import {
  CallCounts,
  type CountedMethod,
  DeadlineQueue,
  TurnClock,
} from "./call_times.ts";
import { type Compression, InflateSlots } from "./compression.ts";
import type { Metadata } from "./metadata.ts";
import { MESSAGE_SIZE_MAX_DEFAULT_BYTES } from "./framing.ts";
import { ServerConnection } from "./server_connection.ts";
import {
  responseHeads,
  type ServerHooks,
  type ServerSettings,
  serverSettings,
} from "./connection_host.ts";
import type { MethodHandler, Methods, Peer } from "./types.ts";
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
 * A server holds less for each slow reader than a client for its one server:
 * what is queued here is also what one write to the socket may take.
 */
const SERVER_HTTP2_LIMITS: Http2Limits = {
  ...defaultHttp2Limits,
  streamQueueHighBytes: 256 * 1024,
  streamQueueLowBytes: 64 * 1024,
  // Stalled requests occupy the connection window, so most of it stays unassigned.
  windowGrowthMaxBytes: 14 * 1024 * 1024,
};

/** What requests that are not done hold, over all connections. */
export const INBOUND_MAX_BYTES = 96 * 1024 * 1024;

export interface GrpcServerOptions extends ServerHooks {
  readonly methods: Methods;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** A longer request message is refused; default 4 MiB. */
  readonly messageSizeMaxBytes?: number;
  /** What requests that are not done may hold, over all connections. */
  readonly inboundMaxBytes?: number;
  /** Used where the client accepts it; default "identity". */
  readonly responseCompression?: Compression;
  /** A connection is open; the result is called when it is not. */
  readonly onConnection?: (peer: Peer) => () => void;
}

export class GrpcServer {
  readonly #clock: Clock;
  readonly #methods: ReadonlyMap<string, CountedMethod>;
  readonly #otherCounts: CallCounts;
  readonly #settings: ServerSettings;
  readonly #deadlines: DeadlineQueue;
  readonly #connections = new Set<ServerConnection>();
  readonly #inboundBudget: MemoryBudget;
  readonly #inflateSlots = new InflateSlots();
  readonly #onConnection: GrpcServerOptions["onConnection"];
  #announced: HeaderList = [];

  constructor(options: GrpcServerOptions) {
    this.#clock = options.clock;
    this.#onConnection = options.onConnection;
    this.#deadlines = new DeadlineQueue(options.clock, options.scheduler);
    this.#inboundBudget = new MemoryBudget(
      options.inboundMaxBytes ?? INBOUND_MAX_BYTES,
    );
    const turnClock = new TurnClock(options.clock);
    this.#otherCounts = new CallCounts(turnClock);
    const { messageSizeMaxBytes = MESSAGE_SIZE_MAX_DEFAULT_BYTES } = options;
    this.#methods = new Map([...options.methods].map(([path, method]) => {
      const { requestBytesMax = messageSizeMaxBytes } = method;
      return [path, {
        ...method,
        requestBytesMax: Math.min(requestBytesMax, messageSizeMaxBytes),
        counts: new CallCounts(turnClock),
      }];
    }));
    this.#settings = serverSettings({
      ...options,
      methods: this.#methods,
      otherCounts: this.#otherCounts,
      deadlines: this.#deadlines,
      messageSizeMaxBytes,
      responseCompression: options.responseCompression ?? "identity",
    });
  }

  /**
   * A new connection; `wake` is called whenever output waits in it.
   * `outputBudget` is what all connections hold for peers that do not read;
   * `buffers` is for large answers; `machine` speaks another protocol than HTTP/2.
   */
  accept(
    peer: Peer,
    wake: () => void,
    { outputBudget, buffers, machine }: {
      outputBudget?: MemoryBudget;
      buffers?: BufferPool;
      machine?: ServerMachine;
    } = {},
  ): ServerConnection {
    const nowMs = this.#clock.monotonicMs();
    const closed = this.#onConnection?.(peer);
    const connection = new ServerConnection({
      machine: machine ??
        createServerConnection({ limits: SERVER_HTTP2_LIMITS, nowMs }),
      nowMs,
      inboundBudget: this.#inboundBudget,
      inflateSlots: this.#inflateSlots,
      outputBudget,
      buffers,
      settings: this.#settings,
      peer,
      wake,
      onClosed: (connection) => {
        this.#connections.delete(connection);
        closed?.();
      },
    });
    this.#connections.add(connection);
    return connection;
  }

  /** From now on this is in the head of every response. */
  announce(metadata: Metadata): void {
    const fields = metadata.fields();
    this.#announced = fields;
    this.#settings.heads = responseHeads(fields);
  }

  /** What requests that are not done hold, over all connections. */
  get inboundBytes(): number {
    return this.#inboundBudget.heldBytes;
  }

  /** What became of the calls so far, by method; "" for those that there are not. */
  get counts(): {
    path: string;
    kind: MethodHandler["kind"];
    counts: CallCounts;
  }[] {
    const known = [...this.#methods].map(([path, { kind, counts }]) => ({
      path,
      kind,
      counts,
    }));
    return [...known, { path: "", kind: "unary", counts: this.#otherCounts }];
  }

  /** For Connect and the HTTP streams, which run the same handlers. */
  get methods(): ReadonlyMap<string, CountedMethod> {
    return this.#methods;
  }

  /** For the answers that are not of gRPC. */
  get announced(): HeaderList {
    return this.#announced;
  }

  get connectionCount(): number {
    return this.#connections.size;
  }

  /** Calls that have not ended. */
  get callCount(): number {
    let count = 0;
    for (const connection of this.#connections) count += connection.callCount;
    return count;
  }

  /** Stops the deadline timer; call it when the last connection is closed. */
  close(): void {
    this.#deadlines.close();
  }
}

/** Held for peers that do not read, over all connections. */
const OUTPUT_MAX_BYTES = 48 * 1024 * 1024;

export interface ServeOptions {
  readonly server: GrpcServer;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly limits?: PumpLimits;
  /** As the pump has it. */
  readonly onBytes?: (count: number) => void;
  /** Of another version of HTTP; without it, HTTP/2. */
  readonly machine?: () => ServerMachine;
}

/** The handler of ALPN protocol "h2", and of "http/1.1" with its machine. */
export function grpcHandler(options: ServeOptions): ConnectionHandler {
  const budget = new MemoryBudget(OUTPUT_MAX_BYTES);
  const buffers = new BufferPool();
  return ({ socket, identity, address, firstBytes }) => {
    const peer = peerOf(identity, address);
    const pump = new SocketPump({
      socket,
      open: (wake) =>
        options.server.accept(peer, wake, {
          outputBudget: budget,
          buffers,
          ...(options.machine && { machine: options.machine() }),
        }),
      clock: options.clock,
      scheduler: options.scheduler,
      limits: options.limits ?? SERVER_PUMP_LIMITS,
      budget,
      buffers,
      onBytes: options.onBytes,
    });
    pump.receiveFirst(firstBytes);
    return pump;
  };
}

function peerOf(
  identity: AcceptedConnection["identity"],
  address: string,
): Peer {
  return identity?.ok === true
    ? { subject: identity.subject, role: identity.role, address }
    : { subject: undefined, role: "client", address };
}
