/**
 * Serves HEAD and GET requests for a stream: catch-up reads, long polls and
 * server-sent events (Durable Streams 1.0, sections 5.4 to 5.7).
 */
import type { Clock } from "../../../core/env.ts";
import { sendResponse } from "../../protocol/http/response.ts";
import type { HeaderField } from "../../protocol/http2/types.ts";
import { joinMessages } from "./bodies.ts";
import { type EventStreamOptions, serveEventStream } from "./event_stream.ts";
import { isForOtherStream, nextCursor } from "./live_cursor.ts";
import type { StreamInfo } from "./store.ts";
import {
  HttpError,
  matchesIfNoneMatch,
  parseOffset,
  positionHeaders,
  SECURITY_HEADERS,
} from "./headers.ts";
import { sendEmpty, streamNotFoundError, type StreamRequest } from "./write.ts";

/** The timers and timeouts of live reads. */
export interface LiveReadOptions extends EventStreamOptions {
  readonly clock: Clock;
  /** Maximum time that a long poll waits for a message. */
  readonly pollTimeoutMs: number;
}

const READ_BYTES_MAX = 1024 * 1024;

/** Serves a HEAD request. */
export async function describeStream(
  { store, name, response }: StreamRequest,
): Promise<void> {
  const stream = await store.find(name, "inspect");
  if (stream === undefined) throw streamNotFoundError();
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
    ...positionHeaders({ ...stream, nextOffset: stream.stableOffset }),
    ...expiryHeaders,
  ]);
}

/** The stream and the position that a read requests. */
interface ReadPosition {
  readonly stream: StreamInfo;
  readonly from: number;
  /** Whether the request has the offset "now". */
  readonly startsAtEnd: boolean;
  /** The cursor that the client echoed from an earlier live response. */
  readonly cursor: string | undefined;
}

/** Serves a GET request in the mode that its `live` parameter selects. */
export async function readStream(
  request: StreamRequest,
  liveOptions: LiveReadOptions,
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
  if (stream === undefined) throw streamNotFoundError();
  const position = {
    stream,
    from: parseOffset(offset ?? "-1", stream),
    startsAtEnd: offset === "now",
    cursor,
  };
  if (mode === null) return await serveCatchUp(request, position);
  if (mode === "long-poll") {
    return await serveLongPoll(request, position, liveOptions);
  }
  if (mode === "sse") {
    const nowMs = liveOptions.clock.wallMs();
    // Returning without `await` frees this function's frame while the event
    // stream is open.
    return serveEventStream(request, {
      ...position,
      cursor: nextCursor(stream, { requestCursor: cursor, nowMs }),
    }, liveOptions);
  }
  throw new HttpError(400, 'Invalid live mode: expected "long-poll" or "sse"');
}

/** Responds with the messages that are available now. */
async function serveCatchUp(
  request: StreamRequest,
  position: ReadPosition,
  extraHeaders: readonly HeaderField[] = [],
): Promise<void> {
  const { store, name, head, response } = request;
  const { stream, from, startsAtEnd } = position;
  const range = { from, bytesMax: READ_BYTES_MAX, id: stream.id };
  const { messages, nextOffset } = await store.read(name, range);
  const isUpToDate = nextOffset >= stream.stableOffset;
  const isClosed = stream.isClosed && isUpToDate;
  const closedSuffix = isClosed ? ":closed" : "";
  const etag = `"${stream.id}:${from}:${nextOffset}${closedSuffix}"`;
  const headers: HeaderField[] = [
    ...positionHeaders({ ...stream, nextOffset, isClosed }),
    ...(isUpToDate ? [["stream-up-to-date", "true"] as const] : []),
    ...(startsAtEnd ? [] : [["etag", etag] as const]),
    [
      "cache-control",
      startsAtEnd ? "no-store" : "private, max-age=0, must-revalidate",
    ],
    ...extraHeaders,
  ];
  if (!startsAtEnd && matchesIfNoneMatch(head, etag)) {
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

/** Waits for new messages, and responds with them or with 204 on timeout. */
async function serveLongPoll(
  request: StreamRequest,
  position: ReadPosition,
  liveOptions: LiveReadOptions,
): Promise<void> {
  const { store, name, response } = request;
  const { from } = position;
  if (from >= position.stream.stableOffset && !position.stream.isClosed) {
    await waitForChange(request, from, liveOptions.pollTimeoutMs, liveOptions);
  }
  if (response.isClosed) return;
  const stream = await store.find(name, "inspect");
  if (stream?.id !== position.stream.id) throw streamGoneError();
  const nowMs = liveOptions.clock.wallMs();
  const cursor = nextCursor(stream, { requestCursor: position.cursor, nowMs });
  if (stream.stableOffset > from) {
    return await serveCatchUp(request, {
      ...position,
      stream,
      startsAtEnd: false,
    }, [
      ["stream-cursor", cursor],
    ]);
  }
  sendEmpty(response, 204, [
    ...positionHeaders({
      ...stream,
      nextOffset: Math.min(from, stream.endOffset),
    }),
    ["stream-up-to-date", "true"],
    ["stream-cursor", cursor],
    ["cache-control", "no-store"],
  ]);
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
  { scheduler }: LiveReadOptions,
): Promise<"timeout" | "woken"> {
  const controller = new AbortController();
  const abort = () => controller.abort();
  const cancel = scheduler.after(timeoutMs, abort);
  response.signal.addEventListener("abort", abort, { once: true });
  try {
    await store.waitForChange(name, from, controller.signal);
    return controller.signal.aborted && !response.isClosed
      ? "timeout"
      : "woken";
  } finally {
    cancel();
    response.signal.removeEventListener("abort", abort);
  }
}
