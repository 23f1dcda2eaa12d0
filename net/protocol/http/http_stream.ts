/**
 * A plain request over HTTP/1.1 or HTTP/2. For the connection of net/protocol/grpc it is a
 * stream with the same limits of number, time and memory as a gRPC call.
 */
import { EMPTY_BYTES } from "../../../core/bytes.ts";
import {
  type Arrival,
  type ConnectionHost,
  type ConnectionStream,
  isLate,
  LOOK_MS,
  type OpenHttp,
} from "../grpc/connection_host.ts";
import { END_STREAM, MORE_FOLLOWS } from "../grpc/framing.ts";
import { STATUS, StatusError } from "../grpc/status.ts";
import { StreamLifecycle } from "../grpc/stream_lifecycle.ts";
import type { ResponseReservation } from "../grpc/types.ts";
import { isFieldValue } from "../../../core/field_text.ts";
import { type HeaderList, INTERNAL_ERROR } from "../http2/mod.ts";
import { answerText, answerWhole, headerOf, splitTarget } from "./answer.ts";
import {
  type Coding,
  codingIn,
  CODINGS,
  decode,
  plainBytesIn,
} from "./content_coding.ts";
import type {
  DecodeResult,
  HttpHead,
  HttpResponse,
  HttpRoute,
  HttpRouter,
} from "./types.ts";

const FIRST_BYTES = 1_024;

/**
 * Collects the body of a request up to its bound, and says when it comes in too
 * slowly.
 */
class RequestBody {
  readonly #bytesMax: number;
  readonly #firstBytes: number;
  readonly #arrival: Arrival;
  #buffer = new Uint8Array(0);
  #length = 0;

  /** `expectedBytes`: the first bytes allocate room for all. */
  constructor(
    options: { bytesMax: number; nowMs: number; expectedBytes?: number },
  ) {
    this.#bytesMax = options.bytesMax;
    this.#firstBytes = options.expectedBytes ?? FIRST_BYTES;
    this.#arrival = { sinceMs: options.nowMs, bytes: 0 };
  }

  /** Memory that it takes. */
  get heldBytes(): number {
    return this.#buffer.length;
  }

