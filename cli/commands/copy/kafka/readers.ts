/** Finds the readers that use a partition on the target, whose positions the copy protects. */
import type {
  CursorInfo,
  GroupInfo,
  ProglogClient,
} from "../../../../net/client/mod.ts";
import { parseCursorName } from "../../../../net/group_cursor_names.ts";
import { quoteForShell } from "../../../text/command_line.ts";
import { formatNames } from "../../../text/names.ts";
import type { PartitionCopy } from "./partition_copy.ts";

/** A group, cursor or queue, and its position in one partition. */
export interface Reader {
  readonly name: string;
  readonly isGroup: boolean;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

/** A reader, with the offset from which it continues in a new copy. */
export interface Position extends Reader {
  /** Whether it has yet to read records that the source no longer has. */
  readonly skipsRecords: boolean;
}

/** Maximum number of positions that a remedy lists. */
const POSITIONS_MAX = 8;

/** Returns the readers of a partition, except the idle groups that only the copy has moved. */
export async function listReaders(
  target: ProglogClient,
  { topic, partition, log }: PartitionCopy,
): Promise<Reader[]> {
  const cursors = await Array.fromAsync(target.cursors.list({ log: log.name }));
  if (cursors.length === 0) return [];
  const groups = await Array.fromAsync(target.groups.list({ topic }));
  const running = new Set(
    groups.filter(({ memberCount }) => memberCount > 0).map(({ name }) => name),
  );
  return cursors.flatMap((info) => {
    const { cursor, nextOffset } = info;
    const group = parseCursorName(cursor);
    if (isImported(info) && !running.has(group!)) return [];
    const [name, isGroup] = [group ?? cursor, group !== undefined];
    return { name, isGroup, topic, partition, offset: nextOffset };
  });
}

/** Returns the groups whose offset in a partition only the copy has written. */
export async function listImportedGroups(
  target: ProglogClient,
  { log }: PartitionCopy,
): Promise<string[]> {
  const cursors = await Array.fromAsync(target.cursors.list({ log: log.name }));
  return cursors.filter(isImported).map(({ cursor }) =>
    parseCursorName(cursor)!
  );
}

function isImported({ cursor, committedMs, epoch }: CursorInfo): boolean {
  return parseCursorName(cursor) !== undefined && committedMs === undefined &&
    epoch === 0;
}

/**
 * Returns the groups that have offsets or members in a partition's topic on the target,
 * but no offset in the partition.
 */
export async function listUncommittedGroups(
  target: ProglogClient,
  { topic, log }: PartitionCopy,
): Promise<GroupInfo[]> {
  const groups = await Array.fromAsync(target.groups.list({ topic }));
  if (groups.length === 0) return [];
  const committed = await Array.fromAsync(
    target.cursors.list({ log: log.name }),
    ({ cursor }) => parseCursorName(cursor),
  );
  return groups.filter(({ name }) => !committed.includes(name));
}

/** Returns the sentences that tell how to keep the positions of readers across a new copy. */
export function formatPositions(readers: readonly Position[]): string {
  if (readers.length === 0) return "";
  const late = new Set(
    readers.filter((it) => it.skipsRecords).map((it) => it.name),
  );
  const warning = late.size === 0
    ? ""
    : `. Only the target has records that are unread by ${
      formatNames([...late], late.size)
    }, so let them catch up first`;
  const advice =
    `${warning}. The deletion also removes the positions of its readers, so stop them first`;
  if (readers.length > POSITIONS_MAX || readers.some((it) => !it.isGroup)) {
    return `${advice}, and save the output of \`proglog groups describe NAME\` for each. After the copy, restore them with \`proglog groups reset\`, but not beyond the offset above`;
  }
  const commands = readers.map(({ name, topic, partition, offset }) =>
    `\`proglog groups reset ${
      quoteForShell(name)
    } --topic ${topic} --partition ${partition} --to ${offset}\``
  );
  return `${advice}. After the copy, run ${commands.join(" and ")}`;
}
