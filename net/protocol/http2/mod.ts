/**
 * HTTP/2 for the layers above: makes connection machines (see types.ts), and
 * passes on their limits and error codes.
 *
 * Own, because a grpc-js server on Deno 2.9.6 aborts after some hundred to a few
 * thousand ordinary connections (a fault of its node:http2), and because older
 * versions ignore back-pressure. `node:tls` has neither fault.
 */
import { Connection } from "./connection.ts";
import type { Http2Limits } from "./limits.ts";
import type { Http2Connection } from "./types.ts";

export * from "./types.ts";
export { IdTable } from "./id_table.ts";
export { defaultHttp2Limits, type Http2Limits } from "./limits.ts";

/** Milliseconds of a clock that never goes back, as `receive` gets them later. */
export interface ConnectionOptions {
  readonly limits: Http2Limits;
  readonly nowMs: number;
}

/** Its SETTINGS are in the output at once. */
export function createServerConnection(
  options: ConnectionOptions,
): Http2Connection {
  return new Connection("server", options);
}

/** The preface and its SETTINGS are in the output at once; requests may follow. */
export function createClientConnection(
  options: ConnectionOptions,
): Http2Connection {
  return new Connection("client", options);
}
