/**
 * The interfaces that gRPC handlers use: methods, messages as bytes, metadata,
 * deadlines and cancellation. They do not expose HTTP/2 or sockets, so other
 * protocols and tests can call a handler in process.
 */
import type { Validity } from "../../../certs/certificate.ts";
import type { ReadAdmission } from "../../../core/cold_read.ts";
import type { BufferPool } from "../../../core/bytes/buffer_pool.ts";
import type { Trace } from "../../../core/trace.ts";
import type { Metadata } from "./metadata.ts";

/** The remote end of a connection and its authenticated identity. */
export interface Peer {
  /** The common name of the client certificate; undefined without TLS. */
  readonly subject: string | undefined;
  /** "peer" if the certificate belongs to a cluster node, otherwise "client". */
  readonly role: "peer" | "client";
  /** The remote address for log lines, such as "127.0.0.1:50412". */
  readonly address: string;
  /** The hash of the certificate's public key. */
  readonly keyId?: string | undefined;
  /** The period in which the certificate is valid. */
  readonly validity?: Validity | undefined;
  /** True if another node forwarded the call on behalf of the subject. */
  readonly isForwarded?: true;
}

/** Memory that is reserved for one response. */
export interface ResponseReservation {
  /**
   * The granted size, which may be less than was requested. The response should
   * fit in it.
   */
  readonly bytes: number;
  /** Releases the reservation. Call it once the response is built. */
  readonly release: () => void;
}

/** The context of one call, which is passed to its handler. */
export interface ServerCall {
  /** The trace of the call, if it was sampled. */
  trace?: Trace;
  /** The full method path, such as "/log.v1.Log/Produce". */
  readonly path: string;
  /** The request metadata. */
  readonly metadata: Metadata;
  /** The caller. */
  readonly peer: Peer;
  /** The deadline in monotonic milliseconds; undefined if there is none. */
  readonly deadlineMs: number | undefined;
  /** Whether the call has ended. Cheaper than `signal`, which is created lazily. */
  readonly isClosed: boolean;
  /** A signal that aborts on cancellation, deadline or loss of the connection. */
  readonly signal: AbortSignal;
  /**
   * Reserves memory for a response of up to `bytes`. A handler calls it before it
   * builds a large response. Absent in unit tests of handlers.
   */
  readonly reserveResponse?: (bytes: number) => Promise<ResponseReservation>;
  /** Admits the reads whose results become responses. */
  readonly readAdmission?: ReadAdmission | undefined;
  /**
   * A buffer pool for large responses. The connection returns each buffer to
   * the pool after writing it.
   */
  readonly buffers?: BufferPool | undefined;
  /**
   * Whether the response encoding writes unset fields as zero values, as JSON
   * does.
   */
  readonly showsUnsetFields?: boolean;
  /** Maximum number of records in one response message; unlimited if absent. */
  readonly recordsMax?: number;
  /** Maximum size of the records in one streamed message; unlimited if absent. */
  readonly batchBytesMax?: number;
  /**
   * The weight of the call in the limit on open streams, in proportion to its
   * memory use. Defaults to 1.
   */
  readonly streamSlots?: number;
  /** The trailing metadata. The handler may add to it until it returns. */
  readonly trailers: Metadata;
}

/**
 * The context of a call, which is passed to the interceptor before the handler
 * runs.
 */
export interface InterceptedCall extends ServerCall {
  /** Returns the raw value of a request header without building `metadata`. */
  header(name: string): string | undefined;
}

/**
 * Handles a unary call. Like every handler, it reports failure by throwing a
 * `StatusError`. The request bytes are never overwritten, so it may retain them.
 */
export type UnaryHandler = (
  request: Uint8Array,
  call: ServerCall,
) => Promise<Uint8Array> | Uint8Array;

/** The destination of the messages that one side of a stream sends. */
export interface MessageSink {
  /**
   * Queues one message. Returns false to signal back-pressure: await `drained()`
   * before sending the next one. Throws if the call has ended.
   */
  send(message: Uint8Array): boolean;
  /**
   * Like `send`, but without a copy. The message is `buffer` from `start` (at
   * least 5) to its end. The 5 bytes before `start` are overwritten, and the
   * caller must not use the buffer again.
   */
  sendWithHeadroom(buffer: Uint8Array, start: number): boolean;
  /** Resolves when more messages may be sent. Rejects if the call fails first. */
  drained(): Promise<void>;
}

/**
 * A sink whose capacity a handler can check before it builds a large message.
 */
export interface ThrottledSink extends MessageSink {
  /**
   * Reports whether a message may be queued now. If not, await `drained()` and
   * check again, because the streams of a connection compete for its capacity.
   */
  hasCapacity(): boolean;
}

/** A sink for calls that send many small messages. */
export interface BatchSink extends MessageSink {
  /** Queues the messages in order, at a lower cost than one `send` for each. */
  sendAll(messages: readonly Uint8Array[]): boolean;
}

/** The messages of a client stream. Reading slowly applies back-pressure. */
export interface RequestMessages extends AsyncIterable<Uint8Array> {
  /** Returns the next message if it has arrived and needs no decompression. */
  takeReady?(): Uint8Array | undefined;
}

/** Handles a server-streaming call, which ends when the promise settles. */
export type ServerStreamHandler = (
  request: Uint8Array,
  sink: ThrottledSink,
  call: ServerCall,
) => Promise<void>;

/** Handles a bidirectional streaming call, which ends when the promise settles. */
export type BidiHandler = (
  requests: RequestMessages,
  sink: BatchSink,
  call: ServerCall,
) => Promise<void>;

/** The handler of one method, tagged with the kind of call. */
export type MethodHandler =
  & {
    /** Maximum size of a request message. Defaults to the server's limit. */
    readonly requestBytesMax?: number;
  }
  & (
    | { readonly kind: "unary"; readonly handle: UnaryHandler }
    | { readonly kind: "server_stream"; readonly handle: ServerStreamHandler }
    | { readonly kind: "bidi"; readonly handle: BidiHandler }
  );

/** Handlers by full method path, such as "/log.v1.Log/Produce". */
export type Methods = ReadonlyMap<string, MethodHandler>;
