/** The Groups page: groups, share groups and cursors. A topic's page uses its table too. */
import type { ComponentChild } from "preact";
import { useState } from "preact/hooks";
import {
  describeEmptyListing,
  type MissingPermissions,
  renderFilterNotice,
  useMissingPermissions,
} from "./filtered_listing.ts";
import { containsText, formatCount, pluralize } from "./format.ts";
import { findTrend } from "./lag.ts";
import { LAG_COLUMN, LOSS_COLUMN, TIME_LAG_COLUMN } from "./lag_columns.ts";
import { renderTopicLink } from "./links.ts";
import { type Reader, type TrackedReader, useReaders } from "./reader_list.ts";
import { Sparkline } from "./sparkline.ts";
import { type Column, renderTable } from "./table.ts";
import { getInputValue, html, renderPollStatus } from "./view.ts";

/** Renders the Groups page. */
export function GroupsView() {
  const [search, setSearch] = useState("");
  return html`
    <div class="head">
      <h2>Groups</h2>
      <input type="search" placeholder="Name or topic…" value=${search} data-find
        aria-label="Name or topic"
        onInput=${(event: Event) => setSearch(getInputValue(event))} />
    </div>
    <${GroupTable} search=${search} />
    <p class="after">Job queues are on the <a href="#queues">Queues</a> page.</p>
  `;
}

interface TableProps {
  /** The topic whose readers are listed. By default, all readers are. */
  readonly topic?: string;
  /** Text that the name of a reader or of one of its topics must contain. */
  readonly search?: string;
}

/** Polls the readers and renders a row for each, the most urgent first. */
export function GroupTable({ topic = "", search = "" }: TableProps) {
  const state = useReaders(topic);
  const missing = useMissingPermissions(["group", "cursor"], topic);
  const items = state.data?.filter(({ name, topics }) =>
    [name, ...topics].some((text) => containsText(text, search))
  );
  return html`
    ${renderPollStatus(state)}
    ${renderFilterNotice(missing)}
    ${items?.length === 0
      ? renderEmptyState(search, missing)
      : items && renderTable({
        label: "Groups and cursors",
        noun: "reader",
        columns: COLUMNS,
        items,
        getKey: ({ key }) => key,
      })}
  `;
}

function renderEmptyState(search: string, missing: MissingPermissions) {
  if (search !== "") {
    return html`<p class="card empty">No name matches “${search}”.</p>`;
  }
  return html`
    <div class="card empty">
      <p>${describeEmptyListing("groups or cursors", missing)}</p>
      <p
        class="quiet">A Kafka consumer creates its group when it joins, and${" "}
        <code>proglog consume --cursor NAME</code> creates a cursor.</p>
    </div>
  `;
}

const COLUMNS: readonly Column<TrackedReader>[] = [
  ["Name", "name", renderName],
  ["Kind", "wide", ({ kind }) => kind],
  ["State", "wide", renderState],
  ["Members", "number wide widest", formatMemberCount],
  ["Topics", "wide name short", renderTopics],
  LAG_COLUMN,
  ["Trend", "wide widest trend", renderTrend],
  TIME_LAG_COLUMN,
  LOSS_COLUMN,
];

/** Renders a link to the page of a reader. */
export function renderReaderLink({ name, link }: Reader): ComponentChild {
  return html`<a href=${link} title=${name}><strong>${name}</strong></a>`;
}

function renderName(reader: TrackedReader) {
  const { kind, state, memberCount = 0, recentLags } = reader;
  const trend = findTrend(recentLags) ?? "steady";
  const summary = [
    `${state} ${kind}`,
    kind !== "cursor" && memberCount > 0 && pluralize(memberCount, "member"),
    trend !== "steady" && `lag ${trend}`,
  ].filter(Boolean).join(", ");
  return html`
    ${renderReaderLink(reader)}
    <small class="phone">${summary}</small>
  `;
}

function renderState({ state }: Reader) {
  return html`<span class="role group-${state}">${state}</span>`;
}

function formatMemberCount({ kind, memberCount }: Reader): string {
  if (memberCount === undefined) return "unknown";
  return kind === "cursor" ? "–" : formatCount(memberCount);
}

function renderTopics({ topics: [first, ...others] }: Reader) {
  if (first === undefined) return "–";
  return html`${renderTopicLink(first)}${
    others.length > 0 && ` and ${formatCount(others.length)} more`
  }`;
}

function renderTrend({ recentLags: lags }: TrackedReader) {
  if (lags.every((lag) => lag === 0)) return "–";
  const trend = findTrend(lags) ?? "measuring";
  const className = trend === "rising" || trend === "falling" ? "" : "quiet";
  return html`<span class=${className}>${trend}</span><${Sparkline} values=${lags} />`;
}
