/** The sections that only the page of a share group has: queues, dead jobs and settings. */
import { useState } from "preact/hooks";
import { findOwningGroup } from "../../../core/text/vocabulary.ts";
import { pluralize } from "./format.ts";
import { listJobs } from "./job_api.ts";
import { type ActionResult, JobDialog, type JobRequest } from "./job_dialog.ts";
import { JobList } from "./job_list.ts";
import type { Group, Job, Queue } from "./messages.ts";
import { usePolling } from "./polling.ts";
import {
  countDeadJobs,
  formatQueueLink,
  mergeQueues,
  useQueues,
} from "./queue_list.ts";
import { QueueTable } from "./queues_view.ts";
import {
  html,
  isReadOnly,
  renderPollFailure,
  renderProperties,
} from "./view.ts";

const POLL_INTERVAL_MS = 3_000;
const DEAD_JOBS_SHOWN_MAX = 5;
const RESET_TEXT =
  "To reset a share group, open its queue and reset each partition there.";

interface Props {
  readonly group: Group;
}

/** Renders the queues that deliver the group's records, and their first dead jobs. */
export function ShareGroupQueues({ group }: Props) {
  const [result, setResult] = useState<ActionResult>();
  const { data, failure } = useQueues(result);
  const groupIds = new Set([group.name]);
  const queues = (data ?? []).filter(({ name }) =>
    findOwningGroup(name, groupIds) !== undefined
  );
  const queuesWithDeadJobs = queues.filter((it) => countDeadJobs(it) > 0);
  return html`
    ${renderPollFailure({ data, failure })}
    ${queues.length > 0 && html`<${QueueTable} rows=${mergeQueues(queues)} />`}
    ${queues.length > 0 && !isReadOnly() &&
      html`<p class="after">${RESET_TEXT}</p>`}
    ${result && html`<p class=${result.kind} role="status">${result.text}</p>`}
    ${queuesWithDeadJobs.length > 0 &&
      html`<${DeadJobs} queues=${queuesWithDeadJobs} onResult=${setResult} />`}
  `;
}

/** Renders the settings that are set for the group. */
export function ShareGroupSettings({ group }: Props) {
  const settings = Object.entries(group.configs ?? {}).sort();
  return html`
    <section class="card settings" aria-label="Settings">
      <h3>Settings</h3>
      ${settings.length > 0 && renderProperties(settings)}
      <p class="quiet">All ${settings.length > 0 && "other "}settings have their
        default values. Change them with <code>proglog groups set</code>.</p>
    </section>
  `;
}

interface DeadJobsProps {
  /** The queues that have dead jobs. There is at least one. */
  readonly queues: readonly [Queue, ...Queue[]];
  readonly onResult: (result: ActionResult) => void;
}

function DeadJobs({ queues, onResult }: DeadJobsProps) {
  const [request, setRequest] = useState<JobRequest>();
  const [queue] = queues;
  const count = queues.reduce((sum, queue) => sum + countDeadJobs(queue), 0);
  const { data, failure } = usePolling(
    () => listFirstDeadJobs(queues),
    POLL_INTERVAL_MS,
    [count, queue.log],
  );
  const jobs = data ?? [];
  const handleClose = (result: ActionResult | undefined) => {
    setRequest(undefined);
    if (result !== undefined) onResult(result);
  };
  const total = pluralize(count, "dead job");
  const link = html`<a href=${formatQueueLink(queue, "dead")}>${total}</a>`;
  return html`
    <h3>Dead jobs</h3>
    ${renderPollFailure({ data, failure })}
    ${jobs.length > 0 && html`
      <${JobList} queue=${queue} jobs=${jobs} onRequest=${setRequest} />
      ${count > jobs.length &&
        html`<p class="after">${jobs.length} of ${link}</p>`}
    `}
    ${request &&
      html`<${JobDialog} ...${request} queue=${queue} onClose=${handleClose} />`}
  `;
}

/** Fetches the first dead jobs of the queues, each with the log of its partition. */
async function listFirstDeadJobs(queues: readonly Queue[]): Promise<Job[]> {
  const found: Job[] = [];
  for (const queue of queues) {
    const limit = DEAD_JOBS_SHOWN_MAX - found.length;
    if (limit <= 0) break;
    const { jobs } = await listJobs(queue, { tab: "dead", page: "", limit });
    found.push(...jobs.map((job) => ({ ...job, log: queue.log })));
  }
  return found;
}
