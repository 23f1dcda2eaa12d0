/** The users of native transactions: `transact`, `transform` and `job.done`. */
import { isProglogError, outcomeOf } from "../../../../../core/errors.ts";
import type { Job } from "../../../../../net/client/job.ts";
import type { LogRecord } from "../../../../../net/client/records.ts";
import { fail } from "../../../world/fail.ts";
import type { ClientMachine } from "../../client_machine.ts";
import type { LogModel, Write } from "../../model/log_model.ts";
import type { Consumer, Transaction } from "../../model/transaction.ts";
import { ACCOUNT_KEYS, findOffset } from "../../model/transaction_model.ts";
import type { Workload, WorkloadContext } from "../workload.ts";
import { INPUT_COUNT, TRANSFER_CURSOR } from "./operator.ts";

/** The codes of the errors that mean that a condition does not hold. */
const REJECTIONS: readonly string[] = ["conflict", "fenced", "not_found"];
const LEASE_MS = 2_000;
/** Maximum delay between a transaction and the appends that compete with it. */
const RACE_MAX_MS = 15;

const text = new TextDecoder();

/**
 * A client that appends to several logs and moves a cursor in one request. Plain
 * appends and the other machine compete for its expected offsets and its cursor.
 */
export class NativeTransactor implements Workload {
  readonly name: string;
  readonly pauseMaxMs = 1_200;
  readonly #context: WorkloadContext;
  readonly #cursor: Consumer;

  constructor(context: WorkloadContext) {
    const { machine, model: { transactions } } = context;
    this.name = `the transactor on ${machine.name}`;
    this.#context = context;
    this.#cursor = transactions.ensureConsumer({
      kind: "cursor",
      name: TRANSFER_CURSOR,
      log: transactions.inputs,
    });
  }

  async step(): Promise<boolean> {
    const { machine: { random }, model } = this.#context;
    const { journal, kafkaLogs, created } = model.transactions;
    await created.promise;
    const logs = [random.pick(kafkaLogs), model.pickLog(random)]
      .filter(() => random.chance(0.6));
    logs.splice(random.below(logs.length + 1), 0, journal);
    const from = random.chance(0.5) ? await this.#guessCursor() : undefined;
    const contested = random.pick(logs);
    const [isCommitted] = await Promise.all([
      this.#transact(logs, { contested, from }),
      ...Array.from({ length: random.below(3) }, () => this.#append(contested)),
    ]);
    return isCommitted;
  }

  /** Returns the offset of the cursor, or sometimes its previous one. */
  async #guessCursor(): Promise<number | undefined> {
    const { machine } = this.#context;
    const { client, random, nowMs } = machine;
    const { log, name: cursor } = this.#cursor;
    try {
      const { nextOffset } = await client.cursors.get({
        log: log.name,
        cursor,
      });
      if (nextOffset === INPUT_COUNT) return undefined;
      return Math.max(0, nextOffset - Number(random.chance(0.15)));
    } catch (error) {
      return void machine.checkFailure("get_cursor", nowMs, error);
    }
  }

  async #transact(
    logs: readonly LogModel[],
    { contested, from }: { contested: LogModel; from: number | undefined },
  ): Promise<boolean> {
    const { machine, model } = this.#context;
    await machine.pause(RACE_MAX_MS);
    const transaction = model.transactions.begin("native");
    const writes = logs.map((log) => beginBatch(machine, transaction, log));
    const hasExpectation = machine.random.chance(0.6);
    if (hasExpectation) {
      writes[logs.indexOf(contested)].expectedOffset =
        contested.history.knownEnd;
    }
    const { log: { name: log }, name: cursor } = this.#cursor;
    const conditions = [];
    if (machine.random.chance(0.3)) {
      const isWrong = machine.random.chance(0.4);
      conditions.push({ log, expectNextOffset: INPUT_COUNT - Number(isWrong) });
      if (isWrong) transaction.recordAbort("its condition is false");
    }
    const commits = [];
    if (from !== undefined) {
      transaction.input = { consumer: this.#cursor, offsets: [from] };
      commits.push({ log, cursor, from, nextOffset: from + 1 });
    }
    const mayConflict = hasExpectation || from !== undefined ||
      transaction.outcome === "aborted";
    const appends = [...writes.map(toAppend), ...conditions];
    const request = machine.client.transact({ appends, commits })
      .then(({ offsets }) =>
        writes.forEach((write, n) => write.log.acknowledge(write, offsets[n]))
      );
    const code = await recordResult(machine, transaction, request);
    if (code === "conflict" && !mayConflict) {
      fail(`Conditions: ${transaction.name} was rejected although they held`);
    }
    machine.world.countEvent(`transact_${code ?? "committed"}`);
    return code === undefined;
  }

  /** Appends a batch outside of a transaction. */
  async #append(log: LogModel): Promise<void> {
    const { machine, model } = this.#context;
    await machine.pause(2 * RACE_MAX_MS);
    const transaction = model.transactions.begin("plain");
    const write = beginBatch(machine, transaction, log);
    const request = machine.client
      .produce(toAppend(write).records, { log: log.name })
      .then(({ offset }) => log.acknowledge(write, offset));
    await recordResult(machine, transaction, request);
  }
}

/**
 * A client that stores exactly one result for each committed record of the ledger.
 * It uses `transform` with a cursor, or `job.done` with a queue.
 */
