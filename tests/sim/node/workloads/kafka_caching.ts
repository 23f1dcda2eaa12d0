/**
 * A Kafka producer without idempotence that keeps its metadata as KafkaJS does. After
 * an error response, it requests metadata on the same connection. If that request is
 * lost, it keeps the old metadata, which expires only long after the run has ended.
 * It turns to another broker only if it cannot connect, or a batch gets no response.
 */
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { PRODUCE } from "../../../../net/protocol/kafka/messages/records.ts";
import type { KafkaClient } from "../../../support/kafka_client.ts";
import {
  beginBatch,
  checkRetriable,
  REJECTIONS,
  toProduceRequest,
} from "./kafka_producers.ts";
import { KafkaSession } from "./kafka_session.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

/** A producer that must reach the leader while a former leader stays up. */
export class CachingKafkaProducer implements Workload {
  readonly name = "the Kafka producer that keeps its metadata";
  readonly pauseMaxMs = 2_500;
  readonly #context: WorkloadContext;
  readonly #session: KafkaSession;
  /** The host of the leader in the last metadata. */
  #host: string | undefined;
  #connection: KafkaClient | undefined;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#session = new KafkaSession(context.machine);
  }

  async step(): Promise<boolean> {
    const connection = await this.#connect();
    const errorCode = connection && await this.#produce(connection);
    if (errorCode === undefined) this.#useHost(undefined);
    else if (errorCode !== KAFKA_ERROR.NONE) await this.#refresh(connection!);
    return errorCode === KAFKA_ERROR.NONE;
  }

  close(): void {
    this.#connection?.close();
    this.#session.close();
  }

  async #connect(): Promise<KafkaClient | undefined> {
    if (this.#connection?.isClosed === false) return this.#connection;
    this.#host ??= await this.#session.findLeader();
    if (this.#host === undefined) return undefined;
    return this.#connection = await this.#session.dial(this.#host);
  }

  /** Sends a new batch, and resolves to its error code if it gets a response. */
  async #produce(connection: KafkaClient): Promise<number | undefined> {
    const { machine: { random }, model } = this.#context;
    const write = beginBatch(random.pick(model.liveLogs), "kc", random);
    const request = toProduceRequest(write);
    const response = await this.#session.send(connection, PRODUCE, 9, request);
    if (response === undefined) return undefined;
    const { errorCode, baseOffset } = response.topics[0].partitions[0];
    if (errorCode === KAFKA_ERROR.NONE) {
      write.log.acknowledge(write, baseOffset);
    } else checkRetriable(write, errorCode);
    if (REJECTIONS.includes(errorCode)) write.log.reject(write);
    return errorCode;
  }

  async #refresh(connection: KafkaClient): Promise<void> {
    const host = await this.#session.askForLeader(connection);
    if (host === undefined) return;
    this.#context.machine.world.countEvent("kafka_metadata_after_error");
    if (host !== this.#host) this.#useHost(host);
  }

  #useHost(host: string | undefined): void {
    this.#connection?.close();
    this.#host = host;
  }
}
