/** The page of one work queue: its jobs by state, or a single job. */
import { useState } from "preact/hooks";
import { call } from "./api.ts";
import { ChangeDialog } from "./change_dialog.ts";
import { findJob, getJob, isTab, type JobPage, listJobs } from "./job_api.ts";
import { type ActionResult, JobDialog, type JobRequest } from "./job_dialog.ts";
import { JobList } from "./job_list.ts";
import { Menu } from "./menu.ts";
import type { Queue } from "./messages.ts";
import { usePolling } from "./polling.ts";
import {
  countDeadLetters,
  formatJobCount,
  formatJobLink,
  formatQueueLink,
  type Tab,
  useQueues,
} from "./queue_list.ts";
import { QueueNotices, renderOldestDueJob } from "./queues_view.ts";
import { ResetDialog } from "./reset_dialog.ts";
import { ScheduleTable } from "./schedule_table.ts";
import { html, isReadOnly, renderFailure, renderTitle } from "./view.ts";
import { formatCount, formatDuration, pluralize } from "./format.ts";

const POLL_INTERVAL_MS = 3_000;

/**
 * Renders the page of a queue. `path` is "LOG:QUEUE", optionally followed by
 * ":TAB", ":OFFSET" or ":id:ID".
 */
export function QueueView({ path }: { readonly path: string }) {
  const [log = "", name = "", target = "", ...idParts] = path.split(":");
  const id = idParts.join(":");
  const [result, setResult] = useState<ActionResult & { path: string }>();
  const [request, setRequest] = useState<JobRequest>();
  const [dialogKind, setDialogKind] = useState<"reset" | "delete">();
  const { data: queues, failure } = useQueues(result);
  const queue = queues?.find((queue) =>
    queue.log === log && queue.name === name
  );
  const tab = isTab(target)
    ? target
    : id !== "" || /^\d+$/.test(target)
    ? undefined
    : "open";
  const handleJobDialogClose = (result: ActionResult | undefined) => {
    setRequest(undefined);
    if (result !== undefined) setResult({ ...result, path });
  };
  const handlePause = async (queue: Queue) =>
    setResult({ ...await togglePause(queue), path });
  return html`
    <div class="head">
      <div>
        ${renderTitle("Queues", name)}
        <p class="quiet subtitle">${queue === undefined
          ? " "
          : describeQueue(queue)}</p>
      </div>
      ${queue !== undefined && html`
        <${Menu} label="Actions for ${name}" items=${[
          [queue.isPaused ? "Resume" : "Pause", () => handlePause(queue)],
          ["Reset…", () => setDialogKind("reset")],
          ["Delete…", () => setDialogKind("delete")],
        ]} />
      `}
    </div>
    ${renderFailure(failure)}
    ${queues !== undefined && queue === undefined &&
      html`<p class="card empty">There is no queue ${name} on log ${log}.</p>`}
    ${queue !== undefined && html`
      ${queue.isPaused && renderPauseNotice()}
      <${QueueNotices} queues=${[queue]} excludedKinds=${["dead_letters"]} />
      <${ScheduleTable} key=${log} queue=${queue} />
      <${Toolbar} queue=${queue} tab=${tab} onRequest=${setRequest} />
      ${result?.path === path &&
        html`<p class=${result.kind} role="status">${result.text}</p>`}
      <${Jobs} key=${path} queue=${queue} tab=${tab}
        offset=${target} id=${id}
        reloadKey=${result} onRequest=${setRequest} />
      ${request !== undefined && html`
        <${JobDialog} ...${request} queue=${queue} onClose=${handleJobDialogClose} />
      `}
      ${dialogKind !== undefined &&
        renderQueueDialog(dialogKind, queue, () => setDialogKind(undefined))}
    `}
  `;
}

/** Pauses an active queue, or resumes a paused one. */
async function togglePause(
  { log, name, isPaused }: Queue,
): Promise<ActionResult> {
  const method = isPaused ? "ResumeQueue" : "PauseQueue";
  try {
    await call(`proglog.v1.Queues/${method}`, { log, queue: name });
    return {
      kind: "good",
      text: `${isPaused ? "Resumed" : "Paused"} the queue of log ${log}.`,
    };
  } catch (error) {
    return { kind: "bad", text: (error as Error).message };
  }
}

function renderPauseNotice() {
  return html`
    <div class="notice warn">
      <p>This queue is paused. Running jobs finish, and no others start.</p>
    </div>
  `;
}

