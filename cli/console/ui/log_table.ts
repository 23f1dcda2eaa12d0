/** Polls the list of logs, and renders it as a sortable table. */
import { useMemo, useRef } from "preact/hooks";
import { ask } from "./api.ts";
import { inOrder, nextLook, type Order, type SeenLogs } from "./log_rates.ts";
import type { LogInfo } from "./messages.ts";
import { type Defaults, retentionInWords } from "./facts.ts";
import { type Polled, usePolled } from "./polling.ts";
import { html } from "./view.ts";
import { bytes, count, duration, shortCount } from "./words.ts";

const EVERY_MS = 2_000;
const NOW_MS = 5_000;

/**
 * The server-side order for each table order. The server has no rates, so the
 * most recently appended logs stand in for the busiest.
 */
const ORDERS: Readonly<Record<Order, string>> = {
  name: "LOG_ORDER_NAME",
  rate: "LOG_ORDER_APPENDED",
  size: "LOG_ORDER_SIZE",
  appended: "LOG_ORDER_APPENDED",
};

/** The filter, limit and order of a list of logs. */
export interface Wanted {
  readonly prefix: string;
  readonly limit: number;
  readonly order: Order;
}

/** A list of logs, and whether the limit cut it short. */
export interface Listed extends SeenLogs {
  readonly hasMore: boolean;
}

/** Polls the logs that match a query. */
export function useLogs({ prefix, limit, order }: Wanted): Polled<Listed> {
  const seen = useRef<SeenLogs>(undefined);
  const chosen = ORDERS[order];
  const look = async () => {
    const { logs, nextPage } = await ask<{ logs: LogInfo[]; nextPage: string }>(
      "proglog.v1.Logs/List",
      { prefix, limit: limit + 1, order: chosen },
    );
    const found = { logs: logs.slice(0, limit), atMs: Date.now() };
    seen.current = nextLook(seen.current, found);
    const hasMore = logs.length > limit || nextPage !== "";
    return { ...seen.current, hasMore };
  };
  return usePolled(look, EVERY_MS, [prefix, limit, chosen]);
}

interface Props {
  readonly seen: SeenLogs;
  readonly order: Order;
  readonly onOrder: (order: Order) => void;
  readonly rowsMax: number;
  readonly defaults: Defaults | undefined;
}

/** Renders the table of logs. Clicking a column header sorts by that column. */
export function LogTable(
  { seen, order, onOrder, rowsMax, defaults }: Props,
) {
  const head = (of: Order, name: string, kind = "number") =>
    html`
      <th class=${kind}
        aria-sort=${of !== order
          ? "none"
          : of === "name"
          ? "ascending"
          : "descending"}><button class="sort" onClick=${() =>
          onOrder(of)}>${name}</button></th>
    `;
  // The page renders on every poll of the cluster, so memoize the rows, of
  // which there can be hundreds.
  const rows = useMemo(
    () =>
      inOrder(seen, order).slice(0, rowsMax).map((log) =>
        html`
          <${LogRow} key=${log.name} log=${log} defaults=${defaults}
            rates=${seen.rates.get(log.name) ?? []} />
        `
      ),
    [seen, order, rowsMax, defaults?.retentionBytes, defaults?.retentionMs],
  );
  return html`
    <section class="card" aria-label="Logs">
      <table>
        <thead>
          <tr>
            ${head("name", "Log", "")}
            <th class="number wide">Records</th>
            ${head("rate", "Records/s")}
            <th class="wide"><span class="unseen">Recent rate</span></th>
            ${head("size", "Size")}
            ${head("appended", "Last record", "number wide")}
            <th class="wide">Retention</th>
          </tr>
        </thead>
        <tbody>${rows}</tbody>
      </table>
    </section>
  `;
}

interface RowProps {
  readonly log: LogInfo;
  readonly rates: readonly number[];
  readonly defaults: Defaults | undefined;
}

function LogRow({ log, rates, defaults }: RowProps) {
  const ageMs = Date.now() - Number(log.appendedMs);
  const rate = rates.at(-1);
  return html`
    <tr>
      <td class="name"><a href="#logs/${log.name}">${log.name}</a></td>
      <td class="number wide">${count(
        Number(log.nextOffset) - Number(log.lowestOffset),
      )}</td>
      <td class="number">${rate === undefined ? "–" : shortCount(rate)}</td>
      <td class="wide">
        ${rates.some((value) => value > 0) &&
          html`<${Spark} values=${rates} />`}
      </td>
      <td class="number">${bytes(Number(log.sizeBytes))}</td>
      <td class="number wide">${log.appendedMs === "0"
        ? "never"
        : ageMs < NOW_MS
        ? "now"
        : `${duration(ageMs)} ago`}</td>
      <td class="wide">${retentionInWords(log, defaults)}</td>
    </tr>
  `;
}

const [WIDTH, HEIGHT] = [90, 20];
const POINTS = 30;

/** Renders a sparkline. */
function Spark({ values }: { readonly values: readonly number[] }) {
  const max = Math.max(1, ...values);
  const points = values.map((value, at) => {
    const x = WIDTH - (values.length - 1 - at) * (WIDTH / (POINTS - 1));
    return `${x.toFixed(1)},${
      (HEIGHT - 1 - value / max * (HEIGHT - 2)).toFixed(1)
    }`;
  });
  return html`
    <svg class="spark" width=${WIDTH} height=${HEIGHT}
      aria-hidden="true">
      <polyline points=${points.join(" ")} />
    </svg>
  `;
}
