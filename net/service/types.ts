/**
 * The types that the service shares with its protocol adapters: callers, calls,
 * streams, and the requests and responses of the operations on records.
 */
import type { Validity } from "../../certs/certificate.ts";
import type { ReadAdmission } from "../../core/cold_read.ts";
import type { BufferPool } from "../../core/bytes/buffer_pool.ts";
import type {
  AppendTimeChange,
  KeptBatch,
} from "../../core/log/read/record_run.ts";
import type { DecodedRecord } from "../../core/log/record/record_walk.ts";
import type { Trace } from "../../core/trace.ts";
import type { Consistency, Selection } from "../rpc/types.ts";
import type { Credential } from "./access/credentials.ts";

export type {
  AppendTimes,
  Consistency,
  FetchRequest,
  ProduceRequest,
  ProduceResponse,
  Relayed,
  Selection,
  Start,
} from "../rpc/types.ts";

/** The identity on whose behalf a request runs. */
export interface Caller {
  /** The subject of the certificate or token. Undefined if there is neither. */
  readonly subject: string | undefined;
  /** The kind of caller: "peer" if the connection has a node certificate. */
  readonly role: "peer" | "client";
  /** The remote "host:port", for logs. */
  readonly address: string;
  /** The key ID of the connection's certificate, if it has one. */
  readonly keyId?: string | undefined;
  /** The period in which the certificate is valid. */
  readonly validity?: Validity | undefined;
  /** The credential that identified the subject, also if the request was forwarded. */
  readonly credential?: Credential | undefined;
  /**
   * Throws `unauthenticated` if the user or its credential is no longer valid, and
   * `unavailable` if the node's rules are too old to tell.
   */
  readonly verify?: () => void;
  /** The peer of the connection, if the caller is a client that was authenticated. */
  readonly connectionPeer?: Caller;
  /** Set if another node forwarded the request for the subject. */
  readonly isForwarded?: true;
}

/** The context of one request, in any protocol. */
export interface Call {
  readonly peer: Caller;
  /** The method or route, for logs and traces: "/log.v1.Log/Produce". */
  readonly path: string;
  /**
   * The request headers. The service reads only the trace context, the
   * cluster ID and the stamp of a write from them.
   */
  readonly metadata: {
    get(name: string): string | undefined;
    getAll(name: string): readonly string[];
  };
  /** The span of the request, if it is sampled. */
  trace?: Trace;
  /**
   * When the caller stops waiting, in monotonic milliseconds. Undefined if
   * there is no deadline.
   */
  readonly deadlineMs: number | undefined;
  /** Aborts on cancellation, at the deadline, or when the connection ends. */
  readonly signal: AbortSignal;
  /**
   * Whether `signal` has aborted. Reading it avoids the cost of creating the
   * signal.
   */
  readonly isClosed: boolean;
  /** Reserves memory for a response of up to `bytes`. It may grant less. */
  readonly reserveResponse?: (
    bytes: number,
  ) => ResponseGrant | Promise<ResponseGrant>;
  /** Admits the reads whose results become responses. */
  readonly readAdmission?: ReadAdmission | undefined;
  /** The memory that responses do not need now. See `MemoryBudget.setCachedBytes`. */
  readonly spareMemory?: {
    readonly spareBytes: number;
    setCachedBytes(clear: () => void, bytes: number): void;
  } | undefined;
  /** A pool for the buffers of large stream responses. */
  readonly buffers?: BufferPool | undefined;
  /** Maximum number of records in one response. */
  readonly recordsMax?: number;
  /** Maximum size of the records in one response of a stream. */
  readonly batchBytesMax?: number;
  /**
   * The weight of one stream of this protocol in the limit on open streams. The
   * default is 1.
   */
  readonly streamSlots?: number;
  /**
   * The call of the request, if this one is a view of it for one of its operations.
   * Rate limits count the request once.
   */
  readonly parent?: Call;
  /**
   * Whether the adapter has already delayed the request as `PrepaidQuota` requires.
   * Its operations are then never delayed or rejected for the caller's rate.
   */
  readonly isPrepaid?: boolean;
}

