/** PUT, POST and DELETE of a stream (Durable Streams 1.0, sections 5.1 to 5.3). */
import { unreachable } from "../../../core/assert.ts";
import { getHeader } from "../../protocol/http/response.ts";
import type { HttpHead, HttpResponse } from "../../protocol/http/types.ts";
import type { HeaderList } from "../../protocol/http2/types.ts";
import { messagesOf } from "./bodies.ts";
import type { AppendRefusal, StreamStore } from "./store.ts";
import {
  closesIn,
  GUARDS,
  isSameSettings,
  isSameType,
  placeHeaders,
  producerIn,
  Refusal,
  settingsIn,
  typeIn,
} from "./headers.ts";

export interface StreamRequest {
  readonly store: StreamStore;
  /** Of the stream. */
  readonly name: string;
  readonly head: HttpHead;
  readonly body: Uint8Array;
  readonly answer: HttpResponse;
}

/** An answer that has no body. */
export function answerEmpty(
  answer: HttpResponse,
  status: number,
  headers: HeaderList,
): void {
  const length: HeaderList = status === 204 || status === 304
    ? []
    : [["content-length", "0"]];
  answer.start(status, [...GUARDS, ...headers, ...length]);
}

export async function createStream(
  { store, name, head, body, answer }: StreamRequest,
): Promise<void> {
  if (head.headers.some(([name]) => name.startsWith("stream-fork"))) {
    throw new Refusal(
      501,
      "This server has no forks: the records of a log belong to it alone. Read the stream and append its messages to a new one",
    );
  }
  const settings = settingsIn(head);
  const { contentType } = settings;
  const closes = closesIn(head);
  const messages = messagesOf(body, { contentType, empty: "allowed" });
  const { kind, stream } = await store.create(name, settings, {
    messages,
    closes,
  });
  const isSame = isSameSettings(stream, settings) && stream.isClosed === closes;
  if (kind === "exists" && !isSame) {
    throw new Refusal(
      409,
      "There is a stream of this name with other settings",
    );
  }
  answerEmpty(answer, kind === "created" ? 201 : 200, [
    ["content-type", stream.contentType],
    ...(kind === "created" ? [["location", urlOf(head)] as const] : []),
    ...placeHeaders(stream),
  ]);
}

/** Without the host where the request does not name it. */
function urlOf(head: HttpHead): string {
  const host = getHeader(head, ":authority") ?? getHeader(head, "host");
  return host
    ? `${getHeader(head, ":scheme")}://${host}${head.path}`
    : head.path;
}

export async function appendToStream(
  { store, name, head, body, answer }: StreamRequest,
): Promise<void> {
  const producer = producerIn(head);
  const closes = closesIn(head);
  if (body.length === 0 && !closes) {
    throw new Refusal(400, "An append has a body");
  }
  const stream = await store.find(name, "look");
  if (stream === undefined) throw notFound();
  const contentType = typeIn(head);
  if (body.length > 0 && contentType === undefined) {
    throw new Refusal(400, "An append has the Content-Type of its stream");
  }
  const isOther = body.length > 0 &&
    !isSameType(contentType ?? "", stream.contentType);
  if (isOther && !stream.isClosed) {
    throw new Refusal(409, `The stream has ${stream.contentType}`);
  }
  const result = await store.append(name, {
    messages: isOther ? [] : messagesOf(body, {
      contentType: stream.contentType,
      empty: "refused",
    }),
    closes,
    writerSequence: getHeader(head, "stream-seq"),
    producer,
  });
  if (result.kind !== "appended") {
    throw refusalOf(result, producer?.sequence ?? 0);
  }
  const isNew = producer !== undefined && result.when === "now" &&
    body.length > 0;
  answerEmpty(answer, isNew ? 200 : 204, [
    ...placeHeaders(result.stream),
    ...(producer === undefined ? [] : [
      ["producer-epoch", String(producer.epoch)],
      ["producer-seq", String(result.producerSequence ?? producer.sequence)],
    ] as const),
  ]);
}

/** Returns the response to a rejected append whose Producer-Seq was `received`. */
export function refusalOf(result: AppendRefusal, received: number): Refusal {
  switch (result.kind) {
    case "not_found":
      return notFound();
    case "closed":
      return new Refusal(
        409,
        "The stream is closed",
        placeHeaders(result.stream),
      );
    case "wrong_generation":
      return new Refusal(
        409,
        "The stream is a resumable answer: only its writer can append to it",
      );
    case "wrong_offset":
      return new Refusal(409, "The stream does not end at the expected offset");
    case "old_writer_sequence":
      return new Refusal(409, "Stream-Seq is not above the last one");
    case "old_epoch":
      return new Refusal(403, "Another producer has taken the place", [
        ["producer-epoch", String(result.epoch)],
      ]);
    case "epoch_begins_late":
      return new Refusal(400, "An epoch begins with Producer-Seq 0");
    case "gap":
      return new Refusal(409, `Producer-Seq ${result.expected} comes next`, [
        ["producer-expected-seq", String(result.expected)],
        ["producer-received-seq", String(received)],
      ]);
    default:
      return unreachable(result);
  }
}

export async function deleteStream(
  { store, name, answer }: StreamRequest,
): Promise<void> {
  if (await store.delete(name) === "not_found") throw notFound();
  answerEmpty(answer, 204, []);
}

export function notFound(): Refusal {
  return new Refusal(404, "There is no such stream");
}
