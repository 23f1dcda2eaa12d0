/**
 * The HTTP server of the console. It serves the single-page UI and proxies the page's
 * calls to the cluster. Its entrance decides who may visit, and with whose rights.
 */
import { unreachable } from "../../core/assert.ts";
import type { Clock, Scheduler } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { isLoopback } from "../../net/auth/loopback.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { textRoute } from "../../net/protocol/http/response.ts";
import type { HttpHead, HttpRoute } from "../../net/protocol/http/types.ts";
import { explainAsJson } from "../commands/monitor/explain.ts";
import { findProblems } from "../commands/monitor/cluster_findings.ts";
import type { ClientOptions } from "../options/options.ts";
import type { RegistryOptions, Schemas } from "../schemas/types.ts";
import { takeClusterSnapshot } from "../shared/cluster_snapshot.ts";
import { printNotice } from "../terminal/output.ts";
import {
  createAnonymousEntrance,
  createLinkEntrance,
  type Entrance,
} from "./entrance.ts";
import { jsonRoute } from "./http.ts";
import {
  type HttpServer,
  type HttpServerOptions,
  MESSAGE_BYTES_MAX,
  type ServerFiles,
  startHttpServer,
} from "./http_server.ts";
import { LoginEntrance } from "./login_entrance.ts";
import type { ProxyChain } from "./proxy_headers.ts";
import { createPageRoute } from "./page.ts";
import {
  createProxyMethods,
  createReadOnlyMethods,
  withSession,
} from "./proxy_methods.ts";
import { createSchemaRoutes, type SchemaRoute } from "./schema_routes.ts";

/** The reports that the page requests, by path. Each returns JSON. */
const REPORTS: ReadonlyMap<
  string,
  (options: ClientOptions) => Promise<string>
> = new Map([["/explain", explainAsJson], ["/findings", checkAsJson]]);

/** A running console server. */
export interface ConsoleServer {
  /** The address to open. A link with a token works only once, unless the console is read-only. */
  readonly url: string;
  close(): Promise<void>;
}

/** The people who may use a console. */
export type Visitors =
  /** The holders of the link, who act with the console's credential. */
  | { readonly kind: "link" }
  /**
   * Everyone, as the anonymous subject. The console needs a node's certificate. `hosts`
   * are the domain names by which browsers may reach it.
   */
  | { readonly kind: "anonymous"; readonly hosts: readonly string[] }
  /** The users who log in. TLS ends at the console, or at these proxies. */
  | { readonly kind: "login"; readonly tls: ServerFiles | ProxyChain };

/** The settings of `startConsole`. */
export interface ConsoleOptions {
  readonly visitors: Visitors;
  readonly connection: ClientOptions;
  /** The address to listen on. With a link, only a read-only console may go beyond loopback. */
  readonly host: string;
  readonly port: number;
  readonly isReadOnly: boolean;
  readonly registry?: RegistryOptions | undefined;
}

