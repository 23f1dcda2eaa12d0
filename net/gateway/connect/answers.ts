/**
 * Writes the messages and the end of a call in the form that the client reads.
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
  STATUS,
  StatusError,
  statusFields,
} from "../../protocol/grpc/status.ts";
import type { ThrottledSink } from "../../protocol/grpc/types.ts";
import { sendResponse, UNBUFFERED } from "../../protocol/http/response.ts";
import type { HttpResponse } from "../../protocol/http/types.ts";
import type { HeaderList } from "../../protocol/http2/types.ts";
import type { JsonCodec } from "../../rpc/json_codec.ts";
import { httpStatusOf, jsonErrorOf } from "./connect_errors.ts";
import type { Format } from "./formats.ts";
import type { Scheduler } from "../../../core/env.ts";

const utf8 = new TextEncoder();
/** Flags of the last envelope: of Connect, and of gRPC-Web. */
const FLAG_END_STREAM = 0x02;
const FLAG_TRAILERS = 0x80;

export interface AnswerOptions {
  readonly path: string;
  readonly format: Format;
  readonly answer: HttpResponse;
  readonly codec: JsonCodec;
  readonly turns: Turns;
  readonly counts: Pick<CallCounts, "messagesSent">;
  /** In the head of the answer. */
  readonly headers: HeaderList;
}

export class CallAnswer implements ThrottledSink {
  readonly #options: AnswerOptions;
  #isStarted = false;
  #turn: Promise<void> | undefined;
  /** JSON that was written in this turn. */
  #turnBytes = 0;
  /** The handler must not go on, as nobody hears it. */
  #failure: StatusError | undefined;

  constructor(options: AnswerOptions) {
    this.#options = options;
  }

  /** The one answer of a unary call, and its end. */
  answerOnce(message: Uint8Array): void {
    const { format, answer, headers } = this.#options;
    if (format.form !== "unary") {
      this.send(message);
      return this.end(undefined);
    }
    sendResponse(answer, {
      status: 200,
      headers: [["content-type", format.contentType], ...headers],
      body: this.#encode(message),
    });
  }

  /** The end of the call; undefined for OK. */
  end(error: StatusError | undefined): void {
    this.#failure = error;
    const { format, answer, codec } = this.#options;
    if (answer.isClosed) return;
    if (error !== undefined && !this.#isStarted && isByStatus(format)) {
      return this.#refuse(error);
    }
    this.#start();
    switch (format.form) {
      case "connect_stream": {
        const end = error === undefined
          ? {}
          : { error: jsonErrorOf(error, codec) };
        this.#write(envelope(FLAG_END_STREAM, JSON.stringify(end)));
        break;
      }
      case "grpc_web":
        this.#write(envelope(FLAG_TRAILERS, trailersOf(error)));
        break;
      case "lines":
        if (error === undefined) break;
        this.#write(
          line(JSON.stringify({ error: jsonErrorOf(error, codec) })),
        );
        break;
      case "unary":
        break;
      default:
        unreachable(format.form);
    }
    answer.end();
  }

  send(message: Uint8Array): boolean {
    this.#start();
    const { format } = this.#options;
    const body = this.#encode(message);
    const framed = format.form === "lines" ? body : frameMessage(body);
    const hasRoom = this.#write(framed);
    if (format.codec !== "json") return hasRoom;
    this.#turnBytes += body.length;
    if (this.#turnBytes < LARGE_BYTES) return hasRoom;
    this.#turnBytes = 0;
    this.#turn = this.#options.turns.next();
    return false;
  }

  /** The envelope of all these forms is that of gRPC: no copy here either. */
  sendWithHeadroom(buffer: Uint8Array, start: number): boolean {
    const { format } = this.#options;
    if (format.codec === "json") return this.send(buffer.subarray(start));
    this.#start();
    this.#options.counts.messagesSent += 1;
    const length = buffer.length - start;
    writePrefix(buffer, { start, length, encoding: "plain" });
    return this.#write(buffer.subarray(start - PREFIX_SIZE_BYTES));
  }

  #write(bytes: Uint8Array): boolean {
    const { format, answer } = this.#options;
    return answer.write(format.isText ? toWebText(bytes) : bytes);
  }

  hasCapacity(): boolean {
    if (this.#failure !== undefined) throw this.#failure;
    return this.#turn === undefined && this.#options.answer.hasCapacity();
  }

  async drained(): Promise<void> {
    await this.#turn;
    this.#turn = undefined;
    await this.#options.answer.drained();
  }

  #start(): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    const { format, answer, headers } = this.#options;
    answer.start(200, [
      ["content-type", format.contentType],
      ...UNBUFFERED,
      ...headers,
    ]);
  }

  #refuse(error: StatusError): void {
    const { answer, codec, headers } = this.#options;
    sendResponse(answer, {
      status: httpStatusOf(error),
      headers: [["content-type", "application/json"], ...headers],
      body: utf8.encode(`${JSON.stringify(jsonErrorOf(error, codec))}\n`),
    });
  }

  #encode(message: Uint8Array): Uint8Array {
    const { format, path, codec, counts } = this.#options;
    counts.messagesSent += 1;
    if (format.codec === "proto") return message;
    const json = codec.answerTo(path, message);
    // At a terminal the prompt is to be below it.
    return format.form === "connect_stream" ? utf8.encode(json) : line(json);
  }
}

function isByStatus({ form }: Format): boolean {
  return form === "unary" || form === "lines";
}

function line(text: string): Uint8Array {
  return utf8.encode(`${text}\n`);
}

function envelope(flags: number, text: string): Uint8Array {
  const framed = frameMessage(utf8.encode(text));
  framed[0] = flags;
  return framed;
}

function trailersOf(error: StatusError | undefined): string {
  if (error === undefined) return "grpc-status: 0\r\n";
  return statusFields(error).map(([name, value]) => `${name}: ${value}\r\n`)
    .join("");
}

/**
 * One part of an answer in the text mode of gRPC-Web, which is base64 (PROTOCOL-WEB.md,
 * "Text-encoded streams"); it can be read as soon as it is there.
 */
function toWebText(bytes: Uint8Array): Uint8Array {
  const { buffer, byteOffset, length } = bytes;
  return Buffer.from(
    Buffer.from(buffer, byteOffset, length).toString("base64"),
  );
}

/**
 * The sender may flush at any byte, so padding can stand in the middle and does not
 * end the text. @throws StatusError INVALID_ARGUMENT for anything else than base64.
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
    "Cannot read the request: the body of application/grpc-web-text is base64, with padding",
  );
}

const BASE64 = /^[A-Za-z0-9+/]+={0,2}$/;

/** Less is no work, in one message or in many. */
const LARGE_BYTES = 16 * 1024;
/** Of one message in JSON: each is an object, however small. */
export const RECORDS_MAX = 1_000;
/** Of the records in one message of a stream: about a millisecond. */
export const BATCH_BYTES_MAX = 64 * 1024;

/**
 * JSON costs the thread that all share some milliseconds a message: after a large one
 * the next one waits for its turn, and other work goes on in between.
 */
export class Turns {
  readonly #scheduler: Scheduler;
  #last: Promise<void> = Promise.resolve();

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** One after another, each in a turn of the event loop of its own. */
  next(): Promise<void> {
    return this.#last = this.#last.then(() =>
      new Promise((resolve) => this.#scheduler.after(0, resolve))
    );
  }
}
