/**
 * Enforces the limits on transactional IDs on the leader. A limit rejects only new
 * IDs, so the load of one application never invalidates the IDs of another.
 */
import { OWNER_SHARE } from "../../../../core/cluster/groups/consumer_group_quota.ts";
import type { TableCounts } from "../../../../core/cluster/subject_counts.ts";
import {
  fitsTable,
  TRANSACTIONAL_ID_TABLE,
} from "../../../../core/cluster/tables.ts";
import type { ProglogError } from "../../../../core/errors.ts";
import {
  COMPACT_ID_BYTES_MAX,
  TRANSACTIONAL_ID_COUNT_MAX,
} from "../../../../core/limits.ts";
import type { GroupReplica } from "../../replica.ts";
import { transactionError } from "./errors.ts";

/** Returns the size in bytes of the compacted IDs, and their owners. */
export function countIdBytes(
  { compacted: { holdings } }: GroupReplica["transactions"],
): TableCounts {
  const limit = COMPACT_ID_BYTES_MAX;
  const getQuota = (subject: string): number =>
    subject === "" ? Infinity : OWNER_SHARE * limit;
  return { used: holdings.total, limit, holdings, getQuota };
}

/** Returns an error if a limit keeps a subject from creating an ID. */
export function checkNewId(
  transactions: GroupReplica["transactions"],
  { id, subject }: { readonly id: string; readonly subject: string },
): ProglogError | undefined {
  const { used: total, limit, holdings, getQuota } = countIdBytes(transactions);
  const held = holdings.get(subject);
  const quota = getQuota(subject);
  if (held >= quota || !fitsTable({ total, held }, limit)) {
    const reason = held >= quota
      ? `the user's IDs have reached their quota of ${quota} bytes`
      : `the cluster's IDs have reached their limit of ${limit} bytes`;
    const explanation = `${reason}. ${TRANSACTIONAL_ID_TABLE.remedy}`;
    return transactionError("limit_reached", { id, explanation });
  }
  if (transactions.recentCount < TRANSACTIONAL_ID_COUNT_MAX) return undefined;
  const explanation = "new IDs are throttled until older ones are compacted";
  return transactionError("throttled", { id, explanation });
}
