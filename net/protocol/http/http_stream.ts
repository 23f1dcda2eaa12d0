/**
 * Serves plain (non-gRPC) requests over HTTP/1.1 and HTTP/2. Each request is a
 * stream of a gRPC `ServerConnection`, so it has the same concurrency, time and
 * memory limits as a gRPC call.
 */
import type { ReadAdmission } from "../../../core/cold_read.ts";
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import {
  CHECK_INTERVAL_MS,
  type ConnectionHost,
  type ConnectionStream,
  isTooSlow,
  type OpenHttp,
  type ReceiveProgress,
} from "../grpc/connection_host.ts";
import { END_STREAM, MORE_FOLLOWS } from "../grpc/framing.ts";
import { STATUS, StatusError } from "../grpc/status.ts";
import { StreamLifecycle } from "../grpc/stream_lifecycle.ts";
import type { ResponseReservation } from "../grpc/types.ts";
import { isFieldValue } from "../../../core/text/field_text.ts";
import { type HeaderList, INTERNAL_ERROR } from "../http2/mod.ts";
import { getHeader, sendResponse, sendText, splitTarget } from "./response.ts";
import {
  ACCEPTED_CODINGS,
  type Coding,
  decode,
  parseCoding,
  readDeclaredSize,
} from "./content_coding.ts";
import type {
  DecodeResult,
  HttpHead,
  HttpResponse,
  HttpRoute,
  HttpRouter,
} from "./types.ts";
import { getErrorMessage, isProglogError } from "../../../core/errors.ts";

/**
 * Buffers a request body up to a size limit and detects clients that send it
 * too slowly.
 */
export class RequestBody {
  readonly #bytesMax: number;
  readonly #initialBytes: number;
  readonly #progress: ReceiveProgress;
  #buffer: Uint8Array = EMPTY_BYTES;
  #length = 0;

  /**
   * Creates an empty body. `expectedBytes` sets the minimum size of the first
   * allocation.
   */
  constructor(
    options: { bytesMax: number; nowMs: number; expectedBytes?: number },
  ) {
    this.#bytesMax = options.bytesMax;
    this.#initialBytes = options.expectedBytes ?? 0;
    this.#progress = { startedMs: options.nowMs, bytes: 0 };
  }

  /** The allocated size of the buffer. */
  get heldBytes(): number {
    return this.#buffer.length;
  }

