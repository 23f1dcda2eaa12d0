/** The Topics page. The node does the search, because there can be 100,000 topics. */
import { useState } from "preact/hooks";
import {
  describeEmptyListing,
  renderFilterNotice,
  useMissingPermissions,
} from "./filtered_listing.ts";
import { ActionButton } from "./guard.ts";
import type { LogOrder } from "./log_rates.ts";
import { LogTable, useLogs } from "./log_table.ts";
import type { Need } from "./needs.ts";
import { renderRestoreNotices } from "./restore_notice.ts";
import type { RetentionDefaults } from "./summary.ts";
import { getInputValue, html, renderPollStatus } from "./view.ts";
import { formatCount } from "./format.ts";
import { CreateTopicDialog } from "./topic_dialogs.ts";

const INITIAL_ROWS = 100;
/** Maximum number of rows. A larger table is slow to render. */
const ROWS_MAX = 300;

/** The phrase that completes "The first 100 ..." for each sort order. */
const ORDER_LABELS: Readonly<Record<LogOrder, string>> = {
  name: "by name",
  rate: "with the latest records",
  size: "by size",
  appended: "with the latest records",
};

interface Props {
  readonly defaults: RetentionDefaults | undefined;
}

/** Renders the Topics page. */
export function TopicsView({ defaults }: Props) {
  const [input, setInput] = useState("");
  const [limit, setLimit] = useState(INITIAL_ROWS);
  const [order, setOrder] = useState<LogOrder>("name");
  const [isCreating, setCreating] = useState(false);
  const missing = useMissingPermissions(["log"]);
  const search = input.trim();
  const { data: snapshot, failure } = useLogs({ search, limit, order });
  // The permission depends on the name, so the dialog checks it.
  const createNeeds: Need[] = [];
  return html`
    <div class="head">
      <h2>Topics</h2>
      <input type="search" placeholder="Name…" value=${input}
        aria-label="Search names" data-find
        onInput=${(event: Event) => setInput(getInputValue(event))} />
      <${ActionButton} needs=${createNeeds}
        onClick=${() => setCreating(true)}>New topic</${ActionButton}>
    </div>
    ${renderPollStatus({ data: snapshot, failure })}
    ${renderFilterNotice(missing)}
    ${renderRestoreNotices(snapshot?.logs ?? [])}
    ${snapshot?.logs.length === 0
      ? html`
        <div class="card empty">
          <p>${search === ""
            ? describeEmptyListing("topics", missing)
            : `No name matches “${search}”.`}</p>
        </div>
      `
      : snapshot !== undefined && html`
        <${LogTable} snapshot=${snapshot} order=${order}
          onOrderChange=${setOrder}
          rowsMax=${limit} defaults=${defaults} />
      `}
    ${snapshot?.hasMore &&
      html`<p class="after">The first ${formatCount(limit)} ${
        ORDER_LABELS[order]
      }. ${
        limit < ROWS_MAX
          ? html`<button onClick=${() => setLimit(ROWS_MAX)}>Show ${
            formatCount(ROWS_MAX)
          }</button>`
          : "Search by name to see others."
      }</p>`}
    ${isCreating && html`
      <${CreateTopicDialog} name=${search} onClose=${() =>
        setCreating(false)} />
    `}
  `;
}
