/**
 * The interfaces between a server connection and its streams, which are gRPC
 * calls or plain HTTP requests, and the settings and hooks that all connections
 * of a server share.
 */
import type { ReadAdmission } from "../../../core/cold_read.ts";
import type { BufferPool } from "../../../core/bytes/buffer_pool.ts";
import type { HeaderList, ServerSession } from "../http2/mod.ts";
import type { MemoryShare } from "../../transport/memory_budget.ts";
import type { ResponseBudget } from "./response_budget.ts";
import {
  ACCEPT_ENCODING,
  type Compression,
  type Inflater,
} from "./compression.ts";
import { STATUS, type StatusCode, StatusError } from "./status.ts";
import type { InterceptedCall, Peer, ServerCall } from "./types.ts";
import type { CallCounts, CountedMethod, DeadlineQueue } from "./call_times.ts";

/** The interface that a server connection provides to its streams. */
export interface ConnectionHost {
  readonly session: ServerSession;
  readonly settings: ServerSettings;
  readonly peer: Peer;
  /** The memory account for the requests of this connection. */
  readonly inboundMemory: MemoryShare;
  /** Decompresses the requests of this connection. */
  readonly inflater: Inflater;
  /** Limits the memory of the responses on this connection. */
  readonly responseBudget: ResponseBudget;
  /** Admits the reads whose results become responses. */
  readonly readAdmission?: ReadAdmission | undefined;
  /** The buffer pool for large responses, if there is one. */
  readonly buffers: BufferPool | undefined;
  /** The arrival time of the chunk that is being processed. */
  readonly nowMs: number;
  /** Notifies the transport that the session has output to write. */
  readonly wake: () => void;
  /** Removes a stream that has closed. */
  removeStream(stream: ConnectionStream): void;
  /** Asks the client to stop sending a request whose response is complete. */
  discardRequest(streamId: number): void;
}

/** The interface that a request in flight provides to its connection. */
export interface ConnectionStream {
  readonly streamId: number;
  /**
   * Called once the stream is registered. A body follows unless `endStream` is
   * set.
   */
  begin(head: { readonly endStream: boolean }): void;
  /**
   * Called with request data. `bytes` is a view into the received chunk, so
   * copy it to retain it while more data follows.
   */
  onData(
    bytes: Uint8Array,
    creditBytes: number,
    end: { readonly endStream: boolean },
  ): void;
  /** Called when the client has sent the complete request. */
  onRequestEnd(): void;
  /** Called when back-pressure on the response ends. */
  onWritable(): void;
  /**
   * Closes the stream without a response, after a reset or the loss of the
   * connection.
   */
  abort(error: StatusError): void;
  /**
   * Ends the stream if its deadline has passed or its request arrives too
   * slowly. Returns the time of the next check, or Infinity if none is needed.
   */
  expire(nowMs: number): number;
  /** The memory that `evict` would free. */
  readonly reclaimableBytes: number;
  /** Ends the stream to free memory. */
  evict(): void;
  readonly isClosed: boolean;
  /** The error that closed the stream, if any. */
  readonly failure: StatusError | undefined;
}

/** Creates the stream for a request that is not a gRPC call. */
export type OpenHttp = (
  host: ConnectionHost,
  request: { readonly streamId: number; readonly headers: HeaderList },
) => ConnectionStream;

/**
 * How often a connection checks for requests and frames that arrive too slowly.
 */
export const CHECK_INTERVAL_MS = 5_000;
/** The grace period after which a request must average at least 16 KB/s. */
const GRACE_PERIOD_MS = 30_000;
const MIN_BYTES_PER_MS = 16;

/**
 * The progress of an incoming request or message: when it began and how much
 * has arrived.
 */
export interface ReceiveProgress {
  startedMs: number;
  bytes: number;
}

/**
 * Reports whether a request or message arrives below the minimum rate. This
 * protects against clients that trickle bytes (Slowloris).
 */
export function isTooSlow(
  { startedMs, bytes }: ReceiveProgress,
  nowMs: number,
): boolean {
  return nowMs - startedMs > GRACE_PERIOD_MS + bytes / MIN_BYTES_PER_MS;
}

