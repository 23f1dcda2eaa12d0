/**
 * Writes and replays scattered records: small ones, each in a batch of its own, in many
 * partitions. Keyed records without linger are stored like this. It sends its own
 * requests, because a client library would limit the rate of both.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { FETCH } from "../../../net/protocol/kafka/messages/records.ts";
import type { KafkaClient } from "../../support/kafka_client.ts";
import { KafkaError } from "../../support/transactional_producer.ts";
import { MIB } from "../storage/row.ts";
import { Topic } from "../versus_kafka/brokers.ts";
import { startProducer } from "./history.ts";
import type { Context } from "./runner.ts";
import type { Deployment } from "./systems.ts";

/** All partitions of a backlog. */
export const PARTITIONS: readonly number[] = [...Array(100).keys()];

/** The last version in which a leader cannot send a consumer to a follower. */
const FETCH_VERSION = 10;
/** The positions of fields in a record batch. The length counts the bytes that follow it. */
const BATCH = { length: 8, lengthEnd: 12, lastOffsetDelta: 23 };

/** The batches that a replay has received, by partition. */
export type Replay = ReadonlyMap<number, readonly Buffer[]>;

/** A topic of scattered records with random values. */
export class ScatteredBacklog {
  readonly recordsPerPartition: number;
  readonly valueBytes: number;
  readonly #deployment: Deployment;
  readonly #topic: Topic;
  /** The values in the order in which they are written: by offset, then by partition. */
  readonly #values: Buffer;

  /** Creates and fills the topic. It is deleted after the row. */
  static async write(
    { deployment, resources, scale }: Context,
    { records, valueBytes }: {
      readonly records: number;
      readonly valueBytes: number;
    },
  ): Promise<ScatteredBacklog> {
    const topic = resources.use(
      await Topic.create(deployment.broker, {
        partitions: PARTITIONS.length,
      }),
    );
    const recordsPerPartition = Math.ceil(records * scale / PARTITIONS.length);
    const backlog = new ScatteredBacklog(deployment, topic, {
      recordsPerPartition,
      valueBytes,
    });
    await using kafka = await deployment.connectKafka();
    const append = await startProducer(kafka, topic, {
      partitionCount: PARTITIONS.length,
      valueBytes,
    });
    for (let offset = 0; offset < recordsPerPartition; offset++) {
      await append(backlog.#values.subarray(backlog.#locate(offset, 0)));
    }
    return backlog;
  }

  private constructor(
    deployment: Deployment,
    topic: Topic,
    { recordsPerPartition, valueBytes }: Pick<
      ScatteredBacklog,
      "recordsPerPartition" | "valueBytes"
    >,
  ) {
    this.#deployment = deployment;
    this.#topic = topic;
    this.recordsPerPartition = recordsPerPartition;
    this.valueBytes = valueBytes;
    this.#values = randomBytes(this.#locate(recordsPerPartition, 0));
  }

  /** Reads partitions from their start, and checks only the offsets of their batches. */
  async replay(partitions: readonly number[]): Promise<Replay> {
    await using kafka = await this.#deployment.connectKafka();
    const received = new Map(partitions.map((n) => [n, [] as Buffer[]]));
    const nextOffsets = new Map(partitions.map((n) => [n, 0]));
    while (nextOffsets.size > 0) {
      for (const response of await this.#fetch(kafka, nextOffsets)) {
        const { partitionIndex, errorCode, records } = response;
        KafkaError.check(errorCode);
        assert.equal(response.highWatermark, this.recordsPerPartition);
        if (records.length === 0) continue;
        const { buffer, byteOffset, length } = records;
        const { batches, endOffset } = takeWholeBatches(
          Buffer.from(buffer, byteOffset, length),
          nextOffsets.get(partitionIndex)!,
        );
        received.get(partitionIndex)!.push(batches);
        // As in the Java client, a partition that got records goes last in the next fetch.
        nextOffsets.delete(partitionIndex);
        if (endOffset < this.recordsPerPartition) {
          nextOffsets.set(partitionIndex, endOffset);
        }
      }
    }
    return received;
  }

  /** Throws unless each partition of a replay contains all its values in order. */
  verify(replay: Replay): void {
    for (const [partition, batches] of replay) {
      const bytes = Buffer.concat(batches);
      let position = 0;
      for (let offset = 0; offset < this.recordsPerPartition; offset++) {
        const start = this.#locate(offset, partition);
        const value = this.#values.subarray(start, start + this.valueBytes);
        position = bytes.indexOf(value, position);
        assert.ok(position >= 0, "A record is missing or was altered");
      }
    }
  }

  /** Returns the position of a record's value in `#values`. */
  #locate(offset: number, partition: number): number {
    return (offset * PARTITIONS.length + partition) * this.valueBytes;
  }

  /** Sends one fetch with the default limits of the Java client. */
  async #fetch(kafka: KafkaClient, offsets: ReadonlyMap<number, number>) {
    const partitions = [...offsets].map(([partitionIndex, fetchOffset]) => ({
      partitionIndex,
      fetchOffset,
      partitionMaxBytes: MIB,
    }));
    const { errorCode, topics } = await kafka.request(FETCH, FETCH_VERSION, {
      maxWaitMs: 500,
      minBytes: 1,
      maxBytes: 50 * MIB,
      isolationLevel: 0,
      topics: [{ name: this.#topic.name, partitions }],
    });
    KafkaError.check(errorCode);
    return topics.flatMap(({ partitions }) => partitions);
  }
}

/** Returns the batches of a response without a truncated last one, and their end offset. */
function takeWholeBatches(
  bytes: Buffer,
  fetchOffset: number,
): { readonly batches: Buffer; readonly endOffset: number } {
  let position = 0;
  let endOffset = fetchOffset;
  while (position + BATCH.lengthEnd <= bytes.length) {
    const end = position + BATCH.lengthEnd +
      bytes.readInt32BE(position + BATCH.length);
    if (end > bytes.length) break;
    // These offsets fit into the lower half of the field.
    const baseOffset = bytes.readInt32BE(position + 4);
    assert.ok(baseOffset <= endOffset, "A batch is missing");
    endOffset = baseOffset + 1 +
      bytes.readInt32BE(position + BATCH.lastOffsetDelta);
    position = end;
  }
  return { batches: bytes.subarray(0, position), endOffset };
}
