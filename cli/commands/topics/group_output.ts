/**
 * Formats consumer groups and other readers as text and JSON. Clients choose the names of groups and
 * members, so cells are escaped before their width is measured.
 */
import { describeDroppedJobs } from "../../../core/cluster/retention/plan_records.ts";
import { escapeInvisible, quoteName } from "../../../core/names.ts";
import { formatDuration, formatSize } from "../../../core/text/units.ts";
import type {
  DeletedGroups,
  GroupInfo,
  GroupLag,
  GroupMember,
  GroupResetResult,
} from "../../../net/client/mod.ts";
import { formatCount } from "../../shared/queue_table.ts";
import { toPlainJson } from "../../terminal/output.ts";
import { formatTable, type TableOptions } from "../../text/table.ts";
import { formatRecordCount } from "../../text/units.ts";
import type { Reader } from "./readers.ts";
import { formatAge } from "../../text/times.ts";
import {
  formatConfigs,
  formatPartitionCount,
  type View,
} from "./topic_output.ts";
import {
  parseCursorName,
  QUEUE_NAME_DEFAULT,
} from "../../../core/text/vocabulary.ts";
import { MINUTE_MS, SECOND_MS } from "../../../core/timing/time.ts";
import { formatBoundedAge } from "../../../core/timing/age.ts";

/** The number of topics that a row of the list names. Further ones are counted. */
const NAMED_TOPICS_MAX = 3;
const WITHHELD_CAUSE =
  "by an open transaction; see `proglog cluster transactions`";

/** Formats groups as a table with one row for each. */
export function formatGroupTable(
  groups: readonly Reader[],
  { nowMs, width }: View,
): string[] {
  if (groups.length === 0) return ["no groups, cursors or queues"];
  const table = formatEscapedTable([
    [
      "NAME",
      "KIND",
      "TOPIC",
      "STATE",
      "MEMBERS",
      "LAG",
      "BEHIND",
      "ACTIVE",
      "OWNER",
    ],
    ...groups.map((group) => [
      formatName(group),
      formatKind(group),
      formatTopicNames(group),
      formatMembership(group, formatState(group)),
      formatMembership(group, formatMemberCount(group)),
      hasNoVisibleTopic(group)
        ? "unknown"
        : `${formatLag(group.lag)}${countUncommitted(group) > 0 ? "+" : ""}`,
      group.lag.records === 0 && countUncommitted(group) > 0
        ? "unknown"
        : formatLagAge(group.lag),
      formatActivity(group, nowMs),
      formatMembership(group, group.owner ?? "-"),
    ]),
  ], { width, optional: ["OWNER", "ACTIVE", "BEHIND", "MEMBERS"] });
  if (groups.some((group) => countUncommitted(group) > 0)) {
    table.push("+ not counting partitions without a commit");
  }
  if (groups.some(({ lag }) => lag.withheldRecords)) {
    table.push(`records are withheld ${WITHHELD_CAUSE}`);
  }
  return table;
}

/** Returns the name of a reader. That of a topic's default queue is the topic. */
export function formatName({ name, kind, topics }: Reader): string {
  if (kind === undefined) return name || '""';
  if (kind === "queue" && name === QUEUE_NAME_DEFAULT) return topics[0]!.topic;
  return parseCursorName(name) ?? name;
}

/** Returns the kind of a reader. A restore can leave the positions of a group without it. */
function formatKind({ name, kind, type }: Reader): string {
  if (kind === undefined) return type === "share" ? "share group" : "group";
  if (parseCursorName(name) === undefined) return kind;
  return kind === "queue" ? "share group" : "group";
}

/**
 * Returns `value`, or "unknown" if the reader has only the positions of a group. They do
 * not show the state, members or owner of a group that permissions hide, or that a
 * restore has left without its record. The queue of a share group shows only activity.
 */
function formatMembership(
  { name, kind, state }: Reader,
  value: string,
): string {
  const isOfGroup = kind !== undefined && parseCursorName(name) !== undefined;
  return isOfGroup && (kind === "cursor" || state === "Empty")
    ? "unknown"
    : value;
}

