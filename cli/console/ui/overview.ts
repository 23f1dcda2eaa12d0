/**
 * Panels of the Cluster page: the summary, the busiest logs and the lagging
 * cursors.
 */
import { useMemo, useState } from "preact/hooks";
import type { Cluster } from "./cluster_state.ts";
import {
  addUnknownLag,
  type CursorSet,
  mergeCursors,
  renderCursorLogs,
  renderCursorName,
  useCursors,
} from "./cursor_list.ts";
import { useGroups } from "./group_list.ts";
import { LAG_COLUMN, LOSS_COLUMN, TIME_LAG_COLUMN } from "./lag_columns.ts";
import { summarizeCluster } from "./summary.ts";
import type { LogOrder } from "./log_rates.ts";
import { LogTable, useLogs } from "./log_table.ts";
import type { Queue } from "./messages.ts";
import { createQueueCursorMatcher } from "./queue_list.ts";
import { renderTable } from "./table.ts";
import { html, renderFailure } from "./view.ts";
import { formatCount, pluralize } from "./format.ts";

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
    search: "",
    limit: LOG_FETCH_LIMIT,
    order,
  });
  if (snapshot === undefined) {
    return html`<p class="card empty quiet">${failure || "Loading…"}</p>`;
  }
  const { logs, hasMore } = snapshot;
  const total = `${hasMore ? "more than " : ""}${formatCount(logs.length)}`;
  return html`
    <${LogTable} snapshot=${snapshot} order=${order}
      onOrderChange=${setOrder} rowsMax=${ROWS_MAX} defaults=${cluster.leader}
      footer=${logs.length > ROWS_MAX &&
        html`
          <p
            class="after">${ROWS_MAX} of <a href="#logs">${total} logs and topics</a></p>
        `} />
  `;
}

/**
 * Shows the cursors that are behind, except those that belong to the given work
 * queues.
 */
export function LaggingCursors(
  { queues }: { readonly queues: readonly Queue[] },
) {
  const { data: cursors, failure } = useCursors();
  const groups = useGroups("");
  const sets = useMemo(() => {
    const belongsToQueue = createQueueCursorMatcher(queues);
    return cursors && addUnknownLag(
      mergeCursors(cursors.filter((cursor) => !belongsToQueue(cursor))),
      groups.failure ? undefined : groups.data,
    );
  }, [cursors, queues, groups]);
  if (failure !== "") return renderFailure(`The lag is unknown. ${failure}`);
  if (sets === undefined) return html`<p class="card empty quiet">Loading…</p>`;
  const count = groups.data?.filter((item) => item.uncommittedCount > 0).length;
  const link = html`<a href="#groups">${pluralize(count ?? 0, "group")}</a>`;
  const notice = count
    ? html`
      <p
        class="notice">The lag of ${link} is unknown: some partitions have no committed offset.</p>
    `
    : undefined;
  return html`<div class="stack">${notice}${renderLaggingSets(sets)}</div>`;
}

function renderLaggingSets(sets: readonly CursorSet[]) {
  const items = sets.filter(({ lag }) =>
    lag.records + lag.lostRecords > 0 || lag.unknown
  );
  if (items.length === 0) {
    return html`
      <p class="card empty quiet">${sets.length === 0
        ? "There are no cursors yet."
        : `No cursor is lagging; ${
          pluralize(sets.length, "consumer")
        } in total.`}</p>
    `;
  }
  const renderName = (set: CursorSet) =>
    html`${renderCursorName(set)}
      <small class="log-name"> ${renderCursorLogs(set)}</small>`;
  return renderTable<CursorSet>({
    label: "Lagging cursors",
    noun: "lagging consumer",
    columns: [
      [html`<a href="#cursors">Cursor</a>`, "name", renderName],
      LAG_COLUMN,
      [TIME_LAG_COLUMN[0], "number widest", TIME_LAG_COLUMN[2]],
      LOSS_COLUMN,
    ],
    items,
    getKey: ({ key }) => key,
    initialRows: ROWS_MAX,
  });
}
