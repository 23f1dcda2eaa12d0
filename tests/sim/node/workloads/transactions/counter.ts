/** Clients that increment a key conditionally, beside Kafka transactions in its log. */
import { isProglogError } from "../../../../../core/errors.ts";
import type { ProglogClient } from "../../../../../net/client/client.ts";
import type { LogRecord } from "../../../../../net/client/records.ts";
import {
  INIT_PRODUCER_ID,
  PRODUCE,
} from "../../../../../net/protocol/kafka/messages/records.ts";
import {
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
} from "../../../../../net/protocol/kafka/messages/transactions.ts";
import type { CounterModel } from "../../model/counter_model.ts";
import { encodeKafkaBatch } from "../kafka_batches.ts";
import { KafkaSession } from "../kafka_session.ts";
import type { Workload, WorkloadContext } from "../workload.ts";
import { PROCESSOR_TIMEOUT_MS } from "./kafka_producer.ts";

const log = "counter";
/** The key of the counter. */
export const KEY = "count";
/** Maximum delay between a read and its write, in which a transaction may end. */
const MODIFY_MAX_MS = 300;
/** Maximum time for which the producer leaves a transaction open. */
const OPEN_MAX_MS = 1_200;
const TRANSACTION_TIMEOUT_MS = 1_500;

const text = new TextDecoder();

/** A client that describes the log, reads the key, and appends its next value. */
export class CounterClient implements Workload {
  readonly name: string;
  readonly pauseMaxMs = 700;
  readonly #context: WorkloadContext;
  readonly #model: CounterModel;
  /** A client that never reads, so that only the leader checks its conditions. */
  readonly #writeOnlyClient: ProglogClient;
  #hasLog = false;

  constructor(context: WorkloadContext, model: CounterModel) {
    this.name = `the counter client on ${context.machine.name}`;
    this.#context = context;
    this.#model = model;
    this.#writeOnlyClient = context.machine.createClient("root");
  }

  async step(): Promise<boolean> {
    const { machine } = this.#context;
    try {
      if (!this.#hasLog) await this.#createLog();
      await this.#increment();
      machine.world.countEvent("counter_incremented");
      return true;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      machine.addTrace(`${this.name} failed: ${error.message}`);
      if (error.details.kind === "withheld") {
        machine.world.countEvent("counter_withheld");
      }
      return false;
    }
  }

  close(): Promise<void> {
    return this.#writeOnlyClient.close();
  }

  async #createLog(): Promise<void> {
    const configs = { "cleanup.policy": "compact" };
    await this.#context.machine.client.topics.create(log, { configs }).catch(
      (error) => {
        if (!isProglogError(error, "already_exists")) throw error;
      },
    );
    this.#hasLog = true;
  }

  async #increment(): Promise<void> {
    const { machine } = this.#context;
    const { client, random } = machine;
    const writer = random.pick([client, this.#writeOnlyClient]);
    const expectsStable = random.chance(0.25);
    const { nextOffset, stableOffset = nextOffset } = await client.logs
      .describe(log);
    const current = await this.#read();
    await machine.pause(MODIFY_MAX_MS);
    const records = [{
      key: KEY,
      value: `${Number(text.decode(current?.value)) + 1}`,
    }];
    const condition = {
      log,
      expectNextOffset: expectsStable ? stableOffset : nextOffset,
    };
    const offset = random.chance(0.5)
      ? (await writer.produce(records, condition)).offset
      : (await writer.transact({ appends: [{ ...condition, records }] }))
        .offsets[0];
    this.#model.recordIncrement({
      offset,
      readOffset: current?.offset ?? -1,
      detectsCommits: expectsStable || writer === client,
    });
  }

  /** Returns the newest record of the key, from a lookup or a scan. */
  async #read(): Promise<LogRecord | undefined> {
    const { client, random } = this.#context.machine;
    if (random.chance(0.3)) {
      const records = client.records({
        log,
        key: KEY,
        consistency: "linearizable",
      });
      return (await Array.fromAsync(records)).at(-1);
    }
    return await client.get(KEY, { log }).catch((error) => {
      if (error.details?.kind !== "unknown_key") throw error;
      return undefined;
    });
  }
}

/** A Kafka producer whose transactions reset the counter or write another key. */
export class CounterProducer implements Workload {
  readonly name: string;
  readonly pauseMaxMs = 1_000;
  readonly #context: WorkloadContext;
  readonly #model: CounterModel;
  readonly #session: KafkaSession;
  readonly #topic: string;

  constructor(context: WorkloadContext, model: CounterModel, topic = log) {
    this.name = `the Kafka producer of the ${topic}`;
    this.#topic = topic;
    this.#context = context;
    this.#model = model;
    this.#session = new KafkaSession(
      context.machine,
      "root",
      PROCESSOR_TIMEOUT_MS,
    );
  }

  async step(): Promise<boolean> {
    const hasEnded = await this.#transact();
    if (!hasEnded) this.#session.forgetLeader();
    return hasEnded;
  }

  close(): void {
    this.#session.close();
  }

  /** Runs one transaction in a new epoch, and abandons it at the first error. */
  async #transact(): Promise<boolean> {
    const { machine } = this.#context;
    const transactionalId = this.#topic;
    const identity = await this.#session.request(INIT_PRODUCER_ID, 1, {
      transactionalId,
      transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
    });
    if (identity?.errorCode !== 0) return false;
    const { producerId, producerEpoch } = identity;
    const claim = { transactionalId, producerId, producerEpoch };
    const key = machine.random.pick([KEY, "other"]);
    const offset = await this.#produce(claim, key);
    if (offset === undefined) return false;
    await machine.pause(OPEN_MAX_MS);
    const committed = machine.random.chance(0.8);
    const ended = await this.#session.request(END_TXN, 3, {
      ...claim,
      committed,
    });
    if (ended?.errorCode !== 0) return false;
    if (committed && key === KEY) this.#model.recordReset(offset);
    return true;
  }

  /** Appends the value 0 in a transaction. Resolves to its offset, if that is acknowledged. */
  async #produce(
    claim: {
      transactionalId: string;
      producerId: bigint;
      producerEpoch: number;
    },
    key: string,
  ): Promise<number | undefined> {
    const added = await this.#session.request(ADD_PARTITIONS_TO_TXN, 3, {
      ...claim,
      topics: [{ name: this.#topic, partitions: [0] }],
    });
    if (added?.topics[0].partitions[0].errorCode !== 0) return undefined;
    const { transactionalId, producerId: id, producerEpoch: epoch } = claim;
    const records = encodeKafkaBatch(["0"], {
      id,
      epoch,
      sequence: 0,
      isTransactional: true,
    }, key);
    const response = await this.#session.request(PRODUCE, 9, {
      transactionalId,
      acks: -1,
      timeoutMs: PROCESSOR_TIMEOUT_MS,
      topics: [{ name: this.#topic, partitions: [{ records }] }],
    });
    const result = response?.topics[0].partitions[0];
    return result?.errorCode === 0 ? result.baseOffset : undefined;
  }
}
