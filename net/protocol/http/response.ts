/** Helpers for reading request headers and sending simple HTTP responses. */
import type { Clock } from "../../../core/env.ts";
import type { HeaderList } from "../http2/types.ts";
import type { HttpHead, HttpResponse, HttpRoute } from "./types.ts";

/** Returns the first value of a request header. `name` must be lowercase. */
export function getHeader(
  { headers }: Pick<HttpHead, "headers">,
  name: string,
): string | undefined {
  for (const field of headers) if (field[0] === name) return field[1];
  return undefined;
}

/** Splits a request target into its path and query. */
export function splitTarget(target: string): { path: string; query: string } {
  const queryStart = target.indexOf("?");
  return queryStart === -1 ? { path: target, query: "" } : {
    path: target.slice(0, queryStart),
    query: target.slice(queryStart + 1),
  };
}

/**
 * The header that stops nginx from buffering a streamed response. nginx does
 * not forward it to the client.
 */
export const NO_BUFFERING_HEADERS: HeaderList = [["x-accel-buffering", "no"]];

/**
 * Returns a function that formats the Date header (RFC 9110 section 6.6.1),
 * cached for each second.
 */
export function createDateFormatter(
  clock: Pick<Clock, "wallMs">,
): () => string {
  let cachedSecond = -1;
  let cachedText = "";
  return () => {
    const currentSecond = Math.floor(clock.wallMs() / 1_000);
    if (currentSecond === cachedSecond) return cachedText;
    cachedSecond = currentSecond;
    return cachedText = new Date(currentSecond * 1_000).toUTCString();
  };
}

/**
 * Sends a complete response with a Content-Length. Does nothing if the response
 * is closed.
 */
export function sendResponse(
  response: HttpResponse,
  content: {
    readonly status: number;
    readonly headers: HeaderList;
    readonly body: Uint8Array;
  },
): void {
  if (response.isClosed) return;
  const { status, headers, body } = content;
  response.start(status, [...headers, ["content-length", String(body.length)]]);
  if (body.length > 0) response.write(body);
  response.end();
}

/** Sends a plain-text response, with a newline appended to `text`. */
export function sendText(
  response: HttpResponse,
  status: number,
  text: string,
): void {
  sendResponse(response, {
    status,
    headers: [["content-type", "text/plain; charset=utf-8"]],
    body: new TextEncoder().encode(`${text}\n`),
  });
}

/**
 * Returns a route that ignores the request body and sends a fixed plain-text
 * response.
 */
export function textRoute(
  status: number,
  text: string,
  headers: HeaderList = [],
): HttpRoute {
  return {
    bodyBytesMax: 0,
    handle: (_, response) => {
      sendResponse(response, {
        status,
        headers: [["content-type", "text/plain; charset=utf-8"], ...headers],
        body: new TextEncoder().encode(`${text}\n`),
      });
      return Promise.resolve();
    },
  };
}
