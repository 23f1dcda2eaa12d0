/**
 * Copies the offsets of consumer groups. Each offset of a group has its own phase:
 *
 *   behind    Its records are not copied yet, or an open transaction may replace it.
 *   current   The target has it. It follows the source, also backward.
 *   moved     Something else has committed or reset it on the target, which protects it.
 *
 * 1. The target never has a higher offset than the source until it has moved. One that is
 *    behind is stored as the end of the copied records, so that a consumer that starts too
 *    early repeats records, and skips none.
 * 2. The result is complete only if the target has an offset wherever the source has one,
 *    and the records from each offset on that has not moved.
 *    No consumer may have passed the source's offset from a start of its own choice.
 * 3. It is complete for the state topics of a Streams application only if that has stopped.
 */
import { isProglogError, type ProglogError } from "../../../../core/errors.ts";
import { listEnds } from "../../../../net/kafka_client/list_ends.ts";
import type { ClusterMetadata } from "../../../../net/kafka_client/types.ts";
import { formatNames } from "../../../text/names.ts";
import { findEarlyUse } from "./early_consumers.ts";
import { OtherTopics } from "./other_topics.ts";
import { formatReset, type Position } from "./positions.ts";
import {
  readGroups,
  type SourceGroup,
  type SourceOffset,
  toKey,
} from "./source_groups.ts";
import { StateOwners, STREAMS_TOPIC } from "./state_owners.ts";
import { KEEP_STREAMS, STREAMS_DIVERGED } from "./topic_messages.ts";
import type { Clusters, CopiedTopic, Problem } from "./types.ts";

/** A consumer group that has offsets in the copied topics. */
export interface CopiedGroup {
  readonly name: string;
  /** "behind" if one of its offsets is, or else "moved" if one of them has. */
  readonly state: "current" | "behind" | "moved";
  /** Whether it has members on the source, which must stop before it moves. */
  readonly hasMembers: boolean;
  /** Whether the source shows that its consumers have stopped. It cannot for `assign`. */
  readonly isStopped: boolean;
  /** The topics that it reads or, in Kafka Streams, owns, and that are not selected. */
  readonly otherTopics: readonly string[];
}

/** The result of one call of `copyGroups`. */
export interface CopiedGroups {
  readonly groups: CopiedGroup[];
  readonly problems: Problem[];
  /** The partitions in which each group of the source has an offset, by `toKey`. */
  readonly sourceOffsets: Map<string, Set<string>>;
  /** The topics in which an offset is behind. */
  readonly waitingTopics: Set<string>;
  /** The Streams applications that have processed input which the target has since deleted. */
  readonly irreplaceable: Set<string>;
  /** The reasons why some groups could not be read. They are expected to pass. */
  readonly outages: ProglogError[];
}

/** The last state that `copyGroups` observed of each source group, by name. */
export type GroupHistory = Map<string, Sighting>;

interface Sighting {
  readonly offsets: ReadonlyMap<string, number>;
  readonly isEmpty: boolean;
  /** Whether its offsets have changed while it had no members. */
  readonly commitsAlone: boolean;
}

/** An offset of the source, and the one that the target is to store for it. */
interface PlannedOffset extends SourceOffset {
  /** The offset for the target, or undefined if none is known to be safe. */
  readonly stored: number | undefined;
  /** Whether it is beyond the end of the source's partition. */
  readonly isBeyondEnd: boolean;
  /** Whether a consumer on the target reads the partition without an offset. */
  readonly isEarly: boolean;
  /** The records that the group has yet to read and that the target has deleted, if any. */
  readonly loss: Loss | undefined;
}

/** Records that the target has deleted. */
interface Loss {
  /** The phrase that names them. */
  readonly records: string;
  /** Whether the source has none of them. */
  readonly isFinal?: boolean;
  /** The position to which a reset accepts their loss. */
  readonly resetTo: Position["resetTo"];
}

/** A group of the source, with its offsets in the copied topics. */
interface PlannedGroup extends SourceGroup, Pick<CopiedGroup, "otherTopics"> {
  readonly planned: readonly PlannedOffset[];
  /** Whether it is a Streams application with state. */
  readonly hasState: boolean;
  /** The selected topics that hold its state. */
  readonly stateTopics: readonly string[];
  /** The partitions with records in which it has no offset, or one before the source's start. */
  readonly unplaced: readonly string[];
}

/** The target's response for one group. */
interface Outcome {
  readonly moved: ReadonlySet<PlannedOffset>;
  /** The offsets that a consumer has passed after it started without a copied one. */
  readonly passed?: readonly PlannedOffset[];
  readonly wasBehind: boolean;
  readonly error: string;
}

