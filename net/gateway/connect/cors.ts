/**
 * Which web pages may call (fetch.spec.whatwg.org, CORS protocol): those of the
 * origins that are configured, and none by default. A browser alone does not see
 * to it: to a page whose own name leads here, we are no other site.
 */
import { getHeader, textRoute } from "../../protocol/http/response.ts";
import type { HttpHead, HttpRoute } from "../../protocol/http/types.ts";
import type { HeaderList } from "../../protocol/http2/types.ts";

const METHODS = "DELETE, GET, HEAD, OPTIONS, POST, PUT";
/** No cache may give one page the answer to another. */
const VARIES: HeaderList = [["vary", "origin"]];
const PREFLIGHT: HeaderList = [
  ["access-control-allow-methods", METHODS],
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

export class Cors {
  readonly #origins: ReadonlySet<string>;

  constructor(origins: readonly string[]) {
    this.#origins = new Set(origins);
  }

  /**
   * For every answer, refusals too: without them a page learns of a network error
   * instead, and its client tries again.
   */
  headers(head: HttpHead): HeaderList {
    if (this.#origins.size === 0) return [];
    const origin = getHeader(head, "origin");
    if (origin === undefined || !this.#origins.has(origin)) return VARIES;
    return [
      ["access-control-allow-origin", origin],
      ["access-control-expose-headers", "*"],
      ...VARIES,
    ];
  }

  /** For a page that may not call; undefined for all other callers. */
  refusal(head: HttpHead): HttpRoute | undefined {
    const origin = getHeader(head, "origin");
    if (origin === undefined || this.#origins.has(origin)) return undefined;
    return textRoute(
      403,
      "Pages of this origin may not call: see --cors-origin",
    );
  }

  /**
   * What may be done here, asked by a browser before it makes a call, or by anybody
   * (RFC 9110 section 9.3.7); undefined for a call.
   */
  options(head: HttpHead): HttpRoute | undefined {
    if (head.method !== "OPTIONS") return undefined;
    const isPage = getHeader(head, "origin") !== undefined;
    return {
      bodyBytesMax: 0,
      handle: (_, answer) => {
        answer.start(204, isPage ? PREFLIGHT : [["allow", METHODS]]);
        return Promise.resolve();
      },
    };
  }
}