  isLate(nowMs: number): boolean {
    return isLate(this.#arrival, nowMs);
  }

  /** Copies the bytes; "too_large": the body is refused, and nothing kept of it. */
  add(bytes: Uint8Array): "taken" | "too_large" {
    this.#arrival.bytes += bytes.length;
    const length = this.#length + bytes.length;
    if (length > this.#bytesMax) {
      this.drop();
      return "too_large";
    }
    if (length > this.#buffer.length) this.#grow(length);
    this.#buffer.set(bytes, this.#length);
    this.#length = length;
    return "taken";
  }

  /** Memory follows what came, not what a head announces. */
  #grow(length: number): void {
    const doubled = Math.max(this.#firstBytes, this.#buffer.length * 2, length);
    const larger = new Uint8Array(Math.min(doubled, this.#bytesMax));
    larger.set(this.#buffer.subarray(0, this.#length));
    this.#buffer = larger;
  }

  whole(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  drop(): void {
    this.#buffer = new Uint8Array(0);
    this.#length = 0;
  }
}

const TOO_LONG = "The request is too long";
/** What an open request costs beside its body: measured, with its handler. */
const REQUEST_OVERHEAD_BYTES = 64 * 1024;

/** Each 401 says how to identify (RFC 9110 section 15.5.2, RFC 6750 section 3). */
const CHALLENGE: HeaderList = [["www-authenticate", 'Bearer realm="proglog"']];

export interface HttpOptions {
  readonly router: HttpRouter;
  /** In the head of every answer, also of those that come before a handler. */
  readonly answerHeaders?: (head: HttpHead) => HeaderList;
  /**
   * Throws where nobody can tell who asks. A body is decompressed only after it: of
   * little that a stranger sends that would be much work.
   */
  readonly identify?: (head: HttpHead) => void;
  /** The Date of an answer. */
  readonly date: () => string;
  /** Counts decompressed bytes, which are garbage soon. */
  readonly onBytes?: (count: number) => void;
  /** A handler failed in a way that it had no answer for. */
  readonly onError: (error: unknown, path: string) => void;
}

/** For `GrpcServer`: takes the requests that are not of gRPC. */
export function httpStreams(options: HttpOptions): OpenHttp {
  return (host, request) => new HttpStream(host, options, request);
}

class HttpStream implements ConnectionStream, HttpResponse {
  readonly streamId: number;
  readonly #host: ConnectionHost;
  readonly #lifecycle: StreamLifecycle;
  readonly #options: HttpOptions;
  readonly #head: HttpHead;
  readonly #route: HttpRoute;
  readonly #body: RequestBody;
  /** Decompressed so far, of the body or of a message in it. */
  #plain: RequestBody | undefined;
  #isRequestDone = false;
  #isStarted = false;
  #waiting: PromiseWithResolvers<void> | undefined;

  constructor(
    host: ConnectionHost,
    options: HttpOptions,
    request: { readonly streamId: number; readonly headers: HeaderList },
  ) {
    this.streamId = request.streamId;
    this.#host = host;
    this.#lifecycle = new StreamLifecycle(host, this);
    this.#options = options;
    this.#head = headOf(host, request.headers);
    this.#route = options.router(this.#head);
    const { bodyBytesMax: bytesMax } = this.#route;
    this.#body = new RequestBody({ bytesMax, nowMs: host.nowMs });
    this.#account();
  }

  // What the connection tells.

  data(bytes: Uint8Array, creditBytes: number): void {
    this.#host.machine.releaseCredit(this.streamId, creditBytes);
    this.#host.wake();
    if (this.isClosed || this.#lifecycle.isRunning) return;
    if (this.#body.add(bytes) === "too_large") {
      // What is refused by its head needs no body.
      return this.#route.bodyBytesMax === 0
        ? this.#run(EMPTY_BYTES)
        : this.#refuse(413, TOO_LONG);
    }
    this.#account();
  }

  /** Answers "Expect: 100-continue" where a body follows, or refuses a longer body. */
  begin({ endStream }: { readonly endStream: boolean }): void {
    if (endStream) return;
    const { bodyBytesMax } = this.#route;
    const length = Number(headerOf(this.#head, "content-length") ?? 0);
    if (bodyBytesMax > 0 && length > bodyBytesMax) {
      return this.#refuse(413, TOO_LONG);
    }
    const expected = headerOf(this.#head, "expect")?.toLowerCase();
    if (expected !== "100-continue") return;
    // Also where the answer is known: Java 17 waits for ever if it comes instead.
    this.#host.machine.sendContinue(this.streamId);
    this.#host.wake();
  }

  requestEnded(): void {
    this.#isRequestDone = true;
    if (this.isClosed || this.#lifecycle.isRunning) return;
    if (this.#host.inbound.isExhausted) return this.evict();
    const body = this.#body.whole();
    if (body.length === 0) return this.#run(body);
    const coding = codingIn(this.#head.headers, "content-encoding");
    if (coding === "identity") return this.#run(body);
    if (coding === "unknown") return this.#refuseCoding();
    const stranger = this.#strangerProblem();
    if (stranger !== undefined) return this.#refuse(401, stranger);
    this.#decodeBody(body, coding).catch((error) => this.#failed(error));
  }

  #strangerProblem(): string | undefined {
    try {
      this.#options.identify?.(this.#head);
      return undefined;
    } catch (error) {
      return error instanceof Error ? error.message : String(error);
    }
  }

  async #decodeBody(body: Uint8Array, coding: Coding): Promise<void> {
    const plain = await this.decode(body, coding, this.#route.bodyBytesMax);
    this.#body.drop();
    if (plain.ok) this.#run(plain.bytes);
    else if (plain.reason === "too_large") this.#refuse(413, TOO_LONG);
    else this.#refuse(400, `The body is not ${coding}, or not all of it`);
  }

  async decode(
    bytes: Uint8Array,
    coding: Coding,
    bytesMax: number,
  ): Promise<DecodeResult> {
    const expectedBytes = plainBytesIn(bytes, coding);
    const { nowMs } = this.#host;
    const plain = new RequestBody({ bytesMax, nowMs, expectedBytes });
    this.#plain = plain;
    let doneBytes = 0;
    const take = (piece: Uint8Array) => {
      doneBytes += piece.length;
      this.#options.onBytes?.(piece.length);
      const isTaken = !this.isClosed && plain.add(piece) === "taken";
      this.#account();
      return isTaken;
    };
    const end = await this.#host.inflater.inTurn({
      run: () => decode(bytes, coding, take),
      isWanted: () => !this.isClosed,
      doneBytes: () => doneBytes,
    });
    if (this.failure !== undefined) throw this.failure;
    if (end === "whole") {
      // A getter, so that the result does not refer to the buffer after `#close`. The
      // promise of a queued request is in the old generation, and would keep the
      // buffer alive until the next full garbage collection.
      return {
        ok: true,
        get bytes() {
          return plain.whole();
        },
      };
    }
    return { ok: false, reason: end === "stopped" ? "too_large" : "corrupt" };
  }

  #run(body: Uint8Array): void {
    if (this.isClosed) return;
    this.#lifecycle.markRunning();
    try {
      this.#route.handle(body, this).then(
        () => this.end(),
        (error) => this.#failed(error),
      );
    } catch (error) {
      this.#failed(error);
    }
  }

  writable(): void {
    this.#waiting?.resolve();
    this.#waiting = undefined;
  }

  abort(error: StatusError): void {
    this.#isRequestDone = true;
    this.#close(error);
  }

  expire(nowMs: number): number {
    if (this.#isRequestDone) return Infinity;
    if (this.#body.isLate(nowMs)) {
      this.#refuse(408, "The request did not come in whole in time");
    }
    return nowMs + LOOK_MS;
  }

  get reclaimableBytes(): number {
    return this.#lifecycle.reclaimableBytes;
  }

  evict(): void {
    if (this.#lifecycle.isRunning) return;
    this.#refuse(503, "The node has no memory to spare for the request");
  }

  // What the handler does.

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

  reserveResponse(bytes: number): Promise<ResponseReservation> {
    return this.#host.answers.reserve(this, bytes);
  }

  start(status: number, headers: HeaderList): void {
    if (this.isClosed) return;
    const { date, answerHeaders } = this.#options;
    const head: HeaderList = [
      [":status", String(status)],
      ["date", date()],
      ...headers,
      ...(status === 401 ? CHALLENGE : []),
      ...(answerHeaders?.(this.#head) ?? []),
    ];
    checkValues(head);
    this.#isStarted = true;
    this.#host.machine.sendHeaders(this.streamId, head, MORE_FOLLOWS);
    this.#host.wake();
  }

  write(bytes: Uint8Array): boolean {
    if (this.isClosed) return false;
    // The answer to HEAD is that to GET without its body (RFC 9110 section 9.3.2).
    if (this.#head.method === "HEAD") return true;
    const { machine } = this.#host;
    const hasCapacity = machine.sendData(this.streamId, bytes, MORE_FOLLOWS);
    this.#host.wake();
    return hasCapacity;
  }

  hasCapacity(): boolean {
    if (this.failure !== undefined) throw this.failure;
    return this.#host.machine.hasCapacity(this.streamId);
  }

  drained(): Promise<void> {
    if (this.failure !== undefined) return Promise.reject(this.failure);
    if (this.hasCapacity()) return Promise.resolve();
    this.#waiting ??= Promise.withResolvers<void>();
    return this.#waiting.promise;
  }

  end(): void {
    if (this.isClosed) return;
    const { machine } = this.#host;
    machine.sendData(this.streamId, EMPTY_BYTES, END_STREAM);
    if (!this.#isRequestDone) this.#host.refuseRest(this.streamId);
    this.#close();
  }

  #refuse(status: number, text: string): void {
    if (this.isClosed) return;
    answerText(this, status, text);
  }

  #refuseCoding(): void {
    answerWhole(this, {
      status: 415,
      headers: [
        ["content-type", "text/plain; charset=utf-8"],
        ["accept-encoding", CODINGS],
      ],
      body: new TextEncoder().encode(
        `Cannot read this Content-Encoding: send ${CODINGS} or none\n`,
      ),
    });
  }

  #failed(error: unknown): void {
    if (this.isClosed) return;
    this.#options.onError(error, this.#head.path);
    if (!this.#isStarted) return this.#refuse(500, "The server failed");
    this.#host.machine.reset(this.streamId, INTERNAL_ERROR);
    this.#close(new StatusError(STATUS.INTERNAL, "The handler failed"));
  }

  #account(): void {
    this.#lifecycle.setHeldBytes(
      REQUEST_OVERHEAD_BYTES + this.#body.heldBytes +
        (this.#plain?.heldBytes ?? 0),
    );
  }

  #close(failure?: StatusError): void {
    if (this.isClosed) return;
    this.#lifecycle.close(failure);
    if (failure !== undefined) this.#waiting?.reject(failure);
    this.#body.drop();
    this.#plain?.drop();
    this.#host.wake();
  }
}

/** Before anything is encoded, of which the client then has no part. */
function checkValues(headers: HeaderList): void {
  const wrong = headers.find(([, value]) => !isFieldValue(value));
  if (wrong === undefined) return;
  throw new Error(`Cannot send ${wrong[0]}: its value is no header text`);
}

function headOf({ peer }: ConnectionHost, headers: HeaderList): HttpHead {
  const method = headerOf({ headers }, ":method") ?? "";
  const target = splitTarget(headerOf({ headers }, ":path") ?? "");
  return { method, ...target, headers, peer };
}
