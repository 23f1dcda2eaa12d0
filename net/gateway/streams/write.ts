/**
 * Serves PUT, POST and DELETE requests for a stream (Durable Streams 1.0,
 * sections 5.1 to 5.3).
 */
import { unreachable } from "../../../core/assert.ts";
import { getHeader } from "../../protocol/http/response.ts";
import type { HttpHead, HttpResponse } from "../../protocol/http/types.ts";
import type { HeaderList } from "../../protocol/http2/types.ts";
import { isSameMediaType } from "../../service/streams/stream_labels.ts";
import { splitBody } from "./bodies.ts";
import type { AppendRejection, StreamStore } from "./store.ts";
import {
  HttpError,
  isCloseRequested,
  isSameSettings,
  parseContentType,
  parseProducer,
  parseSettings,
  positionHeaders,
  SECURITY_HEADERS,
} from "./headers.ts";

/** An HTTP request for a stream, with its response and the caller's store. */
export interface StreamRequest {
  readonly store: StreamStore;
  /** The name of the stream. */
  readonly name: string;
  readonly head: HttpHead;
  readonly body: Uint8Array;
  readonly response: HttpResponse;
}

/** Sends a response without a body. */
export function sendEmpty(
  response: HttpResponse,
  status: number,
  headers: HeaderList,
): void {
  const lengthHeader: HeaderList = status === 204 || status === 304
    ? []
    : [["content-length", "0"]];
  response.start(status, [...SECURITY_HEADERS, ...headers, ...lengthHeader]);
}

/**
 * Serves a PUT request. Creating an existing stream succeeds if the settings
 * match.
 */
export async function createStream(
  { store, name, head, body, response }: StreamRequest,
): Promise<void> {
  if (head.headers.some(([name]) => name.startsWith("stream-fork"))) {
    throw new HttpError(
      501,
      "Forks are not supported, because topics cannot share records. Read the stream and append its messages to a new one",
    );
  }
  const settings = parseSettings(head);
  const { contentType } = settings;
  const closesStream = isCloseRequested(head);
  const messages = splitBody(body, { contentType, emptyArray: "allowed" });
  const { kind, stream } = await store.create(name, settings, {
    messages,
    closesStream,
  });
  const matchesExisting = isSameSettings(stream, settings) &&
    stream.isClosed === closesStream;
  if (kind === "exists" && !matchesExisting) {
    throw new HttpError(
      409,
      "A stream with this name exists with different settings",
    );
  }
  sendEmpty(response, kind === "created" ? 201 : 200, [
    ["content-type", stream.contentType],
    ...(kind === "created" ? [["location", requestUrl(head)] as const] : []),
    ...positionHeaders({ ...stream, nextOffset: stream.stableOffset }),
  ]);
}

/** Returns the URL of a request, or only its path if it names no host. */
function requestUrl(head: HttpHead): string {
  const host = getHeader(head, ":authority") ?? getHeader(head, "host");
  return host
    ? `${getHeader(head, ":scheme")}://${host}${head.path}`
    : head.path;
}

/**
 * Serves a POST request, which appends messages, closes the stream, or both.
 */
export async function appendToStream(request: StreamRequest): Promise<void> {
  const { store, name, head, body, response } = request;
  const producer = parseProducer(head);
  const closesStream = isCloseRequested(head);
  if (body.length === 0 && !closesStream) {
    throw new HttpError(400, "An append requires a body");
  }
  const writerSequence = getHeader(head, "stream-seq");
  const conditions = { closesStream, writerSequence, producer };
  let result = await store.append(name, {
    ...conditions,
    messages: await parseMessages(request),
    contentType: body.length > 0 ? parseContentType(head) : undefined,
  });
  if (result.kind === "wrong_type" && result.stream.isClosed) {
    // The response for a closed stream does not depend on the body.
    result = await store.append(name, { ...conditions, messages: [] });
  }
  if (result.kind !== "appended") {
    throw appendError(result, producer?.sequence ?? 0);
  }
  const isNewProducerAppend = producer !== undefined && result.when === "now" &&
    body.length > 0;
  sendEmpty(response, isNewProducerAppend ? 200 : 204, [
    ...positionHeaders(result.stream),
    ...(producer === undefined ? [] : [
      ["producer-epoch", String(producer.epoch)],
      ["producer-seq", String(result.producerSequence ?? producer.sequence)],
    ] as const),
  ]);
}

/**
 * Splits the body of an append according to the request's content type, which
 * the store later compares with the stream's. The stream is looked up only if
 * the request is invalid, because the errors for a missing stream and a wrong
 * type take precedence.
 */
async function parseMessages(
  { store, name, head, body }: StreamRequest,
): Promise<Uint8Array[]> {
  if (body.length === 0) return [];
  const contentType = parseContentType(head);
  try {
    if (contentType === undefined) {
      throw new HttpError(
        400,
        "An append requires the Content-Type of its stream",
      );
    }
    return splitBody(body, { contentType, emptyArray: "rejected" });
  } catch (error) {
    const stream = await store.find(name, "inspect");
    if (stream === undefined) throw streamNotFoundError();
    if (
      contentType === undefined ||
      isSameMediaType(contentType, stream.contentType)
    ) {
      throw error;
    }
    if (stream.isClosed) return [];
    const end = { ...stream, nextOffset: stream.stableOffset };
    throw appendError({ kind: "wrong_type", stream: end }, 0);
  }
}

/**
 * Returns the HTTP error for a rejected append. `receivedSequence` is the
 * request's Producer-Seq header.
 */
export function appendError(
  result: AppendRejection,
  receivedSequence: number,
): HttpError {
  switch (result.kind) {
    case "not_found":
      return streamNotFoundError();
    case "closed":
      return new HttpError(
        409,
        "The stream is closed",
        positionHeaders(result.stream),
      );
    case "wrong_type":
      return new HttpError(
        409,
        `The Content-Type does not match the stream's, which is ${result.stream.contentType}`,
      );
    case "wrong_generation":
      return new HttpError(
        409,
        "The stream is a resumable answer: only its writer can append to it",
      );
    case "wrong_offset":
      return new HttpError(
        409,
        "The stream does not end at the expected offset",
      );
    case "old_writer_sequence":
      return new HttpError(409, "Stream-Seq is not above the last one");
    case "old_epoch":
      return new HttpError(403, "The producer was fenced by a newer epoch", [
        ["producer-epoch", String(result.epoch)],
      ]);
    case "epoch_begins_late":
      return new HttpError(400, "A new epoch must start with Producer-Seq 0");
    case "gap":
      return new HttpError(409, `Expected Producer-Seq ${result.expected}`, [
        ["producer-expected-seq", String(result.expected)],
        ["producer-received-seq", String(receivedSequence)],
      ]);
    default:
      return unreachable(result);
  }
}

/** Serves a DELETE request. */
export async function deleteStream(
  { store, name, response }: StreamRequest,
): Promise<void> {
  if (await store.delete(name) === "not_found") throw streamNotFoundError();
  sendEmpty(response, 204, []);
}

/** Returns the error for a stream that does not exist. */
export function streamNotFoundError(): HttpError {
  return new HttpError(404, "There is no such stream");
}
