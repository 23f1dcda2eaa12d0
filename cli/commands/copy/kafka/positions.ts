/** Finds the positions that readers need in a new copy of a topic, and tells how to set them. */
import type { LogInfo, ProglogClient } from "../../../../net/client/mod.ts";
import { formatCommand } from "../../../text/command_line.ts";
import { formatNames } from "../../../text/names.ts";
import type { PartitionCopy } from "./partition_copy.ts";
import { listRestorableReaders, type Reader } from "./readers.ts";
import { toKey } from "./source_groups.ts";

/** A reader, with the position from which it continues in a new copy. */
export interface Position extends Reader {
  readonly resetTo: number | "earliest";
  /** The highest position in its partition that skips nothing, however far it reads meanwhile. */
  readonly limit: Position["resetTo"];
  /** The lowest offset that a new copy has. */
  readonly startOffset: number;
  /** Whether it has yet to read records that the source does not have. */
  readonly skipsRecords: boolean;
  /** Whether a new copy restores it, provided that the source still has the group's offset. */
  readonly isCopied: boolean;
  /** The offset from which the source may have lost or replaced copied records, if any. */
  readonly truncatedOffset?: number | undefined;
  /** Whether it may have read a value on the target whose tombstone has expired. */
  readonly keepsDeletedKey?: boolean;
}

/**
 * The positions of the source's groups, as of the last copy. Each map is keyed by group
 * name, and identifies a partition by `toKey`.
 */
export interface SourcePositions {
  /** The offsets that the groups have on the source. */
  readonly sourceOffsets: ReadonlyMap<string, ReadonlyMap<string, number>>;
  /** The offsets that early consumers have passed on the target. */
  readonly passedOffsets: ReadonlyMap<string, ReadonlyMap<string, number>>;
}

/** Maximum number of commands that a remedy lists. */
const COMMANDS_MAX = 8;
/** The advice for the offsets that a running consumer commits after the remedy was printed. */
const OTHER_PARTITIONS =
  ". In any other partition that a group has read on the target, reset it to `earliest`";
const NEW_CURSORS =
  ". Its cursors and queues are created again by their consumers, which must start at the earliest offset";

/** Returns the positions of the readers of a partition whose clusters differ. */
export async function listPositions(
  target: ProglogClient,
  partition: PartitionCopy,
): Promise<Position[]> {
  const { commonEnd, nextOffset, lacksTombstone, log, ends: { startOffset } } =
    partition;
  // A group that has not moved gets its offset again, but not the records that the source lacks.
  const idleEnd = log.lowestOffset < startOffset ? startOffset : 0;
  // A missed tombstone leaves the source's offsets valid.
  const isTruncated = commonEnd < nextOffset && !lacksTombstone;
  const readers = await listRestorableReaders(target, partition);
  return readers.map((reader) => {
    const resetTo = Math.max(startOffset, Math.min(reader.offset, commonEnd));
    const unreadOffset = Math.max(reader.offset, log.lowestOffset);
    const skipsRecords = unreadOffset <
      Math.min(isTruncated ? nextOffset : startOffset, log.nextOffset);
    const isCopied = reader.isIdle && reader.offset >= idleEnd;
    return {
      ...reader,
      resetTo,
      limit: commonEnd,
      startOffset,
      skipsRecords,
      isCopied,
      truncatedOffset: isTruncated ? commonEnd : undefined,
      keepsDeletedKey: lacksTombstone && !reader.isIdle &&
        reader.offset > commonEnd,
    };
  });
}

/** Returns the positions of the readers of partitions that have no record in common with the source. */
export async function listForeignPositions(
  target: ProglogClient,
  topic: string,
  logs: readonly LogInfo[],
  { firstPartition = 0 } = {},
): Promise<Position[]> {
  const positions: Position[] = [];
  for (const [partition, log] of logs.entries().drop(firstPartition)) {
    const readers = await listRestorableReaders(target, {
      topic,
      partition,
      log,
    });
    for (const reader of readers) {
      const skipsRecords = reader.offset < log.nextOffset;
      const resetTo = "earliest";
      positions.push({
        ...reader,
        resetTo,
        limit: resetTo,
        startOffset: 0,
        skipsRecords,
        isCopied: reader.isIdle,
      });
    }
  }
  return positions;
}

/**
 * Returns the positions that an operator must restore. The offset to restore is never
 * higher than the one at which an early consumer started to read.
 */
export function selectPositions(
  positions: readonly Position[],
  { sourceOffsets, passedOffsets }: SourcePositions,
): Position[] {
  const moved = new Set(
    positions.filter(({ isIdle }) => !isIdle).map(({ name }) => name),
  );
  return positions.flatMap((position) => {
    const { name, isGroup, isCopied, resetTo, startOffset } = position;
    // The offsets of a group that has not moved are of no use in another topic.
    if (resetTo === "earliest" && !moved.has(name)) return [];
    const key = toKey(position);
    const sourceOffset = sourceOffsets.get(name)?.get(key);
    if (isCopied && sourceOffset !== undefined) {
      // After a truncation, its offset may be beyond records that it has not read.
      const { offset, truncatedOffset = Infinity } = position;
      if (Math.max(offset, sourceOffset) < truncatedOffset) return [];
      return { ...position, resetTo: truncatedOffset };
    }
    const passed = isGroup ? passedOffsets.get(name)?.get(key) : undefined;
    if (passed === undefined || resetTo === "earliest") return position;
    return {
      ...position,
      resetTo: Math.max(startOffset, Math.min(resetTo, passed)),
    };
  });
}

