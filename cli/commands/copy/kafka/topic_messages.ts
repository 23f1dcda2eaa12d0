/** Formats the remedies and the notices of one topic of a copy from Kafka. */
import * as pauses from "../../../../core/cluster/logs/retention_pause.ts";
import { DEFAULT_LOG } from "../../../../core/names.ts";
import { formatNames } from "../../../text/names.ts";
import {
  chooseNewNames,
  formatAdding,
  formatBackup,
  formatSaving,
  type OwnRecords,
} from "./own_records.ts";
import type { PartitionCopy } from "./partition_copy.ts";
import {
  formatCatchUp,
  formatExposure,
  formatMissedDeletions,
  formatMissingPositions,
  formatPreparation,
  formatRestoration,
  type Position,
  selectPositions,
  type SourcePositions,
} from "./positions.ts";
import {
  type Application,
  type StateOwners,
  STREAMS_TOPIC,
} from "./state_owners.ts";
import { IN_ORDER } from "./steps.ts";
import {
  formatInternalRemedy,
  formatStateDeletion,
  KEEP_STREAMS,
  RESET_READERS,
} from "./streams_messages.ts";
import {
  applyHarmlessChanges,
  formatSetCommand,
  getTombstoneMs,
  hasSizeLimit,
  type TopicSettings,
} from "./topic_settings.ts";

/** The problem of a topic that has moved, and still grows on the source. */
export const BOTH_WRITTEN =
  "Producers write to both clusters; stop those of one, and copy again";
/** The problem of a topic whose settings on the target would remove records early. */
export const COMPACTS_SOONER =
  "The target would compact its records sooner than the source does, so a reader may miss some. Copy this topic alone with `--include settings`, or accept that with `--include deletions`";

/** The sentence that follows a denial on the target, which names only one missing grant. */
export const ALL_GRANTS =
  ". In all, a copy needs the permission describe,create,admin,produce,consume:TOPIC";

/** The remedy for records that only the source's leader has. */
export const RESTORE_REPLICAS =
  "No client can read them before that, so start any broker that is down, and wait until the replicas are in sync";

const EXCLUDE =
  ". If producers write to both clusters, stop those of one. To keep the target as it is, produce to it any records that it needs from the source, and leave it out of later runs, as with `--exclude TOPIC`. Its groups then need no further copy of it, and continue at the offsets that they have on the target. If its retention is paused, then run `proglog topics release TOPIC` when its readers have caught up";
/** The sentence that precedes the steps of a new copy. */
const START_AGAIN = `. To start again, ${IN_ORDER}`;
/** The text in place of those steps while a backup would be incomplete. */
const AWAIT_TRANSACTION =
  ". To start again, stop its producers on the target, and wait until their open transaction has ended or timed out. The next copy then lists the steps";
/** The warning for a compacted topic whose producers may have deleted keys on the target. */
const RESTORES_KEYS =
  ". The target drops the tombstones of its producers after delete.retention.ms, and a new copy then restores the keys that they deleted, so either keep the target, or finally delete again each copied key that TOPIC-backup lacks, unless the source has a newer value";
/** The warning for a topic that starts later on the target than on the source. */
const RESTORES_RECORDS =
  ". A new copy restores the records that only the target has deleted, so if they must stay deleted, trim them again afterward";
/** The steps that precede the backup of a topic. */
const STOP_PRODUCERS =
  ". Stop its producers on the target, and keep them stopped until producers can switch. If any were running, copy again, because the steps may have changed";
/**
 * The step that replaces the topic. It advises against consent to deletions, with which
 * retention could overtake a group before its reset.
 */
const DELETE_TOPIC =
  ". Run `proglog topics delete TOPIC` on the target, and copy again without `--include deletions`";
const KEEP_DEFAULT =
  ". The target's default topic cannot be deleted. Leave it out with `--exclude default`, and move it with MirrorMaker, or copy into a new cluster";
/** The sentence between the remedy for a topic of Streams and the steps for other topics, which delete. */
const IF_NEVER_RUN =
  ". The remaining steps apply only if it has never run there";
/** The notice of a moved topic. After a killed copy, a truncated source looks the same. */
const HAS_MOVED = "It has moved: the target has newer records than the source";
const LATE_RECORDS =
  "The source has had new records since its last copy, although it has moved. Stop any producer that still writes to the source";
