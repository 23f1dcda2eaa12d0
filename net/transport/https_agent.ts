/**
 * A connection pool for HTTPS requests of `node:http`. Its TLS connections, to servers
 * and to proxies, come from tls_client.ts; `node:https` would open both itself.
 */
import {
  Agent,
  type AgentOptions,
  type ClientRequestArgs,
  request,
} from "node:http";
import { connect as connectTcp, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { getCACertificates } from "node:tls";
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { isProxied, type Proxy } from "./proxy.ts";
import {
  TlsClient,
  type TlsClientOptions,
  type TlsTarget,
} from "./tls_client.ts";
import { explainServerFailure } from "./tls_errors.ts";

/** The settings of the connections of an `HttpsAgent`. */
export interface HttpsSettings {
  /** The client's credentials, and the CAs of the servers and of the proxy. */
  readonly tls: TlsClientOptions;
  readonly proxy: Proxy | undefined;
  /** The time after which an attempt to connect fails. */
  readonly connectTimeoutMs: number;
  /** Reads an environment variable. */
  readonly getEnv: (name: string) => string | undefined;
}

/** Receives a new connection, or the reason why there is none. */
type ConnectionCallback = (error: Error | null, socket: Duplex) => void;

/** A pool that gives a request its connection only after the server is verified. */
export class HttpsAgent extends Agent {
  readonly #settings: HttpsSettings;
  readonly #serverClient: TlsClient;
  /** The client for the proxy, which gets no client certificate. */
  readonly #proxyClient: TlsClient;
  /** The connections that are being opened, and so are not yet in the pool. */
  readonly #attempts = new Set<Attempt>();

  constructor(options: AgentOptions, settings: HttpsSettings) {
    super({ ...options, protocol: "https:", defaultPort: 443 });
    this.#settings = settings;
    const ca = selectCas(settings);
    this.#serverClient = new TlsClient({ ...settings.tls, ca });
    this.#proxyClient = new TlsClient({ ca });
  }

  /** Opens a connection for the pool. The runtime calls it. */
  override createConnection(
    options: ClientRequestArgs,
    callback?: ConnectionCallback,
  ): undefined {
    const server = { host: options.host ?? "", port: Number(options.port) };
    const attempt = new Attempt(this.#settings.connectTimeoutMs);
    this.#attempts.add(attempt);
    this.#open(server, attempt).finally(() => {
      attempt.finish();
      this.#attempts.delete(attempt);
    }).then(
      (socket) => callback?.(null, socket.setNoDelay(true)),
      (error) => callback?.(error, undefined!),
    );
    return undefined;
  }

  /** Closes all connections, including those that are being opened. */
  override destroy(): void {
    for (const attempt of this.#attempts) attempt.fail("the pool was closed");
    super.destroy();
  }

  async #open(server: Endpoint, attempt: Attempt): Promise<Socket> {
    const { proxy } = this.#settings;
    let target: TlsTarget = server;
    if (proxy !== undefined && isProxied(proxy, server)) {
      const tunnel = await attempt.open((onOpen) =>
        proxy.isSecure
          ? this.#proxyClient.connect(proxy, onOpen)
          : connectTcp(proxy.port, proxy.host, onOpen)
      ).catch((cause) => {
        const name = formatEndpoint(proxy);
        const reason = explainServerFailure(cause);
        throw new Error(`cannot connect to the proxy ${name}: ${reason}`, {
          cause,
        });
      });
      await attempt.open((onOpen) => {
        requestTunnel(tunnel, { proxy, server, onOpen });
        return tunnel;
      });
      target = { ...server, tunnel };
    }
    return attempt.open((onOpen) => this.#serverClient.connect(target, onOpen));
  }
}

/** Returns the CAs to trust. Like `node:https`, it honors NODE_EXTRA_CA_CERTS. */
function selectCas({ tls, getEnv }: HttpsSettings): string | undefined {
  if (tls.ca !== undefined || !getEnv("NODE_EXTRA_CA_CERTS")) return tls.ca;
  return getCACertificates("default").join("\n");
}

/**
 * Asks a proxy to connect `socket` to a server (RFC 9110 section 9.3.6). If it refuses,
 * the socket is destroyed with the reason.
 */
function requestTunnel(
  socket: Socket,
  { proxy, server, onOpen }: {
    readonly proxy: Proxy;
    readonly server: Endpoint;
    readonly onOpen: () => void;
  },
): void {
  const authority = formatEndpoint(server);
  const { authorization } = proxy;
  request({
    method: "CONNECT",
    path: authority,
    headers: {
      host: authority,
      connection: "keep-alive",
      ...(authorization && { "proxy-authorization": authorization }),
    },
    createConnection: () => socket,
  }).on("connect", ({ statusCode = 0, statusMessage }) => {
    if (statusCode >= 200 && statusCode < 300) return onOpen();
    const name = formatEndpoint(proxy);
    const status = `${statusCode} ${statusMessage}`;
    socket.destroy(new Error(`the proxy ${name} responded with ${status}`));
  }).on("error", (error) => socket.destroy(error)).end();
}

/** One attempt to connect. The first failure of any of its sockets ends them all. */
class Attempt {
  readonly #sockets = new Set<Socket>();
  readonly #failure = Promise.withResolvers<never>();
  readonly #timer: ReturnType<typeof setTimeout>;
  #isFinished = false;

  constructor(timeoutMs: number) {
    const reason = `no response within ${timeoutMs} ms`;
    this.#timer = setTimeout(() => this.fail(reason), timeoutMs);
  }

  /** Runs a step that returns a socket, and calls `onOpen` when that socket is ready. */
  async open(step: (onOpen: () => void) => Socket): Promise<Socket> {
    const opened = Promise.withResolvers<void>();
    const socket = step(opened.resolve);
    this.#sockets.add(socket);
    socket.on("error", (error) => this.fail(error));
    socket.on("close", () => this.fail("the connection was closed"));
    await Promise.race([this.#failure.promise, opened.promise]);
    return socket;
  }

  /** Ends the attempt with an error, unless it has finished. */
  fail(reason: Error | string): void {
    if (this.#isFinished) return;
    this.#failure.reject(reason instanceof Error ? reason : new Error(reason));
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Leaves later failures of the sockets to their new owner. */
  finish(): void {
    this.#isFinished = true;
    clearTimeout(this.#timer);
  }
}
