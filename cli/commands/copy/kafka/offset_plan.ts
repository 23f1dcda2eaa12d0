/**
 * Decides which offset the target is to store for each offset of the source's groups. It
 * changes nothing. The invariants are those of groups.ts.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import { listEpochEnds } from "../../../../net/kafka_client/epoch_ends.ts";
import { getLeaderEpoch } from "../../../../net/kafka_client/leaders.ts";
import { listEnds } from "../../../../net/kafka_client/list_ends.ts";
import type {
  ClusterMetadata,
  TopicPartition,
} from "../../../../net/kafka_client/types.ts";
import { findEarlyUse } from "./early_consumers.ts";
import type { Position } from "./positions.ts";
import { ignoreDenial, readPositions } from "./readers.ts";
import { type SourceGroup, type SourceOffset, toKey } from "./source_groups.ts";
import { type StateOwners, STREAMS_TOPIC } from "./state_owners.ts";
import type { Clusters, CopiedTopic } from "./types.ts";

/** An offset of the source, and the one that the target is to store for it. */
export interface PlannedOffset extends SourceOffset {
  /** The offset for the target, or undefined if the target is to keep its own. */
  readonly stored: number | undefined;
  /** The ID of the target's log for which `stored` is valid, or 0 for any. */
  readonly logId: number;
  /** Whether it is beyond the end of the source's partition. */
  readonly isBeyondEnd: boolean;
  /**
   * The offset, or the lower one at which the source has since lost the records that the
   * group had read. It is -1 while the source cannot tell.
   */
  readonly validOffset: number;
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

/** A partition in which the offset of a group selects no record. */
export interface UnplacedPartition extends TopicPartition {
  /** Whether the target has deleted records that the source still has. */
  readonly hasLoss: boolean;
}

/** A group of the source, with its offsets in the copied topics. */
export interface PlannedGroup extends SourceGroup {
  /** The topics that it reads or, in Kafka Streams, owns, and that are not selected. */
  readonly otherTopics: readonly string[];
  readonly planned: readonly PlannedOffset[];
  /** Whether it is a Streams application with state. */
  readonly hasState: boolean;
  /** The topics of the source whose names mark them as its own, as in Kafka Streams. */
  readonly internalTopics: readonly string[];
  /** The selected topics that hold its state. */
  readonly stateTopics: readonly string[];
  /** The partitions in which it has no offset, or one before the source's start. */
  readonly unplaced: readonly UnplacedPartition[];
}

/** The topics against which the offsets are planned. */
export interface PlanScope {
  readonly metadata: ClusterMetadata;
  /** The selected topics, by name. */
  readonly copied: ReadonlyMap<string, CopiedTopic>;
  readonly owners: StateOwners;
}

/** Returns the groups that have offsets or state in the copied topics. */
export async function planOffsets(
  clusters: Clusters,
  scope: PlanScope,
  groups: readonly SourceGroup[],
): Promise<PlannedGroup[]> {
  const { metadata, copied, owners } = scope;
  const isSelected = ({ topic }: SourceOffset): boolean => copied.has(topic);
  const selected = groups.flatMap(({ offsets }) => offsets.filter(isSelected));
  const sourceEnds = await readSourceEnds(clusters, scope, selected);
  const epochEnds = await readEpochEnds(clusters, metadata, selected);
  const early = await findEarlyUse(
    clusters.target,
    groups.filter(({ offsets }) => offsets.some(isSelected)),
  );
  const streamsTopics = [...metadata.topics.keys()].filter((name) =>
    STREAMS_TOPIC.test(name)
  );
  const plans = groups.map((group): PlannedGroup => {
    const planned = group.offsets.filter(isSelected).map((item) =>
      planOffset(copied.get(item.topic)!, {
        ...item,
        validOffset: Math.min(item.offset, epochEnds.get(item) ?? Infinity),
        isEarly: early.get(group.name)?.has(toKey(item)) ?? false,
        isBeyondEnd: item.offset > (sourceEnds.get(toKey(item)) ?? Infinity),
      })
    );
    const { internalTopics } = owners.describe(group.name, streamsTopics);
    const hasState = owners.hasState(
      group.name,
      internalTopics,
      (name) => group.offsets.some(({ topic }) => topic === name),
    );
    const used = new Set([
      ...group.offsets.map(({ topic }) => topic),
      ...internalTopics,
    ]);
    return {
      ...group,
      planned,
      hasState,
      internalTopics,
      stateTopics: hasState
        ? internalTopics.filter((name) => copied.has(name))
        : [],
      unplaced: listUnplaced(planned, copied),
      otherTopics: [...used].filter((name) => !copied.has(name)).sort(),
    };
  }).filter(({ planned, stateTopics }) =>
    planned.length + stateTopics.length > 0
  );
  return await Promise.all(
    plans.map((group) => keepFasterOffsets(clusters, copied, group)),
  );
}

/**
 * Returns a plan that keeps the higher offsets which a faster copy has stored. A partition
 * with a conflict is exempt, because its offset may be beyond the equal records.
 */
async function keepFasterOffsets(
  { target }: Clusters,
  copied: PlanScope["copied"],
  group: PlannedGroup,
): Promise<PlannedGroup> {
  const isLagging = (item: PlannedOffset): boolean =>
    (item.stored ?? Infinity) < item.validOffset &&
    !copied.get(item.topic)!.differing?.has(item.partition);
  if (!group.planned.some(isLagging)) return group;
  const positions = await readPositions(target, group.name).catch(ignoreDenial);
  const planned = group.planned.map((item) => {
    const { committedOffset = -1, nextOffset = 0 } =
      positions?.find(({ topic }) => topic === item.topic)
        ?.partitions[item.partition] ?? {};
    const isAhead = isLagging(item) && committedOffset > item.stored! &&
      committedOffset <= Math.min(item.validOffset, nextOffset);
    return isAhead ? { ...item, stored: undefined } : item;
  });
  return { ...group, planned };
}

/** Returns the source's end of each partition in which an offset is beyond the copied records. */
async function readSourceEnds(
  { source, signal }: Clusters,
  { metadata, copied }: PlanScope,
  offsets: readonly SourceOffset[],
): Promise<Map<string, number>> {
  const ahead = offsets.filter(({ topic, partition, offset }) =>
    offset > (copied.get(topic)!.nextOffsets[partition] ?? -1)
  );
  const partitions = [...new Map(ahead.map((it) => [toKey(it), it])).values()];
  const ends = await listEnds(source, metadata, partitions, { signal });
  return new Map(ends.map((end, index) => [
    toKey(partitions[index]!),
    isProglogError(end) ? Infinity : end.endOffset,
  ]));
}

/**
 * Returns the end of the leader epoch of each offset from an earlier epoch, or -1 during an
 * outage. Kafka's Java consumer finds a truncation in this way, and continues at that end.
 */
async function readEpochEnds(
  { source, signal }: Clusters,
  metadata: ClusterMetadata,
  offsets: readonly SourceOffset[],
): Promise<Map<SourceOffset, number>> {
  const earlier = offsets.filter((item) =>
    item.leaderEpoch >= 0 && item.leaderEpoch < getLeaderEpoch(metadata, item)
  );
  const result = new Map<SourceOffset, number>();
  for (
    const [leaderEpoch, items] of Map.groupBy(earlier, (it) => it.leaderEpoch)
  ) {
    const partitions = new Map(items.map((item) => [toKey(item), item]));
    const options = { leaderEpoch, signal };
    const ends = await listEpochEnds(
      source,
      metadata,
      [...partitions.values()],
      options,
    );
    const byKey = new Map(
      partitions.keys().map((key, index) => [key, ends[index]!]),
    );
    for (const item of items) {
      const end = byKey.get(toKey(item))!;
      // A source that does not support the request cannot tell its consumers either.
      if (isProglogError(end) && isOutage(end)) result.set(item, -1);
      if (!isProglogError(end) && end >= 0) result.set(item, end);
    }
  }
  return result;
}

function planOffset(
  topic: CopiedTopic,
  item: Omit<PlannedOffset, "stored" | "logId" | "loss">,
): PlannedOffset {
  // An early consumer gets no offset, so that its problem lasts until it has stopped.
  const stored = item.isEarly ? undefined : findStored(topic, item);
  const logId = topic.logIds?.[item.partition] ?? 0;
  return { ...item, stored, logId, loss: findLoss(topic, item) };
}

/** Returns the highest offset that skips no record on the target (invariant 1). */
function findStored(
  { nextOffsets, equalEnds = nextOffsets, targetStarts, unchecked }:
    CopiedTopic,
  { partition, validOffset: offset, isBeyondEnd }: Pick<
    PlannedOffset,
    "partition" | "validOffset" | "isBeyondEnd"
  >,
): number | undefined {
  const copiedEnd = nextOffsets[partition] ?? -1;
  const equalEnd = Math.min(copiedEnd, equalEnds[partition] ?? -1);
  if (offset < 0 || equalEnd < 0) return undefined;
  if (offset <= equalEnd) return offset;
  // An offset beyond the source's end has no records to wait for, unless the target has others.
  const mayDiffer = equalEnd < copiedEnd || unchecked?.has(partition);
  if (isBeyondEnd && !mayDiffer) return offset;
  // Before the target's start, a consumer would apply auto.offset.reset.
  return Math.min(offset, Math.max(equalEnd, targetStarts?.[partition] ?? 0));
}

/** Returns what a group would miss if it continued on the target. */
function findLoss(
  { deleted, targetStarts, expiredOffsets }: CopiedTopic,
  { partition, offset }: SourceOffset,
): Loss | undefined {
  const { fromOffset = 0, endOffset = 0 } = deleted?.[partition] ?? {};
  // A group before the source's start could still read them there.
  if (offset >= 0 && Math.max(offset, fromOffset) < endOffset) {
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

/** Returns the partitions of a group's topics in which its offset does not select a record. */
function listUnplaced(
  offsets: readonly SourceOffset[],
  copied: ReadonlyMap<string, CopiedTopic>,
): UnplacedPartition[] {
  const byKey = new Map(offsets.map((item) => [toKey(item), item]));
  return [...new Set(offsets.map(({ topic }) => topic))].flatMap((topic) => {
    const { nextOffsets, deleted } = copied.get(topic)!;
    return nextOffsets.flatMap((_, partition) => {
      const start = deleted?.[partition]?.fromOffset;
      const key = toKey({ topic, partition });
      const { offset = -1, isStable = true } = byKey.get(key) ?? {};
      // An empty partition counts, because it may get records before the consumers start.
      const isUnplaced = start !== undefined && isStable && offset < start;
      if (!isUnplaced) return [];
      const hasLoss = start < deleted![partition]!.endOffset;
      return { topic, partition, hasLoss };
    });
  });
}
