/**
 * Copies the offsets of consumer groups. Each offset of a group has its own phase:
 *
 *   behind    Its records are not copied yet, or an open transaction may replace it.
 *   current   The target has it. It follows the source, also backward.
 *   moved     Something else has committed or reset it on the target, which protects it.
 *             The other offsets of its topic then follow the source only backward.
 *
 * 1. The target never has a higher offset than the source until it has moved. One that is
 *    behind is stored as the end of the records that are known to be equal, also during a
 *    conflict. A consumer that starts too early therefore repeats records, and skips none.
 * 2. The result is complete only if the target has an offset wherever the source has one,
 *    and the records from each offset on that has not moved.
 *    No consumer may have passed the source's offset from a start of its own choice.
 *    No offset may be beyond a truncation that its leader epoch reveals.
 * 3. It is complete for the state topics of a Streams application only if that has stopped,
 *    and for its inputs only if the target has no older copy of its other topics.
 * 4. An offset is stored only in the log that was compared, not in a new one of its name.
 * 5. A Streams application that has started on the target gets no input that it has processed
 *    on the source. Its offsets could not show later that it has processed that input twice.
 * 6. A topic gets no records while a moved offset beyond its end would skip some of them.
 */
import { isProglogError, type ProglogError } from "../../../../core/errors.ts";
import { describeKafkaPartition } from "../../../../core/text/vocabulary.ts";
import type { ClusterMetadata } from "../../../../net/kafka_client/types.ts";
import { findEarlyInputs, findOffsetsBeyondEnd } from "./early_consumers.ts";
import {
  COMMITS_ALONE,
  describeEarly,
  describeExceeded,
  describeOtherTopics,
  describeOvertaken,
  describePassed,
  describeShareGroup,
  describeSkipping,
  describeTruncated,
  describeUncommitted,
  describeUnplaced,
  describeUnplacedLoss,
  DIVERGED,
  GRANT_GROUP,
  IN_TRANSACTION,
  STILL_RUNNING,
  STREAMS_PROTOCOL,
} from "./group_messages.ts";
import {
  type PlannedGroup,
  type PlannedOffset,
  planOffsets,
} from "./offset_plan.ts";
import { OtherTopics } from "./other_topics.ts";
import { describeLeader } from "./partition_copy.ts";
import { findOffset, ignoreDenial, readPositions } from "./readers.ts";
import {
  isEmptyState,
  readGroups,
  type SourceGroup,
  toKey,
} from "./source_groups.ts";
import { IS_STREAMS, StateOwners } from "./state_owners.ts";
import {
  formatDiverged,
  formatEarlyStart,
  formatNewerState,
  formatOlderState,
  KEEP_STREAMS,
} from "./streams_messages.ts";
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
  /** The offsets of the source's groups, by group and `toKey`. */
  readonly sourceOffsets: Map<string, Map<string, number>>;
  /** The offsets that early consumers have passed on the target, by group and `toKey`. */
  readonly passedOffsets: Map<string, Map<string, number>>;
  /** The Streams applications that own the state topics. */
  readonly owners: StateOwners;
  /** The topics in which an offset is behind. */
  readonly waitingTopics: Set<string>;
  /** The topics that must get no records, each with the group that would repeat or skip them. */
  readonly heldTopics: Map<string, string>;
  /** The Streams applications that have processed input which the target has since deleted. */
  readonly irreplaceable: Set<string>;
  /** The groups that have committed on the target, even if one of their offsets is behind. */
  readonly movedGroups: Set<string>;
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

/** The state of one call of `copyGroups`. */
interface Pass {
  readonly clusters: Clusters;
  readonly otherTopics: OtherTopics;
  readonly history: GroupHistory;
  readonly isDryRun: boolean;
  readonly result: CopiedGroups;
}

/** The target's response for one group. */
interface Outcome {
  readonly moved: ReadonlySet<PlannedOffset>;
  /** The offsets that a consumer has passed after it started without a copied one. */
  readonly passed?: readonly PlannedOffset[];
  /** Whether the group is in use on the target, in any topic. */
  readonly isUsed?: boolean;
  readonly wasBehind: boolean;
  readonly error: string;
}

