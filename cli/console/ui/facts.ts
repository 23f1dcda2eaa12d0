/** Facts of a cluster and its logs that change seldom, in words. Pure. */
import type { LogInfo, NodeStatus } from "./messages.ts";
import { bytes, counted, duration } from "./words.ts";

const DAY_MS = 86_400_000;
/** There should be time to renew a certificate. */
const CERTIFICATE_DAYS_MIN = 30;

export interface Fact {
  readonly name: string;
  readonly text: string;
  readonly isUrgent: boolean;
}

/** Of the nodes that answer. */
export function factsOf(nodes: readonly NodeStatus[], nowMs: number): Fact[] {
  const [first] = nodes;
  if (first === undefined) return [];
  const versions = [...new Set(nodes.map(({ version }) => version))].sort();
  const ends = nodes.map((node) => Number(node.certificateEndsMs))
    .filter((endsMs) => endsMs > 0);
  const days = Math.floor((Math.min(...ends) - nowMs) / DAY_MS);
  return [
    {
      name: "Version",
      text: versions.join(" and "),
      isUrgent: versions.length > 1,
    },
    ...featureLevelFact(nodes),
    ends.length === 0
      ? { name: "Certificates", text: "none: no TLS", isUrgent: true }
      : {
        name: "Certificates",
        text: days < 0 ? "have ended" : `end in ${counted(days, "day")}`,
        isUrgent: days < CERTIFICATE_DAYS_MIN,
      },
    {
      name: "Logs keep by default",
      text: retentionInWords({}, first),
      isUrgent: false,
    },
  ];
}

/** Agents before 0.3.0 report no feature level. */
function featureLevelFact(nodes: readonly NodeStatus[]): Fact[] {
  const [found] = nodes.flatMap(({ featureLevel }) => featureLevel ?? []);
  if (found === undefined) return [];
  const { level, pinnedLevel } = found;
  const text = pinnedLevel ? `${level}, pinned at ${pinnedLevel}` : `${level}`;
  return [{ name: "Feature level", text, isUrgent: false }];
}

/** Of the agents, for logs without a limit of their own. */
export type Defaults = Pick<NodeStatus, "retentionBytes" | "retentionMs">;

/** "7 days, 1.0 GB"; "0" is no limit. */
export function retentionInWords(
  { settings: own = { labels: {} } }: Pick<LogInfo, "settings">,
  defaults: Defaults = {},
): string {
  const size = own.retentionBytes ?? defaults.retentionBytes;
  const age = own.retentionMs ?? defaults.retentionMs;
  if (size === undefined && age === undefined) return "the agents' default";
  const limits = [
    age === undefined || age === "0" ? "" : duration(Number(age)),
    size === undefined || size === "0" ? "" : bytes(Number(size)),
  ].filter((limit) => limit !== "");
  return limits.length === 0 ? "everything" : limits.join(", ");
}
