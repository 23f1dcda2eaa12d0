/** The Internals page: the cluster's versions, storage and limits, and its history. */
import type { ComponentChild } from "preact";
import { getNowMs } from "./clock.ts";
import type { Cluster } from "./cluster_state.ts";
import { formatDuration } from "./format.ts";
import { HistoryView } from "./history_view.ts";
import type { LogStatus } from "./messages.ts";
import { summarizeCluster } from "./summary.ts";
import { type Column, renderTable } from "./table.ts";
import { renderUsage } from "./usage_table.ts";
import { html, renderClusterDenial, renderClusterFailure } from "./view.ts";

const TABS = [["#internals", "Resources"], ["#history", "History"]] as const;

interface Props {
  readonly cluster: Cluster;
  /** The URL fragment of the open tab. */
  readonly view: string;
}

/** Renders the Internals page. */
export function InternalsView({ cluster, view }: Props) {
  const links = TABS.map(([link, title]) => {
    const current = link === view ? "page" : undefined;
    return html`<a href=${link} aria-current=${current}>${title}</a>`;
  });
  const content = view === "#history" ? html`<${HistoryView} />` : [
    renderClusterFailure(cluster),
    renderSummary(cluster),
    renderUsage(cluster),
    renderPasses(cluster),
  ];
  return html`
    <div class="head">
      <h2>Internals</h2>
    </div>
    <nav class="sections" aria-label="Sections">${links}</nav>
    ${cluster.isDenied ? renderClusterDenial() : content}
  `;
}

/** Renders the cluster's version, certificate expiry, default retention and storage. */
function renderSummary({ snapshot }: Cluster): ComponentChild {
  const items = summarizeCluster(snapshot?.nodes ?? [], getNowMs())
    .map(({ name, text, isUrgent }) => html`
      <div>
        <dt>${name}</dt>
        <dd class=${isUrgent ? "warn" : ""}>${text}</dd>
      </div>
    `);
  return html`<dl class="card strip" aria-label="Cluster summary">${items}</dl>`;
}

type NodePass = LogStatus["passes"][number] & { readonly node: string };

const PASS_COLUMNS: readonly Column<NodePass>[] = [
  ["Long task", "wrap", ({ task }) => task.replaceAll("_", " ")],
  ["Node", "wrap", ({ node }) => node],
  ["Last complete pass", "wrap", formatAge],
];

/**
 * Renders the age of the last complete pass of each long task, such as a scrub, on
 * each node.
 */
function renderPasses({ nodes }: Cluster): ComponentChild {
  const items = nodes.flatMap(({ server, status }) =>
    (status?.logs ?? []).flatMap(({ passes }) => passes)
      .map((pass) => ({ ...pass, node: server.id }))
  );
  return items.length > 0 && renderTable({
    label: "Long tasks",
    noun: "task",
    columns: PASS_COLUMNS,
    items,
    getKey: ({ node, task }) => `${node} ${task}`,
  });
}

function formatAge({ ageMs, hasCompleted }: NodePass): string {
  const age = formatDuration(Number(ageMs));
  return hasCompleted ? `${age} ago` : `first pass started ${age} ago`;
}
