/** The Groups page. A topic's page uses its table too. */
import { useState } from "preact/hooks";
import { containsText, formatCount, pluralize } from "./format.ts";
import { describeState, type TrackedGroup, useGroups } from "./group_list.ts";
import { findTrend } from "./lag.ts";
import { LAG_COLUMN, LOSS_COLUMN, TIME_LAG_COLUMN } from "./lag_columns.ts";
import { formatGroupLink, renderTopicLink } from "./links.ts";
import { Sparkline } from "./sparkline.ts";
import { type Column, renderTable } from "./table.ts";
import { getInputValue, html, renderPollStatus } from "./view.ts";

/** Renders the Groups page. */
export function GroupsView() {
  const [search, setSearch] = useState("");
  return html`
    <div class="head">
      <h2>Groups</h2>
      <input type="search" placeholder="Group or topic…" value=${search} data-find
        aria-label="Group or topic"
        onInput=${(event: Event) => setSearch(getInputValue(event))} />
    </div>
    <${GroupTable} search=${search} />
  `;
}

interface TableProps {
  /** The topic whose groups are listed. By default, all groups are. */
  readonly topic?: string;
  /** Text that the name of a group or of one of its topics must contain. */
  readonly search?: string;
}

/** Polls the groups and renders a row for each, the most urgent first. */
export function GroupTable({ topic = "", search = "" }: TableProps) {
  const { data: groups, failure } = useGroups(topic);
  const items = groups?.filter(({ group: { name, topics } }) =>
    containsText(name, search) ||
    topics.some(({ topic }) => containsText(topic, search))
  );
  return html`
    ${renderPollStatus({ data: groups, failure })}
    ${items?.length === 0 ? renderEmptyState(search) : items && renderTable({
      label: "Consumer groups",
      noun: "group",
      columns: COLUMNS,
      items,
      getKey: ({ group }) => group.name,
    })}
  `;
}

function renderEmptyState(search: string) {
  if (search !== "") {
    return html`<p class="card empty">No group matches “${search}”.</p>`;
  }
  return html`
    <div class="card empty">
      <p>There are no consumer groups that you may see.</p>
      <p class="quiet">A Kafka consumer creates its group when it joins. To see the
        groups of other users, you need the permission “admin” on “*”.</p>
    </div>
  `;
}

const COLUMNS: readonly Column<TrackedGroup>[] = [
  ["Group", "name", renderName],
  ["State", "wide", renderState],
  [
    "Members",
    "number wide widest",
    ({ group }) => formatCount(group.memberCount),
  ],
  ["Topics", "wide name short", renderTopics],
  LAG_COLUMN,
  ["Trend", "wide widest trend", renderTrend],
  TIME_LAG_COLUMN,
  LOSS_COLUMN,
];

function renderName({ group, samples }: TrackedGroup) {
  const { name, memberCount } = group;
  const trend = findTrend(samples.map(({ records }) => records)) ?? "steady";
  const summary = [
    describeState(group),
    memberCount > 0 && pluralize(memberCount, "member"),
    trend !== "steady" && `lag ${trend}`,
  ].filter(Boolean).join(", ");
  return html`
    <a href=${formatGroupLink(name)} title=${name}><strong>${name}</strong></a>
    <small class="phone">${summary}</small>
  `;
}

function renderState({ group }: TrackedGroup) {
  const state = describeState(group);
  return html`<span class="role group-${state}">${state}</span>`;
}

function renderTopics({ group: { topics } }: TrackedGroup) {
  const [first, ...others] = topics;
  if (first === undefined) return "–";
  return html`${renderTopicLink(first.topic)}${
    others.length > 0 && ` and ${formatCount(others.length)} more`
  }`;
}

function renderTrend({ samples }: TrackedGroup) {
  const lags = samples.map(({ records }) => records);
  if (lags.every((lag) => lag === 0)) return "–";
  const trend = findTrend(lags) ?? "measuring";
  const className = trend === "rising" || trend === "falling" ? "" : "quiet";
  return html`<span class=${className}>${trend}</span><${Sparkline} values=${lags} />`;
}
