/** `proglog backup status`: shows the segments, packs and archive of all nodes. */
import { ProglogError } from "../../../core/errors.ts";
import {
  DAY_MS,
  HOUR_MS,
  MINUTE_MS,
  SECOND_MS,
} from "../../../core/timing/time.ts";
import { formatDuration, formatSize } from "../../../core/text/units.ts";
import type { StorageStatus } from "../../../net/rpc/gen/proglog/v1/storage_pb.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  type ClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { printEscaped, printJson, toPlainJson } from "../../terminal/output.ts";
import { formatRestoreCommand } from "../../text/command_line.ts";
import { formatTable } from "../../text/table.ts";
import { listClockNotices } from "../monitor/clock_notices.ts";
import { formatLocalSeconds, formatLocalTime } from "../../text/times.ts";
import {
  type ClusterSnapshot,
  listDistinctNodes,
  type NodeSnapshot,
  takeClusterSnapshot,
} from "../../shared/cluster_snapshot.ts";
import { isUnwritable } from "../../shared/node_problems.ts";
import {
  findWrongClocks,
  getClusterTimeMs,
} from "../../shared/wrong_clocks.ts";
import {
  checkStorage,
  findClusterStorage,
} from "../monitor/storage_findings.ts";

const DURATION_UNITS = [
  ["d", DAY_MS],
  ["h", HOUR_MS],
  ["m", MINUTE_MS],
  ["s", SECOND_MS],
] as const;

type Milliseconds = number | bigint | undefined;

/**
 * The limit of the restorable times. A leader derives them from listings, and does not
 * know the damage that a deep check has reported to an earlier leader.
 */
const DAMAGE_CAVEAT =
  "unless an object was just lost or is damaged; `proglog backup verify --deep` checks that";

/** Maximum number of periods before gaps that are printed. */
const PERIODS_MAX = 5;

/** Creates the `proglog backup status` command. */
export function statusCommand(): AnyCommand {
  const command = defineCommand("status", {
    summary: "show the archive, the settings, and the storage of each node",
    examples: ["proglog backup status", "proglog backup status --json"],
  });
  return addClientOptions(command).action((_, cmd) =>
    showStatus(readClientOptions(cmd))
  );
}

/** Returns the storage status of a cluster. Throws if its agents report none. */
export function requireClusterStorage(
  snapshot: ClusterSnapshot,
): StorageStatus {
  const storage = findClusterStorage(snapshot);
  if (storage !== undefined) return storage;
  throw new ProglogError(
    "unavailable",
    "Cannot show the storage: no node has reported it",
  );
}

async function showStatus(options: ClientOptions): Promise<void> {
  const snapshot = await takeClusterSnapshot(options);
  const storage = requireClusterStorage(snapshot);
  const nowMs = Date.now();
  if (options.json) {
    return printJson(toPlainJson({
      archive: storage.archive ?? null,
      settings: storage.settings,
      leader: snapshot.leader ?? null,
      nodes: snapshot.nodes.map(({ name, role, status }) => ({
        name,
        role,
        storage: status?.storage ?? null,
      })),
      findings: checkStorage(snapshot, nowMs),
    }));
  }
  for (const line of formatStatus(snapshot, nowMs)) printEscaped(line);
}

/** Returns the lines of the text output. `nowMs` is the local time. */
export function formatStatus(
  snapshot: ClusterSnapshot,
  nowMs: number,
): string[] {
  const storage = requireClusterStorage(snapshot);
  const findings = checkStorage(snapshot, nowMs);
  const clockNotices = [
    ...Array.from(
      findWrongClocks(snapshot.nodes, nowMs),
      ([{ name }, problem]) => `${name}: ${problem}`,
    ),
    ...listClockNotices(snapshot),
  ];
  return [
    ...formatSummary(storage, snapshot, nowMs),
    ...clockNotices.map((notice) => `clock     ${notice}`),
    "",
    ...formatTable([
      ["NODE", "SEGMENTS", "TO PACK", "LOCAL PACKS", "FREE", "STATE"],
      ...listDistinctNodes(snapshot).map((node) => formatNode(node, snapshot)),
    ]),
    ...(findings.length > 0 ? [""] : []),
    ...findings.map(({ node, problem, remedy }) =>
      `${node === "" ? "" : `${node}: `}${problem}. ${remedy}`
    ),
  ];
}

