/** Opens the port of the console, with or without TLS. */
import { X509Certificate } from "node:crypto";
import type { Clock, Scheduler } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { TimeSlicer } from "../../core/timing/time_slicer.ts";
import {
  type CertificateFiles,
  readOwnCertificate,
} from "../../net/auth/certificate_files.ts";
import { watchCertificate } from "../../net/auth/certificate_watch.ts";
import { connectRouter } from "../../net/gateway/connect/connect_router.ts";
import {
  createGrpcHandler,
  GrpcServer,
} from "../../net/protocol/grpc/server.ts";
import type { Methods } from "../../net/protocol/grpc/types.ts";
import { createHttpStreamOpener } from "../../net/protocol/http/http_stream.ts";
import {
  createDateFormatter,
  getHeader,
} from "../../net/protocol/http/response.ts";
import type {
  HttpHead,
  HttpRoute,
  HttpRouter,
} from "../../net/protocol/http/types.ts";
import { Http1Connection } from "../../net/protocol/http1/http1_connection.ts";
import type { HeaderList } from "../../net/protocol/http2/types.ts";
import { tryToStatusError } from "../../net/rpc/error_status.ts";
import { listen, listenerLimits } from "../../net/transport/listener.ts";
import {
  PROTOCOL_GRPC,
  PROTOCOL_HTTP1,
  type ProtocolTable,
} from "../../net/transport/types.ts";
import { printNotice } from "../terminal/output.ts";

const CONNECTIONS_MAX = 1_000;
/** Maximum size of a request. */
export const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;

/** The headers of every response. They keep data out of caches, frames and other sites. */
const SECURITY_HEADERS: HeaderList = [
  ["cache-control", "no-store"],
  ["x-content-type-options", "nosniff"],
  ["x-frame-options", "DENY"],
  ["referrer-policy", "same-origin"],
  ["cross-origin-resource-policy", "same-origin"],
];
const HSTS_HEADER = ["strict-transport-security", "max-age=31536000"] as const;

/** The certificate that the console presents to browsers, and its key. */
export type ServerFiles = Pick<CertificateFiles, "certFile" | "keyFile">;

/** The settings of `startHttpServer`. */
export interface HttpServerOptions {
  readonly host: string;
  readonly port: number;
  /** The files for TLS, which are read again when they change. */
  readonly tls: ServerFiles | undefined;
  readonly methods: Methods;
  /** Routes every request. `routeCall` serves `methods` by the Connect protocol. */
  readonly route: (head: HttpHead, routeCall: HttpRouter) => HttpRoute;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** An open port. */
export interface HttpServer extends AsyncDisposable {
  readonly port: number;
  /** The certificate at the start, or undefined without TLS. */
  readonly certificate: X509Certificate | undefined;
}

/** Starts to serve. Throws a `ProglogError` if the port or the certificate is unusable. */
export async function startHttpServer(
  options: HttpServerOptions,
): Promise<HttpServer> {
  const { host, port, clock, scheduler } = options;
  // No client certificate is verified, so the certificate's own file serves as the CA file.
  const files = options.tls && { ...options.tls, caFile: options.tls.certFile };
  const use = "server";
  const tls = files &&
    readOwnCertificate(files, { use, nowMs: clock.wallMs() });
  const server = createServer(options);
  const listener = await listen({
    host,
    port,
    tls,
    admitsAnonymous: () => true,
    requestsCertificate: false,
    protocols: createProtocols(server, options),
    clock,
    scheduler,
    limits: listenerLimits(CONNECTIONS_MAX),
  });
  const watch = files && watchCertificate({
    files,
    use,
    clock,
    scheduler,
    onChange: (material) => listener.setSecureContext(material),
    onError: ({ message }) =>
      printNotice(`keeping the previous certificate. ${message}`),
  });
  return {
    port: listener.port,
    certificate: tls && new X509Certificate(tls.cert),
    async [Symbol.asyncDispose]() {
      watch?.stop();
      await listener.close({ drainMs: 0 });
      server.close();
    },
  };
}

function createServer(options: HttpServerOptions): GrpcServer {
  const { methods, clock, scheduler } = options;
  const routeCall = connectRouter({
    methods: () => server.methods,
    clock,
    scheduler,
    timeSlicer: new TimeSlicer({ clock, scheduler }),
    messageSizeMaxBytes: MESSAGE_BYTES_MAX,
    mapError: tryToStatusError,
  });
  const server: GrpcServer = new GrpcServer({
    methods,
    clock,
    scheduler,
    // A gRPC call would bypass `route`, and thereby the checks of the entrance.
    intercept: () => {
      throw new ProglogError(
        "permission_denied",
        "The console does not serve gRPC: connect to a node",
      );
    },
    mapError: tryToStatusError,
    openHttp: createHttpStreamOpener({
      router: (head) => options.route(head, routeCall),
      responseHeaders: (head) =>
        options.tls !== undefined && hasDefaultPort(head)
          ? [...SECURITY_HEADERS, HSTS_HEADER]
          : SECURITY_HEADERS,
      formatDate: createDateFormatter(clock),
      onError: () => undefined,
    }),
  });
  return server;
}

/** Reports whether the console has its host to itself. HSTS would apply to all its ports. */
function hasDefaultPort(head: HttpHead): boolean {
  return !/:\d+$/.test(getHeader(head, ":authority") ?? "");
}

function createProtocols(
  server: GrpcServer,
  { tls, clock, scheduler }: HttpServerOptions,
): ProtocolTable {
  const options = { server, clock, scheduler };
  const scheme = tls === undefined ? "http" : "https";
  const formatDate = createDateFormatter(clock);
  const createSession = () => new Http1Connection({ scheme, formatDate });
  const http1 = createGrpcHandler({ ...options, createSession });
  if (tls === undefined) return new Map([[PROTOCOL_HTTP1, http1]]);
  // Over HTTP/1.1, six live views would use up the connections of a browser.
  return new Map([
    [PROTOCOL_GRPC, createGrpcHandler(options)],
    [PROTOCOL_HTTP1, http1],
  ]);
}
