/** The types of appends to Durable Streams, which the service shares with the gateway. */
import type { ProducerSequence } from "../../../core/cluster/streams/producers.ts";

export type { ProducerSequence };

/**
 * The single writer of a resumable answer, which is a stream that only its
 * creator may append to and that ends with a stored outcome.
 */
export interface StreamOwner {
  /** The random token that the writer chose when it created the stream. */
  readonly generation: string;
  /**
   * How long the writer may be silent before it is considered dead. 0 disables
   * the timeout.
   */
  readonly timeoutMs: number;
}

/** How a resumable answer ended. */
export type StreamOutcome =
  | { readonly status: "done" }
  | { readonly status: "error"; readonly message: string };

/** The conditions of an append, and its effects other than its messages. */
export interface AppendConditions {
  /** Whether the append closes the stream. */
  readonly closesStream: boolean;
  /** The content type that the stream must have, apart from its parameters. */
  readonly contentType?: string | undefined;
  /**
   * The Stream-Seq header. It must be lexicographically greater than the
   * previous one.
   */
  readonly writerSequence?: string | undefined;
  /** The producer's sequence number. A repeated one is appended only once. */
  readonly producer?: ProducerSequence | undefined;
  /** The generation that the stream must have. Required if it has an owner. */
  readonly generation?: string | undefined;
  /** The offset at which the stream must end before this append. */
  readonly expectNextOffset?: number | undefined;
  /** Stored with the end of the stream if `closesStream` is set. */
  readonly outcome?: StreamOutcome | undefined;
}

/** An offset, and the ID of the log that it refers to. */
export interface LogPosition {
  readonly logId: number;
  readonly offset: number;
}

/** One attempt to append to a stream. */
export interface StreamAppendRequest extends Omit<AppendConditions, "outcome"> {
  readonly name: string;
  /** The messages as encoded records (core/log/record/record.ts). It may be empty. */
  readonly records: Uint8Array;
  /**
   * The idempotency token: a random ID that is stored with the records. All
   * attempts of an append have the same token and `since`, and at most one of
   * them is stored.
   */
  readonly token: string;
  /**
   * The end of the log at some time before the first attempt. The search for
   * the token starts there.
   */
  readonly since?: LogPosition | undefined;
  /** Whether an earlier attempt may have been stored. */
  readonly isRetry: boolean;
  readonly outcome?:
    | { readonly status: string; readonly message?: string }
    | undefined;
}

/**
 * The result of an attempt. Only "appended" means that the messages are stored,
 * by this attempt or an earlier one. "stale" means that `since` is missing, is
 * too old or refers to another log; the response then has a newer position.
 * "epoch_begins_late" means that a producer's new epoch does not start at
 * sequence number 0, and "gap" that a sequence number was skipped.
 */
export type StreamAppendResult =
  | "appended"
  | "duplicate"
  | "stale"
  | "not_found"
  | "not_a_stream"
  | "wrong_type"
  | "wrong_generation"
  | "wrong_offset"
  | "closed"
  | "old_writer_sequence"
  | "old_epoch"
  | "epoch_begins_late"
  | "gap";

/** The result of an attempt, and the state of the stream after it. */
export interface StreamAppendResponse {
  readonly result: StreamAppendResult;
  readonly logId: number;
  /**
   * The offset after the records of the append if it is stored, or else the end
   * of the log. It may lie beyond `closedAt`.
   */
  readonly nextOffset: number;
  /** The offset after the last message, if the stream is closed. */
  readonly closedAt?: number | undefined;
  /** Whether a label of the log already records that the stream is closed. */
  readonly hasClosedLabel?: boolean;
  /** The content type of the stream. Set if `result` is "wrong_type". */
  readonly contentType?: string;
  /** The producer's current epoch. Set if `result` is "old_epoch". */
  readonly producerEpoch?: number;
  /**
   * The producer's last sequence number if `result` is "duplicate", or the
   * expected sequence number if it is "gap".
   */
  readonly producerSequence?: number | undefined;
}
