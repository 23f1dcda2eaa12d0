/**
 * The Queues page, and the queue table and notices that the Cluster page
 * shares.
 */
import { useState } from "preact/hooks";
import type { Queue } from "./messages.ts";
import {
  deadCount,
  findProblems,
  problemNotice,
  queueLink,
  type Tab,
  useQueues,
} from "./queue_list.ts";
import { html, inputValue } from "./view.ts";
import { formatCount, formatDuration, pluralize } from "./format.ts";

const SHOWN_MAX = 200;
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
        onInput=${(event: Event) => setFilter(inputValue(event))} />
    </div>
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    <${QueueNotices} queues=${matching} except="dead" />
    ${queues?.length === 0
      ? EMPTY_STATE
      : html`<${QueueTable} queues=${matching.slice(0, SHOWN_MAX)} />`}
    ${matching.length > SHOWN_MAX &&
      html`
        <p
          class="after">Showing ${formatCount(SHOWN_MAX)} of ${formatCount(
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

/** Shows the first few problems of queues, except those of one kind. */
export function QueueNotices(
  { queues, except }: Props & { readonly except: string },
) {
  const notices = queues.flatMap((queue) =>
    findProblems(queue).filter(({ kind }) => kind !== except)
      .map((problem) => problemNotice(queue, problem))
  );
  const hidden = notices.length - NOTICES_MAX;
  return html`
    ${notices.slice(0, NOTICES_MAX)}
    ${hidden > 0 &&
      html`<p class="after"><code>proglog doctor</code> lists ${
        pluralize(hidden, "more problem")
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
  const link = (value: number, tab: Tab, kind = "") =>
    value === 0
      ? html`<span class="quiet">0</span>`
      : html`<a class=${kind} href=${queueLink(queue, tab)}>${
        formatCount(value)
      }</a>`;
  const isStarved = workers === 0 && Number(open) > delayed;
  return html`
    <tr key=${`${log} ${name}`}>
      <td class="name"><a href=${queueLink(queue)}><strong>${name}</strong></a>
        <small class="phone">${log}</small>
        <small class="phone ${isStarved ? "warn" : ""}">${workers === 0
          ? "no workers"
          : pluralize(workers, "worker")}</small></td>
      <td class="wide name"><a href="#logs/${log}">${log}</a></td>
      <td class="number wide ${isStarved ? "warn" : ""}">${formatCount(
        workers,
      )}</td>
      <td class="number">${link(Number(open), "open")}</td>
      <td class="number wide">${link(running, "running")}</td>
      <td class="number wide">${link(delayed, "delayed")}</td>
      <td class="number">${link(failed, "failed", "warn")}</td>
      <td class="number">${link(deadCount(queue), "dead", "bad")}</td>
      <td class="wide name">${oldestDue(queue) ??
        html`<span class="quiet">none</span>`}</td>
    </tr>
  `;
}

/** Describes the oldest job that is due, if there is one. */
export function oldestDue(queue: Queue) {
  const { oldestOffset, oldestMs, oldestAttempts, oldestWorker } = queue;
  const areAllDelayed = Number(queue.open) === queue.delayed &&
    oldestAttempts === 0;
  if (oldestOffset === undefined || areAllDelayed) return undefined;
  const details = [
    `${formatDuration(Number(oldestMs))} old`,
    oldestAttempts > 0 && `failed ${pluralize(oldestAttempts, "time")}`,
    oldestWorker !== "" && `at ${oldestWorker}`,
  ].filter(Boolean).join(", ");
  const link = queueLink(queue, Number(oldestOffset));
  return html`<a href=${link}>#${oldestOffset}</a>, ${details}`;
}
