/** Lists the cursors, which are the stored positions of readers. */
import { listAll } from "./api.ts";
import type { Cursor, Lag } from "./messages.ts";
import type { PartitionResolver } from "./partitions.ts";
import { listQueues } from "./queue_list.ts";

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

/** Returns the lag of a cursor in the form that groups report. */
export function toLag(cursor: Cursor): Lag {
  const { lagRecords: records, lagBytes: bytes, lagMs: ageMs, lagMinMs } =
    cursor;
  return {
    ...cursor,
    records,
    bytes,
    ageMs,
    ...lagMinMs !== undefined && { ageMinMs: lagMinMs },
    withheldRecords: "0",
  };
}
