/** A minimal transactional Kafka producer, with which a test leaves a transaction open. */
import {
  INIT_PRODUCER_ID,
  PRODUCE,
} from "../../net/protocol/kafka/messages/records.ts";
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
  TXN_OFFSET_COMMIT,
} from "../../net/protocol/kafka/messages/transactions.ts";
import { buildBatch, seal } from "../net/protocol/kafka/records/reference.ts";
import type { KafkaClient } from "./kafka_client.ts";
import { type CodecName, compressBatch } from "./kafka_compression.ts";

const TIMEOUT_MS = 900_000;
const TRANSACTIONAL_ATTRIBUTE = 0x10;

type Connection = Pick<KafkaClient, "request">;

/** An error code in a response. */
export class KafkaError extends Error {
  constructor(readonly code: number) {
    super(`The broker returned error ${code}`);
  }

  /** Throws unless the code is 0. */
  static check(code: number): void {
    if (code !== 0) throw new KafkaError(code);
  }
}

interface Identity {
  readonly transactionalId: string;
  readonly producerId: bigint;
  readonly producerEpoch: number;
}

/** A producer on one connection to the leader. It does not retry. */
export class TransactionalProducer {
  readonly #kafka: Connection;
  readonly identity: Identity;
  readonly #sequences = new Map<string, number>();

  /** Initializes a transactional ID, with a timeout of 15 minutes. */
  static async start(
    kafka: Connection,
    transactionalId: string,
  ): Promise<TransactionalProducer> {
    const { errorCode, producerId, producerEpoch } = await kafka.request(
      INIT_PRODUCER_ID,
      1,
      { transactionalId, transactionTimeoutMs: TIMEOUT_MS },
    );
    KafkaError.check(errorCode);
    return new TransactionalProducer(kafka, {
      transactionalId,
      producerId,
      producerEpoch,
    });
  }

  /** Resumes an initialized producer. Its sequence numbers restart at 0. */
  constructor(kafka: Connection, identity: Identity) {
    this.#kafka = kafka;
    this.identity = identity;
  }

  /** Adds a partition to the transaction, and appends the values, if there are any. */
  async send(
    { topic: name, partition = 0 }: { topic: string; partition?: number },
    values: readonly string[],
    { key, codec }: { key?: string; codec?: CodecName } = {},
  ): Promise<void> {
    const added = await this.#kafka.request(ADD_PARTITIONS_TO_TXN, 3, {
      ...this.identity,
      topics: [{ name, partitions: [partition] }],
    });
    KafkaError.check(added.topics[0].partitions[0].errorCode);
    if (values.length === 0) return;
    const batch = this.#buildBatch(`${name}/${partition}`, values, key);
    const records = codec ? compressBatch(batch, codec) : batch;
    const { topics } = await this.#kafka.request(PRODUCE, 9, {
      transactionalId: this.identity.transactionalId,
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      topics: [{ name, partitions: [{ partitionIndex: partition, records }] }],
    });
    KafkaError.check(topics[0].partitions[0].errorCode);
  }

  /** Adds a group's offset in partition 0 of a topic to the transaction. */
  async sendOffset(
    { groupId, topic, offset }: {
      groupId: string;
      topic: string;
      offset: number;
    },
  ): Promise<void> {
    const fields = { ...this.identity, groupId };
    await this.#kafka.request(ADD_OFFSETS_TO_TXN, 3, fields);
    const { topics } = await this.#kafka.request(TXN_OFFSET_COMMIT, 2, {
      ...fields,
      topics: [{ name: topic, partitions: [{ committedOffset: offset }] }],
    });
    KafkaError.check(topics[0].partitions[0].errorCode);
  }

  /** Commits the transaction, and returns the error code. */
  async commit(): Promise<number> {
    const request = { ...this.identity, committed: true };
    return (await this.#kafka.request(END_TXN, 3, request)).errorCode;
  }

  /** Aborts the transaction. */
  async abort(): Promise<void> {
    const request = { ...this.identity, committed: false };
    KafkaError.check(
      (await this.#kafka.request(END_TXN, 3, request)).errorCode,
    );
  }

  #buildBatch(
    partition: string,
    values: readonly string[],
    keyText: string | undefined,
  ): Uint8Array {
    const key = keyText ? new TextEncoder().encode(keyText).toHex() : null;
    const sequence = this.#sequences.get(partition) ?? 0;
    this.#sequences.set(partition, sequence + values.length);
    const batch = buildBatch(values.map((text, offset) => {
      const value = new TextEncoder().encode(text).toHex();
      return { offset, timeMs: 1, key, value, headers: [] };
    }));
    batch.writeInt16BE(TRANSACTIONAL_ATTRIBUTE, 21);
    batch.writeBigInt64BE(this.identity.producerId, 43);
    batch.writeInt16BE(this.identity.producerEpoch, 51);
    batch.writeInt32BE(sequence, 53);
    return seal(batch);
  }
}
