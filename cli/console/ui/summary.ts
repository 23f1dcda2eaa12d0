/**
 * Formats the slowly changing properties of a cluster: versions, certificate
 * expiry and retention.
 */
import { DAY_MS } from "../../../core/time.ts";
import type { LogInfo, NodeStatus } from "./messages.ts";
import { formatBytes, formatDuration, pluralize } from "./format.ts";

/**
 * The number of days before certificate expiry from which a warning is shown.
 */
const CERTIFICATE_DAYS_MIN = 30;

/** A labelled value in the cluster summary. */
export interface SummaryItem {
  readonly name: string;
  readonly text: string;
  readonly isUrgent: boolean;
}

/** Returns the cluster summary, based on the nodes that responded. */
export function summarizeCluster(
  nodes: readonly NodeStatus[],
  nowMs: number,
): SummaryItem[] {
  const [first] = nodes;
  if (first === undefined) return [];
  const versions = [...new Set(nodes.map(({ version }) => version))].sort();
  const expiries = nodes.map((node) => Number(node.certificateEndsMs))
    .filter((expiryMs) => expiryMs > 0);
  const days = Math.floor((Math.min(...expiries) - nowMs) / DAY_MS);
  return [
    {
      name: "Version",
      text: versions.join(" and "),
      isUrgent: versions.length > 1,
    },
    ...featureLevelItem(nodes),
    expiries.length === 0
      ? { name: "Certificates", text: "none: no TLS", isUrgent: true }
      : {
        name: "Certificates",
        text: days < 0 ? "have expired" : `expire in ${pluralize(days, "day")}`,
        isUrgent: days < CERTIFICATE_DAYS_MIN,
      },
    {
      name: "Default retention",
      text: formatRetention({}, first),
      isUrgent: false,
    },
  ];
}

/**
 * Returns the feature level, or nothing for agents before 0.3.0, which do not
 * report one.
 */
function featureLevelItem(nodes: readonly NodeStatus[]): SummaryItem[] {
  const [found] = nodes.flatMap(({ featureLevel }) => featureLevel ?? []);
  if (found === undefined) return [];
  const { level, pinnedLevel } = found;
  const text = pinnedLevel ? `${level}, pinned at ${pinnedLevel}` : `${level}`;
  return [{ name: "Feature level", text, isUrgent: false }];
}

/** The agents' retention limits, which apply to logs without their own. */
export type Defaults = Pick<NodeStatus, "retentionBytes" | "retentionMs">;

/**
 * Formats the effective retention limits of a log, such as "7 days, 1.0 GB". A
 * limit of "0" means unlimited.
 */
export function formatRetention(
  { settings: own = { labels: {} } }: Pick<LogInfo, "settings">,
  defaults: Defaults = {},
): string {
  const size = own.retentionBytes ?? defaults.retentionBytes;
  const age = own.retentionMs ?? defaults.retentionMs;
  if (size === undefined && age === undefined) return "the agents' default";
  const limits = [
    age === undefined || age === "0" ? "" : formatDuration(Number(age)),
    size === undefined || size === "0" ? "" : formatBytes(Number(size)),
  ].filter((limit) => limit !== "");
  return limits.length === 0 ? "everything" : limits.join(", ");
}
