/**
 * The server side of HTTP/1.1, without I/O. It presents each request as an
 * HTTP/2 stream, one at a time, so that the same limits and timeouts apply to
 * both versions.
 *
 * `node:http` is not used because, when given an existing socket, it reads only
 * one request and enforces no timeouts. http-parser-js is not used because it
 * accepts requests that can be smuggled past a proxy.
 */
import { Buffer } from "node:buffer";
import { STATUS_CODES } from "node:http";
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import type { HeaderList, Http2Event, ServerSession } from "../http2/types.ts";
import {
  ADVERTISED_IDLE_SECONDS,
  IDLE_CHECKS_MAX,
  PIPELINED_BYTES_MAX,
  QUEUE_HIGH_BYTES,
  type RequestError,
  type RequestHead,
  type Version,
} from "./head.ts";
import { RequestReader } from "./request_reader.ts";

const CONTINUE = new TextEncoder().encode("HTTP/1.1 100 Continue\r\n\r\n");
const NO_ERROR = 0;

/** Options for an `Http1Connection`. */
export interface Http1Options {
  /** The scheme of the connection, which HTTP/1.1 requests do not carry. */
  readonly scheme: "http" | "https";
  /** Returns the value for the Date header. */
  readonly formatDate: () => string;
}

/** The current request and its response. */
interface Exchange {
  readonly id: number;
  readonly response: ResponseWriter;
  isRequestDone: boolean;
  isResponseDone: boolean;
}

/**
 * An HTTP/1.1 connection. Its public methods are documented on `ServerSession`.
 */
export class Http1Connection implements ServerSession {
  readonly #options: Http1Options;
  readonly #reader = new RequestReader();
  readonly #events: Http2Event[] = [];
  #output: Uint8Array[] = [];
  #outputBytes = 0;
  #exchange: Exchange | undefined;
  #requestCount = 0;
  #isAboveHighWatermark = false;
  /**
   * The number of consecutive keepalive checks that found the connection idle.
   */
  #idleCheckCount = 0;
  /** Whether the connection closes after the current request. */
  #closesAfterResponse = false;
  /** Whether the connection has stopped reading input and producing output. */
  #isClosed = false;
  readonly headerListMaxBytes = Infinity;
  readonly supportsPings = false;

  constructor(options: Http1Options) {
    this.#options = options;
  }

  receive(chunk: Uint8Array): readonly Http2Event[] {
    this.#idleCheckCount = 0;
    if (!this.#isClosed) {
      this.#reader.push(chunk);
      this.#read();
      this.#reader.detachInput();
      if (this.#reader.bufferedBytes > PIPELINED_BYTES_MAX) {
        this.#closeWithError();
      }
    }
    return this.takeEvents();
  }

  /**
   * Parses input up to the end of the current request. Pipelined requests wait
   * for its response.
   */
  #read(): void {
    while (!this.#isClosed && this.#exchange?.isRequestDone !== true) {
      if (this.#exchange === undefined && this.#closesAfterResponse) return;
      const event = this.#reader.next();
      if (event === undefined) return;
      switch (event.kind) {
        case "head":
          this.#beginExchange(event.head);
          break;
        case "data":
          this.#emitData(event.bytes);
          break;
        case "end":
          this.#finishRequest();
          break;
        case "error":
          this.#reject(event.error);
      }
    }
  }

