/**
 * Maps the content type of a request to the encoding and framing of its
 * messages. The types are those of Connect and gRPC-Web; the framing "lines" is
 * an extension for curl.
 */
import { getHeader } from "../../protocol/http/response.ts";
import type { HttpHead } from "../../protocol/http/types.ts";
import { trimBlanks } from "../../../core/field_text.ts";

/** The encoding of a message. */
export type Codec = "json" | "proto";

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
  readonly codec: Codec;
  readonly form: Framing;
  /**
   * The content type of the response. Except for "lines", it is that of the
   * request.
   */
  readonly contentType: string;
  /**
   * Whether both bodies are base64, for pages that can read a streamed response
   * only as text.
   */
  readonly isText?: boolean;
}

const FORMATS: ReadonlyMap<string, readonly [Codec, Framing]> = new Map([
  ["application/json", ["json", "unary"]],
  ["application/proto", ["proto", "unary"]],
  ["application/connect+json", ["json", "connect_stream"]],
  ["application/connect+proto", ["proto", "connect_stream"]],
  ["application/grpc-web", ["proto", "grpc_web"]],
  ["application/grpc-web+proto", ["proto", "grpc_web"]],
]);

const WEB_TEXT = new Set([
  "application/grpc-web-text",
  "application/grpc-web-text+proto",
]);

/** The supported content types, as a header value. */
export const KNOWN_TYPES = [...FORMATS.keys(), ...WEB_TEXT].join(", ");

/**
 * Returns the format of a request, or undefined if its content type is unknown
 * or does not suit the kind of method.
 */
export function findFormat(
  head: HttpHead,
  kind: "unary" | "server_stream",
): Format | undefined {
  const contentType = requestMediaType(head);
  if (WEB_TEXT.has(contentType)) {
    return { codec: "proto", form: "grpc_web", contentType, isText: true };
  }
  const found = FORMATS.get(contentType);
  if (found === undefined) return undefined;
  const [codec, form] = found;
  if (form === "grpc_web") return { codec, form, contentType };
  if (kind === "unary") {
    return form === "unary" ? { codec, form, contentType } : undefined;
  }
  if (form === "connect_stream") return { codec, form, contentType };
  return codec === "json"
    ? { codec, form: "lines", contentType: "application/x-ndjson" }
    : undefined;
}

/**
 * Returns the media type of a request. `curl -d` labels every body as a form,
 * so a form counts as JSON unless it comes from a browser: any page could
 * submit one with the user's certificate, but cannot omit its origin.
 */
function requestMediaType(head: HttpHead): string {
  const value = getHeader(head, "content-type") ?? "";
  const type = trimBlanks(value.split(";")[0]!).toLowerCase();
  const isForm = type === "application/x-www-form-urlencoded";
  const isNotBrowser = getHeader(head, "origin") === undefined &&
    getHeader(head, "sec-fetch-site") === undefined;
  return isForm && isNotBrowser ? "application/json" : type;
}
