/**
 * A client that keeps deleting, creating and filling a topic, and reads it like a Kafka
 * consumer that validates its position (KIP-320). A Produce may be delayed, so the
 * client does not know which topic has a batch. But the batches differ in length, and
 * a position that survives a deletion soon points into the middle of one.
 */
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { METADATA } from "../../../../net/protocol/kafka/messages/cluster.ts";
import {
  FETCH,
  OFFSET_FOR_LEADER_EPOCH,
  PRODUCE,
} from "../../../../net/protocol/kafka/messages/records.ts";
import {
  CREATE_TOPICS,
  DELETE_TOPICS,
} from "../../../../net/protocol/kafka/messages/topics.ts";
import { fail } from "../../world/fail.ts";
import { decodeKafkaBatches, encodeKafkaBatch } from "./kafka_batches.ts";
import { KafkaSession } from "./kafka_session.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

const TOPIC = "recreated";
const TIMEOUT_MS = 5_000;

/** The writer and the reader of a topic whose name is reused. */
export class RecreatedTopic implements Workload {
  readonly name = "the reader of a recreated topic";
  readonly pauseMaxMs = 2_000;
  readonly #context: WorkloadContext;
  readonly #session: KafkaSession;
  readonly #received = new Set<string>();
  #batchCount = 0;
  /** The last change of the topic, unless another may have followed it. */
  #state: "created" | "deleted" | undefined;
  /** The epoch in the metadata for which the position has been validated. */
  #epoch = -1;
  #offset = 0;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#session = new KafkaSession(context.machine, "root");
  }

  async step(): Promise<boolean> {
    const { random } = this.#context.machine;
    if (random.chance(0.5)) await this.#change("deleted");
    await this.#change("created");
    const batch = this.#batchCount++;
    const values = Array.from(
      { length: 1 + random.below(6) },
      (_, n) => `recreated-${batch}.${n}`,
    );
    await this.#ask(PRODUCE, { records: encodeKafkaBatch(values) });
    if (this.#epoch < 0 || !await this.#fetch()) {
      await this.#validate();
      if (this.#epoch >= 0) await this.#fetch();
    }
    return this.#received.has(values.at(-1)!);
  }

  close(): void {
    this.#session.close();
  }

  /** Creates or deletes the topic, and checks that no earlier request has undone the last change. */
  async #change(target: "created" | "deleted"): Promise<void> {
    const { world, name } = this.#context.machine;
    // Exemption: an agent may execute an abandoned request until it can know that
    // the connection is closed.
    const isConcurrent = world.tcp.hasUndeliveredClose([name]);
    const result = target === "created"
      ? (await this.#session.request(CREATE_TOPICS, 5, {
        topics: [{ name: TOPIC, numPartitions: 1 }],
        timeoutMs: TIMEOUT_MS,
      }))?.topics[0]
      : (await this.#session.request(DELETE_TOPICS, 4, {
        topicNames: [TOPIC],
        timeoutMs: TIMEOUT_MS,
      }))?.results[0];
    const hasChanged = result?.errorCode === KAFKA_ERROR.NONE;
    const isRedundant =
      result?.errorCode === KAFKA_ERROR.TOPIC_ALREADY_EXISTS ||
      result?.errorCode === KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION;
    if (this.#state && (this.#state === target ? hasChanged : isRedundant)) {
      fail(
        `Topics: ${TOPIC} was ${this.#state}, and a late request has undone that`,
      );
    }
    if (!isRedundant) {
      this.#state = hasChanged && !isConcurrent ? target : undefined;
    }
  }

  /** Reads from the position, and reports whether that succeeded. */
  async #fetch(): Promise<boolean> {
    const result = await this.#ask(FETCH, {
      currentLeaderEpoch: this.#epoch,
      fetchOffset: this.#offset,
      partitionMaxBytes: 1e6,
    });
    if (result === undefined) return false;
    for (const { offset, value } of decodeKafkaBatches(result.records)) {
      const [batch, index] = value.split(".");
      if (this.#received.has(value)) fail(`Kafka: ${value} was read twice`);
      if (
        index !== "0" && !this.#received.has(`${batch}.${Number(index) - 1}`)
      ) {
        fail(`Kafka: ${this.name} skipped the record before ${value}`);
      }
      this.#received.add(value);
      this.#offset = offset + 1;
    }
    return true;
  }

  /** Truncates the position if there is a newer epoch. Returns the topic's epoch. */
  async #validate(): Promise<void> {
    const epoch = (await this.#ask(METADATA, {}))?.leaderEpoch;
    if (epoch === undefined || epoch <= this.#epoch) return;
    const end = await this.#ask(OFFSET_FOR_LEADER_EPOCH, {
      currentLeaderEpoch: epoch,
      leaderEpoch: this.#epoch,
    });
    if (end === undefined) return;
    if (end.endOffset >= 0 && end.endOffset < this.#offset) {
      this.#context.machine.world.countEvent("kafka_position_truncated");
      this.#offset = end.endOffset;
    }
    this.#epoch = epoch;
  }

  /** Sends a request about the partition. Resolves to undefined after an error. */
  async #ask(api, fields: object) {
    const request = {
      topics: [{ name: TOPIC, partitions: [fields] }],
      allowAutoTopicCreation: false,
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      maxBytes: 1e6,
    };
    // A follower learns of a commit later than the producer, so the fetch waits.
    const response = api === FETCH
      ? await this.#session.fetchInRack({
        ...request,
        minBytes: 1,
        maxWaitMs: 500,
      })
      : await this.#session.request(api, api.versionMax, request);
    const result = response?.topics[0]?.partitions[0];
    if (result?.errorCode === KAFKA_ERROR.NONE) return result;
    if (result?.errorCode === KAFKA_ERROR.OFFSET_OUT_OF_RANGE) {
      fail(`Kafka: ${this.name} is reset at offset ${this.#offset}`);
    }
    // A leader offloads only connections that it has served for a while.
    if (this.#context.machine.world.hasBusyNodes) {
      await this.#session.refreshLeader();
    } else this.#session.forgetLeader();
  }
}
