/** The Queues page. Its table and notices are also used on the Cluster page. */
import { useState } from "preact/hooks";
import type { Queue } from "./messages.ts";
import {
  countDeadLetters,
  findProblems,
  formatQueueLink,
  renderProblemNotice,
  type Tab,
  useQueues,
} from "./queue_list.ts";
import { getInputValue, html } from "./view.ts";
import { formatCount, formatDuration, pluralize } from "./format.ts";

const ROWS_MAX = 200;
const NOTICES_MAX = 3;

/** Renders the Queues page. */
export function QueuesView() {
  const [filter, setFilter] = useState("");
  const { data: queues, failure } = useQueues();
  const matching =
    queues?.filter(({ name, log }) => `${name} ${log}`.includes(filter)) ?? [];
  return html`
    <div class="head">
      <h2>Queues</h2>
      <input type="search" placeholder="Queue or log…" value=${filter} data-find
        aria-label="Queue or log"
        onInput=${(event: Event) => setFilter(getInputValue(event))} />
    </div>
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    <${QueueNotices} queues=${matching} excludedKind="dead_letters" />
    ${queues?.length === 0
      ? EMPTY_STATE
      : html`<${QueueTable} queues=${matching.slice(0, ROWS_MAX)} />`}
    ${matching.length > ROWS_MAX &&
      html`
        <p
          class="after">Showing ${formatCount(ROWS_MAX)} of ${formatCount(
            matching.length,
          )} queues, those with problems first.</p>
      `}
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
 * `excludedKind`.
 */
export function QueueNotices(
  { queues, excludedKind }: Props & { readonly excludedKind: string },
) {
  const notices = queues.flatMap((queue) =>
    findProblems(queue).filter(({ kind }) => kind !== excludedKind)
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

/** Renders a table of queues with their job counts. */
export function QueueTable({ queues }: Props) {
  return html`
    <section class="card queues" aria-label="Work queues">
      <table>
        <thead>
          <tr>
            <th>Queue</th>
            <th class="wide">Log</th>
            <th class="number wide">Workers</th>
            <th class="number">Open</th>
            <th class="number wide">Running</th>
            <th class="number wide">Delayed</th>
            <th class="number">Failed</th>
            <th class="number">Dead</th>
            <th class="wide">Oldest due job</th>
          </tr>
        </thead>
        <tbody>${queues.map(renderRow)}</tbody>
      </table>
    </section>
  `;
}

function renderRow(queue: Queue) {
  const { log, name, workers, open, running, delayed, failed } = queue;
  const renderCountLink = (value: number, tab: Tab, className = "") =>
    value === 0
      ? html`<span class="quiet">0</span>`
      : html`<a class=${className} href=${formatQueueLink(queue, tab)}>${
        formatCount(value)
      }</a>`;
  const needsWorkers = workers === 0 && Number(open) > delayed;
  return html`
    <tr key=${`${log} ${name}`}>
      <td class="name"><a href=${formatQueueLink(
        queue,
      )}><strong>${name}</strong></a>
        <small class="phone">${log}</small>
        <small class="phone ${needsWorkers ? "warn" : ""}">${workers === 0
          ? "no workers"
          : pluralize(workers, "worker")}</small></td>
      <td class="wide name"><a href="#logs/${log}">${log}</a></td>
      <td class="number wide ${needsWorkers ? "warn" : ""}">${formatCount(
        workers,
      )}</td>
      <td class="number">${renderCountLink(Number(open), "open")}</td>
      <td class="number wide">${renderCountLink(running, "running")}</td>
      <td class="number wide">${renderCountLink(delayed, "delayed")}</td>
      <td class="number">${renderCountLink(failed, "failed", "warn")}</td>
      <td class="number">${renderCountLink(
        countDeadLetters(queue),
        "dead",
        "bad",
      )}</td>
      <td class="wide name">${renderOldestDueJob(queue) ??
        html`<span class="quiet">none</span>`}</td>
    </tr>
  `;
}

/** Describes the oldest job that is due, if there is one. */
export function renderOldestDueJob(queue: Queue) {
  const { oldestOffset, oldestMs, oldestAttempts, oldestWorker } = queue;
  const areAllDelayed = Number(queue.open) === queue.delayed &&
    oldestAttempts === 0;
  if (oldestOffset === undefined || areAllDelayed) return undefined;
  const details = [
    `${formatDuration(Number(oldestMs))} old`,
    oldestAttempts > 0 && `failed ${pluralize(oldestAttempts, "time")}`,
    oldestWorker !== "" && `at ${oldestWorker}`,
  ].filter(Boolean).join(", ");
  const link = formatQueueLink(queue, Number(oldestOffset));
  return html`<a href=${link}>#${oldestOffset}</a>, ${details}`;
}
