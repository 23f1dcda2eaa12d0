/**
 * The methods of gRPC for who speaks HTTP: Connect with JSON or protobuf, and
 * gRPC-Web, over HTTP/1.1 and HTTP/2 (connectrpc.com/docs/protocol). The same
 * handlers, permissions and errors; unary and server-streaming.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import { MessageDecoder } from "../../protocol/grpc/framing.ts";
import { type CallHooks, runCall } from "../../protocol/grpc/run_call.ts";
import { STATUS, StatusError } from "../../protocol/grpc/status.ts";
import { parseTimeout } from "../../protocol/grpc/request_head.ts";
import type { CountedMethod } from "../../protocol/grpc/call_times.ts";
import { getHeader, textRoute } from "../../protocol/http/response.ts";
import { CODINGS, parseCoding } from "../../protocol/http/content_coding.ts";
import type {
  HttpHead,
  HttpResponse,
  HttpRoute,
  HttpRouter,
} from "../../protocol/http/types.ts";
import { JsonCodec } from "../../rpc/json_codec.ts";
import { CallAnswer, fromWebText, Turns } from "./answers.ts";
import { ConnectCall } from "./connect_call.ts";
import { type Form, type Format, formatOf, KNOWN_TYPES } from "./formats.ts";

export interface ConnectOptions extends CallHooks {
  /** Calls are counted with those of gRPC. */
  readonly methods: () => ReadonlyMap<string, CountedMethod>;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly messageSizeMaxBytes: number;
}

type Callable = Exclude<CountedMethod, { kind: "bidi" }>;

export function connectRouter(options: ConnectOptions): HttpRouter {
  const codec = new JsonCodec();
  const turns = new Turns(options.scheduler);
  return (head) => {
    const method = options.methods().get(head.path);
    if (method === undefined) {
      return textRoute(404, `There is nothing at ${head.path}`);
    }
    if (method.kind === "bidi") {
      return textRoute(501, `${head.path} takes a client of gRPC`);
    }
    if (head.method !== "POST") {
      return textRoute(405, "Calls are made by POST", [["allow", "POST"]]);
    }
    const format = formatOf(head, method.kind);
    if (format === undefined) return unknownType(head);
    return new ConnectMethod({
      ...options,
      head,
      method,
      format,
      codec,
      turns,
    });
  };
}

function unknownType(head: HttpHead): HttpRoute {
  const type = getHeader(head, "content-type") ?? "";
  return textRoute(
    415,
    `Cannot read content-type "${type.slice(0, 100)}" for ${head.path}`,
    [["accept-post", KNOWN_TYPES]],
  );
}

/** Which fields tell how the request is compressed, and what we read of that. */
const CODING_FIELDS: Readonly<Record<Form, readonly [string, string]>> = {
  unary: ["content-encoding", "accept-encoding"],
  lines: ["content-encoding", "accept-encoding"],
  connect_stream: ["connect-content-encoding", "connect-accept-encoding"],
  grpc_web: ["grpc-encoding", "grpc-accept-encoding"],
};

interface MethodOptions extends ConnectOptions {
  readonly head: HttpHead;
  readonly method: Callable;
  readonly format: Format;
  readonly codec: JsonCodec;
  readonly turns: Turns;
}

class ConnectMethod implements HttpRoute {
  readonly #options: MethodOptions;
  readonly bodyBytesMax: number;
  readonly #coding: ReturnType<typeof parseCoding>;

  constructor(options: MethodOptions) {
    this.#options = options;
    const { method, messageSizeMaxBytes, format, head } = options;
    this.#coding = parseCoding(head.headers, CODING_FIELDS[format.form][0]);
    const messageBytesMax = Math.min(
      method.requestBytesMax ?? messageSizeMaxBytes,
      messageSizeMaxBytes,
    );
    // Base64 takes four bytes for three; names and an envelope come on top.
    const growth = format.codec === "json" || format.isText ? 4 / 3 : 1;
    this.bodyBytesMax = this.#coding === "unknown"
      ? 0
      : Math.ceil(messageBytesMax * growth) + 1024;
  }

  async handle(body: Uint8Array, answer: HttpResponse): Promise<void> {
    const { head, method, format, codec, turns } = this.#options;
    const out = new CallAnswer({
      path: head.path,
      format,
      answer,
      codec,
      turns,
      headers: this.#coding === "unknown"
        ? [[CODING_FIELDS[format.form][1], CODINGS]]
        : [],
      counts: method.counts,
    });
    const time = this.#timeOf(answer);
    const call = new ConnectCall(head, answer, {
      ...time,
      codec: format.codec,
    });
    const run = () => this.#run(body, { call, out, answer });
    await runCall(
      this.#options,
      method,
      call,
      () => Promise.race([run(), time.passed]),
    ).catch((error: StatusError) => {
      time.leave(error);
      out.end(error);
    }).finally(time.cancel);
  }