/** The notices for the groups of a protocol type. */
const NOTICES = new Map([
  ["share", "The progress of a share group cannot be copied"],
  ["streams", "On the target, the application needs group.protocol=classic"],
]);
const EMPTY_STATES = ["Empty", "Dead"];
const DIVERGED =
  "It has moved, but has members or other offsets on the source; stop any consumers there";
const STILL_RUNNING =
  "It is a Kafka Streams application, by the names of its topics, and still has members on the source. Stop it, and wait for their sessions to expire";
const OLD_AGENT =
  "Cannot add offsets to a group that is in use: upgrade the agents to 0.9.0, or set the offsets with `proglog groups reset`";

/** Returns the result of a copy that has found no groups. */
export function createCopiedGroups(): CopiedGroups {
  return {
    groups: [],
    problems: [],
    sourceOffsets: new Map(),
    waitingTopics: new Set(),
    irreplaceable: new Set(),
    outages: [],
  };
}

/** Copies the offsets that all groups have in `topics`. */
export async function copyGroups(
  clusters: Clusters,
  topics: readonly CopiedTopic[],
  { isDryRun, history = new Map() }: {
    readonly isDryRun: boolean;
    readonly history?: GroupHistory;
  },
): Promise<CopiedGroups> {
  const metadata = await clusters.source.fetchMetadata(clusters.signal);
  const copied = new Map(topics.map((topic) => [topic.name, topic]));
  const result = createCopiedGroups();
  const pages = await Array.fromAsync(readGroups(clusters, metadata));
  const owners = findStateOwners(pages);
  const otherTopics = new OtherTopics(clusters, metadata, owners);
  for (const page of pages) {
    if (isProglogError(page)) {
      result.outages.push(page);
      continue;
    }
    for (const { name, error, type, offsets } of page) {
      result.sourceOffsets.set(name, new Set(offsets.map(toKey)));
      addProblem(result, { name, message: error, isBlocking: true });
      // A share group shows no offsets, so it may read any topic.
      const isConcerned = type === "share" ||
        offsets.some(({ topic }) => copied.has(topic));
      if (isConcerned) addProblem(result, { name, message: NOTICES.get(type) });
    }
    const concerned = await planOffsets(
      clusters,
      { metadata, copied, owners },
      page,
    );
    for (const group of concerned.filter(({ hasState }) => hasState)) {
      if (await otherTopics.isIrreplaceable(group).catch(ignoreDenial)) {
        result.irreplaceable.add(group.name);
      }
    }
    const groups = concerned.filter(({ planned }) => planned.length > 0);
    const outcomes = await importGroups(clusters, groups, { isDryRun });
    const movedApplications = new Set(result.irreplaceable);
    for (const [index, group] of groups.entries()) {
      const outcome = outcomes[index]!;
      addGroup(result, { group, outcome, history });
      if (outcome.moved.size > 0) {
        if (group.hasState) movedApplications.add(group.name);
        continue;
      }
      const message = await otherTopics.checkObsoleteState(group.name);
      addProblem(result, { name: group.name, message, isBlocking: true });
    }
    for (const group of concerned) {
      const { name, state, stateTopics } = group;
      if (state === "" || EMPTY_STATES.includes(state)) {
        if (movedApplications.has(name)) continue;
        const message = await otherTopics.check(group).catch(ignoreDenial);
        addProblem(result, { name, message, isBlocking: true });
      } else if (stateTopics.length > 0) {
        for (const topic of stateTopics) result.waitingTopics.add(topic);
        addProblem(result, { name, message: STILL_RUNNING });
      }
    }
  }
  result.groups.sort((a, b) => a.name < b.name ? -1 : 1);
  return result;
}

/** Returns the owners of state topics, given the pages of `readGroups`. */
export function findStateOwners(
  pages: readonly (readonly SourceGroup[] | ProglogError)[],
): StateOwners {
  return new StateOwners(
    pages.flatMap((page) =>
      isProglogError(page) ? [] : page.map(({ name }) => name)
    ),
  );
}

/** Ignores the denial of a group, which its import reports. */
function ignoreDenial(error: unknown): undefined {
  if (!isProglogError(error, "permission_denied")) throw error;
}

