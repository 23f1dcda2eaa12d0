/** GET and HEAD of a stream: what is there, and what comes (sections 5.4 to 5.7). */
import type { Clock, Scheduler } from "../../../core/env.ts";
import { sendResponse, UNBUFFERED } from "../../protocol/http/response.ts";
import type { HeaderField } from "../../protocol/http2/types.ts";
import { bodyOf } from "./bodies.ts";
import { isForOtherStream, nextCursor } from "./live_cursor.ts";
import { controlEvent, dataEvent, encodeMessages, isText } from "./sse.ts";
import type { StreamInfo } from "./store.ts";
import { TextChunks } from "./text_chunks.ts";
import {
  GUARDS,
  hasTag,
  isJson,
  offsetIn,
  placeHeaders,
  Refusal,
} from "./headers.ts";
import { answerEmpty, notFound, type StreamRequest } from "./write.ts";

export interface LiveOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** How long a request without news waits. */
  readonly pollMs: number;
  /** After this a client of events comes again, maybe to another server. */
  readonly eventsMs: number;
}

const READ_BYTES_MAX = 1024 * 1024;

export async function lookAtStream(
  { store, name, answer }: StreamRequest,
): Promise<void> {
  const stream = await store.find(name, "look");
  if (stream === undefined) throw notFound();
  const { ttlSeconds, expiresAt } = stream;
  const ends: HeaderField[] = [];
  if (ttlSeconds !== undefined) ends.push(["stream-ttl", String(ttlSeconds)]);
  if (expiresAt !== undefined) ends.push(["stream-expires-at", expiresAt]);
  // Without a length: that of GET is another one.
  answer.start(200, [
    ...GUARDS,
    ["content-type", stream.contentType],
    ["cache-control", "no-store"],
    ...placeHeaders(stream),
    ...ends,
  ]);
}

/** What the query asks for. */
interface Place {
  readonly stream: StreamInfo;
  readonly from: number;
  readonly isNow: boolean;
  readonly cursor: string | undefined;
}

export async function readStream(
  request: StreamRequest,
  live: LiveOptions,
): Promise<void> {
  const { store, name, head } = request;
  const query = new URLSearchParams(head.query);
  const offsets = query.getAll("offset");
  const mode = query.get("live");
  if (offsets.length > 1) throw new Refusal(400, "One offset is enough");
  const [offset] = offsets;
  if (mode !== null && offset === undefined) {
    throw new Refusal(400, "Who waits for news says from where");
  }
  const stream = await store.find(name, "use");
  const cursor = query.get("cursor") ?? undefined;
  const isResumed = ![undefined, "-1", "now"].includes(offset);
  if (isResumed && isForOtherStream(cursor, stream)) throw streamGone();
  if (stream === undefined) throw notFound();
  const place = {
    stream,
    from: offsetIn(offset ?? "-1", stream),
    isNow: offset === "now",
    cursor,
  };
  if (mode === null) return await catchUp(request, place);
  if (mode === "long-poll") return await longPoll(request, place, live);
  if (mode === "sse") return await events(request, place, live);
  throw new Refusal(400, "live is long-poll or sse");
}

async function catchUp(
  request: StreamRequest,
  place: Place,
  more: readonly HeaderField[] = [],
): Promise<void> {
  const { store, name, head, answer } = request;
  const { stream, from, isNow } = place;
  const range = { from, bytesMax: READ_BYTES_MAX, id: stream.id };
  const messages = await store.read(name, range);
  const nextOffset = from + messages.length;
  const isUpToDate = nextOffset >= stream.nextOffset;
  const isClosed = stream.isClosed && isUpToDate;
  const end = isClosed ? ":closed" : "";
  const etag = `"${stream.id}:${from}:${nextOffset}${end}"`;
  const headers: HeaderField[] = [
    ...placeHeaders({ ...stream, nextOffset, isClosed }),
    ...(isUpToDate ? [["stream-up-to-date", "true"] as const] : []),
    ...(isNow ? [] : [["etag", etag] as const]),
    [
      "cache-control",
      isNow ? "no-store" : "private, max-age=0, must-revalidate",
    ],
    ...more,
  ];
  if (!isNow && hasTag(head, etag)) {
    return answerEmpty(answer, 304, headers);
  }
  sendResponse(answer, {
    status: 200,
    headers: [["content-type", stream.contentType], ...GUARDS, ...headers],
    body: bodyOf(messages, stream.contentType),
  });
}