const STAYS_PAUSED =
  "stays paused, because it could soon delete records or tombstones that a reader needs, or that the source keeps. When its readers have caught up, run `proglog topics release TOPIC`. Until then, the topic grows without a limit";
const SIZE_LIMIT =
  "Its retention.bytes counts records before compression on the target, which may therefore keep far fewer than the source. If its producers compress, run `proglog topics set TOPIC --retention-bytes SIZE` after the switch, and before its retention resumes. SIZE is the present limit times their compression ratio";
const DELETES_SOONER =
  "Where its retention runs, it deletes records that the source keeps";
const KEEPS_RECORDS =
  "The target starts before the source, and keeps records that the source has deleted, if it had them; `--include deletions` deletes them too, as far as the readers that have run on the target have read them. With `--dry-run`, it names the other groups that would lose some";
const KEEPS_VALUES =
  "It is compacted, and its records before the source's start may have values that the source has replaced or deleted";

/** The facts about groups and Streams applications on which a remedy depends. */
export interface Applications extends SourcePositions {
  readonly owners: StateOwners;
  /** Reports whether a group is a Streams application with state. */
  readonly hasState: (group: string) => boolean;
  /** The applications that have processed input which the target has since deleted. */
  readonly irreplaceable: ReadonlySet<string>;
  /** The groups that have committed on the target. */
  readonly movedGroups: ReadonlySet<string>;
  /** The names of the topics and logs of both clusters. */
  readonly takenNames: ReadonlySet<string>;
}

/** The state of a topic from which the remedy for its conflict follows. */
export interface ConflictingTopic extends
  Pick<
    NoticedTopic,
    "phase" | "partitions" | "targetConfigs" | "grownToCount"
  > {
  readonly name: string;
  readonly sourcePartitionCount: number;
  readonly settings: TopicSettings;
  readonly ownRecords: OwnRecords;
}

/** The totals of the deletions that one run has made in a topic. */
export interface Deletions {
  offsetCount: number;
  /** The copied groups that had yet to read some of it. */
  readonly lateGroups: Set<string>;
}

/** The state of a topic from which its notices follow. */
export interface NoticedTopic {
  readonly phase: "mirroring" | "switched" | "moved";
  readonly partitions: readonly PartitionCopy[];
  readonly targetConfigs: Readonly<Record<string, string>>;
  readonly settings: TopicSettings;
  readonly settingChanges: readonly string[];
  readonly adoptionChanges: readonly string[];
  readonly unprotectedReaders: readonly string[];
  readonly hasLateRecords: boolean;
  readonly keepsLess: boolean;
  readonly deletesSooner: boolean;
  readonly grownFromCount: number | undefined;
  readonly grownToCount: number | undefined;
  includes(kind: "settings" | "deletions"): boolean;
  follows(kind: "settings" | "deletions"): boolean;
}

/** Returns the remedy for the gaps that have stopped partitions. `lateGroups` lose by its consent. */
export function formatGapRemedy(lateGroups: readonly string[]): string {
  const remedy =
    ". A partition with such a gap is stopped, so the gap may grow. To accept that, and to follow the source's deletions, copy this topic alone with `--include deletions`";
  if (lateGroups.length === 0) return remedy;
  const names = formatNames(lateGroups, lateGroups.length);
  return `${remedy}. That also deletes records which only the target has, and which these groups have not read, unless they first move and read them: ${names}`;
}

/** Returns the notice of a run that has deleted records with the operator's consent. */
export function formatDeletions(
  { offsetCount, lateGroups }: Deletions,
): string | undefined {
  if (lateGroups.size === 0) return undefined;
  const noun = offsetCount === 1 ? "offset" : "offsets";
  const names = formatNames([...lateGroups].sort(), lateGroups.size);
  return `The copy has deleted ${offsetCount} ${noun}, as the source has. These groups had not read all of them: ${names}`;
}

/** Returns the problem of a topic whose records a group would repeat or skip. */
export function formatHeldTopic(group: string): string {
  return `It gets no records until the problem of the group ${
    formatNames([group], 1)
  } is solved`;
}

