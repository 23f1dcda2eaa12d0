/** Adds to the plan of a deletion how it affects the open Kafka transactions. */
import { ledgerName } from "../../../core/cluster/logs/ledger_names.ts";
import type { Plan } from "../../../core/cluster/retention/plan.ts";
import type { Transaction } from "../../../core/cluster/transactions/types.ts";
import type { LogId } from "../../../core/ids.ts";
import type { RaftGroup } from "../raft_group.ts";

/** The part of a log that a change deletes. */
export interface LogDeletion {
  readonly logId: LogId;
  /** The offset before which records are deleted. The default is all records. */
  readonly startOffset?: number;
}

/**
 * Adds a remark if a deletion removes records of open transactions, and one if it
 * ends where they start, as a trim by time does. The remarks name no transactional
 * ID, because the caller may not be permitted to see it.
 */
export function addTransactionRemarks(
  { replica: { transactions, logs, access, isSkippingCommands } }: Pick<
    RaftGroup,
    "replica"
  >,
  plan: Plan,
  deletions: readonly LogDeletion[],
): Plan {
  const affected = new Set<Transaction>();
  let stopsAtTransaction = false;
  for (const { logId, startOffset = Infinity } of deletions) {
    const lowestOffset = logs.startOffset(logId) ?? 0;
    for (const writer of transactions.logs.get(logId)?.writers ?? []) {
      const range = writer.ranges.get(logId)?.find(({ end }) =>
        end > lowestOffset
      );
      const firstOffset = Math.max(range?.from ?? Infinity, lowestOffset);
      if (firstOffset < startOffset) affected.add(writer);
      else if (range && firstOffset === startOffset) stopsAtTransaction = true;
    }
  }
  const remarks = [...plan.remarks];
  if (affected.size > 0) {
    const noun = affected.size === 1 ? "transaction" : "transactions";
    remarks.push(
      `this deletes records of ${affected.size} open ${noun}, whose other records can still be committed; \`proglog cluster transactions abort\` prevents that`,
    );
  }
  if (stopsAtTransaction) {
    remarks.push(
      "the deletion stops at an open transaction: the records that it withholds stay, whatever their age",
    );
  }
  if (isSkippingCommands) {
    remarks.push(
      "damaged entries may hold commits or aborts: if this drops them, input can be repeated and uncommitted records can appear; stop the consumers first, and check the agent's warnings afterwards",
    );
  }
  const owner = deletions.find(({ logId, startOffset }) =>
    startOffset !== undefined && logs.ledgers.has(logId)
  );
  if (isSkippingCommands && owner !== undefined) {
    remarks.push(
      `its keys, job IDs, results and schedules may also need a trim: \`proglog topics trim ${
        ledgerName(owner.logId)
      } --before TIME\``,
    );
  }
  if (isSkippingCommands && access.revision > 0) {
    remarks.push(
      "they may also hold a revocation of access, which you must then repeat",
    );
  }
  return { ...plan, remarks };
}