/** Returns the state of a reader. A queue is not known to be empty while workers are absent. */
function formatState({ state, pauseState, hasAbsentWorkers }: Reader): string {
  return pauseState ??
    (hasAbsentWorkers && state === "Empty" ? "unknown" : state);
}

function formatMemberCount({ memberCount, hasAbsentWorkers }: Reader): string {
  return hasAbsentWorkers ? "unknown" : `${memberCount}`;
}

/** Reports whether a group has members, but no assignment or offset that the caller may see. */
function hasNoVisibleTopic({ memberCount, topics }: GroupInfo): boolean {
  return memberCount > 0 && topics.length === 0;
}

function countUncommitted({ topics }: GroupInfo): number {
  return topics.reduce((sum, topic) => sum + topic.uncommittedCount, 0);
}

/** Formats the state, the members and the partitions of a group. */
export function formatGroupDetails(group: Reader, view: View): string[] {
  const { protocol, owner, lag } = group;
  const state = formatState(group);
  const summary = formatEscapedTable([
    [formatKind(group), formatName(group)],
    [
      "state",
      formatMembership(
        group,
        protocol === "" ? state : `${state} (${protocol})`,
      ),
    ],
    ...group.type === "consumer" ? [["type", group.type]] : [],
    ["members", formatMembership(group, formatMemberCount(group))],
    ["lag", formatTotalLag(group)],
    ...lag.withheldRecords
      ? [[
        "withheld",
        `${formatRecordCount(lag.withheldRecords)}, ${WITHHELD_CAUSE}`,
      ]]
      : [],
    ...lag.timeToLossMs === undefined
      ? []
      : [["loss in", formatDuration(lag.timeToLossMs)]],
    ...formatUncommitted(group),
    ["active", formatActivity(group, view.nowMs)],
    ...owner === undefined ? [] : [["owner", owner]],
  ]);
  const tables = [
    formatOverrides(group),
    formatMembers(group, view),
    formatPartitions(group, view),
  ];
  return [
    ...summary,
    ...formatConfigs(group),
    ...tables.flatMap((lines) => lines.length > 1 ? ["", ...lines] : []),
  ];
}

/** Formats the settings of a share group that its queues override. */
function formatOverrides({ topics }: GroupInfo): string[] {
  return formatEscapedTable([
    ["TOPIC", "OVERRIDDEN BY ITS QUEUE", "VALUE"],
    ...topics.flatMap(({ topic, overrides = {} }) =>
      Object.entries(overrides).sort().map((row) => [topic, ...row])
    ),
  ]);
}

/** Returns a row with the worst case in the partitions without a commit, if it is known. */
function formatUncommitted({ topics }: GroupInfo): string[][] {
  const lags = topics.flatMap(({ uncommittedLag }) => uncommittedLag ?? []);
  const hasBound = topics.every((topic) =>
    topic.uncommittedCount === 0 || topic.uncommittedLag
  );
  if (lags.length === 0 || !hasBound) return [];
  const records = lags.reduce((sum, lag) => sum + lag.records, 0);
  const lossMs = Math.min(...lags.map((lag) => lag.timeToLossMs ?? Infinity));
  const loss = lossMs === Infinity
    ? ""
    : `, possible loss in ${formatDuration(lossMs)}`;
  return [["no commit", `up to ${formatRecordCount(records)} unread${loss}`]];
}

function formatTotalLag(group: GroupInfo): string {
  const { lag } = group;
  if (hasNoVisibleTopic(group)) return "unknown: no topic is visible";
  const unknownCount = countUncommitted(group);
  if (unknownCount > 0 && lag.records + lag.lostRecords === 0) {
    return `unknown: ${formatPartitionCount(unknownCount)} without a commit`;
  }
  const aheadCount = group.topics.flatMap(({ partitions }) => partitions)
    .filter(({ committedOffset = 0, nextOffset }) =>
      committedOffset > nextOffset
    )
    .length;
  const age = formatBoundedAge(lag, formatDuration);
  return [
    formatRecordCount(lag.records),
    lag.records > 0 && `about ${formatSize(lag.bytes)}`,
    lag.records > 0 && (age === undefined ? "age unknown" : `${age} behind`),
    lag.lostRecords > 0 && `${lag.lostRecords} lost`,
    aheadCount > 0 &&
    `but beyond the end of ${
      formatPartitionCount(aheadCount)
    }, so it may skip records; see \`proglog groups reset\``,
    unknownCount > 0 &&
    `not counting ${formatPartitionCount(unknownCount)} without a commit`,
  ].filter((part) => part !== false).join(", ");
}

