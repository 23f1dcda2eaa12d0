/**
 * A list of jobs. Each item shows the job's state and failure reason, and
 * expands to show its record.
 */
import { useEffect, useState } from "preact/hooks";
import { formatJobState, getJob, type QueueName } from "./job_api.ts";
import type { JobRequest } from "./job_dialog.ts";
import type { Job } from "./messages.ts";
import { RecordDetails } from "./record_list.ts";
import { Row } from "./rows.ts";
import { html, isReadOnly } from "./view.ts";
import { errorMessage, formatDuration, pluralize } from "./format.ts";

/**
 * The CSS class of each job state's badge. The classes are shared with the node
 * role badges, after which they are named.
 */
const STATE_CLASSES: Readonly<Record<string, string>> = {
  running: "leader",
  retrying: "drained",
  dead: "silent",
};

interface Props {
  readonly queue: QueueName;
  readonly jobs: readonly Job[];
  /**
   * Whether the jobs include their complete records, which are then shown
   * expanded.
   */
  readonly isExpanded: boolean;
  readonly onRequest: (request: JobRequest) => void;
}

/** Renders a list of jobs. */
export function JobList({ jobs, ...props }: Props) {
  return html`
    <ol class="card jobs" aria-label="Jobs">${jobs.map((job) =>
      html`<${JobItem} key=${`${job.offset} ${job.letter}`} job=${job} ...${props} />`
    )}</ol>
  `;
}

function JobItem(
  { job, queue, isExpanded, onRequest }: Omit<Props, "jobs"> & {
    readonly job: Job;
  },
) {
  const [isOpen, setOpen] = useState(isExpanded);
  const state = formatJobState(job);
  const row = toRow(job);
  const isFinished = state === "done" || state === "resolved";
  const renderActionButton = (action: JobRequest["action"], label: string) =>
    html`
      <button aria-label="${label} job ${job.offset}"
        onClick=${() => onRequest({ action, target: job })}>${label}</button>
    `;
  return html`
    <li>
      <div class="job">
        <p class="job-state"><strong>#${job.offset}</strong>
          <span class="role ${STATE_CLASSES[state] ?? ""}">${state}</span>
          <span class="quiet">${describeJob(job, Date.now())}</span></p>
        ${job.reason !== "" && html`<p class="job-reason">${job.reason}</p>`}
        ${row === undefined
          ? html`<p class="job-value quiet">The record was deleted.</p>`
          : html`
            <button class="job-value text" aria-expanded=${isOpen}
              onClick=${() => setOpen(!isOpen)}>${row.hasKey &&
                html`<span class="key">${row.key} </span>`}${row.preview(
                  "auto",
                ) ||
                "(empty)"}</button>
          `}
        ${!isFinished && !isReadOnly() &&
          html`<p class="job-actions">${renderActionButton("retry", "Retry")}${
            renderActionButton("discard", "Discard")
          }</p>`}
      </div>
      ${isOpen && row !== undefined &&
        (isExpanded
          ? html`<${RecordDetails} row=${row} format="auto" />`
          : html`<${JobRecord} queue=${queue} job=${job} />`)}
    </li>
  `;
}

/**
 * Fetches and shows the complete record of a job, which the list response
 * truncates.
 */
function JobRecord(
  { queue, job }: { readonly queue: QueueName; readonly job: Job },
) {
  const [row, setRow] = useState<Row>();
  const [message, setMessage] = useState("Loading…");
  useEffect(() => {
    getJob(queue, job).then((fullJob) => {
      setRow(toRow(fullJob));
      setMessage("The record was deleted.");
    }, (error) => setMessage(errorMessage(error)));
  }, []);
  return row === undefined
    ? html`<p class="record-details quiet">${message}</p>`
    : html`<${RecordDetails} row=${row} format="auto" />`;
}

function toRow({ record, offset, appendTimeMs }: Job): Row | undefined {
  const position = {
    offset: Number(offset),
    appendTimeMs: Number(appendTimeMs),
  };
  return record && new Row(record, position);
}

function describeJob(job: Job, nowMs: number): string {
  const { attempts, worker, letter } = job;
  const dueMs = Number(job.dueMs);
  const sinceMs = Math.max(dueMs, Number(job.appendTimeMs));
  const age = formatDuration(Math.max(0, nowMs - sinceMs));
  let timeText = `${letter === undefined ? "added" : "died"} ${age} ago`;
  if (dueMs > nowMs) timeText = `due in ${formatDuration(dueMs - nowMs)}`;
  else if (dueMs > 0) timeText = `due for ${age}`;
  return [
    timeText,
    attempts > 0 && `failed ${pluralize(attempts, "time")}`,
    worker !== "" && `at ${worker}`,
  ].filter(Boolean).join(", ");
}