async function longPoll(
  request: StreamRequest,
  place: Place,
  live: LiveOptions,
): Promise<void> {
  const { store, name, answer } = request;
  const { from } = place;
  if (from >= place.stream.nextOffset && !place.stream.isClosed) {
    await untilChanged(request, from, live.pollMs, live);
  }
  if (answer.isClosed) return;
  const stream = await store.find(name, "look");
  if (stream?.id !== place.stream.id) throw streamGone();
  const nowMs = live.clock.wallMs();
  const cursor = nextCursor(stream, { given: place.cursor, nowMs });
  if (stream.nextOffset > from) {
    return await catchUp(request, { ...place, stream, isNow: false }, [
      ["stream-cursor", cursor],
    ]);
  }
  answerEmpty(answer, 204, [
    ...placeHeaders(stream),
    ["stream-up-to-date", "true"],
    ["stream-cursor", cursor],
    ["cache-control", "no-store"],
  ]);
}

async function events(
  request: StreamRequest,
  place: Place,
  live: LiveOptions,
): Promise<void> {
  const { store, name, answer } = request;
  const { contentType, lowestOffset } = place.stream;
  const chunks = isText(contentType) && !isJson(contentType)
    ? await TextChunks.resume(store, { name, from: place.from, lowestOffset })
    : undefined;
  const untilMs = live.clock.monotonicMs() + live.eventsMs;
  answer.start(200, [
    ["content-type", "text/event-stream"],
    ["cache-control", "no-cache"],
    ...UNBUFFERED,
    ...GUARDS,
    ...(isText(contentType)
      ? []
      : [["stream-sse-data-encoding", "base64"] as const]),
  ]);
  const { id } = place.stream;
  const nowMs = live.clock.wallMs();
  const cursor = nextCursor(place.stream, { given: place.cursor, nowMs });
  let { from } = place;
  let stream: StreamInfo | undefined = place.stream;
  // If the stream or the next message is gone, the client's next request gets the error.
  while (stream?.id === id && from >= stream.lowestOffset && !answer.isClosed) {
    const range = { from, bytesMax: READ_BYTES_MAX, id };
    const messages = await store.read(name, range);
    from += messages.length;
    const isUpToDate = from >= stream.nextOffset;
    const isClosed = isUpToDate && stream.isClosed;
    const data = chunks?.decode(messages, { isLast: isClosed }) ??
      encodeMessages(messages, contentType);
    if (data !== "") answer.write(dataEvent(data));
    answer.write(
      controlEvent({ nextOffset: from, cursor, isUpToDate, isClosed }),
    );
    await answer.drained();
    const leftMs = untilMs - live.clock.monotonicMs();
    if (isClosed || leftMs <= 0) return;
    if (isUpToDate) await untilChanged(request, from, leftMs, live);
    stream = await store.find(name, "look");
    if (from >= (stream?.nextOffset ?? 0) && stream?.isClosed !== true) return;
  }
}

function streamGone(): Refusal {
  return new Refusal(404, "The stream was deleted or renamed");
}

/**
 * Waits until the stream may have changed, the client has left, or `forMs` has
 * passed. Returns "timeout" only in the last case.
 */
export async function untilChanged(
  { store, name, answer }: StreamRequest,
  from: number,
  forMs: number,
  { scheduler }: LiveOptions,
): Promise<"timeout" | "woken"> {
  const leaving = new AbortController();
  const leave = () => leaving.abort();
  const cancel = scheduler.after(forMs, leave);
  answer.signal.addEventListener("abort", leave, { once: true });
  try {
    await store.changed(name, from, leaving.signal);
    return leaving.signal.aborted && !answer.isClosed ? "timeout" : "woken";
  } finally {
    cancel();
    answer.signal.removeEventListener("abort", leave);
  }
}
