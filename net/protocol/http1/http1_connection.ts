/**
 * HTTP/1.1 for a server, behind the interface of the HTTP/2 machine: each request
 * is a stream, one at a time, so that what counts, hurries and ends the streams of
 * HTTP/2 does it here as well. Pure: no socket, no clock. Own, because node:http
 * on a socket that it is given reads one request only and runs no timeouts, and
 * http-parser-js accepts requests that can be smuggled past another proxy.
 */
import { Buffer } from "node:buffer";
import { STATUS_CODES } from "node:http";
import { EMPTY_BYTES } from "../../../core/bytes.ts";
import type { HeaderList, Http2Event, ServerMachine } from "../http2/types.ts";
import {
  type HeadProblem,
  IDLE_PINGS_MAX,
  IDLE_SAID_S,
  PIPELINED_BYTES_MAX,
  QUEUE_HIGH_BYTES,
  type RequestHead,
  type Version,
} from "./head.ts";
import { RequestReader } from "./request_reader.ts";

const CONTINUE = new TextEncoder().encode("HTTP/1.1 100 Continue\r\n\r\n");
const NO_ERROR = 0;

export interface Http1Options {
  /** Of the connection: requests don't say it. */
  readonly scheme: "http" | "https";
  /** The Date of an answer. */
  readonly date: () => string;
}

/** The request that is answered now. */
interface Exchange {
  readonly id: number;
  readonly answer: AnswerWriter;
  isRequestDone: boolean;
  isAnswered: boolean;
}

export class Http1Connection implements ServerMachine {
  readonly #options: Http1Options;
  readonly #reader = new RequestReader();
  readonly #events: Http2Event[] = [];
  #output: Uint8Array[] = [];
  #outputBytes = 0;
  #exchange: Exchange | undefined;
  #requestCount = 0;
  #isOverHigh = false;
  /** Pings that found nothing to do, one after another. */
  #idlePings = 0;
  /** No further request is taken. */
  #isLast = false;
  /** Nothing that comes is read, and nothing more is said. */
  #isOver = false;
  readonly headerListMaxBytes = Infinity;
  readonly answersPings = false;

  constructor(options: Http1Options) {
    this.#options = options;
  }

  receive(chunk: Uint8Array): readonly Http2Event[] {
    this.#idlePings = 0;
    if (!this.#isOver) {
      this.#reader.push(chunk);
      this.#read();
      this.#reader.settle();
      if (this.#reader.restBytes > PIPELINED_BYTES_MAX) this.#end();
    }
    return this.takeEvents();
  }

  /** Up to the end of the request that is not answered yet. */
  #read(): void {
    while (!this.#isOver && this.#exchange?.isRequestDone !== true) {
      if (this.#exchange === undefined && this.#isLast) return;
      const event = this.#reader.next();
      if (event === undefined) return;
      switch (event.kind) {
        case "head":
          this.#begin(event.head);
          break;
        case "data":
          this.#tellData(event.bytes);
          break;
        case "end":
          this.#requestEnded();
          break;
        case "problem":
          this.#refuse(event.problem);
      }
    }
  }

  #begin(head: RequestHead): void {
    if (isGrpc(head)) {
      return this.#refuse({ status: 505, message: "gRPC takes HTTP/2" });
    }
    const id = ++this.#requestCount;
    if (head.isLast) this.#isLast = true;
    this.#exchange = {
      id,
      answer: new AnswerWriter(head, (bytes) => this.#write(bytes)),
      isRequestDone: false,
      isAnswered: false,
    };
    this.#events.push({
      kind: "headers",
      streamId: id,
      headers: [[":scheme", this.#options.scheme], ...head.headers],
      endStream: false,
    });
  }

