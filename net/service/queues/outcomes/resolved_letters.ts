/**
 * The rule for which dead letters are resolved, which means retried, discarded or deleted.
 * They are those below the cursor `REQUEUE_CURSOR`, and those that are finished in the
 * queue `RESOLVED_QUEUE`.
 */
import {
  REQUEUE_CURSOR,
  RESOLVED_QUEUE,
} from "../../../../core/cluster/queues/dead_letter_log.ts";
import type { LogId } from "../../../../core/ids.ts";
import type { GroupReplica } from "../../replica.ts";

/**
 * Returns the first offset of a dead-letter log, from `from` on, that has not been retried
 * or discarded. `from` must not precede the log's lowest offset.
 */
export function findUnresolvedOffset(
  { cursors, queues }: Pick<GroupReplica, "cursors" | "queues">,
  { logId, from }: { readonly logId: LogId; readonly from: number },
): number {
  const cursor = cursors.get({ logId, name: REQUEUE_CURSOR });
  const offset = Math.max(from, cursor?.offset ?? 0);
  const resolved = queues.get({ logId, name: RESOLVED_QUEUE })?.finished;
  return resolved?.nextOpenOffset(offset) ?? offset;
}
