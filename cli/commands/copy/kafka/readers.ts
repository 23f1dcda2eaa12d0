/** Finds the readers that use a partition on the target, whose positions the copy protects. */
import { isProglogError } from "../../../../core/errors.ts";
import type {
  CursorInfo,
  GroupInfo,
  ProglogClient,
} from "../../../../net/client/mod.ts";
import { parseCursorName } from "../../../../core/text/vocabulary.ts";
import { toCursorName } from "../../../../net/group_cursor_names.ts";
import type { TopicPartition } from "../../../../net/kafka_client/types.ts";
import type { PartitionCopy } from "./partition_copy.ts";

/** A group, cursor or queue, and its position in one partition. */
export interface Reader {
  readonly name: string;
  readonly isGroup: boolean;
  readonly isShareGroup: boolean;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** Whether it is a group without members, whose offset only the copy has written. */
  readonly isIdle: boolean;
  /** Whether it has members, which may be anywhere before an offset that only the copy has written. */
  readonly isStarting: boolean;
}

/** A partition of the target. */
export type TargetPartition = Pick<
  PartitionCopy,
  "topic" | "partition" | "log"
>;

/**
 * Returns the readers of a partition. It omits the idle groups that only the copy has
 * moved, unless `includesIdle` selects their cursor.
 */
export async function listReaders(
  target: ProglogClient,
  { topic, partition, log }: TargetPartition,
  includesIdle?: (cursor: CursorInfo) => boolean,
): Promise<Reader[]> {
  const cursors = await Array.fromAsync(target.cursors.list({ log: log.name }));
  if (cursors.length === 0) return [];
  const groups = await Array.fromAsync(target.groups.list({ topic }));
  // A cursor has only the start of a long name.
  const byCursor = new Map(groups.map((it) => [toCursorName(it.name), it]));
  return cursors.flatMap((info) => {
    const { cursor, nextOffset } = info;
    const known = byCursor.get(cursor);
    const group = known?.name ?? parseCursorName(cursor);
    const isIdle = isImported(info) && !known?.memberCount;
    if (isIdle && !includesIdle?.(info)) return [];
    const [name, isGroup] = [group ?? cursor, group !== undefined];
    const isShareGroup = known?.type === "share";
    const offset = nextOffset;
    const isStarting = isImported(info) && !isIdle;
    const state = { offset, isIdle, isStarting };
    return { name, isGroup, isShareGroup, topic, partition, ...state };
  });
}

/**
 * Returns all readers of a partition, each with the offset from which it skips nothing. The
 * cursor of a share group may have passed records that wait for a later delivery.
 */
export async function listRestorableReaders(
  target: ProglogClient,
  partition: TargetPartition,
): Promise<Reader[]> {
  const readers: Reader[] = [];
  for (const reader of await listReaders(target, partition, () => true)) {
    const positions = reader.isShareGroup
      ? await readPositions(target, reader.name)
      : [];
    const offset = findOffset(positions, partition) ?? reader.offset;
    readers.push({ ...reader, offset });
  }
  return readers;
}

/** Returns the groups whose offset in a partition only the copy has written. */
export async function listImportedGroups(
  target: ProglogClient,
  { topic, log }: PartitionCopy,
): Promise<string[]> {
  const cursors = await Array.fromAsync(target.cursors.list({ log: log.name }));
  const imported = new Set(cursors.filter(isImported).map((it) => it.cursor));
  if (imported.size === 0) return [];
  const names = await Array.fromAsync(
    target.groups.list({ topic }),
    (it) => it.name,
  );
  return names.filter((name) => imported.has(toCursorName(name)));
}

/** Reports whether a cursor is the offset of a group that only the copy has written. */
export function isImported(
  { cursor, committedMs, epoch }: CursorInfo,
): boolean {
  return parseCursorName(cursor) !== undefined && committedMs === undefined &&
    epoch === 0;
}

/**
 * Returns the groups that have offsets or members in a partition's topic on the target,
 * but no offset in the partition.
 */
export async function listUncommittedGroups(
  target: ProglogClient,
  { topic, log }: Omit<TargetPartition, "partition">,
): Promise<GroupInfo[]> {
  const groups = await Array.fromAsync(target.groups.list({ topic }));
  if (groups.length === 0) return [];
  const committed = await Array.fromAsync(
    target.cursors.list({ log: log.name }),
    ({ cursor }) => cursor,
  );
  return groups.filter(({ name }) => !committed.includes(toCursorName(name)));
}

/** Returns the positions of a group in each of its topics, or none if the group does not exist. */
export async function readPositions(
  target: ProglogClient,
  group: string,
): Promise<GroupInfo["topics"]> {
  try {
    return (await target.groups.describe(group)).topics;
  } catch (error) {
    if (isProglogError(error, "not_found")) return [];
    throw error;
  }
}

/** Ignores the denial of a group, which its import reports. */
export function ignoreDenial(error: unknown): undefined {
  if (!isProglogError(error, "permission_denied")) throw error;
}

/** Returns the position of a partition among those of a group, if it has one. */
export function findPosition(
  positions: GroupInfo["topics"],
  { topic, partition }: TopicPartition,
): GroupInfo["topics"][number]["partitions"][number] | undefined {
  return positions.find((it) => it.topic === topic)?.partitions[partition];
}

/** Returns the committed offset of a partition among the positions of a group, if it has one. */
export function findOffset(
  positions: GroupInfo["topics"],
  partition: TopicPartition,
): number | undefined {
  return findPosition(positions, partition)?.committedOffset;
}
