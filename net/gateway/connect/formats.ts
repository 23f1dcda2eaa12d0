/**
 * How a request's content type says that messages are written and framed. The
 * table is of the Connect protocol and of gRPC-Web; "lines" is ours, for curl.
 */
import { getHeader } from "../../protocol/http/response.ts";
import type { HttpHead } from "../../protocol/http/types.ts";
import { trimBlanks } from "../../../core/field_text.ts";

export type Codec = "json" | "proto";

export type Form =
  /** One message is the whole body; an error is the HTTP status. */
  | "unary"
  /** As the envelopes of gRPC, and a last one with the end in JSON. */
  | "connect_stream"
  /** As the envelopes of gRPC, and a last one with the trailers as text. */
  | "grpc_web"
  /** The request as "unary", the answers a line of JSON each. */
  | "lines";

export interface Format {
  readonly codec: Codec;
  readonly form: Form;
  /** Of the request and of the answer, but for "lines". */
  readonly contentType: string;
  /** Both bodies are base64: for pages that read an answer as text while it comes. */
  readonly isText?: boolean;
}

const FORMATS: ReadonlyMap<string, readonly [Codec, Form]> = new Map([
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

export const KNOWN_TYPES = [...FORMATS.keys(), ...WEB_TEXT].join(", ");

/** Undefined for a type that nobody reads, or that does not fit the method. */
export function formatOf(
  head: HttpHead,
  kind: "unary" | "server_stream",
): Format | undefined {
  const contentType = typeOf(head);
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
 * `curl -d` calls everything a form. A page of a stranger can make a browser send
 * one with the user's certificate, but not without its origin.
 */
function typeOf(head: HttpHead): string {
  const value = getHeader(head, "content-type") ?? "";
  const type = trimBlanks(value.split(";")[0]!).toLowerCase();
  const isForm = type === "application/x-www-form-urlencoded";
  const isByHand = getHeader(head, "origin") === undefined &&
    getHeader(head, "sec-fetch-site") === undefined;
  return isForm && isByHand ? "application/json" : type;
}
