/**
 * Serves a stream as server-sent events (Durable Streams 1.0, section 5.7).
 * Readers at the same position receive the same batch object from the service,
 * so each batch is encoded only once.
 */
import {
  concatBytes,
  EMPTY_BYTES,
  equalBytes,
} from "../../../core/bytes/bytes.ts";
import type { Scheduler } from "../../../core/env.ts";
import { isProglogError } from "../../../core/errors.ts";
import { offsetAfter } from "../../../core/log/record/batch_offsets.ts";
import { NO_BUFFERING_HEADERS } from "../../protocol/http/response.ts";
import type { HttpResponse } from "../../protocol/http/types.ts";
import { batchRecords } from "../../service/records/record_batch.ts";
import type { FetchResponse, RecordBatch, Sink } from "../../service/types.ts";
import { findLastState } from "../../service/streams/append_state.ts";
import { mediaType } from "../../service/streams/stream_labels.ts";
import { extractMessages, joinMessages } from "./bodies.ts";
import {
  formatOffset,
  HttpError,
  isJson,
  SECURITY_HEADERS,
} from "./headers.ts";
import type { StreamInfo } from "./store.ts";
import { decodeText, lastBytes, readPrecedingBytes } from "./text_decoder.ts";
import type { StreamRequest } from "./write.ts";

/** The options that limit the duration of an event stream. */
export interface EventStreamOptions {
  readonly scheduler: Scheduler;
  /**
   * Maximum duration of an event stream. The client then reconnects, possibly
   * to another server.
   */
  readonly eventStreamMaxMs: number;
}

/** The stream and the position at which an event stream starts. */
export interface EventStreamStart {
  readonly stream: StreamInfo;
  readonly from: number;
  /** The cursor that the control events carry. */
  readonly cursor: string;
}

/**
 * Sends events until the stream is closed, `eventStreamMaxMs` has passed, or
 * the client disconnects.
 */
export async function serveEventStream(
  { store, name, response }: StreamRequest,
  start: EventStreamStart,
  options: EventStreamOptions,
): Promise<void> {
  const { id, contentType, lowestOffset } = start.stream;
  // A trim may have deleted the closing record, which lies beyond the last message.
  const from = Math.max(start.from, lowestOffset);
  const preceding = selectFormat(contentType) === "text"
    ? await readPrecedingBytes(store, { name, from, lowestOffset })
    : EMPTY_BYTES;
  if (response.isClosed) return;
  const sink = new EventSink(response, { ...start, preceding }, options);
  try {
    await store.follow(name, { from, id, signal: sink.signal }, sink);
  } catch (error) {
    const isTrimmed = isProglogError(error, "offset_out_of_range");
    if (isTrimmed && !response.isStarted) throw trimmedError();
    // The client reconnects, and then gets the error if it persists.
    const isExpected = isTrimmed || isProglogError(error, "not_found") ||
      isProglogError(error, "unavailable");
    if (sink.signal.aborted || (isExpected && response.isStarted)) return;
    throw error;
  } finally {
    sink.close();
  }
}

/** The encoding of a stream's messages in a data event. */
type Format = "text" | "json" | "base64";

/**
 * The inputs, other than the batch, on which the encoding of a data event
 * depends.
 */
interface EncodingContext {
  readonly format: Format;
  /** The last bytes of a text stream before the batch. */
  readonly preceding: Uint8Array;
  /** The offset after the last message, if the stream was closed before the request. */
  readonly closedOffset: number | undefined;
  /** Whether a closing record in the batch ends the stream. */
  readonly honorsClosingRecord: boolean;
}

/** The events for one batch. */
interface EncodedBatch {
  readonly context: EncodingContext;
  /** The data event. Empty if the batch has no complete character or message. */
  readonly data: Uint8Array;
  /** The `preceding` bytes of the next batch. */
  readonly lastBytes: Uint8Array;
  readonly nextOffset: number;
  readonly isClosed: boolean;
  /**
   * Whether the batch has a closing record that was ignored because
   * `honorsClosingRecord` is false.
   */
  readonly hasIgnoredClosingRecord: boolean;
  /** The control events of readers that are up to date, by cursor. */
  readonly controlEvents: Map<string, Uint8Array>;
}

