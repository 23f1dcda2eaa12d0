/**
 * Keeps producers and readers away from a topic that `backup restore --topic` has not
 * completed. An append would shift the offsets of the remaining records, and a reader
 * without its restored position would start from the beginning.
 *
 * The restore itself appends with an expected offset, reads single logs without a cursor, and
 * imports positions and queues, none of which passes this gate.
 */
import { describeLog } from "../../../core/cluster/logs/log_descriptions.ts";
import { isBeingRestored } from "../../../core/cluster/logs/retention_pause.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import type { GroupReplica } from "../replica.ts";

/** Returns an error that clients retry if a log is being restored, or else undefined. */
export function checkNotRestoring(
  replica: Pick<GroupReplica, "logs" | "topics">,
  logId: LogId,
): ProglogError | undefined {
  const settings = replica.logs.settings(logId);
  if (settings === undefined || !isBeingRestored(settings)) return undefined;
  const name = describeLog(replica, logId);
  return new ProglogError(
    "unavailable",
    `Cannot use ${name} until its restore is complete`,
    { details: { kind: "restore_topic" }, outcome: "not_done" },
  );
}

/** Throws the result of `checkNotRestoring`, if any. */
export function requireRestored(
  replica: Pick<GroupReplica, "logs" | "topics">,
  logId: LogId,
): void {
  const error = checkNotRestoring(replica, logId);
  if (error !== undefined) throw error;
}