/** Returns the status for a request that arrived too slowly. */
export function requestTimeoutError(): StatusError {
  return new StatusError(
    STATUS.DEADLINE_EXCEEDED,
    "Timed out reading the request",
  );
}

/** Callbacks with which the application extends a gRPC server. */
export interface ServerHooks {
  /**
   * Authenticates and authorizes a call before its handler runs. To reject the
   * call, it throws a `StatusError` or an error that `mapError` maps. If it
   * returns a `Peer`, that identity replaces the connection's peer for this
   * call. If it returns a promise, the handler waits for it.
   */
  readonly intercept?: (
    call: InterceptedCall,
  ) => Peer | undefined | void | Promise<Peer | undefined>;
  /**
   * Maps an application error to a status. Returns undefined for an unknown
   * error.
   */
  readonly mapError?: (
    error: unknown,
    call: ServerCall,
  ) => StatusError | undefined;
  /**
   * Called when a handler throws an unknown error. The client sees only
   * INTERNAL.
   */
  readonly onHandlerError?: (error: unknown, call: ServerCall) => void;
  /** Serves requests that are not gRPC calls. Without it, they are rejected. */
  readonly openHttp?: OpenHttp;
  /**
   * Called when a call ends, for request logs. Metrics read `CallCounts`
   * instead.
   */
  readonly onCallEnd?: (call: ServerCall, code: StatusCode) => void;
  /**
   * Called before a request message is decompressed, with the size of the buffer
   * that it needs.
   */
  readonly onInflate?: (bytes: number) => void;
}

/** The input of `createServerSettings`. */
export interface ServerSettingsOptions extends ServerHooks {
  readonly methods: ReadonlyMap<string, CountedMethod>;
  /** The statistics for calls to unknown methods. */
  readonly unknownMethodCounts: CallCounts;
  readonly messageSizeMaxBytes: number;
  readonly responseCompression: Compression;
  readonly deadlines: DeadlineQueue;
}

/** The settings that all calls of a server share. */
export interface ServerSettings extends ServerSettingsOptions {
  /** Converts any thrown value to a status. */
  readonly mapError: (error: unknown, call: ServerCall) => StatusError;
  /**
   * The response headers for each compression. The lists are reused, so that
   * the HPACK encoder can cache them, and only `GrpcServer.setCommonMetadata` replaces
   * them.
   */
  responseHeaders: Readonly<Record<Compression, HeaderList>>;
  /** The trailers of a successful call, which all calls share. */
  readonly okTrailers: HeaderList;
}

/**
 * Completes the options with the status mapping and the default response
 * headers.
 */
export function createServerSettings(
  options: ServerSettingsOptions,
): ServerSettings {
  return {
    ...options,
    mapError: (error, call) => toStatusError(error, call, options),
    responseHeaders: buildResponseHeaders([]),
    okTrailers: [["grpc-status", "0"]],
  };
}

/** Builds the response headers for each compression, with `extra` appended. */
export function buildResponseHeaders(
  extra: HeaderList,
): ServerSettings["responseHeaders"] {
  const identity: HeaderList = [
    [":status", "200"],
    ["content-type", "application/grpc"],
    ["grpc-accept-encoding", ACCEPT_ENCODING],
    ...extra,
  ];
  // "identity" is the default encoding, and a client spends time on each field.
  return { identity, gzip: [...identity, ["grpc-encoding", "gzip"]] };
}

/**
 * Converts a thrown value to a status. Unknown errors are reported to the hook
 * and become INTERNAL.
 */
export function toStatusError(
  error: unknown,
  call: ServerCall,
  hooks: Pick<ServerHooks, "mapError" | "onHandlerError">,
): StatusError {
  if (error instanceof StatusError) return error;
  const mapped = hooks.mapError?.(error, call);
  if (mapped !== undefined) return mapped;
  hooks.onHandlerError?.(error, call);
  return new StatusError(STATUS.INTERNAL, "Internal server error");
}
