/** The Cluster page: current problems, load charts and the table of nodes. */
import { useState } from "preact/hooks";
import { ask } from "./api.ts";
import { Chart } from "./chart.ts";
import type { Cluster, Node } from "./cluster_state.ts";
import { Explained } from "./explained.ts";
import { BusyLogs, Facts, LaggingReaders } from "./overview.ts";
import { useQueues } from "./queue_list.ts";
import { QueueNotices, QueueTable } from "./queues_view.ts";
import type { Sample } from "./rates.ts";
import { type Finding, useStory } from "./story.ts";
import { html, recordsOf, withCode } from "./view.ts";
import { bytes, duration, messageOf, shortCount } from "./words.ts";
import type { ComponentChild } from "preact";
import { type Change, ChangeDialog } from "./change_dialog.ts";
import { Menu } from "./menu.ts";

const QUEUES_MAX = 6;

/** Renders the Cluster page. */
export function ClusterView({ cluster }: { readonly cluster: Cluster }) {
  const [failure, setFailure] = useState("");
  const { answer: story } = useStory();
  const { answer: queues = [] } = useQueues();
  const act = ({ method, request, node }: Action) => {
    setFailure("");
    ask(method, request, node === undefined ? {} : { node })
      .catch((error) => setFailure(messageOf(error)));
  };
  const { history } = cluster;
  const times = history.map(({ atMs }) => atMs / 1_000);
  const line = (name: string, field: keyof Sample) => ({
    name,
    values: history.map((sample) => sample[field]),
  });
  return html`
    <h2 class="unseen">Cluster</h2>
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    <div class="notices">
      <${QueueNotices} queues=${queues} except="deleted" />
    </div>
    <section class="charts" aria-label="Past hour">
      <${Chart} title="Appended" times=${times} show=${shortCount}
        lines=${[line("records/s", "recordsPerS")]} />
      <${Chart} title="Traffic" times=${times} show=${bytes}
        lines=${[line("in/s", "writtenPerS"), line("out/s", "readPerS")]} />
      <${Chart} title="Commit latency" times=${times}
        show=${duration}
        lines=${[line("median", "commitP50Ms"), line("p99", "commitP99Ms")]} />
      <${Chart} title="Sync latency, slowest disk" times=${times}
        show=${duration}
        lines=${[line("median", "syncP50Ms"), line("p99", "syncP99Ms")]} />
    </section>
    <${Nodes} nodes=${cluster.nodes} onAct=${act} />
    <${Facts} cluster=${cluster} />
    <div class="pair">
      <${BusyLogs} cluster=${cluster} />
      <${LaggingReaders} queues=${queues} />
    </div>
    ${queues.length > 0 &&
      html`<${QueueTable} queues=${queues.slice(0, QUEUES_MAX)} />`}
    ${story?.findings.map(findingInWords)}
    ${story !== undefined && story.explanations.length > 0 && html`
      <section class="card lately" aria-label="Recent incidents">
        <ol class="timeline">${story.explanations.slice(-3).toReversed().map((
          one,
        ) => html`<${Explained} key=${one.time} of=${one} />`)}</ol>
      </section>
    `}
  `;
}

function findingInWords({ severity, node, problem, remedy }: Finding) {
  return html`
    <div class="notice ${severity === "down" ? "bad" : "warn"}">
      <p><strong>${node}</strong> ${withCode(problem)}</p>
      <p class="quiet">${withCode(remedy)}</p>
    </div>
  `;
}

interface Props {
  readonly nodes: readonly Node[];
  /** Runs a non-destructive action, which needs no confirmation. */
  readonly onAct: (action: Action) => void;
}

type Action = Pick<Change, "method" | "request" | "node">;

const DRAIN = "proglog.v1.Admin/Drain";
const LEAD = "proglog.v1.Admin/TransferLeader";

type Leaving = { readonly act: "drain" | "remove"; readonly node: Node };

/** Renders the table of nodes, each with its actions menu. */
function Nodes({ nodes, onAct }: Props) {
  const [leaving, setLeaving] = useState<Leaving>();
  return html`
    <section class="card" aria-label="Nodes">
      <table>
        <thead>
          <tr>
            <th>Node</th>
            <th>Role</th>
            <th class="number">Lag</th>
            <th class="number wide">Uptime</th>
            <th class="number wide">Memory</th>
            <th class="number wide">Disk free</th>
            <th class="narrow"><span class="unseen">Actions</span></th>
          </tr>
        </thead>
        <tbody>${nodes.map((node) =>
          html`
            <${NodeRow} key=${node.server.id} node=${node}
              onAct=${onAct} onLeave=${setLeaving} />
          `
        )}</tbody>
      </table>
    </section>
    ${leaving !== undefined && html`
      <${ChangeDialog} ...${changeOf(leaving)}
        onClose=${() => setLeaving(undefined)} />
    `}
  `;
}

function changeOf({ act, node }: Leaving): Change {
  const { id, rpcAddr } = node.server;
  return act === "drain"
    ? {
      title: `Drain ${id}`,
      about:
        "The node gives up leadership and reports that it is not ready. It remains a member, and can then be stopped safely.",
      act: "Drain",
      method: DRAIN,
      request: {},
      node: rpcAddr,
    }
    : {
      title: `Remove ${id}`,
      about: "The node is removed from the cluster and loses its vote.",
      act: "Remove",
      method: "proglog.v1.Admin/RemoveNode",
      request: { node: id },
    };
}

interface RowProps extends Pick<Props, "onAct"> {
  readonly node: Node;
  readonly onLeave: (leaving: Leaving) => void;
}

function NodeRow({ node, onAct, onLeave }: RowProps) {
  const { server, status, replica, isSilent } = node;
  const { id } = server;
  const isDrained = status?.failedChecks.some(({ name }) =>
    name === "not_draining"
  );
  const role = isSilent
    ? "silent"
    : isDrained
    ? "drained"
    : server.isLeader
    ? "leader"
    : replica?.role ?? "follower";
  const items: [string, () => void][] = [
    ["Remove…", () => onLeave({ act: "remove", node })],
  ];
  if (isDrained) {
    const back = {
      method: DRAIN,
      request: { end: true },
      node: server.rpcAddr,
    };
    items.unshift(["Return to service", () => onAct(back)]);
  } else if (status !== undefined) {
    items.unshift(["Drain…", () => onLeave({ act: "drain", node })]);
    const lead = { method: LEAD, request: { to: id } };
    if (!server.isLeader) items.unshift(["Make leader", () => onAct(lead)]);
  }
  return html`
    <tr class=${isSilent ? "away" : ""}>
      <td><strong>${id}</strong> <small>${server.rpcAddr}</small></td>
      <td><span class="role ${role}">${role}</span></td>
      <td class="number">${lagOf(node)}</td>
      <td class="number wide">${status &&
        duration(Number(status.uptimeMs))}</td>
      <td class="number wide">${status &&
        bytes(Number(status.memoryBytes))}</td>
      <td class="number wide">${status &&
        bytes(Number(status.diskFreeBytes))}</td>
      <td class="narrow">
        <${Menu} label="Actions for ${id}" items=${items} />
      </td>
    </tr>
  `;
}

function lagOf({ server, replica, isSilent }: Node): ComponentChild {
  if (server.isLeader) return "–";
  if (replica === undefined) return isSilent ? "unknown" : "";
  const lag = Number(replica.lagRecords);
  if (!replica.isHeard) return "no contact yet";
  if (isSilent) return `for ${duration(Number(replica.silentMs))}`;
  return lag === 0 ? "none" : recordsOf(lag);
}
