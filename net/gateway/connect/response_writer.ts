/**
 * Writes the responses and the final status of a call in the framing of
 * Connect, gRPC-Web or newline-delimited JSON.
 */
import { Buffer } from "node:buffer";
import { unreachable } from "../../../core/assert.ts";
import type { CallCounts } from "../../protocol/grpc/call_times.ts";
import {
  frameMessage,
  PREFIX_SIZE_BYTES,
  writePrefix,
} from "../../protocol/grpc/framing.ts";
import {
  encodeStatus,
  STATUS,
  StatusError,
} from "../../protocol/grpc/status.ts";
import type { ThrottledSink } from "../../protocol/grpc/types.ts";
import {
  NO_BUFFERING_HEADERS,
  sendResponse,
} from "../../protocol/http/response.ts";
import type { HttpResponse } from "../../protocol/http/types.ts";
import type { HeaderList } from "../../protocol/http2/types.ts";
import type { JsonCodec } from "../../rpc/json_codec.ts";
import { grpcToHttpStatus, toJsonError } from "./connect_errors.ts";
import type { Format } from "./formats.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import type { Metadata } from "../../protocol/grpc/metadata.ts";

const utf8 = new TextEncoder();
/** The flags of the last envelope in Connect and in gRPC-Web. */
const FLAG_END_STREAM = 0x02;
const FLAG_TRAILERS = 0x80;

/** The dependencies of a `ResponseWriter`. */
export interface ResponseWriterOptions {
  readonly path: string;
  readonly format: Format;
  readonly response: HttpResponse;
  readonly codec: JsonCodec;
  readonly timeSlicer: TimeSlicer;
  readonly counts: Pick<CallCounts, "messagesSent">;
  /** Additional response headers. */
  readonly headers: HeaderList;
  /** The handler's trailers. Those that precede the response are sent as headers. */
  readonly trailers: Pick<Metadata, "fields">;
}

/** Writes the HTTP response of one call. */
export class ResponseWriter implements ThrottledSink {
  readonly #options: ResponseWriterOptions;
  #isStarted = false;
  #pendingTurn: Promise<void> | undefined;
  /** The bytes of JSON written since the last yield to the event loop. */
  #bytesSinceYield = 0;
  /**
   * The error with which the call has ended. It is thrown to stop the handler.
   */
  #failure: StatusError | undefined;

  constructor(options: ResponseWriterOptions) {
    this.#options = options;
  }

  /** The response headers, other than those of the format. */
  get #headers(): HeaderList {
    return [...this.#options.headers, ...this.#options.trailers.fields()];
  }

  /** Sends the response of a unary call, and ends the call. */
  sendUnary(message: Uint8Array): void {
    const { format, response } = this.#options;
    if (format.framing !== "unary") {
      this.send(message);
      return this.end(undefined);
    }
    sendResponse(response, {
      status: 200,
      headers: [["content-type", format.contentType], ...this.#headers],
      body: this.#encode(message),
    });
  }

  /** Ends the call with an error, or with OK if `error` is undefined. */
  end(error: StatusError | undefined): void {
    this.#failure = error;
    const { format, response, codec } = this.#options;
    if (response.isClosed) return;
    if (error !== undefined && !this.#isStarted && usesHttpStatus(format)) {
      return this.#sendHttpError(error);
    }
    this.#start();
    switch (format.framing) {
      case "connect_stream": {
        const end = error === undefined
          ? {}
          : { error: toJsonError(error, codec) };
        this.#write(encodeEnvelope(FLAG_END_STREAM, JSON.stringify(end)));
        break;
      }
      case "grpc_web":
        this.#write(encodeEnvelope(FLAG_TRAILERS, formatTrailers(error)));
        break;
      case "lines":
        if (error === undefined) break;
        this.#write(
          encodeLine(JSON.stringify({ error: toJsonError(error, codec) })),
        );
        break;
      case "unary":
        break;
      default:
        unreachable(format.framing);
    }
    response.end();
  }

