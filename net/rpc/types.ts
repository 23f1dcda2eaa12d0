/**
 * The messages of the API as plain data: views of the generated types, and the
 * requests for records, which have codecs of their own. The service layer uses them
 * as its data model wherever a separate type would only duplicate a message.
 */
import type { DescMethod, Message } from "@bufbuild/protobuf";

/** The descriptor of a method of the API. It identifies an operation of the service. */
export type ApiMethod = DescMethod;

/** A decoded message as plain data, with numbers in place of bigints. */
export type Plain<T> = T extends bigint ? number
  : T extends Uint8Array ? T
  : T extends readonly (infer Item)[] ? readonly Plain<Item>[]
  : T extends Message
    ? { readonly [Name in keyof Omit<T, keyof Message>]: Plain<T[Name]> }
  : T;

/** The input for encoding a message: every field is optional, and bigints may be numbers. */
export type Fields<T> = T extends bigint ? bigint | number
  : T extends Uint8Array ? T
  : T extends readonly (infer Item)[] ? readonly Fields<Item>[]
  : T extends Message ? {
      readonly [Name in keyof Omit<T, keyof Message>]?:
        | Fields<T[Name]>
        | undefined;
    }
  : T;

/** A response of the leader that a follower passes on without decoding it. */
export interface Relayed {
  readonly relayed: Uint8Array;
}

/** A request to append records. */
export interface ProduceRequest {
  /** The name of the log. Empty means the default log. */
  readonly log: string;
  /** The records in their stored encoding (core/log/record/record.ts). */
  readonly records: Uint8Array;
  /** The ID of an idempotent producer, or 0. */
  readonly producerId: bigint;
  readonly producerEpoch?: number;
  readonly sequence: number;
  /** The producer whose epochs above `producerEpoch` fence a request without an ID. */
  readonly fenceProducerId?: bigint | undefined;
  /**
   * The expected end offset of the log. If it is set and the log ends
   * elsewhere, the append fails with `conflict`.
   */
  readonly expectNextOffset?: number | undefined;
  /** The ID that the log must have. If it is undefined, any log is accepted. */
  readonly expectLogId?: number | undefined;
  /**
   * The offset of each record minus `expectNextOffset`, for an append that
   * leaves gaps in a compacted log.
   */
  readonly offsetDeltas?: readonly number[] | undefined;
  /** The concatenated Kafka batches to import, and the log's end after them. */
  readonly kafkaImport?: Readonly<
    { batches: Uint8Array; nextOffset: number; expectPause?: boolean }
  >;
  /** The gRPC message that the request came from, which a follower forwards as it is. */
  readonly encoded?: Uint8Array;
}

/** The position of appended records. */
export interface ProduceResponse {
  /** The offset of the first record. */
  readonly offset: number;
  readonly count: number;
  /** The number of the log in its topic. Absent means 0. */
  readonly partition?: number | undefined;
  /** The leader's gRPC message, which a follower passes on as it is. */
  readonly encoded?: Uint8Array;
}

/**
 * Where a read starts. With "tail", the request's `offset` counts records before the
 * end. With "time", it is milliseconds since the epoch.
 */
export type Start = "offset" | "earliest" | "latest" | "tail" | "time";

/**
 * The consistency level of a read. "local" sees what this node has applied,
 * "leader" what the leader has applied, and "linearizable" everything that was
 * committed when the read began, as confirmed by a quorum.
 */
export type Consistency = "local" | "leader" | "linearizable";

/**
 * Which records need an exact append time. With "all", a batch is split
 * wherever the append time changes.
 */
export type AppendTimes = "first" | "all";

/** A request to read records. */
export interface FetchRequest {
  /** The name of the log. Empty means the default log. */
  readonly log: string;
  readonly start: Start;
  readonly offset: number;
  /** The target size of a response. 0 requests one record per response. */
  readonly batchBytesMax: number;
  /** Whether a stream ends at the end of the log instead of waiting for records. */
  readonly stopsAtEnd: boolean;
  readonly consistency: Consistency;
  /** The records that need an exact append time. The default is "first". */
  readonly appendTimes?: AppendTimes;
  /** The ID that the log must have. If it is undefined, any log is accepted. */
  readonly logId?: number | undefined;
  /**
   * The key to filter by. If set, a stream of batches returns only the records
   * with this key.
   */
  readonly key?: Uint8Array | undefined;
  /**
   * Whether the reader accepts batches whose offsets have gaps. Without it,
   * reading batches of a compacted log fails.
   */
  readonly acceptsGaps?: boolean;
  /** Whether the reader has the records before `offset`, and needs every later deletion. */
  readonly needsDeletions?: boolean | undefined;
  /** The clean offset from the reader's previous call. */
  readonly cleanOffset?: number | undefined;
}

/** The offsets of a batch that covers more offsets than it has records. */
export interface Selection {
  /** The offset of each record of the batch, minus `baseOffset`. */
  readonly offsetDeltas: readonly number[];
  /** The offset after the last record that was examined. */
  readonly resumeOffset: number;
  /** The size of the records that were read to produce the batch. */
  readonly scannedBytes: number;
}