/** Returns the result of a copy that has found no groups. */
export function createCopiedGroups(owners = new StateOwners()): CopiedGroups {
  return {
    groups: [],
    problems: [],
    sourceOffsets: new Map(),
    passedOffsets: new Map(),
    owners,
    waitingTopics: new Set(),
    heldTopics: new Map(),
    irreplaceable: new Set(),
    movedGroups: new Set(),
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
  const { source, signal } = clusters;
  const pages = await Array.fromAsync(
    readGroups(clusters, await source.fetchMetadata(signal)),
  );
  // Only metadata that is newer than the offsets shows to which records they refer.
  const metadata = await source.fetchMetadata(signal);
  const copied = new Map(
    topics.map((topic) => [topic.name, distrustChanges(topic, metadata)]),
  );
  const owners = findStateOwners(pages);
  const result = createCopiedGroups(owners);
  const otherTopics = new OtherTopics(clusters, metadata, owners);
  for (const page of pages) {
    if (isProglogError(page)) {
      result.outages.push(page);
      continue;
    }
    for (const group of page) addSourceGroup(result, group, copied);
    const scope = { metadata, copied, owners };
    const planned = await planOffsets(clusters, scope, page);
    await copyPlanned(
      { clusters, otherTopics, history, isDryRun, result },
      planned,
    );
  }
  result.groups.sort((a, b) => a.name < b.name ? -1 : 1);
  return result;
}

/**
 * Returns a topic in which no record counts as equal if its partition has a new leader on
 * the source. That leader may have truncated the records since they were compared.
 */
function distrustChanges(
  topic: CopiedTopic,
  metadata: ClusterMetadata,
): CopiedTopic {
  const { name, leaders, nextOffsets, equalEnds = nextOffsets } = topic;
  if (leaders === undefined) return topic;
  const isUnchanged = (partition: number): boolean =>
    leaders[partition] === describeLeader(metadata.topics.get(name), partition);
  return {
    ...topic,
    equalEnds: equalEnds.map((end, partition) =>
      isUnchanged(partition) ? end : -1
    ),
  };
}

/** Records the offsets of a group, and what prevents or limits its copy. */
function addSourceGroup(
  result: CopiedGroups,
  group: SourceGroup,
  copied: ReadonlyMap<string, CopiedTopic>,
): void {
  const { name, error, type, state, offsets } = group;
  result.sourceOffsets.set(
    name,
    new Map(offsets.map((it) => [toKey(it), it.offset])),
  );
  const remedy = error?.endsWith("AUTHORIZATION_FAILED") ? GRANT_GROUP : "";
  addProblem(result, {
    name,
    message: error && error + remedy,
    isBlocking: true,
  });
  if (type === "share") {
    addProblem(result, { name, message: describeShareGroup(group, copied) });
  }
  if (type === "streams" && offsets.some(({ topic }) => copied.has(topic))) {
    addProblem(result, { name, message: STREAMS_PROTOCOL });
  }
  if (type === "consumer" && !error && isRunning(state)) {
    addProblem(result, { name, message: describeUncommitted(group, copied) });
  }
}

/** Reports whether the state of a group shows that it has members. */
function isRunning(state: string): boolean {
  return state !== "" && !isEmptyState(state);
}

/** Imports the offsets of some groups, and adds their states and problems to the result. */
async function copyPlanned(
  pass: Pass,
  planned: readonly PlannedGroup[],
): Promise<void> {
  const { clusters, otherTopics, history, isDryRun, result } = pass;
  for (const group of planned.filter(({ hasState }) => hasState)) {
    if (await otherTopics.isIrreplaceable(group).catch(ignoreDenial)) {
      result.irreplaceable.add(group.name);
    }
  }
  const groups = planned.filter((group) => group.planned.length > 0);
  const outcomes = await importGroups(clusters, groups, { isDryRun });
  for (const [index, group] of groups.entries()) {
    const outcome = outcomes[index]!;
    const hasMoved = await isGroupMoved(pass, group, outcome);
    addGroup(result, { group, outcome, history, hasMoved });
    if (hasMoved) await checkMoved(pass, group);
    else await checkUnmoved(pass, group);
    await holdSkippedTopics(pass, group, outcome);
    if (group.hasState) await holdInputs(pass, group, outcome);
    if (hasMoved) result.movedGroups.add(group.name);
  }
  for (const group of planned) {
    const { name, state } = group;
    // `addGroup` has noted this for the groups with offsets in the selected topics.
    if (group.planned.length === 0) {
      addProblem(result, { name, message: describeOtherTopics(group) });
    }
    if (group.hasState) await checkOwnState(pass, group);
    if (isRunning(state) && !group.hasState) continue;
    const hasMoved = result.movedGroups.has(name);
    const staleness = result.irreplaceable.has(name)
      ? undefined
      : await otherTopics.check(group, { hasMoved }).catch(ignoreDenial);
    if (isRunning(state)) awaitStop(result, group, { isStale: !!staleness });
    else addProblem(result, { name, message: staleness, isBlocking: true });
  }
}

/** Reports whether a group has moved, even if only in a partition in which the source has no offset. */
async function isGroupMoved(
  { otherTopics }: Pass,
  { name, planned }: PlannedGroup,
  { moved, isUsed }: Outcome,
): Promise<boolean> {
  if (moved.size > 0) return true;
  if (!isUsed) return false;
  const topics = new Set(planned.map(({ topic }) => topic));
  return await otherTopics.hasCommitted(name, topics);
}

/**
 * Holds back the topics of a Streams application that runs on the source (invariant 3).
 * `isStale` says that an earlier run has copied other topics of it, which are now out of date.
 */
function awaitStop(
  result: CopiedGroups,
  { name, stateTopics, planned }: PlannedGroup,
  { isStale }: { readonly isStale: boolean },
): void {
  const inputs = isStale ? planned.map(({ topic }) => topic) : [];
  const topics = [...stateTopics, ...inputs];
  for (const topic of topics) result.waitingTopics.add(topic);
  if (topics.length > 0) addProblem(result, { name, message: STILL_RUNNING });
}

/** Holds back the inputs of a Streams application that has started too early (invariant 5). */
async function holdInputs(
  { clusters: { target }, result }: Pass,
  group: PlannedGroup,
  { moved }: Outcome,
): Promise<void> {
  const { name, planned } = group;
  const offsets = planned.filter(({ stored = Infinity, offset }) =>
    stored < offset
  );
  const topics = await findEarlyInputs(target, { name, offsets }, moved).catch(
    ignoreDenial,
  ) ?? [];
  for (const topic of topics) result.heldTopics.set(topic, name);
  if (topics.length === 0) return;
  const message = formatEarlyStart(group);
  addProblem(result, { name, message, isBlocking: true });
}

/** Holds back the topics in which a group is beyond records that are not copied (invariant 6). */
async function holdSkippedTopics(
  { clusters: { target }, result }: Pass,
  { name }: PlannedGroup,
  { moved }: Outcome,
): Promise<void> {
  const unread =
    await findOffsetsBeyondEnd(target, name, moved).catch(ignoreDenial) ?? [];
  for (const { topic } of unread) result.heldTopics.set(topic, name);
  addProblem(result, {
    name,
    message: describeSkipping(name, unread),
    isBlocking: true,
  });
}

/** Reports what the consumers of a group would meet at their first start on the target. */
async function checkUnmoved(
  { clusters, otherTopics, result }: Pass,
  group: PlannedGroup,
): Promise<void> {
  const { name, planned, unplaced } = group;
  const positions = unplaced.length === 0
    ? []
    : await readPositions(clusters.target, name).catch(ignoreDenial) ?? [];
  // An offset that only the target still has takes the place of auto.offset.reset.
  const onSource = new Set(planned.map(toKey));
  const open = unplaced.filter((it) =>
    onSource.has(toKey(it)) || findOffset(positions, it) === undefined
  );
  addProblem(result, {
    name,
    message: describeUnplaced(open.map(describeKafkaPartition)),
  });
  // `addGroup` reports the loss of an offset that the source has.
  const lossy = open.filter((it) => it.hasLoss && !onSource.has(toKey(it)));
  const loss = describeUnplacedLoss(name, lossy);
  addProblem(result, { name, message: loss, isBlocking: true });
  addProblem(result, { name, message: describeExceeded(group) });
  const message = await otherTopics.checkObsoleteState(name);
  addProblem(result, { name, message, isBlocking: true });
}

/** Reports the partitions, such as new ones, in which a moved group has no offset on either side. */
async function checkMoved(
  { clusters, result }: Pass,
  { name, unplaced }: PlannedGroup,
): Promise<void> {
  if (unplaced.length === 0) return;
  const positions = await readPositions(clusters.target, name);
  const missing = unplaced.filter((it) =>
    findOffset(positions, it) === undefined
  );
  addProblem(result, {
    name,
    message: describeUnplaced(missing.map(describeKafkaPartition)),
  });
}

/** Reports an application whose state and offsets on the target are from different times. */
async function checkOwnState(
  { otherTopics, result }: Pass,
  group: PlannedGroup,
): Promise<void> {
  const older = await otherTopics.listOlderState(group).catch(ignoreDenial);
  const newer = await otherTopics.listNewerState(group).catch(ignoreDenial);
  for (
    const message of [
      formatOlderState(group, older ?? []),
      formatNewerState(group, newer ?? []),
    ]
  ) {
    addProblem(result, { name: group.name, message, isBlocking: true });
  }
}

/** Returns the owners of state topics, given the pages of `readGroups`. */
export function findStateOwners(
  pages: readonly (readonly SourceGroup[] | ProglogError)[],
): StateOwners {
  return new StateOwners(
    pages.flatMap((page) => isProglogError(page) ? [] : page),
  );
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
      expectLogId: source.logId,
      metadata: stored === source.offset ? source.metadata : "",
    })),
  }));
  try {
    const { results } = await clusters.target.groups
      .importOffsets({ groups: requests, dryRun: isDryRun });
    return results.map((result, index) => {
      const offsets = sent[index]!;
      const { isUsed, isMoved, isMovedBehind, error } = result;
      const moved = new Set(offsets.filter((_, n) => isMoved[n]));
      const passed = offsets.filter((_, n) => result.isPassed[n]);
      return { moved, passed, isUsed, wasBehind: isMovedBehind, error };
    });
  } catch (error) {
    if (!isProglogError(error, "permission_denied")) throw error;
    if (groups.length === 1) {
      return [{ moved: new Set(), wasBehind: false, error: error.message }];
    }
    const each = groups.map((it) => importGroups(clusters, [it], { isDryRun }));
    return (await Promise.all(each)).flat();
  }
}

