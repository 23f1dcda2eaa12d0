/**
 * Connects to a gRPC server. A connection counts as ready only when the
 * server's first SETTINGS frame arrives, so a rejected client certificate fails
 * the dial rather than the first call.
 */
import { formatEndpoint } from "../../../core/address.ts";
import type { Socket } from "node:net";
import type { Trace } from "../../../core/trace.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import { createClientConnection, defaultHttp2Limits } from "../http2/mod.ts";
import {
  connect,
  type ConnectOptions,
  type DialMaterial,
  handshakeClosedError,
  toConnectError,
} from "../../transport/connector.ts";
import {
  CLIENT_PUMP_LIMITS,
  type PumpLimits,
  SocketPump,
} from "../../transport/socket_pump.ts";
import { PROTOCOL_GRPC } from "../../transport/types.ts";
import type { HeaderList } from "../http2/types.ts";
import { GrpcClient } from "./grpc_client.ts";
import { ClientConnection } from "./client_connection.ts";
import { DeadlineQueue } from "./call_times.ts";
import { MESSAGE_SIZE_MAX_DEFAULT_BYTES } from "./framing.ts";

const CONNECT_TIMEOUT_DEFAULT_MS = 10_000;

/** Options for `dialGrpc`. */
export interface DialOptions {
  readonly host: string;
  readonly port: number;
  /** The TLS credentials, or undefined for a plaintext connection. */
  readonly tls: DialMaterial | undefined;
  /** Returns the bearer token for a new request. */
  readonly getToken?: () => string | undefined;
  /** The headers that identify the caller of every request. */
  readonly identityFields?: HeaderList | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /**
   * Timeout for the entire dial, until the server is ready. Defaults to 10
   * seconds.
   */
  readonly connectTimeoutMs?: number;
  /** Timeout for the TCP connection alone. Defaults to `connectTimeoutMs`. */
  readonly tcpTimeoutMs?: number;
  /** Ends the dial when aborted. It has no effect once the server is ready. */
  readonly signal?: AbortSignal | undefined;
  /** Maximum size of a response message. Defaults to 4 MiB. */
  readonly messageSizeMaxBytes?: number;
  /**
   * The back-pressure and keepalive settings. Defaults to `CLIENT_PUMP_LIMITS`.
   */
  readonly pumpLimits?: PumpLimits;
  /** The parent span of all calls on the connection. */
  readonly trace?: Trace | undefined;
  /** Closes the socket. Defaults to `socket.destroy()`. */
  readonly endSocket?: (socket: Socket) => void;
  /** Called with the reason when the connection has closed. */
  readonly onClosed?: (reason: ProglogError) => void;
}

/**
 * Connects to a server and waits until it is ready for calls.
 *
 * @throws ProglogError `unavailable` or `unauthenticated`.
 */
export async function dialGrpc(options: DialOptions): Promise<GrpcLink> {
  const startedMs = options.clock.monotonicMs();
  const target = toConnectOptions(options);
  const socket = await connect(target);
  const elapsedMs = options.clock.monotonicMs() - startedMs;
  const link = new GrpcLink(options, socket);
  await link.waitUntilReady(Math.max(0, target.connectTimeoutMs - elapsedMs));
  return link;
}

function toConnectOptions(options: DialOptions): ConnectOptions {
  return {
    host: options.host,
    port: options.port,
    tls: options.tls,
    protocol: PROTOCOL_GRPC,
    scheduler: options.scheduler,
    signal: options.signal,
    connectTimeoutMs: options.connectTimeoutMs ?? CONNECT_TIMEOUT_DEFAULT_MS,
    ...(options.tcpTimeoutMs !== undefined &&
      { tcpTimeoutMs: options.tcpTimeoutMs }),
  };
}

/** A gRPC client together with the socket that it owns. */
export class GrpcLink {
  readonly client: GrpcClient;
  readonly #options: DialOptions;
  readonly #deadlines: DeadlineQueue;
  readonly #pump: SocketPump;
  readonly #ready = Promise.withResolvers<void>();
  #socketError: Error | undefined;

  constructor(options: DialOptions, socket: Socket) {
    this.#options = options;
    this.#deadlines = new DeadlineQueue(options.clock, options.scheduler);
    socket.on("error", (error) => this.#socketError = error);
    const connection = this.#createConnection(options);
    connection.onStateChange = (state) => {
      if (state === "ready") this.#ready.resolve();
    };
    this.client = new GrpcClient({
      connection,
      clock: options.clock,
      authority: formatEndpoint(options),
      scheme: options.tls === undefined ? "http" : "https",
      trace: options.trace,
      getToken: options.getToken,
      identityFields: options.identityFields,
    });
    this.#pump = new SocketPump({
      socket,
      open: () => connection,
      clock: options.clock,
      scheduler: options.scheduler,
      limits: options.pumpLimits ?? CLIENT_PUMP_LIMITS,
      ...(options.endSocket !== undefined && { endSocket: options.endSocket }),
      onClosed: (reason) => this.#onClosed(reason),
    });
  }

  /** Waits for the server's SETTINGS frame. Called by `dialGrpc`. */
  async waitUntilReady(timeoutMs: number): Promise<void> {
    const cancel = this.#options.scheduler.after(
      timeoutMs,
      () => this.#pump.destroy(noResponseError(this.#options)),
    );
    const { signal } = this.#options;
    const close = (): void => this.close();
    signal?.addEventListener("abort", close);
    try {
      await this.#ready.promise;
    } finally {
      cancel();
      signal?.removeEventListener("abort", close);
    }
  }

  /**
   * Rejects new calls, and closes the connection once the calls in flight have
   * ended.
   */
  drain(): void {
    this.#pump.drain();
  }

  /**
   * Closes the connection immediately. Calls in flight fail with UNAVAILABLE and
   * the given message.
   */
  close(message = "The client closed the connection"): void {
    this.#pump.destroy(new ProglogError("unavailable", message));
  }

  #createConnection(options: DialOptions): ClientConnection {
    return new ClientConnection({
      session: createClientConnection({
        limits: defaultHttp2Limits,
        nowMs: options.clock.monotonicMs(),
      }),
      deadlines: this.#deadlines,
      messageSizeMaxBytes: options.messageSizeMaxBytes ??
        MESSAGE_SIZE_MAX_DEFAULT_BYTES,
      wake: () => this.#pump.wake(),
    });
  }

  #onClosed(reason: ProglogError): void {
    this.#deadlines.close();
    this.#ready.reject(this.#dialError(reason));
    this.#options.onClosed?.(reason);
  }

  /**
   * Returns the error for a connection that closed before it was ready. A
   * server that rejects the client certificate either sends a TLS alert or just
   * closes. The `silent` detail marks the timeout from `noResponseError`.
   */
  #dialError(reason: ProglogError): ProglogError {
    if (this.#socketError !== undefined) {
      return toConnectError(this.#options, this.#socketError);
    }
    return reason.details["silent"] === 1
      ? reason
      : handshakeClosedError(this.#options);
  }
}

function noResponseError(options: DialOptions): ProglogError {
  return new ProglogError(
    "unavailable",
    `Cannot connect to ${
      formatEndpoint(options)
    }: no HTTP/2 response from the server within ${options.connectTimeoutMs} ms`,
    { details: { silent: 1, kind: "silent" } },
  );
}
