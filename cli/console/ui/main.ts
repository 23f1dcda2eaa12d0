/**
 * The entry point of the console page. It renders the header with the cluster's
 * health, and routes to a view based on the URL fragment.
 */
import { render } from "preact";
import { useEffect, useState } from "preact/hooks";
import { AccessView } from "./access_view.ts";
import { type Cluster, useCluster } from "./cluster_state.ts";
import { ClusterView, RestrictedClusterView } from "./cluster_view.ts";
import { CursorsView } from "./cursors_view.ts";
import { GroupView } from "./group_view.ts";
import { GroupsView } from "./groups_view.ts";
import { summarizeHealth } from "./health.ts";
import { HistoryView } from "./history_view.ts";
import { ShortcutsDialog, useShortcuts } from "./shortcuts.ts";
import { parseRoute, type Route } from "./links.ts";
import { LogView } from "./log_view.ts";
import { LogsView } from "./logs_view.ts";
import { useStuckQueues } from "./queue_list.ts";
import { QueueView } from "./queue_view.ts";
import { QueuesView } from "./queues_view.ts";
import { TopicView } from "./topic_view.ts";
import { html, isReadOnly } from "./view.ts";

const VIEWS = [
  ["#cluster", "Cluster"],
  ["#logs", "Logs & topics"],
  ["#cursors", "Cursors"],
  ["#groups", "Groups"],
  ["#queues", "Queues"],
  ["#history", "History"],
  ["#access", "Access"],
] as const;

function App() {
  const cluster = useCluster();
  const [route, setRoute] = useState(parseRoute(location.hash));
  const [isHelpOpen, setHelpOpen] = useState(false);
  useShortcuts(VIEWS.map(([view]) => view), () => setHelpOpen(true));
  useEffect(() => {
    const handleHashChange = () => {
      setRoute(parseRoute(location.hash));
      scrollTo(0, 0);
    };
    addEventListener("hashchange", handleHashChange);
    return () => removeEventListener("hashchange", handleHashChange);
  }, []);
  const currentView = route.view === "#topics" ? "#logs" : route.view;
  const stuckQueues = useStuckQueues(cluster.leader?.nodeName);
  const { kind, text } = summarizeHealth(
    { ...cluster, stuckQueues },
    Date.now(),
  );
  return html`
    <header>
      <h1><svg viewBox="0 0 20 20" aria-hidden="true"><path
        d="M3 4h14M3 8h14M3 12h9M3 16h5" /></svg>proglog${isReadOnly() &&
          html`<small>read-only</small>`}</h1>
      <nav aria-label="Views">${VIEWS.map(([view, name]) =>
        html`<a href=${view} aria-current=${
          currentView === view ? "page" : undefined
        }>${name}</a>`
      )}</nav>
      <p class="health ${kind}" role="status">${text}</p>
      <button class="quiet-button help" aria-label="Keyboard shortcuts"
        onClick=${() => setHelpOpen(true)}>?</button>
    </header>
    <main>${renderView(route, cluster)}</main>
    ${isHelpOpen &&
      html`<${ShortcutsDialog} onClose=${() => setHelpOpen(false)} />`}
  `;
}

function renderView({ view, path }: Route, cluster: Cluster) {
  const defaults = cluster.leader ?? cluster.snapshot?.nodes[0];
  switch (view) {
    case "#logs":
      return path === ""
        ? html`<${LogsView} defaults=${defaults} />`
        : html`<${LogView} key=${path} name=${path} defaults=${defaults} />`;
    case "#cursors":
      return html`<${CursorsView} key=${path} name=${path} />`;
    case "#topics": {
      const [name, tab] = path.split(":");
      return path === "" ? html`<${LogsView} defaults=${defaults} />` : html`
        <${TopicView} key=${name} name=${name} tab=${tab}
          defaults=${defaults} />
      `;
    }
    case "#groups":
      return path === ""
        ? html`<${GroupsView} />`
        : html`<${GroupView} key=${path} name=${path} />`;
    case "#queues":
      return path === "" || path.startsWith(":")
        ? html`<${QueuesView} key=${path} name=${path.slice(1)} />`
        : html`<${QueueView} path=${path} />`;
    case "#access":
      return html`<${AccessView} path=${path} />`;
    case "#history":
      return html`<${HistoryView} />`;
    default:
      return cluster.isDenied
        ? html`<${RestrictedClusterView} cluster=${cluster} />`
        : html`<${ClusterView} cluster=${cluster} />`;
  }
}

render(html`<${App} />`, document.getElementById("app")!);
