/** The page of one work queue: its jobs by state, or a single job. */
import type { ComponentChild } from "preact";
import { useEffect, useState } from "preact/hooks";
import { capitalize } from "../../../core/text/vocabulary.ts";
import { describeMissingPartitions } from "../../shared/missing_partitions.ts";
import { call } from "./api.ts";
import { ChangeDialog } from "./change_dialog.ts";
import { ActionButton, Readable } from "./guard.ts";
import { findJob, getJob, isTab, type JobPage, listJobs } from "./job_api.ts";
import { type ActionResult, JobDialog, type JobRequest } from "./job_dialog.ts";
import { JobList } from "./job_list.ts";
import { renderTopicLink } from "./links.ts";
import { Menu } from "./menu.ts";
import type { Queue } from "./messages.ts";
import { NEEDS } from "./needs.ts";
import { fetchPartitionCount } from "./partitions.ts";
import { usePolling } from "./polling.ts";
import {
  countDeadJobs,
  describeQueuePartition,
  describeWholeQueue,
  describeWorkers,
  formatJobCount,
  formatJobLink,
  formatPartitionSuffix,
  formatQueueLink,
  formatTitle,
  identifyQueue,
  mergeQueues,
  type Tab,
  useQueues,
} from "./queue_list.ts";
import { QueueNotices } from "./queue_problems.ts";
import { needsNotice, renderOldestDueJob } from "./queues_view.ts";
import { ResetDialog } from "./reset_dialog.ts";
import { ScheduleTable } from "./schedule_table.ts";
import { getInputValue, html, renderPollFailure, renderTitle } from "./view.ts";
import {
  errorMessage,
  formatCount,
  formatDuration,
  formatRanges,
  pluralize,
} from "./format.ts";

const POLL_INTERVAL_MS = 3_000;
/** The interval is long because agents audit each denied call. */
const PARTITION_POLL_INTERVAL_MS = 30_000;

/**
 * Renders the page of a queue. `path` is "LOG:QUEUE", optionally followed by
 * ":TAB", ":OFFSET" or ":id:ID".
 */
export function QueueView({ path }: { readonly path: string }) {
  const [log = ""] = path.split(":");
  return html`
    <${Readable} needs=${NEEDS.read({ log })} noun="the queues of this topic">
      <${QueuePage} path=${path} />
      </${Readable}>
  `;
}