  isTooSlow(nowMs: number): boolean {
    return isTooSlow(this.#progress, nowMs);
  }

  /**
   * Appends a copy of `bytes`. If the body exceeds the limit, frees all of
   * it and returns "too_large".
   */
  add(bytes: Uint8Array): "added" | "too_large" {
    this.#progress.bytes += bytes.length;
    const length = this.#length + bytes.length;
    if (length > this.#bytesMax) {
      // No handler has seen the buffer, and it may be in V8's old generation,
      // where it would stay until the next full garbage collection.
      const { buffer } = this.#buffer;
      if (this.#length > 0 && buffer instanceof ArrayBuffer) buffer.transfer(0);
      this.drop();
      return "too_large";
    }
    if (length > this.#buffer.length) this.#grow(length);
    this.#buffer.set(bytes, this.#length);
    this.#length = length;
    return "added";
  }

  /**
   * Grows the buffer as data arrives. The declared content-length is not
   * trusted.
   */
  #grow(length: number): void {
    const doubled = Math.max(
      this.#initialBytes,
      this.#buffer.length * 2,
      length,
    );
    const larger = new Uint8Array(Math.min(doubled, this.#bytesMax));
    larger.set(this.#buffer.subarray(0, this.#length));
    this.#buffer = larger;
  }

  contents(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  drop(): void {
    this.#buffer = EMPTY_BYTES;
    this.#length = 0;
  }
}

const BODY_TOO_LARGE = "The request body is too large";
/** Measured memory of an open request and its handler, excluding the body. */
const REQUEST_OVERHEAD_BYTES = 64 * 1024;

/**
 * The challenge that every 401 response must carry (RFC 9110 section 15.5.2,
 * RFC 6750 section 3).
 */
const BEARER_CHALLENGE: HeaderList = [[
  "www-authenticate",
  'Bearer realm="proglog"',
]];

/** Options for `createHttpStreamOpener`. */
export interface HttpOptions {
  /** Selects the handler and the body limit for each request. */
  readonly router: HttpRouter;
  /**
   * Returns headers to add to every response, including rejections before the
   * handler runs.
   */
  readonly responseHeaders?: (head: HttpHead) => HeaderList;
  /**
   * Authenticates a request, and throws on failure. It runs before a body is
   * decompressed, so that unauthenticated clients cannot cause much work with
   * little data.
   */
  readonly authenticate?: (head: HttpHead) => void | Promise<void>;
  /** Returns the value for the Date header. */
  readonly formatDate: () => string;
  /**
   * Called with the size of each decompressed chunk, to account for short-lived
   * allocations.
   */
  readonly onBytes?: (count: number) => void;
  /** Called when a handler throws or rejects. */
  readonly onError: (error: unknown, path: string) => void;
}

/**
 * Returns the `openHttp` hook with which a `GrpcServer` serves non-gRPC
 * requests.
 */
export function createHttpStreamOpener(options: HttpOptions): OpenHttp {
  return (host, request) => new HttpStream(host, options, request);
}

/**
 * One request and its response. It buffers and decompresses the body, then runs
 * the handler.
 */
class HttpStream implements ConnectionStream, HttpResponse {
  readonly streamId: number;
  readonly #host: ConnectionHost;
  readonly #lifecycle: StreamLifecycle;
  readonly #options: HttpOptions;
  readonly #head: HttpHead;
  readonly #route: HttpRoute;
  readonly #body: RequestBody;
  /** The decompressed body, or the decompressed message within it. */
  #decoded: RequestBody | undefined;
  #isRequestDone = false;
  #isStarted = false;
  #drainWaiter: PromiseWithResolvers<void> | undefined;

  constructor(
    host: ConnectionHost,
    options: HttpOptions,
    request: { readonly streamId: number; readonly headers: HeaderList },
  ) {
    this.streamId = request.streamId;
    this.#host = host;
    this.#lifecycle = new StreamLifecycle(host, this);
    this.#options = options;
    this.#head = parseHead(host, request.headers);
    this.#route = options.router(this.#head);
    const { bodyBytesMax: bytesMax } = this.#route;
    this.#body = new RequestBody({ bytesMax, nowMs: host.nowMs });
    this.#updateHeldBytes();
  }

  // ConnectionStream.

  onData(bytes: Uint8Array, creditBytes: number): void {
    this.#host.session.releaseCredit(this.streamId, creditBytes);
    this.#host.wake();
    if (this.isClosed || this.#lifecycle.isRunning) return;
    if (this.#body.add(bytes) === "too_large") {
      // A route that ignores the body can respond without waiting for the rest.
      return this.#route.bodyBytesMax === 0
        ? this.#run(EMPTY_BYTES)
        : this.#reject(413, BODY_TOO_LARGE);
    }
    this.#updateHeldBytes();
  }

  /**
   * Rejects a body that is declared too large, and handles "Expect:
   * 100-continue".
   */
  begin({ endStream }: { readonly endStream: boolean }): void {
    if (endStream) return;
    const { bodyBytesMax } = this.#route;
    const length = Number(getHeader(this.#head, "content-length") ?? 0);
    if (bodyBytesMax > 0 && length > bodyBytesMax) {
      return this.#reject(413, BODY_TOO_LARGE);
    }
    const expectation = getHeader(this.#head, "expect")?.toLowerCase();
    if (expectation !== "100-continue") return;
    // Send 100 (Continue) even if the final response is already known. The HTTP
    // client of Java 17 hangs if it gets the final response instead.
    this.#host.session.sendContinue(this.streamId);
    this.#host.wake();
  }

  onRequestEnd(): void {
    this.#isRequestDone = true;
    if (this.isClosed || this.#lifecycle.isRunning) return;
    if (this.#host.inboundMemory.isExhausted) return this.evict();
    const body = this.#body.contents();
    if (body.length === 0) return this.#run(body);
    const coding = parseCoding(this.#head.headers, "content-encoding");
    if (coding === "identity") return this.#run(body);
    if (coding === "unknown") return this.#rejectCoding();
    this.#decodeBody(body, coding).catch((error) => this.#handleError(error));
  }

  async #decodeBody(body: Uint8Array, coding: Coding): Promise<void> {
    try {
      await this.#options.authenticate?.(this.#head);
    } catch (error) {
      if (this.isClosed) return;
      return this.#reject(
        isProglogError(error, "unavailable") ? 503 : 401,
        getErrorMessage(error),
      );
    }
    if (this.isClosed) return;
    const decoded = await this.decode(body, coding, this.#route.bodyBytesMax);
    this.#body.drop();
    if (decoded.ok) this.#run(decoded.bytes);
    else if (decoded.reason === "too_large") this.#reject(413, BODY_TOO_LARGE);
    else {
      this.#reject(
        400,
        `The body is not valid ${coding} data, or is truncated`,
      );
    }
  }

  async decode(
    bytes: Uint8Array,
    coding: Coding,
    bytesMax: number,
  ): Promise<DecodeResult> {
    const expectedBytes = readDeclaredSize(bytes, coding);
    const { nowMs } = this.#host;
    const decoded = new RequestBody({ bytesMax, nowMs, expectedBytes });
    this.#decoded = decoded;
    let decodedBytes = 0;
    const onChunk = (chunk: Uint8Array) => {
      decodedBytes += chunk.length;
      this.#options.onBytes?.(chunk.length);
      const isAdded = !this.isClosed && decoded.add(chunk) === "added";
      this.#updateHeldBytes();
      return isAdded;
    };
    const outcome = await this.#host.inflater.enqueue({
      run: () => decode(bytes, coding, onChunk),
      isWanted: () => !this.isClosed,
      producedBytes: () => decodedBytes,
    });
    if (this.failure !== undefined) throw this.failure;
    if (outcome === "complete") {
      // Use a getter, so that the result does not refer to the buffer after
      // `#close`. If a request waits in the queue, its promise is promoted to
      // V8's old generation, where it would keep the buffer alive until the
      // next full garbage collection.
      return {
        ok: true,
        get bytes() {
          return decoded.contents();
        },
      };
    }
    return {
      ok: false,
      reason: outcome === "stopped" ? "too_large" : "corrupt",
    };
  }

  #run(body: Uint8Array): void {
    if (this.isClosed) return;
    this.#lifecycle.markRunning();
    try {
      this.#route.handle(body, this).then(
        () => this.end(),
        (error) => this.#handleError(error),
      );
    } catch (error) {
      this.#handleError(error);
    }
  }

  onWritable(): void {
    this.#drainWaiter?.resolve();
    this.#drainWaiter = undefined;
  }

  abort(error: StatusError): void {
    this.#isRequestDone = true;
    this.#close(error);
  }

  expire(nowMs: number): number {
    if (this.#isRequestDone) return Infinity;
    if (this.#body.isTooSlow(nowMs)) {
      this.#reject(408, "Timed out reading the request body");
    }
    return nowMs + CHECK_INTERVAL_MS;
  }

  get reclaimableBytes(): number {
    return this.#lifecycle.reclaimableBytes;
  }

  evict(): void {
    if (this.#lifecycle.isRunning) return;
    this.#reject(503, "Cannot accept the request: the node is low on memory");
  }

  // HttpResponse.

  get isClosed(): boolean {
    return this.#lifecycle.isClosed;
  }

  get failure(): StatusError | undefined {
    return this.#lifecycle.failure;
  }

  get signal(): AbortSignal {
    return this.#lifecycle.signal;
  }

  get isStarted(): boolean {
    return this.#isStarted;
  }

  get readAdmission(): ReadAdmission | undefined {
    return this.#host.readAdmission;
  }

  reserveResponse(bytes: number): Promise<ResponseReservation> {
    return this.#host.responseBudget.reserve(this, bytes);
  }

  releaseRequestOverhead(): void {
    // The client chooses the size of the headers, so they remain charged.
    const headerBytes = this.#head.headers.reduce(
      (sum, [name, value]) => sum + name.length + value.length,
      0,
    );
    this.#lifecycle.setHeldBytes(
      headerBytes + this.#body.heldBytes + (this.#decoded?.heldBytes ?? 0),
    );
  }

  start(status: number, headers: HeaderList): void {
    if (this.isClosed) return;
    const { formatDate, responseHeaders } = this.#options;
    const head: HeaderList = [
      [":status", String(status)],
      ["date", formatDate()],
      ...headers,
      ...(status === 401 ? BEARER_CHALLENGE : []),
      ...(responseHeaders?.(this.#head) ?? []),
    ];
    assertValidHeaderValues(head);
    this.#isStarted = true;
    this.#host.session.sendHeaders(this.streamId, head, MORE_FOLLOWS);
    this.#host.wake();
  }

  write(bytes: Uint8Array): boolean {
    if (this.isClosed) return false;
    // A response to HEAD has the headers of GET but no body (RFC 9110 section
    // 9.3.2).
    if (this.#head.method === "HEAD") return true;
    const { session } = this.#host;
    const hasCapacity = session.sendData(this.streamId, bytes, MORE_FOLLOWS);
    this.#host.wake();
    return hasCapacity;
  }

  hasCapacity(): boolean {
    if (this.failure !== undefined) throw this.failure;
    return this.#host.session.hasCapacity(this.streamId);
  }

  drained(): Promise<void> {
    if (this.failure !== undefined) return Promise.reject(this.failure);
    if (this.hasCapacity()) return Promise.resolve();
    this.#drainWaiter ??= Promise.withResolvers<void>();
    return this.#drainWaiter.promise;
  }

  end(): void {
    if (this.isClosed) return;
    const { session } = this.#host;
    session.sendData(this.streamId, EMPTY_BYTES, END_STREAM);
    if (!this.#isRequestDone) this.#host.discardRequest(this.streamId);
    this.#close();
  }

  #reject(status: number, text: string): void {
    if (this.isClosed) return;
    sendText(this, status, text);
  }

  #rejectCoding(): void {
    sendResponse(this, {
      status: 415,
      headers: [
        ["content-type", "text/plain; charset=utf-8"],
        ["accept-encoding", ACCEPTED_CODINGS],
      ],
      body: new TextEncoder().encode(
        `Unsupported Content-Encoding: use ${ACCEPTED_CODINGS} or none\n`,
      ),
    });
  }

  #handleError(error: unknown): void {
    if (this.isClosed) return;
    this.#options.onError(error, this.#head.path);
    if (!this.#isStarted) return this.#reject(500, "Internal server error");
    this.#host.session.reset(this.streamId, INTERNAL_ERROR);
    this.#close(new StatusError(STATUS.INTERNAL, "The handler failed"));
  }

  #updateHeldBytes(): void {
    this.#lifecycle.setHeldBytes(
      REQUEST_OVERHEAD_BYTES + this.#body.heldBytes +
        (this.#decoded?.heldBytes ?? 0),
    );
  }

  #close(failure?: StatusError): void {
    if (this.isClosed) return;
    this.#lifecycle.close(failure);
    if (failure !== undefined) this.#drainWaiter?.reject(failure);
    this.#body.drop();
    this.#decoded?.drop();
    this.#host.wake();
  }
}

/**
 * Throws if a header value is invalid. Call it before encoding, so that no
 * partial header block is sent.
 */
function assertValidHeaderValues(headers: HeaderList): void {
  const invalid = headers.find(([, value]) => !isFieldValue(value));
  if (invalid === undefined) return;
  throw new Error(`Invalid value for the response header ${invalid[0]}`);
}

function parseHead({ peer }: ConnectionHost, headers: HeaderList): HttpHead {
  const method = getHeader({ headers }, ":method") ?? "";
  const target = splitTarget(getHeader({ headers }, ":path") ?? "");
  return { method, ...target, headers, peer };
}
