/** The table of the Kafka transactions that have been open for a while. */
import { useState } from "preact/hooks";
import { describePartition } from "../../../core/text/vocabulary.ts";
import { formatSubject } from "../../shared/table_usage.ts";
import { formatNames } from "../../text/names.ts";
import { call } from "./api.ts";
import { ChangeDialog } from "./change_dialog.ts";
import { formatDuration, pluralize } from "./format.ts";
import { ActionButton } from "./guard.ts";
import type { Transaction } from "./messages.ts";
import { NEEDS } from "./needs.ts";
import { usePartitions } from "./partitions.ts";
import { usePolling } from "./polling.ts";
import { type Column, renderHiddenHeading, renderTable } from "./table.ts";
import {
  html,
  isReadOnly,
  renderPollFailure,
  renderRecordCount,
} from "./view.ts";

/** The poll interval. Younger transactions are omitted, so that rows do not flicker. */
const POLL_INTERVAL_MS = 2_000;
const INITIAL_ROWS = 6;

const COLUMNS: readonly Column<Transaction>[] = [
  ["Transaction", "name", ({ id }) => html`<strong title=${id}>${id}</strong>`],
  ["Owner", "wide", ({ owner }) => formatSubject(owner)],
  [
    "Writes to",
    "wrap wide",
    (item) => html`<${Targets} transaction=${item} />`,
  ],
  ["Open for", "number", ({ ageMs }) => formatDuration(Number(ageMs))],
  [
    "Timeout",
    "number wide",
    ({ timeoutMs }) => formatDuration(Number(timeoutMs)),
  ],
  [
    "Withheld",
    "number",
    ({ withheldRecords }) => renderRecordCount(Number(withheldRecords)),
  ],
];

/** Polls the oldest open transactions, and renders them unless there are none. */
export function OpenTransactions() {
  const [selected, setSelected] = useState<Transaction>();
  const state = usePolling(fetchOldest, POLL_INTERVAL_MS, [selected]);
  const items = state.data ?? [];
  const renderButton = (item: Transaction) => {
    const select = () => setSelected(item);
    return html`
      <${ActionButton} needs=${NEEDS.abortTransaction(item.id)}
        aria-label="Abort ${item.id}" onClick=${select}>Abort…</${ActionButton}>
    `;
  };
  const actions: Column<Transaction> = [
    renderHiddenHeading("Actions"),
    "number",
    renderButton,
  ];
  const table = items.length > 0 && renderTable({
    label: "Open transactions",
    noun: "oldest transaction",
    columns: isReadOnly() ? COLUMNS : [...COLUMNS, actions],
    items,
    getKey: ({ openedIndex }) => openedIndex,
    initialRows: INITIAL_ROWS,
  });
  const dialog = selected &&
    renderDialog(selected, () => setSelected(undefined));
  const notice = items.length > 0 && renderPollFailure(state);
  return html`${notice}${table}${dialog}`;
}

/** Renders the first partitions that a transaction has written to. */
function Targets({ transaction }: { readonly transaction: Transaction }) {
  const { logs, logCount } = transaction;
  const locate = usePartitions(logs);
  const names = logs.map((log) => describePartition(locate(log)));
  return formatNames(names, logCount) || "–";
}

/** Fetches the first page of the listing, which has the oldest transactions. */
async function fetchOldest(): Promise<Transaction[]> {
  const { transactions } = await call<{ transactions: Transaction[] }>(
    "proglog.v1.Transactions/ListTransactions",
  );
  return transactions.filter(({ ageMs }) => Number(ageMs) >= POLL_INTERVAL_MS);
}

function renderDialog({ id, openedIndex }: Transaction, onClose: () => void) {
  const change = {
    title: `Abort ${id}`,
    description:
      "Readers continue, and never see the records of this transaction.",
    confirmLabel: "Abort transaction",
    method: "proglog.v1.Transactions/AbortTransaction",
    request: { id, openedIndex },
  };
  return html`<${ChangeDialog} ...${change} onClose=${onClose} />`;
}

/** Renders a notice if an open transaction withholds records of a log or a topic. */
export function renderWithheldNotice(count: number) {
  if (count === 0) return undefined;
  const records = pluralize(count, "record");
  return html`
    <p
      class="notice">An <a href="#overview">open transaction</a> withholds ${records}. Readers and exports stop there until it ends.</p>
  `;
}