/** Adds the state and the problems of a group to a result. */
function addGroup(
  result: CopiedGroups,
  {
    group,
    outcome: { moved, passed = [], wasBehind, error },
    history,
    hasMoved,
  }: {
    readonly group: PlannedGroup;
    readonly outcome: Outcome;
    readonly history: GroupHistory;
    readonly hasMoved: boolean;
  },
): void {
  const { name, type, state: sourceState, planned } = group;
  const { changed, sighting } = recordSighting(history, group);
  const hasMembers = isRunning(sourceState);
  // Consumers that use `assign` never join, so only their commits show them.
  const isStopped = sighting.isEmpty && type !== "" && !sighting.commitsAlone;
  const waiting = planned.filter((item) =>
    !moved.has(item) && (item.stored !== item.offset || !item.isStable)
  );
  for (const { topic } of waiting) result.waitingTopics.add(topic);
  addProblem(result, { name, message: error, isBlocking: true });
  // An offset that is not sent to the target may have moved there, so its loss is unknown.
  const overtaken = planned.filter((item) =>
    !moved.has(item) && item.stored !== undefined && item.loss !== undefined
  );
  const message = describeOvertaken(name, overtaken);
  addProblem(result, { name, message, isBlocking: true });
  addProblem(result, { name, message: describeEarly(group), isBlocking: true });
  const truncation = describeTruncated(name, waiting);
  addProblem(result, { name, message: truncation, isBlocking: true });
  addProblem(result, { name, message: describeOtherTopics(group) });
  if (waiting.some(({ isStable }) => !isStable)) {
    addProblem(result, { name, message: IN_TRANSACTION });
  }
  if (sighting.commitsAlone && type !== "" && !hasMoved) {
    addProblem(result, { name, message: COMMITS_ALONE });
  }
  if (passed.length > 0) {
    result.passedOffsets.set(
      name,
      new Map(passed.map((item) => [toKey(item), item.stored!])),
    );
  }
  if (!group.hasState) {
    const message = describePassed(group, passed);
    addProblem(result, { name, message, isBlocking: true });
  }
  // Its members on the source may read topics that have yet to move.
  const movedTopics = new Set([...moved].map(({ topic }) => topic));
  const isWhollyMoved = group.offsets.every((it) => movedTopics.has(it.topic));
  const hasRun = wasBehind || changed.some((item) => moved.has(item));
  if ((hasRun || passed.length > 0) && group.hasState) {
    const message = result.irreplaceable.has(name)
      ? `${IS_STREAMS}. It has run on both clusters. ${KEEP_STREAMS}`
      : formatDiverged(group);
    addProblem(result, { name, message, isBlocking: true });
  } else if (hasRun || (hasMembers && isWhollyMoved)) {
    addProblem(result, { name, message: DIVERGED });
  }
  let state: CopiedGroup["state"] = hasMoved ? "moved" : "current";
  if (error !== "" || waiting.length + overtaken.length > 0) state = "behind";
  result.groups.push({
    name,
    state,
    hasMembers,
    isStopped,
    otherTopics: group.otherTopics,
  });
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
  const isEmpty = isEmptyState(state);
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
