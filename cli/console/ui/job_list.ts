/**
 * A list of jobs. Each item shows the job's state and failure reason, and
 * expands to show its record, result and stack trace.
 */
import {
  findCopyEvent,
  isRestored,
} from "../../../core/cluster/logs/restore_origin.ts";
import {
  formatClockHint,
  isDueTimeKnown,
} from "../../../core/text/due_times.ts";
import { formatElapsed } from "../../../core/text/units.ts";
import { useEffect, useState } from "preact/hooks";
import { describePartition } from "../../../core/text/vocabulary.ts";
import { call } from "./api.ts";
import { getNowMs } from "./clock.ts";
import { formatJobState, getJob, type QueueName } from "./job_api.ts";
import type { JobRequest } from "./job_dialog.ts";
import type { Job, LogInfo, WireRecord } from "./messages.ts";
import { type Locate, usePartitions } from "./partitions.ts";
import { RecordDetails } from "./record_list.ts";
import { Row } from "./rows.ts";
import { html, isReadOnly } from "./view.ts";
import {
  errorMessage,
  formatAge,
  formatDuration,
  pluralize,
} from "./format.ts";

/**
 * The CSS class of each job state's badge. The classes are shared with the node
 * role badges, after which they are named.
 */
const STATE_CLASSES: Readonly<Record<string, string>> = {
  running: "leader",
  retrying: "drained",
  dead: "unreachable",
};

interface Props {
  readonly queue: QueueName;
  readonly jobs: readonly Job[];
  /**
   * Whether the jobs include their complete records, which are then shown
   * expanded.
   */
  readonly isExpanded?: boolean;
  readonly onRequest: (request: JobRequest) => void;
}

/** Renders a list of jobs. */
export function JobList({ jobs, ...props }: Props) {
  const locate = usePartitions(jobs.map(({ log }) => log));
  const getPartitionName = (job: Job): string => job.log || props.queue.log;
  const getLogName = (job: Job): string =>
    `${getPartitionName(job)}${job.letter === undefined ? "" : ".dead"}`;
  const names = [...jobs.map(getPartitionName), ...jobs.map(getLogName)];
  const logs = useLogs([...new Set(names)].sort());
  return html`
    <ol class="card jobs" aria-label="Jobs">${jobs.map((job) =>
      html`
        <${JobItem} key=${`${job.log} ${job.offset} ${job.letter}`} job=${job} locate=${locate}
          log=${logs.get(getLogName(job))} partition=${logs.get(
            getPartitionName(job),
          )} ...${props} />
      `
    )}</ol>
  `;
}

/** Describes logs in the background. It omits those that the cluster does not describe. */
function useLogs(
  names: readonly string[],
): ReadonlyMap<string, LogInfo> {
  const [logs, setLogs] = useState(new Map<string, LogInfo>());
  useEffect(() => {
    for (const name of names.filter((name) => !logs.has(name))) {
      call<LogInfo>("proglog.v1.Logs/Describe", { name }).then(
        (log) => setLogs((known) => new Map(known).set(name, log)),
        // A user who may list jobs may lack the permission to describe their log.
        () => undefined,
      );
    }
  }, [names.join(" ")]);
  return logs;
}

function JobItem(
  { job, queue, locate, log, partition, isExpanded = false, onRequest }:
    & Omit<Props, "jobs">
    & {
      readonly job: Job;
      readonly locate: Locate;
      readonly log: LogInfo | undefined;
      readonly partition: LogInfo | undefined;
    },
) {
  const [isOpen, setOpen] = useState(isExpanded);
  const state = formatJobState(job);
  const row = toRow(job);
  const result = toResultRow(job);
  const isFinished = state === "done" || state === "resolved";
  // A retry makes a job due, which these already are.
  const isDue = state === "ready" || state === "blocked" ||
    (state === "retrying" && Number(job.dueMs) <= getNowMs());
  const renderActionButton = (action: JobRequest["action"], label: string) =>
    html`
      <button aria-label="${label} job ${job.offset}"
        onClick=${() => onRequest({ action, target: job })}>${label}</button>
    `;
  return html`
    <li>
      <div class="job">
        <p class="job-state"><strong>#${job.offset}</strong>
          ${job.id !== "" && html`<span class="key">${job.id}</span>`}
          <span class="role ${STATE_CLASSES[state] ?? ""}">${job.isCanceled
            ? "canceled"
            : state}</span>
          <span class="quiet">${describeJob(
            job,
            locate,
            getNowMs(),
            log,
            partition,
          )}</span></p>
        ${job.reason !== "" && html`<p class="job-reason">${job.reason}</p>`}
        ${result !== undefined &&
          html`<p class="job-reason text">Result: ${renderPreview(result)}</p>`}
        <button class="job-value text" aria-expanded=${isOpen}
          onClick=${() => setOpen(!isOpen)}>${row === undefined
            ? "The job's data is no longer stored."
            : renderPreview(row)}</button>
        ${!isFinished && !isReadOnly() &&
          html`<p class="job-actions">${
            !isDue && renderActionButton("retry", "Retry")
          }${renderActionButton("discard", "Discard")}</p>`}
      </div>
      ${isOpen &&
        (isExpanded
          ? renderDetails(job)
          : html`<${JobDetails} queue=${queue} job=${job} />`)}
    </li>
  `;
}

