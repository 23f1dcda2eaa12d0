/** The Cluster page: current problems, load charts and the table of nodes. */
import { useState } from "preact/hooks";
import { listCredentialNotices } from "../../shared/credential_expiry.ts";
import { listKafkaNotices } from "../../shared/kafka_notices.ts";
import { formatUtilization } from "../../shared/node_problems.ts";
import { findWrongClocks } from "../../shared/wrong_clocks.ts";
import { call } from "./api.ts";
import { Chart } from "./chart.ts";
import type { Cluster, Node } from "./cluster_state.ts";
import { Incident } from "./incident.ts";
import { BusyLogs, ClusterSummary, LaggingCursors } from "./overview.ts";
import { mergeQueues, useQueues } from "./queue_list.ts";
import { QueueNotices, QueueTable } from "./queues_view.ts";
import type { Sample } from "./rates.ts";
import { type Finding, useReport } from "./report.ts";
import {
  html,
  renderFailure,
  renderInlineCode,
  renderRecordCount,
} from "./view.ts";
import {
  errorMessage,
  formatBytes,
  formatDuration,
  formatShortCount,
  pluralize,
} from "./format.ts";
import type { ComponentChild } from "preact";
import { type Change, ChangeDialog } from "./change_dialog.ts";
import { Menu, type MenuItem } from "./menu.ts";
import { OpenTransactions } from "./transaction_table.ts";
import { renderUsage } from "./usage_table.ts";
import type { LogStatus, NodeStatus } from "./messages.ts";
import { type Column, renderTable } from "./table.ts";

const QUEUES_SHOWN_MAX = 6;
const INCIDENTS_SHOWN_MAX = 3;

/** Renders the Cluster page. */
export function ClusterView({ cluster }: { readonly cluster: Cluster }) {
  const [failure, setFailure] = useState("");
  const { data: report } = useReport();
  const { data: queues = [], failure: queueFailure } = useQueues();
  const runAction = ({ method, request, node }: Action) => {
    setFailure("");
    call(method, request, node === undefined ? {} : { node })
      .catch((error) => setFailure(errorMessage(error)));
  };
  const { history } = cluster;
  const times = history.map(({ atMs }) => atMs / 1_000);
  const toLine = (name: string, field: keyof Sample) => ({
    name,
    values: history.map((sample) => sample[field]),
  });
  return html`
    <h2 class="visually-hidden">Cluster</h2>
    ${renderFailure(failure)}
    <div class="notices">
      ${report?.findings.map(renderFinding)}
      ${renderFailure(
        queueFailure && `The state of the queues is unknown. ${queueFailure}`,
      )}
      <${QueueNotices} queues=${queues} excludedKinds=${listExcludedKinds(
        cluster,
      )} />
      ${renderNotices(cluster)}
    </div>
    <section class="charts" aria-label="Past hour">
      <${Chart} title="Appended" times=${times} formatValue=${formatShortCount}
        lines=${[toLine("records/s", "recordsPerS")]} />
      <${Chart} title="Traffic" times=${times} formatValue=${formatBytes}
        lines=${[
          toLine("in/s", "writtenBytesPerS"),
          toLine("out/s", "readBytesPerS"),
        ]} />
      <${Chart} title="Commit latency" times=${times}
        formatValue=${formatDuration}
        lines=${[
          toLine("median", "commitP50Ms"),
          toLine("p99", "commitP99Ms"),
        ]} />
      <${Chart} title="Sync latency, slowest disk" times=${times}
        formatValue=${formatDuration}
        lines=${[toLine("median", "syncP50Ms"), toLine("p99", "syncP99Ms")]} />
    </section>
    <${NodeTable} nodes=${cluster.nodes} onAction=${runAction} />
    <${ClusterSummary} cluster=${cluster} />
    <div class="pair">
      <${BusyLogs} cluster=${cluster} />
      <${LaggingCursors} queues=${queues} />
    </div>
    ${queues.length > 0 &&
      html`<${QueueTable} rows=${
        mergeQueues(queues)
      } initialRows=${QUEUES_SHOWN_MAX} />`}
    <${OpenTransactions} />
    ${report !== undefined && report.explanations.length > 0 && html`
      <section class="card lately" aria-label="Recent incidents">
        <ol class="timeline">${report.explanations.slice(-INCIDENTS_SHOWN_MAX)
          .toReversed().map((
            incident,
          ) =>
            html`<${Incident} key=${incident.time} incident=${incident} />`
          )}</ol>
        ${report.explanations.length > INCIDENTS_SHOWN_MAX && html`
          <p class="after">${INCIDENTS_SHOWN_MAX} of <a href="#history">${pluralize(
            report.explanations.length,
            "incident",
          )}</a></p>
        `}
      </section>
    `}
    ${renderUsage(cluster)}
    ${renderPasses(cluster)}
  `;
}

