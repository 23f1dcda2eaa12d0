/** The table of nodes, with the actions that transfer leadership, drain and remove. */
import type { ComponentChild } from "preact";
import { useState } from "preact/hooks";
import {
  describeFailedCheck,
  formatUtilization,
} from "../../shared/node_problems.ts";
import { call } from "./api.ts";
import { type Change, ChangeDialog } from "./change_dialog.ts";
import type { Node } from "./cluster_state.ts";
import { errorMessage, formatBytes, formatDuration } from "./format.ts";
import { Menu, type MenuItem } from "./menu.ts";
import type { NodeStatus } from "./messages.ts";
import { NEEDS } from "./needs.ts";
import { html, renderFailure, renderRecordCount } from "./view.ts";

type Action = Pick<Change, "method" | "request" | "node">;

const DRAIN_METHOD = "proglog.v1.Admin/Drain";
const TRANSFER_LEADER_METHOD = "proglog.v1.Admin/TransferLeader";

type PendingChange = {
  readonly action: "drain" | "remove";
  readonly node: Node;
};

/** Renders the table of nodes, each with its actions menu. */
export function NodeTable({ nodes }: { readonly nodes: readonly Node[] }) {
  const [pending, setPending] = useState<PendingChange>();
  const [failure, setFailure] = useState("");
  const onAction = ({ method, request, node }: Action) => {
    setFailure("");
    call(method, request, node === undefined ? {} : { node })
      .catch((error) => setFailure(errorMessage(error)));
  };
  return html`
    ${renderFailure(failure)}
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
        <tbody>${nodes.map((node) => html`
          <${NodeRow} key=${node.server.id} node=${node}
            onAction=${onAction} onRequestConfirmation=${setPending} />
        `)}</tbody>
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
        "The node gives up leadership and reports that it is not ready. It stays in the cluster, and can then be stopped safely.",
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

interface RowProps {
  readonly node: Node;
  /** Runs a non-destructive action, which needs no confirmation. */
  readonly onAction: (action: Action) => void;
  /** Opens the confirmation dialog for a destructive change. */
  readonly onRequestConfirmation: (pending: PendingChange) => void;
}

function NodeRow({ node, onAction, onRequestConfirmation }: RowProps) {
  const { server, status, replica, isUnreachable, isMissing } = node;
  const { id } = server;
  const drainCheck = status?.failedChecks.find(({ name }) =>
    name === "not_draining"
  );
  const isDrained = drainCheck !== undefined;
  const role = isUnreachable
    ? "unreachable"
    : isMissing
    ? "missing"
    : isDrained
    ? describeFailedCheck(drainCheck).kind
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
  const needs = NEEDS.operateNodes();
  const items: MenuItem[] = [
    ["Make leader", canLead ? makeLeader : undefined, needs],
    isDrained
      ? ["Return to service", endDrain, needs]
      : ["Drain…", isResponding ? drain : undefined, needs],
    ["Remove…", () => onRequestConfirmation({ action: "remove", node }), needs],
  ];
  return html`
    <tr class=${isUnreachable || isMissing ? "unreachable" : ""}>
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
  { server, replica, isUnreachable, isMissing }: Node,
): ComponentChild {
  if (server.isLeader) return "–";
  if (isMissing) return "unknown";
  if (replica === undefined) return isUnreachable ? "unknown" : "";
  const lag = Number(replica.lagRecords);
  if (!replica.isHeard) return "no contact yet";
  if (isUnreachable) return `for ${formatDuration(Number(replica.silentMs))}`;
  if (replica.isLagEstimated) return html`~${renderRecordCount(lag)}`;
  return lag === 0 ? "none" : renderRecordCount(lag);
}

/** Returns a node's resident memory, and its budget if it reports one. */
function formatMemory({ memoryBytes, memoryBudget }: NodeStatus): string {
  const used = formatBytes(Number(memoryBytes));
  return memoryBudget
    ? `${used} of ${formatBytes(Number(memoryBudget.bytes))}`
    : used;
}