/** Returns the groups that have offsets or state in the copied topics (invariant 1). */
async function planOffsets(
  { source, target, signal }: Clusters,
  { metadata, copied, owners }: {
    readonly owners: StateOwners;
    readonly metadata: ClusterMetadata;
    readonly copied: ReadonlyMap<string, CopiedTopic>;
  },
  groups: readonly SourceGroup[],
): Promise<PlannedGroup[]> {
  const isSelected = ({ topic }: SourceOffset): boolean => copied.has(topic);
  const getCopiedEnd = ({ topic, partition }: SourceOffset): number =>
    copied.get(topic)!.nextOffsets[partition] ?? -1;
  const ahead = groups.flatMap(({ offsets }) => offsets.filter(isSelected))
    .filter((item) => item.offset > getCopiedEnd(item));
  const partitions = [...new Map(ahead.map((it) => [toKey(it), it])).values()];
  const ends = await listEnds(source, metadata, partitions, { signal });
  const sourceEnds = new Map(ends.map((end, index) => [
    toKey(partitions[index]!),
    isProglogError(end) ? Infinity : end.endOffset,
  ]));
  const findStored = (item: SourceOffset): number | undefined => {
    const { topic, partition, offset } = item;
    const copiedEnd = getCopiedEnd(item);
    if (offset < 0 || copiedEnd < 0) return undefined;
    if (offset <= copiedEnd) return offset;
    // An offset beyond the source's end has no records to wait for.
    if (offset > sourceEnds.get(toKey(item))!) return offset;
    // The end of an unchecked partition may be lower than its start.
    return copied.get(topic)!.unchecked?.has(partition) ? undefined : copiedEnd;
  };
  const names = [...metadata.topics.keys()].filter((it) =>
    STREAMS_TOPIC.test(it)
  );
  const early = await findEarlyUse(
    target,
    groups.filter(({ offsets }) => offsets.some(isSelected)),
  );
  return groups.map((group) => {
    const states = names.filter((name) => owners.isStateOf(group.name, name));
    const others = new Set([
      ...group.offsets.filter((it) => !isSelected(it)).map((it) => it.topic),
      ...states.filter((name) => !copied.has(name)),
    ]);
    const planned = group.offsets.filter(isSelected)
      .map((item) => {
        const isEarly = early.get(group.name)?.has(toKey(item)) ??
          false;
        // Without an offset, the problem lasts until the consumer has stopped.
        const stored = isEarly ? undefined : findStored(item);
        const loss = findLoss(copied.get(item.topic)!, item);
        const isBeyondEnd =
          item.offset > (sourceEnds.get(toKey(item)) ?? Infinity);
        return { ...item, isEarly, isBeyondEnd, stored, loss };
      });
    const hasState = owners.hasState(
      group.name,
      states,
      (name) => group.offsets.some(({ topic }) => topic === name),
    );
    const unplaced = listUnplaced(planned, copied);
    return {
      ...group,
      planned,
      hasState,
      stateTopics: hasState ? states.filter((name) => copied.has(name)) : [],
      unplaced,
      otherTopics: [...others].sort(),
    };
  }).filter(({ planned, stateTopics }) =>
    planned.length + stateTopics.length > 0
  );
}

/** Returns the partitions of a group's topics in which its offset does not select a record. */
function listUnplaced(
  offsets: readonly SourceOffset[],
  copied: ReadonlyMap<string, CopiedTopic>,
): string[] {
  const byKey = new Map(offsets.map((item) => [toKey(item), item]));
  return [...new Set(offsets.map(({ topic }) => topic))].flatMap((topic) => {
    const { nextOffsets, deleted } = copied.get(topic)!;
    return nextOffsets.flatMap((end, partition) => {
      const start = deleted?.[partition]?.fromOffset;
      const key = toKey({ topic, partition });
      const { offset = -1, isStable = true } = byKey.get(key) ?? {};
      const isUnplaced = start !== undefined && isStable && offset < start &&
        start < end;
      return isUnplaced ? [key] : [];
    });
  });
}

/** Returns a notice if a consumer of a group that has not moved may skip records at its start. */
function describeUnplaced({ unplaced }: PlannedGroup): string | undefined {
  if (unplaced.length === 0) return undefined;
  const names = formatNames(unplaced, unplaced.length);
  return `It has no offset within the source's records in ${names}, so its consumers may apply auto.offset.reset there, as on Kafka. With \`earliest\` they skip no record that the target has`;
}

/** Returns a notice if a group that has not moved is beyond the end of a partition. */
function describeExceeded({ planned }: PlannedGroup): string | undefined {
  const keys = planned.filter(({ isBeyondEnd }) => isBeyondEnd).map(toKey);
  if (keys.length === 0) return undefined;
  const names = formatNames(keys, keys.length);
  return `Its offset is beyond the source's end in ${names}, so it skips new records if they arrive before its consumers start, as on Kafka. Reset it on the source, and copy again`;
}