/** An offset in a partition of a topic. */
export interface PartitionOffset {
  /** The number of the partition, from 0. */
  readonly partition: number;
  /** The offset in that partition. */
  readonly offset: number;
}

/** A request to append to a topic. See ProduceToTopicRequest in topic_records.proto. */
export interface TopicProduceRequest {
  readonly topic: string;
  /** The records in their stored encoding (core/log/record/record.ts), not yet validated. */
  readonly records: Uint8Array;
  readonly partition: number | undefined;
  /** The ID of the producer, or 0 if the request is not idempotent. */
  readonly producerId: bigint;
  readonly sequence: number;
  /** The number of partitions to choose from, or 0 for all. */
  readonly partitionCount: number;
  /** The ID that the topic must have. If it is undefined, any topic is accepted. */
  readonly expectId: number | undefined;
}

/** The result of an append. See ProduceToTopicResponse in topic_records.proto. */
export interface TopicProduceResponse {
  readonly offsets: readonly PartitionOffset[];
  readonly id: number;
  readonly partitionCount: number;
}

/** A request to read a topic. See FetchFromTopicRequest in topic_records.proto. */
export interface TopicFetchRequest {
  readonly topic: string;
  readonly start: Start;
  readonly offset: number;
  readonly offsets: readonly PartitionOffset[];
  /** The token of the previous response, or empty. */
  readonly position: string;
  readonly partitions: readonly number[];
  readonly limit: number;
  readonly waitMs: number;
  readonly consistency: Consistency;
  readonly stopsAtEnd: boolean;
  readonly skipsDeleted: boolean;
  readonly needsDeletions: boolean;
  readonly isOffsetsOnly: boolean;
  /** The ID that the topic must have. If it is undefined, any topic is accepted. */
  readonly expectId: number | undefined;
}

/** A record of a topic in its stored encoding (core/log/record/record.ts). */
export interface EncodedTopicRecord extends PartitionOffset {
  readonly appendTimeMs: number;
  readonly encoded: Uint8Array;
}

/** Records of a topic. See FetchFromTopicResponse in topic_records.proto. */
export interface TopicFetchResponse {
  readonly records: readonly EncodedTopicRecord[];
  readonly position: string;
  readonly isAtEnd: boolean;
  readonly deletedCount: number;
  readonly withheldCount?: number;
  readonly offsets: readonly PartitionOffset[];
  readonly id: number;
  readonly partitionCount: number;
}

/** A transaction. See TransactRequest in transactions.proto. */
export interface TransactRequest {
  readonly appends: readonly TransactAppend[];
  readonly commits: readonly TransactCommit[];
  readonly jobs: readonly TransactJob[];
  /** The ID of the producer, or 0 if the request is not idempotent. */
  readonly producerId: bigint;
  readonly sequence: number;
  readonly idempotencyKey?: string | undefined;
  readonly idempotencyTtlMs?: number | undefined;
}

/** A condition on the newest record of a key. */
export interface TransactKeyCondition {
  readonly key: Uint8Array;
  readonly offset?: number | undefined;
  readonly partition?: number | undefined;
  readonly absent: boolean;
}

/** An append of a transaction. */
export interface TransactAppend {
  readonly log: string;
  readonly topic: string;
  readonly expectKeys: readonly TransactKeyCondition[];
  readonly expectNextOffset?: number | undefined;
  /** The ID that the log must have, or 0. */
  readonly expectLogId: number;
  /** The records in their stored encoding (core/log/record/record.ts), not yet validated. */
  readonly records: Uint8Array;
  readonly newJobs?: readonly TransactNewJob[] | undefined;
}

/** A job that a transaction adds. */
export interface TransactNewJob {
  readonly id: string;
  readonly delayMs: number;
  /** The time at which the job is due, in milliseconds since the Unix epoch. */
  readonly dueMs?: number | undefined;
  /** Whether the job is added even if its ID is known. */
  readonly replace?: boolean | undefined;
  /** A random number that identifies the job in a retry, or 0. */
  readonly token?: bigint | undefined;
  /** The queue that must apply the job's delay, or empty. */
  readonly queue?: string | undefined;
  /** The job's record in its stored encoding, not yet validated. */
  readonly records: Uint8Array;
}

/** A cursor commit of a transaction. */
export interface TransactCommit {
  readonly log: string;
  readonly cursor: string;
  readonly from?: number | undefined;
  readonly nextOffset: number;
  readonly epoch: number;
}

/** A job that a transaction completes. */
export interface TransactJob {
  readonly log: string;
  readonly queue: string;
  readonly worker: string;
  readonly offset: number;
  readonly epoch: number;
  readonly appendTimeMs?: number | undefined;
  readonly result?: Uint8Array | undefined;
}

/** The result of a transaction. See TransactResponse in transactions.proto. */
export interface TransactResponse {
  readonly offsets: readonly number[];
  readonly partitions?: readonly number[];
  readonly duplicate?: boolean;
  readonly existingIds?: readonly string[];
  readonly skippedJobs?: readonly number[];
}
