/** The table of long tasks, such as scrubs, and of their last complete passes. */
import type { ComponentChild } from "preact";
import type { Cluster } from "./cluster_state.ts";
import { formatDuration } from "./format.ts";
import type { LogStatus } from "./messages.ts";
import { type Column, renderTable } from "./table.ts";

type NodePass = LogStatus["passes"][number] & { readonly node: string };

const COLUMNS: readonly Column<NodePass>[] = [
  ["Long task", "wrap", ({ task }) => task.replaceAll("_", " ")],
  ["Node", "wrap", ({ node }) => node],
  ["Last complete pass", "wrap", formatAge],
];

/** Renders the age of the last pass of each task on each node. */
export function renderPasses({ nodes }: Cluster): ComponentChild {
  const items = nodes.flatMap(({ server, status }) =>
    (status?.logs ?? []).flatMap(({ passes }) => passes)
      .map((pass) => ({ ...pass, node: server.id }))
  );
  return items.length > 0 && renderTable({
    label: "Long tasks",
    noun: "task",
    columns: COLUMNS,
    items,
    getKey: ({ node, task }) => `${node} ${task}`,
  });
}

function formatAge({ ageMs, hasCompleted }: NodePass): string {
  const age = formatDuration(Number(ageMs));
  return hasCompleted ? `${age} ago` : `first pass started ${age} ago`;
}
