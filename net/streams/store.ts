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

export interface StreamInfo extends StreamSettings {
  /** Another one for each stream, also of the same name. */
  readonly id: string;
  readonly lowestOffset: number;
  readonly nextOffset: number;
  readonly isClosed: boolean;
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
  delete(name: string): Promise<"deleted" | "not_found">;
}