/** Returns what a group would miss if it continued on the target. */
function findLoss(
  { deleted, targetStarts, expiredOffsets }: CopiedTopic,
  { partition, offset }: SourceOffset,
): Loss | undefined {
  const { fromOffset = 0, endOffset = 0 } = deleted?.[partition] ?? {};
  if (offset >= fromOffset && offset < endOffset) {
    return {
      records: `the source's records before ${endOffset}`,
      resetTo: "earliest",
    };
  }
  const targetStart = targetStarts?.[partition] ?? 0;
  if (offset >= fromOffset && offset < targetStart) {
    return {
      records: `its own records before ${targetStart}`,
      resetTo: "earliest",
      isFinal: true,
    };
  }
  const expiredOffset = expiredOffsets?.[partition] ?? -1;
  // A group that has read nothing has no value that a tombstone must delete.
  if (offset <= 0 || offset > expiredOffset) return undefined;
  const records = `records up to the tombstone at offset ${expiredOffset}`;
  return { records, resetTo: offset };
}

/** Imports groups. A denial rejects a whole request, so it then tries each group alone. */
async function importGroups(
  clusters: Clusters,
  groups: readonly PlannedGroup[],
  { isDryRun }: { readonly isDryRun: boolean },
): Promise<Outcome[]> {
  if (groups.length === 0) return [];
  const sent = groups.map(({ planned }) =>
    planned.filter(({ stored }) => stored !== undefined)
  );
  const requests = groups.map(({ name }, index) => ({
    name,
    offsets: sent[index]!.map(({ topic, partition, stored, ...source }) => ({
      topic,
      partition,
      offset: BigInt(stored!),
      metadata: stored === source.offset ? source.metadata : "",
    })),
  }));
  try {
    const { results } = await clusters.target.groups
      .importOffsets({ groups: requests, dryRun: isDryRun });
    return await Promise.all(results.map((result, index) => {
      const [{ name }, offsets] = [groups[index]!, sent[index]!];
      const { isUsed, isMoved, wasBehind, isMovedBehind, error } = result;
      if (isUsed && isMoved.length < offsets.length) {
        return checkUsedGroup(clusters, { name, offsets, wasBehind });
      }
      const moved = new Set(offsets.filter((_, n) => isMoved[n]));
      const passed = offsets.filter((_, n) => result.isPassed[n]);
      return { moved, passed, wasBehind: isMovedBehind, error };
    }));
  } catch (error) {
    if (!isProglogError(error, "permission_denied")) throw error;
    if (groups.length === 1) {
      return [{ moved: new Set(), wasBehind: false, error: error.message }];
    }
    const each = groups.map((it) => importGroups(clusters, [it], { isDryRun }));
    return (await Promise.all(each)).flat();
  }
}

/** Returns the outcome for an agent before 0.9.0, which leaves all of a used group alone. */
async function checkUsedGroup(
  { target }: Clusters,
  { name, offsets, wasBehind }: {
    readonly name: string;
    readonly offsets: readonly PlannedOffset[];
    readonly wasBehind: boolean;
  },
): Promise<Outcome> {
  const { topics } = await target.groups.describe(name);
  const isMissing = offsets.some(({ topic, partition }) =>
    topics.find((it) => it.topic === topic)?.partitions[partition]
      ?.committedOffset === undefined
  );
  const error = isMissing ? OLD_AGENT : "";
  return { moved: new Set(offsets), wasBehind, error };
}

