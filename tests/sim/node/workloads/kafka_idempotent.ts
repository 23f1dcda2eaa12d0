/**
 * An idempotent Kafka producer that reacts to errors as librdkafka does. It keeps its
 * connection after a retriable error. After any other error, it bumps its epoch and
 * sends every unacknowledged batch again with new sequence numbers. That stores a batch
 * twice if its outcome was unknown, so a retriable failure must never cause a bump.
 */
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import {
  INIT_PRODUCER_ID,
  PRODUCE,
} from "../../../../net/protocol/kafka/messages/records.ts";
import type { KafkaClient } from "../../../support/kafka_client.ts";
import { fail } from "../../world/fail.ts";
import type { LogModel, Write } from "../model/log_model.ts";
import { encodeKafkaBatch } from "./kafka_batches.ts";
import {
  beginBatch,
  checkRetriable,
  IN_FLIGHT_MAX,
  toProduceRequest,
} from "./kafka_producers.ts";
import { KafkaSession } from "./kafka_session.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

/** Maximum delay between two batches in flight on a slow link. An election fits in it. */
const SLOW_GAP_MAX_MS = 1_500;

/** A batch that has not been acknowledged. */
interface PendingBatch {
  readonly write: Write;
  /** Whether the batch is sent without its records, which the leader must reject. */
  readonly isInvalid: boolean;
  sequence: number;
}

type Result = { errorCode: number; baseOffset: number } | undefined;

/** A producer that repeats each batch until it is acknowledged, exactly once. */
export class IdempotentKafkaProducer implements Workload {
  readonly name = "the idempotent Kafka producer";
  readonly pauseMaxMs = 2_000;
  readonly #context: WorkloadContext;
  readonly #session: KafkaSession;
  readonly #nextSequences = new Map<LogModel, number>();
  #identity: { readonly id: bigint; epoch: number } | undefined;
  /** The unacknowledged batches, which all belong to one log. */
  #pending: PendingBatch[] = [];

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#session = new KafkaSession(context.machine);
  }

  async step(): Promise<boolean> {
    const isDone = await this.#initialize() && await this.#sendPending();
    if (!isDone) await this.#session.refreshLeader();
    return isDone;
  }

  close(): void {
    this.#session.close();
  }

  async #initialize(): Promise<boolean> {
    if (this.#identity !== undefined) return true;
    const response = await this.#session.request(INIT_PRODUCER_ID, 4, {
      transactionalId: null,
    });
    if (response?.errorCode !== KAFKA_ERROR.NONE) return false;
    this.#identity = { id: response.producerId, epoch: response.producerEpoch };
    return true;
  }

  async #sendPending(): Promise<boolean> {
    const { machine } = this.#context;
    const connection = await this.#session.connect();
    if (connection === undefined) return false;
    if (this.#pending.length === 0) this.#addBatches();
    const isSlow = machine.world.isSafetyPhase && machine.random.chance(0.5);
    const responses: Promise<Result>[] = [];
    for (const batch of this.#pending) {
      responses.push(this.#send(connection, batch));
      if (isSlow) await machine.pause(SLOW_GAP_MAX_MS);
    }
    this.#handleResults(await Promise.all(responses));
    return this.#pending.length === 0;
  }

  #addBatches(): void {
    const { machine: { random, world }, model } = this.#context;
    const log = random.pick(model.liveLogs);
    const startsInvalid = world.isSafetyPhase && random.chance(0.1);
    for (let left = 1 + random.below(IN_FLIGHT_MAX); left > 0; left--) {
      const write = beginBatch(log, "ki", random);
      const last = this.#pending.at(-1);
      const isInvalid = startsInvalid && last === undefined;
      if (isInvalid) log.reject(write);
      if (!last?.isInvalid) write.previous = last?.write;
      const sequence = this.#takeSequence(write);
      this.#pending.push({ write, isInvalid, sequence });
    }
  }

  #takeSequence({ log, values }: Write): number {
    const sequence = this.#nextSequences.get(log) ?? 0;
    this.#nextSequences.set(log, sequence + values.length);
    return sequence;
  }

  async #send(
    connection: KafkaClient,
    { write, isInvalid, sequence }: PendingBatch,
  ): Promise<Result> {
    const producer = { ...this.#identity!, sequence };
    const request = toProduceRequest(write, { producer });
    if (isInvalid) {
      request.topics[0].partitions[0].records = encodeKafkaBatch([], producer);
    }
    const response = await this.#session.send(connection, PRODUCE, 9, request);
    return response?.topics[0].partitions[0];
  }

  #handleResults(results: readonly Result[]): void {
    const [first, ...rest] = this.#pending;
    const isRejected = first.isInvalid &&
      results[0]?.errorCode === KAFKA_ERROR.INVALID_RECORD;
    if (isRejected) {
      const stored = rest.find((_, n) => results[n + 1]?.errorCode === 0);
      if (stored) {
        fail(`Kafka: ${stored.write.values[0]} was stored after a gap`);
      }
      return this.#bumpEpoch(rest);
    }
    this.#pending = this.#pending.filter((batch, n) =>
      this.#needsRetry(batch, results[n])
    );
  }

  #needsRetry({ write }: PendingBatch, result: Result): boolean {
    const { world } = this.#context.machine;
    if (result?.errorCode === KAFKA_ERROR.NONE) {
      world.countEvent("kafka_idempotent_acknowledged");
      write.log.acknowledge(write, result.baseOffset);
      return false;
    }
    if (write.log.deletion !== "none") return false;
    if (result?.errorCode === KAFKA_ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER) {
      fail(
        `Kafka: ${write.values[0]} got a sequence error, not a retriable one`,
      );
    }
    if (result !== undefined) checkRetriable(write, result.errorCode);
    world.countEvent("kafka_idempotent_retry");
    return true;
  }

  /** Starts the next epoch, in which every log counts from 0 again. */
  #bumpEpoch(unacknowledged: PendingBatch[]): void {
    this.#context.machine.world.countEvent("kafka_epoch_bump");
    this.#identity!.epoch += 1;
    this.#nextSequences.clear();
    this.#pending = unacknowledged;
    for (const batch of unacknowledged) {
      batch.sequence = this.#takeSequence(batch.write);
    }
  }
}
