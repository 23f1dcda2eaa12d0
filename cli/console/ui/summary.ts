/**
 * Formats the slowly changing properties of a cluster: versions, certificate
 * expiry and retention.
 */
import { findCurrentLeader } from "../../shared/current_leader.ts";
import { getChainExpiryMs } from "../../shared/node_problems.ts";
import { DAY_MS } from "../../../core/timing/time.ts";
import type { LogInfo, NodeStatus } from "./messages.ts";
import { formatBytes, formatDuration, pluralize } from "./format.ts";
import { compareVersions } from "../../../core/text/versions.ts";

/** A certificate is highlighted if it expires in fewer than this many days. */
const EXPIRY_WARNING_DAYS = 30;

/** A labelled value in the cluster summary. */
export interface SummaryItem {
  readonly name: string;
  readonly text: string;
  readonly isUrgent: boolean;
}

/**
 * Returns the cluster summary, based on the nodes that responded. Where they differ, it
 * shows the values of the leader, because those are in effect.
 */
export function summarizeCluster(
  statuses: readonly NodeStatus[],
  nowMs: number,
): SummaryItem[] {
  const leader = findCurrentLeader(statuses);
  const nodes = statuses.toSorted((a, b) =>
    Number(b === leader) - Number(a === leader)
  );
  const [firstNode] = nodes;
  if (firstNode === undefined) return [];
  const versions = [...new Set(nodes.map(({ version }) => version))].sort(
    compareVersions,
  );
  const expiries = nodes.map(getChainExpiryMs)
    .filter((expiryMs) => expiryMs > 0);
  const daysLeft = Math.floor((Math.min(...expiries) - nowMs) / DAY_MS);
  return [
    {
      name: "Version",
      text: versions.join(" and "),
      isUrgent: versions.length > 1,
    },
    ...summarizeFeatureLevel(nodes),
    expiries.length === 0
      ? { name: "Certificates", text: "none: no TLS", isUrgent: true }
      : {
        name: "Certificates",
        text: daysLeft < 0
          ? "have expired"
          : `expire in ${pluralize(daysLeft, "day")}`,
        isUrgent: daysLeft < EXPIRY_WARNING_DAYS,
      },
    {
      name: "Default retention",
      text: formatRetention({}, firstNode),
      isUrgent: false,
    },
    ...summarizeStorage(nodes),
    ...nodes.flatMap(summarizeClock),
  ];
}

/** Returns the summary items for packs and the archive. */
function summarizeStorage(nodes: readonly NodeStatus[]): SummaryItem[] {
  const storages = nodes.flatMap(({ storage }) => storage ?? []);
  const storage = storages.find(({ isCurrent }) => isCurrent) ?? storages[0];
  if (storage === undefined) return [];
  const { packCount, localPackBytes, archivedBytes, sourceBytes } = storage;
  const packBytes = Number(localPackBytes) + Number(archivedBytes);
  return [
    {
      name: "Packs",
      text: packCount === "0"
        ? "none"
        : `${formatBytes(packBytes)} for ${
          formatBytes(Number(sourceBytes))
        } of records`,
      isUrgent: storages.some(({ error, damagedPackCount }) =>
        error !== "" || damagedPackCount !== "0"
      ),
    },
    { name: "Archive", text: storage.archive?.url ?? "none", isUrgent: false },
    ...storages.flatMap(({ backup }) => backup ?? []).slice(0, 1)
      .map(summarizeBackup),
  ];
}

/** Returns the summary item for the pending clock jump of a node, if it has one. */
function summarizeClock({ nodeName, storage }: NodeStatus): SummaryItem[] {
  const jumpMs = Number(storage?.clockJumpMs ?? 0);
  if (jumpMs === 0) return [];
  const text = `${
    formatDuration(jumpMs)
  } ahead of the time that retention trusts`;
  return [{ name: `Clock of ${nodeName}`, text, isUrgent: true }];
}

type BackupStatus = NonNullable<NonNullable<NodeStatus["storage"]>["backup"]>;

/** Returns the summary item for the continuous backup. */
function summarizeBackup(
  { pendingEntries, lagMs, isLagPartial, restorableToMs, error }: BackupStatus,
): SummaryItem {
  // A leader counts the lag from its election at the earliest.
  const bound = error === "" && !isLagPartial ? "" : "at least ";
  const lag = pendingEntries === "0"
    ? "up to date"
    : `${bound}${formatDuration(Number(lagMs))} behind`;
  const text = restorableToMs === "0"
    ? "no restorable state is confirmed"
    : lag;
  return { name: "Backup", text, isUrgent: error !== "" };
}

/** Returns the summary item for the feature level and its pin, if a node has reported them. */
function summarizeFeatureLevel(nodes: readonly NodeStatus[]): SummaryItem[] {
  const [reportedLevel] = nodes.flatMap(({ featureLevel }) =>
    featureLevel ?? []
  );
  if (reportedLevel === undefined) return [];
  const { level, pinnedLevel } = reportedLevel;
  const text = pinnedLevel ? `${level}, pinned at ${pinnedLevel}` : `${level}`;
  return [{ name: "Feature level", text, isUrgent: false }];
}

/** The agents' retention limits, which apply to logs without their own. */
export type RetentionDefaults = Pick<
  NodeStatus,
  "retentionBytes" | "retentionMs"
>;

/** The limits that a compacted log inherits. */
const NO_LIMITS: RetentionDefaults = { retentionBytes: "0", retentionMs: "0" };

/**
 * Formats the effective retention limits of a log, such as "7 days, 1.0 GB". A
 * limit of "0" means unlimited. The size limit of a topic is per partition.
 */
export function formatRetention(
  {
    settings: logSettings = { labels: {} },
    partitionCount = 1,
    hasHiddenSettings,
  }: Pick<
    LogInfo,
    "settings" | "partitionCount" | "hasHiddenSettings"
  >,
  defaults: RetentionDefaults = {},
): string {
  if (hasHiddenSettings) return "an unknown amount (needs describe-configs)";
  const isCompacted = logSettings.compaction?.enabled === true;
  const inherited = isCompacted ? NO_LIMITS : defaults;
  const size = logSettings.retentionBytes ?? inherited.retentionBytes;
  const age = logSettings.retentionMs ?? inherited.retentionMs;
  if (size === undefined && age === undefined) return "the cluster's default";
  const scope = partitionCount > 1 ? " per partition" : "";
  const limits = [
    isCompacted ? "the newest record of each key" : "",
    age === undefined || age === "0" ? "" : formatDuration(Number(age)),
    size === undefined || size === "0" ? "" : formatBytes(Number(size)) + scope,
  ].filter((limit) => limit !== "");
  return limits.length === 0 ? "everything" : limits.join(", ");
}
