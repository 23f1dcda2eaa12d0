/**
 * Panels of the Cluster page: the summary, the busiest logs and the lagging
 * cursors.
 */
import { useState } from "preact/hooks";
import type { Cluster } from "./cluster_state.ts";
import { describeLoss, useCursors } from "./cursor_list.ts";
import { summarizeCluster } from "./summary.ts";
import type { LogOrder } from "./log_rates.ts";
import { LogTable, useLogs } from "./log_table.ts";
import type { Cursor, Queue } from "./messages.ts";
import { createQueueCursorMatcher } from "./queue_list.ts";
import { html, renderRecordCount } from "./view.ts";
import { formatDuration, pluralize } from "./format.ts";

const ROWS_MAX = 6;
/**
 * The number of logs to fetch. It exceeds `ROWS_MAX` because the server cannot
 * sort by append rate, which the page computes from successive polls.
 */
const LOG_FETCH_LIMIT = 100;

interface Props {
  readonly cluster: Cluster;
}

/** Renders the cluster's version, certificate expiry and default retention. */
export function ClusterSummary({ cluster }: Props) {
  const items = summarizeCluster(cluster.snapshot?.nodes ?? [], Date.now());
  return html`
    <dl class="card strip" aria-label="Cluster summary">${items.map((
      { name, text, isUrgent },
    ) =>
      html`
        <div>
          <dt>${name}</dt>
          <dd class=${isUrgent ? "warn" : ""}>${text}</dd>
        </div>
      `
    )}</dl>
  `;
}

/**
 * Renders a short table of logs, by default those with the highest append rate.
 */
export function BusyLogs({ cluster }: Props) {
  const [order, setOrder] = useState<LogOrder>("rate");
  const { data: snapshot, failure } = useLogs({
    prefix: "",
    limit: LOG_FETCH_LIMIT,
    order,
  });
  if (snapshot === undefined) return html`<p class="card empty">${failure}</p>`;
  return html`
    <${LogTable} snapshot=${snapshot} order=${order} onOrderChange=${setOrder}
      rowsMax=${ROWS_MAX} defaults=${cluster.leader} />
  `;
}

/**
 * Shows the cursors that are behind, except those that belong to the given work
 * queues.
 */
export function LaggingCursors(
  { queues }: { readonly queues: readonly Queue[] },
) {
  const { data: allCursors, failure } = useCursors();
  if (allCursors === undefined) {
    return html`<p class="card empty">${failure}</p>`;
  }
  const belongsToQueue = createQueueCursorMatcher(queues);
  const cursors = allCursors.filter((cursor) => !belongsToQueue(cursor));
  const laggingCursors = cursors.filter(({ lagRecords }) => lagRecords !== "0");
  if (laggingCursors.length === 0) {
    return html`
      <p class="card empty quiet">${cursors.length === 0
        ? "There are no cursors yet."
        : `No cursor is lagging; ${
          pluralize(cursors.length, "cursor")
        } in total.`}</p>
    `;
  }
  return html`
    <section class="card" aria-label="Lagging cursors">
      <table>
        <thead>
          <tr>
            <th><a href="#cursors">Cursor</a></th>
            <th class="number">Lag</th>
            <th class="number">Time lag</th>
            <th>Data loss</th>
          </tr>
        </thead>
        <tbody>${laggingCursors.slice(0, ROWS_MAX).map((cursor) =>
          html`
            <${CursorRow} key=${`${cursor.log} ${cursor.name}`}
              cursor=${cursor} />
          `
        )}</tbody>
      </table>
    </section>
  `;
}

function CursorRow({ cursor }: { readonly cursor: Cursor }) {
  const { name, log, lagRecords, lagMs } = cursor;
  const [lossClass, lossText] = describeLoss(cursor);
  return html`
    <tr>
      <td class="name"><strong>${name}</strong>
        <small class="log-name"> <a href="#logs/${log}">${log}</a></small></td>
      <td class="number">${renderRecordCount(Number(lagRecords))}</td>
      <td class="number">${formatDuration(Number(lagMs))}</td>
      <td class="${lossClass}">${lossClass === "quiet" ? "–" : lossText}</td>
    </tr>
  `;
}