/**
 * Maximum size of `EncodedBatch.controlEvents`, whose keys are chosen by
 * clients.
 */
const CONTROL_EVENTS_MAX = 8;

/**
 * The most recent encoding of each batch. An entry lives as long as its batch.
 * It is reused only for an equal context, so caching never changes what a
 * reader receives.
 */
const encodings = new WeakMap<RecordBatch, EncodedBatch>();

/** Writes batches to a response as events. The first batch starts the response. */
class EventSink implements Sink<FetchResponse> {
  readonly #response: HttpResponse;
  readonly #start: EventStreamStart;
  readonly #options: EventStreamOptions;
  readonly #format: Format;
  readonly #controller = new AbortController();
  #preceding: Uint8Array;
  #cancelTimer: (() => void) | undefined;

  constructor(
    response: HttpResponse,
    start: EventStreamStart & { readonly preceding: Uint8Array },
    options: EventStreamOptions,
  ) {
    this.#response = response;
    this.#start = start;
    this.#options = options;
    this.#format = selectFormat(start.stream.contentType);
    this.#preceding = start.preceding;
    response.signal.addEventListener("abort", this.close);
  }

  /** Aborts when the response must end. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  send({ batch, stableOffset }: FetchResponse): boolean {
    const { stream, cursor } = this.#start;
    if (this.#cancelTimer === undefined) this.#startResponse();
    const isNew = offsetAfter(batch) > stream.stableOffset;
    const encoded = encodeBatchCached(batch, {
      format: this.#format,
      preceding: this.#preceding,
      closedOffset: stream.isClosed ? stream.stableOffset : undefined,
      honorsClosingRecord: stream.isStream && isNew,
    });
    this.#preceding = encoded.lastBytes;
    const isUpToDate = encoded.isClosed || encoded.nextOffset >= stableOffset;
    if (encoded.data.length > 0) this.#response.write(encoded.data);
    const control = encodeControlEventCached(encoded, { cursor, isUpToDate });
    const hasCapacity = this.#response.write(control);
    // A plain log may have become a stream since this request began. End the
    // response, so that the client's next request detects that.
    const mayBeClosed = isNew && encoded.hasIgnoredClosingRecord;
    if (encoded.isClosed || mayBeClosed) this.close();
    return hasCapacity;
  }

  hasCapacity(): boolean {
    return this.#response.hasCapacity();
  }

  drained(): Promise<void> {
    return this.#response.drained();
  }

  /** Stops following the stream, and cancels the timer. */
  readonly close = (): void => {
    this.#cancelTimer?.();
    this.#response.signal.removeEventListener("abort", this.close);
    // Without a reason, the runtime would create an exception with a stack trace.
    this.#controller.abort("closed");
  };

  #startResponse(): void {
    const { scheduler, eventStreamMaxMs } = this.#options;
    this.#cancelTimer = scheduler.after(eventStreamMaxMs, this.close);
    this.#response.start(200, [
      ["content-type", "text/event-stream"],
      ["cache-control", "no-cache"],
      ...NO_BUFFERING_HEADERS,
      ...SECURITY_HEADERS,
      ...(this.#format === "base64"
        ? [["stream-sse-data-encoding", "base64"] as const]
        : []),
    ]);
  }
}

function selectFormat(contentType: string): Format {
  if (isJson(contentType)) return "json";
  return isText(contentType) ? "text" : "base64";
}

function encodeBatchCached(
  batch: RecordBatch,
  context: EncodingContext,
): EncodedBatch {
  const cached = encodings.get(batch);
  if (cached && isSameContext(cached.context, context)) return cached;
  const encoded = encodeBatch(batch, context);
  encodings.set(batch, encoded);
  return encoded;
}

