/**
 * The interface between a server's connection and its streams, which are calls of gRPC
 * or other requests, with the settings and the room for answers that they share.
 */
import type { BufferPool } from "../../../core/buffer_pool.ts";
import type { HeaderList, ServerMachine } from "../http2/mod.ts";
import type { MemoryShare } from "../../transport/memory_budget.ts";
import type { AnswerRoom } from "./answer_room.ts";
import {
  ACCEPT_ENCODING,
  type Compression,
  type Inflater,
} from "./compression.ts";
import { STATUS, type StatusCode, StatusError } from "./status.ts";
import type { InterceptedCall, Peer, ServerCall } from "./types.ts";
import type { CallCounts, CountedMethod, DeadlineQueue } from "./call_times.ts";

/** The connection that a stream belongs to. */
export interface ConnectionHost {
  readonly machine: ServerMachine;
  readonly settings: ServerSettings;
  readonly peer: Peer;
  /** Counts the request bytes that the streams of the connection hold. */
  readonly inbound: MemoryShare;
  readonly inflater: Inflater;
  readonly answers: AnswerRoom;
  readonly buffers: BufferPool | undefined;
  /** Arrival time of the chunk that is being read. */
  readonly nowMs: number;
  /** Output waits in the machine. */
  readonly wake: () => void;
  /** The stream is over. */
  forget(stream: ConnectionStream): void;
  /** The answer is out, and the client need not send the rest of its request. */
  refuseRest(streamId: number): void;
}

export interface ConnectionStream {
  readonly streamId: number;
  /** The connection knows the stream; more than the head follows, unless `endStream`. */
  begin(head: { readonly endStream: boolean }): void;
  /** A view into the chunk, to be copied if it is kept while more follows. */
  data(
    bytes: Uint8Array,
    creditBytes: number,
    end: { readonly endStream: boolean },
  ): void;
  /** The client has sent all. */
  requestEnded(): void;
  /** The machine has room again. */
  writable(): void;
  /** The client reset the stream or the connection is gone: nothing can be sent. */
  abort(error: StatusError): void;
  /**
   * Ends it if its time is over, or its request has been coming in for too long.
   * Returns when to look again.
   */
  expire(nowMs: number): number;
  /** Memory that its end would free now. */
  readonly reclaimableBytes: number;
  /** Ends it to free memory. */
  evict(): void;
  readonly isClosed: boolean;
  /** Why it is over before its end. */
  readonly failure: StatusError | undefined;
}

/** Takes a request that is no call of gRPC. */
export type OpenHttp = (
  host: ConnectionHost,
  request: { readonly streamId: number; readonly headers: HeaderList },
) => ConnectionStream;

/** How often a connection looks for what comes in too slowly. */
export const LOOK_MS = 5_000;
/** After this at least 16 KB/s are expected. */
const ARRIVAL_MS = 30_000;
const ARRIVAL_BYTES_PER_MS = 16;

export interface Arrival {
  sinceMs: number;
  bytes: number;
}

/**
 * How long a request, or a message of a stream, has been coming in: after a while
 * the server ends a request that comes byte by byte.
 */
export function isLate({ sinceMs, bytes }: Arrival, nowMs: number): boolean {
  return nowMs - sinceMs > ARRIVAL_MS + bytes / ARRIVAL_BYTES_PER_MS;
}

export function cameInLate(): StatusError {
  return new StatusError(
    STATUS.DEADLINE_EXCEEDED,
    "The request did not come in whole in time",
  );
}

export interface ServerHooks {
  /**
   * Authentication and authorization: called once a call, before the handler.
   * It refuses the call by throwing (a StatusError, or what `statusOf` knows), and
   * may name the caller where the connection does not.
   */
  readonly intercept?: (call: InterceptedCall) => Peer | undefined | void;
  /** Turns errors of the product into a status; undefined means "not known". */
  readonly statusOf?: (
    error: unknown,
    call: ServerCall,
  ) => StatusError | undefined;
  /** A handler threw something unknown: the caller sees only INTERNAL. */
  readonly onHandlerError?: (error: unknown, call: ServerCall) => void;
  /** Takes the requests that are no calls of gRPC; without it they are refused. */
  readonly openHttp?: OpenHttp;
  /** For request logs; metrics read `CallCounts`. */
  readonly onCallEnd?: (call: ServerCall, code: StatusCode) => void;
}

export interface ServerSettingsOptions extends ServerHooks {
  readonly methods: ReadonlyMap<string, CountedMethod>;
  /** For calls of unknown methods. */
  readonly otherCounts: CallCounts;
  readonly messageSizeMaxBytes: number;
  readonly responseCompression: Compression;
  readonly deadlines: DeadlineQueue;
}

/** Of all calls. */
export interface ServerSettings extends ServerSettingsOptions {
  readonly statusOf: (error: unknown, call: ServerCall) => StatusError;
  /** Constant lists, but for `announce`: the encoder knows them again. */
  heads: Readonly<Record<Compression, HeaderList>>;
  readonly trailersOk: HeaderList;
}

export function serverSettings(options: ServerSettingsOptions): ServerSettings {
  return {
    ...options,
    statusOf: (error, call) => asStatus(error, call, options),
    heads: responseHeads([]),
    trailersOk: [["grpc-status", "0"]],
  };
}

/** `more` is in the head of every response. */
export function responseHeads(more: HeaderList): ServerSettings["heads"] {
  const headOf = (compression: Compression): HeaderList => [
    [":status", "200"],
    ["content-type", "application/grpc"],
    ["grpc-encoding", compression],
    ["grpc-accept-encoding", ACCEPT_ENCODING],
    ...more,
  ];
  return { identity: headOf("identity"), gzip: headOf("gzip") };
}

export function asStatus(
  error: unknown,
  call: ServerCall,
  hooks: Pick<ServerHooks, "statusOf" | "onHandlerError">,
): StatusError {
  if (error instanceof StatusError) return error;
  const known = hooks.statusOf?.(error, call);
  if (known !== undefined) return known;
  hooks.onHandlerError?.(error, call);
  return new StatusError(STATUS.INTERNAL, "The server failed internally");
}
