/**
 * Serves HEAD and GET requests for a stream: catch-up reads, long polls and
 * server-sent events (Durable Streams 1.0, sections 5.4 to 5.7).
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import {
  NO_BUFFERING_HEADERS,
  sendResponse,
} from "../../protocol/http/response.ts";
import type { HeaderField } from "../../protocol/http2/types.ts";
import { joinMessages } from "./bodies.ts";
import { isForOtherStream, nextCursor } from "./live_cursor.ts";
import { controlEvent, dataEvent, encodeMessages, isText } from "./sse.ts";
import type { StreamInfo } from "./store.ts";
import { TextChunks } from "./text_chunks.ts";
import {
  hasTag,
  HttpError,
  isJson,
  parseOffset,
  positionHeaders,
  SECURITY_HEADERS,
} from "./headers.ts";
import { notFound, sendEmpty, type StreamRequest } from "./write.ts";

/** The timers and timeouts of live reads. */
export interface LiveOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Maximum time that a long poll waits for a message. */
  readonly pollMs: number;
  /**
   * Maximum duration of an event stream. The client then reconnects, possibly
   * to another server.
   */
  readonly eventsMs: number;
}

const READ_BYTES_MAX = 1024 * 1024;

/** Serves a HEAD request. */
export async function describeStream(
  { store, name, response }: StreamRequest,
): Promise<void> {
  const stream = await store.find(name, "inspect");
  if (stream === undefined) throw notFound();
  const { ttlSeconds, expiresAt } = stream;
  const expiryHeaders: HeaderField[] = [];
  if (ttlSeconds !== undefined) {
    expiryHeaders.push(["stream-ttl", String(ttlSeconds)]);
  }
  if (expiresAt !== undefined) {
    expiryHeaders.push(["stream-expires-at", expiresAt]);
  }
  // Content-Length is omitted, because it would have to match that of a GET.
  response.start(200, [
    ...SECURITY_HEADERS,
    ["content-type", stream.contentType],
    ["cache-control", "no-store"],
    ...positionHeaders(stream),
    ...expiryHeaders,
  ]);
}

/** The stream and the position that a read requests. */
interface ReadPosition {
  readonly stream: StreamInfo;
  readonly from: number;
  readonly isNow: boolean;
  readonly cursor: string | undefined;
}

/** Serves a GET request in the mode that its `live` parameter selects. */
export async function readStream(
  request: StreamRequest,
  live: LiveOptions,
): Promise<void> {
  const { store, name, head } = request;
  const query = new URLSearchParams(head.query);
  const offsets = query.getAll("offset");
  const mode = query.get("live");
  if (offsets.length > 1) {
    throw new HttpError(400, "Only one offset may be given");
  }
  const [offset] = offsets;
  if (mode !== null && offset === undefined) {
    throw new HttpError(400, "A live read requires an offset");
  }
  const stream = await store.find(name, "use");
  const cursor = query.get("cursor") ?? undefined;
  const isResumed = ![undefined, "-1", "now"].includes(offset);
  if (isResumed && isForOtherStream(cursor, stream)) throw streamGoneError();
  if (stream === undefined) throw notFound();
  const position = {
    stream,
    from: parseOffset(offset ?? "-1", stream),
    isNow: offset === "now",
    cursor,
  };
  if (mode === null) return await catchUp(request, position);
  if (mode === "long-poll") return await longPoll(request, position, live);
  if (mode === "sse") return await sendEvents(request, position, live);
  throw new HttpError(400, 'Invalid live mode: expected "long-poll" or "sse"');
}

async function catchUp(
  request: StreamRequest,
  position: ReadPosition,
  extraHeaders: readonly HeaderField[] = [],
): Promise<void> {
  const { store, name, head, response } = request;
  const { stream, from, isNow } = position;
  const range = { from, bytesMax: READ_BYTES_MAX, id: stream.id };
  const messages = await store.read(name, range);
  const nextOffset = from + messages.length;
  const isUpToDate = nextOffset >= stream.nextOffset;
  const isClosed = stream.isClosed && isUpToDate;
  const end = isClosed ? ":closed" : "";
  const etag = `"${stream.id}:${from}:${nextOffset}${end}"`;
  const headers: HeaderField[] = [
    ...positionHeaders({ ...stream, nextOffset, isClosed }),
    ...(isUpToDate ? [["stream-up-to-date", "true"] as const] : []),
    ...(isNow ? [] : [["etag", etag] as const]),
    [
      "cache-control",
      isNow ? "no-store" : "private, max-age=0, must-revalidate",
    ],
    ...extraHeaders,
  ];
  if (!isNow && hasTag(head, etag)) {
    return sendEmpty(response, 304, headers);
  }
  sendResponse(response, {
    status: 200,
    headers: [
      ["content-type", stream.contentType],
      ...SECURITY_HEADERS,
      ...headers,
    ],
    body: joinMessages(messages, stream.contentType),
  });
}

