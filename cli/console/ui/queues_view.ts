/** The Queues page. Its table and notices are also used on the Cluster page. */
import { useState } from "preact/hooks";
import { stripPartition } from "./links.ts";
import type { Queue } from "./messages.ts";
import {
  findProblems,
  formatJobCount,
  formatQueueLink,
  mergeQueues,
  type QueueRow,
  renderProblemNotice,
  type Tab,
  useQueues,
} from "./queue_list.ts";
import { type Column, renderTable } from "./table.ts";
import { getInputValue, html, renderFailure, renderTitle } from "./view.ts";
import { formatCount, formatDuration, pluralize } from "./format.ts";

const NOTICES_MAX = 3;

/**
 * Renders the Queues page. If `name` is not empty, it lists each queue with that
 * name separately.
 */
export function QueuesView({ name }: { readonly name: string }) {
  const [filter, setFilter] = useState("");
  const { data: queues, failure } = useQueues();
  const matching =
    queues?.filter((queue) =>
      (name === "" || queue.name === name) &&
      `${queue.name} ${queue.log}`.includes(filter)
    ) ?? [];
  const rows = name === ""
    ? mergeQueues(matching)
    : matching.flatMap((queue) => mergeQueues([queue]));
  return html`
    <div class="head">
      ${renderTitle("Queues", name)}
      <input type="search" placeholder="Queue or log…" value=${filter} data-find
        aria-label="Queue or log"
        onInput=${(event: Event) => setFilter(getInputValue(event))} />
    </div>
    ${renderFailure(failure)}
    <${QueueNotices} queues=${matching} excludedKinds=${["dead_letters"]} />
    ${queues?.length === 0 ? EMPTY_STATE : html`<${QueueTable} rows=${rows} />`}
  `;
}

const EMPTY_STATE = html`<div class="card empty">
  <p>There are no work queues yet.</p>
  <p class="quiet">The first worker creates one:${" "}
    <code>proglog work LOG --exec COMMAND</code></p>
</div>`;

interface Props {
  readonly queues: readonly Queue[];
}

/**
 * Renders up to `NOTICES_MAX` problems of the queues, omitting those of
 * `excludedKinds`.
 */
export function QueueNotices(
  { queues, excludedKinds }: Props & {
    readonly excludedKinds: readonly string[];
  },
) {
  const notices = queues.flatMap((queue) =>
    findProblems(queue).filter(({ kind }) => !excludedKinds.includes(kind))
      .map((problem) => renderProblemNotice(queue, problem))
  );
  const hiddenCount = notices.length - NOTICES_MAX;
  return html`
    ${notices.slice(0, NOTICES_MAX)}
    ${hiddenCount > 0 &&
      html`<p class="after"><code>proglog doctor</code> lists ${
        pluralize(hiddenCount, "more problem")
      }.</p>`}
  `;
}

interface TableProps {
  readonly rows: readonly QueueRow[];
  /** The number of rows shown at first. */
  readonly initialRows?: number;
}

/** Renders a table of queues with their job counts. */
export function QueueTable({ rows, initialRows }: TableProps) {
  const table = renderTable({
    label: "Work queues",
    noun: "queue",
    columns: COLUMNS,
    items: rows,
    getKey: ({ queue: { log, name } }) => `${log} ${name}`,
    initialRows,
  });
  return html`<div class="queues">${table}</div>`;
}

const COLUMNS: readonly Column<QueueRow>[] = [
  ["Queue", "name", renderName],
  ["Log", "wide name", renderLog],
  [
    "Workers",
    "number wide",
    ({ queue }) => renderWorkers(queue, formatCount(queue.workers)),
  ],
  ["Open", "number", (row) => renderCountLink(row, "open")],
  ["Running", "number wide", (row) => renderCountLink(row, "running")],
  ["Delayed", "number wide", (row) => renderCountLink(row, "delayed")],
  ["Failed", "number", (row) => renderCountLink(row, "failed", "warn")],
  ["Dead", "number", (row) => renderCountLink(row, "dead", "bad")],
  [
    "Oldest due job",
    "wide name",
    ({ queue }) =>
      renderOldestDueJob(queue) ?? html`<span class="quiet">none</span>`,
  ],
];

/** Returns the link to a row's queue, or to the list of its queues if it has several. */
function formatRowLink({ queue, logCount }: QueueRow, tab?: Tab): string {
  return logCount > 1 ? `#queues/:${queue.name}` : formatQueueLink(queue, tab);
}

function renderName(row: QueueRow) {
  const { name, workers } = row.queue;
  const text = workers === 0 ? "no workers" : pluralize(workers, "worker");
  return html`
    <a href=${formatRowLink(row)}><strong>${name}</strong></a>
    ${renderState(row)}
    <small class="phone">${renderLog(row)}</small>
    <small class="phone">${renderWorkers(row.queue, text)}</small>
  `;
}

function renderState({ queue, pausedCount, logCount }: QueueRow) {
  if (pausedCount === 0) return queue.isThrottled && " (throttled)";
  const text = pausedCount < logCount
    ? `${pausedCount} of ${logCount} paused`
    : "paused";
  return html`<span class="warn">${` (${text})`}</span>`;
}

function renderLog({ queue: { log }, logCount }: QueueRow) {
  return logCount > 1
    ? `${stripPartition(log)} (${pluralize(logCount, "log")})`
    : html`<a href="#logs/${log}">${log}</a>`;
}

function renderWorkers(
  { workers, open, delayed, isPaused }: Queue,
  text: string,
) {
  const needsWorkers = !isPaused && workers === 0 && Number(open) > delayed;
  return html`<span class=${needsWorkers ? "warn" : ""}>${text}</span>`;
}

function renderCountLink(row: QueueRow, tab: Tab, className = "") {
  const count = formatJobCount(row.queue, tab);
  if (count === "0") return html`<span class="quiet">0</span>`;
  const link = formatRowLink(row, tab);
  return html`<a class=${className} href=${link}>${count}</a>`;
}

/** Describes the oldest job that is due, if there is one. */
export function renderOldestDueJob(queue: Queue) {
  const { oldestOffset, oldestMs, oldestAttempts, oldestWorker } = queue;
  const hasNoAge = queue.delayed > 0 && Number(oldestMs) === 0 && !oldestWorker;
  const isDelayed = oldestAttempts === 0 &&
    (Number(queue.open) === queue.delayed || hasNoAge);
  if (oldestOffset === undefined || isDelayed) return undefined;
  const details = [
    `${formatDuration(Number(oldestMs))} old`,
    oldestAttempts > 0 && `failed ${pluralize(oldestAttempts, "time")}`,
    oldestWorker !== "" && `at ${oldestWorker}`,
  ].filter(Boolean).join(", ");
  const link = formatQueueLink(queue, Number(oldestOffset));
  return html`<a href=${link}>#${oldestOffset}</a>, ${details}`;
}