  #beginExchange(head: RequestHead): void {
    if (isGrpc(head)) {
      return this.#reject({ status: 505, message: "gRPC requires HTTP/2" });
    }
    const id = ++this.#requestCount;
    if (head.closesConnection) this.#closesAfterResponse = true;
    this.#exchange = {
      id,
      response: new ResponseWriter(head, (bytes) => this.#write(bytes)),
      isRequestDone: false,
      isResponseDone: false,
    };
    this.#events.push({
      kind: "headers",
      streamId: id,
      headers: [[":scheme", this.#options.scheme], ...head.headers],
      endStream: false,
    });
  }

  #emitData(bytes: Uint8Array): void {
    const exchange = this.#exchange;
    if (exchange === undefined || exchange.isResponseDone) return;
    const streamId = exchange.id;
    this.#events.push({
      kind: "data",
      streamId,
      bytes,
      creditBytes: 0,
      endStream: false,
    });
  }

  #finishRequest(): void {
    const exchange = this.#exchange;
    if (exchange === undefined) return;
    exchange.isRequestDone = true;
    if (exchange.isResponseDone) return this.#finishExchange();
    this.#events.push({
      kind: "data",
      streamId: exchange.id,
      bytes: EMPTY_BYTES,
      creditBytes: 0,
      endStream: true,
    });
  }

  /**
   * Sends an error response if possible, and closes the connection, because the
   * start of the next request is unknown.
   */
  #reject({ status, message }: RequestError): void {
    const exchange = this.#exchange;
    if (exchange === undefined || !exchange.response.isStarted) {
      const request = { method: "", version: "1.1" } as const;
      const response = new ResponseWriter(
        request,
        (bytes) => this.#write(bytes),
      );
      const body = new TextEncoder().encode(`${message}\n`);
      const headers: HeaderList = [
        [":status", `${status}`],
        ["date", this.#options.formatDate()],
        ["content-type", "text/plain"],
        ["content-length", `${body.length}`],
      ];
      response.writeHead(headers, { endStream: false, closesConnection: true });
      response.writeBody(body);
    }
    this.#closeWithError(message);
  }

  /** Closes the connection once the queued output is written. */
  #closeWithError(message = "Too much pipelined data"): void {
    this.#isClosed = true;
    this.#events.push({ kind: "connection_error", errorCode: 1, message });
  }

  sendHeaders(
    streamId: number,
    headers: HeaderList,
    { endStream }: { endStream: boolean },
  ): void {
    const exchange = this.#findOpenExchange(streamId);
    if (exchange === undefined || exchange.response.isStarted) return;
    // After an early response, close the connection instead of reading the rest
    // of the request.
    if (!exchange.isRequestDone) this.#closesAfterResponse = true;
    exchange.response.writeHead(headers, {
      endStream,
      closesConnection: this.#closesAfterResponse,
    });
    if (endStream) this.#finishResponse(exchange);
  }

  sendContinue(streamId: number): void {
    const exchange = this.#findOpenExchange(streamId);
    if (exchange?.response.isStarted === false) this.#write(CONTINUE);
  }

  sendData(
    streamId: number,
    bytes: Uint8Array,
    { endStream }: { endStream: boolean },
  ): boolean {
    const exchange = this.#findOpenExchange(streamId);
    if (exchange === undefined) return true;
    exchange.response.writeBody(bytes);
    if (endStream) {
      exchange.response.end();
      this.#finishResponse(exchange);
    }
    return this.hasCapacity(streamId);
  }

  hasCapacity(_streamId: number): boolean {
    if (this.#outputBytes > QUEUE_HIGH_BYTES) this.#isAboveHighWatermark = true;
    return !this.#isAboveHighWatermark;
  }

  /**
   * Does nothing, as HTTP/1.1 has no flow control. The transport pauses the
   * socket instead.
   */
  releaseCredit(): void {}

  /**
   * Aborts an unfinished response by closing the connection. Does nothing if
   * `errorCode` is NO_ERROR.
   */
  reset(streamId: number, errorCode: number): void {
    if (
      errorCode === NO_ERROR || this.#findOpenExchange(streamId) === undefined
    ) return;
    this.#isClosed = true;
  }

  /**
   * Counts a keepalive check. HTTP/1.1 has no pings, so the connection is
   * closed after `IDLE_CHECKS_MAX` idle checks.
   */
  ping(): void {
    this.#idleCheckCount = this.#exchange === undefined
      ? this.#idleCheckCount + 1
      : 0;
    if (this.#idleCheckCount >= IDLE_CHECKS_MAX) this.#isClosed = true;
  }

  goAway(): void {
    this.#closesAfterResponse = true;
  }

  abort(message: string): void {
    if (!this.#isClosed) this.#reject({ status: 408, message });
  }

  takeOutput(): readonly Uint8Array[] {
    const output = this.#output;
    this.#output = [];
    this.#outputBytes = 0;
    if (this.#isAboveHighWatermark) {
      this.#isAboveHighWatermark = false;
      const streamId = this.#exchange?.id;
      if (streamId !== undefined) {
        this.#events.push({ kind: "writable", streamId });
      }
    }
    return output;
  }

  takeEvents(): readonly Http2Event[] {
    return this.#events.splice(0);
  }

  get isMidFrame(): boolean {
    return this.#reader.hasBufferedInput &&
      this.#exchange?.isRequestDone !== true;
  }

  get frameCount(): number {
    return this.#requestCount;
  }

  get openStreamCount(): number {
    return this.#exchange === undefined ? 0 : 1;
  }

  get queuedBytes(): number {
    return this.#outputBytes;
  }

  get isDone(): boolean {
    return this.#isClosed ||
      (this.#closesAfterResponse && this.#exchange === undefined);
  }

  #findOpenExchange(streamId: number): Exchange | undefined {
    const exchange = this.#exchange;
    const isOpen = !this.#isClosed && exchange?.id === streamId &&
      !exchange.isResponseDone;
    return isOpen ? exchange : undefined;
  }

  #finishResponse(exchange: Exchange): void {
    exchange.isResponseDone = true;
    if (exchange.isRequestDone) this.#finishExchange();
    else this.#isClosed = true;
  }

  /**
   * Ends the current exchange and parses the next request, which may already be
   * buffered.
   */
  #finishExchange(): void {
    this.#exchange = undefined;
    this.#read();
  }

  #write(bytes: Uint8Array): void {
    this.#output.push(bytes);
    this.#outputBytes += bytes.length;
  }
}