  /**
   * Sends a message. If it returns false, await `drained()` before the next
   * one.
   */
  send(message: Uint8Array): boolean {
    this.#start();
    const { format } = this.#options;
    const body = this.#encode(message);
    const framed = format.framing === "lines" ? body : frameMessage(body);
    const hasCapacity = this.#write(framed);
    if (format.encoding !== "json") return hasCapacity;
    this.#bytesSinceYield += body.length;
    if (this.#bytesSinceYield < YIELD_THRESHOLD_BYTES) return hasCapacity;
    this.#bytesSinceYield = 0;
    this.#pendingTurn = this.#options.timeSlicer.nextTurn("json");
    return false;
  }

  /**
   * Like `send`, but writes the envelope into the space before `start` instead
   * of copying the message.
   */
  sendWithHeadroom(buffer: Uint8Array, start: number): boolean {
    const { format } = this.#options;
    if (format.encoding === "json") return this.send(buffer.subarray(start));
    this.#start();
    this.#options.counts.messagesSent += 1;
    const length = buffer.length - start;
    writePrefix(buffer, { start, length, encoding: "plain" });
    return this.#write(buffer.subarray(start - PREFIX_SIZE_BYTES));
  }

  #write(bytes: Uint8Array): boolean {
    const { format, response } = this.#options;
    return response.write(format.isBase64 ? toWebText(bytes) : bytes);
  }

  hasCapacity(): boolean {
    if (this.#failure !== undefined) throw this.#failure;
    return this.#pendingTurn === undefined &&
      this.#options.response.hasCapacity();
  }

  async drained(): Promise<void> {
    await this.#pendingTurn;
    this.#pendingTurn = undefined;
    await this.#options.response.drained();
  }

  #start(): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    const { format, response } = this.#options;
    response.start(200, [
      ["content-type", format.contentType],
      ...NO_BUFFERING_HEADERS,
      ...this.#headers,
    ]);
  }

  #sendHttpError(error: StatusError): void {
    const { response, codec } = this.#options;
    sendResponse(response, {
      status: grpcToHttpStatus(error),
      headers: [["content-type", "application/json"], ...this.#headers],
      body: utf8.encode(`${JSON.stringify(toJsonError(error, codec))}\n`),
    });
  }

  #encode(message: Uint8Array): Uint8Array {
    const { format, path, codec, counts } = this.#options;
    counts.messagesSent += 1;
    if (format.encoding === "proto") return message;
    const json = codec.formatResponse(path, message);
    // The trailing newline puts a terminal's prompt on its own line.
    return format.framing === "connect_stream"
      ? utf8.encode(json)
      : encodeLine(json);
  }
}

/** Reports whether a format signals an early error through the HTTP status. */
function usesHttpStatus({ framing }: Format): boolean {
  return framing === "unary" || framing === "lines";
}

function encodeLine(text: string): Uint8Array {
  return utf8.encode(`${text}\n`);
}

function encodeEnvelope(flags: number, text: string): Uint8Array {
  const framed = frameMessage(utf8.encode(text));
  framed[0] = flags;
  return framed;
}

function formatTrailers(error: StatusError | undefined): string {
  if (error === undefined) return "grpc-status: 0\r\n";
  return encodeStatus(error).map(([name, value]) => `${name}: ${value}\r\n`)
    .join("");
}

/**
 * Encodes a chunk of a gRPC-Web text response as padded base64, so that it can
 * be decoded on arrival (PROTOCOL-WEB.md, "Text-encoded streams").
 */
function toWebText(bytes: Uint8Array): Uint8Array {
  const { buffer, byteOffset, length } = bytes;
  return Buffer.from(
    Buffer.from(buffer, byteOffset, length).toString("base64"),
  );
}

/**
 * Decodes the body of a gRPC-Web text request. The sender may flush at any
 * byte, so padding can occur in the middle. Throws INVALID_ARGUMENT if it is
 * not base64.
 */
export function fromWebText(text: Uint8Array): Uint8Array {
  const { buffer, byteOffset, length } = text;
  const parts = Buffer.from(buffer, byteOffset, length).toString("latin1")
    .match(/[^=]+={0,2}/g) ?? [];
  if (parts.every((part) => part.length % 4 === 0 && BASE64.test(part))) {
    return Buffer.concat(parts.map((part) => Buffer.from(part, "base64")));
  }
  throw new StatusError(
    STATUS.INVALID_ARGUMENT,
    "Cannot read the request: the body of application/grpc-web-text must be base64, with padding",
  );
}

const BASE64 = /^[A-Za-z0-9+/]+={0,2}$/;

/** The amount of JSON after which a stream yields to the event loop. */
const YIELD_THRESHOLD_BYTES = 16 * 1024;
/**
 * Maximum number of records in one JSON message. Encoding allocates an object
 * per record, however small the record is.
 */
export const JSON_RECORDS_MAX = 1_000;
/**
 * Maximum size of the records in one JSON stream message, which takes about a
 * millisecond to encode.
 */
export const JSON_BATCH_BYTES_MAX = 64 * 1024;
