/**
 * The storage interface of Durable Streams. A stream is a log whose records are
 * its messages. Every change is durable when its promise resolves, and `append`
 * checks all its conditions atomically.
 */
import type { FetchResponse, Sink } from "../../service/types.ts";
import type {
  AppendConditions,
  ProducerSequence,
  StreamOutcome,
  StreamOwner,
} from "../../service/streams/types.ts";

export type { ProducerSequence, StreamOutcome, StreamOwner };

/** The settings that a stream is created with. */
export interface StreamSettings {
  /** The content type as the client sent it. Comparisons ignore case. */
  readonly contentType: string;
  /** The stream is deleted after this long without a read or write. */
  readonly ttlSeconds?: number | undefined;
  /**
   * The RFC 3339 time at which the stream is deleted, as the client sent it.
   */
  readonly expiresAt?: string | undefined;
}

/** The settings and the current state of a stream. */
export interface StreamInfo extends StreamSettings {
  /**
   * A unique ID, which also distinguishes successive streams with the same
   * name.
   */
  readonly id: string;
  readonly lowestOffset: number;
  /** The offset at which reads stop. */
  readonly stableOffset: number;
  /** The offset after the last message, including those that an open transaction withholds. */
  readonly endOffset: number;
  readonly isClosed: boolean;
  /**
   * Whether the log is a stream. It is false for a plain log until a PUT
   * converts it.
   */
  readonly isStream: boolean;
  /** The owner's token, or a token derived from `id` if there is no owner. */
  readonly generation: string;
  readonly owner: StreamOwner | undefined;
  /**
   * The outcome that the closing append stored, as long as the log has that
   * record.
   */
  readonly outcome: StreamOutcome | undefined;
  /** The time of the last append or of the creation, in milliseconds since 1970. */
  readonly lastWriteMs: number;
}

/** The messages and the conditions of one append. */
export interface Append extends AppendConditions {
  readonly messages: readonly Uint8Array[];
}

/** The end of a stream. */
export interface StreamEnd {
  /** The offset at which the client continues. */
  readonly nextOffset: number;
  readonly isClosed: boolean;
}

/** The result of a successful append. */
export interface AppendSuccess {
  readonly kind: "appended";
  /**
   * When the append took effect: "now", or "before" if it is a duplicate or
   * closes a stream that is already closed.
   */
  readonly when: "now" | "before";
  readonly stream: StreamEnd;
  /** The highest sequence number of the producer's epoch. */
  readonly producerSequence: number | undefined;
}

/**
 * The reason why an append was rejected. "old_writer_sequence" means that
 * Stream-Seq did not increase, "epoch_begins_late" that a producer's new epoch
 * does not start at sequence number 0, and "gap" that a producer skipped a
 * sequence number.
 */
export type AppendRejection =
  | { readonly kind: "not_found" | "old_writer_sequence" | "epoch_begins_late" }
  | { readonly kind: "wrong_generation" | "wrong_offset" }
  | { readonly kind: "closed"; readonly stream: StreamEnd }
  | {
    readonly kind: "wrong_type";
    readonly stream: StreamEnd & Pick<StreamInfo, "contentType">;
  }
  | { readonly kind: "old_epoch"; readonly epoch: number }
  | { readonly kind: "gap"; readonly expected: number };

/** The result of an append. */
export type AppendResult = AppendSuccess | AppendRejection;

/** The part of a stream to read. */
export interface ReadRange {
  readonly from: number;
  /** The offset at which to stop, exclusive. By default there is none. */
  readonly end?: number;
  readonly bytesMax: number;
  /**
   * The expected ID of the stream. If the name now belongs to another stream,
   * the read throws `not_found`.
   */
  readonly id?: string;
}

/** The result of a read. */
export interface MessagePage {
  readonly messages: readonly Uint8Array[];
  /** The offset at which to continue. It also passes the offsets of aborted records. */
  readonly nextOffset: number;
}

/** The stream and the position that a reader follows, and the signal that stops it. */
export interface FollowRange {
  readonly from: number;
  /**
   * The expected ID of the stream. If the name now belongs to another stream,
   * `follow` throws `not_found`.
   */
  readonly id: string;
  readonly signal: AbortSignal;
}

/** The streams that one caller can access. */
export interface StreamStore {
  /**
   * Creates a stream with its first append, or returns the existing stream. A retry
   * stores the append if the earlier attempt has not.
   */
  create(
    name: string,
    settings: StreamSettings,
    firstAppend: Append,
  ): Promise<
    { readonly kind: "created" | "exists"; readonly stream: StreamInfo }
  >;
  /**
   * Creates an empty stream for `owner` unless a log with this name exists.
   * Returns the generation of the new or existing stream, or undefined if the
   * existing log is not a stream.
   */
  acquire(
    name: string,
    settings: StreamSettings,
    owner: StreamOwner,
  ): Promise<string | undefined>;
  /**
   * Returns a stream, or undefined if it does not exist. The purposes "read" and
   * "use" need the permission to read it, and "use" restarts its time to live.
   */
  find(
    name: string,
    purpose: "inspect" | "read" | "use",
  ): Promise<StreamInfo | undefined>;
  /** Appends messages if all conditions hold. */
  append(name: string, append: Append): Promise<AppendResult>;
  /**
   * Returns about `bytesMax` bytes of messages, and at least one message if
   * there is any.
   */
  read(
    name: string,
    range: ReadRange,
  ): Promise<MessagePage>;
  /**
   * Resolves when the stream has grown beyond `nextOffset`, is closed, or
   * `signal` aborts.
   */
  waitForChange(
    name: string,
    nextOffset: number,
    signal: AbortSignal,
  ): Promise<void>;
  /** Sends the stream's records, as `RecordOperations.follow` does. */
  follow(
    name: string,
    range: FollowRange,
    sink: Sink<FetchResponse>,
  ): Promise<void>;
  /** Reports whether `name` still refers to the stream with this ID. */
  exists(name: string, id: string): Promise<boolean>;
  /** Deletes a stream. If `id` is given, the stream must have that ID. */
  delete(name: string, id?: string): Promise<"deleted" | "not_found">;
}
