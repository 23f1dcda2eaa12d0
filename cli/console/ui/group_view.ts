/** The page of one consumer group: its lag, members and partitions, and its actions. */
import { useMemo, useState } from "preact/hooks";
import { ChangeDialog } from "./change_dialog.ts";
import { Chart } from "./chart.ts";
import {
  formatAge,
  formatCount,
  formatRanges,
  formatShortCount,
  pluralize,
} from "./format.ts";
import {
  describeOverrides,
  describeState,
  type TrackedGroup,
  useGroup,
} from "./group_list.ts";
import { ActionButton, Readable } from "./guard.ts";
import {
  compareByUrgency,
  findTrend,
  type LagTotals,
  sumGroupLags,
} from "./lag.ts";
import {
  LAG_COLUMN,
  LAG_SIZE_COLUMN,
  LOSS_COLUMN,
  TIME_LAG_COLUMN,
} from "./lag_columns.ts";
import { renderPartitionLink, renderTopicLink } from "./links.ts";
import { Menu } from "./menu.ts";
import type {
  Group,
  GroupDeletion,
  GroupMember,
  GroupPartition,
} from "./messages.ts";
import { NEEDS } from "./needs.ts";
import { ResetGroupDialog } from "./reset_dialog.ts";
import { ShareGroupQueues, ShareGroupSettings } from "./share_group.ts";
import { renderTable } from "./table.ts";
import { html, renderPollStatus, renderTitle } from "./view.ts";

/** The number of rows that each table shows at first. */
const INITIAL_ROWS = 20;

/** Renders the page of a consumer group. */
export function GroupView({ name }: { readonly name: string }) {
  return html`
    <${Readable} needs=${NEEDS.viewGroup(name)} noun="this group">
      <${GroupPage} name=${name} />
      </${Readable}>
  `;
}

function GroupPage({ name }: { readonly name: string }) {
  const [dialogKind, setDialogKind] = useState<"reset" | "delete">();
  const { data: tracked, failure } = useGroup(name, dialogKind);
  const group = tracked?.group;
  // A group may have thousands of partitions, and each cluster poll renders the page.
  const details = useMemo(() => tracked && renderDetails(tracked), [tracked]);
  const Dialog = dialogKind === "reset" ? ResetGroupDialog : DeleteGroupDialog;
  return html`
    <div class="head">
      <div>
        ${renderTitle("Groups", name)}
        <p class="quiet subtitle">${group ? describeGroup(group) : " "}</p>
      </div>
      ${group && html`
        ${group.type !== "share" && html`
          <${ActionButton} needs=${NEEDS.resetGroup(name)}
            onClick=${() => setDialogKind("reset")}>Reset…</${ActionButton}>
        `}
        <${Menu} label="Actions for ${name}" items=${[
          ["Delete…", () => setDialogKind("delete"), NEEDS.deleteGroup(name)],
        ]} />
      `}
    </div>
    ${renderPollStatus({ data: group, failure })}
    ${details}
    ${dialogKind && group && html`
      <${Dialog} group=${group} onClose=${() => setDialogKind(undefined)} />
    `}
  `;
}

function describeGroup(group: Group): string {
  const { memberCount, protocol, owner, activeMs } = group;
  return [
    `${describeState(group)} ${group.type === "share" ? "share " : ""}group`,
    memberCount > 0 && pluralize(memberCount, "member"),
    memberCount > 0 && protocol !== "" && `${protocol} assignment`,
    group.type === "consumer" && "consumer protocol",
    // A share group does not record the end of every job.
    memberCount === 0 && group.type !== "share" &&
    `last changed ${formatAge(Number(activeMs))}`,
    owner !== "" && `owned by ${owner}`,
  ].filter(Boolean).join(", ");
}

function renderDetails(
  { group, lag, samples, uncommittedCount }: TrackedGroup,
) {
  const lags = samples.map(({ records }) => records);
  const trend = findTrend(lags);
  const isShareGroup = group.type === "share";
  const bound = lag.unknown?.records ? "at most" : "at least";
  const title = lag.unknown ? `Total lag, ${bound}` : "Total lag";
  const line = { name: trend ? `records, ${trend}` : "records", values: lags };
  return html`
    <${Chart} title=${title} times=${samples.map(({ atMs }) => atMs / 1_000)}
      lines=${[line]} formatValue=${formatShortCount} />
    ${renderUncommittedNotice(uncommittedCount)}
    ${describeOverrides(group).map((text) =>
      html`<p class="notice">${text}</p>`
    )}
    ${isShareGroup && html`<${ShareGroupQueues} group=${group} />`}
    ${isShareGroup && html`<${ShareGroupSettings} group=${group} />`}
    ${group.topics.length > 0 && renderTopics(group)}
    ${group.members.length > 0 && renderMembers(group)}
    ${group.topics.length > 0 && renderPartitions(group)}
  `;
}

