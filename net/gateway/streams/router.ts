/**
 * Durable Streams 1.0 under /v1/stream/NAME (github.com/durable-streams, PROTOCOL.md):
 * a stream is a log, its messages are records. Forks and subscriptions are refused.
 * Paths that end in ":answer" belong to resumable answers (answers.ts).
 */
import { isLogName } from "../../../core/names.ts";
import type {
  HttpHead,
  HttpResponse,
  HttpRoute,
} from "../../protocol/http/types.ts";
import { serveErrorStream } from "./answer_outcome.ts";
import { ANSWER_SUFFIX, parseAnswerName, serveAnswer } from "./answers.ts";
import { type LiveOptions, lookAtStream, readStream } from "./read.ts";
import type { StreamStore } from "./store.ts";
import { Refusal, refuse } from "./headers.ts";
import {
  appendToStream,
  createStream,
  deleteStream,
  type StreamRequest,
} from "./write.ts";

const STREAMS_PATH = "/v1/stream/";
const METHODS = "GET, HEAD, POST, PUT, DELETE, OPTIONS";

export interface StreamsOptions extends LiveOptions {
  /** Runs `serve` with the caller's view of the streams. Failures are `Refusal`s. */
  readonly withStore: (
    response: HttpResponse,
    serve: (store: StreamStore) => Promise<void>,
  ) => Promise<void>;
  readonly bodyBytesMax: number;
}

/** Undefined for paths of others. */
export function streamsRoute(
  head: HttpHead,
  options: StreamsOptions,
): HttpRoute | undefined {
  if (!head.path.startsWith(STREAMS_PATH)) return undefined;
  return {
    bodyBytesMax: options.bodyBytesMax,
    handle: async (body, answer) => {
      try {
        const isAnswer = head.path.endsWith(ANSWER_SUFFIX);
        const name = isAnswer
          ? parseAnswerName(head.path.slice(STREAMS_PATH.length))
          : nameIn(head.path);
        await options.withStore(answer, async (store) => {
          const request = { store, name, head, body, answer };
          if (isAnswer) await serveAnswer(request, options);
          else if (!await serveErrorStream(request)) {
            await run(request, options);
          }
        });
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        refuse(answer, error);
      }
    },
  };
}

async function run(
  request: StreamRequest,
  live: LiveOptions,
): Promise<void> {
  switch (request.head.method) {
    case "PUT":
      return await createStream(request);
    case "POST":
      return await appendToStream(request);
    case "HEAD":
      return await lookAtStream(request);
    case "GET":
      return await readStream(request, live);
    case "DELETE":
      return await deleteStream(request);
    default:
      throw new Refusal(405, "Streams have other methods", [[
        "allow",
        METHODS,
      ]]);
  }
}

/** What the protocol keeps for itself: no stream has such a name. */
const RESERVED = /^__ds(?:\/|$)/;

function nameIn(path: string): string {
  try {
    const name = decodeURIComponent(path.slice(STREAMS_PATH.length));
    if (RESERVED.test(name)) {
      throw new Refusal(
        501,
        "This server has no subscriptions: follow a stream with live=sse, or share its records by a cursor",
      );
    }
    if (isLogName(name)) return name;
  } catch (cause) {
    if (cause instanceof Refusal) throw cause;
    throw new Refusal(400, `The name cannot be read: ${String(cause)}`);
  }
  throw new Refusal(400, "This is no name of a stream");
}
