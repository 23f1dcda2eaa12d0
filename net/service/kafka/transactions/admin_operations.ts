/** The operations with which operators list and abort open Kafka transactions. */
import {
  NO_EFFECT,
  type Plan,
} from "../../../../core/cluster/retention/plan.ts";
import type { Transaction } from "../../../../core/cluster/transactions/types.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { quoteName } from "../../../../core/names.ts";
import * as api from "../../../rpc/gen/proglog/v1/transactions_pb.ts";
import type { Fields, Plain } from "../../../rpc/types.ts";
import { checkStateComplete } from "../../replica.ts";
import {
  type ApiOperation,
  type Dispatcher,
  unlessDryRun,
} from "../../requests/dispatcher.ts";
import { isPermitted, VIEW_ACTIONS } from "../../logs/log_access.ts";
import { ANY_LOG } from "../../node.ts";
import { createTransactionPredicate } from "../../access/ownership.ts";
import { planReport } from "../../plan_report.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call } from "../../types.ts";
import { transactionError } from "./errors.ts";
import { reportTransaction, type TransactionReport } from "./open_report.ts";

/** Maximum number of transactions in a page. */
const PAGE_TRANSACTIONS_MAX = 100;
/** The number of logs after which a page ends, which bounds the work of a request. */
const PAGE_LOGS_TARGET = 10_000;

/** The operations that manage open transactions. A follower forwards them to the leader. */
export interface TransactionAdminOperations {
  readonly list: ApiOperation<
    api.ListTransactionsRequest,
    api.ListTransactionsResponse
  >;
  readonly abort: ApiOperation<
    api.AbortTransactionRequest,
    api.AbortTransactionResponse
  >;
}

/** Returns the operations that manage open transactions. */
export function transactionAdminOperations(
  dispatcher: Dispatcher,
): TransactionAdminOperations {
  const { method } = api.Transactions;
  // Each operation checks the owner on the leader.
  const authorize = (call: Call): string => {
    dispatcher.node.guard.authorizeSubject?.(call.peer);
    return ANY_LOG;
  };
  return {
    list: dispatcher.onLeader({
      method: method.listTransactions,
      authorize,
      isRepeatable: "yes",
      execute: listPage,
    }),
    abort: dispatcher.onLeader({
      method: method.abortTransaction,
      authorize,
      isAudited: unlessDryRun,
      execute: abort,
    }),
  };
}

/** Returns one page. Its token is the index of the entry that opened its first transaction. */
function listPage(
  raftGroup: RaftGroup,
  call: Call,
  { page }: Plain<api.ListTransactionsRequest>,
): Fields<api.ListTransactionsResponse> {
  if (!/^\d{0,16}$/.test(page)) {
    throw new ProglogError(
      "invalid_argument",
      `Invalid page ${quoteName(page)}: expected the next_page of a response`,
    );
  }
  checkStateComplete(raftGroup);
  const mayUse = createTransactionPredicate(
    raftGroup.guard,
    call.peer,
    "describe",
  );
  const transactions: TransactionReport[] = [];
  let logCount = 0;
  for (const transaction of raftGroup.replica.transactions.open) {
    if (transaction.openedIndex < Number(page) || !mayUse(transaction)) {
      continue;
    }
    if (
      transactions.length === PAGE_TRANSACTIONS_MAX ||
      logCount >= PAGE_LOGS_TARGET
    ) {
      return { transactions, nextPage: `${transaction.openedIndex}` };
    }
    transactions.push(reportToCaller(raftGroup, call, transaction));
    logCount += transaction.ranges.size;
  }
  return { transactions, nextPage: "" };
}

async function abort(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<api.AbortTransactionRequest>,
): Promise<Fields<api.AbortTransactionResponse>> {
  const { id } = request;
  checkStateComplete(raftGroup);
  const found = raftGroup.replica.transactions.get(id);
  if (found === undefined) {
    throw notOpenError(id, "there is no such transactional ID");
  }
  if (!createTransactionPredicate(raftGroup.guard, call.peer)(found)) {
    throw transactionError("not_owner", found);
  }
  if (found.state !== "open") {
    throw notOpenError(id, `it is ${found.state}, not open`);
  }
  const expectedIndex = Number(request.openedIndex) || found.openedIndex;
  if (found.openedIndex !== expectedIndex) {
    throw notOpenError(id, "it has ended, and its producer has opened another");
  }
  const transaction = reportToCaller(raftGroup, call, found);
  if (
    !request.dryRun &&
    !await raftGroup.transactions.abort(transaction, "operator")
  ) {
    throw notOpenError(id, "it has just ended");
  }
  return { transaction, plan: planReport(planAbort(transaction), request) };
}

/** Describes a transaction without the names of logs that the caller may not see. */
function reportToCaller(
  { replica, guard, clock }: RaftGroup,
  { peer }: Call,
  transaction: Transaction,
): TransactionReport {
  const report = reportTransaction(replica, transaction, clock.wallMs());
  const logs = report.logs.filter((log) =>
    isPermitted(guard, peer, { log, actions: VIEW_ACTIONS })
  );
  return { ...report, logs };
}

function planAbort(
  { id, owner, records, groupCount }: TransactionReport,
): Plan {
  const offsets = groupCount === 0
    ? ""
    : ", and the pending offsets of consumer groups";
  return {
    ...NO_EFFECT,
    change: `abort transaction ${quoteName(id)}${owner && ` of ${owner}`}`,
    remarks: [
      `the abort discards ${records} ${
        records === 1 ? "record" : "records"
      }${offsets}`,
      "a producer that commits when it recovers, such as Flink, does not write them again",
    ],
  };
}

function notOpenError(id: string, reason: string): ProglogError {
  return new ProglogError(
    "not_found",
    `Cannot abort transaction ${quoteName(id)}: ${reason}`,
    { outcome: "not_done" },
  );
}
