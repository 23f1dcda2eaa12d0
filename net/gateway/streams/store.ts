/**
 * What Durable Streams need of their storage: a stream is a log whose
 * messages are its records. Everything here is durable when it resolves, and
 * `append` decides all its conditions in one step.
 */

export interface StreamSettings {
  /** As it was given, without case. */
  readonly contentType: string;
  /** It goes when it was neither read nor written for so long. */
  readonly ttlSeconds?: number | undefined;
  /** It goes then; as it was given. */
  readonly expiresAt?: string | undefined;
}

/** The single writer of a resumable answer (answers.ts). */
export interface StreamOwner {
  /** The random token that the writer chose when it created the stream. */
  readonly generation: string;
  /** How long the writer may be silent before it counts as dead; 0 is forever. */
  readonly timeoutMs: number;
}

/** How a resumable answer ended. */
export type StreamOutcome =
  | { readonly status: "done" }
  | { readonly status: "error"; readonly message: string };

export interface StreamInfo extends StreamSettings {
  /** Another one for each stream, also of the same name. */
  readonly id: string;
  readonly lowestOffset: number;
  readonly nextOffset: number;
  readonly isClosed: boolean;
  /** False for a log that no PUT has made a stream. */
  readonly isStream: boolean;
  /** The owner's token, or a token derived from `id` if there is no owner. */
  readonly generation: string;
  readonly owner: StreamOwner | undefined;
  /** What the closing append stored, as long as the log has its record. */
  readonly outcome: StreamOutcome | undefined;
  /** The time of the last append or of the creation, in milliseconds since 1970. */
  readonly writtenMs: number;
}

export interface ProducerMark {
  readonly id: string;
  readonly epoch: number;
  readonly sequence: number;
}

export interface Append {
  readonly messages: readonly Uint8Array[];
  /** Nothing follows it. */
  readonly closes: boolean;
  /** Must be above the last one, letter by letter. */
  readonly writerSequence?: string | undefined;
  /** The same mark appends once. */
  readonly producer?: ProducerMark | undefined;
  /** The generation that the stream must have. Required if it has an owner. */
  readonly generation?: string | undefined;
  /** The offset at which the stream must end before this append. */
  readonly expectNextOffset?: number | undefined;
  /** Stored with the end of the stream if `closes` is set. */
  readonly outcome?: StreamOutcome | undefined;
}

export interface Appended {
  readonly kind: "appended";
  /** "before": the same mark, or the same end, was there. */
  readonly when: "now" | "before";
  readonly stream: StreamInfo;
  /** The last sequence of the producer's epoch. */
  readonly producerSequence: number | undefined;
}

export type AppendRefusal =
  | { readonly kind: "not_found" | "old_writer_sequence" | "epoch_begins_late" }
  | { readonly kind: "wrong_generation" | "wrong_offset" }
  | { readonly kind: "closed"; readonly stream: StreamInfo }
  | { readonly kind: "old_epoch"; readonly epoch: number }
  | { readonly kind: "gap"; readonly expected: number };

export type AppendResult = Appended | AppendRefusal;

/** The part of a stream to read. */
export interface ReadRange {
  readonly from: number;
  readonly bytesMax: number;
  /** The `id` of the stream. Reading another stream of the name throws `not_found`. */
  readonly id?: string;
}

export interface StreamStore {
  /** Answers with the existing stream, if there is one. */
  create(
    name: string,
    settings: StreamSettings,
    first: Append,
  ): Promise<
    { readonly kind: "created" | "exists"; readonly stream: StreamInfo }
  >;
  /**
   * Creates an empty stream for `owner` unless a log has the name. Returns the
   * generation that the stream has, or undefined if the log is not a stream.
   */
  acquire(
    name: string,
    settings: StreamSettings,
    owner: StreamOwner,
  ): Promise<string | undefined>;
  /** "use": its time to live begins anew. */
  find(name: string, purpose: "look" | "use"): Promise<StreamInfo | undefined>;
  append(name: string, append: Append): Promise<AppendResult>;
  /** About `bytesMax` bytes; at least one message where there is one. */
  read(
    name: string,
    range: ReadRange,
  ): Promise<readonly Uint8Array[]>;
  /** Resolves when there is more than `nextOffset`, an end, or an abort. */
  changed(name: string, nextOffset: number, signal: AbortSignal): Promise<void>;
  /** Reports whether the stream with this `StreamInfo.id` still has the name. */
  exists(name: string, id: string): Promise<boolean>;
  /** Deletes a stream; if `id` is given, only the one with that `StreamInfo.id`. */
  delete(name: string, id?: string): Promise<"deleted" | "not_found">;
}
