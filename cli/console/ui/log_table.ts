/** Polls the list of logs, and renders it as a sortable table. A topic takes one row. */
import type { ComponentChild } from "preact";
import { useMemo, useRef } from "preact/hooks";
import { describePartition } from "../../../core/text/vocabulary.ts";
import { call } from "./api.ts";
import {
  formatLastRecord,
  isRestoredOrCopied,
  listPartitions,
} from "./last_record.ts";
import {
  createSnapshot,
  type LogOrder,
  type LogsSnapshot,
  sortLogs,
} from "./log_rates.ts";
import type { LogInfo } from "./messages.ts";
import { toPartition } from "./partitions.ts";
import { formatRetention, type RetentionDefaults } from "./summary.ts";
import { type PollState, usePolling } from "./polling.ts";
import { Sparkline } from "./sparkline.ts";
import { html } from "./view.ts";
import {
  formatBytes,
  formatCount,
  formatHiddenBytes,
  formatRecordsInRange,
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
  /** Text that a name must contain, ignoring case. */
  readonly search: string;
  readonly limit: number;
  readonly order: LogOrder;
}

/** A list of logs, and whether more logs exist beyond the limit. */
export interface LogListing extends LogsSnapshot {
  readonly hasMore: boolean;
  /** The partitions of each topic. They are listed only if a restore or a copy has written one. */
  readonly partitions: ReadonlyMap<string, readonly LogInfo[]>;
}

/** Polls the logs that match a query. */
export function useLogs(
  { search, limit, order }: LogQuery,
): PollState<LogListing> {
  const snapshot = useRef<LogsSnapshot>(undefined);
  const serverOrder = SERVER_ORDERS[order];
  const list = () =>
    call<{ logs: LogInfo[]; nextPage: string; omittedCount?: number }>(
      "proglog.v1.Logs/List",
      {
        contains: search,
        limit: limit + 1,
        order: serverOrder,
        mergePartitions: true,
      },
    );
  const load = async () => {
    const { logs, nextPage, omittedCount = 0 } = await list();
    const pollResult = { logs: logs.slice(0, limit), atMs: Date.now() };
    snapshot.current = createSnapshot(snapshot.current, pollResult);
    const hasMore = logs.length > limit || nextPage !== "" || omittedCount > 0;
    // The row of a topic sums its offsets, which do not show whether its last record is restored.
    const needsPartitions = pollResult.logs.some((log) =>
      (log.partitionCount ?? 1) > 1 && isRestoredOrCopied(log)
    );
    const partitions = Map.groupBy(
      needsPartitions ? await listPartitions({ contains: search }) : [],
      ({ name, topic }) => topic ?? name,
    );
    return { ...snapshot.current, hasMore, partitions };
  };
  return usePolling(load, POLL_INTERVAL_MS, [search, limit, serverOrder]);
}

interface Props {
  readonly snapshot: LogListing;
  readonly order: LogOrder;
  readonly onOrderChange: (order: LogOrder) => void;
  readonly rowsMax: number;
  /** The content below the rows. */
  readonly footer?: ComponentChild;
  readonly defaults: RetentionDefaults | undefined;
}

/** Renders the table of logs. Clicking a column header sorts by that column. */
export function LogTable(
  { snapshot, order, onOrderChange, rowsMax, defaults, footer }: Props,
) {
  const renderHeader = (
    column: LogOrder,
    name: string,
    className = "number",
  ) => html`
    <th class=${className}
      aria-sort=${column !== order
        ? "none"
        : column === "name"
        ? "ascending"
        : "descending"}><button class="sort" onClick=${() =>
        onOrderChange(column)}>${name}</button></th>
  `;
  // Memoize the rows: there can be hundreds, and the page is rendered again on
  // every cluster poll.
  const rows = useMemo(
    () =>
      sortLogs(snapshot, order).slice(0, rowsMax).map((log) => html`
        <${LogRow} key=${log.name} log=${log}
          defaults=${defaults} partitions=${snapshot.partitions.get(
            log.name,
          ) ?? []}
          rates=${snapshot.rates.get(log.name) ?? []} />
      `),
    [snapshot, order, rowsMax, defaults?.retentionBytes, defaults?.retentionMs],
  );
  return html`
    <section class="card" aria-label="Topics">
      <table>
        <thead>
          <tr>
            ${renderHeader("name", "Topic", "")}
            <th class="number wide">Partitions</th>
            <th class="number wide">Records</th>
            ${renderHeader("rate", "Records/s")}
            <th class="wide widest"><span class="visually-hidden">Recent rate</span></th>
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

interface RowProps {
  readonly log: LogInfo;
  readonly rates: readonly number[];
  readonly partitions: readonly LogInfo[];
  readonly defaults: RetentionDefaults | undefined;
}

function LogRow({ log, rates, partitions, defaults }: RowProps) {
  const { name, topic, partitionCount = 1 } = log;
  const isMerged = topic === name;
  const view = isMerged ? "topics" : "logs";
  const note = isMerged && pluralize(partitionCount, "partition");
  // A partition is listed separately if a search or a permission excludes its topic.
  const title = topic === undefined || isMerged
    ? name
    : describePartition(toPartition(log));
  const rate = rates.at(-1);
  const logs = isMerged && partitionCount > 1 ? partitions : [log];
  const mayHaveGaps = Boolean(log.settings?.compaction);
  return html`
    <tr>
      <td
        class="name"><a href="#${view}/${name}" title=${title}>${title}</a>
        ${note && html`<small class="phone"> ${note}</small>`}</td>
      <td class="number wide">${topic === undefined || isMerged
        ? formatCount(partitionCount)
        : "–"}</td>
      <td class="number wide">${formatRecordsInRange(log, { mayHaveGaps })}</td>
      <td class="number">${rate === undefined
        ? "–"
        : formatShortCount(rate)}</td>
      <td class="wide widest">
        ${rates.some((value) => value > 0) &&
          html`<${Sparkline} values=${rates} />`}
      </td>
      <td class="number">${formatBytes(
        Number(log.sizeBytes),
      )}<small>${formatHiddenBytes(log)}</small></td>
      <td class="number wide">${formatLastRecord(log.appendedMs, logs)}</td>
      <td class="wide">${formatRetention(log, defaults)}</td>
    </tr>
  `;
}
