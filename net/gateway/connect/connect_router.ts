/**
 * Serves the gRPC methods to HTTP clients: Connect with JSON or protobuf, and
 * gRPC-Web, over HTTP/1.1 and HTTP/2 (connectrpc.com/docs/protocol). Handlers,
 * permissions and errors are those of gRPC. Only unary and server-streaming
 * methods are supported.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { MessageDecoder } from "../../protocol/grpc/framing.ts";
import { type CallHooks, runCall } from "../../protocol/grpc/run_call.ts";
import { STATUS, StatusError } from "../../protocol/grpc/status.ts";
import { parseTimeout } from "../../protocol/grpc/request_head.ts";
import type { CountedMethod } from "../../protocol/grpc/call_times.ts";
import { getHeader, textRoute } from "../../protocol/http/response.ts";
import {
  ACCEPTED_CODINGS,
  parseCoding,
} from "../../protocol/http/content_coding.ts";
import type {
  HttpHead,
  HttpResponse,
  HttpRoute,
  HttpRouter,
} from "../../protocol/http/types.ts";
import { JsonCodec } from "../../rpc/json_codec.ts";
import { fromWebText, ResponseWriter } from "./response_writer.ts";
import { ConnectCall } from "./connect_call.ts";
import {
  findFormat,
  type Format,
  type Framing,
  SUPPORTED_CONTENT_TYPES,
} from "./formats.ts";

/** The dependencies of the Connect router. */
export interface ConnectOptions extends CallHooks {
  /** Returns the gRPC methods, whose handlers and metrics HTTP calls share. */
  readonly methods: () => ReadonlyMap<string, CountedMethod>;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timeSlicer: TimeSlicer;
  readonly messageSizeMaxBytes: number;
}

/** A method that can be called over HTTP: unary or server-streaming. */
type SupportedMethod = Exclude<CountedMethod, { kind: "bidi" }>;

/** Returns a router that maps each request to the method with its path. */
export function connectRouter(options: ConnectOptions): HttpRouter {
  const codec = new JsonCodec();
  return (head) => {
    const method = options.methods().get(head.path);
    if (method === undefined) {
      return textRoute(404, `Unknown path ${head.path}`);
    }
    if (method.kind === "bidi") {
      return textRoute(501, `${head.path} requires a gRPC client`);
    }
    if (head.method !== "POST") {
      return textRoute(405, "Method not allowed: use POST", [[
        "allow",
        "POST",
      ]]);
    }
    const format = findFormat(head, method.kind);
    if (format === undefined) return unsupportedTypeRoute(head);
    return new MethodRoute({
      ...options,
      head,
      method,
      format,
      codec,
    });
  };
}

function unsupportedTypeRoute(head: HttpHead): HttpRoute {
  const type = getHeader(head, "content-type") ?? "";
  return textRoute(
    415,
    `Cannot read content-type "${type.slice(0, 100)}" for ${head.path}`,
    [["accept-post", SUPPORTED_CONTENT_TYPES]],
  );
}

/**
 * The compression headers of each framing: the one that names the request's
 * compression, and the one that lists the supported codings.
 */
const CODING_HEADERS: Readonly<Record<Framing, readonly [string, string]>> = {
  unary: ["content-encoding", "accept-encoding"],
  lines: ["content-encoding", "accept-encoding"],
  connect_stream: ["connect-content-encoding", "connect-accept-encoding"],
  grpc_web: ["grpc-encoding", "grpc-accept-encoding"],
};

/** The request and the dependencies of a `MethodRoute`. */
interface MethodRouteOptions extends ConnectOptions {
  readonly head: HttpHead;
  readonly method: SupportedMethod;
  readonly format: Format;
  readonly codec: JsonCodec;
}

/** Runs one HTTP request as a call of a gRPC method. */
class MethodRoute implements HttpRoute {
  readonly #options: MethodRouteOptions;
  readonly bodyBytesMax: number;
  readonly #coding: ReturnType<typeof parseCoding>;

  constructor(options: MethodRouteOptions) {
    this.#options = options;
    const { method, messageSizeMaxBytes, format, head } = options;
    this.#coding = parseCoding(head.headers, CODING_HEADERS[format.framing][0]);
    const messageBytesMax = Math.min(
      method.requestBytesMax ?? messageSizeMaxBytes,
      messageSizeMaxBytes,
    );
    // Base64 needs four bytes for every three. The extra KiB is for field names
    // and the envelope.
    const expansionFactor = format.encoding === "json" || format.isBase64
      ? 4 / 3
      : 1;
    this.bodyBytesMax = this.#coding === "unknown"
      ? 0
      : Math.ceil(messageBytesMax * expansionFactor) + 1024;
  }