/** Returns the sentences that tell how to end a conflict without losing a position. */
export function formatConflictRemedy(
  conflicting: ConflictingTopic,
  readers: readonly Position[],
  { owners, hasState, irreplaceable, movedGroups, takenNames, ...source }:
    Applications,
): string {
  const { name: topic, phase, partitions, grownToCount } = conflicting;
  if (topic === DEFAULT_LOG) return KEEP_DEFAULT;
  const positions = selectPositions(readers, source);
  const isNeeded = irreplaceable.values().some((group) =>
    owners.isStateOf(group, topic) ||
    positions.some(({ name }) => name === group)
  );
  // A group expires on the source some time after its application has moved.
  const isOrphaned = phase !== "mirroring" && topic.endsWith("-changelog") &&
    !owners.hasOwner(topic);
  if (isNeeded || isOrphaned) {
    return `. A Streams application depends on this topic. ${KEEP_STREAMS}`;
  }
  const describe = (name: string): Application =>
    owners.describe(name, takenNames);
  const moved = [...movedGroups].filter((it) => owners.isStateOf(it, topic));
  if (moved.length > 0) return formatInternalRemedy(moved.map(describe));
  // The state of an application is valid only with all of its topics and offsets.
  const isApplication = ({ name, isGroup }: Position): boolean =>
    isGroup && hasState(name);
  const applications = positions.filter(isApplication);
  const others = positions.filter((it) => !isApplication(it));
  const hasOnePartition = (grownToCount ?? partitions.length) === 1;
  const { ownRecords, settings, sourcePartitionCount } = conflicting;
  const isCompacted = getTombstoneMs(settings) < Infinity;
  const ownChanges = formatOwnChanges(conflicting);
  const isStreamsTopic = STREAMS_TOPIC.test(topic);
  // The remedy for a topic of Streams starts with the steps for its application.
  const names = isStreamsTopic ? [] : applications.map(({ name }) => name);
  const steps = [
    START_AGAIN,
    isCompacted && ownRecords.starts.size > 0 ? RESTORES_KEYS : "",
    partitions.some(hasDeletedRecords) ? RESTORES_RECORDS : "",
    formatCatchUp(readers.filter((it) => !isApplication(it))),
    formatExposure(others),
    formatPreparation(others),
    STOP_PRODUCERS,
    formatBackup(ownRecords, conflicting.targetConfigs),
    formatSaving(ownRecords, conflicting.targetConfigs),
    formatDeletion([...new Set(names)].map(describe)),
    ownChanges.first,
    formatRestoration(others, { hasOnePartition }),
    formatAdding(ownRecords, { isCompacted, sourcePartitionCount }),
    formatMissedDeletions(others),
    ownChanges.last,
  ];
  const remedy = ownRecords.isWithheld
    ? AWAIT_TRANSACTION
    : chooseNewNames(steps.join(""), { topic, takenNames });
  if (isStreamsTopic) {
    const groups = [...source.sourceOffsets.keys()].filter((group) =>
      owners.isStateOf(group, topic)
    );
    return formatInternalRemedy(groups.map(describe)) + IF_NEVER_RUN + remedy;
  }
  return EXCLUDE + formatMissingPositions(topic, readers, source) + remedy;
}

/** Reports whether the target has deleted offsets that the source still has. */
function hasDeletedRecords({ deleted }: PartitionCopy): boolean {
  return deleted.fromOffset < deleted.endOffset;
}

/** Returns the steps that replace a topic. It gets no records while `applications` have state. */
function formatDeletion(applications: readonly Application[]): string {
  if (applications.length === 0) return DELETE_TOPIC;
  const names = applications.map(({ name }) => name).join(", ");
  const deletion = formatStateDeletion(applications);
  return `. The state of the Streams application ${names} depends on these records${deletion}${DELETE_TOPIC}, together with the application's other topics, so that its state, output and offsets all come from the source${RESET_READERS}`;
}

/**
 * Returns the steps that give a new copy what was changed on the target. The `last` one
 * removes records, so it must follow the readers.
 */
function formatOwnChanges(
  { phase, partitions, grownToCount, settings, targetConfigs }:
    ConflictingTopic,
): Record<"first" | "last", string> {
  // A topic that is not a copy has no partitions here, and only the settings that it was given.
  const own = partitions.length === 0 ? targetConfigs : {};
  const wanted = phase === "mirroring"
    ? { ...settings.configs, ...own }
    : targetConfigs;
  const between = applyHarmlessChanges(settings.configs, wanted);
  const harmless = formatSetCommand(settings.configs, between);
  const removing = formatSetCommand(between, wanted);
  const formatStep = (start: string, command: string | undefined): string =>
    command === undefined ? "" : `. ${start} run ${command}`;
  const grow = grownToCount === undefined
    ? ""
    : `. Run \`proglog topics grow TOPIC --partitions ${grownToCount}\``;
  return {
    first: grow + formatStep("To keep the target's settings,", harmless),
    last: formatStep(
      "The target's settings remove records sooner than the source's, so wait until all readers have caught up before you",
      removing,
    ),
  };
}