  #tellData(bytes: Uint8Array): void {
    const exchange = this.#exchange;
    if (exchange === undefined || exchange.isAnswered) return;
    const streamId = exchange.id;
    this.#events.push({
      kind: "data",
      streamId,
      bytes,
      creditBytes: 0,
      endStream: false,
    });
  }

  #requestEnded(): void {
    const exchange = this.#exchange;
    if (exchange === undefined) return;
    exchange.isRequestDone = true;
    if (exchange.isAnswered) return this.#forget();
    this.#events.push({
      kind: "data",
      streamId: exchange.id,
      bytes: EMPTY_BYTES,
      creditBytes: 0,
      endStream: true,
    });
  }

  /** What follows cannot be told from the body of what came before. */
  #refuse({ status, message }: HeadProblem): void {
    const exchange = this.#exchange;
    if (exchange === undefined || !exchange.answer.isStarted) {
      const request = { method: "", version: "1.1" } as const;
      const answer = new AnswerWriter(request, (bytes) => this.#write(bytes));
      const body = new TextEncoder().encode(`${message}\n`);
      const headers: HeaderList = [
        [":status", `${status}`],
        ["date", this.#options.date()],
        ["content-type", "text/plain"],
        ["content-length", `${body.length}`],
      ];
      answer.head(headers, { endStream: false, isLast: true });
      answer.data(body);
    }
    this.#end(message);
  }

  /** Closes when what is queued has left. */
  #end(message = "Too much was sent at once"): void {
    this.#isOver = true;
    this.#events.push({ kind: "connection_error", errorCode: 1, message });
  }

  sendHeaders(
    streamId: number,
    headers: HeaderList,
    { endStream }: { endStream: boolean },
  ): void {
    const exchange = this.#open(streamId);
    if (exchange === undefined || exchange.answer.isStarted) return;
    // The rest of a request that is refused is not waited for.
    if (!exchange.isRequestDone) this.#isLast = true;
    exchange.answer.head(headers, { endStream, isLast: this.#isLast });
    if (endStream) this.#answered(exchange);
  }

  sendContinue(streamId: number): void {
    const exchange = this.#open(streamId);
    if (exchange?.answer.isStarted === false) this.#write(CONTINUE);
  }

  sendData(
    streamId: number,
    bytes: Uint8Array,
    { endStream }: { endStream: boolean },
  ): boolean {
    const exchange = this.#open(streamId);
    if (exchange === undefined) return true;
    exchange.answer.data(bytes);
    if (endStream) {
      exchange.answer.end();
      this.#answered(exchange);
    }
    return this.hasCapacity(streamId);
  }

  hasCapacity(_streamId: number): boolean {
    if (this.#outputBytes > QUEUE_HIGH_BYTES) this.#isOverHigh = true;
    return !this.#isOverHigh;
  }

  /** There are no windows: the socket is not read while its peer does not read. */
  releaseCredit(): void {}

  /** After an answer: the rest need not come. Within one: it can only break off. */
  reset(streamId: number, errorCode: number): void {
    if (errorCode === NO_ERROR || this.#open(streamId) === undefined) return;
    this.#isOver = true;
  }

  /** There are none; a connection that stays idle ends instead. */
  ping(): void {
    this.#idlePings = this.#exchange === undefined ? this.#idlePings + 1 : 0;
    if (this.#idlePings >= IDLE_PINGS_MAX) this.#isOver = true;
  }

  goAway(): void {
    this.#isLast = true;
  }

  abort(message: string): void {
    if (!this.#isOver) this.#refuse({ status: 408, message });
  }

  takeOutput(): readonly Uint8Array[] {
    const output = this.#output;
    this.#output = [];
    this.#outputBytes = 0;
    if (this.#isOverHigh) {
      this.#isOverHigh = false;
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
    return this.#reader.isInLine && this.#exchange?.isRequestDone !== true;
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
    return this.#isOver || (this.#isLast && this.#exchange === undefined);
  }

  #open(streamId: number): Exchange | undefined {
    const exchange = this.#exchange;
    const isOpen = !this.#isOver && exchange?.id === streamId &&
      !exchange.isAnswered;
    return isOpen ? exchange : undefined;
  }

  #answered(exchange: Exchange): void {
    exchange.isAnswered = true;
    if (exchange.isRequestDone) this.#forget();
    else this.#isOver = true;
  }

  /** The next request may have come already. */
  #forget(): void {
    this.#exchange = undefined;
    this.#read();
  }

  #write(bytes: Uint8Array): void {
    this.#output.push(bytes);
    this.#outputBytes += bytes.length;
  }
}

/** Its trailers have no place here; gRPC-Web has none. */
function isGrpc({ headers }: RequestHead): boolean {
  return headers.some(([name, value]) =>
    name === "content-type" && /^application\/grpc(?!-web)/i.test(value)
  );
}

const LINE_END = Buffer.from("\r\n");
const LAST_CHUNK = Buffer.from("0\r\n\r\n");
const CLOSES: HeaderList = [["connection", "close"]];
/** So that no client writes a request into a connection that just closes. */
const STAYS: HeaderList = [
  ["connection", "keep-alive"],
  ["keep-alive", `timeout=${IDLE_SAID_S}`],
];

/**
 * One answer as bytes of HTTP/1.1: its head, and its body in chunks unless the
 * head says how long it is. A client of HTTP/1.0 gets no chunks: its body ends with
 * the connection. Pure.
 */
class AnswerWriter {
  readonly #request: { readonly method: string; readonly version: Version };
  readonly #write: (bytes: Uint8Array) => void;
  #form: "head" | "plain" | "chunks" | "nothing" = "head";

  constructor(
    request: { readonly method: string; readonly version: Version },
    write: (bytes: Uint8Array) => void,
  ) {
    this.#request = request;
    this.#write = write;
  }

  get isStarted(): boolean {
    return this.#form !== "head";
  }

  head(
    headers: HeaderList,
    { endStream, isLast }: { endStream: boolean; isLast: boolean },
  ): void {
    const status = headers.find(([name]) => name === ":status")?.[1] ?? "500";
    const fields = headers.filter(([name]) => !name.startsWith(":"));
    const { method, version } = this.#request;
    const hasLength = fields.some(([name]) => name === "content-length");
    const isBare = status === "204" || status === "304";
    const isChunked = !hasLength && !isBare && !endStream && version === "1.1";
    if (isChunked) fields.push(["transfer-encoding", "chunked"]);
    else if (!hasLength && !isBare && endStream) {
      fields.push(["content-length", "0"]);
    }
    fields.push(...(isLast ? CLOSES : STAYS));
    const isEmpty = isBare || endStream || method === "HEAD";
    this.#form = isEmpty ? "nothing" : isChunked ? "chunks" : "plain";
    const lines = fields.map(([name, value]) => `${name}: ${value}\r\n`);
    const first = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}\r\n`;
    this.#write(Buffer.from(`${first}${lines.join("")}\r\n`, "latin1"));
  }

  /** The bytes go out by reference. */
  data(bytes: Uint8Array): void {
    if (bytes.length === 0 || this.#form === "nothing") return;
    if (this.#form === "plain") return this.#write(bytes);
    this.#write(Buffer.from(`${bytes.length.toString(16)}\r\n`));
    this.#write(bytes);
    this.#write(LINE_END);
  }

  end(): void {
    if (this.#form === "chunks") this.#write(LAST_CHUNK);
  }
}
