/**
 * A Kafka client of a topic with LogAppendTime. It mixes compressed and plain batches in
 * two partitions, fetches several at once, and trims the topic by time. Each record must
 * have the time that Produce reported, and must stay unless a trim covers that time.
 */
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import {
  FETCH,
  PRODUCE,
} from "../../../../net/protocol/kafka/messages/records.ts";
import { CREATE_TOPICS } from "../../../../net/protocol/kafka/messages/topics.ts";
import { isProglogError } from "../../../../core/errors.ts";
import {
  compressBatch,
  splitBatches,
} from "../../../support/kafka_compression.ts";
import { fail } from "../../world/fail.ts";
import type { ClientMachine } from "../client_machine.ts";
import { decodeKafkaBatches, encodeKafkaBatch } from "./kafka_batches.ts";
import { PADDING } from "./kafka_producers.ts";
import { KafkaSession } from "./kafka_session.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

const TOPIC = "stamped";
const PARTITION_COUNT = 2;
const CONFIGS = Object.entries({
  "message.timestamp.type": "LogAppendTime",
  "retention.ms": "-1",
  "retention.bytes": "-1",
}).map(([name, value]) => ({ name, value }));
const TIMEOUT_MS = 2_000;
const FETCH_BYTES_MAX = 100_000;
const MAX_TIMESTAMP_AT = 35;
/** A value with which an uncompressed batch is stored without being transcoded. */
const LARGE_VALUE = "_".repeat(4_096);

/** The first record of an acknowledged batch. */
interface StampedRecord {
  readonly partition: number;
  readonly offset: number;
  readonly value: string;
  readonly timeMs: number;
}

/** The workload. Each step produces a few batches, and fetches from one of them. */
export class AppendTimeClient implements Workload {
  readonly name = "the client of append times";
  readonly pauseMaxMs = 1_500;
  readonly #machine: ClientMachine;
  readonly #session: KafkaSession;
  readonly #records: StampedRecord[] = [];
  /** The latest time that a trim has named. */
  #trimmedBeforeMs = 0;
  #isCreated = false;
  #batchCount = 0;

  constructor({ machine }: WorkloadContext) {
    this.#machine = machine;
    this.#session = new KafkaSession(machine, "root", TIMEOUT_MS);
  }

  async step(): Promise<boolean> {
    const { random, world } = this.#machine;
    let isDone = this.#isCreated ||= await this.#create();
    for (let n = 0; n < 3; n++) isDone &&= await this.#produce();
    if (isDone && world.isSafetyPhase && random.chance(0.2)) await this.#trim();
    const live = this.#records.filter(({ timeMs }) =>
      timeMs >= this.#trimmedBeforeMs
    );
    isDone &&= await this.#fetch(random.pick(live));
    if (!isDone) this.#session.forgetLeader();
    return isDone;
  }

  close(): void {
    this.#session.close();
  }

  async #create(): Promise<boolean> {
    const response = await this.#session.request(CREATE_TOPICS, 5, {
      topics: [{
        name: TOPIC,
        numPartitions: PARTITION_COUNT,
        configs: CONFIGS,
      }],
      timeoutMs: TIMEOUT_MS,
    });
    const code = response?.topics[0].errorCode;
    return code === KAFKA_ERROR.NONE ||
      code === KAFKA_ERROR.TOPIC_ALREADY_EXISTS;
  }

  async #produce(): Promise<boolean> {
    const { random } = this.#machine;
    const partition = random.below(PARTITION_COUNT);
    const value = `stamp ${++this.#batchCount}`;
    const records = random.chance(0.6)
      ? compressBatch(
        encodeKafkaBatch([value, PADDING, PADDING, PADDING]),
        random.pick(["gzip", "gzip", "lz4"]),
      )
      : encodeKafkaBatch(random.chance(0.15) ? [value, LARGE_VALUE] : [value]);
    const response = await this.#session.request(PRODUCE, 8, {
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      topics: [{
        name: TOPIC,
        partitions: [{ partitionIndex: partition, records }],
      }],
    });
    const result = response?.topics[0].partitions[0];
    if (result?.errorCode !== KAFKA_ERROR.NONE) return false;
    const { baseOffset: offset, logAppendTimeMs: timeMs } = result;
    this.#records.push({ partition, offset, value, timeMs });
    return true;
  }

  async #trim(): Promise<void> {
    const { client, random, nowMs } = this.#machine;
    const { timeMs } = random.pick(this.#records);
    this.#trimmedBeforeMs = Math.max(this.#trimmedBeforeMs, timeMs);
    try {
      await client.topic(TOPIC).trim({ before: new Date(timeMs) });
    } catch (error) {
      // A leader whose clock is behind rejects a time in its future.
      if (isProglogError(error, "invalid_argument")) return;
      this.#machine.checkFailure("trim_by_time", nowMs, error);
    }
  }

  async #fetch({ partition, offset, value }: StampedRecord): Promise<boolean> {
    const partitions = [{
      partitionIndex: partition,
      fetchOffset: offset,
      partitionMaxBytes: FETCH_BYTES_MAX,
    }];
    const response = await this.#session.request(FETCH, 11, {
      maxWaitMs: 500,
      minBytes: 1,
      maxBytes: FETCH_BYTES_MAX,
      topics: [{ name: TOPIC, partitions }],
    });
    const result = response?.topics[0]?.partitions[0];
    if (result?.errorCode === KAFKA_ERROR.OFFSET_OUT_OF_RANGE) {
      fail(`Trim: ${value} was deleted, although no trim covers its time`);
    }
    if (!result?.records.length) return false;
    const batches = splitBatches(result.records);
    for (const { batch } of batches) {
      const timeMs = Number(batch.readBigInt64BE(MAX_TIMESTAMP_AT));
      for (const record of decodeKafkaBatches(batch)) {
        this.#check({ ...record, partition, timeMs });
      }
    }
    if (batches.filter(({ codec }) => codec !== "none").length > 1) {
      this.#machine.world.countEvent("kafka_fetch_of_compressed_batches");
    }
    return true;
  }

  #check({ partition, offset, value, timeMs }: StampedRecord): void {
    const sent = this.#records.find((it) =>
      it.partition === partition && it.offset === offset
    );
    if (
      sent === undefined || (sent.value === value && sent.timeMs === timeMs)
    ) return;
    fail(
      `Append time: ${sent.value} at ${sent.timeMs} was read as ${value} at ${timeMs}`,
    );
  }
}