function describeQueue(queue: Queue) {
  const { log, workers, attemptsMax, retryMs, byKey } = queue;
  const { rateMax, rateWindowMs, runningMax, resultTtlMs } = queue.limits ?? {};
  const oldestJob = renderOldestDueJob(queue);
  const settings = [
    workers === 0 ? "no workers" : pluralize(workers, "worker"),
    `up to ${pluralize(attemptsMax, "attempt")}`,
    attemptsMax > 1 && `first retry after ${formatDuration(retryMs)}`,
    byKey && "ordered by key",
    rateMax &&
    `at most ${pluralize(rateMax, "start")} per ${
      formatDuration(rateWindowMs || 1_000)
    }`,
    runningMax && `at most ${formatCount(runningMax)} running`,
    Number(resultTtlMs) &&
    `results kept for ${formatDuration(Number(resultTtlMs))}`,
    queue.isThrottled && "throttled now",
  ].filter(Boolean).join(", ");
  return html`Log <a href="#logs/${log}">${log}</a>; ${settings}${
    oldestJob && html`. Oldest due job: ${oldestJob}`
  }`;
}

function renderQueueDialog(
  kind: "reset" | "delete",
  { log, name, oldestOffset = "0" }: Queue,
  onClose: () => void,
) {
  const cursor = { log, name, nextOffset: oldestOffset };
  return kind === "reset"
    ? html`<${ResetDialog} cursor=${cursor} onClose=${onClose} />`
    : html`
      <${ChangeDialog} title="Delete the queue ${name}" confirmLabel="Delete"
        description="Its settings and progress are deleted. The log and its dead letters stay."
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
    ["dead", "Dead", countDeadLetters(queue)],
    ["done", "Results", 0],
  ];
  const hasJobs = tabs.some(([id, , jobCount]) => id === tab && jobCount > 0);
  const handleSearch = (event: SubmitEvent) => {
    event.preventDefault();
    const fields = new FormData(event.target as HTMLFormElement);
    location.hash = fields.has("job")
      ? formatJobLink(queue, `${fields.get("job")}`)
      : formatQueueLink(queue, Number(fields.get("offset")));
  };
  return html`
    <nav class="card tabs" aria-label="Job states">${tabs.map((
      [id, label, jobCount],
    ) =>
      html`
        <a href=${formatQueueLink(queue, id)} aria-current=${id === tab
          ? "page"
          : undefined}>
          <strong class=${jobCount > 0
            ? { failed: "warn", dead: "bad" }[id as string]
            : ""}>${formatJobCount(queue, id)}</strong>
          ${" "}${label}</a>
      `
    )}</nav>
    <div class="bar">
      <form role="search" aria-label="By ID" onSubmit=${handleSearch}>
        <input type="search" name="job" required data-find
          placeholder="Job ID…" aria-label="Show the job with this ID" />
      </form>
      <form class="grow" role="search" aria-label="By offset" onSubmit=${handleSearch}>
        <input type="number" name="offset" min="0" required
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
 * Renders the jobs of a tab or, if there is no tab, the job with `id` or at
 * `offset`. A new value of `reloadKey` reloads them.
 */
function Jobs(
  { queue, tab, offset, id, reloadKey, onRequest }: Props & {
    readonly offset: string;
    readonly id: string;
    readonly reloadKey: unknown;
  },
) {
  const [pageTokens, setPageTokens] = useState<readonly string[]>([]);
  const page = pageTokens.at(-1) ?? "";
  const loadJob = () =>
    id === "" ? getJob(queue, { offset }) : findJob(queue, id);
  const load = async (): Promise<JobPage> =>
    tab === undefined
      ? { jobs: [await loadJob()], nextPage: "" }
      : await listJobs(queue, { tab, page });
  const { data, failure } = usePolling(load, POLL_INTERVAL_MS, [
    page,
    reloadKey,
  ]);
  const { jobs = [], nextPage = "" } = data ?? {};
  const isOnlyPage = page === "" && nextPage === "";
  return html`
    ${renderFailure(failure)}
    ${jobs.length > 0
      ? html`
        <${JobList} queue=${queue} jobs=${jobs} isExpanded=${tab === undefined}
          onRequest=${onRequest} />
      `
      : data !== undefined &&
        html`<p class="card empty quiet">No ${
          tab === "done" ? "recent results" : `${tab} jobs`
        }${isOnlyPage ? "" : " on this page"}.</p>`}
    ${!isOnlyPage && html`
      <p class="actions">
        <button disabled=${page === ""} onClick=${() =>
          setPageTokens(pageTokens.slice(0, -1))}>
          Previous</button>
        <button disabled=${nextPage === "" || nextPage === page}
          onClick=${() =>
            setPageTokens([...pageTokens, nextPage])}>Next</button>
      </p>
    `}
  `;
}
