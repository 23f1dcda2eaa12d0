/**
 * A Kafka application with a transactional ID. It commits the offsets of two consumer
 * groups together with its output, and it aborts, stalls and restarts at random.
 */
import { KAFKA_ERROR } from "../../../../../net/protocol/kafka/error_codes.ts";
import { OFFSET_FETCH } from "../../../../../net/protocol/kafka/messages/offsets.ts";
import { fail } from "../../../world/fail.ts";
import type { LogModel, Write } from "../../model/log_model.ts";
import type { Consumer, Transaction } from "../../model/transaction.ts";
import { ACCOUNT_KEYS } from "../../model/transaction_model.ts";
import { PADDING } from "../kafka_producers.ts";
import { KafkaSession } from "../kafka_session.ts";
import type { Workload, WorkloadContext } from "../workload.ts";
import {
  PROCESSOR_TIMEOUT_MS,
  TransactionalProducer,
} from "./kafka_producer.ts";
import { INPUT_COUNT } from "./operator.ts";

/** The ways to end a transaction. A repeated one is more likely. */
const ENDINGS = [
  "commit",
  "commit",
  "commit",
  "pipelined_commit",
  "racing_commit",
  "racing_commit",
  "abort",
  "abort",
  "stall",
  "new_epoch",
  "restart",
] as const;

/** A transaction whose first batches have been acknowledged. */
interface OpenTransaction {
  readonly producer: TransactionalProducer;
  readonly transaction: Transaction;
  readonly logs: readonly LogModel[];
}

/** The workload of one transactional ID. Each step runs one transaction. */
export class KafkaProcessor implements Workload {
  readonly name: string;
  readonly pauseMaxMs = 500;
  readonly #context: WorkloadContext;
  /** The consumer group, whose name is also the transactional ID. */
  readonly #group: Consumer;
  readonly #secondGroup: Consumer;
  /** The consumer's connections, which are separate from the producer's. */
  readonly #session: KafkaSession;
  #producer: TransactionalProducer | undefined;
  #needsEpoch = true;
  #lastTransaction: Transaction | undefined;
  /** The transaction of a replaced instance that is still running. */
  #zombie: OpenTransaction | undefined;

