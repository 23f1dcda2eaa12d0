/**
 * What handlers and callers of gRPC see: methods, messages as bytes, status,
 * metadata, deadline, cancellation. Nothing of HTTP/2 or sockets shows here, so
 * that a test can call a handler in process.
 */
import type { BufferPool } from "../../../core/buffer_pool.ts";
import type { Trace } from "../../../core/trace.ts";
import type { Metadata } from "./metadata.ts";

/** The other side of a connection, as far as the transport proved its identity. */
export interface Peer {
  /** Common name of the client certificate's subject; undefined without TLS. */
  readonly subject: string | undefined;
  /** "peer": the certificate is that of a node; "client": of anyone else, or none. */
  readonly role: "peer" | "client";
  /** For log lines: "127.0.0.1:50412". */
  readonly address: string;
  /** Whether the token that names the subject has ended; undefined without one. */
  readonly isOver?: () => boolean;
  /** Another node makes the call, for the subject; undefined for other callers. */
  readonly isForwarded?: true;
}

/** Memory that is reserved for one response. */
export interface AnswerGrant {
  /** The size to aim for, which may be less than was requested. */
  readonly bytes: number;
  /** Ends the reservation, once the response is built. */
  readonly release: () => void;
}

export interface ServerCall {
  /** The few calls that are traced have one. */
  trace?: Trace;
  /** "/log.v1.Log/Produce" */
  readonly path: string;
  readonly metadata: Metadata;
  readonly peer: Peer;
  /** Monotonic milliseconds at which the caller stops waiting; undefined for never. */
  readonly deadlineMs: number | undefined;
  /** As `signal.aborted`, without a signal. */
  readonly isOver: boolean;
  /** Aborted when the caller cancels, the deadline passes or the connection ends. */
  readonly signal: AbortSignal;
  /**
   * Reserves memory for a response of up to `bytes`. A handler calls it before it
   * builds a large response. Absent in unit tests of handlers.
   */
  readonly answerRoom?: (bytes: number) => Promise<AnswerGrant>;
  /** For large answers; the connection gives back what has left. */
  readonly buffers?: BufferPool | undefined;
  /** Whether the response encoding shows unset fields as zeros, as JSON does. */
  readonly showsUnsetFields?: boolean;
  /** Of one message of the answer; undefined for any number. */
  readonly recordsMax?: number;
  /** Of the records in one message of a stream; undefined for any size. */
  readonly batchBytesMax?: number;
  /** Of those for open streams, by the memory that it takes; undefined for one. */
  readonly streamPlaces?: number;
  /** Sent with the status; may be added to until the handler ends. */
  readonly trailers: Metadata;
}

/** What is seen of a call before its handler. */
export interface InterceptedCall extends ServerCall {
  /** A header as it came, without making metadata of them all. */
  header(name: string): string | undefined;
}

/**
 * A handler reports failure by throwing a StatusError (see status.ts). Request
 * bytes are never overwritten: a handler may keep them, or views of them.
 */
export type UnaryHandler = (
  request: Uint8Array,
  call: ServerCall,
) => Promise<Uint8Array> | Uint8Array;

/** Where a streaming handler puts its messages. */
export interface MessageSink {
  /**
   * Queues one message. Returns false when the peer is slow: await `drained()`
   * before the next one. Throws `cancelled` once the call is over.
   */
  send(message: Uint8Array): boolean;
  /**
   * As `send`, without a copy: the message is `buffer` from `start` (at least 5)
   * to its end. The 5 bytes before `start` are overwritten, and the caller must
   * not touch the buffer again.
   */
  sendWithHeadroom(buffer: Uint8Array, start: number): boolean;
  drained(): Promise<void>;
}

/** Of a call whose messages are large: it asks before it makes one. */
export interface RoomySink extends MessageSink {
  /**
   * Whether a message may be queued now: streams of one connection share what it
   * may queue. Otherwise await `drained()` and ask again, as others do too.
   */
  hasRoom(): boolean;
}

/** Of a call with many small answers. */
export interface AnswerSink extends MessageSink {
  /** As `send` for one after another, for less. */
  sendAll(messages: readonly Uint8Array[]): boolean;
}

/** Messages of the client, with back-pressure. */
export interface RequestMessages extends AsyncIterable<Uint8Array> {
  /** The next one where it is there already and can be used as it came. */
  takeReady?(): Uint8Array | undefined;
}

export type ServerStreamHandler = (
  request: Uint8Array,
  sink: RoomySink,
  call: ServerCall,
) => Promise<void>;

export type BidiHandler = (
  requests: RequestMessages,
  sink: AnswerSink,
  call: ServerCall,
) => Promise<void>;

export type MethodHandler =
  & {
    /** A longer request message is refused; default: the server's maximum. */
    readonly requestBytesMax?: number;
  }
  & (
    | { readonly kind: "unary"; readonly handle: UnaryHandler }
    | { readonly kind: "server_stream"; readonly handle: ServerStreamHandler }
    | { readonly kind: "bidi"; readonly handle: BidiHandler }
  );

/** Full method path ("/log.v1.Log/Produce") to handler. */
export type Methods = ReadonlyMap<string, MethodHandler>;
