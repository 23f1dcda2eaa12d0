/** Lists and aborts the open transactions of Kafka producers. */
import {
  type Checks,
  omittable,
  readOptions,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import {
  type OpenTransaction,
  Transactions,
} from "../rpc/gen/proglog/v1/transactions_pb.ts";
import {
  checkMode,
  fromWirePlan,
  isDryRun,
  type Mode,
  type Plan,
} from "./plan.ts";
import type { LeaderCall } from "./unary.ts";
import { checkArgumentCount } from "./arguments.ts";

/** An open transaction of a Kafka producer. */
export interface OpenTransactionInfo {
  /** The producer's `transactional.id`. */
  readonly id: string;
  /** The subject that first used the ID; undefined without TLS. */
  readonly owner: string | undefined;
  /** The index of the entry that opened it. It distinguishes the transactions of an ID. */
  readonly openedIndex: number;
  /** The time since it was opened, in milliseconds. */
  readonly ageMs: number;
  /** The producer's `transaction.timeout.ms`. It restarts when the leader changes. */
  readonly timeoutMs: number;
  /** The number of records that it has appended. */
  readonly records: number;
  /** The number of records that it withholds: its own, and all later ones in its logs. */
  readonly withheldRecords: number;
  /** The names of up to 10 of its logs, those with the most withheld records first. */
  readonly logs: readonly string[];
  /** The total number of its logs. */
  readonly logCount: number;
  /** The names of up to 10 consumer groups whose offsets it will commit. */
  readonly groups: readonly string[];
  /** The total number of those groups. */
  readonly groupCount: number;
}

/** The options of {@link OpenTransactions.abort}. */
export interface AbortTransactionOptions {
  /** The producer's `transactional.id`. */
  readonly id: string;
  /** The `openedIndex` of the transaction. By default, any open transaction of the ID matches. */
  readonly openedIndex?: WholeNumber;
  /** Whether to apply or only preview the change. Defaults to "do". */
  readonly mode?: Mode;
}

/** The result of {@link OpenTransactions.abort}. */
export interface AbortedTransaction {
  /** The transaction as it was before the call. */
  readonly transaction: OpenTransactionInfo;
  /** The effect of the abort. */
  readonly plan: Plan;
}

const ABORT_CHECKS = {
  id: text,
  openedIndex: omittable(wholeNumber),
  mode: checkMode,
} satisfies Checks<AbortTransactionOptions>;

/**
 * Manages the open transactions of Kafka producers. Available as
 * `ProglogClient.transactions`. A subject may manage its own, and all with "admin" on "*".
 */
export class OpenTransactions {
  readonly #callLeader: LeaderCall;
  readonly #callLeaderOnce: LeaderCall;

  /**
   * Use `ProglogClient.transactions` instead.
   * @internal
   */
  constructor(callLeader: LeaderCall, callLeaderOnce: LeaderCall) {
    this.#callLeader = callLeader;
    this.#callLeaderOnce = callLeaderOnce;
  }

  /** Yields the open transactions, oldest first. */
  async *list(): AsyncGenerator<OpenTransactionInfo> {
    checkArgumentCount("transactions.list()", arguments, []);
    for (let page = "";;) {
      const response = await this.#callLeader(
        Transactions.method.listTransactions,
        { page },
      );
      yield* response.transactions.map(toInfo);
      page = response.nextPage;
      if (page === "") return;
    }
  }

  /**
   * Aborts an open transaction. Its records are discarded, and its commit fails.
   *
   * @throws {ProglogError} `not_found` if the transaction is not open.
   */
  async abort(options: AbortTransactionOptions): Promise<AbortedTransaction> {
    checkArgumentCount("transactions.abort()", arguments, ["options"]);
    const dryRun = isDryRun(options?.mode);
    const { id, openedIndex = 0 } = readOptions(options, ABORT_CHECKS, {
      call: "transactions.abort()",
    });
    const call = dryRun ? this.#callLeader : this.#callLeaderOnce;
    const { transaction, plan } = await call(
      Transactions.method.abortTransaction,
      { id, openedIndex: BigInt(openedIndex), dryRun },
    );
    return { transaction: toInfo(transaction!), plan: fromWirePlan(plan) };
  }
}

function toInfo(transaction: OpenTransaction): OpenTransactionInfo {
  const { id, owner, logs, logCount, groups, groupCount } = transaction;
  return {
    id,
    owner: owner || undefined,
    openedIndex: Number(transaction.openedIndex),
    ageMs: Number(transaction.ageMs),
    timeoutMs: Number(transaction.timeoutMs),
    records: Number(transaction.records),
    withheldRecords: Number(transaction.withheldRecords),
    logs,
    logCount,
    groups,
    groupCount,
  };
}
