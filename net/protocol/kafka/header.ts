/**
 * The headers of Kafka messages. Both end with tagged fields in a flexible
 * version, except in an ApiVersions response, which every client must be able
 * to read.
 *
 *     request:  | API key: int16 | version: int16 | correlation ID: int32 | client ID |
 *     response: | correlation ID: int32 |
 */
import type { Steps } from "../../../core/timing/steps.ts";
import { MessageReader, type MessageVersion } from "./message_reader.ts";
import { MessageWriter } from "./message_writer.ts";
import { API_VERSIONS } from "./messages/connection.ts";
import { FETCH, PRODUCE } from "./messages/records.ts";
import {
  readFetchRequest,
  readProduceRequest,
  writeFetchResponse,
  writeProduceResponse,
} from "./record_codecs.ts";
import type { Api } from "./schema.ts";
import { SteppedWriter } from "./stepped_writer.ts";

/** The encoding of a request header. The client ID is never a compact string. */
const HEADER_VERSION: MessageVersion = { version: 1, isFlexible: false };

/** The part of a request that is the same in all APIs and versions. */
export interface RequestHeader {
  readonly apiKey: number;
  readonly apiVersion: number;
  readonly correlationId: number;
  /** The name that the client gave itself. It is empty if it is null. */
  readonly clientId: string;
  /** The size of these fields in the message. */
  readonly sizeBytes: number;
}

/** Returns the API key of a request, or undefined if the request is too short. */
export function peekApiKey(message: Uint8Array): number | undefined {
  return message.length < 2 ? undefined : message[0]! << 8 | message[1]!;
}

/** Reads the header of a request. Throws `corrupt`. */
export function decodeRequestHeader(message: Uint8Array): RequestHeader {
  const reader = new MessageReader(message, HEADER_VERSION);
  return {
    apiKey: reader.int16(),
    apiVersion: reader.int16(),
    correlationId: reader.int32(),
    clientId: reader.string() ?? "",
    sizeBytes: reader.position,
  };
}

/**
 * Reads the body of a request. Bytes after its end are ignored, because some
 * clients send them. Throws `corrupt`.
 */
export function decodeRequestBody(
  api: Api,
  header: RequestHeader,
  message: Uint8Array,
): unknown {
  const reader = openBody(api, header, message);
  if (api === PRODUCE) return readProduceRequest(reader);
  return api === FETCH ? readFetchRequest(reader) : api.request.read(reader);
}

/** Like `decodeRequestBody`, in steps. It takes more time in total. */
export function* decodeRequestBodyInSteps(
  api: Api,
  header: RequestHeader,
  message: Uint8Array,
): Steps<unknown> {
  const { request } = api;
  const reader = openBody(api, header, message);
  return request.readInSteps
    ? yield* request.readInSteps(reader)
    : request.read(reader);
}

function openBody(
  api: Api,
  header: RequestHeader,
  message: Uint8Array,
): MessageReader {
  const version = toMessageVersion(api, header.apiVersion);
  const reader = new MessageReader(message, version);
  reader.skip(header.sizeBytes);
  reader.skipTaggedFields();
  return reader;
}

/** Returns the chunks of a response, including its header. */
export function encodeResponse(
  api: Api,
  header: Pick<RequestHeader, "apiVersion" | "correlationId">,
  response: unknown,
): readonly Uint8Array[] {
  const writer = new MessageWriter(toMessageVersion(api, header.apiVersion));
  writeResponse(writer, api, header.correlationId, response);
  return writer.finish();
}

/** Like `encodeResponse`, in steps. */
export function encodeResponseInSteps(
  api: Api,
  header: Pick<RequestHeader, "apiVersion" | "correlationId">,
  response: unknown,
): Steps<readonly Uint8Array[]> {
  const writer = new SteppedWriter(toMessageVersion(api, header.apiVersion));
  writeResponse(writer, api, header.correlationId, response);
  return writer.finishInSteps();
}

function writeResponse(
  writer: MessageWriter,
  api: Api,
  correlationId: number,
  response: unknown,
): void {
  writer.int32(correlationId);
  if (api.key !== API_VERSIONS.key) writer.endStruct();
  if (api === PRODUCE) writeProduceResponse(writer, response as never);
  else if (api === FETCH) writeFetchResponse(writer, response as never);
  else api.response.write(writer, response as never);
}

/** Returns the encoding of one version of an API. */
export function toMessageVersion(api: Api, version: number): MessageVersion {
  return { version, isFlexible: version >= api.flexibleVersionMin };
}
