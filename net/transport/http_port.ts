/**
 * A minimal plaintext HTTP server for health probes and metrics scrapers, which
 * have no certificate. It serves GET and HEAD, with one request per connection.
 * Neither of the runtime's two HTTP servers is suitable: one has no connection
 * limit, and the other lets idle connections lock out new clients.
 */
import type { Socket } from "node:net";
import type { Endpoint } from "../../core/address.ts";
import type { Scheduler } from "../../core/env.ts";
import { AcceptSocket, WATCHDOG_LIMITS } from "./accept_socket.ts";
import { Admission } from "./admission.ts";

/** A request to an `HttpPort`. */
export interface HttpRequest {
  /** The path without the query, such as "/readyz". */
  readonly path: string;
  /** The query string after the "?". */
  readonly query: string;
  /** The value of the Accept header; empty if there is none. */
  readonly accept: string;
}

/** A response from an `HttpPort`. `type` is its Content-Type. */
export interface HttpPortResponse {
  readonly status: 200 | 400 | 404 | 405 | 500 | 503;
  readonly type: string;
  readonly body: string;
}

/**
 * Maximum number of connections. At the limit, the oldest connection from the
 * busiest network is closed.
 */
const CONNECTIONS_MAX = 128;
/** Maximum time for a client to send its request, and to receive the response. */
const CONNECTION_TIMEOUT_MS = 5_000;
const HEAD_BYTES_MAX = 8_192;
const END_OF_HEAD = /\r?\n\r?\n/;

const REASON_PHRASES: Readonly<Record<HttpPortResponse["status"], string>> = {
  200: "OK",
  400: "Bad Request",
  404: "Not Found",
  405: "Method Not Allowed",
  500: "Internal Server Error",
  503: "Service Unavailable",
};

/** Options for `HttpPort.open`. */
export interface HttpPortOptions extends Endpoint {
  readonly scheduler: Scheduler;
  /** Returns the response to a GET or HEAD request. It must not fail. */
  readonly handle: (
    request: HttpRequest,
  ) => HttpPortResponse | Promise<HttpPortResponse>;
  /** Called with a description when the listening socket fails. */
  readonly onError: (reason: string) => void;
}

/** A listening port that passes each request to a handler. */
export class HttpPort {
  readonly #options: HttpPortOptions;
  readonly #acceptSocket: AcceptSocket;
  readonly #sockets = new Set<Socket>();
  readonly #admission = new Admission<Socket>({
    pendingMax: CONNECTIONS_MAX,
    admittedMax: 0,
    reservedPeerSlots: 0,
  });

  private constructor(options: HttpPortOptions) {
    this.#options = options;
    this.#acceptSocket = new AcceptSocket({
      ...options,
      watchdog: WATCHDOG_LIMITS,
      onSocket: (socket) => this.#serve(socket),
    });
  }

  /**
   * Binds the port and starts serving.
   *
   * @throws ProglogError `unavailable` if the port cannot be bound.
   */
  static async open(options: HttpPortOptions): Promise<HttpPort> {
    const port = new HttpPort(options);
    await port.#acceptSocket.open();
    return port;
  }

  /** The bound port. */
  get port(): number {
    return this.#acceptSocket.port;
  }

  /** Closes the port and all its connections. */
  async close(): Promise<void> {
    const closed = this.#acceptSocket.close();
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  #serve(socket: Socket): void {
    this.#sockets.add(socket);
    this.#admission.enter(socket, socket.remoteAddress ?? "")?.destroy();
    const startTimeout = () =>
      this.#options.scheduler.after(
        CONNECTION_TIMEOUT_MS,
        () => socket.destroy(),
      );
    let cancelTimeout = startTimeout();
    socket.on("error", () => undefined);
    socket.once("close", () => {
      cancelTimeout();
      this.#sockets.delete(socket);
      this.#admission.leave(socket);
    });
    let head = "";
    const onData = async (chunk: Uint8Array) => {
      head += new TextDecoder("latin1").decode(chunk);
      const isComplete = END_OF_HEAD.test(head);
      if (!isComplete && head.length <= HEAD_BYTES_MAX) return;
      socket.off("data", onData);
      // A client may close its side before the response is ready.
      socket.allowHalfOpen = true;
      socket.resume();
      cancelTimeout();
      const response = isComplete
        ? await this.#respond(head)
        : formatResponse(BAD_REQUEST);
      if (socket.destroyed) return;
      cancelTimeout = startTimeout();
      socket.end(response);
    };
    socket.on("data", onData);
  }

  async #respond(head: string): Promise<string> {
    const [, method, path = "", query = ""] =
      /^([A-Z]+) (\/[^\s?]*)\??(\S*) HTTP\/1\.[01]\r?\n/.exec(head) ?? [];
    if (method === undefined) return formatResponse(BAD_REQUEST);
    if (method !== "GET" && method !== "HEAD") {
      return formatResponse(NOT_ALLOWED);
    }
    const accept = /^accept:(.*)$/im.exec(head)?.[1]?.trim() ?? "";
    const response = await this.#options.handle({ path, query, accept });
    return formatResponse(response, method);
  }
}

const BAD_REQUEST = textResponse(400, "Malformed request");
const NOT_ALLOWED = textResponse(405, "Only GET and HEAD are allowed");

function textResponse(status: 400 | 405, body: string): HttpPortResponse {
  return { status, type: "text/plain; charset=utf-8", body: `${body}\n` };
}

function formatResponse(
  { status, type, body }: HttpPortResponse,
  method = "GET",
): string {
  const lines = [
    `HTTP/1.1 ${status} ${REASON_PHRASES[status]}`,
    `Content-Type: ${type}`,
    `Content-Length: ${new TextEncoder().encode(body).length}`,
    "Cache-Control: no-store",
    "Connection: close",
  ];
  return `${lines.join("\r\n")}\r\n\r\n${method === "HEAD" ? "" : body}`;
}