/** Renders a notice if partitions have records, but no offset from which to count a lag. */
function renderUncommittedNotice(count: number) {
  const text = `The group has committed no offset in ${
    pluralize(count, "partition")
  }, so all records there may be unread.`;
  return count > 0 && html`<p class="notice">${text}</p>`;
}

function getPartitionLag(
  topic: Group["topics"][number],
  partition: GroupPartition,
): LagTotals {
  // The lag of an uncommitted partition is missing if its records are unreadable.
  const isUncommitted = topic.uncommittedLag === undefined
    ? topic.uncommittedCount > 0 && partition.committedOffset === undefined
    : partition.uncommittedLag !== undefined;
  return sumGroupLags([{
    ...partition,
    uncommittedCount: Number(isUncommitted),
  }]);
}

function renderTopics({ topics }: Group) {
  const items = topics.map((item) => ({ ...item, lag: sumGroupLags([item]) }))
    .sort((a, b) => compareByUrgency(a.lag, b.lag));
  return renderTable<typeof items[number]>({
    label: "Topics",
    noun: "topic",
    columns: [
      ["Topic", "name", ({ topic }) => renderTopicLink(topic)],
      LAG_COLUMN,
      LAG_SIZE_COLUMN,
      TIME_LAG_COLUMN,
      LOSS_COLUMN,
    ],
    items,
    getKey: ({ topic }) => topic,
    initialRows: INITIAL_ROWS,
  });
}

function renderMembers({ members }: Group) {
  const renderName = (member: GroupMember) => html`
    <strong title=${member.id}>${formatMember(member)}</strong>
    <small class="phone">${formatHost(member)}</small>
  `;
  const renderAssignments = ({ assignments }: GroupMember) =>
    assignments.length === 0
      ? "none"
      : assignments.map(({ topic, partitions }) =>
        html`<p>${topic}: ${formatRanges(partitions)}</p>`
      );
  return renderTable<GroupMember>({
    label: "Members",
    noun: "member",
    columns: [
      ["Member", "wrap", renderName],
      ["Host", "wide", formatHost],
      ["Assigned partitions", "wrap", renderAssignments],
    ],
    items: members,
    getKey: ({ id }) => id,
    initialRows: INITIAL_ROWS,
  });
}

/**
 * Returns a short name for a member. The replicas of an application share their
 * client ID, so the end of the member ID tells them apart.
 */
function formatMember({ id, instanceId, clientId }: GroupMember): string {
  return instanceId || `${clientId}…${id.slice(-6)}`;
}

/** Returns the address of a member, without the slash that Kafka puts before it. */
function formatHost({ clientHost }: GroupMember): string {
  return clientHost.replace(/^\//, "");
}

function renderPartitions({ topics, members }: Group) {
  const names = new Map(members.map((item) => [item.id, formatMember(item)]));
  const items = topics.flatMap((progress) =>
    progress.partitions.map((item) => ({
      ...item,
      topic: progress.topic,
      partitionCount: progress.partitions.length,
      lag: getPartitionLag(progress, item),
    }))
  ).sort((a, b) => compareByUrgency(a.lag, b.lag));
  type Item = typeof items[number];
  const formatCommitted = ({ committedOffset }: Item) =>
    committedOffset === undefined ? "–" : formatCount(Number(committedOffset));
  return renderTable<Item>({
    label: "Partitions",
    noun: "partition",
    columns: [
      ["Partition", "wrap", renderPartitionLink],
      ["Member", "wide name", ({ memberId }) => names.get(memberId) ?? "–"],
      ["Committed", "number wide", formatCommitted],
      ["End", "number wide", (item) => formatCount(Number(item.nextOffset))],
      LAG_COLUMN,
      TIME_LAG_COLUMN,
      LOSS_COLUMN,
    ],
    items,
    getKey: ({ topic, partition }) => `${topic} ${partition}`,
    initialRows: INITIAL_ROWS,
  });
}

interface DialogProps {
  readonly group: Group;
  readonly onClose: () => void;
}

function DeleteGroupDialog({ group, onClose }: DialogProps) {
  const { name, topics } = group;
  const [state, setting] = group.type === "share"
    ? ["queues, with their open and dead jobs,", "share.auto.offset.reset"]
    : ["offsets", "auto.offset.reset"];
  const renderResult = () =>
    html`<p>Its ${state} in ${
      pluralize(topics.length, "topic")
    } will be deleted. No records are deleted.</p>`;
  return html`
    <${ChangeDialog} title="Delete group ${name}" confirmLabel="Delete"
      description="A consumer that joins it later starts as its ${setting} setting says."
      method="proglog.v1.Groups/Delete" request=${{ filter: { names: [name] } }}
      checkResult=${checkDeletion} renderResult=${renderResult}
      onClose=${onClose} onDone=${() => location.hash = "#groups"} />
  `;
}

/** Throws if the server kept the group, which it does not report as an error. */
function checkDeletion({ activeCount }: GroupDeletion): void {
  if (activeCount === 0) return;
  throw new Error(
    "Cannot delete the group: it has members. Stop its consumers first, and wait until they have left or timed out.",
  );
}