  constructor(context: WorkloadContext) {
    const { machine, model: { transactions } } = context;
    this.name = `the Kafka processor on ${machine.name}`;
    this.#context = context;
    this.#session = new KafkaSession(machine, "root", PROCESSOR_TIMEOUT_MS);
    this.#group = transactions.ensureConsumer({
      kind: "group",
      name: `processor-${machine.name}`,
      log: transactions.inputs,
    });
    this.#secondGroup = transactions.ensureConsumer({
      ...this.#group,
      name: `auditor-${machine.name}`,
      mirrors: this.#group,
    });
  }

  async step(): Promise<boolean> {
    await this.#context.model.transactions.created.promise;
    const open = await this.#open();
    const isDone = open !== undefined && await this.#end(open);
    this.#needsEpoch = !isDone;
    return isDone;
  }

  /** Closes the connections, and sometimes leaves a transaction to its timeout. */
  async close(): Promise<void> {
    const { random, world } = this.#context.machine;
    if (random.chance(0.15) && await this.#open()) {
      world.countEvent("transaction_abandoned");
    }
    this.#lastTransaction?.abandon("its producer exited");
    this.#zombie?.producer.close();
    this.#producer?.close();
    this.#session.close();
  }

  /** Returns a producer with a current epoch. A fenced instance is replaced. */
  async #getProducer(): Promise<TransactionalProducer> {
    const producer = this.#producer ??= new TransactionalProducer(
      this.#context,
      this.#group.name,
    );
    if (!this.#needsEpoch) return producer;
    this.#lastTransaction?.abandon("its producer was initialized again");
    if (await producer.initialize()) {
      if (this.#lastTransaction) this.#lastTransaction.mayBeOpen = false;
      return producer;
    }
    producer.close();
    this.#producer = undefined;
    return await this.#getProducer();
  }

  /** Opens a transaction and fills it. Resolves to undefined if the producer is fenced. */
  async #open(): Promise<OpenTransaction | undefined> {
    const { machine, model: { transactions } } = this.#context;
    const { random } = machine;
    const producer = await this.#getProducer();
    const offset = random.chance(0.5) ? await this.#fetchOffset() : undefined;
    const states = [...machine.world.nodes.values()].flatMap(({ replica }) =>
      replica?.sections ?? []
    );
    if (
      states.some((state) => state.transactions.compacted.get(this.#group.name))
    ) {
      machine.world.countEvent("transaction_id_compacted");
    }
    const deliverDelayed = producer.takeDelayed();
    const transaction = this.#lastTransaction = producer.begin();
    // The ledger keeps its records, so it shows whether an input has a result.
    const first = offset === undefined
      ? random.pick(transactions.kafkaLogs)
      : transactions.ledger;
    const logs = transactions.kafkaLogs
      .filter((log) => log === first || random.chance(0.5));
    let isOpen = await producer.addPartitions(logs);
    for (const log of random.chance(0.3) ? [...logs, first] : logs) {
      isOpen &&= await producer.produce(this.#beginBatch(transaction, log));
    }
    if (isOpen && offset !== undefined && offset < INPUT_COUNT) {
      transaction.input = { consumer: this.#group, offsets: [offset] };
      const groups = [this.#group, this.#secondGroup];
      for (const group of random.chance(0.5) ? groups : groups.toReversed()) {
        isOpen &&= await producer.sendOffset(group, offset + 1);
      }
      if (isOpen && await this.#fetchOffset() !== undefined) {
        transaction.recordAbort("OffsetFetch found no pending offset");
      }
    }
    machine.run(async () => void await deliverDelayed());
    await this.#resumeZombie();
    return isOpen ? { producer, transaction, logs } : undefined;
  }

  /** Ends a transaction, and reports whether the producer can keep its epoch. */
  async #end(open: OpenTransaction): Promise<boolean> {
    const { producer, transaction, logs } = open;
    const { machine } = this.#context;
    const { random, world } = machine;
    await machine.pause(random.pick([50, 800]));
    const ending = world.isSafetyPhase ? random.pick(ENDINGS) : "commit";
    world.recordEvent(`transaction_${ending}`, transaction.name);
    switch (ending) {
      case "commit":
        return await producer.end("commit");
      case "abort":
        return await producer.end("abort");
      case "pipelined_commit":
        return await producer.produceAndCommit(
          logs.map((log) => this.#beginBatch(transaction, log)),
        );
      case "racing_commit":
        await producer.raceCommit(
          [...logs, ...logs].map((log) => this.#beginBatch(transaction, log)),
        );
        return false;
      case "stall":
        await machine.pause(4_000);
        if (await producer.end("commit")) return true;
        world.countEvent("transaction_expired");
        return transaction.outcome === "aborted" && random.chance(0.7) &&
          await producer.end("abort");
      case "restart":
        this.#zombie = open;
        this.#producer = undefined;
        return false;
      case "new_epoch":
        return false;
    }
  }

  /** Lets a replaced instance continue during its successor's transaction. */
  async #resumeZombie(): Promise<void> {
    if (this.#zombie === undefined) return;
    const { producer, transaction, logs: [log] } = this.#zombie;
    this.#zombie = undefined;
    const isAccepted =
      await producer.produce(this.#beginBatch(transaction, log)) ||
      await producer.end("commit");
    if (isAccepted) fail(`Fencing: a zombie continued ${transaction.name}`);
    this.#context.machine.world.countEvent("transaction_zombie_fenced");
    producer.close();
  }

  /** Records a new batch. Those with padded values are sent compressed. */
  #beginBatch(transaction: Transaction, log: LogModel): Write {
    const { random } = this.#context.machine;
    return transaction.beginWrite(log, {
      key: random.pick(ACCOUNT_KEYS),
      count: 1 + random.below(2),
      ...(random.chance(0.2) && { count: 3, padding: PADDING }),
    });
  }

  /** Returns the group's stable offset, or undefined if the request fails. */
  async #fetchOffset(): Promise<number | undefined> {
    const response = await this.#session.request(OFFSET_FETCH, 7, {
      groupId: this.#group.name,
      topics: [{ name: this.#group.log.topic, partitionIndexes: [0] }],
      requireStable: true,
    });
    const result = response?.topics[0]?.partitions[0];
    const code = response?.errorCode || result?.errorCode;
    if (code === KAFKA_ERROR.NONE) return Math.max(0, result!.committedOffset);
    if (code === KAFKA_ERROR.UNSTABLE_OFFSET_COMMIT) {
      this.#context.machine.world.countEvent("transaction_offset_pending");
    } else this.#session.forgetLeader();
    return undefined;
  }
}