function formatSummary(
  storage: StorageStatus,
  { leader, nodes }: ClusterSnapshot,
  nowMs: number,
): string[] {
  const isClockWrong = [...findWrongClocks(nodes, nowMs).keys()]
    .some(({ status }) => status?.storage === storage);
  const deadline = isClockWrong
    ? "deleted records remain; the deadline is unknown while a clock is wrong"
    : formatDeadline(storage, getClusterTimeMs(nodes, nowMs));
  // A node without a leader may have missed deletions.
  const erasure = formatErasure(storage, deadline) ||
    (leader === undefined
      ? "unknown without a leader"
      : "no deleted records remain");
  const { holds = [], omittedHoldCount = 0 } = storage.backup ?? {};
  return [
    `archive   ${formatArchive(storage)}`,
    ...(storage.archive ? formatBackup(storage, { nodes, isClockWrong }) : [])
      .map((line, n) => (n === 0 ? "backup" : "").padEnd(10) + line),
    `packs     ${formatPacks(storage)}`,
    ...holds.map((hold) => `held      for ${formatHold(hold)}`),
    ...(omittedHoldCount > 0 ? [`held      for ${omittedHoldCount} more`] : []),
    `erasure   ${erasure}`,
    `settings  ${formatSettings(storage.settings ?? {})}`,
  ];
}

function formatArchive({ archive, prefix }: StorageStatus): string {
  if (archive === undefined) return "none: every node keeps all packs";
  const { url, endpoint, region } = archive;
  return `${url}${endpoint && ` at ${endpoint}`}${region && ` in ${region}`}${
    prefix && `, prefix ${prefix}`
  }`;
}

/** Formats the hold of another cluster. */
export function formatHold(
  { holder, sinceMs }: {
    readonly holder: string;
    readonly sinceMs: Milliseconds;
  },
): string {
  const name = holder === "" ? "a copy of this cluster" : `cluster ${holder}`;
  return `${name}, since ${formatLocalSeconds(Number(sinceMs))}`;
}

/** Returns the lines about the lag of the backup, and the times that it can restore. */
function formatBackup(
  { archive, backup }: StorageStatus,
  { nodes, isClockWrong }: {
    readonly nodes: readonly NodeSnapshot[];
    readonly isClockWrong: boolean;
  },
): string[] {
  if (backup === undefined) return ["unknown without a leader"];
  if (["archive_copy", "archive_foreign"].includes(backup.problem)) {
    const command = `${formatRestoreCommand(archive)} --dry-run`;
    return [`stopped; \`${command}\` shows what the prefix can restore`];
  }
  if (backup.restorableToMs === 0n) {
    return isClockWrong
      ? ["what it can restore is unknown while a clock is wrong"]
      : [formatRestorableRange(backup)];
  }
  // A leader counts the lag from its election at the earliest.
  const bound = backup.error === "" && !backup.isLagPartial ? "" : "at least ";
  const lag = backup.pendingEntries === 0n
    ? "up to date"
    : `${bound}${formatDuration(Number(backup.lagMs))} behind`;
  const isUnchecked = backup.error !== "" && backup.problem === "";
  // The leader derives the times from a listing, which does not show damage inside a pack.
  const hasDamagedPack = nodes.some(({ status }) =>
    Number(status?.storage?.damagedPackCount) > 0
  );
  const summary = [
    `${lag}; ${formatRestorableRange(backup)}`,
    isUnchecked && "as of the last successful check",
    hasDamagedPack && "unless that needs a damaged pack",
  ].filter(Boolean).join(", ");
  return [summary, DAMAGE_CAVEAT, ...formatEarlierPeriods(backup)];
}

/** Returns a line for each of the last gaps in an archive, with the period before it. */
export function formatEarlierPeriods({ earlierPeriods }: {
  readonly earlierPeriods: readonly {
    readonly fromMs: Milliseconds;
    readonly toMs: Milliseconds;
  }[];
}): string[] {
  const lines = earlierPeriods.slice(-PERIODS_MAX).reverse()
    .map(({ fromMs, toMs }) =>
      `before a gap, ${
        formatRestorableRange({
          restorableFromMs: fromMs,
          restorableToMs: toMs,
        })
      }`
    );
  return earlierPeriods.length > PERIODS_MAX
    ? [...lines, "--json lists even earlier periods"]
    : lines;
}

/** Formats the restorable times exactly, so that `restore --to` accepts both. */
export function formatRestorableRange(range: {
  readonly restorableFromMs: Milliseconds;
  readonly restorableToMs: Milliseconds;
}): string {
  if (!range.restorableToMs) return "no restorable state is confirmed";
  return `it can restore ${
    formatLocalTime(Number(range.restorableFromMs))
  } to ${formatLocalTime(Number(range.restorableToMs))}`;
}

