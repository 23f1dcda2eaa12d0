/**
 * The part of the cluster model that tracks transactions and checks their readers.
 * Its logs are separate from the shared ones, whose readers accept no gaps.
 * atomicity.ts checks the complete state of a node against it.
 */
import { fail } from "../../world/fail.ts";
import { LogModel, type Write } from "./log_model.ts";
import {
  type Consumer,
  Transaction,
  type TransactionKind,
} from "./transaction.ts";

/** The keys of the transactions' records. */
export const ACCOUNT_KEYS: readonly string[] = ["alice", "bob", "carol"];

/** All values that a reader received for the offsets from `from` to before `end`. */
export interface RangeRead {
  readonly log: LogModel;
  readonly reader: string;
  readonly from: number;
  readonly end: number;
  readonly values: readonly string[];
}

/** A request that may raise the epoch of a transactional ID. */
export interface FencingRequest {
  readonly transactionalId: string;
  /** The time of the response. Without one, the request may take effect at any time. */
  respondedMs: number;
}

/** The fields with which a Kafka producer identifies itself. */
export interface ProducerIdentity {
  readonly transactionalId: string;
  readonly producerId: bigint;
  readonly producerEpoch: number;
}

/** The transactions of a run, and the logs that only their workloads use. */
export class TransactionModel {
  /** A log of all kinds of transaction, which keeps every committed record. */
  readonly ledger: LogModel;
  /** The second partition of the ledger's topic, which the operator trims. */
  readonly trimmed: LogModel;
  /** A compacted log of all kinds of transaction. */
  readonly balances: LogModel;
  /** A log without Kafka transactions, whose offsets must be consecutive. */
  readonly journal: LogModel;
  /** A log with fixed records, which cursors and consumer groups process. */
  readonly inputs: LogModel;
  readonly all: Transaction[] = [];
  readonly consumers: Consumer[] = [];
  readonly fencingRequests: FencingRequest[] = [];
  /** Every identity that a producer has received. */
  readonly producers: ProducerIdentity[] = [];
  /** Resolves when the operator has created the logs. */
  readonly created = Promise.withResolvers<void>();
  readonly #clock: { readonly nowMs: number };
  readonly #reads: (RangeRead & { readonly atMs: number })[] = [];

  constructor(clock: { readonly nowMs: number }) {
    const createLog = (topic: string, partition = 0) =>
      new LogModel({ topic, partition, clock });
    this.#clock = clock;
    this.ledger = createLog("ledger");
    this.trimmed = createLog("ledger", 1);
    this.balances = createLog("balances");
    this.journal = createLog("journal");
    this.inputs = createLog("inputs");
  }

  /** The logs to which Kafka transactions append. */
  get kafkaLogs(): LogModel[] {
    return [this.ledger, this.trimmed, this.balances];
  }

  /** The logs to which transactions append, apart from the shared ones. */
  get outputLogs(): LogModel[] {
    return [...this.kafkaLogs, this.journal];
  }

  /** All logs of this model. */
  get logs(): LogModel[] {
    return [...this.outputLogs, this.inputs];
  }

  /** Records a new transaction. */
  begin(kind: TransactionKind): Transaction {
    const name = `${kind}${this.all.length}`;
    this.all.push(new Transaction({ name, kind, clock: this.#clock }));
    return this.all.at(-1)!;
  }

  /** Returns the consumer with the given name, and registers it if it is new. */
  ensureConsumer(consumer: Consumer): Consumer {
    const known = this.consumers.find(({ name }) => name === consumer.name);
    if (known === undefined) this.consumers.push(consumer);
    return known ?? consumer;
  }

  /** Records a request that may fence the producer of a transactional ID. */
  beginFencing(transactionalId: string): FencingRequest {
    this.fencingRequests.push({ transactionalId, respondedMs: Infinity });
    return this.fencingRequests.at(-1)!;
  }

  /**
   * Returns the batches that a linearizable read must observe if it begins now:
   * the committed ones that cannot lie behind an open transaction.
   */
  listStableWrites(log: LogModel): Write[] {
    const stableOffset = Math.min(
      ...log.writes.filter(({ transaction }) => transaction?.mayBeOpen)
        .map((write) => findOffset(write) ?? write.floor),
    );
    return log.writes.filter((write) =>
      write.transaction?.outcome === "committed" &&
      (log === this.journal || (findOffset(write) ?? Infinity) < stableOffset)
    );
  }

  /** Records a read. `checkHistory` checks that it skipped no committed record. */
  recordRange(read: RangeRead): void {
    const { log, reader, from, end, values } = read;
    if (end < from + values.length) {
      fail(
        `Reads: ${reader} received ${values.length} records for offsets ${from} to ${end} of ${log.name}`,
      );
    }
    for (const value of values) log.recordValue(value, reader);
    this.#reads.push({ ...read, atMs: this.#clock.nowMs });
  }

  /** Runs the checks that need the whole history. Call it after the last read. */
  checkHistory(): void {
    for (const read of this.#reads) {
      checkOrder(read);
      this.#checkComplete(read, read.atMs);
    }
    for (const write of this.all.flatMap(({ writes }) => writes)) {
      const { expectedOffset, values: [value] } = write;
      const offset = findOffset(write) ?? expectedOffset;
      if (expectedOffset === undefined || offset === expectedOffset) continue;
      fail(`Expected offset: ${value} is at ${offset}, not ${expectedOffset}`);
    }
  }

  #checkComplete(read: RangeRead, atMs: number): void {
    const { log, reader, from, end, values } = read;
    for (let offset = from; offset < end; offset++) {
      const value = log.history.findValue(offset);
      if (value === undefined || values.includes(value)) continue;
      const { transaction, key } = log.findWrite(value)!;
      if (transaction?.outcome !== "committed") continue;
      const mayBeCompacted = log === this.balances &&
        log.writes.some((later) =>
          later.key === key && later.transaction!.outcome !== "aborted" &&
          later.transaction!.commitSentMs <= atMs &&
          (findOffset(later) ?? Infinity) + later.values.length > offset + 1
        );
      if (mayBeCompacted) continue;
      fail(`Skipped record: ${reader} passed ${value} at offset ${offset}`);
    }
  }
}

/** Returns the first offset of a batch, if a client has learned it. */
export function findOffset({ log, values }: Write): number | undefined {
  for (const [n, value] of values.entries()) {
    const offset = log.history.findOffset(value);
    if (offset !== undefined) return offset - n;
  }
  return undefined;
}

/** Fails unless the values of a read are in its range and in ascending order. */
function checkOrder({ log, reader, from, end, values }: RangeRead): void {
  let next = from;
  for (const value of values) {
    const offset = log.history.findOffset(value) ?? next;
    if (offset < next || offset >= end) {
      fail(
        `Reads: ${reader} received ${value} for offsets ${next} to ${end}, but it is at ${offset}`,
      );
    }
    next = offset + 1;
  }
}
