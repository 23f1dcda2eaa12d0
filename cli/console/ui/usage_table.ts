/** The table of the limits that subjects share, and of their largest holders. */
import type { ComponentChild } from "preact";
import {
  formatSubject,
  formatTableName,
  formatUsedPercent,
  listTables,
  type NodeTable,
} from "../../shared/table_usage.ts";
import type { Cluster } from "./cluster_state.ts";
import { formatCount } from "./format.ts";
import { type Column, renderTable } from "./table.ts";

const HOLDERS_SHOWN_MAX = 3;

const COLUMNS: readonly Column<NodeTable>[] = [
  ["Shared table", "wrap", formatTableName],
  ["Used", "number", ({ used }) => formatCount(used)],
  ["Limit", "number", ({ limit }) => formatCount(limit)],
  ["Full", "number", formatUsedPercent],
  ["Held by", "wrap wide", formatHolders],
];

/** Renders the usage of the shared tables, unless no node reports it. */
export function renderUsage({ nodes }: Cluster): ComponentChild {
  const items = listTables(nodes);
  return items.length > 0 && renderTable({
    label: "Usage",
    noun: "table",
    columns: COLUMNS,
    items,
    getKey: formatTableName,
  });
}

function formatHolders({ holders, omittedHolders }: NodeTable): string {
  const shown = holders.slice(0, HOLDERS_SHOWN_MAX).map(
    ({ subject, used, quota }) => {
      const quotaNote = quota === 0 ? "" : ` of ${formatCount(quota)}`;
      return `${formatSubject(subject)}: ${formatCount(used)}${quotaNote}`;
    },
  );
  const otherCount = holders.length + omittedHolders - shown.length;
  if (otherCount > 0) shown.push(`${formatCount(otherCount)} more`);
  return shown.join("; ");
}
