/**
 * The readers of the transactions' logs, in every protocol. None may receive an open
 * or aborted record, or pass a committed one. The exception is a `read_uncommitted`
 * consumer under --kafka-defaults, which may receive open records.
 */
import { isProglogError } from "../../../../../core/errors.ts";
import { KAFKA_ERROR } from "../../../../../net/protocol/kafka/error_codes.ts";
import { FETCH } from "../../../../../net/protocol/kafka/messages/records.ts";
import { fail } from "../../../world/fail.ts";
import type { LogModel, Write } from "../../model/log_model.ts";
import { VALUE_END } from "../../model/transaction.ts";
import { ACCOUNT_KEYS, findOffset } from "../../model/transaction_model.ts";
import { checkFailure, getEnd } from "../http_clients.ts";
import { sendHttp } from "../http_requests.ts";
import { decodeKafkaBatches, getEndOffset } from "../kafka_batches.ts";
import { toFetchRequest } from "../kafka_consumers.ts";
import { KafkaSession } from "../kafka_session.ts";
import type { Workload, WorkloadContext } from "../workload.ts";

/** The probability that a reader returns to an earlier offset, which may be packed. */
const REWIND_CHANCE = 0.25;

const text = new TextDecoder();

/** A reader that keeps a position in each log. A subclass implements one protocol. */
abstract class SequentialReader implements Workload {
  abstract readonly name: string;
  readonly pauseMaxMs = 700;
  protected readonly context: WorkloadContext;
  readonly #positions = new Map<LogModel, number>();

  constructor(context: WorkloadContext) {
    this.context = context;
  }