export class LedgerProcessor implements Workload {
  readonly name: string;
  readonly pauseMaxMs = 1_000;
  readonly #context: WorkloadContext;
  readonly #consumer: Consumer;
  readonly #abort = new AbortController();
  #running: Promise<void> | undefined;

  constructor(context: WorkloadContext, kind: "cursor" | "queue") {
    const { machine, model: { transactions } } = context;
    this.name = `the ${kind} processor on ${machine.name}`;
    this.#context = context;
    this.#consumer = transactions.ensureConsumer({
      kind,
      name: `ledger-${kind}`,
      log: transactions.ledger,
    });
  }

  async step(): Promise<boolean> {
    const { machine, model: { transactions } } = this.#context;
    await transactions.created.promise;
    this.#running ??= machine.run(() => this.#run());
    const handled = new Set(
      transactions.all.flatMap(({ input, outcome }) =>
        input?.consumer === this.#consumer && outcome !== "aborted"
          ? input.offsets
          : []
      ),
    );
    return transactions.listStableWrites(transactions.ledger)
      .every((write) => handled.has(findOffset(write)!));
  }

  async close(): Promise<void> {
    this.#abort.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { machine } = this.#context;
    const { nowMs } = machine;
    try {
      await (this.#consumer.kind === "queue"
        ? this.#work()
        : this.#transform());
    } catch (error) {
      const isExpected = isProglogError(error, "fenced") ||
        (this.#abort.signal.aborted && isProglogError(error, "cancelled"));
      if (!isExpected) machine.checkFailure("process_ledger", nowMs, error);
    }
    this.#running = undefined;
  }

  async #transform(): Promise<void> {
    const { client, name: clientId, world } = this.#context.machine;
    const { log, name: cursor } = this.#consumer;
    const { signal } = this.#abort;
    await client.transform(
      {
        log: log.name,
        cursor,
        clientId,
        leaseMs: LEASE_MS,
        signal,
        onWarning: () => world.countEvent("transform_warning"),
      },
      async (records) => {
        world.countEvent("transform_handled");
        return (await this.#process(records)).writes.map(toAppend);
      },
    );
  }

  async #work(): Promise<void> {
    const { machine } = this.#context;
    const { log, name: queue } = this.#consumer;
    await machine.client.work({
      ...{ log: log.name, queue, worker: machine.name, start: "earliest" },
      ...{ concurrency: 3, attemptsMax: 100, retryMs: 10, leaseMs: LEASE_MS },
      signal: this.#abort.signal,
      onWarning: () => machine.world.countEvent("worker_warning"),
    }).run((job) => this.#finishJob(job));
  }

  async #finishJob(job: Job): Promise<void> {
    const { machine } = this.#context;
    const transaction = await this.#process([job]);
    if (machine.world.isSafetyPhase && machine.random.chance(0.1)) {
      transaction.writes[0].expectedOffset = 1_000_000;
      transaction.recordAbort("its expected offset is wrong");
    }
    const request = job.done({ appends: transaction.writes.map(toAppend) });
    // The worker would treat a violation as a failed attempt.
    await machine.run(async () => {
      const code = await recordResult(machine, transaction, request);
      machine.world.countEvent(`transact_job_${code ?? "committed"}`);
    });
    // A handler that returned would finish the job without a result.
    await request;
  }

  /** Checks some input records, and returns the transaction with their result. */
  async #process(records: readonly LogRecord[]): Promise<Transaction> {
    const { machine, model: { transactions } } = this.#context;
    const consumer = this.#consumer;
    for (const { offset, value } of records) {
      const record = { offset, value: text.decode(value) };
      machine.world.check(() => consumer.log.recordRead(record, this.name));
    }
    if (machine.world.isSafetyPhase) await machine.pause(300);
    const transaction = transactions.begin("native");
    transaction.input = { consumer, offsets: records.map((it) => it.offset) };
    beginBatch(machine, transaction, transactions.journal);
    if (machine.random.chance(0.3)) {
      beginBatch(machine, transaction, transactions.balances);
    }
    return transaction;
  }
}

function beginBatch(
  { random }: ClientMachine,
  transaction: Transaction,
  log: LogModel,
): Write {
  const key = random.pick(ACCOUNT_KEYS);
  return transaction.beginWrite(log, { key, count: 1 + random.below(2) });
}

function toAppend({ log, values, key = "", expectedOffset }: Write) {
  return {
    log: log.name,
    records: values.map((value) => ({ key, value })),
    ...(expectedOffset !== undefined && { expectNextOffset: expectedOffset }),
  };
}

/** Tells the model the result of a request, and returns the error's code if there is one. */
async function recordResult(
  machine: ClientMachine,
  transaction: Transaction,
  request: Promise<void>,
): Promise<string | undefined> {
  try {
    await request;
    machine.addTrace(`committed ${transaction.name}`);
    transaction.recordCommit("the request succeeded");
    return undefined;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    const failure = `${transaction.name} failed with "${error.message}"`;
    machine.addTrace(`${failure}: ${outcomeOf(error)}`);
    if (outcomeOf(error) === "not_done") transaction.recordAbort(failure);
    if (transaction.kind === "native" && !REJECTIONS.includes(error.code)) {
      machine.checkFailure("transact", transaction.beganMs, error);
    }
    return error.code;
  }
}
