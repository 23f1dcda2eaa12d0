/**
 * The entry point of the HTTP/2 implementation. It creates connections (see
 * types.ts) and re-exports their limits and error codes.
 *
 * `node:http2` is not used, because on Deno 2.9.6 it makes a grpc-js server
 * abort after a few hundred to a few thousand ordinary connections, and older
 * versions ignore back-pressure. `node:tls` has neither problem.
 */
import { Connection } from "./connection.ts";
import type { Http2Limits } from "./limits.ts";
import type { Http2Connection } from "./types.ts";

export * from "./types.ts";
export { IdTable } from "./id_table.ts";
export { defaultHttp2Limits, type Http2Limits } from "./limits.ts";

/**
 * Options for a new connection. `nowMs` comes from the same monotonic clock as
 * the argument of `receive`.
 */
export interface ConnectionOptions {
  readonly limits: Http2Limits;
  readonly nowMs: number;
}

/**
 * Creates a server connection, with its SETTINGS frame already in the output.
 */
export function createServerConnection(
  options: ConnectionOptions,
): Http2Connection {
  return new Connection("server", options);
}

/**
 * Creates a client connection, with the preface and SETTINGS already in the
 * output. Requests may be sent immediately.
 */
export function createClientConnection(
  options: ConnectionOptions,
): Http2Connection {
  return new Connection("client", options);
}
