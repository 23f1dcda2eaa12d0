/**
 * Explains the failure of a topic restore that another command has disturbed: a second
 * restore, a trim, a deletion or a rename. Running the same command again does not resume
 * such a restore.
 */
import { ORIGIN_LABEL } from "../../../core/cluster/logs/restore_origin.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { isOutage } from "../../../core/outcomes.ts";
import { parsePartition } from "../../../core/text/vocabulary.ts";
import type { LogInfo, ProglogClient } from "../../../net/client/mod.ts";
import { findLog } from "../copy/copy_side.ts";
import { readPositions } from "../copy/copy_target.ts";
import { findLostPosition } from "./resume_checks.ts";

/** A log that a restore writes: its name in the backup, and its name in the cluster. */
interface Target {
  readonly from: string;
  readonly to: string;
}

/** Returns the error to report instead of `cause`, if another command has caused it. */
export async function findDisturbance(
  client: ProglogClient,
  targets: readonly Target[],
  cause: unknown,
): Promise<ProglogError | undefined> {
  if (!isProglogError(cause)) return undefined;
  return await findConcurrentRestore(client, targets, cause) ??
    findLostPosition(targets.map(({ to }) => to), cause) ??
    await findRemovedTarget(client, targets, cause);
}

/** Returns the error to report if another restore of the same logs has caused a failure. */
async function findConcurrentRestore(
  client: ProglogClient,
  targets: readonly Target[],
  cause: ProglogError,
): Promise<ProglogError | undefined> {
  const toError = (log: string, activity: string): ProglogError =>
    new ProglogError(
      "conflict",
      `Cannot continue the restore of topic "${
        parsePartition(log).topic
      }": another restore ${activity}`,
      { details: { kind: "restore_concurrent" }, cause },
    );
  // The requests of one run are sequential, so its own imports interrupt none of them.
  if (cause.details.kind === "queue_imported") {
    return toError(`${cause.details.log}`, "is writing it");
  }
  if (isOutage(cause)) return undefined;
  for (const { to: name } of targets) {
    const info = await findLogIfPossible(client, name);
    // Only the last step of a restore replaces the position with the origin.
    if (
      info && ORIGIN_LABEL in info.labels && readPositions(info).length === 0
    ) {
      return toError(name, "has written it");
    }
  }
  return undefined;
}

/** Returns the error to report if a target was deleted or renamed during the restore. */
async function findRemovedTarget(
  client: ProglogClient,
  targets: readonly Target[],
  cause: ProglogError,
): Promise<ProglogError | undefined> {
  if (cause.code !== "not_found") return undefined;
  const { kind, log } = cause.details;
  const removed = kind === "copy_log_gone"
    ? targets.find(({ to }) => to === log)
    : await findMissingTarget(client, targets);
  if (removed === undefined) return undefined;
  const { from, to } = removed;
  return new ProglogError(
    "not_found",
    `Cannot continue the restore of topic "${
      parsePartition(to).topic
    }": it was deleted or renamed. After a deletion, restore it again. After a rename, resume with --topic ${
      parsePartition(from).topic
    }=NEW-NAME`,
    { details: { kind: "restore_disturbed" }, cause },
  );
}

/** Returns the first target that does not exist, or undefined if the cluster cannot answer. */
async function findMissingTarget(
  client: ProglogClient,
  targets: readonly Target[],
): Promise<Target | undefined> {
  try {
    for (const target of targets) {
      const info = await findLog({ client, log: target.to });
      if (info === undefined) return target;
    }
  } catch (error) {
    if (!isProglogError(error)) throw error;
  }
  return undefined;
}

/** Describes a log, or returns undefined on a failure, which must not hide the caller's result. */
async function findLogIfPossible(
  client: ProglogClient,
  log: string,
): Promise<LogInfo | undefined> {
  try {
    return await findLog({ client, log });
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}