async function longPoll(
  request: StreamRequest,
  position: ReadPosition,
  live: LiveOptions,
): Promise<void> {
  const { store, name, response } = request;
  const { from } = position;
  if (from >= position.stream.nextOffset && !position.stream.isClosed) {
    await waitForChange(request, from, live.pollMs, live);
  }
  if (response.isClosed) return;
  const stream = await store.find(name, "inspect");
  if (stream?.id !== position.stream.id) throw streamGoneError();
  const nowMs = live.clock.wallMs();
  const cursor = nextCursor(stream, { given: position.cursor, nowMs });
  if (stream.nextOffset > from) {
    return await catchUp(request, { ...position, stream, isNow: false }, [
      ["stream-cursor", cursor],
    ]);
  }
  sendEmpty(response, 204, [
    ...positionHeaders(stream),
    ["stream-up-to-date", "true"],
    ["stream-cursor", cursor],
    ["cache-control", "no-store"],
  ]);
}

async function sendEvents(
  request: StreamRequest,
  position: ReadPosition,
  live: LiveOptions,
): Promise<void> {
  const { store, name, response } = request;
  const { contentType, lowestOffset } = position.stream;
  const chunks = isText(contentType) && !isJson(contentType)
    ? await TextChunks.resume(store, {
      name,
      from: position.from,
      lowestOffset,
    })
    : undefined;
  const untilMs = live.clock.monotonicMs() + live.eventsMs;
  response.start(200, [
    ["content-type", "text/event-stream"],
    ["cache-control", "no-cache"],
    ...NO_BUFFERING_HEADERS,
    ...SECURITY_HEADERS,
    ...(isText(contentType)
      ? []
      : [["stream-sse-data-encoding", "base64"] as const]),
  ]);
  const { id } = position.stream;
  const nowMs = live.clock.wallMs();
  const cursor = nextCursor(position.stream, { given: position.cursor, nowMs });
  let { from } = position;
  let stream: StreamInfo | undefined = position.stream;
  // If the stream or the next message is gone, the client's next request gets the error.
  while (
    stream?.id === id && from >= stream.lowestOffset && !response.isClosed
  ) {
    const range = { from, bytesMax: READ_BYTES_MAX, id };
    const messages = await store.read(name, range);
    from += messages.length;
    const isUpToDate = from >= stream.nextOffset;
    const isClosed = isUpToDate && stream.isClosed;
    const data = chunks?.decode(messages, { isLast: isClosed }) ??
      encodeMessages(messages, contentType);
    if (data !== "") response.write(dataEvent(data));
    response.write(
      controlEvent({ nextOffset: from, cursor, isUpToDate, isClosed }),
    );
    await response.drained();
    const remainingMs = untilMs - live.clock.monotonicMs();
    if (isClosed || remainingMs <= 0) return;
    if (isUpToDate) await waitForChange(request, from, remainingMs, live);
    stream = await store.find(name, "inspect");
    if (from >= (stream?.nextOffset ?? 0) && stream?.isClosed !== true) return;
  }
}

function streamGoneError(): HttpError {
  return new HttpError(404, "The stream was deleted or renamed");
}

/**
 * Waits until the stream may have changed, the client has disconnected, or
 * `timeoutMs` has passed. Returns "timeout" only in the last case.
 */
export async function waitForChange(
  { store, name, response }: StreamRequest,
  from: number,
  timeoutMs: number,
  { scheduler }: LiveOptions,
): Promise<"timeout" | "woken"> {
  const controller = new AbortController();
  const abort = () => controller.abort();
  const cancel = scheduler.after(timeoutMs, abort);
  response.signal.addEventListener("abort", abort, { once: true });
  try {
    await store.changed(name, from, controller.signal);
    return controller.signal.aborted && !response.isClosed
      ? "timeout"
      : "woken";
  } finally {
    cancel();
    response.signal.removeEventListener("abort", abort);
  }
}
