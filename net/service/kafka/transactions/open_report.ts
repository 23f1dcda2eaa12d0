/** Describes open transactions for operators: in the listing, the status and the metrics. */
import type { Transaction } from "../../../../core/cluster/transactions/types.ts";
import type { OpenTransaction } from "../../../rpc/gen/proglog/v1/transactions_pb.ts";
import type { Plain } from "../../../rpc/types.ts";
import type { GroupReplica } from "../../replica.ts";

/** Maximum number of logs, and of groups, that a report names. */
const NAMES_MAX = 10;

type ReportSource = Pick<GroupReplica, "logs" | "transactions">;

/** The fields of the message OpenTransaction, which transactions.proto documents. */
export type TransactionReport = Plain<OpenTransaction>;

/** Describes an open transaction. */
export function reportTransaction(
  { logs, transactions }: ReportSource,
  transaction: Transaction,
  nowMs: number,
): TransactionReport {
  const { id, owner, openedIndex, openedMs, timeoutMs } = transaction;
  const parts = Array.from(transaction.ranges, ([logId, ranges]) => {
    const end = logs.nextOffset(logId)!;
    // A trim may have deleted the first records of the transaction.
    const from = Math.max(ranges[0]?.from ?? end, logs.startOffset(logId)!);
    const records = ranges.reduce(
      (sum, range) => sum + range.end - range.from,
      0,
    );
    return { logId, records, withheld: end - from };
  }).sort((a, b) => b.withheld - a.withheld);
  const commits = transactions.listPendingOffsets(transaction);
  return {
    id,
    owner,
    openedIndex,
    ageMs: Math.max(0, Math.round(nowMs - openedMs)),
    timeoutMs,
    records: parts.reduce((sum, { records }) => sum + records, 0),
    withheldRecords: parts.reduce((sum, { withheld }) => sum + withheld, 0),
    logs: parts.slice(0, NAMES_MAX).map(({ logId }) => logs.name(logId)!),
    logCount: parts.length,
    groups: commits.slice(0, NAMES_MAX).map(({ group }) => group.id),
    groupCount: commits.length,
  };
}

/**
 * Describes the oldest transaction that delays readers or packing. Returns undefined
 * if there is none, and on a follower, which may not have learned that one has ended.
 */
export function reportOldestTransaction(
  replica: ReportSource & Pick<GroupReplica, "isLeader">,
  nowMs: number,
): TransactionReport | undefined {
  if (!replica.isLeader) return undefined;
  const { transactions } = replica;
  const oldest = transactions.open.values().find((transaction) =>
    transaction.firstIndex > 0 ||
    transactions.listPendingOffsets(transaction).length > 0
  );
  return oldest && reportTransaction(replica, oldest, nowMs);
}
