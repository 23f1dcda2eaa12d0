/** Connects an HTTP/2 client and server in memory, for tests and benchmarks. */
import {
  createClientConnection,
  createServerConnection,
  defaultHttp2Limits,
  type Http2Connection,
  type Http2Event,
  type Http2Limits,
} from "../../../../../net/protocol/http2/mod.ts";

/** The two ends of an in-memory connection. */
export interface Pair {
  readonly client: Http2Connection;
  readonly server: Http2Connection;
}

/**
 * Creates a client and a server, with optional overrides of the default limits.
 */
export function makePair(
  limits: { client?: Partial<Http2Limits>; server?: Partial<Http2Limits> } = {},
): Pair {
  const client = createClientConnection({
    limits: { ...defaultHttp2Limits, ...limits.client },
    nowMs: 0,
  });
  const server = createServerConnection({
    limits: { ...defaultHttp2Limits, ...limits.server },
    nowMs: 0,
  });
  return { client, server };
}

/** Creates a pair that has already exchanged SETTINGS. */
export function makeOpenPair(
  limits: { client?: Partial<Http2Limits>; server?: Partial<Http2Limits> } = {},
): Pair {
  const pair = makePair(limits);
  settle(pair);
  return pair;
}

/**
 * Delivers all output of one side to the other, and returns the resulting
 * events.
 */
export function deliver(
  from: Http2Connection,
  to: Http2Connection,
): Http2Event[] {
  return from.takeOutput().flatMap((bytes) => [...to.receive(bytes, 0)]);
}

/**
 * Delivers output in both directions until there is none, and returns the
 * events of each side.
 */
export function settle(
  pair: Pair,
): { client: Http2Event[]; server: Http2Event[] } {
  const seen = { client: [] as Http2Event[], server: [] as Http2Event[] };
  for (let round = 0; round < 1_000; round++) {
    const toServer = pair.client.takeOutput();
    const toClient = pair.server.takeOutput();
    for (const bytes of toServer) {
      seen.server.push(...copyEvents(pair.server.receive(bytes, 0)));
    }
    for (const bytes of toClient) {
      seen.client.push(...copyEvents(pair.client.receive(bytes, 0)));
    }
    seen.client.push(...pair.client.takeEvents());
    seen.server.push(...pair.server.takeEvents());
    if (toServer.length + toClient.length === 0) return seen;
  }
  throw new Error("The connections keep producing output");
}

function copyEvents(events: readonly Http2Event[]): Http2Event[] {
  return events.map((event) =>
    event.kind === "data" ? { ...event, bytes: event.bytes.slice() } : event
  );
}

export const REQUEST_HEAD = [
  [":method", "POST"],
  [":scheme", "https"],
  [":path", "/log.v1.Log/Produce"],
  [":authority", "127.0.0.1:8400"],
  ["te", "trailers"],
  ["content-type", "application/grpc"],
  ["user-agent", "proglog"],
] as const;

export const RESPONSE_HEAD = [
  [":status", "200"],
  ["content-type", "application/grpc"],
] as const;

export const TRAILERS = [["grpc-status", "0"]] as const;

/** Concatenates the bytes of all data events. */
export function collectBody(events: readonly Http2Event[]): Uint8Array {
  const parts = events.flatMap((event) =>
    event.kind === "data" ? [event.bytes] : []
  );
  const body = new Uint8Array(
    parts.reduce((sum, part) => sum + part.length, 0),
  );
  let position = 0;
  for (const part of parts) {
    body.set(part, position);
    position += part.length;
  }
  return body;
}
