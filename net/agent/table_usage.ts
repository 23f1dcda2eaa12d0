/** Reports the usage of the shared tables, for the node's status and its metrics. */
import {
  ACCESS_TABLE,
  GROUP_BYTES_TABLE,
  REPLICATED_TABLES,
  TRANSACTIONAL_ID_TABLE,
} from "../../core/cluster/tables.ts";
import type { TableCounts } from "../../core/cluster/subject_counts.ts";
import { ACCESS_BYTES_MAX } from "../../core/limits.ts";
import { mapInSteps, type Steps } from "../../core/timing/steps.ts";
import type { TableUsage } from "../rpc/gen/proglog/v1/admin_pb.ts";
import type { Plain } from "../rpc/types.ts";
import { findLimit } from "../service/limits/limit_rules.ts";
import { countIdBytes } from "../service/kafka/transactions/id_limits.ts";
import type { GroupPart } from "./group_part.ts";
import { selectWorst } from "./metrics/worst_cases.ts";

/** Maximum number of subjects that are reported for one table. */
const HOLDERS_MAX = 20;

/** The usage of one table. */
export type TableReport = Plain<TableUsage>;

/** The state from which the usage is read. */
export interface TableSources {
  readonly groups: Pick<GroupPart, "serviceReplica" | "replica" | "limitRules">;
  /** The client ports by name. A port that is not open has no counts. */
  readonly ports: Readonly<
    Record<string, { readonly connections: TableCounts | undefined }>
  >;
}

/** Returns the usage of the replicated tables and of each open port. */
export function* reportTables(
  { groups, ports }: TableSources,
  nowMs: number,
): Steps<TableReport[]> {
  if (groups.replica === undefined) return [];
  const {
    serviceReplica: {
      tables,
      consumerGroups,
      transactions,
      access,
    },
    limitRules,
  } = groups;
  const limits = { rules: limitRules, quotas: groups.replica.access };
  const reports: TableReport[] = [];
  for (const name of REPLICATED_TABLES) {
    reports.push({
      name,
      port: "",
      ...yield* summarize(tables.count(name, nowMs)),
    });
  }
  if (consumerGroups.size > 0) {
    reports.push({
      name: GROUP_BYTES_TABLE.name,
      port: "",
      ...yield* summarize(consumerGroups.countBytes()),
    });
  }
  if (transactions.isInUse) {
    const { name } = TRANSACTIONAL_ID_TABLE;
    reports.push({
      name,
      port: "",
      ...yield* summarize(countIdBytes(transactions)),
    });
  }
  if (access.revision > 0) {
    reports.push({
      name: ACCESS_TABLE.name,
      port: "",
      used: access.usedBytes,
      limit: ACCESS_BYTES_MAX,
      holders: [],
      omittedHolders: 0,
    });
  }
  for (const [port, { connections }] of Object.entries(ports)) {
    if (connections === undefined) continue;
    const name = "connections";
    const getQuota = (subject: string): number => {
      const quota = connections.getQuota(subject);
      // The anonymous holder combines the subjects of all tokens.
      if (subject === "") return quota;
      return Math.min(quota, findLimit(limits, subject, name));
    };
    reports.push({
      name,
      port,
      ...yield* summarize({ ...connections, getQuota }),
    });
  }
  return reports;
}

/** Selects the subjects that hold the most, and those closest to their quota. */
function* summarize(
  { used, limit, holdings, getQuota }: TableCounts,
): Steps<Omit<TableReport, "name" | "port">> {
  const all = yield* mapInSteps([...holdings.entries()], ([subject, used]) => {
    const quota = getQuota(subject);
    return { subject, used, quota: quota <= limit ? quota : 0 };
  });
  const worst = yield* selectWorst(all, HOLDERS_MAX, [
    ({ used }) => used,
    ({ used, quota }) => quota === 0 ? 0 : used / quota,
  ]);
  const holders = worst.toSorted((a, b) =>
    b.used - a.used || (a.subject < b.subject ? -1 : 1)
  );
  return { used, limit, holders, omittedHolders: all.length - holders.length };
}
