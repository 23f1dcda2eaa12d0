/** `proglog usage`: shows how full the shared tables are, and who holds their entries. */
import type { EvictionBound } from "../../../core/cluster/tables.ts";
import { ProglogError } from "../../../core/errors.ts";
import { escapeInvisible } from "../../../core/names.ts";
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
  listEvictionBounds,
  listTables,
  type NodeTable,
} from "../../shared/table_usage.ts";
import { printLines } from "../../terminal/lines.ts";
import { printJson, printNotice } from "../../terminal/output.ts";
import { formatTable } from "../../text/table.ts";
import { takeClusterSnapshot } from "./cluster_snapshot.ts";

/** Creates the `proglog usage` command. */
export function usageCommand(): AnyCommand {
  const command = defineCommand("usage", {
    summary: "show the limits that subjects share, and who holds what",
    examples: ["proglog usage", "proglog usage --json"],
  });
  return addClientOptions(command).action(async (_, cmd) => {
    const options = readClientOptions(cmd);
    const { nodes } = await takeClusterSnapshot(options);
    const tables = listTables(nodes);
    const bounds = listEvictionBounds(nodes);
    if (tables.length === 0) {
      throw new ProglogError(
        "not_found",
        "Cannot show the usage: agents before version 0.6.0 do not report it",
        { details: { kind: "older_agent" } },
      );
    }
    if (tables.every(({ node }) => node !== "")) {
      printNotice(
        "only connections are shown: no leader reports the other tables",
      );
    }
    if (options.json) {
      return printJson({ tables: tables.map(toJson), eviction_bounds: bounds });
    }
    const headings = ["TABLE / SUBJECT", "USED", "LIMIT", "FULL"];
    const lines = formatTable([headings, ...tables.flatMap(toRows)]);
    printLines([...lines, ...formatBounds(bounds)].map((text) => ({ text })));
  });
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