/** The permission to build a response of up to `bytes`. */
export interface ResponseGrant {
  readonly bytes: number;
  /** Returns all but `usedBytes`, for a response that is built but cannot be sent yet. */
  readonly shrink?: (usedBytes: number) => void;
  /**
   * Must be called once, in the turn in which the response is returned. `usedBytes` is
   * the size of its records, and defaults to `bytes`.
   */
  readonly release: (usedBytes?: number) => void;
}

/** A call that has not been authenticated yet. */
export interface IncomingCall extends Call {
  /** Returns the first value of a request header. */
  header(name: string): string | undefined;
}

/** The destination of the responses of a stream. */
export interface Sink<T> {
  /** Queues a response. If it returns false, await `drained()` before the next one. */
  send(response: T): boolean;
  /** Reports whether a response may be queued now. Streams may share one queue. */
  hasCapacity(): boolean;
  /** Resolves when capacity may be available again. Rejects if the call has ended. */
  drained(): Promise<void>;
}

/** The requests of a stream. Reading throws `invalid_argument` for a malformed one. */
export interface RequestStream<T> extends AsyncIterable<T> {
  /** Returns the next request if it has already arrived. */
  takeReady?(): T | undefined;
}

/** A request for the newest record of a key. */
export interface GetRequest {
  /** The name of the log or topic. Empty means the default log. */
  readonly log: string;
  readonly key: Uint8Array;
  readonly consistency: Consistency;
}

/** The newest record of a key. It is never a tombstone. */
export interface GetResponse {
  readonly record: DecodedRecord;
  readonly offset: number;
  /** The append time of the record, in milliseconds since the epoch. */
  readonly appendTimeMs: number;
  /** The partition that holds the record, if its topic has several. */
  readonly partition?: number;
  /** Set if the lookup stopped at an open transaction. */
  readonly withheld?: Withheld;
}

/** The records that open transactions withheld from a read. */
export interface Withheld {
  /** The number of their offsets, in all partitions that were read. */
  readonly count: number;
  /** The offset after them in the log that the request names, or 0 if it has none. */
  readonly endOffset: number;
}

/** Records of a log, in offset order and in their stored encoding. */
export interface RecordBatch {
  readonly baseOffset: number;
  readonly count: number;
  /** The append time of the first record, in milliseconds since the epoch. */
  readonly appendTimeMs: number;
  /** The records at which the append time changes, if all times were requested. */
  readonly laterTimes?: readonly AppendTimeChange[];
  /**
   * The offset of each record minus `baseOffset`. It is set only if the read
   * asked to span gaps and the offsets are not consecutive.
   */
  readonly offsetDeltas?: readonly number[];
  /** The compressed batches among the records, only if the read asked to keep them. */
  readonly keptBatches?: readonly KeptBatch[];
  /** The buffer whose bytes from `recordsStart` on are the records. */
  readonly buffer: Uint8Array;
  readonly recordsStart: number;
  /** Whether the next entry is known not to fit in the rest of the requested size. */
  readonly isFull?: boolean;
  /** Whether the read has ended early, to bound its work. */
  readonly isPaused?: boolean;
}

/** Records that were read from a log. */
export interface FetchResponse {
  /**
   * The records. Unless one record per response was requested, the adapter may
   * write its framing into the free space before `recordsStart`. The first
   * batch of a stream is empty if there are no records yet.
   */
  readonly batch: RecordBatch;
  /** The offset after the last readable record of the log. */
  readonly stableOffset: number;
  /** The number of withheld offsets. See ConsumeResponse in log.proto. */
  readonly withheldCount?: number;
  /** The offset below which the reader needs no tombstone. See missed_deletions.ts. */
  readonly cleanOffset?: number;
  /** The ID of the log. Undefined for the default log. */
  readonly logId: number | undefined;
  /** Whether the buffer is from `Call.buffers`, to which the adapter must return it. */
  readonly isPooled?: boolean;
  /**
   * Set if the request filters by key or the batch covers a gap of a compacted
   * log. There may then be no free space before `recordsStart`.
   */
  readonly selection?: Selection;
}
