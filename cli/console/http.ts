/** Reads the cookies and origins of requests, and serves the console's JSON routes. */
import { Buffer } from "node:buffer";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import {
  grpcToHttpStatus,
  toJsonError,
} from "../../net/gateway/connect/connect_errors.ts";
import { getHeader, sendResponse } from "../../net/protocol/http/response.ts";
import type { HttpHead, HttpRoute } from "../../net/protocol/http/types.ts";
import type { HeaderList } from "../../net/protocol/http2/types.ts";
import { toStatusError } from "../../net/rpc/error_status.ts";
import { JsonCodec } from "../../net/rpc/json_codec.ts";

/** A response of a JSON route. */
export interface JsonResponse {
  /** The body as JSON text. */
  readonly json: string;
  readonly headers?: HeaderList;
}

/** Returns the value of a cookie, or an empty string. HTTP/2 may have several Cookie headers. */
export function findCookie({ headers }: HttpHead, name: string): string {
  const pairs = headers.filter(([header]) => header === "cookie")
    .flatMap(([, text]) => text.split(";"))
    .map((pair) => pair.trim().split("="));
  return pairs.find(([pairName]) => pairName === name)?.[1] ?? "";
}

/**
 * Reports whether an origin matches the host. HTTPS is accepted because a proxy
 * may terminate TLS.
 */
export function isSameOrigin(origin: string, host: string): boolean {
  return origin === `http://${host}` || origin === `https://${host}`;
}

/**
 * Reports whether a browser says that another origin has caused a request. A link from
 * anywhere may open the page, which has no data.
 */
export function isCrossOriginFetch(head: HttpHead): boolean {
  if (head.method === "GET" && head.path === "/") return false;
  const site = getHeader(head, "sec-fetch-site") ?? "none";
  return site !== "same-origin" && site !== "none";
}

/**
 * Returns a route that passes its JSON body, if `bodyBytesMax` allows one, to `respond`.
 * It sends a `ProglogError` in the form of the Connect protocol.
 */
export function jsonRoute(
  head: HttpHead,
  bodyBytesMax: number,
  respond: (body: unknown) => Promise<JsonResponse>,
): HttpRoute {
  return {
    bodyBytesMax,
    handle: async (body, response) => {
      const send = (status: number, { json, headers = [] }: JsonResponse) =>
        sendResponse(response, {
          status,
          headers: [["content-type", "application/json"], ...headers],
          body: Buffer.from(json),
        });
      try {
        send(200, await respond(bodyBytesMax > 0 && parseBody(head, body)));
      } catch (error) {
        if (!isProglogError(error)) throw error;
        const status = toStatusError(error);
        const json = JSON.stringify(toJsonError(status, new JsonCodec()));
        send(grpcToHttpStatus(status), { json });
      }
    },
  };
}

/** Parses a JSON body. A form of another site cannot have its content type. */
function parseBody(head: HttpHead, body: Uint8Array): unknown {
  const message =
    "Cannot read the request: expected JSON with the content type application/json";
  if (!/^application\/json\b/i.test(getHeader(head, "content-type") ?? "")) {
    throw new ProglogError("invalid_argument", message);
  }
  try {
    return JSON.parse(new TextDecoder().decode(body));
  } catch (_) {
    // The parser's message would quote the body, which may have a password.
    throw new ProglogError("invalid_argument", message);
  }
}