  async step(): Promise<boolean> {
    const { machine: { random, world }, model: { transactions } } =
      this.context;
    await transactions.created.promise;
    if (world.isSafetyPhase) {
      const log = random.pick(this.logs);
      if (random.chance(REWIND_CHANCE)) {
        this.#positions.set(log, random.below(this.#getPosition(log) + 1));
      }
      await this.read(log, this.#getPosition(log));
      return false;
    }
    for (const log of this.logs) {
      const writes = transactions.listStableWrites(log);
      while (this.findUnread(writes)) {
        const from = this.#getPosition(log);
        await this.read(log, from);
        if (this.#getPosition(log) === from) return false;
      }
    }
    return true;
  }

  /** The logs that the protocol can read. */
  protected get logs(): LogModel[] {
    return this.context.model.transactions.outputLogs;
  }

  /** Sends one request for the records from an offset on. */
  protected abstract read(log: LogModel, from: number): Promise<void>;

  /** Returns one of the batches that the reader has not passed yet, if any. */
  protected findUnread(writes: readonly Write[]): Write | undefined {
    return writes.find((write) =>
      (findOffset(write) ?? write.floor) + write.values.length >
      this.#getPosition(write.log)
    );
  }

  /** Checks the next record of a log. */
  protected receive(
    log: LogModel,
    record: { offset: number; value: string },
  ): void {
    log.recordRead(record, this.name);
    this.advance(log, record.offset + 1, [record.value]);
  }

  /** Like `receive`, for a record that does not prove the commit of its transaction. */
  protected receiveUncommitted(
    log: LogModel,
    record: { offset: number; value: string },
  ): void {
    log.recordUncommittedRead(record, this.name);
    this.advance(log, record.offset, []);
    this.#positions.set(log, record.offset + 1);
    if (log.findWrite(record.value)?.transaction?.outcome === "open") {
      this.context.machine.world.countEvent("kafka_open_record_read");
    }
  }

  /** Moves the position to `end`, having received only `values` on the way. */
  protected advance(log: LogModel, end: number, values: string[]): void {
    const { machine, model: { transactions } } = this.context;
    const from = this.#getPosition(log);
    transactions.recordRange({ log, reader: this.name, from, end, values });
    if (end > from + values.length) {
      machine.world.countEvent(`${this.name} skipped a gap`);
    }
    this.#positions.set(log, end);
  }

  /** Checks that the position may have been trimmed, and continues after the trim. */
  protected skipTrimmed(log: LogModel): void {
    log.checkStart(this.#getPosition(log) + 1, this.name);
    this.#positions.set(log, log.history.deletions.permittedStart);
  }

  #getPosition(log: LogModel): number {
    return this.#positions.get(log) ?? 0;
  }
}

/** A Kafka consumer with either isolation level, on the leader or on a follower. */
export class KafkaLedgerReader extends SequentialReader {
  readonly name = "the Kafka ledger reader";
  readonly #session = new KafkaSession(this.context.machine, "root");

  close(): void {
    this.#session.close();
  }

  protected async read(log: LogModel, from: number): Promise<void> {
    const { random, world } = this.context.machine;
    const bytesMax = world.isSafetyPhase ? random.pick([200, 1e6]) : 1e6;
    const request = {
      ...toFetchRequest([[log, from]], bytesMax),
      isolationLevel: random.below(2),
    };
    const response = world.isSafetyPhase && random.chance(0.5)
      ? await this.#session.fetchInRack(request)
      : await this.#session.request(FETCH, 12, request);
    const result = response?.topics[0]?.partitions[0];
    if (result?.errorCode === KAFKA_ERROR.OFFSET_OUT_OF_RANGE) {
      return this.skipTrimmed(log);
    }
    if (result?.errorCode !== KAFKA_ERROR.NONE) {
      return this.#session.forgetLeader();
    }
    const includesOpen = world.hasKafkaDefaults && request.isolationLevel === 0;
    for (const record of decodeKafkaBatches(result.records)) {
      // A record below the reported stable offset must be committed in either mode.
      if (includesOpen && record.offset >= result.lastStableOffset) {
        this.receiveUncommitted(log, record);
      } else this.receive(log, record);
    }
    this.advance(log, getEndOffset(result.records) ?? from, []);
  }
}

/** A user of the production client, with local and linearizable reads. */
export class NativeLedgerReader extends SequentialReader {
  readonly name = "the native ledger reader";

  protected async read(log: LogModel, from: number): Promise<void> {
    const { machine, model: { transactions } } = this.context;
    const { client, random, nowMs } = machine;
    const consistency = random.pick(["local", "linearizable"] as const);
    const stable = transactions.listStableWrites(log);
    try {
      const range = { log: log.name, offset: from, consistency };
      for await (const { offset, value } of client.records(range)) {
        this.receive(log, { offset, value: text.decode(value) });
      }
    } catch (error) {
      if (!isProglogError(error, "offset_out_of_range")) {
        // A follower may not have applied the creation of the log yet.
        if (consistency === "local" && isProglogError(error, "not_found")) {
          return;
        }
        return machine.checkFailure("read_ledger", nowMs, error);
      }
      const isBelowStart = from < Number(error.details["lowest_offset"]);
      if (isBelowStart || consistency !== "local") this.skipTrimmed(log);
      return;
    }
    if (consistency === "local") return;
    const missed = this.findUnread(stable) ??
      stable.find((write) => findOffset(write) === undefined);
    if (missed) fail(`Stale read: ${this.name} missed ${missed.values[0]}`);
  }
}

/** A client that reads the logs as HTTP streams, from a different node each time. */
export class HttpLedgerReader extends SequentialReader {
  readonly name = "the HTTP ledger reader";

  protected override get logs(): LogModel[] {
    const { outputLogs, balances } = this.context.model.transactions;
    return outputLogs.filter((log) => log !== balances);
  }

  protected async read(log: LogModel, from: number): Promise<void> {
    const response = await sendHttp(this.context.machine, {
      subject: "root",
      method: "GET",
      path: `/v1/stream/${log.name}?offset=${String(from).padStart(16, "0")}`,
    });
    if (response === undefined) return;
    if (response.status === 410) return this.skipTrimmed(log);
    if (response.status !== 200) return checkFailure(log, response);
    const values = response.body.split(new RegExp(`(?<=${VALUE_END})`));
    this.advance(log, getEnd(response), values.filter((it) => it !== ""));
  }
}

/** A client that looks up keys. It must get the latest stable record, or a later one. */
export class BalanceReader implements Workload {
  readonly name = "the balance reader";
  readonly pauseMaxMs = 700;
  readonly #context: WorkloadContext;

  constructor(context: WorkloadContext) {
    this.#context = context;
  }

  async step(): Promise<boolean> {
    const { machine, model: { transactions } } = this.#context;
    await transactions.created.promise;
    const { client, random, world, nowMs } = machine;
    const log = transactions.balances;
    const key = random.pick(ACCOUNT_KEYS);
    const stable = transactions.listStableWrites(log);
    let end = 0;
    try {
      const { offset, value } = await client.get(key, { log: log.name });
      const record = { offset, value: text.decode(value) };
      log.recordRead(record, this.name);
      if (log.findWrite(record.value)?.key !== key) {
        fail(`Keys: the lookup of ${key} returned ${record.value}`);
      }
      world.countEvent("transaction_key_found");
      end = offset + 1;
    } catch (error) {
      if (!isProglogError(error, "not_found")) {
        machine.checkFailure("get", nowMs, error);
        return false;
      }
    }
    const missed = stable.find((write) =>
      write.key === key && findOffset(write)! + write.values.length > end
    );
    if (missed) fail(`Stale read: ${this.name} missed ${missed.values[0]}`);
    return true;
  }
}