function formatMembers(
  { members, state }: GroupInfo,
  { width }: View,
): string[] {
  const isStatic = members.some(({ instanceId }) => instanceId !== undefined);
  const hasTargets = state === "Reconciling";
  const rows = members.map((member) => [
    member.id,
    ...isStatic ? [member.instanceId ?? "-"] : [],
    member.clientId,
    member.clientHost,
    formatAssignments(member.assignments),
    ...hasTargets ? [formatAssignments(member.targetAssignments ?? [])] : [],
  ]);
  return formatEscapedTable([
    [
      "MEMBER",
      ...isStatic ? ["INSTANCE"] : [],
      "CLIENT",
      "HOST",
      "ASSIGNED",
      ...hasTargets ? ["TARGET"] : [],
    ],
    ...rows,
  ], { width, optional: ["CLIENT"] });
}

function formatAssignments(assignments: GroupMember["assignments"]): string {
  return assignments
    .map(({ topic, partitions }) => `${topic}:${formatRanges(partitions)}`)
    .join(" ") || "-";
}

/** Formats ascending numbers, with each run as a range: "0-3,7". */
function formatRanges(numbers: readonly number[]): string {
  const runs: [first: number, last: number][] = [];
  for (const number of numbers) {
    const run = runs.at(-1);
    if (run?.[1] === number - 1) run[1] = number;
    else runs.push([number, number]);
  }
  return runs.map(([a, b]) => a === b ? `${a}` : `${a}-${b}`).join(",");
}

function formatPartitions({ topics }: GroupInfo, { width }: View): string[] {
  const rows = topics.flatMap(({ topic, partitions }) =>
    partitions.map(({ committedOffset, lag, ...partition }) => [
      topic,
      `${partition.partition}`,
      `${committedOffset ?? "-"}`,
      `${partition.nextOffset}`,
      committedOffset === undefined ? "-" : formatLag(lag),
      formatLagAge(lag),
      partition.memberId ?? "-",
    ])
  );
  return formatEscapedTable([
    ["TOPIC", "PARTITION", "COMMITTED", "NEXT", "LAG", "BEHIND", "MEMBER"],
    ...rows,
  ], { width, optional: ["MEMBER", "BEHIND"] });
}

/** Formats the effect of a reset, with one row for each partition. */
export function formatReset(result: GroupResetResult): string[] {
  const { plan: { change, done, remarks }, moves } = result;
  const skipped = formatRecordCount(result.skippedRecords);
  const repeated = formatRecordCount(result.repeatedRecords);
  const uncounted = countFirstOffsets(result);
  return [
    ...formatEscapedTable([
      ["TOPIC", "PARTITION", "FROM", "TO"],
      ...moves.map(({ topic, partition, fromOffset = "-", toOffset }) =>
        [topic, partition, fromOffset, toOffset].map(String)
      ),
    ]),
    ...remarks,
    ...uncounted === 0 ? [] : [
      `the counts omit ${
        formatPartitionCount(uncounted)
      } in which it had no offset; it does not read the earlier records there`,
    ],
    `${
      done ? "" : "would "
    }${change}: it skips ${skipped} and repeats ${repeated}`,
  ];
}

/** Returns the number of partitions in which a reset gives a group a first offset above 0. */
function countFirstOffsets({ moves }: GroupResetResult): number {
  return moves.filter(({ fromOffset, toOffset }) =>
    fromOffset === undefined && toOffset > 0
  ).length;
}

/** Formats the groups that a deletion removes, and those that it keeps. */
export function formatDeletion(
  result: DeletedGroups,
  { done }: { readonly done: boolean },
): string[] {
  const { deleted, deletedCount, active, activeCount } = result;
  const verbs = done ? ["deleted", "kept"] : ["would delete", "would keep"];
  const kept = `${verbs[1]} ${formatGroupCount(activeCount)} with members`;
  return [
    `${verbs[0]} ${formatGroupCount(deletedCount)}`,
    ...formatNames(deleted, deletedCount),
    ...describeShareJobs(result),
    ...activeCount === 0 ? [] : [kept, ...formatNames(active, activeCount)],
  ];
}