function renderPreview(row: Row) {
  const key = row.hasKey && html`<span class="key">${row.key} </span>`;
  return html`${key}${row.preview("auto") || "(empty)"}`;
}

/** Fetches and shows the details of a job, which the list response truncates. */
function JobDetails(
  { queue, job }: { readonly queue: QueueName; readonly job: Job },
) {
  const [fullJob, setFullJob] = useState<Job>();
  const [message, setMessage] = useState("Loading…");
  useEffect(() => {
    getJob({ ...queue, log: job.log || queue.log }, job).then(
      setFullJob,
      (error) => setMessage(errorMessage(error)),
    );
  }, []);
  return fullJob === undefined
    ? html`<p class="record-details quiet">${message}</p>`
    : renderDetails(fullJob);
}

function renderDetails(job: Job) {
  const row = toRow(job);
  const renderText = (label: string, text = "") =>
    text !== "" && html`
      <section class="record-details" aria-label="${label} of job ${job
        .offset}">
        <strong>${label}</strong>
        <pre tabindex="0">${text}</pre>
      </section>
    `;
  return [
    renderText("Result", toResultRow(job)?.fullText("auto")),
    renderText("Stack trace", job.stack),
    row && html`<${RecordDetails} row=${row} format="auto" />`,
  ];
}

/** Returns the result of a job as a row, to format it like the value of a record. */
function toResultRow({ result }: Job): Row | undefined {
  if (result === undefined) return undefined;
  const record = { key: "", value: result } as WireRecord;
  return new Row(record, { offset: 0, appendTimeMs: 0 });
}

function toRow({ record, offset, appendTimeMs }: Job): Row | undefined {
  const position = {
    offset: Number(offset),
    appendTimeMs: Number(appendTimeMs),
  };
  return record && new Row(record, position);
}

/** Names the event that the append time of a job records. */
function describeAppend(
  job: Job,
  log: LogInfo | undefined,
  nowMs: number,
): string {
  if (job.hasRetryTime) return "retried";
  const hasDied = ["dead", "resolved"].includes(formatJobState(job));
  const offset = hasDied ? job.letter : job.offset;
  const event = log === undefined || offset === undefined
    ? undefined
    : findCopyEvent(
      {
        offset: Number(offset),
        appendTimeMs: Number(job.appendTimeMs),
        hasTimestamp: Number(job.record?.timestampMs) > 0,
      },
      { labels: log.settings?.labels ?? {}, createdMs: Number(log.createdMs) },
      nowMs,
    );
  return event ?? (hasDied ? "died" : "added");
}

/**
 * Returns the summary beside a job's state. `log` is the log of its dead letter, or else
 * its partition, if that is known.
 */
export function describeJob(
  job: Job,
  locate: Locate,
  nowMs: number,
  log?: LogInfo,
  partition?: LogInfo,
): string {
  const { attempts, earlierAttempts = 0, worker } = job;
  const dueMs = Number(job.dueMs);
  const finishedMs = Number(job.finishedMs);
  const sinceMs = Math.max(dueMs, Number(job.appendTimeMs));
  const age = formatDuration(Math.max(0, nowMs - sinceMs));
  const event = describeAppend(job, log, nowMs);
  // A job that was due before a restore or a copy has been due for longer than `age`.
  const isDue = event === "added"
    ? dueMs > 0
    : dueMs > Number(job.appendTimeMs);
  let timeText = `${event} ${formatElapsed(nowMs - sinceMs)}`;
  const endedMs = finishedMs > 0 ? finishedMs : sinceMs;
  const mayHaveEndedEarlier = (event === "died" || job.isCanceled === true) &&
    job.isForeign !== true && endedMs <= nowMs &&
    isRestored(partition?.settings?.labels, Number(job.offset));
  if (mayHaveEndedEarlier) {
    const ending = finishedMs > 0 ? "finished" : event;
    timeText = `${ending} at least ${formatElapsed(nowMs - endedMs)}`;
  } else if (finishedMs > 0) timeText = `finished ${formatAge(finishedMs)}`;
  else if (dueMs > nowMs) timeText = `due in ${formatDuration(dueMs - nowMs)}`;
  else if (isDue && isDueTimeKnown(nowMs - sinceMs)) {
    timeText = `due for ${age}`;
  }
  const hint = dueMs > 0
    ? formatClockHint(formatJobState(job), dueMs - nowMs)
    : "";
  return [
    timeText + hint,
    // A delayed job also becomes overdue while the page cannot refresh its state.
    hint !== "" && dueMs < nowMs && "or an outdated state",
    job.log !== "" && `in ${describePartition(locate(job.log))}`,
    attempts > 0 && `failed ${pluralize(attempts, "time")}`,
    earlierAttempts > 0 && `${earlierAttempts} before it was retried`,
    job.isForeign === true && "possibly of an earlier or another topic",
    job.isReplaced === true && "replaced by a newer job",
    worker !== "" && `at ${worker}`,
  ].filter(Boolean).join(", ");
}
