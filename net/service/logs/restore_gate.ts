/**
 * Keeps producers and readers away from a topic that `backup restore --topic` has not
 * completed. An append would shift the offsets of the remaining records, and a reader
 * without its restored position would start from the beginning.
 *
 * The restore itself appends with an expected offset and reads single logs without a cursor,
 * neither of which passes this gate. It may create readers and schedules, because its user
 * has created the topic.
 */
import { describeLog } from "../../../core/cluster/logs/log_descriptions.ts";
import { isBeingRestored } from "../../../core/cluster/logs/retention_pause.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import type { Guard } from "../access/guard.ts";
import type { GroupReplica } from "../replica.ts";
import type { Call } from "../types.ts";
import { isPermitted } from "./log_access.ts";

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

/**
 * Throws like `requireRestored`, unless the caller has created the log or administers it. An
 * application that created a reader first would own it, and the restore would overwrite its schedules.
 */
export function requireRestoredOrRestorer(
  { replica, guard }: {
    readonly replica: Pick<GroupReplica, "logs" | "topics">;
    readonly guard: Guard;
  },
  { peer }: Pick<Call, "peer">,
  logId: LogId,
): void {
  const error = checkNotRestoring(replica, logId);
  if (error === undefined) return;
  if (replica.logs.settings(logId)!.createdBy === peer.subject) return;
  const log = replica.logs.name(logId)!;
  if (!isPermitted(guard, peer, { log, actions: ["admin"] })) throw error;
}
