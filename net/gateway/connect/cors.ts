/**
 * Restricts calls from web pages to the configured origins, by default none
 * (fetch.spec.whatwg.org, CORS protocol). The server rejects other origins
 * itself, because the browser's same-origin policy does not stop DNS rebinding.
 */
import { getHeader, textRoute } from "../../protocol/http/response.ts";
import type { HttpHead, HttpRoute } from "../../protocol/http/types.ts";
import type { HeaderList } from "../../protocol/http2/types.ts";

const ALLOWED_METHODS = "DELETE, GET, HEAD, OPTIONS, POST, PUT";
/** Keeps caches from serving one origin's response to another. */
const VARY_HEADERS: HeaderList = [["vary", "origin"]];
/** The headers of the response to a CORS preflight request. */
const PREFLIGHT_HEADERS: HeaderList = [
  ["access-control-allow-methods", ALLOWED_METHODS],
  [
    "access-control-allow-headers",
    [
      "authorization, content-encoding, content-type, if-none-match",
      "connect-protocol-version, connect-timeout-ms",
      "grpc-timeout, x-grpc-web, x-user-agent",
      "stream-closed, stream-expires-at, stream-seq, stream-ttl",
      "stream-fork-offset, stream-fork-sub-offset, stream-forked-from",
      "producer-epoch, producer-id, producer-seq",
    ].join(", "),
  ],
  ["access-control-max-age", "7200"],
];

/** The CORS policy of an agent. */
export class Cors {
  readonly #origins: ReadonlySet<string>;

  constructor(origins: readonly string[]) {
    this.#origins = new Set(origins);
  }

  /**
   * Returns the CORS headers of a response. Errors need them too: otherwise the
   * page sees a network error, and its client retries.
   */
  responseHeaders(head: HttpHead): HeaderList {
    if (this.#origins.size === 0) return [];
    const origin = getHeader(head, "origin");
    if (origin === undefined || !this.#origins.has(origin)) return VARY_HEADERS;
    return [
      ["access-control-allow-origin", origin],
      ["access-control-expose-headers", "*"],
      ...VARY_HEADERS,
    ];
  }

  /**
   * Returns a 403 route for a page whose origin is not allowed, or undefined
   * for all other callers.
   */
  checkOrigin(head: HttpHead): HttpRoute | undefined {
    const origin = getHeader(head, "origin");
    if (origin === undefined || this.#origins.has(origin)) return undefined;
    return textRoute(
      403,
      "This origin is not allowed: see --cors-origin",
    );
  }

  /**
   * Returns the route for a preflight or any other OPTIONS request (RFC 9110
   * section 9.3.7), or undefined for other methods.
   */
  routePreflight(head: HttpHead): HttpRoute | undefined {
    if (head.method !== "OPTIONS") return undefined;
    const isBrowser = getHeader(head, "origin") !== undefined;
    return {
      bodyBytesMax: 0,
      handle: (_, response) => {
        response.start(
          204,
          isBrowser ? PREFLIGHT_HEADERS : [["allow", ALLOWED_METHODS]],
        );
        return Promise.resolve();
      },
    };
  }
}
