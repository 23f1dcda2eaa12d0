/** Polls the list of logs, and renders it as a sortable table. A topic takes one row. */
import type { ComponentChild } from "preact";
import { useMemo, useRef } from "preact/hooks";
import { call } from "./api.ts";
import {
  createSnapshot,
  type LogOrder,
  type LogsSnapshot,
  sortLogs,
} from "./log_rates.ts";
import type { LogInfo } from "./messages.ts";
import { formatRetention, type RetentionDefaults } from "./summary.ts";
import { type PollState, usePolling } from "./polling.ts";
import { Sparkline } from "./sparkline.ts";
import { html } from "./view.ts";
import {
  formatAge,
  formatBytes,
  formatCount,
  formatShortCount,
  pluralize,
} from "./format.ts";

const POLL_INTERVAL_MS = 2_000;

/**
 * The server-side order for each table order. The server cannot sort by rate,
 * so the time of the last append is used as an approximation.
 */
const SERVER_ORDERS: Readonly<Record<LogOrder, string>> = {
  name: "LOG_ORDER_NAME",
  rate: "LOG_ORDER_APPENDED",
  size: "LOG_ORDER_SIZE",
  appended: "LOG_ORDER_APPENDED",
};

/** The filter, limit and order of a list of logs. */
export interface LogQuery {
  readonly prefix: string;
  readonly limit: number;
  readonly order: LogOrder;
}

/** A list of logs, and whether more logs exist beyond the limit. */
export interface LogListing extends LogsSnapshot {
  readonly hasMore: boolean;
}

/** Polls the logs that match a query. */
export function useLogs(
  { prefix, limit, order }: LogQuery,
): PollState<LogListing> {
  const snapshot = useRef<LogsSnapshot>(undefined);
  const serverOrder = SERVER_ORDERS[order];
  const load = async () => {
    const { logs, nextPage, omittedCount = 0 } = await call<
      { logs: LogInfo[]; nextPage: string; omittedCount?: number }
    >(
      "proglog.v1.Logs/List",
      { prefix, limit: limit + 1, order: serverOrder, mergePartitions: true },
    );
    const pollResult = { logs: logs.slice(0, limit), atMs: Date.now() };
    snapshot.current = createSnapshot(snapshot.current, pollResult);
    const hasMore = logs.length > limit || nextPage !== "" || omittedCount > 0;
    return { ...snapshot.current, hasMore };
  };
  return usePolling(load, POLL_INTERVAL_MS, [prefix, limit, serverOrder]);
}

interface Props {
  /** Whether a log that has no other partitions is shown as a log or as a topic. */
  readonly kind: "log" | "topic";
  readonly snapshot: LogsSnapshot;
  readonly order: LogOrder;
  readonly onOrderChange: (order: LogOrder) => void;
  readonly rowsMax: number;
  /** The content below the rows. */
  readonly footer?: ComponentChild;
  readonly defaults: RetentionDefaults | undefined;
}

/** Renders the table of logs. Clicking a column header sorts by that column. */
export function LogTable(
  { kind, snapshot, order, onOrderChange, rowsMax, defaults, footer }: Props,
) {
  const renderHeader = (column: LogOrder, name: string, className = "number") =>
    html`
      <th class=${className}
        aria-sort=${column !== order
          ? "none"
          : column === "name"
          ? "ascending"
          : "descending"}><button class="sort" onClick=${() =>
          onOrderChange(column)}>${name}</button></th>
    `;
  const title = kind === "log" ? "Log" : "Topic";
  // Memoize the rows: there can be hundreds, and the page is rendered again on
  // every cluster poll.
  const rows = useMemo(
    () =>
      sortLogs(snapshot, order).slice(0, rowsMax).map((log) =>
        html`
          <${LogRow} key=${log.name} kind=${kind} log=${log}
            defaults=${defaults}
            rates=${snapshot.rates.get(log.name) ?? []} />
        `
      ),
    [snapshot, order, rowsMax, defaults?.retentionBytes, defaults?.retentionMs],
  );
  return html`
    <section class="card" aria-label="${title}s">
      <table>
        <thead>
          <tr>
            ${renderHeader("name", title, "")}
            ${kind === "topic" && html`<th class="number wide">Partitions</th>`}
            <th class="number wide">Records</th>
            ${renderHeader("rate", "Records/s")}
            <th class="wide"><span class="visually-hidden">Recent rate</span></th>
            ${renderHeader("size", "Size")}
            ${renderHeader("appended", "Last record", "number wide")}
            <th class="wide">Retention</th>
          </tr>
        </thead>
        <tbody>${rows}</tbody>
      </table>
      ${footer}
    </section>
  `;
}

interface RowProps extends Pick<Props, "kind"> {
  readonly log: LogInfo;
  readonly rates: readonly number[];
  readonly defaults: RetentionDefaults | undefined;
}

function LogRow({ kind, log, rates, defaults }: RowProps) {
  const { name, topic, partitionCount = 1 } = log;
  const isMerged = topic === name;
  const view = isMerged || kind === "topic" && topic === undefined
    ? "topics"
    : "logs";
  const note = isMerged
    ? pluralize(partitionCount, "partition")
    : topic && `partition of ${topic}`;
  const noteClass = isMerged && kind === "topic" ? "phone" : "log-name";
  const rate = rates.at(-1);
  return html`
    <tr>
      <td class="name"><a href="#${view}/${name}" title=${name}>${name}</a>
        ${note && html`<small class=${noteClass}> ${note}</small>`}</td>
      ${kind === "topic" &&
        html`<td class="number wide">${
          topic === undefined || isMerged ? formatCount(partitionCount) : "–"
        }</td>`}
      <td class="number wide">${formatCount(
        Number(log.nextOffset) - Number(log.lowestOffset),
      )}</td>
      <td class="number">${rate === undefined
        ? "–"
        : formatShortCount(rate)}</td>
      <td class="wide">
        ${rates.some((value) => value > 0) &&
          html`<${Sparkline} values=${rates} />`}
      </td>
      <td class="number">${formatBytes(Number(log.sizeBytes))}</td>
      <td class="number wide">${formatAge(Number(log.appendedMs))}</td>
      <td class="wide">${formatRetention(log, defaults)}</td>
    </tr>
  `;
}