/** The clock and the timers of a console. */
interface Time {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/**
 * Starts the console server.
 *
 * @throws ProglogError `invalid_argument` if the options would expose a credential.
 */
export async function startConsole(
  options: ConsoleOptions,
): Promise<ConsoleServer> {
  const { visitors, host, isReadOnly } = options;
  if (visitors.kind === "link" && !isReadOnly && !isLoopback(host)) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot serve the console at ${host}: without --login, a non-loopback address requires --read-only`,
    );
  }
  const time = { clock: createClock(), scheduler: createScheduler() };
  // The entrance needs the port, which is known only after the server has started.
  let route: HttpServerOptions["route"] = () => textRoute(503, "Starting");
  const clients: Pick<Entrance, "useClients"> = {
    useClients: (session, use) => entrance.useClients(session, use),
  };
  const tls = visitors.kind === "login" ? visitors.tls : undefined;
  await using resources = new AsyncDisposableStack();
  const { port, certificate } = resources.use(
    await startHttpServer({
      ...options,
      ...time,
      tls: tls && "url" in tls ? undefined : tls,
      methods: isReadOnly
        ? createReadOnlyMethods(clients)
        : createProxyMethods(clients),
      route: (head, routeCall) => route(head, routeCall),
    }),
  );
  const entrance = createEntrance({ ...options, port, certificate }, time);
  resources.defer(() => entrance.close());
  const schemas = options.registry &&
    (await import("../schemas/schemas.ts")).openSchemas(options.registry);
  resources.defer(() => schemas?.close());
  route = createRouter(options, { entrance, schemas });
  const running = resources.move();
  return { url: entrance.url, close: () => running.disposeAsync() };
}

function createEntrance(
  options: ConsoleOptions & Pick<HttpServer, "certificate">,
  time: Time,
): Entrance {
  const { visitors, connection: { tls } } = options;
  switch (visitors.kind) {
    case "link":
      return createLinkEntrance(options);
    case "anonymous":
      return createAnonymousEntrance(options, visitors.hosts);
    case "login":
      if (tls === undefined) {
        throw new ProglogError(
          "invalid_argument",
          "Cannot use --login with --insecure: an agent without TLS has no users",
        );
      }
      return new LoginEntrance({
        ...options,
        ...time,
        caFile: tls.caFile,
        proxies: "url" in visitors.tls ? visitors.tls : undefined,
        onEvent: printNotice,
      });
    default:
      return unreachable(visitors);
  }
}

/** Returns the router of all requests. */
function createRouter(
  { visitors, isReadOnly }: ConsoleOptions,
  { entrance, schemas }: {
    readonly entrance: Entrance;
    readonly schemas: Schemas | undefined;
  },
): HttpServerOptions["route"] {
  const hasLogins = visitors.kind === "login";
  const basePath = hasLogins && "url" in visitors.tls
    ? visitors.tls.url.pathname.slice(0, -1)
    : "";
  const hasSchemas = schemas !== undefined;
  const schemaRoutes = createSchemaRoutes(schemas);
  const page = createPageRoute({
    isReadOnly,
    hasLogins,
    isAnonymous: visitors.kind === "anonymous",
    hasSchemas,
    basePath,
  });
  return (request, routeCall) => {
    const head = removePrefix(request, basePath);
    if (head.path === "/healthz") return textRoute(200, "ok");
    const isPage = head.method === "GET" && head.path === "/";
    return entrance.route(head) ?? (isPage ? page : undefined) ??
      routeReport(head, entrance) ??
      routeSchemas(head, entrance, schemaRoutes.get(head.path)) ??
      routeCall(withSession(head, entrance.findSession(head)));
  };
}

function routeReport(
  head: HttpHead,
  entrance: Entrance,
): HttpRoute | undefined {
  const build = REPORTS.get(head.path);
  if (build === undefined || head.method !== "GET") return undefined;
  return jsonRoute(
    head,
    0,
    () =>
      entrance.useClients(entrance.findSession(head), async (clients) => ({
        json: await build(await clients.getConnection()),
      })),
  );
}

function routeSchemas(
  head: HttpHead,
  entrance: Entrance,
  handle: SchemaRoute | undefined,
): HttpRoute | undefined {
  if (handle === undefined || head.method !== "POST") return undefined;
  return jsonRoute(
    head,
    MESSAGE_BYTES_MAX,
    (body) =>
      entrance.useClients(entrance.findSession(head), async ({ client }) => ({
        json: JSON.stringify(await handle(body, client)),
      })),
  );
}

/** Returns the problems of the nodes that `proglog status` reports, as JSON. */
async function checkAsJson(options: ClientOptions): Promise<string> {
  const snapshot = await takeClusterSnapshot({ ...options, isQuiet: true });
  return JSON.stringify(findProblems(snapshot, Date.now()));
}

/** Removes the prefix from a request's path, unless the proxy has done so. */
function removePrefix(head: HttpHead, prefix: string): HttpHead {
  if (!`${head.path}/`.startsWith(`${prefix}/`)) return head;
  return { ...head, path: head.path.slice(prefix.length) || "/" };
}
