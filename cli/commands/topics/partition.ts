/** Describes and changes one partition, for `topics describe` and `topics set` with --partition. */
import { formatDuration, formatSize } from "../../../core/text/units.ts";
import type {
  AlteredLog,
  CursorInfo,
  LogChanges,
  LogInfo,
  Logs,
  ProglogClient,
} from "../../../net/client/mod.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import {
  type ClientCommand,
  readClientOptions,
} from "../../options/options.ts";
import { checkAges } from "../../shared/cluster_time.ts";
import { withClient } from "../../shared/connection.ts";
import { formatLagAge, getLagAge } from "../../shared/cursor_lag.ts";
import type { Execution } from "../../shared/execution.ts";
import { toPartition } from "../../shared/partitions.ts";
import {
  confirmPlan,
  type PlanCommand,
  printPlan,
  readMode,
} from "../../shared/plan.ts";
import { formatReaderName } from "../../shared/queue_names.ts";
import { describeOrigin, isOriginLabel } from "../../shared/restored_topics.ts";
import { boundCursorAge } from "../../shared/skewed_ages.ts";
import { printEscaped, printJson } from "../../terminal/output.ts";
import { formatTable } from "../../text/table.ts";
import { formatLocalSeconds } from "../../text/times.ts";
import {
  compactionToJson,
  formatCompaction,
  isCompactionLabel,
  mayCompactMore,
} from "./compaction_options.ts";

/** Prints the log of a partition, and its readers. */
export async function describeLog(
  cmd: ClientCommand,
  log: string,
): Promise<void> {
  const options = readClientOptions(cmd);
  await withClient(options, async (client) => {
    const info = await client.logs.describe(log);
    const reported = await Array.fromAsync(client.cursors.list({ log }));
    const skewMs = await checkAges(options, reported.map(getLagAge));
    const cursors = reported.map((it) => boundCursorAge(it, skewMs));
    if (options.json) {
      return printJson({
        ...logToJson(info),
        cursors: cursors.map(cursorToJson),
      });
    }
    const lines = [
      ...formatLogDetails(info),
      ...formatReaderTable(cursors, {
        topic: toPartition(info).topic,
        width: outputWidth(),
      }),
    ];
    for (const line of lines) printEscaped(line);
  });
}

/** Confirms a change to the settings of one log, applies it, and prints the log. */
export async function setLog(
  cmd: PlanCommand,
  name: string,
  changes: LogChanges,
): Promise<void> {
  const alter = ({ logs }: ProglogClient, { step }: Execution) =>
    step<AlteredLog>(
      `partition ${name}`,
      (mode) => logs.alter(name, changes, mode),
    );
  const execution = await confirmPlan(cmd, async (client, previews) => {
    const { log, plan } = await alter(client, previews);
    const hasRecords = log.nextOffset > log.lowestOffset;
    return { ...plan, isDestructive: hasRecords && mayCompactMore(changes) };
  });
  const options = readClientOptions(cmd);
  const { log, plan } = await withClient(
    options,
    (client) =>
      isEmpty(changes) && readMode(cmd) === "dry_run"
        ? previewRetention(client.logs, name)
        : alter(client, execution),
  );
  const { json } = options;
  if (!json && plan.done) formatLogDetails(log).forEach(printEscaped);
  printPlan(plan, { json, extraFields: { log: logToJson(log) } });
}

function isEmpty(
  { labels = {}, ...settings }: LogChanges,
): boolean {
  return Object.keys({ ...labels, ...settings }).length === 0;
}

/** Returns a plan of what the current retention limits would delete. */
async function previewRetention(logs: Logs, name: string): Promise<AlteredLog> {
  const { retentionBytes, retentionMs } = await logs.describe(name);
  const { log, plan } = await logs.alter(
    name,
    { retentionBytes, retentionMs },
    "dry_run",
  );
  const change = `apply the retention limits of log ${log.name}`;
  return { log, plan: { ...plan, change } };
}

/** Formats the state and the settings of a log. */
function formatLogDetails(log: LogInfo): string[] {
  const { topic, partition } = toPartition(log);
  const labels = Object.entries(log.labels)
    .filter((label) => !isOriginLabel(label))
    .filter(([key]) => log.compact === undefined || !isCompactionLabel(key))
    .map(([key, value]) => `${key}=${value}`).join(" ");
  const creatorNote = log.createdBy === "" ? "" : ` by ${log.createdBy}`;
  const created = log.createdMs === undefined
    ? "with the cluster"
    : `${formatLocalSeconds(log.createdMs)}${creatorNote}`;
  return formatTable([
    ["topic", topic],
    ["partition", `${partition}`],
    ["offsets", `${formatOffsets(log)}, ${formatSize(log.sizeBytes)}`],
    ...(log.stableOffset === undefined ? [] : [[
      "stable offset",
      `${log.stableOffset} (reads stop here until a transaction ends)`,
    ]]),
    ["keeps", formatRetention(log)],
    ...(log.compact === undefined || log.hasHiddenSettings
      ? []
      : [["compaction", formatCompaction(log)]]),
    ["created", created],
    ...describeOrigin(log.labels, 1),
    ...(labels === "" ? [] : [["labels", labels]]),
  ]);
}