/**
 * Returns the sentence for the groups of the source that have no offset in a topic of the
 * target. The copy stores none in a topic that it has not compared.
 */
export function formatMissingPositions(
  topic: string,
  readers: readonly Position[],
  { sourceOffsets }: SourcePositions,
): string {
  const names = [...sourceOffsets].filter(([name, offsets]) =>
    offsets.keys().some((key) => key.startsWith(`${topic}/`)) &&
    !readers.some((reader) => reader.isGroup && reader.name === name)
  ).map(([name]) => name);
  if (names.length === 0) return "";
  const commands = names.slice(0, COMMANDS_MAX).map((name) =>
    `\`${formatCommand("groups reset", [name], { topic, to: "earliest" })}\``
  );
  const others = names.slice(COMMANDS_MAX);
  const rest = others.length === 0
    ? ""
    : `, and do the same for ${formatNames(others, others.length)}`;
  return `. Some groups then have no offset in it, so before they move, run ${
    commands.join(" and ")
  }${rest}`;
}

/** Formats the command that moves a group in one partition. */
export function formatReset(
  { name, topic, partition, resetTo }: Pick<
    Position,
    "name" | "topic" | "partition" | "resetTo"
  >,
): string {
  const options = { topic, partition: `${partition}`, to: `${resetTo}` };
  return `\`${formatCommand("groups reset", [name], options)}\``;
}

/** Returns the step for the readers that need records which a new copy lacks. */
export function formatCatchUp(readers: readonly Position[]): string {
  const late = new Set(
    readers.filter((it) => it.skipsRecords).map((it) => it.name),
  );
  if (late.size === 0) return "";
  const names = formatNames([...late], late.size);
  return `. Only the target has records that are unread by ${names}, so run them there until they have caught up, even if they cannot move yet, and copy again for their new positions`;
}

/** Returns the step for the moved readers whose unread records the source may delete at any time. */
export function formatExposure(readers: readonly Position[]): string {
  const exposed = new Set(
    readers.filter(({ isIdle, skipsRecords, offset, limit }) =>
      !isIdle && !skipsRecords && limit !== "earliest" && offset < limit
    ).map(({ name }) => name),
  );
  if (exposed.size === 0) return "";
  const names = formatNames([...exposed], exposed.size);
  return `. A new copy lacks the records that the source deletes or compacts before it is complete, and some of those are unread by ${names}, so unless the source is sure to keep them, first run these readers on the target until they have caught up, and copy again for their new positions`;
}

/** Returns the steps that the readers of a topic need before it is deleted. */
export function formatPreparation(readers: readonly Position[]): string {
  if (readers.length === 0) return "";
  const save = readers.filter(({ isGroup }) => isGroup).length > COMMANDS_MAX
    ? ". Save the output of `proglog groups describe NAME` for each group"
    : "";
  return `. The deletion removes the positions of its readers, so stop them${save}`;
}

/** Returns the steps that restore the positions of readers after their topic was deleted. */
export function formatRestoration(
  readers: readonly Position[],
  { hasOnePartition }: { readonly hasOnePartition: boolean },
): string {
  const groups = readers.filter(({ isGroup }) => isGroup);
  const cursors = groups.length < readers.length ? NEW_CURSORS : "";
  if (groups.length === 0) return cursors;
  const resets = groups.length > COMMANDS_MAX
    ? `restore the offsets with \`proglog groups reset\`, but not beyond ${
      formatLimits(groups)
    }`
    : `run ${groups.map(formatReset).join(" and ")}`;
  const others = hasOnePartition ? "" : OTHER_PARTITIONS;
  return `${cursors}. No group may be beyond the offsets that are known to be equal, even if it then repeats records, so ${resets}${others}`;
}

/** Returns the step for the readers that no new copy can tell of a deleted key. */
export function formatMissedDeletions(readers: readonly Position[]): string {
  const names = new Set(
    readers.filter((it) => it.keepsDeletedKey).map(({ name }) => name),
  );
  if (names.size === 0) return "";
  return `. These readers may have missed the deletion of a key, so if they keep state, discard it, and build it again after \`proglog groups reset NAME --topic TOPIC --to earliest\`, which replaces the reset above: ${
    formatNames([...names], names.size)
  }`;
}

/** Formats the limit of each partition, as in "5 in partitions 0, 2; 7 in partition 1". */
function formatLimits(groups: readonly Position[]): string {
  return [...Map.groupBy(groups, ({ limit }) => limit)].map(([limit, list]) => {
    const partitions = [...new Set(list.map(({ partition }) => partition))];
    const noun = partitions.length === 1 ? "partition" : "partitions";
    return `${limit} in ${noun} ${partitions.join(", ")}`;
  }).join("; ");
}
