/** A Kafka producer without idempotence, and the batches and errors of all producers. */
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { PRODUCE } from "../../../../net/protocol/kafka/messages/records.ts";
import type { KafkaClient } from "../../../support/kafka_client.ts";
import {
  CODEC_NAMES,
  compressBatch,
} from "../../../support/kafka_compression.ts";
import type { SeededRandom } from "../../world/random.ts";
import { fail } from "../../world/fail.ts";
import type { LogModel, Write } from "../model/log_model.ts";
import { type BatchProducer, encodeKafkaBatch } from "./kafka_batches.ts";
import { KafkaSession, REQUEST_TIMEOUT_MS } from "./kafka_session.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

/** The default of `max.in.flight.requests.per.connection` in the Java client. */
export const IN_FLIGHT_MAX = 5;
/** Maximum delay between two requests in flight. */
const GAP_MAX_MS = 30;

/** The errors which Kafka's protocol defines to mean that nothing was appended. */
export const REJECTIONS: readonly number[] = [
  KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  KAFKA_ERROR.NOT_ENOUGH_REPLICAS,
  KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
];
/** The errors after which clients send a batch again. */
export const RETRIABLE_ERRORS: readonly number[] = [
  ...REJECTIONS,
  KAFKA_ERROR.REQUEST_TIMED_OUT,
  KAFKA_ERROR.KAFKA_STORAGE_ERROR,
];

/** The suffix of the values that are sent compressed, so that compression saves space. */
export const PADDING = "_".repeat(110);

/** Records a new batch. Some batches have padded values. */
export function beginBatch(
  log: LogModel,
  writer: string,
  random: SeededRandom,
): Write {
  return random.chance(0.2)
    ? log.beginWrite(writer, 3, PADDING)
    : log.beginWrite(writer, 1 + random.below(2));
}

/**
 * Returns the fields of a request that appends one batch. Padded values are compressed,
 * with a codec that may change between retries.
 */
export function toProduceRequest(
  { log, values, key }: Write,
  { acks = -1, producer }: { acks?: number; producer?: BatchProducer } = {},
) {
  const plain = encodeKafkaBatch(values, producer, key);
  const codec = CODEC_NAMES[log.writes.length % CODEC_NAMES.length];
  const records = values[0].includes(PADDING)
    ? compressBatch(plain, codec)
    : plain;
  const partitions = [{ partitionIndex: log.partition, records }];
  const topics = [{ name: log.topic, partitions }];
  return { acks, timeoutMs: REQUEST_TIMEOUT_MS - 1_000, topics };
}

/**
 * A producer without idempotence, which never repeats a batch. Some requests have
 * `acks=0`. The batches of one connection must be stored in order and without a gap.
 * Some steps first write to a missing topic, which must leave the connection usable.
 */
export class PlainKafkaProducer implements Workload {
  readonly name = "the plain Kafka producer";
  readonly pauseMaxMs = 2_500;
  readonly #context: WorkloadContext;
  readonly #session: KafkaSession;
  #connection: KafkaClient | undefined;
  /** The last batch that `#connection` has sent to each log. */
  readonly #lastWrites = new Map<LogModel, Write>();
  /** The `acks` of the write to a missing topic. Steps repeat it until one succeeds. */
  #missingTopicAcks: number | undefined;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#session = new KafkaSession(context.machine);
  }

  async step(): Promise<boolean> {
    const { machine, model } = this.#context;
    const { random } = machine;
    const connection = await this.#session.connect();
    if (connection === undefined) return false;
    if (connection !== this.#connection) this.#lastWrites.clear();
    this.#connection = connection;
    if (random.chance(0.2)) this.#missingTopicAcks ??= random.pick([0, 1]);
    await this.#writeToMissingTopic(connection);
    if (connection.isClosed) return false;
    const log = model.pickLog(random);
    const results: Promise<boolean>[] = [];
    for (let left = 1 + random.below(IN_FLIGHT_MAX); left > 0; left--) {
      const write = beginBatch(log, "kp", random);
      write.previous = this.#lastWrites.get(log);
      this.#lastWrites.set(log, write);
      if (left > 1 && random.chance(0.3)) {
        connection.send(PRODUCE, 9, toProduceRequest(write, { acks: 0 }));
        machine.world.countEvent("kafka_without_acks");
      } else results.push(this.#send(connection, write));
      if (random.chance(0.5)) await machine.pause(GAP_MAX_MS);
    }
    const isDone = (await Promise.all(results)).every(Boolean);
    if (isDone) this.#missingTopicAcks = undefined;
    // Some libraries keep the connection if the leader turns out to be the same.
    if (!isDone && random.chance(0.5)) this.#session.forgetLeader();
    return isDone;
  }

  close(): void {
    this.#session.close();
  }

  async #writeToMissingTopic(connection: KafkaClient): Promise<void> {
    const acks = this.#missingTopicAcks;
    if (acks === undefined) return;
    const { machine } = this.#context;
    const partitions = [{ records: encodeKafkaBatch(["lost"]) }];
    const request = { acks, topics: [{ name: "never-created", partitions }] };
    machine.world.countEvent("kafka_missing_topic");
    if (acks === 0) {
      connection.send(PRODUCE, 9, request);
      await machine.pause(GAP_MAX_MS);
    } else await this.#session.send(connection, PRODUCE, 9, request);
  }

  async #send(connection: KafkaClient, write: Write): Promise<boolean> {
    const { machine } = this.#context;
    const acks = machine.random.pick([-1, 1]);
    const request = toProduceRequest(write, { acks });
    const response = await this.#session.send(connection, PRODUCE, 9, request);
    if (response === undefined) return false;
    const { errorCode, baseOffset } = response.topics[0].partitions[0];
    machine.addTrace(`got error ${errorCode} for ${write.values[0]}`);
    machine.world.countEvent(`kafka_produce_${errorCode}`);
    if (errorCode === KAFKA_ERROR.NONE) {
      write.log.acknowledge(write, baseOffset);
    } else checkRetriable(write, errorCode);
    if (REJECTIONS.includes(errorCode)) write.log.reject(write);
    return errorCode === KAFKA_ERROR.NONE;
  }
}

/** Fails the run unless clients send a batch again after the error. */
export function checkRetriable({ values }: Write, errorCode: number): void {
  if (RETRIABLE_ERRORS.includes(errorCode)) return;
  fail(`Kafka: ${values[0]} failed with the fatal error ${errorCode}`);
}
