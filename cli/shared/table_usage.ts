/**
 * Interprets the usage of the shared tables in the status of a node. The CLI and
 * the console both use it, so this file must run in a browser.
 */
import {
  ACCESS_TABLE,
  type EvictionBound,
  GROUP_BYTES_TABLE,
  TABLE_NAMES,
  TABLE_REMEDIES,
  TRANSACTIONAL_ID_TABLE,
  USAGE_WARNING_RATIO,
} from "../../core/cluster/tables.ts";
import type { TableUsage } from "../../net/rpc/gen/proglog/v1/admin_pb.ts";
import type { Plain } from "../../net/rpc/types.ts";

/** The usage of a table, and the node that has it. */
export interface NodeTable extends Plain<TableUsage> {
  /** The name of the node. It is empty for a table of the whole cluster. */
  readonly node: string;
}

/** The fields of a node's status that this file reads. */
interface Status {
  readonly nodeName: string;
  readonly tables: readonly Plain<TableUsage>[];
  readonly evictionBounds: readonly (Omit<EvictionBound, "evictions"> & {
    readonly evictions: bigint | number | string;
  })[];
  readonly logs: readonly {
    readonly raft?: { readonly isLeader: boolean } | undefined;
  }[];
}

/** Returns the replicated tables of the leader, then the connections of each node. */
export function listTables(
  nodes: readonly { readonly status: Status | undefined }[],
): NodeTable[] {
  const statuses = nodes.flatMap(({ status }) => status ?? []);
  const leader = statuses.find(({ logs }) => logs[0]?.raft?.isLeader);
  return [
    ...(leader?.tables ?? []).filter(({ port }) => port === "")
      .map((table) => ({ ...table, node: "" })),
    ...statuses.flatMap(({ nodeName: node, tables }) =>
      tables.filter(({ port }) => port !== "").map((table) => ({
        ...table,
        node,
      }))
    ),
  ];
}

/** Returns the leader's usage of the limits that evict old entries. */
export function listEvictionBounds(
  nodes: readonly { readonly status: Status | undefined }[],
): EvictionBound[] {
  const leader = nodes.find(({ status }) => status?.logs[0]?.raft?.isLeader);
  return (leader?.status?.evictionBounds ?? []).map((
    { name, used, limit, evictions },
  ) => ({ name, used, limit, evictions: Number(evictions) }));
}

/** Reports whether a count is high enough for a warning. A limit of 0 means none. */
export function isNearLimit(
  { used, limit }: Pick<NodeTable, "used" | "limit">,
): boolean {
  return limit > 0 && used / limit >= USAGE_WARNING_RATIO;
}

/** Returns the name of a table, such as "logs" or "connections (log1 kafka)". */
export function formatTableName({ name, node, port }: NodeTable): string {
  return port === "" ? name : `${name} (${node} ${port})`;
}

/** Returns the used part of a table's limit, such as "83%". */
export function formatUsedPercent(
  { used, limit }: Pick<NodeTable, "used" | "limit">,
): string {
  return `${Math.floor(100 * used / limit)}%`;
}

/** Returns the display name of a subject. */
export function formatSubject(subject: string): string {
  return subject === "" ? "(anonymous)" : subject;
}

/** Returns the advice for a table that is nearly full. */
export function getTableRemedy(name: string | undefined): string {
  for (
    const table of [
      GROUP_BYTES_TABLE,
      TRANSACTIONAL_ID_TABLE,
      ACCESS_TABLE,
    ]
  ) {
    if (name === table.name) return table.remedy;
  }
  const known = TABLE_NAMES.find((candidate) => candidate === name);
  const advice =
    "`proglog cluster usage` shows who holds what, and `proglog access quotas set` sets quotas";
  return known === undefined ? advice : `${TABLE_REMEDIES[known]}. ${advice}`;
}

/** Reports whether the users hold more producers than their table has. */
export function hasTransactionProducers(
  { name, used, holders }: NodeTable,
): boolean {
  return name === "producers" &&
    holders.reduce((sum, holder) => sum + holder.used, 0) > used;
}