function isSameContext(a: EncodingContext, b: EncodingContext): boolean {
  return a.format === b.format && a.closedOffset === b.closedOffset &&
    a.honorsClosingRecord === b.honorsClosingRecord &&
    equalBytes(a.preceding, b.preceding);
}

function encodeBatch(
  batch: RecordBatch,
  context: EncodingContext,
): EncodedBatch {
  const { format, preceding, honorsClosingRecord } = context;
  const records = batchRecords(batch);
  const batchClosedOffset = findLastState(records)?.closedAt;
  const closedAt = context.closedOffset ??
    (honorsClosingRecord ? batchClosedOffset : undefined) ?? Infinity;
  const { messages, nextOffset } = extractMessages(batch, records, closedAt);
  const isClosed = nextOffset >= closedAt;
  const text = format === "text"
    ? decodeText(messages, { preceding, isLast: isClosed })
    : encodeMessages(messages, format);
  return {
    context,
    data: text === "" ? EMPTY_BYTES : encodeDataEvent(text),
    lastBytes: format === "text" ? lastBytes(preceding, messages) : preceding,
    nextOffset,
    isClosed,
    hasIgnoredClosingRecord: batchClosedOffset !== undefined &&
      closedAt === Infinity,
    controlEvents: new Map(),
  };
}

function encodeControlEventCached(
  { nextOffset, isClosed, controlEvents }: EncodedBatch,
  { cursor, isUpToDate }: {
    readonly cursor: string;
    readonly isUpToDate: boolean;
  },
): Uint8Array {
  const cached = isUpToDate ? controlEvents.get(cursor) : undefined;
  if (cached !== undefined) return cached;
  const event = encodeControlEvent({
    nextOffset,
    cursor,
    isUpToDate,
    isClosed,
  });
  if (isUpToDate && controlEvents.size < CONTROL_EVENTS_MAX) {
    controlEvents.set(cursor, event);
  }
  return event;
}

function trimmedError(): HttpError {
  return new HttpError(
    410,
    "Cannot read from the offset: trim or retention deleted its message",
  );
}

const utf8 = new TextEncoder();

/**
 * Reports whether a content type is sent as text. All others are sent as
 * base64.
 */
function isText(contentType: string): boolean {
  return isJson(contentType) || mediaType(contentType).startsWith("text/");
}

/** Returns the data of an event for the messages of a JSON or a binary stream. */
function encodeMessages(
  messages: readonly Uint8Array[],
  format: "json" | "base64",
): string {
  if (messages.length === 0) return "";
  if (format === "base64") return concatBytes(messages).toBase64();
  return new TextDecoder().decode(joinMessages(messages, "application/json"));
}

/** Returns a data event that carries `text`. */
export function encodeDataEvent(text: string): Uint8Array {
  // Split at every kind of line break, so that the data cannot inject an event.
  const lines = text.split(/\r\n|\r|\n/).map((line) =>
    `data:${protectLeadingSpace(line)}\n`
  );
  return utf8.encode(`event: data\n${lines.join("")}\n`);
}

/**
 * Doubles a leading space, because readers remove one after the colon (HTML
 * standard, "Interpreting an event stream"). The conformance suite requires
 * that other lines have no space there.
 */
function protectLeadingSpace(line: string): string {
  return line.startsWith(" ") ? ` ${line}` : line;
}

/**
 * Returns a control event, which carries the offset at which the reader
 * resumes.
 */
function encodeControlEvent(state: {
  readonly nextOffset: number;
  readonly cursor: string;
  readonly isUpToDate: boolean;
  readonly isClosed: boolean;
}): Uint8Array {
  const { nextOffset, cursor, isUpToDate, isClosed } = state;
  const control = {
    streamNextOffset: formatOffset(nextOffset),
    ...(isClosed ? { streamClosed: true } : { streamCursor: cursor }),
    ...(isUpToDate ? { upToDate: true } : {}),
  };
  return utf8.encode(`event: control\ndata:${JSON.stringify(control)}\n\n`);
}
