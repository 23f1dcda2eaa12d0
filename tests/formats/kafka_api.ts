/** A client of the leader's Kafka port. */
import assert from "node:assert/strict";
import { METADATA } from "../../net/protocol/kafka/messages/cluster.ts";
import { API_VERSIONS } from "../../net/protocol/kafka/messages/connection.ts";
import { OFFSET_FETCH } from "../../net/protocol/kafka/messages/offsets.ts";
import {
  FETCH,
  LIST_OFFSETS,
  PRODUCE,
} from "../../net/protocol/kafka/messages/records.ts";
import { until, type Workspace } from "../e2e/support/process.ts";
import {
  buildBatch,
  type KafkaRecord,
  parseBatches,
  seal,
} from "../net/protocol/kafka/records/reference.ts";
import { KafkaClient } from "../support/kafka_client.ts";
import {
  type CodecName,
  compressBatch,
  decompressBatches,
  splitBatches,
} from "../support/kafka_compression.ts";

const TIMEOUT_MS = 30_000;
const READ_COMMITTED = 1;
const TRANSACTIONAL_ATTRIBUTE = 0x10;
const CONTROL_ATTRIBUTE = 0x20;
/** The first version of Fetch that may return zstd. */
const ZSTD_FETCH_VERSION = 10;
const FETCH_BYTES_MAX = 1024 * 1024;
/** The times with which ListOffsets asks for the start and the end of a partition. */
const [EARLIEST, LATEST] = [-2, -1];

/** One partition of a topic. */
export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

/** A batch for a partition. The offsets of its records count from 0. */
export interface KafkaBatch extends TopicPartition {
  readonly records: readonly KafkaRecord[];
  readonly codec?: CodecName;
  /** The identity of an idempotent producer. Its ID is decimal. */
  readonly producer?: {
    readonly id: string;
    readonly epoch: number;
    readonly sequence: number;
    readonly transactionalId?: string;
  };
}

/** Produces and fetches records with the reference codec of the tests. */
export class KafkaApi implements AsyncDisposable {
  readonly connection: KafkaClient;

  private constructor(connection: KafkaClient) {
    this.connection = connection;
  }

  /** Connects to the leader of the cluster to which `port` belongs. */
  static async connect(
    workspace: Workspace,
    port: number,
    subject = "root",
  ): Promise<KafkaApi> {
    const tls = workspace.readCredentials(subject);
    await using first = await KafkaClient.connect(port, { tls });
    let leaderPort: number | undefined;
    await until("the Kafka metadata names a leader", async () => {
      const { brokers, topics } = await first.request(METADATA, 4, {
        topics: [{ name: "default" }],
      });
      const leaderId = topics[0]?.partitions[0]?.leaderId;
      leaderPort = brokers.find(({ nodeId }) => nodeId === leaderId)?.port;
      return leaderPort !== undefined;
    });
    return new KafkaApi(await KafkaClient.connect(leaderPort, { tls }));
  }

  /** Returns the number of partitions of every topic. */
  async listTopics(): Promise<Map<string | null, number>> {
    const { topics } = await this.connection.request(METADATA, 4, {
      topics: null,
    });
    return new Map(
      topics.map(({ name, partitions }) => [name, partitions.length]),
    );
  }

  /** Sends a batch, and returns the error code and the offset of its first record. */
  async produce({ topic, partition, records, producer, codec }: KafkaBatch) {
    const batch = buildBatch(records);
    if (producer !== undefined) {
      batch.writeBigInt64BE(BigInt(producer.id), 43);
      batch.writeInt16BE(producer.epoch, 51);
      batch.writeInt32BE(producer.sequence, 53);
    }
    const { transactionalId = null } = producer ?? {};
    if (transactionalId !== null) {
      batch.writeInt16BE(TRANSACTIONAL_ATTRIBUTE, 21);
    }
    const { topics } = await this.connection.request(PRODUCE, 7, {
      transactionalId,
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      topics: [{
        name: topic,
        partitions: [{
          partitionIndex: partition,
          records: codec ? compressBatch(batch, codec) : seal(batch),
        }],
      }],
    });
    const { errorCode, baseOffset } = topics[0]!.partitions[0]!;
    return { errorCode, baseOffset };
  }

  /** Returns the offset of the first record whose time is at least `timestamp`. */
  async findOffset(
    { topic, partition }: TopicPartition,
    timestamp: number,
  ): Promise<number> {
    const { topics } = await this.connection.request(LIST_OFFSETS, 2, {
      isolationLevel: READ_COMMITTED,
      topics: [{
        name: topic,
        partitions: [{ partitionIndex: partition, timestamp }],
      }],
    });
    const { errorCode, offset } = topics[0]!.partitions[0]!;
    assert.equal(errorCode, 0, `ListOffsets of ${topic} ${partition}`);
    return offset;
  }

  /** Returns the sorted offsets of a group, as topic, partition, offset and metadata. */
  async fetchOffsets(groupId: string): Promise<unknown[][]> {
    const { topics } = await this.connection.request(OFFSET_FETCH, 4, {
      groupId,
      topics: null,
    });
    return topics.flatMap(({ name, partitions }) =>
      partitions.map((
        { partitionIndex, committedOffset, metadata },
      ) => [name, partitionIndex, committedOffset, metadata])
    ).sort();
  }

  /** Returns the records of a partition up to its stable offset. */
  async fetchAll(source: TopicPartition): Promise<KafkaRecord[]> {
    const records: KafkaRecord[] = [];
    const end = await this.findOffset(source, LATEST);
    for (let from = await this.findOffset(source, EARLIEST); from < end;) {
      const fetched = await this.#fetch(source, from);
      const batches = splitBatches(decompressBatches(fetched));
      assert.notEqual(batches.length, 0, `${source.topic} stops at ${from}`);
      for (const { batch } of batches) {
        // A control batch only covers aborted offsets.
        const parsed = batch.readInt16BE(21) & CONTROL_ATTRIBUTE
          ? []
          : parseBatches(batch)[0]!.records;
        records.push(...parsed.filter(({ offset }) => offset >= from));
        from = Number(batch.readBigInt64BE(0)) + batch.readInt32BE(23) + 1;
      }
    }
    return records;
  }

  /** Returns the codec of the first batch that librdkafka gets at each offset. */
  async fetchCodecs(
    source: TopicPartition,
    offsets: readonly number[],
  ): Promise<string[]> {
    await this.connection.request(API_VERSIONS, 3, {
      clientSoftwareName: "librdkafka",
      clientSoftwareVersion: "2",
    });
    const codecs: string[] = [];
    for (const offset of offsets) {
      const records = await this.#fetch(source, offset, ZSTD_FETCH_VERSION);
      codecs.push(splitBatches(records)[0]!.codec);
    }
    return codecs;
  }

  async #fetch(
    { topic, partition }: TopicPartition,
    fetchOffset: number,
    version = 4,
  ): Promise<Uint8Array> {
    const { topics } = await this.connection.request(FETCH, version, {
      maxWaitMs: TIMEOUT_MS,
      minBytes: 1,
      maxBytes: FETCH_BYTES_MAX,
      topics: [{
        name: topic,
        partitions: [{
          partitionIndex: partition,
          fetchOffset,
          partitionMaxBytes: FETCH_BYTES_MAX,
        }],
      }],
    });
    const { errorCode, records } = topics[0]!.partitions[0]!;
    assert.equal(errorCode, 0, `Fetch of ${topic} ${partition}`);
    return records;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.connection.close();
  }
}
