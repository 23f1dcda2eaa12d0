/** The interfaces of the client with which `proglog copy` reads another Kafka cluster. */
import type { Endpoint } from "../../core/address.ts";
import type { Api, InputOf, ValueOf } from "../protocol/kafka/schema.ts";

/** A partition of a topic. */
export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

/** A topic of the cluster. */
export interface TopicMetadata {
  readonly name: string;
  /** The topic's ID in hex, or empty if the broker is too old to have one. */
  readonly id: string;
  readonly isInternal: boolean;
  /** The ID of the broker that leads each partition, or -1 if none does. */
  readonly leaderIds: readonly number[];
  /** The epoch of each leader, or -1 if the broker is too old to report a reliable one. */
  readonly leaderEpochs: readonly number[];
  /** Kafka's error code for the topic, or 0. */
  readonly errorCode: number;
}

/** The brokers of a cluster, and the topics that the client may describe. */
export interface ClusterMetadata {
  readonly clusterId: string;
  readonly brokers: ReadonlyMap<number, Endpoint>;
  readonly topics: ReadonlyMap<string, TopicMetadata>;
}

/** The options of a request. */
export interface SendOptions {
  /** The broker that gets the request. By default, any that responds. */
  readonly brokerId?: number;
  /** The lowest version that can express the request. */
  readonly versionMin?: number;
  /** The highest version that can express the request. */
  readonly versionMax?: number;
  readonly signal?: AbortSignal | undefined;
}

/** A client of a Kafka cluster. It sends only requests that change nothing. */
export interface KafkaClient {
  /** Requests the metadata of all topics. It creates no topic. */
  fetchMetadata(signal?: AbortSignal): Promise<ClusterMetadata>;
  /**
   * Sends a request once, in the highest version that both sides support. Rejects
   * with `unavailable` if the connection fails, which the caller may retry. The
   * caller checks the error codes in the response.
   */
  send<A extends Api>(
    api: A,
    request: InputOf<A["request"]>,
    options?: SendOptions,
  ): Promise<ValueOf<A["response"]>>;
  close(): Promise<void>;
}

/** The offsets of a partition at one time. */
export interface PartitionEnds {
  readonly startOffset: number;
  /** The offset below which every transaction has ended. */
  readonly stableOffset: number;
  /** The high watermark. */
  readonly endOffset: number;
}

/** The committed records in a range of a partition's offsets. */
export interface CommittedRange {
  readonly fromOffset: number;
  /** The end of the range. Offsets before it may have no record, also the last ones. */
  readonly nextOffset: number;
  /**
   * Whole record batches as the broker stores them, without control batches and those
   * of aborted transactions. The first may have records before `fromOffset`.
   */
  readonly batches: readonly Uint8Array[];
  readonly ends: PartitionEnds;
}
