/**
 * Routes the requests of Durable Streams 1.0 under /v1/stream/NAME
 * (github.com/durable-streams, PROTOCOL.md). A stream is a log, and its
 * messages are records. Forks and subscriptions are not supported. Paths that
 * end in ":answer" belong to resumable answers: single-writer streams with a
 * stored outcome (answers.ts).
 */
import { isLogName } from "../../../core/names.ts";
import type {
  HttpHead,
  HttpResponse,
  HttpRoute,
} from "../../protocol/http/types.ts";
import { ANSWER_SUFFIX, parseAnswerName, serveAnswer } from "./answers.ts";
import { describeStream, type LiveReadOptions, readStream } from "./read.ts";
import type { StreamStore } from "./store.ts";
import { HttpError, sendError } from "./headers.ts";
import {
  appendToStream,
  createStream,
  deleteStream,
  type StreamRequest,
} from "./write.ts";

const STREAMS_PATH = "/v1/stream/";
const ALLOWED_METHODS = "GET, HEAD, POST, PUT, DELETE, OPTIONS";

/** The dependencies and limits of the stream routes. */
export interface StreamsOptions extends LiveReadOptions {
  /**
   * Runs `serve` with a store that has the caller's permissions. It rejects
   * with an `HttpError` if the request fails.
   */
  readonly withStore: (
    request: { readonly head: HttpHead; readonly response: HttpResponse },
    serve: (store: StreamStore) => Promise<void>,
  ) => Promise<void>;
  readonly bodyBytesMax: number;
}

/** Returns the route of a stream request, or undefined for any other path. */
export function streamsRoute(
  head: HttpHead,
  options: StreamsOptions,
): HttpRoute | undefined {
  if (!head.path.startsWith(STREAMS_PATH)) return undefined;
  return {
    bodyBytesMax: options.bodyBytesMax,
    handle: async (body, response) => {
      try {
        const isAnswer = head.path.endsWith(ANSWER_SUFFIX);
        const name = isAnswer
          ? parseAnswerName(head.path.slice(STREAMS_PATH.length))
          : parseStreamName(head.path);
        await options.withStore({ head, response }, (store) => {
          const request = { store, name, head, body, response };
          return isAnswer
            ? serveAnswer(request, options)
            : serveStream(request, options);
        });
      } catch (error) {
        if (!(error instanceof HttpError)) throw error;
        sendError(response, error);
      }
    },
  };
}

async function serveStream(
  request: StreamRequest,
  liveOptions: LiveReadOptions,
): Promise<void> {
  switch (request.head.method) {
    case "PUT":
      return await createStream(request);
    case "POST":
      return await appendToStream(request);
    case "HEAD":
      return await describeStream(request);
    case "GET":
      return readStream(request, liveOptions);
    case "DELETE":
      return await deleteStream(request);
    default:
      throw new HttpError(405, "The method is not allowed for a stream", [[
        "allow",
        ALLOWED_METHODS,
      ]]);
  }
}

/** Matches the names that the protocol reserves for subscriptions. */
const RESERVED_NAME = /^__ds(?:\/|$)/;

function parseStreamName(path: string): string {
  try {
    const name = decodeURIComponent(path.slice(STREAMS_PATH.length));
    if (RESERVED_NAME.test(name)) {
      throw new HttpError(
        501,
        "Subscriptions are not supported: follow a stream with live=sse, or share its records through a cursor",
      );
    }
    if (isLogName(name)) return name;
  } catch (cause) {
    if (cause instanceof HttpError) throw cause;
    throw new HttpError(400, `Invalid stream name: ${String(cause)}`);
  }
  throw new HttpError(400, "Invalid stream name");
}
