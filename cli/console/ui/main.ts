/**
 * The entry point of the console page. It renders the header with the cluster's
 * health, and routes to a view based on the URL fragment.
 */
import { options, render } from "preact";
import { useEffect, useState } from "preact/hooks";
import { AccessView } from "./access_view.ts";
import { type ClusterChange, useCluster } from "./cluster_state.ts";
import { CursorView } from "./cursor_view.ts";
import { useFindings } from "./findings.ts";
import { GroupView } from "./group_view.ts";
import { GroupsView } from "./groups_view.ts";
import { summarizeHealth } from "./health.ts";
import { InternalsView } from "./internals_view.ts";
import { ShortcutsDialog, useShortcuts } from "./shortcuts.ts";
import { parseRoute, type Route } from "./links.ts";
import { Account, WithLogin } from "./login_view.ts";
import { LogView } from "./log_view.ts";
import { type OverviewProps, OverviewView } from "./overview_view.ts";
import { isLeaderClockWrong, renderClockNotices } from "./problems.ts";
import { useQueueCheck } from "./queue_list.ts";
import { QueueView } from "./queue_view.ts";
import { QueuesView } from "./queues_view.ts";
import { getSubject } from "./session.ts";
import { TopicView } from "./topic_view.ts";
import { TopicsView } from "./topics_view.ts";
import { html, isReadOnly, renderInlineCode } from "./view.ts";

const VIEWS = [
  ["#overview", "Overview"],
  ["#topics", "Topics"],
  ["#groups", "Groups"],
  ["#queues", "Queues"],
  ["#access", "Access"],
  ["#internals", "Internals"],
] as const;

/** The item of the navigation bar for each view that has none of its own. */
const PARENT_VIEWS: Readonly<Record<string, string>> = {
  "#cluster": "#overview",
  "#logs": "#topics",
  "#cursors": "#groups",
  "#history": "#internals",
};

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
  const currentView = PARENT_VIEWS[route.view] ?? route.view;
  const { queues, stuck } = useQueueCheck(cluster.leader?.nodeName);
  // A wrong clock makes new jobs look old.
  const stuckQueues = isLeaderClockWrong(cluster) ? [] : stuck;
  const findings = useFindings(cluster);
  const { kind, text } = summarizeHealth(
    { ...cluster, findings, stuckQueues, queues },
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
      <${Account} />
      <button class="quiet-button help" aria-label="Keyboard shortcuts"
        onClick=${() => setHelpOpen(true)}>?</button>
    </header>
    <main>
      ${cluster.change !== undefined ? renderClusterChange(cluster.change) : [
        renderClockNotices(cluster),
        renderView(route, { cluster, findings, stuckQueues }),
      ]}
    </main>
    ${isHelpOpen &&
      html`<${ShortcutsDialog} onClose=${() => setHelpOpen(false)} />`}
  `;
}

/** Renders the notice that replaces every view while another cluster responds. */
function renderClusterChange({ oldId, newId }: ClusterChange) {
  const text =
    `This console is bound to cluster ${oldId}, but cluster ${newId} responds in its place, as after a restore. To see that cluster, restart \`proglog console\` and ${
      getSubject() === undefined ? "open its new link" : "reload this page"
    }.`;
  return html`<p class="notice bad" role="alert">${renderInlineCode(text)}</p>`;
}

function renderView(
  { view, path }: Route,
  props: OverviewProps,
) {
  const { cluster } = props;
  const defaults = cluster.leader ?? cluster.snapshot?.nodes[0];
  switch (view) {
    case "#logs":
      return path === ""
        ? html`<${TopicsView} defaults=${defaults} />`
        : html`<${LogView} key=${path} name=${path} defaults=${defaults} />`;
    case "#cursors":
      return path === ""
        ? html`<${GroupsView} />`
        : html`<${CursorView} key=${path} name=${path} />`;
    case "#topics": {
      const [name, tab] = path.split(":");
      return path === "" ? html`<${TopicsView} defaults=${defaults} />` : html`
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
    case "#internals":
    case "#history":
      return html`<${InternalsView} cluster=${cluster} view=${view} />`;
    default:
      return html`<${OverviewView} ...${props} />`;
  }
}

// Effects and their cleanups run directly after a render. By default they wait for the next
// paint, so a timer or an event could act on the state that the render has replaced.
options.requestAnimationFrame = queueMicrotask;

render(
  html`
    <${WithLogin}>
      <${App} />
      <//>
  `,
  document.getElementById("app")!,
);
