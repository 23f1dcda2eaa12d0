/**
 * Ages a cluster with the state that short-lived clients leave behind. It uses the
 * Kafka protocol, so it also works with earlier versions.
 */
import type { Buffer } from "node:buffer";
import {
  INIT_PRODUCER_ID,
  PRODUCE,
} from "../../../net/protocol/kafka/messages/records.ts";
import {
  buildBatch,
  seal,
} from "../../net/protocol/kafka/records/reference.ts";
import type { KafkaClient } from "../../support/kafka_client.ts";
import {
  KafkaError,
  TransactionalProducer,
} from "../../support/transactional_producer.ts";
import { forEachConcurrently } from "../storage/row.ts";
import { Topic } from "../versus_kafka/brokers.ts";
import type { Deployment } from "./systems.ts";

/** The past clients of a cluster. */
export interface History {
  /** The number of producers. Each leaves an entry for each of 100 partitions. */
  readonly producers: number;
  readonly transactionalIds: number;
}

/** The history that leaves 100,000 producer entries and as many transactional IDs. */
export const AGED: History = { producers: 1_000, transactionalIds: 100_000 };

const PARTITION_COUNT = 100;
const CONNECTION_COUNT = 64;
const TIMEOUT_MS = 60_000;

/** Runs the clients of a history. `scale` multiplies their number. */
export async function addHistory(
  deployment: Deployment,
  history: History,
  scale: number,
): Promise<void> {
  const topic = await Topic.create(deployment.broker, {
    partitions: PARTITION_COUNT,
  });
  await using stack = new AsyncDisposableStack();
  const connections: KafkaClient[] = [];
  while (connections.length < CONNECTION_COUNT) {
    connections.push(stack.use(await deployment.connectKafka()));
  }
  await forEachConcurrently(history.producers * scale, async () => {
    const append = await startProducer(connections[0]!, topic, {
      partitionCount: PARTITION_COUNT,
    });
    await append();
  });
  await forEachConcurrently(
    history.transactionalIds * scale,
    (n) =>
      TransactionalProducer.start(
        connections[n % CONNECTION_COUNT]!,
        `sink-${n}`,
      ),
  );
}

/**
 * Starts an idempotent producer. The result appends one record to each partition. Its
 * argument holds their values in a row; without one, all values are equal.
 */
export async function startProducer(
  kafka: KafkaClient,
  { name }: Topic,
  { partitionCount, valueBytes = 1 }: {
    readonly partitionCount: number;
    readonly valueBytes?: number;
  },
): Promise<(values?: Buffer) => Promise<void>> {
  const producer = await kafka.request(INIT_PRODUCER_ID, 1, {
    transactionalId: null,
    transactionTimeoutMs: TIMEOUT_MS,
  });
  KafkaError.check(producer.errorCode);
  const batch = buildBatch([{
    offset: 0,
    timeMs: Date.now(),
    key: null,
    value: "78".repeat(valueBytes),
    headers: [],
  }]);
  batch.writeBigInt64BE(producer.producerId, 43);
  batch.writeInt16BE(producer.producerEpoch, 51);
  let sequence = 0;
  /** Returns the batch with another value. Only the count of headers follows a value. */
  const withValue = (values: Buffer, n: number) => {
    const position = batch.length - 1 - valueBytes;
    values.copy(batch, position, n * valueBytes, (n + 1) * valueBytes);
    return seal(batch);
  };
  return async (values) => {
    batch.writeInt32BE(sequence++, 53);
    const shared = seal(batch);
    const partitions = Array.from({ length: partitionCount }, (_, n) => ({
      partitionIndex: n,
      records: values ? withValue(values, n) : shared,
    }));
    const { topics } = await kafka.request(PRODUCE, 9, {
      transactionalId: null,
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      topics: [{ name, partitions }],
    });
    for (const { errorCode } of topics[0]!.partitions) {
      KafkaError.check(errorCode);
    }
  };
}