function formatRetention(log: LogInfo): string {
  if (log.hasHiddenSettings) {
    return "unknown without the permission describe-configs";
  }
  const resolve = (limit: number | "default") =>
    log.compact && limit === "default" ? Infinity : limit;
  const [bytes, ms] = [resolve(log.retentionBytes), resolve(log.retentionMs)];
  if (log.compact && bytes === Infinity && ms === Infinity) {
    return "the newest record of each key";
  }
  if (bytes === "default" && ms === "default") {
    return "everything, unless the agents set --retention-bytes or --retention-age";
  }
  const size = bytes === "default"
    ? "any size unless the agents set --retention-bytes"
    : bytes === Infinity
    ? "any size"
    : formatSize(bytes);
  const age = ms === "default"
    ? "records of any age unless the agents set --retention-age"
    : ms === Infinity
    ? "records of any age"
    : `records of the last ${formatDuration(ms)}`;
  return `${size}, ${age}`;
}

function formatOffsets({ lowestOffset, nextOffset }: LogInfo): string {
  return nextOffset === lowestOffset
    ? `next ${nextOffset}`
    : `${lowestOffset} .. ${nextOffset - 1}`;
}

/** Formats the cursors of one partition of a topic as a table that fits in `width` columns. */
function formatReaderTable(
  cursors: readonly CursorInfo[],
  { topic, width }: { readonly topic: string; readonly width: number },
): string[] {
  if (cursors.length === 0) return ["no readers"];
  const rows = cursors.map((info) => [
    formatReaderName(info.cursor, topic),
    ...toPositionCells(info),
  ]);
  return formatTable([[
    "READER",
    "NEXT",
    "LAG",
    "BYTES",
    "BEHIND",
    "LOSS IN",
    "HELD BY",
  ], ...rows], {
    width,
    optional: ["BYTES", "HELD BY", "NEXT", "BEHIND", "LOSS IN"],
  });
}

function toPositionCells(info: CursorInfo): string[] {
  const { lagRecords, lostRecords, timeToLossMs, holder, waiting } = info;
  const lostNote = lostRecords > 0 ? ` (${lostRecords} lost)` : "";
  const waitingNote = waiting > 0 ? ` (${waiting} waiting)` : "";
  return [
    String(info.nextOffset),
    `${lagRecords}${lostNote}`,
    formatSize(info.lagBytes),
    formatLagAge(info),
    timeToLossMs === undefined ? "-" : formatDuration(timeToLossMs),
    `${holder ?? "-"}${waitingNote}`,
  ];
}

/** Returns the fields of a log for `--json`. */
export function logToJson(log: LogInfo) {
  const toJsonLimit = (value: number | "default") =>
    value === Infinity ? 0 : value;
  return {
    name: log.name,
    id: log.id,
    lowest_offset: log.lowestOffset,
    next_offset: log.nextOffset,
    ...(log.stableOffset !== undefined && { stable_offset: log.stableOffset }),
    size_bytes: log.sizeBytes,
    appended_ms: log.appendedMs ?? null,
    created_ms: log.createdMs ?? null,
    created_by: log.createdBy,
    retention_bytes: toJsonLimit(log.retentionBytes),
    retention_ms: toJsonLimit(log.retentionMs),
    labels: log.labels,
    ...(log.hasHiddenSettings && { has_hidden_settings: true }),
    ...compactionToJson(log),
  };
}

function cursorToJson(info: CursorInfo) {
  return {
    log: info.log,
    cursor: info.cursor,
    next_offset: info.nextOffset,
    epoch: info.epoch,
    holder: info.holder ?? null,
    waiting: info.waiting,
    hold_bytes_max: info.holdBytesMax,
    committed_ms: info.committedMs ?? null,
    lag_records: info.lagRecords,
    lag_bytes: info.lagBytes,
    lag_ms: info.lagMs,
    time_to_loss_ms: info.timeToLossMs ?? null,
    lost_records: info.lostRecords,
  };
}
