/** The reads of a fetch, and their results. */
import type { LogId } from "../../../../core/ids.ts";
import type { Outcome, Partition, PartitionName } from "../partition_lookup.ts";

/**
 * A topic as the client has named it: its name, the `topicId` of its ID, or the bytes
 * of an ID that belongs to another cluster.
 */
export type TopicKey = string | number;

/** The position and the limit of a read of one partition. */
export interface PartitionRead extends PartitionName {
  /** The name of the topic. `TopicNames.resolve` sets it if the read has a `topicId`. */
  topic: string;
  readonly topicKey: TopicKey;
  /** The epoch that the client last learned for the topic. */
  readonly epoch?: number;
  readonly offset: number;
  readonly bytesMax: number;
}

/** An offset of a partition, and the terms on which a consumer reads from it. */
export interface ReadPosition {
  readonly partition: Partition;
  /** The next offset to read. */
  offset: number;
  /** Maximum size of the partition's records in a response. */
  readonly bytesMax: number;
  /** The limits and the encoding of the whole response. */
  readonly request: {
    readonly bytesMax: number;
    readonly firstBatchBytesMax: number;
    readonly encoder: { readonly consumer: object };
  };
}

/** The encoded records of one partition for one response. */
export interface Chunk {
  readonly offset: number;
  readonly endOffset: number;
  readonly parts: readonly Uint8Array[];
  readonly sizeBytes: number;
}

/** The records and the bounds of one partition. */
export interface Fetched {
  readonly logId: LogId;
  readonly parts: readonly Uint8Array[];
  readonly epoch: number;
  readonly lowestOffset: number;
  /** The stable offset, at which reads stop unless they include open records. */
  readonly stableOffset: number;
  /** The high watermark, which includes the records of open transactions. */
  readonly endOffset: number;
  /** The follower from which the consumer should fetch. If set, `parts` is empty. */
  readonly followerId: number | undefined;
}

/** The reads that a response lists, and the outcome of each. */
export interface FetchResult {
  readonly reads: readonly PartitionRead[];
  readonly outcomes: readonly Outcome<Fetched>[];
}