  async handle(body: Uint8Array, response: HttpResponse): Promise<void> {
    const { head, method, format, codec, timeSlicer } = this.#options;
    const deadline = this.#startDeadline(response);
    const call = new ConnectCall(head, response, {
      ...deadline,
      encoding: format.encoding,
    });
    const writer = new ResponseWriter({
      path: head.path,
      format,
      response,
      codec,
      timeSlicer,
      headers: this.#coding === "unknown"
        ? [[CODING_HEADERS[format.framing][1], ACCEPTED_CODINGS]]
        : [],
      trailers: call.trailers,
      counts: method.counts,
    });
    const run = () => this.#run(body, { call, writer, response });
    await runCall(
      this.#options,
      method,
      call,
      () => Promise.race([run(), deadline.expired]),
    ).catch((error: StatusError) => {
      deadline.abortWith(error);
      writer.end(error);
    }).finally(deadline.cancel);
  }

  async #run(
    body: Uint8Array,
    { call, writer, response }: {
      readonly call: ConnectCall;
      readonly writer: ResponseWriter;
      readonly response: HttpResponse;
    },
  ): Promise<void> {
    const { method } = this.#options;
    const request = await this.#decodeRequest(body, response);
    if (method.kind === "unary") {
      writer.sendUnary(await method.handle(request, call));
    } else {
      await method.handle(request, writer, call);
      writer.end(undefined);
    }
  }

  async #decodeRequest(
    body: Uint8Array,
    response: HttpResponse,
  ): Promise<Uint8Array> {
    const { format, head, codec } = this.#options;
    if (this.#coding === "unknown") throw unknownCodingError(format);
    const isFramed = format.framing === "connect_stream" ||
      format.framing === "grpc_web";
    const message = isFramed
      ? await this.#readEnvelope(
        format.isBase64 ? fromWebText(body) : body,
        response,
      )
      : body;
    return format.encoding === "json"
      ? codec.encodeRequest(head.path, message)
      : message;
  }

  async #readEnvelope(
    body: Uint8Array,
    response: HttpResponse,
  ): Promise<Uint8Array> {
    const decoder = new MessageDecoder(this.bodyBytesMax);
    const message = decoder.next(body);
    const isSingleMessage = message !== undefined &&
      decoder.next() === undefined &&
      decoder.partialBytes === 0;
    if (!isSingleMessage) {
      throw malformedError("expected exactly one enveloped message");
    }
    if (decoder.encoding === "plain" || message.length === 0) return message;
    const coding = this.#coding;
    if (coding === "identity" || coding === "unknown") {
      throw malformedError(
        "it is compressed, but no header names the encoding",
      );
    }
    const decompressed = await response.decode(
      message,
      coding,
      this.bodyBytesMax,
    );
    if (decompressed.ok) return decompressed.bytes;
    if (decompressed.reason === "corrupt") {
      throw malformedError(`it is not valid ${coding}`);
    }
    throw new StatusError(
      STATUS.RESOURCE_EXHAUSTED,
      `Cannot receive a message that decompresses to over ${this.bodyBytesMax} bytes`,
    );
  }

  /**
   * Returns the deadline of a call, and a signal that aborts at that time or
   * when the client disconnects.
   */
  #startDeadline(response: HttpResponse) {
    const { clock, scheduler, head } = this.#options;
    const timeoutMs = parseTimeoutHeader(head);
    const controller = new AbortController();
    const expired = Promise.withResolvers<never>();
    const abortWith = (error: unknown) => controller.abort(error);
    const onDisconnect = () => abortWith(response.signal.reason);
    if (response.signal.aborted) onDisconnect();
    else {
      response.signal.addEventListener("abort", onDisconnect, {
        once: true,
      });
    }
    const cancelTimer = timeoutMs === undefined ? undefined : scheduler.after(
      timeoutMs,
      () => {
        const error = new StatusError(
          STATUS.DEADLINE_EXCEEDED,
          "Deadline exceeded",
        );
        abortWith(error);
        expired.reject(error);
      },
    );
    return {
      deadlineMs: timeoutMs === undefined
        ? undefined
        : clock.monotonicMs() + timeoutMs,
      signal: controller.signal,
      expired: expired.promise,
      abortWith,
      cancel: () => {
        cancelTimer?.();
        response.signal.removeEventListener("abort", onDisconnect);
      },
    };
  }
}

function malformedError(reason: string): StatusError {
  return new StatusError(
    STATUS.INVALID_ARGUMENT,
    `Cannot read the request: ${reason}`,
  );
}

function unknownCodingError({ framing }: Format): StatusError {
  return new StatusError(
    STATUS.UNIMPLEMENTED,
    `Cannot read this ${
      CODING_HEADERS[framing][0]
    }: send ${ACCEPTED_CODINGS} or none`,
  );
}

/** Returns the timeout from the Connect or gRPC-Web header, in milliseconds. */
function parseTimeoutHeader(head: HttpHead): number | undefined {
  const connectHeader = getHeader(head, "connect-timeout-ms");
  if (connectHeader !== undefined && /^\d{1,10}$/.test(connectHeader)) {
    return Math.min(Number(connectHeader), TIMEOUT_MAX_MS);
  }
  const grpcHeader = getHeader(head, "grpc-timeout");
  const timeoutMs = grpcHeader === undefined
    ? undefined
    : parseTimeout(grpcHeader);
  return timeoutMs && Math.min(timeoutMs, TIMEOUT_MAX_MS);
}

/** Maximum delay of a timer. */
const TIMEOUT_MAX_MS = 2 ** 31 - 1;
