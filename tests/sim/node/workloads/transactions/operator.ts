/** The operator of the transactions' logs, who creates and trims them and aborts transactions. */
import { isProglogError } from "../../../../../core/errors.ts";
import type { NewTopic } from "../../../../../net/client/topics.ts";
import type { Write } from "../../model/log_model.ts";
import type { Workload, WorkloadContext } from "../workload.ts";

/** The cursor that native transactions move. */
export const TRANSFER_CURSOR = "transfers";
/** The number of records in the log of inputs. */
export const INPUT_COUNT = 40;

const RETRY_MS = 100;

/** The workload of the operator. The other workloads wait for its first step. */
export class TransactionOperator implements Workload {
  readonly name = "the operator of transactions";
  pauseMaxMs = RETRY_MS;
  readonly #context: WorkloadContext;
  readonly #inputs: Write;
  #hasCreatedLogs = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#inputs = context.model.transactions.inputs.beginWriteOf(
      Array.from({ length: INPUT_COUNT }, (_, n) => `i${n}`),
    );
  }

  async step(): Promise<boolean> {
    const { machine } = this.#context;
    try {
      if (!this.#hasCreatedLogs) await this.#createLogs();
      else if (machine.random.chance(0.5)) await this.#trim();
      else await this.#abortTransaction();
      return true;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      machine.addTrace(`${this.name} failed: ${error.message}`);
      return false;
    }
  }

  async #createLogs(): Promise<void> {
    const { machine: { client }, model: { transactions } } = this.#context;
    const { ledger, balances, journal, inputs } = transactions;
    const create = (name: string, settings: NewTopic = {}) =>
      client.topics.create(name, settings).catch((error) => {
        if (!isProglogError(error, "already_exists")) throw error;
      });
    await Promise.all([
      create(ledger.topic, { partitionCount: 2 }),
      create(balances.topic, { configs: { "cleanup.policy": "compact" } }),
      create(journal.topic),
      create(inputs.topic),
    ]);
    const log = inputs.name;
    await Promise.all([
      client.cursors.put({ log, cursor: TRANSFER_CURSOR }),
      client.produce([...this.#inputs.values], { log, expectNextOffset: 0 })
        .catch((error) => {
          if (!isProglogError(error, "conflict")) throw error;
        }),
    ]);
    this.#hasCreatedLogs = true;
    this.pauseMaxMs = 3_000;
    transactions.created.resolve();
  }

  /** Trims a log at any offset, which may be beyond its stable offset. */
  async #trim(): Promise<void> {
    const { machine: { client, random, world }, model } = this.#context;
    const { name, history } = model.transactions.trimmed;
    const before = random.below(history.knownEnd + 1);
    history.deletions.recordTrimRequest(before);
    await client.trim({ log: name, before });
    history.deletions.recordTrimSuccess(before);
    world.countEvent("transaction_log_trimmed");
  }

  async #abortTransaction(): Promise<void> {
    const { machine, model } = this.#context;
    const { client, random, world } = machine;
    const open = await Array.fromAsync(client.transactions.list());
    if (open.length === 0) return;
    const { id, openedIndex } = random.pick(open);
    const request = model.transactions.beginFencing(id);
    await client.transactions.abort({ id, openedIndex });
    request.respondedMs = machine.nowMs;
    world.recordEvent("transaction_operator_abort", id);
  }
}
