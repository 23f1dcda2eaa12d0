/**
 * Converts the replicated state for backups, so that a client of any version
 * can back up and restore a cluster at any feature level.
 *
 * A client decodes the state, removes the logs that it was not asked for, and
 * encodes the rest. It rejects a section that it does not know. For an older
 * client, the agent therefore moves the later sections into an attachment of the
 * restore section, which every version preserves:
 * ```
 * | feature level of the client, varint | state (section_codec.ts) to the end |
 * ```
 * The attached state also has the logs and cursors that its sections refer to.
 * A current client unpacks it when it reads the file, and the leader does so
 * when an older client restores the file. The layout is permanent.
 *
 * This works for every later level that adds its state as a new section, and
 * leaves the encoding of the existing ones unchanged. The storage section is
 * exempt, because a backup never contains it. An access section with a setting has
 * an encoding that older clients cannot read, so it counts as a later section.
 */
import { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import { concatInSteps } from "../../bytes/byte_steps.ts";
import { concatBytes } from "../../bytes/bytes.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";
import type { Steps } from "../../timing/steps.ts";
import { hasQueueOrStreamWithGaps } from "../topics/compaction_rules.ts";
import { mayHaveGaps } from "../logs/compaction_settings.ts";
import {
  type Feature,
  FEATURES,
  getLevelVersion,
  type LevelVersion,
  SUPPORTED_LEVEL,
} from "../features/feature_levels.ts";
import { encodeLevel } from "../features/feature_state.ts";
import { Logs } from "../logs/logs.ts";
import type { SectionTag } from "../replicated_state.ts";
import { findStoredNameFeature } from "../topics/name_features.ts";
import type { RestoreState } from "../restore_state.ts";
import {
  encodeSection,
  joinSections,
  joinSectionsInSteps,
  loadSection,
  readSection,
  splitSections,
  toSectionBytes,
} from "../section_codec.ts";
import { Sections } from "../sections.ts";
import { LEGACY_QUEUE_COUNT_MAX } from "../../limits.ts";
import { COMMAND_TABLES, getCapacity, TABLE_LIMITS } from "../tables.ts";
import {
  FEATURE_LEVEL,
  LOGS,
  PRODUCERS,
  RESTORE,
  STORAGE,
} from "../section_tags.ts";

const NO_BYTES = new Uint8Array(0);
const ALL_FEATURES: readonly Feature[] = Object.values(FEATURES);
/** The sections that an attachment omits, because no later section needs them. */
const UNATTACHED: readonly SectionTag[] = [PRODUCERS, RESTORE];

/**
 * Returns a cluster's encoded state in a form that a client of `clientLevel` can
 * decode.
 */
export function* encodeStateForClient(
  state: Uint8Array,
  { clusterLevel, clientLevel, isGrantsOnly = false }: {
    readonly clusterLevel: number;
    readonly clientLevel: number;
    readonly isGrantsOnly?: boolean;
  },
): Steps<Uint8Array> {
  if (clusterLevel <= clientLevel) return state;
  // Level 3 extended the queues section, so a client of level 2 cannot decode it.
  const level = clientLevel < FEATURES.jobHistory.level
    ? FEATURES.logs.level
    : clientLevel;
  const sections = splitSections(state);
  sections.delete(STORAGE);
  sections.delete(FEATURE_LEVEL);
  const sectionLevel = getSectionLevel(level, { isGrantsOnly });
  const known = new Map(
    [...sections].filter(([tag]) => isKnown(tag, sectionLevel)),
  );
  const restored = decodeRestoreSection(sections);
  // A client refuses to back up a cluster during a restore, and must see it.
  if (known.size < sections.size && !restored.isInProgress) {
    const writer = new ByteWriter();
    writer.varint(level);
    const attached = [...sections].filter(([tag]) => !UNATTACHED.includes(tag));
    restored.attach(
      yield* concatInSteps([
        writer.finish(),
        yield* joinSectionsInSteps(attached),
      ]),
    );
    known.set(RESTORE, yield* encodeSection(restored));
  }
  if (isKnown(FEATURE_LEVEL, level)) {
    known.set(FEATURE_LEVEL, encodeLevel(getLevelVersion(level)));
  }
  return yield* joinSectionsInSteps(known);
}

/**
 * The end offset that marks a log with open records in the state of a client that does
 * not know transactions. The client would take those records for committed ones, and
 * their transaction may have ended when it reads them, perhaps from another node. It
 * repeats this offset in its request, which every node can therefore reject.
 */
export const OPEN_LOG_END_OFFSET: number = 2 ** 52;

/** Gives logs the end offset `OPEN_LOG_END_OFFSET` in the output of `encodeStateForClient`. */
export function* markOpenLogs(
  state: Uint8Array,
  logIds: readonly LogId[],
): Steps<Uint8Array> {
  if (logIds.length === 0) return state;
  const sections = splitSections(state);
  const logs = new Logs();
  yield* readSection(logs, sections.get(LOGS)!);
  for (const id of logIds) logs.raiseNextOffset(id, OPEN_LOG_END_OFFSET);
  return yield* joinSectionsInSteps(
    sections.set(LOGS, yield* encodeSection(logs)),
  );
}

/**
 * Reduces a cluster's state to that of a backup of the selected logs. The
 * result has the lowest feature level that its contents allow.
 */
export function reduceToBackup(
  sections: Sections,
  isKept: (logId: LogId) => boolean,
): void {
  const { logs, topics, features } = sections;
  sections.retainLogs(isKept);
  // The time of the last deletion alone must not keep older versions from
  // restoring the backup.
  const hasStoredTopics = topics.configChars > 0 ||
    [...topics.names()].length < logs.size;
  if (!hasStoredTopics) topics.adopt(sections.createEmpty().topics);
  features.reset(NO_BYTES);
  features.raiseTo(findContentLevel(sections));
}

/**
 * Decodes the state in a backup file of any version. An attachment that has only
 * the sections of later versions is kept for the cluster that restores it. Throws
 * `corrupt`, or `invalid_argument` if the state needs a later version.
 */
export function decodeBackupState(state: Uint8Array): Sections {
  const sections = new Sections({});
  const attachment = findAttachment(state);
  if (attachment === undefined || attachment.level >= SUPPORTED_LEVEL) {
    sections.reset(state);
  } else {
    completeUploadedState(sections, state);
    sections.restored.attach(NO_BYTES);
  }
  reduceToBackup(sections, () => true);
  return sections;
}

/**
 * Decodes the state that a client has uploaded into `sections`, together with
 * its attachment. Returns the bytes that must be appended to the upload so that
 * it has all sections. The upload may already end with some of them, if an
 * earlier attempt was interrupted. Throws like `Sections.reset`.
 */
export function completeUploadedState(
  sections: Sections,
  upload: Uint8Array,
): Uint8Array {
  const attachment = findAttachment(upload);
  if (attachment === undefined) {
    sections.reset(upload);
    // An older client takes ledgers for plain logs, and understates the level.
    sections.features.raiseTo(findContentLevel(sections));
    return NO_BYTES;
  }
  const attached = sections.createEmpty();
  attached.reset(attachment.state);
  const level = getSectionLevel(attachment.level, attached.access);
  const known = joinSections(
    splitSections(upload, (tag) => isKnown(tag, level)),
  );
  sections.reset(known);
  reduceToBackup(attached, createSelection({ selected: sections, attached }));
  const later = [...splitSections(attached.encode())]
    .filter(([tag]) => !isKnown(tag, level) && tag !== FEATURE_LEVEL);
  const state = concatBytes([known, joinSections(later)]);
  sections.reset(state);
  sections.features.raiseTo(findContentLevel(sections));
  return state.subarray(upload.length);
}

/** Returns the attachment of an encoded state and the level of its client, if any. */
function findAttachment(
  state: Uint8Array,
): { readonly level: number; readonly state: Uint8Array } | undefined {
  const leading = splitSections(state, (tag) => tag <= RESTORE);
  const { attachment } = decodeRestoreSection(leading);
  if (attachment.length === 0) return undefined;
  const reader = new ByteReader(attachment, "the attachment of a backup");
  return { level: reader.varint(), state: reader.rest() };
}

/** Returns a function that reports whether the client has selected a log. */
function createSelection(
  { selected, attached }: {
    readonly selected: Sections;
    readonly attached: Sections;
  },
): (logId: LogId) => boolean {
  // The default log always exists, but loses its cursors if it is not selected.
  const hasDefaultCursor = ({ cursors }: Sections): boolean =>
    [...cursors.values()].some(({ logId }) => logId === DEFAULT_LOG_ID);
  const hasDefaultLog = hasDefaultCursor(selected) ||
    !hasDefaultCursor(attached);
  return (logId) =>
    logId === DEFAULT_LOG_ID
      ? hasDefaultLog
      : selected.logs.name(logId) !== undefined;
}

/** Returns the lowest level at which a cluster can hold a state. */
function findContentLevel(sections: Sections): LevelVersion {
  const { logs, queues } = sections;
  const used = ALL_FEATURES.filter(({ section }) =>
    section !== undefined && toSectionBytes(sections.get(section)!).length > 0
  );
  const hasJobHistory = [...queues.values()].some(({ deletedCount, failed }) =>
    deletedCount > 0 || failed.values().some(({ reason }) => reason !== "")
  );
  const nameFeature = findStoredNameFeature(sections);
  if (nameFeature !== undefined) used.push(nameFeature);
  if (logs.ledgers.size > 0) used.push(FEATURES.ledgers);
  if (logs.hiddenCount > logs.ledgers.size) used.push(FEATURES.jobStores);
  if (hasJobHistory) used.push(FEATURES.jobHistory);
  if (sections.access.isGrantsOnly) used.push(FEATURES.grantsOnly);
  if (sections.queues.hasPrivateQueue) used.push(FEATURES.privateQueues);
  if ([...logs.ids()].some((id) => mayHaveGaps(logs.settings(id)!))) {
    used.push(FEATURES.packs);
  }
  if (hasQueueOrStreamWithGaps(sections)) used.push(FEATURES.queuesWithGaps);
  const usesHeadroom = COMMAND_TABLES.some((table) =>
    sections.getHoldings(table).total > TABLE_LIMITS[table]
  );
  if (usesHeadroom || queues.size > LEGACY_QUEUE_COUNT_MAX) {
    used.push(FEATURES.tableHeadroom);
  }
  if (queues.size > getCapacity(LEGACY_QUEUE_COUNT_MAX)) {
    used.push(FEATURES.manyQueues);
  }
  const levels = used.map(({ level }) => level);
  return getLevelVersion(Math.max(FEATURES.logs.level, ...levels));
}

/**
 * Returns the highest level whose sections a client receives outside the attachment. The
 * sections after access follow it there, because a restore appends them in tag order.
 */
function getSectionLevel(
  clientLevel: number,
  { isGrantsOnly }: { readonly isGrantsOnly: boolean },
): number {
  return isGrantsOnly && clientLevel < FEATURES.grantsOnly.level
    ? Math.min(clientLevel, FEATURES.access.level - 1)
    : clientLevel;
}

/** Reports whether a client of `level` knows a section. */
function isKnown(tag: SectionTag, level: number): boolean {
  if (tag <= RESTORE) return true;
  const feature = tag === FEATURE_LEVEL
    ? FEATURES.jobHistory
    : ALL_FEATURES.find(({ section }) => section === tag);
  return feature !== undefined && feature.level <= level;
}

function decodeRestoreSection(
  sections: ReadonlyMap<SectionTag, Uint8Array>,
): RestoreState {
  const { restored } = new Sections({});
  loadSection(restored, sections.get(RESTORE) ?? NO_BYTES);
  return restored;
}
