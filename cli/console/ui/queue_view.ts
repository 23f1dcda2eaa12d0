/** The page of one work queue: its jobs by state, or a single job. */
import { useState } from "preact/hooks";
import { ChangeDialog } from "./change_dialog.ts";
import { getJob, isTab, type JobPage, listJobs } from "./job_api.ts";
import { JobDialog, type JobRequest, type Result } from "./job_dialog.ts";
import { JobList } from "./job_list.ts";
import { Menu } from "./menu.ts";
import type { Queue } from "./messages.ts";
import { usePolled } from "./polling.ts";
import { deadCount, queueLink, type Tab, useQueues } from "./queue_list.ts";
import { oldestDue, QueueNotices } from "./queues_view.ts";
import { ResetDialog } from "./reset_dialog.ts";
import { html, isReadOnly } from "./view.ts";
import { formatCount, formatDuration, pluralize } from "./format.ts";

const POLL_INTERVAL_MS = 3_000;

/**
 * Renders the page of a queue. `path` is "LOG:QUEUE", optionally followed by
 * ":TAB" or ":OFFSET".
 */
export function QueueView({ path }: { readonly path: string }) {
  const [log = "", name = "", target = ""] = path.split(":");
  const [result, setResult] = useState<Result & { path: string }>();
  const [request, setRequest] = useState<JobRequest>();
  const [dialog, setDialog] = useState<"reset" | "delete">();
  const { data: queues, failure } = useQueues(result);
  const logQueues = queues?.filter((queue) => queue.log === log) ?? [];
  const queue = logQueues.find((queue) => queue.name === name);
  const tab = isTab(target)
    ? target
    : /^\d+$/.test(target)
    ? undefined
    : "open";
  const closeRequest = (result: Result | undefined) => {
    setRequest(undefined);
    if (result !== undefined) setResult({ ...result, path });
  };
  return html`
    <div class="head">
      <div>
        <h2><a href="#queues">Queues</a> <span aria-hidden="true">/</span> ${name}</h2>
        <p class="quiet facts-line">${queue === undefined
          ? " "
          : describe(queue)}</p>
      </div>
      ${queue !== undefined && html`
        <${Menu} label="Actions for ${name}" items=${[
          ["Reset…", () => setDialog("reset")],
          ["Delete…", () => setDialog("delete")],
        ]} />
      `}
    </div>
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    ${queues !== undefined && queue === undefined &&
      html`<p class="card empty">There is no queue ${name} on log ${log}.</p>`}
    ${queue !== undefined && html`
      <${QueueNotices} queues=${[queue]} except="dead" />
      <${Toolbar} queue=${queue} tab=${tab} onRequest=${setRequest} />
      ${result?.path === path &&
        html`<p class=${result.kind} role="status">${result.text}</p>`}
      <${Jobs} key=${path} queue=${queue} tab=${tab}
        offset=${target}
        change=${result} onRequest=${setRequest} />
      ${request !== undefined && html`
        <${JobDialog} ...${request} queue=${queue} onClose=${closeRequest}
          siblings=${logQueues.filter((other) => other !== queue).map((
            { name },
          ) => name)} />
      `}
      ${dialog !== undefined &&
        queueDialog(dialog, queue, () => setDialog(undefined))}
    `}
  `;
}

function describe(queue: Queue) {
  const { log, workers, attemptsMax, retryMs, byKey } = queue;
  const oldest = oldestDue(queue);
  const settings = [
    workers === 0 ? "no workers" : pluralize(workers, "worker"),
    `up to ${pluralize(attemptsMax, "attempt")}`,
    attemptsMax > 1 && `first retry after ${formatDuration(retryMs)}`,
    byKey && "ordered by key",
  ].filter(Boolean).join(", ");
  return html`Log <a href="#logs/${log}">${log}</a>; ${settings}${
    oldest && html`. Oldest due job: ${oldest}`
  }`;
}