/** Describes the open and dead jobs that the deletion of share groups drops. */
function describeShareJobs(
  { openCount = 0, waitingCount = 0, deadCount = 0 }: DeletedGroups,
): string[] {
  const lines: string[] = [];
  if (openCount > 0) {
    const jobs = formatCount(openCount, "open job");
    lines.push(`this drops ${jobs}, but deletes no records`);
  }
  lines.push(...describeDroppedJobs({ count: waitingCount }));
  if (deadCount > 0) {
    const jobs = formatCount(deadCount, "dead job");
    lines.push(`this deletes ${jobs}, which can then no longer be retried`);
  }
  return lines;
}

function formatGroupCount(count: number): string {
  return `${count} ${count === 1 ? "group" : "groups"}`;
}

function formatNames(names: readonly string[], count: number): string[] {
  const lines = names.map((name) => `  ${quoteName(name)}`);
  const omittedCount = count - names.length;
  return omittedCount > 0 ? [...lines, `  and ${omittedCount} more`] : lines;
}

function formatTopicNames({ topics }: GroupInfo): string {
  const names = topics.slice(0, NAMED_TOPICS_MAX).map(({ topic }) => topic);
  const omittedCount = topics.length - names.length;
  const more = omittedCount > 0 ? ` and ${omittedCount} more` : "";
  return `${names.join(",") || "-"}${more}`;
}

function formatLag(
  { records, lostRecords, withheldRecords }: GroupLag,
): string {
  const lost = lostRecords > 0 ? ` (${lostRecords} lost)` : "";
  const withheld = withheldRecords ? ` (${withheldRecords} withheld)` : "";
  return `${records}${lost}${withheld}`;
}

function formatLagAge(lag: GroupLag): string {
  return lag.records === 0
    ? "-"
    : formatBoundedAge(lag, formatDuration) ?? "unknown";
}

function formatEscapedTable(
  rows: readonly (readonly string[])[],
  options: TableOptions = {},
): string[] {
  return formatTable(rows.map((row) => row.map(escapeInvisible)), options);
}

/** Converts a result of the client for `--json`. Undefined fields become null. */
export function toJson(result: object): Record<string, unknown> {
  const text = JSON.stringify(toPlainJson(result), (_, value) => value ?? null);
  return JSON.parse(text);
}

/** Returns a group of a list for `--json`, without the details that only `describe` has. */
export function groupSummaryToJson(
  { members: _, topics, ...group }: GroupInfo,
): Record<string, unknown> {
  const totals = topics.map(({ partitions: _, ...topic }) => topic);
  return toJson({ ...group, topics: totals });
}

/**
 * Formats the time since a reader was last active. A queue or share group records only when
 * the first open job of its log ends. Later jobs, and jobs that have returned from its
 * store, may have ended since then. With open jobs, the time is therefore shown only if
 * it is recent and there are workers. An older one would make a busy queue look idle.
 * A reset or a restore also sets the time of a group, and a discard that of a queue, so
 * without members it is labeled as a change. Only a commit sets the time of a cursor.
 */
function formatActivity(
  { name, kind, type, lag, activeMs, memberCount }: Reader,
  nowMs: number,
): string {
  const age = formatAge(activeMs, nowMs);
  const hasJobs = kind === "queue" || type === "share";
  const isBusy = memberCount > 0 && activeMs !== undefined &&
    nowMs - activeMs <= MINUTE_MS;
  if (hasJobs && lag.records > 0 && !isBusy) return "unknown";
  if (activeMs === undefined || activeMs > nowMs + MINUTE_MS) return age;
  // A cursor that holds the positions of a group has the times of that group.
  if (kind === "cursor" && parseCursorName(name) === undefined) return age;
  const isBound = hasJobs && nowMs - activeMs >= SECOND_MS;
  const text = isBound ? `at most ${age}` : age;
  return memberCount === 0 ? `changed ${text}` : text;
}
