/** `proglog cluster usage`: shows how full the shared tables are, and who holds their entries. */
import type { EvictionBound } from "../../../core/cluster/tables.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { escapeInvisible } from "../../../core/names.ts";
import type { AccessInfo, QuotaInfo } from "../../../net/access_types.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import {
  formatSubject,
  formatTableName,
  formatUsedPercent,
  hasTransactionProducers,
  listEvictionBounds,
  listTables,
  type NodeTable,
} from "../../shared/table_usage.ts";
import { printLines } from "../../terminal/lines.ts";
import { printJson, printNotice } from "../../terminal/output.ts";
import { formatTable } from "../../text/table.ts";
import {
  queryLeader,
  takeClusterSnapshot,
} from "../../shared/cluster_snapshot.ts";
import { formatSize } from "../../../core/text/units.ts";
import type { GetStatusResponse } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";

/** Maximum number of quotas that are printed as text. */
const PRINTED_QUOTAS_MAX = 20;

type QuotaRow = Omit<QuotaInfo, "kind">;

/** The memory of a node or of one of its pools, in its JSON form. */
interface MemoryRow {
  readonly name: string;
  readonly used_bytes: number;
  readonly limit_bytes: number;
}

interface NodeMemory extends MemoryRow {
  readonly source: string;
  readonly is_exhausted: boolean;
  readonly pools: readonly MemoryRow[];
}

/** Creates the `proglog cluster usage` command. */
export function usageCommand(): AnyCommand {
  const command = defineCommand("usage", {
    summary: "show the limits that users share, and who holds what",
    examples: ["proglog cluster usage", "proglog cluster usage --json"],
  });
  return addClientOptions(command).action(async (_, cmd) => {
    const options = readClientOptions(cmd);
    const snapshot = await takeClusterSnapshot(options);
    const { nodes } = snapshot;
    const tables = listTables(nodes);
    const bounds = listEvictionBounds(nodes);
    const memory = nodes.flatMap(({ status }) => toNodeMemory(status) ?? []);
    if (tables.length === 0) {
      throw new ProglogError(
        "unavailable",
        "Cannot show the usage: no node has reported it",
      );
    }
    const hasLeader = tables.some(({ node }) => node === "");
    const { value: quotas = [], failure } = hasLeader
      ? await queryLeader(options, snapshot, listQuotas)
      : {};
    if (failure !== undefined) {
      printNotice(`the quotas are not shown: ${failure}`);
    }
    if (!hasLeader) {
      printNotice(
        "only connections are shown: no leader reports the other tables",
      );
    }
    if (options.json) {
      return printJson({
        tables: tables.map(toJson),
        eviction_bounds: bounds,
        quotas,
        memory,
      });
    }
    if (tables.some(hasTransactionProducers)) {
      printNotice("a user's producers include its transaction_producers");
    }
    const headings = ["TABLE / USER", "USED", "LIMIT", "FULL"];
    const lines = formatTable([headings, ...tables.flatMap(toRows)]);
    printLines(
      [
        ...lines,
        ...formatBounds(bounds),
        ...formatMemory(memory),
        ...formatQuotas(quotas),
      ].map((
        text,
      ) => ({ text })),
    );
  });
}

/** Lists the quotas. Unlike the rest of the usage, they need "describe-configs". */
async function listQuotas(client: ProglogClient): Promise<QuotaRow[]> {
  const entries = await Array.fromAsync(
    client.access.list({ kinds: ["quota"] }),
  ).catch((error): AccessInfo[] => {
    if (!isProglogError(error, "permission_denied")) throw error;
    printNotice(`the quotas are not shown: ${error.message}`);
    return [];
  });
  return entries.filter((entry) => entry.kind === "quota").map((
    { subject, resource, max },
  ) => ({ subject, resource, max }));
}

function formatQuotas(quotas: readonly QuotaRow[]): string[] {
  if (quotas.length === 0) return [];
  const rows = quotas.slice(0, PRINTED_QUOTAS_MAX).map((
    { subject, resource, max },
  ) => [escapeInvisible(subject), resource, `${max}`]);
  const omitted = quotas.length - rows.length;
  return [
    "",
    ...formatTable([["QUOTA OF", "RESOURCE", "LIMIT"], ...rows]),
    ...(omitted > 0 ? [`and ${omitted} more; --json lists all`] : []),
  ];
}

function formatBounds(bounds: readonly EvictionBound[]): string[] {
  if (bounds.length === 0) return [];
  const headings = [
    "EVICTS WHEN FULL",
    "USED",
    "LIMIT",
    "FULL",
    "EVICTED EARLY",
  ];
  const rows = bounds.map((
    bound,
  ) => [
    escapeInvisible(bound.name),
    `${bound.used}`,
    `${bound.limit}`,
    formatUsedPercent(bound),
    `${bound.evictions}`,
  ]);
  return ["", ...formatTable([headings, ...rows])];
}

function toNodeMemory(
  status: GetStatusResponse | undefined,
): NodeMemory | undefined {
  if (status?.memoryBudget === undefined) return undefined;
  const { bytes, source, isExhausted, pools } = status.memoryBudget;
  return {
    name: status.nodeName,
    used_bytes: Number(status.memoryBytes),
    limit_bytes: Number(bytes),
    source,
    is_exhausted: isExhausted,
    pools: pools.map(({ name, usedBytes, limitBytes }) => ({
      name,
      used_bytes: Number(usedBytes),
      limit_bytes: Number(limitBytes),
    })),
  };
}

/** Returns the row of each node, followed by those of the pools that it uses. */
function formatMemory(nodes: readonly NodeMemory[]): string[] {
  if (nodes.length === 0) return [];
  const toRow = (
    { name, used_bytes: used, limit_bytes: limit }: MemoryRow,
    indent = "",
  ): string[] => [
    indent + escapeInvisible(name),
    formatSize(used),
    formatSize(limit),
    limit === 0 ? "-" : formatUsedPercent({ used, limit }),
  ];
  const rows = nodes.flatMap((
    node,
  ) => [
    toRow(node),
    ...node.pools.filter((pool) => pool.used_bytes > 0).map((pool) =>
      toRow(pool, "  ")
    ),
  ]);
  return [
    "",
    ...formatTable([["MEMORY OF", "USED", "LIMIT", "FULL"], ...rows]),
  ];
}

/** Returns the row of a table, followed by one for each of its holders. */
function toRows(table: NodeTable): string[][] {
  const toRow = (
    name: string,
    { used, limit }: Pick<NodeTable, "used" | "limit">,
  ): string[] => [
    escapeInvisible(name),
    `${used}`,
    ...(limit === 0
      ? ["-", "-"]
      : [`${limit}`, formatUsedPercent({ used, limit })]),
  ];
  const { holders, omittedHolders } = table;
  return [
    toRow(formatTableName(table), table),
    ...holders.map(({ subject, used, quota }) =>
      toRow(`  ${formatSubject(subject)}`, { used, limit: quota })
    ),
    ...(omittedHolders > 0
      ? [[`  and ${omittedHolders} more`, "-", "-", "-"]]
      : []),
  ];
}

function toJson(table: NodeTable): Record<string, unknown> {
  return {
    name: table.name,
    node: table.node || null,
    port: table.port || null,
    used: table.used,
    limit: table.limit,
    holders: table.holders.map(({ subject, used, quota }) => (
      { subject, used, quota: quota || null }
    )),
    omitted_holders: table.omittedHolders,
  };
}
