/**
 * The interfaces that handlers of plain (non-gRPC) HTTP requests use, independent of
 * the HTTP version. A handler runs after the complete request body has arrived.
 */
import type { ReadAdmission } from "../../../core/cold_read.ts";
import type { Peer, ResponseReservation } from "../grpc/types.ts";
import type { HeaderList } from "../http2/types.ts";
import type { Coding } from "./content_coding.ts";

/** The method, target and headers of a request, and the client that sent it. */
export interface HttpHead {
  readonly method: string;
  /** The path without the query, such as "/log.v1.Log/Produce". */
  readonly path: string;
  /** The raw query string after the "?"; empty if there is none. */
  readonly query: string;
  readonly headers: HeaderList;
  readonly peer: Peer;
}

/** The result of decompressing request data. */
export type DecodeResult =
  | { readonly ok: true; readonly bytes: Uint8Array }
  | { readonly ok: false; readonly reason: "too_large" | "corrupt" };

/** The response to one request, which the handler writes. */
export interface HttpResponse {
  /** Whether the response has ended or was aborted, so nothing more can be sent. */
  readonly isClosed: boolean;
  /** Whether the status and headers have been sent. */
  readonly isStarted: boolean;
  /** A signal that aborts if the client cancels or the connection is lost. */
  readonly signal: AbortSignal;
  /**
   * Reserves memory for a response of up to `bytes`. Call it before building a
   * large response.
   */
  readonly reserveResponse?: (bytes: number) => Promise<ResponseReservation>;
  /** Admits the reads whose results become responses. */
  readonly readAdmission?: ReadAdmission | undefined;
  /**
   * Stops charging the fixed per-request overhead to the request memory budget.
   * A long-lived handler calls it if another limit bounds how many such
   * requests are open.
   */
  releaseRequestOverhead?(): void;
  /**
   * Decompresses part of the request, up to `bytesMax`. The result counts
   * against the memory budget for requests.
   */
  decode(
    bytes: Uint8Array,
    coding: Coding,
    bytesMax: number,
  ): Promise<DecodeResult>;
  /**
   * Sends the status and headers. Call it once, before `write` or `end`. Throws if
   * a header value is invalid.
   */
  start(status: number, headers: HeaderList): void;
  /**
   * Queues part of the body, which must not be modified afterwards. Returns false
   * to signal back-pressure: await `drained()` before the next write.
   */
  write(bytes: Uint8Array): boolean;
  /** Reports whether more data may be written now. Throws after an abort. */
  hasCapacity(): boolean;
  /** Resolves when more data may be written. Rejects after an abort. */
  drained(): Promise<void>;
  /** Ends the response. */
  end(): void;
}

/** The handler and body limit that a router selected for a request. */
export interface HttpRoute {
  /**
   * Maximum size of the body, both before and after decompression. A larger body
   * gets a 413 response and the handler does not run. With 0, the body is ignored.
   */
  readonly bodyBytesMax: number;
  /** Writes the response. If it fails before `start`, the client gets a 500. */
  readonly handle: (body: Uint8Array, response: HttpResponse) => Promise<void>;
}

/** Selects the route for a request before its body is read. */
export type HttpRouter = (head: HttpHead) => HttpRoute;
