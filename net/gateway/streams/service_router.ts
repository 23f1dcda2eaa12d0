/**
 * Connects HTTP streams to the service. Each HTTP request is one call, which runs as
 * the subject of its certificate or token and may use several operations.
 */
import { assert } from "../../../core/assert.ts";
import type { Clock, Random, Scheduler } from "../../../core/env.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { CountedMethod } from "../../protocol/grpc/call_times.ts";
import { type CallHooks, runCall } from "../../protocol/grpc/run_call.ts";
import { STATUS, StatusError } from "../../protocol/grpc/status.ts";
import type {
  HttpHead,
  HttpResponse,
  HttpRoute,
} from "../../protocol/http/types.ts";
import type { HeaderList } from "../../protocol/http2/types.ts";
import type { Service } from "../../service/service.ts";
import { ConnectCall } from "../connect/connect_call.ts";
import { grpcToHttpStatus } from "../connect/connect_errors.ts";
import { ANSWER_SUFFIX } from "./answers.ts";
import { HttpError } from "./headers.ts";
import { StateCache } from "../../service/streams/state_cache.ts";
import type { ReadStateCache } from "./stream_writer.ts";
import { bindLogCalls } from "./log_calls.ts";
import { LogStreamStore } from "./log_streams.ts";
import { type StreamsOptions, streamsRoute } from "./router.ts";
import type { StreamStore } from "./store.ts";

/** The dependencies of the routes under /v1/stream. */
export interface StreamsRouterOptions extends CallHooks {
  readonly service: Service;
  /** The gRPC methods, in whose metrics the requests are counted. */
  readonly methods: () => ReadonlyMap<string, CountedMethod>;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly messageSizeMaxBytes: number;
}

// Both waits are shorter than the idle timeout of common proxies, which is 60 s.
const POLL_TIMEOUT_MS = 30_000;
const EVENT_STREAM_MAX_MS = 50_000;

/**
 * Maps each HTTP method to the gRPC method in whose metrics it is counted.
 * Other methods are counted as Describe.
 */
const METRICS_METHODS: Readonly<Record<string, string>> = {
  PUT: "/proglog.v1.Logs/Create",
  POST: "/log.v1.Log/Produce",
  GET: "/log.v1.Log/Consume",
  DELETE: "/proglog.v1.Logs/Delete",
};

/** Returns the router of HTTP streams. It returns undefined for other paths. */
export function streamsRouter(
  options: StreamsRouterOptions,
): (head: HttpHead) => HttpRoute | undefined {
  const cache: ReadStateCache = new StateCache();
  // V8 gives each extended copy of an object its own hidden class in the old
  // generation, so the options are not copied per request.
  const streamsOptions: StreamsOptions = {
    ...options,
    pollTimeoutMs: POLL_TIMEOUT_MS,
    eventStreamMaxMs: EVENT_STREAM_MAX_MS,
    bodyBytesMax: options.messageSizeMaxBytes,
    withStore: ({ head, response }, serve) =>
      runRequest(options, { head, response, cache }, serve),
  };
  return (head) => streamsRoute(head, streamsOptions);
}

/** Runs a request as a call of the service. Every failure is thrown as an `HttpError`. */
async function runRequest(
  options: StreamsRouterOptions,
  { head, response, cache }: {
    readonly head: HttpHead;
    readonly response: HttpResponse;
    readonly cache: ReadStateCache;
  },
  serve: (store: StreamStore) => Promise<void>,
): Promise<void> {
  const { service } = options;
  const method = options.methods().get(selectMetricsMethod(head));
  assert(
    method !== undefined,
    "The gRPC method for the request's metrics is not registered",
  );
  const { signal } = response;
  const call = new ConnectCall(head, response, {
    deadlineMs: undefined,
    signal,
    encoding: "proto",
  });
  let rejection: HttpError | undefined;
  try {
    await runCall(options, method, call, () => {
      service.checkNotFenced();
      const run = () =>
        serve(new LogStreamStore(bindLogCalls(service, call, options), cache));
      const served = isLiveRead(head)
        ? runLiveRead(service, { call, response }, run)
        : run();
      return served.catch((error) => {
        // An `HttpError` is an ordinary response of the protocol, so it does
        // not count as a failed call.
        if (!(error instanceof HttpError)) throw error;
        rejection = error;
      });
    });
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    rejection = toHttpError(error);
  }
  if (rejection !== undefined) throw rejection;
}

/** Reports whether a request may wait for messages. */
function isLiveRead({ method, path, query }: HttpHead): boolean {
  return method === "GET" &&
    (path.endsWith(ANSWER_SUFFIX) || new URLSearchParams(query).has("live"));
}

/**
 * Runs a request as a live reader. The limits on live readers then account for
 * its memory, so the HTTP server's reservation is released. A request above those
 * limits keeps it until it is rejected, which bounds the rejections in flight.
 */
function runLiveRead(
  service: Service,
  { call, response }: {
    readonly call: ConnectCall;
    readonly response: HttpResponse;
  },
  read: () => Promise<void>,
): Promise<void> {
  if (service.liveReaders.hasCapacity(call)) {
    response.releaseRequestOverhead?.();
  }
  return service.liveReaders.run(call, read);
}

/**
 * The `HttpError` for each `StatusError`. Under overload, the service rejects
 * many requests with the same error object, which is converted only once.
 */
const httpErrors = new WeakMap<StatusError, HttpError>();

/** Converts the error of a call to an HTTP response. */
export function toHttpError(status: StatusError): HttpError {
  const error = httpErrors.get(status) ??
    new HttpError(toHttpStatus(status), status.message, retryHeaders(status));
  httpErrors.set(status, error);
  return error;
}

/** Returns the Retry-After header for an error that suggests a delay. */
function retryHeaders({ cause }: StatusError): HeaderList {
  if (!isProglogError(cause, "overloaded")) return [];
  const delayMs = Number(cause.details.retry_after_ms ?? 0);
  return [["retry-after", String(Math.max(1, Math.ceil(delayMs / 1_000)))]];
}

function selectMetricsMethod(head: HttpHead): string {
  const { method } = head;
  // Requests that wait for records must not distort the latency of reads.
  if (isLiveRead(head)) return "/log.v1.Log/ConsumeStream";
  return METRICS_METHODS[method] ?? "/proglog.v1.Logs/Describe";
}

function toHttpStatus(status: StatusError): number {
  if (isProglogError(status.cause, "too_large")) return 413;
  // Clients retry a 503, and a retry with a producer sequence appends only once.
  return status.code === STATUS.UNKNOWN ? 503 : grpcToHttpStatus(status);
}