/** Formats the number and size of a cluster's packs. */
export function formatPacks(storage: StorageStatus): string {
  const { packCount, localPackBytes, archivedBytes, unmovedBytes } = storage;
  if (packCount === 0n) return "none";
  return [
    `${packCount} of ${formatBytes(localPackBytes + archivedBytes)}`,
    `${formatBytes(storage.sourceBytes)} before compression`,
    ...(unmovedBytes > 0n
      ? [`${formatBytes(unmovedBytes)} still to move to the archive`]
      : []),
  ].join(", ");
}

function formatErasure(storage: StorageStatus, deadline: string): string {
  const { erasureDeadlineMs, isErasedLocally, unerasedNodes, laggedLogCount } =
    storage;
  return [
    erasureDeadlineMs > 0n && deadline,
    isErasedLocally && unerasedNodes.length > 0 &&
    `not confirmed by ${unerasedNodes.join(", ")}`,
    laggedLogCount > 0 && formatLaggedLogs(laggedLogCount),
  ].filter(Boolean).join("; ");
}

/** Describes the logs whose compaction lag protects records from an erasure. */
export function formatLaggedLogs(count: number): string {
  return `${count} compacted ${
    count === 1 ? "partition" : "partitions"
  } may keep superseded records until the compaction lag has passed, or the readers of a paused copy have caught up`;
}

function formatDeadline(storage: StorageStatus, nowMs: number): string {
  const remainingMs = Number(storage.erasureDeadlineMs) - nowMs;
  return remainingMs < 0
    ? `overdue by ${formatDuration(-remainingMs)}`
    : `deleted records are due to leave the disks within ${
      formatDuration(remainingMs)
    }`;
}

/** Formats the settings as the flags of `proglog backup set`. */
export function formatSettings(settings: {
  readonly backupIntervalMs?: Milliseconds;
  readonly archiveKeepMs?: Milliseconds;
  readonly eraseWithinMs?: Milliseconds;
}): string {
  return [
    `--backup-every ${formatExactDuration(settings.backupIntervalMs)}`,
    `--archive-keep ${formatExactDuration(settings.archiveKeepMs)}`,
    `--erase-within ${formatExactDuration(settings.eraseWithinMs)}`,
  ].join(" ");
}

/** Formats a duration without rounding, in the syntax of the flags. */
export function formatExactDuration(value: Milliseconds): string {
  const ms = Number(value ?? 0);
  if (ms === 0) return "0";
  const [unit, unitMs] = DURATION_UNITS.find(([, size]) => ms % size === 0) ??
    ["ms", 1];
  return `${ms / unitMs}${unit}`;
}

function formatNode(
  { name, role, status }: NodeSnapshot,
  { leader }: ClusterSnapshot,
): string[] {
  const storage = status?.storage;
  if (status === undefined || storage === undefined) {
    const state = status ? `version ${status.version}` : "unreachable";
    return [name, "-", "-", "-", "-", state];
  }
  const isBehind = role === "joining" ||
    status.failedChecks.some(({ name }) => name === "caught_up");
  // Without a leader, a node cannot know what it has missed.
  let idleState = leader === undefined ? "idle" : "up to date";
  if (isBehind) idleState = "not caught up";
  if (isUnwritable(status)) idleState = "cannot write";
  return [
    name,
    formatBytes(storage.segmentBytes),
    formatBytes(storage.backlogBytes),
    formatBytes(storage.localPackBytes),
    formatBytes(status.diskFreeBytes),
    `${role}, ${formatActivity(storage) ?? idleState}`,
  ];
}

/** Describes a node's work on its packs. Returns undefined if it has none. */
function formatActivity(storage: StorageStatus): string | undefined {
  if (storage.error !== "") return "blocked";
  if (storage.throttleBytesPerSecond > 0n) {
    return `throttling appends to ${
      formatBytes(storage.throttleBytesPerSecond)
    }/s`;
  }
  if (storage.runningJob !== "") return `running a job (${storage.runningJob})`;
  if (storage.isWaitingForBackup) return "delaying compaction for a backup";
  if (storage.blockingTransaction) {
    return `waiting for the transaction "${storage.blockingTransaction}"`;
  }
  return storage.isCurrent ? undefined : "fetching the new manifest";
}

function formatBytes(bytes: bigint): string {
  return formatSize(Number(bytes));
}