/** Returns the ways in which the target no longer follows the source. */
export function listNotices(
  topic: NoticedTopic,
  losses: readonly (string | undefined)[],
): string[] {
  const { partitions, phase } = topic;
  const notices = phase === "moved" ? [HAS_MOVED] : [];
  if (topic.hasLateRecords) notices.push(LATE_RECORDS);
  const staysPaused = partitions.some(({ labels }) =>
    labels.pause === pauses.CONFIRMED
  );
  notices.push(...losses.filter((notice) => notice !== undefined));
  if (topic.adoptionChanges.length > 0) {
    const changes = topic.adoptionChanges.join(", ");
    notices.push(
      `It existed on the target, and the copy has changed ${changes}`,
    );
  }
  if (topic.grownFromCount !== undefined) {
    notices.push(
      `It grows from ${topic.grownFromCount} to ${partitions.length} partitions, as on the source, which changes the partitions of keys for producers on the target`,
    );
  }
  if (topic.grownToCount !== undefined && phase !== "moved") {
    notices.push(
      `It has ${topic.grownToCount} partitions on the target and ${partitions.length} on the source, so producers that switch choose other partitions for the copied keys`,
    );
  }
  if (staysPaused) notices.push(describePause(partitions));
  const isUndecided = staysPaused || phase === "mirroring";
  if (isUndecided && hasSizeLimit(topic.targetConfigs)) {
    notices.push(SIZE_LIMIT);
  }
  if (topic.unprotectedReaders.length > 0) {
    notices.push(describeRisk(topic.unprotectedReaders));
  }
  const keepsRecords = partitions.some(({ log, ends }) =>
    log.lowestOffset < Math.min(log.nextOffset, ends.startOffset)
  );
  const isCompacted =
    getTombstoneMs({ configs: topic.targetConfigs }) < Infinity;
  if (keepsRecords && isCompacted && phase !== "moved") {
    notices.push(KEEPS_VALUES);
  }
  if (phase === "switched" && keepsRecords && !topic.follows("deletions")) {
    notices.push(KEEPS_RECORDS);
  }
  return [...notices, ...listKeptSettings(topic)];
}

/** Returns the notices of a topic that keeps other settings than the source has. */
export function listKeptSettings(topic: NoticedTopic): string[] {
  const changes = topic.settingChanges.join(", ");
  if (changes === "" || topic.follows("settings")) return [];
  // After the move, a difference is normal. It matters only if it costs records.
  const isNormal = !topic.keepsLess && !topic.includes("settings");
  if (topic.phase === "moved" && isNormal) return [];
  return [
    ...topic.deletesSooner ? [DELETES_SOONER] : [],
    topic.phase === "moved"
      ? `The copy no longer changes its settings. For those of the source, run ${
        formatSetCommand(topic.targetConfigs, topic.settings.configs)
      }, which changes ${changes}`
      : `The target keeps its settings; \`--include settings\` changes ${changes}`,
  ];
}

/** Returns the notice of a topic whose retention stays paused, in all or some partitions. */
function describePause(partitions: readonly PartitionCopy[]): string {
  const paused = partitions.filter(({ labels }) => labels.pause !== "")
    .map(({ partition }) => `${partition}`);
  if (paused.length === partitions.length) {
    return `Its retention ${STAYS_PAUSED}`;
  }
  const noun = paused.length === 1 ? "partition" : "partitions";
  const names = formatNames(paused, paused.length);
  return `Its retention runs, except in ${noun} ${names}. There it ${STAYS_PAUSED}`;
}

/** Returns the notice of readers that have little time. Under a short limit, any lag counts. */
function describeRisk(readers: readonly string[]): string {
  const names = formatNames(readers, readers.length);
  return `In a partition whose retention runs, some unread records or tombstones have less than a day or half of a limit left. Check that these readers keep up, or raise that limit with \`proglog topics set TOPIC --config KEY=VALUE\`: ${names}`;
}