/** Renders the Cluster page for a user who may not read the status of nodes. */
export function RestrictedClusterView(
  { cluster }: { readonly cluster: Cluster },
) {
  const { data: queues = [] } = useQueues();
  return html`
    <h2 class="visually-hidden">Cluster</h2>
    <div class="notice info">
      <p>Nodes, charts and history need the permission “describe” on the cluster.</p>
      <p class="quiet">${cluster.failure}</p>
    </div>
    <div class="pair">
      <${BusyLogs} cluster=${cluster} />
      <${LaggingCursors} queues=${queues} />
    </div>
    <${OpenTransactions} />
  `;
}

/** Returns the kinds of queue problems to omit. The leader's clock determines all ages. */
function listExcludedKinds({ nodes, leader }: Cluster): string[] {
  const isClockWrong = [...findWrongClocks(nodes, Date.now()).keys()]
    .some(({ status }) => status === leader);
  return isClockWrong
    ? ["deleted_jobs", "old_job", "holds_retention"]
    : ["deleted_jobs"];
}

function renderNotices({ nodes }: Cluster) {
  const lines = [
    ...listKafkaNotices(nodes),
    ...listCredentialNotices(nodes, Date.now()),
  ]
    .map((notice) => html`<p>${renderInlineCode(notice)}</p>`);
  return lines.length > 0 && html`<div class="notice info">${lines}</div>`;
}

function renderFinding({ severity, node, problem, remedy }: Finding) {
  return html`
    <div class="notice ${severity === "down" ? "bad" : "warn"}">
      <p><strong>${node}</strong> ${renderInlineCode(problem)}</p>
      <p class="quiet">${renderInlineCode(remedy)}</p>
    </div>
  `;
}

interface NodeTableProps {
  readonly nodes: readonly Node[];
  /** Runs a non-destructive action, which needs no confirmation. */
  readonly onAction: (action: Action) => void;
}

type Action = Pick<Change, "method" | "request" | "node">;

const DRAIN_METHOD = "proglog.v1.Admin/Drain";
const TRANSFER_LEADER_METHOD = "proglog.v1.Admin/TransferLeader";

type PendingChange = {
  readonly action: "drain" | "remove";
  readonly node: Node;
};

/** Renders the table of nodes, each with its actions menu. */
function NodeTable({ nodes, onAction }: NodeTableProps) {
  const [pending, setPending] = useState<PendingChange>();
  return html`
    <section class="card" aria-label="Nodes">
      <table>
        <thead>
          <tr>
            <th>Node</th>
            <th>Role</th>
            <th class="number">Lag</th>
            <th class="number wide">Uptime</th>
            <th class="number wide">Busy</th>
            <th class="number wide">Memory</th>
            <th class="number wide">Disk free</th>
            <th class="narrow"><span class="visually-hidden">Actions</span></th>
          </tr>
        </thead>
        <tbody>${nodes.map((node) =>
          html`
            <${NodeRow} key=${node.server.id} node=${node}
              onAction=${onAction} onRequestConfirmation=${setPending} />
          `
        )}</tbody>
      </table>
    </section>
    ${pending !== undefined && html`
      <${ChangeDialog} ...${toChange(pending)}
        onClose=${() => setPending(undefined)} />
    `}
  `;
}