/**
 * Reports whether a request is gRPC, which needs HTTP/2 trailers. Returns false
 * for gRPC-Web, which works over HTTP/1.1.
 */
function isGrpc({ headers }: RequestHead): boolean {
  return headers.some(([name, value]) =>
    name === "content-type" && /^application\/grpc(?!-web)/i.test(value)
  );
}

const LINE_END = Buffer.from("\r\n");
const LAST_CHUNK = Buffer.from("0\r\n\r\n");
const CLOSE_HEADERS: HeaderList = [["connection", "close"]];
/**
 * Advertises the idle timeout, so that clients do not reuse a connection that
 * is about to close.
 */
const KEEP_ALIVE_HEADERS: HeaderList = [
  ["connection", "keep-alive"],
  ["keep-alive", `timeout=${ADVERTISED_IDLE_SECONDS}`],
];

/**
 * Serializes one response. The body uses chunked coding unless there is a
 * Content-Length header. HTTP/1.0 has no chunked coding, so there the body ends
 * when the connection closes.
 */
class ResponseWriter {
  readonly #request: { readonly method: string; readonly version: Version };
  readonly #write: (bytes: Uint8Array) => void;
  #bodyMode: "not_started" | "plain" | "chunked" | "empty" = "not_started";

  constructor(
    request: { readonly method: string; readonly version: Version },
    write: (bytes: Uint8Array) => void,
  ) {
    this.#request = request;
    this.#write = write;
  }

  get isStarted(): boolean {
    return this.#bodyMode !== "not_started";
  }

  writeHead(
    headers: HeaderList,
    { endStream, closesConnection }: {
      endStream: boolean;
      closesConnection: boolean;
    },
  ): void {
    const status = headers.find(([name]) => name === ":status")?.[1] ?? "500";
    const fields = headers.filter(([name]) => !name.startsWith(":"));
    const { method, version } = this.#request;
    const hasLength = fields.some(([name]) => name === "content-length");
    const forbidsBody = status === "204" || status === "304";
    const isChunked = !hasLength && !forbidsBody && !endStream &&
      version === "1.1";
    if (isChunked) fields.push(["transfer-encoding", "chunked"]);
    else if (!hasLength && !forbidsBody && endStream) {
      fields.push(["content-length", "0"]);
    }
    fields.push(...(closesConnection ? CLOSE_HEADERS : KEEP_ALIVE_HEADERS));
    const isEmpty = forbidsBody || endStream || method === "HEAD";
    this.#bodyMode = isEmpty ? "empty" : isChunked ? "chunked" : "plain";
    const lines = fields.map(([name, value]) => `${name}: ${value}\r\n`);
    const statusLine = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}\r\n`;
    this.#write(Buffer.from(`${statusLine}${lines.join("")}\r\n`, "latin1"));
  }

  /** Writes part of the body without copying it. */
  writeBody(bytes: Uint8Array): void {
    if (bytes.length === 0 || this.#bodyMode === "empty") return;
    if (this.#bodyMode === "plain") return this.#write(bytes);
    this.#write(Buffer.from(`${bytes.length.toString(16)}\r\n`));
    this.#write(bytes);
    this.#write(LINE_END);
  }

  end(): void {
    if (this.#bodyMode === "chunked") this.#write(LAST_CHUNK);
  }
}
