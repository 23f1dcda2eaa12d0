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
import type { ComponentChild } from "preact";
import { useEffect, useState } from "preact/hooks";
import { describePartition } from "../../../core/text/vocabulary.ts";
import { call } from "./api.ts";
import { getNowMs } from "./clock.ts";
import { Controls } from "./guard.ts";
import { formatJobState, type QueueName } from "./job_api.ts";
import type { JobRequest } from "./job_dialog.ts";
import {
  decodeJob,
  getWholeJob,
  identifyData,
  toRow,
  useDecodedRows,
} from "./job_rows.ts";
import type { Job, LogInfo, WireRecord } from "./messages.ts";
import { type Need, NEEDS, type Reader } from "./needs.ts";
import { type Locate, usePartitions } from "./partitions.ts";
import { RecordDetails, renderSchemaMark } from "./record_list.ts";
import { Row } from "./rows.ts";
import { hasRegistry } from "./schema_api.ts";
import { html, renderFailure, renderRegistryHint } from "./view.ts";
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
  const decoded = useDecodedRows(props.queue, jobs);
  const needsHint = !hasRegistry() &&
    jobs.some((job) => toRow(job)?.isFramed("value"));
  return html`
    ${renderFailure(decoded.failure)}
    ${needsHint && renderRegistryHint()}
    <ol class="card jobs" aria-label="Jobs">${jobs.map((job) => html`
      <${JobItem} key=${`${job.log} ${job.offset} ${job.letter}`} job=${job} locate=${locate}
        row=${decoded.data?.get(identifyData(job)) ?? toRow(job)}
        log=${logs.get(getLogName(job))} partition=${logs.get(
          getPartitionName(job),
        )} ...${props} />
    `)}</ol>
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
  { job, row, queue, locate, log, partition, isExpanded = false, onRequest }:
    & Omit<Props, "jobs">
    & {
      readonly job: Job;
      readonly row: Row | undefined;
      readonly locate: Locate;
      readonly log: LogInfo | undefined;
      readonly partition: LogInfo | undefined;
    },
) {
  const [isOpen, setOpen] = useState(isExpanded);
  const state = formatJobState(job);
  const result = toResultRow(job);
  const isFinished = state === "done" || state === "resolved";
  const place = job.log || queue.log;
  const reader = { log: place, topic: locate(place).topic, name: queue.name };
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
            ? describeMissingData(job)
            : renderPreview(row)}</button>
        ${!isFinished && renderActions(job, reader, onRequest)}
      </div>
      ${isOpen && html`
        <${JobDetails} key=${identifyData(job)} queue=${queue} job=${job}
          isWhole=${isExpanded} />
      `}
    </li>
  `;
}

function renderActions(job: Job, queue: Reader, onRequest: Props["onRequest"]) {
  const state = formatJobState(job);
  // A retry makes a job due, which these already are.
  const isDue = state === "ready" || state === "blocked" ||
    (state === "retrying" && Number(job.dueMs) <= getNowMs());
  const renderButton = (
    label: string,
    request: Omit<JobRequest, "target">,
  ) => html`
    <button aria-label="${label} job ${job.offset}"
      onClick=${() => onRequest({ ...request, target: job })}>${label}</button>
  `;
  const retry = renderButton("Retry", { action: "retry" });
  const correct = renderButton("Correct", {
    action: "retry",
    isCorrection: true,
  });
  const discard = renderButton("Discard", { action: "discard" });
  const guard = (needs: readonly Need[], ...buttons: ComponentChild[]) =>
    html`<${Controls} needs=${needs}>${buttons}</${Controls}>`;
  const controls = state === "dead"
    ? [
      guard(NEEDS.retryDeadJob(queue), correct, retry),
      guard(NEEDS.manageQueue(queue), discard),
    ]
    : [
      state === "retrying" && guard(NEEDS.correctOpenJob(queue), correct),
      guard(NEEDS.manageQueue(queue), !isDue && retry, discard),
    ];
  return html`<p class="job-actions">${controls}</p>`;
}

/** Says why a job has no data. An ended job has an append time only if its record exists. */
function describeMissingData(job: Job): string {
  const hasEnded = ["done", "resolved"].includes(formatJobState(job));
  return hasEnded && Number(job.appendTimeMs) > 0
    ? "The job was retried with other data, which is not kept. The topic has the original."
    : "The job's data is no longer stored.";
}

function renderPreview(row: Row) {
  const key = row.hasKey && html`<span class="key">${row.key} </span>`;
  const mark = renderSchemaMark(row);
  return html`${key}${mark}${row.preview("auto") || "(empty)"}`;
}

interface DetailsProps {
  readonly queue: QueueName;
  readonly job: Job;
  /** Whether `job` has its complete record, which a list response truncates. */
  readonly isWhole: boolean;
}

/** Fetches, decodes and shows the details of a job. */
function JobDetails({ queue, job, isWhole }: DetailsProps) {
  const [fetchedJob, setFetchedJob] = useState<Job>();
  const [row, setRow] = useState<Row>();
  const [failure, setFailure] = useState("");
  useEffect(() => {
    const load = async () => {
      const wholeJob = isWhole ? job : await getWholeJob(queue, job);
      setFetchedJob(wholeJob);
      setRow(await decodeJob(queue, wholeJob));
    };
    load().catch((error) => setFailure(errorMessage(error)));
  }, []);
  const wholeJob = isWhole ? job : fetchedJob;
  return [
    failure !== "" && html`<p class="record-details bad">${failure}</p>`,
    wholeJob === undefined
      ? failure === "" && html`<p class="record-details quiet">Loading…</p>`
      : renderDetails(wholeJob, row ?? toRow(wholeJob)),
  ];
}

function renderDetails(job: Job, row: Row | undefined) {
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
    earlierAttempts > 0 && `of which ${earlierAttempts} before it was retried`,
    job.isForeign === true && "possibly of an earlier or another topic",
    job.isReplaced === true && "replaced by a newer job",
    worker !== "" && `at ${worker}`,
  ].filter(Boolean).join(", ");
}
