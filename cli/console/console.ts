/**
 * The HTTP server of `proglog console`. It serves the single-page UI and
 * proxies the page's calls to the cluster. On a non-loopback address it must be
 * read-only.
 */
import { Buffer } from "node:buffer";
import { gunzipSync, gzipSync } from "node:zlib";
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { ProglogError } from "../../core/errors.ts";
import { TimeSlicer } from "../../core/timing/time_slicer.ts";
import { isLoopback } from "../../net/auth/loopback.ts";
import { type ClientOptions, createClient } from "../../net/client/connect.ts";
import type { ProglogClient } from "../../net/client/client.ts";
import { connectRouter } from "../../net/gateway/connect/connect_router.ts";
import {
  createGrpcHandler,
  GrpcServer,
} from "../../net/protocol/grpc/server.ts";
import {
  createDateFormatter,
  sendResponse,
  textRoute,
} from "../../net/protocol/http/response.ts";
import { createHttpStreamOpener } from "../../net/protocol/http/http_stream.ts";
import type { HttpHead, HttpRoute } from "../../net/protocol/http/types.ts";
import { Http1Connection } from "../../net/protocol/http1/http1_connection.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { getHostName } from "../../net/os/process.ts";
import { tryToStatusError } from "../../net/rpc/error_status.ts";
import { listen, listenerLimits } from "../../net/transport/listener.ts";
import { PROTOCOL_HTTP1 } from "../../net/transport/types.ts";
import { Authenticator } from "./authenticator.ts";
import { PAGE_GZIP_BASE64 } from "./gen/page.ts";
import { createProxyMethods, createReadOnlyMethods } from "./proxy_methods.ts";

const CONNECTIONS_MAX = 1_000;
/** The timeout of a call to a single node, after which the page shows it as not responding. */
const NODE_TIMEOUT_MS = 2_000;
/**
 * The page's Content Security Policy. It allows eval because record filters are
 * JavaScript that the user types.
 */
const CONTENT_SECURITY_POLICY =
  "default-src 'none'; script-src 'unsafe-inline' 'unsafe-eval'; style-src 'unsafe-inline'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/** A running console server. */
export interface ConsoleServer {
  /** The login link. It works only once, unless the console is read-only. */
  readonly url: string;
  close(): Promise<void>;
}

/** The settings of `startConsole`. */
export interface ConsoleOptions {
  readonly connect: ClientOptions;
  /**
   * The address to listen on. Any address other than loopback requires
   * `isReadOnly`.
   */
  readonly host: string;
  readonly port: number;
  readonly isReadOnly: boolean;
  /** Returns the report of `proglog doctor history`. */
  readonly explain: ReportBuilder;
  /** Returns the problems of the nodes that `proglog status` reports. */
  readonly check: ReportBuilder;
}

/** A function that returns a report as JSON. It must query only the cluster with this ID. */
type ReportBuilder = (clusterId: string | undefined) => Promise<string>;

/**
 * Starts the console server.
 *
 * @throws ProglogError `invalid_argument` if the host is not loopback and the
 *   console is not read-only.
 */