function QueuePage({ path }: { readonly path: string }) {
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
  // A dialog must not apply to another queue, or to a new one with the same name.
  useEffect(() => {
    setRequest(undefined);
    setDialogKind(undefined);
  }, [path, queue === undefined]);
  const handleJobDialogClose = (result: ActionResult | undefined) => {
    setRequest(undefined);
    if (result !== undefined) setResult({ ...result, path });
  };
  const partitions =
    queues?.filter((other) =>
      queue !== undefined && identifyQueue(other) === identifyQueue(queue)
    ) ?? [];
  const handlePause = async (queue: Queue) =>
    setResult({ ...await togglePause(queue, partitions), path });
  const title = queue === undefined ? "" : formatTitle(queue);
  return html`
    <div class="head">
      <div>
        ${renderTitle("Queues", title)}
        <p class="quiet subtitle">${queue
          ? renderSummary(queue, partitions)
          : " "}</p>
      </div>
      ${queue !== undefined && html`
        <${Menu} label="Actions for ${title}" items=${[
          [
            queue.isPaused ? "Resume" : "Pause",
            () => handlePause(queue),
            NEEDS.manageQueue(queue),
          ],
          ["Reset…", () => setDialogKind("reset"), NEEDS.manageQueue(queue)],
          ["Delete…", () => setDialogKind("delete"), NEEDS.deleteQueue(queue)],
        ]} />
      `}
    </div>
    ${renderPollFailure({ data: queues, failure })}
    ${queues !== undefined && queue === undefined &&
      html`<p class="card empty">This queue does not exist, or you may not see it.</p>`}
    ${queue !== undefined && html`
      ${renderPauseNotice(partitions)}
      <${MissingPartitions} key=${identifyQueue(queue)} queue=${queue}
        queueCount=${partitions.length} />
      <${QueueNotices} queues=${partitions} isShown=${needsNotice} />
      <${ScheduleTable} key=${queue.topic} topic=${queue
        .topic} queue=${queue} />
      ${renderPartitionChoice(queue, partitions, tab ?? "open")}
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

/** Pauses all partitions of an active queue, or resumes those of a paused one. */
async function togglePause(
  queue: Queue,
  partitions: readonly Queue[],
): Promise<ActionResult> {
  const method = queue.isPaused ? "ResumeQueue" : "PauseQueue";
  try {
    for (const { log, name } of partitions) {
      await call(`proglog.v1.Queues/${method}`, { log, queue: name });
    }
    const verb = queue.isPaused ? "Resumed" : "Paused";
    return { kind: "good", text: `${verb} ${describeWholeQueue(queue)}.` };
  } catch (error) {
    return { kind: "bad", text: errorMessage(error) };
  }
}

/** Renders the choice of the partition whose jobs are shown, if the queue has several. */
function renderPartitionChoice(
  queue: Queue,
  partitions: readonly Queue[],
  tab: Tab,
) {
  if (partitions.length < 2) return undefined;
  const states = new Set<Tab>(["open", tab === "done" ? "open" : tab, "dead"]);
  const formatCounts = (queue: Queue) =>
    Array.from(states, (state) => `${formatJobCount(queue, state)} ${state}`)
      .join(", ");
  const options = partitions.map((item) =>
    html`<option value=${item.log}>${item.partition} (${
      formatCounts(item)
    })</option>`
  );
  const handleChange = (event: Event) => {
    const log = getInputValue(event);
    location.hash = formatQueueLink({ ...queue, log }, tab);
  };
  const total = formatCounts(mergeQueues(partitions)[0]!.queue);
  return html`
    <p class="bar">
      <label>Partition <select value=${queue.log}
        onChange=${handleChange}>${options}</select></label>
      <span class="quiet">All ${partitions.length} partitions: ${total}</span>
    </p>
  `;
}

/** Renders a notice if some partitions of the topic lack the queue. */
function MissingPartitions(
  { queue: { topic, name }, queueCount }: {
    readonly queue: Queue;
    readonly queueCount: number;
  },
): ComponentChild {
  const { data: partitionCount = 0 } = usePolling(
    () => fetchPartitionCount(topic),
    PARTITION_POLL_INTERVAL_MS,
    [queueCount],
  );
  const extent = { topic, queue: name, queueCount, partitionCount };
  const text = describeMissingPartitions(extent);
  return text && html`<p class="notice warn">${capitalize(text)}.</p>`;
}

/** Renders a notice if the queue is paused in some or all of its partitions. */
function renderPauseNotice(partitions: readonly Queue[]) {
  const paused = partitions.filter(({ isPaused }) => isPaused)
    .map(({ partition }) => partition);
  if (paused.length === 0) return undefined;
  const noun = paused.length === 1 ? "partition" : "partitions";
  const text = paused.length === partitions.length
    ? "This queue is paused. Running jobs finish, and no others start."
    : `This queue is paused in ${noun} ${
      formatRanges(paused)
    }. Running jobs finish, and no others start there.`;
  return html`
    <div class="notice warn">
      <p>${text}</p>
    </div>
  `;
}

function renderSummary(queue: Queue, partitions: readonly Queue[]) {
  const { topic, attemptsMax, retryMs, byKey } = queue;
  const { rateMax, rateWindowMs, runningMax, resultTtlMs } = queue.limits ?? {};
  const oldestJob = renderOldestDueJob(partitions);
  const settings = [
    describeWorkers(queue),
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
  return html`Topic ${renderTopicLink(topic)}; ${settings}${
    oldestJob && html`. Oldest job: ${oldestJob}`
  }`;
}

function renderQueueDialog(
  kind: "reset" | "delete",
  queue: Queue,
  onClose: () => void,
) {
  const { log, name, oldestOffset = "0" } = queue;
  const title = `${capitalize(kind)} ${describeQueuePartition(queue)}`;
  const cursor = { log, name, nextOffset: oldestOffset };
  return kind === "reset"
    ? html`<${ResetDialog} title=${title} cursor=${cursor} onClose=${onClose} />`
    : html`
      <${ChangeDialog} title=${title} confirmLabel="Delete"
        description="Its settings and progress are deleted. The topic's records stay."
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
    ["dead", "Dead", countDeadJobs(queue)],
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
    ) => html`
      <a href=${formatQueueLink(queue, id)} aria-current=${id === tab
        ? "page"
        : undefined}>
        <strong class=${jobCount > 0
          ? { failed: "warn", dead: "bad" }[id as string]
          : ""}>${formatJobCount(queue, id)}</strong>
        ${" "}${label}</a>
    `)}</nav>
    ${tabs.some(([id]) => formatJobCount(queue, id).endsWith("+")) &&
      html`
        <p
          class="quiet">“+” marks a lower bound: the leader has not examined every open job.</p>
      `}
    <div class="bar">
      <form role="search" aria-label="By ID" onSubmit=${handleSearch}>
        <input type="search" name="job" required data-find
          placeholder="Job ID…" aria-label="Show the job with this ID" />
      </form>
      <form class="grow" role="search" aria-label="By offset" onSubmit=${handleSearch}>
        <input type="number" name="offset" min="0" required
          placeholder="Job offset…" aria-label="Show the job at this offset" />
      </form>
      ${hasJobs && (tab === "failed" || tab === "dead") &&
        renderBulkActions(queue, tab, onRequest)}
    </div>
  `;
}

function renderBulkActions(
  queue: Queue,
  tab: Tab,
  onRequest: Props["onRequest"],
) {
  const needs = NEEDS.manageQueue(queue);
  const retryNeeds = tab === "dead" ? NEEDS.retryDeadJob(queue) : needs;
  const retry = () => onRequest({ action: "retry", target: tab });
  const discard = () => onRequest({ action: "discard", target: tab });
  return html`
    <${ActionButton} needs=${retryNeeds} onClick=${retry}>Retry all</${ActionButton}>
    <${ActionButton} needs=${needs} onClick=${discard}>Discard all</${ActionButton}>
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
    ${renderPollFailure({ data, failure })}
    ${jobs.length > 0
      ? html`
        <${JobList} queue=${queue} jobs=${jobs} isExpanded=${tab === undefined}
          onRequest=${onRequest} />
      `
      : data !== undefined &&
        html`<p class="card empty quiet">No ${
          tab === "done" ? "recent results" : `${tab} jobs`
        }${formatPartitionSuffix(queue)}${
          isOnlyPage ? "" : " on this page"
        }.</p>`}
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