  async #run(
    body: Uint8Array,
    { call, out, answer }: {
      readonly call: ConnectCall;
      readonly out: CallAnswer;
      readonly answer: HttpResponse;
    },
  ): Promise<void> {
    const { method } = this.#options;
    const request = await this.#requestIn(body, answer);
    if (method.kind === "unary") {
      out.answerOnce(await method.handle(request, call));
    } else {
      await method.handle(request, out, call);
      out.end(undefined);
    }
  }

  async #requestIn(
    body: Uint8Array,
    answer: HttpResponse,
  ): Promise<Uint8Array> {
    const { format, head, codec } = this.#options;
    if (this.#coding === "unknown") throw unknownCoding(format);
    const isFramed = format.form === "connect_stream" ||
      format.form === "grpc_web";
    const message = isFramed
      ? await this.#onlyMessage(
        format.isText ? fromWebText(body) : body,
        answer,
      )
      : body;
    return format.codec === "json"
      ? codec.requestFrom(head.path, message)
      : message;
  }

  async #onlyMessage(
    body: Uint8Array,
    answer: HttpResponse,
  ): Promise<Uint8Array> {
    const decoder = new MessageDecoder(this.bodyBytesMax);
    const message = decoder.next(body);
    const isOne = message !== undefined && decoder.next() === undefined &&
      decoder.partialBytes === 0;
    if (!isOne) throw unreadable("it is not one message in an envelope");
    if (decoder.encoding === "plain" || message.length === 0) return message;
    const coding = this.#coding;
    if (coding === "identity" || coding === "unknown") {
      throw unreadable("it is compressed, and no header field says how");
    }
    const plain = await answer.decode(message, coding, this.bodyBytesMax);
    if (plain.ok) return plain.bytes;
    if (plain.reason === "corrupt") throw unreadable(`it is not ${coding}`);
    throw new StatusError(
      STATUS.RESOURCE_EXHAUSTED,
      `Cannot receive a message that decompresses to over ${this.bodyBytesMax} bytes`,
    );
  }

  /** Ends with the client, or with the deadline that it gave. */
  #timeOf(answer: HttpResponse) {
    const { clock, scheduler, head } = this.#options;
    const timeoutMs = timeoutIn(head);
    const abort = new AbortController();
    const passed = Promise.withResolvers<never>();
    const leave = (error: unknown) => abort.abort(error);
    const gone = () => leave(answer.signal.reason);
    if (answer.signal.aborted) gone();
    else answer.signal.addEventListener("abort", gone, { once: true });
    const stop = timeoutMs === undefined ? undefined : scheduler.after(
      timeoutMs,
      () => {
        const error = new StatusError(
          STATUS.DEADLINE_EXCEEDED,
          "Deadline exceeded",
        );
        leave(error);
        passed.reject(error);
      },
    );
    return {
      deadlineMs: timeoutMs === undefined
        ? undefined
        : clock.monotonicMs() + timeoutMs,
      signal: abort.signal,
      passed: passed.promise,
      leave,
      cancel: () => {
        stop?.();
        answer.signal.removeEventListener("abort", gone);
      },
    };
  }
}

function unreadable(why: string): StatusError {
  return new StatusError(
    STATUS.INVALID_ARGUMENT,
    `Cannot read the request: ${why}`,
  );
}

function unknownCoding({ form }: Format): StatusError {
  return new StatusError(
    STATUS.UNIMPLEMENTED,
    `Cannot read this ${CODING_FIELDS[form][0]}: send ${CODINGS} or none`,
  );
}

/** Connect says milliseconds; gRPC-Web what gRPC says. */
function timeoutIn(head: HttpHead): number | undefined {
  const connect = getHeader(head, "connect-timeout-ms");
  if (connect !== undefined && /^\d{1,10}$/.test(connect)) {
    return Math.min(Number(connect), TIMEOUT_MAX_MS);
  }
  const grpc = getHeader(head, "grpc-timeout");
  const timeoutMs = grpc === undefined ? undefined : parseTimeout(grpc);
  return timeoutMs && Math.min(timeoutMs, TIMEOUT_MAX_MS);
}

/** What a timer takes. */
const TIMEOUT_MAX_MS = 2 ** 31 - 1;