function toChange({ action, node }: PendingChange): Change {
  const { id, rpcAddr } = node.server;
  return action === "drain"
    ? {
      title: `Drain ${id}`,
      description:
        "The node gives up leadership and reports that it is not ready. It remains a member, and can then be stopped safely.",
      confirmLabel: "Drain",
      method: DRAIN_METHOD,
      request: {},
      node: rpcAddr,
    }
    : {
      title: `Remove ${id}`,
      description: "The node is removed from the cluster and loses its vote.",
      confirmLabel: "Remove",
      method: "proglog.v1.Admin/RemoveNode",
      request: { node: id },
    };
}

interface RowProps extends Pick<NodeTableProps, "onAction"> {
  readonly node: Node;
  /** Opens the confirmation dialog for a destructive change. */
  readonly onRequestConfirmation: (pending: PendingChange) => void;
}

function NodeRow({ node, onAction, onRequestConfirmation }: RowProps) {
  const { server, status, replica, isUnreachable } = node;
  const { id } = server;
  const isDrained = status?.failedChecks.some(({ name }) =>
    name === "not_draining"
  );
  const role = isUnreachable
    ? "silent"
    : isDrained
    ? "drained"
    : server.isLeader
    ? "leader"
    : replica?.role ?? "follower";
  const makeLeader = () =>
    onAction({ method: TRANSFER_LEADER_METHOD, request: { to: id } });
  const drain = () => onRequestConfirmation({ action: "drain", node });
  const endDrain = () =>
    onAction({
      method: DRAIN_METHOD,
      request: { end: true },
      node: server.rpcAddr,
    });
  const isResponding = status !== undefined;
  const canLead = isResponding && !isDrained && !server.isLeader;
  const items: MenuItem[] = [
    ["Make leader", canLead ? makeLeader : undefined],
    isDrained
      ? ["Return to service", endDrain]
      : ["Drain…", isResponding ? drain : undefined],
    ["Remove…", () => onRequestConfirmation({ action: "remove", node })],
  ];
  return html`
    <tr class=${isUnreachable ? "unreachable" : ""}>
      <td><strong>${id}</strong> <small>${server.rpcAddr}</small></td>
      <td><span class="role ${role}">${role}</span></td>
      <td class="number">${renderLag(node)}</td>
      <td class="number wide">${status &&
        formatDuration(Number(status.uptimeMs))}</td>
      <td class="number wide">${status?.eventLoop &&
        formatUtilization(status.eventLoop)}</td>
      <td class="number wide">${status &&
        formatMemory(status)}</td>
      <td class="number wide">${status &&
        formatBytes(Number(status.diskFreeBytes))}</td>
      <td class="narrow">
        <${Menu} label="Actions for ${id}" items=${items} />
      </td>
    </tr>
  `;
}

function renderLag(
  { server, replica, isUnreachable }: Node,
): ComponentChild {
  if (server.isLeader) return "–";
  if (replica === undefined) return isUnreachable ? "unknown" : "";
  const lag = Number(replica.lagRecords);
  if (!replica.isHeard) return "no contact yet";
  if (isUnreachable) return `for ${formatDuration(Number(replica.silentMs))}`;
  return lag === 0 ? "none" : renderRecordCount(lag);
}

/** Returns a node's resident memory, and its budget if it reports one. */
function formatMemory({ memoryBytes, memoryBudget }: NodeStatus): string {
  const used = formatBytes(Number(memoryBytes));
  return memoryBudget
    ? `${used} of ${formatBytes(Number(memoryBudget.bytes))}`
    : used;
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