export async function startConsole(
  options: ConsoleOptions,
): Promise<ConsoleServer> {
  const { host, isReadOnly } = options;
  if (!isReadOnly && !isLoopback(host)) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot serve the console at ${host}: a non-loopback address requires --read-only`,
    );
  }
  const clock = createClock();
  const scheduler = createScheduler();
  const clients = new ClientPool(options.connect);
  const onError = () => undefined;
  const formatDate = createDateFormatter(clock);
  let route: (head: HttpHead) => HttpRoute = () => textRoute(503, "Starting");
  const server: GrpcServer = new GrpcServer({
    methods: isReadOnly
      ? createReadOnlyMethods(clients)
      : createProxyMethods(clients),
    clock,
    scheduler,
    openHttp: createHttpStreamOpener({
      router: (head) => route(head),
      formatDate,
      onError,
    }),
  });
  const createSession = () =>
    new Http1Connection({ scheme: "http", formatDate });
  const listener = await listen({
    host,
    port: options.port,
    tls: undefined,
    protocols: new Map([
      [
        PROTOCOL_HTTP1,
        createGrpcHandler({ server, clock, scheduler, createSession }),
      ],
    ]),
    clock,
    scheduler,
    limits: listenerLimits(CONNECTIONS_MAX),
  });
  const routeCall = connectRouter({
    methods: () => server.methods,
    clock,
    scheduler,
    timeSlicer: new TimeSlicer({ clock, scheduler }),
    messageSizeMaxBytes: 16 * 1024 * 1024,
    mapError: tryToStatusError,
  });
  const { port } = listener;
  const authenticator = new Authenticator({ host, port, isReadOnly });
  const pages = new Map([
    ["/", createPageRoute(loadCompressedPage(isReadOnly))],
    ["/explain", createReportRoute(options.explain, clients)],
    ["/findings", createReportRoute(options.check, clients)],
  ]);
  route = (head) =>
    routeRequest(head, { authenticator, pages }) ?? routeCall(head);
  return {
    url: `http://${
      formatBrowserAddress({ host, port })
    }/?token=${authenticator.token}`,
    close: async () => {
      await listener.close({ drainMs: 0 });
      server.close();
      await clients.close();
    },
  };
}

/** The authenticator, and the routes of the pages by path. */
interface PageRouting {
  readonly authenticator: Authenticator;
  readonly pages: ReadonlyMap<string, HttpRoute>;
}

/**
 * Authenticates a request and returns the route for a page, a login redirect or
 * a rejection. Returns undefined for an authenticated RPC.
 */
function routeRequest(
  head: HttpHead,
  { authenticator, pages }: PageRouting,
): HttpRoute | undefined {
  const auth = authenticator.check(head);
  if (auth.kind === "rejected") {
    return textRoute(403, `Cannot open the console: ${auth.reason}`);
  }
  if (auth.kind === "login") {
    return textRoute(303, "See /", [
      ["location", "/"],
      ["set-cookie", auth.cookie],
      ["referrer-policy", "no-referrer"],
    ]);
  }
  return head.method === "GET" ? pages.get(head.path) : undefined;
}

function createReportRoute(
  build: ReportBuilder,
  clients: ClientPool,
): HttpRoute {
  return {
    bodyBytesMax: 0,
    handle: async (_, response) => {
      const { status, type, text } = await clients.getClusterId().then(build)
        .then(
          (text) => ({ status: 200, type: "application/json", text }),
          (error) => ({ status: 503, type: "text/plain", text: error.message }),
        );
      sendResponse(response, {
        status,
        headers: [["content-type", type], ["cache-control", "no-store"]],
        body: Buffer.from(text),
      });
    },
  };
}

/**
 * Returns the address for the login link. A browser cannot connect to a
 * wildcard address, so the host name is used in its place.
 */
function formatBrowserAddress({ host, port }: Endpoint): string {
  const isWildcard = host === "0.0.0.0" || host === "::";
  return formatEndpoint({ host: isWildcard ? getHostName() : host, port });
}

/**
 * Returns the gzip-compressed page. A read-only page is marked so that it hides
 * the controls that make changes.
 */
function loadCompressedPage(isReadOnly: boolean): Uint8Array {
  const bytes = Buffer.from(PAGE_GZIP_BASE64, "base64");
  if (!isReadOnly) return bytes;
  const text = gunzipSync(bytes).toString();
  return gzipSync(text.replace("<html ", "<html data-read-only "));
}

function createPageRoute(body: Uint8Array): HttpRoute {
  return {
    bodyBytesMax: 0,
    handle: (_, response) => {
      sendResponse(response, {
        status: 200,
        headers: [
          ["content-type", "text/html; charset=utf-8"],
          ["content-encoding", "gzip"],
          ["content-security-policy", CONTENT_SECURITY_POLICY],
          ["x-content-type-options", "nosniff"],
          ["cache-control", "no-store"],
        ],
        body,
      });
      return Promise.resolve();
    },
  };
}

/**
 * A client for the whole cluster, and cached clients for individual nodes. All of them are
 * bound to one cluster, because a restore puts another cluster at the same addresses.
 */
class ClientPool {
  readonly client: ProglogClient;
  readonly #connectOptions: ClientOptions;
  readonly #clientsByAddress = new Map<string, ProglogClient>();

  constructor(connect: ClientOptions) {
    this.#connectOptions = connect;
    this.client = createClient(connect);
  }

  /** Returns the ID of the cluster, or undefined while its nodes have not formed one. */
  async getClusterId(): Promise<string | undefined> {
    if (this.client.clusterId === undefined) await this.client.servers();
    return this.client.clusterId;
  }

  async getNodeClient(address: string): Promise<ProglogClient> {
    const cached = this.#clientsByAddress.get(address);
    if (cached !== undefined) return cached;
    const servers = await this.client.servers();
    if (!servers.some(({ rpcAddr }) => rpcAddr === address)) {
      throw new ProglogError(
        "not_found",
        `No node in the cluster has the address ${address}`,
      );
    }
    const client = createClient({
      ...this.#connectOptions,
      addrs: [address],
      clusterId: this.client.clusterId,
      timeoutMs: NODE_TIMEOUT_MS,
    });
    this.#clientsByAddress.set(address, client);
    return client;
  }

  async close(): Promise<void> {
    for (const client of this.#clientsByAddress.values()) await client.close();
    await this.client.close();
  }
}