/** Adds the state and the problems of a group to a result. */
function addGroup(
  result: CopiedGroups,
  { group, outcome: { moved, passed = [], wasBehind, error }, history }: {
    readonly group: PlannedGroup;
    readonly outcome: Outcome;
    readonly history: GroupHistory;
  },
): void {
  const { name, type, state: sourceState, planned } = group;
  const { changed, sighting } = recordSighting(history, group);
  const hasMembers = sourceState !== "" && !sighting.isEmpty;
  // Consumers that use `assign` never join, so only their commits show them.
  const isStopped = sighting.isEmpty && type !== "" && !sighting.commitsAlone;
  const waiting = planned.filter((item) =>
    !moved.has(item) && (item.stored !== item.offset || !item.isStable)
  );
  for (const { topic } of waiting) result.waitingTopics.add(topic);
  addProblem(result, { name, message: error, isBlocking: true });
  // An offset that is not sent to the target may have moved there, so its loss is unknown.
  const overtaken = planned.find((item) =>
    !moved.has(item) && item.stored !== undefined && item.loss !== undefined
  );
  const message = overtaken && describeOvertaken(name, overtaken);
  addProblem(result, { name, message, isBlocking: true });
  addProblem(result, { name, message: describeEarly(group), isBlocking: true });
  addProblem(result, { name, message: describeOtherTopics(group) });
  if (moved.size === 0) {
    addProblem(result, { name, message: describeUnplaced(group) });
    addProblem(result, { name, message: describeExceeded(group) });
  }
  if (!group.hasState) {
    const message = describePassed(name, passed);
    addProblem(result, { name, message, isBlocking: true });
  }
  // Its members on the source may read topics that have yet to move.
  const movedTopics = new Set([...moved].map(({ topic }) => topic));
  const isWhollyMoved = group.offsets.every((it) => movedTopics.has(it.topic));
  const hasRun = wasBehind || changed.some((item) => moved.has(item));
  if ((hasRun || passed.length > 0) && group.hasState) {
    const message = result.irreplaceable.has(name)
      ? `It is a Kafka Streams application that has run on both clusters. ${KEEP_STREAMS}`
      : STREAMS_DIVERGED;
    addProblem(result, { name, message, isBlocking: true });
  } else if (hasRun || (hasMembers && isWhollyMoved)) {
    addProblem(result, { name, message: DIVERGED });
  }
  let state: CopiedGroup["state"] = moved.size > 0 ? "moved" : "current";
  if (error !== "" || waiting.length > 0 || overtaken) state = "behind";
  result.groups.push({
    name,
    state,
    hasMembers,
    isStopped,
    otherTopics: group.otherTopics,
  });
}

/** Returns a notice if a group uses topics that are not selected. */
function describeOtherTopics(
  { otherTopics }: PlannedGroup,
): string | undefined {
  if (otherTopics.length === 0) return undefined;
  const names = formatNames(otherTopics, otherTopics.length);
  return `It also uses ${names}, which this run does not check. Move a consumer only when all of its topics have been copied since it stopped`;
}

/** Returns a problem if consumers of a group have started on the target without an offset. */
function describeEarly({ name, planned }: PlannedGroup): string | undefined {
  const commands = planned.filter(({ isEarly }) => isEarly)
    .map((item) => formatReset({ ...item, name, resetTo: item.offset }));
  if (commands.length === 0) return undefined;
  return `Its consumers have started on the target without an offset, so they may skip records. Stop them, and run ${
    commands.join(" and ")
  }`;
}

/** Returns a problem if a group has committed on the target before its offsets were copied. */
function describePassed(
  name: string,
  passed: readonly PlannedOffset[],
): string | undefined {
  if (passed.length === 0) return undefined;
  const commands = passed
    .map((item) => formatReset({ ...item, name, resetTo: item.stored! }));
  return `Its consumers started on the target before its offsets were copied, so they may have skipped records. Stop them, and run ${
    commands.join(" and ")
  }. If they began at the earliest offset, reset it to its present offsets instead`;
}

function describeOvertaken(name: string, item: PlannedOffset): string {
  const { records, resetTo, isFinal } = item.loss!;
  const remedy = isFinal ? "Skip" : "Let it read them on the source, or skip";
  const reset = formatReset({ ...item, name, resetTo });
  return `It is at offset ${item.offset} of ${
    toKey(item)
  }, but the target has deleted ${records}. ${remedy} all that the target has deleted with ${reset}`;
}

/** Adds a group to the history, and returns the offsets that have changed since the last call. */
function recordSighting(
  history: GroupHistory,
  { name, state, planned }: PlannedGroup,
): { changed: PlannedOffset[]; sighting: Sighting } {
  const previous = history.get(name);
  const changed = planned.filter((item) =>
    (previous?.offsets.get(toKey(item)) ?? item.offset) !== item.offset
  );
  const isEmpty = EMPTY_STATES.includes(state);
  const wasAlone = isEmpty && previous?.isEmpty === true;
  const sighting = {
    offsets: new Map(planned.map((item) => [toKey(item), item.offset])),
    isEmpty,
    commitsAlone: wasAlone && (previous.commitsAlone || changed.length > 0),
  };
  history.set(name, sighting);
  return { changed, sighting };
}

function addProblem(
  { problems }: CopiedGroups,
  { name, message, isBlocking = false }: {
    readonly name: string;
    readonly message: string | undefined;
    readonly isBlocking?: boolean;
  },
): void {
  if (message) problems.push({ kind: "group", name, message, isBlocking });
}
