/** Restores the positions of the groups, cursors and queues of a restored log. */
import type { CursorState } from "../../../core/cluster/cursors/cursors.ts";
import { mayHaveGaps } from "../../../core/cluster/logs/compaction_settings.ts";
import { isInternalCursor } from "../../../core/cluster/queues/dead_letter_log.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { OffsetRange } from "../../../core/pack/run.ts";
import {
  describeCursor,
  describeQueue,
  parseCursorName,
  parsePartition,
} from "../../../core/text/vocabulary.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { BackupLog } from "./read_backup.ts";

/** A log in a backup, and its restored copy. */
export interface ReaderRestore {
  readonly sections: Sections;
  readonly log: BackupLog;
  /** The name of the copy. */
  readonly name: string;
  /** The offsets of the copy. */
  readonly range: OffsetRange;
  /** Called for a group whose position is restored as a plain cursor. */
  readonly onUnlistedGroup?: ((id: string) => void) | undefined;
}

/** Gives each reader of a log its position in the copy. */
export async function restoreReaders(
  client: ProglogClient,
  restore: ReaderRestore,
): Promise<void> {
  const { sections, log, name, range } = restore;
  for (const cursor of sections.cursors.values()) {
    if (cursor.logId !== log.id) continue;
    // A queue reports the jobs before its start as skipped, so it starts where the
    // original did. Its progress is imported later.
    const queue = sections.queues.get(cursor);
    // The cursor of a Kafka consumer group can be past the end of its log.
    const offset = Math.max(
      Math.min(queue?.store.startOffset ?? cursor.offset, range.endOffset),
      keepsLostRecords(restore, cursor) ? 0 : range.fromOffset,
    );
    const group = sections.consumerGroups.findByCursorName(cursor.name);
    // A negative offset means that the group has no position. A cursor would give it one.
    const committed = group &&
      sections.consumerGroups.getOffset(group.id, log.id);
    if (committed && committed.offset < 0 && !cursor.holdBytesMax) continue;
    const { holdBytesMax } = cursor;
    if (await importOffset(client, restore, { ...cursor, offset })) {
      // An import cannot set a hold on retention.
      if (!holdBytesMax) continue;
    } else if (committed && committed.offset >= 0) {
      restore.onUnlistedGroup?.(group.id);
    }
    await client.cursors.put({
      log: name,
      cursor: cursor.name,
      offset,
      holdBytesMax,
    });
  }
}

/**
 * Reports whether a reader stays before the first record of the copy, and so keeps its count
 * of lost records. A group does not, because `auto.offset.reset` could then skip the restored
 * records. In a log with gaps, the copy cannot tell a lost record from an unused offset.
 */
function keepsLostRecords(
  { sections: { consumerGroups, queues }, log }: ReaderRestore,
  cursor: CursorState,
): boolean {
  const isGroup = consumerGroups.findByCursorName(cursor.name) !== undefined ||
    parseCursorName(cursor.name) !== undefined;
  return !isGroup && queues.get(cursor) === undefined &&
    !isInternalCursor(cursor) && !mayHaveGaps(log);
}

/**
 * Stores the position of a cursor as the offset of its group, so that the group's listing
 * and lag include it. Resolves to false if the cursor has no group, or if the cluster
 * refuses. The group then adopts a plain cursor with its first commit.
 */
async function importOffset(
  client: ProglogClient,
  { sections: { consumerGroups }, name }: ReaderRestore,
  cursor: Pick<CursorState, "name" | "logId"> & {
    readonly offset: number;
  },
): Promise<boolean> {
  const group = consumerGroups.findByCursorName(cursor.name);
  const committed = group && consumerGroups.getOffset(group.id, cursor.logId);
  if (!committed || committed.offset < 0) return false;
  const offsets = [{
    ...parsePartition(name),
    offset: BigInt(cursor.offset),
    metadata: committed.metadata,
    expectLogId: (await client.logs.describe(name)).id,
  }];
  try {
    const { results: [result] } = await client.groups.importOffsets({
      groups: [{ name: group.id, owner: group.owner, offsets }],
    });
    return result?.error === "";
  } catch (error) {
    if (isProglogError(error) && error.outcome !== "unknown") return false;
    throw error;
  }
}

/** Describes the readers of some logs in a backup, such as "group billing", without duplicates. */
export function describeReaders(
  { cursors, queues }: Sections,
  logs: readonly BackupLog[],
  topic: string,
): string[] {
  const ids = new Set(logs.map(({ id }) => id));
  const readers = [...cursors.values()]
    .filter((cursor) => ids.has(cursor.logId) && !isInternalCursor(cursor))
    .map((cursor) =>
      queues.get(cursor) === undefined
        ? describeCursor(cursor.name)
        : describeQueue({ topic, partition: 0 }, cursor.name)
    );
  return [...new Set(readers)];
}
