/**
 * Maps the content type of a request to the encoding and framing of its
 * messages. The types are those of Connect and gRPC-Web; the framing "lines" is
 * an extension for curl.
 */
import { getHeader } from "../../protocol/http/response.ts";
import type { HttpHead } from "../../protocol/http/types.ts";
import { trimBlanks } from "../../../core/text/field_text.ts";

/** The encoding of a message. */
export type MessageEncoding = "json" | "proto";

/** The framing of the messages in a body. */
export type Framing =
  /** The body is one message, and the HTTP status signals an error. */
  | "unary"
  /**
   * Messages are in gRPC envelopes. The last envelope has the status as JSON.
   */
  | "connect_stream"
  /**
   * Messages are in gRPC envelopes. The last envelope has the trailers as text.
   */
  | "grpc_web"
  /** The request is unary, and each response is a line of JSON. */
  | "lines";

/** The wire format of a call. */
export interface Format {
  readonly encoding: MessageEncoding;
  readonly framing: Framing;
  /**
   * The content type of the response. Except for "lines", it is that of the
   * request.
   */
  readonly contentType: string;
  /**
   * Whether both bodies are base64, for pages that can read a streamed response
   * only as text.
   */
  readonly isBase64?: boolean;
}

const FORMATS: ReadonlyMap<string, readonly [MessageEncoding, Framing]> =
  new Map([
    ["application/json", ["json", "unary"]],
    ["application/proto", ["proto", "unary"]],
    ["application/connect+json", ["json", "connect_stream"]],
    ["application/connect+proto", ["proto", "connect_stream"]],
    ["application/grpc-web", ["proto", "grpc_web"]],
    ["application/grpc-web+proto", ["proto", "grpc_web"]],
  ]);

/** The content types of base64-encoded gRPC-Web. */
const WEB_TEXT_TYPES = new Set([
  "application/grpc-web-text",
  "application/grpc-web-text+proto",
]);

/** The supported content types, as a header value. */
export const SUPPORTED_CONTENT_TYPES = [...FORMATS.keys(), ...WEB_TEXT_TYPES]
  .join(", ");

/**
 * Returns the format of a request, or undefined if its content type is unknown
 * or does not suit the kind of method.
 */
export function findFormat(
  head: HttpHead,
  kind: "unary" | "server_stream",
): Format | undefined {
  const contentType = requestMediaType(head);
  if (WEB_TEXT_TYPES.has(contentType)) {
    return {
      encoding: "proto",
      framing: "grpc_web",
      contentType,
      isBase64: true,
    };
  }
  const entry = FORMATS.get(contentType);
  if (entry === undefined) return undefined;
  const [encoding, framing] = entry;
  if (framing === "grpc_web") return { encoding, framing, contentType };
  if (kind === "unary") {
    return framing === "unary" ? { encoding, framing, contentType } : undefined;
  }
  if (framing === "connect_stream") return { encoding, framing, contentType };
  return encoding === "json"
    ? { encoding, framing: "lines", contentType: "application/x-ndjson" }
    : undefined;
}

/**
 * Returns the media type of a request. `curl -d` labels every body as form
 * data, so form data is treated as JSON. Browser requests are excluded, because
 * any page could submit a form with the user's client certificate. A page
 * cannot omit the headers that identify it as a browser.
 */
function requestMediaType(head: HttpHead): string {
  const value = getHeader(head, "content-type") ?? "";
  const type = trimBlanks(value.split(";")[0]!).toLowerCase();
  const isForm = type === "application/x-www-form-urlencoded";
  const isNonBrowserClient = getHeader(head, "origin") === undefined &&
    getHeader(head, "sec-fetch-site") === undefined;
  return isForm && isNonBrowserClient ? "application/json" : type;
}
