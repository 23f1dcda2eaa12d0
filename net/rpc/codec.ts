/**
 * Codecs convert between protobuf messages and the typed requests and responses
 * of the service. This file implements the generic codec, which is driven by a
 * method's descriptor.
 */
import {
  type DescMessage,
  type DescMethod,
  fromBinary,
  type MessageShape,
} from "@bufbuild/protobuf";
import { ProglogError } from "../../core/errors.ts";
import { decodeResponse, encode, toPlain } from "./protobuf.ts";
import type { Fields, Plain } from "./types.ts";

/**
 * Maximum size of a request without records, after decompression. It is small
 * because decoding blocks the event loop.
 */
export const SMALL_REQUEST_BYTES_MAX = 64 * 1024;

/**
 * The codec of one method. A server decodes requests and encodes responses. A
 * follower that forwards a call to the leader also does the reverse.
 */
export interface Codec<Request, Response> {
  /** Decodes a request. Throws `invalid_argument` if it is malformed. */
  decodeRequest(message: Uint8Array): Request;
  encodeRequest(request: Request): Uint8Array;
  decodeResponse(message: Uint8Array): Response;
  encodeResponse(response: Response): Uint8Array;
}

/** The descriptor of a method with known message types. */
export interface TypedMethod<I extends DescMessage, O extends DescMessage>
  extends DescMethod {
  readonly input: I;
  readonly output: O;
}

/**
 * The key of the property that holds a decoded value's original message. The
 * property is not enumerable, so copies of the value do not have it.
 */
const SOURCE = Symbol("source");

/**
 * Returns the generic codec of a method. Its requests and responses are plain
 * objects with the same fields as the protobuf messages.
 */
export function plainCodec<I extends DescMessage, O extends DescMessage>(
  { input, output }: TypedMethod<I, O>,
): Codec<Plain<MessageShape<I>>, Fields<MessageShape<O>>> {
  return {
    decodeRequest: (message) =>
      withSource(toPlain(input, decodeRequest(input, message)), message),
    encodeRequest: (request) =>
      getSourceMessage(request) ??
        encode(input, request as Fields<MessageShape<I>>),
    decodeResponse: (message) =>
      withSource(
        toPlain(output, decodeResponse(output, message)),
        message,
      ) as Fields<MessageShape<O>>,
    encodeResponse: (response) =>
      getSourceMessage(response) ?? encode(output, response),
  };
}

/**
 * Attaches to a value the message that it was decoded from. A follower can then
 * forward the message unchanged, including fields that its own version does not
 * know.
 */
export function withSource<T>(value: T, message: Uint8Array): T {
  return Object.defineProperty(value, SOURCE, { value: message });
}

/** Returns the message that a value was decoded from, if there is one. */
export function getSourceMessage(value: unknown): Uint8Array | undefined {
  return (value as { readonly [SOURCE]?: Uint8Array })[SOURCE];
}

/** Decodes a request with the generated code. Throws `invalid_argument`. */
export function decodeRequest<Schema extends DescMessage>(
  schema: Schema,
  message: Uint8Array,
): MessageShape<Schema> {
  try {
    return fromBinary(schema, message, { readUnknownFields: false });
  } catch (cause) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot decode the request as a ${schema.typeName}: the client may have another version`,
      { cause },
    );
  }
}

/** Throws `invalid_argument` if a message of a stream is larger than `bytesMax`. */
export function checkRequestSize(message: Uint8Array, bytesMax: number): void {
  if (message.length <= bytesMax) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot decode a request of ${message.length} bytes: the limit is ${bytesMax}`,
  );
}
