/**
 * Decides whether the retention of a copied partition can resume. A reader is _late_ if it
 * has little time to catch up, as the safe lags in topic_settings.ts define it.
 *
 * Without consent, not even a reader at the start may be late, because a group can be created,
 * copied or rewound at any time. Only superseded records are kept just for the readers that
 * exist, because a new reader needs none of them.
 */
import { PAUSE_LABEL } from "../../../../core/cluster/logs/retention_pause.ts";
import type {
  LogChanges,
  Plan,
  ProglogClient,
} from "../../../../net/client/mod.ts";
import { parseCursorName } from "../../../../core/text/vocabulary.ts";
import type { PartitionCopy } from "./partition_copy.ts";
import { isImported, listUncommittedGroups } from "./readers.ts";
import {
  expiresEarly,
  getSafeCompactionLagMs,
  getSafeLagBytes,
  getSafeLagMs,
  hasSizeLimit,
  isLimited,
  retainsLess,
  type TopicSettings,
} from "./topic_settings.ts";

/** A topic of the target, with the settings of both clusters. */
export interface RetainedTopic {
  readonly target: ProglogClient;
  readonly targetConfigs: Readonly<Record<string, string>>;
  /** The settings of the source. */
  readonly settings: TopicSettings;
}

/** The records that a limit would delete, and the cursors that have not read them. */
type Expiry = Pick<Plan, "records" | "cursors" | "cursorCount">;

const NO_EXPIRY: Expiry = { records: 0, cursors: [], cursorCount: 0 };

/** The change that ends the pause of a log. */
export const RELEASE: LogChanges = { labels: { [PAUSE_LABEL]: "" } };

/** Reports whether a pause can end. `hasConsent` allows the deletion of records that are read. */
export async function canResumeRetention(
  topic: RetainedTopic,
  partition: PartitionCopy,
  { hasConsent }: { readonly hasConsent: boolean },
): Promise<boolean> {
  const { target, targetConfigs, settings } = topic;
  const { log, verdict } = partition;
  if (hasConsent) {
    const { plan } = await target.logs.alter(log.name, RELEASE, "dry_run");
    if (plan.cursorCount > 0) return false;
    return (await listLateReaders(topic, partition)).length === 0;
  }
  const deletesSooner = retainsLess(targetConfigs, settings.configs) ||
    expiresEarly(targetConfigs, verdict?.latestMs ?? 0);
  // Kafka counts compressed bytes and the target does not, so its limit may be far lower.
  if (deletesSooner || hasSizeLimit(targetConfigs)) return false;
  // The records that this limit would delete are those that make a reader late.
  const lagMsMax = getSafeLagMs(targetConfigs);
  const change = {
    ...RELEASE,
    ...isLimited(lagMsMax) && { retentionMs: toLimit(lagMsMax) },
  };
  const { plan } = await target.logs.alter(log.name, change, "dry_run");
  if (plan.records > 0) return false;
  return getSafeCompactionLagMs(targetConfigs) === Infinity ||
    (await listLateReaders(topic, partition)).length === 0;
}

/** Returns the late readers of a partition. "copied" omits those that run on the target. */
export async function listLateReaders(
  { target, targetConfigs }: RetainedTopic,
  partition: PartitionCopy,
  readers: "all" | "copied" = "all",
): Promise<string[]> {
  const lagMsMax = getSafeLagMs(targetConfigs);
  const cursorLagMsMax = Math.min(
    lagMsMax,
    getSafeCompactionLagMs(targetConfigs),
  );
  const lagBytesMax = getSafeLagBytes(targetConfigs);
  if (cursorLagMsMax === Infinity && lagBytesMax === Infinity) return [];
  const log = partition.log.name;
  const lagging = (await Array.fromAsync(target.cursors.list({ log })))
    .filter((it) => (readers === "all" || isImported(it)) && it.lagRecords > 0);
  const plan = lagging.length > 0
    ? await planExpiry(target, log, cursorLagMsMax)
    : NO_EXPIRY;
  const isListCut = plan.cursorCount > plan.cursors.length;
  const committed = lagging.filter((it) =>
    it.lagMs >= cursorLagMsMax || it.lagBytes >= lagBytesMax || isListCut ||
    plan.cursors.some(({ cursor }) => cursor === it.cursor)
  );
  const groups = await listUncommittedGroups(target, partition);
  const hasOldRecords = groups.length > 0 &&
    (await planExpiry(target, log, cursorLagMsMax)).records > 0;
  const uncommitted = groups.filter(({ topics, memberCount }) => {
    if (readers === "copied" && memberCount > 0) return false;
    const lag = topics.find(({ topic }) => topic === partition.topic)
      ?.uncommittedLag;
    return lag !== undefined && lag.records > 0 &&
      (hasOldRecords || lag.ageMs >= cursorLagMsMax);
  });
  return [
    ...committed.map(({ cursor }) => parseCursorName(cursor) ?? cursor),
    ...uncommitted.map(({ name }) => name),
  ];
}

/**
 * Returns what an age limit would delete. That is exact, while the age in a lag is an
 * estimate for packed records, and may be far too low. It skips a limit of 0, because
 * every estimate reaches that.
 */
async function planExpiry(
  target: ProglogClient,
  log: string,
  ageMs: number,
): Promise<Expiry> {
  if (ageMs === 0 || !isLimited(ageMs)) return NO_EXPIRY;
  const change = { ...RELEASE, retentionMs: toLimit(ageMs) };
  return (await target.logs.alter(log, change, "dry_run")).plan;
}

/** Converts a lag to a retention limit, in which 0 would mean that there is no limit. */
function toLimit(lag: number): number {
  return Math.max(1, Math.floor(lag));
}