function queueDialog(
  kind: "reset" | "delete",
  { log, name, oldestOffset = "0" }: Queue,
  onClose: () => void,
) {
  const cursor = { log, name, nextOffset: oldestOffset };
  return kind === "reset"
    ? html`<${ResetDialog} cursor=${cursor} onClose=${onClose} />`
    : html`
      <${ChangeDialog} title="Delete the queue ${name}" confirmLabel="Delete"
        about="Its settings and progress are deleted. The log and its dead letters stay."
        method="proglog.v1.Consumers/DeleteCursor" request=${{ log, name }}
        onClose=${onClose} onDone=${() => location.hash = "#queues"} />
    `;
}

interface Props {
  readonly queue: Queue;
  /** The selected tab, or undefined if the page shows a single job. */
  readonly tab: Tab | undefined;
  readonly onRequest: (request: JobRequest) => void;
}

function Toolbar({ queue, tab, onRequest }: Props) {
  const tabs: readonly [Tab, string, number][] = [
    ["open", "Open", Number(queue.open)],
    ["running", "Running", queue.running],
    ["delayed", "Delayed", queue.delayed],
    ["failed", "Failed", queue.failed],
    ["dead", "Dead", deadCount(queue)],
  ];
  const hasJobs = tabs.some(([id, , jobs]) => id === tab && jobs > 0);
  const find = (event: SubmitEvent) => {
    event.preventDefault();
    const offset = new FormData(event.target as HTMLFormElement).get("offset");
    location.hash = queueLink(queue, Number(offset));
  };
  return html`
    <nav class="card tabs" aria-label="Job states">${tabs.map((
      [id, label, jobs],
    ) =>
      html`
        <a href=${queueLink(queue, id)} aria-current=${id === tab
          ? "page"
          : undefined}>
          <strong class=${jobs > 0
            ? { failed: "warn", dead: "bad" }[id as string]
            : ""}>${formatCount(jobs)}</strong>
          ${" "}${label}</a>
      `
    )}</nav>
    <div class="bar">
      <form class="grow" role="search" onSubmit=${find}>
        <input type="number" name="offset" min="0" required data-find
          placeholder="Job offset…" aria-label="Show the job at this offset" />
      </form>
      ${hasJobs && (tab === "failed" || tab === "dead") && !isReadOnly() &&
        html`
          <button onClick=${() => onRequest({ action: "retry", target: tab })}>
            Retry all</button>
          <button onClick=${() =>
            onRequest({ action: "discard", target: tab })}>
            Discard all</button>
        `}
    </div>
  `;
}

/**
 * Renders the jobs of a tab or, if there is no tab, the job at `offset`. A new
 * value of `change` reloads them.
 */
function Jobs(
  { queue, tab, offset, change, onRequest }: Props & {
    readonly offset: string;
    readonly change: unknown;
  },
) {
  const [pages, setPages] = useState<readonly string[]>([]);
  const page = pages.at(-1) ?? "";
  const load = async (): Promise<JobPage> =>
    tab === undefined
      ? { jobs: [await getJob(queue, { offset })], nextPage: "" }
      : await listJobs(queue, { tab, page });
  const { data, failure } = usePolled(load, POLL_INTERVAL_MS, [
    page,
    change,
  ]);
  const { jobs = [], nextPage = "" } = data ?? {};
  const isComplete = page === "" && nextPage === "";
  return html`
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    ${jobs.length > 0
      ? html`
        <${JobList} queue=${queue} jobs=${jobs} isExpanded=${tab === undefined}
          onRequest=${onRequest} />
      `
      : data !== undefined &&
        html`<p class="card empty quiet">No ${tab} jobs${
          isComplete ? "" : " on this page"
        }.</p>`}
    ${!isComplete && html`
      <p class="actions">
        <button disabled=${page === ""} onClick=${() =>
          setPages(pages.slice(0, -1))}>
          Previous</button>
        <button disabled=${nextPage === "" || nextPage === page}
          onClick=${() => setPages([...pages, nextPage])}>Next</button>
      </p>
    `}
  `;
}
