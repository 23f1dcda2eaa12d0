/** Lists the cursors (stored positions of readers), and relates them to groups. */
import { parseCursorName } from "../../../core/text/vocabulary.ts";
import { listAll } from "./api.ts";
import type { Cursor, Lag } from "./messages.ts";
import type { PartitionResolver } from "./partitions.ts";
import { listQueues } from "./queue_list.ts";

/** Matches the end of a cursor's name that has only the start of a long group ID. */
const HASH_SUFFIX_PATTERN = /-[0-9a-f]{64}$/;
/** The number of characters at the end of that start that the cut may have damaged. */
const CUT_CHARS_MAX = 3;

/** Fetches the cursors of all partitions, except those of queues. */
export async function listCursors(
  resolver: PartitionResolver,
): Promise<Cursor[]> {
  const [cursors, queues] = await Promise.all([
    listAll<Cursor>("proglog.v1.Consumers/ListCursors", "cursors"),
    listQueues(resolver),
  ]);
  const queueKeys = new Set(queues.map(({ log, name }) => `${log} ${name}`));
  return await resolver.addPartitions(
    cursors.filter(({ log, name }) => !queueKeys.has(`${log} ${name}`)),
  );
}

/** Returns the one of `groupIds` that owns the cursors or queues with a name, if any. */
export function findOwningGroup(
  name: string,
  groupIds: ReadonlySet<string>,
): string | undefined {
  const id = parseCursorName(name);
  if (id === undefined || groupIds.has(id)) return id;
  if (!HASH_SUFFIX_PATTERN.test(name)) return undefined;
  const start = id.slice(0, -CUT_CHARS_MAX);
  return [...groupIds].find((groupId) => groupId.startsWith(start));
}

/** Returns the lag of a cursor in the form that groups report. */
export function toLag(cursor: Cursor): Lag {
  const { lagRecords: records, lagBytes: bytes, lagMs: ageMs } = cursor;
  return { ...cursor, records, bytes, ageMs, withheldRecords: "0" };
}
